//! Connects the narrator (`captions`) to a scenario and to the speed of its playback.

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

/// Shortens `caption` for a figure, which has space for the headline and either the detail or the principle.
pub(crate) fn for_figure(mut caption: Caption) -> Caption {
    if !caption.detail.is_empty() {
        caption.principle.clear();
    }
    caption
}

/// The plain text of `caption`. It is empty if nothing has happened yet, so that the element can suggest an action.
pub(crate) fn figure_text(caption: Caption) -> String {
    if caption.is_idle && caption.topic.is_none() {
        return String::new();
    }
    let reason = caption.detail + &glossary::plain(&caption.principle);
    if reason.is_empty() { caption.headline } else { caption.headline + " " + &reason }
}
