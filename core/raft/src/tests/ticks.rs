//! Tests for tick entries, which the leader appends to advance log time when a value is due to expire.

use quorumscope_base::entry::{EntryKind, TICK_INTERVAL};
use quorumscope_base::protocol::Input;
use quorumscope_base::types::{NodeId, TimeDelta, WallTime};

use super::cluster::Cluster;

/// Creates a cluster without check-quorum, so that the leader survives large clock jumps.
fn cluster_without_check_quorum() -> Cluster {
    Cluster::with_config(3, |config| config.check_quorum = false)
}

fn tick_count(cluster: &Cluster, node: u32) -> usize {
    cluster.node(node).protocol().log().iter().filter(|entry| entry.kind == EntryKind::Tick).count()
}

/// Elects n1 and reports an expiry 500 ms from now to every node.
fn cluster_with_pending_expiry() -> Cluster {
    let mut cluster = cluster_without_check_quorum();
    cluster.elect(1);
    let last_log_time = cluster.node(1).protocol().log().last().expect("a no-op").log_time;
    for node in 1..=3 {
        cluster.step(NodeId(node), Input::ExpiryAt(Some(last_log_time + TimeDelta::from_millis(500))));
    }
    cluster
}

#[test]
fn leader_appends_one_tick_when_expiry_is_due() {
    let mut cluster = cluster_with_pending_expiry();
    cluster.advance(TimeDelta::from_millis(499));
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(tick_count(&cluster, 1), 0, "the tick is not due yet");

    cluster.advance(TimeDelta::from_millis(1));
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!((tick_count(&cluster, 1), tick_count(&cluster, 2)), (1, 1));

    // No second tick is appended, even though the state machines have not cleared the expiry yet.
    cluster.advance(TimeDelta::from_millis(60));
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(tick_count(&cluster, 1), 1);
    assert_eq!((cluster.commit_index(1), cluster.commit_index(2)), (2, 2));
    assert_eq!(cluster.node(3).machine().applied.len(), 2);
}

#[test]
fn command_after_expiry_makes_tick_unnecessary() {
    let mut cluster = cluster_with_pending_expiry();
    cluster.advance(TimeDelta::from_millis(500));
    cluster.propose(1);
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(tick_count(&cluster, 1), 0);
}

#[test]
fn leader_keeps_at_most_one_uncommitted_tick() {
    let mut cluster = cluster_with_pending_expiry();
    for _ in 0..20 {
        cluster.advance(TICK_INTERVAL);
        cluster.fire_timer(1);
        cluster.deliver_among(&[1]);
    }
    assert_eq!(tick_count(&cluster, 1), 1);
}

#[test]
fn one_tick_covers_any_idle_period() {
    let mut cluster = cluster_without_check_quorum();
    cluster.elect(1);
    let log_time_before = cluster.node(1).protocol().log().last().expect("a no-op").log_time;
    cluster.advance(TimeDelta(3 * TICK_INTERVAL.0 + 1));
    for _ in 0..3 {
        cluster.fire_timer(1);
        cluster.deliver_all();
    }
    let last_log_time = cluster.node(1).protocol().log().last().expect("a tick").log_time;
    assert!(last_log_time > WallTime(log_time_before.0 + 3 * TICK_INTERVAL.0));
    assert_eq!(tick_count(&cluster, 1), 1);
}

#[test]
fn follower_appends_no_ticks() {
    let mut cluster = cluster_with_pending_expiry();
    cluster.advance(TICK_INTERVAL);
    cluster.step(NodeId(2), Input::DeadlineReached);
    assert_eq!(tick_count(&cluster, 2), 0);
}
