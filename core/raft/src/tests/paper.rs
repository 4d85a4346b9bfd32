//! Tests for the Raft paper's rules on individual messages: terms (§5.1), timers (§5.2), idempotence (§5.5), and
//! Figures 2 and 13.

use std::sync::Arc;

use quorumscope_base::protocol::{Protocol as _, Role};
use quorumscope_base::types::{LogIndex, Term, TimeDelta};
use quorumscope_testing::entries::entry;

use super::cluster::{Cluster, PROMISE};
use crate::{
    AppendEntries, AppendEntriesReply, AppendOutcome, InstallOutcome, InstallSnapshotReply, Message, RequestVote,
    RequestVoteReply,
};

/// `prev` and each of `entries` is an index with its term.
fn append_entries(term: Term, prev: (u64, u64), entries: &[(u64, u64)]) -> Message {
    Message::AppendEntries(AppendEntries {
        term,
        prev_log_index: LogIndex(prev.0),
        prev_log_term: Term(prev.1),
        entries: entries.iter().map(|(index, term)| Arc::new(entry(*index, *term))).collect(),
        leader_commit: LogIndex(0),
        round: 0,
    })
}

fn request_vote(term: Term, last_log_index: LogIndex, last_log_term: Term) -> Message {
    Message::RequestVote(RequestVote { term, last_log_index, last_log_term, transfer: false })
}

/// Takes the reply from the network and asserts that no other message is in flight.
fn take_only_reply(cluster: &mut Cluster) -> Message {
    let response = cluster.network.pop_back().expect("an answer").message;
    assert!(cluster.network.is_empty(), "one answer");
    response
}

/// §5.1, and Figure 2, AppendEntries, step 1: "Reply false if term < currentTerm".
#[test]
fn append_rejects_stale_term() {
    let mut cluster = Cluster::with_logs(5, &[&[], &[1]], |_| {});
    let before = cluster.node(2).protocol().status();
    cluster.inject_message(1, 2, append_entries(Term(4), (0, 0), &[(1, 4)]));
    let outcome = AppendOutcome::StaleTerm;
    let rejected = AppendEntriesReply { term: Term(5), outcome, round: 0, promise: PROMISE };
    assert_eq!(take_only_reply(&mut cluster), Message::AppendEntriesReply(rejected));
    assert_eq!(
        (cluster.log_terms(2), cluster.node(2).protocol().status()),
        (vec![1], before),
        "the timer is not reset"
    );
}

/// Figure 13, step 1: "Reply immediately if term < currentTerm".
#[test]
fn install_snapshot_rejects_stale_term() {
    let mut cluster = Cluster::with_logs(5, &[&[], &[1]], |_| {});
    let before = cluster.node(2).protocol().status();
    cluster.inject_message(1, 2, super::snapshot::install_snapshot(Term(4), (3, 4), b"state"));
    let index = LogIndex(3);
    let outcome = InstallOutcome::StaleTerm;
    let rejected = InstallSnapshotReply { term: Term(5), index, outcome, round: 0, promise: PROMISE };
    assert_eq!(take_only_reply(&mut cluster), Message::InstallSnapshotReply(rejected));
    assert_eq!(
        (cluster.log_bounds(2), cluster.node(2).protocol().status()),
        ((0, 1), before),
        "the timer is not reset"
    );
}

/// §5.2: "a server remains in follower state as long as it receives valid RPCs from a leader or candidate"; Figure 2,
/// "Followers": a timeout comes "without receiving AppendEntries RPC from current leader or granting vote".
#[test]
fn election_timer_resets_on_leader_or_granted_vote() {
    let resets_timer = |message: Message| {
        let mut cluster = Cluster::with_logs(1, &[&[1], &[1], &[1]], |config| config.check_quorum = false);
        let before = cluster.node(2).protocol().next_deadline().expect("a timer runs");
        // Advance by more than the width of the timeout range, so that any reset moves the deadline later.
        cluster.advance(TimeDelta::from_millis(151));
        cluster.inject_message(1, 2, message);
        cluster.node(2).protocol().next_deadline().expect("a timer runs") > before
    };
    assert!(resets_timer(append_entries(Term(1), (1, 1), &[])), "a heartbeat");
    assert!(resets_timer(super::snapshot::install_snapshot(Term(1), (3, 1), b"state")), "a snapshot");
    assert!(resets_timer(request_vote(Term(2), LogIndex(1), Term(1))), "a granted vote");
    assert!(!resets_timer(request_vote(Term(2), LogIndex(0), Term(0))), "a rejected vote");
}

