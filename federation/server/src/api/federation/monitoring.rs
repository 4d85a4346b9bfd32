//! `/health` and `/metrics` for a federation node.
//!
//! Metric labels identify groups, peers and states, but never individual agents. Only voters report on the federation's
//! nodes and agents.

use std::time::Instant;

use quorumscope_core::types::LogIndex;
use quorumscope_federation::cluster::ClusterState;

use super::{FederationService, agents, nodes};
use crate::federation::{DecisionCounts, NodeStats};
use quorumscope_core::driver::Stall;
use quorumscope_node::os::lock;
use quorumscope_node::runtime::health::{self, Checks, Health};
use quorumscope_node::runtime::metrics::{Metric, Row, Value, counter, gauge, latency, seconds};
use quorumscope_server::api::problem::Problem;

/// Cached counts of nodes by health and of agents by state, as of one log index.
///
/// Both endpoints are unauthenticated and counting blocks the Raft event loop, so the counts are recomputed at most
/// once per log entry.
#[derive(Clone, Default)]
pub(super) struct Census {
    index: Option<LogIndex>,
    nodes: Vec<(String, f64)>,
    agents: Vec<(String, f64)>,
}

impl Census {
    fn of(&mut self, cluster: &ClusterState) -> Self {
        if self.index.replace(cluster.index) != Some(cluster.index) {
            let nodes = cluster.roster.members().iter().map(|(node, it)| nodes::health(cluster, *node, it));
            self.nodes = count(&["up", "suspect", "down", "leaving", "left", "quarantined"], nodes);
            self.agents = count(&["pending", "placed", "moving", "ended"], cluster.agents.values().map(agents::state));
        }
        self.clone()
    }

    #[rustfmt::skip]
    fn rows(self) -> Vec<Row> {
        vec![
            ("consensus.federation.nodes", "", "The federation's nodes.", Value::Gauges("health", self.nodes)),
            ("consensus.federation.agents", "", "The federation's agents.", Value::Gauges("state", self.agents)),
        ]
    }
}

impl FederationService {
    async fn stats(&self) -> Result<(NodeStats, Option<Census>), Problem> {
        let census = self.census.clone();
        self.with(move |local| (local.stats(), local.cluster().map(|cluster| lock(&census).of(cluster)))).await
    }

    pub(super) async fn health(&self) -> Result<Checks, Problem> {
        let (stats, census) = self.stats().await?;
        let mut checks = Checks::run(&self.config.replica(), &self.peers, &stats.readings);
        let lease = match stats.lease.0 {
            0 => Health::Critical.with_detail("the node has no lease from the cluster group").blocking(Stall::NoQuorum),
            _ => Health::Healthy.with_detail("the node has a lease"),
        };
        checks.add("consensus", lease);
        if stats.readings.is_empty() {
            checks.add("connectivity", health::connectivity(&self.config.replica(), &self.peers, &stats.voters));
        }
        let agents = census.map(|it| it.agents).unwrap_or_default();
        if let Some((_, pending)) = agents.iter().find(|(state, count)| state == "pending" && *count > 0.0) {
            checks.add(
                "capacity",
                Health::Warning.with_detail(format!("agents waiting for a node with free capacity: {pending}")),
            );
        }
        Ok(checks)
    }

    pub(super) async fn metrics(&self) -> Result<Vec<Metric>, Problem> {
        let (stats, census) = self.stats().await?;
        let of_voters = census.map(Census::rows).into_iter().chain(stats.decisions.map(decisions)).flatten();
        let mut all = self.metrics.meter.common_metrics(&self.peers, &stats.readings);
        all.extend(Metric::from_rows(None, self.own(&stats).into_iter().chain(of_voters)));
        Ok(all)
    }

    /// Runs `call` and records metrics. The call is counted up front, because the client may disconnect before it ends.
    pub(super) async fn counted<T>(&self, call: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
        let began = Instant::now();
        lock(&self.calls).submitted += 1;
        call.await.inspect(|_| lock(&self.calls).on_committed(began.elapsed().as_micros() as u64))
    }

    #[rustfmt::skip]
    fn own(&self, stats: &NodeStats) -> Vec<Row> {
        let calls = lock(&self.calls);
        vec![
            ("consensus.federation.lease", "s", "Time remaining on the node's lease.", Value::Gauge(seconds(stats.lease.0))),
            ("consensus.federation.phi_max", "", "The highest suspicion level of a monitored node. Suspicion begins at 8.", Value::Gauge(f64::from(stats.phi.0) / 1e3)),
            ("consensus.federation.copies", "", "Copies of agents in the node's memory.", gauge(stats.copies as u64)),
            ("consensus.federation.calls", "", "Agent calls that this node received with a valid token.", counter(calls.submitted)),
            ("consensus.federation.calls_pending", "", "Calls waiting for a host.", gauge(stats.calls as u64)),
            ("consensus.federation.call.latency", "s", "Duration of the calls that an agent responded to.", latency(&calls)),
        ]
    }
}

#[rustfmt::skip]
fn decisions(it: DecisionCounts) -> Vec<Row> {
    let stages = |counts: [(&str, u64); 3]| Value::Counters("stage", counts.map(|(stage, n)| (stage.into(), n as f64)).into());
    vec![
        ("consensus.federation.suspicions", "", "Committed node suspicions.", stages([("begun", it.suspected), ("refuted", it.refuted), ("confirmed", it.confirmed)])),
        ("consensus.federation.migrations", "", "Committed agent moves.", stages([("begun", it.moves_started), ("done", it.moves_done), ("aborted", it.moves_aborted)])),
    ]
}

/// Counts the occurrences of each of `names` in `all`.
fn count<'a>(names: &[&str], all: impl Iterator<Item = &'a str>) -> Vec<(String, f64)> {
    let mut counts: Vec<(String, f64)> = names.iter().map(|name| ((*name).into(), 0.0)).collect();
    for name in all {
        counts.iter_mut().filter(|(known, _)| known == name).for_each(|(_, count)| *count += 1.0);
    }
    counts
}
