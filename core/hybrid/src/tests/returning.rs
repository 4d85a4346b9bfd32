//! Tests of the return from PBFT to the two-round protocol.

use std::collections::BTreeSet;

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::Switches;
use quorumscope_testing::adapters::{TestProtocol as _, settings};
use quorumscope_testing::cluster::node_id;
use quorumscope_testing::{sample_cases, sweep};

use super::Cluster;
use super::switching::convict_node;
use crate::Hybrid;
use crate::testing::{SHORT_DWELL, hybrid_config};

pub(super) fn short_dwell_cluster_with(nodes: u32, seed: u64, rules: Switches) -> Cluster {
    Cluster::with_config(nodes, seed, hybrid_config(settings(nodes), SHORT_DWELL, rules))
}

pub(super) fn short_dwell_cluster(nodes: u32, seed: u64) -> Cluster {
    short_dwell_cluster_with(nodes, seed, Switches::all_on())
}

/// Makes `node` raise an alarm by delivering six forged messages from one peer.
pub(super) fn alarm(cluster: &mut Cluster, node: u32) {
    let last = node_id(cluster.nodes.len() as u32);
    let from = if node_id(node) == last { node_id(1) } else { last };
    for _ in 0..6 {
        cluster.step(node_id(node), Input::Forged { from });
    }
}

pub(super) fn instances(cluster: &Cluster) -> Vec<u64> {
    cluster.honest_replicas().map(|node| node.protocol().instance()).collect()
}

pub(super) fn all_in(cluster: &Cluster, instance: u64) -> bool {
    instances(cluster).into_iter().all(|current| current == instance)
}

/// Switches the cluster from the two-round protocol to PBFT in `era`.
pub(super) fn switch(cluster: &mut Cluster, era: u64) {
    for node in [2, 3] {
        alarm(cluster, node);
    }
    cluster.wait_for(2_000, |cluster| all_in(cluster, 3 * era + 2));
}

fn await_return(cluster: &mut Cluster, era: u64) {
    cluster.wait_for(6_000, |cluster| all_in(cluster, 3 * era));
}

/// Whether any replica has a `Calm` statement, which is the first step of the return.
fn has_calm_statement(cluster: &Cluster) -> bool {
    cluster.nodes.values().any(|node| node.protocol().calm_signatures.iter().any(Option::is_some))
}

/// Asserts that every request has a response, all states are equal, no entry confirmed to a client is lost, and terms
/// never decrease.
fn assert_consistent(cluster: &mut Cluster) {
    let acknowledged = cluster.accepted_replies();
    cluster.wait_for(10_000, Cluster::all_done);
    cluster.settle(2_000);
    cluster.assert_acks_retained(&acknowledged);
    cluster.assert_terms_never_decrease();
}

/// docs/reference/hybrid.md, section 5: after the dwell time, the two-round protocol resumes from PBFT's final state.
#[test]
fn rounds_resume_from_pbft_state_after_dwell_time() {
    let mut cluster = short_dwell_cluster(4, 1);
    for number in 1..=10 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.run_millis(100);
    switch(&mut cluster, 0);
    for number in 11..=20 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.run_millis(600);
    assert_eq!(instances(&cluster), [2; 4], "the level was high within the dwell time");
    await_return(&mut cluster, 1);
    let acknowledged = cluster.accepted_replies();
    for number in 21..=30 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    assert_consistent(&mut cluster);
    cluster.assert_acks_retained(&acknowledged);
    assert_eq!(instances(&cluster), [3; 4], "old evidence causes no second switch");
    assert_eq!(cluster.accepted_replies().len(), 30);
    let term = cluster.applied.values().last().expect("entries").term;
    assert_eq!(term.0 >> 32, 3, "the entries' terms name the instance");
}

/// Batches that PBFT orders after its end are discarded, and the two-round protocol orders their requests again. This
/// is transparent to clients.
#[test]
fn requests_complete_across_switches_and_returns() {
    let eras = sweep::seeds(0..3);
    for seed in sweep::seeds(0..20) {
        let mut cluster = short_dwell_cluster(4, seed);
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(30);
        let mut number = 1;
        for era in eras.clone() {
            switch(&mut cluster, era);
            while !all_in(&cluster, 3 * era + 3) {
                number += 1;
                assert!(number < 4_000, "seed {seed}: {:?}", instances(&cluster));
                let to = node_id(1 + (number % 4) as u32);
                cluster.submit_at(&[to], 1 + number % 3, &[number, number + 10_000]);
                cluster.run_millis(7);
            }
        }
        assert_consistent(&mut cluster);
        assert_eq!(instances(&cluster), [3 * eras.end; 4], "seed {seed}");
    }
}

#[test]
fn return_waits_for_low_threat_and_tolerates_crash() {
    let mut cluster = short_dwell_cluster(4, 1);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.run_millis(50);
    switch(&mut cluster, 0);
    for _ in 0..20 {
        for node in [1, 2] {
            alarm(&mut cluster, node);
        }
        cluster.run_millis(200);
    }
    assert_eq!(instances(&cluster), [2; 4]);
    cluster.crash(1);
    await_return(&mut cluster, 1);
    cluster.submit_at(&[2, 3, 4].map(node_id), 1, &[2]);
    cluster.wait_for(3_000, Cluster::all_done);
    cluster.restart(1);
    await_return(&mut cluster, 1);
    assert_consistent(&mut cluster);
}

