//! Randomized tests of agreement, durability of votes, and liveness once faults end.

use std::sync::Arc;

use quorumscope_base::types::NodeId;
use quorumscope_testing::{RealKeys, costly_seeds, sample_cases, sweep};

use super::super::Event;
use super::cluster::{
    Cluster, ClusterExt as _, FAULTY_NETWORK, node_id, start_cluster, start_cluster_with, use_small_limits,
};

#[easy_ext::ext(RandomFaults)]
pub(super) impl Cluster {
    /// Runs forty rounds of requests with message loss, slow disks, partitions and crashes. Calls `each_round` once per
    /// round. The node `absent_node` crashes early and stays down.
    fn run_fault_rounds(&mut self, absent_node: Option<NodeId>, mut each_round: impl FnMut(&mut Self)) {
        self.network = FAULTY_NETWORK;
        let (_, max_delay_us) = &mut self.network.delay;
        *max_delay_us = 1_000 + self.rng.below(200_000);
        self.network.loss_ppm = [0, 10_000, 100_000, 200_000][self.rng.below(4) as usize];

        let mut number = 0;
        for round in 0..40 {
            if round == 2
                && let Some(absent_node) = absent_node
            {
                self.crash(absent_node.0);
            }
            for _ in 0..self.rng.below(4) {
                number += 1;
                self.submit_to_all(1 + number % 5, number);
            }
            each_round(self);

            // Inject or heal one fault.
            let node = self.random_node();
            match self.rng.below(8) {
                0 => self.crash(node.0),
                1 if Some(node) != absent_node => self.restart(node.0),
                2 => self.cut_random_link(),
                3 => self.cut.clear(),
                _ => {
                    for node in self.down_nodes() {
                        if Some(node) != absent_node {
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
pub(super) fn run_with_random_faults(nodes: u32, seed: u64) -> Cluster {
    let mut cluster = start_cluster_with(nodes, seed, use_small_limits);
    let absent_node = if seed.is_multiple_of(5) { Some(cluster.random_node()) } else { None };
    cluster.run_fault_rounds(absent_node, |_| {});
    cluster.heal_and_assert_complete(8_000);
    cluster
}

#[test]
fn random_faults_preserve_safety_and_liveness() {
    let mut block_fetches = 0;
    let mut state_transfers = 0;
    let mut failed_views = 0;
    let mut stable_checkpoints = 0;
    for seed in costly_seeds(0..300) {
        let cluster = run_with_random_faults(if seed % 4 == 3 { 7 } else { 4 }, seed);
        for NodeId(node) in cluster.voters() {
            block_fetches += cluster.count_own_events(node, |event| matches!(event, Event::Fetched { .. }));
            state_transfers += cluster.count_own_events(node, |event| matches!(event, Event::StateInstalled { .. }));
            stable_checkpoints +=
                cluster.count_own_events(node, |event| matches!(event, Event::CheckpointStable { .. }));
            failed_views +=
                cluster.count_own_events(node, |event| matches!(event, Event::TimeoutCertificateFormed { .. }));
        }
    }
    let counts = [block_fetches, state_transfers, failed_views, stable_checkpoints];
    assert!(counts.iter().all(|count| *count > 10) || !sweep::long::is_complete(), "each path is taken: {counts:?}");
}

/// The locked block and the last voted view must survive a crash at any step.
#[test]
fn crash_at_any_step_is_safe_and_live() {
    let crash_points = [1, 2, 3].into_iter().flat_map(|node| (1..120).map(move |steps| (node, steps)));
    for (node, steps) in sample_cases(crash_points) {
        let mut cluster = start_cluster(4, u64::from(steps));
        cluster.crash_after = Some((node_id(node), steps));
        cluster.network.sync = (100, 4_000);
        cluster.crash(4);
        cluster.submit_spaced(1..=6, 40);
        cluster.run_millis(4_000);
        cluster.assert_safe();
        assert_eq!(cluster.incomplete_count(), 0, "n{node} after {steps} steps");
    }
}

#[test]
fn full_cluster_crash_loses_no_acknowledged_request() {
    for seed in sweep::long::seeds(0..40) {
        let mut cluster = start_cluster(4, seed);
        for round in 0..4 {
            for number in 1..=5 {
                cluster.submit_to_all(1 + number, round * 5 + number);
            }
            cluster.run_random_duration(60);
            for node in 1..=4 {
                cluster.restart(node);
            }
        }
        cluster.run_and_assert_complete(5_000);
    }
}

#[test]
fn commits_with_real_signatures() {
    for (nodes, silent) in sample_cases([(4, &[2][..]), (7, &[3, 4])].into_iter()) {
        let mut cluster = start_cluster_with(nodes, 1, |config| config.signers = Arc::new(RealKeys)).with_real_keys();
        for node in silent {
            cluster.crash(*node);
        }
        cluster.submit_spaced(1..=12, 400);
        cluster.assert_safe();
        assert_eq!((cluster.incomplete_count(), cluster.forged), (0, 0));
    }
}
