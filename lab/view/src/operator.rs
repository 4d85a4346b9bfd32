//! Classifies the events that respond to an operator's request.

use quorumscope_core::record::{Body, Record};

use crate::event_text::Description;

/// A node's response to an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorOutcome {
    /// The node accepted a reconfiguration.
    Accepted,
    /// The node rejected a reconfiguration.
    Rejected,
    /// A reconfiguration was ordered but is invalid. Every replica reports this.
    Invalid,
    /// The reconfiguration is committed.
    Committed,
    /// Another leader's log replaced the reconfiguration.
    RolledBack,
    /// The node cannot know the outcome.
    Unknown,
    /// A learner has caught up.
    CaughtUp,
    /// The node began a leadership transfer.
    TransferBegan,
    /// The node rejected a leadership transfer.
    TransferRejected,
    /// The target of the transfer became leader.
    Transferred,
    /// A node other than the target became leader.
    NotTransferred,
    /// The node started with a new disk and needs an operator.
    NewDisk,
}

impl OperatorOutcome {
    /// The response that a record represents, if any.
    #[must_use]
    pub fn from_record(record: &Record) -> Option<Self> {
        match record.body {
            Body::Started { new_disk: true, .. } => Some(Self::NewDisk),
            _ => Description::facts(record)?.operator_outcome,
        }
    }
}
