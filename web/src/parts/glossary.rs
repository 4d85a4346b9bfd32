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
    let segment = |segment: Segment| match segment {
        Segment::Plain(text) => html! { { text.to_owned() } },
        Segment::Term(form, word) => html! {
            <span class="word" tabindex="0" role="button" data-keys="" data-stop="words" data-word={word.to_string()} aria-describedby={id(word)}>{ form.to_owned() }</span>
        },
    };
    glossary::segments(text).into_iter().map(segment).collect()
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
    pending_hover: Option<TermEvent>,
    /// An interaction counter, so that a later interaction cancels a pending hover timer.
    interaction_number: u32,
}

/// Messages of the tooltip component.
pub enum Message {
    /// A user interaction.
    Interaction(Option<TermEvent>),
    /// The hover timer for this interaction number has fired.
    HoverElapsed(u32),
}

impl Glossary {
    /// Starts the delay after which a hover opens or closes the tooltip.
    fn on_hover(&mut self, context: &Context<Self>, hover: TermEvent) {
        let is_ignored = match self.open {
            // A tooltip opened by focus or tap stays open when the pointer moves elsewhere.
            Some(open) => !open.is_hover && (hover.word.is_none() || hover.word == open.word),
            None => hover.word.is_none(),
        };
        if is_ignored {
            return;
        }
        self.pending_hover = Some(hover);
        let link = context.link().clone();
        let interaction_number = self.interaction_number;
        js::after(HOVER_DELAY_MS, move || link.send_message(Message::HoverElapsed(interaction_number)));
    }

    /// Opens the tooltip of the event's term, or closes it if there is no term. Returns whether that is a change.
    fn apply(&mut self, event: TermEvent) -> bool {
        let open = if event.word.is_some() { Some(event) } else { None };
        let has_changed = open != self.open;
        self.open = open;
        has_changed
    }
}

impl Component for Glossary {
    type Message = Message;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        js::watch_terms(context.link().callback(Message::Interaction));
        Self::default()
    }

    fn update(&mut self, context: &Context<Self>, message: Message) -> bool {
        match message {
            Message::HoverElapsed(interaction_number) if interaction_number == self.interaction_number => {
                match self.pending_hover.take() {
                    Some(hover) => self.apply(hover),
                    None => false,
                }
            }
            Message::HoverElapsed(_) => false,
            Message::Interaction(event) => {
                self.interaction_number = self.interaction_number.wrapping_add(1);
                let Some(event) = event else { return false };
                if !event.is_hover {
                    return self.apply(event);
                }
                self.on_hover(context, event);
                false
            }
        }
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
