//! Access to form fields, whose contents in the DOM are the source of truth.
//!
//! On a busy machine Yew yields to the browser before it renders, so several events can reach the handlers of one
//! render. Forms therefore follow three rules:
//!
//! - A handler reads its fields when it runs. It never captures their contents from the render.
//! - A text field sets `~defaultValue`, which the browser ignores once the user has typed. Yew writes `value` on every
//!   render, which is only safe if each `input` event updates the model.
//! - A button that depends on a field uses `aria-disabled`. An outdated `disabled` would block Enter and clicks.
//!
//! A field's `name` is its `data-testid`, which must be unique in the page.

use wasm_bindgen::prelude::*;
use web_sys::Event;

use super::query_selector;

#[wasm_bindgen]
extern "C" {
    /// An `<input>` or a `<select>`.
    type Field;
    #[wasm_bindgen(method, getter)]
    fn value(this: &Field) -> String;
    #[wasm_bindgen(method, setter)]
    fn set_value(this: &Field, value: &str);
    #[wasm_bindgen(method, setter = defaultValue)]
    fn set_default_value(this: &Field, value: &str);
    #[wasm_bindgen(method, getter)]
    fn checked(this: &Field) -> bool;
    #[wasm_bindgen(method, getter)]
    fn form(this: &Field) -> Option<Form>;
    #[wasm_bindgen(method)]
    fn select(this: &Field);

    type Form;
    #[wasm_bindgen(method)]
    fn reset(this: &Form);
}

fn find_field(name: &str) -> Option<Field> {
    query_selector(&format!("[data-testid={name}]")).map(JsCast::unchecked_into)
}

fn target_field(event: &Event) -> Option<Field> {
    event.target().map(JsCast::unchecked_into)
}

/// The current value of a field; empty if the field does not exist.
#[must_use]
pub fn value(name: &str) -> String {
    find_field(name).map(|field| field.value()).unwrap_or_default()
}

/// Sets the value of a field without waiting for a render. An equal value leaves the caret and text composition alone.
pub fn set_value(name: &str, value: &str) {
    if let Some(field) = find_field(name)
        && field.value() != value
    {
        field.set_value(value);
    }
}

/// The current value of the field that fired `event`.
#[must_use]
pub fn target_value(event: &Event) -> String {
    target_field(event).map(|field| field.value()).unwrap_or_default()
}

/// Selects the text of the `<input>` that fired `event`, so that typing replaces it.
pub fn select_target(event: &Event) {
    if let Some(field) = target_field(event) {
        field.select();
    }
}

/// Whether the checkbox that fired `event` is checked.
#[must_use]
pub fn is_target_checked(event: &Event) -> bool {
    target_field(event).is_some_and(|field| field.checked())
}

/// Resets the form of the field that fired `event`, so that the field follows its `~defaultValue` again. An
/// `accepted_text` is the default until a render changes it.
pub fn end_edit(event: &Event, accepted_text: Option<&str>) {
    let Some(field) = target_field(event) else { return };
    if let Some(text) = accepted_text {
        field.set_default_value(text);
    }
    if let Some(form) = field.form() {
        form.reset();
    }
}
