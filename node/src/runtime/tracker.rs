//! Detects whether this replica has caught up and whether a peer has lost acknowledged entries.
//!
//! [`ProgressTracker`] infers both from Raft and Paxos messages, and from the `reports` of Byzantine replicas. Only
//! health checks use the results. The protocols do not, so a wrong result cannot violate safety.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quorumscope_core::executor::DurableExecutor;
use quorumscope_core::record::Role;
use quorumscope_core::types::{LogIndex, NodeId, Term};

use super::protocols::NativeProtocol;

/// Evidence of replication progress, extracted from a message.
#[derive(Clone, Copy, Debug)]
pub enum ProgressHint {
    /// A leader's commit index. In Raft it may be too low until the leader commits an entry of its own term (§5.4.2).
    Commit(LogIndex, Option<Term>),
    /// A lower bound on the commit index.
    AtLeast(LogIndex),
    /// The sender's log is durable up to this index.
    Holds(ResponseOrder, LogIndex),
    /// The sender's log ends at or before this index.
    HoldsAtMost(ResponseOrder, LogIndex),
    /// Both `Holds` and `HoldsAtMost`.
    HoldsExactly(ResponseOrder, LogIndex),
}

/// Orders one peer's responses, which may arrive out of order. A later term may overwrite acknowledged entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResponseOrder {
    pub term: Term,
    pub round: u64,
}

/// A peer that lost log entries after acknowledging them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogLoss {
    pub node: NodeId,
    pub acknowledged: LogIndex,
    pub held: LogIndex,
    /// Whether the entries are still missing. Even a peer that has recovered them has forgotten its votes.
    pub is_missing: bool,
}

#[derive(Debug, Default)]
struct Peer {
    at: ResponseOrder,
    acknowledged: LogIndex,
    loss: Option<LogLoss>,
}

/// Tracks this replica's catch-up progress and its peers' durable logs.
#[derive(Debug, Default)]
pub struct ProgressTracker {
    /// The replica has caught up once it has applied this index and `is_settled` is true.
    target: LogIndex,
    /// Whether the log has reached the cluster's commit index since the replica last fell behind.
    is_settled: bool,
    /// Bounded, because only authenticated nodes get an entry.
    peers: BTreeMap<NodeId, Peer>,
}

impl ProgressTracker {
    /// Records the evidence from a message that the replica has handled. Returns any newly detected loss.
    pub fn on_hint<P: NativeProtocol, M, H>(
        &mut self,
        from: NodeId,
        hint: ProgressHint,
        node: &DurableExecutor<P, M, H>,
    ) -> Option<LogLoss> {
        let log = node.log();
        match hint {
            ProgressHint::Commit(index, term) => {
                let is_current = self.is_settled || term.is_none_or(|term| log.term_at(index) == Some(term));
                self.on_commit(index, is_current, log.last_index());
            }
            ProgressHint::AtLeast(index) => self.on_commit(index, false, log.last_index()),
            ProgressHint::Holds(at, index) => self.on_holds(from, at, index),
            ProgressHint::HoldsAtMost(at, index) => return self.on_holds_at_most(from, at, index),
            ProgressHint::HoldsExactly(at, index) => {
                let loss = self.on_holds_at_most(from, at, index);
                self.on_holds(from, at, index);
                return loss;
            }
        }
        None
    }

    /// On a leader, takes the node's own commit index as the catch-up target.
    pub fn on_turn<P: NativeProtocol, M, H>(&mut self, node: &DurableExecutor<P, M, H>) {
        if self.is_settled || P::IS_BYZANTINE {
            return;
        }
        let status = node.protocol().node_status();
        if status.role == Role::Leader {
            let term = P::COMMITS_IN_OWN_TERM.then_some(status.term);
            self.on_hint(NodeId::default(), ProgressHint::Commit(status.commit, term), node);
        }
    }

    /// Raises `target` only while the log is behind. Otherwise a busy replica would never reach it.
    pub(super) fn on_commit(&mut self, index: LogIndex, is_current: bool, last: LogIndex) {
        if !self.is_settled || index > last {
            self.target = self.target.max(index);
            self.is_settled = is_current && index <= last;
        }
    }

    pub(super) fn on_holds(&mut self, node: NodeId, at: ResponseOrder, index: LogIndex) {
        let peer = self.peers.entry(node).or_default();
        if at.term > peer.at.term {
            (peer.at, peer.acknowledged) = (at, index);
        } else if at.term == peer.at.term {
            (peer.at.round, peer.acknowledged) = (peer.at.round.max(at.round), peer.acknowledged.max(index));
        }
        if let Some(loss) = &mut peer.loss {
            loss.is_missing &= index < loss.acknowledged;
        }
    }

    pub(super) fn on_holds_at_most(&mut self, node: NodeId, at: ResponseOrder, held: LogIndex) -> Option<LogLoss> {
        let peer = self.peers.get_mut(&node).filter(|peer| at.term == peer.at.term && at.round > peer.at.round)?;
        let is_news = held < peer.acknowledged && peer.loss.is_none_or(|loss| !loss.is_missing);
        is_news.then(|| *peer.loss.insert(LogLoss { node, acknowledged: peer.acknowledged, held, is_missing: true }))
    }

    /// The index that the replica must apply to catch up. May equal `applied` while the commit index is unknown.
    pub fn catching_up_to(&self, applied: LogIndex) -> Option<LogIndex> {
        (!self.is_settled || applied < self.target).then_some(self.target.max(applied))
    }

    /// The last index that each peer acknowledged to this replica.
    pub fn acknowledged(&self) -> Vec<(NodeId, LogIndex)> {
        self.peers.iter().map(|(node, peer)| (*node, peer.acknowledged)).collect()
    }

    pub fn losses(&self) -> Vec<LogLoss> {
        self.peers.values().filter_map(|peer| peer.loss).collect()
    }
}

impl LogLoss {
    pub fn log(self, group: Option<u32>) {
        let (acknowledged, held) = (self.acknowledged.0, self.held.0);
        tracing::error!(peer = %self.node, group, acknowledged, held, "a peer has lost entries that it acknowledged");
    }
}
