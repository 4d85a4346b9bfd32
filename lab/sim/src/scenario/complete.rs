//! Completion of keys and values in a scenario file.
//!
//! There is no separate schema. The parser reads the text with a placeholder at the caret, and its error holds the
//! names that it accepts there. An error that the parser meets first leaves nothing to complete.

use super::file::quote;
use super::{Scenario, ScenarioError, ScenarioErrorKind};
use crate::suggest::LIST_ALL_QUERY;

/// Returns the keys or values, as TOML tokens, that can stand between `text_before` and `text_after`.
#[must_use]
pub fn completions(text_before: &str, text_after: &str) -> Vec<String> {
    let line = text_before.rsplit('\n').next().unwrap_or_default();
    let line_number = text_before.split('\n').count() as u32;
    let is_header = line.trim_start().starts_with('[') && !line.contains('=');
    let closing_text = closing_brackets(line);
    let later_lines = text_after.split_once('\n').map_or("", |(_, following_text)| following_text);

    // Later lines may define names or close a list, but they may also have errors of their own.
    for following_text in [later_lines, ""] {
        let error_with =
            |token: &str| Scenario::from_toml(&format!("{text_before}{token}{closing_text}\n{following_text}")).err();
        // Try the placeholder as a key, then as a value.
        for assignment in [" = 0", ""] {
            let Some(error) = error_with(&format!("\"{LIST_ALL_QUERY}\"{assignment}")) else { continue };
            if error.line != Some(line_number) {
                continue;
            }
            let mut names = match error.kind {
                ScenarioErrorKind::ExpectedBoolean => return vec!["true".into(), "false".into()],
                ScenarioErrorKind::UnknownName { name, expected } if name == LIST_ALL_QUERY => expected,
                _ => continue,
            };
            if is_header {
                names.retain(|name| !error_with(name).is_some_and(|error| rejects_header(&error)));
            }
            let is_key = is_header || !assignment.is_empty();
            return names.into_iter().map(|name| to_token(name, is_key)).collect();
        }
    }
    Vec::new()
}

/// Quotes `name`, unless it can be written as a bare key.
fn to_token(name: String, is_key: bool) -> String {
    let is_bare = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
    if is_key && is_bare { name } else { quote(&name) }
}

/// Whether the error says that a key exists already, or has another type than its header gives it.
fn rejects_header(error: &ScenarioError) -> bool {
    matches!(error.kind, ScenarioErrorKind::Syntax | ScenarioErrorKind::ExpectedBoolean | ScenarioErrorKind::WrongType)
}

/// The brackets and braces that close those left open in `line`.
fn closing_brackets(line: &str) -> String {
    let mut closing_text = String::new();
    let outside_strings = line.split('"').step_by(2);
    for character in outside_strings.flat_map(str::chars) {
        match character {
            '[' => closing_text.push(']'),
            '{' => closing_text.push('}'),
            ']' | '}' => closing_text.truncate(closing_text.len().saturating_sub(1)),
            _ => {}
        }
    }
    closing_text.chars().rev().collect()
}
