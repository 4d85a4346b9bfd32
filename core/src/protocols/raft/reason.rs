//! The reasons that events carry.
//!
//! A closed list for each kind of decision, so that the laboratory has a
//! sentence for every reason there is. Read `event` for what they belong to.

use serde::{Deserialize, Serialize};

use crate::types::{NodeId, Span};

/// A bound on what a leader keeps or sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Limit {
    /// So many entries.
    Entries(u32),
    /// So many bytes of payload.
    Bytes(u32),
}

/// Why a snapshot was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SnapshotReason {
    /// So many entries were applied since the last one.
    Entries(u64),
    /// The log has grown by so many bytes since the last one.
    Bytes(u64),
    /// The last one is so old.
    Interval(Span),
    /// An operator asked.
    ByHand,
}

/// Why an election timer was set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TimerReason {
    /// The node started.
    Started,
    /// A current leader was heard (§5.2).
    HeardLeader,
    /// A vote was granted (§5.2).
    GrantedVote,
    /// A (pre-)election began (§5.2).
    ElectionBegan,
    /// The node stopped leading or competing.
    SteppedDown,
    /// Its disk hangs, so it does not campaign.
    DiskHangs,
}

/// Why a node became a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FollowerReason {
    /// It saw a higher term (§5.1).
    HigherTerm,
    /// Another node leads its term (§5.2).
    LeaderOfThisTerm,
    /// A quorum refused its pre-vote.
    PreVoteLost,
    /// That it has no vote any more is committed (thesis §4.2.2).
    Removed,
    /// Without a vote, and its leader is silent.
    LeaderSilent,
    /// As a leader it heard from no quorum for an election timeout (thesis §6.2).
    QuorumLost,
    /// Its disk hangs: another node has to lead.
    DiskHangs,
}

/// Why a vote was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// The request's term is older than the voter's (§5.1).
    StaleTerm,
    /// It voted for another candidate in this term (§5.2).
    AlreadyVotedFor(NodeId),
    /// The candidate's log is less up to date (§5.4.1).
    LogBehind,
    /// It hears from a leader (thesis §9.6 for pre-votes, §4.2.3 for votes).
    LeaderAlive(NodeId),
    /// Its store is lost: what it once promised is unknown.
    StoreLost,
    /// It restarted a moment ago, and may have heard a leader right before (thesis §6.4.1).
    JustRestarted,
    /// Its disk hangs: a vote would never leave.
    DiskHangs,
}

/// How a node knows that an entry is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CommitReason {
    /// A quorum holds it durably, and it is of the leader's term (§5.4.2).
    QuorumHolds,
    /// The leader said so (§5.3).
    LeaderSaid(NodeId),
}

/// Why a message was ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum IgnoreReason {
    /// It is of an older term.
    StaleTerm,
    /// It does not fit the node's role.
    WrongRole,
    /// It answers something that has been answered since.
    Outdated,
    /// Its sender is not a member of the configuration.
    NotAMember,
    /// Its entries do not follow each other, or claim an impossible index or term.
    Malformed,
    /// Its snapshot is longer than this node takes in.
    TooLarge,
    /// It feeds the whole state to the store of an edge, which holds a part and never becomes whole again.
    PartialStore,
}
