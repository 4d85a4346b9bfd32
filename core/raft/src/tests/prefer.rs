//! Tests for leader preference by zone.

use quorumscope_base::protocol::{Outcome, Role};
use quorumscope_base::types::{NodeId, TimeDelta};

use super::cluster::{Cluster, Envelope};
use crate::{Event, Message, Rule};

/// The number of 50 ms heartbeats in the stable period (4 × 300 ms), plus one.
const STABLE_HEARTBEATS: u32 = 25;

/// Creates three nodes led by n1. `zones` are in order of preference.
fn cluster_with_zones(zones: &[&[u32]], rule_on: bool) -> Cluster {
    let mut cluster = Cluster::with_config(3, |config| {
        config.leader_zones = zones.iter().map(|zone| zone.iter().copied().map(NodeId).collect()).collect();
        if !rule_on {
            config.rules = config.rules.without(Rule::HandOverInCalm);
        }
    });
    cluster.elect(1);
    cluster
}

fn is_timeout_now(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::TimeoutNow(_))
}

/// Runs up to `heartbeats` heartbeats, delivering only `wanted` messages. Stops early if `leader` steps down.
fn run_heartbeats(cluster: &mut Cluster, leader: u32, heartbeats: u32, wanted: impl Fn(&Envelope) -> bool) {
    for _ in 0..heartbeats {
        if cluster.role(leader) == Role::Leader {
            cluster.fire_timer(leader);
            cluster.deliver_where(&wanted);
        }
    }
}

fn transfer_attempts(cluster: &Cluster, node: u32) -> usize {
    let events = cluster.node(node).hook.events.iter();
    events.filter(|event| matches!(event, Event::LeadershipPreferred { .. })).count()
}

#[test]
fn stable_leader_transfers_to_preferred_node() {
    let mut cluster = cluster_with_zones(&[&[3]], true);
    run_heartbeats(&mut cluster, 1, STABLE_HEARTBEATS - 2, |_| true);
    assert_eq!(
        (cluster.role(1), transfer_attempts(&cluster, 1)),
        (Role::Leader, 0),
        "no transfer before the leader is idle"
    );
    run_heartbeats(&mut cluster, 1, 2, |_| true);
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Leader, 2));

    let expected_event =
        Event::LeadershipPreferred { to: NodeId(3), zone: 0, own: None, calm: TimeDelta::from_millis(1_200) };
    assert!(cluster.has_event(1, |event| *event == expected_event), "{:?}", cluster.node(1).hook.events.last());
    run_heartbeats(&mut cluster, 3, 4 * STABLE_HEARTBEATS, |_| true);
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Leader, 2));
}

#[test]
fn no_transfer_without_more_preferred_zone() {
    for zones in [&[][..], &[&[1, 3][..]], &[&[1], &[2, 3]]] {
        let mut cluster = cluster_with_zones(zones, true);
        run_heartbeats(&mut cluster, 1, 4 * STABLE_HEARTBEATS, |_| true);
        assert_eq!((cluster.role(1), transfer_attempts(&cluster, 1)), (Role::Leader, 0));
    }
}

#[test]
fn transfer_picks_best_zone_with_responsive_node() {
    let mut cluster = cluster_with_zones(&[&[3], &[2]], true);
    run_heartbeats(&mut cluster, 1, STABLE_HEARTBEATS, |envelope| ![envelope.from, envelope.to].contains(&NodeId(3)));
    assert_eq!(cluster.role(2), Role::Leader);
    run_heartbeats(&mut cluster, 2, STABLE_HEARTBEATS + 1, |_| true);
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Leader, 3), "leadership moves to the preferred zone");
}

/// Each attempt to transfer to a node that is down would block proposals for an election timeout.
#[test]
fn silent_preferred_node_is_skipped() {
    for rule_on in [true, false] {
        let mut cluster = cluster_with_zones(&[&[3]], rule_on);
        run_heartbeats(&mut cluster, 1, 4 * STABLE_HEARTBEATS, |envelope| {
            ![envelope.from, envelope.to].contains(&NodeId(3))
        });
        assert_eq!(transfer_attempts(&cluster, 1) == 0, rule_on, "only the rule prevents the attempt");

        let number = cluster.propose(1);
        let rejected = (number, Outcome::NotLeader { leader: Some(NodeId(3)) });
        assert_eq!(cluster.responses(1).contains(&rejected), !rule_on);
    }
}

/// The target responds but never receives TimeoutNow. The leader stays in place, and retries after 9 and 17 more
/// stable periods.
#[test]
fn failed_preferred_transfer_backs_off() {
    let mut cluster = cluster_with_zones(&[&[3]], true);
    for (periods, expected) in [(9, 1), (1, 2), (15, 2), (2, 3)] {
        run_heartbeats(&mut cluster, 1, periods * STABLE_HEARTBEATS, |envelope| !is_timeout_now(envelope));
        assert_eq!(transfer_attempts(&cluster, 1), expected);
    }
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 1));
    let aborted = cluster.node(1).hook.events.iter().filter(|event| matches!(event, Event::TransferAborted { .. }));
    assert!(aborted.count() + 1 >= transfer_attempts(&cluster, 1));
}

#[test]
fn lagging_preferred_node_is_skipped() {
    let mut cluster = Cluster::with_config(3, |config| {
        (config.leader_zones, config.max_entries_per_append) = (vec![vec![NodeId(3)]], 2);
    });
    cluster.elect(1);
    for _ in 0..4 {
        cluster.propose(1);
        cluster.deliver_among(&[1, 2]);
    }

    let has_entries_for_n3 = |envelope: &Envelope| match &envelope.message {
        Message::AppendEntries(append) => envelope.to == NodeId(3) && !append.entries.is_empty(),
        _ => false,
    };
    run_heartbeats(&mut cluster, 1, 2 * STABLE_HEARTBEATS, |envelope| !has_entries_for_n3(envelope));
    assert_eq!((cluster.role(1), transfer_attempts(&cluster, 1)), (Role::Leader, 0));

    run_heartbeats(&mut cluster, 1, 2 * STABLE_HEARTBEATS, |_| true);
    assert_eq!(cluster.role(3), Role::Leader);
}

#[test]
fn membership_change_defers_preferred_transfer() {
    for auto_leave in [true, false] {
        let mut cluster = Cluster::with_config(3, |config| {
            config.leader_zones = vec![vec![NodeId(3)]];
            if !auto_leave {
                config.rules = config.rules.without(Rule::AutoLeave);
            }
        });
        cluster.elect(1);
        cluster.remove_members(1, &[2]);
        run_heartbeats(&mut cluster, 1, 2 * STABLE_HEARTBEATS, |_| true);
        assert_eq!(transfer_attempts(&cluster, 1) > 0, auto_leave, "a joint configuration is an unfinished change");
    }
}
