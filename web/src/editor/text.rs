//! Text for the scenario editor and the steps on the timeline.

use quorumscope_lab::scenario::ScenarioError;

use super::model::sliders::{Setting, Slider};

/// Accessible name of the text field.
pub const TEXT_FIELD_LABEL: &str = "Scenario as TOML";
/// Status of a text that the run follows.
pub const APPLIED: &str = "The run follows this text as you type.";
/// Status of a valid text that the run does not follow.
pub const UNAPPLIED: &str = "This text is valid, but differs from the run.";
/// Follows the error of an invalid text.
pub const RUN_KEPT: &str = "The run shows the last valid scenario.";
/// Button that runs the text.
pub const APPLY: &str = "Run it";
/// Button that replaces the text by that of the run.
pub const DISCARD: &str = "Discard my changes";
/// Button that brings back a text that was set aside.
pub const RESTORE: &str = "Restore it";
/// Link to the reference of scenario files.
pub const REFERENCE: &str = "Syntax";
/// Accessible name of the steps on the timeline.
pub const STEPS: &str = "Steps of the scenario";
/// Shown on the timeline of a scenario without steps.
pub const NO_STEPS: &str = "Crash a node or send a request: each action becomes a step that you can drag.";
/// Explains how to move the selected step.
pub const MOVE_HINT: &str = "Drag it, or press ← and →.";
/// Explains why the selected step cannot be dragged.
pub const CONDITIONAL_STEP_HINT: &str = "Its condition decides when it runs.";
/// Button that deletes the selected step.
pub const DELETE: &str = "Delete";
/// Notice after a step was deleted.
pub const DELETED: &str = "The step was deleted.";
/// Starts the notice for a step that cannot be deleted.
pub const NOT_DELETED: &str = "The step was not deleted, because a name that it binds is still in use";
/// Starts the notice for a step that cannot be moved.
pub const NOT_MOVED: &str = "The step was not moved";
/// Starts the notice for a slider's value that the scenario does not allow.
pub const NOT_SET: &str = "The setting was not changed";

/// The notice for an edit that would make the scenario invalid.
#[must_use]
pub fn edit_rejected(failure: &str, error: &ScenarioError) -> String {
    format!("{failure}: {}", with_full_stop(&error.message))
}

/// Ends an error message with a full stop, unless it is a question.
#[must_use]
pub fn with_full_stop(message: &str) -> String {
    format!("{message}{}", if message.ends_with(['.', '?']) { "" } else { "." })
}

/// The button that goes to the line of an error.
#[must_use]
pub fn error_line_label(number: u32) -> String {
    format!("Error in line {number}")
}

/// Says that the unapplied text of another scenario is kept.
#[must_use]
pub fn text_kept_note(name: &str) -> String {
    format!("Your earlier text for “{name}” is kept.")
}

/// Says how many steps have no place on the timeline.
#[must_use]
pub fn hidden_steps_badge(count: usize) -> String {
    format!("+{count}")
}

/// Explains the number of steps that have no place on the timeline.
pub const HIDDEN_STEPS: &str = "More steps: zoom in, or play on to reach them";

/// A slider's label.
#[must_use]
pub fn slider_label(slider: &Slider) -> &'static str {
    match (slider.setting, slider.timeout_key) {
        (Setting::Latency, _) => "Latency",
        (Setting::Loss, _) => "Message loss",
        (Setting::Timeout, "request_timeout") => "Request timeout",
        (Setting::Timeout, "view_timeout") => "View timeout",
        (Setting::Timeout, _) => "Election timeout",
        (Setting::Spread, _) => "Timeout spread",
        (Setting::Heartbeat, _) => "Heartbeat",
    }
}

/// A slider's value with its unit.
#[must_use]
pub fn slider_value(slider: &Slider) -> String {
    // A loss rate is in parts per million, and a duration in microseconds.
    match (slider.setting, slider.upper) {
        (Setting::Loss, _) => format!("{} %", format_decimal(slider.value, 4)),
        (_, Some(upper)) if upper != slider.value => {
            format!("{}–{} ms", format_decimal(slider.value, 3), format_decimal(upper, 3))
        }
        _ => format!("{} ms", format_decimal(slider.value, 3)),
    }
}

/// Formats `value` divided by 10 to the power of `places`, without trailing zeros.
fn format_decimal(value: u64, places: u32) -> String {
    let unit = 10_u64.pow(places);
    let width = places as usize;
    let padded = format!("{}.{:0width$}", value / unit, value % unit);
    padded.trim_end_matches('0').trim_end_matches('.').into()
}
