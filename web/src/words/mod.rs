//! The page's user-facing text.
//!
//! This directory holds all text that is not specific to a protocol, so that it can be translated in one place. Each
//! area of the page has a file. The names of messages, roles and events come from the lab crate
//! (`presentation::view_model`, `presentation::explanation`). A lesson's text is in its own file (`lessons`).

mod actions;
pub mod attacks;
mod bar_and_help;
pub mod captions;
pub mod challenge;
pub mod debugger;
pub mod editor;
pub mod failures;
pub mod guide;
pub mod home;
mod inspectors;
pub mod lanes;
pub mod learn;
mod lessons;
pub mod live;
pub mod log_editor;
pub mod pair;
pub mod rules;
mod stages;
pub mod stepper;
mod timeline;

pub use actions::act;
pub use bar_and_help::{bar, help, notice, share};
pub use inspectors::{checks, insight, inspect, inspector};
pub use lessons::{custom_run, lesson};
pub use stages::{hints, narration, stage};
pub use timeline::{marks, time};

/// The text that replaces a run while it is being computed.
#[must_use]
pub fn computing_status(computing: &crate::model::Computing) -> String {
    let crate::model::Computing { name, known_until, until } = computing;
    let progress = if until.0 > 0.0 {
        format!(" up to {}; {} done", marks::format_micros(until.0), marks::format_micros(known_until.min(*until).0))
    } else {
        String::new()
    };
    format!("Computing “{name}”{progress}.")
}

/// Joins the names of nodes or clients.
fn join_names<T: ToString>(items: impl IntoIterator<Item = T>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// The names of the regions, for screen readers.
pub mod regions {
    /// The tool bar.
    pub const BAR: &str = "Scenario and view";
    /// The stage.
    pub const STAGE: &str = "Cluster";
    /// The drawing on the stage.
    pub const RING: &str = "Ring of nodes with the messages between them";
    /// The space-time diagram.
    pub const LANES: &str = "Timelines of clients and nodes with the messages between them; the up and down arrow keys move between messages";
    /// The log table.
    pub const LOG: &str = "Logs of all nodes";
    /// The scroll bar of the log table.
    pub const LOG_SCROLL: &str = "Scroll to log index";
    /// The board.
    pub const BOARD: &str = "Votes that the replicas have received";
    /// The blank screen.
    pub const BLANK: &str = "Show the picture again";
    /// The bar at the bottom.
    pub const TIMELINE: &str = "Timeline";
}
