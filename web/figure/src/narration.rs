//! Connects the narrator (`presentation::narration`) to a scenario and to the speed of its playback.

use quorumscope_lab::scenario::Scenario;
use quorumscope_view::captions::{Caption, Conditions};

use crate::glossary;
use crate::scene::sides::is_weakened;

/// How long a figure keeps a step of an episode, or a notice, in its caption, in milliseconds of playback.
pub(crate) const READING_MS: f64 = 2_800.0;

/// The facts about a run of `scenario` that the narrator cannot read from its records.
#[must_use]
pub fn conditions(scenario: &Scenario) -> Conditions {
    Conditions { has_rules_off: !scenario.rules_off.is_empty(), is_weakened: is_weakened(scenario) }
}

/// The plain text of `caption` in a figure, which has space for the headline and either the detail or the principle.
/// It is empty if nothing has happened yet, so that the element can suggest an action instead.
pub(crate) fn figure_text(caption: Caption) -> String {
    if caption.is_idle && caption.topic.is_none() {
        return String::new();
    }
    let reason = if caption.detail.is_empty() { glossary::plain(&caption.principle) } else { caption.detail };
    if reason.is_empty() { caption.headline } else { caption.headline + " " + &reason }
}
