//! Check-quorum and leases: thesis §4.2.3, §6.2, §6.4.1.

use quorumscope_base::protocol::{Outcome, ReadConsistency, Role};
use quorumscope_base::types::{LogIndex, NodeId, Term, TimeDelta};

use super::cluster::Cluster;
use crate::{Config, Event, FollowerReason, Message, RequestVote, RequestVoteReply, Rule, Switches, VoteRejection};

/// A term above that of every node.
const LATER_TERM: Term = Term(7);

/// Builds a request for a later term, from a candidate whose log is ahead of all others.
fn later_request_vote() -> Message {
    let request =
        RequestVote { term: LATER_TERM, last_log_index: LogIndex(9), last_log_term: Term(9), transfer: false };
    Message::RequestVote(request)
}

fn advance_ms(cluster: &mut Cluster, millis: u64) {
    cluster.advance(TimeDelta::from_millis(millis));
}

/// Creates three nodes led by n1, with an entry committed in its term and no messages in flight.
fn cluster_led_by_n1(change: impl FnOnce(&mut Config<Switches>)) -> Cluster {
    let mut cluster = Cluster::with_config(3, change);
    cluster.elect(1);
    cluster
}

/// §6.2: a leader steps down if an election timeout elapses without a round of heartbeats to a majority.
#[test]
fn leader_steps_down_without_quorum() {
    for rule_on in [true, false] {
        let mut cluster = cluster_led_by_n1(|config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::CheckQuorum);
            }
        });
        cluster.isolate(1);
        assert_eq!(cluster.role(1) == Role::Follower, rule_on, "only the rule ends it");

        let is_quorum_lost =
            |event: &Event| matches!(event, Event::BecameFollower { reason: FollowerReason::QuorumLost, .. });
        assert_eq!(cluster.has_event(1, is_quorum_lost), rule_on);
        assert_eq!(cluster.term(1), 1, "the node keeps its term and vote");
        assert_eq!(cluster.node(1).disk().hard.voted_for, Some(NodeId(1)));
    }
}

#[test]
fn leader_stays_with_one_of_two_followers() {
    let mut cluster = cluster_led_by_n1(|_| {});
    for _ in 0..20 {
        cluster.fire_timer(1);
        cluster.deliver_among(&[1, 2]);
    }
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 1));
}

/// §6.2: when the leader steps down, clients are told that the outcome of their proposals is unknown.
#[test]
fn pending_proposal_is_unknown_after_step_down() {
    let mut cluster = cluster_led_by_n1(|_| {});
    let number = cluster.propose(1);
    cluster.network.clear();
    cluster.isolate(1);
    assert!(cluster.responses(1).contains(&(number, Outcome::Unknown)));
}

/// §4.2.3: a RequestVote that arrives within the minimum election timeout of hearing from a leader changes neither the
/// term nor the vote.
#[test]
fn follower_with_live_leader_ignores_request_vote() {
    for rule_on in [true, false] {
        let mut cluster = cluster_led_by_n1(|config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::VoteLease);
            }
        });
        cluster.inject_message(3, 2, later_request_vote());
        assert_eq!(cluster.term(2) == 1, rule_on, "only the rule preserves the term");
        let rejected = |event: &Event| matches!(event, Event::VoteDecided { pre_vote: false, rejection: Some(VoteRejection::LeaderAlive(leader)), .. } if *leader == NodeId(1));
        assert_eq!(cluster.has_event(2, rejected), rule_on);
    }
}

#[test]
fn leader_with_quorum_ignores_request_vote() {
    let mut cluster = cluster_led_by_n1(|_| {});
    cluster.inject_message(3, 1, later_request_vote());
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 1));
}

#[test]
fn vote_is_granted_after_minimum_election_timeout() {
    let mut cluster = cluster_led_by_n1(|_| {});
    advance_ms(&mut cluster, 150);
    cluster.inject_message(3, 2, later_request_vote());
    assert!(cluster.has_event(2, |event| matches!(event, Event::VoteDecided { pre_vote: false, rejection: None, .. })));
}

