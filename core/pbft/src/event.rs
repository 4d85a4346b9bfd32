//! Events emitted by a PBFT replica.
//!
//! Each event records a decision and the values that led to it. Events are informational:
//! discarding them does not affect the protocol.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::types::{LogIndex, NodeId, Sequence, Term, TimeDelta};
use quorumscope_bft::KernelEvent;
use serde::{Deserialize, Serialize};

/// An event emitted by a PBFT replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// The replica started from its persisted state.
    Recovered {
        /// The recovered view.
        view: Term,
        /// Whether a view change was in progress.
        changing: bool,
        /// The sequence number of the stable checkpoint.
        stable: Sequence,
        /// The last executed sequence number.
        executed: Sequence,
    },
    /// An event about forwarding, checkpoints or state transfer.
    Kernel(KernelEvent),
    /// The primary assigned a sequence number to a batch (§4.2).
    Proposed {
        /// The view of the proposal.
        view: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The hash of the value: the batch and its view.
        hash: Hash256,
        /// The number of requests in the batch.
        requests: u64,
    },
    /// A backup accepted a pre-prepare and sent its prepare (§4.2).
    PrePrepareAccepted {
        /// The view of the pre-prepare.
        view: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The value's hash.
        hash: Hash256,
    },
    /// A backup rejected a pre-prepare (§4.2).
    PrePrepareRejected {
        /// The view of the pre-prepare.
        view: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The reason for the rejection.
        reason: PrePrepareRejection,
    },
    /// The replica collected a prepare certificate: a pre-prepare and enough matching prepares (`prepared` in §4.2).
    Prepared {
        /// The view in which the value was prepared.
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
    /// The replica collected a quorum of matching commits (`committed-local` in §4.2).
    Committed {
        /// The view in which the value was committed.
        view: Term,
        /// The sequence number.
        sequence: Sequence,
        /// The value's hash.
        hash: Hash256,
        /// The signers.
        by: Vec<NodeId>,
    },
    /// The replica executed the next batch by appending its entries to the log.
    Executed {
        /// The sequence number.
        sequence: Sequence,
        /// The number of entries appended.
        entries: u64,
        /// The last log index after the batch.
        last: LogIndex,
    },
    /// The replica caught up on a missed value by receiving it from a peer with a commit certificate.
    CaughtUp {
        /// The sequence number.
        sequence: Sequence,
        /// The sender.
        from: NodeId,
    },
    /// The request timer was started (§4.5.2).
    RequestTimerSet {
        /// The duration of the timer.
        timeout: TimeDelta,
        /// The number of consecutive view changes so far.
        attempts: u32,
    },
    /// A backup complained that the primary is persistently much slower than the other replicas.
    Complained {
        /// The current view.
        view: Term,
        /// The primary.
        primary: NodeId,
        /// The primary's most recent delay.
        delay: TimeDelta,
    },
    /// The replica started a view change (§4.4).
    ViewChangeBegan {
        /// The previous view.
        from: Term,
        /// The target view.
        to: Term,
        /// The trigger of the view change.
        reason: ViewChangeReason,
    },
    /// The replica recorded a view-change message (§4.4).
    ViewChangeCounted {
        /// The target view of the message.
        view: Term,
        /// The sender.
        from: NodeId,
        /// The number of view-change messages recorded for the replica's current view.
        count: u32,
        /// The quorum size.
        needed: u32,
    },
    /// The new primary built a new-view message from a quorum of view-change messages (§4.4).
    NewViewMade {
        /// The new view.
        view: Term,
        /// The senders of the included view-change messages.
        by: Vec<NodeId>,
        /// The sequence number of the latest stable checkpoint (min-s in the paper).
        after: Sequence,
        /// The highest sequence number that is proposed again (max-s in the paper).
        through: Sequence,
    },
    /// The replica rejected a new-view message (§4.4).
    NewViewRejected {
        /// The view of the rejected message.
        view: Term,
        /// The reason for the rejection.
        reason: NewViewRejection,
    },
    /// The replica entered a new view (§4.4).
    ViewEntered {
        /// The new view.
        view: Term,
        /// The primary of the new view.
        primary: NodeId,
        /// The number of values that the new view proposes again.
        reordered: u64,
        /// The number of those values whose bodies the replica still has to fetch.
        missing: u64,
    },
    /// The replica is waiting for messages and requested retransmission with a status report.
    MissingRequested {
        /// The replica's last executed sequence number.
        executed: Sequence,
    },
    /// A message had an invalid signature.
    Forged {
        /// The peer that delivered the message.
        from: NodeId,
    },
    /// The replica ignored a message.
    Ignored {
        /// The sender.
        from: NodeId,
        /// The reason for ignoring the message.
        reason: IgnoreReason,
    },
    /// The replica's timer expired. It complained, and still votes (`Settings::complain_on_timeout`).
    TimedOut {
        /// The current view.
        view: Term,
        /// The duration of the timer.
        waited: TimeDelta,
    },
}

impl From<KernelEvent> for Event {
    fn from(event: KernelEvent) -> Self {
        Self::Kernel(event)
    }
}

/// The reason for rejecting a pre-prepare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum PrePrepareRejection {
    /// The replica has already accepted a different value for this view and sequence number.
    OtherDigest {
        /// The hash of the value accepted earlier.
        accepted: Hash256,
    },
    /// The batch's timestamp is outside the configured tolerance.
    LogTime,
    /// The batch is malformed. An honest primary would not have proposed it.
    Malformed,
    /// Another value is committed at this sequence number.
    Committed,
}

/// The reason for starting a view change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ViewChangeReason {
    /// A request was not executed within this timeout.
    RequestWaited(TimeDelta),
    /// No valid new-view message arrived within this timeout.
    NewViewMissing(TimeDelta),
    /// At least f+1 other replicas, and therefore at least one honest replica, have moved to higher views (§4.5.2).
    OthersLeft {
        /// The number of replicas that have moved to higher views.
        others: u32,
    },
    /// A quorum has complained about the primary.
    Complaints {
        /// The number of replicas that have complained or have left the view.
        complaints: u32,
    },
}

/// The reason for rejecting a new-view message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum NewViewRejection {
    /// The included view-change messages do not form a quorum, are for another view, or are malformed.
    ViewChanges,
    /// The pre-prepares differ from those computed from the included view-change messages.
    DoesNotFollow,
}

/// The reason for ignoring a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum IgnoreReason {
    /// The sender is not one of the other voters.
    NotAVoter,
    /// The message is malformed. An honest replica would not have sent it.
    Malformed,
    /// The message belongs to an earlier view.
    OldView,
    /// The sequence number is outside the watermarks.
    OutsideWindow,
    /// The message is unsolicited, redundant or rate-limited.
    NotNeeded,
}
