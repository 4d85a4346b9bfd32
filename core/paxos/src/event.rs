//! Events and status reported by a Multi-Paxos node.

use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::ChangeRejection;
use quorumscope_base::types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use super::Ballot;

/// An action of a Multi-Paxos node. Variant order defines the wire tags, so add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The proposer started this ballot.
    BallotStarted(Ballot),
    /// The acceptor promised a ballot, and reported this many votes.
    Promised(Ballot, u64),
    /// The acceptor rejected the first ballot because it has promised the second.
    Rejected(Ballot, Ballot),
    /// The acceptor rejected this ballot because its proposer is no longer a voter.
    RejectedNonVoter(Ballot),
    /// The proposer became leader after this quorum of acceptors promised its ballot.
    BecameLeader(Ballot, Vec<NodeId>),
    /// The leader proposed a value for an instance.
    Proposed(Ballot, LogIndex, ValueOrigin),
    /// The acceptor accepted a value for an instance.
    Accepted(Ballot, LogIndex),
    /// The leader's value for an instance was chosen, because this quorum of acceptors accepted it.
    Chosen(Ballot, LogIndex, Vec<NodeId>),
    /// The replica learned the values up to this instance from another node.
    Learned(LogIndex, NodeId),
    /// The replica now follows the leader of this ballot.
    Followed(Ballot),
    /// The proposer gave up its ballot.
    SteppedDown(Ballot, StepDownReason),
    /// A quorum confirmed leadership for a pending read, which will see the state at this instance or later.
    ReadConfirmed(LogIndex),
    /// A membership change made progress.
    Change(ChangeStage),
    /// The replica took a snapshot at this instance and compacted its log.
    Compacted(LogIndex),
    /// The replica received a snapshot up to this instance from another node.
    SnapshotInstalled(LogIndex, NodeId),
}

/// A stage of a membership change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeStage {
    /// The node rejected the change.
    Rejected(ChangeRejection),
    /// The leader proposed the change for this instance.
    Proposed(LogIndex),
    /// The replica learned that this membership takes effect at this instance.
    Learned(LogIndex, Box<Membership>),
    /// The leader that proposed the change has executed it.
    Executed,
    /// The leader's ballot ended before it executed the change. A later ballot may still choose it.
    Abandoned,
}

/// The source of a proposed value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ValueOrigin {
    /// No promise reported a value, so the leader proposes its own.
    Free,
    /// The value was adopted from a promise, which reported it as accepted in this ballot.
    Adopted(Ballot),
    /// The value is a no-op that fills a gap or the window after a membership change.
    Filler,
}

/// The reason that a proposer abandoned its ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StepDownReason {
    /// The proposer saw this higher ballot.
    Preempted(Ballot),
    /// Another ballot decided an instance in which this proposer had proposed a value.
    Overtaken,
    /// No quorum responded within an election timeout.
    NoQuorum,
    /// The node's disk has fallen an election timeout behind.
    DiskHangs,
    /// The node is no longer a voter.
    Removed,
}

/// The Paxos-specific part of a node's status.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// The membership of the first instance after the chosen prefix.
    pub members: Membership,
    /// Instances beyond a gap that the node knows to be chosen.
    pub ahead: Vec<LogIndex>,
}
