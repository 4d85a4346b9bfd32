//! Decides whether a peer's image may replace a damaged Raft log.
//!
//! A damaged node must not cut its log at the hole: a leader may count on its entries. It takes over the log of a peer
//! that is no less up to date than it was (Raft paper §5.4.1). That log holds every entry that the node helped to commit.

use std::any::Any;
use std::sync::Arc;

use quorumscope_core::entry::EntryKind;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::Base;
use quorumscope_core::storage::{DiskImage, Format};
use quorumscope_core::types::{Incarnation, NodeId, Term};

/// What the frames behind a hole tell about a Raft node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// Which file is damaged, and where.
    pub what: String,
    /// The node's cluster.
    pub cluster: u64,
    /// The node.
    pub node: NodeId,
    /// Its current term.
    pub term: Term,
    /// Its vote in that term.
    pub vote: Option<NodeId>,
    /// The last entry of its log.
    pub last: Base,
}

/// Why an image cannot repair a store. Another peer, or the same peer later, may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The peer may lack an entry that the damaged node has acknowledged.
    #[error("the peer's log ends at index {} of term {}, behind this node's", .0.index.0, .0.term.0)]
    Behind(Base),
    /// The image is not from another node of this cluster.
    #[error("the image is not from another node of this cluster")]
    Foreign,
    /// The image is from an edge node, or its log does not continue its snapshot.
    #[error("the image does not hold the whole state")]
    Incomplete,
}

/// The image of a damaged node that takes over the log, the snapshot and a higher term of `peer`.
///
/// The incarnation is 0. The store keeps its own count.
///
/// # Errors
/// The peer's image is not safe to take.
pub fn repair(damage: &Damage, peer: DiskImage<HardState>) -> Result<DiskImage<HardState>, Refusal> {
    let format = peer.format.as_deref().filter(|peer| peer.cluster == damage.cluster && peer.node != damage.node);
    let format = Format { node: damage.node, ..format.ok_or(Refusal::Foreign)?.clone() };
    let meta = peer.snapshot.as_ref().map(|snapshot| &snapshot.meta);
    let mut entries = peer.log.iter().zip(1..);
    let whole = meta
        .map_or(peer.base == Base::NONE, |meta| meta.subscription.is_none() && meta.index >= peer.base.index)
        && entries.all(|(entry, n)| {
            entry.index.0.checked_sub(n) == Some(peer.base.index.0) && entry.kind != EntryKind::Elided
        });
    if !whole {
        return Err(Refusal::Incomplete);
    }
    let last = peer.log.last().map_or(peer.base, |entry| Base { index: entry.index, term: entry.term });
    if (last.term, last.index) < (damage.last.term, damage.last.index) {
        return Err(Refusal::Behind(last));
    }
    let current_term = damage.term.max(peer.hard.current_term);
    let hard = HardState { current_term, voted_for: damage.vote.filter(|_| current_term == damage.term) };
    Ok(DiskImage { format: Some(Arc::new(format)), incarnation: Incarnation(0), hard, ..peer })
}

/// The hard state, if it is Raft's. Only Raft can repair a log from one peer.
pub(super) fn as_raft<H: Any>(hard: &H) -> Option<&HardState> {
    (hard as &dyn Any).downcast_ref()
}
