//! The error for an invalid setting or credential.

/// An invalid configuration. The message says where the mistake is, and suggests a fix.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {problem}")]
pub struct ConfigError {
    /// `file:line`, `file`, the name of an environment variable, or a setting such as `consensus.heartbeat`.
    pub place: String,
    /// A description of the problem and its fix.
    pub problem: String,
}

impl ConfigError {
    pub(crate) fn new(place: impl Into<String>, problem: impl ToString) -> Self {
        Self { place: place.into(), problem: problem.to_string() }
    }
}
