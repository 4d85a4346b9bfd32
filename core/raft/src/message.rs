//! Raft's messages.
//!
//! Defines the RPCs of the Raft paper's Figure 2, with the conflict hint of §5.3 and chunked snapshots (§7). The thesis
//! adds Pre-Vote (§9.6), ReadIndex (§6.4) and leadership transfer (§3.10). Every message carries a term. A reply is
//! sent only once the state that it acknowledges is durable (`after`).

use bytes::Bytes;
use quorumscope_base::entry::Entries;
use quorumscope_base::protocol::Priority;
use quorumscope_base::snapshot::{LogBase, SnapshotMeta};
use quorumscope_base::types::{Digest, Incarnation, LogIndex, NodeId, Term, TimeDelta};
use serde::{Deserialize, Serialize};

/// A Raft message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks whether the receiver would grant its vote in the given term (thesis §9.6). Does not change the receiver's
    /// state.
    PreVote(RequestVote),
    /// Reply to `PreVote`.
    PreVoteReply(RequestVoteReply),
    /// RequestVote RPC (Figure 2).
    RequestVote(RequestVote),
    /// Reply to `RequestVote`.
    RequestVoteReply(RequestVoteReply),
    /// AppendEntries RPC (Figure 2); without entries it is a heartbeat.
    AppendEntries(AppendEntries),
    /// Reply to `AppendEntries`.
    AppendEntriesReply(AppendEntriesReply),
    /// InstallSnapshot RPC (§7). An empty chunk polls the follower for the offset to resume from.
    InstallSnapshot(Box<InstallSnapshot>),
    /// Reply to `InstallSnapshot`.
    InstallSnapshotReply(InstallSnapshotReply),
    /// Asks the leader for the index that must be applied before serving a read (thesis §6.4).
    ReadIndex(ReadIndex),
    /// Reply to `ReadIndex`.
    ReadIndexReply(ReadIndexReply),
    /// Tells the target of a leadership transfer to start an election immediately (thesis §3.10).
    TimeoutNow(TimeoutNow),
    /// AppendEntries for an edge node. Payloads outside the edge's subscribed ranges are omitted.
    FeedEdge(Box<FeedEdge>),
    /// Tells a voter to forward entries from its own log to a nearby node on the leader's behalf.
    Relay(Box<Relay>),
    /// AppendEntries forwarded by a feeder on the leader's behalf. The receiver replies directly to the leader.
    Relayed(Box<Relayed>),
    /// Goes ahead of a heartbeat that waits behind bulk data ([`Priority`]). `AppendEntriesReply` is its reply.
    KeepAlive(KeepAlive),
}

/// Arguments of a RequestVote RPC (Figure 2, §5.2) or a pre-vote (thesis §9.6).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestVote {
    /// The candidate's term. In a pre-vote, the term in which it would campaign.
    pub term: Term,
    /// Index of the candidate's last log entry (§5.4.1).
    pub last_log_index: LogIndex,
    /// Term of the candidate's last log entry (§5.4.1).
    pub last_log_term: Term,
    /// Whether the leader requested this election as a leadership transfer (thesis §3.10). If set, voters ignore their
    /// vote lease. Never set in a pre-vote.
    pub transfer: bool,
}

/// Result of a RequestVote RPC or a pre-vote.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestVoteReply {
    /// The request's term if the vote was granted. Otherwise the voter's current term, for the candidate to update
    /// itself.
    pub term: Term,
    /// Whether the vote was granted.
    pub vote_granted: bool,
}

/// Arguments of an AppendEntries RPC (Figure 2), which replicates entries and serves as the heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendEntries {
    /// The leader's term.
    pub term: Term,
    /// Index of the entry immediately preceding the new ones.
    pub prev_log_index: LogIndex,
    /// Term of the entry at `prev_log_index`.
    pub prev_log_term: Term,
    /// Entries to store; empty in a heartbeat.
    pub entries: Entries,
    /// The leader's commit index.
    pub leader_commit: LogIndex,
    /// The leader's latest heartbeat round in this term. The reply echoes it, which lets the leader confirm that it was
    /// still the leader when the round began (thesis §6.4).
    pub round: u64,
}

