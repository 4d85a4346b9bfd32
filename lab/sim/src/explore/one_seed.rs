//! Runs and checks one seed.
//!
//! The simulator checks the protocol's properties after every event. This module checks those that need the whole run:
//! progress in the final fault-free period (see `progress`), and linearizability. If the linearizability search is
//! inconclusive, the run is *undecided*: it neither passes nor fails.

use quorumscope_core::types::{Digest, Time};

use super::progress::{ProgressMonitor, ProgressResult};
use crate::check::linearizable::{self, Verdict};
use crate::check::liveness::Unchecked;
use crate::check::property;
use crate::scenario::{LINEARIZABILITY_BUDGET, Run, Scenario, ScenarioError};
use crate::sim::{ActiveFaults, Coverage};
use crate::state::Violation;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The violations, in the order found.
    pub violations: Vec<Violation>,
    /// Whether the linearizability search ran out of budget.
    pub undecided: bool,
    /// The reason why progress could not be checked, if any.
    pub unchecked: Option<Unchecked>,
    /// The number of simulated events.
    pub events: u64,
    /// The length of the run in virtual time.
    pub virtual_time: Time,
    /// The number of committed entries, according to the oracle.
    pub committed: u64,
    /// The digest of the run.
    pub digest: Digest,
    /// The run's coverage.
    pub coverage: Coverage,
    /// The faults still active at the liveness deadline; `None` if liveness was not checked.
    pub remaining_faults: Option<ActiveFaults>,
    /// Whether the run ends with a cut link, a node that is away, or a slow or hung disk.
    pub has_lasting_faults: bool,
}

/// The first violation of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of the violated property.
    pub property: String,
    /// The time of the violation.
    pub at: Time,
}

impl Outcome {
    /// Whether any property was violated.
    #[must_use]
    pub fn failed(&self) -> bool {
        !self.violations.is_empty()
    }

    /// The first violation, if any.
    #[must_use]
    pub fn first_violation(&self) -> Option<Finding> {
        let violation = self.violations.first()?;
        Some(Finding { property: violation.property.clone(), at: violation.at })
    }

    /// Whether this property was violated.
    #[must_use]
    pub fn violates(&self, property: &str) -> bool {
        self.violations.iter().any(|violation| violation.property == property)
    }
}

/// Runs a scenario with all checks.
///
/// # Errors
/// Fails if the scenario's settings are invalid.
pub fn explore(scenario: &Scenario) -> Result<Outcome, ScenarioError> {
    let mut run = Run::new(scenario)?;
    let progress = run_monitored(&mut run);
    Ok(collect_outcome(&run, progress))
}

/// Like [`explore`], and also returns whether the run has checked `property`.
///
/// # Errors
/// Fails if the scenario's settings are invalid.
pub fn explore_property(scenario: &Scenario, property: &str) -> Result<(Outcome, bool), ScenarioError> {
    let mut run = Run::new(scenario)?;
    let progress = run_monitored(&mut run);
    let check_has_run = if property::RECOVERY.contains(&property) {
        progress.unchecked.is_none() && progress.exercised.contains(&property)
    } else if [property::LIVENESS, property::CLIENT_REQUEST].contains(&property) {
        progress.unchecked.is_none()
    } else {
        run.simulation().why_unchecked(property).is_none()
    };
    let outcome = collect_outcome(&run, progress);
    let is_checked = check_has_run || outcome.violates(property);
    Ok((outcome, is_checked))
}

fn run_monitored(run: &mut Run) -> ProgressResult {
    run.set_recording(false);
    let mut monitor = ProgressMonitor::new(run);
    while monitor.next_at().is_some() {
        monitor.advance(run);
    }
    run.run_to_end();
    monitor.finish(run)
}

fn collect_outcome(run: &Run, progress: ProgressResult) -> Outcome {
    let ProgressResult { violations: mut final_violations, unchecked, remaining_faults, .. } = progress;
    let simulation = run.simulation();
    let now = simulation.now();

    let mut undecided = false;
    match linearizable::check(simulation.history(), LINEARIZABILITY_BUDGET) {
        Verdict::Linearizable => {}
        Verdict::NotLinearizable(detail) => {
            final_violations.push(Violation {
                at: now,
                node: None,
                property: property::LINEARIZABILITY.into(),
                detail,
            });
        }
        Verdict::Undecided => undecided = true,
    }

    let mut violations = simulation.violations().to_vec();
    // A step that fails after a violation is not reported as a separate finding.
    if let Some(error) = run.error()
        && violations.is_empty()
    {
        final_violations.push(Violation {
            at: now,
            node: None,
            property: UNPLAYABLE.into(),
            detail: error.to_string(),
        });
    }
    violations.extend(final_violations);

    let (_, max_disk_latency) = run.scenario().disk;
    Outcome {
        violations,
        undecided,
        unchecked,
        events: simulation.events(),
        virtual_time: now,
        committed: simulation.decided().len() as u64,
        digest: simulation.digest(),
        coverage: simulation.coverage().clone(),
        remaining_faults,
        has_lasting_faults: simulation.active_faults().has_lasting_fault(max_disk_latency),
    }
}

