//! What does a node tell observers?

use serde::{Deserialize, Serialize};

use super::Ballot;
use crate::membership::Membership;
use crate::protocol::ChangeRefusal;
use crate::types::{LogIndex, NodeId};

/// Something that a node did. The wire format numbers the variants, so new ones go last.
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
    /// These acceptors, a quorum, promised the ballot.
    BecameLeader(Ballot, Vec<NodeId>),
    /// The leader proposed a value for an instance.
    Proposed(Ballot, LogIndex, Origin),
    /// The acceptor accepted a value for an instance.
    Accepted(Ballot, LogIndex),
    /// The leader heard that these acceptors, a quorum, accepted its value for an instance.
    Chosen(Ballot, LogIndex, Vec<NodeId>),
    /// The replica learned the values up to this instance from another node.
    Learned(LogIndex, NodeId),
    /// The replica now follows the leader of this ballot.
    Followed(Ballot),
    /// The proposer gave up its ballot.
    SteppedDown(Ballot, StepDown),
    /// A quorum confirmed the leader. A waiting read sees the state at this instance or later.
    ReadConfirmed(LogIndex),
    /// A change of members took a step.
    Change(Change),
    /// The replica replaced its log up to this instance by a snapshot.
    Compacted(LogIndex),
    /// The replica received a snapshot up to this instance from another node.
    SnapshotInstalled(LogIndex, NodeId),
}

/// A step of a change of members.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Change {
    /// The node refused it.
    Refused(ChangeRefusal),
    /// The leader proposed it for this instance.
    Proposed(LogIndex),
    /// The replica learned that these members decide from this instance on.
    Learned(LogIndex, Box<Membership>),
    /// The leader that proposed it has executed it.
    Executed,
    /// That leader's ballot ended first. A later ballot may still choose the change.
    Abandoned,
}

/// Where a proposed value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Origin {
    /// No promise reported a value, so the leader proposes its own.
    Free,
    /// A promise reported it with this ballot.
    Adopted(Ballot),
    /// A no-op fills a gap, or the window after a change of members.
    Filler,
}

/// Why a proposer gave up its ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StepDown {
    /// It saw this higher ballot.
    Preempted(Ballot),
    /// Another ballot decided an instance in which it had proposed.
    Overtaken,
    /// No quorum answered for an election timeout.
    NoQuorum,
    /// Its disk is an election timeout behind.
    DiskHangs,
    /// It is no longer a voter.
    Removed,
}

/// What a node shows beside the status that all protocols share.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Replica {
    /// The members of its next instance.
    pub members: Membership,
    /// Instances after a gap that it knows to be chosen.
    pub ahead: Vec<LogIndex>,
}
