//! Tests of the return from PBFT to the two-round protocol.

use std::collections::BTreeSet;

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::Switches;
use quorumscope_testing::adapters::{TestProtocol as _, settings};
use quorumscope_testing::cluster::n;
use quorumscope_testing::{sample, sweep};

use super::Cluster;
use super::switching::convict_one;
use crate::Hybrid;
use crate::testing::{FORGETFUL, hybrid_config};

pub(super) fn forgetful(nodes: u32, seed: u64, rules: Switches) -> Cluster {
    Cluster::of(nodes, seed, hybrid_config(settings(nodes), FORGETFUL, rules))
}

pub(super) fn calm(nodes: u32, seed: u64) -> Cluster {
    forgetful(nodes, seed, Switches::all_on())
}

/// Makes `node` raise an alarm by delivering six forged messages from one peer.
pub(super) fn alarm(cluster: &mut Cluster, node: u32) {
    let last = n(cluster.nodes.len() as u32);
    let from = if n(node) == last { n(1) } else { last };
    (0..6).for_each(|_| cluster.step(n(node), Input::Forged { from }));
}

pub(super) fn instances(cluster: &Cluster) -> Vec<u64> {
    cluster.honest().map(|node| node.protocol().instance()).collect()
}

pub(super) fn all_in(cluster: &Cluster, instance: u64) -> bool {
    instances(cluster).into_iter().all(|own| own == instance)
}

/// Switches the cluster from the two-round protocol to PBFT in `era`.
pub(super) fn switch(cluster: &mut Cluster, era: u64) {
    [2, 3].iter().for_each(|node| alarm(cluster, *node));
    cluster.wait_for(2_000, |cluster| all_in(cluster, 3 * era + 2));
}

fn back(cluster: &mut Cluster, era: u64) {
    cluster.wait_for(6_000, |cluster| all_in(cluster, 3 * era));
}

/// Asserts that every request has a response, all states are equal, no entry confirmed to a client is lost, and terms
/// never decrease.
fn assert_whole(cluster: &mut Cluster) {
    let before = cluster.accepted_replies();
    cluster.wait_for(10_000, Cluster::all_done);
    cluster.settle(2_000);
    cluster.assert_acks_retained(&before);
    cluster.assert_terms_rise();
}

/// docs/reference/hybrid.md, section 5: after the dwell time, the two-round protocol resumes from PBFT's final state.
#[test]
fn rounds_resume_from_pbft_state_after_dwell_time() {
    let mut cluster = calm(4, 1);
    (1..=10).for_each(|number| cluster.submit_one(1, &[number]));
    cluster.run(100);
    switch(&mut cluster, 0);
    (11..=20).for_each(|number| cluster.submit_one(1, &[number]));
    cluster.run(600);
    assert_eq!(instances(&cluster), [2; 4], "the level was high within the dwell time");
    back(&mut cluster, 1);
    let before = cluster.accepted_replies();
    (21..=30).for_each(|number| cluster.submit_one(1, &[number]));
    assert_whole(&mut cluster);
    cluster.assert_acks_retained(&before);
    assert_eq!(
        (instances(&cluster), cluster.accepted_replies().len()),
        (vec![3; 4], 30),
        "old evidence causes no second switch"
    );
    let term = cluster.applied.values().last().expect("entries").term;
    assert_eq!(term.0 >> 32, 3, "the entries' terms name the instance");
}

/// Batches that PBFT orders after its end are discarded, and the two-round protocol orders their requests again. This
/// is transparent to clients.
#[test]
fn requests_complete_across_switches_and_returns() {
    let eras = sweep::seeds(0..3);
    for seed in sweep::seeds(0..20) {
        let mut cluster = calm(4, seed);
        cluster.submit_one(1, &[1]);
        cluster.run(30);
        let mut number = 1;
        for era in eras.clone() {
            switch(&mut cluster, era);
            while !all_in(&cluster, 3 * era + 3) {
                number += 1;
                assert!(number < 4_000, "seed {seed}: {:?}", instances(&cluster));
                let to = n(1 + (number % 4) as u32);
                cluster.submit_at(&[to], 1 + number % 3, &[number, number + 10_000]);
                cluster.run(7);
            }
        }
        assert_whole(&mut cluster);
        assert_eq!(instances(&cluster), [3 * eras.end; 4], "seed {seed}");
    }
}

#[test]
fn return_waits_for_low_threat_and_tolerates_crash() {
    let mut cluster = calm(4, 1);
    cluster.submit_one(1, &[1]);
    cluster.run(50);
    switch(&mut cluster, 0);
    for _ in 0..20 {
        [1, 2].iter().for_each(|node| alarm(&mut cluster, *node));
        cluster.run(200);
    }
    assert_eq!(instances(&cluster), [2; 4]);
    cluster.crash(1);
    back(&mut cluster, 1);
    cluster.submit_at(&[2, 3, 4].map(n), 1, &[2]);
    cluster.wait_for(3_000, Cluster::all_done);
    cluster.restart(1);
    back(&mut cluster, 1);
    assert_whole(&mut cluster);
}

