//! Scenario errors.
//!
//! Each error is one line with the location, the problem, and the closest valid name.

use core::fmt;

pub use crate::suggest::{nearest, unknown};

/// The error returned for an invalid scenario.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ScenarioError {
    /// The line in the document, counted from 1, if the error has one.
    pub line: Option<u32>,
    /// The problem, and how to fix it.
    pub message: String,
    /// The kind of problem. Code that reacts to an error matches on this, not on `message`.
    pub kind: ScenarioErrorKind,
}

/// The kind of a [`ScenarioError`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScenarioErrorKind {
    /// The text is not valid TOML. A duplicate key is such an error.
    Syntax,
    /// A key or a word is not valid at its position.
    UnknownName {
        /// The key or the word.
        name: String,
        /// All names that are valid there.
        expected: Vec<String>,
    },
    /// A value must be `true` or `false`.
    ExpectedBoolean,
    /// Any other value has the wrong TOML type.
    WrongType,
    /// No built-in scenario has the requested name.
    UnknownScenario,
    /// Any other problem.
    Invalid,
}

impl ScenarioErrorKind {
    pub(crate) fn unknown_name(name: &str, expected: &[&str]) -> Self {
        Self::UnknownName { name: name.into(), expected: expected.iter().copied().map(String::from).collect() }
    }
}

impl From<String> for ScenarioError {
    fn from(message: String) -> Self {
        Self::new(message)
    }
}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

impl ScenarioError {
    /// An error without a line.
    #[must_use]
    pub fn new(message: impl Into<String>) -> Self {
        Self { line: None, message: join_lines(&message.into()), kind: ScenarioErrorKind::Invalid }
    }

    /// An error for a `name` that is not in `expected`. `noun` says what the name stands for, such as `role`.
    pub(crate) fn unknown_name(noun: &str, name: &str, expected: &[&str]) -> Self {
        Self::new(unknown(noun, name, expected.to_vec())).with_kind(ScenarioErrorKind::unknown_name(name, expected))
    }

    /// Replaces the error's kind.
    #[must_use]
    pub fn with_kind(self, kind: ScenarioErrorKind) -> Self {
        Self { kind, ..self }
    }

    /// Gives the error the line of a byte offset in `text`.
    pub(crate) fn at_offset(self, text: &str, offset: usize) -> Self {
        let preceding_text = text.get(..offset).unwrap_or(text);
        let line_breaks = preceding_text.bytes().filter(|byte| *byte == b'\n').count();
        let line = u32::try_from(line_breaks + 1).ok();
        Self { line, ..self }
    }

    /// The error as `file:line: message`.
    #[must_use]
    pub fn in_file(&self, file: &str) -> String {
        match self.line {
            Some(line) => format!("{file}:{line}: {}", self.message),
            None => format!("{file}: {}", self.message),
        }
    }
}

fn join_lines(message: &str) -> String {
    message.split('\n').map(str::trim).filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Scenario;

    #[test]
    fn error_is_single_line_with_location() {
        let error = ScenarioError::new("first\n\n second").at_offset("a\nb\nc", 4);
        assert_eq!(error.to_string(), "line 3: first; second");
        assert_eq!(error.in_file("x.toml"), "x.toml:3: first; second");
    }

    #[test]
    fn error_kind_names_the_problem() {
        let error_kind = |extra_line: &str| {
            Scenario::from_toml(&format!("protocol = 'raft'\nnodes = 3\n{extra_line}")).unwrap_err().kind
        };
        assert_eq!(error_kind("nodes = 4"), ScenarioErrorKind::Syntax);
        assert_eq!(error_kind("seed = 'one'"), ScenarioErrorKind::WrongType);
        assert_eq!(error_kind("open_sessions = 1"), ScenarioErrorKind::ExpectedBoolean);
        assert_eq!(error_kind("until = 'expected true or false'"), ScenarioErrorKind::Invalid);
        assert_eq!(error_kind("machine = 'kw'"), ScenarioErrorKind::unknown_name("kw", &["kv", "workflow", "cluster"]));
    }
}
