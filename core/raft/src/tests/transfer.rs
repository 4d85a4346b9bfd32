//! Leadership transfer: thesis §3.10.

use quorumscope_base::protocol::{Outcome, ReadConsistency, Role, TransferRejection};
use quorumscope_base::types::{NodeId, Term};

use super::cluster::Cluster;
use crate::{Event, Message, Rule, TimeoutNow};

fn cluster_led_by_n1() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster
}

/// §3.10: the transfer target wins even though the other nodes have recently heard from the leader.
#[test]
fn transfer_elects_target_without_pre_vote() {
    let mut cluster = cluster_led_by_n1();
    cluster.transfer_leadership(1, 3);
    cluster.deliver_all();
    assert_eq!((cluster.role(3), cluster.role(1), cluster.term(3)), (Role::Leader, Role::Follower, 2));
    assert_eq!(cluster.node(1).protocol().leader(), Some(NodeId(3)));
    assert!(!cluster.has_event(3, |event| matches!(event, Event::BecamePreCandidate { .. })));
}

/// §3.10, steps 1 and 2: the leader takes no new requests, and brings the target up to date first.
#[test]
fn lagging_target_catches_up_before_timeout_now() {
    let mut cluster = cluster_led_by_n1();
    for _ in 0..3 {
        cluster.propose(1);
    }
    cluster.deliver_among(&[1, 2]);
    cluster.transfer_leadership(1, 3);
    let has_sent_timeout_now =
        |cluster: &Cluster| cluster.has_event(1, |event| matches!(event, Event::TimeoutNowSent { .. }));
    assert!(!has_sent_timeout_now(&cluster));

    cluster.fire_timer(1);
    cluster.deliver_all();
    assert!(has_sent_timeout_now(&cluster));
    assert_eq!((cluster.role(3), cluster.log_terms(3)), (Role::Leader, vec![1, 1, 1, 1, 2]));
}

#[test]
fn proposals_are_rejected_during_transfer() {
    let mut cluster = cluster_led_by_n1();
    cluster.transfer_leadership(1, 3);
    let number = cluster.propose(1);
    assert_eq!(cluster.responses(1), [(number, Outcome::NotLeader { leader: Some(NodeId(3)) })]);
    assert_eq!(cluster.log_terms(1), [1]);
}

/// §3.10: if the transfer does not complete within an election timeout, the leader resumes.
#[test]
fn transfer_aborts_after_election_timeout() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::TransferHasDeadline) };
        cluster.elect(1);
        cluster.transfer_leadership(1, 3);
        for _ in 0..8 {
            cluster.deliver_among(&[1, 2]);
            cluster.fire_timer(1);
        }
        assert_eq!(cluster.has_event(1, |event| matches!(event, Event::TransferAborted { .. })), rule_on);

        cluster.deliver_among(&[1, 2]);
        cluster.propose(1);
        assert_eq!(cluster.log_terms(1).len() == 2, rule_on, "only the rule lets the leader resume");
    }
}

/// Known pitfall: the transfer state must be cleared when the leader steps down.
#[test]
fn reelected_leader_accepts_proposals() {
    let mut cluster = cluster_led_by_n1();
    cluster.transfer_leadership(1, 3);
    cluster.deliver_all();
    assert_eq!(cluster.role(3), Role::Leader);

    cluster.transfer_leadership(3, 1);
    cluster.deliver_all();
    assert_eq!((cluster.role(1), cluster.term(1)), (Role::Leader, 3));
    let before = cluster.log_terms(1).len();
    cluster.propose(1);
    assert_eq!(cluster.log_terms(1).len(), before + 1);
}

/// Known pitfall: sending TimeoutNow must end the lease, even if the transfer is later aborted.
#[test]
fn timeout_now_ends_lease_for_term() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::LeaseEndsAtTransfer) };
        cluster.elect(1);
        cluster.fire_timer(1);
        cluster.deliver_all();
        cluster.transfer_leadership(1, 3);
        cluster.network.clear();
        let number = cluster.read(1, ReadConsistency::Lease);
        assert_eq!(cluster.served_index(1, number).is_none(), rule_on, "only the rule ends it");

        // The lease stays revoked after the transfer is aborted and a quorum responds again.
        for _ in 0..8 {
            cluster.deliver_among(&[1, 2]);
            cluster.fire_timer(1);
        }
        cluster.deliver_among(&[1, 2]);
        let number = cluster.read(1, ReadConsistency::Lease);
        assert_eq!(cluster.served_index(1, number).is_none(), rule_on);
    }
}

/// Known pitfall: a delayed heartbeat from the old leader must not revert the target to follower.
#[test]
fn late_heartbeat_does_not_stop_target_campaign() {
    let mut cluster = cluster_led_by_n1();
    cluster.fire_timer(1);
    let heartbeat = cluster.network.iter().find(|envelope| envelope.to == NodeId(3)).expect("a heartbeat").clone();
    cluster.deliver_all();
    cluster.transfer_leadership(1, 3);
    let timeout_now = cluster.network.pop_back().expect("the TimeoutNow message").message;
    cluster.inject_message(1, 3, timeout_now);
    cluster.inject_message(1, 3, heartbeat.message);
    assert_eq!((cluster.role(3), cluster.term(3)), (Role::Candidate, 2));

    cluster.deliver_all();
    assert_eq!(cluster.role(3), Role::Leader);
}

#[test]
fn stale_timeout_now_is_ignored() {
    let mut cluster = cluster_led_by_n1();
    cluster.transfer_leadership(1, 3);
    cluster.deliver_all();
    cluster.inject_message(1, 2, Message::TimeoutNow(TimeoutNow { term: Term(1) }));
    assert_eq!((cluster.role(2), cluster.term(2)), (Role::Follower, 2));
}

#[test]
fn invalid_transfer_is_rejected_with_reason() {
    let mut cluster = cluster_led_by_n1();
    cluster.transfer_leadership(2, 3);
    cluster.transfer_leadership(1, 1);
    cluster.transfer_leadership(1, 9);
    cluster.transfer_leadership(1, 2);
    cluster.transfer_leadership(1, 3);
    let has_rejected = |node, expected_reason| {
        cluster.has_event(
            node,
            |event| matches!(event, Event::TransferRejected { reason, .. } if *reason == expected_reason),
        )
    };
    assert!(has_rejected(2, TransferRejection::NotLeader));
    assert!(has_rejected(1, TransferRejection::LeadsAlready));
    assert!(has_rejected(1, TransferRejection::NotAVoter));
    assert!(has_rejected(1, TransferRejection::UnderWay(NodeId(2))));
}
