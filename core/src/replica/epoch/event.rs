//! Epoch events.
//!
//! Events only inform. The laboratory turns them into text.

use serde::{Deserialize, Serialize};

use super::change::InvalidChange;
use crate::types::{NodeId, Sequence};

/// An event about epochs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// A membership change has no effect: it is invalid at its position in the order, or follows another in its epoch.
    ChangeVoid {
        /// The reason.
        reason: InvalidChange,
    },
    /// The replica dropped a membership change from a client other than the operator.
    ChangeRefused,
    /// A change of members was executed: the epoch ends here.
    Ended {
        /// The epoch.
        epoch: u64,
        /// Its last sequence number.
        sequence: Sequence,
        /// The voters of the next epoch.
        voters: Vec<NodeId>,
    },
    /// The replica has taken the final snapshot and signed the proof of the next epoch.
    #[serde(rename = "LinkSigned")]
    ProofSigned {
        /// The epoch that begins.
        epoch: u64,
        /// It begins after this sequence number.
        sequence: Sequence,
    },
    /// The replica has started a later epoch.
    Begun {
        /// The epoch.
        epoch: u64,
        /// It begins after this sequence number.
        sequence: Sequence,
        /// Its voters.
        voters: Vec<NodeId>,
        /// The signers of the proof.
        by: Vec<NodeId>,
        /// Whether the replica has the state. Otherwise it fetches it.
        with_state: bool,
        /// Whether the replica votes.
        votes: bool,
    },
    /// The replica rejected epoch proofs: they lack a quorum, or do not follow its epoch.
    #[serde(rename = "LinkRefused")]
    ProofRefused {
        /// The sender.
        from: NodeId,
    },
    /// A message of a later epoch arrived. The replica asks for the proofs.
    Behind {
        /// The sender.
        from: NodeId,
        /// The sender's epoch.
        epoch: u64,
    },
    /// A membership change reached a replica that neither orders nor forwards requests.
    ChangeUnheard {
        /// Whether the replica is a voter that has lost its key or its store.
        votes: bool,
    },
}
