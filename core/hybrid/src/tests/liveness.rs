//! Tests that due keys expire, and that every healthy replica votes again after faults.

use quorumscope_base::protocol::Input;
use quorumscope_base::types::Term;
use quorumscope_testing::cluster::node_id;
use quorumscope_testing::properties;

use super::{Cluster, FORGERIES_PER_ALARM};
use crate::{Message, Phase, rounds};

/// Makes n2 and n3 raise alarms.
fn raise_alarms(cluster: &mut Cluster) {
    for node in [2, 3].repeat(FORGERIES_PER_ALARM) {
        cluster.step(node_id(node), Input::Forged { from: node_id(1) });
    }
}

fn all_run_pbft(cluster: &Cluster) -> bool {
    cluster.honest_replicas().all(|node| node.protocol().phase() == Phase::Bft)
}

fn restart_all_and_heal(cluster: &mut Cluster) {
    for node in 1..=4 {
        cluster.restart(node);
    }
    cluster.tamper = None;
}

#[track_caller]
fn assert_acknowledges(cluster: &mut Cluster, node: u32) {
    cluster.settle(2_000);
    cluster.sent.clear();
    cluster.submit_to_all(9, 1);
    cluster.complete_all();
    let is_ack = |message: &Message| matches!(message, Message::Rounds(rounds::Message::Ack(_)));
    assert!(cluster.sent.iter().any(|(from, _, message)| *from == node_id(node) && is_ack(message)));
}

#[test]
fn overdue_expiry_replaces_dead_leader() {
    properties::expiry_outlives_the_leader(&mut Cluster::new(4, 1));
}

#[test]
fn overdue_expiry_replaces_dead_primary() {
    let mut cluster = Cluster::new(4, 1);
    raise_alarms(&mut cluster);
    cluster.wait_for(2_000, all_run_pbft);
    properties::expiry_outlives_the_leader(&mut cluster);
}

#[test]
fn follower_acknowledges_after_state_transfer() {
    let mut cluster = Cluster::new(4, 1);
    for number in 1..=20 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(20);
        cluster.isolate(&[4]);
    }
    cluster.heal();
    assert_acknowledges(&mut cluster, 4);
    assert_eq!(cluster.replica(4).term(), Term(0));
}

/// Only n4 receives the wishes and leaves the term. After a restart, no other replica remembers them.
#[test]
fn restarted_replica_retransmits_wishes() {
    let mut cluster = Cluster::new(4, 1);
    cluster.retry_ms = None;
    cluster.drop_messages(|_, to, _| to != node_id(4));
    let bundle = cluster.bundle(1, &[1]);
    cluster.request(node_id(2), &bundle);
    cluster.request(node_id(3), &bundle);
    cluster.run_millis(400);
    assert_eq!([1, 2, 3, 4].map(|node| cluster.replica(node).term().0), [0, 0, 0, 1]);

    restart_all_and_heal(&mut cluster);
    assert_acknowledges(&mut cluster, 4);
}

/// Only n4 receives the alarms and stops. After a restart, no other replica remembers them.
#[test]
fn restarted_replica_retransmits_alarms() {
    let mut cluster = Cluster::new(4, 1);
    cluster.drop_messages(|_, to, _| to != node_id(4));
    raise_alarms(&mut cluster);
    cluster.run_millis(100);
    assert_eq!([3, 4].map(|node| cluster.replica(node).phase()), [Phase::Rounds, Phase::Stopped]);

    restart_all_and_heal(&mut cluster);
    cluster.wait_for(3_000, all_run_pbft);
}

/// Only n4 sees n1 equivocate, and stops.
#[test]
fn restarted_replica_retransmits_evidence() {
    let mut cluster = Cluster::new(4, 1);
    cluster.drop_messages(|_, _, _| true);

    // Two copies of n1 each propose another request at the same sequence number.
    for client in [1, 2] {
        let mut twin = Cluster::new(4, 1);
        twin.submit_to_first_voter(client, &[1]);
        twin.run_millis(1);
        cluster.deliver(node_id(1), node_id(4), twin.messages().next().expect("the leader has proposed").clone());
    }
    cluster.run_millis(100);
    assert_eq!([3, 4].map(|node| cluster.replica(node).phase()), [Phase::Rounds, Phase::Stopped]);

    restart_all_and_heal(&mut cluster);
    cluster.wait_for(3_000, all_run_pbft);
}
