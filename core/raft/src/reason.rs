//! Reason codes for events.
//!
//! Each kind of decision has an exhaustive enum, so that the laboratory can describe every possible reason. See `event`
//! for the events that use them.

use quorumscope_base::types::{NodeId, TimeDelta};
use serde::{Deserialize, Serialize};

/// A limit on uncommitted or in-flight data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Limit {
    /// A maximum number of entries.
    Entries(u32),
    /// A maximum number of payload bytes.
    Bytes(u32),
}

/// The trigger for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SnapshotReason {
    /// This many entries have been applied since the last snapshot.
    Entries(u64),
    /// The log has grown by this many bytes since the last snapshot.
    Bytes(u64),
    /// This much time has passed since the last snapshot.
    Interval(TimeDelta),
    /// An operator requested the snapshot.
    Manual,
}

/// The reason that the election timer was reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TimerReason {
    /// The node started.
    Started,
    /// The node received a message from the current leader (§5.2).
    LeaderContact,
    /// A vote was granted (§5.2).
    GrantedVote,
    /// A (pre-)election began (§5.2).
    ElectionBegan,
    /// The node stepped down.
    SteppedDown,
    /// The node skipped an election because its disk has stalled.
    DiskHangs,
}

/// The reason that a node became a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FollowerReason {
    /// The node saw a higher term (§5.1).
    HigherTerm,
    /// Another node is the leader of the current term (§5.2).
    LeaderOfThisTerm,
    /// Too many voters rejected the pre-vote for it to succeed.
    PreVoteLost,
    /// The node's removal from the voters was committed (thesis §4.2.2).
    Removed,
    /// The node is a non-voter and has not heard from its leader within an election timeout.
    LeaderSilent,
    /// The leader did not hear from a quorum within an election timeout (thesis §6.2).
    QuorumLost,
    /// The node's disk has stalled, so it cannot be the leader.
    DiskHangs,
}

/// The reason that a vote or pre-vote was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum VoteRejection {
    /// The request's term is older than the voter's (§5.1).
    StaleTerm,
    /// The voter has already voted for another candidate in this term (§5.2).
    AlreadyVotedFor(NodeId),
    /// The candidate's log is less up to date (§5.4.1).
    LogBehind,
    /// The voter has recently heard from this leader (thesis §9.6 for pre-votes, §4.2.3 for votes).
    LeaderAlive(NodeId),
    /// The voter has lost its store, so it does not know its earlier votes.
    StoreLost,
    /// The voter has just restarted and may have heard from a leader shortly before (thesis §6.4.1).
    JustRestarted,
    /// The voter's disk has stalled, so it could not persist a vote.
    DiskHangs,
}

/// How a node knows that an entry is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CommitReason {
    /// The entry is durable on a quorum and is from the leader's current term (§5.4.2).
    QuorumHolds,
    /// This leader reported the entry as committed (§5.3).
    LeaderCommit(NodeId),
}

/// The reason that a message was ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum IgnoreReason {
    /// The message is from an earlier term.
    StaleTerm,
    /// The message does not apply to the node's current role.
    WrongRole,
    /// The message has been superseded, such as a late reply to an earlier request.
    Outdated,
    /// The sender is not a member of the configuration.
    NotAMember,
    /// The message has non-consecutive entries, or an invalid index or term.
    Malformed,
    /// The snapshot exceeds the configured maximum size.
    TooLarge,
    /// The message carries unfiltered data, but the receiver is an edge whose store holds only part of the state.
    PartialStore,
}
