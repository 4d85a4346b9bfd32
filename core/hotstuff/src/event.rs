//! Events emitted by a HotStuff replica.
//!
//! Each event is named in the past tense and carries the values that led to it. Events are informational only: dropping
//! them does not change behaviour.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::types::{LogIndex, NodeId, Term, TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

/// An observable action or state change of a HotStuff replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica entered a view.
    ViewEntered {
        /// The new view.
        view: Term,
        /// The leader of the new view.
        leader: NodeId,
        /// Why the replica entered the view.
        reason: ViewReason,
    },
    /// The leader proposed a block (§5).
    Proposed {
        /// The block's view.
        view: Term,
        /// The block's hash.
        block: Hash256,
        /// The view of the block's QC, which certifies the parent.
        justify: Term,
        /// The number of requests in the block.
        requests: u64,
    },
    /// The replica voted for a block (§5).
    Voted {
        /// The block's view.
        view: Term,
        /// The block's hash.
        block: Hash256,
        /// The view of the block's parent.
        justify: Term,
        /// The view of the voter's locked block.
        lock: Term,
    },
    /// The replica rejected a proposal and did not vote.
    VoteRejected {
        /// The block's view.
        view: Term,
        /// The block's hash.
        block: Hash256,
        /// Why the proposal was rejected.
        reason: VoteRejection,
    },
    /// The replica counted a vote.
    VoteCounted {
        /// The vote's view.
        view: Term,
        /// The hash of the block voted for.
        block: Hash256,
        /// The replica that cast the vote.
        voter: NodeId,
        /// The number of votes for this block so far.
        have: u32,
        /// The quorum size.
        needed: u32,
        /// Whether the vote was piggybacked on a timeout message.
        in_timeout: bool,
    },
    /// A quorum has voted for a block (§4.2, "QC").
    CertificateFormed {
        /// The block's view.
        view: Term,
        /// The block's hash.
        block: Hash256,
        /// The replicas whose votes form the QC.
        voters: Vec<NodeId>,
    },
    /// The replica updated its highest QC.
    HighCertificate {
        /// The certified block's view.
        view: Term,
        /// The certified block's hash.
        block: Hash256,
    },
    /// The replica locked on a block, because both the block and its child are certified (§5).
    Locked {
        /// The locked block's view.
        view: Term,
        /// The locked block's hash.
        block: Hash256,
    },
    /// A block and its ancestors were committed, because the block has certified descendants in the next two views
    /// (§5).
    Committed {
        /// The block's view.
        view: Term,
        /// The block's hash.
        block: Hash256,
        /// The number of newly committed blocks, including ancestors.
        blocks: u64,
        /// The last log index after the commit.
        index: LogIndex,
    },
    /// A chain of three certified blocks commits nothing, because their views are not consecutive (§5).
    CommitHeld {
        /// The views of the three blocks, oldest first.
        views: [Term; 3],
    },
    /// The replica timed out in a view: its timer expired, or f+1 others had timed out.
    TimedOut {
        /// The view that timed out.
        view: Term,
        /// The duration of the view timeout.
        waited: TimeDelta,
        /// The number of other replicas that had already timed out in this view.
        others: u32,
    },
    /// The replica gave up a view without waiting, because its leader is silent or slow.
    LeaderSkipped {
        /// The view.
        view: Term,
        /// The view's leader.
        leader: NodeId,
    },
    /// The replica counted a timeout message.
    TimeoutCounted {
        /// The view that timed out.
        view: Term,
        /// The replica that timed out.
        voter: NodeId,
        /// The number of timeouts for this view so far.
        have: u32,
        /// The quorum size.
        needed: u32,
    },
    /// A quorum has timed out in a view (DiemBFT v4, "TC").
    TimeoutCertificateFormed {
        /// The view that timed out.
        view: Term,
        /// The view of the highest QC reported in the timeouts.
        highest: Term,
    },
    /// The replica requested a missing certified block.
    FetchBegan {
        /// The block's hash.
        block: Hash256,
        /// The view of the block's QC.
        view: Term,
        /// The peer to which the request was sent.
        from: NodeId,
    },
    /// The missing blocks have arrived.
    Fetched {
        /// The number of fetched blocks.
        blocks: u64,
        /// The view of the newest fetched block.
        view: Term,
    },
    /// A quorum has signed a checkpoint. The blocks before it may be discarded.
    CheckpointStable {
        /// The last log index that the checkpoint covers.
        index: LogIndex,
        /// The replicas that signed the checkpoint.
        signers: Vec<NodeId>,
    },
    /// The replica started to fetch a stable checkpoint's snapshot, because the blocks that it needs have been pruned.
    TransferBegan {
        /// The last log index that the snapshot covers.
        index: LogIndex,
        /// The peer that announced the checkpoint. All peers serve it.
        from: NodeId,
        /// The snapshot's size in bytes.
        bytes: u64,
    },
    /// A part of the fetched state does not match the checkpoint certificate.
    InvalidChunk {
        /// The sender.
        by: NodeId,
    },
    /// The replica replaced its log and state with a verified snapshot.
    StateInstalled {
        /// The last log index that the snapshot covers.
        index: LogIndex,
    },
    /// The replica ignored a message.
    Ignored {
        /// The sender.
        from: NodeId,
        /// Why the message was ignored.
        reason: IgnoreReason,
    },
    /// A message had an invalid signature.
    Forged {
        /// The peer from which the message was received.
        from: NodeId,
    },
}

/// Why a view was entered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ViewReason {
    /// The node started.
    Started,
    /// The previous view has a QC.
    Certificate,
    /// A quorum timed out in the previous view.
    TimeoutCertificate,
    /// The replica's own timer expired. Only occurs if the rule `hotstuff.timeout-certificates` is disabled.
    Alone,
}

/// Why a replica did not vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum VoteRejection {
    /// The replica has already voted or timed out in that view.
    Voted {
        /// The highest view in which the replica has voted or timed out.
        voted: Term,
    },
    /// The block neither extends the locked block nor carries a QC from a later view (Algorithm 1, "safeNode").
    Unsafe {
        /// The view of the block's QC.
        justify: Term,
        /// The view of the locked block.
        lock: Term,
    },
    /// The block's timestamp is outside the configured tolerance.
    LogTime {
        /// The leader's timestamp.
        stamp: WallTime,
        /// The voter's wall-clock time.
        clock: WallTime,
    },
    /// The leader has proposed two blocks in one view.
    Equivocation,
    /// The block contains requests but too many earlier blocks await a QC, a commit or a stable checkpoint.
    TooLong,
}

/// Why a message was ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum IgnoreReason {
    /// The sender is not a voter.
    NotAVoter,
    /// The message belongs to a past view.
    Outdated,
    /// The message is invalid; an honest replica would not send it.
    Malformed,
    /// The sender is not the leader of the proposal's view.
    NotTheLeader,
    /// The QC's view differs from the view of the block that it certifies.
    CertificateOfAnotherView,
    /// The message is an unsolicited response.
    Unsolicited,
}
