//! Tests of membership changes in the hybrid protocol, at raised threat levels and during a protocol switch.

use quorumscope_hybrid::testing::hybrid_config;

use super::*;
use crate::event::Event as AnyEvent;
use crate::protocol::Input;
use crate::protocols::hybrid::{self, Hybrid, Phase, threat};
use crate::protocols::pbft;
use crate::replica::epoch::Instance as _;
use crate::types::TimeDelta;

type Replica = Hybrid<Switches>;

/// The number of forged messages after which a voter wants to switch to PBFT.
const FORGERIES_TO_SWITCH: u32 = 6;

/// Creates a cluster of four voters and one spare node, with a threat window of ten seconds.
fn cluster_with_long_threat_window(seed: u64) -> Cluster<Replica> {
    let window = TimeDelta::from_secs(10);
    let threat = threat::Settings { window, dwell: window, longest_dwell: window };
    Cluster::with_config(4, seed, hybrid_config(settings(4), threat, Switches::all_on())).with_new_nodes(1)
}

/// Delivers `count` forged messages from another voter to `node`.
fn deliver_forgeries(cluster: &mut Cluster<Replica>, node: u32, count: u32) {
    let voters = cluster.voters();
    let from = voters.iter().rev().find(|voter| **voter != node_id(node)).expect("another voter");
    for _ in 0..count {
        cluster.step(node_id(node), Input::Forged { from: *from });
    }
}

fn phases(cluster: &Cluster<Replica>) -> Vec<Phase> {
    cluster.honest_replicas().map(|node| node.protocol().instance().phase()).collect()
}

fn are_all_in_phase(cluster: &Cluster<Replica>, phase: Phase) -> bool {
    phases(cluster).into_iter().all(|current| current == phase)
}

/// Raises the threat level at two voters, and waits until all voters have switched to PBFT.
fn switch_to_pbft(cluster: &mut Cluster<Replica>) {
    for voter in cluster.voters().iter().skip(1).take(2) {
        deliver_forgeries(cluster, voter.0, FORGERIES_TO_SWITCH);
    }
    cluster.wait_for(5_000, |cluster| are_all_in_phase(cluster, Phase::Bft));
}

fn node_events(cluster: &Cluster<Replica>, node: u32) -> Vec<AnyEvent> {
    cluster.events(node).iter().cloned().map(AnyEvent::from).collect()
}

fn has_switched(cluster: &Cluster<Replica>, node: u32) -> bool {
    let is_switch = |event: &AnyEvent| matches!(event, AnyEvent::Hybrid(hybrid::Event::Switched { .. }));
    node_events(cluster, node).iter().any(is_switch)
}

/// An attacker can hold the threat level at *medium*, which must not delay its removal.
#[test]
fn change_is_immediate_at_medium_threat() {
    let mut cluster = cluster_with_long_threat_window(1);
    cluster.assert_serves(1, 1);
    for node in 1..=4 {
        deliver_forgeries(&mut cluster, node, FORGERIES_TO_SWITCH - 1);
    }
    cluster.reconfigure(0, voter_change(&[5], &[4]));
    cluster.wait_for(400, has_replaced_4_by_5);
}

/// The change takes effect long before the dwell time ends, also if replicas restart at any point of it.
#[test]
fn change_ordered_by_pbft_ends_epoch() {
    for ticks in sample_cases((0..120).step_by(3)) {
        let mut cluster = cluster_with_long_threat_window(ticks);
        cluster.assert_serves(1, 1);
        switch_to_pbft(&mut cluster);
        cluster.reconfigure(0, voter_change(&[5], &[4]));
        cluster.submit_to_all(1, 2);
        cluster.process_events(ticks);
        for node in 1..=cluster.random_node().0 {
            cluster.restart(node);
        }
        cluster.reconfigure(0, voter_change(&[5], &[4]));
        cluster.wait_for(3_000, has_replaced_4_by_5);
        assert!(are_all_in_phase(&cluster, Phase::Rounds));
        assert!(
            !cluster.messages().any(|message| matches!(message, hybrid::Message::Root(_))),
            "no era of the old voters follows"
        );
        cluster.crash(1);
        cluster.assert_serves(1, 3);
        cluster.assert_states_converge();
        cluster.assert_terms_never_decrease();
    }
}

