//! Repairs a Raft node's corrupt store from a peer's disk image.
//!
//! The node neither votes nor acknowledges entries during the repair. The store decides whether an image is safe to
//! install.

use std::net::TcpListener;
use std::time::Duration;

use quorumscope_core::protocols::raft;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Incarnation, NodeId};

use crate::net::peers::{Inbox, Peers};
use crate::runtime::packet::{Packet, take_packet};
use crate::runtime::{GroupId, NodeError};
use crate::setup::config::ReplicaConfig;
use crate::storage::disk::Damage;
use crate::storage::store::StoreError;

/// Initial and maximum delay between rounds of requests to all peers. The delay doubles each round, because producing
/// an image is expensive for a peer.
const MIN_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);

/// The group whose image is needed, and the peers that may supply it.
#[derive(Default)]
pub(super) struct ImageSource {
    /// `None` on a node with one group.
    pub(super) group: Option<GroupId>,
    /// The peers that may supply an image. `None` trusts all of them.
    pub(super) trusted_peers: Option<Vec<NodeId>>,
}

/// Requests images from peers until `install` accepts one. `listener` replaces `listen_peer`.
pub(super) async fn from_peer(
    config: &ReplicaConfig,
    listener: Option<&TcpListener>,
    damage: &Damage,
    ImageSource { group, trusted_peers }: ImageSource,
    install: impl Fn(DiskImage<raft::HardState>) -> Result<(), StoreError>,
) -> Result<(), NodeError> {
    let otherwise = config.remedy(config.node.id);
    tracing::error!(damage = damage.detail, otherwise, "the store is damaged; waiting for a peer that can repair it");
    let (peers, mut packets) = match listener {
        Some(listener) => Peers::start_on(listener, config, Incarnation(0))?,
        None => Peers::start(config, Incarnation(0)).await?,
    };

    let mut backoff = MIN_BACKOFF;
    loop {
        tokio::time::sleep(backoff).await;
        backoff = MAX_BACKOFF.min(2 * backoff);
        let connected = peers.list().into_iter().filter(|peer| peer.connected).map(|peer| peer.node);
        for peer in connected {
            if let Some(trusted_peers) = &trusted_peers
                && !trusted_peers.contains(&peer)
            {
                continue;
            }
            let Some(image) = fetch_image(&peers, &mut packets, peer, group).await else { continue };
            match install(image) {
                Ok(()) => {
                    tracing::warn!(%peer, "repaired the store");
                    drop(peers);
                    // Wait for the peer connections to close and release the listen address.
                    while packets.recv().await.is_some() {}
                    return Ok(());
                }
                Err(rejected @ StoreError::RepairRejected(_)) => tracing::warn!(%peer, "{rejected}"),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

async fn fetch_image(
    peers: &Peers,
    packets: &mut Inbox,
    peer: NodeId,
    group: Option<GroupId>,
) -> Option<DiskImage<raft::HardState>> {
    let mut image = Vec::new();
    let mut first_created_at = None;
    loop {
        let next_offset = image.len() as u64;
        peers.send(peer, Packet::<raft::Message>::FetchImage(next_offset).encode_for(group));
        let next_chunk = async {
            loop {
                let (from, packet) = packets.recv().await?;
                // A chunk is always alone in its payload.
                if let Some((
                    chunk_group,
                    Packet::<raft::Message>::ImageChunk { created_at, offset, total_bytes, data },
                )) = take_packet(&mut &*packet, group.is_some())
                    && (from, chunk_group, offset) == (peer, group.unwrap_or(GroupId::FIRST), next_offset)
                {
                    return Some((created_at, total_bytes, data));
                }
            }
        };
        let (created_at, total_bytes, data) = tokio::time::timeout(CHUNK_TIMEOUT, next_chunk).await.ok()??;
        // A different creation time means that the peer has replaced its image during the transfer.
        let is_same_image = *first_created_at.get_or_insert(created_at) == created_at;
        if !is_same_image || data.is_empty() {
            return None;
        }
        image.extend_from_slice(&data);
        if image.len() as u64 >= total_bytes {
            return postcard::from_bytes(&image).ok();
        }
    }
}
