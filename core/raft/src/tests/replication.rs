//! Replication and commitment: Raft paper §5.3, §5.4.2, §8.

use std::cell::RefCell;
use std::sync::Arc;

use quorumscope_base::protocol::{Outcome, Role};
use quorumscope_base::types::{LogIndex, NodeId, RequestNumber, Term};
use quorumscope_testing::entries::entry;

use super::cluster::{Cluster, PROMISE};
use crate::{AppendEntries, AppendEntriesReply, AppendOutcome, Event, Message, Rule};

/// `prev` and each of `entries` is an index with its term.
fn append_entries(term: Term, prev: (u64, u64), entries: &[(u64, u64)], leader_commit: LogIndex) -> Message {
    Message::AppendEntries(AppendEntries {
        term,
        prev_log_index: LogIndex(prev.0),
        prev_log_term: Term(prev.1),
        entries: entries.iter().map(|(index, term)| Arc::new(entry(*index, *term))).collect(),
        leader_commit,
        round: 0,
    })
}

/// §8: a new leader commits a no-op at the start of its term.
#[test]
fn new_leader_commits_no_op() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    assert_eq!((cluster.commit_index(1), cluster.log_terms(1)), (1, vec![1]));
}

/// §5.3: the client gets a response once its command is replicated on a majority and applied.
#[test]
fn command_completes_after_majority_replication() {
    let mut cluster = Cluster::new(5);
    cluster.elect(1);
    let number = cluster.propose(1);
    cluster.deliver_among(&[1, 2]);
    assert!(cluster.responses(1).is_empty());

    cluster.fire_timer(1);
    cluster.deliver_among(&[1, 2, 3]);
    assert!(matches!(&cluster.responses(1)[..], [(completed, Outcome::Applied { .. })] if *completed == number));
}

/// §5.3: followers learn of a commit with the next append and apply in log order.
#[test]
fn followers_apply_committed_entries_in_order() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.propose(1);
    cluster.propose(1);
    cluster.deliver_all();
    cluster.fire_timer(1);
    cluster.deliver_all();
    let expected = [(1, 1), (2, 1), (3, 1)].map(|(index, term)| (LogIndex(index), Term(term)));
    assert!((1..=3).all(|node| cluster.node(node).machine().applied == expected));
}

/// Figure 2, "Followers": only the leader accepts commands, and other nodes redirect to it.
#[test]
fn follower_redirects_proposal_to_leader() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    let number = cluster.propose(2);
    assert_eq!(cluster.responses(2), [(number, Outcome::NotLeader { leader: Some(NodeId(1)) })]);
}

/// A deposed leader reports the outcome of its pending proposals as unknown.
#[test]
fn deposed_leader_reports_pending_proposal_unknown() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    let number = cluster.propose(1);
    cluster.network.clear();
    cluster.elect(2);
    assert_eq!(cluster.responses(1), [(number, Outcome::Unknown)]);
}

#[test]
fn uncommitted_entry_limit_rejects_proposals() {
    let mut cluster = Cluster::with_config(3, |config| config.max_uncommitted = 2);
    cluster.elect(1);
    for _ in 0..3 {
        cluster.propose(1);
    }
    assert_eq!(cluster.responses(1), [(RequestNumber(3), Outcome::Overloaded)]);
}

/// §5.3, the consistency check: the entry before the new ones must match.
#[test]
fn append_rejects_missing_prev_entry() {
    let mut cluster = Cluster::with_logs(1, &[&[], &[1]], |_| {});
    cluster.inject_message(1, 2, append_entries(Term(1), (3, 1), &[(4, 1)], LogIndex(0)));
    let reply = cluster.network.pop_back().expect("an answer").message;
    let conflict = AppendOutcome::Conflict { rejected: LogIndex(3), term: None, first: LogIndex(2) };
    assert_eq!(
        reply,
        Message::AppendEntriesReply(AppendEntriesReply {
            term: Term(1),
            outcome: conflict,
            round: 0,
            promise: PROMISE
        })
    );
}

#[test]
fn append_rejects_prev_term_mismatch() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_logs(3, &[&[], &[1, 2, 2]], |config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::ConsistencyCheck);
            }
        });
        cluster.inject_message(1, 2, append_entries(Term(3), (3, 3), &[(4, 3)], LogIndex(0)));
        assert_eq!(cluster.log_terms(2) == [1, 2, 2], rule_on, "only the rule rejects it");
    }
}

