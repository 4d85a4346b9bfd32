//! Checks progress in the fault-free period at the end of a run.
//!
//! A [`ProgressMonitor`] stops the run at the deadline of `check::liveness`, and at regular samples for
//! `check::recovery`. It only observes, so the run keeps its digest. If the protocol guarantees no progress in that
//! period, the result gives the reason.

use quorumscope_core::types::{Time, TimeDelta};

use crate::check::excuse::Excuses;
use crate::check::liveness::{FaultFreePeriod, Unchecked};
use crate::check::property::{CLIENT_REQUEST, COMMITS_UNDER_LOAD};
use crate::check::recovery::{Guarantees, RecoveryChecks};
use crate::scenario::{Overload, Run, StepCommand, possible_overload, postpone_to_first_request};
use crate::sim::ActiveFaults;
use crate::state::Violation;

/// The number of samples within one liveness bound.
const SAMPLES_PER_BOUND: u64 = 16;

/// The shortest time between samples. It bounds their number if the timeouts are tiny.
const MIN_SAMPLE_INTERVAL: TimeDelta = TimeDelta::from_millis(10);

/// The page's search shows no failure of `check::recovery`, so its download omits those checks.
const HAS_RECOVERY_CHECKS: bool = cfg!(not(target_family = "wasm"));

/// The result of the checks in the fault-free period.
#[derive(Clone, Debug, Default)]
pub struct ProgressResult {
    /// The first violation of each property.
    pub violations: Vec<Violation>,
    /// The reason why at least one of the checks could not run.
    pub unchecked: Option<Unchecked>,
    /// The properties of `check::recovery` that had something to check.
    pub(crate) exercised: Vec<&'static str>,
    /// The faults still active at the liveness deadline; `None` if the run did not reach it.
    pub remaining_faults: Option<ActiveFaults>,
}

/// Checks the progress of one run. Call [`advance`](Self::advance) until [`next_at`](Self::next_at) returns `None`.
#[derive(Clone, Debug)]
pub struct ProgressMonitor {
    period: FaultFreePeriod,
    /// The period of the liveness check, until that check has run.
    pending_liveness: Option<FaultFreePeriod>,
    next_sample_at: Option<Time>,
    recovery: Option<RecoveryChecks>,
    excuses: Excuses,
    /// The reason for the first violation that was excused.
    excused_by: Option<Unchecked>,
    result: ProgressResult,
}

impl ProgressMonitor {
    /// Creates the monitor of a run that has not passed its last fault.
    #[must_use]
    pub fn new(run: &Run) -> Self {
        let scenario = run.scenario();
        let period = run.fault_free_period();
        let result = ProgressResult::default();
        let mut monitor = Self {
            period,
            pending_liveness: None,
            next_sample_at: None,
            recovery: None,
            excuses: Excuses::default(),
            excused_by: None,
            result,
        };

        let (_, max_latency) = scenario.network.latency;
        let overload = possible_overload(scenario);
        if period.deadline() >= scenario.until {
            monitor.result.unchecked = Some(Unchecked::TooShort);
        } else if !scenario.settings.sweep(scenario.protocol).guarantees_liveness(max_latency) {
            monitor.result.unchecked = Some(Unchecked::Timing);
        } else if overload == Overload::Always || (overload == Overload::WithLargeValues && !HAS_RECOVERY_CHECKS) {
            monitor.result.unchecked = Some(Unchecked::Bandwidth);
        } else {
            monitor.pending_liveness = Some(postpone_to_first_request(scenario, period));
            if HAS_RECOVERY_CHECKS {
                monitor.next_sample_at = Some(period.begins);
            }
        }
        monitor
    }

    /// The time of the next check; `None` if all are done. The run must not pass it before [`Self::advance`].
    #[must_use]
    pub fn next_at(&self) -> Option<Time> {
        let Some(period) = self.pending_liveness else { return self.next_sample_at };
        let deadline = period.deadline();
        Some(self.next_sample_at.map_or(deadline, |sample| sample.min(deadline)))
    }

    /// Advances `run` to the next check, and performs it.
    pub fn advance(&mut self, run: &mut Run) {
        let Some(at) = self.next_at() else { return };
        run.run_until(at);
        if run.finished() {
            self.next_sample_at = None;
            if self.pending_liveness.take().is_some() {
                self.result.unchecked = Some(Unchecked::TooShort);
            }
        } else if run.fault_free_period() != self.period {
            // A step that waited for a condition has injected another fault.
            *self = Self::new(run);
        } else if HAS_RECOVERY_CHECKS && self.next_sample_at == Some(at) {
            self.check_recovery(run);
        } else if let Some(period) = self.pending_liveness.take() {
            self.check_liveness(run, period);
        }
    }

    /// Returns the result for a run that has ended.
    #[must_use]
    pub fn finish(mut self, run: &Run) -> ProgressResult {
        // The checks under load have their own bounds for slow links and disks. Only the last steady period counts.
        let is_checked_under_load = run.simulation().why_unchecked(COMMITS_UNDER_LOAD).is_none();
        if matches!(self.result.unchecked, Some(Unchecked::Timing | Unchecked::Bandwidth)) && is_checked_under_load {
            self.result.unchecked = None;
        }
        if self.excused_by.is_some() && self.result.violations.is_empty() {
            self.result.unchecked = self.excused_by;
        }
        self.result
    }