/// §5.1: "if a candidate or leader discovers that its term is out of date, it immediately reverts to follower state".
#[test]
fn candidate_steps_down_on_higher_term() {
    let vote = Message::RequestVoteReply(RequestVoteReply { term: Term(9), vote_granted: false });
    let rejection = AppendEntriesReply { term: Term(9), outcome: AppendOutcome::StaleTerm, round: 0, promise: PROMISE };
    for message in [
        vote,
        Message::AppendEntriesReply(rejection),
        request_vote(Term(9), LogIndex(0), Term(0)),
        append_entries(Term(9), (0, 0), &[]),
    ] {
        let mut cluster = Cluster::with_logs(1, &[&[1], &[1], &[1]], |config| config.pre_vote = false);
        cluster.fire_timer(1);
        assert_eq!((cluster.role(1), cluster.term(1)), (Role::Candidate, 2));

        cluster.inject_message(3, 1, message);
        assert_eq!((cluster.role(1), cluster.term(1)), (Role::Follower, 9));
        assert_eq!(cluster.node(1).protocol().status().voted_for, None);
        // Late votes from the previous term must not make it leader.
        cluster.inject_message(2, 1, Message::RequestVoteReply(RequestVoteReply { term: Term(2), vote_granted: true }));
        assert_eq!(cluster.role(1), Role::Follower);
    }
}

/// §5.2: if the leader's term is "smaller than the candidate's current term, then the candidate rejects the RPC and
/// continues in candidate state".
#[test]
fn candidate_rejects_stale_leader() {
    let mut cluster = Cluster::with_logs(1, &[&[1], &[1], &[1]], |config| config.pre_vote = false);
    cluster.fire_timer(1);
    cluster.network.clear();
    cluster.inject_message(3, 1, append_entries(Term(1), (1, 1), &[]));
    assert_eq!(take_only_reply(&mut cluster).term(), Term(2));
    cluster.inject_message(2, 1, Message::RequestVoteReply(RequestVoteReply { term: Term(2), vote_granted: true }));
    assert_eq!(cluster.role(1), Role::Leader);
}

/// §5.5: "Raft RPCs are idempotent, so this causes no harm".
#[test]
fn append_entries_is_idempotent() {
    let mut cluster = Cluster::with_logs(1, &[&[], &[1]], |_| {});
    let request = append_entries(Term(1), (1, 1), &[(2, 1), (3, 1)]);
    cluster.inject_message(1, 2, request.clone());
    let first_reply = take_only_reply(&mut cluster);
    let image = cluster.node(2).disk().clone();
    cluster.inject_message(1, 2, request);
    assert_eq!((take_only_reply(&mut cluster), cluster.node(2).disk()), (first_reply, &image));
    assert_eq!(cluster.log_terms(2), [1, 1, 1]);
}

/// §5.5, for votes: a repeated RequestVote is granted again without changing the stored state.
#[test]
fn request_vote_is_idempotent() {
    let mut cluster = Cluster::with_logs(1, &[&[1], &[1], &[1]], |_| {});
    cluster.inject_message(1, 2, request_vote(Term(2), LogIndex(1), Term(1)));
    let first_reply = take_only_reply(&mut cluster);
    let image = cluster.node(2).disk().clone();
    assert!(matches!(&first_reply, Message::RequestVoteReply(reply) if reply.vote_granted));

    cluster.inject_message(1, 2, request_vote(Term(2), LogIndex(1), Term(1)));
    assert_eq!((take_only_reply(&mut cluster), cluster.node(2).disk()), (first_reply.clone(), &image));
    cluster.inject_message(3, 2, request_vote(Term(2), LogIndex(1), Term(1)));
    assert!(matches!(take_only_reply(&mut cluster), Message::RequestVoteReply(reply) if !reply.vote_granted));
}
