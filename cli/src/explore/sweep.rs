//! Parallel exploration of a range of seeds.

use std::ops::Range;
use std::time::{Duration, Instant};

use quorumscope_lab::check::property::LIVENESS;
use quorumscope_lab::explore::{Outcome, explore_property};
use quorumscope_lab::scenario::ScenarioError;

use super::search::SearchPlan;
use super::tally::Tally;
use crate::parallel;

/// The result of a sweep, or of all its parts.
#[derive(Debug, Default)]
pub(super) struct SweepResult {
    pub(super) tally: Tally,
    /// The outcome of the lowest failing seed, if this process ran it.
    pub(super) failure: Option<Outcome>,
    /// The elapsed wall-clock time.
    pub(super) elapsed: Duration,
}

/// Explores all seeds of the range, or up to the first that fails.
pub(super) fn sweep(search_plan: &SearchPlan, seeds: Range<u64>, threads: usize) -> Result<SweepResult, ScenarioError> {
    let started = Instant::now();
    let bar = parallel::progress_bar(seeds.end - seeds.start);
    let run = |_, seed| {
        let scenario = search_plan.scenario(seed);
        let has_spare = scenario.nodes.len() > search_plan.search.nodes as usize;
        let (outcome, is_checked) = explore_property(&scenario, search_plan.property.unwrap_or(LIVENESS))?;
        let tally = Tally::from_run(seed, &outcome, has_spare, search_plan.is_failure(&outcome));
        Ok((Tally { property_unchecked: u64::from(!is_checked), ..tally }, outcome))
    };
    let ends_sweep = |(tally, _): &(Tally, Outcome)| tally.seeds_failed > 0 && !search_plan.search.keep_going;
    let mut result = SweepResult::default();
    let status = parallel::sweep(seeds, threads, run, ends_sweep, |(tally, outcome)| {
        let failed_seed = tally.first_failed;
        result.tally.add(tally);
        if let Some(seed) = failed_seed
            && result.tally.first_failed == Some(seed)
        {
            bar.set_message(format!("seed {seed} failed"));
            result.failure = Some(outcome);
        }
        bar.inc(1);
    });
    bar.finish_and_clear();
    status.map(|()| SweepResult { elapsed: started.elapsed(), ..result })
}
