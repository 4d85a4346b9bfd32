//! Tests of the return from PBFT to the two-round protocol.

use std::collections::BTreeSet;

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::Switches;
use quorumscope_testing::adapters::{TestProtocol as _, settings};
use quorumscope_testing::cluster::node_id;
use quorumscope_testing::{sample_cases, sweep};

use super::switching::convict_node;
use super::{Cluster, FORGERIES_PER_ALARM, Message, pbft_instance, rounds_instance};
use crate::Hybrid;
use crate::config::{INSTANCES_PER_ERA, PBFT_PHASE, ROUNDS_PHASE, era_of};
use crate::testing::{SHORT_DWELL, hybrid_config};

pub(super) fn short_dwell_cluster_with(nodes: u32, seed: u64, rules: Switches) -> Cluster {
    Cluster::with_config(nodes, seed, hybrid_config(settings(nodes), SHORT_DWELL, rules))
}

pub(super) fn short_dwell_cluster(nodes: u32, seed: u64) -> Cluster {
    short_dwell_cluster_with(nodes, seed, Switches::all_on())
}

/// Makes `node` raise an alarm by delivering six forged messages from one peer.
pub(super) fn raise_alarm(cluster: &mut Cluster, node: u32) {
    let last_node = node_id(cluster.nodes.len() as u32);
    let from = if node_id(node) == last_node { node_id(1) } else { last_node };
    for _ in 0..FORGERIES_PER_ALARM {
        cluster.step(node_id(node), Input::Forged { from });
    }
}

pub(super) fn current_instances(cluster: &Cluster) -> Vec<u64> {
    cluster.honest_replicas().map(|node| node.protocol().instance()).collect()
}

pub(super) fn all_in_instance(cluster: &Cluster, instance: u64) -> bool {
    current_instances(cluster).into_iter().all(|current| current == instance)
}

/// Switches the cluster from the two-round protocol to PBFT in `era`.
pub(super) fn switch_to_pbft(cluster: &mut Cluster, era: u64) {
    for node in [2, 3] {
        raise_alarm(cluster, node);
    }
    cluster.wait_for(2_000, |cluster| all_in_instance(cluster, pbft_instance(era)));
}

fn await_return(cluster: &mut Cluster, era: u64) {
    cluster.wait_for(6_000, |cluster| all_in_instance(cluster, rounds_instance(era)));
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

    switch_to_pbft(&mut cluster, 0);
    for number in 11..=20 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.run_millis(600);
    assert_eq!(current_instances(&cluster), [pbft_instance(0); 4], "the level was high within the dwell time");

    await_return(&mut cluster, 1);
    let acknowledged = cluster.accepted_replies();
    for number in 21..=30 {
        cluster.submit_to_first_voter(1, &[number]);
    }

    assert_consistent(&mut cluster);
    cluster.assert_acks_retained(&acknowledged);
    assert_eq!(current_instances(&cluster), [rounds_instance(1); 4], "old evidence causes no second switch");
    assert_eq!(cluster.accepted_replies().len(), 30);
    let term = cluster.applied.values().last().expect("entries").term;
    assert_eq!(term.instance(), rounds_instance(1), "the entries' terms name the instance");
}

/// Batches that PBFT orders after its end are discarded, and the two-round protocol orders their requests again. This
/// is transparent to clients.
#[test]
fn requests_complete_across_switches_and_returns() {
    let eras = sweep::long::seeds(0..3);
    for seed in sweep::long::seeds(0..20) {
        let mut cluster = short_dwell_cluster(4, seed);
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(30);

        // In each era, keep submitting requests until the cluster has returned from PBFT.
        let mut number = 1;
        for era in eras.clone() {
            switch_to_pbft(&mut cluster, era);
            while !all_in_instance(&cluster, rounds_instance(era + 1)) {
                number += 1;
                assert!(number < 4_000, "seed {seed}: {:?}", current_instances(&cluster));
                let to = node_id(1 + (number % 4) as u32);
                cluster.submit_at(&[to], 1 + number % 3, &[number, number + 10_000]);
                cluster.run_millis(7);
            }
        }
        assert_consistent(&mut cluster);
        assert_eq!(current_instances(&cluster), [rounds_instance(eras.end); 4], "seed {seed}");
    }
}

#[test]
fn return_waits_for_low_threat_and_tolerates_crash() {
    let mut cluster = short_dwell_cluster(4, 1);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.run_millis(50);
    switch_to_pbft(&mut cluster, 0);

    // Two replicas stay under attack, so PBFT continues.
    for _ in 0..20 {
        for node in [1, 2] {
            raise_alarm(&mut cluster, node);
        }
        cluster.run_millis(200);
    }
    assert_eq!(current_instances(&cluster), [pbft_instance(0); 4]);

    // The attack ends, and the others return without n1.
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

        // The cluster passes through the instances, and n4 crashes in one of them.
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
            match instance % INSTANCES_PER_ERA {
                ROUNDS_PHASE => switch_to_pbft(&mut cluster, era_of(instance)),
                PBFT_PHASE => await_return(&mut cluster, era_of(instance) + 1),
                _ => {}
            }
        }

        let further_requests = if has_more_requests { 30 } else { 0 };
        for _ in 0..further_requests {
            number += 1;
            cluster.submit_at(&[1, 2].map(node_id), 1, &[number]);
            cluster.run_millis(15);
        }
        if restart_instance % INSTANCES_PER_ERA == PBFT_PHASE {
            // After a restart, the other replicas must serve the snapshot from storage.
            for node in [1, 2, 3] {
                cluster.restart(node);
            }
            cluster.run_millis(300);
        }

        cluster.restart(4);
        cluster.wait_for(5_000, |cluster| BTreeSet::from_iter(current_instances(cluster)).len() == 1);
        assert_consistent(&mut cluster);
    }
}

