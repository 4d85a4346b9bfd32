//! Shrinks a scenario while it still violates the same property.
//!
//! The shrinker removes steps in halves, quarters and so on down to single steps, and then in pairs, such as a crash
//! and its restart. It also reduces clients and operations, and truncates the run after the violation. A candidate is
//! accepted only if all its steps can be executed and it violates the same property. For a liveness failure, a
//! candidate must not leave any additional fault active, so a heal step can only be removed together with its
//! partition.

use quorumscope_core::types::Time;

use super::Bisection;
use super::one_seed::{explore, violation_of};
use crate::check::property;
use crate::scenario::Scenario;
use crate::sim::ActiveFaults;

/// The maximum number of candidate runs per shrink.
const MAX_RUNS: u32 = 1_000;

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
    let mut shrinking = Shrinker::new(scenario, property);
    while shrinking.step() {}
    ShrinkResult { scenario: shrinking.best, runs: shrinking.runs }
}

/// A shrink in progress. The caller may pause or stop after each step.
#[derive(Clone, Debug)]
pub struct Shrinker {
    best: Scenario,
    property: String,
    /// For a liveness failure: the faults that may remain active.
    remaining_faults: Option<ActiveFaults>,
    next: Attempt,
    /// Whether the current round has shortened the scenario.
    improved: bool,
    runs: u32,
    events: u64,
}

/// The candidates of one round, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    /// End the run at the violation.
    Tail,
    /// Drop adjacent steps.
    Steps(Bisection),
    /// Drop two steps.
    Pair(usize, usize),
    /// Drop this client.
    Client(usize),
    /// Halve the operations of this client.
    Operations(usize),
    /// Disable message loss.
    Loss,
    /// Disable message duplication.
    Duplicates,
    /// Nothing is left to try.
    Done,
}

impl Shrinker {
    /// Starts shrinking a scenario that violates `property`.
    #[must_use]
    pub fn new(scenario: &Scenario, property: &str) -> Self {
        let of_progress = [property::LIVENESS, property::CLIENT_REQUEST].contains(&property);
        let remaining_faults =
            if of_progress { explore(scenario).ok().and_then(|outcome| outcome.remaining_faults) } else { None };
        let (best, property) = (scenario.clone(), property.into());
        Self { best, property, remaining_faults, next: Attempt::Tail, improved: false, runs: 0, events: 0 }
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

    /// Tries at most one candidate. Returns false once nothing is left to try.
    pub fn step(&mut self) -> bool {
        let (steps, clients) = (self.best.steps.len(), self.best.clients.len());
        self.next = match self.next {
            _ if self.runs >= MAX_RUNS => Attempt::Done,
            Attempt::Tail => {
                self.cut_tail();
                Attempt::Steps(Bisection::of(self.best.steps.len()))
            }
            Attempt::Steps(mut halves) => match halves.next(steps) {
                Some(part) => {
                    if !self.try_candidate(&|candidate| _ = candidate.steps.drain(part.clone())) {
                        halves.keep();
                    }
                    Attempt::Steps(halves)
                }
                None => Attempt::Pair(0, 1),
            },
            Attempt::Pair(first, _) if first >= steps => Attempt::Client(0),
            Attempt::Pair(first, second) if second >= steps => Attempt::Pair(first + 1, first + 2),
            Attempt::Pair(first, second) => {
                let dropped = self.try_candidate(&|candidate| {
                    candidate.steps.remove(second);
                    candidate.steps.remove(first);
                });
                Attempt::Pair(first, if dropped { second } else { second + 1 })
            }
            Attempt::Client(index) if index >= clients => Attempt::Loss,
            Attempt::Client(index) => {
                let dropped = clients > 1 && self.try_candidate(&|candidate| _ = candidate.clients.remove(index));
                if dropped { Attempt::Client(index) } else { Attempt::Operations(index) }
            }
            Attempt::Operations(index) => {
                let halved = self.try_candidate(&|candidate| {
                    if let Some(workload) = candidate.clients.get_mut(index).and_then(|it| it.workload.as_mut()) {
                        workload.operations /= 2;
                    }
                });
                if halved { Attempt::Operations(index) } else { Attempt::Client(index + 1) }
            }
            Attempt::Loss => {
                self.try_candidate(&|candidate| candidate.network.drop_ppm = 0);
                Attempt::Duplicates
            }
            Attempt::Duplicates => {
                self.try_candidate(&|candidate| candidate.network.duplicate_ppm = 0);
                if core::mem::take(&mut self.improved) { Attempt::Tail } else { Attempt::Done }
            }
            Attempt::Done => Attempt::Done,
        };
        self.next != Attempt::Done
    }

    /// Applies `change` and keeps it if the scenario still violates the same property.
    fn try_candidate(&mut self, change: &dyn Fn(&mut Scenario)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        if candidate == self.best {
            return false;
        }
        self.runs += 1;
        let Ok(outcome) = explore(&candidate) else { return false };
        self.events += outcome.events;
        let stands = outcome.remaining_faults.zip(self.remaining_faults);
        let counts = outcome.violates(&self.property) && stands.is_none_or(|(found, may)| found.is_within(&may));
        if counts {
            (self.best, self.improved) = (candidate, true);
        }
        counts
    }

    /// Ends the run right after the violation. Liveness failures are skipped, because they have no single instant.
    fn cut_tail(&mut self) {
        if [property::LIVENESS, property::CLIENT_REQUEST].contains(&self.property.as_str()) {
            return;
        }
        let Some(found) = violation_of(&self.best, &self.property) else { return };
        let until = Time(found.at.0.saturating_add(1));
        if until < self.best.until {
            self.try_candidate(&|candidate| candidate.end_at(until));
        }
    }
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
            .find_map(|scenario| Some((explore(&scenario).ok()?.first()?, scenario)));
        let (finding, scenario) = failing.expect("without majorities something breaks");
        let shrunk = shrink(&scenario, &finding.property).scenario;
        assert!(explore(&shrunk).expect("it can run").violates(&finding.property));
        assert!(shrunk.steps.len() < scenario.steps.len() / 2, "{}", shrunk.to_toml());
        assert!(shrunk.until < scenario.until);
    }

