//! Tests for nodes with a stalled disk.

use quorumscope_base::protocol::Role;
use quorumscope_base::types::NodeId;

use super::cluster::Cluster;
use crate::{Event, FollowerReason, Message, Rule, VoteRejection};

/// Elects n1, stalls its disk and proposes a command.
fn with_stalled_leader(mut cluster: Cluster) -> Cluster {
    cluster.elect(1);
    cluster.slow_disks.push(NodeId(1));
    cluster.propose(1);
    cluster.deliver_all();
    cluster
}

/// Runs n1's heartbeats for up to one second, or until it steps down.
fn run_heartbeats(cluster: &mut Cluster, wanted: impl Fn(&Message) -> bool) {
    for _ in 0..20 {
        if cluster.role(1) == Role::Leader {
            cluster.fire_timer(1);
            cluster.deliver_where(|envelope| wanted(&envelope.message));
        }
    }
}

#[test]
fn leader_with_stalled_disk_transfers_leadership() {
    for rule_on in [true, false] {
        let cluster = if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::LeaderDiskWorks) };
        let mut cluster = with_stalled_leader(cluster);
        assert_eq!(
            (cluster.commit_index(1), cluster.node(1).machine().applied.len()),
            (2, 1),
            "committed, but not applied on this node"
        );
        run_heartbeats(&mut cluster, |_| true);
        assert_eq!(cluster.role(1) == Role::Leader, !rule_on, "only the rule ends it");
        assert_eq!(cluster.role(2) == Role::Leader, rule_on);
        assert_eq!(cluster.node(1).outbox.operator, [], "the operator made no request");
    }
}

/// A user may fire a timer manually while a write is in flight.
#[test]
fn clock_jump_does_not_count_as_disk_stall() {
    for is_fired_early in [true, false] {
        let fire_timer = if is_fired_early { Cluster::fire_timer_early } else { Cluster::fire_timer };
        let mut cluster = Cluster::new(3);
        cluster.elect(1);
        cluster.slow_disks.push(NodeId(2));
        cluster.propose(1);
        cluster.deliver_all();
        for _ in 0..2 {
            fire_timer(&mut cluster, 2);
            assert_eq!(cluster.role(2) == Role::PreCandidate, is_fired_early);
        }

        let mut cluster = with_stalled_leader(Cluster::new(3));
        for _ in 0..20 {
            fire_timer(&mut cluster, 1);
            cluster.deliver_all();
            if cluster.role(1) != Role::Leader {
                break;
            }
        }
        assert_eq!(cluster.role(1) == Role::Leader, is_fired_early);
    }
}

#[test]
fn stalled_leader_stays_if_needed_for_quorum() {
    for nodes in [1, 2] {
        let mut cluster = with_stalled_leader(Cluster::new(nodes));
        run_heartbeats(&mut cluster, |_| true);
        assert_eq!(cluster.role(1), Role::Leader, "{nodes} voters");
        cluster.sync_all_writes(NodeId(1));
        cluster.deliver_all();
        assert_eq!(cluster.commit_index(1), 2);
    }
}

#[test]
fn idle_disk_does_not_count_as_stalled() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.slow_disks.push(NodeId(1));
    run_heartbeats(&mut cluster, |_| true);
    assert_eq!(cluster.role(1), Role::Leader);
}

/// Each write takes almost an election timeout, and another write is always pending.
#[test]
fn leader_with_slow_disk_stays_leader() {
    let mut cluster = with_stalled_leader(Cluster::new(3));
    for _ in 0..20 {
        for _ in 0..5 {
            cluster.propose(1);
            cluster.fire_timer(1);
            cluster.deliver_all();
        }
        assert!(cluster.sync_next_write(NodeId(1)));
    }
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 1));
}

#[test]
fn stalled_leader_steps_down_if_transfer_fails() {
    let mut cluster = with_stalled_leader(Cluster::new(3));
    run_heartbeats(&mut cluster, |message| !matches!(message, Message::TimeoutNow(_)));
    let is_step_down = |event: &Event| matches!(event, Event::BecameFollower { reason: FollowerReason::DiskHangs, .. });
    assert!(cluster.has_event(1, is_step_down));
    assert!(!cluster.responses(1).is_empty(), "its clients are redirected");

    for _ in 0..5 {
        cluster.fire_timer(1);
        cluster.deliver_all();
    }
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Follower, 1), "the node does not campaign");

    cluster.slow_disks.clear();
    cluster.sync_all_writes(NodeId(1));
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 2), "the disk has recovered");
}

#[test]
fn follower_with_stalled_disk_rejects_pre_vote() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.slow_disks.push(NodeId(3));
    cluster.propose(1);
    cluster.deliver_all();
    cluster.expire_vote_leases();
    cluster.fire_timer(2);
    cluster.deliver_among(&[2, 3]);
    let rejected =
        |event: &Event| matches!(event, Event::VoteDecided { rejection: Some(VoteRejection::DiskHangs), .. });
    assert!(cluster.has_event(3, rejected));
    assert_eq!(cluster.term(2), 1, "no node increases its term");
}

/// n2's log is as long as n3's, and ties go to the lower ID.
#[test]
fn stalled_leader_does_not_transfer_to_silent_voter() {
    let mut cluster = with_stalled_leader(Cluster::new(5));
    for _ in 0..20 {
        if cluster.role(1) == Role::Leader {
            cluster.fire_timer(1);
            cluster.deliver_among(&[1, 3, 4, 5]);
        }
    }
    assert_eq!(cluster.role(3), Role::Leader);
}
