//! Detects whether this replica has caught up and whether a peer has lost acknowledged entries.
//!
//! [`ProgressTracker`] infers both from Raft and Paxos messages, and from the `reports` of Byzantine replicas. The
//! protocols do not use the results. But a node stops voting after a reported loss, so such a report must be true
//! however the network delays, reorders and duplicates messages.

#[cfg(test)]
mod tests;

use litemap::LiteMap;

use crate::log::Log;
use crate::protocols::{paxos, raft};
use crate::types::{LogIndex, NodeId, Term};

/// Evidence of replication progress, extracted from a message.
#[derive(Clone, Copy, Debug)]
pub enum ProgressHint {
    /// A leader's commit index. In Raft it may be too low until the leader commits an entry of its own term (§5.4.2).
    Commit(LogIndex, Option<Term>),
    /// A lower bound on the commit index.
    CommitAtLeast(LogIndex),
    /// The sender's log is durable up to this index.
    DurableThrough(ResponseOrder, LogIndex),
    /// The sender's log ends at or before this index.
    EndsAtOrBefore(ResponseOrder, LogIndex),
    /// Both `DurableThrough` and `EndsAtOrBefore`.
    EndsExactlyAt(ResponseOrder, LogIndex),
}

/// Identifies the request that a peer's response belongs to. A later term may overwrite acknowledged entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResponseOrder {
    /// The term of the response.
    pub term: Term,
    /// A counter that rises within the term.
    pub round: u64,
}

/// A peer that lost log entries after acknowledging them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogLoss {
    /// The peer.
    pub node: NodeId,
    /// The term of the acknowledgement. Zero under a Byzantine protocol.
    pub term: Term,
    /// The last index that the peer had acknowledged.
    pub acknowledged: LogIndex,
    /// The last index that the peer had afterwards.
    pub held: LogIndex,
}

#[derive(Clone, Debug, Default)]
struct Peer {
    /// The latest request that had been sent when `acknowledged` arrived. The peer may have responded to any request up
    /// to this one before it had the entries, so only a response to a later one can show a loss.
    last_sent: ResponseOrder,
    acknowledged: LogIndex,
}

/// Tracks this replica's catch-up progress and its peers' durable logs.
#[derive(Clone, Debug, Default)]
pub(super) struct ProgressTracker {
    /// The replica has caught up once it has applied this index and `has_reached_commit` is true.
    target: LogIndex,
    /// Whether the log has reached the cluster's commit index since the replica last fell behind.
    has_reached_commit: bool,
    /// Bounded, because only authenticated nodes get an entry.
    peers: LiteMap<NodeId, Peer>,
}

impl ProgressTracker {
    /// Records the evidence from a message that the replica has handled. Returns any loss that the message shows.
    pub fn on_hint(
        &mut self,
        from: NodeId,
        hint: ProgressHint,
        heartbeat_round: Option<(Term, u64)>,
        log: &Log,
    ) -> Option<LogLoss> {
        match hint {
            ProgressHint::Commit(index, term) => {
                let is_current = self.has_reached_commit || term.is_none_or(|term| log.term_at(index) == Some(term));
                self.on_commit(index, is_current, log.last_index());
            }
            ProgressHint::CommitAtLeast(index) => self.on_commit(index, false, log.last_index()),
            ProgressHint::DurableThrough(order, index) => {
                self.on_durable_through(from, last_sent(order.term, heartbeat_round), index)
            }
            ProgressHint::EndsAtOrBefore(order, index) => return self.on_log_ends_by(from, order, index),
            ProgressHint::EndsExactlyAt(order, index) => {
                let loss = self.on_log_ends_by(from, order, index);
                self.on_durable_through(from, last_sent(order.term, heartbeat_round), index);
                return loss;
            }
        }
        None
    }

    /// On a leader, takes the node's own commit index as the catch-up target.
    pub fn on_own_commit(&mut self, commit: LogIndex, term: Option<Term>, log: &Log) {
        if !self.has_reached_commit {
            self.on_hint(NodeId::default(), ProgressHint::Commit(commit, term), None, log);
        }
    }

    /// Raises `target` only while the log is behind. Otherwise a busy replica would never reach it.
    pub(super) fn on_commit(&mut self, index: LogIndex, is_current: bool, last_index: LogIndex) {
        if !self.has_reached_commit || index > last_index {
            self.target = self.target.max(index);
            self.has_reached_commit = is_current && index <= last_index;
        }
    }

