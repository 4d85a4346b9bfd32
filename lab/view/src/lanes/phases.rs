//! The protocol phases of each request.
//!
//! A phase begins when the first honest node reports it, and ends when the first one reports the next. Each protocol
//! names its phases in a `Track`, and its `describe` function maps events to phases.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{Term, Time};

use crate::event_text::Description;
use crate::text::text;

/// The phases of one sequence number, block or entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Round {
    /// The item's display name.
    pub name: String,
    /// The phases in order. The last may still be in progress.
    pub phases: Vec<Phase>,
}

/// One phase of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Phase {
    /// The phase's name in the paper.
    pub name: &'static str,
    /// The start time.
    pub from: Time,
    /// The end time; `None` if the phase is in progress.
    pub to: Option<Time>,
}

impl Round {
    /// The round's start and end.
    #[must_use]
    pub fn span(&self) -> (Time, Option<Time>) {
        let start = self.phases.first().map_or(Time(0), |phase| phase.from);
        let end = self.phases.last().and_then(|phase| phase.to);
        (start, end)
    }
}

/// The phases through which one kind of item goes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Track {
    /// The name of an item: a template with `{number}`.
    pub(crate) name: &'static str,
    pub(crate) phases: &'static [&'static str],
    /// Whether a step also advances all items with lower numbers.
    pub(crate) is_cumulative: bool,
    /// Whether every node reports the first phase, and not the leader alone.
    pub(crate) is_begun_by_all: bool,
}

impl Track {
    /// The replication of a log entry, always keyed by term 0. The entry's commit record ends it.
    pub(crate) const ENTRY: Self = Self::new("entry {number}", &["replicate"]);

    pub(crate) const fn new(name: &'static str, phases: &'static [&'static str]) -> Self {
        Self { name, phases, is_cumulative: false, is_begun_by_all: false }
    }
}

/// The transition of a track's item into a phase.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PhaseStep {
    pub(crate) track: &'static Track,
    pub(crate) term: Term,
    pub(crate) number: u64,
    pub(crate) phase: usize,
}

impl PhaseStep {
    pub(super) fn from_record(record: &Record) -> Option<Self> {
        match record.body {
            Body::Decided { index, .. } => {
                Some(Self { track: &Track::ENTRY, term: Term(0), number: index.0, phase: Track::ENTRY.phases.len() })
            }
            _ => Description::facts(record)?.phase_step,
        }
    }

    fn applies_to(&self, item: &Self) -> bool {
        let includes_number = item.number == self.number || (self.track.is_cumulative && item.number < self.number);
        includes_number && item.term == self.term && item.track == self.track
    }
}

/// Builds the rounds of these steps, omitting those that ended before `from`.
pub(super) fn collect_rounds(steps: impl Iterator<Item = (Time, PhaseStep)>, from: Time) -> Vec<Round> {
    /// A step advances only this many of the newest rounds. Older ones are complete or stuck.
    const MAX_OPEN_ROUNDS: usize = 64;
    let mut tracked_rounds: Vec<(PhaseStep, Round)> = Vec::new();
    for (at, step) in steps {
        let phase = step.track.phases.get(step.phase).map(|name| Phase { name, from: at, to: None });

        // The first phase opens a round.
        if step.phase == 0 {
            let has_begun = step.track.is_begun_by_all && tracked_rounds.iter().any(|(item, _)| step.applies_to(item));
            if !has_begun {
                let name = text!(step.track.name, number = step.number);
                tracked_rounds.push((step, Round { name, phases: phase.into_iter().collect() }));
            }
            continue;
        }

        // Any later phase ends the current one.
        for (item, round) in tracked_rounds.iter_mut().rev().take(MAX_OPEN_ROUNDS) {
            if item.phase < step.phase
                && step.applies_to(item)
                && let Some(current_phase) = round.phases.last_mut()
            {
                current_phase.to = Some(at);
                item.phase = step.phase;
                round.phases.extend(phase.clone());
            }
        }
    }

    let rounds = tracked_rounds.into_iter().map(|(_, round)| round);
    let is_visible = |round: &Round| {
        let (_, end) = round.span();
        end.is_none_or(|end| end >= from)
    };
    rounds.filter(is_visible).collect()
}
