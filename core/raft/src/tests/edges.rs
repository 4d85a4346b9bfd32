//! Tests for edges, which replicate their subscribed part of the state and never vote.

use quorumscope_base::entry::EntryKind;
use quorumscope_base::membership::InvalidMembershipChange;
use quorumscope_base::protocol::{ChangeRejection, Effects, ReadConsistency, Role};
use quorumscope_base::types::{Digest, LogIndex, Term};

use super::cluster::{Cluster, n};
use crate::{AppendEntries, Config, Event, IgnoreReason, Message, Rule, Switches};

/// Creates three voters led by n1, an edge n4 that subscribes to range 7, and a non-member n5.
fn with_edge(change: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut cluster = Cluster::with_spares(3, 5, change);
    cluster.elect(1);
    cluster.propose_in(1, 7);
    cluster.deliver();
    subscribe(&mut cluster, 4, 7);
    cluster
}

/// Adds an edge and runs a heartbeat so that it receives its snapshot.
fn subscribe(cluster: &mut Cluster, edge: u32, range: u64) {
    cluster.subscribe(1, edge, range);
    cluster.deliver();
    cluster.time_out(1);
    cluster.deliver();
}

fn kinds(cluster: &Cluster, node: u32) -> Vec<EntryKind> {
    cluster.node(node).protocol().log().iter().map(|entry| entry.kind).collect()
}

fn snapshots_sent(cluster: &Cluster) -> usize {
    let is_sent = |event: &&Event| matches!(event, Event::ProjectionSent { .. });
    cluster.node(1).hook.events.iter().filter(is_sent).count()
}

#[test]
fn edge_gets_partial_snapshot_and_subscribed_entries() {
    let mut cluster = with_edge(|_| {});
    assert_eq!(cluster.role(4), Role::Edge);
    assert_eq!((cluster.node(4).hook.restored.as_slice(), snapshots_sent(&cluster)), ([LogIndex(3)].as_slice(), 1));
    for range in [7, 8, 7] {
        cluster.propose_in(1, range);
        cluster.deliver();
    }
    assert_eq!(kinds(&cluster, 4), [EntryKind::Command, EntryKind::Elided, EntryKind::Command]);
    assert_eq!((cluster.commit(4), cluster.commit(1)), (6, 6));
    assert_eq!(cluster.terms(4), [1, 1, 1], "an entry without a body has its term");
    assert_eq!(kinds(&cluster, 2).last(), Some(&EntryKind::Command), "followers get all of it");
}

#[test]
fn edge_is_outside_quorum_and_gets_only_committed() {
    let mut cluster = with_edge(|_| {});
    let before = cluster.commit(1);
    cluster.propose_in(1, 7);
    cluster.deliver_among(&[1, 4]);
    cluster.time_out(1);
    cluster.deliver_among(&[1, 4]);
    assert_eq!((cluster.commit(1), cluster.extent(4).1), (before, before));
}

#[test]
fn edge_reads_at_leader_read_index() {
    let mut cluster = with_edge(|_| {});
    cluster.propose_in(1, 8);
    cluster.deliver();
    let number = cluster.read(4, ReadConsistency::Index);
    cluster.deliver();
    assert_eq!(cluster.read_at(4, number), Some(4));
}

#[test]
fn edge_cannot_be_promoted_or_resubscribed() {
    let mut cluster = with_edge(|_| {});
    cluster.reconfigure(1, &[], &[4], &[]);
    let rejected = ChangeRejection::Invalid(InvalidMembershipChange::IsObserver(n(4)));
    assert!(cluster.has_event(1, |event| *event == Event::ChangeRejected { reason: rejected }));
    cluster.subscribe(1, 4, 8);
    let rejected = ChangeRejection::Invalid(InvalidMembershipChange::IsMember(n(4)));
    assert!(cluster.has_event(1, |event| *event == Event::ChangeRejected { reason: rejected }));
}

#[test]
fn edge_rejoining_with_same_ranges_needs_no_snapshot() {
    let mut cluster = with_edge(|_| {});
    cluster.reconfigure(1, &[], &[], &[4]);
    cluster.deliver();
    assert_eq!(cluster.role(4), Role::Learner, "the node learned of its removal");
    cluster.propose_in(1, 7);
    cluster.deliver();
    subscribe(&mut cluster, 4, 7);
    assert_eq!((cluster.commit(4), snapshots_sent(&cluster)), (cluster.commit(1), 1));
    assert_eq!(cluster.role(4), Role::Edge);
}

/// The entries kept for one subscription lack the data of another.
#[test]
fn new_subscription_requires_new_snapshot() {
    for rule_on in [true, false] {
        let mut cluster = with_edge(|config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::EdgeResyncs);
            }
        });
        cluster.propose_in(1, 8);
        cluster.deliver();
        cluster.reconfigure(1, &[], &[], &[4]);
        cluster.deliver();
        subscribe(&mut cluster, 4, 8);
        let last = cluster.node(4).hook.restored.last().copied();
        let expected = if rule_on { LogIndex(6) } else { LogIndex(3) };
        assert_eq!(last, Some(expected), "only with the rule does the new range arrive");
        assert_eq!(cluster.commit(4), cluster.commit(1));
    }
}

#[test]
fn observer_turned_edge_starts_from_snapshot() {
    let mut cluster = Cluster::with_spares(3, 5, |_| {});
    cluster.elect(1);
    cluster.observe(1, &[4]);
    cluster.deliver();
    cluster.propose_in(1, 8);
    cluster.deliver();
    cluster.reconfigure(1, &[], &[], &[4]);
    cluster.deliver();
    assert_eq!(kinds(&cluster, 4).len(), 4);
    subscribe(&mut cluster, 4, 7);
    assert_eq!((cluster.node(4).hook.restored.as_slice(), cluster.role(4)), ([LogIndex(5)].as_slice(), Role::Edge));
    assert!(!kinds(&cluster, 4).contains(&EntryKind::Elided));
}

