//! Connects the protocol debugger's panel to the model.

use quorumscope_core::types::Time;
use yew::prelude::*;

use super::App;
use crate::js;
use crate::model::Action;
use crate::model::cursor::to_record_time;
use crate::model::insight::UnsentReason;
use crate::model::selection::{Selection, Sheet};
use crate::model::stepper::StepAction;
use crate::parts::part::memoized;
use crate::parts::{inspector, stepper};
use crate::words::{act, bar, inspect, stepper as words};

impl App {
    /// The heading of the selected step.
    pub(super) fn step_title(&self) -> Option<String> {
        self.model
            .player()
            .stepper
            .step
            .as_ref()
            .map(|step| words::step_title(step.node, &step.input.name, &step.names))
    }

    /// Renders the debugger.
    pub(super) fn stepper_panel(&self) -> Html {
        let model = &self.model;
        let state = &model.player().stepper;
        // The protocol is unknown until the run has opened.
        if model.run().cursor.view.nodes.is_empty() {
            return Html::default();
        }
        let is_rule_on =
            if model.is_laboratory() { model.laboratory.step_switch().map(|(_, is_on)| is_on) } else { None };
        let has_consequence = is_rule_on == Some(false) && model.run().has_reached_seek_target();
        let consequence = if has_consequence { Some(self.consequence_of_disabled_rule()) } else { None };
        let (status, status_button) = self.step_status();
        let context = match (&state.step, model.player().selection) {
            (Some(_), _) => memoized(self.inspector_props(), inspector::causal_chain),
            (None, Some(Selection::Message(..) | Selection::Record(_))) => self.inspector(),
            (None, _) => inspector::latest_steps(&self.inspector_props()),
        };
        let props = stepper::Props {
            protocol: model.run().cursor.view.protocol_name(),
            step: state.step.clone(),
            tab: state.tab,
            row: state.row,
            reason: model.player().selected_rule_reason(),
            moment: model.player().step_moment(),
            is_same_node: state.is_same_node,
            is_rule_on,
            consequence,
            status: status.into(),
            status_button,
            absent_rule: state.absent_rule,
            context,
            on_action: self.on_action.clone(),
        };
        memoized(props, stepper::stepper)
    }

    /// Describes the run's first violation. Also returns its time, unless the picture already shows a violation.
    fn consequence_of_disabled_rule(&self) -> (String, Option<Time>) {
        let run = self.model.run();
        let violation = run.first_violation();
        let violation = violation.as_ref().map(|(at, property)| (*at, property.as_str()));
        let is_drawn = !run.cursor.view.violations.is_empty();
        let destination = if is_drawn { None } else { violation.map(|(at, _)| at) };
        (words::consequence(violation, to_record_time(run.cursor.known_until)), destination)
    }

    /// Returns the sentence above the rules, and the button that follows it.
    fn step_status(&self) -> (&str, Option<(&'static str, StepAction)>) {
        let model = &self.model;
        let state = &model.player().stepper;
        if model.player().awaits_breakpoint() {
            return (words::SEARCHING, Some((act::CANCEL, StepAction::Cancel)));
        }
        if !state.status.is_empty() {
            let status_button = state.earlier_hit.map(|id| (words::EARLIER_HIT, StepAction::Go(Selection::Record(id))));
            return (&state.status, status_button);
        }
        if model.run().insight.unsent == Some(UnsentReason::Disk) && state.step.is_some() {
            return (inspect::WAITING_FOR_DISK, None);
        }
        let is_ahead = state.step.as_ref().is_some_and(|step| model.run().cursor.position <= step.before);
        if is_ahead && model.player().step_moment().is_none() {
            let can_intervene = model.run().source_capabilities().messages && model.page_display().is_none();
            return (words::step_ahead_note(can_intervene), None);
        }
        (model.player().unhandled_message().unwrap_or_default(), None)
    }

    /// Renders the button that opens the debugger in a lesson or a challenge, which have no toolbar.
    pub(super) fn debugger_button(&self) -> Html {
        let model = &self.model;
        let is_listing = model.lesson().is_some_and(|lesson| lesson.listing);
        if model.page_display().is_none() || model.player().paper().is_none() || is_listing {
            return Html::default();
        }
        let is_open = model.player().sheet.is_some();
        let toggle = Action::Sheet(if is_open { None } else { Some(Sheet::Debugger) });
        let button =
            stepper::button(&self.on_action, "open-debugger", bar::panel_title(Sheet::Debugger), Some(is_open), toggle);
        html! { <section class="lesson-tools" aria-label={bar::TOOLS}>{ button }</section> }
    }

    /// Scrolls to the selected rule if it has changed. Other renders leave the list where the user has scrolled it.
    pub(super) fn reveal_rule(&mut self) {
        let state = &self.model.player().stepper;
        let selected_rule = (state.step.as_ref().map(|step| step.id), state.row, state.tab);
        if self.revealed_rule != selected_rule {
            self.revealed_rule = selected_rule;
            js::scroll_into_view(".step-origin");
            js::scroll_into_view(stepper::SELECTED_RULE);
        }
    }
}
