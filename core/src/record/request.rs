//! A client's operation and its result, as records hold them.
//!
//! Keys and values are arbitrary strings, so the text form is ambiguous: `nothing` is also a valid value. Code that
//! decides anything matches on these types. The expectations of scenario files quote the text form, so it must not
//! change.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::machine::CommandRejection;
use crate::machine::any::AnyCommand;
use crate::machine::kv::{Action, MAX_REVISIONS, Operation, Revisions, WriteResult};
use crate::protocol::ReadConsistency;
use crate::types::{LogIndex, Term};

/// The operation that a client requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientOperation {
    /// Opens the client's session.
    OpenSession,
    /// Closes the client's session.
    CloseSession,
    /// An operation on a key. A lookup in the workflow or the cluster machine is an [`Operation::Get`] of its name.
    Kv {
        /// The key, and the value, TTL and condition of a write.
        operation: Operation,
        /// The consistency of a read that bypasses the log, or `None` if the operation goes through the log.
        consistency: Option<ReadConsistency>,
    },
    /// A command of any other state machine, such as an application's.
    Opaque {
        /// The command's description, for display only.
        label: String,
    },
    /// Arbitrary bytes from a Byzantine client.
    Malformed,
}

/// The result of a client's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperationResult {
    /// The operation succeeded and returns no value.
    Done,
    /// The current value for a read, the previous value for a set or a delete, or the output of an opaque command.
    Value {
        /// The value, or `None` if the key had none.
        value: Option<String>,
        /// The value's revision, if the operation is an [`Operation::Read`].
        revision: Option<u64>,
        /// The consistency with which a node served a read without a log entry. A lease read may fall back to
        /// ReadIndex.
        consistency: Option<ReadConsistency>,
    },
    /// The result of an [`Operation::Update`], whose condition may have failed.
    Written(WriteResult),
    /// The command committed, and the state machine rejected it.
    Rejected(CommandRejection),
    /// One node has stored the command, which is not yet committed.
    Accepted {
        /// The index of the command's entry.
        index: LogIndex,
        /// The term of the command's entry.
        term: Term,
    },
    /// The client has no result. The [`Verdict`](super::Verdict) says whether the request may have taken effect.
    Error(RequestError),
}

/// The reason why a client has no result for a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RequestError {
    /// The client has used all its attempts.
    #[error("gave up")]
    GaveUp,
    /// The client could not open a session, and never sent the request.
    #[error("failed to open a session")]
    SessionNotOpened,
    /// The session has expired.
    #[error("no session")]
    NoSession,
    /// The session no longer has the result.
    #[error("already acknowledged, result discarded")]
    Forgotten,
    /// The session cannot store another result.
    #[error("too many outstanding requests")]
    TooManyOutstanding,
    /// The node is an edge that does not subscribe to the key.
    #[error("key not stored on that node")]
    NotHere,
    /// The command does not fit into an entry.
    #[error("too large: {bytes} bytes, but the entry size limit is {limit}")]
    TooLarge {
        /// The command's size.
        bytes: u64,
        /// The maximum size.
        limit: u32,
    },
    /// The response cannot be decoded, or says that the request could not.
    #[error("malformed response")]
    Malformed,
    /// The client runs in a browser tab that no longer reports to its host.
    #[error("the tab stopped responding")]
    TabUnresponsive,
    /// An error of a node's driver or REST API, with its message for display.
    #[error("{0}")]
    Node(String),
}

impl ClientOperation {
    /// Describes `command`. `consistency` applies only to a read.
    #[must_use]
    pub fn new(command: AnyCommand, consistency: Option<ReadConsistency>) -> Self {
        match command {
            AnyCommand::Kv(operation) => Self::Kv { operation, consistency },
            AnyCommand::Lookup(query) => {
                Self::Kv { operation: Operation::Get { key: query.name().into() }, consistency }
            }
            AnyCommand::Workflow(_) | AnyCommand::Cluster(_) | AnyCommand::User(_) => {
                Self::Opaque { label: command.to_string() }
            }
        }
    }

    /// The operation on a key, if this is one.
    #[must_use]
    pub fn as_kv(&self) -> Option<&Operation> {
        match self {
            Self::Kv { operation, .. } => Some(operation),
            Self::OpenSession | Self::CloseSession | Self::Opaque { .. } | Self::Malformed => None,
        }
    }

    /// The consistency of a read that bypasses the log, or `None` if the operation goes through the log.
    #[must_use]
    pub fn consistency(&self) -> Option<ReadConsistency> {
        match self {
            Self::Kv { consistency, .. } => *consistency,
            Self::OpenSession | Self::CloseSession | Self::Opaque { .. } | Self::Malformed => None,
        }
    }

    /// Returns the same operation with another read consistency.
    #[must_use]
    pub fn with_consistency(mut self, new_consistency: Option<ReadConsistency>) -> Self {
        if let Self::Kv { consistency, .. } = &mut self {
            *consistency = new_consistency;
        }
        self
    }

    /// Whether the operation only reads a key.
    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self.as_kv(), Some(Operation::Get { .. } | Operation::Read { .. }))
    }

    /// Whether the operation opens a session.
    #[must_use]
    pub fn opens_session(&self) -> bool {
        matches!(self, Self::OpenSession)
    }

    /// Bounds the size of an untrusted operation. Each key, value and label keeps at most `max_chars` characters.
    pub fn truncate(&mut self, max_chars: usize) {
        match self {
            Self::Kv { operation, .. } => truncate_operation(operation, max_chars),
            Self::Opaque { label } => truncate_text(label, max_chars),
            Self::OpenSession | Self::CloseSession | Self::Malformed => {}
        }
    }
}

