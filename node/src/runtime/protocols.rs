//! Adapts each protocol to the native node.

use std::sync::Arc;

use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft};
use quorumscope_core::record::{AnyMessage, Recordable};
use quorumscope_core::replica::epoch::{EpochProof, Epochs};
use quorumscope_core::snapshot::Spool;
use quorumscope_core::storage::Write;
use quorumscope_core::types::{LogIndex, NodeId};

use super::tracker::{ProgressHint, ResponseOrder};

/// A protocol that the native node can run.
pub trait NativeProtocol:
    Recordable<Message: Send, Hard: Send + Sync, Event: Send, Config: Send> + Send + 'static
{
    /// Whether leaders rotate. If so, requests are broadcast immediately, because any node may lead next.
    const LEADERS_ROTATE: bool = false;

    /// Whether the protocol tolerates Byzantine faults. If so, replicas send each other progress reports.
    const IS_BYZANTINE: bool = false;

    /// Whether a new leader knows the commit index only once an entry of its own term has committed.
    const COMMITS_IN_OWN_TERM: bool = false;

    /// Whether the log contains entries before they are committed.
    const LOGS_UNCOMMITTED: bool = false;

    /// Whether a follower can serve a linearizable read without a log entry.
    const FOLLOWERS_READ: bool = false;

    /// Returns the writes if they are Raft's. Only Raft groups use a shared log.
    fn raft_writes(_writes: &mut Vec<Write<Self::Hard>>) -> Option<&mut Vec<Write<raft::HardState>>> {
        None
    }

    /// Sets the preferred leaders, best first. Only Raft has them.
    fn set_preferred_leaders(&mut self, _zones: Vec<Vec<NodeId>>) {}

    /// Sets where large snapshots are assembled while they are received. Only Raft and Paxos use it.
    fn spool_to(&mut self, _spool: Arc<dyn Spool>) {}

    /// Extracts what a message reveals about replication progress.
    fn progress_hint(_message: &Self::Message) -> Option<ProgressHint> {
        None
    }

    /// The voters in the latest known configuration.
    fn latest_voters(&self) -> &[NodeId];

    /// The proofs of all epochs so far and the current epoch's membership. Only Byzantine protocols have epochs.
    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        None
    }

    /// Unwraps a message received through the relay. Returns `None` if it belongs to another protocol.
    fn unwrap_message(message: AnyMessage) -> Option<Self::Message>;
}

impl NativeProtocol for Raft<AllOn> {
    const COMMITS_IN_OWN_TERM: bool = true;
    const LOGS_UNCOMMITTED: bool = true;
    const FOLLOWERS_READ: bool = true;

    fn raft_writes(writes: &mut Vec<Write<Self::Hard>>) -> Option<&mut Vec<Write<raft::HardState>>> {
        Some(writes)
    }

    fn set_preferred_leaders(&mut self, zones: Vec<Vec<NodeId>>) {
        self.prefer_leaders(zones);
    }

    fn spool_to(&mut self, spool: Arc<dyn Spool>) {
        self.set_spool(spool);
    }

    fn latest_voters(&self) -> &[NodeId] {
        &self.membership().voters
    }

    fn progress_hint(message: &raft::Message) -> Option<ProgressHint> {
        let commit = |append: &raft::AppendEntries| Some(ProgressHint::Commit(append.leader_commit, Some(append.term)));
        match message {
            raft::Message::AppendEntries(append) => commit(append),
            raft::Message::Relayed(relayed) => commit(&relayed.append),
            raft::Message::InstallSnapshot(part) => Some(ProgressHint::AtLeast(part.meta.index)),
            raft::Message::AppendEntriesReply(reply) => {
                let at = ResponseOrder { term: reply.term, round: reply.round };
                match reply.outcome {
                    raft::AppendOutcome::Matched(index) => Some(ProgressHint::Holds(at, index)),
                    raft::AppendOutcome::Conflict { refused: rejected, term, first } => {
                        let missing = if term.is_some() { rejected } else { first };
                        Some(ProgressHint::HoldsAtMost(at, LogIndex(missing.0.saturating_sub(1))))
                    }
                    raft::AppendOutcome::StaleTerm | raft::AppendOutcome::OtherSubscription => None,
                }
            }
            _ => None,
        }
    }

    fn unwrap_message(message: AnyMessage) -> Option<raft::Message> {
        if let AnyMessage::Raft(message) = message { Some(message) } else { None }
    }
}

impl NativeProtocol for paxos::Paxos<AllOn> {
    fn spool_to(&mut self, spool: Arc<dyn Spool>) {
        self.set_spool(spool);
    }

    fn latest_voters(&self) -> &[NodeId] {
        &self.membership().voters
    }

    fn progress_hint(message: &paxos::Message) -> Option<ProgressHint> {
        match message.body {
            paxos::Body::Heartbeat(_) | paxos::Body::Chosen => Some(ProgressHint::Commit(message.chosen, None)),
            paxos::Body::Promise(_) | paxos::Body::Values(_) | paxos::Body::Chunk { .. } => {
                Some(ProgressHint::AtLeast(message.chosen))
            }
            paxos::Body::HeartbeatReply { beat, durable } => {
                Some(ProgressHint::HoldsExactly(ResponseOrder { term: message.ballot.round, round: beat }, durable))
            }
            _ => None,
        }
    }

    fn unwrap_message(message: AnyMessage) -> Option<Self::Message> {
        if let AnyMessage::Paxos(message) = message { Some(message) } else { None }
    }
}

impl NativeProtocol for Epochs<pbft::Pbft<AllOn>> {
    const IS_BYZANTINE: bool = true;

    fn latest_voters(&self) -> &[NodeId] {
        &self.members().voters
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }

    fn unwrap_message(message: AnyMessage) -> Option<Self::Message> {
        if let AnyMessage::Pbft(message) = message { Some(message) } else { None }
    }
}

impl NativeProtocol for Epochs<hybrid::Hybrid<AllOn>> {
    const IS_BYZANTINE: bool = true;

    fn latest_voters(&self) -> &[NodeId] {
        &self.members().voters
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }

    fn unwrap_message(message: AnyMessage) -> Option<Self::Message> {
        if let AnyMessage::Hybrid(message) = message { Some(message) } else { None }
    }
}

impl NativeProtocol for Epochs<hotstuff::HotStuff<AllOn>> {
    const IS_BYZANTINE: bool = true;
    const LEADERS_ROTATE: bool = true;

    fn latest_voters(&self) -> &[NodeId] {
        &self.members().voters
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }

    fn unwrap_message(message: AnyMessage) -> Option<Self::Message> {
        if let AnyMessage::HotStuff(message) = message { Some(message) } else { None }
    }
}
