//! Tests for membership changes: Raft paper §6, thesis chapter 4.

use quorumscope_base::membership::InvalidMembershipChange;
use quorumscope_base::protocol::{ChangeRejection, Protocol as _, Role};
use quorumscope_base::types::{LogIndex, NodeId, Term};

use super::cluster::Cluster;
use crate::{Config, Event, FollowerReason, Message, Rule, Switches};

/// Returns a config modifier that disables `rule` unless `is_on` is set.
fn switch_rule(rule: Rule, is_on: bool) -> impl FnOnce(&mut Config<Switches>) {
    move |config| {
        if !is_on {
            config.rules = config.rules.without(rule);
        }
    }
}

fn last_rejection(cluster: &Cluster, node: u32) -> Option<ChangeRejection> {
    cluster.node(node).hook.events.iter().rev().find_map(|event| match event {
        Event::ChangeRejected { reason } => Some(*reason),
        _ => None,
    })
}

/// n1 leads three voters, and n4 has caught up as a learner.
fn cluster_with_learner(change: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut cluster = Cluster::with_spares(3, 5, change);
    cluster.elect(1);
    cluster.add_learners(1, &[4]);
    cluster.deliver_all();
    cluster
}

/// Thesis §4.2.1: a new server receives the log but does not count towards a majority.
#[test]
fn learner_replicates_but_is_outside_quorum() {
    let mut cluster = cluster_with_learner(|_| {});
    assert_eq!(cluster.members(1), [vec![1, 2, 3], vec![], vec![4]]);
    assert_eq!(cluster.log_terms(4), cluster.log_terms(1));
    assert_eq!(cluster.role(4), Role::Learner);

    // With both other voters unreachable, the learner's copy is not enough to commit.
    cluster.propose(1);
    cluster.deliver_among(&[1, 4]);
    assert_eq!((cluster.log_terms(4).len(), cluster.commit_index(1)), (3, 2));
}

/// A removed node must not keep redirecting clients to its last known leader.
#[test]
fn learner_forgets_silent_leader() {
    let mut cluster = cluster_with_learner(|_| {});
    assert_eq!(cluster.node(4).protocol().leader(), Some(NodeId(1)));
    cluster.expire_vote_leases();
    cluster.fire_timer(4);
    assert_eq!((cluster.role(4), cluster.node(4).protocol().leader()), (Role::Learner, None));
    assert_eq!(cluster.node(4).protocol().next_deadline(), None);
}

/// A node that is in no configuration runs no election timer.
#[test]
fn spare_node_never_campaigns() {
    let cluster = Cluster::with_spares(3, 4, |_| {});
    assert_eq!((cluster.role(4), cluster.node(4).protocol().next_deadline()), (Role::Learner, None));
}

/// Paper §6: the cluster moves automatically from the old configuration through a joint one to the new one.
#[test]
fn promotion_enters_and_leaves_joint_config() {
    let mut cluster = cluster_with_learner(|_| {});
    cluster.promote_learners(1, &[4]);
    assert_eq!(cluster.members(1), [vec![1, 2, 3, 4], vec![1, 2, 3], vec![]], "a configuration takes effect on append");
    cluster.deliver_all();
    for node in 1..=4 {
        assert_eq!(cluster.members(node), [vec![1, 2, 3, 4], vec![], vec![]], "n{node}");
    }
    assert_eq!(cluster.role(4), Role::Follower);
}

/// Paper §6: a commit needs separate majorities of both configurations.
#[test]
fn joint_commit_requires_both_majorities() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_spares(3, 5, switch_rule(Rule::JointConsensus, rule_on));
        cluster.elect(1);
        cluster.add_learners(1, &[4, 5]);
        cluster.deliver_all();
        let before = cluster.commit_index(1);
        cluster.reconfigure(1, &[], &[4, 5], &[2, 3]);

        // Only the new voters receive the joint entry.
        cluster.deliver_among(&[1, 4, 5]);
        assert_eq!(cluster.commit_index(1) == before, rule_on, "only the rule requires the old majority");
    }
}

/// Thesis §4.1: at most one change at a time.
#[test]
fn change_is_rejected_while_another_is_pending() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_spares(3, 5, switch_rule(Rule::OneChangeAtATime, rule_on));
        cluster.elect(1);
        cluster.add_learners(1, &[4]);
        cluster.add_learners(1, &[5]);
        let pending = Some(ChangeRejection::Pending { index: LogIndex(2) });
        assert_eq!(last_rejection(&cluster, 1) == pending, rule_on, "only the rule rejects it");
    }
}

