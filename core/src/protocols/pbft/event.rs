//! The events of a PBFT replica.
//!
//! Typed events in the past tense with the values that decided, as in
//! [`event`](crate::event). Dropping every one changes nothing else.

use serde::{Deserialize, Serialize};

use crate::crypto::Hash256;
use crate::types::{LogIndex, NodeId, Sequence, Span, Term};

/// Something that a replica did or noticed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica started from its store.
    Recovered {
        /// Its view.
        view: Term,
        /// Whether it was changing views.
        changing: bool,
        /// Its stable checkpoint.
        stable: Sequence,
        /// The last sequence number whose entries are in its log.
        executed: Sequence,
    },
    /// A backup passed requests on to the primary (§4.1).
    RequestsRelayed {
        /// The primary.
        primary: NodeId,
        /// How many bundles.
        bundles: u64,
    },
    /// The primary gave a batch its sequence number (§4.2).
    Proposed {
        /// In this view.
        view: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The hash of batch and view.
        hash: Hash256,
        /// How many requests it holds.
        requests: u64,
    },
    /// A backup accepted a pre-prepare and sent its prepare (§4.2).
    PrePrepareAccepted {
        /// In this view.
        view: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The value's hash.
        hash: Hash256,
    },
    /// A backup refused a pre-prepare (§4.2).
    PrePrepareRefused {
        /// In this view.
        view: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The reason.
        reason: Refusal,
    },
    /// The replica has a pre-prepare and enough prepares (§4.2: `prepared`).
    Prepared {
        /// In this view.
        view: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The value's hash.
        hash: Hash256,
        /// The signers, including the primary.
        by: Vec<NodeId>,
        /// The quorum size.
        needed: u32,
    },
    /// The replica has enough commits (§4.2: `committed-local`).
    Committed {
        /// In this view.
        view: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The value's hash.
        hash: Hash256,
        /// The signers.
        by: Vec<NodeId>,
    },
    /// The replica executed the next batch in order: its entries are in the log.
    Executed {
        /// The sequence number.
        sequence: Sequence,
        /// How many entries.
        entries: u64,
        /// The log's last index after it.
        last: LogIndex,
    },
    /// Another replica proved that a value is committed (the message was missed).
    CaughtUp {
        /// The sequence number.
        sequence: Sequence,
        /// The sender.
        from: NodeId,
    },
    /// The state at a checkpoint was hashed and signed (§4.3).
    CheckpointTaken {
        /// The sequence number.
        sequence: Sequence,
        /// The last entry in it.
        index: LogIndex,
        /// The hash of the snapshot.
        snapshot: Hash256,
    },
    /// A quorum has signed a checkpoint: the log before it may be discarded (§4.3).
    CheckpointStable {
        /// The sequence number.
        sequence: Sequence,
        /// The signers.
        by: Vec<NodeId>,
        /// Whether this replica has the state.
        held: bool,
    },
    /// The timer of the oldest request was set (§4.5.2).
    RequestTimerSet {
        /// Its length.
        timeout: Span,
        /// The number of view changes in a row so far.
        attempts: u32,
    },
    /// The replica left its view (§4.4).
    ViewChangeBegan {
        /// The view that it left.
        from: Term,
        /// The one that it asks for.
        to: Term,
        /// The reason.
        reason: ViewChangeReason,
    },
    /// A view change arrived (§4.4).
    ViewChangeCounted {
        /// For this view.
        view: Term,
        /// The sender.
        from: NodeId,
        /// How many there are for the replica's own view.
        count: u32,
        /// The quorum size.
        needed: u32,
    },
    /// The new primary has enough view changes and made a new view of them (§4.4).
    NewViewMade {
        /// The view.
        view: Term,
        /// The senders of the view changes that it cites.
        by: Vec<NodeId>,
        /// min-s: it begins after this checkpoint.
        after: Sequence,
        /// max-s: it orders again up to this number.
        through: Sequence,
    },
    /// A new view was refused (§4.4).
    NewViewRefused {
        /// The view.
        view: Term,
        /// The reason.
        reason: NewViewRefusal,
    },
    /// The replica takes part in a new view (§4.4).
    ViewEntered {
        /// The view.
        view: Term,
        /// Its primary.
        primary: NodeId,
        /// How many values it orders again.
        reordered: u64,
        /// How many of their bodies the replica lacks.
        missing: u64,
    },
    /// The replica began to fetch the state of a checkpoint.
    TransferBegan {
        /// The checkpoint's sequence number.
        sequence: Sequence,
        /// The peer that serves it.
        from: NodeId,
        /// How many bytes there are.
        bytes: u64,
    },
    /// A snapshot did not have the proven hash and was thrown away.
    TransferSpoilt {
        /// The checkpoint's sequence number.
        sequence: Sequence,
        /// The sender, if all chunks came from one peer.
        by: Option<NodeId>,
    },
    /// A fetched snapshot replaced the replica's state.
    Transferred {
        /// The checkpoint's sequence number.
        sequence: Sequence,
        /// The last entry in it.
        index: LogIndex,
    },
    /// The replica waits for something and asked for what is missing.
    AskedForMissing {
        /// The last sequence number that it has executed.
        executed: Sequence,
    },
    /// A message had an invalid signature.
    Forged {
        /// The peer on whose channel it arrived.
        from: NodeId,
    },
    /// The replica ignored a message.
    Ignored {
        /// The sender.
        from: NodeId,
        /// The reason.
        reason: Ignored,
    },
}

/// Why a pre-prepare is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// The primary has ordered another value at this sequence number in this view.
    OtherDigest {
        /// The hash of the value accepted earlier.
        accepted: Hash256,
    },
    /// The log time is outside the tolerance.
    LogTime,
    /// No honest primary makes such a batch.
    Malformed,
    /// Another value is committed at this sequence number.
    Decided,
}

/// Why a replica leaves a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ViewChangeReason {
    /// A request waited this long.
    RequestWaited(Span),
    /// The new view did not begin within this time.
    NewViewMissing(Span),
    /// f+1 others, at least one honest among them, have left it (§4.5.2).
    OthersLeft {
        /// How many.
        others: u32,
    },
}

/// Why a new view is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum NewViewRefusal {
    /// Its view changes are not of a quorum, or not for this view, or malformed.
    ViewChanges,
    /// It does not follow from its view changes.
    DoesNotFollow,
}

/// Why a message is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Ignored {
    /// Its sender does not vote.
    NotAVoter,
    /// No honest replica sends it.
    Malformed,
    /// It is about a view that is over.
    OldView,
    /// It belongs to a later view. Replicas now buffer such messages; only older traces hold this reason.
    LaterView,
    /// Its sequence number lies outside of the window.
    OutsideWindow,
    /// It was not asked for, or is known.
    NotNeeded,
}
