//! Decides whether a peer's image may replace a corrupt Raft log.
//!
//! A node must not truncate its log at a hole, because a leader may rely on the entries that it acknowledged. Instead
//! it copies the log of a peer that is at least as up to date as its own was (Raft paper §5.4.1). That log contains
//! every entry that the node helped to commit.
//!
//! An old copy of a store is repaired in the same way. A peer then says where the node's log used to end.

use std::any::Any;
use std::sync::Arc;

use quorumscope_core::entry::EntryKind;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::{DiskImage, StoreIdentity};
use quorumscope_core::types::{Incarnation, NodeId, Term, TimeDelta};

use super::Identity;

/// The state of a Raft node with a corrupt store, recovered from the frames after the hole.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Damage {
    /// A description of which file is corrupt, and where.
    pub detail: String,
    /// The cluster ID.
    pub cluster: u64,
    /// The node ID.
    pub node: NodeId,
    /// The node's current term.
    pub term: Term,
    /// The candidate that the node voted for in that term, if any.
    pub vote: Option<NodeId>,
    /// How long the node has promised to withhold its vote. A leader's lease may depend on it.
    pub promise: TimeDelta,
    /// The index and term of the node's last log entry.
    pub last: LogBase,
    /// Whether the latest membership in the store has another node.
    pub has_peers: bool,
}

/// The reason that an image cannot repair a store. Another peer, or the same peer later, may have a usable one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RepairRejection {
    /// The peer's log is behind, so it may lack an entry that this node acknowledged.
    #[error("the peer's log ends at index {} of term {}, behind this node's", .0.index.0, .0.term.0)]
    Behind(LogBase),
    /// The image is not from another node of this cluster.
    #[error("the image is not from another node of this cluster")]
    Foreign,
    /// The image is from an edge node, or there is a gap between its snapshot and its log.
    #[error("the image does not contain the complete state")]
    Incomplete,
}

/// Builds the repaired image from the log and snapshot of `peer`, adopting the peer's term if it is higher.
///
/// The incarnation in the result is 0, because the store keeps its own count.
///
/// # Errors
/// Fails if the peer's image is not safe to use.
pub fn repair(damage: &Damage, peer: DiskImage<HardState>) -> Result<DiskImage<HardState>, RepairRejection> {
    let format = match peer.format.as_deref() {
        Some(identity) if identity.cluster == damage.cluster && identity.node != damage.node => {
            StoreIdentity { node: damage.node, ..identity.clone() }
        }
        _ => return Err(RepairRejection::Foreign),
    };
    if !is_complete(&peer) {
        return Err(RepairRejection::Incomplete);
    }

    let peer_last = log_end(&peer);
    if (peer_last.term, peer_last.index) < (damage.last.term, damage.last.index) {
        return Err(RepairRejection::Behind(peer_last));
    }

    let current_term = damage.term.max(peer.hard.current_term);
    let voted_for = if current_term == damage.term { damage.vote } else { None };
    let hard = HardState { current_term, voted_for, promise: damage.promise };
    Ok(DiskImage { format: Some(Arc::new(format)), incarnation: Incarnation(0), hard, ..peer })
}

/// Describes an intact store that has acknowledged a log up to `acknowledged`, and has lost part of it.
pub(super) fn after_lost_entries(
    identity: &Identity,
    own: &DiskImage<HardState>,
    acknowledged: LogBase,
    peer: &HardState,
) -> Damage {
    let own_last = log_end(own);
    let is_own_ahead = (own_last.term, own_last.index) > (acknowledged.term, acknowledged.index);
    Damage {
        detail: "acknowledged entries are missing".into(),
        cluster: identity.cluster,
        node: identity.node,
        term: own.hard.current_term.max(acknowledged.term).max(peer.current_term),
        // The node may also have forgotten a vote. With this one, it grants no other in that term.
        vote: Some(identity.node),
        promise: own.hard.promise.max(peer.promise),
        last: if is_own_ahead { own_last } else { acknowledged },
        has_peers: true,
    }
}

fn log_end(image: &DiskImage<HardState>) -> LogBase {
    image.log.last().map_or(image.base, |entry| LogBase { index: entry.index, term: entry.term })
}

/// Whether the snapshot and the log of `image` hold the whole state, without a gap or an elided entry.
fn is_complete(image: &DiskImage<HardState>) -> bool {
    let covers_base = match &image.snapshot {
        Some(snapshot) => snapshot.meta.subscription.is_none() && snapshot.meta.index >= image.base.index,
        None => image.base == LogBase::NONE,
    };
    if !covers_base {
        return false;
    }
    image.log.iter().zip(1..).all(|(entry, distance)| {
        let is_consecutive = entry.index.0.checked_sub(distance) == Some(image.base.index.0);
        is_consecutive && entry.kind != EntryKind::Elided
    })
}

/// Downcasts the hard state to Raft's. Only Raft can repair a log from a single peer.
pub(super) fn as_raft<H: Any>(hard: &H) -> Option<&HardState> {
    (hard as &dyn Any).downcast_ref()
}
