//! The error for an invalid setting or credential.

/// An invalid configuration. The message says where the mistake is, and suggests a fix.
#[derive(Debug, thiserror::Error)]
#[error("{location}: {problem}")]
pub struct ConfigError {
    /// `file:line`, `file`, the name of an environment variable, or a setting such as `consensus.heartbeat`.
    pub location: String,
    /// A description of the problem and its fix.
    pub problem: String,
}

impl ConfigError {
    pub(crate) fn new(location: impl Into<String>, problem: impl ToString) -> Self {
        Self { location: location.into(), problem: problem.to_string() }
    }
}