/// Result of an AppendEntries RPC.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendEntriesReply {
    /// The follower's term, for the leader to update itself.
    pub term: Term,
    /// Whether the follower accepted the entries, and if not, why.
    pub outcome: AppendOutcome,
    /// The `round` of the request, or 0 if its term was stale: round numbers start again in each term.
    pub round: u64,
    /// The real time for which the follower grants no vote after receiving `round`, except in a leadership transfer.
    pub promise: TimeDelta,
}

/// The result of a follower's checks on an AppendEntries request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// The follower's log matches the leader's, and is durable, up to and including this index.
    Matched(LogIndex),
    /// The entry at `prev_log_index` is missing or has a different term (§5.3).
    Conflict {
        /// The rejected `prev_log_index`. Lets the leader detect stale replies.
        rejected: LogIndex,
        /// Term of the follower's entry at `rejected`, or `None` if its log is shorter.
        term: Option<Term>,
        /// First index of `term` in the follower's log, or its last index + 1 if the log is shorter.
        first: LogIndex,
    },
    /// The request's term is lower than the follower's.
    StaleTerm,
    /// The edge's store was not created for the request's subscription, so the edge needs a new snapshot.
    OtherSubscription,
    /// The request was a keep-alive, so the logs were not compared.
    Alive,
}

/// The part of a heartbeat that does not depend on the messages before it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeepAlive {
    /// The leader's term.
    pub term: Term,
    /// The leader's latest heartbeat round, as in `AppendEntries`.
    pub round: u64,
}

/// Replicates entries to an edge.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FeedEdge {
    /// Digest of the subscription that was used to filter the payloads.
    pub subscription: Digest,
    /// The AppendEntries request with filtered payloads.
    pub append: AppendEntries,
}

/// A leader asks a voter to send entries of its own log to a node in its zone.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Relay {
    /// The node to forward the entries to.
    pub to: NodeId,
    /// Digest of the target's subscription, if the target is an edge.
    pub subscription: Option<Digest>,
    /// The AppendEntries request to forward, with `entries` left empty.
    pub append: AppendEntries,
    /// Index and term of the last entry to send. By Log Matching, a log that contains this entry matches the leader's
    /// up to that index.
    pub last: LogBase,
}

/// An AppendEntries request that a feeder forwards for the leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Relayed {
    /// The leader that originated the request and receives the reply.
    pub leader: NodeId,
    /// Digest of the subscription that was used to filter the payloads, if the receiver is an edge.
    pub subscription: Option<Digest>,
    /// The forwarded request.
    pub append: AppendEntries,
}

/// Arguments of an InstallSnapshot RPC (§7): one snapshot chunk for a follower whose next entry has been compacted.
///
/// The paper's `done` flag is replaced by `total`, so that the receiver can reject an oversized snapshot up front.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InstallSnapshot {
    /// The leader's term.
    pub term: Term,
    /// The snapshot's metadata.
    pub meta: SnapshotMeta,
    /// Size of the complete snapshot, in bytes.
    pub total: u64,
    /// Identifies the snapshot's bytes, so that the leader of a later term can continue the transfer.
    pub checksum: Option<Digest>,
    /// Byte offset of this chunk in the snapshot.
    pub offset: u64,
    /// The chunk. Empty in a heartbeat, which polls the follower for its offset.
    #[serde(with = "quorumscope_base::readable")]
    pub data: Bytes,
    /// The leader's latest heartbeat round, as in `AppendEntries`.
    pub round: u64,
}

/// Result of an InstallSnapshot RPC.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InstallSnapshotReply {
    /// The follower's term, for the leader to update itself.
    pub term: Term,
    /// The snapshot's index.
    pub index: LogIndex,
    /// The follower's progress in receiving the snapshot.
    pub outcome: InstallOutcome,
    /// The `round` of the request, or 0 if its term was stale: round numbers start again in each term.
    pub round: u64,
    /// The real time for which the follower grants no vote after receiving `round`, except in a leadership transfer.
    pub promise: TimeDelta,
}

