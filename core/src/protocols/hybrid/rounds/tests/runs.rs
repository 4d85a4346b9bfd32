//! Replicas agree despite network, disk and process faults, and make progress once the faults end.

use super::{Cluster, Rounds};
use crate::replica::testing::claims;
use crate::replica::testing::cluster::n;

#[test]
fn what_is_asked_is_done_by_all_in_two_rounds() {
    let mut cluster = Cluster::new(4, 1);
    for number in 1..=10 {
        cluster.ask(1, &[number]);
    }
    cluster.wait_for(100, Cluster::all_done);
    cluster.settle(50);
    assert!(cluster.nodes.values().all(|node| node.protocol().term().0 == 0));
}

/// docs/hybrid.md, section 2: the replicas replace a silent leader, and its successor continues.
#[test]
fn a_silent_leader_is_left() {
    let mut cluster = Cluster::new(4, 1);
    cluster.ask(1, &[1]);
    cluster.wait_for(100, Cluster::all_done);
    cluster.crash(1);
    cluster.ask_at(&[n(2), n(3)], 1, &[2]);
    cluster.wait_for(2_000, Cluster::all_done);
    assert!((2..=4).all(|node| cluster.replica(node).term().0 == 1));
    cluster.restart(1);
    cluster.settle(1_500);
}

/// The runs must produce each of these event kinds, none of which needs a Byzantine node.
#[test]
fn four_replicas_agree_and_are_live_after_calm() {
    let kinds = [
        "Recovered",
        "RequestsRelayed",
        "Prepared",
        "Committed",
        "CaughtUp",
        "Wished",
        "TermAdopted",
        "TermEntered",
        "CheckpointStable",
        "TransferBegan",
        "Transferred",
    ];
    claims::rough_runs(300, 30, |seed| Cluster::new(4, seed), &kinds);
}

#[test]
fn seven_replicas_agree_and_are_live_after_calm() {
    claims::rough_runs(80, 30, |seed| Cluster::new(7, seed), &[]);
}

#[test]
fn whenever_it_crashes_a_follower_says_one_thing_and_catches_up() {
    claims::a_crash_at_any_point_loses_nothing::<Rounds<_>>(3, 300);
}

#[test]
fn whenever_it_crashes_a_leader_says_one_thing_and_nothing_is_lost() {
    claims::a_crash_at_any_point_loses_nothing::<Rounds<_>>(1, 300);
}

#[test]
fn whenever_it_crashes_a_new_leader_begins_one_term() {
    claims::a_crash_of_the_next_leader_loses_nothing::<Rounds<_>>(500);
}

#[test]
fn a_replica_without_its_store_is_silent() {
    claims::a_replica_without_its_store_is_silent::<Rounds<_>>();
}

#[test]
fn entries_before_a_stable_checkpoint_are_not_answered_with_a_later_batch() {
    claims::a_restart_behind_a_stable_checkpoint_keeps_the_batches::<Rounds<_>>();
}
