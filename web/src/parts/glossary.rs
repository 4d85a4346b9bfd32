//! Tooltips for glossary terms.
//!
//! [`explained`] marks each glossary term in a text once. One tip for the whole page shows a term's definition on
//! hover, on focus, or after a tap. The tip is hoverable, stays until the user leaves it, and closes with Escape (WCAG
//! 2.2, 1.4.13). Assistive technology reads the definitions from a hidden list.

use quorumscope_figure::glossary::{NUMBER, WORDS};
use yew::prelude::*;

use crate::js::{self, Touch};

/// How long a pointer must rest before a tip opens or closes, in milliseconds.
const REST_MS: i32 = 350;

/// A part of a text: plain, or a term with its index in the glossary.
#[derive(Debug, PartialEq, Eq)]
enum Piece<'a> {
    Plain(&'a str),
    Word(&'a str, usize),
}

/// Splits a text at glossary terms. Finds each term once, and prefers the longest match.
fn pieces(text: &str) -> Vec<Piece<'_>> {
    let (mut pieces, mut known) = (Vec::new(), Vec::new());
    let (mut begun, mut at) = (0, 0);
    while let Some(rest) = text.get(at..).filter(|rest| !rest.is_empty()) {
        let found = word_at(rest).filter(|(_, word)| !known.contains(word));
        if let Some((length, word)) = found {
            pieces.extend(text.get(begun..at).filter(|plain| !plain.is_empty()).map(Piece::Plain));
            pieces.extend(text.get(at..at + length).map(|form| Piece::Word(form, word)));
            known.push(word);
            (begun, at) = (at + length, at + length);
        }
        // Skip to the start of the next word.
        let rest = text.get(at..).unwrap_or_default();
        let within = rest.find(|letter| !is_of_word(letter)).unwrap_or(rest.len());
        let between = rest.get(within..).and_then(|rest| rest.find(is_of_word)).unwrap_or(rest.len() - within);
        at += within + between;
    }
    pieces.extend(text.get(begun..).filter(|plain| !plain.is_empty()).map(Piece::Plain));
    pieces
}

/// Hyphens belong to words, so "vote" does not match in "pre-vote".
fn is_of_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '-'
}

/// The length and the glossary index of the longest term at the start of a text.
fn word_at(text: &str) -> Option<(usize, usize)> {
    let begins = |form: &str| {
        let same = text.get(..form.len()).is_some_and(|start| start.eq_ignore_ascii_case(form));
        same && !text.get(form.len()..).is_some_and(|rest| rest.starts_with(is_of_word))
    };
    let forms =
        WORDS.iter().enumerate().flat_map(|(word, (forms, _))| forms.iter().map(move |form| (form.len(), word, form)));
    forms.filter(|(_, _, form)| begins(form)).max_by_key(|(length, ..)| *length).map(|(length, word, _)| (length, word))
}

/// A text whose glossary terms have tips, reachable by keyboard too.
pub fn explained(text: &str) -> Html {
    marked(text, true)
}

/// Like `explained`, inside a button. The button takes the focus, so only a pointer opens these tips.
pub fn hinted(text: &str) -> Html {
    marked(text, false)
}

fn marked(text: &str, alone: bool) -> Html {
    let piece = |piece: Piece| match piece {
        Piece::Plain(text) => html! { { text.to_owned() } },
        Piece::Word(form, word) if alone => html! {
            <span class="word" tabindex="0" role="button" data-keys="" data-stop="words" data-word={word.to_string()} aria-describedby={id(word)}>{ form.to_owned() }</span>
        },
        Piece::Word(form, word) => {
            html! { <span class="word" data-word={word.to_string()} data-drawn="">{ form.to_owned() }</span> }
        }
    };
    pieces(text).into_iter().map(piece).collect()
}

/// The id of the element from which assistive technology reads a term's definition.
fn id(word: usize) -> String {
    format!("word-{word}")
}

