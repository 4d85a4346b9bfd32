//! An author's text, with links, code, emphasis and references to the [`glossary`].
//!
//! [`quorumscope_lesson::markup`] defines the syntax. Never pass generated text to this module: the keys, values and
//! names in it would be read as markup.

use quorumscope_lesson::markup::{self, Parsed};
pub use quorumscope_lesson::markup::{Span, is_relative};

use crate::glossary;

pub(crate) fn parse(text: &str) -> Parsed<'_> {
    markup::parse(text, glossary::index)
}

/// Splits `text` into spans of one style each. [`Span::term`] is an index in [`glossary::WORDS`].
#[must_use]
pub fn spans(text: &str) -> Vec<Span> {
    parse(text).spans
}

/// Strips the markup from `text`, for labels, titles and terminals. A link keeps only its text.
#[must_use]
pub fn plain(text: &str) -> String {
    spans(text).into_iter().map(|span| span.text).collect()
}

/// Counts the words that a reader sees in `text`.
#[must_use]
pub fn word_count(text: &str) -> usize {
    plain(text).split(' ').count()
}

/// Returns an error message for each link in `text` that is shown literally because of its URL.
#[must_use]
pub fn link_problems(text: &str) -> Vec<String> {
    let message = |url: &str| format!("the link to {url:?} is not allowed; use an http, https, mailto or relative URL");
    parse(text).rejected_urls.into_iter().map(message).collect()
}

/// Escapes `text`, so that none of it is markup.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if "\\*_[]`".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}
