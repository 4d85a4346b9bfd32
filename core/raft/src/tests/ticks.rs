//! Tests for tick entries, which the leader appends to advance log time when a value is due to expire.

use quorumscope_base::entry::{EntryKind, TICK_INTERVAL};
use quorumscope_base::protocol::Input;
use quorumscope_base::types::{TimeDelta, WallTime};

use super::cluster::{Cluster, n};

/// Creates a cluster without check-quorum, so that the leader survives large clock jumps.
fn patient() -> Cluster {
    Cluster::with(3, |config| config.check_quorum = false)
}

fn ticks(cluster: &Cluster, node: u32) -> usize {
    cluster.node(node).protocol().log().iter().filter(|entry| entry.kind == EntryKind::Tick).count()
}

/// Elects n1 and reports an expiry 500 ms from now to every node.
fn expecting() -> Cluster {
    let mut cluster = patient();
    cluster.elect(1);
    let last = cluster.node(1).protocol().log().last().expect("a no-op").log_time;
    for node in 1..=3 {
        cluster.step(n(node), Input::ExpiryAt(Some(last + TimeDelta::from_millis(500))));
    }
    cluster
}

#[test]
fn leader_appends_one_tick_when_expiry_is_due() {
    let mut cluster = expecting();
    cluster.advance(TimeDelta::from_millis(499));
    cluster.time_out(1);
    cluster.deliver();
    assert_eq!(ticks(&cluster, 1), 0, "the tick is not due yet");
    cluster.advance(TimeDelta::from_millis(1));
    cluster.time_out(1);
    cluster.deliver();
    assert_eq!((ticks(&cluster, 1), ticks(&cluster, 2)), (1, 1));
    // No second tick is appended, even though the state machines have not cleared the expiry yet.
    cluster.advance(TimeDelta::from_millis(60));
    cluster.time_out(1);
    cluster.deliver();
    assert_eq!(ticks(&cluster, 1), 1);
    assert_eq!((cluster.commit(1), cluster.commit(2)), (2, 2));
    assert_eq!(cluster.node(3).machine().applied.len(), 2);
}

#[test]
fn command_after_expiry_makes_tick_unnecessary() {
    let mut cluster = expecting();
    cluster.advance(TimeDelta::from_millis(500));
    cluster.propose(1);
    cluster.time_out(1);
    cluster.deliver();
    assert_eq!(ticks(&cluster, 1), 0);
}

#[test]
fn leader_keeps_at_most_one_uncommitted_tick() {
    let mut cluster = expecting();
    for _ in 0..20 {
        cluster.advance(TICK_INTERVAL);
        cluster.time_out(1);
        cluster.deliver_among(&[1]);
    }
    assert_eq!(ticks(&cluster, 1), 1);
}

#[test]
fn one_tick_covers_any_idle_period() {
    let mut cluster = patient();
    cluster.elect(1);
    let before = cluster.node(1).protocol().log().last().expect("a no-op").log_time;
    cluster.advance(TimeDelta(3 * TICK_INTERVAL.0 + 1));
    for _ in 0..3 {
        cluster.time_out(1);
        cluster.deliver();
    }
    let last = cluster.node(1).protocol().log().last().expect("a tick").log_time;
    assert!(last > WallTime(before.0 + 3 * TICK_INTERVAL.0));
    assert_eq!(ticks(&cluster, 1), 1);
}

#[test]
fn follower_appends_no_ticks() {
    let mut cluster = expecting();
    cluster.advance(TICK_INTERVAL);
    cluster.step(n(2), Input::DeadlineReached);
    assert_eq!(ticks(&cluster, 2), 0);
}
