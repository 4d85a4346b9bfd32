//! Randomized tests of agreement, durability of votes, and liveness once faults end.

use std::sync::Arc;

use quorumscope_base::types::NodeId;
use quorumscope_testing::{RealKeys, costly_seeds, sample_cases, sweep};

use super::super::Event;
use super::cluster::{Cluster, ClusterExt as _, FAULTY_NETWORK, node_id, small_limits, start, start_with};

#[easy_ext::ext(RandomFaults)]
pub(super) impl Cluster {
    /// Runs forty rounds of requests with message loss, slow disks, partitions and crashes. Calls `each_round` once per
    /// round. The node `absent` crashes early and stays down.
    fn run_fault_rounds(&mut self, absent: Option<NodeId>, mut each_round: impl FnMut(&mut Self)) {
        self.network = FAULTY_NETWORK;
        self.network.delay.1 = 1_000 + self.rng.below(200_000);
        self.network.loss_ppm = [0, 10_000, 100_000, 200_000][self.rng.below(4) as usize];
        let mut number = 0;
        for round in 0..40 {
            if round == 2
                && let Some(absent) = absent
            {
                self.crash(absent.0);
            }
            for _ in 0..self.rng.below(4) {
                number += 1;
                self.submit_to_all(1 + number % 5, number);
            }
            each_round(self);
            let node = self.random_node();
            match self.rng.below(8) {
                0 => self.crash(node.0),
                1 if Some(node) != absent => self.restart(node.0),
                2 => self.cut_random_link(),
                3 => self.cut.clear(),
                _ => {
                    for node in self.down_nodes() {
                        if Some(node) != absent {
                            self.restart(node.0);
                        }
                    }
                }
            }
            self.run_random_duration(200);
        }
    }
}

/// Runs a period of random faults, then a fault-free period. In every fifth run, one replica is down for nearly all of
/// the first period.
pub(super) fn run(nodes: u32, seed: u64) -> Cluster {
    let mut cluster = start_with(nodes, seed, small_limits);
    let absent = if seed.is_multiple_of(5) { Some(cluster.random_node()) } else { None };
    cluster.run_fault_rounds(absent, |_| {});
    cluster.heal_and_finish(8_000);
    cluster
}

#[test]
fn random_faults_preserve_safety_and_liveness() {
    let mut fetched = 0;
    let mut installed = 0;
    let mut failed_views = 0;
    let mut stable = 0;
    for seed in costly_seeds(0..300) {
        let cluster = run(if seed % 4 == 3 { 7 } else { 4 }, seed);
        for NodeId(node) in cluster.voters() {
            fetched += cluster.count(node, |event| matches!(event, Event::Fetched { .. }));
            installed += cluster.count(node, |event| matches!(event, Event::StateInstalled { .. }));
            stable += cluster.count(node, |event| matches!(event, Event::CheckpointStable { .. }));
            failed_views += cluster.count(node, |event| matches!(event, Event::TimeoutCertificateFormed { .. }));
        }
    }
    let counts = [fetched, installed, failed_views, stable];
    assert!(counts.iter().all(|count| *count > 10) || !sweep::is_full_tier(), "each path is taken: {counts:?}");
}

/// The locked block and the last voted view must survive a crash at any step.
#[test]
fn crash_at_any_step_is_safe_and_live() {
    let crash_points = [1, 2, 3].into_iter().flat_map(|node| (1..120).map(move |steps| (node, steps)));
    for (node, steps) in sample_cases(crash_points) {
        let mut cluster = start(4, u64::from(steps));
        cluster.crash_after = Some((node_id(node), steps));
        cluster.network.sync = (100, 4_000);
        cluster.crash(4);
        cluster.submit_spaced(1..=6, 40);
        cluster.run_millis(4_000);
        cluster.check();
        assert_eq!(cluster.incomplete_count(), 0, "n{node} after {steps} steps");
    }
}

#[test]
fn full_cluster_crash_loses_no_acknowledged_request() {
    for seed in sweep::seeds(0..40) {
        let mut cluster = start(4, seed);
        for round in 0..4 {
            for number in 1..=5 {
                cluster.submit_to_all(1 + number, round * 5 + number);
            }
            cluster.run_random_duration(60);
            for node in 1..=4 {
                cluster.restart(node);
            }
        }
        cluster.finish(5_000);
    }
}

#[test]
fn commits_with_real_signatures() {
    for (nodes, silent) in sample_cases([(4, &[2][..]), (7, &[3, 4])].into_iter()) {
        let mut cluster = start_with(nodes, 1, |config| config.signers = Arc::new(RealKeys)).with_real_keys();
        for node in silent {
            cluster.crash(*node);
        }
        cluster.submit_spaced(1..=12, 400);
        cluster.check();
        assert_eq!((cluster.incomplete_count(), cluster.forged), (0, 0));
    }
}
