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
const MAX_LAG: u64 = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    Healthy,
    Warning,
    Critical,
}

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
    CheckSpec { name: "consensus", check: |node, reading| consensus(node.config.node.id, &reading.now) },
    CheckSpec { name: "connectivity", check: |node, reading| reaches_quorum(node, reading).blocking_if_critical(Stall::Disconnected) },
    CheckSpec { name: "replication", check: |_, reading| replication(&reading.now) },
    CheckSpec { name: "replication", check: losses::check },
    CheckSpec { name: "replication", check: lagging_voters },
    CheckSpec { name: "capacity", check: |_, reading| capacity::check(reading) },
    CheckSpec { name: "capacity", check: |_, reading| disk_wait(reading.now.disk_wait).blocking_if_critical(Stall::Disk) },
    CheckSpec { name: "clock", check: |node, _| clock::check(&node.peers.clock_report()).blocking_if_critical(Stall::Clock) },
];

/// The worst result under each name, and the first reason why the node is not ready.
#[derive(Default)]
pub struct Checks {
    pub named: BTreeMap<&'static str, Check>,
    pub not_ready: Option<(Stall, String)>,
}

impl Health {
    pub fn because(self, detail: impl Into<String>) -> Check {
        Check { status: self, detail: detail.into(), stall: None }
    }

