//! Opens and closes a side-by-side comparison.

use quorumscope_figure::translate;
use quorumscope_lab::scenario::Scenario;

use super::{CompareWith, Pair, Runs, Side};
use crate::document::Document;
use crate::model::cursor::CursorPosition;
use crate::model::playing::{AHEAD, SeekTarget};
use crate::model::{Effect, Player, Run};
use crate::shared::Shared;
use crate::words::pair as words;

impl Player {
    /// The scenarios of a new pair, and the side of the open run.
    pub(super) fn scenarios_for(&self, with: &CompareWith) -> Result<([Document; 2], Side), String> {
        // A live cluster has no scenario.
        let parsed = self.run().scenario.parsed().ok_or(words::NO_SCENARIO)?;
        let current = self.run().scenario.clone();
        match *with {
            CompareWith::Before => Ok(([self.before().ok_or(words::NO_ACTION)?.clone(), current], Side::B)),
            CompareWith::Rule(rule) => {
                let is_off = parsed.rules_off.contains(&rule);
                let other =
                    current.with_rule(rule, is_off).ok_or_else(|| words::no_such_rule(parsed.protocol, rule))?;
                let side = if is_off { Side::B } else { Side::A };
                Ok((side.order(current, other), side))
            }
            CompareWith::Protocol(protocol) if protocol == parsed.protocol => Err(words::same_protocol(protocol)),
            CompareWith::Protocol(protocol) => Ok(([current, translate::translate(parsed, protocol)?.into()], Side::A)),
        }
    }

    /// Opens two scenarios at the cursor. The open run is one of them, and takes `side`.
    pub(super) fn begin_pair(&mut self, scenarios: [Document; 2], side: Side) -> Vec<Effect> {
        let (Some(a), Some(b)) = (scenarios[0].parsed(), scenarios[1].parsed()) else {
            self.report_error(words::NO_SCENARIO.into());
            return Vec::new();
        };
        // The cursor needs both runs to the end of the longer one.
        let until = a.until.max(b.until);
        let scenarios = [a, b].map(|scenario| Scenario { until, ..scenario.clone() }.into());
        let origin = match self.pair() {
            Some(pair) => pair.origin.clone(),
            None => self.undo_state(),
        };
        self.end_pair();
        let mut other = Run::default();
        // Run A gets the first engine, with the runs that it has yet to open.
        if side == Side::B {
            other.awaited = core::mem::take(&mut self.run_mut().awaited);
        }
        self.notice = None;
        self.selection = None;
        self.history.unconfirmed = None;
        self.runs.set_pair(Some(Box::new(Pair {
            other,
            inspected: side,
            setup: Shared::default(),
            difference: None,
            too_long: false,
            tallies: Default::default(),
            scenarios: Default::default(),
            ledgers: Default::default(),
            matching_count: 0,
            followed: None,
            counted: (0, 0),
            segment_end: None,
            origin,
            unconfirmed: None,
            rejected: false,
            undo: Vec::new(),
            redo: Vec::new(),
        })));
        self.claim_second_engine();
        self.reopen();
        self.load_both(scenarios, self.run().cursor.place())
    }

    /// Gives run B, if there is one, the source's second engine. Responses to earlier comparisons no longer match.
    pub(in crate::model) fn claim_second_engine(&mut self) {
        if let Some(run) = self.runs.side_mut(Side::B) {
            self.comparisons.number += 1;
            self.comparisons.has_second_engine = true;
            run.comparison = Some(self.comparisons.number);
        }
    }

    /// Reruns both scenarios from the start, up to `place`.
    pub(super) fn load_both(&mut self, scenarios: [Document; 2], place: CursorPosition) -> Vec<Effect> {
        self.playback.playing = false;
        let mut effects = Vec::new();
        for (side, scenario) in Side::BOTH.into_iter().zip(scenarios) {
            if let Some(run) = self.runs.side_mut(side) {
                effects.extend(run.load(scenario, place.time + AHEAD, SeekTarget::Place(place)));
            }
        }
        effects
    }

    /// Drops the run that is not inspected. The caller must then open a run, because the first engine may hold the
    /// dropped one.
    pub(in crate::model) fn end_pair(&mut self) {
        self.comparisons.deferred = None;
        let Runs::Two(run, pair) = &mut self.runs else { return };
        if pair.inspected == Side::B {
            run.comparison = None;
            run.awaited = pair.other.awaited;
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
        self.halt();
        self.notice = None;
        self.reopen();
        let run = self.run();
        self.load(run.scenario.clone(), run.cursor.time + AHEAD, SeekTarget::Place(run.cursor.place()))
    }
}
