//! The interface to `static/shell/shell.js`, which provides the header, keyboard shortcuts and dialogs of all pages.

use js_sys::Reflect;
use wasm_bindgen::JsValue;
use web_sys::Element;

use super::{find, listen, window};

/// Calls back with the name and value of each shell command, for the lifetime of the page.
pub fn watch_commands(callback: impl Fn(String, String) + 'static) {
    listen(&["shell-command"], move |event| {
        let detail = Reflect::get(&event, &"detail".into()).unwrap_or(JsValue::NULL);
        let text = |name: &str| Reflect::get(&detail, &name.into()).ok()?.as_string();
        callback(text("name").unwrap_or_default(), text("value").unwrap_or_default());
    });
}

/// Returns the container for the page's symbol legend while the help dialog is open.
#[must_use]
pub fn legend_container() -> Option<Element> {
    find("#help-more")
}

/// Navigates to a URL.
pub fn go_to(address: &str) {
    if let Some(window) = window() {
        // If the browser blocks the navigation, the page stays unchanged.
        let _ = window.location().assign(address);
    }
}
