//! Shrinks a scenario while it still violates the same property.
//!
//! Each round ends the run at the violation, and then tries to remove nodes, periods of time, steps, clients, requests
//! and complications of the setup (see `reduce`). Time and steps go in halves, quarters and so on. Once a round removes
//! nothing, steps are tried in pairs, such as a crash and its restart. A candidate is accepted only if all its steps
//! can be executed and it violates the same property.
//!
//! Almost any edit changes the timing of later messages, and may hide a violation by chance. The last rounds therefore
//! try each edit with several seeds, so the result may have a different seed than the original.
//!
//! A liveness failure keeps its nodes, times and seed, because a smaller cluster or a shorter run can fail to make
//! progress for other reasons. Its candidates must not leave any additional fault active, so a heal step can only be
//! removed together with its partition.

use quorumscope_core::types::{Time, TimeDelta};

use super::one_seed::{UNPLAYABLE, explore, violation_of};
use super::{Bisection, reduce};
use crate::check::property;
use crate::scenario::Scenario;
use crate::sim::ActiveFaults;

/// The maximum number of candidate runs per shrink.
const MAX_RUNS: u32 = 1_000;
/// The number of seeds with which the last rounds try each edit.
const SEEDS_PER_EDIT: u32 = 6;
/// A round divides the run into this many periods, and removes whole periods.
const PERIODS_PER_RUN: u64 = 8;
/// The shortest period worth removing: about one round trip.
const MIN_PERIOD: TimeDelta = TimeDelta::from_millis(20);
/// How much later a candidate may violate the property: a few round trips. Without this allowance, only a candidate
/// whose last messages happen to be as fast as those of the best run would be accepted.
const GRACE_PERIOD: TimeDelta = TimeDelta::from_millis(100);

/// The result of shrinking a scenario.
#[derive(Clone, Debug)]
pub struct ShrinkResult {
    /// The smallest failing scenario found.
    pub scenario: Scenario,
    /// The number of candidates that were run.
    pub runs: u32,
}

/// Shrinks a scenario that violates `property`.
#[must_use]
pub fn shrink(scenario: &Scenario, property: &str) -> ShrinkResult {
    let mut shrinker = Shrinker::new(scenario, property);
    while shrinker.step() {}
    ShrinkResult { scenario: shrinker.best, runs: shrinker.runs }
}

/// A shrink in progress. The caller may pause or stop after each step.
#[derive(Clone, Debug)]
pub struct Shrinker {
    best: Scenario,
    property: String,
    /// For a liveness failure: the faults that may remain active.
    remaining_faults: Option<ActiveFaults>,
    /// Whether a candidate must meet the assumptions of all progress checks, as the original liveness failure does.
    needs_checked_progress: bool,
    /// Whether the property is a safety property, so that nodes, times and the seed may change.
    is_safety: bool,
    next_attempt: Attempt,
    /// Whether the current round has shortened the scenario.
    has_improved: bool,
    /// The number of seeds with which each edit is tried.
    seeds: u32,
    runs: u32,
    events: u64,
}

/// The candidates of one round, in their order. Nodes come first, because a run without spare time rarely survives the
/// loss of a node. Time comes next, because a shorter run makes every later candidate cheaper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    /// End the run at the violation.
    Tail,
    /// Keep only this many nodes.
    Nodes(usize),
    /// Remove adjacent periods of this length.
    Periods(Bisection, TimeDelta),
    /// Drop adjacent steps.
    Steps(Bisection),
    /// Drop this client.
    Client(usize),
    /// Remove up to this many operations from this client.
    Operations(usize, u32),
    /// Apply this entry of [`reduce::SIMPLIFICATIONS`].
    Simplify(usize),
    /// Drop two steps.
    Pair(usize, usize),
    /// Nothing is left to try.
    Done,
}

impl Shrinker {
    /// Starts shrinking a scenario that violates `property`.
    #[must_use]
    pub fn new(scenario: &Scenario, property: &str) -> Self {
        let is_liveness = is_liveness(property);
        let original = if is_liveness { explore(scenario).ok() } else { None };
        Self {
            best: scenario.clone(),
            property: property.into(),
            remaining_faults: original.as_ref().and_then(|outcome| outcome.remaining_faults),
            needs_checked_progress: original.is_some_and(|outcome| outcome.unchecked.is_none()),
            is_safety: !is_liveness && property != UNPLAYABLE,
            next_attempt: Attempt::Tail,
            has_improved: false,
            seeds: 1,
            runs: 0,
            events: 0,
        }
    }

    /// The smallest scenario so far that violates the property.
    #[must_use]
    pub fn best(&self) -> &Scenario {
        &self.best
    }

    /// The property that a candidate must violate.
    #[must_use]
    pub fn property(&self) -> &str {
        &self.property
    }