/// The primary orders a change in the same batch as the request to leave PBFT.
#[test]
fn change_takes_precedence_over_leaving_pbft() {
    let mut cluster = cluster_with_spares::<Replica>(1, 3);
    cluster.assert_serves(1, 1);
    switch_to_pbft(&mut cluster);
    cluster.tamper = Some(Box::new(|_, to, message| match message {
        hybrid::Message::Calm(_) if to == node_id(1) => vec![],
        hybrid::Message::Bft(pbft::Message::Requests(mut relayed)) => {
            relayed.bundles.push(operator_change(0, voter_change(&[5], &[4])));
            vec![hybrid::Message::Bft(pbft::Message::Requests(relayed))]
        }
        message => vec![message],
    }));
    cluster.wait_for(5_000, has_replaced_4_by_5);
    assert!(
        !node_events(&cluster, 2).iter().any(|event| matches!(event, AnyEvent::Hybrid(hybrid::Event::Returned { .. })))
    );
}

/// Two voters detect a threat at each possible point of a membership change. If the surviving history contains the
/// change, the epoch ends there and PBFT does not start. Otherwise PBFT orders the change.
#[test]
fn change_in_stopped_history_ends_epoch_on_conclusion() {
    let mut ended_by_conclusion_count = 0;
    let mut ended_by_pbft_count = 0;
    for ticks in sample_cases((0..160).step_by(2)) {
        let mut cluster = cluster_with_spares::<Replica>(1, 7);
        cluster.assert_serves(1, 1);
        let voters = cluster.voters();
        cluster.submit_at(&voters, 2, &[1, 2]);
        cluster.reconfigure(0, voter_change(&[5], &[4]));
        cluster.submit_at(&voters, 3, &[1, 2]);
        cluster.process_events(ticks);
        let acknowledged = cluster.accepted_replies();
        for node in [2, 3] {
            deliver_forgeries(&mut cluster, node, FORGERIES_TO_SWITCH);
        }

        let has_changed_epoch = cluster.run_until(20_000, has_replaced_4_by_5);
        assert!(has_changed_epoch, "after {ticks}: {:?}", phases(&cluster));
        cluster.complete_all();
        cluster.assert_serves(1, 2);
        cluster.assert_states_converge();
        cluster.assert_acks_retained(&acknowledged);
        cluster.assert_terms_never_decrease();

        let events = node_events(&cluster, 2);
        let position_of = |wanted: fn(&AnyEvent) -> bool| events.iter().position(wanted);
        let ended_at = position_of(|event| matches!(event, AnyEvent::Epoch(Event::Ended { .. })));
        let stopped_at = position_of(|event| matches!(event, AnyEvent::Hybrid(hybrid::Event::Stopped { .. })));
        let switched_at = position_of(|event| matches!(event, AnyEvent::Hybrid(hybrid::Event::Switched { .. })));
        let precedes = |first: Option<usize>, second: Option<usize>| first.is_some() && first < second;
        let by_conclusion = precedes(stopped_at, ended_at) && switched_at.is_none();
        let is_reported =
            events.iter().any(|event| matches!(event, AnyEvent::Hybrid(hybrid::Event::EndedByConclusion { .. })));
        assert_eq!(is_reported, by_conclusion, "after {ticks}");
        if by_conclusion {
            ended_by_conclusion_count += 1;
        }
        if precedes(switched_at, ended_at) {
            ended_by_pbft_count += 1;
        }
    }
    assert!(
        (ended_by_conclusion_count > 3 && ended_by_pbft_count > 3) || !sweep::is_complete(),
        "{ended_by_conclusion_count} concluded, {ended_by_pbft_count} waited"
    );
}

/// A node becomes a voter while it is down. The others then switch to PBFT in the new epoch, and optionally switch
/// back.
#[test]
fn new_voter_catches_up_in_any_phase() {
    for switches_back in [false, true] {
        let mut cluster = cluster_with_spares::<Replica>(1, 4);
        for number in 1..=6 {
            cluster.assert_serves(1, number);
        }
        cluster.crash(5);
        cluster.reconfigure(0, voter_change(&[5], &[4]));
        cluster.wait_for(10_000, |cluster| (1..=4).all(|node| cluster.epoch(node) == 1));
        cluster.assert_serves(1, 7);
        switch_to_pbft(&mut cluster);
        for number in 8..=20 {
            cluster.assert_serves(1, number);
        }
        if switches_back {
            cluster.wait_for(8_000, |cluster| are_all_in_phase(cluster, Phase::Rounds));
            cluster.assert_serves(1, 21);
        }

        cluster.restart(5);
        cluster.assert_states_converge();
        assert_eq!(cluster.epoch(5), 1);
        cluster.run_millis(4_000);
        cluster.crash(1);
        cluster.assert_serves(1, 22);
        cluster.assert_terms_never_decrease();
    }
}

