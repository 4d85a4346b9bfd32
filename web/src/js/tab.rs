//! Session storage and navigation for the current browser tab.

use web_sys::Storage;

fn storage() -> Option<Storage> {
    super::window()?.session_storage().ok()?
}

/// Reads a value from `sessionStorage`.
#[must_use]
pub fn load_session(name: &str) -> Option<String> {
    storage()?.get_item(name).ok()?
}

/// Writes a value to `sessionStorage`. Returns whether the write succeeded.
#[must_use]
pub fn store_session(name: &str, value: &str) -> bool {
    storage().is_some_and(|storage| storage.set_item(name, value).is_ok())
}

/// Removes a stored value.
pub fn remove_session(name: &str) {
    // If storage is unavailable, there is nothing to remove.
    if let Some(storage) = storage() {
        let _ = storage.remove_item(name);
    }
}

/// Navigates to a URL, or reloads the page if that is the current URL.
pub fn navigate_or_reload(url: &str) {
    if url == super::current_url() {
        super::reload();
    } else if let Some(window) = super::window() {
        // This fails only for an unparsable URL, and then the page stays unchanged.
        let _ = window.location().set_href(url);
    }
}
