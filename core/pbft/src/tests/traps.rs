//! Regression tests for bugs that other systems have shipped (traps 27 to 31). `safety` and `liveness` cover the
//! remaining cases.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{NodeId, Sequence, Term};
use quorumscope_bft::StableCheckpoint;

use super::cluster::{Cluster, ClusterExt as _, LoneReplica, node_id};
use super::messages::{certificate, change, hash, ordered, ordered_at, prepared, stable, vote};
use crate::{Event, Message, PrePrepare, Stable, ViewChange, VoteTarget, plan_new_view};

fn quorum() -> ByzantineQuorum {
    ByzantineQuorum::new(&[1, 2, 3, 4].map(NodeId), false)
}

/// The view-change messages report different low watermarks.
#[test]
fn new_view_starts_at_highest_checkpoint_and_fills_gaps() {
    let all = &[1, 2, 3];
    let changes = [
        change(1, 4, &[prepared(0, 6, 1, all), prepared(1, 9, 1, all)]),
        change(2, 8, &[prepared(2, 11, 2, all)]),
        change(3, 0, &[prepared(0, 3, 3, all), prepared(4, 9, 4, all), prepared(1, 11, 5, all)]),
    ];
    let null = hash(0);
    let leads_to = plan_new_view(&changes, null, true);
    assert_eq!(leads_to.stable.expect("proven").checkpoint.sequence, Sequence(8));
    let values: Vec<_> = leads_to.values.iter().map(|(sequence, hash, _)| (sequence.0, *hash)).collect();
    assert_eq!(values, [(9, hash(4)), (10, null), (11, hash(2))], "the highest view wins, and a gap is null");
    assert_eq!(plan_new_view(&changes[1..2], null, true).values.len(), 3, "9 and 10 are null");
    assert_eq!(plan_new_view(&[change(1, 8, &[])], null, true).values, []);
}

/// An invalid certificate invalidates its own view-change message, but no other.
#[test]
fn view_change_with_invalid_proof_is_rejected() {
    let good = prepared(0, 5, 1, &[1, 2, 3]);
    let is_well_formed = |change: &ViewChange| change.is_well_formed(&quorum(), 16, None);
    assert!(is_well_formed(&change(2, 4, &[Arc::clone(&good), prepared(1, 6, 2, &[2, 3, 4])])));
    for bad in [
        prepared(0, 6, 2, &[1, 2]),
        prepared(0, 6, 2, &[2, 3, 4]),
        prepared(0, 6, 2, &[1, 2, 9]),
        prepared(5, 6, 2, &[1, 2, 3]),
        prepared(0, 21, 2, &[1, 2, 3]),
        prepared(0, 5, 2, &[1, 2, 3]),
    ] {
        assert!(!is_well_formed(&change(2, 4, &[Arc::clone(&good), Arc::clone(&bad)])), "{bad:?}");
    }
    assert!(!is_well_formed(&change(2, 5, &[good])), "the entry is not above the checkpoint");
    assert!(!is_well_formed(&change(9, 0, &[])), "a non-member");
    let weak = Arc::new(StableCheckpoint { certificate: certificate(&[1, 2]), ..(*stable(4)).clone() });
    assert!(!is_well_formed(&ViewChange { stable: Some(weak), ..(*change(2, 4, &[])).clone() }));
}

/// The primary advances its window first, so its pre-prepares arrive above a backup's high watermark.
#[test]
fn backup_recovers_pre_prepares_beyond_window() {
    let mut cluster = Cluster::new(4, 1);
    // Replica 4 receives no checkpoint messages, so its window advances only when it polls its peers.
    cluster.drop_messages(|_, to, message| to == node_id(4) && matches!(message, Message::Checkpoint(_)));
    for number in 1..=40 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(8);
    }
    cluster.wait_for(2_000, Cluster::all_done);
    cluster.run_millis(1_500);
    assert_eq!(cluster.executed(4), cluster.executed(1));
    assert_eq!(cluster.view(4), 0);
    cluster.assert_agreement();
}

