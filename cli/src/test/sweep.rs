//! Runs a range of seeds on several threads.

use std::collections::BTreeSet;
use std::ops::Range;

use quorumscope_core::types::Time;

use super::runner::{CheckedRun, Runner};
use crate::explore::progress;
use crate::failure::Failure;
use crate::parallel;

/// The result of a sweep.
#[derive(Default)]
pub struct SweepResult {
    pub runs: u64,
    pub seeds_failed: u64,
    pub seeds_undecided: u64,
    /// The checks that passed in at least one successful run.
    pub passed: BTreeSet<String>,
    /// The total duration of all runs.
    pub simulated: Time,
    /// The failing run with the lowest seed, or the only run.
    pub reported: Option<CheckedRun>,
}

/// Runs all seeds, or those up to the first that fails.
pub fn sweep(
    runner: &Runner,
    seeds: Range<u64>,
    jobs: usize,
    keep_going: bool,
    run_seed: &(impl Fn(u64) -> Result<CheckedRun, Failure> + Sync),
) -> Result<SweepResult, Failure> {
    let count = seeds.end - seeds.start;
    let bar = progress(count);
    bar.tick();
    let run = |thread, seed| {
        runner.pin_thread(thread);
        run_seed(seed)
    };
    let ends_sweep = |checked: &CheckedRun| !keep_going && checked.verdict.failure.is_some();
    let mut result = SweepResult::default();
    let swept = parallel::sweep(seeds, jobs, run, ends_sweep, |checked| {
        result.add(checked, count == 1);
        bar.inc(1);
    });
    bar.finish_and_clear();
    swept.map(|()| result)
}

impl SweepResult {
    fn add(&mut self, checked: CheckedRun, is_alone: bool) {
        let has_failed = checked.verdict.failure.is_some();
        self.runs += 1;
        self.seeds_failed += u64::from(has_failed);
        self.seeds_undecided += u64::from(checked.verdict.is_undecided);
        self.passed.extend(checked.verdict.held.iter().cloned());
        self.simulated.0 += checked.run.journal.entries.last().map_or(0, |entry| entry.at.0);
        let is_lowest = self.reported.as_ref().is_none_or(|kept| checked.run.scenario.seed < kept.run.scenario.seed);
        if is_alone || (has_failed && is_lowest) {
            self.reported = Some(checked);
        }
    }
}
