//! Runs the scenario again with the selected rule's switch toggled, and returns to the same step.
//!
//! A switch applies to all nodes from the start, so the new run may diverge before that step. The debugger then shows
//! the first step that ignored the rule.

use quorumscope_core::protocol::RuleOutcome;
use quorumscope_core::record::{Body, Endpoint};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_view::paper::PaperRule;
use quorumscope_view::step::StepInput;
use quorumscope_view::timeline::MarkKind;

use super::Moment;
use crate::debugger::text;
use crate::model::{Effect, Laboratory, Player, Run};
use crate::scene::motion::Micros;

/// Identifies a step across two runs, whose records may have different ids.
#[derive(Clone, Copy)]
pub(super) struct StepAnchor {
    at: Time,
    node: NodeId,
    sender: Option<Endpoint>,
    rule: &'static PaperRule,
}

#[derive(Default)]
pub(super) struct Replay {
    /// The step to show once the new run has arrived.
    target: Option<StepAnchor>,
    /// The step at which the user switched a rule off.
    origin: Option<StepAnchor>,
}

impl Laboratory {
    /// The switch of the selected rule and whether it is on, if the user may toggle it.
    #[must_use]
    pub fn step_switch(&self) -> Option<(Rule, bool)> {
        let switch = self.player.debugger.selected_row()?.rule.switch?;
        let run = self.player.run();
        if !run.has_rule_switches() || !run.scenario.parsed()?.protocol.has_rule(switch) {
            return None;
        }
        let is_on = !run.scenario.disabled_rules().contains(&switch);
        Some((switch, is_on))
    }

    pub(crate) fn start_replay(&mut self) -> Option<Vec<Effect>> {
        // The cursor still belongs to the previous run.
        if self.player.is_loading() {
            return None;
        }
        let (switch, is_on) = self.step_switch()?;
        let scenario = self.player.run().scenario.with_rule(switch, !is_on)?;

        let step = self.player.debugger.step.as_ref()?;
        let rule = self.player.debugger.selected_row()?.rule;
        let current = StepAnchor { at: step.at, node: step.node, sender: step.input.sender, rule };
        let target = match self.player.debugger.replay.origin {
            Some(origin) if !is_on && origin.rule.name == rule.name => origin,
            Some(_) | None => current,
        };
        let origin = if is_on { Some(current) } else { None };
        self.player.debugger.replay = Replay { target: Some(target), origin };

        // `rerun` returns to the cursor's time.
        self.player.run_mut().cursor.time = Micros::from(target.at);
        Some(self.player.rerun(scenario))
    }
}

impl Run {
    /// The time and the property of the run's first violation among the known records.
    #[must_use]
    pub fn first_violation(&self) -> Option<(Time, String)> {
        let mark = self.cursor.marks.marks.iter().find(|mark| mark.kind == MarkKind::Violation)?;
        let record = self.cursor.timeline.record(mark.position.checked_sub(1)?)?;
        if let Body::Violated { property, .. } = &record.body { Some((record.at, property.clone())) } else { None }
    }
}

impl Player {
    pub(super) fn finish_replay(&mut self) {
        let Some(anchor) = self.debugger.replay.target.take() else { return };
        let timeline = &self.run().cursor.timeline;
        let mut same_step = None;
        let mut first_waived = None;
        for position in (0..timeline.position_at(anchor.at)).rev() {
            let Some(record) = timeline.record(position) else { break };
            let evaluations = || record.evaluations.iter().filter(|evaluation| anchor.rule.describes(evaluation));
            if evaluations().any(|evaluation| evaluation.outcome == RuleOutcome::Waived) {
                first_waived = Some(position);
            }
            if record.at == anchor.at
                && record.node == Some(anchor.node)
                && evaluations().next().is_some()
                && StepInput::from_first_record(timeline, &record).sender == anchor.sender
            {
                same_step = Some(position);
            }
        }

        self.debugger.preferred_rule.clone_from(&anchor.rule.name);
        if let Some(position) = same_step {
            let is_off = self.debugger.replay.origin.is_some();
            self.go_to_step(position, if is_off { Moment::After } else { Moment::Before });
            if first_waived.is_some_and(|first| first < position) {
                self.debugger.status = text::IGNORED_EARLIER.into();
            }
        } else if let Some(position) = first_waived {
            self.go_to_step(position, Moment::After);
            self.debugger.status = text::DIVERGES_EARLIER.into();
        } else {
            self.selection = None;
            self.refresh_step();
            self.debugger.status = text::STEP_IS_GONE.into();
        }
    }
}
