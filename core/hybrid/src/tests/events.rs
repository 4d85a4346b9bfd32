//! Tests of the observable effects of a switch: terms, statuses and events. Honest replicas never appear suspicious.

use quorumscope_base::protocol::{Protocol as _, Role};
use quorumscope_base::types::{MonoTime, NodeId, Term};
use quorumscope_testing::cluster::{FAULT_FREE, FAULTY, node_id};
use quorumscope_testing::sweep;

use super::Cluster;
use super::switching::{all_in_bft, convict};
use crate::{Event, PartEvent, Phase, StopReason, threat};

/// The switch events that `node` has emitted, in order.
fn events(cluster: &Cluster, node: u32) -> Vec<Event> {
    let switch_event = |event| if let PartEvent::Switch(event) = event { Some(event) } else { None };
    cluster.own_events(node).filter_map(switch_event).collect()
}

fn switched(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(4, seed);
    for number in 1..=10 {
        cluster.submit_to_first_voter(1, &[number]);
    }
    cluster.wait_for(200, Cluster::all_done);
    for node in [2, 3] {
        convict(&mut cluster, node);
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
    let cluster = switched(1);
    let terms: Vec<Term> = cluster.applied.values().map(|entry| entry.term).collect();
    let expected: Vec<Term> = (0..20).map(|index| Term(0).in_instance(if index < 10 { 0 } else { 2 })).collect();
    assert_eq!(terms, expected);
    for node in 1..=4 {
        let replica = cluster.replica(node);
        assert_eq!(replica.log().last_term(), Term(0).in_instance(2));
        assert_eq!(replica.status().term, Term(0).in_instance(2));
    }
}

#[test]
fn status_shows_phase_threat_and_single_leader() {
    let leaders =
        |cluster: &Cluster| (1..=4).filter(|node| cluster.replica(*node).status().role == Role::Leader).count();
    let in_rounds = Cluster::new(4, 1);
    let in_pbft = switched(1);
    for (cluster, phase, threat) in
        [(&in_rounds, Phase::Rounds, threat::Level::None), (&in_pbft, Phase::Bft, threat::Level::Critical)]
    {
        assert_eq!(leaders(cluster), 1);
        let detail = cluster.replica(2).status().detail.expect("a detailed status");
        assert_eq!(detail.phase, phase);
        assert_eq!(detail.threat, threat);
        assert_eq!(detail.rounds.is_some(), phase == Phase::Rounds);
        assert_eq!(detail.bft.is_some(), phase == Phase::Bft);
    }
}

#[test]
fn switch_emits_events_in_order() {
    let emitted = events(&switched(1), 2);
    let critical = Event::ThreatChanged { from: threat::Level::None, to: threat::Level::Critical, worst: None };
    assert_eq!(emitted[..2], [critical, Event::Alarmed { count: 1, needed: 2 }]);
    let stopped = Event::Stopped { reason: StopReason::Alarms(vec![node_id(2), node_id(3)]) };
    let positions: Vec<Option<usize>> = vec![
        emitted.iter().position(|event| *event == Event::AlarmReceived { from: node_id(3), count: 2, needed: 2 }),
        emitted.iter().position(|event| *event == stopped),
        emitted
            .iter()
            .position(|event| matches!(event, Event::StopReceived { count: 3, needed: 3, shows: Some(_), .. })),
        emitted.iter().position(|event| matches!(event, Event::Opened { goes_on: Some((Term(0), _)), .. })),
        emitted.iter().position(|event| {
            matches!(event, Event::Switched { last: quorumscope_base::types::LogIndex(10), held: false })
        }),
    ];
    assert!(positions.iter().all(Option::is_some) && positions.is_sorted(), "{positions:?}: {emitted:?}");
}

#[test]
fn return_emits_event_and_increases_term() {
    let mut cluster = super::returning::short_dwell_cluster(4, 1);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.wait_for(200, Cluster::all_done);
    super::returning::switch(&mut cluster, 0);
    let before = cluster.replica(2).status().term;
    cluster.wait_for(6_000, |cluster| super::returning::all_in(cluster, 3));
    let returns = events(&cluster, 2).iter().filter(|event| matches!(event, Event::Returned { era: 1, .. })).count();
    assert_eq!(returns, 1);
    assert!(cluster.replica(2).status().term > before);
    super::returning::switch(&mut cluster, 1);
    let switches = events(&cluster, 2).iter().filter(|event| matches!(event, Event::Switched { .. })).count();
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
            convict(&mut cluster, node);
        }
        cluster.run_millis(500);
        cluster.network = FAULT_FREE;
        cluster.run_until(5_000, all_in_bft);
        let now = MonoTime(cluster.now);
        for (node, member) in &cluster.nodes {
            let suspects: Vec<NodeId> = (1..=4)
                .map(node_id)
                .filter(|peer| member.protocol().monitor.level_of(*peer, now) > threat::Level::None)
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
            let Some(rounds) = cluster.replica(node).replica().rounds else { panic!("not in two-round mode") };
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
