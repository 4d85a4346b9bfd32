//! Events emitted by a Raft node.
//!
//! Each event includes the values that led to the decision. Events are informational: dropping them does not change
//! behaviour. Read `reason` next.

use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{ChangeOutcome, ChangeRejection, ReadConsistency, TransferRejection};
use quorumscope_base::types::{LogIndex, NodeId, Term, TimeDelta};
use serde::{Deserialize, Serialize};

use super::reason::{CommitReason, FollowerReason, IgnoreReason, Limit, SnapshotReason, TimerReason, VoteRejection};

/// An action or observation of a Raft node. Variant order defines the wire tags, so add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The node started from its store.
    Recovered {
        /// Term found in the store.
        term: Term,
        /// Vote found in the store.
        voted_for: Option<NodeId>,
        /// Last index found in the store.
        last_index: LogIndex,
    },
    /// The election timer was reset.
    ElectionTimerSet {
        /// The randomly chosen timeout.
        timeout: TimeDelta,
        /// The reason for the reset.
        reason: TimerReason,
    },
    /// A higher term was adopted (Figure 2, "Rules for Servers").
    TermAdopted {
        /// The previous term.
        from: Term,
        /// The new term.
        to: Term,
        /// The peer whose message carried the term, or `None` if this node started an election.
        seen_from: Option<NodeId>,
    },
    /// The node became a follower.
    BecameFollower {
        /// The current term.
        term: Term,
        /// The leader, if known.
        leader: Option<NodeId>,
        /// The reason for the transition.
        reason: FollowerReason,
    },
    /// The election timeout elapsed and the node started a pre-vote (thesis §9.6).
    BecamePreCandidate {
        /// The term in which the node would campaign.
        prospective: Term,
    },
    /// The node started an election.
    BecameCandidate {
        /// The new term.
        term: Term,
    },
    /// The node won an election.
    BecameLeader {
        /// The term of the election.
        term: Term,
        /// The nodes that granted their vote, including this one.
        votes: Vec<NodeId>,
    },
    /// The node granted or rejected a vote or pre-vote.
    VoteDecided {
        /// Whether the request was a pre-vote.
        pre_vote: bool,
        /// The term of the request.
        term: Term,
        /// The node that requested the vote.
        candidate: NodeId,
        /// The candidate's last entry: index and term.
        candidate_last: (LogIndex, Term),
        /// The voter's own last entry: index and term.
        own_last: (LogIndex, Term),
        /// The reason for the rejection, or `None` if the vote was granted.
        rejection: Option<VoteRejection>,
    },
    /// A candidate counted a vote or pre-vote.
    VoteCounted {
        /// Whether this was a pre-vote.
        pre_vote: bool,
        /// The term of the election.
        term: Term,
        /// The node that voted.
        voter: NodeId,
        /// Whether the vote was granted.
        granted: bool,
        /// Number of votes granted so far.
        granted_total: u32,
        /// Number of votes needed to win.
        needed: u32,
    },
    /// The leader appended entries to its own log.
    EntriesAppended {
        /// First new index.
        first: LogIndex,
        /// Last new index.
        last: LogIndex,
        /// The term of the new entries.
        term: Term,
    },
    /// A follower appended entries from the leader.
    AppendAccepted {
        /// The leader that sent the entries.
        leader: NodeId,
        /// The index up to which the follower's log now matches the leader's.
        matched: LogIndex,
        /// Number of entries that were not already in the log.
        new: u32,
    },
    /// A follower removed entries that conflict with the leader's (§5.3).
    LogTruncated {
        /// First removed index.
        from: LogIndex,
        /// Last removed index.
        through: LogIndex,
        /// The leader whose entries caused the truncation.
        leader: NodeId,
    },
    /// A follower rejected an AppendEntries request because the consistency check failed (§5.3).
    AppendRejected {
        /// The leader that sent the request.
        leader: NodeId,
        /// The request's `prev_log_index` and `prev_log_term`.
        expected: (LogIndex, Term),
        /// The term of the follower's entry at that index, or `None` if its log is shorter.
        found: Option<Term>,
    },
    /// The leader lowered a follower's `nextIndex` after a rejection (§5.3).
    NextIndexMoved {
        /// The follower that rejected the request.
        follower: NodeId,
        /// The previous `nextIndex`.
        from: LogIndex,
        /// The new `nextIndex`.
        to: LogIndex,
    },
    /// The commit index advanced.
    CommitAdvanced {
        /// The previous commit index.
        from: LogIndex,
        /// The new commit index.
        to: LogIndex,
        /// How the node learned that the entries are committed.
        reason: CommitReason,
    },
    /// An entry is replicated on a quorum but cannot be committed yet, because it is from an earlier term (§5.4.2,
    /// Figure 8).
    CommitHeld {
        /// Highest index replicated on a quorum.
        quorum_index: LogIndex,
        /// The term of the entry at `quorum_index`.
        entry_term: Term,
        /// The leader's term.
        current_term: Term,
    },
    /// A message was ignored.
    MessageIgnored {
        /// The sender.
        from: NodeId,
        /// The reason for ignoring the message.
        reason: IgnoreReason,
    },
    /// A client's proposal was rejected.
    ProposalRejected {
        /// The leader to retry at, if known.
        leader: Option<NodeId>,
        /// Whether the leader has reached a limit on uncommitted entries or bytes.
        overloaded: bool,
        /// The limit that was reached, if `overloaded` is set.
        limit: Option<Limit>,
    },
    /// A different configuration took effect, because it was appended or a later one was truncated (thesis §4.1).
    MembershipActivated {
        /// The configuration's log index.
        index: LogIndex,
        /// The membership now in effect.
        members: Box<Membership>,
    },
    /// A membership change was rejected. Nothing was appended.
    ChangeRejected {
        /// The reason for the rejection.
        reason: ChangeRejection,
    },
    /// The node requested a snapshot of its state machine (§7).
    SnapshotStarted {
        /// Index of the last entry that the snapshot will include.
        index: LogIndex,
        /// Index of the previous snapshot, or 0 if there is none.
        previous: LogIndex,
        /// The trigger for the snapshot.
        reason: SnapshotReason,
    },
    /// The node took a snapshot and compacted its log.
    LogCompacted {
        /// The snapshot's index.
        snapshot: LogIndex,
        /// The snapshot's size in bytes.
        bytes: u64,
        /// Index of the last discarded entry. The log continues after it.
        base: LogIndex,
        /// Number of discarded entries.
        dropped: u64,
    },
    /// The leader started sending a snapshot, because a follower needs an entry that has been compacted (§7).
    SnapshotTransferStarted {
        /// The follower that receives the snapshot.
        follower: NodeId,
        /// The follower's `nextIndex`.
        next: LogIndex,
        /// Index of the last entry compacted from the leader's log.
        base: LogIndex,
        /// The snapshot's index.
        index: LogIndex,
        /// The snapshot's size in bytes.
        bytes: u64,
    },
    /// The leader started sending a projection (a partial snapshot) to an edge, because the edge's store does not match
    /// its subscription or it needs an entry that has been compacted.
    ProjectionSent {
        /// The edge that receives the projection.
        edge: NodeId,
        /// Index of the last entry that the projection includes.
        index: LogIndex,
        /// The projection's size in bytes.
        bytes: u64,
    },
    /// The leader changed which node forwards committed entries to `node`.
    FeederChosen {
        /// The node that receives the entries.
        node: NodeId,
        /// The voter that forwards them, or `None` if the leader sends them directly.
        feeder: Option<NodeId>,
    },
    /// A snapshot transfer resumed from the follower's offset after a chunk or its reply was lost.
    SnapshotTransferResumed {
        /// The follower that receives the snapshot.
        follower: NodeId,
        /// The snapshot's index.
        index: LogIndex,
        /// Number of bytes that the follower has received.
        offset: u64,
    },
    /// A follower persisted a snapshot or did not need it. Log replication resumes.
    SnapshotTransferEnded {
        /// The follower that the snapshot was sent to.
        follower: NodeId,
        /// The snapshot's index.
        index: LogIndex,
    },
    /// The node received a complete snapshot, which replaces its log and state machine once durable (§7).
    SnapshotAccepted {
        /// The leader that sent the snapshot.
        leader: NodeId,
        /// Index and term of the snapshot's last entry.
        last: (LogIndex, Term),
        /// The snapshot's size in bytes.
        bytes: u64,
        /// The last index of the log that it supersedes.
        superseded: LogIndex,
    },
    /// The node skipped a snapshot, because the snapshot's last entry is already in its log or committed.
    SnapshotNotNeeded {
        /// The leader that sent the snapshot.
        leader: NodeId,
        /// The snapshot's index.
        index: LogIndex,
        /// The node's commit index.
        commit: LogIndex,
    },
    /// The state was restored from a snapshot.
    SnapshotRestored {
        /// The snapshot's index.
        index: LogIndex,
    },
    /// The leader has not heard from a quorum within an election timeout (thesis §6.2).
    CheckQuorumFailed {
        /// The voters that did respond, including the leader.
        heard: Vec<NodeId>,
        /// The timeout that elapsed.
        within: TimeDelta,
    },
    /// A follower requested a read index from the leader for a batch of reads (thesis §6.4).
    ReadsForwarded {
        /// The leader.
        leader: NodeId,
        /// Number of reads in the batch.
        reads: u32,
    },
    /// The leader is delaying reads until it has committed an entry in its current term (thesis §6.4).
    ReadsHeld {
        /// Number of delayed reads.
        reads: u32,
        /// The leader's term.
        term: Term,
    },
    /// The leader started a heartbeat round to confirm its leadership for a batch of reads (thesis §6.4).
    ReadRoundBegan {
        /// The round's number in this term.
        round: u64,
        /// Number of reads in the batch.
        reads: u32,
        /// The read index: the leader's commit index.
        index: LogIndex,
    },
    /// A quorum acknowledged a heartbeat round, which confirms leadership as of the start of that round.
    ReadRoundConfirmed {
        /// The round's number in this term.
        round: u64,
        /// Number of reads in the batch.
        reads: u32,
        /// The read index.
        index: LogIndex,
    },
    /// The leader used its lease instead of a heartbeat round to confirm a read (thesis §6.4.1).
    ReadByLease {
        /// The read index.
        index: LogIndex,
        /// Time remaining on the lease.
        left: TimeDelta,
    },
    /// A read was served from the state machine.
    ReadServed {
        /// The index that had to be applied first.
        index: LogIndex,
        /// The consistency mechanism that was used.
        consistency: ReadConsistency,
    },
    /// Reads were rejected. They are safe to retry.
    ReadsRejected {
        /// Number of rejected reads.
        reads: u32,
        /// The leader to retry at, if known.
        leader: Option<NodeId>,
    },
    /// The leader started a leadership transfer (thesis §3.10).
    TransferBegan {
        /// The transfer target.
        to: NodeId,
        /// Number of entries that the target is missing.
        lacks: u64,
        /// The timeout after which the transfer is aborted.
        within: TimeDelta,
    },
    /// The leader sent TimeoutNow, because the transfer target has caught up (thesis §3.10).
    TimeoutNowSent {
        /// The target.
        to: NodeId,
    },
    /// The node received TimeoutNow and starts an election immediately (thesis §3.10).
    TimeoutNowTaken {
        /// The leader.
        from: NodeId,
    },
    /// A leadership transfer was aborted, and the leader resumes normal operation (thesis §3.10).
    TransferAborted {
        /// The transfer target.
        to: NodeId,
    },
    /// A leadership transfer was rejected.
    TransferRejected {
        /// The requested target.
        to: NodeId,
        /// The reason for the rejection.
        reason: TransferRejection,
    },
    /// Proposals were rejected because a leadership transfer is in progress (thesis §3.10).
    ProposalRejectedInTransfer {
        /// The transfer target.
        to: NodeId,
    },
    /// A proposal was permanently rejected because its payload exceeds `max_entry_bytes`.
    ProposalTooLarge {
        /// The payload's length in bytes.
        bytes: u64,
        /// The maximum payload size in bytes.
        limit: u32,
    },
    /// The leader paused replication to a follower because its in-flight window is full. Not emitted again until all
    /// entries have been sent to that follower.
    WindowFull {
        /// The follower whose window is full.
        follower: NodeId,
        /// The limit that was reached.
        limit: Limit,
    },
    /// The leader acknowledged a relaxed command that is durable locally but not yet committed.
    AcknowledgedEarly {
        /// The command's index.
        index: LogIndex,
        /// The leader's term.
        term: Term,
        /// The leader's commit index.
        commit: LogIndex,
    },
    /// The leader is transferring leadership to a node in a more preferred zone, after a stable period.
    LeadershipPreferred {
        /// The transfer target.
        to: NodeId,
        /// The target's zone, as an index into `leader_zones`.
        zone: u32,
        /// The leader's own zone, if it has one.
        own: Option<u32>,
        /// The length of the stable period.
        calm: TimeDelta,
    },
    /// A partially received snapshot was discarded, because another one replaces it or it is no longer needed.
    SnapshotPartsDropped {
        /// The leader whose message ended the transfer.
        leader: NodeId,
        /// The snapshot's index.
        index: LogIndex,
        /// Number of bytes that had been received.
        received: u64,
        /// Index of the replacement snapshot, or `None` if no snapshot is needed.
        by: Option<LogIndex>,
    },
    /// The leader appended a requested membership change.
    ChangeAccepted {
        /// The log index of the configuration entry.
        index: LogIndex,
        /// The new membership.
        members: Box<Membership>,
    },
    /// The outcome of a membership change that this node accepted as leader is now known.
    ChangeOver {
        /// The log index at which the change was appended.
        index: LogIndex,
        /// The outcome.
        fate: ChangeOutcome,
    },
    /// A leadership transfer that this node started has ended, and the leader is known.
    TransferOver {
        /// The transfer target.
        to: NodeId,
        /// The actual leader, which may differ from `to`.
        leader: NodeId,
    },
    /// A learner is within one AppendEntries batch of the leader's log and may be promoted. Emitted once per learner
    /// and term.
    LearnerCaughtUp {
        /// The learner that caught up.
        learner: NodeId,
        /// The learner's `matchIndex`.
        index: LogIndex,
    },
    /// The node's disk has stalled, so the node gives up leadership or does not campaign.
    DiskHangs {
        /// Time since the disk last made progress.
        waited: TimeDelta,
    },
}
