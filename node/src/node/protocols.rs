//! Adapts each protocol to the native node.

use std::sync::Arc;

use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft};
use quorumscope_core::record::{AnyMessage, Recordable};
use quorumscope_core::replica::epoch::{EpochProof, Epochs};
use quorumscope_core::types::{LogIndex, NodeId};

use super::tracker::{Moment, Sign};

/// A protocol that the native node can run.
pub(crate) trait Native:
    Recordable<Message: Send, Hard: Send + Sync, Event: Send, Config: Send> + Send + 'static
{
    /// Whether leaders rotate. If so, requests are broadcast immediately, because any node may lead next.
    const LEADERS_ROTATE: bool = false;

    /// Whether the protocol tolerates Byzantine faults. If so, replicas send each other progress reports.
    const IS_BYZANTINE: bool = false;

    /// Whether a new leader knows the commit index only once an entry of its own term has committed.
    const COMMITS_IN_OWN_TERM: bool = false;

    /// Extracts what a message reveals about replication progress.
    fn sign(_message: &Self::Message) -> Option<Sign> {
        None
    }

    /// The voters in the latest known configuration.
    fn latest_voters(&self) -> &[NodeId];

    /// The proofs of all epochs so far and the current epoch's membership. Only Byzantine protocols have epochs.
    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        None
    }

    /// Unwraps a message received through the relay. Only Raft nodes communicate that way.
    fn own(_message: AnyMessage) -> Option<Self::Message> {
        None
    }
}

impl Native for Raft<AllOn> {
    const COMMITS_IN_OWN_TERM: bool = true;

    fn latest_voters(&self) -> &[NodeId] {
        &self.membership().voters
    }

    fn sign(message: &raft::Message) -> Option<Sign> {
        let commit = |append: &raft::AppendEntries| Some(Sign::Commit(append.leader_commit, Some(append.term)));
        match message {
            raft::Message::AppendEntries(append) => commit(append),
            raft::Message::Relayed(relayed) => commit(&relayed.append),
            raft::Message::InstallSnapshot(part) => Some(Sign::AtLeast(part.meta.index)),
            raft::Message::AppendEntriesReply(reply) => {
                let at = Moment { term: reply.term, round: reply.round };
                match reply.outcome {
                    raft::AppendOutcome::Matched(index) => Some(Sign::Holds(at, index)),
                    raft::AppendOutcome::Conflict { refused, term, first } => {
                        let missing = if term.is_some() { refused } else { first };
                        Some(Sign::HoldsAtMost(at, LogIndex(missing.0.saturating_sub(1))))
                    }
                    raft::AppendOutcome::StaleTerm | raft::AppendOutcome::OtherSubscription => None,
                }
            }
            _ => None,
        }
    }

    fn own(message: AnyMessage) -> Option<raft::Message> {
        if let AnyMessage::Raft(message) = message { Some(message) } else { None }
    }
}

impl Native for paxos::Paxos<AllOn> {
    fn latest_voters(&self) -> &[NodeId] {
        &self.membership().voters
    }

    fn sign(message: &paxos::Message) -> Option<Sign> {
        match message.body {
            paxos::Body::Heartbeat(_) | paxos::Body::Chosen => Some(Sign::Commit(message.chosen, None)),
            paxos::Body::Promise(_) | paxos::Body::Values(_) | paxos::Body::Chunk { .. } => {
                Some(Sign::AtLeast(message.chosen))
            }
            paxos::Body::HeartbeatReply { beat, durable } => {
                Some(Sign::HoldsExactly(Moment { term: message.ballot.round, round: beat }, durable))
            }
            _ => None,
        }
    }
}

impl Native for Epochs<pbft::Pbft<AllOn>> {
    const IS_BYZANTINE: bool = true;

    fn latest_voters(&self) -> &[NodeId] {
        &self.members().voters
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }
}

impl Native for Epochs<hybrid::Hybrid<AllOn>> {
    const IS_BYZANTINE: bool = true;

    fn latest_voters(&self) -> &[NodeId] {
        &self.members().voters
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }
}

impl Native for Epochs<hotstuff::HotStuff<AllOn>> {
    const IS_BYZANTINE: bool = true;
    const LEADERS_ROTATE: bool = true;

    fn latest_voters(&self) -> &[NodeId] {
        &self.members().voters
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }
}
