//! Samples a run for the checks of progress under load.
//!
//! The checks run only if an honest client has an endless workload. They watch *steady periods*. A period ends at each
//! command other than a request, and when the members or the running clients change. Slow links, slow disks, crashed
//! nodes and a partition may last throughout a period. Nothing is checked in a period that has message loss, a faulty
//! clock, a link that is cut within the quorum's side, or no honest quorum. The checks also need equal settings on
//! all nodes, at most f Byzantine voters, and timeouts and bandwidth that suffice for the load.
//!
//! `bounds` derives the limits from the settings, and `check::progress` judges the samples.

mod bounds;
#[cfg(test)]
mod tests;

use quorumscope_core::internal::small_sort;
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::max_faulty;
use quorumscope_core::record::{AnyHard, Command, Endpoint};
use quorumscope_core::sim::{HUNG_LATENCY, TRUE_RATE_PPM};
use quorumscope_core::types::{LogIndex, Term, Time, TimeDelta};

use super::client::SimClient;
use super::protocol::SimProtocol;
use super::setup::{ClientSetup, NodeSetup, Setup};
use super::world::{SimNode, World};
use crate::check::progress::{ClientSample, ProgressChecks, ReplicaSample, Sample};
use crate::state::Liveness;
use bounds::CatchUpBound;
pub(crate) use bounds::Conditions;

/// The time between two attempts to begin a steady period.
const IDLE_INTERVAL: TimeDelta = TimeDelta::from_millis(250);

/// The state of the progress checks of a run.
#[derive(Clone, Debug)]
pub(crate) struct ProgressWatch {
    /// The first event at or after this time is followed by a sample.
    pub(crate) next_sample: Time,
    period: Option<Box<SteadyPeriod>>,
}

/// A period in which the checks apply.
#[derive(Clone, Debug)]
struct SteadyPeriod {
    members: Membership,
    /// The number of clients that still generate operations.
    running_clients: usize,
    /// The indexes of the honest replicas that are connected to a quorum.
    replicas: Vec<usize>,
    interval: TimeDelta,
    catch_up: CatchUpBound,
    checks: ProgressChecks,
}

impl ProgressWatch {
    /// Creates the watch of a run. It never samples if no honest client has an endless workload.
    pub(crate) fn new(setup: &Setup) -> Self {
        let next_sample = if setup.clients.iter().any(is_watched) { Time(0) } else { Time(u64::MAX) };
        Self { next_sample, period: None }
    }

    /// Whether the current steady period has tested `property`.
    pub(crate) fn has_tested(&self, property: &str, now: Time) -> bool {
        self.period.as_ref().is_some_and(|period| period.checks.has_tested(property, now))
    }

    /// Ends the steady period, unless the command is only a request.
    pub(crate) fn on_command(&mut self, command: &Command) {
        use quorumscope_core::record::CommandOf::{Ask, Propose, ProposeAs, Read};
        if !matches!(command, Propose { .. } | ProposeAs { .. } | Ask { .. } | Read { .. }) {
            self.period = None;
        }
    }
}

fn is_watched(client: &ClientSetup) -> bool {
    !client.is_byzantine() && !client.driver && client.workload.is_some_and(|workload| workload.endless)
}

impl<P: SimProtocol> SimNode<P> {
    /// Whether the node is up and honest, and its disk works.
    pub(super) fn is_healthy(&self) -> bool {
        let has_disk = self.disk.image.format.is_some() && self.disk.latency.1 < HUNG_LATENCY;
        self.liveness == Liveness::Up && self.adversary.is_none() && has_disk
    }
}

