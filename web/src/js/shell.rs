//! The interface to `static/shell/shell.js`, which provides the header, keyboard shortcuts and dialogs of all pages.

use js_sys::Reflect;
use wasm_bindgen::JsValue;
use web_sys::Element;

use super::{listen, query_selector, window};

/// Calls back with the name and value of each shell command, for the lifetime of the page.
pub fn watch_commands(callback: impl Fn(String, String) + 'static) {
    listen(&["shell-command"], move |event| {
        let detail = Reflect::get(&event, &"detail".into()).unwrap_or(JsValue::NULL);
        let read_string = |name: &str| Reflect::get(&detail, &name.into()).ok()?.as_string();
        callback(read_string("name").unwrap_or_default(), read_string("value").unwrap_or_default());
    });
}

/// Returns the container for the page's symbol legend while the help dialog is open.
#[must_use]
pub fn legend_container() -> Option<Element> {
    query_selector("#help-more")
}

/// Navigates to a URL.
pub fn navigate(url: &str) {
    if let Some(window) = window() {
        // If the browser blocks the navigation, the page stays unchanged.
        let _ = window.location().assign(url);
    }
}
