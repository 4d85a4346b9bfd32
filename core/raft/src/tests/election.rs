//! Elections: Raft paper §5.1, §5.2, §5.4.1; thesis §9.6.

use quorumscope_base::protocol::{Protocol, Role};
use quorumscope_base::types::{LogIndex, Term, TimeDelta};

use super::cluster::{Cluster, n};
use crate::{Event, Message, RequestVote, RequestVoteReply, Rule, VoteRejection};

fn request(term: u64, index: u64, last_term: u64) -> Message {
    Message::RequestVote(RequestVote {
        term: Term(term),
        last_log_index: LogIndex(index),
        last_log_term: Term(last_term),
        transfer: false,
    })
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
    cluster.time_out(1);
    cluster.deliver_among(&[1, 2, 3]);
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 1));
}

#[test]
fn candidate_does_not_win_with_minority() {
    let mut cluster = Cluster::with(5, |config| config.pre_vote = false);
    cluster.time_out(1);
    cluster.deliver_among(&[1, 2]);
    assert_eq!(cluster.role(1), Role::Candidate);
}

/// A vote counts once, however often its message is delivered.
#[test]
fn duplicate_vote_counts_once() {
    let mut cluster = Cluster::with(5, |config| config.pre_vote = false);
    cluster.time_out(1);
    let vote = Message::RequestVoteReply(RequestVoteReply { term: Term(1), vote_granted: true });
    cluster.hand(2, 1, vote.clone());
    cluster.hand(2, 1, vote);
    assert_eq!(cluster.role(1), Role::Candidate);
}

/// §5.2: each server votes for at most one candidate in a term, first come first served.
#[test]
fn vote_rejects_second_candidate_in_term() {
    let mut cluster = Cluster::new(3);
    cluster.hand(1, 3, request(1, 0, 0));
    cluster.hand(2, 3, request(1, 0, 0));
    let rejected = |event: &Event| matches!(event, Event::VoteDecided { rejection: Some(VoteRejection::AlreadyVotedFor(node)), .. } if *node == n(1));
    assert!(cluster.has_event(3, rejected));

    let mut broken = Cluster::without(3, Rule::OneVotePerTerm);
    broken.hand(1, 3, request(1, 0, 0));
    broken.hand(2, 3, request(1, 0, 0));
    assert!(!broken.has_event(3, rejected), "only the rule rejects it");
}

/// §5.4.1: the later last term wins.
#[test]
fn longer_log_with_older_term_loses() {
    let mut cluster = Cluster::with_logs(3, &[&[1, 1, 1, 1], &[1, 3]], |_| {});
    cluster.hand(1, 2, request(4, 4, 1));
    assert!(
        cluster.has_event(2, |e| matches!(e, Event::VoteDecided { rejection: Some(VoteRejection::LogBehind), .. }))
    );
}

/// §5.4.1: with equal last terms the longer log wins.
#[test]
fn vote_rejects_shorter_log_and_accepts_equal() {
    let mut cluster = Cluster::with_logs(1, &[&[1], &[1, 1], &[1, 1]], |_| {});
    cluster.hand(1, 2, request(2, 1, 1));
    assert!(
        cluster.has_event(2, |e| matches!(e, Event::VoteDecided { rejection: Some(VoteRejection::LogBehind), .. }))
    );
    cluster.hand(3, 2, request(2, 2, 1));
    assert!(cluster.has_event(2, |e| matches!(e, Event::VoteDecided { rejection: None, .. })));
}

/// §5.1: a server that sees a higher term adopts it and becomes a follower.
#[test]
fn leader_steps_down_on_higher_term() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.hand(2, 1, Message::RequestVoteReply(RequestVoteReply { term: Term(9), vote_granted: false }));
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Follower, 9));
}

/// §5.1: a request with a stale term is rejected, and the reply carries the newer term.
#[test]
fn vote_rejects_stale_term_and_returns_current() {
    let mut cluster = Cluster::with_logs(5, &[&[], &[]], |_| {});
    cluster.hand(1, 2, request(4, 0, 0));
    let reply = cluster.network.pop_back().expect("an answer");
    assert_eq!(reply.message.term(), Term(5));
    assert!(matches!(reply.message, Message::RequestVoteReply(reply) if !reply.vote_granted));
}

