//! What the native node needs to know about each protocol.

use std::sync::Arc;

use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::{self, AllOn, Raft};
use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft};
use quorumscope_core::record::{AnyMessage, Recordable};
use quorumscope_core::replica::epoch::{EpochProof, Epochs};
use quorumscope_core::types::{LogIndex, NodeId};

/// A protocol that the native node runs.
pub(crate) trait Native:
    Recordable<Message: Send, Hard: Send + Sync, Event: Send, Config: Send> + Send + 'static
{
    /// Whether every node needs each request at once, because any of them may lead next.
    const LEADERS_ROTATE: bool = false;

    /// The index that a leader's message says is committed.
    fn leader_commit(_message: &Self::Message) -> Option<LogIndex> {
        None
    }

    /// The voters of the newest configuration that it knows.
    fn latest_voters(&self) -> &[NodeId];

    /// The proofs of all epochs so far, and the members of the current one. Only a Byzantine protocol has epochs.
    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        None
    }

    /// Unwraps a message that came through the relay. Only Raft nodes talk through it.
    fn own(_message: AnyMessage) -> Option<Self::Message> {
        None
    }
}

impl Native for Raft<AllOn> {
    fn latest_voters(&self) -> &[NodeId] {
        &self.membership().voters
    }

    fn leader_commit(message: &raft::Message) -> Option<LogIndex> {
        if let raft::Message::InstallSnapshot(part) = message {
            return Some(part.meta.index);
        }
        if let raft::Message::AppendEntries(append) = message { Some(append.leader_commit) } else { None }
    }

    fn own(message: AnyMessage) -> Option<raft::Message> {
        if let AnyMessage::Raft(message) = message { Some(message) } else { None }
    }
}

impl Native for paxos::Paxos<AllOn> {
    fn latest_voters(&self) -> &[NodeId] {
        &self.membership().voters
    }
}

impl Native for Epochs<pbft::Pbft<AllOn>> {
    fn latest_voters(&self) -> &[NodeId] {
        &self.members().voters
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }
}

impl Native for Epochs<hybrid::Hybrid<AllOn>> {
    fn latest_voters(&self) -> &[NodeId] {
        &self.members().voters
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }
}

impl Native for Epochs<hotstuff::HotStuff<AllOn>> {
    const LEADERS_ROTATE: bool = true;

    fn latest_voters(&self) -> &[NodeId] {
        &self.members().voters
    }

    fn epochs(&self) -> Option<(&[Arc<EpochProof>], &Membership)> {
        Some((self.proofs(), self.members()))
    }
}
