//! Repairs a Raft node's store from a peer's disk image, if it is corrupt or has lost entries.
//!
//! The node neither votes nor acknowledges entries during the repair. The store decides whether an image is safe to
//! install.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorumscope_core::protocols::raft;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Incarnation, MonoTime, NodeId, TimeDelta};

use crate::net::peers::{Inbox, Peers};
use crate::runtime::packet::{Packet, take_packet};
use crate::runtime::{GroupId, NodeError};
use crate::setup::config::ReplicaConfig;
use crate::storage::store::StoreError;

/// Initial and maximum delay between rounds of requests to all peers. The delay doubles each round, because producing
/// an image is expensive for a peer.
const MIN_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// The size of an image's chunks. A dropped connection loses the one in transit.
pub(super) const CHUNK_BYTES: usize = super::settings::CHUNK_BYTES as usize;

/// The part of an image that is requested ahead.
const WINDOW_BYTES: u64 = 16 * CHUNK_BYTES as u64;

/// The time without a chunk after which a node repeats its requests, although it has seen no connection drop.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(5);

/// The time without a chunk after which a node gives up a peer. It covers the replacement of a frozen connection.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(20);

/// The interval at which a waiting node checks its connection.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// An image is in use for this long after a request that continues its transfer.
const IN_USE_FOR: TimeDelta = TimeDelta::from_secs(2);

/// The group whose image is needed, and the peers that may supply it.
#[derive(Default)]
pub(super) struct ImageSource {
    /// `None` on a node with one group.
    pub(super) group: Option<GroupId>,
    /// The peers that may supply an image. `None` trusts all of them.
    pub(super) trusted_peers: Option<Vec<NodeId>>,
}

/// A node's encoded disk image, which it keeps while a peer fetches it.
#[derive(Clone, Debug)]
pub(super) struct CachedImage {
    /// Identifies the image to the peer that fetches it.
    pub(super) created_at: MonoTime,
    /// The time of the last request for a chunk other than the first.
    continued_at: Option<MonoTime>,
    /// Empty until a background thread has encoded the image.
    pub(super) encoded: Arc<OnceLock<Bytes>>,
}

impl CachedImage {
    /// Returns the image for a request from `offset`. A transfer keeps its image however slow the link is, but a new
    /// transfer needs a recent one, because its receiver may have rejected the last.
    pub(super) fn for_request(cache: &mut Option<Self>, now: MonoTime, offset: u64) -> Self {
        let is_in_use = |image: &Self| image.continued_at.is_some_and(|at| now <= at + IN_USE_FOR);
        cache.take_if(|image| offset == 0 && image.is_old(now) && !is_in_use(image));
        let image = cache.get_or_insert_with(|| Self { created_at: now, continued_at: None, encoded: Arc::default() });
        if offset > 0 {
            image.continued_at = Some(now);
        }
        image.clone()
    }

    /// Whether no peer can still be fetching the image.
    pub(super) fn is_abandoned(&self, now: MonoTime) -> bool {
        let unused_for = now - self.continued_at.unwrap_or(self.created_at);
        self.is_old(now) && Duration::from_micros(unused_for.0) > TRANSFER_TIMEOUT + CHUNK_TIMEOUT
    }

    /// An image is recent for two seconds plus the time to transfer it at 10 MB/s. One that is still being encoded gets a
    /// minute.
    fn is_old(&self, now: MonoTime) -> bool {
        const BYTES_PER_MICROSECOND: u64 = 10;

        let recent_for = match self.encoded.get() {
            Some(encoded) => TimeDelta(TimeDelta::from_secs(2).0 + encoded.len() as u64 / BYTES_PER_MICROSECOND),
            None => TimeDelta::from_secs(60),
        };
        self.created_at + recent_for < now
    }
}