/// The glossary index and the definition's id for the number drawn in a node.
pub fn number() -> (String, String) {
    let word = WORDS.iter().position(|(forms, _)| forms.contains(&NUMBER)).unwrap_or_default();
    (word.to_string(), id(word))
}

/// The tip.
#[derive(Default)]
pub struct Glossary {
    open: Option<Touch>,
    /// The target under the resting pointer.
    next: Option<Touch>,
    /// Counts the interactions, so that a later one cancels a pending rest.
    turn: u32,
}

/// The messages of the tip.
pub enum Message {
    /// A user interaction.
    Touch(Option<Touch>),
    /// The pointer may have rested.
    Rested(u32),
}

impl Component for Glossary {
    type Message = Message;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        js::watch_words(context.link().callback(Message::Touch));
        Self::default()
    }

    fn update(&mut self, context: &Context<Self>, message: Message) -> bool {
        let next = match message {
            Message::Rested(turn) if turn == self.turn => self.next.take(),
            Message::Rested(_) => None,
            Message::Touch(touch) => {
                self.turn = self.turn.wrapping_add(1);
                // A tip opened by focus or tap stays open when the pointer moves elsewhere.
                let stays =
                    |touch: &Touch, open: Touch| !open.rests && (touch.word.is_none() || touch.word == open.word);
                let held = |touch: &Touch| touch.rests && self.open.is_some_and(|open| stays(touch, open));
                let touch = touch.filter(|touch| !held(touch));
                if let Some(touch) = touch.filter(|touch| touch.rests && (touch.word.is_some() || self.open.is_some()))
                {
                    self.next = Some(touch);
                    let (link, turn) = (context.link().clone(), self.turn);
                    js::after(REST_MS, move || link.send_message(Message::Rested(turn)));
                    return false;
                }
                touch
            }
        };
        let Some(next) = next else { return false };
        let open = Some(next).filter(|next| next.word.is_some());
        core::mem::replace(&mut self.open, open) != self.open
    }

    fn view(&self, _context: &Context<Self>) -> Html {
        let open = self.open.and_then(|open| Some((open, WORDS.get(open.word?)?)));
        html! {
            <>
                <dl hidden=true>{ for WORDS.iter().enumerate().map(|(word, (_, text))| html! { <dd id={id(word)}>{ *text }</dd> }) }</dl>
                if let Some((open, (forms, text))) = open {
                    <div class={classes!("tip", open.above.then_some("above"))} role="tooltip" data-testid="tip" style={format!("--x:{:.0}px;--y:{:.0}px", open.x, open.y)}>
                        <b>{ forms[0] }</b>{ " " }{ *text }
                    </div>
                }
            </>
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<&str> {
        let words = pieces(text).into_iter().filter_map(|piece| match piece {
            Piece::Word(form, _) => Some(form),
            Piece::Plain(_) => None,
        });
        words.collect()
    }

    #[test]
    fn words_are_found_whole_the_longest_first_and_each_once() {
        assert_eq!(found("Quorum: its commit index, the terms, a term."), ["Quorum", "commit index", "terms"]);
        assert_eq!(found("n2 determines a pre-vote; no vote in it"), ["pre-vote"]);
        assert_eq!(found("“no-op” — ünder a Log"), ["no-op", "Log"]);
        assert!(pieces("").is_empty());
    }

    #[test]
    fn nothing_of_a_text_is_lost() {
        for text in ["A leader leads; leaders follow.", "no word", "term", " term ", "×3 → quorum…"] {
            let whole: String = pieces(text)
                .into_iter()
                .map(|piece| match piece {
                    Piece::Plain(text) | Piece::Word(text, _) => text,
                })
                .collect();
            assert_eq!(whole, text);
        }
    }

    #[test]
    fn no_form_belongs_to_two_words() {
        let forms: Vec<String> =
            WORDS.iter().flat_map(|(forms, _)| forms.iter().map(|form| form.to_lowercase())).collect();
        for (place, form) in forms.iter().enumerate() {
            assert!(!forms[..place].contains(form), "{form}");
        }
    }
}
