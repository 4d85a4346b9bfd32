//! The reasons for which a node stops.

use core::fmt;

use quorumscope_base::types::LogIndex;

use crate::machine::InvalidSnapshot;

/// The reason why a node has stopped. `Display` gives the fault and its remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The stated invariant of the protocol or the executor does not hold.
    Invariant(&'static str),
    /// The state machine [has failed](super::LogApplier::failure). Its message includes the remedy.
    StateMachine(String),
    /// The state machine cannot decode the node's snapshot, or the restored state has another digest.
    InvalidSnapshot,
    /// The node's state differs from the state of a quorum. Its data directory is intact.
    Diverged {
        /// The log index at which the states were compared. The difference arose at or before it.
        index: LogIndex,
    },
    /// A write or a sync failed with this error, which includes the remedy.
    Storage(String),
    /// The thread that writes to the store ended without an error from the store.
    WriterExited,
    /// The cluster refused to admit the node, for this reason.
    JoinRejected(String),
    /// Peers know that the node has lost data. The message includes the remedy.
    DataLoss(String),
}

impl StopReason {
    /// Describes the fault, without the remedy.
    #[must_use]
    pub fn fault(&self) -> String {
        match self {
            Self::Invariant(invariant) => format!("the invariant \"{invariant}\" was violated"),
            Self::StateMachine(message) | Self::JoinRejected(message) | Self::DataLoss(message) => message.clone(),
            Self::InvalidSnapshot => "the snapshot cannot be decoded or does not match its digest".into(),
            Self::Diverged { index } => {
                format!("this node has diverged: its state differs from a quorum's at index {}", index.0)
            }
            Self::Storage(error) => format!("the store failed: {error}"),
            Self::WriterExited => "the thread that writes to the store exited unexpectedly".into(),
        }
    }
}

impl fmt::Display for StopReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let remedy = match self {
            Self::StateMachine(_) | Self::Storage(_) | Self::DataLoss(_) => return formatter.write_str(&self.fault()),
            Self::Invariant(_) => "keep the data directory and the node's log, and report a bug",
            Self::InvalidSnapshot => "run the state machine that wrote it, or replace the node",
            Self::Diverged { .. } => {
                "restart it on the same data with a deterministic state machine that matches the other nodes'"
            }
            Self::WriterExited => "look for a panic in the node's log, and restart the node",
            Self::JoinRejected(_) => "join again with a new invitation",
        };
        write!(formatter, "{}; {remedy}", self.fault())
    }
}

impl core::error::Error for StopReason {}

impl From<InvalidSnapshot> for StopReason {
    fn from(_: InvalidSnapshot) -> Self {
        Self::InvalidSnapshot
    }
}