/// Requests images from peers until `install` accepts one. `listener` replaces `listen_peer`.
pub(super) async fn from_peer(
    config: &ReplicaConfig,
    listener: Option<&TcpListener>,
    damage: &str,
    ImageSource { group, trusted_peers }: ImageSource,
    install: impl Fn(DiskImage<raft::HardState>) -> Result<(), StoreError>,
) -> Result<(), NodeError> {
    let otherwise = config.remedy(config.node.id);
    tracing::error!(damage, otherwise, "the store is damaged; waiting for a peer that can repair it");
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

/// Fetches the image of `peer`. Returns `None` if that peer stops responding, or replaces its image.
async fn fetch_image(
    peers: &Peers,
    packets: &mut Inbox,
    peer: NodeId,
    group: Option<GroupId>,
) -> Option<DiskImage<raft::HardState>> {
    let mut image = Vec::new();
    // The peer reads chunks on several threads, so they arrive in any order.
    let mut early_chunks = BTreeMap::new();
    // The image's creation time and size, once its first chunk has arrived.
    let mut identity: Option<(MonoTime, u64)> = None;
    let mut next_request = 0;
    let mut link_changes = peers.link_changes(peer);
    let mut progress_at = Instant::now();
    let mut retry_at = progress_at + CHUNK_TIMEOUT;
    loop {
        let received_bytes = image.len() as u64;
        let previous_link_changes = std::mem::replace(&mut link_changes, peers.link_changes(peer));
        if link_changes != previous_link_changes || Instant::now() >= retry_at {
            next_request = received_bytes;
            retry_at = Instant::now() + CHUNK_TIMEOUT;
        }
        let window_end = identity.map_or(1, |(_, total_bytes)| total_bytes.min(received_bytes + WINDOW_BYTES));
        while next_request < window_end {
            if !early_chunks.contains_key(&next_request) {
                peers.send(peer, Packet::<raft::Message>::FetchImage(next_request).encode_for(group));
            }
            next_request += CHUNK_BYTES as u64;
        }

        let has_nothing_to_wait_for = identity.is_none() && !peers.is_linked(peer);
        if progress_at.elapsed() > if has_nothing_to_wait_for { CHUNK_TIMEOUT } else { TRANSFER_TIMEOUT } {
            return None;
        }
        let Ok(payload) = tokio::time::timeout(POLL_INTERVAL, packets.recv()).await else { continue };
        let (from, payload) = payload?;
        // A chunk is always alone in its payload.
        let Some((chunk_group, Packet::<raft::Message>::ImageChunk { created_at, offset, total_bytes, data })) =
            take_packet(&mut &*payload, group.is_some())
        else {
            continue;
        };
        let is_requested = (received_bytes..window_end).contains(&offset);
        if from != peer || chunk_group != group.unwrap_or(GroupId::FIRST) || !is_requested {
            continue;
        }
        if *identity.get_or_insert((created_at, total_bytes)) != (created_at, total_bytes) || data.is_empty() {
            return None;
        }

        progress_at = Instant::now();
        retry_at = progress_at + CHUNK_TIMEOUT;
        early_chunks.insert(offset, data);
        while let Some(data) = early_chunks.remove(&(image.len() as u64)) {
            image.extend_from_slice(&data);
        }
        if image.len() as u64 >= total_bytes {
            return postcard::from_bytes(&image).ok();
        }
    }
}

#[cfg(test)]
#[test]
fn slow_transfer_keeps_its_image() {
    let second = |second: u64| MonoTime(second * 1_000_000);
    let mut cache = None;
    CachedImage::for_request(&mut cache, second(0), 0).encoded.get_or_init(Bytes::new);
    for chunk in 1..=20 {
        let now = second(20 * chunk);
        assert!(!cache.as_ref().unwrap().is_abandoned(now));
        assert_eq!(CachedImage::for_request(&mut cache, now, chunk).created_at, second(0));
    }
    assert_eq!(CachedImage::for_request(&mut cache, second(401), 0).created_at, second(0), "a second peer shares it");
    assert!(cache.as_ref().unwrap().is_abandoned(second(426)));
    assert_eq!(CachedImage::for_request(&mut cache, second(403), 0).created_at, second(403));
}
