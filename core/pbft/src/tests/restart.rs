//! Tests that a replica never equivocates after a restart, whenever it crashes.

use quorumscope_testing::{properties, sweep};

use super::cluster::Cluster;
use crate::Pbft;

#[test]
fn backup_crash_at_any_step_is_safe() {
    properties::assert_crash_at_any_point_loses_nothing::<Pbft<_>>(3, 400);
}

#[test]
fn primary_crash_at_any_step_is_safe() {
    properties::assert_crash_at_any_point_loses_nothing::<Pbft<_>>(1, 400);
}

#[test]
fn new_primary_crash_at_any_step_is_safe() {
    properties::assert_next_leader_crash_loses_nothing::<Pbft<_>>(600);
}

/// All replicas crash at once, four times.
#[test]
fn cluster_recovers_from_power_loss() {
    for seed in sweep::long::seeds(0..20) {
        let mut cluster = Cluster::new(4, seed);
        for number in 1..=12 {
            cluster.submit_to_first_voter(1, &[number]);
            cluster.run_random_duration(30);
            if number % 3 == 0 {
                for node in 1..=4 {
                    cluster.restart(node);
                }
            }
        }
        cluster.wait_for(20_000, Cluster::all_done);
        cluster.settle(1_500);
    }
}

#[test]
fn replica_without_store_is_silent() {
    properties::assert_replica_without_store_is_silent::<Pbft<_>>();
}

#[test]
fn restart_behind_checkpoint_replies_with_original_batch() {
    properties::assert_restart_behind_checkpoint_keeps_batches::<Pbft<_>>();
}