    #[test]
    fn shrunk_run_ends_at_non_linearizable_response() {
        let witness = include_str!("../../../tests/scenarios/witness/exactly-once.toml");
        let scenario = Scenario::from_toml(witness).expect("a scenario");
        let mut shrunk = shrink(&scenario, property::LINEARIZABILITY).scenario;
        assert!(shrunk.until < scenario.until);
        assert!(explore(&shrunk).expect("it can run").violates(property::LINEARIZABILITY));
        shrunk.end_at(Time(shrunk.until.0 - 2));
        assert!(!explore(&shrunk).expect("it can run").violates(property::LINEARIZABILITY));
    }

    #[test]
    fn shrunk_liveness_failure_depends_on_disabled_rule() {
        let plan = crate::explore::targeted_search::plan(Rule::HotStuffTimeoutCertificates);
        let off = [Rule::HotStuffTimeoutCertificates];
        let failing = (0..20)
            .map(|seed| generate(ProtocolName::HotStuff, 4, seed, &plan, SHORTEST_RUN, &off))
            .find(|scenario| explore(scenario).is_ok_and(|outcome| outcome.violates(property::LIVENESS)));
        let shrunk = shrink(&failing.expect("without them nothing goes on"), property::LIVENESS).scenario;
        assert!(explore(&shrunk).expect("it can run").violates(property::LIVENESS), "{}", shrunk.to_toml());
        let mut sound = shrunk.clone();
        sound.rules_off.clear();
        assert!(!explore(&sound).expect("it can run").violates(property::LIVENESS), "{}", shrunk.to_toml());
    }

    /// Without the step that heals the client's links, progress would also fail, but not because of the rule.
    #[test]
    fn shrunk_liveness_failure_leaves_no_new_faults() {
        let witness = include_str!("../../../tests/scenarios/witness/hotstuff-timeout-certificates.toml");
        let noise = "[[step]]\nat = \"2s\"\nduplication = 0.1\n[[step]]\nat = \"3s\"\nduplication = 0\n\n[[expect]]";
        let text = witness.replace("[[expect]]", noise);
        let scenario =
            Scenario { signer: crate::keys::Scheme::Cheap, ..Scenario::from_toml(&text).expect("a scenario") };
        let before = explore(&scenario).expect("it can run");
        assert!(before.violates(property::LIVENESS), "{:?}", before.violations);
        let shrunk = shrink(&scenario, property::LIVENESS).scenario;
        assert!(shrunk.steps.len() + 2 <= scenario.steps.len(), "{}", shrunk.to_toml());
        let outcome = explore(&shrunk).expect("it can run");
        assert!(outcome.violates(property::LIVENESS), "{}", shrunk.to_toml());
        let stands = outcome.remaining_faults.expect("it was judged");
        assert_eq!((stands.cut, stands.duplicate_ppm), (0, 0), "{}", shrunk.to_toml());
        assert!(stands.away <= 1, "n4 has crashed for good: {}", shrunk.to_toml());
        let mut sound = shrunk.clone();
        sound.rules_off.clear();
        assert!(!explore(&sound).expect("it can run").violates(property::LIVENESS), "{}", shrunk.to_toml());
    }
}
