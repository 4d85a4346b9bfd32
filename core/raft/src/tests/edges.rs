//! Tests for edges, which replicate their subscribed part of the state and never vote.

use quorumscope_base::entry::EntryKind;
use quorumscope_base::membership::InvalidMembershipChange;
use quorumscope_base::protocol::{ChangeRejection, Effects, ReadConsistency, Role};
use quorumscope_base::types::{Digest, LogIndex, NodeId, Term};

use super::cluster::Cluster;
use crate::{AppendEntries, Config, Event, IgnoreReason, Message, Rule, Switches};

/// The key range that the edge n4 subscribes to at first.
const SUBSCRIBED_RANGE: u64 = 7;
const OTHER_RANGE: u64 = 8;

/// Creates three voters led by n1, an edge n4 that subscribes to one range, and a non-member n5.
fn cluster_with_edge(change: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut cluster = Cluster::with_spares(3, 5, change);
    cluster.elect(1);
    cluster.propose_in_range(1, SUBSCRIBED_RANGE);
    cluster.deliver_all();
    add_and_sync_edge(&mut cluster, 4, SUBSCRIBED_RANGE);
    cluster
}

/// Adds an edge and runs a heartbeat so that it receives its snapshot.
fn add_and_sync_edge(cluster: &mut Cluster, edge: u32, range: u64) {
    cluster.add_edge(1, edge, range);
    cluster.deliver_all();
    cluster.fire_timer(1);
    cluster.deliver_all();
}

fn entry_kinds(cluster: &Cluster, node: u32) -> Vec<EntryKind> {
    cluster.node(node).protocol().log().iter().map(|entry| entry.kind).collect()
}

fn snapshots_sent(cluster: &Cluster) -> usize {
    let is_sent = |event: &&Event| matches!(event, Event::ProjectionSent { .. });
    cluster.node(1).hook.events.iter().filter(is_sent).count()
}

#[test]
fn edge_gets_partial_snapshot_and_subscribed_entries() {
    let mut cluster = cluster_with_edge(|_| {});
    assert_eq!(cluster.role(4), Role::Edge);
    assert_eq!((cluster.node(4).hook.restored.as_slice(), snapshots_sent(&cluster)), ([LogIndex(3)].as_slice(), 1));
    for range in [SUBSCRIBED_RANGE, OTHER_RANGE, SUBSCRIBED_RANGE] {
        cluster.propose_in_range(1, range);
        cluster.deliver_all();
    }
    assert_eq!(entry_kinds(&cluster, 4), [EntryKind::Command, EntryKind::Elided, EntryKind::Command]);
    assert_eq!((cluster.commit_index(4), cluster.commit_index(1)), (6, 6));
    assert_eq!(cluster.log_terms(4), [1, 1, 1], "an entry without a body has its term");
    assert_eq!(entry_kinds(&cluster, 2).last(), Some(&EntryKind::Command), "followers get all of it");
}

#[test]
fn edge_is_outside_quorum_and_gets_only_committed() {
    let mut cluster = cluster_with_edge(|_| {});
    let before = cluster.commit_index(1);
    cluster.propose_in_range(1, SUBSCRIBED_RANGE);
    cluster.deliver_among(&[1, 4]);
    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 4]);
    assert_eq!((cluster.commit_index(1), cluster.last_index(4)), (before, before));
}

#[test]
fn edge_reads_at_leader_read_index() {
    let mut cluster = cluster_with_edge(|_| {});
    cluster.propose_in_range(1, OTHER_RANGE);
    cluster.deliver_all();
    let number = cluster.read(4, ReadConsistency::Index);
    cluster.deliver_all();
    assert_eq!(cluster.served_index(4, number), Some(4));
}

#[test]
fn edge_cannot_be_promoted_or_resubscribed() {
    let mut cluster = cluster_with_edge(|_| {});
    cluster.promote_learners(1, &[4]);
    let rejected = ChangeRejection::Invalid(InvalidMembershipChange::IsObserver(NodeId(4)));
    assert!(cluster.has_event(1, |event| *event == Event::ChangeRejected { reason: rejected }));
    cluster.add_edge(1, 4, OTHER_RANGE);
    let rejected = ChangeRejection::Invalid(InvalidMembershipChange::IsMember(NodeId(4)));
    assert!(cluster.has_event(1, |event| *event == Event::ChangeRejected { reason: rejected }));
}

