//! The captions of a pinned counterexample.
//!
//! A large stage lists all captions. A small one shows their numbers and the current caption; the style sheet decides.

use yew::prelude::*;

use super::emits;
use crate::model::Action;
use crate::model::breaking::SearchAction;
use crate::source::captions::{Caption, CaptionKind};
use crate::words::{captions as words, marks};

/// Renders `captions`, of which the cursor has reached the first `reached`. A click on a caption moves the cursor to
/// it.
pub fn captions(captions: &[Caption], reached: usize, on: &Callback<Action>) -> Html {
    // Several captions may share the current time.
    let current_time = captions.iter().take(reached).next_back().map(|caption| caption.at);
    let item = |(index, caption): (usize, &Caption)| {
        let is_current = Some(caption.at) == current_time;
        let is_past = index < reached;
        let onclick = emits(on, Action::Search(SearchAction::Caption(index)));
        html! {
            <li><button class={classes!(is_past.then_some("past"))} aria-current={is_current.then_some("step")}
                data-kind={kind(caption)} title={marks::clock(caption.at.0 as f64)} data-testid="caption" {onclick}>
                <i>{ index + 1 }</i><span>{ text(caption) }</span>
            </button></li>
        }
    };
    let current = captions.iter().filter(|caption| Some(caption.at) == current_time);
    html! {
        <div class="captions">
            <ol aria-label={words::LIST}>{ for captions.iter().enumerate().map(item) }</ol>
            <div class="current" aria-live="polite" data-testid="current-caption">
                if current_time.is_none() { <p>{ words::NOT_YET }</p> }
                { for current.map(|caption| html! { <p data-kind={kind(caption)}>{ text(caption) }</p> }) }
            </div>
        </div>
    }
}

fn text(caption: &Caption) -> Html {
    let label = words::label(caption.kind);
    html! { <>if !label.is_empty() { <b>{ label }</b>{ " " } }{ &caption.text }</> }
}

/// The name of a caption's kind in the style sheet.
fn kind(caption: &Caption) -> &'static str {
    match caption.kind {
        CaptionKind::Context => "context",
        CaptionKind::Rule => "rule",
        CaptionKind::Violation => "violation",
        CaptionKind::Client => "client",
    }
}
