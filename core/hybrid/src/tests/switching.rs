//! Tests of the switch from the two-round protocol to PBFT.

use quorumscope_base::protocol::Input;
use quorumscope_base::rules::Rule;
use quorumscope_base::types::NodeId;
use quorumscope_testing::cluster::{FAULT_FREE, FAULTY, node_id};
use quorumscope_testing::{costly_seeds, sample_cases};

use super::{Cluster, FORGERIES_PER_ALARM, Message};
use crate::Phase;
use crate::testing::STOP_PROMISE;

fn phases(cluster: &Cluster) -> Vec<Phase> {
    cluster.nodes.values().map(|node| node.protocol().phase()).collect()
}

pub(super) fn all_in_bft(cluster: &Cluster) -> bool {
    cluster.honest_replicas().all(|node| node.protocol().phase() == Phase::Bft)
}

fn all_done_in_bft(cluster: &Cluster) -> bool {
    all_in_bft(cluster) && cluster.all_done()
}

/// Makes `node` convict the replica with the highest ID.
pub(super) fn convict_last_node(cluster: &mut Cluster, node: u32) {
    let last_node = node_id(cluster.nodes.len() as u32);
    convict_node(cluster, node, last_node);
}

/// Makes `node` convict the replica `byzantine`.
pub(super) fn convict_node(cluster: &mut Cluster, node: u32, byzantine: NodeId) {
    cluster.act(node_id(node), |replica, now, out| replica.convict(now, byzantine, out));
}

#[test]
fn fault_free_cluster_stays_in_rounds() {
    let mut cluster = Cluster::new(4, 1);
    for number in 1..=20 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(20);
    }
    assert!(cluster.all_done());
    cluster.assert_agreement();
    assert_eq!(phases(&cluster), vec![Phase::Rounds; 4]);
}

/// docs/reference/hybrid.md, section 4: a switch needs f+1 alarms, so that at least one comes from an honest replica.
#[test]
fn switch_requires_f_plus_one_alarms() {
    let mut cluster = Cluster::new(4, 1);
    for number in 1..=10 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.wait_for(200, Cluster::all_done);
    let acknowledged = cluster.accepted_replies();
    assert_eq!(acknowledged.len(), 10);

    convict_last_node(&mut cluster, 2);
    cluster.run_millis(2_000);
    assert_eq!(phases(&cluster), vec![Phase::Rounds; 4], "one false alarm causes no switch");

    convict_last_node(&mut cluster, 3);
    cluster.wait_for(1_000, all_in_bft);
    for number in 11..=20 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.wait_for(1_000, Cluster::all_done);
    cluster.settle(500);
    cluster.assert_acks_retained(&acknowledged);
    assert_eq!(cluster.accepted_replies().len(), 20);
}

/// Six forged messages from one authenticated peer make a replica raise an alarm.
#[test]
fn six_forged_signatures_raise_alarm() {
    let mut cluster = Cluster::new(4, 1);
    for _ in 0..FORGERIES_PER_ALARM {
        for node in [2, 3] {
            cluster.step(node_id(node), Input::Forged { from: node_id(4) });
        }
    }
    cluster.wait_for(1_000, all_in_bft);
}

/// docs/reference/hybrid.md, section 2: two consecutive terms without progress cause a switch.
#[test]
fn two_consecutive_silent_leaders_trigger_switch() {
    let mut cluster = Cluster::new(7, 1);
    for node in [1, 2] {
        cluster.crash(node);
    }
    cluster.submit_at(&[3, 4, 5, 6, 7].map(node_id), 1, &[1]);
    cluster.wait_for(6_000, all_done_in_bft);
    for node in [1, 2] {
        cluster.restart(node);
    }
    assert!(cluster.run_until(3_000, all_in_bft), "a returning replica joins PBFT: {:?}", phases(&cluster));
    cluster.settle(2_000);
}

/// Pending requests carry over to PBFT.
#[test]
fn pending_requests_are_ordered_by_pbft() {
    let mut cluster = Cluster::new(4, 1);
    cluster.crash(1);
    cluster.submit_at(&[2, 3, 4].map(node_id), 1, &[1]);
    cluster.run_millis(50);
    for node in [2, 3] {
        convict_last_node(&mut cluster, node);
    }
    cluster.wait_for(1_500, all_done_in_bft);
}

/// A replica misses the switch. The others advance until none of them holds the state that PBFT began with.
#[test]
fn replica_missing_switch_catches_up() {
    let mut cluster = Cluster::new(4, 1);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.run_millis(50);

    // The others switch while n4 is down.
    cluster.crash(4);
    for number in 2..=30 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(20);
    }
    for node in [2, 3] {
        convict_last_node(&mut cluster, node);
    }
    cluster.wait_for(2_000, all_in_bft);
    for number in 31..=90 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(20);
    }

    // After a restart, they have only their stored state to offer.
    for node in [1, 2, 3] {
        cluster.restart(node);
    }
    cluster.run_millis(500);
    cluster.restart(4);
    cluster.wait_for(5_000, all_done_in_bft);
    cluster.settle(2_000);
}

