//! The components that several features share.
//!
//! All components are pure functions of their props, and every change goes to the reducer as an action.

pub mod canvas;
pub mod icons;
pub mod part;
pub mod rich_text;

use yew::{Callback, MouseEvent};

use crate::model::Action;

/// A click handler that sends one action.
pub fn click_handler(on_action: &Callback<Action>, action: Action) -> Callback<MouseEvent> {
    on_action.reform(move |_| action.clone())
}
