//! Tests of catch-up tracking and of detecting peers that lost entries.

use super::*;

const PEER: NodeId = NodeId(2);

/// Whether a commit index is the cluster's current one, or only a lower bound.
const CURRENT: bool = true;
const LOWER_BOUND: bool = false;

fn term_and_round(term: u64, round: u64) -> ResponseOrder {
    ResponseOrder { term: Term(term), round }
}

/// Installing a snapshot does not count as catching up.
#[test]
fn catch_up_target_rises_until_log_is_current() {
    let mut tracker = ProgressTracker::default();
    assert_eq!(tracker.catching_up_to(LogIndex(7)), Some(LogIndex(7)));
    tracker.on_commit(LogIndex(136), LOWER_BOUND, LogIndex(136));
    assert!(tracker.catching_up_to(LogIndex(136)).is_some());
    tracker.on_commit(LogIndex(242), CURRENT, LogIndex(140));
    tracker.on_commit(LogIndex(250), CURRENT, LogIndex(250));
    assert_eq!(tracker.catching_up_to(LogIndex(242)), Some(LogIndex(250)));
    tracker.on_commit(LogIndex(260), CURRENT, LogIndex(261));
    assert_eq!(tracker.catching_up_to(LogIndex(250)), None, "a busy replica applies a little later");
}

#[test]
fn lagging_replica_must_catch_up_again() {
    let mut tracker = ProgressTracker::default();
    tracker.on_commit(LogIndex(5), CURRENT, LogIndex(5));
    assert_eq!(tracker.catching_up_to(LogIndex(5)), None);
    tracker.on_commit(LogIndex(90), CURRENT, LogIndex(5));
    assert_eq!(tracker.catching_up_to(LogIndex(5)), Some(LogIndex(90)));
}

#[test]
fn stale_or_other_term_rejection_reports_no_loss() {
    let mut tracker = ProgressTracker::default();
    assert_eq!(tracker.on_log_ends_by(PEER, term_and_round(1, 9), LogIndex(0)), None);
    tracker.on_durable_through(PEER, term_and_round(2, 5), LogIndex(37));
    for (response_order, held) in [
        (term_and_round(2, 5), 3),
        (term_and_round(2, 4), 3),
        (term_and_round(1, 9), 3),
        (term_and_round(3, 9), 3),
        (term_and_round(2, 6), 37),
    ] {
        assert_eq!(tracker.on_log_ends_by(PEER, response_order, LogIndex(held)), None, "{response_order:?}");
    }
    tracker.on_durable_through(PEER, term_and_round(3, 1), LogIndex(30));
    assert_eq!(
        tracker.on_log_ends_by(PEER, term_and_round(3, 2), LogIndex(30)),
        None,
        "a later term replaced the entries"
    );
}

/// A heartbeat overtakes a large append, and the follower's two responses change places too.
#[test]
fn only_request_sent_after_acknowledgement_shows_loss() {
    let log = Log::with_base(crate::snapshot::LogBase::NONE, &[]);
    let acknowledgement = ProgressHint::DurableThrough(term_and_round(2, 5), LogIndex(37));
    let rejection = |round| ProgressHint::EndsAtOrBefore(term_and_round(2, round), LogIndex(3));
    let loss = LogLoss { node: PEER, term: Term(2), acknowledged: LogIndex(37), held: LogIndex(3) };
    let leads_term = |term| Some((Term(term), 8));

    for (heartbeat_round, loss_in_round_9) in [(leads_term(2), Some(loss)), (leads_term(3), None), (None, None)] {
        let mut tracker = ProgressTracker::default();
        tracker.on_hint(PEER, acknowledgement, heartbeat_round, &log);
        for round in 5..=8 {
            assert_eq!(tracker.on_hint(PEER, rejection(round), heartbeat_round, &log), None);
        }
        assert_eq!(tracker.on_hint(PEER, rejection(9), heartbeat_round, &log), loss_in_round_9);
    }
}
