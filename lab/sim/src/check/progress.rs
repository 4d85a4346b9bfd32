//! Checks of progress under a load that never stops.
//!
//! `liveness` asks for one response after the faults end. A cluster can give that response and still never recover: a
//! state transfer may start again at every checkpoint, or every request may cost a view change. These checks watch a
//! *steady period*, in which no fault begins or ends, through samples at regular intervals. `sim::progress` takes the
//! samples, and derives the [`Bounds`] from the run's settings.

use std::collections::VecDeque;

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Term, Time, TimeDelta};

use super::property::{COMMITS_UNDER_LOAD, LATENCY_UNDER_LOAD, REPLICAS_CONVERGE, VIEWS_STABILIZE};
use crate::state::Violation;

/// A replica is *current* if it has applied all that was committed this many samples ago.
pub(crate) const LAG_SAMPLES: u64 = 8;

/// The number of operations over which a client's latency is averaged.
pub(crate) const LATENCY_OPERATIONS: u64 = 20;

/// The promises of a correct cluster in one steady period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    /// The number of voters in a quorum.
    pub(crate) quorum: usize,
    /// The maximum time from a request to its response, while a quorum is current.
    pub(crate) response: TimeDelta,
    /// The maximum number of view changes; `None` if views may change forever.
    pub(crate) view_changes: Option<u64>,
    /// The maximum mean latency after the first `response` of the period; `None` if there is no such promise.
    pub(crate) latency: Option<TimeDelta>,
}

/// The state of the cluster at one instant. All samples of a period list the same replicas and clients.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    pub(crate) at: Time,
    /// The highest committed index.
    pub(crate) committed: LogIndex,
    /// The view or term that a majority has reached. If leaders rotate, the last view that timed out.
    pub(crate) view: Term,
    /// The honest replicas that are connected to the quorum.
    pub(crate) replicas: Vec<ReplicaSample>,
    /// The honest clients with an endless workload.
    pub(crate) clients: Vec<ClientSample>,
}

/// A replica's part of a [`Sample`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaSample {
    pub(crate) node: NodeId,
    pub(crate) is_voter: bool,
    pub(crate) applied: LogIndex,
}

/// A client's part of a [`Sample`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientSample {
    pub(crate) client: ClientId,
    /// The number of operations that the client has begun. It begins each after the previous one has ended.
    pub(crate) operations: u64,
    /// The maximum pause between two operations.
    pub(crate) max_think_time: TimeDelta,
}

/// A replica that is not current.
#[derive(Clone, Copy, Debug)]
struct Lagging {
    since: Time,
    /// The replica's applied index at `since`.
    applied: LogIndex,
    /// The time that the replica has to become current.
    allowance: TimeDelta,
}

/// A client's operation count at an earlier instant.
#[derive(Clone, Copy, Debug)]
struct ClientSnapshot {
    at: Time,
    operations: u64,
    committed: LogIndex,
}

/// The checks of one steady period.
#[derive(Clone, Debug)]
pub(crate) struct ProgressChecks {
    names: Names,
    bounds: Bounds,
    began_at: Time,
    /// The committed index of the latest samples, oldest first.
    committed: VecDeque<LogIndex>,
    /// By replica: its state if it is not current.
    lagging: Vec<Option<Lagging>>,
    /// By client: the sample at which its operation count last changed.
    last_progress: Vec<ClientSnapshot>,
    /// By client: the sample at which its latency window began.
    latency_windows: Vec<ClientSnapshot>,
    view: Term,
    view_changes: u64,
    /// The violated properties. Each is reported once in a period.
    reported_properties: Vec<&'static str>,
    findings: Vec<Violation>,
}

impl ProgressChecks {
    /// Begins a period at its first sample.
    pub(crate) fn new(bounds: Bounds, first: &Sample, names: &Names) -> Self {
        let snapshots: Vec<ClientSnapshot> =
            first.clients.iter().map(|client| ClientSnapshot::new(first, client)).collect();
        Self {
            bounds,
            names: names.clone(),
            began_at: first.at,
            committed: VecDeque::new(),
            lagging: vec![None; first.replicas.len()],
            last_progress: snapshots.clone(),
            latency_windows: snapshots,
            view: first.view,
            view_changes: 0,
            reported_properties: Vec::new(),
            findings: Vec::new(),
        }
    }

    /// Judges the next sample, and returns the number of replicas that have just caught up. `allowance` gives the time
    /// in which a replica with this applied index must catch up.
    pub(crate) fn observe(&mut self, sample: &Sample, allowance: &dyn Fn(LogIndex) -> TimeDelta) -> u64 {
        let caught_up = self.check_convergence(sample, allowance);
        self.check_responses(sample);
        self.check_views(sample);
        self.check_latency(sample);
        caught_up
    }

    /// Whether `property` has a bound in this period, and the period has lasted longer than a response may take. A
    /// replica that still has time to catch up leaves its convergence open.
    pub(crate) fn has_tested(&self, property: &str, now: Time) -> bool {
        let has_bound = match property {
            VIEWS_STABILIZE => self.bounds.view_changes.is_some(),
            LATENCY_UNDER_LOAD => self.bounds.latency.is_some(),
            REPLICAS_CONVERGE => self.are_all_replicas_current(),
            _ => !self.last_progress.is_empty(),
        };
        has_bound && now - self.began_at > self.bounds.response
    }

    /// Whether every replica is current.
    pub(crate) fn are_all_replicas_current(&self) -> bool {
        self.lagging.iter().all(Option::is_none)
    }

    /// Does not count the changes up to `view`.
    pub(crate) fn ignore_view_changes_through(&mut self, view: Term) {
        self.view = view;
    }

