//! Connects the protocol debugger's panel to the model.

use quorumscope_core::types::Time;
use yew::prelude::*;

use super::model::StepAction;
use super::{text, view};
use crate::app::App;
use crate::inspector::model::UnsentReason;
use crate::model::Action;
use crate::model::cursor::to_record_time;
use crate::model::selection::{Selection, Sheet};
use crate::parts::part::memoized;
use crate::{inspector, js, menu, toolbar};

impl App {
    /// The heading of the selected step.
    pub(crate) fn step_title(&self) -> Option<String> {
        self.model
            .player()
            .debugger
            .step
            .as_ref()
            .map(|step| text::step_title(step.node, &step.input.name, &step.names))
    }

    /// Renders the debugger.
    pub(crate) fn debugger_panel(&self) -> Html {
        let model = &self.model;
        let state = &model.player().debugger;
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
            (Some(_), _) => memoized(self.inspector_props(), inspector::view::causal_chain),
            (None, Some(Selection::Message(..) | Selection::Record(_))) => self.inspector(),
            (None, _) => inspector::view::latest_steps(&self.inspector_props()),
        };
        let props = view::Props {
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
        memoized(props, view::debugger)
    }

    /// Describes the run's first violation. Also returns its time, unless the picture already shows a violation.
    fn consequence_of_disabled_rule(&self) -> (String, Option<Time>) {
        let run = self.model.run();
        let violation = run.first_violation();
        let violation = violation.as_ref().map(|(at, property)| (*at, property.as_str()));
        let is_drawn = !run.cursor.view.violations.is_empty();
        let destination = if is_drawn { None } else { violation.map(|(at, _)| at) };
        (text::consequence(violation, to_record_time(run.cursor.known_until)), destination)
    }

    /// Returns the sentence above the rules, and the button that follows it.
    fn step_status(&self) -> (&str, Option<(&'static str, StepAction)>) {
        let model = &self.model;
        let state = &model.player().debugger;
        if model.player().awaits_breakpoint() {
            return (text::SEARCHING, Some((menu::text::CANCEL, StepAction::Cancel)));
        }
        if !state.status.is_empty() {
            let status_button = state.earlier_hit.map(|id| (text::EARLIER_HIT, StepAction::Go(Selection::Record(id))));
            return (&state.status, status_button);
        }
        if model.run().insight.unsent == Some(UnsentReason::Disk) && state.step.is_some() {
            return (inspector::text::WAITING_FOR_DISK, None);
        }
        let is_ahead = state.step.as_ref().is_some_and(|step| model.run().cursor.position <= step.before);
        if is_ahead && model.player().step_moment().is_none() {
            let can_intervene = model.run().source_capabilities().messages && model.page_display().is_none();
            return (text::step_ahead_note(can_intervene), None);
        }
        (model.player().unhandled_message().unwrap_or_default(), None)
    }

    /// Renders the button that opens the debugger in a lesson or a challenge, which have no toolbar.
    pub(crate) fn debugger_button(&self) -> Html {
        let model = &self.model;
        let is_listing = model.lesson().is_some_and(|lesson| lesson.listing);
        if model.page_display().is_none() || model.player().paper().is_none() || is_listing {
            return Html::default();
        }
        let is_open = model.player().sheet.is_some();
        let toggle = Action::Sheet(if is_open { None } else { Some(Sheet::Debugger) });
        let button = view::button(
            &self.on_action,
            "open-debugger",
            toolbar::text::panel_title(Sheet::Debugger),
            Some(is_open),
            toggle,
        );
        html! { <section class="lesson-tools" aria-label={toolbar::text::TOOLS}>{ button }</section> }
    }

    /// Scrolls to the selected rule if it has changed. Other renders leave the list where the user has scrolled it.
    pub(crate) fn reveal_rule(&mut self) {
        let state = &self.model.player().debugger;
        let selected_rule = (state.step.as_ref().map(|step| step.id), state.row, state.tab);
        if self.revealed_rule != selected_rule {
            self.revealed_rule = selected_rule;
            js::scroll_into_view(".step-origin");
            js::scroll_into_view(view::SELECTED_RULE);
        }
    }
}
