//! The events of a HotStuff replica.
//!
//! Events are typed, in the past tense, and carry the values that decided them. They only inform: dropping them changes
//! no behaviour.

use serde::{Deserialize, Serialize};

use crate::crypto::Hash256;
use crate::types::{LogIndex, NodeId, Span, Term, Wall};

/// Something that a replica did or noticed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica entered a view.
    ViewEntered {
        /// The view.
        view: Term,
        /// Its leader.
        leader: NodeId,
        /// The reason.
        reason: ViewReason,
    },
    /// The leader proposed a block (§5).
    Proposed {
        /// Its view.
        view: Term,
        /// The block.
        block: Hash256,
        /// The view of its parent, which its certificate certifies.
        justify: Term,
        /// How many requests it has.
        requests: u64,
    },
    /// A replica voted (§5).
    Voted {
        /// In this view.
        view: Term,
        /// For this block.
        block: Hash256,
        /// The view of the block's parent.
        justify: Term,
        /// The view of the voter's locked block.
        lock: Term,
    },
    /// A replica did not vote.
    VoteRefused {
        /// In this view.
        view: Term,
        /// For this block.
        block: Hash256,
        /// The reason.
        reason: VoteRefusal,
    },
    /// A vote arrived.
    VoteCounted {
        /// Its view.
        view: Term,
        /// For this block.
        block: Hash256,
        /// The voter.
        voter: NodeId,
        /// The votes so far.
        have: u32,
        /// The quorum size.
        needed: u32,
        /// Whether it came inside a timeout.
        in_timeout: bool,
    },
    /// A quorum has voted for a block (§4.2, "QC").
    CertificateFormed {
        /// The block's view.
        view: Term,
        /// The block.
        block: Hash256,
        /// The voters.
        voters: Vec<NodeId>,
    },
    /// The replica has a new highest certificate.
    HighCertificate {
        /// Its block's view.
        view: Term,
        /// Its block.
        block: Hash256,
    },
    /// A certified block has a certified child: the replica is locked on it (§5).
    Locked {
        /// Its view.
        view: Term,
        /// The block.
        block: Hash256,
    },
    /// A block and its ancestors are committed: it has certified descendants in the next two views (§5).
    Committed {
        /// Its view.
        view: Term,
        /// The block.
        block: Hash256,
        /// How many blocks were committed at once.
        blocks: u64,
        /// The last entry of the log now.
        index: LogIndex,
    },
    /// A chain of three certified blocks commits nothing, because their views are not consecutive (§5).
    CommitHeld {
        /// Their views, the oldest first.
        views: [Term; 3],
    },
    /// The replica timed out in a view: its timer expired, or f+1 others had timed out.
    TimedOut {
        /// The view.
        view: Term,
        /// The length of the timeout.
        waited: Span,
        /// How many others had timed out before.
        others: u32,
    },
    /// A timeout arrived.
    TimeoutCounted {
        /// The view.
        view: Term,
        /// The sender.
        voter: NodeId,
        /// The timeouts so far.
        have: u32,
        /// The quorum size.
        needed: u32,
    },
    /// A quorum has timed out in a view (DiemBFT v4, "TC").
    TimeoutCertificateFormed {
        /// The view.
        view: Term,
        /// The view of the highest certificate that the timeouts report.
        highest: Term,
    },
    /// The replica requested a missing certified block.
    FetchBegan {
        /// The block.
        block: Hash256,
        /// The view of its certificate.
        view: Term,
        /// The peer that was asked.
        from: NodeId,
    },
    /// The missing blocks have arrived.
    Fetched {
        /// The number of blocks.
        blocks: u64,
        /// The view of the newest.
        view: Term,
    },
    /// A quorum has signed a checkpoint. The blocks before it may be discarded.
    CheckpointStable {
        /// The last entry in it.
        index: LogIndex,
        /// The signers.
        signers: Vec<NodeId>,
    },
    /// The replica fetches a proven snapshot, because the blocks that it lacks are pruned.
    TransferBegan {
        /// The last entry in it.
        index: LogIndex,
        /// The peer that serves it.
        from: NodeId,
        /// Its length in bytes.
        bytes: u64,
    },
    /// The bytes that arrived are not the proven state.
    TransferSpoilt {
        /// The sender of all chunks; `None` if there were several.
        by: Option<NodeId>,
    },
    /// A proven snapshot replaces the log and the state.
    StateInstalled {
        /// The last entry in it.
        index: LogIndex,
    },
    /// The replica ignored a message.
    Ignored {
        /// The sender.
        from: NodeId,
        /// The reason.
        reason: IgnoreReason,
    },
    /// A message had an invalid signature.
    Forged {
        /// The peer on whose channel it arrived.
        from: NodeId,
    },
}

/// Why a view was entered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ViewReason {
    /// The node started.
    Started,
    /// The view before has a certificate.
    Certificate,
    /// A quorum timed out in the previous view.
    TimeoutCertificate,
    /// The replica's own timer expired, and it did not wait for a quorum (the rule of timeout certificates is off).
    Alone,
}

/// Why a replica did not vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum VoteRefusal {
    /// It has voted or timed out in that view.
    Voted {
        /// It no longer votes in views up to this one.
        voted: Term,
    },
    /// The block neither follows the locked one nor brings a later certificate (Algorithm 1, "safeNode").
    Unsafe {
        /// The view of the block's certificate.
        justify: Term,
        /// The view of the lock.
        lock: Term,
    },
    /// The block's log time is outside the tolerance.
    LogTime {
        /// The leader's timestamp.
        stamp: Wall,
        /// The voter's own clock.
        clock: Wall,
    },
    /// The leader has proposed two blocks in one view.
    Equivocation,
    /// It has requests, and too many blocks before it are not committed.
    TooLong,
}

/// Why a message was ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum IgnoreReason {
    /// Its sender does not vote.
    NotAVoter,
    /// It is of a view that is over.
    Outdated,
    /// No honest replica sends it.
    Malformed,
    /// Its sender does not lead that view.
    NotTheLeader,
    /// Its certificate is of another view than its block.
    CertificateOfAnotherView,
    /// It was not asked for.
    NotAsked,
}