/// The vote lease holds even if the node learns of a higher term from another message.
#[test]
fn higher_term_does_not_end_vote_lease() {
    let mut cluster = cluster_led_by_n1(|_| {});
    cluster.inject_message(3, 2, Message::RequestVoteReply(RequestVoteReply { term: LATER_TERM, vote_granted: false }));
    assert_eq!(cluster.term(2), 7);
    cluster.inject_message(3, 2, later_request_vote());
    let granted =
        |event: &Event| matches!(event, Event::VoteDecided { pre_vote: false, term: LATER_TERM, rejection: None, .. });
    assert!(!cluster.has_event(2, granted));
    assert_eq!(cluster.node(2).disk().hard.voted_for, None);
}

/// §6.4.1: a restarted node does not know when it last heard from a leader, so it withholds votes for a full vote
/// lease.
#[test]
fn restarted_node_withholds_votes_for_minimum_timeout() {
    let mut cluster = cluster_led_by_n1(|_| {});
    cluster.restart(NodeId(2));
    cluster.inject_message(3, 2, later_request_vote());
    let pre_vote =
        RequestVote { term: LATER_TERM, last_log_index: LogIndex(9), last_log_term: Term(9), transfer: false };
    cluster.inject_message(3, 2, Message::PreVote(pre_vote));
    let is_withheld =
        |event: &Event| matches!(event, Event::VoteDecided { rejection: Some(VoteRejection::JustRestarted), .. });
    assert_eq!(cluster.node(2).hook.events.iter().filter(|event| is_withheld(event)).count(), 2);
    assert_eq!(cluster.term(2), 1);

    advance_ms(&mut cluster, 150);
    cluster.inject_message(3, 2, later_request_vote());
    assert!(cluster.has_event(2, |event| matches!(event, Event::VoteDecided { pre_vote: false, rejection: None, .. })));
}

#[test]
fn restarted_node_votes_immediately_without_check_quorum() {
    let mut cluster = cluster_led_by_n1(|config| config.check_quorum = false);
    cluster.restart(NodeId(2));
    cluster.inject_message(3, 2, later_request_vote());
    assert!(cluster.has_event(2, |event| matches!(event, Event::VoteDecided { pre_vote: false, rejection: None, .. })));
}

/// Known pitfall: check-quorum and Pre-Vote together must not deadlock. A leader without a quorum steps down, and a
/// node with a higher term eventually rejoins.
#[test]
fn check_quorum_and_pre_vote_do_not_deadlock() {
    let mut cluster = cluster_led_by_n1(|_| {});
    // n3 moves to term 7, so it rejects n1, the leader of term 1.
    cluster.inject_message(2, 3, Message::RequestVoteReply(RequestVoteReply { term: LATER_TERM, vote_granted: false }));
    for _ in 0..40 {
        let next_to_time_out = (1..=3)
            .min_by_key(|node| quorumscope_base::protocol::Protocol::next_deadline(cluster.node(*node).protocol()));
        cluster.fire_timer(next_to_time_out.expect("three nodes"));
        cluster.deliver_all();
    }
    let leaders: Vec<u32> = (1..=3).filter(|node| cluster.role(*node) == Role::Leader).collect();
    assert_eq!(leaders.len(), 1);
    assert!((1..=3).all(|node| cluster.term(node) == cluster.term(leaders[0])));
}

/// §6.4.1: a leader with a valid lease serves reads without sending any messages.
#[test]
fn lease_read_is_local_until_lease_expires() {
    let mut cluster = cluster_led_by_n1(|_| {});
    cluster.fire_timer(1);
    cluster.deliver_all();
    let lease_read = cluster.read(1, ReadConsistency::Lease);
    assert!(cluster.network.is_empty());
    assert_eq!(cluster.served_index(1, lease_read), Some(1));

    advance_ms(&mut cluster, 145);
    let quorum_read = cluster.read(1, ReadConsistency::Lease);
    assert_eq!(
        (cluster.served_index(1, quorum_read), cluster.network.len()),
        (None, 2),
        "the read falls back to ReadIndex"
    );
    cluster.deliver_all();
    assert_eq!(cluster.served_index(1, quorum_read), Some(1));
}

