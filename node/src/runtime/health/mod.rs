//! Health checks and readiness, behind a server's `/health` and `/ready` and the library's `Status::stall`.
//!
//! Each check is a function of one `ReplicaReading`, and the worst result determines the node's health. Checks never
//! send messages or write to disk. On a node with several groups, each check reports the worst group.
//! docs/how-to/monitoring.md lists the thresholds.

mod capacity;
mod clock;
pub mod losses;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorumscope_core::driver::{SLOW_DISK, STALL_TIMEOUT, Stall};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::quorum;
use quorumscope_core::types::NodeId;

use crate::net::peers::{PeerInfo, Peers};
use crate::runtime::observed::{Observation, ReplicaReading};
use crate::setup::config::ReplicaConfig;

/// Lag in log entries above which a node is reported as behind. A healthy node lags by a few batches at most.
const MAX_LAG_ENTRIES: u64 = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    Healthy,
    Warning,
    Critical,
}

/// The result of one health check.
pub struct Check {
    pub status: Health,
    pub detail: String,
    /// Set if this finding makes the node not ready.
    stall: Option<Stall>,
}

/// Node-wide inputs to a check, in addition to the replica's `ReplicaReading`.
pub struct CheckContext<'a> {
    pub config: &'a ReplicaConfig,
    pub peers: &'a Peers,
}

/// A health check definition. If several rows share a name, the worst result is reported.
struct CheckSpec {
    name: &'static str,
    check: fn(&CheckContext<'_>, &ReplicaReading) -> Check,
}

/// Low disk space leaves a node ready, because it still serves reads and deletes.
#[rustfmt::skip]
const CHECKS: &[CheckSpec] = &[
    CheckSpec { name: "consensus", check: |context, reading| check_consensus(context.config.node.id, &reading.observation) },
    CheckSpec { name: "connectivity", check: |context, reading| check_usable_quorum(context, reading).blocking_if_critical(Stall::Disconnected) },
    CheckSpec { name: "replication", check: check_losses_or_replication },
    CheckSpec { name: "replication", check: |_, reading| check_replication(&reading.observation) },
    CheckSpec { name: "replication", check: check_lagging_voters },
    CheckSpec { name: "replication", check: losses::check_repairs },
    CheckSpec { name: "capacity", check: |_, reading| capacity::check(reading) },
    CheckSpec { name: "capacity", check: |_, reading| check_disk_wait(reading.observation.disk_wait).blocking_if_critical(Stall::Disk) },
    CheckSpec { name: "clock", check: |context, _| clock::check(&context.peers.clock_report()).blocking_if_critical(Stall::Clock) },
];

/// The worst result under each name, and the first reason why the node is not ready.
#[derive(Default)]
pub struct Checks {
    pub by_name: BTreeMap<&'static str, Check>,
    pub not_ready: Option<(Stall, String)>,
}

impl Health {
    pub fn with_detail(self, detail: impl Into<String>) -> Check {
        Check { status: self, detail: detail.into(), stall: None }
    }

    fn with_stall(self, stall: Stall) -> Check {
        self.with_detail(stall.to_string()).blocking(stall)
    }
}

impl Check {
    /// Makes the node not ready.
    pub fn blocking(self, stall: Stall) -> Self {
        Self { stall: Some(stall), ..self }
    }

    fn blocking_if_critical(self, stall: Stall) -> Self {
        if self.status == Health::Critical { self.blocking(stall) } else { self }
    }
}

impl Checks {
    /// Runs all checks on each replica's reading.
    pub fn run(config: &ReplicaConfig, peers: &Peers, readings: &[ReplicaReading]) -> Self {
        let context = CheckContext { config, peers };
        let mut checks = Self::default();
        for spec in CHECKS {
            for reading in readings {
                let mut check = (spec.check)(&context, reading);
                if let Some(group) = &reading.group {
                    check.detail = format!("{group}: {}", check.detail);
                }
                checks.add(spec.name, check);
            }
        }
        checks
    }

    /// Records a result, keeping only the worst one for each name.
    pub fn add(&mut self, name: &'static str, check: Check) {
        if let Some(stall) = check.stall {
            self.not_ready.get_or_insert_with(|| (stall, check.detail.clone()));
        }
        if self.by_name.get(name).is_none_or(|previous| check.status > previous.status) {
            self.by_name.insert(name, check);
        }
    }

    /// The names of all checks.
    pub fn names() -> BTreeSet<&'static str> {
        CHECKS.iter().map(|spec| spec.name).collect()
    }
}

fn check_consensus(node: NodeId, observation: &Observation) -> Check {
    if observation.fatal.is_some() {
        return Health::Critical.with_stall(Stall::Stopped);
    }
    if !observation.members.contains(node) {
        return Health::Critical.with_stall(Stall::NotAMember);
    }
    if observation.status.leader.is_none() && !observation.peers_have_leader {
        return Health::Critical.with_stall(Stall::NoLeader);
    }
    if let Some(stall @ (Stall::NoQuorum | Stall::Ordering | Stall::Diverged { .. })) = observation.stall {
        return Health::Critical.with_stall(stall);
    }

    match observation.status.leader {
        None => Health::Warning.with_detail(
            "only this node has left the view; it still executes commands, and will vote again after the \
                next view change",
        ),
        Some(_) if observation.threat() >= Level::Medium => {
            Health::Warning.with_detail("the threat level is medium or higher; see /bft/status")
        }
        Some(leader) => Health::Healthy.with_detail(format!("{leader} leads")),
    }
}

