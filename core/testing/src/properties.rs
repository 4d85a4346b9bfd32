//! Generic tests shared by PBFT and the hybrid's two-round protocol. Each protocol calls them from its own test
//! modules.

use std::collections::BTreeSet;

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::Rule;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::LogIndex;

use super::adapters::TestProtocol;
use super::cluster::{Cluster, node_id};
use super::{costly_seeds, sample_cases};
use crate::sweep;

/// The smallest cluster that tolerates one Byzantine replica.
const REPLICAS: u32 = 4;

/// The client that submits all requests.
const CLIENT: u64 = 1;

/// Asserts that four replicas agree under `script`, and diverge if `rule` is disabled.
#[track_caller]
pub fn assert_unsafe_without<S: TestProtocol>(rule: Rule, script: impl Fn(&mut Cluster<S>)) {
    let [with_rule, without_rule] = run_with_and_without_rule(rule, script);
    with_rule.assert_agreement();
    assert!(!without_rule.has_agreement(), "{}: disabling this rule should break agreement", rule.name());
}

/// Asserts that four replicas complete all requests of `script`, and stall if `rule` is disabled.
#[track_caller]
pub fn assert_stalls_without<S: TestProtocol>(rule: Rule, script: impl Fn(&mut Cluster<S>)) {
    let [with_rule, without_rule] = run_with_and_without_rule(rule, script);
    with_rule.assert_agreement();
    assert!(with_rule.all_done(), "{}: the cluster should be live with this rule", rule.name());
    assert!(!without_rule.all_done(), "{}: disabling this rule should stall the cluster", rule.name());
}

fn run_with_and_without_rule<S: TestProtocol>(rule: Rule, script: impl Fn(&mut Cluster<S>)) -> [Cluster<S>; 2] {
    let mut clusters = [Cluster::new(REPLICAS, 1), Cluster::without_rule(REPLICAS, 1, rule)];
    for cluster in &mut clusters {
        script(cluster);
    }
    clusters
}

/// Asserts that replicas agree under random faults and make progress afterwards. A full sweep must also emit every
/// event named in `required_events`.
pub fn assert_survives_random_faults<S: TestProtocol>(
    seed_count: u64,
    rounds: u64,
    start_cluster: impl Fn(u64) -> Cluster<S>,
    required_events: &[&str],
) {
    let mut missing: BTreeSet<&str> =
        if sweep::long::is_complete() { required_events.iter().copied().collect() } else { BTreeSet::new() };
    for mut cluster in costly_seeds(0..seed_count).map(start_cluster) {
        cluster.run_with_faults(rounds);
        if !missing.is_empty() {
            let emitted = cluster.event_kinds();
            missing.retain(|kind| !emitted.contains(*kind));
        }
    }
    assert!(missing.is_empty(), "no run covered {missing:?}");
}

/// Restarts `node` after each number of events in `0..max_events`, while requests are in flight.
pub fn assert_crash_at_any_point_loses_nothing<S: TestProtocol>(node: u32, max_events: u64) {
    for event_count in sample_cases(0..max_events) {
        let mut cluster = Cluster::<S>::new(REPLICAS, 5);
        for number in 1..=6 {
            cluster.submit_at(&[node_id(1), node_id(3)], CLIENT, &[number]);
        }
        cluster.process_events(event_count);
        cluster.restart(node);
        assert!(cluster.run_until(20_000, Cluster::all_done), "after {event_count} events");
        cluster.settle(1_500);
    }
}

/// Crashes the first leader, then restarts its successor after every third event count in `0..max_events`.
pub fn assert_next_leader_crash_loses_nothing<S: TestProtocol>(max_events: u64) {
    for event_count in sample_cases((0..max_events).step_by(3)) {
        let mut cluster = Cluster::<S>::new(REPLICAS, 5);
        cluster.crash(1);
        for number in 1..=3 {
            cluster.submit_at(&[2, 3, 4].map(node_id), CLIENT, &[number]);
        }
        cluster.process_events(event_count);
        cluster.restart(2);
        assert!(cluster.run_until(20_000, Cluster::all_done), "after {event_count} events");
        cluster.restart(1);
        cluster.settle(3_000);
    }
}

/// A replica that has lost its disk no longer knows how it voted, so it must not send anything.
pub fn assert_replica_without_store_is_silent<S: TestProtocol>() {
    let mut cluster = Cluster::<S>::new(REPLICAS, 1);
    cluster.submit_to_first_voter(CLIENT, &[1]);
    cluster.run_millis(100);

    cluster.start(node_id(2), DiskImage::empty());
    cluster.sent.clear();
    cluster.submit_at(&[node_id(2), node_id(1)], CLIENT, &[2]);
    // The remaining three replicas still form a quorum.
    cluster.wait_for(500, Cluster::all_done);
    assert!(cluster.sent.iter().all(|(from, ..)| *from != node_id(2)));
    assert_eq!((cluster.node(2).next_deadline(), cluster.node(2).log().last_index()), (None, LogIndex::ZERO));
}

/// Replica 3 learns of a stable checkpoint before it has a snapshot, executes more batches, and restarts.
pub fn assert_restart_behind_checkpoint_keeps_batches<S: TestProtocol>() {
    let mut cluster = Cluster::<S>::new(REPLICAS, 1);

    // The state machine of replica 3 reports nothing for a minute.
    cluster.node_mut(node_id(3)).reported_at = 60_000_000;
    for number in 1..=6 {
        cluster.submit_to_first_voter(CLIENT, &[number]);
        cluster.wait_for(2_000, Cluster::all_done);
        cluster.run_millis(20);
    }
    assert!(cluster.node(3).disk().snapshot.is_none());
    cluster.restart(3);
    cluster.settle(1_500);
}

/// Loses all checkpoint votes until the window is full. The replicas must continue once the loss ends.
pub fn lost_checkpoint_votes_are_retransmitted<S: TestProtocol>(
    nodes: u32,
    is_vote: impl Fn(&S::Message) -> bool + 'static,
) {
    let mut cluster = Cluster::<S>::new(nodes, 1);
    cluster.drop_messages(move |_, _, message| is_vote(message));
    for number in 1..=20 {
        cluster.submit_to_all(CLIENT, number);
        cluster.run_millis(50);
    }
    assert!(!cluster.run_until(1_000, Cluster::all_done), "the window is full");

    cluster.tamper = None;
    cluster.wait_for(10_000, Cluster::all_done);
}

/// Crashes the first leader of an idle cluster before an expiry is due. The others must commit one tick for it.
pub fn expiry_outlives_the_leader<S: TestProtocol>(cluster: &mut Cluster<S>) {
    cluster.submit_to_all(CLIENT, 1);
    cluster.complete_all();
    cluster.run_millis(100);

    cluster.crash(1);
    let expiry = cluster.clock(200_000).wall;
    for node in 2..=4 {
        cluster.step(node_id(node), Input::ExpiryAt(Some(expiry)));
    }
    cluster.settle(4_000);
    assert_eq!(cluster.applied.values().filter(|entry| entry.log_time >= expiry).count(), 1);
    assert!(cluster.honest_replicas().all(|node| node.protocol().status().timer.is_none()), "no work is pending");
}
