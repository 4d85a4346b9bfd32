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

const NODE_HEALTH_NAMES: [&str; 6] = ["up", "suspect", "down", "leaving", "left", "quarantined"];
const AGENT_STATE_NAMES: [&str; 4] = ["pending", "placed", "moving", "ended"];

/// Cached counts of nodes by health and of agents by state, as of one log index.
///
/// Both endpoints are unauthenticated and counting blocks the Raft event loop, so the counts are recomputed at most
/// once per log entry.
#[derive(Clone, Default)]
pub(super) struct StateCounts {
    index: Option<LogIndex>,
    nodes: Vec<(String, f64)>,
    agents: Vec<(String, f64)>,
}

impl StateCounts {
    /// Recounts if `cluster` is at another log index, and returns a copy of the counts.
    fn refresh(&mut self, cluster: &ClusterState) -> Self {
        if self.index != Some(cluster.index) {
            self.index = Some(cluster.index);
            let members = cluster.roster.members().iter();
            let node_healths = members.map(|(node, admission)| nodes::health_name(cluster, *node, admission));
            self.nodes = count_by_name(&NODE_HEALTH_NAMES, node_healths);
            self.agents = count_by_name(&AGENT_STATE_NAMES, cluster.agents.values().map(agents::state_name));
        }
        self.clone()
    }

    fn pending_agents(&self) -> f64 {
        self.agents.iter().find(|(state, _)| state == "pending").map_or(0.0, |(_, count)| *count)
    }

    #[rustfmt::skip]
    fn into_rows(self) -> Vec<Row> {
        vec![
            ("consensus.federation.nodes", "", "The federation's nodes.", Value::Gauges("health", self.nodes)),
            ("consensus.federation.agents", "", "The federation's agents.", Value::Gauges("state", self.agents)),
        ]
    }
}

impl FederationService {
    async fn stats(&self) -> Result<(NodeStats, Option<StateCounts>), Problem> {
        let state_counts = self.state_counts.clone();
        self.on_event_loop(move |local| {
            let stats = local.stats();
            let counts = local.cluster().map(|cluster| lock(&state_counts).refresh(cluster));
            (stats, counts)
        })
        .await
    }

    pub(super) async fn health(&self) -> Result<Checks, Problem> {
        let (stats, state_counts) = self.stats().await?;
        let mut checks = Checks::run(&self.config.replica(), &self.peers, &stats.readings);

        let has_lease = stats.lease.0 > 0;
        let lease_check = if has_lease {
            Health::Healthy.with_detail("the node has a lease")
        } else {
            Health::Critical.with_detail("the node has no lease from the cluster group").blocking(Stall::NoQuorum)
        };
        checks.add("consensus", lease_check);

        if stats.readings.is_empty() {
            checks.add("connectivity", health::connectivity(&self.config.replica(), &self.peers, &stats.voters));
        }

        let pending = state_counts.map_or(0.0, |counts| counts.pending_agents());
        if pending > 0.0 {
            checks.add(
                "capacity",
                Health::Warning.with_detail(format!("agents waiting for a node with free capacity: {pending}")),
            );
        }
        Ok(checks)
    }

    pub(super) async fn metrics(&self) -> Result<Vec<Metric>, Problem> {
        let (stats, state_counts) = self.stats().await?;
        let mut metrics = self.metrics.meter.common_metrics(&self.peers, &stats.readings);

        // Only voters have state counts and decision counts.
        let mut rows = self.local_rows(&stats);
        if let Some(counts) = state_counts {
            rows.extend(counts.into_rows());
        }
        if let Some(counts) = stats.decisions {
            rows.extend(decision_rows(counts));
        }
        metrics.extend(Metric::from_rows(None, rows));
        Ok(metrics)
    }

    /// Runs `call` and records metrics. The call is counted up front, because the client may disconnect before it ends.
    pub(super) async fn record_call_metrics<T>(
        &self,
        call: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        let started_at = Instant::now();
        lock(&self.calls).submitted += 1;
        let response = call.await?;
        lock(&self.calls).on_committed(started_at.elapsed().as_micros() as u64);
        Ok(response)
    }

    #[rustfmt::skip]
    fn local_rows(&self, stats: &NodeStats) -> Vec<Row> {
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

fn decision_rows(counts: DecisionCounts) -> Vec<Row> {
    let suspicions = [("begun", counts.suspected), ("refuted", counts.refuted), ("confirmed", counts.confirmed)];
    let migrations = [("begun", counts.moves_started), ("done", counts.moves_done), ("aborted", counts.moves_aborted)];
    vec![
        ("consensus.federation.suspicions", "", "Committed node suspicions.", counters_by_stage(suspicions)),
        ("consensus.federation.migrations", "", "Committed agent moves.", counters_by_stage(migrations)),
    ]
}

fn counters_by_stage(counts: [(&str, u64); 3]) -> Value {
    Value::Counters("stage", counts.map(|(stage, count)| (stage.into(), count as f64)).into())
}

/// Counts how often each of `names` appears in `occurrences`.
fn count_by_name<'a>(names: &[&str], occurrences: impl Iterator<Item = &'a str>) -> Vec<(String, f64)> {
    let mut counts: Vec<(String, f64)> = names.iter().map(|name| ((*name).into(), 0.0)).collect();
    for occurrence in occurrences {
        if let Some((_, count)) = counts.iter_mut().find(|(name, _)| name == occurrence) {
            *count += 1.0;
        }
    }
    counts
}
