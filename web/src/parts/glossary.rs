//! Tooltips for glossary terms.
//!
//! [`explained`] underlines the marked terms in a text. A single tooltip for the whole page shows a term's definition
//! on hover, focus or tap. It is hoverable, persists until the user leaves it, and closes with Escape (WCAG 2.2,
//! 1.4.13). Assistive technology reads the definitions from a hidden list.

use quorumscope_figure::glossary::{self, Segment, WORDS};
use yew::prelude::*;

use crate::js::{self, TermEvent};

/// The hover delay before a tooltip opens or closes, in milliseconds.
const HOVER_DELAY_MS: i32 = 350;

/// Renders a text with keyboard-accessible tooltips on its marked terms.
pub fn explained(text: &str) -> Html {
    let piece = |piece: Segment| match piece {
        Segment::Plain(text) => html! { { text.to_owned() } },
        Segment::Term(form, word) => html! {
            <span class="word" tabindex="0" role="button" data-keys="" data-stop="words" data-word={word.to_string()} aria-describedby={id(word)}>{ form.to_owned() }</span>
        },
    };
    glossary::segments(text).into_iter().map(piece).collect()
}

/// The id of the element from which assistive technology reads a term's definition.
fn id(word: usize) -> String {
    format!("word-{word}")
}

/// The glossary index and the definition's id for the number drawn in a node: its term, view or ballot.
pub fn number(era: &str) -> (String, String) {
    let word = glossary::index(era).unwrap_or_default();
    (word.to_string(), id(word))
}

/// The glossary tooltip component.
#[derive(Default)]
pub struct Glossary {
    open: Option<TermEvent>,
    /// The hover target that is waiting for its delay to expire.
    next: Option<TermEvent>,
    /// An interaction counter, so that a later interaction cancels a pending hover timer.
    turn: u32,
}

/// Messages of the tooltip component.
pub enum Message {
    /// A user interaction.
    Touch(Option<TermEvent>),
    /// The hover timer for this interaction number has fired.
    Rested(u32),
}

impl Component for Glossary {
    type Message = Message;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        js::watch_terms(context.link().callback(Message::Touch));
        Self::default()
    }

    fn update(&mut self, context: &Context<Self>, message: Message) -> bool {
        let next = match message {
            Message::Rested(turn) if turn == self.turn => self.next.take(),
            Message::Rested(_) => None,
            Message::Touch(touch) => {
                self.turn = self.turn.wrapping_add(1);
                // A tooltip opened by focus or tap stays open when the pointer moves elsewhere.
                let stays = |touch: &TermEvent, open: TermEvent| {
                    !open.is_hover && (touch.word.is_none() || touch.word == open.word)
                };
                let held = |touch: &TermEvent| touch.is_hover && self.open.is_some_and(|open| stays(touch, open));
                let touch = touch.filter(|touch| !held(touch));
                if let Some(touch) =
                    touch.filter(|touch| touch.is_hover && (touch.word.is_some() || self.open.is_some()))
                {
                    self.next = Some(touch);
                    let link = context.link().clone();
                    let turn = self.turn;
                    js::after(HOVER_DELAY_MS, move || link.send_message(Message::Rested(turn)));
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
                if let Some((open, (name, text))) = open {
                    <div class={classes!("tip", open.above.then_some("above"))} role="tooltip" data-testid="tip" style={format!("--x:{:.0}px;--y:{:.0}px", open.x, open.y)}>
                        <b>{ *name }</b>{ " " }{ *text }
                    </div>
                }
            </>
        }
    }
}
