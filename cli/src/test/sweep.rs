//! Runs a range of seeds on several threads.
//!
//! Threads take seeds in order and start no higher seed after a failure, so the sweep finds the lowest failing seed.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;

use quorumscope_core::types::Time;

use super::runner::{CheckedRun, Runner};
use crate::explore::progress;
use crate::failure::Failure;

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
    let (next, stop, bar) = (AtomicU64::new(seeds.start), AtomicU64::new(seeds.end), progress(count));
    let (to_main, results) = mpsc::sync_channel(0);
    bar.tick();
    let swept = thread::scope(|scope| {
        for job in (0..jobs).take(count as usize) {
            let (to_main, next, stop) = (to_main.clone(), &next, &stop);
            scope.spawn(move || {
                runner.pin_thread(job);
                while let seed = next.fetch_add(1, Ordering::Relaxed)
                    && seed < stop.load(Ordering::Relaxed)
                {
                    let result = run_seed(seed);
                    if !result.as_ref().is_ok_and(|checked| keep_going || checked.verdict.failure.is_none()) {
                        stop.fetch_min(seed, Ordering::Relaxed);
                    }
                    if to_main.send(result).is_err() {
                        return;
                    }
                }
            });
        }
        drop(to_main);
        let mut swept = SweepResult::default();
        for result in results {
            swept.add(result?, count == 1);
            bar.inc(1);
        }
        Ok(swept)
    });
    bar.finish_and_clear();
    swept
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