/// §5.3: the leader forces followers' logs to duplicate its own, and "one AppendEntries RPC will be required for each
/// term with conflicting entries, rather than one RPC per entry". Uses the logs of Figure 7. A log that is too short
/// costs one extra rejection.
#[test]
fn figure_7_repair_takes_one_rejection_per_term() {
    let leader_log = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
    // A rejection contains the requested index, the follower's term at that index, and the first index of that term.
    type Rejection = (u64, Option<u64>, u64);
    let followers: [(&[u64], &[Rejection]); 6] = [
        (&[1, 1, 1, 4, 4, 5, 5, 6, 6], &[(10, None, 10)]),
        (&[1, 1, 1, 4], &[(10, None, 5)]),
        (&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6], &[]),
        (&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7], &[]),
        (&[1, 1, 1, 4, 4, 4, 4], &[(10, None, 8), (7, Some(4), 4)]),
        (&[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3], &[(10, Some(3), 7), (6, Some(2), 4)]),
    ];

    let logs: Vec<&[u64]> = [&leader_log[..]].into_iter().chain(followers.map(|(log, _)| log)).collect();
    let mut cluster = Cluster::with_logs(7, &logs, |_| {});
    cluster.fire_timer(1);
    let rejections = RefCell::new(vec![Vec::new(); 8]);
    cluster.deliver_where(|envelope| {
        if let Message::AppendEntriesReply(reply) = &envelope.message
            && let AppendOutcome::Conflict { rejected: index, term, first } = reply.outcome
        {
            rejections.borrow_mut()[envelope.from.0 as usize].push((index.0, term.map(|term| term.0), first.0));
        }

        // Drop heartbeats, which would only produce duplicate rejections.
        !matches!(&envelope.message, Message::AppendEntries(append) if append.entries.is_empty())
    });
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 8));

    let repaired: Vec<u64> = leader_log.iter().copied().chain([8]).collect();
    assert!((1..=7).all(|node| cluster.log_terms(node) == repaired));
    for (node, (_, expected)) in (2..).zip(followers) {
        assert_eq!(rejections.borrow()[node], expected, "n{node}");
    }
}

/// §5.3: if the leader never lowers `nextIndex`, the same request is rejected forever.
#[test]
fn log_repair_requires_next_index_backoff() {
    let logs: [&[u64]; 3] = [&[1, 2, 2], &[1, 2, 2], &[1]];
    let mut cluster =
        Cluster::with_logs(2, &logs, |config| config.rules = config.rules.without(Rule::BackUpOnConflict));
    cluster.elect(1);
    for _ in 0..5 {
        cluster.fire_timer(1);
        cluster.deliver_all();
    }
    assert_eq!(cluster.log_terms(3), [1]);
}

/// Figure 2, step 3: a delayed, shorter AppendEntries request does not remove matching entries.
#[test]
fn delayed_shorter_append_does_not_truncate() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_logs(1, &[&[], &[1, 1, 1]], |config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::KeepMatchingSuffix);
            }
        });
        cluster.inject_message(1, 2, append_entries(Term(1), (0, 0), &[(1, 1)], LogIndex(0)));
        assert_eq!(cluster.log_terms(2).len() == 3, rule_on, "only the rule keeps the suffix");
    }
}

/// §5.4.2 and Figure 8: an entry of an older term is not committed by counting its copies.
#[test]
fn older_term_entry_is_not_committed_by_counting() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_logs(3, &[&[1, 2], &[1, 2], &[1, 2], &[1], &[1]], |config| {
            config.max_entries_per_append = 1;
            if !rule_on {
                config.rules = config.rules.without(Rule::CommitOwnTermOnly);
            }
        });
        cluster.fire_timer(1);

        // Drop the no-op of term 4, then acknowledge only index 2.
        cluster.deliver_where(|envelope| match &envelope.message {
            Message::AppendEntries(append) => append.entries.is_empty(),
            _ => true,
        });
        assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 4));

        let matched = AppendEntriesReply {
            term: Term(4),
            outcome: AppendOutcome::Matched(LogIndex(2)),
            round: 0,
            promise: PROMISE,
        };
        cluster.inject_message(2, 1, Message::AppendEntriesReply(matched.clone()));
        cluster.inject_message(3, 1, Message::AppendEntriesReply(matched));
        assert_eq!(cluster.commit_index(1) == 0, rule_on, "only the rule delays the commit");
        assert_eq!(cluster.has_event(1, |event| matches!(event, Event::CommitHeld { .. })), rule_on);
    }
}

