//! Tests for reads that bypass the log: thesis §6.4.

use quorumscope_base::protocol::{Input, Outcome, Protocol as _, ReadConsistency, ReadRequest, Role};
use quorumscope_base::types::{ClientId, Incarnation, LogIndex, NodeId, RequestNumber, Term, TimeDelta};

use super::cluster::{Cluster, PROMISE};
use crate::{Event, Message, ReadIndexReply, ReadToken, Rule};

fn cluster_led_by_n1() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster
}

/// §6.4, steps 2 and 3: the leader exchanges a round of heartbeats with a majority before serving a read.
#[test]
fn read_index_waits_for_quorum_round() {
    let mut cluster = cluster_led_by_n1();
    let number = cluster.read(1, ReadConsistency::Index);
    assert_eq!(cluster.served_index(1, number), None);
    cluster.deliver_among(&[1, 2]);
    assert_eq!(cluster.served_index(1, number), Some(1));
}

#[test]
fn read_index_requires_leadership_confirmation() {
    for rule_on in [true, false] {
        let mut cluster =
            if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::ReadIndexConfirmsLeadership) };
        cluster.elect(1);
        let number = cluster.read(1, ReadConsistency::Index);
        cluster.network.clear();
        assert_eq!(cluster.served_index(1, number).is_none(), rule_on, "only the rule makes it wait");
    }
}

/// §6.4, step 1. Known pitfall: a new leader's commit index may lag behind the previous leader's.
#[test]
fn read_index_waits_for_commit_in_current_term() {
    for rule_on in [true, false] {
        let mut cluster = Cluster::with_logs(1, &[&[1, 1], &[1, 1], &[1, 1]], |config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::ReadWaitsForOwnTermCommit);
            }
        });
        cluster.fire_timer(1);

        // Elect n1, but drop the replies to its no-op.
        cluster.deliver_where(|envelope| !matches!(envelope.message, Message::AppendEntriesReply(_)));
        assert_eq!((cluster.role(1), cluster.commit_index(1)), (Role::Leader, 0));
        let number = cluster.read(1, ReadConsistency::Index);
        assert_eq!(cluster.has_event(1, |event| matches!(event, Event::ReadsHeld { .. })), rule_on);

        if rule_on {
            assert_eq!(cluster.served_index(1, number), None, "only the rule makes it wait");
            cluster.fire_timer(1);
            cluster.deliver_all();
            assert!(cluster.served_index(1, number) >= Some(3), "the read sees earlier commits");
        } else {
            let Message::AppendEntries(append) = cluster.network.pop_front().expect("a round").message else {
                panic!("a round is sent as appends")
            };
            let outcome = crate::AppendOutcome::StaleTerm;
            let reply = crate::AppendEntriesReply { term: append.term, outcome, round: append.round, promise: PROMISE };
            cluster.inject_message(2, 1, Message::AppendEntriesReply(reply));
            assert_eq!(cluster.served_index(1, number), Some(0), "the read returns stale state");
        }
    }
}

/// A round sent before a read arrived cannot confirm that read, so the read waits for the next round.
#[test]
fn read_during_round_waits_for_next_round() {
    let mut cluster = cluster_led_by_n1();
    let first = cluster.read(1, ReadConsistency::Index);
    let second = cluster.read(1, ReadConsistency::Index);
    let third = cluster.read(1, ReadConsistency::Index);
    assert_eq!(cluster.network.len(), 2, "one round is in flight");

    let envelopes: Vec<_> = cluster.network.drain(..).collect();
    for envelope in envelopes {
        cluster.deliver_envelope(envelope);
    }
    let responses: Vec<_> = cluster.network.drain(..).collect();
    for envelope in responses {
        cluster.deliver_envelope(envelope);
    }

    let served = |cluster: &Cluster| [first, second, third].map(|number| cluster.served_index(1, number).is_some());
    assert_eq!(served(&cluster), [true, false, false]);
    cluster.deliver_all();
    assert_eq!(served(&cluster), [true, true, true]);
    let rounds =
        cluster.node(1).hook.events.iter().filter(|event| matches!(event, Event::ReadRoundBegan { .. })).count();
    assert_eq!(rounds, 2, "the two that waited share a round");
}