    fn stalled(self, stall: Stall) -> Check {
        self.because(stall.to_string()).blocking(stall)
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
    pub fn of(config: &ReplicaConfig, peers: &Peers, readings: &[ReplicaReading]) -> Self {
        let node = CheckContext { config, peers };
        let mut checks = Self::default();
        for spec in CHECKS {
            for reading in readings {
                let mut check = (spec.check)(&node, reading);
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
        if self.named.get(name).is_none_or(|previous| check.status > previous.status) {
            self.named.insert(name, check);
        }
    }

    /// The names of all checks.
    pub fn names() -> BTreeSet<&'static str> {
        CHECKS.iter().map(|spec| spec.name).collect()
    }
}

fn consensus(node: NodeId, now: &Observation) -> Check {
    if now.fatal.is_some() {
        return Health::Critical.stalled(Stall::Stopped);
    }
    if !now.members.contains(node) {
        return Health::Critical.stalled(Stall::NotAMember);
    }
    if now.status.leader.is_none() && !now.peers_have_leader {
        return Health::Critical.stalled(Stall::NoLeader);
    }
    if let Some(stall @ (Stall::NoQuorum | Stall::Ordering | Stall::Diverged { .. })) = now.stall {
        return Health::Critical.stalled(stall);
    }

    match now.status.leader {
        None => Health::Warning.because(
            "only this node has left the view; it still executes commands, and will vote again after the \
                next view change",
        ),
        Some(_) if now.threat() >= Level::Medium => {
            Health::Warning.because("the threat level is medium or higher; see /bft/status")
        }
        Some(leader) => Health::Healthy.because(format!("{leader} leads")),
    }
}

/// Checks for a quorum of usable voters. A connected follower that rejects all entries does not count.
fn reaches_quorum(node: &CheckContext<'_>, reading: &ReplicaReading) -> Check {
    let members = &reading.now.members;
    let findings = losses::findings(node, reading);
    let check = connectivity(node.config, node.peers, members);
    if check.status == Health::Critical {
        return check;
    }
    let Some(first_stall) = findings.iter().find(|finding| finding.stalls) else { return check };

    let peers = node.peers.list();
    let is_usable = |voter: NodeId| {
        let is_reachable = voter == node.config.node.id || is_connected(&peers, voter);
        let rejects_entries = findings.iter().any(|finding| finding.stalls && finding.node == voter);
        is_reachable && !rejects_entries
    };
    let usable_count = members.voters.iter().filter(|voter| is_usable(**voter)).count() as u32;
    if usable_count >= quorum::majority(members.voters.len() as u32) {
        return check;
    }
    Health::Critical.because(format!("the node cannot reach a quorum that accepts entries: {}", first_stall.detail))
}

fn is_connected(peers: &[PeerInfo], node: NodeId) -> bool {
    peers.iter().any(|peer| peer.node == node && peer.connected)
}

pub fn connectivity(config: &ReplicaConfig, peers: &Peers, members: &Membership) -> Check {
    let peers = peers.list();
    let is_reachable = |node: NodeId| node == config.node.id || is_connected(&peers, node);
    let quorum_size = if config.cluster.protocol.is_byzantine() { quorum::byzantine_quorum } else { quorum::majority };
    let has_quorum = |voters: &[NodeId]| {
        let reachable_count = voters.iter().filter(|node| is_reachable(**node)).count() as u32;
        voters.is_empty() || reachable_count >= quorum_size(voters.len() as u32)
    };

    let missing: Vec<_> = members.members().filter(|node| !is_reachable(*node)).collect();
    let missing = names(&missing);
    if !has_quorum(&members.voters) || !has_quorum(&members.outgoing) {
        Health::Critical.because(format!("the node cannot reach a quorum; not connected: {missing}"))
    } else if missing.is_empty() {
        Health::Healthy.because("all members are connected")
    } else {
        Health::Warning.because(format!("not connected: {missing}"))
    }
}

fn disk_wait(wait: Duration) -> Check {
    let health = if wait >= STALL_TIMEOUT {
        Health::Critical
    } else if wait >= SLOW_DISK {
        Health::Warning
    } else {
        Health::Healthy
    };
    health.because(format!("a write has been pending for {} ms", wait.as_millis()))
}

/// Checks replication lag. Only a leader can report follower lag. The result is critical if the local log is far ahead
/// of the commit index.
fn replication(now: &Observation) -> Check {
    let status = &now.status;
    let uncommitted = now.last_index.0.saturating_sub(status.commit.0);
    let lags =
        status.progress.iter().map(|follower| (status.commit.0.saturating_sub(follower.matched.0), follower.node));
    if now.catching_up_to == Some(status.applied) {
        Health::Warning
            .because("the node is catching up and is waiting for the cluster's commit index")
            .blocking(Stall::CatchingUp)
    } else if uncommitted > MAX_LAG && now.catching_up_to.is_none() {
        Health::Critical.because(format!("{uncommitted} entries are not committed"))
    } else if let Some(target) = now.catching_up_to {
        Health::Warning
            .because(format!("the node is catching up, at index {} of {target}", status.applied))
            .blocking(Stall::CatchingUp)
    } else if apply_lag(now) > MAX_LAG {
        Health::Warning
            .because(format!("{} committed entries are not applied", apply_lag(now)))
            .blocking(Stall::CatchingUp)
    } else if now.stall == Some(Stall::Behind) {
        Health::Warning.stalled(Stall::Behind)
    } else if let Some((lag, node)) = lags.max()
        && lag > MAX_LAG
    {
        Health::Warning.because(format!("{node} is {lag} entries behind"))
    } else {
        Health::Healthy.because(format!("applied through index {}", status.applied))
    }
}

/// Names the connected voters that have been behind for too long. `connectivity` names the disconnected ones.
fn lagging_voters(node: &CheckContext<'_>, reading: &ReplicaReading) -> Check {
    let mut lagging = reading.now.lagging_voters.clone();
    lagging.retain(|voter| is_connected(&node.peers.list(), *voter));
    if lagging.is_empty() {
        return Health::Healthy.because("no voter is behind");
    }
    Health::Warning.because(format!(
        "entries that were committed over {} s ago have not been acknowledged by {}; check /health there",
        STALL_TIMEOUT.as_secs(),
        names(&lagging)
    ))
}

fn apply_lag(now: &Observation) -> u64 {
    now.status.commit.0.saturating_sub(now.status.applied.0)
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
}
