//! Tests of the observable effects of a switch: terms, statuses and events. Honest replicas never appear suspicious.

use quorumscope_base::protocol::{Protocol as _, Role};
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Term};
use quorumscope_testing::cluster::{FAULT_FREE, FAULTY, node_id};
use quorumscope_testing::sweep;

use super::returning::{all_in_instance, short_dwell_cluster, switch_to_pbft};
use super::switching::{all_in_bft, convict_last_node};
use super::{Cluster, pbft_instance, rounds_instance};
use crate::{Event, InnerEvent, Phase, StopReason, threat};

/// The switch events that `node` has emitted, in order.
fn switch_events(cluster: &Cluster, node: u32) -> Vec<Event> {
    let switch_event = |event| if let InnerEvent::Switch(event) = event { Some(event) } else { None };
    cluster.own_events(node).filter_map(switch_event).collect()
}

fn cluster_after_switch(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(4, seed);
    for number in 1..=10 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.wait_for(200, Cluster::all_done);
    for node in [2, 3] {
        convict_last_node(&mut cluster, node);
    }
    cluster.wait_for(1_000, all_in_bft);
    for number in 11..=20 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.wait_for(1_000, Cluster::all_done);
    cluster
}

/// Terms are ordered by instance first. A replica in a later phase has a higher term, both in its status and in its
/// log.
#[test]
fn terms_increase_across_phases() {
    let cluster = cluster_after_switch(1);
    let terms: Vec<Term> = cluster.applied.values().map(|entry| entry.term).collect();
    let rounds_term = Term(0).in_instance(rounds_instance(0));
    let pbft_term = Term(0).in_instance(pbft_instance(0));
    assert_eq!(terms, [[rounds_term; 10], [pbft_term; 10]].concat());

    for node in 1..=4 {
        let replica = cluster.replica(node);
        assert_eq!(replica.log().last_term(), pbft_term);
        assert_eq!(replica.status().term, pbft_term);
    }
}

#[test]
fn status_shows_phase_threat_and_single_leader() {
    let leader_count =
        |cluster: &Cluster| (1..=4).filter(|node| cluster.replica(*node).status().role == Role::Leader).count();
    let in_rounds = Cluster::new(4, 1);
    let in_pbft = cluster_after_switch(1);
    for (cluster, phase, threat) in
        [(&in_rounds, Phase::Rounds, threat::Level::None), (&in_pbft, Phase::Bft, threat::Level::Critical)]
    {
        assert_eq!(leader_count(cluster), 1);
        let detail = cluster.replica(2).status().detail.expect("a detailed status");
        assert_eq!(detail.phase, phase);
        assert_eq!(detail.threat, threat);
        assert_eq!(detail.rounds.is_some(), phase == Phase::Rounds);
        assert_eq!(detail.bft.is_some(), phase == Phase::Bft);
    }
}

#[test]
fn switch_emits_events_in_order() {
    let events = switch_events(&cluster_after_switch(1), 2);
    let critical = Event::ThreatChanged { from: threat::Level::None, to: threat::Level::Critical, worst: None };
    assert_eq!(events[..2], [critical, Event::Alarmed { count: 1, needed: 2 }]);

    let stopped = Event::Stopped { reason: StopReason::Alarms(vec![node_id(2), node_id(3)]) };
    let second_alarm = Event::AlarmReceived { from: node_id(3), count: 2, needed: 2 };
    let switched = Event::Switched { last: LogIndex(10), held: false };
    let is_stop_quorum =
        |event: &Event| matches!(event, Event::StopReceived { count: 3, needed: 3, shows: Some(_), .. });
    let is_opened = |event: &Event| matches!(event, Event::Opened { goes_on: Some((Term(0), _)), .. });

    let positions = [
        events.iter().position(|event| *event == second_alarm),
        events.iter().position(|event| *event == stopped),
        events.iter().position(is_stop_quorum),
        events.iter().position(is_opened),
        events.iter().position(|event| *event == switched),
    ];
    assert!(positions.iter().all(Option::is_some) && positions.is_sorted(), "{positions:?}: {events:?}");
}

#[test]
fn return_emits_event_and_increases_term() {
    let mut cluster = short_dwell_cluster(4, 1);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.wait_for(200, Cluster::all_done);
    switch_to_pbft(&mut cluster, 0);

    let term_in_pbft = cluster.replica(2).status().term;
    cluster.wait_for(6_000, |cluster| all_in_instance(cluster, rounds_instance(1)));
    let returns =
        switch_events(&cluster, 2).iter().filter(|event| matches!(event, Event::Returned { era: 1, .. })).count();
    assert_eq!(returns, 1);
    assert!(cluster.replica(2).status().term > term_in_pbft);

    switch_to_pbft(&mut cluster, 1);
    let switches = switch_events(&cluster, 2).iter().filter(|event| matches!(event, Event::Switched { .. })).count();
    assert_eq!(switches, 2, "each era reports its own switch");
}

/// No message from an honest replica counts as suspicious, however the messages of a switch are reordered.
#[test]
fn honest_switch_raises_no_suspicion() {
    for seed in sweep::seeds(0..100) {
        let mut cluster = Cluster::new(4, seed);
        cluster.network = FAULTY;
        cluster.submit_to_first_voter(1, &[1]);
        cluster.run_millis(100);
        for node in 1..=4 {
            convict_last_node(&mut cluster, node);
        }
        cluster.run_millis(500);
        cluster.network = FAULT_FREE;
        cluster.run_until(5_000, all_in_bft);

        let now = MonoTime(cluster.now);
        for (node, host) in &cluster.nodes {
            let suspects: Vec<NodeId> = (1..=4)
                .map(node_id)
                .filter(|peer| host.protocol().monitor.level_of(*peer, now) > threat::Level::None)
                .collect();
            assert_eq!(suspects, [], "seed {seed}: {node} suspects a replica");
        }
    }
}

/// The status shows the certificates for each link that the replica holds. A quorum has acknowledged each prepared
/// link, and confirmed the prepare certificate of each committed link.
#[test]
fn status_shows_acks_and_link_progress() {
    let mut cluster = Cluster::new(4, 3);
    let mut prepared = 0;
    let mut committed = 0;
    for number in 1..=6 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.wait_for(200, Cluster::all_done);
        for node in 1..=4 {
            let Some(rounds) = cluster.replica(node).replica_status().rounds else { panic!("not in two-round mode") };
            for link in &rounds.links {
                assert!(!link.prepared || link.acknowledged.len() >= 3, "{link:?}");
                assert!(!link.committed || link.named.len() >= 3, "{link:?}");
                assert!(link.acknowledged.is_sorted() && link.named.is_sorted());
            }
            prepared += rounds.links.iter().filter(|link| link.prepared).count();
            committed += rounds.links.iter().filter(|link| link.committed).count();
            assert!(rounds.links.last().is_none_or(|link| link.sequence == rounds.last));
        }
    }
    assert!(prepared > 0 && committed > 0, "{prepared} prepared, {committed} committed");
}
