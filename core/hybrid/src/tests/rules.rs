//! Tests of each rule for the return from PBFT, with the rule enabled and disabled.

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::{Rule, Switches};
use quorumscope_base::types::Sequence;
use quorumscope_testing::cluster::node_id;
use quorumscope_testing::sweep;

use super::byzantine::false_final_state;
use super::returning::{all_in_instance, current_instances, raise_alarm, short_dwell_cluster_with, switch_to_pbft};
use super::switching::convict_node;
use super::{Cluster, Message, pbft_instance, rounds_instance};

/// The checkpoint interval of the test cluster.
const CHECKPOINT_INTERVAL: u64 = 4;

fn all_rules() -> Switches {
    Switches::all_on()
}

fn rules_without(rule: Rule) -> Switches {
    Switches::all_on().without(rule)
}

/// A cluster that has some history and has switched to PBFT.
fn cluster_in_pbft(rules: Switches, seed: u64) -> Cluster {
    let mut cluster = short_dwell_cluster_with(4, seed, rules);
    for number in 1..=6 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.run_millis(100);
    switch_to_pbft(&mut cluster, 0);
    cluster
}

/// Three replicas stay under attack while one sends a `Calm` statement. PBFT must not end.
#[test]
fn one_calm_replica_cannot_trigger_return() {
    let returns_to_rounds = |rules| {
        let mut cluster = cluster_in_pbft(rules, 1);
        for _ in 0..20 {
            for node in [1, 2, 3] {
                raise_alarm(&mut cluster, node);
            }
            cluster.run_millis(200);
        }
        current_instances(&cluster).into_iter().any(|instance| instance != pbft_instance(0))
    };
    assert!(!returns_to_rounds(all_rules()));
    assert!(returns_to_rounds(rules_without(Rule::HybridLeaveOnWordsOfQuorum)));
}

/// Requests are in flight when PBFT ends. With the rule enabled, they are discarded and ordered again. With it
/// disabled, some replicas execute them at indexes to which the two-round protocol assigns other entries.
#[test]
#[ignore = "slow without optimisation"]
fn requests_ordered_after_pbft_ends_are_void() {
    let replicas_agree = |rules: &Switches, seed: u64| {
        let mut cluster = cluster_in_pbft(*rules, seed);
        for number in 0..700 {
            let to = node_id(1 + (number % 4) as u32);
            cluster.submit_at(&[to], 1 + number % 3, &[100 + number]);
            cluster.run_millis(3);
        }
        cluster.run_millis(1_000);
        cluster.has_agreement()
    };
    assert!(sweep::seeds(0..4).all(|seed| replicas_agree(&all_rules(), seed)));
    assert!(!(0..4).all(|seed| replicas_agree(&rules_without(Rule::HybridLeaveEndsInstance), seed)));
}

/// PBFT must not checkpoint its final batch, because the checkpoint would not show that PBFT has ended there.
#[test]
fn pbft_takes_no_stable_checkpoint_at_its_end() {
    let checkpointed_ends = |rules: Switches, seed: u64| {
        let mut cluster = cluster_in_pbft(rules, seed);
        for number in 0..seed {
            cluster.submit_to_first_voter(1, &[100 + number]);
            cluster.run_millis(10);
        }

        // Whenever PBFT has ended at a sequence number that is due for a checkpoint, record whether that checkpoint is
        // stable.
        let mut observations = Vec::new();
        while !all_in_instance(&cluster, rounds_instance(1)) && cluster.now < 20_000_000 {
            cluster.process_events(1);
            for node in cluster.nodes.values() {
                if let Some(bft) = &node.protocol().bft
                    && let Some(end) = bft.ended()
                    && end.0.is_multiple_of(CHECKPOINT_INTERVAL)
                {
                    observations.push(bft.stable_checkpoint().is_some_and(|stable| stable.checkpoint.sequence == end));
                }
            }
        }
        observations
    };

    let observations: Vec<bool> = (0..8).flat_map(|seed| checkpointed_ends(all_rules(), seed)).collect();
    assert!(!observations.is_empty(), "PBFT never ended where a checkpoint was due");
    assert!(!observations.contains(&true));
    let broken_rules = rules_without(Rule::HybridLeaveEndsInstance);
    assert!((0..8).any(|seed| checkpointed_ends(broken_rules, seed).contains(&true)));
}

/// A single Byzantine node announces a false final state for PBFT.
#[test]
fn one_replica_cannot_start_era() {
    let leaves_pbft = |rules| {
        let mut cluster = cluster_in_pbft(rules, 1);
        let proof = cluster.replica(2).rounds.stable_checkpoint().cloned();
        let checkpoint =
            quorumscope_bft::Checkpoint { sequence: Sequence(3), ..proof.expect("a checkpoint").proof.checkpoint };
        let message = false_final_state(node_id(4), 0, checkpoint);
        cluster.step(node_id(2), Input::Receive { from: node_id(4), message });
        cluster.run_millis(200);
        cluster.replica(2).instance() != pbft_instance(0)
    };
    assert!(!leaves_pbft(all_rules()));
    assert!(leaves_pbft(rules_without(Rule::HybridReturnFromProven)));
}

/// Compares the second dwell time with the first.
#[test]
fn second_dwell_time_is_doubled() {
    let dwell_us = |cluster: &Cluster| {
        let replica = cluster.replica(2);
        replica.dwell_deadline().expect("in PBFT").0 - replica.calm_since.0
    };
    let dwell_growth = |rules| {
        let mut cluster = cluster_in_pbft(rules, 1);
        let first_dwell_us = dwell_us(&cluster);
        cluster.wait_for(6_000, |cluster| all_in_instance(cluster, rounds_instance(1)));
        switch_to_pbft(&mut cluster, 1);
        dwell_us(&cluster) / first_dwell_us
    };
    assert_eq!((dwell_growth(all_rules()), dwell_growth(rules_without(Rule::HybridDwellDoubles))), (2, 1));
}

/// The first replica leads the first term of every era, unless it is convicted.
#[test]
fn convicted_replica_never_leads() {
    let leaders_after_return = |rules| {
        let mut cluster = short_dwell_cluster_with(4, 1, rules);
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(50);
        for node in 1..=4 {
            convict_node(&mut cluster, node, node_id(1));
        }
        cluster.wait_for(6_000, |cluster| all_in_instance(cluster, rounds_instance(1)));
        cluster.submit_at(&[2, 3].map(node_id), 1, &[2]);
        cluster.wait_for(2_000, Cluster::all_done);
        for node in 1..=4 {
            cluster.restart(node);
        }
        cluster.run_millis(100);
        (1..=4).map(|node| cluster.replica(node).rounds.leader().expect("voters").0).collect::<Vec<_>>()
    };
    assert_eq!(leaders_after_return(all_rules()), [2; 4]);
    assert_eq!(leaders_after_return(rules_without(Rule::HybridConvictedNeverLeads)), [1; 4]);
}

/// A nested era wrapper or an out-of-range era counts as a suspicious message and has no other effect.
#[test]
fn impossible_eras_raise_threat_level() {
    let mut cluster = short_dwell_cluster_with(4, 1, all_rules());
    let in_era = |era, message| Message::Later { era, message: Box::new(message) };
    let out_of_range = in_era(u64::MAX, Message::InPhase(Default::default()));
    let nested = in_era(0, in_era(0, Message::InPhase(Default::default())));
    for message in [out_of_range, nested] {
        cluster.step(node_id(2), Input::Receive { from: node_id(4), message });
    }
    let level = cluster.replica(2).threat_level(cluster.clock(0));
    assert_eq!(level, crate::threat::Level::Low);
}