impl<P: SimProtocol> World<P> {
    /// Takes a sample and reports the violations that it shows.
    #[cold]
    pub(super) fn watch_progress(&mut self) {
        let running = self.running_clients().count();
        let period = self.progress.period.take();
        let period = period.filter(|period| period.members == self.members && period.running_clients == running);
        let Some(mut period) = period.or_else(|| self.begin_steady_period()) else {
            self.progress.next_sample = self.now + IDLE_INTERVAL;
            return;
        };

        let sample = self.sample(&period.replicas);
        if self.rotates_leaders() && !period.checks.are_all_replicas_current() {
            // A replica that is catching up lets each of its turns time out.
            period.checks.ignore_view_changes_through(sample.view);
        }
        let catch_up = period.catch_up;
        let converged = period.checks.observe(&sample, &|applied| self.catch_up_time(&catch_up, applied));
        self.coverage.converged += converged;
        self.coverage.progress_checks += 1;

        for finding in period.checks.take_findings() {
            let node = finding.node.and_then(|node| self.node_index(node));
            self.report_violation(node, None, &finding.property, finding.detail);
        }
        self.progress = ProgressWatch { next_sample: self.now + period.interval, period: Some(period) };
    }

    /// Begins a period, or returns `None` if the cluster promises no progress in the present conditions.
    fn begin_steady_period(&self) -> Option<Box<SteadyPeriod>> {
        let protocol = self.setup.protocol;
        let members = &self.members;
        let has_default_clock_and_settings = |node: &NodeSetup| {
            node.settings.is_none() && node.restarts.is_empty() && node.skew.0 == 0 && node.rate_ppm == TRUE_RATE_PPM
        };
        let has_true_clocks =
            self.coverage.clock_faults == 0 && self.setup.node_overrides.iter().all(has_default_clock_and_settings);

        let voters = u32::try_from(members.voters.len()).ok()?;
        let byzantine = self.nodes.iter().filter(|node| node.adversary.is_some() && members.is_voter(node.id));
        let byzantine = u32::try_from(byzantine.count()).ok()?;
        let is_reliable = has_true_clocks && self.links.conditions.drop_ppm == 0 && byzantine <= max_faulty(voters);
        if !is_reliable || members.is_joint() {
            return None;
        }

        let quorum = Conditions::quorum_size(protocol, voters) as usize;
        let replicas = self.connected_replicas(quorum)?;
        let nodes = || replicas.iter().map(|index| &self.nodes[*index]);
        let mut disk_latencies: Vec<_> =
            nodes().filter(|node| members.is_voter(node.id)).map(|node| node.disk.latency.1).collect();
        small_sort::sort(&mut disk_latencies, |a, b| a < b);
        let conditions = Conditions {
            protocol,
            settings: &self.setup.settings,
            network: &self.links.conditions,
            clients: self.running_clients().map(|client| &client.setup).collect(),
            voters,
            byzantine,
            are_all_voters_healthy: disk_latencies.len() == members.voters.len(),
            slowest_disk: nodes().map(|node| node.disk.latency.1).max()?,
            quorum_disk: *disk_latencies.get(quorum - 1)?,
        };
        Some(Box::new(SteadyPeriod {
            members: members.clone(),
            running_clients: conditions.clients.len(),
            interval: conditions.sample_interval(),
            catch_up: conditions.catch_up_bound(),
            checks: ProgressChecks::new(conditions.bounds()?, &self.sample(&replicas), &self.setup.names),
            replicas,
        }))
    }

