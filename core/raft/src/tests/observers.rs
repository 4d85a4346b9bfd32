//! Tests for observers, which serve reads without slowing down the voters.

use quorumscope_base::membership::InvalidMembershipChange;
use quorumscope_base::protocol::{ChangeRejection, Protocol as _, ReadConsistency, Role};
use quorumscope_base::types::{NodeId, Term};

use super::cluster::Cluster;
use crate::{Config, Event, IgnoreReason, Message, Rule, Switches, TimeoutNow};

/// n1 leads three voters, and n4 and n5 observe.
fn cluster_with_observers(change: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut cluster = Cluster::with_spares(3, 5, change);
    cluster.elect(1);
    cluster.add_observers(1, &[4, 5]);
    cluster.deliver_all();
    cluster
}

fn messages_to_observers(cluster: &Cluster) -> usize {
    cluster.network.iter().filter(|envelope| envelope.to.0 > 3).count()
}

#[test]
fn observer_gets_committed_entries_with_commit_index() {
    let mut cluster = cluster_with_observers(|_| {});
    assert_eq!((cluster.observers(1), cluster.observers(4)), (vec![4, 5], vec![4, 5]));
    assert_eq!(cluster.role(4), Role::Observer);
    cluster.propose(1);
    assert_eq!(messages_to_observers(&cluster), 0, "nothing is committed yet");

    cluster.deliver_all();
    assert_eq!((cluster.commit_index(1), cluster.log_terms(4)), (3, cluster.log_terms(1)));
    assert_eq!((cluster.commit_index(4), cluster.commit_index(2)), (3, 2), "no second message is needed to apply it");
}

#[test]
fn observer_is_outside_quorum_and_gets_only_committed() {
    let mut cluster = cluster_with_observers(|_| {});
    let before = cluster.commit_index(1);
    cluster.propose(1);
    cluster.deliver_among(&[1, 4, 5]);
    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 4, 5]);
    assert_eq!((cluster.commit_index(1), cluster.log_terms(4).len() as u64), (before, before));
}

/// An observer cannot tell that its leader has been deposed, so its replies must not confirm leadership.
#[test]
fn observer_acks_do_not_confirm_leadership() {
    for rule_on in [true, false] {
        let mut cluster = cluster_with_observers(|config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::VotersConfirm);
            }
        });
        let number = cluster.read(1, ReadConsistency::Index);
        for _ in 0..20 {
            if cluster.role(1) == Role::Leader {
                cluster.fire_timer(1);
                cluster.deliver_among(&[1, 4, 5]);
            }
        }
        assert_eq!(cluster.served_index(1, number).is_none(), rule_on, "only the rule delays the read");
        assert_eq!(cluster.role(1) == Role::Follower, rule_on, "only the rule deposes an isolated leader");
    }
}

/// Disabling the rule changes who counts, but not how many are needed.
#[test]
fn confirmation_by_any_member_still_needs_majority() {
    let mut cluster = cluster_with_observers(|config| config.rules = config.rules.without(Rule::VotersConfirm));
    let number = cluster.read(1, ReadConsistency::Index);
    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 4]);
    assert_eq!(cluster.served_index(1, number), None);

    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 4, 5]);
    assert!(cluster.served_index(1, number).is_some());
}

#[test]
fn observer_never_campaigns_and_is_never_promoted() {
    let mut cluster = cluster_with_observers(|_| {});
    let timeout_now = TimeoutNow { term: Term(1) };
    cluster.inject_message(1, 4, Message::TimeoutNow(timeout_now));
    let ignored = |event: &Event| matches!(event, Event::MessageIgnored { reason: IgnoreReason::WrongRole, .. });
    assert!(cluster.has_event(4, ignored));

    cluster.promote_learners(1, &[4]);
    let rejected = ChangeRejection::Invalid(InvalidMembershipChange::IsObserver(NodeId(4)));
    assert!(cluster.has_event(1, |event| *event == Event::ChangeRejected { reason: rejected }));
    cluster.expire_vote_leases();
    cluster.fire_timer(4);
    assert_eq!((cluster.role(4), cluster.node(4).protocol().leader()), (Role::Observer, None));
    assert_eq!((cluster.node(4).protocol().next_deadline(), cluster.network.len()), (None, 0));
}

#[test]
fn observer_has_one_partial_append_in_flight() {
    let mut cluster = cluster_with_observers(|_| {});
    // Simulate slow links by holding back messages to the observers.
    let mut held_back = Vec::new();
    for _ in 0..8 {
        cluster.propose(1);
        while let Some(envelope) = cluster.network.pop_front() {
            match envelope.to.0 {
                1..=3 => cluster.deliver_envelope(envelope),
                _ => held_back.push(envelope),
            }
        }
    }
    assert_eq!((held_back.len(), cluster.commit_index(1)), (2, 10), "one append for each observer, eight commits");

    cluster.network.extend(held_back);
    cluster.deliver_all();
    assert_eq!((cluster.commit_index(4), cluster.commit_index(5)), (10, 10));
}

