//! Tests of each rule for the return from PBFT, with the rule enabled and disabled.

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::{Rule, Switches};
use quorumscope_base::types::Sequence;
use quorumscope_testing::cluster::n;
use quorumscope_testing::sweep;

use super::byzantine::root_of_nothing;
use super::returning::{alarm, all_in, forgetful, instances, switch};
use super::switching::convict_one;
use super::{Cluster, Message};

fn with() -> Switches {
    Switches::all_on()
}

fn without(rule: Rule) -> Switches {
    Switches::all_on().without(rule)
}

/// A cluster that has some history and has switched to PBFT.
fn in_pbft(rules: Switches, seed: u64) -> Cluster {
    let mut cluster = forgetful(4, seed, rules);
    (1..=6).for_each(|number| cluster.submit_one(1, &[number]));
    cluster.run(100);
    switch(&mut cluster, 0);
    cluster
}

/// Three replicas stay under attack while one sends a `Calm` statement. PBFT must not end.
#[test]
fn one_calm_replica_cannot_trigger_return() {
    let returns = |rules| {
        let mut cluster = in_pbft(rules, 1);
        for _ in 0..20 {
            [1, 2, 3].iter().for_each(|node| alarm(&mut cluster, *node));
            cluster.run(200);
        }
        instances(&cluster).into_iter().any(|instance| instance != 2)
    };
    assert!(!returns(with()));
    assert!(returns(without(Rule::HybridLeaveOnWordsOfQuorum)));
}

/// Requests are in flight when PBFT ends. With the rule enabled, they are discarded and ordered again. With it
/// disabled, some replicas execute them at indexes to which the two-round protocol assigns other entries.
#[test]
fn requests_ordered_after_pbft_ends_are_void() {
    let agrees = |rules: &Switches, seed: u64| {
        let mut cluster = in_pbft(*rules, seed);
        for number in 0..700 {
            let to = n(1 + (number % 4) as u32);
            cluster.submit_at(&[to], 1 + number % 3, &[100 + number]);
            cluster.run(3);
        }
        cluster.run(1_000);
        cluster.agrees()
    };
    assert!(sweep::seeds(0..4).all(|seed| agrees(&with(), seed)));
    assert!(!(0..4).all(|seed| agrees(&without(Rule::HybridLeaveEndsInstance), seed)));
}

/// PBFT must not checkpoint its final batch, because the checkpoint would not show that PBFT has ended there.
#[test]
fn pbft_takes_no_stable_checkpoint_at_its_end() {
    let ends_at_a_checkpoint = |rules: Switches, seed: u64| {
        let mut cluster = in_pbft(rules, seed);
        (0..seed).for_each(|number| {
            cluster.submit_one(1, &[100 + number]);
            cluster.run(10);
        });
        let (mut ended, mut proven) = (false, false);
        while !all_in(&cluster, 3) && cluster.now < 20_000_000 {
            cluster.tick(1);
            let of = |replica: &crate::Hybrid<Switches>| {
                let bft = replica.bft.as_ref()?;
                let end = bft.ended().filter(|end| end.0 % 4 == 0)?;
                Some(bft.stable_checkpoint().is_some_and(|stable| stable.checkpoint.sequence == end))
            };
            for at_end in cluster.nodes.values().filter_map(|node| of(node.protocol())) {
                (ended, proven) = (true, proven || at_end);
            }
        }
        (ended, proven)
    };
    let all: Vec<_> = (0..8).map(|seed| ends_at_a_checkpoint(with(), seed)).collect();
    assert!(all.iter().any(|(ended, _)| *ended) && all.iter().all(|(_, proven)| !proven), "{all:?}");
    let off = without(Rule::HybridLeaveEndsInstance);
    assert!((0..8).any(|seed| ends_at_a_checkpoint(off, seed).1));
}

/// A single Byzantine node announces a false final state for PBFT.
#[test]
fn one_replica_cannot_start_era() {
    let believes = |rules| {
        let mut cluster = in_pbft(rules, 1);
        let proof = cluster.replica(2).rounds.stable().cloned();
        let checkpoint =
            quorumscope_bft::Checkpoint { sequence: Sequence(3), ..proof.expect("a checkpoint").proof.checkpoint };
        let message = root_of_nothing(n(4), 0, checkpoint);
        cluster.step(n(2), Input::Receive { from: n(4), message });
        cluster.run(200);
        cluster.replica(2).instance() != 2
    };
    assert!(!believes(with()));
    assert!(believes(without(Rule::HybridReturnFromProven)));
}

/// Compares the second dwell time with the first.
#[test]
fn second_dwell_time_is_doubled() {
    let dwell = |cluster: &Cluster| {
        let replica = cluster.replica(2);
        replica.calm_at().expect("in PBFT").0 - replica.calm_since.0
    };
    let growth = |rules| {
        let mut cluster = in_pbft(rules, 1);
        let first = dwell(&cluster);
        cluster.wait_for(6_000, |cluster| all_in(cluster, 3));
        switch(&mut cluster, 1);
        dwell(&cluster) / first
    };
    assert_eq!((growth(with()), growth(without(Rule::HybridDwellDoubles))), (2, 1));
}

/// The first replica leads the first term of every era, unless it is convicted.
#[test]
fn convicted_replica_never_leads() {
    let leader = |rules| {
        let mut cluster = forgetful(4, 1, rules);
        cluster.submit_one(1, &[1]);
        cluster.run(50);
        (1..=4).for_each(|node| convict_one(&mut cluster, node, n(1)));
        cluster.wait_for(6_000, |cluster| all_in(cluster, 3));
        cluster.submit_at(&[2, 3].map(n), 1, &[2]);
        cluster.wait_for(2_000, Cluster::all_done);
        (1..=4).for_each(|node| cluster.restart(node));
        cluster.run(100);
        (1..=4).map(|node| cluster.replica(node).rounds.leader().expect("voters").0).collect::<Vec<_>>()
    };
    assert_eq!(leader(with()), [2; 4]);
    assert_eq!(leader(without(Rule::HybridConvictedNeverLeads)), [1; 4]);
}

/// A nested era wrapper or an out-of-range era counts as a suspicious message and has no other effect.
#[test]
fn impossible_eras_raise_threat_level() {
    let mut cluster = forgetful(4, 1, with());
    let of = |era, message| Message::Later { era, message: Box::new(message) };
    for message in
        [of(u64::MAX, Message::InPhase(Default::default())), of(0, of(0, Message::InPhase(Default::default())))]
    {
        cluster.step(n(2), Input::Receive { from: n(4), message });
    }
    let level = cluster.replica(2).threat(cluster.clock(0));
    assert_eq!(level, crate::threat::Level::Low);
}