/// Known pitfall: starting a membership change before committing an entry in the current term.
#[test]
fn change_requires_commit_in_current_term() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_spares(3, 4, switch_rule(Rule::ChangeAfterOwnCommit, rule_on));
        cluster.fire_timer(1);
        let is_vote = |message: &Message| !matches!(message, Message::AppendEntries(_));
        cluster.deliver_where(|envelope| is_vote(&envelope.message));
        assert_eq!(cluster.role(1), Role::Leader);

        cluster.add_learners(1, &[4]);
        let is_rejected = last_rejection(&cluster, 1) == Some(ChangeRejection::NothingCommittedInTerm);
        assert_eq!(is_rejected, rule_on, "only the rule rejects it");
    }
}

/// Thesis §4.2.1: a learner that lags would hold up every commit.
#[test]
fn promotion_requires_caught_up_learner() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_spares(3, 4, |config| {
            config.max_entries_per_append = 1;
            switch_rule(Rule::PromoteCaughtUp, rule_on)(config);
        });
        cluster.elect(1);
        cluster.add_learners(1, &[4]);
        cluster.deliver_among(&[1, 2, 3]);
        cluster.promote_learners(1, &[4]);
        assert_eq!(
            last_rejection(&cluster, 1) == Some(ChangeRejection::NotCaughtUp(NodeId(4))),
            rule_on,
            "only the rule rejects"
        );
    }
}

#[test]
fn invalid_change_is_rejected_with_reason() {
    let mut cluster = cluster_with_learner(|_| {});
    cluster.add_learners(1, &[2]);
    assert_eq!(
        last_rejection(&cluster, 1),
        Some(ChangeRejection::Invalid(InvalidMembershipChange::IsMember(NodeId(2))))
    );
    cluster.remove_members(1, &[1, 2, 3]);
    assert_eq!(last_rejection(&cluster, 1), Some(ChangeRejection::Invalid(InvalidMembershipChange::NobodyVotes)));

    cluster.promote_learners(2, &[4]);
    assert_eq!(last_rejection(&cluster, 2), Some(ChangeRejection::NotLeader { leader: Some(NodeId(1)) }));
}

/// Thesis §4.2.2. Known pitfall: a removed leader keeps leading.
#[test]
fn leader_steps_down_after_own_removal_commits() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.remove_members(1, &[1]);
    assert_eq!(cluster.role(1), Role::Leader, "the leader stays until the change commits");

    cluster.deliver_all();
    let is_removal = |event: &Event| matches!(event, Event::BecameFollower { reason: FollowerReason::Removed, .. });
    assert!(cluster.has_event(1, is_removal));
    assert_eq!((cluster.role(1), cluster.node(1).protocol().next_deadline()), (Role::Learner, None));
    assert_eq!(cluster.members(2), [vec![2, 3], vec![], vec![]]);
    assert_eq!(cluster.commit_index(2), cluster.commit_index(1), "the remaining voters learn of the commit");
    cluster.elect(2);
}

/// Known pitfall: removing one of two nodes leaves the other without a quorum.
#[test]
fn two_node_cluster_shrinks_to_one() {
    for leader in [1, 2] {
        let mut cluster = Cluster::new(2);
        cluster.elect(leader);
        cluster.remove_members(leader, &[1]);
        cluster.deliver_all();
        if leader == 1 {
            cluster.elect(2);
        }

        let before = cluster.commit_index(2);
        cluster.propose(2);
        assert_eq!(cluster.commit_index(2), before + 1, "leader n{leader}");
        assert_eq!(cluster.members(1), [vec![2], vec![], vec![]], "the removed node learns of its removal");
    }
}

/// Thesis §4.2.2: the departing leader of a two-node cluster holds the only copy of its removal entry and restarts
/// before that commits. No other node can win an election.
#[test]
fn node_campaigns_while_its_removal_is_uncommitted() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_spares(2, 2, switch_rule(Rule::LeavingMayCampaign, rule_on));
        cluster.elect(2);
        cluster.remove_members(2, &[2]);

        // Both nodes store the joint entry, but only n2 has the final configuration.
        cluster.deliver_where(|envelope| match &envelope.message {
            Message::AppendEntries(append) => append.prev_log_index < LogIndex(2),
            _ => true,
        });
        assert_eq!((cluster.log_terms(1).len(), cluster.log_terms(2).len()), (2, 3));

        cluster.restart(NodeId(2));
        for node in [1, 2] {
            cluster.expire_vote_leases();
            if cluster.node(node).protocol().next_deadline().is_some() {
                cluster.fire_timer(node);
                cluster.deliver_all();
            }
        }
        assert_eq!(
            cluster.commit_index(1) == cluster.log_terms(2).len() as u64,
            rule_on,
            "only the rule lets n1 catch up"
        );
    }
}

