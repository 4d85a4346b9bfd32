//! The boundary to `static/shell.js`, which has the header, the keys and the dialogs of all pages.

use js_sys::Reflect;
use wasm_bindgen::JsValue;
use web_sys::Element;

use super::{find, listen, window};

/// Calls back with the name and the value of each command, for as long as the page lives.
pub fn watch_commands(callback: impl Fn(String, String) + 'static) {
    listen(&["shell-command"], move |event| {
        let detail = Reflect::get(&event, &"detail".into()).unwrap_or(JsValue::NULL);
        let text = |name: &str| Reflect::get(&detail, &name.into()).ok()?.as_string();
        callback(text("name").unwrap_or_default(), text("value").unwrap_or_default());
    });
}

/// The place for the page's signs in the help sheet, while that is open.
#[must_use]
pub fn help_place() -> Option<Element> {
    find("#help-more")
}

/// Goes to another page.
pub fn go_to(address: &str) {
    if let Some(window) = window() {
        // If the browser refuses, the page stays as it is.
        let _ = window.location().assign(address);
    }
}
