//! Tests of `Settings::complain_on_timeout`: no healthy replica stays outside the others' view.

use quorumscope_base::rules::Switches;
use quorumscope_base::types::NodeId;
use quorumscope_testing::adapters::TestProtocol as _;
use quorumscope_testing::{costly_seeds, properties};

use super::cluster::{Cluster, ClusterExt as _, SEED, settings};
use crate::{Message, Pbft};

fn cluster_with_complaints(nodes: u32, seed: u64) -> Cluster {
    let mut config = Pbft::config(settings(nodes), Switches::all_on());
    config.settings.complain_on_timeout = true;
    Cluster::with_config(nodes, seed, config)
}

/// Asserts that every honest replica that is up votes for the next request.
#[track_caller]
fn assert_all_vote(cluster: &mut Cluster) {
    cluster.run_millis(3_000);
    cluster.sent.clear();
    cluster.submit_to_all(9, 1);
    cluster.complete_all();
    cluster.settle(100);
    for node in cluster.honest_replicas().map(|node| node.protocol().id()) {
        let has_voted =
            cluster.sent.iter().any(|(from, _, message)| *from == node && matches!(message, Message::Commit(_)));
        assert!(has_voted, "seed {}: {node} does not vote", cluster.seed);
    }
}

#[test]
fn lone_timeout_keeps_replica_voting() {
    let mut cluster = cluster_with_complaints(4, SEED);
    cluster.isolate(&[4]);
    cluster.submit_at(&[NodeId(4)], 1, &[1]);
    cluster.run_millis(2_000);
    cluster.heal();
    assert_all_vote(&mut cluster);
    assert_eq!(cluster.view(1), 0);
}

#[test]
fn lost_new_view_keeps_replica_voting() {
    let mut cluster = cluster_with_complaints(7, SEED);
    cluster.crash(1);
    cluster.drop_messages(|_, to, message| to == NodeId(4) && matches!(message, Message::NewView(_)));
    cluster.submit_to_all(1, 1);
    cluster.run_millis(2_000);
    cluster.tamper = None;
    assert_all_vote(&mut cluster);
    assert_eq!(cluster.view(2), 1);
}

/// Only n4 receives the complaints, and leaves. The others must follow, although their complaints have expired or they
/// have restarted.
#[test]
fn complainers_follow_replica_that_left() {
    for restarts in [false, true] {
        let mut cluster = cluster_with_complaints(4, SEED);
        cluster.drop_messages(|_, to, _| to != NodeId(4));
        cluster.submit_to_all(1, 1);
        cluster.run_millis(400);
        cluster.drop_messages(|_, _, message| matches!(message, Message::Complaint(_) | Message::ViewChange(_)));
        cluster.run_millis(8_000);
        assert!(cluster.all_done());
        assert_eq!([1, 2, 3, 4].map(|node| cluster.view(node)), [0, 0, 0, 1]);

        if restarts {
            for node in 1..=4 {
                cluster.restart(node);
            }
        }
        cluster.tamper = None;
        assert_all_vote(&mut cluster);
    }
}

#[test]
fn complaints_replace_consecutive_dead_primaries() {
    let mut cluster = cluster_with_complaints(7, SEED);
    cluster.crash(1);
    cluster.crash(2);
    assert_all_vote(&mut cluster);
    assert_eq!(cluster.view(3), 2);
}

#[test]
fn overdue_expiry_causes_complaints() {
    properties::expiry_outlives_the_leader(&mut cluster_with_complaints(4, SEED));
}

#[test]
fn all_replicas_vote_after_random_faults() {
    for seed in costly_seeds(0..30) {
        let mut cluster = cluster_with_complaints(4, seed);
        cluster.run_with_faults(40);
        assert_all_vote(&mut cluster);
    }
}

#[test]
fn complaints_tolerate_byzantine_replicas() {
    properties::assert_survives_random_faults(12, 30, |seed| cluster_with_complaints(4, seed).with_f_byzantine(), &[]);
}
