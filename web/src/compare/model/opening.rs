//! Opens and closes a side-by-side comparison.

use quorumscope_figure::translate;
use quorumscope_lab::scenario::Scenario;

use super::{CompareWith, Pair, Runs, Side};
use crate::compare::text;
use crate::document::Document;
use crate::model::cursor::CursorLocation;
use crate::model::{Effect, Player, Run};
use crate::shared::Shared;
use crate::timeline::playback::{SIMULATE_AHEAD, SeekTarget};

impl Player {
    /// The scenarios of a new pair, and the side of the open run.
    pub(super) fn scenarios_for(&self, comparison: &CompareWith) -> Result<([Document; 2], Side), String> {
        // A live cluster has no scenario.
        let parsed = self.run().scenario.parsed().ok_or(text::NO_SCENARIO)?;
        let current_scenario = self.run().scenario.clone();
        match *comparison {
            CompareWith::Before => {
                Ok(([self.scenario_before_edit().ok_or(text::NO_ACTION)?.clone(), current_scenario], Side::B))
            }
            CompareWith::Rule(rule) => {
                let is_off = parsed.rules_off.contains(&rule);
                let toggled_scenario = current_scenario
                    .with_rule(rule, is_off)
                    .ok_or_else(|| text::no_such_rule(parsed.protocol, rule))?;
                let side = if is_off { Side::B } else { Side::A };
                Ok((side.order(current_scenario, toggled_scenario), side))
            }
            CompareWith::Protocol(protocol) if protocol == parsed.protocol => Err(text::same_protocol(protocol)),
            CompareWith::Protocol(protocol) => {
                Ok(([current_scenario, translate::translate(parsed, protocol)?.into()], Side::A))
            }
        }
    }

    /// Opens two scenarios at the cursor. The open run is one of them, and takes `side`.
    pub(super) fn begin_pair(&mut self, scenarios: [Document; 2], side: Side) -> Vec<Effect> {
        let (Some(scenario_a), Some(scenario_b)) = (scenarios[0].parsed(), scenarios[1].parsed()) else {
            self.report_error(text::NO_SCENARIO.into());
            return Vec::new();
        };
        // The cursor needs both runs to the end of the longer one.
        let until = scenario_a.until.max(scenario_b.until);
        let scenarios = [scenario_a, scenario_b].map(|scenario| Scenario { until, ..scenario.clone() }.into());
        let origin = match self.pair() {
            Some(pair) => pair.origin.clone(),
            None => self.undo_state(),
        };

        self.end_pair();
        let mut other = Run::default();
        // Run A gets the first engine, with the runs that it has yet to open.
        if side == Side::B {
            other.pending_opens = core::mem::take(&mut self.run_mut().pending_opens);
        }

        self.notice = None;
        self.selection = None;
        self.history.unconfirmed = None;
        self.runs.set_pair(Some(Box::new(Pair {
            other,
            inspected: side,
            setup: Shared::default(),
            difference: None,
            is_too_long: false,
            tallies: Default::default(),
            scenarios: Default::default(),
            ledgers: Default::default(),
            matching_count: 0,
            synced_to: None,
            tallied_versions: (0, 0),
            segment_end: None,
            origin,
            unconfirmed: None,
            was_rejected: false,
            undo: Vec::new(),
            redo: Vec::new(),
        })));

        self.claim_second_engine();
        self.mark_as_computing();
        self.load_both(scenarios, self.run().cursor.location())
    }

    /// Gives run B, if there is one, the source's second engine. Responses to earlier comparisons no longer match.
    pub(crate) fn claim_second_engine(&mut self) {
        if let Some(run) = self.runs.side_mut(Side::B) {
            self.comparisons.number += 1;
            self.comparisons.has_second_engine = true;
            run.comparison = Some(self.comparisons.number);
        }
    }

    /// Reruns both scenarios from the start, up to `location`.
    pub(super) fn load_both(&mut self, scenarios: [Document; 2], location: CursorLocation) -> Vec<Effect> {
        self.playback.playing = false;
        let mut effects = Vec::new();
        for (side, scenario) in Side::BOTH.into_iter().zip(scenarios) {
            if let Some(run) = self.runs.side_mut(side) {
                effects.extend(run.load(scenario, location.time + SIMULATE_AHEAD, SeekTarget::Location(location)));
            }
        }
        effects
    }

    /// Drops the run that is not inspected. The caller must then open a run, because the first engine may hold the
    /// dropped one.
    pub(crate) fn end_pair(&mut self) {
        self.comparisons.deferred = None;
        let Runs::Two(run, pair) = &mut self.runs else { return };
        if pair.inspected == Side::B {
            run.comparison = None;
            run.pending_opens = pair.other.pending_opens;
        }
        self.runs.set_pair(None);
    }

    pub(super) fn keep_side(&mut self, side: Side) -> Vec<Effect> {
        self.inspect(side);
        let Some(origin) = self.pair().map(|pair| pair.origin.clone()) else { return Vec::new() };
        self.end_pair();
        if origin.scenario != self.run().scenario {
            self.history.push(origin);
        }

        self.stop_playback();
        self.notice = None;
        self.mark_as_computing();
        let run = self.run();
        self.load(run.scenario.clone(), run.cursor.time + SIMULATE_AHEAD, SeekTarget::Location(run.cursor.location()))
    }
}