/// Crashes one replica, at a different step of the return from PBFT in each run.
#[test]
fn return_survives_one_crash_at_any_step() {
    for event_count in sample_cases((0..1_200).step_by(8)) {
        let mut cluster = short_dwell_cluster(4, 5);
        for number in 1..=6 {
            cluster.submit_to_first_voter(1, &[number]);
        }
        cluster.run_millis(8);
        switch_to_pbft(&mut cluster, 0);
        for number in 7..=12 {
            cluster.submit_to_first_voter(1, &[number]);
        }
        cluster.wait_for(4_000, has_calm_statement);
        for number in 13..=18 {
            cluster.submit_to_first_voter(1, &[number]);
        }

        // Crash during the return.
        cluster.process_events(event_count);
        let acknowledged = cluster.accepted_replies();
        let crashed_node = 1 + (event_count / 8 % 4) as u32;
        cluster.restart(crashed_node);

        // The return still completes, and loses no acknowledged request.
        let is_done =
            cluster.run_until(20_000, |cluster| all_in_instance(cluster, rounds_instance(1)) && cluster.all_done());
        assert!(is_done, "after {event_count}: {:?}", current_instances(&cluster));
        assert_consistent(&mut cluster);
        cluster.assert_acks_retained(&acknowledged);
    }
}

/// All replicas crash at once during the return from PBFT.
#[test]
fn return_survives_full_cluster_crash() {
    for event_count in sample_cases((0..1_200).step_by(24)) {
        let mut cluster = short_dwell_cluster(4, 6);
        for number in 1..=6 {
            cluster.submit_to_first_voter(1, &[number]);
        }
        cluster.run_millis(8);
        switch_to_pbft(&mut cluster, 0);
        cluster.wait_for(4_000, has_calm_statement);
        for number in 7..=18 {
            cluster.submit_to_first_voter(1, &[number]);
        }

        // Crash during the return.
        cluster.process_events(event_count);
        let acknowledged = cluster.accepted_replies();
        for node in 1..=4 {
            cluster.restart(node);
        }

        // The return still completes, and loses no acknowledged request.
        let is_done =
            cluster.run_until(20_000, |cluster| all_in_instance(cluster, rounds_instance(1)) && cluster.all_done());
        assert!(is_done, "after {event_count}: {:?}", current_instances(&cluster));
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
    cluster.wait_for(2_000, |cluster| all_in_instance(cluster, pbft_instance(0)));
    await_return(&mut cluster, 1);

    // Repeat the conviction, and add forged messages from the convicted node.
    for node in [2, 3] {
        convict_node(&mut cluster, node, node_id(4));
    }
    for node in [2, 3] {
        raise_alarm(&mut cluster, node);
    }
    cluster.run_millis(3_000);
    assert_eq!(current_instances(&cluster), [rounds_instance(1); 4], "further misbehaviour causes no switch");

    // Convict another node.
    for node in [2, 3] {
        convict_node(&mut cluster, node, node_id(1));
    }
    assert!(
        cluster.run_until(2_000, |cluster| all_in_instance(cluster, pbft_instance(1))),
        "new evidence takes effect"
    );
    assert_consistent(&mut cluster);
}

/// A replica keeps no state from past eras.
#[test]
fn memory_and_store_stay_bounded_across_eras() {
    let mut cluster = short_dwell_cluster(4, 1);
    let mut stored_sizes = Vec::new();
    for era in 0..6 {
        cluster.submit_to_first_voter(1, &[era + 1]);
        cluster.run_millis(50);
        switch_to_pbft(&mut cluster, era);
        await_return(&mut cluster, era + 1);
        cluster.run_millis(100);
        let hard = &cluster.node(2).disk().hard;
        stored_sizes.push(postcard::to_allocvec(hard).expect("a hard state").len());
    }

    // The hard state does not grow, and the PBFT instances are gone.
    let smallest = stored_sizes.iter().min().expect("six sizes");
    let largest = stored_sizes.iter().max().expect("six sizes");
    assert!(largest - smallest < 64, "{stored_sizes:?}");
    assert!(cluster.nodes.values().all(|node| node.protocol().bft.is_none() && node.protocol().opening.is_none()));
    assert!(cluster.nodes.values().all(|node| node.protocol().next_deadline().is_some()));

    // A message from a distant era needs no signature checks.
    let message = Message::Later { era: u64::MAX, message: Box::new(Message::InPhase(Default::default())) };
    let mut claims = Vec::new();
    Hybrid::claims(cluster.replica(1), node_id(1), &message, &mut claims);
    assert_eq!(claims.len(), 0);
    assert!(Hybrid::promise(&Message::InPhase(Default::default())).is_none());
}
