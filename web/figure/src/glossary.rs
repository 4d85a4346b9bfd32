//! The glossary, and the marks by which a text refers to it.
//!
//! An author marks a term as `[[leader]]`, or as `[[leaders|leader]]` with the shown text first. Spelling alone marks
//! nothing, because one word can have two meanings: a block of HotStuff is not the block of a snapshot. Brackets that
//! name no term stay as they are.

mod words;

pub use words::WORDS;

/// A term: its name and its definition.
pub type Word = (&'static str, &'static str);

/// The names alone, so that a program that only strips marks holds no definitions.
const NAMES: [&str; WORDS.len()] = {
    let mut names = [""; WORDS.len()];
    let mut place = 0;
    while place < names.len() {
        names[place] = WORDS[place].0;
        place += 1;
    }
    names
};

/// A part of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// Text without a mark.
    Plain(&'a str),
    /// The shown text of a mark, and the index of its term in [`WORDS`].
    Term(&'a str, usize),
}

/// The index in [`WORDS`] of the term with this name, in any case.
#[must_use]
pub fn index(name: &str) -> Option<usize> {
    NAMES.iter().position(|known| known.eq_ignore_ascii_case(name))
}

/// Two brackets on each side of a text without brackets.
struct Mark<'a> {
    start: usize,
    end: usize,
    shown: &'a str,
    name: &'a str,
}

fn marks(text: &str) -> impl Iterator<Item = Mark<'_>> {
    text.match_indices('[').filter_map(move |(start, _)| {
        let rest = text.get(start..)?.strip_prefix("[[")?;
        let (inside, after) = rest.split_at(rest.find(['[', ']'])?);
        let (shown, name) = inside.split_once('|').unwrap_or((inside, inside));
        after.starts_with("]]").then_some(Mark { start, end: start + inside.len() + 4, shown, name })
    })
}

/// Splits a text at its marks.
#[must_use]
pub fn pieces(text: &str) -> Vec<Piece<'_>> {
    let between = |from, to| text.get(from..to).filter(|plain: &&str| !plain.is_empty()).map(Piece::Plain);
    let (mut pieces, mut from) = (Vec::new(), 0);
    for mark in marks(text) {
        if let Some(term) = index(mark.name) {
            pieces.extend(between(from, mark.start));
            pieces.push(Piece::Term(mark.shown, term));
            from = mark.end;
        }
    }
    pieces.extend(between(from, text.len()));
    pieces
}

/// A text without its marks, for places that show no tips.
#[must_use]
pub fn plain(text: &str) -> String {
    pieces(text).into_iter().map(|(Piece::Plain(shown) | Piece::Term(shown, _))| shown).collect()
}

/// The names that a text marks and the glossary lacks.
#[must_use]
pub fn unknown(text: &str) -> Vec<&str> {
    marks(text).map(|mark| mark.name).filter(|name| index(name).is_none()).collect()
}

/// A text that looks the same and has no marks. Use it where a client's data stands among an author's words.
#[must_use]
pub fn literal(text: &str) -> String {
    // A word joiner has no width, and screen readers skip it.
    text.replace('[', "[\u{2060}")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorumscope_lab::scenario::{ProtocolName, Scenario};

    use super::*;

    #[test]
    fn only_a_mark_makes_a_term() {
        let (leader, term) = (index("leader").unwrap(), index("term").unwrap());
        assert_eq!(pieces("Draw round the block."), [Piece::Plain("Draw round the block.")]);
        assert_eq!(
            pieces("[[Leader]] of two [[terms|term]]"),
            [Piece::Term("Leader", leader), Piece::Plain(" of two "), Piece::Term("terms", term)]
        );
        assert_eq!(plain("“[[Leaders|leader]]” at [1 s], [[[term]]]"), "“Leaders” at [1 s], [term]");
        assert!(pieces("").is_empty());
    }

    #[test]
    fn brackets_that_name_no_term_stay() {
        for text in ["[[step]]", "[[leader", "[[leader]", "leader]]", "[[]]", "[[|]]", "[[a|b|leader]]", "[[ü", "[["] {
            assert_eq!(plain(text), text);
        }
        assert_eq!(unknown("[[leaders]], [[leaders|leader]] and [[x|y]]"), ["leaders", "y"]);
    }

    #[test]
    fn the_data_of_a_client_marks_nothing() {
        let text = literal("x = [[[leader]]]");
        assert_eq!(pieces(&text), [Piece::Plain(&text)]);
        assert_eq!(text.replace('\u{2060}', ""), "x = [[[leader]]]");
    }

    #[test]
    fn no_name_belongs_to_two_terms() {
        for (place, (name, _)) in WORDS.iter().enumerate() {
            assert_eq!(index(name), Some(place), "{name}");
        }
    }

    #[test]
    fn the_term_view_or_ballot_of_every_protocol_is_explained() {
        for protocol in ProtocolName::ALL {
            assert!(index(protocol.presentation().era).is_some(), "{protocol:?}");
        }
    }

    #[test]
    fn every_built_in_scenario_marks_known_terms() {
        for built in crate::scenarios::all() {
            let about = Scenario::from_toml(built.toml).expect("it can be read").about;
            for text in built.tries.iter().copied().chain([&*about]) {
                assert!(!plain(text).contains("[["), "{}: {text}", built.id);
            }
        }
    }

    /// Appends the marks without a term in the Rust files of a folder, apart from tests, comments and placeholders.
    fn unknown_in(folder: &Path, found: &mut Vec<String>) {
        for entry in std::fs::read_dir(folder).expect("the folder exists") {
            let path = entry.expect("it can be listed").path();
            if path.is_dir() {
                unknown_in(&path, found);
            } else if !path.to_string_lossy().ends_with("tests.rs") {
                let code = std::fs::read_to_string(&path).expect("it is text");
                let lines = code.lines().take_while(|line| *line != "#[cfg(test)]");
                let names = lines
                    .filter(|line| !line.trim_start().starts_with("//"))
                    .flat_map(unknown)
                    .filter(|name| !name.starts_with('{'));
                found.extend(names.map(|name| format!("{}: {name}", path.display())));
            }
        }
    }

    #[test]
    fn the_words_of_the_page_and_the_principles_of_the_protocols_mark_known_terms() {
        let mut found = Vec::new();
        for folder in ["../src/words", "../../lab/src/protocols", "../../lab/src/trace"] {
            unknown_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), &mut found);
        }
        assert_eq!(found, [""; 0]);
    }
}