#[test]
fn lost_append_is_resent_after_heartbeat() {
    let mut cluster = cluster_with_observers(|_| {});
    cluster.propose(1);
    cluster.deliver_among(&[1, 2, 3]);
    assert!(cluster.log_terms(4).len() < cluster.log_terms(1).len());
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!((cluster.log_terms(4), cluster.commit_index(4)), (cluster.log_terms(1), cluster.commit_index(1)));
}

#[test]
fn observer_behind_compaction_gets_snapshot_with_membership() {
    let mut cluster = Cluster::with_spares(3, 5, |config| config.snapshots.retained_entries = 0);
    cluster.elect(1);
    cluster.add_observers(1, &[4]);
    cluster.deliver_all();
    for _ in 0..5 {
        cluster.propose(1);
        cluster.deliver_among(&[1, 2, 3]);
    }

    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 2, 3]);
    cluster.take_snapshot(1);
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!((cluster.stored_snapshot_index(4), cluster.commit_index(4)), (7, 7));
    assert_eq!((cluster.observers(4), cluster.role(4)), (vec![4], Role::Observer));

    cluster.restart(NodeId(4));
    assert_eq!(cluster.role(4), Role::Observer);
    cluster.propose(1);
    cluster.deliver_all();
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(cluster.commit_index(4), 8, "entries follow again");
}

/// Thesis §6.4: the observer gets the read index from the leader and serves the read once it has applied that index.
#[test]
fn observer_reads_at_leader_read_index() {
    let mut cluster = cluster_with_observers(|_| {});
    cluster.propose(1);
    cluster.deliver_where(|envelope| envelope.to.0 <= 3);
    let number = cluster.read(4, ReadConsistency::Index);
    let stale_read = cluster.read(4, ReadConsistency::Stale);
    assert_eq!(cluster.served_index(4, stale_read), Some(2));

    cluster.deliver_all();
    assert_eq!(cluster.served_index(4, number), None, "the read waits for the commit");
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(cluster.served_index(4, number), Some(3));
}

#[test]
fn leader_read_sends_nothing_to_observers() {
    let mut cluster = cluster_with_observers(|_| {});
    cluster.read(1, ReadConsistency::Index);
    assert_eq!((cluster.network.len(), messages_to_observers(&cluster)), (2, 0));
}

#[test]
fn new_leader_replicates_to_existing_observers() {
    let mut cluster = cluster_with_observers(|_| {});
    cluster.propose(1);
    cluster.deliver_among(&[1, 2, 3]);
    cluster.elect(2);
    assert_eq!(cluster.node(4).protocol().leader(), Some(NodeId(2)));
    assert_eq!((cluster.log_terms(4), cluster.commit_index(4)), (cluster.log_terms(2), cluster.commit_index(2)));
}

#[test]
fn removed_observer_is_notified_and_replication_stops() {
    // Remove the observer alone, and together with a voter, which requires a joint configuration.
    for removed_nodes in [&[4][..], &[3, 4]] {
        let mut cluster = cluster_with_observers(|_| {});
        cluster.remove_members(1, removed_nodes);
        cluster.deliver_all();
        assert_eq!((cluster.observers(4), cluster.role(4)), (vec![5], Role::Learner));
        assert_eq!(cluster.observers(5), [5]);

        cluster.propose(1);
        cluster.deliver_all();
        assert!(cluster.log_terms(4).len() < cluster.log_terms(5).len());
    }
}

/// A removed node may return in another role. The leader repairs its log like any other.
#[test]
fn removed_members_rejoin_in_other_roles() {
    let mut cluster = cluster_with_observers(|_| {});
    cluster.remove_members(1, &[3, 4]);
    cluster.deliver_all();
    cluster.add_observers(1, &[3]);
    cluster.deliver_all();
    cluster.add_learners(1, &[4]);
    cluster.deliver_all();
    cluster.promote_learners(1, &[4]);
    cluster.deliver_all();
    assert_eq!((cluster.role(3), cluster.role(4), cluster.role(5)), (Role::Observer, Role::Follower, Role::Observer));
    assert_eq!(cluster.voters(1), [1, 2, 4]);

    cluster.fire_timer(1);
    cluster.deliver_all();
    assert!(
        (2..=5).all(|node| cluster.log_terms(node) == cluster.log_terms(1)
            && cluster.commit_index(node) == cluster.commit_index(1))
    );
}

#[test]
fn status_lists_followers_and_observers_by_node_id() {
    let mut cluster = Cluster::with_spares(3, 5, |_| {});
    cluster.elect(1);
    cluster.add_observers(1, &[4]);
    cluster.deliver_all();
    cluster.add_learners(1, &[5]);
    let status = cluster.node(1).protocol().status();
    assert_eq!(Vec::from_iter(status.progress.iter().map(|progress| progress.node.0)), [2, 3, 4, 5]);
}