    /// The number of events in all candidates so far: a measure of work that is the same on every machine.
    #[must_use]
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Tries at most one edit, which takes up to seven runs. Returns false once nothing is left to try.
    pub fn step(&mut self) -> bool {
        let step_count = self.best.steps.len();
        let client_count = self.best.clients.len();
        self.next_attempt = match self.next_attempt {
            Attempt::Done => Attempt::Done,
            _ if self.runs >= MAX_RUNS => {
                self.end_at_violation();
                Attempt::Done
            }
            Attempt::Tail => self.begin_round(),
            Attempt::Periods(bisection, period) => self.remove_periods(bisection, period),
            Attempt::Nodes(count) if count >= self.best.nodes.len() => {
                let period = TimeDelta(self.best.until.0 / PERIODS_PER_RUN).max(MIN_PERIOD);
                Attempt::Periods(Bisection::new(self.period_count(period)), period)
            }
            Attempt::Nodes(count) => {
                let mut candidate = self.best.clone();
                self.events += reduce::keep_nodes(&mut candidate, count);
                // A smaller cluster has entirely different timing, so one seed is rarely enough.
                self.try_candidate(candidate, SEEDS_PER_EDIT);
                Attempt::Nodes(count + 1)
            }
            Attempt::Steps(bisection) => self.remove_steps(bisection),
            Attempt::Client(index) if index >= client_count => Attempt::Simplify(0),
            Attempt::Client(index) => {
                let remove_client = |candidate: &mut Scenario| {
                    candidate.clients.remove(index);
                };
                let is_removed = client_count > 1 && self.try_edit(&remove_client);
                if is_removed { Attempt::Client(index) } else { Attempt::Operations(index, u32::MAX) }
            }
            Attempt::Operations(index, reduction) => self.remove_operations(index, reduction),
            Attempt::Simplify(index) => match reduce::SIMPLIFICATIONS.get(index) {
                Some(simplify) => {
                    self.try_edit(simplify);
                    Attempt::Simplify(index + 1)
                }
                None if self.has_improved => Attempt::Tail,
                None => Attempt::Pair(0, 1),
            },
            Attempt::Pair(first, _) if first >= step_count => self.end_round(),
            Attempt::Pair(first, second) if second >= step_count => Attempt::Pair(first + 1, first + 2),
            Attempt::Pair(first, second) => {
                let is_removed = self.try_edit(&|candidate| {
                    candidate.steps.remove(second);
                    candidate.steps.remove(first);
                });
                Attempt::Pair(first, if is_removed { second } else { second + 1 })
            }
        };
        self.next_attempt != Attempt::Done
    }

    fn begin_round(&mut self) -> Attempt {
        self.has_improved = false;
        self.end_at_violation();
        if !self.is_safety {
            return Attempt::Steps(Bisection::new(self.best.steps.len()));
        }
        Attempt::Nodes(reduce::min_nodes(&self.best))
    }

    fn end_round(&mut self) -> Attempt {
        if self.has_improved {
            return Attempt::Tail;
        }
        if self.is_safety && self.seeds < SEEDS_PER_EDIT {
            self.seeds = SEEDS_PER_EDIT;
            return Attempt::Tail;
        }
        Attempt::Done
    }

    /// The number of whole periods in the best run.
    fn period_count(&self, period: TimeDelta) -> usize {
        (self.best.until.0 / period.0) as usize
    }

    fn remove_periods(&mut self, mut bisection: Bisection, period: TimeDelta) -> Attempt {
        let Some(part) = bisection.next_part(self.period_count(period)) else {
            return Attempt::Steps(Bisection::new(self.best.steps.len()));
        };
        let from = Time(part.start as u64 * period.0);
        let length = TimeDelta(part.len() as u64 * period.0);
        if !self.try_edit(&|candidate| reduce::remove_period(candidate, from, length)) {
            bisection.keep_part();
        }
        Attempt::Periods(bisection, period)
    }

    fn remove_steps(&mut self, mut bisection: Bisection) -> Attempt {
        let Some(part) = bisection.next_part(self.best.steps.len()) else { return Attempt::Client(0) };
        let remove_part = |candidate: &mut Scenario| {
            candidate.steps.drain(part.clone());
        };
        if !self.try_edit(&remove_part) {
            bisection.keep_part();
        }
        Attempt::Steps(bisection)
    }

    /// One step of a binary search for the fewest operations of the client at `index`.
    fn remove_operations(&mut self, index: usize, reduction: u32) -> Attempt {
        let operations = reduce::operation_count(&self.best, index);
        let reduction = reduction.min(operations);
        if reduction == 0 {
            return Attempt::Client(index + 1);
        }
        let is_removed =
            self.try_edit(&|candidate| reduce::set_operation_count(candidate, index, operations - reduction));
        Attempt::Operations(index, if is_removed { reduction } else { reduction / 2 })
    }

    /// Applies `edit` and keeps it if the scenario still violates the same property.
    fn try_edit(&mut self, edit: &dyn Fn(&mut Scenario)) -> bool {
        let mut candidate = self.best.clone();
        edit(&mut candidate);
        candidate != self.best && self.try_candidate(candidate, self.seeds)
    }