#[test]
fn edge_rejoining_with_same_ranges_needs_no_snapshot() {
    let mut cluster = cluster_with_edge(|_| {});
    cluster.remove_members(1, &[4]);
    cluster.deliver_all();
    assert_eq!(cluster.role(4), Role::Learner, "the node learned of its removal");

    cluster.propose_in_range(1, SUBSCRIBED_RANGE);
    cluster.deliver_all();
    add_and_sync_edge(&mut cluster, 4, SUBSCRIBED_RANGE);
    assert_eq!((cluster.commit_index(4), snapshots_sent(&cluster)), (cluster.commit_index(1), 1));
    assert_eq!(cluster.role(4), Role::Edge);
}

/// The entries kept for one subscription lack the data of another.
#[test]
fn new_subscription_requires_new_snapshot() {
    for rule_on in [true, false] {
        let mut cluster = cluster_with_edge(|config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::EdgeResyncs);
            }
        });
        cluster.propose_in_range(1, OTHER_RANGE);
        cluster.deliver_all();
        cluster.remove_members(1, &[4]);
        cluster.deliver_all();
        add_and_sync_edge(&mut cluster, 4, OTHER_RANGE);
        let last_restored = cluster.node(4).hook.restored.last().copied();
        let expected = if rule_on { LogIndex(6) } else { LogIndex(3) };
        assert_eq!(last_restored, Some(expected), "only with the rule does the new range arrive");
        assert_eq!(cluster.commit_index(4), cluster.commit_index(1));
    }
}

#[test]
fn observer_turned_edge_starts_from_snapshot() {
    let mut cluster = Cluster::with_spares(3, 5, |_| {});
    cluster.elect(1);
    cluster.add_observers(1, &[4]);
    cluster.deliver_all();
    cluster.propose_in_range(1, OTHER_RANGE);
    cluster.deliver_all();
    cluster.remove_members(1, &[4]);
    cluster.deliver_all();
    assert_eq!(entry_kinds(&cluster, 4).len(), 4);

    add_and_sync_edge(&mut cluster, 4, SUBSCRIBED_RANGE);
    assert_eq!((cluster.node(4).hook.restored.as_slice(), cluster.role(4)), ([LogIndex(5)].as_slice(), Role::Edge));
    assert!(!entry_kinds(&cluster, 4).contains(&EntryKind::Elided));
}

/// A partial store must never be treated as a full replica.
#[test]
fn former_edge_rejects_full_log_and_promotion() {
    let mut cluster = cluster_with_edge(|_| {});
    cluster.propose_in_range(1, OTHER_RANGE);
    cluster.deliver_all();
    cluster.remove_members(1, &[4]);
    cluster.deliver_all();
    cluster.add_learners(1, &[4]);
    cluster.deliver_all();
    let before = cluster.log_bounds(4);
    cluster.fire_timer(1);
    cluster.deliver_all();
    let rejected = |event: &Event| matches!(event, Event::MessageIgnored { reason: IgnoreReason::PartialStore, .. });
    assert!(cluster.has_event(4, rejected));

    cluster.promote_learners(1, &[4]);
    assert!(
        cluster
            .has_event(1, |event| *event == Event::ChangeRejected { reason: ChangeRejection::NotCaughtUp(NodeId(4)) })
    );
    cluster.take_snapshot(1);
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(cluster.log_bounds(4), before);
    assert!(entry_kinds(&cluster, 4).contains(&EntryKind::Elided));
}