    fn check_liveness(&mut self, run: &mut Run, period: FaultFreePeriod) {
        self.result.remaining_faults = Some(run.simulation().active_faults());
        // A leadership transfer may be in progress at the deadline.
        if let Some(transfer) = period.transfer {
            let transfer_deadline = period.deadline() + transfer;
            while run.leader().is_none() && run.simulation().now() < transfer_deadline && run.step() {}
        }
        if run.error().is_some() {
            return;
        }

        let Some(violation) =
            period.check(run.leader(), run.simulation().history(), run.simulation().pending_request_count())
        else {
            return;
        };
        if HAS_RECOVERY_CHECKS && violation.property != CLIENT_REQUEST && self.postpone_liveness(run, period) {
            return;
        }

        let lacks_leader = period.transfer.is_some() && run.leader().is_none();
        let all_clients_give_up = run.scenario().clients.iter().all(|client| client.attempts > 0);
        if violation.property == CLIENT_REQUEST {
            self.result.unchecked.get_or_insert(Unchecked::NoRequest);
        } else if !lacks_leader && all_clients_give_up {
            self.result.unchecked.get_or_insert(Unchecked::NoRetry);
        }
        self.report(violation);
    }

    /// Keeps the first violation of each property that has no excuse.
    fn report(&mut self, violation: Violation) {
        if HAS_RECOVERY_CHECKS
            && let Some(checks) = &self.recovery
            && let Some(reason) = self.excuses.explain(&violation, checks.response_time())
        {
            self.excused_by.get_or_insert(reason);
        } else if self.result.violations.iter().all(|earlier| earlier.property != violation.property) {
            self.result.violations.push(violation);
        }
    }

    /// Postpones a failed liveness check by one sample, if the cluster is committing a backlog. Returns whether it did.
    fn postpone_liveness(&mut self, run: &Run, period: FaultFreePeriod) -> bool {
        let Some(checks) = &self.recovery else { return false };
        let latest_deadline = period.begins + self.period.within + checks.queueing_time();
        if latest_deadline <= period.deadline() {
            return false;
        }
        let deadline = self.next_sample_at.map_or(latest_deadline, |sample| sample.min(latest_deadline));
        if deadline < run.until() {
            self.pending_liveness = Some(FaultFreePeriod { within: deadline - period.begins, ..period });
        } else {
            self.result.unchecked = Some(Unchecked::TooShort);
        }
        true
    }

    fn check_recovery(&mut self, run: &mut Run) {
        let now = run.simulation().now();
        let interval = TimeDelta(self.period.within.0 / SAMPLES_PER_BOUND).max(MIN_SAMPLE_INTERVAL);
        let next_sample_at = now + interval;
        self.next_sample_at = if next_sample_at < run.until() { Some(next_sample_at) } else { None };

        let mut sample = match run.sample_recovery() {
            Ok(sample) => sample,
            Err(reason) => {
                self.recovery = None;
                self.result.unchecked = Some(reason);
                return;
            }
        };

        if possible_overload(run.scenario()) == Overload::Never {
            sample.stall_risks.retain(|risk| risk.reason != Unchecked::Bandwidth);
        }
        self.excuses.observe(sample.at, sample.committed, sample.term, &sample.stall_risks);
        let checks = self.recovery.get_or_insert_with(|| {
            RecoveryChecks::new(recovery_guarantees(run), &sample, &run.simulation().setup().names)
        });
        for property in checks.exercised_by(&sample) {
            if !self.result.exercised.contains(&property) {
                self.result.exercised.push(property);
            }
        }
        for violation in checks.observe(sample) {
            self.report(violation);
        }
    }
}

fn recovery_guarantees(run: &Run) -> Guarantees {
    let scenario = run.scenario();
    let within = run.fault_free_period().within;

    // A client may try every other node before it reaches the leader.
    let attempt_time = scenario
        .clients
        .iter()
        .filter_map(|client| client.retry_timeout().max(Some(client.pause)))
        .max()
        .unwrap_or_default();
    let mut attempts = scenario.nodes.len();
    // A leader with a short queue admits only a few of the accumulated requests at a time.
    if run.simulation().coverage().overloaded > 0 {
        attempts += run.simulation().pending_request_count() / 2;
    }
    let leader_search_us = attempt_time.0.saturating_mul(attempts as u64);

    // Each node may fail once as leader, and once more because its timer lags. A step may also force a timeout.
    let node_count = scenario.nodes.len() as u64;
    let timeouts = scenario.steps.iter().filter(|step| matches!(step.command, Some(StepCommand::Timeout(_))));
    let forced_timeouts = timeouts.filter(|step| step.at >= run.fault_free_period().begins).count() as u64;

    Guarantees {
        terms: 2 * (node_count + 1 + forced_timeouts),
        within,
        response: TimeDelta(within.0.saturating_add(leader_search_us)),
        is_byzantine: scenario.protocol.is_bft(),
        block_requests: scenario.settings.hotstuff.max_batch_requests.into(),
        block_time: scenario.settings.hotstuff.max_view_timeout,
    }
}