/// §5.2: a candidate that hears the leader of its term follows it.
#[test]
fn candidate_yields_to_leader_of_same_term() {
    let mut cluster = Cluster::with(3, |config| config.pre_vote = false);
    cluster.time_out(2);
    cluster.network.clear();
    cluster.time_out(1);
    cluster.deliver_among(&[1, 3]);
    assert_eq!((cluster.role(1), cluster.role(2)), (Role::Leader, Role::Candidate));
    cluster.time_out(1);
    cluster.deliver();
    assert_eq!(cluster.role(2), Role::Follower);
    assert_eq!(cluster.node(2).protocol().leader(), Some(n(1)));
}

/// §5.2: election timeouts are random, so that split votes are rare.
#[test]
fn election_timeouts_are_randomized_within_range() {
    let drawn = |cluster: &Cluster| {
        let deadlines: std::collections::BTreeSet<_> =
            (1..=7).filter_map(|node| cluster.node(node).protocol().next_deadline()).collect();
        assert!(deadlines.iter().all(|deadline| (150_000..=300_000).contains(&deadline.0)));
        deadlines.len()
    };
    assert!(drawn(&Cluster::new(7)) > 4);
    assert_eq!(drawn(&Cluster::without(7, Rule::RandomizedTimeout)), 1, "without the rule, all timeouts are equal");
}

/// Figure 2: `votedFor` is persisted before the server replies.
#[test]
fn vote_is_sent_after_it_is_durable() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(3) } else { Cluster::without(3, Rule::PersistVoteBeforeReply) };
        cluster.slow_disks = vec![n(2)];
        cluster.hand(1, 2, request(1, 0, 0));
        assert_eq!(cluster.network.is_empty(), rule_on, "only the rule delays the response");
        cluster.sync(n(2));
        assert_eq!(cluster.network.len(), 1);
        assert_eq!(cluster.node(2).disk().hard.voted_for, Some(n(1)));
    }
}

#[test]
fn vote_survives_restart() {
    let mut cluster = Cluster::new(3);
    cluster.hand(1, 3, request(1, 0, 0));
    cluster.restart(n(3));
    cluster.hand(2, 3, request(1, 0, 0));
    assert!(
        cluster.has_event(3, |e| matches!(
            e,
            Event::VoteDecided { rejection: Some(VoteRejection::AlreadyVotedFor(_)), .. }
        ))
    );
}

/// A candidate that forgot its own vote in a crash could vote for another in the same term.
#[test]
fn candidate_counts_own_vote_only_when_durable() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with(1, |config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::PersistBeforeCampaign);
            }
        });
        cluster.slow_disks = vec![n(1)];
        cluster.time_out(1);
        assert_eq!(cluster.role(1) == Role::Candidate, rule_on, "only the rule makes it wait");
        cluster.sync(n(1));
        assert_eq!(cluster.role(1), Role::Leader);
    }
}

/// Thesis §9.6: a pre-candidate that cannot win does not increment its term.
#[test]
fn partitioned_node_does_not_increase_term() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    for _ in 0..5 {
        cluster.time_out(3);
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
        cluster.time_out(1);
        cluster.deliver_among(&[1, 2]);
    }
    cluster.time_out(3);
    assert_eq!(cluster.role(3), Role::PreCandidate);
    cluster.deliver();
    let rejected = |event: &Event| matches!(event, Event::VoteDecided { pre_vote: true, rejection: Some(VoteRejection::LeaderAlive(leader)), .. } if *leader == n(1));
    assert!(cluster.has_event(1, rejected) && cluster.has_event(2, rejected));
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 1));
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Follower, 1));
}

/// A split vote ends with the next, random timeout.
#[test]
fn split_vote_resolves_on_next_timeout() {
    let mut cluster = Cluster::with(4, |config| config.pre_vote = false);
    cluster.time_out(1);
    cluster.time_out(2);
    cluster.deliver_where(|envelope| matches!((envelope.from.0, envelope.to.0), (1, 3) | (3, 1) | (2, 4) | (4, 2)));
    assert_eq!((cluster.role(1), cluster.role(2)), (Role::Candidate, Role::Candidate));
    cluster.advance(TimeDelta::from_millis(1));
    cluster.time_out(1);
    cluster.deliver();
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 2));
}

#[test]
fn candidate_reports_votes_received_so_far() {
    let mut cluster = Cluster::with(5, |config| config.pre_vote = false);
    cluster.time_out(1);
    for (voter, vote_granted) in [(3, false), (2, true)] {
        cluster.hand(voter, 1, Message::RequestVoteReply(RequestVoteReply { term: Term(1), vote_granted }));
    }
    assert_eq!(cluster.node(1).protocol().status().votes, [(n(1), true), (n(2), true), (n(3), false)]);
    assert!(cluster.has_event(1, |event| matches!(event, Event::VoteCounted { granted_total: 2, needed: 3, .. })));
}