/// Replies to a round sent before the read arrived do not confirm it, however late they are.
#[test]
fn acks_of_older_rounds_confirm_no_read() {
    let mut cluster = cluster_led_by_n1();
    cluster.fire_timer(1);
    let heartbeats: Vec<_> = cluster.network.drain(..).collect();
    for envelope in heartbeats {
        cluster.deliver_envelope(envelope);
    }
    let old_replies: Vec<_> = cluster.network.drain(..).collect();
    assert_eq!(old_replies.len(), 2);

    let number = cluster.read(1, ReadConsistency::Index);
    cluster.network.clear();
    for envelope in old_replies {
        cluster.deliver_envelope(envelope);
    }
    assert_eq!(cluster.served_index(1, number), None);
}

/// §6.4: a follower asks the leader for the read index, and waits until it has applied that far itself.
#[test]
fn follower_read_waits_until_read_index_is_applied() {
    let mut cluster = cluster_led_by_n1();
    cluster.propose(1);
    cluster.deliver_all();
    assert_eq!(
        (cluster.commit_index(1), cluster.commit_index(2)),
        (2, 1),
        "the follower learns of it with the next append"
    );
    let number = cluster.read(2, ReadConsistency::Index);
    cluster.deliver_all();
    assert_eq!(cluster.served_index(2, number), Some(2));
    assert_eq!(cluster.node(2).machine().applied.len(), 2);
}

#[test]
fn follower_rejects_pending_reads_on_leader_loss() {
    let mut cluster = cluster_led_by_n1();
    let number = cluster.read(2, ReadConsistency::Index);
    cluster.network.clear();
    cluster.fire_timer(2);
    assert!(cluster.responses(2).contains(&(number, Outcome::NotLeader { leader: None })));
}

#[test]
fn forwarded_read_times_out() {
    let mut cluster = cluster_led_by_n1();
    let number = cluster.read(2, ReadConsistency::Index);
    cluster.network.clear();
    for _ in 0..8 {
        cluster.fire_timer(1);
        cluster.deliver_all();
    }
    assert!(cluster.responses(2).contains(&(number, Outcome::NotLeader { leader: Some(NodeId(1)) })));
}

/// Tokens are never reused, so a reply to a request from before a restart is ignored.
#[test]
fn read_index_reply_from_before_restart_is_ignored() {
    let mut cluster = cluster_led_by_n1();
    cluster.read(2, ReadConsistency::Index);
    cluster.network.clear();
    cluster.restart(NodeId(2));
    cluster.fire_timer(1);
    cluster.deliver_all();
    let number = cluster.read(2, ReadConsistency::Index);
    cluster.network.clear();
    let token = |incarnation| ReadToken { incarnation: Incarnation(incarnation), sequence: 1 };
    let reply = |token| Message::ReadIndexReply(ReadIndexReply { term: Term(1), token, index: Some(LogIndex(0)) });
    cluster.inject_message(1, 2, reply(token(1)));
    assert_eq!(cluster.served_index(2, number), None);

    cluster.inject_message(1, 2, reply(token(2)));
    assert_eq!(cluster.served_index(2, number), Some(0));
}

#[test]
fn step_down_rejects_pending_reads() {
    let mut cluster = cluster_led_by_n1();
    let number = cluster.read(1, ReadConsistency::Index);
    cluster.network.clear();
    cluster.isolate(1);
    assert_eq!(cluster.role(1), Role::Follower);
    assert_eq!(cluster.responses(1), [(number, Outcome::NotLeader { leader: None })]);
}

#[test]
fn stale_read_is_served_locally_and_marked() {
    let mut cluster = cluster_led_by_n1();
    cluster.fire_timer(1);
    cluster.deliver_all();
    let number = cluster.read(3, ReadConsistency::Stale);
    assert_eq!(cluster.node(3).hook.reads, [(number, LogIndex(1), ReadConsistency::Stale)]);

    let mut leaderless = Cluster::new(3);
    let number = leaderless.read(3, ReadConsistency::Stale);
    assert_eq!(leaderless.served_index(3, number), Some(0));
}