    pub(super) fn on_durable_through(&mut self, node: NodeId, last_sent: ResponseOrder, index: LogIndex) {
        let peer = self.peers.entry(node).or_default();
        if last_sent.term > peer.last_sent.term {
            *peer = Peer { last_sent, acknowledged: index };
        } else if last_sent.term == peer.last_sent.term && index > peer.acknowledged {
            peer.last_sent.round = peer.last_sent.round.max(last_sent.round);
            peer.acknowledged = index;
        }
    }

    pub(super) fn on_log_ends_by(&self, node: NodeId, order: ResponseOrder, held: LogIndex) -> Option<LogLoss> {
        let Peer { last_sent, acknowledged } = *self.peers.get(&node)?;
        let is_later_request = order.term == last_sent.term && order.round > last_sent.round;
        if !is_later_request || held >= acknowledged {
            return None;
        }
        Some(LogLoss { node, term: order.term, acknowledged, held })
    }

    /// The index that the replica must apply to catch up. May equal `applied` while the commit index is unknown.
    pub fn catching_up_to(&self, applied: LogIndex) -> Option<LogIndex> {
        if self.has_reached_commit && applied >= self.target {
            return None;
        }
        Some(self.target.max(applied))
    }

    /// The last index that each peer acknowledged to this replica.
    pub fn acknowledged(&self) -> Vec<(NodeId, LogIndex)> {
        self.peers.iter().map(|(node, peer)| (*node, peer.acknowledged)).collect()
    }

    pub fn acknowledged_by(&self, peer: NodeId) -> Option<LogIndex> {
        self.peers.get(&peer).map(|peer| peer.acknowledged)
    }
}

/// The latest request that this replica has sent in `term`. Once it no longer leads that term, any may have been.
fn last_sent(term: Term, heartbeat_round: Option<(Term, u64)>) -> ResponseOrder {
    match heartbeat_round {
        Some((current_term, round)) if current_term == term => ResponseOrder { term, round },
        _ => ResponseOrder { term, round: u64::MAX },
    }
}

impl ProgressHint {
    /// Extracts the evidence from a Raft message.
    #[must_use]
    pub fn from_raft(message: &raft::Message) -> Option<Self> {
        let commit_hint = |append: &raft::AppendEntries| Some(Self::Commit(append.leader_commit, Some(append.term)));
        match message {
            raft::Message::AppendEntries(append) => commit_hint(append),
            raft::Message::Relayed(relayed) => commit_hint(&relayed.append),
            raft::Message::InstallSnapshot(chunk) => Some(Self::CommitAtLeast(chunk.meta.index)),
            raft::Message::AppendEntriesReply(reply) => {
                let order = ResponseOrder { term: reply.term, round: reply.round };
                match reply.outcome {
                    raft::AppendOutcome::Matched(index) => Some(Self::DurableThrough(order, index)),
                    raft::AppendOutcome::Conflict { rejected, term, first } => {
                        let first_missing = if term.is_some() { rejected } else { first };
                        Some(Self::EndsAtOrBefore(order, LogIndex(first_missing.0.saturating_sub(1))))
                    }
                    raft::AppendOutcome::StaleTerm
                    | raft::AppendOutcome::OtherSubscription
                    | raft::AppendOutcome::Alive => None,
                }
            }
            raft::Message::PreVote(_)
            | raft::Message::PreVoteReply(_)
            | raft::Message::RequestVote(_)
            | raft::Message::RequestVoteReply(_)
            | raft::Message::InstallSnapshotReply(_)
            | raft::Message::ReadIndex(_)
            | raft::Message::ReadIndexReply(_)
            | raft::Message::TimeoutNow(_)
            | raft::Message::FeedEdge(_)
            | raft::Message::Relay(_)
            | raft::Message::KeepAlive(_) => None,
        }
    }

    /// Extracts the evidence from a Paxos message.
    #[must_use]
    pub fn from_paxos(message: &paxos::Message) -> Option<Self> {
        match message.body {
            paxos::Body::Heartbeat(_) | paxos::Body::Chosen => Some(Self::Commit(message.chosen, None)),
            paxos::Body::Promise(_) | paxos::Body::Values(_) | paxos::Body::Chunk { .. } => {
                Some(Self::CommitAtLeast(message.chosen))
            }
            paxos::Body::HeartbeatReply { beat, durable } => {
                Some(Self::EndsExactlyAt(ResponseOrder { term: message.ballot.round, round: beat }, durable))
            }
            paxos::Body::Prepare
            | paxos::Body::Accept(_)
            | paxos::Body::Accepted(_)
            | paxos::Body::Rejected
            | paxos::Body::Fetch { .. }
            | paxos::Body::KeepAlive(_)
            | paxos::Body::KeepAliveReply(_)
            | paxos::Body::AwaitingPromise
            | paxos::Body::PromiseSent { .. }
            | paxos::Body::FetchPoll(_) => None,
        }
    }
}
