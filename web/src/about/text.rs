//! Text for the About panel.

use quorumscope_lab::scenario::ProtocolName;
use quorumscope_view::ProtocolExt as _;

/// Heading above the scenario's title.
pub const SCENARIO: &str = "Scenario";
/// Heading above the scenario's title, with the protocol's name.
#[must_use]
pub fn scenario_heading(protocol: ProtocolName) -> String {
    format!("{SCENARIO} · {}", protocol.presentation().title)
}

/// Heading above the name of a live cluster.
pub const LIVE: &str = "Live cluster";
/// Heading of the suggestions.
pub const SUGGESTIONS_HEADING: &str = "Try this";
/// Replaces the time of a step that waits for a condition.
pub const CONDITIONAL_STEP_TIME: &str = "then";
/// The heading of a scenario's steps.
#[must_use]
pub fn steps_heading(count: usize) -> String {
    format!("Steps of this scenario ({count})")
}

/// Opens a file.
pub const OPEN_FILE: &str = "Open or drop a trace, a lesson, or your cluster's logs";
/// Button that reruns a trace file's scenario.
pub const RUN_AGAIN: &str = "Run its scenario again";

/// Note that a run from a trace file is read-only.
#[must_use]
pub fn read_only_note(file: &str) -> String {
    format!("Recorded in {file}. You can inspect any moment, but not change the run.")
}

/// Tooltip of a clickable time.
pub const TIME_LINK_TOOLTIP: &str = "Go to this moment";
/// The heading while a run is being computed.
pub const COMPUTING: &str = "Not computed yet";
/// Description of a live cluster.
pub const LIVE_TEXT: &str = "These are real nodes. The page shows what they report, and they never wait for it.";
/// Default description of a scenario from a link or a file.
pub const CUSTOM_RUN_DESCRIPTION: &str =
    "This run was opened from a link or a file. Step through it, or change it at any point.";
/// Suggestions for a scenario from a link or a file.
pub const CUSTOM_RUN_SUGGESTIONS: [&str; 2] =
    ["Jump from mark to mark with Shift → and Shift ←.", "Select a node or a message to see its explanation."];
