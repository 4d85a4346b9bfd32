//! Scenario errors.
//!
//! Each error is one line with the location, the problem, and the closest valid name.

use core::fmt;
use core::ops::Range;

pub use crate::suggest::{nearest, unknown};

/// The error returned for an invalid scenario.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ScenarioError {
    /// The line in the document, counted from 1, if the error has one.
    pub line: Option<u32>,
    /// The problem, and how to fix it.
    pub message: String,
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
        Self { line: None, message: one_line(&message.into()) }
    }

    /// An error at a position in the text.
    pub(crate) fn at(text: &str, index: &Range<usize>, message: impl Into<String>) -> Self {
        let before = text.get(..index.start.min(text.len())).unwrap_or(text);
        let line = u32::try_from(before.bytes().filter(|byte| *byte == b'\n').count() + 1).ok();
        Self { line, message: one_line(&message.into()) }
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

fn one_line(message: &str) -> String {
    message.split('\n').map(str::trim).filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_is_single_line_with_location() {
        let error = ScenarioError::at("a\nb\nc", &(4..5), "first\n\n second");
        assert_eq!(error.to_string(), "line 3: first; second");
        assert_eq!(error.in_file("x.toml"), "x.toml:3: first; second");
    }
}