/// A replica that missed two switches fetches the current stable snapshot.
#[test]
fn replica_missing_two_switches_catches_up() {
    let cases = [(0, 6, false), (0, 8, false), (0, 8, true), (1, 9, true), (2, 9, false)];
    for (asleep_from, awake_in, goes_on) in sample(cases.into_iter()) {
        let mut cluster = calm(4, 1 + awake_in);
        cluster.submit_one(1, &[1]);
        cluster.run(50);
        let mut number = 1;
        for instance in 0..awake_in {
            if instance == asleep_from {
                cluster.crash(4);
            }
            for _ in 0..12 {
                number += 1;
                cluster.submit_at(&[1, 2].map(n), 1, &[number]);
                cluster.run(15);
            }
            match instance % 3 {
                0 => switch(&mut cluster, instance / 3),
                2 => back(&mut cluster, instance / 3 + 1),
                _ => {}
            }
        }
        for _ in 0..if goes_on { 30 } else { 0 } {
            number += 1;
            cluster.submit_at(&[1, 2].map(n), 1, &[number]);
            cluster.run(15);
        }
        if awake_in % 3 == 2 {
            // After a restart, the other replicas must serve the snapshot from storage.
            [1, 2, 3].iter().for_each(|node| cluster.restart(*node));
            cluster.run(300);
        }
        cluster.restart(4);
        cluster.wait_for(5_000, |cluster| BTreeSet::from_iter(instances(cluster)).len() == 1);
        assert_whole(&mut cluster);
    }
}

/// Crashes one replica, at a different step of the return from PBFT in each run.
#[test]
fn return_survives_one_crash_at_any_step() {
    for events in sample((0..1_200).step_by(8)) {
        let mut cluster = calm(4, 5);
        (1..=6).for_each(|number| cluster.submit_one(1, &[number]));
        cluster.run(8);
        switch(&mut cluster, 0);
        (7..=12).for_each(|number| cluster.submit_one(1, &[number]));
        let at =
            |cluster: &Cluster| cluster.nodes.values().any(|node| node.protocol().calm.iter().any(Option::is_some));
        cluster.wait_for(4_000, at);
        (13..=18).for_each(|number| cluster.submit_one(1, &[number]));
        cluster.tick(events);
        let before = cluster.accepted_replies();
        cluster.restart(1 + (events / 8 % 4) as u32);
        let done = cluster.run_until(20_000, |cluster| all_in(cluster, 3) && cluster.all_done());
        assert!(done, "after {events}: {:?}", instances(&cluster));
        assert_whole(&mut cluster);
        cluster.assert_acks_retained(&before);
    }
}

/// All replicas crash at once during the return from PBFT.
#[test]
fn return_survives_full_cluster_crash() {
    for events in sample((0..1_200).step_by(24)) {
        let mut cluster = calm(4, 6);
        (1..=6).for_each(|number| cluster.submit_one(1, &[number]));
        cluster.run(8);
        switch(&mut cluster, 0);
        let at =
            |cluster: &Cluster| cluster.nodes.values().any(|node| node.protocol().calm.iter().any(Option::is_some));
        cluster.wait_for(4_000, at);
        (7..=18).for_each(|number| cluster.submit_one(1, &[number]));
        cluster.tick(events);
        let before = cluster.accepted_replies();
        (1..=4).for_each(|node| cluster.restart(node));
        let done = cluster.run_until(20_000, |cluster| all_in(cluster, 3) && cluster.all_done());
        assert!(done, "after {events}: {:?}", instances(&cluster));
        assert_whole(&mut cluster);
        cluster.assert_acks_retained(&before);
    }
}

/// A conviction raises the threat level only once. After the return from PBFT, the same evidence has no effect.
#[test]
fn old_evidence_does_not_trigger_another_switch() {
    let mut cluster = calm(4, 1);
    cluster.submit_one(1, &[1]);
    cluster.run(50);
    [2, 3].iter().for_each(|node| convict_one(&mut cluster, *node, n(4)));
    cluster.wait_for(2_000, |cluster| all_in(cluster, 2));
    back(&mut cluster, 1);
    [2, 3].iter().for_each(|node| convict_one(&mut cluster, *node, n(4)));
    [2, 3].iter().for_each(|node| alarm(&mut cluster, *node));
    cluster.run(3_000);
    assert_eq!(instances(&cluster), [3; 4], "further misbehaviour causes no switch");
    [2, 3].iter().for_each(|node| convict_one(&mut cluster, *node, n(1)));
    assert!(cluster.run_until(2_000, |cluster| all_in(cluster, 5)), "new evidence takes effect");
    assert_whole(&mut cluster);
}

/// A replica keeps no state from past eras.
#[test]
fn memory_and_store_stay_bounded_across_eras() {
    let mut cluster = calm(4, 1);
    let mut sizes = Vec::new();
    for era in 0..6 {
        cluster.submit_one(1, &[era + 1]);
        cluster.run(50);
        switch(&mut cluster, era);
        back(&mut cluster, era + 1);
        cluster.run(100);
        let hard = &cluster.node(2).disk().hard;
        sizes.push(postcard::to_allocvec(hard).expect("a hard state").len());
    }
    let (least, most) = (sizes.iter().min(), sizes.iter().max());
    assert!(most.zip(least).is_some_and(|(most, least)| most - least < 64), "{sizes:?}");
    assert!(cluster.nodes.values().all(|node| node.protocol().bft.is_none() && node.protocol().opening.is_none()));
    let next: Vec<_> = cluster.nodes.values().map(|node| node.protocol().next_deadline()).collect();
    assert!(next.iter().all(Option::is_some));
    let claims = |node: u32| {
        let message =
            super::Message::Later { era: u64::MAX, message: Box::new(super::Message::InPhase(Default::default())) };
        let (mut claims, replica) = (Vec::new(), cluster.replica(node));
        Hybrid::claims(replica, n(1), &message, &mut claims);
        claims.len()
    };
    assert_eq!(claims(1), 0);
    assert!(Hybrid::promise(&super::Message::InPhase(Default::default())).is_none());
}