/// A view change drops a batch that was not prepared. The next view orders its requests again without a client retry.
#[test]
fn unprepared_request_is_reproposed_in_next_view() {
    let mut cluster = Cluster::new(4, 1);
    cluster.retry_ms = None;
    cluster.drop_messages(|_, _, message| matches!(message, Message::Prepare(vote) if vote.subject.view == Term(0)));
    cluster.submit_at(&[1, 2, 3, 4].map(node_id), 1, &[1]);
    cluster.run_millis(60);
    assert!((2..=4).all(|node| cluster.has_event(node, |event| matches!(event, Event::PrePrepareAccepted { .. }))));
    assert!(!(1..=4).any(|node| cluster.has_event(node, |event| matches!(event, Event::Prepared { .. }))));
    cluster.wait_for(5_000, Cluster::all_done);
    assert!(cluster.view(2) > 0);
    cluster.assert_agreement();
}

fn accepted(events: &[Event]) -> Vec<u64> {
    let accepted = events.iter().filter_map(|event| match event {
        Event::PrePrepareAccepted { sequence, .. } => Some(sequence.0),
        _ => None,
    });
    accepted.collect()
}

/// If the primary advances its window first, a backup buffers the pre-prepares that fall into the window after its next
/// checkpoint.
#[test]
fn pre_prepares_are_buffered_until_next_checkpoint() {
    let mut replica = LoneReplica::new(2);
    for sequence in 1..=16 {
        assert_eq!(accepted(&replica.receive(1, Message::PrePrepare(ordered_at(0, sequence)))), [sequence]);
    }
    for sequence in 17..=30 {
        assert!(accepted(&replica.receive(1, Message::PrePrepare(ordered_at(0, sequence)))).is_empty());
    }
    assert_eq!(replica.replica.held().0, 20, "four numbers more than the window, and no others");
    let proof = Stable { proof: stable(4), gone: false };
    assert_eq!(accepted(&replica.receive(3, Message::Stable(Box::new(proof)))), [17, 18, 19, 20]);
}

/// A pre-prepare that arrives before its new-view message is buffered, and the primary of a later view cannot evict it.
#[test]
fn early_pre_prepare_of_next_view_is_kept() {
    let mut replica = LoneReplica::new(4);
    for view in [2, 1, 4, 2] {
        assert!(accepted(&replica.receive(2, Message::PrePrepare(ordered_at(view, 1)))).is_empty());
    }
    assert_eq!(replica.replica.early(Sequence(1)), Some(Term(1)));
}

fn is_prepared(events: &[Event]) -> bool {
    events.iter().any(|event| matches!(event, Event::Prepared { .. }))
}

fn is_committed(events: &[Event]) -> bool {
    events.iter().any(|event| matches!(event, Event::Committed { .. }))
}

/// The pre-prepare is the primary's vote, so a prepare from the primary is not counted again.
#[test]
fn primary_prepare_is_not_counted_twice() {
    let (mut replica, signed) = (LoneReplica::new(2), ordered());
    let subject = signed.target();
    assert!(!is_prepared(&replica.receive(1, Message::PrePrepare(signed))));
    assert!(!is_prepared(&replica.receive(1, Message::Prepare(vote(subject)))), "a duplicate prepare");
    let elsewhere = VoteTarget { hash: hash(9), ..subject };
    assert!(!is_prepared(&replica.receive(3, Message::Prepare(vote(elsewhere)))), "another digest");
    assert!(!is_prepared(&replica.receive(3, Message::Prepare(vote(subject)))), "only a voter's first prepare counts");
    assert!(is_prepared(&replica.receive(4, Message::Prepare(vote(subject)))));
}

/// Commits that arrive early take effect only once the batch is prepared locally.
#[test]
fn commits_count_only_after_prepared() {
    let (mut replica, signed) = (LoneReplica::new(2), ordered());
    let subject = signed.target();
    for from in [1, 3, 4] {
        assert!(!is_committed(&replica.receive(from, Message::Commit(vote(subject)))));
    }
    assert!(!is_committed(&replica.receive(1, Message::PrePrepare(signed))));
    assert!(is_committed(&replica.receive(3, Message::Prepare(vote(subject)))));
}

/// A request that a client retries after a view change is executed once and returns the same result.
#[test]
fn request_ordered_twice_executes_once() {
    let mut cluster = Cluster::new(4, 1);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.submit_to_first_voter(1, &[2]);
    cluster.wait_for(1_000, Cluster::all_done);
    let result = |cluster: &Cluster| cluster.accepted_replies().swap_remove(1).result;
    let before = result(&cluster);
    let applied = cluster.applied.len();
    // A restart loses the cached replies and keeps the sessions.
    (1..=4).for_each(|node| cluster.restart(node));
    cluster.crash(1);
    cluster.submit_at(&[2, 3, 4].map(node_id), 1, &[2]);
    cluster.submit_at(&[2, 3, 4].map(node_id), 1, &[3]);
    cluster.wait_for(5_000, Cluster::all_done);
    assert_eq!(result(&cluster), before, "request 2 has the same result");
    assert!(cluster.applied.len() > applied);
    cluster.assert_agreement();
}

