//! The faults of a chaos run: how each is injected and healed, and what must hold while it is active.
//!
//! If a fault leaves a healthy quorum, the cluster must acknowledge a new write before the fault is healed.

use std::thread::sleep;
use std::time::{Duration, Instant};

use quorumscope_harness::cluster::Cluster;
use quorumscope_harness::{TIMEOUT, eventually, wait_until};
use serde_json::{Value, json};

use super::clients::UniqueWrites;
use super::{ChaosRng, Report};

/// The number of restarts in a restart storm.
const STORM_RESTARTS: usize = 6;

/// The disk format version before the upgrade.
pub const OLD_FORMAT: u64 = 16;
/// The disk format version after the upgrade.
const NEW_FORMAT: u64 = 17;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "`FAULT_NAMES` describes each")]
pub enum Fault {
    KillLeader,
    PauseLeader,
    MuteLeader,
    DeafenLeader,
    HangLeader,
    Transfer,
    KillFollower,
    PauseFollower,
    CutLink,
    HangFollower,
    SlowDisk,
    FullDisk,
    KillAll,
    Storm,
    RollingRestart,
    Upgrade,
}

const FAULT_NAMES: [(Fault, &str); 16] = [
    (Fault::KillLeader, "SIGKILL of the leader"),
    (Fault::PauseLeader, "SIGSTOP of the leader"),
    (Fault::MuteLeader, "cut from the leader to all"),
    (Fault::DeafenLeader, "cut from all to the leader"),
    (Fault::HangLeader, "hanging disk of the leader"),
    (Fault::Transfer, "leadership transfer"),
    (Fault::KillFollower, "SIGKILL of a follower"),
    (Fault::PauseFollower, "SIGSTOP of a follower"),
    (Fault::CutLink, "one-way cut of one link"),
    (Fault::HangFollower, "hanging disk of a follower"),
    (Fault::SlowDisk, "slow disk"),
    (Fault::FullDisk, "full disk"),
    (Fault::KillAll, "SIGKILL of all nodes"),
    (Fault::Storm, "restart storm"),
    (Fault::RollingRestart, "rolling restart"),
    (Fault::Upgrade, "rolling upgrade of the format"),
];

impl Fault {
    /// The name in reports.
    pub fn name(self) -> &'static str {
        FAULT_NAMES.iter().find(|(fault, _)| *fault == self).map_or("", |(_, name)| name)
    }

    /// Returns the faults of one pass. An unsharded cluster upgrades in the first pass; only Raft transfers leadership.
    pub fn fault_list(protocol: &str, is_first_pass: bool) -> Vec<Self> {
        let has_upgrade = is_first_pass && protocol != super::SHARDS;
        let is_included = |fault: &Self| match fault {
            Self::Upgrade => has_upgrade,
            Self::RollingRestart => !has_upgrade,
            Self::Transfer => protocol == "raft",
            _ => true,
        };
        FAULT_NAMES.iter().map(|(fault, _)| *fault).filter(is_included).collect()
    }

    fn targets_leader(self) -> bool {
        self <= Self::Transfer
    }
}

/// Injects one round's fault.
pub(super) struct Nemesis<'a> {
    pub(super) cluster: &'a mut Cluster,
    pub(super) rng: &'a mut ChaosRng,
    pub(super) unique_writes: &'a UniqueWrites,
    pub(super) report: &'a mut Report,
    pub(super) hold_time: Duration,
}