/// An edge resumes after a restart, and a new leader continues replicating to it.
#[test]
fn restarted_edge_follows_new_leader_without_snapshot() {
    let mut cluster = cluster_with_edge(|_| {});
    cluster.propose_in_range(1, OTHER_RANGE);
    cluster.deliver_all();
    cluster.restart(NodeId(4));
    cluster.elect(2);
    cluster.propose_in_range(2, OTHER_RANGE);
    cluster.deliver_all();
    assert_eq!((cluster.commit_index(4), cluster.role(4)), (cluster.commit_index(2), Role::Edge));
    assert_eq!(entry_kinds(&cluster, 4), [EntryKind::Elided, EntryKind::NoOp, EntryKind::Elided]);
    assert_eq!(cluster.node(4).hook.restored, [], "the edge needs no snapshot transfer");
}

/// A projection is only sent for a committed configuration, so an uncommitted change leaves the node's store untouched.
#[test]
fn uncommitted_edge_join_sends_no_snapshot() {
    let mut cluster = Cluster::with_spares(3, 5, |_| {});
    cluster.elect(1);
    cluster.add_edge(1, 4, SUBSCRIBED_RANGE);
    cluster.deliver_among(&[1, 4]);
    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 4]);
    assert_eq!((snapshots_sent(&cluster), cluster.node(4).hook.restored.len()), (0, 0));
    assert_eq!(cluster.node(4).protocol().leader(), Some(NodeId(1)), "the edge still knows the leader");
}

#[test]
fn edge_behind_compaction_gets_new_snapshot() {
    let mut cluster = cluster_with_edge(|config| config.snapshots.retained_entries = 0);
    for _ in 0..3 {
        cluster.propose_in_range(1, SUBSCRIBED_RANGE);
        cluster.deliver_among(&[1, 2, 3]);
    }
    cluster.take_snapshot(1);
    assert_eq!(cluster.compacted_index(1), 6);

    cluster.fire_timer(1);
    cluster.deliver_all();
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!((cluster.commit_index(4), snapshots_sent(&cluster)), (6, 2));
    assert_eq!(cluster.node(4).hook.restored, [LogIndex(3), LogIndex(6)]);
}

#[test]
fn edge_ignores_stale_leader() {
    let mut cluster = cluster_with_edge(|_| {});
    let term = Term(0);
    let prev_log_term = Term(0);
    let append = AppendEntries {
        term,
        prev_log_index: LogIndex(0),
        prev_log_term,
        entries: quorumscope_base::entry::Entries::new(),
        leader_commit: LogIndex(9),
        round: 0,
    };
    let subscription = quorumscope_base::edge::Edge::new(NodeId(4), [SUBSCRIBED_RANGE]).subscription();
    cluster.inject_message(3, 4, Message::FeedEdge(Box::new(crate::FeedEdge { subscription, append })));
    let is_stale_term = |event: &Event| matches!(event, Event::MessageIgnored { reason: IgnoreReason::StaleTerm, .. });
    assert!(cluster.has_event(4, is_stale_term));
    assert_eq!(cluster.node(4).protocol().leader(), Some(NodeId(1)));
}

#[test]
fn projection_carries_digest_of_its_state() {
    let cluster = cluster_with_edge(|_| {});
    assert_eq!(cluster.node(4).disk().snapshot.as_ref().map(|snapshot| snapshot.meta.digest), Some(Digest(3)));
}

#[test]
fn pending_projection_retains_configurations_from_its_index() {
    let mut leader = cluster_with_edge(|_| {}).node(1).protocol().clone();
    let (position, _) = leader.progress_of(NodeId(4)).expect("a member");
    assert_eq!(leader.snapshots.needs_members_from(LogIndex(9)), LogIndex(9));
    leader.project_for(position, &mut Effects::new());
    assert_eq!(leader.snapshots.needs_members_from(LogIndex(9)), LogIndex(3));
}

/// The leader still has the edge's progress under the old subscription.
#[test]
fn edge_resubscribed_before_removal_commits_gets_new_range() {
    let mut cluster = cluster_with_edge(|config| config.rules = config.rules.without(Rule::OneChangeAtATime));
    cluster.remove_members(1, &[4]);
    add_and_sync_edge(&mut cluster, 4, OTHER_RANGE);
    cluster.propose_in_range(1, OTHER_RANGE);
    cluster.deliver_all();
    assert_eq!((snapshots_sent(&cluster), entry_kinds(&cluster, 4)), (2, vec![EntryKind::Command]));
}
