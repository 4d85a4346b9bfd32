//! What is a lesson?
//!
//! A lesson is a scenario file with pages. A page has one idea and one question. The learner predicts, and the run
//! decides: each choice is an expectation, and the one that comes true first is right. A page also lists the events
//! that its words name, so that a check can hold the words against the run. `docs/teaching.md` describes the file.
//!
//! This crate knows no simulator. It does not interpret a scenario's keys, an expectation or a time. It hands them to
//! its host as a [`Script`], and traces the host's errors back to the lesson's lines. The laboratory and the map are
//! its hosts.

mod read;
mod script;
#[cfg(test)]
mod tests;

use core::fmt;

pub use script::Script;
use script::{Entry, Layer};

/// The longest file. A lesson of ten pages has about a tenth of this.
pub const MAX_BYTES: usize = 64 << 10;

/// A lesson file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lesson {
    /// The title.
    pub name: String,
    /// What the learner can say afterwards.
    pub about: String,
    /// The built-in scenario that the file builds on.
    pub scenario: Option<Word>,
    /// The pages; at least one.
    pub pages: Vec<Page>,
    /// The whole file.
    pub text: String,
    /// The file's own keys of a scenario.
    layer: Layer,
}

/// One idea and one question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The time at which the run waits for the prediction.
    pub at: Word,
    /// The time up to which the run plays on, if the question is decided earlier.
    pub until: Option<Word>,
    /// The panels and details to show. A page without its own list has that of the page before.
    pub show: Vec<Word>,
    /// The idea.
    pub text: Word,
    /// The question.
    pub ask: Word,
    /// The possible answers.
    pub choices: Vec<Claim>,
    /// The events that the page's words name.
    pub events: Vec<Claim>,
    /// The reason for the answer.
    pub why: Word,
    /// Where a paper gives that reason; may be empty.
    pub source: String,
    /// The page's changes to the scenario.
    with: Layer,
}

/// A text with its place in the file, in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Word {
    /// The text.
    pub text: String,
    /// Its place.
    pub place: usize,
}

/// Words, and the expectation that makes them true.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The words of a choice, or the caption of an event. An event may have none.
    pub say: String,
    /// The instant at which the expectation holds, if it names one.
    pub at: Option<Word>,
    /// Words that the run's own list of events contains.
    pub lines: Vec<String>,
    /// Its place in the file, in bytes.
    pub place: usize,
    /// The keys of the expectation.
    expectation: Vec<Entry>,
}

/// A mistake in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// Its place, in bytes.
    pub place: usize,
    /// Its line, from 1.
    pub line: usize,
    /// The mistake and its correction.
    pub message: String,
}

impl Error {
    fn at(text: &str, place: usize, message: impl Into<String>) -> Self {
        let line = text.bytes().take(place).filter(|byte| *byte == b'\n').count() + 1;
        Self { place, line, message: message.into() }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.message)
    }
}

impl core::error::Error for Error {}

impl Lesson {
    /// Whether a file is meant as a lesson, and not as a plain scenario. A misspelt `[[page]]` counts.
    #[must_use]
    pub fn is_meant(text: &str) -> bool {
        let mut headers = text.lines().filter_map(|line| line.trim_start().strip_prefix('[')?.split_once(']'));
        headers.any(|(name, _)| matches!(name.trim_start_matches('[').trim(), "page" | "pages"))
    }

    /// An error at a place in this file.
    #[must_use]
    pub fn error(&self, place: usize, message: impl Into<String>) -> Error {
        Error::at(&self.text, place, message)
    }
}

impl Claim {
    /// Whether the expectation has more than a time.
    #[must_use]
    pub fn has_facts(&self) -> bool {
        self.expectation.iter().any(|entry| entry.key != "at")
    }
}

/// The choice that came true first, and when. `came` has each choice's time, if it has come true.
pub fn decide<T: Ord + Copy>(came: impl IntoIterator<Item = Option<T>>) -> Option<(usize, T)> {
    came.into_iter().enumerate().filter_map(|(choice, at)| Some((choice, at?))).min_by_key(|(_, at)| *at)
}

impl Page {
    /// Whether the page changes the lesson's scenario, and where it first does.
    #[must_use]
    pub fn change(&self) -> Option<usize> {
        self.with.place()
    }

    /// The sentence that tells a learner the run's answer.
    #[must_use]
    pub fn verdict(&self, chosen: Option<usize>, answer: Option<usize>) -> String {
        let Some(right) = answer.and_then(|answer| self.choices.get(answer)) else {
            return "None of these happens in this run.".into();
        };
        let words = right.say.trim_end_matches('.');
        // "No: Yes." would contradict itself.
        let is_yes_or_no = matches!(words.split([' ', ',', ':']).next(), Some("Yes" | "No"));
        match chosen {
            Some(_) if chosen == answer => format!("Right: {words}."),
            Some(_) if !is_yes_or_no => format!("No: {words}."),
            Some(_) | None => format!("The answer: {words}."),
        }
    }

    /// The names and numbers in the page's text, captions and reason that neither an event nor the answer contains.
    #[must_use]
    pub fn unbacked(&self, answer: usize) -> Vec<Word> {
        let claims = || self.events.iter().chain(self.choices.get(answer));
        let facts = claims().flat_map(|claim| &claim.expectation).map(|entry| &entry.value);
        let evidence = facts.chain(claims().flat_map(|claim| &claim.lines));
        let backed: Vec<&str> = evidence.flat_map(|text| figures(text)).collect();
        let texts = [&self.text, &self.why].map(|word| (&word.text, word.place));
        let texts = texts.into_iter().chain(self.events.iter().map(|event| (&event.say, event.place)));
        let mut unbacked: Vec<Word> = Vec::new();
        for (text, place) in texts {
            for figure in figures(text).filter(|figure| !backed.contains(figure)) {
                if unbacked.iter().all(|known| known.text != figure) {
                    unbacked.push(Word { text: figure.into(), place });
                }
            }
        }
        unbacked
    }
}

/// The words of a text that contain a digit: names such as `n4`, and numbers.
fn figures(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric())
        .filter(|word| word.bytes().any(|byte| byte.is_ascii_digit()))
}