#[test]
fn single_voter_serves_reads_immediately() {
    let mut cluster = Cluster::new(1);
    cluster.fire_timer(1);
    for consistency in [ReadConsistency::Index, ReadConsistency::Lease] {
        let number = cluster.read(1, consistency);
        assert_eq!(cluster.served_index(1, number), Some(1));
    }
}

#[test]
fn follower_redirects_lease_read_to_leader() {
    let mut cluster = cluster_led_by_n1();
    let number = cluster.read(2, ReadConsistency::Lease);
    assert_eq!(cluster.responses(2), [(number, Outcome::NotLeader { leader: Some(NodeId(1)) })]);
}

/// Even the leader serves a read only after applying up to the read index.
#[test]
fn leader_read_waits_for_local_apply() {
    let mut cluster = cluster_led_by_n1();
    cluster.slow_disks = vec![NodeId(1)];
    cluster.propose(1);
    cluster.deliver_all();
    assert_eq!(cluster.commit_index(1), 2, "committed by the others");

    let number = cluster.read(1, ReadConsistency::Index);
    cluster.deliver_all();
    assert_eq!(cluster.served_index(1, number), None);
    cluster.sync_all_writes(NodeId(1));
    assert_eq!(cluster.served_index(1, number), Some(2));
}

#[test]
fn excess_reads_are_rejected_as_overloaded() {
    const MAX_PENDING_READS: u64 = 16_384;
    let mut cluster = cluster_led_by_n1();
    let read = |number| ReadRequest {
        client: ClientId(1),
        number: RequestNumber(number),
        consistency: ReadConsistency::Index,
        query: bytes::Bytes::new(),
    };
    cluster.step(NodeId(1), Input::Read((1..=MAX_PENDING_READS + 1).map(read).collect()));
    assert_eq!(cluster.responses(1), [(RequestNumber(MAX_PENDING_READS + 1), Outcome::Overloaded)]);

    cluster.deliver_all();
    assert_eq!(cluster.node(1).hook.reads.len() as u64, MAX_PENDING_READS);
}

#[test]
fn read_costs_one_round_and_keeps_heartbeat_schedule() {
    let mut cluster = cluster_led_by_n1();
    cluster.advance(TimeDelta::from_millis(1));
    let before = cluster.node(1).protocol().next_deadline();
    cluster.read(1, ReadConsistency::Index);
    assert_eq!(cluster.network.len(), 2);
    cluster.deliver_all();
    assert_eq!(cluster.node(1).protocol().next_deadline(), before, "a read round does not shift heartbeats");
}

#[test]
fn pending_reads_are_limited_in_bytes() {
    let mut cluster = cluster_led_by_n1();
    let query = bytes::Bytes::from(vec![0; 12 << 20]);
    let read = |number| ReadRequest::linearizable(ClientId(1), RequestNumber(number), query.clone());
    cluster.step(NodeId(1), Input::Read((1..=3).map(read).collect()));
    assert_eq!(cluster.responses(1), [(RequestNumber(3), Outcome::Overloaded)]);

    cluster.deliver_all();
    cluster.step(NodeId(1), Input::Read(vec![read(4)]));
    assert_eq!(cluster.node(1).protocol().read_usage().bytes, 12 << 20, "served reads no longer count");
}

#[test]
fn forwarded_read_expires_only_after_maximum_election_timeout() {
    let mut cluster = cluster_led_by_n1();
    let number = cluster.read(2, ReadConsistency::Index);
    cluster.network.clear();
    // The sixth heartbeat arrives exactly at the timeout.
    for _ in 0..7 {
        assert_eq!(cluster.responses(2), []);

        cluster.fire_timer(1);
        cluster.deliver_all();
    }
    assert_eq!(cluster.responses(2), [(number, Outcome::NotLeader { leader: Some(NodeId(1)) })]);
}

#[test]
fn read_without_no_op_waits_for_first_command() {
    let mut cluster = Cluster::with_logs(1, &[&[1, 1], &[1, 1], &[1, 1]], |config| config.leader_no_op = false);
    cluster.elect(1);
    let number = cluster.read(1, ReadConsistency::Index);
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!((cluster.commit_index(1), cluster.served_index(1, number)), (0, None));

    cluster.propose(1);
    cluster.deliver_all();
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert_eq!(cluster.served_index(1, number), Some(3));
}
