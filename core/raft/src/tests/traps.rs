//! Regression tests for known bugs in other Raft implementations.

use std::sync::Arc;

use quorumscope_base::protocol::{Protocol as _, Role};
use quorumscope_base::rng::Rng;
use quorumscope_base::types::{LogIndex, NodeId, Term, TimeDelta};
use quorumscope_machine::executor::StopReason;
use quorumscope_testing::entries::entry;

use super::cluster::Cluster;
use crate::{AppendEntries, Event, Message, RequestVote, Rule, VoteRejection};

fn pre_vote(term: Term, last_log_index: LogIndex, last_log_term: Term) -> Message {
    Message::PreVote(RequestVote { term, last_log_index, last_log_term, transfer: false })
}

/// A pre-vote with a stale term is rejected with the current term, not dropped. Otherwise a lagging node would never
/// catch up, and two such nodes could block elections forever.
#[test]
fn stale_pre_vote_gets_current_term() {
    let mut cluster = Cluster::with_logs(5, &[&[], &[]], |_| {});
    cluster.inject_message(1, 2, pre_vote(Term(3), LogIndex(0), Term(0)));
    let reply = cluster.network.pop_back().expect("an answer").message;
    assert_eq!(reply.term(), Term(5));
}

/// A node with a longer log and a node with a higher term must not block each other's election forever.
#[test]
fn node_with_longest_log_wins_despite_lower_term() {
    let mut cluster = Cluster::with_logs(1, &[&[1, 1, 1], &[1], &[]], |_| {});
    // n2 has seen term 7 while n1 was away.
    let stale_candidate =
        RequestVote { term: Term(7), last_log_index: LogIndex(0), last_log_term: Term(0), transfer: false };
    cluster.inject_message(3, 2, Message::RequestVote(stale_candidate));
    cluster.network.clear();
    for _ in 0..2 {
        cluster.fire_timer(1);
        cluster.deliver_among(&[1, 2]);
    }
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 8));
}

/// Granting a pre-vote does not count as leader contact, so it does not reset the election timer.
#[test]
fn granting_pre_vote_keeps_election_timer() {
    let mut cluster = Cluster::new(3);
    let before = cluster.node(2).protocol().next_deadline();
    cluster.inject_message(1, 2, pre_vote(Term(1), LogIndex(0), Term(0)));
    assert!(cluster.has_event(2, |event| matches!(event, Event::VoteDecided { pre_vote: true, rejection: None, .. })));
    assert_eq!(cluster.node(2).protocol().next_deadline(), before);
}

/// Stepping down within a term must not clear the vote.
#[test]
fn vote_is_kept_when_following_same_term_leader() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::VoteKeptWithinTerm) };
        cluster.elect(1);
        assert_eq!(cluster.node(2).protocol().status().voted_for == Some(NodeId(1)), rule_on, "only the rule keeps it");
    }
}

/// A follower commits only up to the index that the request verified, because later entries may differ from the
/// leader's. Here n3 misses the request with n1's entry but receives the next heartbeat.
#[test]
fn heartbeat_commits_only_verified_prefix() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_logs(1, &[&[], &[], &[1]], |config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::CommitVerifiedPrefix);
            }
        });
        cluster.fire_timer(1);
        cluster.deliver_among(&[1, 2]);
        assert_eq!((cluster.log_terms(1), cluster.commit_index(1)), (vec![2], 1));

        cluster.fire_timer(1);
        cluster.deliver_where(|envelope| envelope.to == NodeId(3));
        assert_eq!(cluster.log_terms(3), [1], "a heartbeat carries no entry that would replace this one");
        assert_eq!(cluster.commit_index(3) == 0, rule_on, "only the rule delays the commit");
    }
}

/// A write issued in an earlier term does not advance the durable index. The first write of the new term does, and
/// covers the entries still in the log.
#[test]
fn in_flight_entries_become_durable_with_new_term_write() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::WrittenNamesEntry) };
        cluster.elect(1);
        cluster.slow_disks = vec![NodeId(2)];
        cluster.propose(1);
        cluster.deliver_all();
        cluster.expire_vote_leases();

        // A term 2 candidate with an outdated log makes n2 persist the new term without changing its log.
        let stale_candidate =
            RequestVote { term: Term(2), last_log_index: LogIndex(0), last_log_term: Term(0), transfer: false };
        cluster.inject_message(3, 2, Message::RequestVote(stale_candidate));
        let durable_index = |cluster: &Cluster| cluster.node(2).protocol().status().durable.0;
        assert_eq!((cluster.log_terms(2), cluster.term(2), durable_index(&cluster)), (vec![1, 1], 2, 1));
        assert!(cluster.sync_next_write(NodeId(2)), "the entry");
        assert_eq!(durable_index(&cluster) == 1, rule_on, "only the rule waits for the term's write");
        assert!(cluster.sync_next_write(NodeId(2)), "the term");
        assert_eq!((durable_index(&cluster), cluster.sync_next_write(NodeId(2))), (2, false));
    }
}