    /// Takes the new violations.
    pub(crate) fn take_findings(&mut self) -> Vec<Violation> {
        std::mem::take(&mut self.findings)
    }

    /// Progress is not enough: a replica that installs one outdated snapshot after another never becomes current.
    fn check_convergence(&mut self, sample: &Sample, allowance: &dyn Fn(LogIndex) -> TimeDelta) -> u64 {
        self.committed.push_back(sample.committed);
        if self.committed.len() as u64 <= LAG_SAMPLES {
            return 0;
        }
        let Some(target) = self.committed.pop_front() else { return 0 };
        let mut caught_up = 0;
        for (position, ReplicaSample { node, applied, .. }) in sample.replicas.iter().copied().enumerate() {
            let lag_state = &mut self.lagging[position];
            if applied >= target {
                if lag_state.take().is_some() {
                    caught_up += 1;
                }
                continue;
            }
            let lagging =
                *lag_state.get_or_insert_with(|| Lagging { since: sample.at, applied, allowance: allowance(applied) });
            if sample.at - lagging.since > lagging.allowance {
                let detail = format!(
                    "{node} is reachable, but has been behind since {} ms, and its links allow it to catch up in {} \
                     ms: it went from index {} to {applied}, and the cluster has committed {}",
                    micros_to_millis(lagging.since.0),
                    micros_to_millis(lagging.allowance.0),
                    lagging.applied,
                    sample.committed,
                    node = self.names.node(node)
                );
                self.report(sample, Some(node), REPLICAS_CONVERGE, detail);
            }
        }
        caught_up
    }

    /// Requests may wait while the quorum needs a replica that is catching up. `check_convergence` bounds that time.
    fn check_responses(&mut self, sample: &Sample) {
        let replicas = sample.replicas.iter().zip(&self.lagging);
        let current_voters = replicas.filter(|(replica, lagging)| replica.is_voter && lagging.is_none()).count();
        for (position, client) in sample.clients.iter().enumerate() {
            let earlier = self.last_progress[position];
            if client.operations != earlier.operations || current_voters < self.bounds.quorum {
                self.last_progress[position] = ClientSnapshot::new(sample, client);
            } else if sample.at - (earlier.at + client.max_think_time) > self.bounds.response {
                let detail = format!(
                    "{current_voters} honest voters are connected and current, but {} has had no response since {} ms, and \
                     the bound is {} ms: the committed index went from {} to {}",
                    self.names.given_or_id(Endpoint::Client(client.client)),
                    micros_to_millis(earlier.at.0),
                    micros_to_millis(self.bounds.response.0),
                    earlier.committed,
                    sample.committed
                );
                self.report(sample, None, COMMITS_UNDER_LOAD, detail);
            }
        }
    }

    /// Counts at most one change for each sample. A new instance, such as the hybrid's PBFT, has new timers and begins
    /// a new count.
    fn check_views(&mut self, sample: &Sample) {
        let previous = std::mem::replace(&mut self.view, sample.view);
        if sample.view.instance() != previous.instance() {
            self.view_changes = 0;
        } else if sample.view > previous {
            self.view_changes += 1;
        }
        if let Some(bound) = self.bounds.view_changes
            && self.view_changes > bound
        {
            let detail = format!(
                "the conditions have been steady since {} ms, but {} views or terms have failed since then, and the \
                 bound is {bound}: the cluster is now in number {}, and has committed index {}",
                micros_to_millis(self.began_at.0),
                self.view_changes,
                sample.view.within_instance().0,
                sample.committed
            );
            self.report(sample, None, VIEWS_STABILIZE, detail);
        }
    }

    /// A window begins again while a replica lags, because it may be the leader or be needed for the quorum.
    fn check_latency(&mut self, sample: &Sample) {
        let Some(bound) = self.bounds.latency else { return };
        let is_settled = sample.at - self.began_at > self.bounds.response && self.are_all_replicas_current();
        for (position, client) in sample.clients.iter().enumerate() {
            let earlier = self.latency_windows[position];
            let operations = client.operations - earlier.operations;
            let elapsed = sample.at - earlier.at;
            if !is_settled || operations >= LATENCY_OPERATIONS {
                self.latency_windows[position] = ClientSnapshot::new(sample, client);
            } else if elapsed.0 > (bound.0 + client.max_think_time.0) * (LATENCY_OPERATIONS + 1) {
                let detail = format!(
                    "{} has completed only {operations} operations since {} ms, one in {} ms with pauses of up to {} \
                     ms, but the links and disks allow a mean latency of {} ms",
                    self.names.given_or_id(Endpoint::Client(client.client)),
                    micros_to_millis(earlier.at.0),
                    micros_to_millis(elapsed.0 / operations.max(1)),
                    micros_to_millis(client.max_think_time.0),
                    micros_to_millis(bound.0)
                );
                self.report(sample, None, LATENCY_UNDER_LOAD, detail);
            }
        }
    }

    fn report(&mut self, sample: &Sample, node: Option<NodeId>, property: &'static str, detail: String) {
        if !self.reported_properties.contains(&property) {
            self.reported_properties.push(property);
            self.findings.push(Violation { at: sample.at, node, property: property.into(), detail });
        }
    }
}

impl ClientSnapshot {
    fn new(sample: &Sample, client: &ClientSample) -> Self {
        Self { at: sample.at, operations: client.operations, committed: sample.committed }
    }
}

fn micros_to_millis(micros: u64) -> u64 {
    micros / 1_000
}

#[cfg(test)]
#[path = "progress_tests.rs"]
mod tests;