/// A follower's progress in receiving a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum InstallOutcome {
    /// The snapshot is incomplete. The transfer continues from `offset`.
    Received {
        /// Number of bytes received so far.
        offset: u64,
    },
    /// The follower's log matches the leader's, and is durable, up to the snapshot's index.
    Installed,
    /// The request's term is lower than the follower's.
    StaleTerm,
}

/// Identifies a batch of reads on one node. Tokens are never reused, even across restarts, because the read index of an
/// older batch is not valid for a newer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReadToken {
    /// The node's incarnation, which changes on every restart.
    pub incarnation: Incarnation,
    /// The batch number within this incarnation, starting at 1.
    pub sequence: u64,
}

/// A follower asks its leader for a read index (thesis §6.4, "followers can help offload").
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadIndex {
    /// The follower's term.
    pub term: Term,
    /// Identifies the batch of reads.
    pub token: ReadToken,
}

/// The reply to a `ReadIndex` request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadIndexReply {
    /// The leader's term.
    pub term: Term,
    /// The `token` of the request.
    pub token: ReadToken,
    /// The index that the follower must apply before serving the reads. `None` if the request was rejected, for example
    /// because the node is not the leader.
    pub index: Option<LogIndex>,
}

/// The leader asks a follower to start an election at once (thesis §3.10).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TimeoutNow {
    /// The leader's term.
    pub term: Term,
}

impl Message {
    /// Returns the sender's term, or the prospective term for a pre-vote.
    #[must_use]
    pub fn term(&self) -> Term {
        match self {
            Self::PreVote(request) | Self::RequestVote(request) => request.term,
            Self::PreVoteReply(reply) | Self::RequestVoteReply(reply) => reply.term,
            Self::AppendEntries(append) => append.term,
            Self::AppendEntriesReply(reply) => reply.term,
            Self::InstallSnapshot(install) => install.term,
            Self::InstallSnapshotReply(reply) => reply.term,
            Self::ReadIndex(request) => request.term,
            Self::ReadIndexReply(reply) => reply.term,
            Self::TimeoutNow(order) => order.term,
            Self::FeedEdge(feed) => feed.append.term,
            Self::Relay(order) => order.append.term,
            Self::Relayed(relayed) => relayed.append.term,
            Self::KeepAlive(keep_alive) => keep_alive.term,
        }
    }

    /// Entries and chunks stay in order, and so do the heartbeats that check whether they have arrived.
    pub(crate) fn priority(&self) -> Priority<Self> {
        let with_keep_alive = |term, round| Priority::OrderedWithKeepAlive(Self::KeepAlive(KeepAlive { term, round }));
        match self {
            Self::AppendEntries(append) if append.entries.is_empty() => with_keep_alive(append.term, append.round),
            Self::InstallSnapshot(poll) if poll.data.is_empty() => with_keep_alive(poll.term, poll.round),
            Self::FeedEdge(feed) if feed.append.entries.is_empty() => {
                with_keep_alive(feed.append.term, feed.append.round)
            }
            Self::AppendEntries(_) | Self::InstallSnapshot(_) | Self::FeedEdge(_) | Self::Relayed(_) => {
                Priority::Ordered
            }
            // A feeder can forward only the entries that it has received.
            Self::Relay(_) => Priority::Ordered,
            Self::PreVote(_)
            | Self::PreVoteReply(_)
            | Self::RequestVote(_)
            | Self::RequestVoteReply(_)
            | Self::AppendEntriesReply(_)
            | Self::InstallSnapshotReply(_)
            | Self::ReadIndex(_)
            | Self::ReadIndexReply(_)
            | Self::TimeoutNow(_)
            | Self::KeepAlive(_) => Priority::Urgent,
        }
    }

    /// The term that the sender is in. A pre-vote request or grant does not state it: it carries a future term.
    pub(crate) fn sender_term(&self) -> Option<Term> {
        let is_prospective =
            matches!(self, Self::PreVote(_) | Self::PreVoteReply(RequestVoteReply { vote_granted: true, .. }));
        if is_prospective { None } else { Some(self.term()) }
    }
}