/// Known pitfall: the lease must start when the round is sent, not when the replies arrive.
#[test]
fn delayed_acks_shorten_lease() {
    for rule_on in [true, false] {
        let mut cluster = cluster_led_by_n1(|config| {
            if !rule_on {
                config.rules = config.rules.without(Rule::LeaseFromSend);
            }
        });
        advance_ms(&mut cluster, 150);
        cluster.fire_timer(1);
        advance_ms(&mut cluster, 120);
        cluster.deliver_all();
        advance_ms(&mut cluster, 30);
        let number = cluster.read(1, ReadConsistency::Lease);
        assert_eq!(cluster.served_index(1, number).is_none(), rule_on, "the lease ends 150 ms after the send");
    }
}

/// §6.4.1: the lease is shorter than the election timeout, to allow for clock drift.
#[test]
fn drift_bound_shortens_lease() {
    for rule_on in [true, false] {
        let mut cluster = cluster_led_by_n1(|config| {
            config.drift_bound_ppm = 300_000;
            if !rule_on {
                config.rules = config.rules.without(Rule::LeaseDriftBound);
            }
        });
        cluster.fire_timer(1);
        cluster.deliver_all();
        advance_ms(&mut cluster, 100); // 150 ms · 0.7 / 1.3 is 80 ms.
        let number = cluster.read(1, ReadConsistency::Lease);
        assert_eq!(cluster.served_index(1, number).is_none(), rule_on, "only the rule ends the lease early");
    }
}

#[test]
fn lease_requires_check_quorum() {
    let mut cluster = cluster_led_by_n1(|config| config.check_quorum = false);
    let number = cluster.read(1, ReadConsistency::Lease);
    assert_eq!(cluster.served_index(1, number), None);
    cluster.deliver_all();
    assert_eq!(cluster.served_index(1, number), Some(1));
}

type ConfigChange = fn(&mut Config<Switches>);

const DEFAULTS: ConfigChange = |_| {};
const LONG_TIMEOUT: ConfigChange =
    |config| config.election_timeout = (TimeDelta::from_secs(1), TimeDelta::from_secs(2));
const NO_CHECK_QUORUM: ConfigChange = |config| config.check_quorum = false;
const NO_PRE_VOTE: ConfigChange = |config| config.pre_vote = false;
const HIGH_DRIFT: ConfigChange = |config| config.drift_bound_ppm = 500_000;

/// Like `cluster_led_by_n1`, with separate settings for each node.
fn cluster_with_node_settings(settings: [ConfigChange; 3]) -> Cluster {
    let mut cluster = Cluster::new(3);
    for (node, change) in (1..).zip(settings) {
        cluster.restart_with(NodeId(node), change);
    }
    cluster.elect(1);
    cluster
}

/// Whether n1 serves a read without receiving a message.
fn has_lease(cluster: &mut Cluster) -> bool {
    let number = cluster.read(1, ReadConsistency::Lease);
    cluster.network.clear();
    cluster.served_index(1, number).is_some()
}

/// Whether n2 votes for n3 in a later term.
fn grants_vote(cluster: &mut Cluster) -> bool {
    cluster.inject_message(3, 2, later_request_vote());
    cluster.node(2).disk().hard.voted_for == Some(NodeId(3))
}

#[test]
fn lease_lasts_while_quorum_has_promised() {
    for (settings, lease_ms) in [
        ([LONG_TIMEOUT, DEFAULTS, DEFAULTS], 144),
        ([LONG_TIMEOUT, NO_CHECK_QUORUM, LONG_TIMEOUT], 960),
        ([DEFAULTS, LONG_TIMEOUT, LONG_TIMEOUT], 144),
        ([DEFAULTS, HIGH_DRIFT, HIGH_DRIFT], 97),
    ] {
        let mut cluster = cluster_with_node_settings(settings);
        advance_ms(&mut cluster, lease_ms);
        assert!(has_lease(&mut cluster), "at {lease_ms} ms");

        advance_ms(&mut cluster, 1);
        assert!(!has_lease(&mut cluster), "after {lease_ms} ms");
    }
}

