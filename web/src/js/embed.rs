//! The interface to `wasm/package/element/app/frame.js`, which runs the page inside a `<quorum-scope>` element.

use core::cell::RefCell;

use quorumscope_figure::rich_text;
use wasm_bindgen::prelude::*;
use web_sys::Url;

thread_local! {
    /// The URL of the embedding page. `None` unless this page is embedded.
    static LINK_BASE: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Makes [`resolve_link`] resolve relative URLs against `base`, the URL of the embedding page.
pub fn set_link_base(base: String) {
    LINK_BASE.set(Some(base));
}

/// Returns the `href` for a URL in an author's text. Returns `None` for a relative URL if the embedding page has no
/// HTTP or HTTPS URL.
#[must_use]
pub fn resolve_link(href: &str) -> Option<String> {
    match LINK_BASE.with_borrow(Clone::clone) {
        Some(base) if rich_text::is_relative(href) => {
            let url = Url::new_with_base(href, &base).ok()?;
            // The base is untrusted, and gives the link its scheme.
            if matches!(url.protocol().as_str(), "http:" | "https:") { Some(url.href()) } else { None }
        }
        Some(_) | None => Some(href.into()),
    }
}

#[wasm_bindgen]
extern "C" {
    /// The element that embeds the page. Its input is untrusted.
    #[derive(Clone, Debug, PartialEq)]
    pub type Host;

    /// Returns the option with this name, or an empty string.
    #[wasm_bindgen(method)]
    pub fn option(this: &Host, name: &str) -> String;

    /// Whether the element is out of view.
    #[wasm_bindgen(method, getter, js_name = isHidden)]
    pub fn is_hidden(this: &Host) -> bool;

    /// Reports that the first run has opened. `cluster` is JSON.
    #[wasm_bindgen(method)]
    pub fn ready(this: &Host, name: &str, cluster: &str);

    /// Reports that the content cannot open.
    #[wasm_bindgen(method)]
    pub fn fail(this: &Host, message: &str);

    /// Reports the state of playback.
    #[wasm_bindgen(method)]
    pub fn playback(this: &Host, is_playing: bool, time_ms: f64);

    /// Responds to a command with the cluster's state as JSON.
    #[wasm_bindgen(method)]
    pub fn respond(this: &Host, cluster: &str);

    /// Reports the result of a prediction. `page` and `choice` count from 1.
    #[wasm_bindgen(method)]
    pub fn answered(this: &Host, name: &str, page: usize, pages: usize, choice: usize, is_correct: bool);

    /// Reports the reader's own solution. `link` is the URL fragment that replays it.
    #[wasm_bindgen(method)]
    pub fn solved(this: &Host, name: &str, moves: usize, link: &str);
}
