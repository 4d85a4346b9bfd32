//! The scenario editor in the left panel: sliders, the text, and the text's status.
//!
//! `static/laboratory/editor.js` implements the text field, and reports what the user types as shell commands.

use std::rc::Rc;

use yew::prelude::*;

use super::model::sliders::{Slider, sliders};
use super::model::{EditAction, TextStatus};
use super::text;
use crate::document::Document;
use crate::js;
use crate::model::Action;
use crate::parts::click_handler;
use crate::parts::part::memoized;

/// The props of the editor.
#[derive(PartialEq)]
pub struct Props {
    /// The scenario of the run.
    pub scenario: Document,
    /// The text in the editor.
    pub text: Rc<str>,
    /// The relation between the text and the run.
    pub status: TextStatus,
    /// The name of another scenario whose unapplied text is kept.
    pub set_aside: Option<String>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the editor.
pub fn editor(props: &Props) -> Html {
    let button = |text: &'static str, test_id: &'static str, action: EditAction| {
        html! { <button data-testid={test_id} onclick={click_handler(&props.on_action, Action::Edit(action))}>{ text }</button> }
    };
    let error = if let TextStatus::Invalid(error) = &props.status { Some(error) } else { None };
    let error_line = error.and_then(|error| error.line);
    let message = error.map(|error| text::with_full_stop(&error.message));
    let status_text = match props.status {
        TextStatus::Applied => text::APPLIED,
        TextStatus::Unapplied => text::UNAPPLIED,
        TextStatus::Invalid(_) => text::RUN_KEPT,
    };
    html! {
        <>
            { memoized((props.scenario.clone(), props.on_action.clone()), slider_list) }
            <scenario-editor label={text::TEXT_FIELD_LABEL} text={AttrValue::from(Rc::clone(&props.text))} line={error_line.map(|error_line| error_line.to_string())} error={message.clone()} />
            <div class={classes!("text-status", error.is_some().then_some("invalid"))}>
                <p role="status" data-testid="text-status">
                    if let Some(error_line) = error_line { <button class="moment" data-command="show-error" data-testid="show-error">{ text::error_line_label(error_line) }</button>{ ". " } }
                    if let Some(message) = message { <span class={classes!(error_line.is_some().then_some("at-line"))}>{ message }{ " " }</span> }
                    { status_text }
                </p>
                if props.status == TextStatus::Unapplied { { button(text::APPLY, "apply-text", EditAction::Apply) } }
                if props.status != TextStatus::Applied { { button(text::DISCARD, "discard-text", EditAction::Discard) } }
                <a href="docs/reference/scenarios.html" target="_blank">{ text::REFERENCE }</a>
            </div>
            if let Some(name) = &props.set_aside {
                <div class="text-status"><p>{ text::text_kept_note(name) }</p>{ button(text::RESTORE, "restore-text", EditAction::Restore) }</div>
            }
        </>
    }
}

fn slider_list((scenario, on_action): &(Document, Callback<Action>)) -> Html {
    let sliders = scenario.parsed().map(sliders).unwrap_or_default();
    html! { <div class="sliders">{ for sliders.into_iter().map(|slider| slider_field(slider, on_action)) }</div> }
}

fn slider_field(slider: Slider, on_action: &Callback<Action>) -> Html {
    let label = text::slider_label(&slider);
    let value = text::slider_value(&slider);
    let position = slider.position();
    let last_position = slider.stops.len() - 1;
    let on_input = on_action.reform(move |event: InputEvent| {
        let index = js::field::target_value(&event).parse::<usize>().ok();
        let stop = index.and_then(|index| slider.stops.get(index));
        Action::Edit(EditAction::Slide(slider.setting, stop.copied().unwrap_or(slider.value)))
    });
    html! {
        <label key={label}>
            <span>{ label }</span>
            <input type="range" min="0" max={last_position.to_string()} value={position.to_string()} aria-label={label} aria-valuetext={value.clone()} data-arrows=""
                oninput={on_input} onchange={on_action.reform(|_: Event| Action::Edit(EditAction::Release))} />
            <b>{ value }</b>
        </label>
    }
}
