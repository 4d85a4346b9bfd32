//! Answers to operator requests.
//!
//! A reconfiguration or leadership transfer gets two answers: whether the node accepts it, and later its outcome.

use serde::{Deserialize, Serialize};

use crate::membership::InvalidChange;
use crate::types::{LogIndex, NodeId, Term};

/// The answer to [`Input::Reconfigure`](super::Input::Reconfigure) and
/// [`Input::TransferLeadership`](super::Input::TransferLeadership).
///
/// The node accepts or refuses a request in the same step. A Paxos leader with a full window answers when an instance
/// opens. An accepted request gets a second answer when it ends, unless the node crashes first. In that case, check the
/// current configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OperatorAnswer {
    /// The change is in the leader's log and acts from there on. It is not committed yet.
    ChangeAccepted {
        /// Its position.
        index: LogIndex,
        /// The leader's term.
        term: Term,
    },
    /// Nothing was appended.
    ChangeRefused(ChangeRefusal),
    /// The outcome of the change that was accepted at this index.
    ChangeOver {
        /// Its former position.
        index: LogIndex,
        /// The outcome.
        fate: ChangeFate,
    },
    /// The leader takes no more proposals until the other one leads.
    TransferBegan {
        /// Who is to lead.
        to: NodeId,
    },
    /// Nothing has changed.
    TransferRefused(TransferRefusal),
    /// A leader is known. The transfer failed if it is not the target.
    TransferOver {
        /// Who was to lead.
        to: NodeId,
        /// Who leads.
        leader: NodeId,
    },
}

/// The outcome of an accepted membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeFate {
    /// It is committed and stays.
    Committed,
    /// Another leader overwrote it here. It can return only if a node that still holds it is elected.
    RolledBack,
    /// A snapshot replaced the entry. Check the snapshot's membership.
    Unknown,
}

/// Why a change of members was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeRefusal {
    /// Only the leader changes members.
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// One change at a time: that at `index` is not committed, or joint.
    Pending {
        /// Its position.
        index: LogIndex,
    },
    /// The leader has not committed in its term, so it may not know of an earlier leader's change.
    NothingCommittedInTerm,
    /// A learner that lags would hold up every commit (thesis §4.2.1).
    NotCaughtUp(NodeId),
    /// The change is invalid for the current configuration.
    #[serde(rename = "Nonsense")]
    Invalid(InvalidChange),
}

/// Why leadership is not handed over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TransferRefusal {
    /// The node asked does not lead.
    NotLeader,
    /// The target leads already.
    LeadsAlready,
    /// The target has no vote.
    NotAVoter,
    /// Leadership is being handed over to this node already.
    UnderWay(NodeId),
}