#[test]
fn voters_without_check_quorum_promise_nothing() {
    assert!(!has_lease(&mut cluster_with_node_settings([DEFAULTS, NO_CHECK_QUORUM, NO_CHECK_QUORUM])));
}

/// The promise also survives a heartbeat under the new settings, and a second restart.
#[test]
fn promise_survives_restart_with_other_settings() {
    for change in [DEFAULTS, NO_CHECK_QUORUM] {
        let mut cluster = cluster_with_node_settings([LONG_TIMEOUT; 3]);
        cluster.restart_with(NodeId(2), change);
        cluster.fire_timer(1);
        cluster.deliver_among(&[1, 2]);
        cluster.restart_with(NodeId(2), change);
        advance_ms(&mut cluster, 900);
        assert!(has_lease(&mut cluster));
        assert!(!grants_vote(&mut cluster));

        advance_ms(&mut cluster, 100);
        assert!(grants_vote(&mut cluster));
    }
}

/// A candidate votes for itself, which would break its promise too.
#[test]
fn restarted_voter_campaigns_after_its_promise() {
    let mut cluster = cluster_with_node_settings([LONG_TIMEOUT, LONG_TIMEOUT, NO_CHECK_QUORUM]);
    cluster.restart_with(NodeId(2), NO_PRE_VOTE);
    cluster.fire_timer(2);
    cluster.deliver_among(&[2, 3]);
    assert_eq!(cluster.role(2), Role::Leader);
    assert!(!has_lease(&mut cluster));
}

#[test]
fn longer_promise_is_durable_before_reply() {
    let mut cluster = cluster_led_by_n1(DEFAULTS);
    cluster.restart_with(NodeId(2), LONG_TIMEOUT);
    cluster.slow_disks.push(NodeId(2));
    cluster.fire_timer(1);
    let heartbeat = cluster.network.drain(..).find(|sent| sent.to == NodeId(2)).expect("a heartbeat");
    cluster.inject_message(1, 2, heartbeat.message);
    assert!(cluster.network.is_empty());

    cluster.sync_all_writes(NodeId(2));
    assert_eq!(cluster.network.len(), 1);
}

#[test]
fn unchanged_promise_is_not_written_again() {
    let mut cluster = cluster_led_by_n1(DEFAULTS);
    cluster.slow_disks.push(NodeId(2));
    cluster.fire_timer(1);
    cluster.deliver_all();
    assert!(cluster.node(2).outbox.writes.is_empty());
}

#[test]
fn expired_promise_does_not_delay_later_restarts() {
    let mut cluster = cluster_with_node_settings([LONG_TIMEOUT; 3]);
    cluster.restart(NodeId(2));
    advance_ms(&mut cluster, 1_000);
    cluster.fire_timer(1);
    cluster.deliver_all();
    cluster.restart(NodeId(2));
    advance_ms(&mut cluster, 150);
    assert!(grants_vote(&mut cluster));
}

/// Round numbers start again in each term. The rejection of an old request carries the current term, but its sender has
/// promised nothing.
#[test]
fn stale_term_rejection_acknowledges_no_round() {
    let mut cluster = cluster_led_by_n1(DEFAULTS);
    cluster.fire_timer(1);
    let delayed = cluster.network.drain(..).find(|sent| sent.to == NodeId(2)).expect("a heartbeat");
    cluster.isolate(1);
    cluster.elect(1);
    advance_ms(&mut cluster, 200);
    let quorum_read = cluster.read(1, ReadConsistency::Index);
    cluster.network.clear();
    cluster.inject_message(1, 2, delayed.message);
    cluster.deliver_all();
    assert!(!has_lease(&mut cluster));
    assert_eq!(cluster.served_index(1, quorum_read), None);
}
