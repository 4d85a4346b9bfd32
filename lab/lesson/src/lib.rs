//! The lesson file format.
//!
//! A lesson is a scenario file with pages. Each page presents one idea and asks the learner to predict the run. Each
//! choice is an expectation, and the one that comes true first is correct. A page also lists the events that its text
//! mentions, so that the text can be checked against the run. `docs/how-to/teaching.md` describes the format.
//!
//! This crate does not depend on a simulator and does not interpret scenario keys, expectations or times. It passes
//! them to its host (the laboratory or the map) as a [`Script`], and maps the host's errors back to lines of the
//! lesson. [`challenge`] reads challenge files in the same way, and [`markup`] parses the prose in both.

pub mod challenge;
pub mod markup;
mod mentions;
mod read;
mod script;
#[cfg(test)]
mod tests;

use core::fmt;

pub use script::Script;
use script::{Entry, Layer};

/// The maximum size of a lesson file, in bytes. A ten-page lesson is about a tenth of this.
pub const MAX_BYTES: usize = 64 << 10;

/// A lesson file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lesson {
    /// The title.
    pub name: String,
    /// The learning objective.
    pub about: String,
    /// The built-in scenario that the file builds on.
    pub scenario: Option<SpannedString>,
    /// The pages; at least one.
    pub pages: Vec<Page>,
    /// The source text of the file.
    pub text: String,
    /// The scenario keys at the top level of the file.
    layer: Layer,
}

/// A page of a lesson, with one idea and one question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The time at which the run pauses for the learner's prediction.
    pub at: SpannedString,
    /// The time until which the run continues, even if the question is decided earlier.
    pub until: Option<SpannedString>,
    /// The time until which the correct choice must stay true, if the question is about a passing state. By default it
    /// must stay true as the run continues.
    pub holds_until: Option<SpannedString>,
    /// The panels and details to show. Defaults to those of the previous page.
    pub show: Vec<SpannedString>,
    /// The text that introduces the idea.
    pub text: SpannedString,
    /// The question.
    pub question: SpannedString,
    /// The possible answers.
    pub choices: Vec<Claim>,
    /// The events that the page's text mentions.
    pub events: Vec<Claim>,
    /// The explanation of the correct answer.
    pub explanation: SpannedString,
    /// A citation for the explanation. May be empty.
    pub source: SpannedString,
    /// The page's changes to the scenario.
    overrides: Layer,
}

/// A string value with its position in the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpannedString {
    /// The text.
    pub text: String,
    /// The byte offset in the file.
    pub offset: usize,
}

/// A choice or an event: a statement, and the expectation that verifies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The text of a choice, or the caption of an event. May be empty for an event.
    pub statement: String,
    /// The time at which the expectation must hold, if specified.
    pub at: Option<SpannedString>,
    /// Substrings that must occur in the run's event log.
    pub lines: Vec<String>,
    /// The byte offset in the file.
    pub offset: usize,
    /// The keys of the expectation.
    expectation: Vec<Entry>,
}

/// An error in a lesson file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The byte offset in the file.
    pub offset: usize,
    /// The line number, starting at 1.
    pub line: usize,
    /// A description of the error and how to fix it.
    pub message: String,
}

impl Error {
    fn at_offset(text: &str, offset: usize, message: impl Into<String>) -> Self {
        let line = text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
        Self { offset, line, message: message.into() }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.message)
    }
}

impl core::error::Error for Error {}

/// A lesson file or a challenge file.
pub trait SourceFile {
    /// Returns the source text.
    fn text(&self) -> &str;

    /// Creates an error at byte `offset` in this file.
    fn error(&self, offset: usize, message: impl Into<String>) -> Error {
        Error::at_offset(self.text(), offset, message)
    }
}

impl SourceFile for Lesson {
    fn text(&self) -> &str {
        &self.text
    }
}

impl Lesson {
    /// Returns whether `text` looks like a lesson rather than a plain scenario. Accepts misspellings of `[[page]]`.
    #[must_use]
    pub fn is_lesson(text: &str) -> bool {
        let mut headers = text.lines().filter_map(|line| line.trim_start().strip_prefix('[')?.split_once(']'));
        headers.any(|(name, _)| matches!(name.trim_start_matches('[').trim(), "page" | "pages"))
    }

    /// Creates an error at byte `offset` in this file.
    #[must_use]
    pub fn error(&self, offset: usize, message: impl Into<String>) -> Error {
        Error::at_offset(&self.text, offset, message)
    }
}

impl Claim {
    /// The statement, the values of the expectation and the lines: all texts that may mention a node.
    pub fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let values = self.expectation.iter_mut().map(|fact| &mut fact.value);
        core::iter::once(&mut self.statement).chain(values).chain(&mut self.lines)
    }

    /// Returns whether the expectation has any key other than `at`.
    #[must_use]
    pub fn has_facts(&self) -> bool {
        self.expectation.iter().any(|entry| entry.key != "at")
    }
}

/// Returns the index and time of the choice that came true first. `times` yields the time at which each choice came
/// true, if it did.
pub fn earliest_choice<T: Ord + Copy>(times: impl IntoIterator<Item = Option<T>>) -> Option<(usize, T)> {
    let true_choices = times.into_iter().enumerate().filter_map(|(choice, time)| Some((choice, time?)));
    true_choices.min_by_key(|(_, time)| *time)
}

impl Page {
    /// Returns the byte offset of the page's first override of the lesson's scenario, or `None` if it has none.
    #[must_use]
    pub fn first_override(&self) -> Option<usize> {
        self.overrides.first_offset()
    }

    /// Returns the feedback sentence for a learner who picked `chosen`, given the correct choice `answer`.
    #[must_use]
    pub fn verdict(&self, chosen: Option<usize>, answer: Option<usize>) -> String {
        let Some(correct_choice) = answer.and_then(|answer| self.choices.get(answer)) else {
            return "None of these happens in this run.".into();
        };
        let statement = correct_choice.statement.trim_end_matches('.');
        if chosen == answer { format!("Correct: {statement}.") } else { format!("The answer: {statement}.") }
    }

    /// Iterates over the page's prose, which may have [`markup`], with its byte offsets.
    pub fn texts(&self) -> impl Iterator<Item = (&str, usize)> {
        let strings =
            [&self.text, &self.question, &self.explanation, &self.source].map(|string| (&*string.text, string.offset));
        let statements = self.choices.iter().chain(&self.events).map(|claim| (&*claim.statement, claim.offset));
        strings.into_iter().chain(statements)
    }
}
