//! What one tab remembers until it closes, and how it goes to another address.

use web_sys::Storage;

fn storage() -> Option<Storage> {
    super::window()?.session_storage().ok()?
}

/// The value that this tab has stored under a name.
#[must_use]
pub fn remembered(name: &str) -> Option<String> {
    storage()?.get_item(name).ok()?
}

/// Stores a value for this tab, and tells whether the browser allowed that.
#[must_use]
pub fn remember(name: &str, value: &str) -> bool {
    storage().is_some_and(|storage| storage.set_item(name, value).is_ok())
}

/// Removes a stored value.
pub fn forget(name: &str) {
    // A browser that refuses storage has stored nothing.
    let _ = storage().map(|storage| storage.remove_item(name));
}

/// Opens an address, or loads it again if it is the present one.
pub fn go(address: &str) {
    if address == super::address() {
        super::reload();
    } else {
        // The browser refuses only an address that it cannot parse, and then the page stays.
        let _ = super::window().map(|window| window.location().set_href(address));
    }
}
