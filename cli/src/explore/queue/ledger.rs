//! The coordinator's state machine: assigns seed ranges, deduplicates results and detects the end of the sweep.
//!
//! This module does no I/O. The queue may lose or duplicate jobs, so the ledger is the source of truth for progress.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::explore::tally::Tally;

/// The target duration of a job: short enough that a killed worker loses little, long enough to keep server load low.
const JOB_DURATION: Duration = Duration::from_secs(10);

/// The job size, in seeds, before the workers' speed is known and near the end of the sweep.
const SMALL_JOB_SEEDS: u64 = 8;

/// The number of unclaimed jobs to keep queued. Each claim frees a slot, so any number of workers stays busy.
const WAITING_JOBS: usize = 8;

/// The maximum number of claims per job. A job claimed this often without a result probably crashes its workers.
pub(super) const MAX_CLAIMS: u32 = 10;

/// The state of one sweep.
pub(super) struct Ledger {
    /// The seeds not yet assigned to a job.
    unassigned: Range<u64>,
    keep_going: bool,
    /// The jobs without a result, keyed by their first seed.
    open_jobs: BTreeMap<u64, OpenJob>,
    tally: Tally,
    /// The total time that workers spent on the runs in `tally`.
    work_time: Duration,
}

struct OpenJob {
    end: u64,
    claims: u32,
}

/// The outcome of a worker's attempt to claim a job.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ClaimOutcome {
    Granted,
    /// The range has a result, or the sweep no longer needs one.
    NotNeeded,
    /// The job has exceeded [`MAX_CLAIMS`].
    TooManyClaims,
}

impl Ledger {
    pub(super) fn new(seeds: Range<u64>, keep_going: bool) -> Self {
        Self {
            unassigned: seeds,
            keep_going,
            open_jobs: BTreeMap::new(),
            tally: Tally::default(),
            work_time: Duration::ZERO,
        }
    }

    /// Returns the next job to enqueue, or `None` if no seeds are left or enough jobs are unclaimed.
    pub(super) fn next_job(&mut self) -> Option<Range<u64>> {
        let unclaimed_jobs = self.open_jobs.values().filter(|job| job.claims == 0).count();
        if self.unassigned.is_empty() || unclaimed_jobs >= WAITING_JOBS {
            return None;
        }
        let remaining = self.unassigned.end - self.unassigned.start;
        let size_by_speed = match self.tally.runs {
            0 => SMALL_JOB_SEEDS,
            runs => (runs as f64 * JOB_DURATION.div_duration_f64(self.work_time)) as u64,
        };
        // Jobs shrink towards the end, so that the workers finish together.
        let max_size = (remaining / (2 * WAITING_JOBS as u64)).max(SMALL_JOB_SEEDS);
        let size = size_by_speed.min(max_size).clamp(1, remaining);

        let job = self.unassigned.start..self.unassigned.start + size;
        self.unassigned.start = job.end;
        self.open_jobs.insert(job.start, OpenJob { end: job.end, claims: 0 });
        Some(job)
    }

    /// Records a worker's claim on `seeds` and decides whether it may run them.
    pub(super) fn claim(&mut self, seeds: &Range<u64>) -> ClaimOutcome {
        let Some(job) = self.find_open_job(seeds) else { return ClaimOutcome::NotNeeded };
        job.claims += 1;
        if job.claims > MAX_CLAIMS { ClaimOutcome::TooManyClaims } else { ClaimOutcome::Granted }
    }

    /// Counts the first complete result of a job, and ignores all others.
    pub(super) fn record_result(&mut self, seeds: &Range<u64>, tally: Tally, elapsed: Duration) {
        if self.find_open_job(seeds).is_none() || !tally.is_consistent(seeds, self.keep_going) {
            return;
        }
        self.open_jobs.remove(&seeds.start);
        self.tally.add(tally);
        self.work_time = self.work_time.saturating_add(elapsed);
        // Lower ranges stay open, because one of them may hold the first failure.
        if !self.keep_going
            && let Some(failed_seed) = self.tally.first_failed
        {
            self.unassigned.end = self.unassigned.start;
            self.open_jobs.retain(|first_seed, _| *first_seed < failed_seed);
        }
    }

    /// Returns the jobs that have no result yet.
    pub(super) fn open_jobs(&self) -> Vec<Range<u64>> {
        self.open_jobs.iter().map(|(first_seed, job)| *first_seed..job.end).collect()
    }

    pub(super) fn is_finished(&self) -> bool {
        self.unassigned.is_empty() && self.open_jobs.is_empty()
    }

    pub(super) fn tally(&self) -> &Tally {
        &self.tally
    }

    fn find_open_job(&mut self, seeds: &Range<u64>) -> Option<&mut OpenJob> {
        self.open_jobs.get_mut(&seeds.start).filter(|job| job.end == seeds.end)
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::rng::Rng;

    use super::*;

    /// The result of a worker for which every 97th seed from 500 on fails.
    fn worker_tally(seeds: &Range<u64>, keep_going: bool) -> Tally {
        let mut tally = Tally::default();
        for seed in seeds.clone() {
            let failed_seed = (seed >= 500 && seed % 97 == 0).then_some(seed);
            let seeds_failed = failed_seed.is_some().into();
            tally.add(Tally { runs: 1, events: seed, seeds_failed, first_failed: failed_seed, ..Tally::default() });
            if failed_seed.is_some() && !keep_going {
                break;
            }
        }
        tally
    }

    /// The final tally equals that of a sweep on a single machine.
    #[test]
    fn ledger_tolerates_duplicate_late_and_lost_results() {
        for (round, keep_going) in (0..100).zip([true, false].into_iter().cycle()) {
            let mut rng = Rng::new(round, 1);
            let seeds = 3..2_000;
            let mut ledger = Ledger::new(seeds.clone(), keep_going);
            let mut queue = Vec::new();
            while !ledger.is_finished() {
                queue.extend(std::iter::from_fn(|| ledger.next_job()));
                if queue.is_empty() {
                    queue = ledger.open_jobs();
                }
                let job = queue.swap_remove(rng.below(queue.len() as u64) as usize);
                ledger.claim(&job);
                for _ in 0..rng.below(3) {
                    ledger.record_result(&job, worker_tally(&job, keep_going), Duration::from_millis(rng.below(3_000)));
                }
            }
            let expected = worker_tally(&seeds, keep_going);
            assert_eq!(ledger.tally().first_failed, expected.first_failed);
            assert!(!keep_going || *ledger.tally() == expected, "round {round}");
        }
    }

    #[test]
    fn job_size_adapts_to_worker_speed() {
        let mut ledger = Ledger::new(0..1_000_000, true);
        let first_job = ledger.next_job().unwrap();
        ledger.record_result(&first_job, worker_tally(&first_job, true), Duration::from_millis(250));
        assert_eq!(ledger.next_job(), Some(8..8 + 320));
    }

    #[test]
    fn ledger_ignores_incomplete_result() {
        let mut ledger = Ledger::new(0..8, true);
        let job = ledger.next_job().unwrap();
        ledger.record_result(&job, worker_tally(&(0..7), true), JOB_DURATION);
        assert_eq!(ledger.open_jobs(), [job]);
    }

    #[test]
    fn claim_fails_after_max_claims() {
        let mut ledger = Ledger::new(0..8, true);
        let job = ledger.next_job().unwrap();
        for _ in 0..MAX_CLAIMS {
            assert_eq!(ledger.claim(&job), ClaimOutcome::Granted);
        }
        assert_eq!(ledger.claim(&job), ClaimOutcome::TooManyClaims);
    }
}
