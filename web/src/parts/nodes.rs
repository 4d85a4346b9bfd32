//! Helpers for the lanes.

use yew::prelude::*;

pub use super::canvas::px;
pub use crate::scene::glyph::cross;
pub use crate::scene::ring::status_name;

/// Handlers that make a shape act like a button: on a click, on Enter and on Space.
pub fn pressed(act: Callback<()>) -> (Callback<MouseEvent>, Callback<KeyboardEvent>) {
    let click = act.reform(|_| ());
    let key = Callback::from(move |event: KeyboardEvent| {
        if event.key() == "Enter" || event.key() == " " {
            event.prevent_default();
            act.emit(());
        }
    });
    (click, key)
}