    /// The healthy replicas on the side of a partition that has a quorum of them. Returns `None` if there is no such
    /// side, if the cuts do not form a partition, or if a client's link is cut.
    fn connected_replicas(&self, quorum: usize) -> Option<Vec<usize>> {
        if self.links.cut.iter().any(|link| matches!(link, (Endpoint::Client(_), _) | (_, Endpoint::Client(_)))) {
            return None;
        }
        let is_cut =
            |from: &SimNode<P>, to: &SimNode<P>| self.links.is_cut(Endpoint::Node(from.id), Endpoint::Node(to.id));
        let is_healthy = |node: &SimNode<P>| {
            let has_log = self.members.is_full_member(node.id) || self.members.is_observer(node.id);
            node.is_healthy() && has_log
        };
        for pivot in &self.nodes {
            let is_inside = |index: &usize| is_healthy(&self.nodes[*index]) && !is_cut(pivot, &self.nodes[*index]);
            let side: Vec<usize> = (0..self.nodes.len()).filter(is_inside).collect();
            let nodes = || side.iter().map(|index| &self.nodes[*index]);

            // In a partition, each node of a side is cut off from the same nodes, in both directions.
            let has_same_cuts = |node: &SimNode<P>| {
                self.nodes.iter().all(|other| {
                    let is_outside = is_cut(pivot, other);
                    is_cut(node, other) == is_outside && is_cut(other, node) == is_outside
                })
            };
            let is_partition = nodes().all(has_same_cuts);
            let has_quorum = nodes().filter(|node| self.members.is_voter(node.id)).count() >= quorum;
            if is_partition && has_quorum {
                return Some(side);
            }
        }
        None
    }

    fn running_clients(&self) -> impl Iterator<Item = &SimClient> {
        self.clients.iter().filter(|client| client.remaining_operations > 0)
    }

    pub(super) fn rotates_leaders(&self) -> bool {
        self.setup.settings.for_protocol(self.setup.protocol).rotates_leaders()
    }

    fn sample(&self, replicas: &[usize]) -> Sample {
        let nodes = || replicas.iter().map(|index| &self.nodes[*index]);
        let replica = |node: &SimNode<P>| ReplicaSample {
            node: node.id,
            is_voter: self.members.is_voter(node.id),
            applied: node.applied(),
        };
        let mut clients = Vec::new();
        for client in &self.clients {
            if let Some(workload) = client.setup.workload
                && is_watched(&client.setup)
            {
                let operations = u64::from(workload.operations - client.remaining_operations);
                let (_, max_think_time) = workload.think;
                clients.push(ClientSample { client: client.setup.id, operations, max_think_time });
            }
        }

        let view = if self.rotates_leaders() {
            nodes().filter_map(|node| timed_out_view(node.hard_state().cloned()?.into())).max()
        } else {
            self.majority_term(nodes())
        };
        Sample {
            at: self.now,
            committed: self.committed_index(),
            view: view.unwrap_or_default(),
            replicas: nodes().map(replica).collect(),
            clients,
        }
    }

    /// The term or view that a majority of the voters has reached, among `nodes`. A single replica may begin a view
    /// change that no other joins.
    pub(super) fn majority_term<'a>(&'a self, nodes: impl Iterator<Item = &'a SimNode<P>>) -> Option<Term> {
        let voters = nodes.filter(|node| self.members.is_voter(node.id));
        let mut terms: Vec<Term> = voters.map(|node| node.term).collect();
        small_sort::sort(&mut terms, |a, b| a > b);
        terms.get(self.members.voters.len() / 2).copied()
    }

    pub(super) fn committed_index(&self) -> LogIndex {
        self.decided.last().map_or(LogIndex::ZERO, |(index, _)| *index)
    }

    /// The time in which a replica that has applied this index must catch up.
    fn catch_up_time(&self, bound: &CatchUpBound, applied: LogIndex) -> TimeDelta {
        let newest = self.nodes.iter().max_by_key(|node| node.applied());
        let state_bytes = newest.map_or(0, |node| node.machine().snapshot().len() as u64);
        let missing = (applied.next().0..=self.committed_index().0)
            .filter_map(|index| self.checks.decided_entry(LogIndex(index)));
        let log_bytes = missing.map(|entry| entry.payload.len() as u64).sum();
        bound.time_for(state_bytes, self.committed_index().0.saturating_sub(applied.0), log_bytes)
    }
}

/// The last view for which a replica has stored a timeout certificate.
fn timed_out_view(hard: AnyHard) -> Option<Term> {
    let AnyHard::HotStuff(hard) = hard else { return None };
    hard.entered_by.map(|certificate| certificate.view)
}
