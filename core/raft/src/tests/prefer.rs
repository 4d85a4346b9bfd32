//! Tests for leader preference by zone.

use quorumscope_base::protocol::{Outcome, Role};
use quorumscope_base::types::TimeDelta;

use super::cluster::{Cluster, Envelope, n};
use crate::{Event, Message, Rule};

/// The number of 50 ms heartbeats in the stable period (4 × 300 ms), plus one.
const CALM: u32 = 25;

/// Three nodes, led by the first, with these zones.
fn led(zones: &[&[u32]], rule_on: bool) -> Cluster {
    let mut cluster = Cluster::with(3, |config| {
        config.leader_zones = zones.iter().map(|zone| zone.iter().copied().map(n).collect()).collect();
        if !rule_on {
            config.rules = config.rules.without(Rule::HandOverInCalm);
        }
    });
    cluster.elect(1);
    cluster
}

fn is_order(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::TimeoutNow(_))
}

/// Runs up to `beats` heartbeats, delivering only `wanted` messages. Stops early if `leader` steps down.
fn beat(cluster: &mut Cluster, leader: u32, beats: u32, wanted: impl Fn(&Envelope) -> bool) {
    for _ in 0..beats {
        if cluster.role(leader) == Role::Leader {
            cluster.time_out(leader);
            cluster.deliver_where(&wanted);
        }
    }
}

fn tries(cluster: &Cluster, node: u32) -> usize {
    let events = cluster.node(node).hook.events.iter();
    events.filter(|event| matches!(event, Event::LeadershipPreferred { .. })).count()
}

#[test]
fn stable_leader_transfers_to_preferred_node() {
    let mut cluster = led(&[&[3]], true);
    beat(&mut cluster, 1, CALM - 2, |_| true);
    assert_eq!((cluster.role(1), tries(&cluster, 1)), (Role::Leader, 0), "no transfer before the leader is idle");
    beat(&mut cluster, 1, 2, |_| true);
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Leader, 2));
    let why = Event::LeadershipPreferred { to: n(3), zone: 0, own: None, calm: TimeDelta::from_millis(1_200) };
    assert!(cluster.has_event(1, |event| *event == why), "{:?}", cluster.node(1).hook.events.last());
    beat(&mut cluster, 3, 4 * CALM, |_| true);
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Leader, 2));
}

#[test]
fn no_transfer_without_more_preferred_zone() {
    for zones in [&[][..], &[&[1, 3][..]], &[&[1], &[2, 3]]] {
        let mut cluster = led(zones, true);
        beat(&mut cluster, 1, 4 * CALM, |_| true);
        assert_eq!((cluster.role(1), tries(&cluster, 1)), (Role::Leader, 0));
    }
}

#[test]
fn transfer_picks_best_zone_with_responsive_node() {
    let mut cluster = led(&[&[3], &[2]], true);
    beat(&mut cluster, 1, CALM, |envelope| ![envelope.from, envelope.to].contains(&n(3)));
    assert_eq!(cluster.role(2), Role::Leader);
    beat(&mut cluster, 2, CALM + 1, |_| true);
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Leader, 3), "leadership moves to the preferred zone");
}

/// Each attempt to transfer to a node that is down would block proposals for an election timeout.
#[test]
fn silent_preferred_node_is_skipped() {
    for rule_on in [true, false] {
        let mut cluster = led(&[&[3]], rule_on);
        beat(&mut cluster, 1, 4 * CALM, |envelope| ![envelope.from, envelope.to].contains(&n(3)));
        assert_eq!(tries(&cluster, 1) == 0, rule_on, "only the rule prevents the attempt");
        let number = cluster.propose(1);
        let rejected = (number, Outcome::NotLeader { leader: Some(n(3)) });
        assert_eq!(cluster.responses(1).contains(&rejected), !rule_on);
    }
}

/// The target responds but never receives TimeoutNow. The leader stays in place, and retries after 9 and 17 more
/// stable periods.
#[test]
fn failed_preferred_transfer_backs_off() {
    let mut cluster = led(&[&[3]], true);
    for (periods, expected) in [(9, 1), (1, 2), (15, 2), (2, 3)] {
        beat(&mut cluster, 1, periods * CALM, |envelope| !is_order(envelope));
        assert_eq!(tries(&cluster, 1), expected);
    }
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 1));
    let given_up = cluster.node(1).hook.events.iter().filter(|event| matches!(event, Event::TransferAborted { .. }));
    assert!(given_up.count() + 1 >= tries(&cluster, 1));
}

#[test]
fn lagging_preferred_node_is_skipped() {
    let mut cluster = Cluster::with(3, |config| {
        (config.leader_zones, config.max_entries_per_append) = (vec![vec![n(3)]], 2);
    });
    cluster.elect(1);
    for _ in 0..4 {
        cluster.propose(1);
        cluster.deliver_among(&[1, 2]);
    }
    let entries = |envelope: &Envelope| match &envelope.message {
        Message::AppendEntries(append) => envelope.to == n(3) && !append.entries.is_empty(),
        _ => false,
    };
    beat(&mut cluster, 1, 2 * CALM, |envelope| !entries(envelope));
    assert_eq!((cluster.role(1), tries(&cluster, 1)), (Role::Leader, 0));
    beat(&mut cluster, 1, 2 * CALM, |_| true);
    assert_eq!(cluster.role(3), Role::Leader);
}

#[test]
fn membership_change_defers_preferred_transfer() {
    for leaves in [true, false] {
        let mut cluster = Cluster::with(3, |config| {
            config.leader_zones = vec![vec![n(3)]];
            if !leaves {
                config.rules = config.rules.without(Rule::AutoLeave);
            }
        });
        cluster.elect(1);
        cluster.reconfigure(1, &[], &[], &[2]);
        beat(&mut cluster, 1, 2 * CALM, |_| true);
        assert_eq!(tries(&cluster, 1) > 0, leaves, "a joint configuration is an unfinished change");
    }
}
