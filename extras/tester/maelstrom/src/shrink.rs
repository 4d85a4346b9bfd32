//! Shrinks a scenario while the run still fails in the same way.
//!
//! The caller runs and checks each candidate, and decides when to stop the search.

use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_lab::explore::Bisection;

use super::scenario::{Action, Scenario, Step};

/// The result of one candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialOutcome {
    /// The candidate fails the same check, at this time.
    Fails(Time),
    /// The candidate passes, or fails a different check.
    Passes,
    /// The caller ends the search.
    Stop,
}

/// Shrinks a scenario that fails at `failed_at`. Returns the last failing candidate, or else the original.
///
/// Each round removes everything after the failure, and then groups of steps, from halves down to single steps.
pub fn shrink(scenario: &Scenario, failed_at: Time, run_candidate: impl FnMut(&Scenario) -> TrialOutcome) -> Scenario {
    let mut shrinker = Shrinker { best: scenario.clone(), failed_at, run_candidate };
    while shrinker.shrink_once() == Some(true) {}
    shrinker.best
}

struct Shrinker<F> {
    best: Scenario,
    failed_at: Time,
    run_candidate: F,
}

impl<F: FnMut(&Scenario) -> TrialOutcome> Shrinker<F> {
    /// Runs one round, and returns whether it removed a step. Returns `None` if the caller ends the search.
    fn shrink_once(&mut self) -> Option<bool> {
        let initial_len = self.best.steps.len();
        self.truncate_after_failure()?;
        if !self.best.outage.is_empty() {
            self.try_candidate(Scenario { outage: Vec::new(), ..self.best.clone() })?;
        }

        let mut bisection = Bisection::new(self.best.steps.len());
        while let Some(part) = bisection.next_part(self.best.steps.len()) {
            // Group steps by kind, because a failure often needs no losses at all, or only a few requests.
            let mut indexes: Vec<usize> = (0..self.best.steps.len()).collect();
            indexes.sort_by_key(|index| kind_rank(&self.best.steps[*index]));
            let dropped_indexes = &mut indexes[part];
            dropped_indexes.sort_unstable();

            let mut candidate = self.best.clone();
            for index in dropped_indexes.iter().rev() {
                candidate.steps.remove(*index);
            }
            if self.try_candidate(candidate)? {
                self.truncate_after_failure()?;
            } else {
                bisection.keep_part();
            }
        }
        Some(self.best.steps.len() < initial_len)
    }

    fn truncate_after_failure(&mut self) -> Option<()> {
        let until = self.failed_at + TimeDelta(1);
        if until < self.best.until {
            let mut candidate = self.best.clone();
            candidate.end_at(until);
            self.try_candidate(candidate)?;
        }
        Some(())
    }

    /// Accepts a candidate if it still fails, and returns whether it did. Returns `None` if the caller ends the search.
    fn try_candidate(&mut self, candidate: Scenario) -> Option<bool> {
        match (self.run_candidate)(&candidate) {
            TrialOutcome::Fails(at) => {
                self.best = candidate;
                self.failed_at = at;
                Some(true)
            }
            TrialOutcome::Passes => Some(false),
            TrialOutcome::Stop => None,
        }
    }
}

fn kind_rank(step: &Step) -> u8 {
    match step.action {
        Action::Request(..) => 0,
        Action::MessageFault(fault) if fault.delay.is_none() => 1,
        Action::MessageFault(_) => 2,
        Action::Pause(..) => 3,
        Action::Hold { .. } => 4,
        Action::Cut(..) => 5,
        Action::Crash { .. } => 6,
    }
}