/// Known pitfall: the cluster stays in a joint configuration if the leader steps down before leaving it.
#[test]
fn new_leader_leaves_inherited_joint_config() {
    for rule_on in [true, false] {
        let mut cluster = cluster_with_learner(switch_rule(Rule::AutoLeave, rule_on));
        cluster.promote_learners(1, &[4]);
        // All nodes receive the joint entry, but the replies are dropped.
        cluster.deliver_where(|envelope| envelope.from == NodeId(1));
        cluster.elect(2);
        assert_eq!(cluster.outgoing_voters(2).is_empty(), rule_on, "only the rule ends the joint phase");
    }
}

/// Thesis §4.1: truncating a configuration entry restores the previous configuration.
#[test]
fn truncated_config_entry_is_reverted() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_spares(3, 4, switch_rule(Rule::ConfigurationFollowsLog, rule_on));
        cluster.elect(1);
        cluster.add_learners(1, &[4]);
        cluster.network.clear();
        assert_eq!(cluster.learners(1), [4]);

        cluster.expire_vote_leases();
        cluster.fire_timer(2);
        cluster.deliver_among(&[2, 3]);
        cluster.propose(2);
        cluster.deliver_all();
        cluster.fire_timer(2);
        cluster.deliver_all();
        assert_eq!(cluster.log_terms(1), cluster.log_terms(2));
        assert_eq!(cluster.learners(1).is_empty(), rule_on, "only the rule rolls the change back");
    }
}

/// Paper §6: a server uses the latest configuration in its log, after a restart too.
#[test]
fn membership_survives_restart() {
    let mut cluster = cluster_with_learner(|_| {});
    cluster.reconfigure(1, &[], &[4], &[3]);
    cluster.deliver_all();
    for node in [1, 2, 4] {
        cluster.restart(NodeId(node));
        assert_eq!(cluster.members(node), [vec![1, 2, 4], vec![], vec![]], "n{node}");
    }
}

/// The stored initial membership takes precedence over the settings at restart. Otherwise two nodes started with
/// different settings could each form a majority.
#[test]
fn stored_membership_overrides_settings_on_restart() {
    let mut cluster = Cluster::new(3);
    for configured_voters in [&[1][..], &[1, 2, 3, 4, 5]] {
        cluster.restart_with_voters(NodeId(1), configured_voters);
        assert_eq!(cluster.members(1), [vec![1, 2, 3], vec![], vec![]], "{configured_voters:?}");
    }
    cluster.restart_with_voters(NodeId(1), &[1]);
    cluster.expire_vote_leases();
    cluster.fire_timer(1);
    assert_eq!(cluster.role(1), Role::PreCandidate, "its own vote is not a quorum");

    cluster.deliver_all();
    assert_eq!(cluster.role(1), Role::Leader);
    // A later configuration in the log takes precedence over both.
    cluster.remove_members(1, &[3]);
    cluster.deliver_all();
    cluster.restart_with_voters(NodeId(1), &[1, 2, 3]);
    assert_eq!(cluster.members(1), [vec![1, 2], vec![], vec![]]);
}

/// Known pitfall: a learner must vote even if it does not yet know that it has been promoted.
#[test]
fn node_unaware_of_promotion_still_votes() {
    let mut cluster = cluster_with_learner(|_| {});
    cluster.promote_learners(1, &[4]);
    // n2 and n3 have the joint entry; n4 does not know of it, and n1 is gone.
    cluster.deliver_where(|envelope| envelope.from == NodeId(1) && envelope.to != NodeId(4));
    cluster.expire_vote_leases();
    cluster.fire_timer(2);
    cluster.deliver_among(&[2, 4, 3]);
    let is_vote_granted = |event: &Event| matches!(event, Event::VoteDecided { pre_vote: false, rejection: None, .. });
    assert!(cluster.has_event(4, is_vote_granted));
    assert_eq!(cluster.role(2), Role::Leader);
}

/// A request with an undecodable configuration entry is ignored as malformed, and nothing is appended.
#[test]
fn append_rejects_malformed_config_entry() {
    let mut cluster = Cluster::new(2);
    let mut entry = quorumscope_testing::entries::entry(1, 1);
    entry.kind = quorumscope_base::entry::EntryKind::Configuration;
    let append = crate::AppendEntries {
        term: Term(1),
        prev_log_index: LogIndex(0),
        prev_log_term: Term(0),
        entries: [std::sync::Arc::new(entry)].into_iter().collect(),
        leader_commit: LogIndex(0),
        round: 0,
    };
    cluster.inject_message(1, 2, Message::AppendEntries(append));
    assert_eq!(cluster.log_terms(2), Vec::<u64>::new());
}

/// Under the discarded joint configuration, n1 would need n2's vote.
#[test]
fn truncated_configuration_no_longer_defines_quorum() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.remove_members(1, &[3]);
    cluster.network.clear();
    cluster.elect(2);
    assert_eq!(cluster.log_terms(1), [1, 2]);

    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 3]);
    assert_eq!(cluster.role(1), Role::Leader);
}
