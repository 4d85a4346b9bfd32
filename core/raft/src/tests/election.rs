//! Elections: Raft paper §5.1, §5.2, §5.4.1; thesis §9.6.

use quorumscope_base::protocol::{Protocol, Role};
use quorumscope_base::types::{LogIndex, NodeId, Term, TimeDelta};

use super::cluster::Cluster;
use crate::{Event, Message, RequestVote, RequestVoteReply, Rule, VoteRejection};

fn request_vote(term: Term, last_log_index: LogIndex, last_log_term: Term) -> Message {
    Message::RequestVote(RequestVote { term, last_log_index, last_log_term, transfer: false })
}

/// §5.2: servers begin as followers.
#[test]
fn node_starts_as_follower() {
    let cluster = Cluster::new(3);
    assert!((1..=3).all(|node| cluster.role(node) == Role::Follower && cluster.term(node) == 0));
}

/// §5.2: a follower that hears nothing for an election timeout starts an election; with a majority it leads.
#[test]
fn candidate_wins_with_majority() {
    let mut cluster = Cluster::new(5);
    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 2, 3]);
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 1));
}

#[test]
fn candidate_does_not_win_with_minority() {
    let mut cluster = Cluster::with_config(5, |config| config.pre_vote = false);
    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 2]);
    assert_eq!(cluster.role(1), Role::Candidate);
}

/// A vote counts once, however often its message is delivered.
#[test]
fn duplicate_vote_counts_once() {
    let mut cluster = Cluster::with_config(5, |config| config.pre_vote = false);
    cluster.fire_timer(1);
    let vote = Message::RequestVoteReply(RequestVoteReply { term: Term(1), vote_granted: true });
    cluster.inject_message(2, 1, vote.clone());
    cluster.inject_message(2, 1, vote);
    assert_eq!(cluster.role(1), Role::Candidate);
}

/// §5.2: each server votes for at most one candidate in a term, first come first served.
#[test]
fn vote_rejects_second_candidate_in_term() {
    let mut cluster = Cluster::new(3);
    cluster.inject_message(1, 3, request_vote(Term(1), LogIndex(0), Term(0)));
    cluster.inject_message(2, 3, request_vote(Term(1), LogIndex(0), Term(0)));
    let rejected = |event: &Event| matches!(event, Event::VoteDecided { rejection: Some(VoteRejection::AlreadyVotedFor(node)), .. } if *node == NodeId(1));
    assert!(cluster.has_event(3, rejected));

    let mut without_rule = Cluster::without_rule(3, Rule::OneVotePerTerm);
    without_rule.inject_message(1, 3, request_vote(Term(1), LogIndex(0), Term(0)));
    without_rule.inject_message(2, 3, request_vote(Term(1), LogIndex(0), Term(0)));
    assert!(!without_rule.has_event(3, rejected), "only the rule rejects it");
}

/// §5.4.1: the later last term wins.
#[test]
fn longer_log_with_older_term_loses() {
    let mut cluster = Cluster::with_logs(3, &[&[1, 1, 1, 1], &[1, 3]], |_| {});
    cluster.inject_message(1, 2, request_vote(Term(4), LogIndex(4), Term(1)));
    assert!(
        cluster.has_event(2, |event| matches!(
            event,
            Event::VoteDecided { rejection: Some(VoteRejection::LogBehind), .. }
        ))
    );
}

/// §5.4.1: with equal last terms the longer log wins.
#[test]
fn vote_rejects_shorter_log_and_accepts_equal() {
    let mut cluster = Cluster::with_logs(1, &[&[1], &[1, 1], &[1, 1]], |_| {});
    cluster.inject_message(1, 2, request_vote(Term(2), LogIndex(1), Term(1)));
    assert!(
        cluster.has_event(2, |event| matches!(
            event,
            Event::VoteDecided { rejection: Some(VoteRejection::LogBehind), .. }
        ))
    );
    cluster.inject_message(3, 2, request_vote(Term(2), LogIndex(2), Term(1)));
    assert!(cluster.has_event(2, |event| matches!(event, Event::VoteDecided { rejection: None, .. })));
}

/// §5.1: a server that sees a higher term adopts it and becomes a follower.
#[test]
fn leader_steps_down_on_higher_term() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.inject_message(2, 1, Message::RequestVoteReply(RequestVoteReply { term: Term(9), vote_granted: false }));
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Follower, 9));
}

/// §5.1: a request with a stale term is rejected, and the reply carries the newer term.
#[test]
fn vote_rejects_stale_term_and_returns_current() {
    let mut cluster = Cluster::with_logs(5, &[&[], &[]], |_| {});
    cluster.inject_message(1, 2, request_vote(Term(4), LogIndex(0), Term(0)));
    let reply = cluster.network.pop_back().expect("an answer");
    assert_eq!(reply.message.term(), Term(5));
    assert!(matches!(reply.message, Message::RequestVoteReply(reply) if !reply.vote_granted));
}

