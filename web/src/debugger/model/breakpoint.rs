//! Searches for the next or the previous step, and runs until a rule rejects an input or applies.
//!
//! The search reads the known records first. It then extends a simulation, or waits for a live cluster.

use quorumscope_core::record::Record;
use quorumscope_core::types::NodeId;
use quorumscope_view::paper::PaperRule;

use super::Moment;
use crate::debugger::text;
use crate::model::cursor::to_record_time;
use crate::model::selection::Selection;
use crate::model::{Effect, Player};
use crate::scene::motion::Micros;
use crate::timeline::playback::{SIMULATE_AHEAD, SeekTarget};

/// How far a search extends a simulation beyond its known records.
const SIMULATED_SEARCH_SPAN: Micros = Micros(10_000_000.0);
/// How long a search waits for a live cluster. The user needs time to inject a fault.
const LIVE_SEARCH_SPAN: Micros = Micros(60_000_000.0);

/// The hit at which a search stops.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occurrence {
    /// The first one of the run.
    First,
    /// The first one after the cursor.
    Next,
}

/// A search for a later step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Breakpoint {
    /// The rule's name. `None` stops at any step.
    rule: Option<&'static str>,
    /// The step's node. `None` stops at any node.
    node: Option<NodeId>,
    /// The position of the next record to examine, counting dropped records.
    next_position: u64,
    /// The time at which the search gives up.
    deadline: Micros,
}

/// Whether a breakpoint stops at this record. `None` matches any rule or node.
pub(crate) fn is_breakpoint_hit(record: &Record, rule: Option<&PaperRule>, node: Option<NodeId>) -> bool {
    if node.is_some() && record.node != node {
        return false;
    }
    match rule {
        Some(rule) => {
            record.evaluations.iter().any(|evaluation| rule.describes(evaluation) && rule.stops_at(evaluation.outcome))
        }
        None => !record.evaluations.is_empty(),
    }
}

impl Player {
    /// Whether a search waits for more records.
    #[must_use]
    pub fn awaits_breakpoint(&self) -> bool {
        matches!(self.run().seek_target, Some(SeekTarget::Breakpoint(_)))
    }

    fn stepped_node(&self) -> Option<NodeId> {
        if self.debugger.is_same_node { self.debugger.step.as_ref().map(|step| step.node) } else { None }
    }

    fn last_hit_before(&self, end: u64, rule: Option<&PaperRule>, node: Option<NodeId>) -> Option<u64> {
        let timeline = &self.run().cursor.timeline;
        (0..end)
            .rfind(|position| timeline.record(*position).is_some_and(|record| is_breakpoint_hit(&record, rule, node)))
    }

    /// The position of the step from which stepping continues. `None` once playback or the timeline has left it.
    fn current_step(&self) -> Option<u64> {
        let step = self.debugger.step.as_ref()?;
        let is_awaited =
            matches!(self.selection, Some(Selection::Message(..))) && self.run().cursor.position <= step.before;
        if is_awaited || self.step_moment().is_some() { Some(step.position) } else { None }
    }

    pub(super) fn go_to_previous_step(&mut self) {
        let end = self.current_step().unwrap_or(self.run().cursor.position);
        self.debugger.preferred_rule.clear();
        self.debugger.clear_status();
        match self.last_hit_before(end, None, self.stepped_node()) {
            Some(position) => self.go_to_step(position, Moment::Before),
            None => self.debugger.status = text::NO_EARLIER_STEP.into(),
        }
    }

    /// Starts a search for a hit of the rule, or else for any step.
    pub(super) fn start_breakpoint_search(&mut self, rule: Option<&'static str>, occurrence: Occurrence) {
        let start = match self.current_step() {
            _ if occurrence == Occurrence::First => 0,
            Some(position) if rule.is_none() || self.step_moment().is_some() => position + 1,
            Some(_) | None => self.run().cursor.position,
        };
        // A live view keeps following its cluster while it waits.
        if !self.run().is_live() {
            self.stop_playback();
        }
        self.debugger.preferred_rule = rule.unwrap_or_default().into();
        self.debugger.clear_status();

        let search_span = if self.run().is_live() { LIVE_SEARCH_SPAN } else { SIMULATED_SEARCH_SPAN };
        self.run_mut().seek_target = Some(SeekTarget::Breakpoint(Breakpoint {
            rule,
            node: if rule.is_none() { self.stepped_node() } else { None },
            next_position: self.run().cursor.timeline.dropped() + start,
            deadline: self.run().cursor.known_until + search_span,
        }));
    }

    /// Examines the new records, and requests more if none is a hit.
    pub(super) fn continue_breakpoint_search(&mut self) -> Vec<Effect> {
        let Some(SeekTarget::Breakpoint(breakpoint)) = self.run().seek_target else { return Vec::new() };
        let rule = breakpoint.rule.and_then(|name| self.paper()?.rule(name));
        let dropped = self.run().cursor.timeline.dropped();
        let end = self.visible_record_count();
        for position in breakpoint.next_position.saturating_sub(dropped)..end {
            if self
                .run()
                .cursor
                .timeline
                .record(position)
                .is_some_and(|record| is_breakpoint_hit(&record, rule, breakpoint.node))
            {
                self.go_to_step(position, Moment::Before);
                return Vec::new();
            }
        }

        let known_until = self.run().cursor.known_until;
        let has_all_records = self.run().is_finished || self.run().is_disconnected() || self.step_limit().is_some();
        if has_all_records || known_until >= breakpoint.deadline {
            self.report_no_hit(rule);
            return Vec::new();
        }
        self.run_mut().seek_target =
            Some(SeekTarget::Breakpoint(Breakpoint { next_position: dropped + end, ..breakpoint }));
        if self.run().is_live() || known_until < self.run().requested_until.floor() {
            return Vec::new();
        }
        self.run_mut().request_until(known_until + SIMULATE_AHEAD)
    }

    /// Ends a search without a hit, and offers an earlier hit or a step that only evaluated the rule.
    fn report_no_hit(&mut self, rule: Option<&'static PaperRule>) {
        let end = self.step_limit().unwrap_or(to_record_time(self.run().cursor.known_until));
        self.run_mut().seek_target = None;
        self.debugger.status = text::no_hit(rule, end);
        let Some(rule) = rule else { return };

        let timeline = &self.run().cursor.timeline;
        let shown_step = self.current_step();
        let current_position = shown_step.unwrap_or(self.run().cursor.position);
        if let Some(position) = self.last_hit_before(current_position, Some(rule), None) {
            self.debugger.earlier_hit = timeline.record(position).map(|record| record.id);
            return;
        }

        let evaluates_rule = |position: &u64| {
            timeline
                .record(*position)
                .is_some_and(|record| record.evaluations.iter().any(|evaluation| rule.describes(evaluation)))
        };
        // A live view keeps following its cluster.
        if self.run().is_live() || shown_step.as_ref().is_some_and(evaluates_rule) {
            return;
        }
        if let Some(position) = (0..self.visible_record_count()).find(evaluates_rule) {
            self.go_to_step(position, Moment::Before);
            self.debugger.status = text::only_evaluated(rule, end);
        } else {
            self.debugger.absent_rule = Some(&rule.name);
        }
    }
}
