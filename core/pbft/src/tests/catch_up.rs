//! Tests of when a replica polls its peers, and of what they retransmit.

use std::sync::Arc;

use quorumscope_base::protocol::Input;
use quorumscope_base::types::{NodeId, Sequence, Term, TimeDelta};
use quorumscope_testing::bundle;

use super::cluster::{LoneReplica, settings};
use super::messages::{
    committed_batch, first_pre_prepare, new_view, pre_prepare_at, prepare_certificate, test_hash, view_change, vote,
};
use crate::{Event, IgnoreReason, Message, StatusReport};

#[test]
fn replica_waits_for_pending_request_or_unfinished_slot() {
    let prepare = Input::Receive { from: NodeId(3), message: Message::Prepare(vote(first_pre_prepare().target())) };
    for input in [prepare, Input::Requests(vec![bundle(1, &[1], 3)])] {
        let mut backup = LoneReplica::new(2);
        backup.replica.slots.at(Sequence(1));
        assert!(!backup.replica.is_waiting(), "a blank slot is not unfinished");
        backup.step(input);
        assert!(backup.replica.is_waiting());
    }
}

#[test]
fn message_from_peer_that_is_ahead_causes_early_poll() {
    let report = |view| Message::StatusReport(Box::new(StatusReport { view: Term(view), ..StatusReport::default() }));
    let beyond_window = Message::PrePrepare(pre_prepare_at(Term(0), Sequence(100)));
    for (message, is_ahead) in [(report(0), false), (report(1), true), (beyond_window, true)] {
        let mut backup = LoneReplica::new(2);
        backup.step(Input::DeadlineReached);
        let idle_poll = backup.replica.timers.poll_at;
        backup.receive(1, message.clone());
        assert_eq!(backup.replica.timers.poll_at < idle_poll, is_ahead, "{message:?}");
    }
}

#[test]
fn status_report_acknowledges_view_change_of_its_receiver() {
    let mut backup = LoneReplica::new(4);
    backup.receive(3, Message::ViewChange(view_change(NodeId(3), Sequence(0), &[])));
    backup.now.mono = backup.replica.timers.poll_at;
    let mut acknowledged = Vec::new();
    for (to, message) in backup.step_and_collect_messages(Input::DeadlineReached) {
        if let Message::StatusReport(report) = message {
            acknowledged.push((to, report.view_change.0));
        }
    }
    assert_eq!(acknowledged, [(1, 0), (2, 0), (3, 5)]);
}

#[test]
fn status_report_is_answered_with_own_votes() {
    let mut backup = LoneReplica::new(2);
    backup.receive(1, Message::PrePrepare(first_pre_prepare()));
    let responses = backup
        .step_and_collect_messages(Input::Receive { from: NodeId(3), message: Message::StatusReport(Box::default()) });
    assert!(responses.iter().any(|response| matches!(response, (3, Message::Prepare(_)))), "{responses:?}");
}

#[test]
fn missing_body_of_new_view_is_requested_from_signers() {
    let mut backup = LoneReplica::new(4);
    let message = Message::NewView(Arc::new(new_view(
        &[1, 2, 3],
        &[prepare_certificate(Term(0), Sequence(1), test_hash(7), &[1, 2, 3])],
    )));
    let mut requests = backup.step_and_collect_messages(Input::Receive { from: NodeId(2), message });
    requests.retain(|(_, message)| matches!(message, Message::FetchValues(_)));
    assert_eq!(requests, [1, 2].map(|to| (to, Message::FetchValues(vec![(Sequence(1), test_hash(7))]))));
}

#[test]
fn body_requests_are_served_twice_per_retransmission_interval() {
    let mut backup = LoneReplica::new(2);
    backup.receive(1, Message::PrePrepare(first_pre_prepare()));
    let ignored = Event::Ignored { from: NodeId(3), reason: IgnoreReason::NotNeeded };
    for is_ignored in [false, true, false, true] {
        let events = backup.receive(3, Message::FetchValues(vec![(Sequence(1), first_pre_prepare().value.hash())]));
        assert_eq!(events.contains(&ignored), is_ignored);
        backup.now.mono = backup.now.mono + TimeDelta(settings(4).retransmit.0 / 4);
    }
}

#[test]
fn committed_batch_is_accepted_up_to_high_watermark() {
    let mut backup = LoneReplica::new(4);
    for (sequence, is_accepted) in [(16, true), (17, false)] {
        backup.receive(1, committed_batch(sequence));
        assert_eq!(backup.replica.committed(Sequence(sequence)).is_some(), is_accepted);
    }
}
