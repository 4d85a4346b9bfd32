//! Tests for early acknowledgement of relaxed commands.

use quorumscope_base::entry::DurabilityClass;
use quorumscope_base::protocol::{Outcome, Role};
use quorumscope_base::types::{LogIndex, NodeId, RequestNumber, Term};

use super::cluster::Cluster;
use crate::{Event, Rule};

fn cluster_led_by_n1() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster
}

fn accepted(index: u64, term: u64) -> Outcome {
    Outcome::Accepted { index: LogIndex(index), term: Term(term) }
}

/// Returns n1's responses to request `number`, in order.
fn responses_to(cluster: &Cluster, number: RequestNumber) -> Vec<Outcome> {
    let responses = cluster.responses(1).into_iter();
    responses.filter(|(request_number, _)| *request_number == number).map(|(_, outcome)| outcome).collect()
}

#[test]
fn relaxed_command_gets_early_ack_then_result() {
    let mut cluster = cluster_led_by_n1();
    let number = cluster.propose_with_class(1, DurabilityClass::Relaxed);
    assert_eq!(responses_to(&cluster, number), [accepted(2, 1)]);
    assert_eq!(cluster.commit_index(1), 1, "no other node has the entry");

    let expected_event = Event::AcknowledgedEarly { index: LogIndex(2), term: Term(1), commit: LogIndex(1) };
    assert!(cluster.has_event(1, |event| *event == expected_event));
    cluster.deliver_all();
    assert!(matches!(&responses_to(&cluster, number)[..], [_, Outcome::Applied { index: LogIndex(2), .. }]));
}

#[test]
fn critical_command_gets_no_early_ack() {
    let mut cluster = cluster_led_by_n1();
    let number = cluster.propose_with_class(1, DurabilityClass::Critical);
    assert_eq!(responses_to(&cluster, number), []);
}

/// An early acknowledgement guarantees only that the command is durable on the leader.
#[test]
fn early_ack_waits_for_leader_disk() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(3) } else { Cluster::without_rule(3, Rule::EarlyAnswerIsDurable) };
        cluster.elect(1);
        cluster.slow_disks.push(NodeId(1));
        let first = cluster.propose_with_class(1, DurabilityClass::Relaxed);
        let second = cluster.propose_with_class(1, DurabilityClass::Relaxed);
        assert_eq!(responses_to(&cluster, first).is_empty(), rule_on, "only the rule holds it back");

        cluster.sync_next_write(NodeId(1));
        assert_eq!(
            (responses_to(&cluster, first), responses_to(&cluster, second).is_empty()),
            (vec![accepted(2, 1)], rule_on)
        );
        cluster.sync_next_write(NodeId(1));
        assert_eq!(responses_to(&cluster, second), [accepted(3, 1)]);
    }
}

/// The followers are faster than the leader's disk, so the command commits before it could be acknowledged early.
#[test]
fn committed_command_gets_no_early_ack() {
    let mut cluster = cluster_led_by_n1();
    cluster.slow_disks.push(NodeId(1));
    let number = cluster.propose_with_class(1, DurabilityClass::Relaxed);
    cluster.deliver_all();
    assert_eq!((cluster.commit_index(1), responses_to(&cluster, number)), (2, vec![]));
    cluster.sync_all_writes(NodeId(1));
    assert!(matches!(&responses_to(&cluster, number)[..], [Outcome::Applied { .. }]));
}

#[test]
fn lost_early_acked_command_is_reported_unknown() {
    let mut cluster = cluster_led_by_n1();
    let number = cluster.propose_with_class(1, DurabilityClass::Relaxed);
    cluster.network.clear();
    cluster.elect(2);
    cluster.deliver_all();
    assert_eq!((cluster.role(2), cluster.log_terms(1)), (Role::Leader, vec![1, 2]), "the entry was overwritten");
    assert_eq!(responses_to(&cluster, number), [accepted(2, 1), Outcome::Unknown]);
}

/// A re-elected leader sends no further responses for proposals from its earlier term.
#[test]
fn reelected_leader_sends_no_early_ack_for_old_term() {
    let mut cluster = cluster_led_by_n1();
    cluster.slow_disks.push(NodeId(1));
    let number = cluster.propose_with_class(1, DurabilityClass::Relaxed);
    cluster.network.clear();
    cluster.elect(2);
    assert_eq!(cluster.role(1), Role::Follower);

    cluster.slow_disks.clear();
    cluster.sync_all_writes(NodeId(1));
    cluster.fire_timer(2);
    cluster.deliver_all();
    cluster.transfer_leadership(2, 1);
    cluster.deliver_all();
    assert_eq!(cluster.role(1), Role::Leader);
    assert_eq!(responses_to(&cluster, number), [Outcome::Unknown]);
}

#[test]
fn mixed_batch_acks_only_relaxed_commands_early() {
    let mut cluster = cluster_led_by_n1();
    let classes = [DurabilityClass::Relaxed, DurabilityClass::Critical, DurabilityClass::Relaxed];
    let numbers = classes.map(|class| (class, cluster.propose_with_class(1, class)));
    for (class, number) in numbers {
        assert_eq!(responses_to(&cluster, number).len(), usize::from(class == DurabilityClass::Relaxed));
    }
    cluster.propose_mixed(1, &classes);
    let outcomes = cluster.responses(1).into_iter().map(|(_, outcome)| outcome);
    assert_eq!(outcomes.collect::<Vec<_>>(), [2, 4, 5, 7].map(|index| accepted(index, 1)));
}
