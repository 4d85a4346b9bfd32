//! Parallel exploration of a range of seeds.
//!
//! Threads take seeds in order and start no higher seed after a failure, so the lowest failing seed is found regardless
//! of thread scheduling.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use quorumscope_lab::explore::{Outcome, explore};
use quorumscope_lab::scenario::ScenarioError;

use super::search::SearchPlan;
use super::tally::Tally;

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
    let began = Instant::now();
    let next = AtomicU64::new(seeds.start);
    let stop = AtomicU64::new(seeds.end);
    let bar = progress(seeds.end - seeds.start);
    let (to_main, results) = mpsc::channel();
    let sweep_result = thread::scope(|scope| {
        for _ in 0..threads {
            let (to_main, next, stop) = (to_main.clone(), &next, &stop);
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let scenario = search_plan.scenario(seed);
                    let has_spare = scenario.nodes.len() > search_plan.search.nodes as usize;
                    let result = explore(&scenario).map(|outcome| {
                        (Tally::of(seed, &outcome, has_spare, search_plan.is_failure(&outcome)), outcome)
                    });
                    let failed = result.as_ref().map_or(true, |(tally, _)| tally.seeds_failed > 0);
                    if result.is_err() || (failed && !search_plan.search.keep_going) {
                        stop.fetch_min(seed, Ordering::Relaxed);
                    }
                    if to_main.send(result).is_err() {
                        return;
                    }
                }
            });
        }
        drop(to_main);
        gather(&results, &bar)
    });
    bar.finish_and_clear();
    sweep_result.map(|sweep_result| SweepResult { elapsed: began.elapsed(), ..sweep_result })
}

type Message = Result<(Tally, Outcome), ScenarioError>;

fn gather(results: &mpsc::Receiver<Message>, bar: &ProgressBar) -> Result<SweepResult, ScenarioError> {
    let mut sweep_result = SweepResult::default();
    for result in results {
        let (tally, outcome) = result?;
        let failed = tally.first_failed;
        sweep_result.tally.add(tally);
        if let Some(seed) = failed.filter(|_| sweep_result.tally.first_failed == failed) {
            bar.set_message(format!("seed {seed} failed"));
            sweep_result.failure = Some(outcome);
        }
        bar.inc(1);
    }
    Ok(sweep_result)
}

/// Creates a progress bar on standard error, hidden unless that is a terminal.
pub(crate) fn progress(seeds: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} seeds, {per_sec}, {eta} left {msg}");
    ProgressBar::new(seeds).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