impl Nemesis<'_> {
    /// Injects and heals `fault`. The cluster must acknowledge a write before and after.
    pub(super) fn run_fault(&mut self, fault: Fault) {
        self.await_progress("before the fault");
        sleep(self.rng.up_to(self.hold_time / 4));
        let nodes = self.cluster.nodes();
        let leader = self.cluster.await_leader();
        let follower = self.rng.pick(&self.cluster.other_voters(leader));
        let victim = if fault.targets_leader() { leader } else { follower };
        let random_node = self.rng.pick(&nodes);

        match fault {
            Fault::KillLeader | Fault::KillFollower => {
                self.hold_fault(fault, |cluster| cluster.kill(&[victim]));
                self.start_and_time_recovery(fault, &[victim]);
            }
            Fault::PauseLeader | Fault::PauseFollower => {
                self.hold_fault(fault, |cluster| cluster.pause(victim));
                self.cluster.resume();
            }
            Fault::MuteLeader => {
                self.hold_and_heal(fault, &[leader], &cut_links_to(&self.cluster.other_voters(leader)))
            }
            Fault::DeafenLeader => {
                self.hold_and_heal(fault, &self.cluster.other_voters(leader), &cut_links_to(&[leader]))
            }
            Fault::CutLink => {
                let (from, to) = self.rng.pick(&[(leader, follower), (follower, leader)]);
                self.hold_and_heal(fault, &[from], &cut_links_to(&[to]));
            }
            Fault::HangLeader | Fault::HangFollower => {
                self.hold_and_heal(fault, &[victim], &json!({ "disk_hangs": true }))
            }
            Fault::SlowDisk => {
                let delay_ms = self.rng.pick(&[5, 20, 50, 100]);
                self.hold_and_heal(fault, &[random_node], &json!({ "disk_delay_ms": delay_ms }));
            }
            Fault::FullDisk => {
                let full_nodes = if self.rng.below(2) == 0 { vec![random_node] } else { nodes };
                self.hold_and_heal(fault, &full_nodes, &json!({ "disk_full": true }));
            }
            Fault::Transfer => self.hold_fault(fault, |cluster| request_transfer(cluster, leader, follower)),
            Fault::KillAll => {
                self.cluster.kill(&nodes);
                self.start_and_time_recovery(fault, &nodes);
            }
            Fault::Storm => self.restart_storm(&nodes),
            Fault::RollingRestart => {
                for node in nodes {
                    self.restart_gracefully(fault, node);
                }
            }
            Fault::Upgrade => self.upgrade(&nodes),
        }
        self.await_progress("after the fault");
        sleep(self.hold_time / 4);
    }

    /// Waits for the acknowledgement of a write that begins from now on, and returns its time.
    fn await_progress(&mut self, phase: &str) -> Instant {
        let now = Instant::now();
        eventually(&format!("the cluster acknowledges a write {phase}"), || {
            self.cluster.assert_alive();
            self.unique_writes.first_acknowledgement_after(now)
        })
    }

    /// Starts a fault, measures the failover time, and keeps the fault active for a random duration.
    fn hold_fault(&mut self, fault: Fault, start_fault: impl FnOnce(&mut Cluster)) {
        let start = Instant::now();
        start_fault(self.cluster);
        // A leader with a full disk rejects writes by design.
        if fault != Fault::FullDisk {
            let failover = self.await_progress("during the fault") - start;
            let times = self.report.times_by_fault.entry(fault).or_default();
            if fault.targets_leader() {
                times.failovers.push(failover);
            }
        }
        sleep(self.hold_time / 2 + self.rng.up_to(self.hold_time / 2));
    }

    fn hold_and_heal(&mut self, fault: Fault, nodes: &[u16], faults: &Value) {
        self.hold_fault(fault, |cluster| {
            for node in nodes {
                cluster.set_faults(*node, faults);
            }
        });
        for node in nodes {
            self.cluster.set_faults(*node, &json!({}));
        }
    }

    /// Starts `nodes` and measures how long each takes to become ready and apply all previously acknowledged writes.
    fn start_and_time_recovery(&mut self, fault: Fault, nodes: &[u16]) {
        let start = Instant::now();
        let index = self.unique_writes.highest_index();
        let mut waiting = nodes.to_vec();
        for node in nodes {
            self.cluster.start(*node);
        }
        wait_until(&format!("the nodes {nodes:?} are ready and have applied {index}"), || {
            self.cluster.assert_alive();
            let times = self.report.times_by_fault.entry(fault).or_default();
            for _recovered in waiting.extract_if(.., |node| self.cluster.has_applied(*node, index)) {
                times.recoveries.push(start.elapsed());
            }
            waiting.is_empty()
        });
    }

    /// Kills and starts nodes without waiting, so some die while they recover.
    fn restart_storm(&mut self, nodes: &[u16]) {
        for _ in 0..STORM_RESTARTS {
            let node = self.rng.pick(nodes);
            self.cluster.kill(&[node]);
            self.cluster.start(node);
            sleep(self.rng.up_to(self.hold_time / 4));
        }
        for node in nodes {
            self.cluster.await_applied(*node, 0);
        }
    }

    fn restart_gracefully(&mut self, fault: Fault, node: u16) {
        self.cluster.terminate(node);
        self.start_and_time_recovery(fault, &[node]);
        self.await_progress("between two restarts");
    }

    /// Restarts each node without its format limit, and then raises the format.
    fn upgrade(&mut self, nodes: &[u16]) {
        let raise_format = |cluster: &Cluster| {
            cluster.retry_request("POST /raft/format", "", &json!({ "level": NEW_FORMAT }).to_string())
        };
        let format_level = |cluster: &Cluster, node| cluster.status(node)?["format"].as_u64();
        self.cluster.plan.overrides.remove("NODE_MAX_FORMAT");
        for node in nodes {
            let early_reply = raise_format(self.cluster);
            assert!(
                (400..500).contains(&early_reply.status),
                "n{node} cannot write the new format yet, but: {early_reply:?}"
            );
            self.restart_gracefully(Fault::Upgrade, *node);
            let level = eventually("the node tells its format", || format_level(self.cluster, *node));
            assert_eq!(level, OLD_FORMAT, "n{node} writes the new format too early");
        }
        // Retry, because the contacted node may not have reconnected to all peers yet.
        wait_until("the cluster raises its format", || raise_format(self.cluster).status < 300);
        for node in nodes {
            let is_raised = || format_level(self.cluster, *node).filter(|level| *level == NEW_FORMAT);
            eventually(&format!("n{node} writes the new format"), is_raised);
        }
    }
}

fn cut_links_to(nodes: &[u16]) -> Value {
    json!({ "cut": nodes.iter().map(|node| format!("n{node}")).collect::<Vec<_>>() })
}

/// Requests a leadership transfer. An election may interfere, so only a malformed request or a server error panics.
fn request_transfer(cluster: &Cluster, from: u16, to: u16) {
    let body = json!({ "to": format!("n{to}") }).to_string();
    let reply = cluster.connect(from, TIMEOUT).request("POST /raft/transfer", &body).expect("the leader responds");
    assert!(reply.is_rejection() || matches!(reply.status, 200..300 | 409 | 504), "the transfer got {reply:?}");
}
