//! Shrinks a failed run within a time limit.
//!
//! Removing an early step changes all later elections, so a long scenario shrinks slowly. The search therefore first
//! plays each episode of the run alone, on a new cluster, and continues with one that fails the same check.

use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use quorumscope_analysis::journal::Failure as Finding;
use quorumscope_core::types::Time;
use quorumscope_maelstrom::{FaultSource, FinishedRun, Scenario, TrialOutcome};

use super::Arguments;
use super::runner::{CheckedRun, Runner};

/// The number of seeds with which an episode is played alone. Elections and power losses depend on the seed.
const EPISODE_SEEDS: u64 = 3;

/// Returns the smallest scenario found, or `None` if that does not fail twice in the same way.
pub fn shrink(arguments: &Arguments, runner: &Runner<'_>, run: &FinishedRun, finding: &Finding) -> Option<Scenario> {
    let started = Instant::now();
    let timeout = Duration::from_micros(arguments.shrink_timeout().0);
    let bar = ProgressBar::new_spinner();
    let try_reproduce = |scenario: &Scenario, faults| -> Option<(Time, FinishedRun)> {
        bar.tick();
        let CheckedRun { run, verdict } = runner.run(scenario, faults).ok()?;
        let failure = verdict.failure?;
        if failure.check == finding.check { Some((failure.at, run)) } else { None }
    };

    // Spend up to half of the time on finding an episode that fails alone.
    let episodes = run.episodes.iter().rev().filter(|episode| episode.start <= finding.at);
    let seeds = (0..EPISODE_SEEDS).map(|offset| run.scenario.seed ^ offset);
    let attempts = seeds.flat_map(|seed| episodes.clone().map(move |episode| (seed, *episode)));
    let mut isolated_failure = None;
    for (seed, episode) in attempts {
        if started.elapsed() >= timeout / 2 {
            break;
        }
        let workload = arguments.generate_workload(run.scenario.nodes, seed);
        isolated_failure = try_reproduce(&workload, FaultSource::Episode(arguments.faults, episode));
        if isolated_failure.is_some() {
            break;
        }
    }
    let (failed_at, run) = match &isolated_failure {
        Some((at, isolated_run)) => (*at, isolated_run),
        None => (finding.at, run),
    };

    let mut last_digest = run.digest();
    let scenario = quorumscope_maelstrom::shrink(&run.scenario, failed_at, |candidate| {
        if started.elapsed() >= timeout {
            return TrialOutcome::Stop;
        }
        let Some((at, run)) = try_reproduce(candidate, FaultSource::Replay) else { return TrialOutcome::Passes };
        bar.set_message(format!(
            "shrinking: {} requests, {} faults",
            candidate.request_count(),
            candidate.fault_count()
        ));
        last_digest = run.digest();
        TrialOutcome::Fails(at)
    });

    let is_reproducible =
        try_reproduce(&scenario, FaultSource::Replay).is_some_and(|(_, run)| run.digest() == last_digest);
    bar.finish_and_clear();
    if is_reproducible { Some(scenario) } else { None }
}
