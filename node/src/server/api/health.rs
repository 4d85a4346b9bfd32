//! `/health` and `/ready`.
//!
//! Each of the four checks is a function of one reading, and the worst of them is the node's health. No check sends a
//! message or writes to the disk. On a node with several groups each check reports its worst group.
//! docs/monitoring.md lists the thresholds.

use std::time::Duration;

use hyper::StatusCode;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::quorum;
use quorumscope_core::types::NodeId;
use serde::Serialize;
use serde_json::json;

use super::body::{self, Response};
use super::problem::Problem;
use super::{Api, status};
use crate::net::peers::Peers;
use crate::node::observed::{Observed, Reading};
use crate::setup::config::NodeConfig;
use crate::storage::writer::SLOW_DISK;

/// A node that lags by more entries is behind. A healthy one lags by a few batches at most.
const MAX_LAG: u64 = 10_000;

/// A write that waits this long marks a hanging disk.
const HANGING_DISK: Duration = Duration::from_secs(5);

const LOW_SPACE_BYTES: u64 = 1 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Health {
    Healthy,
    Warning,
    Critical,
}

#[derive(Serialize)]
pub(super) struct Check {
    status: Health,
    detail: String,
}

#[derive(Serialize)]
pub(super) struct Checks {
    pub(super) consensus: Check,
    replication: Check,
    pub(super) connectivity: Check,
    pub(super) capacity: Check,
}

impl Health {
    pub(super) fn because(self, detail: impl Into<String>) -> Check {
        Check { status: self, detail: detail.into() }
    }
}

impl Check {
    /// Takes the other result if it is worse.
    pub(super) fn add(&mut self, other: Self) {
        if other.status > self.status {
            *self = other;
        }
    }
}

impl Checks {
    /// The checks of a node with these replicas.
    pub(super) fn of(config: &NodeConfig, peers: &Peers, readings: &[Reading]) -> Self {
        let worst = |check: &dyn Fn(&Reading) -> Check| {
            let all = readings.iter().rev().map(|reading| (check(reading), &reading.group));
            match all.max_by_key(|(check, _)| check.status) {
                Some((check, Some(group))) => check.status.because(format!("{group}: {}", check.detail)),
                Some((check, None)) => check,
                None => Health::Healthy.because("the node has no replica"),
            }
        };
        Self {
            consensus: worst(&|reading| consensus(config.node.id, &reading.now)),
            replication: worst(&|reading| replication(&reading.now)),
            connectivity: worst(&|reading| connectivity(config, peers, &reading.now.members)),
            capacity: worst(&capacity),
        }
    }
}

/// The answer to `GET /health`. `None` stands for a node that does not answer.
pub(super) fn page(checks: Option<Checks>) -> Response {
    let silent = || Health::Critical.because("the node does not answer");
    let checks = checks.unwrap_or_else(|| Checks {
        consensus: silent(),
        replication: silent(),
        connectivity: silent(),
        capacity: silent(),
    });
    let all = [&checks.consensus, &checks.replication, &checks.connectivity, &checks.capacity];
    let worst = all.map(|check| check.status).into_iter().max();
    let mut response = body::json(&json!({ "status": worst, "checks": checks }));
    if worst == Some(Health::Critical) {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    response
}

impl Api {
    pub(super) async fn health(&self) -> Response {
        let check = |now| Checks::of(&self.context.config, &self.context.peers, &[self.context.reading(now)]);
        page(self.observe().await.ok().map(check))
    }

    /// A full disk leaves a node ready: it still serves reads and deletes.
    pub(super) async fn ready(&self) -> Result<Response, Problem> {
        let (now, config) = (self.observe().await?, &self.context.config);
        let checks = [consensus(config.node.id, &now), connectivity(config, &self.context.peers, &now.members)];
        match checks.into_iter().find(|check| check.status == Health::Critical) {
            Some(check) => Err(Problem::unavailable("not-ready", check.detail)),
            None if now.catching_up_to.is_some() || apply_lag(&now) > MAX_LAG => {
                Err(Problem::unavailable("not-ready", replication(&now).detail))
            }
            None => Ok(body::json(&json!({ "ready": true }))),
        }
    }
}

fn consensus(own: NodeId, now: &Observed) -> Check {
    match now.status.leader {
        _ if now.broken.is_some() => Health::Critical.because("the node has stopped; its log says why"),
        _ if !now.members.contains(own) => Health::Critical.because("the node is not a member of the cluster"),
        None => Health::Critical.because("the node knows no leader"),
        Some(_) if now.threat() >= Level::Medium => Health::Warning.because("a replica misbehaves; see /bft/status"),
        Some(leader) => Health::Healthy.because(format!("{leader} leads")),
    }
}

pub(super) fn connectivity(config: &NodeConfig, peers: &Peers, members: &Membership) -> Check {
    let peers = peers.list();
    let reaches =
        |node: &NodeId| *node == config.node.id || peers.iter().any(|peer| peer.node == *node && peer.connected);
    let needed = if config.cluster.protocol.is_byzantine() { quorum::byzantine_quorum } else { quorum::majority };
    let has_quorum = |voters: &[NodeId]| {
        voters.is_empty() || voters.iter().filter(|node| reaches(node)).count() as u32 >= needed(voters.len() as u32)
    };
    let missing: Vec<_> = members.members().filter(|node| !reaches(node)).collect();
    let missing = status::names(&missing).join(", ");
    if !has_quorum(&members.voters) || !has_quorum(&members.outgoing) {
        Health::Critical.because(format!("the node reaches no quorum; not connected: {missing}"))
    } else if missing.is_empty() {
        Health::Healthy.because("all members are connected")
    } else {
        Health::Warning.because(format!("not connected: {missing}"))
    }
}

fn capacity(Reading { now, disk, .. }: &Reading) -> Check {
    let free_bytes = disk.usage().free_bytes;
    let waiting = |health: Health| health.because(format!("a write has waited {} ms", now.disk_wait.as_millis()));
    let free = |health: Health| health.because(format!("{} MiB are free", free_bytes >> 20));
    match now.disk_wait {
        _ if !disk.has_room() => Health::Critical.because("the disk is nearly full; sets are refused"),
        wait if wait >= HANGING_DISK => waiting(Health::Critical),
        wait if wait >= SLOW_DISK => waiting(Health::Warning),
        _ if free_bytes < LOW_SPACE_BYTES => free(Health::Warning),
        _ => free(Health::Healthy),
    }
}

/// Only a leader knows its followers. It is critical if its own log runs far ahead of the commit index.
fn replication(now: &Observed) -> Check {
    let status = &now.status;
    let uncommitted = now.last_index.0.saturating_sub(status.commit.0);
    let lags =
        status.progress.iter().map(|follower| (status.commit.0.saturating_sub(follower.matched.0), follower.node));
    if uncommitted > MAX_LAG {
        Health::Critical.because(format!("{uncommitted} entries are not committed"))
    } else if let Some(target) = now.catching_up_to {
        Health::Warning.because(format!("the node is catching up, at index {} of {target}", status.applied))
    } else if apply_lag(now) > MAX_LAG {
        Health::Warning.because(format!("{} committed entries are not applied", apply_lag(now)))
    } else if let Some((lag, node)) = lags.max().filter(|(lag, _)| *lag > MAX_LAG) {
        Health::Warning.because(format!("{node} lacks {lag} entries"))
    } else {
        Health::Healthy.because(format!("applied through index {}", status.applied))
    }
}

fn apply_lag(now: &Observed) -> u64 {
    now.status.commit.0.saturating_sub(now.status.applied.0)
}
