//! Errors of the JavaScript API.

use quorumscope_core::types::ParseNodeIdError;
use quorumscope_lab::scenario::ScenarioError;

/// An invalid call to the API. Thrown as a JavaScript `Error` with a `code` property.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The options are invalid.
    #[error("options: {0}")]
    Options(String),
    /// The scenario cannot be parsed or cannot run.
    #[error("scenario: {0}")]
    Scenario(#[from] ScenarioError),
    /// The operation is invalid.
    #[error("operation: {0}; expected {{set: {{key, value}}}}, {{get: {{key}}}} or {{delete: {{key}}}}")]
    Operation(String),
    /// The value is not a valid node ID.
    #[error(transparent)]
    Node(#[from] ParseNodeIdError),
    /// The node does not exist in this run.
    #[error("{0}")]
    UnknownNode(String),
    /// The command is not allowed in the current state of the run.
    #[error("{0}")]
    Command(String),
    /// The value is not a valid time.
    #[error("{0} is not a valid time: expected milliseconds since the start, at least 0 and below 2^53 / 1000")]
    Time(String),
}

impl Error {
    /// Returns the machine-readable error code, such as `bad-options`.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::Options(_) => "bad-options",
            Self::Scenario(_) => "bad-scenario",
            Self::Operation(_) => "bad-operation",
            Self::Node(_) | Self::UnknownNode(_) => "bad-node",
            Self::Command(_) => "bad-command",
            Self::Time(_) => "bad-time",
        }
    }
}
