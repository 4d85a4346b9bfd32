//! The nodes' answers to an operator.

use quorumscope_core::record::{Body, Record};

use super::describe::Description;

/// An answer to an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The node accepted a reconfiguration.
    Accepted,
    /// The node refused a reconfiguration.
    Refused,
    /// A reconfiguration was ordered and is invalid. Every replica reports that.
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
    /// The node refused a leadership transfer.
    TransferRefused,
    /// The target of the transfer leads.
    HandedOver,
    /// A node other than the target leads.
    NotHandedOver,
    /// The node started with a new disk and needs an operator.
    NewDisk,
}

impl Answer {
    /// The answer that a record holds, if any.
    #[must_use]
    pub fn of(record: &Record) -> Option<Self> {
        match record.body {
            Body::Started { new_disk: true, .. } => Some(Self::NewDisk),
            _ => Description::facts(record)?.answer,
        }
    }
}