/// Crashes one replica, at a different step of the switch in each run.
#[test]
fn switch_survives_one_crash_at_any_step() {
    for event_count in sample_cases((0..700).step_by(5)) {
        let mut cluster = Cluster::new(4, 5);
        for number in 1..=6 {
            cluster.submit_to_first_voter(1, &[number]);
        }
        cluster.run_millis(8);
        for node in [2, 3] {
            convict_last_node(&mut cluster, node);
        }

        cluster.process_events(event_count);
        let acknowledged = cluster.accepted_replies();
        cluster.restart(1 + (event_count / 5 % 4) as u32);
        let is_done = cluster.run_until(20_000, all_done_in_bft);
        assert!(is_done, "after {event_count}: {:?}", phases(&cluster));
        cluster.settle(2_000);
        cluster.assert_acks_retained(&acknowledged);
    }
}

/// A random run with a switch at a random moment.
pub(super) fn run_with_switch(cluster: &mut Cluster) {
    cluster.network = FAULTY;
    let nodes = cluster.nodes.len() as u32;
    let switch_at = 2 + cluster.rng.below(12);
    let mut acknowledged = Vec::new();
    for number in 1..=18 {
        cluster.submit_to_random_voter(number);
        if number == switch_at {
            acknowledged = cluster.accepted_replies();
            for node in 1..=nodes {
                convict_last_node(cluster, node);
            }
        }

        match cluster.rng.below(8) {
            0 => cluster.crash_random_node(1_000),
            1 => cluster.cut_random_link(),
            2 => cluster.cut.clear(),
            _ => {}
        }
        cluster.run_random_duration(200);
    }

    cluster.network = FAULT_FREE;
    // Alarms are lost on restart, so repeat the conviction on each replica.
    for node in 1..=nodes {
        convict_last_node(cluster, node);
    }
    cluster.heal_and_check();
    cluster.wait_for(10_000, all_done_in_bft);
    cluster.settle(1_500);
    cluster.assert_acks_retained(&acknowledged);
}

#[test]
fn four_replicas_switch_safely_under_faults() {
    for seed in costly_seeds(0..150) {
        run_with_switch(&mut Cluster::new(4, seed));
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn seven_replicas_switch_safely_under_faults() {
    for seed in costly_seeds(0..40) {
        run_with_switch(&mut Cluster::new(7, seed));
    }
}

/// With the rule disabled, a single Byzantine node could stop the two-round protocol.
#[test]
fn one_alarm_switches_if_rule_is_off() {
    let mut cluster = Cluster::without_rule(4, 1, Rule::HybridAlarmsOfSeveral);
    convict_last_node(&mut cluster, 2);
    cluster.wait_for(2_000, all_in_bft);
}

/// docs/reference/hybrid.md, section 4: a stop statement is durable before it is sent.
#[test]
fn stop_is_sent_after_it_is_durable() {
    let sends_stop_early = |mut cluster: Cluster| {
        cluster.slow = [2, 3].map(node_id).into();
        for node in [2, 3] {
            convict_last_node(&mut cluster, node);
        }
        cluster.run_millis(500);
        [2, 3].iter().any(|node| cluster.promised.contains_key(&(node_id(*node), vec![STOP_PROMISE, u64::from(*node)])))
    };
    assert!(!sends_stop_early(Cluster::new(4, 1)));
    assert!(sends_stop_early(Cluster::without_rule(4, 1, Rule::HybridPersistBeforeStop)));
}

/// Runs a switch in which a Byzantine primary proposes a value other than a quorum of stop statements to the opening
/// instance.
fn run_with_invalid_opening(mut cluster: Cluster) -> Cluster {
    cluster.byzantine.insert(node_id(1));
    cluster.tamper = Some(Box::new(|from, _, message| match message {
        Message::Opening(quorumscope_pbft::Message::PrePrepare(pre_prepare)) if from == node_id(1) => {
            vec![Message::Opening(super::byzantine::without_stop_statements(&pre_prepare))]
        }
        message => vec![message],
    }));
    cluster.submit_to_first_voter(1, &[1]);
    cluster.run_millis(50);
    let acknowledged = cluster.accepted_replies();
    for node in 2..=4 {
        convict_last_node(&mut cluster, node);
    }
    cluster.run_until(5_000, all_in_bft);
    cluster.assert_agreement();
    cluster.assert_acks_retained(&acknowledged);
    cluster
}

#[test]
fn primary_proposing_wrong_opening_is_replaced() {
    let with_rule = run_with_invalid_opening(Cluster::new(4, 1));
    assert!(all_in_bft(&with_rule), "{:?}", phases(&with_rule));
    let without_rule = run_with_invalid_opening(Cluster::without_rule(4, 1, Rule::HybridOpeningHoldsStatements));
    assert!(!all_in_bft(&without_rule), "PBFT has no initial state");
}