/// Runs a scenario and returns the first violation of `property`.
///
/// [`explore`] reports a linearizability violation at the end of the run. This function instead dates it to the first
/// response that makes the history non-linearizable.
#[must_use]
pub fn violation_of(scenario: &Scenario, property: &str) -> Option<Violation> {
    let outcome = explore(scenario).ok()?;
    let mut violation = outcome.violations.into_iter().find(|violation| violation.property == property)?;
    if property != property::LINEARIZABILITY {
        return Some(violation);
    }

    // Every prefix of a linearizable history is linearizable, so a binary search finds the moment.
    let mut linearizable_run = Run::new(scenario).ok()?;
    linearizable_run.set_recording(false);
    let mut linearizable_until = Time(0);
    while linearizable_until.0 + 1 < violation.at.0 {
        let middle = Time(linearizable_until.0.midpoint(violation.at.0));
        let mut run = linearizable_run.clone();
        run.run_until(middle);
        match linearizable::check(run.simulation().history(), LINEARIZABILITY_BUDGET) {
            Verdict::NotLinearizable(detail) => {
                violation.at = middle;
                violation.detail = detail;
            }
            Verdict::Linearizable => {
                linearizable_run = run;
                linearizable_until = middle;
            }
            Verdict::Undecided => break,
        }
    }
    Some(violation)
}

/// The property name under which a failed scenario step is reported.
pub const UNPLAYABLE: &str = "steps can be carried out";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocols::ProtocolName;
    use crate::scenario::profile::{Profile, SHORTEST_RUN, generate};
    use crate::sweep;
    use quorumscope_core::protocols::raft::Rule;

    fn explore_raft(profile: Profile, seed: u64, rules_off: &[Rule]) -> Outcome {
        explore_generated(ProtocolName::Raft, 5, profile, seed, rules_off)
    }

    fn explore_generated(
        protocol: ProtocolName,
        nodes: u32,
        profile: Profile,
        seed: u64,
        rules_off: &[Rule],
    ) -> Outcome {
        explore(&generate(protocol, nodes, seed, &profile.plan(), SHORTEST_RUN, rules_off)).expect("it can run")
    }

    #[test]
    fn honest_runs_pass_and_reach_required_coverage() {
        for protocol in ProtocolName::ALL.into_iter().step_by(sweep::long::stride()) {
            let nodes = if protocol.is_bft() { 4 } else { 5 };
            for profile in [Profile::Light, Profile::None, Profile::Heavy].into_iter().step_by(sweep::long::stride()) {
                let run_name = format!("{} {}", protocol.name(), profile.name());
                let mut coverage = Coverage::default();
                for seed in sweep::long::seeds(0..20) {
                    let outcome = explore_generated(protocol, nodes, profile, seed, &[]);
                    assert!(
                        !outcome.failed() && !outcome.undecided,
                        "{run_name} seed {seed}: {:?}",
                        outcome.violations
                    );
                    coverage.add(&outcome.coverage);
                }
                for name in profile.required_counters(protocol) {
                    let count = coverage.iter().find(|(counter, _)| *counter == name).map(|(_, count)| count);
                    assert!(count.is_some_and(|count| count > 0 || !sweep::long::is_complete()), "{run_name}: {name}");
                }
            }
        }
    }

    #[test]
    #[ignore = "slow without optimisation"]
    fn heavy_cas_runs_are_linearizable_and_round_trip() {
        for protocol in ProtocolName::ALL {
            let scenarios = (0..).map(|seed| generate(protocol, 4, seed, &Profile::Heavy.plan(), SHORTEST_RUN, &[]));
            let has_swaps = |scenario: &Scenario| {
                scenario.clients.iter().any(|client| client.workload.is_some_and(|workload| workload.swaps))
            };
            for scenario in scenarios.filter(has_swaps).take(sweep::long::seeds(0..10).count()) {
                assert_eq!(
                    Scenario::from_toml(&scenario.to_toml()).expect("it is a scenario").clients,
                    scenario.clients
                );
                let outcome = explore(&scenario).expect("it can run");
                assert!(!outcome.failed() && !outcome.undecided, "{}: {:?}", scenario.name, outcome.violations);
            }
        }
    }

    #[test]
    fn compare_and_swap_acquires_lock() {
        let text = include_str!("../../../../scenarios/compare-and-swap.toml");
        let scenario = Scenario::from_toml(text).expect("it is a scenario");
        let mut run = Run::new(&scenario).expect("it can run");
        run.run_to_end();
        assert!(run.succeeded(), "{:?} {:?}", run.error(), run.expectations());
        assert_eq!(linearizable::check(run.simulation().history(), 1_000), Verdict::Linearizable);
        assert_eq!(
            Scenario::from_toml(&scenario.to_toml()).expect("it is a scenario").steps.len(),
            scenario.steps.len()
        );
    }

    #[test]
    fn overlapping_reads_stay_within_search_budget() {
        let text = include_str!("../../../../scenarios/overlapping-reads.toml");
        let scenario = Scenario::from_toml(text).expect("it is a scenario");
        for seed in sweep::seeds(0..40) {
            let outcome = explore(&Scenario { seed, ..scenario.clone() }).expect("it can run");
            assert!(!outcome.failed() && !outcome.undecided, "seed {seed}: {:?}", outcome.violations);
        }
    }

    #[test]
    fn same_seed_gives_same_digest() {
        assert_eq!(explore_raft(Profile::Heavy, 3, &[]).digest, explore_raft(Profile::Heavy, 3, &[]).digest);
    }

    #[test]
    fn heavy_faults_expose_disabled_majority_quorum() {
        let failing_seed = (0..20).find(|seed| explore_raft(Profile::Heavy, *seed, &[Rule::MajorityQuorum]).failed());
        assert!(failing_seed.is_some());
    }
}
