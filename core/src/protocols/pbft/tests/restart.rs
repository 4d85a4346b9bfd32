//! Tests that a replica never equivocates after a restart, whenever it crashes.

use super::cluster::Cluster;
use crate::protocols::pbft::Pbft;
use crate::replica::testing::claims;
use crate::sweep;

#[test]
fn whenever_it_crashes_a_backup_says_one_thing_and_catches_up() {
    claims::a_crash_at_any_point_loses_nothing::<Pbft<_>>(3, 400);
}

#[test]
fn whenever_it_crashes_a_primary_says_one_thing_and_nothing_is_lost() {
    claims::a_crash_at_any_point_loses_nothing::<Pbft<_>>(1, 400);
}

#[test]
fn whenever_it_crashes_a_new_primary_begins_one_new_view() {
    claims::a_crash_of_the_next_leader_loses_nothing::<Pbft<_>>(600);
}

/// All replicas crash at once, four times.
#[test]
fn a_cluster_that_loses_its_power_goes_on_where_its_disks_are() {
    for seed in sweep::seeds(0..20) {
        let mut cluster = Cluster::new(4, seed);
        for number in 1..=12 {
            cluster.ask(1, &[number]);
            cluster.pause(30);
            if number % 3 == 0 {
                (1..=4).for_each(|node| cluster.restart(node));
            }
        }
        cluster.wait_for(20_000, Cluster::all_done);
        cluster.settle(1_500);
    }
}

#[test]
fn a_replica_without_its_store_is_silent() {
    claims::a_replica_without_its_store_is_silent::<Pbft<_>>();
}

#[test]
fn entries_before_a_stable_checkpoint_are_not_answered_with_a_later_batch() {
    claims::a_restart_behind_a_stable_checkpoint_keeps_the_batches::<Pbft<_>>();
}