impl OperationResult {
    /// The text form of an absent value.
    pub const ABSENT: &'static str = "nothing";

    /// The value that an operation in the log returns, without a revision.
    #[must_use]
    pub fn value(value: Option<String>) -> Self {
        Self::Value { value, revision: None, consistency: None }
    }

    /// Whether the command committed but changed nothing, because the state machine rejected it.
    #[must_use]
    pub fn is_rejection(&self) -> bool {
        match self {
            Self::Written(written) => !matches!(written, WriteResult::Done { .. }),
            Self::Rejected(_) => true,
            Self::Done | Self::Value { .. } | Self::Accepted { .. } | Self::Error(_) => false,
        }
    }

    /// Bounds the size of an untrusted result. A value or a message keeps at most `max_chars` characters.
    pub fn truncate(&mut self, max_chars: usize) {
        if let Self::Value { value: Some(text), .. } | Self::Error(RequestError::Node(text)) = self {
            truncate_text(text, max_chars);
        }
    }

    /// The remark that follows the value of a lease read or a stale read in the text form. Otherwise it is empty.
    #[must_use]
    pub fn read_remark(&self) -> &'static str {
        let Self::Value { consistency, .. } = self else { return "" };
        match consistency {
            Some(ReadConsistency::Lease) => " (by lease)",
            Some(ReadConsistency::Stale) => " (stale)",
            Some(ReadConsistency::Index) | None => "",
        }
    }
}

/// An operation that goes through the log.
impl From<Operation> for ClientOperation {
    fn from(operation: Operation) -> Self {
        Self::Kv { operation, consistency: None }
    }
}

impl fmt::Display for ClientOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OpenSession => f.write_str("open a session"),
            Self::CloseSession => f.write_str("close the session"),
            Self::Kv { operation, consistency } => {
                operation.fmt(f)?;
                f.write_str(match consistency {
                    Some(ReadConsistency::Index) => " (read index)",
                    Some(ReadConsistency::Lease) => " (lease)",
                    Some(ReadConsistency::Stale) => " (stale)",
                    None => "",
                })
            }
            Self::Opaque { label } => f.write_str(label),
            Self::Malformed => f.write_str("a malformed request"),
        }
    }
}

impl fmt::Display for OperationResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("done"),
            Self::Value { value, revision, .. } => {
                f.write_str(value.as_deref().unwrap_or(Self::ABSENT))?;
                if let Some(revision) = revision {
                    write!(f, " at revision {revision}")?;
                }
                f.write_str(self.read_remark())
            }
            Self::Written(written) => written.fmt(f),
            Self::Rejected(rejection) => write!(f, "rejected: {rejection}"),
            Self::Accepted { index, term } => write!(f, "entry {index} of term {}, not yet safe", term.0),
            Self::Error(error) => error.fmt(f),
        }
    }
}

fn truncate_operation(operation: &mut Operation, max_chars: usize) {
    match operation {
        Operation::Get { key } | Operation::Read { key } | Operation::Delete { key } => truncate_text(key, max_chars),
        Operation::Set { key, value } | Operation::SetFor { key, value, .. } => {
            truncate_text(key, max_chars);
            truncate_text(value, max_chars);
        }
        Operation::Update(update) => {
            truncate_text(&mut update.key, max_chars);
            if let Action::Set { value, .. } = &mut update.action {
                let mut text = String::from_utf8_lossy(value).into_owned();
                truncate_text(&mut text, max_chars);
                *value = text.into();
            }
            for revision_set in [&mut update.condition.one_of, &mut update.condition.none_of] {
                if let Some(Revisions::These(revisions)) = revision_set {
                    revisions.truncate(MAX_REVISIONS);
                }
            }
        }
    }
}

fn truncate_text(text: &mut String, max_chars: usize) {
    *text = text.chars().take(max_chars).collect();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::kv::{Condition, Update};

    #[test]
    fn text_form_matches_scenario_files() {
        let get = ClientOperation::from(Operation::Get { key: "x".into() });
        assert_eq!(get.to_string(), "get x");
        assert_eq!(get.with_consistency(Some(ReadConsistency::Index)).to_string(), "get x (read index)");

        let consistency = Some(ReadConsistency::Lease);
        let item = OperationResult::Value { value: Some("1".into()), revision: Some(4), consistency };
        assert_eq!(item.to_string(), "1 at revision 4 (by lease)");
        assert_eq!(OperationResult::value(None).to_string(), "nothing");
    }

    #[test]
    fn value_is_never_a_rejection() {
        let rejection = OperationResult::Written(WriteResult::NoKey);
        assert!(rejection.is_rejection());
        assert!(!OperationResult::value(Some(rejection.to_string())).is_rejection());
    }

    #[test]
    fn truncate_bounds_keys_values_and_conditions() {
        let update = |chars: usize, revisions: usize| {
            let condition = Condition { one_of: Some(Revisions::These(vec![1; revisions])), none_of: None };
            let update = Update::set("é".repeat(chars), "ü".repeat(chars)).when(condition);
            ClientOperation::from(Operation::from(update))
        };
        let mut operation = update(100, 1_000);
        operation.truncate(3);
        assert_eq!(operation, update(3, MAX_REVISIONS));

        let mut result = OperationResult::value(Some("é".repeat(100)));
        result.truncate(3);
        assert_eq!(result, OperationResult::value(Some("ééé".into())));
    }
}
