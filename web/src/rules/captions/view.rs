//! The captions of a pinned counterexample.
//!
//! A large stage lists all captions. A small one shows their numbers and the current caption; the style sheet decides.

use yew::prelude::*;

use super::{Caption, CaptionKind, text};
use crate::model::Action;
use crate::parts::click_handler;
use crate::rules::model::SearchAction;
use crate::text::format_micros;

/// Renders `captions`, of which the cursor has reached the first `reached_count`. A click on a caption moves the cursor
/// to it.
pub fn caption_list(captions: &[Caption], reached_count: usize, on_action: &Callback<Action>) -> Html {
    // Several captions may share the current time.
    let current_time = captions.iter().take(reached_count).next_back().map(|caption| caption.at);
    let item = |(index, caption): (usize, &Caption)| {
        let is_current = Some(caption.at) == current_time;
        let is_past = index < reached_count;
        let onclick = click_handler(on_action, Action::Search(SearchAction::Caption(index)));
        html! {
            <li><button class={classes!(is_past.then_some("past"))} aria-current={is_current.then_some("step")}
                data-kind={kind_name(caption)} title={format_micros(caption.at.0 as f64)} data-testid="caption" {onclick}>
                <i>{ index + 1 }</i><span>{ caption_text(caption) }</span>
            </button></li>
        }
    };
    let current_captions = captions.iter().filter(|caption| Some(caption.at) == current_time);
    html! {
        <div class="captions">
            <ol aria-label={text::LIST_LABEL}>{ for captions.iter().enumerate().map(item) }</ol>
            <div class="current" aria-live="polite" data-testid="current-caption">
                if current_time.is_none() { <p>{ text::BEFORE_FIRST_CAPTION }</p> }
                { for current_captions.map(|caption| html! { <p data-kind={kind_name(caption)}>{ caption_text(caption) }</p> }) }
            </div>
        </div>
    }
}

fn caption_text(caption: &Caption) -> Html {
    let label = text::kind_label(caption.kind);
    html! { <>if !label.is_empty() { <b>{ label }</b>{ " " } }{ &caption.text }</> }
}

/// The name of a caption's kind in the style sheet.
fn kind_name(caption: &Caption) -> &'static str {
    match caption.kind {
        CaptionKind::Context => "context",
        CaptionKind::Rule => "rule",
        CaptionKind::Violation => "violation",
        CaptionKind::Client => "client",
    }
}