/// A node that has lost its store neither votes nor acknowledges entries, because it could contradict its earlier
/// replies.
#[test]
fn node_with_lost_store_stays_silent() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::LostStoreDoesNotVote) };
        cluster.elect(1);
        cluster.restart_without_store(NodeId(2));
        cluster.inject_message(
            3,
            2,
            Message::RequestVote(RequestVote {
                term: Term(1),
                last_log_index: LogIndex(1),
                last_log_term: Term(1),
                transfer: false,
            }),
        );
        assert_eq!(cluster.network.is_empty(), rule_on, "only the rule keeps the node silent");
    }
}

/// A follower halts if a leader tries to overwrite a committed entry.
#[test]
fn node_halts_instead_of_replacing_committed_entry() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.propose(1);
    cluster.deliver_all();
    cluster.fire_timer(1);
    cluster.deliver_all();
    let forged = AppendEntries {
        term: Term(9),
        prev_log_index: LogIndex(1),
        prev_log_term: Term(1),
        entries: [Arc::new(entry(2, 9))].into_iter().collect(),
        leader_commit: LogIndex(0),
        round: 0,
    };
    cluster.inject_message(3, 2, Message::AppendEntries(forged));
    assert_eq!(cluster.node(2).stop_reason(), Some(&StopReason::Invariant("a committed entry is never replaced")));
}

/// A follower that lost appends in the middle of the window catches up again.
#[test]
fn follower_catches_up_after_losing_window() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    for _ in 0..10 {
        cluster.propose(1);
    }
    cluster.deliver_where(|envelope| envelope.to != NodeId(3) && envelope.from != NodeId(3));
    assert_eq!(cluster.commit_index(1), 11);

    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(cluster.log_terms(3).len(), 11);
}

/// The reply to the next empty heartbeat recovers from a lost probe. After a match the leader sends the entries
/// immediately; after a rejection it sends them from an earlier index.
#[test]
fn follower_catches_up_after_losing_first_append() {
    for log in [&[1, 1][..], &[1], &[], &[1, 2, 2], &[2]] {
        let mut cluster = Cluster::with_logs(3, &[&[1, 1], &[1, 1], log], |_| {});
        cluster.fire_timer(1);
        cluster.deliver_among(&[1, 2]);
        cluster.fire_timer(1);
        let to_n3 = cluster.network.iter().filter(|envelope| envelope.to == NodeId(3));
        assert_eq!(to_n3.clone().count(), 1);
        assert!(to_n3.clone().all(|envelope| carries_no_entries(&envelope.message)));

        cluster.deliver_all();
        assert_eq!(cluster.log_terms(3), [1, 1, 4], "{log:?}");
    }
}

fn carries_no_entries(message: &Message) -> bool {
    matches!(message, Message::AppendEntries(append) if append.entries.is_empty())
}

/// A follower eventually catches up despite random loss of entries, heartbeats and replies.
#[test]
fn follower_catches_up_under_random_message_loss() {
    for seed in quorumscope_testing::sweep::seeds(0..100) {
        let rng = std::cell::RefCell::new(Rng::new(seed, 0));
        let mut cluster = Cluster::with_logs(3, &[&[1, 1, 1], &[1, 1, 1], &[1, 2, 2, 2]], |_| {});
        cluster.fire_timer(1);
        cluster.deliver_among(&[1, 2]);
        for _ in 0..50 {
            cluster.fire_timer(1);
            cluster.deliver_where(|envelope| {
                let bypasses_n3 = envelope.to != NodeId(3) && envelope.from != NodeId(3);
                bypasses_n3 || rng.borrow_mut().below(3) > 0
            });
        }
        assert_eq!((cluster.log_terms(3), cluster.commit_index(3)), (vec![1, 1, 1, 4], 4), "seed {seed}");
    }
}

/// The vote lease expires, so pre-votes are granted again once the leader stops sending heartbeats.
#[test]
fn pre_vote_is_granted_once_leader_is_silent() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.inject_message(3, 2, pre_vote(Term(2), LogIndex(1), Term(1)));
    assert!(cluster.has_event(2, |event| matches!(
        event,
        Event::VoteDecided { rejection: Some(VoteRejection::LeaderAlive(_)), .. }
    )));
    cluster.network.clear();
    cluster.advance(TimeDelta::from_millis(150));
    cluster.inject_message(3, 2, pre_vote(Term(2), LogIndex(1), Term(1)));
    assert!(cluster.has_event(2, |event| matches!(event, Event::VoteDecided { pre_vote: true, rejection: None, .. })));
}
