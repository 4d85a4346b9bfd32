//! Runs a range of seeds on several threads.

use std::collections::BTreeSet;
use std::ops::Range;

use quorumscope_analysis::journal::Coverage;
use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::parallel;
use quorumscope_cli_common::parallel::progress_bar;
use quorumscope_core::types::Time;
use quorumscope_maelstrom::journal::Event;

use super::runner::{CheckedRun, Runner};
use super::symptoms::{self, Traceback};

/// The result of a sweep.
#[derive(Default)]
pub struct SweepResult {
    pub runs: u64,
    pub seeds_failed: u64,
    pub seeds_undecided: u64,
    pub cluster_sizes: BTreeSet<u32>,
    /// The work of each check, summed over the runs without a failure.
    pub coverage: Vec<Coverage>,
    pub requests: usize,
    pub served: usize,
    pub cas_requests: usize,
    pub cas_succeeded: usize,
    pub seeds_with_traceback: u64,
    /// The first traceback of the lowest seed that has one.
    pub traceback: Option<Traceback>,
    /// The total duration of all runs.
    pub simulated: Time,
    /// The failing run with the lowest seed, or else the undecided one, or else the only run.
    pub reported: Option<CheckedRun>,
}

/// Runs all seeds, or those up to the first that fails or is aborted.
pub fn sweep(
    runner: &Runner<'_>,
    seeds: Range<u64>,
    jobs: usize,
    keep_going: bool,
    run_seed: &(impl Fn(u64) -> Result<CheckedRun, Failure> + Sync),
) -> Result<SweepResult, Failure> {
    let seed_count = seeds.end - seeds.start;
    let bar = progress_bar(seed_count);
    bar.tick();
    let run = |thread, seed| {
        runner.pin_thread(thread);
        let checked_run = run_seed(seed)?;
        match symptoms::detect_other_workload(&checked_run.run.journal) {
            Some(symptom) => Err(Failure::input(format!(
                "the program {symptom}, so it does not serve lin-kv, the only Maelstrom workload that can be tested"
            ))),
            None => Ok(checked_run),
        }
    };
    let ends_sweep = |checked_run: &CheckedRun| {
        let is_aborted = checked_run.run.journal.entries.iter().any(|entry| matches!(entry.event, Event::Aborted(_)));
        !keep_going && (checked_run.verdict.failure.is_some() || is_aborted)
    };

    let mut result = SweepResult::default();
    let status = parallel::sweep(seeds, jobs, run, ends_sweep, |checked_run| {
        result.add(checked_run, seed_count == 1);
        bar.inc(1);
    });
    bar.finish_and_clear();
    status.map(|()| result)
}

impl SweepResult {
    fn add(&mut self, checked_run: CheckedRun, is_only_run: bool) {
        let CheckedRun { run, verdict } = &checked_run;
        self.runs += 1;
        if verdict.failure.is_some() {
            self.seeds_failed += 1;
        }
        if verdict.undecided.is_some() {
            self.seeds_undecided += 1;
        }
        self.cluster_sizes.insert(run.scenario.nodes);
        self.requests += verdict.requests;
        self.served += verdict.served;
        self.cas_requests += verdict.cas_requests;
        self.cas_succeeded += verdict.cas_succeeded;
        self.simulated.0 += run.journal.entries.last().map_or(0, |entry| entry.at.0);

        for coverage in &verdict.coverage {
            match self.coverage.iter_mut().find(|total| total.check == coverage.check) {
                Some(total) => {
                    total.compared += coverage.compared;
                    total.skip_reason = total.skip_reason.max(coverage.skip_reason);
                }
                None => self.coverage.push(coverage.clone()),
            }
        }

        if let Some(traceback) = symptoms::first_traceback(&run.journal) {
            self.seeds_with_traceback += 1;
            if self.traceback.as_ref().is_none_or(|first| traceback.seed < first.seed) {
                self.traceback = Some(traceback);
            }
        }

        let is_reportable = is_only_run || verdict.failure.is_some() || verdict.undecided.is_some();
        let rank = |candidate: &CheckedRun| (candidate.verdict.failure.is_none(), candidate.run.scenario.seed);
        if is_reportable && self.reported.as_ref().is_none_or(|reported| rank(&checked_run) < rank(reported)) {
            self.reported = Some(checked_run);
        }
    }
}
