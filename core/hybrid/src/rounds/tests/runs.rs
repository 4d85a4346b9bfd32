//! Replicas agree despite network, disk and process faults, and make progress once the faults end.

use quorumscope_testing::cluster::node_id;
use quorumscope_testing::properties;

use super::{Cluster, Message, Rounds};

#[test]
fn fault_free_requests_commit_in_first_term() {
    let mut cluster = Cluster::new(4, 1);
    for number in 1..=10 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.wait_for(100, Cluster::all_done);
    cluster.settle(50);
    assert!(cluster.nodes.values().all(|node| node.protocol().term().0 == 0));
}

/// docs/reference/hybrid.md, section 2: the replicas replace a silent leader, and its successor continues.
#[test]
fn silent_leader_is_replaced() {
    let mut cluster = Cluster::new(4, 1);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.wait_for(100, Cluster::all_done);
    cluster.crash(1);
    cluster.submit_at(&[node_id(2), node_id(3)], 1, &[2]);
    cluster.wait_for(2_000, Cluster::all_done);
    assert!((2..=4).all(|node| cluster.replica(node).term().0 == 1));
    cluster.restart(1);
    cluster.settle(1_500);
}

/// The runs must produce each of these event kinds, none of which needs a Byzantine node.
#[test]
fn four_replicas_are_safe_and_live_under_faults() {
    let expected_events = [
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
    properties::assert_survives_random_faults(300, 30, |seed| Cluster::new(4, seed), &expected_events);
}

#[test]
#[ignore = "slow without optimisation"]
fn seven_replicas_are_safe_and_live_under_faults() {
    properties::assert_survives_random_faults(80, 30, |seed| Cluster::new(7, seed), &[]);
}

#[test]
fn follower_crash_at_any_step_is_safe() {
    properties::assert_crash_at_any_point_loses_nothing::<Rounds<_>>(3, 300);
}

#[test]
fn leader_crash_at_any_step_is_safe() {
    properties::assert_crash_at_any_point_loses_nothing::<Rounds<_>>(1, 300);
}

#[test]
fn new_leader_crash_at_any_step_is_safe() {
    properties::assert_next_leader_crash_loses_nothing::<Rounds<_>>(500);
}

#[test]
fn replica_without_store_is_silent() {
    properties::assert_replica_without_store_is_silent::<Rounds<_>>();
}

#[test]
fn restart_behind_checkpoint_replies_with_original_batch() {
    properties::assert_restart_behind_checkpoint_keeps_batches::<Rounds<_>>();
}

#[test]
fn lost_checkpoint_votes_are_retransmitted() {
    let is_vote = |message: &Message| matches!(message, Message::Checkpoint(_));
    properties::lost_checkpoint_votes_are_retransmitted::<Rounds<_>>(4, is_vote);
}