/// Each membership change starts a new era. The dwell time must be computed from the first era of the current epoch.
#[test]
fn membership_changes_do_not_extend_dwell_time() {
    let mut cluster = cluster_with_spares::<Replica>(1, 5);
    cluster.assert_serves(1, 1);
    for epoch in 0..8 {
        cluster
            .complete_change(epoch, if epoch % 2 == 0 { voter_change(&[5], &[4]) } else { voter_change(&[4], &[5]) });
    }
    cluster.assert_serves(1, 2);
    switch_to_pbft(&mut cluster);
    let has_returned = cluster.run_until(2_500, |cluster| are_all_in_phase(cluster, Phase::Rounds));
    assert!(has_returned, "after the first dwell time: {:?}", phases(&cluster));
    cluster.assert_serves(1, 3);
    cluster.assert_terms_never_decrease();
}

/// Forged messages from a non-voter do not raise the threat level.
#[test]
fn forgeries_from_non_voter_raise_no_threat() {
    let mut cluster = cluster_with_spares::<Replica>(1, 6);
    cluster.assert_serves(1, 1);
    cluster.complete_change(0, voter_change(&[5], &[4]));
    for node in [1, 2, 3, 5] {
        for _ in 0..9 {
            cluster.step(node_id(node), Input::Forged { from: node_id(4) });
        }
    }
    cluster.run_millis(1_000);
    assert!(are_all_in_phase(&cluster, Phase::Rounds));
    switch_to_pbft(&mut cluster);
}

/// Randomly interleaves membership changes, protocol switches, crashes, link failures and message loss. Half of the
/// runs have a Byzantine node. Every entry acknowledged to a client must stay at its log index.
#[test]
fn commits_survive_epochs_switches_and_returns() {
    let mut change_count = 0;
    let mut runs_with_switch = 0;
    for seed in costly_seeds(0..150) {
        let mut cluster = cluster_with_spares::<Replica>(2, seed);
        if seed % 2 == 1 {
            cluster.byzantine.insert(node_id(1));
            let mut rng = crate::rng::Rng::new(seed, 11);
            cluster.tamper = Some(Box::new(move |from, _, message| {
                if from != node_id(1) {
                    return vec![message];
                }
                disturb_message(&mut rng, message)
            }));
        }

        let mut acknowledged = Vec::new();
        for number in 1..=24 {
            let voters = cluster.voters();
            cluster.submit_to_random_voter(number);
            cluster.network = if cluster.rng.below(3) == 0 { cluster::FAULTY } else { cluster::FAULT_FREE };
            match cluster.rng.below(10) {
                0 => {
                    for node in &voters {
                        deliver_forgeries(&mut cluster, node.0, FORGERIES_TO_SWITCH);
                    }
                }
                1 | 2 => cluster.crash_random_node(2_500),
                3 => {
                    let link = (cluster.choose_node(&voters), cluster.choose_node(&voters));
                    cluster.cut.insert(link);
                }
                4 => cluster.cut.clear(),
                // Never remove replica 1, so that the Byzantine node, if any, stays a voter throughout the run.
                5..=7 => cluster.replace_random_voter(&voters[1..]),
                _ => {}
            }
            if number % 8 == 0 {
                acknowledged.extend(cluster.accepted_replies());
            }
            cluster.run_random_duration(700);
        }

        acknowledged.extend(cluster.accepted_replies());
        cluster.heal();
        cluster.await_newest_epoch(40_000);
        cluster.wait_for(40_000, Cluster::all_done);
        cluster.wait_for(20_000, |cluster| cluster.is_in_epoch(cluster.newest_epoch()) && cluster.has_converged());
        cluster.assert_acks_retained(&acknowledged);
        cluster.assert_terms_never_decrease();
        change_count += cluster.newest_epoch();
        if (1..=6).any(|node| has_switched(&cluster, node)) {
            runs_with_switch += 1;
        }
    }
    assert!(
        (change_count > 100 && runs_with_switch > 60) || !sweep::long::is_complete(),
        "{change_count} changes, {runs_with_switch} runs with a switch"
    );
}

/// Randomly drops a message, duplicates it, replays it in another epoch, or leaves it unchanged.
fn disturb_message(rng: &mut crate::rng::Rng, message: hybrid::Message) -> Vec<hybrid::Message> {
    match rng.below(8) {
        0 => Vec::new(),
        1 => vec![message.clone(), message],
        2 => {
            let replayed = Replica::in_later_epoch(1 + rng.below(3), message.clone());
            vec![replayed, message]
        }
        _ => vec![message],
    }
}
