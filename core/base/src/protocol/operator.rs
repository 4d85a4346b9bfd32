//! Responses to operator requests.
//!
//! A membership change or leadership transfer gets two responses: first whether the node accepts it, and later its
//! outcome.

use serde::{Deserialize, Serialize};

use crate::membership::InvalidMembershipChange;
use crate::types::{LogIndex, NodeId, Term};

/// The response to [`Input::Reconfigure`](super::Input::Reconfigure) and
/// [`Input::TransferLeadership`](super::Input::TransferLeadership).
///
/// The node accepts or rejects a request in the same step. A Paxos leader with a full window responds when an instance
/// opens. An accepted request gets a second response when it completes, unless the node crashes first. In that case,
/// check the current configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OperatorResponse {
    /// The leader has appended the membership change, which takes effect from that index. It is not yet committed.
    ChangeAccepted {
        /// The log index of the configuration entry.
        index: LogIndex,
        /// The leader's term.
        term: Term,
    },
    /// The membership change was rejected. Nothing was appended.
    ChangeRejected(ChangeRejection),
    /// A previously accepted membership change has finished.
    ChangeOver {
        /// The log index at which the change was accepted.
        index: LogIndex,
        /// The outcome.
        fate: ChangeOutcome,
    },
    /// The leadership transfer has started. The leader accepts no proposals while it is in progress.
    TransferBegan {
        /// The transfer target.
        to: NodeId,
    },
    /// The leadership transfer was rejected.
    TransferRejected(TransferRejection),
    /// The leadership transfer has finished. It failed if `leader` differs from `to`.
    TransferOver {
        /// The transfer target.
        to: NodeId,
        /// The current leader.
        leader: NodeId,
    },
}

/// The outcome of an accepted membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeOutcome {
    /// The change is committed.
    Committed,
    /// Another leader overwrote the entry on this node. It can still commit if a node that holds it is elected.
    RolledBack,
    /// A snapshot replaced the entry. Check the snapshot's membership.
    Unknown,
}

/// The reason why a membership change was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeRejection {
    /// The node is not the leader.
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Another change is in progress: the configuration at `index` is uncommitted or joint.
    Pending {
        /// The log index of the pending change.
        index: LogIndex,
    },
    /// The leader has not committed in its term, so it may not know of an earlier leader's change.
    NothingCommittedInTerm,
    /// This learner has not caught up, so promoting it could stall commits (thesis §4.2.1).
    NotCaughtUp(NodeId),
    /// The change is invalid for the current configuration.
    Invalid(InvalidMembershipChange),
}

/// The reason why a leadership transfer was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TransferRejection {
    /// The node that received the request is not the leader.
    NotLeader,
    /// The target is already the leader.
    LeadsAlready,
    /// The target is not a voter.
    NotAVoter,
    /// A transfer to this node is already in progress.
    UnderWay(NodeId),
}