/// §5.2: a candidate that hears the leader of its term follows it.
#[test]
fn candidate_yields_to_leader_of_same_term() {
    let mut cluster = Cluster::with_config(3, |config| config.pre_vote = false);
    cluster.fire_timer(2);
    cluster.network.clear();
    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 3]);
    assert_eq!((cluster.role(1), cluster.role(2)), (Role::Leader, Role::Candidate));

    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(cluster.role(2), Role::Follower);
    assert_eq!(cluster.node(2).protocol().leader(), Some(NodeId(1)));
}

/// §5.2: election timeouts are random, so that split votes are rare.
#[test]
fn election_timeouts_are_randomized_within_range() {
    let distinct_timeouts = |cluster: &Cluster| {
        let deadlines: std::collections::BTreeSet<_> =
            (1..=7).filter_map(|node| cluster.node(node).protocol().next_deadline()).collect();
        assert!(deadlines.iter().all(|deadline| (150_000..=300_000).contains(&deadline.0)));
        deadlines.len()
    };
    assert!(distinct_timeouts(&Cluster::new(7)) > 4);
    assert_eq!(
        distinct_timeouts(&Cluster::without_rule(7, Rule::RandomizedTimeout)),
        1,
        "without the rule, all timeouts are equal"
    );
}

/// Figure 2: `votedFor` is persisted before the server replies.
#[test]
fn vote_is_sent_after_it_is_durable() {
    for rule_on in [true, false] {
        let mut cluster =
            if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::PersistVoteBeforeReply) };
        cluster.slow_disks = vec![NodeId(2)];
        cluster.inject_message(1, 2, request_vote(Term(1), LogIndex(0), Term(0)));
        assert_eq!(cluster.network.is_empty(), rule_on, "only the rule delays the response");

        cluster.sync_all_writes(NodeId(2));
        assert_eq!(cluster.network.len(), 1);
        assert_eq!(cluster.node(2).disk().hard.voted_for, Some(NodeId(1)));
    }
}

#[test]
fn vote_survives_restart() {
    let mut cluster = Cluster::new(3);
    cluster.inject_message(1, 3, request_vote(Term(1), LogIndex(0), Term(0)));
    cluster.restart(NodeId(3));
    cluster.inject_message(2, 3, request_vote(Term(1), LogIndex(0), Term(0)));
    assert!(cluster.has_event(3, |event| matches!(
        event,
        Event::VoteDecided { rejection: Some(VoteRejection::AlreadyVotedFor(_)), .. }
    )));
}

/// A candidate that forgot its own vote in a crash could vote for another in the same term.
#[test]
fn candidate_counts_own_vote_only_when_durable() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_config(1, |config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::PersistBeforeCampaign);
            }
        });
        cluster.slow_disks = vec![NodeId(1)];
        cluster.fire_timer(1);
        assert_eq!(cluster.role(1) == Role::Candidate, rule_on, "only the rule makes it wait");

        cluster.sync_all_writes(NodeId(1));
        assert_eq!(cluster.role(1), Role::Leader);
    }
}

/// Thesis §9.6: a pre-candidate that cannot win does not increment its term.
#[test]
fn partitioned_node_does_not_increase_term() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    for _ in 0..5 {
        cluster.fire_timer(3);
        cluster.network.clear();
    }
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::PreCandidate, 1));
}

/// Thesis §9.6: a node that has recently heard from a leader rejects pre-votes. Only n3 misses the heartbeats.
#[test]
fn pre_vote_does_not_disrupt_healthy_leader() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    for _ in 0..6 {
        cluster.fire_timer(1);
        cluster.deliver_among(&[1, 2]);
    }
    cluster.fire_timer(3);
    assert_eq!(cluster.role(3), Role::PreCandidate);

    cluster.deliver_all();
    let rejected = |event: &Event| matches!(event, Event::VoteDecided { pre_vote: true, rejection: Some(VoteRejection::LeaderAlive(leader)), .. } if *leader == NodeId(1));
    assert!(cluster.has_event(1, rejected) && cluster.has_event(2, rejected));
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 1));
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Follower, 1));
}

/// A split vote ends with the next, random timeout.
#[test]
fn split_vote_resolves_on_next_timeout() {
    let mut cluster = Cluster::with_config(4, |config| config.pre_vote = false);
    cluster.fire_timer(1);
    cluster.fire_timer(2);
    cluster.deliver_where(|envelope| matches!((envelope.from.0, envelope.to.0), (1, 3) | (3, 1) | (2, 4) | (4, 2)));
    assert_eq!((cluster.role(1), cluster.role(2)), (Role::Candidate, Role::Candidate));

    cluster.advance(TimeDelta::from_millis(1));
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 2));
}

#[test]
fn candidate_reports_votes_received_so_far() {
    let mut cluster = Cluster::with_config(5, |config| config.pre_vote = false);
    cluster.fire_timer(1);
    for (voter, vote_granted) in [(3, false), (2, true)] {
        cluster.inject_message(voter, 1, Message::RequestVoteReply(RequestVoteReply { term: Term(1), vote_granted }));
    }
    assert_eq!(cluster.node(1).protocol().status().votes, [(NodeId(1), true), (NodeId(2), true), (NodeId(3), false)]);
    assert!(cluster.has_event(1, |event| matches!(event, Event::VoteCounted { granted_total: 2, needed: 3, .. })));
}
