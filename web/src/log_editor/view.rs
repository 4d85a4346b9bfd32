//! The log table as a form, with a text field for each entry's term.

use quorumscope_core::types::Term;
use yew::prelude::*;

use super::model::{Judgement, LogDraft, LogEdit, LogField, LogRow};
use super::text;
use crate::editor::model::EditAction;
use crate::model::Action;
use crate::parts::click_handler;
use crate::parts::icons::{Icon, glyph};
use crate::scene::ring::hue;
use crate::{js, menu};

fn log_edit_action(edit: LogEdit) -> Action {
    Action::Edit(EditAction::Logs(edit))
}

/// Renders the button that opens the editor.
pub fn open_button(on_action: &Callback<Action>) -> Html {
    html! { <button class="edit-logs" onclick={click_handler(on_action, log_edit_action(LogEdit::Open))}>{ glyph(Icon::Pencil) }{ text::OPEN }</button> }
}

/// Renders the editor.
pub fn editor(draft: &LogDraft, can_undo: bool, on_action: &Callback<Action>) -> Html {
    let columns = draft.rows.iter().map(|row| row.entries.len()).max().unwrap_or_default() + 1;
    let default_term = draft.default_term().to_string();
    let is_valid = draft.error.is_none();
    // An invalid draft is not in the undo history. Reading the logs again returns to the last valid state.
    let undo_action = if is_valid { Action::Undo } else { log_edit_action(LogEdit::Open) };
    let status = match (draft.error.as_deref(), &draft.judgement) {
        (Some(reason), _) => text::impossible_state(reason),
        (None, Some(Err(limit))) => text::undecided_state(limit),
        (None, Some(Ok(judgement))) if judgement.is_run_too_long => text::RUN_TOO_LONG.into(),
        (None, Some(Ok(_)) | None) => text::HELP.into(),
    };
    let answers = match &draft.judgement {
        Some(Ok(judgement)) => answer_list(judgement, on_action),
        Some(Err(_)) | None => html! { <p>{ text::NO_ANSWERS }</p> },
    };
    html! {
        <section class="log-editor" tabindex="-1" aria-label={text::OPEN}>
            <div class="rows">
                <div aria-hidden="true">
                    <b></b><span>{ text::TERM }</span><span>{ text::VOTE }</span>
                    { for (1..=columns).map(|index| html! { <span>{ index }</span> }) }
                </div>
                { for draft.rows.iter().enumerate().map(|(row_index, row)| node_row(row_index, row, &default_term, on_action)) }
            </div>
            <p role="status" class={classes!((!is_valid).then_some("invalid"))}>{ status }</p>
            <button disabled={is_valid && !can_undo} onclick={click_handler(on_action, undo_action)}>{ menu::text::UNDO }</button>
            <button class="primary" onclick={click_handler(on_action, log_edit_action(LogEdit::Close))}>{ if is_valid { text::DONE } else { text::DISCARD } }</button>
            // The element stays during an invalid edit, so that it remains open.
            <details><summary>{ text::ANSWERS }</summary>{ answers }</details>
        </section>
    }
}

/// Renders the answers about the logs, with a button for each one that has a run.
fn answer_list(Judgement { logs, history, answers, .. }: &Judgement, on_action: &Callback<Action>) -> Html {
    let mut items = Vec::new();
    for (position, answer) in answers.iter().enumerate() {
        let show_run = click_handler(on_action, log_edit_action(LogEdit::ShowRun(position)));
        items.push(html! {
            <li>
                { answer.text(logs, history) }
                if answer.has_run() { <button onclick={show_run}>{ text::SHOW_RUN }</button> }
            </li>
        });
    }
    html! { <ul>{ for items }<li>{ text::ANSWERS_SCOPE }</li></ul> }
}

fn node_row(row_index: usize, row: &LogRow, default_term: &str, on_action: &Callback<Action>) -> Html {
    let node = row.node;
    let text_field = |field: LogField, text: &str| {
        let (column, name, placeholder, term_hue) = match field {
            LogField::Term => (0, text::TERM.into(), default_term, None),
            LogField::Vote => (1, text::VOTE.into(), "–", None),
            LogField::Entry(offset) => {
                (offset + 2, text::entry_label(offset + 1), "", text.parse().ok().map(Term).map(hue))
            }
        };
        html! {
            <input id={field_id(row_index, column)} aria-label={text::control_label(node, &name)} inputmode="numeric" autocomplete="off" maxlength="120"
                value={text.to_owned()} placeholder={placeholder.to_owned()} data-hue={term_hue.map(|hue| hue.to_string())} style={format!("--letters:{}", text.len())}
                oninput={on_action.reform(move |event: InputEvent| log_edit_action(LogEdit::Type(node, field, js::field::target_value(&event))))}
                onfocusin={|event: FocusEvent| js::field::select_target(&event)} onfocusout={on_action.reform(move |_| log_edit_action(LogEdit::Leave(node)))}
                onkeydown={move |event: KeyboardEvent| move_focus_vertically(&event, row_index, column)} />
        }
    };
    let button = |symbol: &'static str, name: &str, edit: LogEdit| {
        let name = text::control_label(node, name);
        html! { <button class="square" title={name.clone()} aria-label={name} onclick={click_handler(on_action, log_edit_action(edit))}>{ symbol }</button> }
    };
    // The keys keep the focus in the last field when typing in it adds another.
    let entry_field =
        |(offset, text): (usize, &str)| html! { <key={offset}>{ text_field(LogField::Entry(offset), text) }</> };
    html! {
        <div>
            <b>{ node.to_string() }</b>{ text_field(LogField::Term, &row.term) }{ text_field(LogField::Vote, &row.vote) }
            <>{ for row.entries.iter().map(String::as_str).chain([""]).enumerate().map(entry_field) }</>
            <div>{ button("−", text::REMOVE, LogEdit::Remove(node)) }{ button("+", text::APPEND, LogEdit::Append(node)) }</div>
        </div>
    }
}

fn field_id(row: usize, column: usize) -> String {
    format!("log-field-{row}-{column}")
}

/// Moves the focus up or down, to the same column or else to the end of a shorter log.
fn move_focus_vertically(event: &KeyboardEvent, row: usize, column: usize) {
    let row = match event.key().as_str() {
        "ArrowUp" => row.saturating_sub(1),
        "ArrowDown" | "Enter" => row + 1,
        _ => return,
    };
    event.prevent_default();
    let mut selectors = (0..=column).rev().map(|column| format!("#{}", field_id(row, column)));
    if let Some(selector) = selectors.find(|selector| js::element_exists(selector)) {
        js::focus(&selector);
    }
}
