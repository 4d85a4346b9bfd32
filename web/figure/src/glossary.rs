//! The glossary and the markup that references it.
//!
//! Authors reference a term as `[[leader]]`, or as `[[leaders|leader]]` with the display text first. Terms are never
//! detected automatically, because a word can have two meanings: a HotStuff block is not a snapshot block. References
//! to unknown terms are left unchanged.
//!
//! The functions here interpret no other markup, so they suit generated text that quotes keys, values and names. For an
//! author's text, use [`rich_text`](crate::rich_text).

mod words;

use quorumscope_lesson::markup::TermReference;

pub use words::WORDS;

/// A glossary entry: the term and its definition.
pub type GlossaryEntry = (&'static str, &'static str);

/// The terms without their definitions, so that a binary that only strips markup does not embed the definitions.
const TERM_NAMES: [&str; WORDS.len()] = {
    let mut names = [""; WORDS.len()];
    let mut position = 0;
    while position < names.len() {
        names[position] = WORDS[position].0;
        position += 1;
    }
    names
};

/// A segment of marked-up text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Segment<'a> {
    /// Plain text.
    Plain(&'a str),
    /// A glossary reference: its display text and the index of its term in [`WORDS`].
    Term(&'a str, usize),
}

/// Returns the index of the term `name` in [`WORDS`], ignoring ASCII case.
#[must_use]
pub fn index(name: &str) -> Option<usize> {
    TERM_NAMES.iter().position(|term| term.eq_ignore_ascii_case(name))
}

/// Iterates over the references in `text`, with their byte offsets.
fn term_references(text: &str) -> impl Iterator<Item = (usize, TermReference<'_>)> {
    text.match_indices('[').filter_map(move |(start, _)| Some((start, TermReference::at_start(&text[start..])?)))
}

/// Splits `text` into plain text and glossary references.
#[must_use]
pub fn segments(text: &str) -> Vec<Segment<'_>> {
    let mut segments = Vec::new();
    let mut plain_start = 0;
    for (start, reference) in term_references(text) {
        let Some(term) = index(reference.name) else { continue };
        if plain_start < start {
            segments.push(Segment::Plain(&text[plain_start..start]));
        }
        segments.push(Segment::Term(reference.display_text, term));
        plain_start = start + reference.len;
    }
    if plain_start < text.len() {
        segments.push(Segment::Plain(&text[plain_start..]));
    }
    segments
}

/// Strips the glossary markup from `text`, for output that has no tooltips.
#[must_use]
pub fn plain(text: &str) -> String {
    segments(text)
        .into_iter()
        .map(|(Segment::Plain(display_text) | Segment::Term(display_text, _))| display_text)
        .collect()
}

/// Returns the terms that `text` references but the glossary does not define.
#[must_use]
pub fn unknown(text: &str) -> Vec<&str> {
    term_references(text).map(|(_, reference)| reference.name).filter(|name| index(name).is_none()).collect()
}

/// Escapes glossary markup without changing how `text` looks. Use it to embed client data in marked-up text.
#[must_use]
pub fn literal(text: &str) -> String {
    // A word joiner has no width, and screen readers skip it.
    text.replace('[', "[\u{2060}")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorumscope_lab::scenario::{ProtocolName, Scenario};
    use quorumscope_view::ProtocolExt as _;

    use super::*;

    #[test]
    fn only_bracketed_words_become_terms() {
        let leader = index("leader").unwrap();
        let term = index("term").unwrap();
        assert_eq!(segments("Draw round the block."), [Segment::Plain("Draw round the block.")]);
        assert_eq!(
            segments("[[Leader]] of two [[terms|term]]"),
            [Segment::Term("Leader", leader), Segment::Plain(" of two "), Segment::Term("terms", term)]
        );
        assert_eq!(plain("“[[Leaders|leader]]” at [1 s], [[[term]]]"), "“Leaders” at [1 s], [term]");
        assert!(segments("").is_empty());
    }

    #[test]
    fn unknown_or_malformed_markup_is_unchanged() {
        for text in ["[[step]]", "[[leader", "[[leader]", "leader]]", "[[]]", "[[|]]", "[[a|b|leader]]", "[[ü", "[["] {
            assert_eq!(plain(text), text);
        }
        assert_eq!(unknown("[[leaders]], [[leaders|leader]] and [[x|y]]"), ["leaders", "y"]);
    }

    #[test]
    fn literal_escapes_glossary_markup() {
        let text = literal("x = [[[leader]]]");
        assert_eq!(segments(&text), [Segment::Plain(&text)]);
        assert_eq!(text.replace('\u{2060}', ""), "x = [[[leader]]]");
    }

    #[test]
    fn term_names_are_unique() {
        for (position, (name, _)) in WORDS.iter().enumerate() {
            assert_eq!(index(name), Some(position), "{name}");
        }
    }

    /// A quorum is 2f+1 only among exactly 3f+1 replicas, and a definition is shown in clusters of any size.
    #[test]
    fn definitions_hold_for_any_cluster_size() {
        for (name, definition) in WORDS {
            assert!(!definition.replace("2f+1 of 3f+1", "").contains("2f"), "{name}: {definition}");
        }
    }

    /// Every protocol's word for a leadership period (term, view or ballot) has a glossary entry.
    #[test]
    fn glossary_defines_term_view_and_ballot() {
        for protocol in ProtocolName::ALL {
            assert!(index(protocol.presentation().term_noun).is_some(), "{protocol:?}");
        }
    }

    #[test]
    fn built_in_scenarios_reference_known_terms() {
        for scenario in crate::scenarios::all() {
            let about = Scenario::from_toml(scenario.toml).expect("it can be read").about;
            for text in scenario.suggestions.iter().copied().chain([&*about]) {
                assert!(!plain(text).contains("[["), "{}: {text}", scenario.id);
            }
        }
    }

    /// Appends the unknown terms referenced by the files under `dir` whose names end in `suffix` to `unknown_terms`.
    /// Skips tests, comments, TOML headers and format placeholders.
    fn collect_unknown_terms(dir: &Path, suffix: &str, unknown_terms: &mut Vec<String>) {
        for entry in std::fs::read_dir(dir).expect("the directory exists") {
            let path = entry.expect("it can be listed").path();
            let name = path.to_string_lossy();
            if path.is_dir() {
                collect_unknown_terms(&path, suffix, unknown_terms);
            } else if name.ends_with(suffix) && !name.ends_with("tests.rs") {
                let code = std::fs::read_to_string(&path).expect("it is text");
                let lines = code.lines().take_while(|line| *line != "#[cfg(test)]");
                let names = lines
                    .filter(|line| !line.trim_start().starts_with("//") && !line.starts_with("[[handler"))
                    .flat_map(unknown)
                    .filter(|name| !name.starts_with('{'));
                unknown_terms.extend(names.map(|name| format!("{}: {name}", path.display())));
            }
        }
    }

    #[test]
    fn ui_and_protocol_texts_reference_known_terms() {
        let mut unknown_terms = Vec::new();
        let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
        collect_unknown_terms(&crate_dir.join("../src"), "text.rs", &mut unknown_terms);
        for dir in ["../../lab/view/src", "../../lab/sim/src/protocols", "../../lab/sim/src/trace"] {
            collect_unknown_terms(&crate_dir.join(dir), "", &mut unknown_terms);
        }
        assert_eq!(unknown_terms, [""; 0]);
    }
}
