//! Tests of the observable effects of a switch: terms, statuses and events. Honest replicas never appear suspicious.

use quorumscope_base::protocol::{Protocol as _, Role};
use quorumscope_base::types::{MonoTime, NodeId, Term};
use quorumscope_testing::cluster::{FAULT_FREE, FAULTY, n};
use quorumscope_testing::sweep;

use super::Cluster;
use super::switching::{all_in_bft, convict};
use crate::{Event, PartEvent, Phase, StopReason, threat};

/// The switch events that `node` has emitted, in order.
fn events(cluster: &Cluster, node: u32) -> Vec<Event> {
    let of_switch = |event| if let PartEvent::Switch(event) = event { Some(event) } else { None };
    cluster.own_events(node).filter_map(of_switch).collect()
}

fn switched(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(4, seed);
    for number in 1..=10 {
        cluster.submit_one(1, &[number]);
    }
    cluster.wait_for(200, Cluster::all_done);
    [2, 3].iter().for_each(|node| convict(&mut cluster, *node));
    cluster.wait_for(1_000, all_in_bft);
    for number in 11..=20 {
        cluster.submit_one(1, &[number]);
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
    let expected: Vec<Term> = (0..20).map(|at| Term(0).in_instance(if at < 10 { 0 } else { 2 })).collect();
    assert_eq!(terms, expected);
    for node in 1..=4 {
        let replica = cluster.replica(node);
        assert_eq!(
            (replica.log().last_term(), replica.status().term),
            (Term(0).in_instance(2), Term(0).in_instance(2))
        );
    }
}

#[test]
fn status_shows_phase_threat_and_single_leader() {
    let leaders =
        |cluster: &Cluster| (1..=4).filter(|node| cluster.replica(*node).status().role == Role::Leader).count();
    let calm = Cluster::new(4, 1);
    let cluster = switched(1);
    assert_eq!((leaders(&calm), leaders(&cluster)), (1, 1));
    for (cluster, phase, threat) in
        [(&calm, Phase::Rounds, threat::Level::None), (&cluster, Phase::Bft, threat::Level::Critical)]
    {
        let Some(shown) = cluster.replica(2).status().detail.map(|detail| *detail) else { panic!("no detail") };
        assert_eq!(
            (shown.phase, shown.threat, shown.rounds.is_some(), shown.bft.is_some()),
            (phase, threat, phase == Phase::Rounds, phase == Phase::Bft)
        );
    }
}

#[test]
fn switch_emits_events_in_order() {
    let told = events(&switched(1), 2);
    let critical = Event::ThreatChanged { from: threat::Level::None, to: threat::Level::Critical, worst: None };
    assert_eq!(told[..2], [critical, Event::Alarmed { count: 1, needed: 2 }]);
    let by = |event: &Event| matches!(event, Event::Stopped { reason: StopReason::Alarms(by) } if *by == [2, 3].map(n));
    let places: Vec<Option<usize>> = vec![
        told.iter().position(|event| *event == Event::AlarmReceived { from: n(3), count: 2, needed: 2 }),
        told.iter().position(by),
        told.iter().position(|event| matches!(event, Event::StopReceived { count: 3, needed: 3, shows: Some(_), .. })),
        told.iter().position(|event| matches!(event, Event::Opened { goes_on: Some((Term(0), _)), .. })),
        told.iter().position(|event| {
            matches!(event, Event::Switched { last: quorumscope_base::types::LogIndex(10), held: false })
        }),
    ];
    assert!(places.iter().all(Option::is_some) && places.is_sorted(), "{places:?}: {told:?}");
}

#[test]
fn return_emits_event_and_increases_term() {
    let mut cluster = super::returning::calm(4, 1);
    cluster.submit_one(1, &[1]);
    cluster.wait_for(200, Cluster::all_done);
    super::returning::switch(&mut cluster, 0);
    let before = cluster.replica(2).status().term;
    cluster.wait_for(6_000, |cluster| super::returning::all_in(cluster, 3));
    let returned = |event: &Event| matches!(event, Event::Returned { era: 1, .. });
    assert_eq!(events(&cluster, 2).iter().filter(|event| returned(event)).count(), 1);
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
        cluster.submit_one(1, &[1]);
        cluster.run(100);
        (1..=4).for_each(|node| convict(&mut cluster, node));
        cluster.run(500);
        cluster.network = FAULT_FREE;
        cluster.run_until(5_000, all_in_bft);
        let now = MonoTime(cluster.now);
        for (node, member) in &cluster.nodes {
            let suspects: Vec<NodeId> = (1..=4)
                .map(n)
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
    let (mut prepared, mut committed) = (0, 0);
    for number in 1..=6 {
        cluster.submit_one(1, &[number]);
        cluster.wait_for(200, Cluster::all_done);
        for node in 1..=4 {
            let Some(rounds) = cluster.replica(node).replica().rounds else { panic!("not in two-round mode") };
            for link in &rounds.links {
                assert!(!link.prepared || link.acknowledged.len() >= 3, "{link:?}");
                assert!(!link.committed || link.named.len() >= 3, "{link:?}");
                assert!(link.acknowledged.is_sorted() && link.named.is_sorted());
                prepared += u32::from(link.prepared);
                committed += u32::from(link.committed);
            }
            assert!(rounds.links.last().is_none_or(|link| link.sequence == rounds.last));
        }
    }
    assert!(prepared > 0 && committed > 0, "{prepared} prepared, {committed} committed");
}