/// Checks for a quorum of usable voters. A connected follower that rejects all entries does not count.
fn check_usable_quorum(context: &CheckContext<'_>, reading: &ReplicaReading) -> Check {
    let members = &reading.observation.members;
    let findings = losses::findings(context, reading);
    let check = connectivity(context.config, context.peers, members);
    if check.status == Health::Critical {
        return check;
    }
    let Some(blocking_finding) = findings.iter().find(|finding| finding.blocks_quorum) else { return check };

    let peers = context.peers.list();
    let is_usable = |voter: NodeId| {
        let is_reachable = voter == context.config.node.id || is_connected(&peers, voter);
        let rejects_entries = findings.iter().any(|finding| finding.blocks_quorum && finding.node == voter);
        is_reachable && !rejects_entries
    };
    let usable_count = members.voters.iter().filter(|voter| is_usable(**voter)).count() as u32;
    if usable_count >= quorum::majority(members.voters.len() as u32) {
        return check;
    }
    Health::Critical
        .with_detail(format!("the node cannot reach a quorum that accepts entries: {}", blocking_finding.detail))
}

fn is_connected(peers: &[PeerInfo], node: NodeId) -> bool {
    peers.iter().any(|peer| peer.node == node && peer.connected)
}

/// Checks that the node is connected to a quorum of `members`.
pub fn connectivity(config: &ReplicaConfig, peers: &Peers, members: &Membership) -> Check {
    let peers = peers.list();
    let is_reachable = |node: NodeId| node == config.node.id || is_connected(&peers, node);
    let quorum_size = if config.cluster.protocol.is_byzantine() { quorum::byzantine_quorum } else { quorum::majority };
    let has_quorum = |voters: &[NodeId]| {
        let reachable_count = voters.iter().filter(|node| is_reachable(**node)).count() as u32;
        voters.is_empty() || reachable_count >= quorum_size(voters.len() as u32)
    };

    let missing: Vec<_> = members.members().filter(|node| !is_reachable(*node)).collect();
    let missing = format_nodes(&missing);
    if !has_quorum(&members.voters) || !has_quorum(&members.outgoing) {
        Health::Critical.with_detail(format!("the node cannot reach a quorum; not connected: {missing}"))
    } else if missing.is_empty() {
        Health::Healthy.with_detail("all members are connected")
    } else {
        Health::Warning.with_detail(format!("not connected: {missing}"))
    }
}

fn check_disk_wait(wait: Duration) -> Check {
    let health = if wait >= STALL_TIMEOUT {
        Health::Critical
    } else if wait >= SLOW_DISK {
        Health::Warning
    } else {
        Health::Healthy
    };
    health.with_detail(format!("a write has been pending for {} ms", wait.as_millis()))
}

/// Lost data explains why a node is catching up, so its detail takes precedence among equal results.
fn check_losses_or_replication(context: &CheckContext<'_>, reading: &ReplicaReading) -> Check {
    let check = losses::check(context, reading);
    if check.status == Health::Healthy { check_replication(&reading.observation) } else { check }
}

/// Checks replication lag. Only a leader can report follower lag. The result is critical if the local log is far ahead
/// of the commit index.
fn check_replication(observation: &Observation) -> Check {
    let status = &observation.status;
    let uncommitted = observation.last_index.0.saturating_sub(status.commit.0);
    let follower_lags =
        status.progress.iter().map(|follower| (status.commit.0.saturating_sub(follower.matched.0), follower.node));

    if observation.catching_up_to == Some(status.applied) {
        Health::Warning
            .with_detail("the node is catching up and is waiting for the cluster's commit index")
            .blocking(Stall::CatchingUp)
    } else if uncommitted > MAX_LAG_ENTRIES && observation.catching_up_to.is_none() {
        Health::Critical.with_detail(format!("{uncommitted} entries are not committed"))
    } else if let Some(target) = observation.catching_up_to {
        Health::Warning
            .with_detail(format!("the node is catching up, at index {} of {target}", status.applied))
            .blocking(Stall::CatchingUp)
    } else if apply_lag(observation) > MAX_LAG_ENTRIES {
        Health::Warning
            .with_detail(format!("{} committed entries are not applied", apply_lag(observation)))
            .blocking(Stall::CatchingUp)
    } else if observation.stall == Some(Stall::Behind) {
        Health::Warning.with_stall(Stall::Behind)
    } else if let Some((lag, node)) = follower_lags.max()
        && lag > MAX_LAG_ENTRIES
    {
        Health::Warning.with_detail(format!("{node} is {lag} entries behind"))
    } else {
        Health::Healthy.with_detail(format!("applied through index {}", status.applied))
    }
}

/// Names the connected voters that have been behind for too long. `connectivity` names the disconnected ones.
fn check_lagging_voters(context: &CheckContext<'_>, reading: &ReplicaReading) -> Check {
    let mut lagging = reading.observation.lagging_voters.clone();
    lagging.retain(|voter| is_connected(&context.peers.list(), *voter));
    if lagging.is_empty() {
        return Health::Healthy.with_detail("no voter is behind");
    }
    Health::Warning.with_detail(format!(
        "entries that were committed over {} s ago have not been acknowledged by {}; check /health there",
        STALL_TIMEOUT.as_secs(),
        format_nodes(&lagging)
    ))
}

fn apply_lag(observation: &Observation) -> u64 {
    observation.status.commit.0.saturating_sub(observation.status.applied.0)
}

fn format_nodes(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
}