/// A partial store must never be treated as a full replica.
#[test]
fn former_edge_rejects_full_log_and_promotion() {
    let mut cluster = with_edge(|_| {});
    cluster.propose_in(1, 8);
    cluster.deliver();
    cluster.reconfigure(1, &[], &[], &[4]);
    cluster.deliver();
    cluster.reconfigure(1, &[4], &[], &[]);
    cluster.deliver();
    let before = cluster.extent(4);
    cluster.time_out(1);
    cluster.deliver();
    let rejected = |e: &Event| matches!(e, Event::MessageIgnored { reason: IgnoreReason::PartialStore, .. });
    assert!(cluster.has_event(4, rejected));
    cluster.reconfigure(1, &[], &[4], &[]);
    assert!(cluster.has_event(1, |e| *e == Event::ChangeRejected { reason: ChangeRejection::NotCaughtUp(n(4)) }));
    cluster.snapshot(1);
    cluster.time_out(1);
    cluster.deliver();
    assert_eq!(cluster.extent(4), before);
    assert!(kinds(&cluster, 4).contains(&EntryKind::Elided));
}

/// An edge resumes after a restart, and a new leader continues replicating to it.
#[test]
fn restarted_edge_follows_new_leader_without_snapshot() {
    let mut cluster = with_edge(|_| {});
    cluster.propose_in(1, 8);
    cluster.deliver();
    cluster.restart(n(4));
    cluster.elect(2);
    cluster.propose_in(2, 8);
    cluster.deliver();
    assert_eq!((cluster.commit(4), cluster.role(4)), (cluster.commit(2), Role::Edge));
    assert_eq!(kinds(&cluster, 4), [EntryKind::Elided, EntryKind::NoOp, EntryKind::Elided]);
    assert_eq!(cluster.node(4).hook.restored, [], "the edge needs no snapshot transfer");
}

/// A projection is only sent for a committed configuration, so an uncommitted change leaves the node's store untouched.
#[test]
fn uncommitted_edge_join_sends_no_snapshot() {
    let mut cluster = Cluster::with_spares(3, 5, |_| {});
    cluster.elect(1);
    cluster.subscribe(1, 4, 7);
    cluster.deliver_among(&[1, 4]);
    cluster.time_out(1);
    cluster.deliver_among(&[1, 4]);
    assert_eq!((snapshots_sent(&cluster), cluster.node(4).hook.restored.len()), (0, 0));
    assert_eq!(cluster.node(4).protocol().leader(), Some(n(1)), "the edge still knows the leader");
}

#[test]
fn edge_behind_compaction_gets_new_snapshot() {
    let mut cluster = with_edge(|config| config.snapshots.retained_entries = 0);
    for _ in 0..3 {
        cluster.propose_in(1, 7);
        cluster.deliver_among(&[1, 2, 3]);
    }
    cluster.snapshot(1);
    assert_eq!(cluster.extent(1).0, 6);
    cluster.time_out(1);
    cluster.deliver();
    cluster.time_out(1);
    cluster.deliver();
    assert_eq!((cluster.commit(4), snapshots_sent(&cluster)), (6, 2));
    assert_eq!(cluster.node(4).hook.restored, [LogIndex(3), LogIndex(6)]);
}

#[test]
fn edge_ignores_stale_leader() {
    let mut cluster = with_edge(|_| {});
    let (term, prev_log_term) = (Term(0), Term(0));
    let append = AppendEntries {
        term,
        prev_log_index: LogIndex(0),
        prev_log_term,
        entries: quorumscope_base::entry::Entries::new(),
        leader_commit: LogIndex(9),
        round: 0,
    };
    let subscription = quorumscope_base::edge::Edge::new(n(4), [7]).subscription();
    cluster.hand(3, 4, Message::FeedEdge(Box::new(crate::FeedEdge { subscription, append })));
    let stale = |e: &Event| matches!(e, Event::MessageIgnored { reason: IgnoreReason::StaleTerm, .. });
    assert!(cluster.has_event(4, stale));
    assert_eq!(cluster.node(4).protocol().leader(), Some(n(1)));
}

#[test]
fn projection_carries_digest_of_its_state() {
    let cluster = with_edge(|_| {});
    assert_eq!(cluster.node(4).disk().snapshot.as_ref().map(|snapshot| snapshot.meta.digest), Some(Digest(3)));
}

#[test]
fn pending_projection_retains_configurations_from_its_index() {
    let mut leader = with_edge(|_| {}).node(1).protocol().clone();
    let (position, _) = leader.progress_of(n(4)).expect("a member");
    assert_eq!(leader.snapshots.needs_members_from(LogIndex(9)), LogIndex(9));
    leader.project_for(position, &mut Effects::new());
    assert_eq!(leader.snapshots.needs_members_from(LogIndex(9)), LogIndex(3));
}

/// The leader still has the edge's progress under the old subscription.
#[test]
fn edge_resubscribed_before_removal_commits_gets_new_range() {
    let mut cluster = with_edge(|config| config.rules = config.rules.without(Rule::OneChangeAtATime));
    cluster.reconfigure(1, &[], &[], &[4]);
    subscribe(&mut cluster, 4, 8);
    cluster.propose_in(1, 8);
    cluster.deliver();
    assert_eq!((snapshots_sent(&cluster), kinds(&cluster, 4)), (2, vec![EntryKind::Command]));
}
