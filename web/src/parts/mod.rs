//! The page's components.
//!
//! They are pure functions of their props, and every change goes to the reducer as an action. `stage` renders the ring,
//! `table` the logs, `inspector` the details and explanations, and `timeline` the cursor. `bar`, `picker` and `lesson`
//! present the scenario, and `help` renders the symbol legend.

pub mod activity;
pub mod bar;
pub mod board;
pub mod canvas;
pub mod captions;
pub mod challenge;
pub mod connect;
pub mod custom_run;
pub mod debugger;
pub mod editor;
pub mod event_list;
pub mod extensions;
pub mod forms;
pub mod glossary;
pub mod guide;
pub mod help;
pub mod icons;
pub mod inspector;
pub mod lanes;
pub mod learn;
pub mod lesson;
pub mod live_status;
pub mod log_editor;
pub mod members;
pub mod menu;
pub mod metrics;
pub mod narration;
pub mod pair;
pub mod part;
pub mod picker;
pub mod rich_text;
pub mod rules;
pub mod stage;
pub mod step_lane;
pub mod stepper;
pub mod steps;
pub mod table;
pub mod timeline;

use yew::{Callback, MouseEvent};

use crate::model::Action;

/// A click handler that sends one action.
pub fn click_handler(on_action: &Callback<Action>, action: Action) -> Callback<MouseEvent> {
    on_action.reform(move |_| action.clone())
}
