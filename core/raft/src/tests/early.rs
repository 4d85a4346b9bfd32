//! Tests for early acknowledgement of relaxed commands.

use quorumscope_base::entry::DurabilityClass;
use quorumscope_base::protocol::{Outcome, Role};
use quorumscope_base::types::{LogIndex, RequestNumber, Term};

use super::cluster::{Cluster, n};
use crate::{Event, Rule};

fn led() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster
}

fn accepted(index: u64, term: u64) -> Outcome {
    Outcome::Accepted { index: LogIndex(index), term: Term(term) }
}

/// Returns n1's responses to request `number`, in order.
fn told(cluster: &Cluster, number: RequestNumber) -> Vec<Outcome> {
    let responses = cluster.responses(1).into_iter();
    responses.filter(|(asked, _)| *asked == number).map(|(_, outcome)| outcome).collect()
}

#[test]
fn relaxed_command_gets_early_ack_then_result() {
    let mut cluster = led();
    let number = cluster.propose_as(1, DurabilityClass::Relaxed);
    assert_eq!(told(&cluster, number), [accepted(2, 1)]);
    assert_eq!(cluster.commit(1), 1, "no other node has the entry");
    let why = Event::AcknowledgedEarly { index: LogIndex(2), term: Term(1), commit: LogIndex(1) };
    assert!(cluster.has_event(1, |event| *event == why));
    cluster.deliver();
    assert!(matches!(&told(&cluster, number)[..], [_, Outcome::Applied { index: LogIndex(2), .. }]));
}

#[test]
fn critical_command_gets_no_early_ack() {
    let mut cluster = led();
    let number = cluster.propose_as(1, DurabilityClass::Critical);
    assert_eq!(told(&cluster, number), []);
}

/// An early acknowledgement guarantees only that the command is durable on the leader.
#[test]
fn early_ack_waits_for_leader_disk() {
    for rule_on in [true, false] {
        let mut cluster = if rule_on { Cluster::new(3) } else { Cluster::without(3, Rule::EarlyAnswerIsDurable) };
        cluster.elect(1);
        cluster.slow_disks.push(n(1));
        let first = cluster.propose_as(1, DurabilityClass::Relaxed);
        let second = cluster.propose_as(1, DurabilityClass::Relaxed);
        assert_eq!(told(&cluster, first).is_empty(), rule_on, "only the rule holds it back");
        cluster.sync_one(n(1));
        assert_eq!((told(&cluster, first), told(&cluster, second).is_empty()), (vec![accepted(2, 1)], rule_on));
        cluster.sync_one(n(1));
        assert_eq!(told(&cluster, second), [accepted(3, 1)]);
    }
}

/// The followers are faster than the leader's disk, so the command commits before it could be acknowledged early.
#[test]
fn committed_command_gets_no_early_ack() {
    let mut cluster = led();
    cluster.slow_disks.push(n(1));
    let number = cluster.propose_as(1, DurabilityClass::Relaxed);
    cluster.deliver();
    assert_eq!((cluster.commit(1), told(&cluster, number)), (2, vec![]));
    cluster.sync(n(1));
    assert!(matches!(&told(&cluster, number)[..], [Outcome::Applied { .. }]));
}

#[test]
fn lost_early_acked_command_is_reported_unknown() {
    let mut cluster = led();
    let number = cluster.propose_as(1, DurabilityClass::Relaxed);
    cluster.network.clear();
    cluster.elect(2);
    cluster.deliver();
    assert_eq!((cluster.role(2), cluster.terms(1)), (Role::Leader, vec![1, 2]), "the entry was overwritten");
    assert_eq!(told(&cluster, number), [accepted(2, 1), Outcome::Unknown]);
}

/// A re-elected leader sends no further responses for proposals from its earlier term.
#[test]
fn reelected_leader_sends_no_early_ack_for_old_term() {
    let mut cluster = led();
    cluster.slow_disks.push(n(1));
    let number = cluster.propose_as(1, DurabilityClass::Relaxed);
    cluster.network.clear();
    cluster.elect(2);
    assert_eq!(cluster.role(1), Role::Follower);
    cluster.slow_disks.clear();
    cluster.sync(n(1));
    cluster.time_out(2);
    cluster.deliver();
    cluster.transfer(2, 1);
    cluster.deliver();
    assert_eq!(cluster.role(1), Role::Leader);
    assert_eq!(told(&cluster, number), [Outcome::Unknown]);
}

#[test]
fn mixed_batch_acks_only_relaxed_commands_early() {
    let mut cluster = led();
    let classes = [DurabilityClass::Relaxed, DurabilityClass::Critical, DurabilityClass::Relaxed];
    let numbers = classes.map(|class| (class, cluster.propose_as(1, class)));
    for (class, number) in numbers {
        assert_eq!(told(&cluster, number).len(), usize::from(class == DurabilityClass::Relaxed));
    }
    cluster.propose_mixed(1, &classes);
    let told = cluster.responses(1).into_iter().map(|(_, outcome)| outcome);
    assert_eq!(told.collect::<Vec<_>>(), [2, 4, 5, 7].map(|index| accepted(index, 1)));
}