/// Thesis §10.2.1: the leader replicates an entry before it is durable locally, but counts its own copy only
/// afterwards.
#[test]
fn leader_counts_own_copy_only_when_durable() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::LeaderCopyIsDurable) };
        cluster.elect(1);
        cluster.slow_disks = vec![NodeId(1)];
        cluster.propose(1);
        assert!(!cluster.network.is_empty(), "sending does not wait for the disk");

        cluster.deliver_among(&[1, 2]);
        assert_eq!(cluster.commit_index(1) == 1, rule_on, "only the rule ignores the copy");
        cluster.sync_all_writes(NodeId(1));
        assert_eq!(cluster.commit_index(1), 2);
    }
}

/// Known pitfall: a single node commits an entry before syncing it (etcd#14370).
#[test]
fn single_leader_commits_only_durable_entries() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(1) } else { Cluster::without_rule(1, Rule::LeaderCopyIsDurable) };
        cluster.elect(1);
        cluster.slow_disks = vec![NodeId(1)];
        let first = cluster.propose(1);
        let second = cluster.propose(1);
        cluster.fire_timer(1);
        assert_eq!((cluster.commit_index(1), cluster.responses(1).len()), (1, 0));

        cluster.sync_next_write(NodeId(1));
        assert_eq!(cluster.commit_index(1) == 2, rule_on, "only the rule ignores the second copy");
        let completed = |cluster: &Cluster| cluster.responses(1).iter().map(|(number, _)| *number).collect::<Vec<_>>();
        assert_eq!(completed(&cluster), [first]);
        cluster.sync_all_writes(NodeId(1));
        assert_eq!((cluster.commit_index(1), completed(&cluster)), (3, vec![first, second]));
    }
}

/// Figure 2: entries are persisted before the server replies.
#[test]
fn append_is_acked_after_it_is_durable() {
    for rule_on in [true, false] {
        let mut cluster =
            if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::PersistAppendBeforeReply) };
        cluster.elect(1);
        cluster.slow_disks = vec![NodeId(2), NodeId(3)];
        cluster.propose(1);
        cluster.deliver_all();
        assert_eq!(cluster.commit_index(1) == 1, rule_on, "only the rule delays the responses");

        cluster.sync_all_writes(NodeId(2));
        cluster.deliver_all();
        assert_eq!(cluster.commit_index(1), 2);
    }
}

/// A follower applies only entries that are durable locally.
#[test]
fn follower_applies_only_durable_entries() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.slow_disks = vec![NodeId(3)];
    cluster.propose(1);
    cluster.deliver_all();
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!((cluster.commit_index(3), cluster.node(3).machine().applied.len()), (2, 1));

    cluster.sync_all_writes(NodeId(3));
    assert_eq!(cluster.node(3).machine().applied.len(), 2);
}

/// Requests with non-consecutive indexes, or with an entry term above the leader's, are ignored.
#[test]
fn malformed_appends_are_ignored() {
    let mut cluster = Cluster::with_logs(2, &[&[], &[1]], |_| {});
    for entries in [&[(2u64, 1u64), (4, 1)][..], &[(2, 9)], &[(1, 1)]] {
        cluster.inject_message(1, 2, append_entries(Term(2), (1, 1), entries, LogIndex(0)));
        assert_eq!(cluster.log_terms(2), [1]);
    }
    assert!(cluster.network.is_empty() && cluster.node(2).stop_reason().is_none());
}

/// The acknowledged index may have held another entry in that term.
#[test]
fn ack_from_earlier_term_commits_nothing() {
    let mut cluster = Cluster::with_logs(1, &[&[1], &[1], &[1]], |_| {});
    cluster.elect(1);
    cluster.propose(1);
    let append = cluster.network.drain(..).find(|sent| sent.to == NodeId(2)).expect("an append");
    cluster.inject_message(1, 2, append.message);
    let Message::AppendEntriesReply(ack) = cluster.network.pop_front().expect("a reply").message else {
        panic!("expected an acknowledgement");
    };
    for (term, commit) in [(1, 2), (2, 3)] {
        cluster.inject_message(
            2,
            1,
            Message::AppendEntriesReply(AppendEntriesReply { term: Term(term), ..ack.clone() }),
        );
        assert_eq!(cluster.commit_index(1), commit);
    }
}