    /// Makes `candidate` the best scenario if it violates the property with one of `seeds` seeds, its own first.
    fn try_candidate(&mut self, mut candidate: Scenario, seeds: u32) -> bool {
        if self.is_safety {
            // An edit that removes time must keep half of its gain, so that shrinking ends.
            let removed_us = self.best.until.0.saturating_sub(candidate.until.0);
            let grace = if removed_us == 0 { GRACE_PERIOD } else { GRACE_PERIOD.min(TimeDelta(removed_us / 2)) };
            candidate.until = candidate.until + grace;
        }

        // The result is used as a file, so run exactly what the file says. Parsing also rejects most invalid edits.
        let Ok(mut candidate) = Scenario::from_toml(&candidate.to_toml()) else { return false };
        for _ in 0..seeds {
            self.runs += 1;
            let Ok(outcome) = explore(&candidate) else { return false };
            self.events += outcome.events;
            if self.needs_checked_progress && outcome.unchecked.is_some() {
                return false;
            }

            let has_new_faults = match (outcome.remaining_faults, self.remaining_faults) {
                (Some(active), Some(allowed)) => !active.is_within(&allowed),
                _ => false,
            };
            if !has_new_faults
                && let Some(violation) = outcome.violations.iter().find(|violation| violation.property == self.property)
            {
                if self.is_safety {
                    candidate.end_at(Time(violation.at.0 + 1).min(candidate.until));
                }
                self.best = candidate;
                self.has_improved = true;
                return true;
            }
            candidate.seed = self.runs.into();
        }
        false
    }

    /// Ends the run right after the violation. Liveness failures are skipped, because they have no single instant.
    fn end_at_violation(&mut self) {
        if is_liveness(&self.property) {
            return;
        }
        let Some(violation) = violation_of(&self.best, &self.property) else { return };
        let until = Time(violation.at.0.saturating_add(1));
        if until < self.best.until {
            self.best.end_at(until);
        }
    }
}

fn is_liveness(property: &str) -> bool {
    [property::LIVENESS, property::CLIENT_REQUEST].contains(&property)
        || property::UNDER_LOAD.contains(&property)
        || property::RECOVERY.contains(&property)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::ProtocolName;
    use crate::scenario::profile::{Profile, SHORTEST_RUN, generate};
    use quorumscope_core::protocols::raft::Rule;

    #[test]
    fn shrunk_scenario_violates_same_property() {
        let plan = Profile::Heavy.plan();
        let failing = (0..50)
            .map(|seed| generate(ProtocolName::Raft, 5, seed, &plan, SHORTEST_RUN, &[Rule::MajorityQuorum]))
            .find_map(|scenario| Some((explore(&scenario).ok()?.first_violation()?, scenario)));
        let (finding, scenario) = failing.expect("without majorities something breaks");
        let shrunk = shrink(&scenario, &finding.property).scenario;
        assert!(explore(&shrunk).expect("it can run").violates(&finding.property));
        assert!(shrunk.steps.len() < scenario.steps.len() / 2, "{}", shrunk.to_toml());
        assert!(shrunk.until < scenario.until);
    }

    /// The violation needs only three nodes and two elections. The scenario has five nodes, twelve requests and
    /// long idle periods.
    #[test]
    fn shrinker_removes_nodes_time_and_requests() {
        let text = r#"
            protocol = "raft"
            nodes = 5
            until = "4s"
            protocol-config = { pre_vote = false, check_quorum = false }
            rules = { "raft.up-to-date-check" = false }
            client = [{ operations = 6 }, { operations = 6 }]
            step = [
                { at = "0s", partition = [["n1"], ["rest"]] },
                { at = "3s", heal = true },
                { at = "3s", timeout = "n1" },
            ]"#;
        let scenario = Scenario::from_toml(text).expect("a scenario");
        let violation = violation_of(&scenario, property::LEADER_COMPLETENESS).expect("n1 wins with an empty log");
        assert!(violation.at > Time(3_000_000));
        let shrunk = shrink(&scenario, property::LEADER_COMPLETENESS).scenario;
        assert!(explore(&shrunk).expect("it can run").violates(property::LEADER_COMPLETENESS));
        let requests: u32 = (0..shrunk.clients.len()).map(|index| reduce::operation_count(&shrunk, index)).sum();
        assert_eq!((shrunk.nodes.len(), requests), (3, 0), "{}", shrunk.to_toml());
        assert!(shrunk.until < Time(500_000), "{}", shrunk.to_toml());
    }

    #[test]
    fn shrunk_run_ends_at_non_linearizable_response() {
        let witness = include_str!("../../../../scenarios/witness/exactly-once.toml");
        let scenario = Scenario::from_toml(witness).expect("a scenario");
        let mut shrunk = shrink(&scenario, property::LINEARIZABILITY).scenario;
        assert!(shrunk.until < scenario.until);
        assert!(explore(&shrunk).expect("it can run").violates(property::LINEARIZABILITY));
        shrunk.end_at(Time(shrunk.until.0 - 2));
        assert!(!explore(&shrunk).expect("it can run").violates(property::LINEARIZABILITY));
    }
}