/// A replica that missed two switches fetches the current stable snapshot.
#[test]
fn replica_missing_two_switches_catches_up() {
    let cases = [(0, 6, false), (0, 8, false), (0, 8, true), (1, 9, true), (2, 9, false)];
    for (crash_instance, restart_instance, has_more_requests) in sample_cases(cases.into_iter()) {
        let mut cluster = short_dwell_cluster(4, 1 + restart_instance);
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(50);
        let mut number = 1;
        for instance in 0..restart_instance {
            if instance == crash_instance {
                cluster.crash(4);
            }
            for _ in 0..12 {
                number += 1;
                cluster.submit_at(&[1, 2].map(node_id), 1, &[number]);
                cluster.run_millis(15);
            }
            match instance % 3 {
                0 => switch(&mut cluster, instance / 3),
                2 => await_return(&mut cluster, instance / 3 + 1),
                _ => {}
            }
        }
        let further_requests = if has_more_requests { 30 } else { 0 };
        for _ in 0..further_requests {
            number += 1;
            cluster.submit_at(&[1, 2].map(node_id), 1, &[number]);
            cluster.run_millis(15);
        }
        if restart_instance % 3 == 2 {
            // After a restart, the other replicas must serve the snapshot from storage.
            for node in [1, 2, 3] {
                cluster.restart(node);
            }
            cluster.run_millis(300);
        }
        cluster.restart(4);
        cluster.wait_for(5_000, |cluster| BTreeSet::from_iter(instances(cluster)).len() == 1);
        assert_consistent(&mut cluster);
    }
}

/// Crashes one replica, at a different step of the return from PBFT in each run.
#[test]
fn return_survives_one_crash_at_any_step() {
    for events in sample_cases((0..1_200).step_by(8)) {
        let mut cluster = short_dwell_cluster(4, 5);
        for number in 1..=6 {
            cluster.submit_to_first_voter(1, &[number]);
        }
        cluster.run_millis(8);
        switch(&mut cluster, 0);
        for number in 7..=12 {
            cluster.submit_to_first_voter(1, &[number]);
        }
        cluster.wait_for(4_000, has_calm_statement);
        for number in 13..=18 {
            cluster.submit_to_first_voter(1, &[number]);
        }
        cluster.process_events(events);
        let acknowledged = cluster.accepted_replies();
        cluster.restart(1 + (events / 8 % 4) as u32);
        let done = cluster.run_until(20_000, |cluster| all_in(cluster, 3) && cluster.all_done());
        assert!(done, "after {events}: {:?}", instances(&cluster));
        assert_consistent(&mut cluster);
        cluster.assert_acks_retained(&acknowledged);
    }
}

/// All replicas crash at once during the return from PBFT.
#[test]
fn return_survives_full_cluster_crash() {
    for events in sample_cases((0..1_200).step_by(24)) {
        let mut cluster = short_dwell_cluster(4, 6);
        for number in 1..=6 {
            cluster.submit_to_first_voter(1, &[number]);
        }
        cluster.run_millis(8);
        switch(&mut cluster, 0);
        cluster.wait_for(4_000, has_calm_statement);
        for number in 7..=18 {
            cluster.submit_to_first_voter(1, &[number]);
        }
        cluster.process_events(events);
        let acknowledged = cluster.accepted_replies();
        for node in 1..=4 {
            cluster.restart(node);
        }
        let done = cluster.run_until(20_000, |cluster| all_in(cluster, 3) && cluster.all_done());
        assert!(done, "after {events}: {:?}", instances(&cluster));
        assert_consistent(&mut cluster);
        cluster.assert_acks_retained(&acknowledged);
    }
}

/// A conviction raises the threat level only once. After the return from PBFT, the same evidence has no effect.
#[test]
fn old_evidence_does_not_trigger_another_switch() {
    let mut cluster = short_dwell_cluster(4, 1);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.run_millis(50);
    for node in [2, 3] {
        convict_node(&mut cluster, node, node_id(4));
    }
    cluster.wait_for(2_000, |cluster| all_in(cluster, 2));
    await_return(&mut cluster, 1);
    for node in [2, 3] {
        convict_node(&mut cluster, node, node_id(4));
    }
    for node in [2, 3] {
        alarm(&mut cluster, node);
    }
    cluster.run_millis(3_000);
    assert_eq!(instances(&cluster), [3; 4], "further misbehaviour causes no switch");
    for node in [2, 3] {
        convict_node(&mut cluster, node, node_id(1));
    }
    assert!(cluster.run_until(2_000, |cluster| all_in(cluster, 5)), "new evidence takes effect");
    assert_consistent(&mut cluster);
}

/// A replica keeps no state from past eras.
#[test]
fn memory_and_store_stay_bounded_across_eras() {
    let mut cluster = short_dwell_cluster(4, 1);
    let mut sizes = Vec::new();
    for era in 0..6 {
        cluster.submit_to_first_voter(1, &[era + 1]);
        cluster.run_millis(50);
        switch(&mut cluster, era);
        await_return(&mut cluster, era + 1);
        cluster.run_millis(100);
        let hard = &cluster.node(2).disk().hard;
        sizes.push(postcard::to_allocvec(hard).expect("a hard state").len());
    }
    let smallest = sizes.iter().min().expect("six sizes");
    let largest = sizes.iter().max().expect("six sizes");
    assert!(largest - smallest < 64, "{sizes:?}");
    assert!(cluster.nodes.values().all(|node| node.protocol().bft.is_none() && node.protocol().opening.is_none()));
    assert!(cluster.nodes.values().all(|node| node.protocol().next_deadline().is_some()));

    let message =
        super::Message::Later { era: u64::MAX, message: Box::new(super::Message::InPhase(Default::default())) };
    let mut claims = Vec::new();
    Hybrid::claims(cluster.replica(1), node_id(1), &message, &mut claims);
    assert_eq!(claims.len(), 0);
    assert!(Hybrid::promise(&super::Message::InPhase(Default::default())).is_none());
}
