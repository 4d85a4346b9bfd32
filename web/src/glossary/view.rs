//! Tooltips for glossary terms.
//!
//! [`with_tooltips`] underlines the marked terms in a text. A single tooltip for the whole page shows a term's
//! definition on hover, focus or tap. It is hoverable, persists until the user leaves it, and closes with Escape
//! (WCAG 2.2, 1.4.13). Assistive technology reads the definitions from a hidden list.

use quorumscope_figure::glossary::{self, Segment, WORDS};
use yew::prelude::*;

use crate::js::{self, TermEvent};

/// The hover delay before a tooltip opens or closes, in milliseconds.
const HOVER_DELAY_MS: i32 = 350;

/// Renders a text with keyboard-accessible tooltips on its marked terms.
pub fn with_tooltips(text: &str) -> Html {
    let render_segment = |segment: Segment| match segment {
        Segment::Plain(text) => html! { { text.to_owned() } },
        Segment::Term(form, term_index) => term(form.to_owned(), term_index),
    };
    glossary::segments(text).into_iter().map(render_segment).collect()
}

/// Renders `text` with the tooltip of the glossary's term `term_index`.
pub fn term(text: String, term_index: usize) -> Html {
    html! {
        <span class="word" tabindex="0" role="button" data-keys="" data-stop="words" data-word={term_index.to_string()} aria-describedby={definition_id(term_index)}>{ text }</span>
    }
}

/// The id of the element from which assistive technology reads a term's definition.
fn definition_id(term_index: usize) -> String {
    format!("word-{term_index}")
}

/// The glossary index and the definition's id for the number drawn in a node: its term, view or ballot.
pub fn era_tooltip_ids(era: &str) -> (String, String) {
    let term_index = glossary::index(era).unwrap_or_default();
    (term_index.to_string(), definition_id(term_index))
}

/// The glossary tooltip component.
#[derive(Default)]
pub struct Glossary {
    open_tooltip: Option<TermEvent>,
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
        let is_ignored = match self.open_tooltip {
            // A tooltip opened by focus or tap stays open when the pointer moves elsewhere.
            Some(open_tooltip) => {
                !open_tooltip.is_hover && (hover.term_index.is_none() || hover.term_index == open_tooltip.term_index)
            }
            None => hover.term_index.is_none(),
        };
        if is_ignored {
            return;
        }
        self.pending_hover = Some(hover);
        let link = context.link().clone();
        let interaction_number = self.interaction_number;
        js::set_timeout(HOVER_DELAY_MS, move || link.send_message(Message::HoverElapsed(interaction_number)));
    }

    /// Opens the tooltip of the event's term, or closes it if there is no term. Returns whether that is a change.
    fn show_tooltip(&mut self, event: TermEvent) -> bool {
        let open_tooltip = if event.term_index.is_some() { Some(event) } else { None };
        let has_changed = open_tooltip != self.open_tooltip;
        self.open_tooltip = open_tooltip;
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
                    Some(hover) => self.show_tooltip(hover),
                    None => false,
                }
            }
            Message::HoverElapsed(_) => false,
            Message::Interaction(event) => {
                self.interaction_number = self.interaction_number.wrapping_add(1);
                let Some(event) = event else { return false };
                if !event.is_hover {
                    return self.show_tooltip(event);
                }
                self.on_hover(context, event);
                false
            }
        }
    }

    fn view(&self, _context: &Context<Self>) -> Html {
        let definition = self.open_tooltip.and_then(|open_tooltip| WORDS.get(open_tooltip.term_index?));
        html! {
            <>
                <dl hidden=true>{ for WORDS.iter().enumerate().map(|(term_index, (_, text))| html! { <dd id={definition_id(term_index)}>{ *text }</dd> }) }</dl>
                if let (Some(open_tooltip), Some((name, text))) = (self.open_tooltip, definition) {
                    <div class={classes!("tip", open_tooltip.is_above.then_some("above"))} role="tooltip" data-testid="tip" style={format!("--x:{:.0}px;--y:{:.0}px", open_tooltip.x, open_tooltip.y)}>
                        <b>{ *name }</b>{ " " }{ *text }
                    </div>
                }
            </>
        }
    }
}
