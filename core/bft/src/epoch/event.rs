//! Events emitted by the epoch layer.
//!
//! Events are informational. The simulator renders them as text.

use quorumscope_base::types::{NodeId, Sequence};
use serde::{Deserialize, Serialize};

use super::change::InvalidChange;

/// An event emitted by the epoch layer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// A membership change had no effect, because it was invalid when executed or another change had already ended the
    /// epoch.
    ChangeVoid {
        /// The reason.
        reason: InvalidChange,
    },
    /// The replica dropped a membership change from a client other than the operator.
    ChangeRejected,
    /// A membership change was executed, which ends the epoch.
    Ended {
        /// The epoch that ended.
        epoch: u64,
        /// The last sequence number of the epoch.
        sequence: Sequence,
        /// The voters of the next epoch.
        voters: Vec<NodeId>,
    },
    /// The replica has taken the final snapshot and signed the proof of the next epoch.
    ProofSigned {
        /// The new epoch.
        epoch: u64,
        /// The last sequence number before the new epoch.
        sequence: Sequence,
    },
    /// The replica has started a later epoch.
    Begun {
        /// The new epoch.
        epoch: u64,
        /// The last sequence number before the new epoch.
        sequence: Sequence,
        /// The voters of the new epoch.
        voters: Vec<NodeId>,
        /// The signers of the proof.
        by: Vec<NodeId>,
        /// Whether the replica has the epoch's initial state. If not, it must fetch the state.
        with_state: bool,
        /// Whether the replica is a voter in the new epoch.
        votes: bool,
    },
    /// The replica rejected epoch proofs: they lack a quorum, or do not follow its epoch.
    ProofRejected {
        /// The sender.
        from: NodeId,
    },
    /// A message from a later epoch arrived, and the replica requested the missing epoch proofs.
    Behind {
        /// The sender.
        from: NodeId,
        /// The sender's epoch.
        epoch: u64,
    },
    /// A membership change reached a replica that neither orders nor forwards requests.
    ChangeIgnored {
        /// Whether the replica is a voter that has lost its key or its store.
        votes: bool,
    },
}