/// A restarted replica waits for a request that the others have already replied to. The primary orders it again, and
/// there is no view change.
#[test]
fn forgotten_duplicate_causes_no_view_change() {
    let mut cluster = Cluster::new(4, 1);
    for number in 1..=8 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(30);
    }
    cluster.run_millis(200);
    cluster.restart(4);
    cluster.run_millis(200);
    cluster.retry_ms = None;
    let before = cluster.executed(1);
    let old = cluster.bundle(1, &[2]);
    cluster.request(node_id(4), &old);
    cluster.run_millis(50);
    assert_eq!(cluster.replica(4).replica().waiting, 1);
    cluster.run_millis(1_000);
    assert_eq!(cluster.replica(4).replica().waiting, 0);
    assert_eq!([cluster.view(1), cluster.view(4), cluster.executed(1) - before], [0, 0, 1]);
    cluster.assert_agreement();
}

/// Like the previous test, but in a busy cluster: progress on other requests must not prevent this one from being
/// ordered again.
#[test]
fn forgotten_duplicate_causes_no_view_change_under_load() {
    let mut cluster = Cluster::new(4, 1);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.submit_to_first_voter(2, &[1]);
    cluster.run_millis(200);
    cluster.restart(4);
    cluster.run_millis(200);
    cluster.retry_ms = None;
    let old = cluster.bundle(1, &[1]);
    cluster.request(node_id(4), &old);
    for number in 2..=40 {
        cluster.submit_to_first_voter(2, &[number]);
        cluster.run_millis(25);
    }
    assert_eq!(cluster.replica(4).replica().waiting, 0);
    assert_eq!([cluster.view(1), cluster.view(4)], [0, 0]);
    cluster.assert_agreement();
}

/// A duplicate request reaches a replica that has executed it but cannot reply until its disk write completes. The
/// duplicate must not enter the pool, where it would start the request timer.
#[test]
fn duplicate_of_executed_request_is_not_queued() {
    let mut cluster = Cluster::new(4, 1);
    cluster.retry_ms = None;
    cluster.slow.insert(node_id(4));
    cluster.submit_to_first_voter(1, &[1]);
    cluster.run_millis(100);
    assert_eq!(cluster.executed(4), 1);
    let copy = cluster.bundle(1, &[1]);
    cluster.request(node_id(4), &copy);
    assert_eq!(cluster.replica(4).replica().waiting, 0);
}

/// A checkpoint covers the results that clients have received.
#[test]
fn checkpoint_hash_covers_client_sessions() {
    let mut with = Cluster::new(4, 1);
    with.submit_to_first_voter(1, &[1]);
    assert!(with.run_until(1_000, Cluster::all_done));
    let machine = with.node(1).machine().clone();
    let forgetful = machine.clone().without_sessions_in_snapshots();
    assert_ne!(Hash256::of(&machine.snapshot()), Hash256::of(&forgetful.snapshot()));
}

/// Memory use stays bounded under messages for far-future views and sequence numbers.
#[test]
fn far_future_messages_use_bounded_memory() {
    let mut replica = LoneReplica::new(2);
    let signed = ordered();
    for far in (1..2_000).map(|far| far * 1_000) {
        let subject = VoteTarget { view: Term(far), sequence: Sequence(far), hash: hash(1) };
        for from in [1, 3, 4] {
            replica.receive(from, Message::Prepare(vote(subject)));
            replica.receive(from, Message::Commit(vote(subject)));
            replica.receive(from, Message::Prepare(vote(VoteTarget { sequence: Sequence(far % 16), ..subject })));
        }
        let pre_prepare = PrePrepare { view: Term(far), sequence: Sequence(1), ..signed.clone() };
        replica.receive(1, Message::PrePrepare(pre_prepare));
        let change = ViewChange { view: Term(far), replica: node_id(3), ..(*change(3, 0, &[])).clone() };
        replica.receive(3, Message::ViewChange(Arc::new(change)));
    }
    let (slots, changes, words) = replica.replica.held();
    assert!(slots <= 16 && changes <= 4 && words == 0, "{slots} slots, {changes} view changes, {words} checkpoints");
}
