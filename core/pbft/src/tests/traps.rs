//! Regression tests for bugs that other systems have shipped (traps 27 to 31). `safety` and `liveness` cover the
//! remaining cases.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{NodeId, Sequence, Term};
use quorumscope_bft::StableCheckpoint;

use super::cluster::{Cluster, ClusterExt as _, LoneReplica, SEED};
use super::messages::{
    certificate, first_pre_prepare, pre_prepare_at, prepare_certificate, stable_checkpoint, test_hash, view_change,
    vote,
};
use crate::{Event, Message, PrePrepare, Stable, ViewChange, VoteTarget, plan_new_view};

fn quorum() -> ByzantineQuorum {
    ByzantineQuorum::new(&[1, 2, 3, 4].map(NodeId), false)
}

/// The view-change messages report different low watermarks.
#[test]
fn new_view_starts_at_highest_checkpoint_and_fills_gaps() {
    let voters = &[1, 2, 3];
    let changes = [
        view_change(
            NodeId(1),
            Sequence(4),
            &[
                prepare_certificate(Term(0), Sequence(6), test_hash(1), voters),
                prepare_certificate(Term(1), Sequence(9), test_hash(1), voters),
            ],
        ),
        view_change(NodeId(2), Sequence(8), &[prepare_certificate(Term(2), Sequence(11), test_hash(2), voters)]),
        view_change(
            NodeId(3),
            Sequence(0),
            &[
                prepare_certificate(Term(0), Sequence(3), test_hash(3), voters),
                prepare_certificate(Term(4), Sequence(9), test_hash(4), voters),
                prepare_certificate(Term(1), Sequence(11), test_hash(5), voters),
            ],
        ),
    ];
    let null_hash = test_hash(0);
    let plan = plan_new_view(&changes, null_hash, true);
    assert_eq!(plan.stable.expect("proven").checkpoint.sequence, Sequence(8));

    let values: Vec<_> = plan.values.iter().map(|(sequence, hash, _)| (sequence.0, *hash)).collect();
    assert_eq!(
        values,
        [(9, test_hash(4)), (10, null_hash), (11, test_hash(2))],
        "the highest view wins, and a gap is null"
    );
    assert_eq!(plan_new_view(&changes[1..2], null_hash, true).values.len(), 3, "9 and 10 are null");
    assert_eq!(plan_new_view(&[view_change(NodeId(1), Sequence(8), &[])], null_hash, true).values, []);
}

/// An invalid certificate invalidates its own view-change message, but no other.
#[test]
fn view_change_with_invalid_proof_is_rejected() {
    let valid = prepare_certificate(Term(0), Sequence(5), test_hash(1), &[1, 2, 3]);
    let is_well_formed = |change: &ViewChange| change.is_well_formed(&quorum(), 16, None);
    assert!(is_well_formed(&view_change(
        NodeId(2),
        Sequence(4),
        &[Arc::clone(&valid), prepare_certificate(Term(1), Sequence(6), test_hash(2), &[2, 3, 4])]
    )));
    for invalid in [
        prepare_certificate(Term(0), Sequence(6), test_hash(2), &[1, 2]),
        prepare_certificate(Term(0), Sequence(6), test_hash(2), &[2, 3, 4]),
        prepare_certificate(Term(0), Sequence(6), test_hash(2), &[1, 2, 9]),
        prepare_certificate(Term(5), Sequence(6), test_hash(2), &[1, 2, 3]),
        prepare_certificate(Term(0), Sequence(21), test_hash(2), &[1, 2, 3]),
        prepare_certificate(Term(0), Sequence(5), test_hash(2), &[1, 2, 3]),
    ] {
        assert!(
            !is_well_formed(&view_change(NodeId(2), Sequence(4), &[Arc::clone(&valid), Arc::clone(&invalid)])),
            "{invalid:?}"
        );
    }
    assert!(!is_well_formed(&view_change(NodeId(2), Sequence(5), &[valid])), "the entry is not above the checkpoint");
    assert!(!is_well_formed(&view_change(NodeId(9), Sequence(0), &[])), "a non-member");

    let undersigned =
        Arc::new(StableCheckpoint { certificate: certificate(&[1, 2]), ..(*stable_checkpoint(4)).clone() });
    assert!(!is_well_formed(&ViewChange {
        stable: Some(undersigned),
        ..(*view_change(NodeId(2), Sequence(4), &[])).clone()
    }));
}

/// The primary advances its window first, so its pre-prepares arrive above a backup's high watermark.
#[test]
fn backup_recovers_pre_prepares_beyond_window() {
    let mut cluster = Cluster::new(4, SEED);
    // Replica 4 receives no checkpoint messages, so its window advances only when it polls its peers.
    cluster.drop_messages(|_, to, message| to == NodeId(4) && matches!(message, Message::Checkpoint(_)));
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
    let mut cluster = Cluster::new(4, SEED);
    cluster.retry_ms = None;
    cluster.drop_messages(|_, _, message| matches!(message, Message::Prepare(vote) if vote.subject.view == Term(0)));
    cluster.submit_at(&[1, 2, 3, 4].map(NodeId), 1, &[1]);
    cluster.run_millis(60);
    assert!((2..=4).all(|node| cluster.has_event(node, |event| matches!(event, Event::PrePrepareAccepted { .. }))));
    assert!(!(1..=4).any(|node| cluster.has_event(node, |event| matches!(event, Event::Prepared { .. }))));

    cluster.wait_for(5_000, Cluster::all_done);
    assert!(cluster.view(2) > 0);
    cluster.assert_agreement();
}

fn accepted_sequences(events: &[Event]) -> Vec<u64> {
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
    let mut backup = LoneReplica::new(2);
    for sequence in 1..=16 {
        assert_eq!(
            accepted_sequences(&backup.receive(1, Message::PrePrepare(pre_prepare_at(Term(0), Sequence(sequence))))),
            [sequence]
        );
    }

    for sequence in 17..=30 {
        assert!(
            accepted_sequences(&backup.receive(1, Message::PrePrepare(pre_prepare_at(Term(0), Sequence(sequence)))))
                .is_empty()
        );
    }
    assert_eq!(backup.replica.held().0, 20, "four numbers more than the window, and no others");
    let proof = Stable { proof: stable_checkpoint(4), gone: false };
    assert_eq!(accepted_sequences(&backup.receive(3, Message::Stable(Box::new(proof)))), [17, 18, 19, 20]);
}

/// A pre-prepare that arrives before its new-view message is buffered, and the primary of a later view cannot evict it.
#[test]
fn early_pre_prepare_of_next_view_is_kept() {
    let mut backup = LoneReplica::new(4);
    for view in [2, 1, 4, 2] {
        assert!(
            accepted_sequences(&backup.receive(2, Message::PrePrepare(pre_prepare_at(Term(view), Sequence(1)))))
                .is_empty()
        );
    }
    assert_eq!(backup.replica.early(Sequence(1)), Some(Term(1)));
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
    let mut backup = LoneReplica::new(2);
    let pre_prepare = first_pre_prepare();
    let subject = pre_prepare.target();
    assert!(!is_prepared(&backup.receive(1, Message::PrePrepare(pre_prepare))));
    assert!(!is_prepared(&backup.receive(1, Message::Prepare(vote(subject)))), "a duplicate prepare");

    let other_target = VoteTarget { hash: test_hash(9), ..subject };
    assert!(!is_prepared(&backup.receive(3, Message::Prepare(vote(other_target)))), "another digest");
    assert!(!is_prepared(&backup.receive(3, Message::Prepare(vote(subject)))), "only a voter's first prepare counts");
    assert!(is_prepared(&backup.receive(4, Message::Prepare(vote(subject)))));
}

/// Commits that arrive early take effect only once the batch is prepared locally.
#[test]
fn commits_count_only_after_prepared() {
    let mut backup = LoneReplica::new(2);
    let pre_prepare = first_pre_prepare();
    let subject = pre_prepare.target();
    for from in [1, 3, 4] {
        assert!(!is_committed(&backup.receive(from, Message::Commit(vote(subject)))));
    }
    assert!(!is_committed(&backup.receive(1, Message::PrePrepare(pre_prepare))));
    assert!(is_committed(&backup.receive(3, Message::Prepare(vote(subject)))));
}

/// A request that a client retries after a view change is executed once and returns the same result.
#[test]
fn request_ordered_twice_executes_once() {
    let mut cluster = Cluster::new(4, SEED);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.submit_to_first_voter(1, &[2]);
    cluster.wait_for(1_000, Cluster::all_done);
    let second_result = |cluster: &Cluster| cluster.accepted_replies().swap_remove(1).result;
    let before = second_result(&cluster);
    let applied = cluster.applied.len();

    // A restart loses the cached replies and keeps the sessions.
    for node in 1..=4 {
        cluster.restart(node);
    }
    cluster.crash(1);
    cluster.submit_at(&[2, 3, 4].map(NodeId), 1, &[2]);
    cluster.submit_at(&[2, 3, 4].map(NodeId), 1, &[3]);
    cluster.wait_for(5_000, Cluster::all_done);
    assert_eq!(second_result(&cluster), before, "request 2 has the same result");
    assert!(cluster.applied.len() > applied);
    cluster.assert_agreement();
}

/// A restarted replica waits for a request that the others have already replied to. The primary orders it again, and
/// there is no view change.
#[test]
fn forgotten_duplicate_causes_no_view_change() {
    let mut cluster = Cluster::new(4, SEED);
    for number in 1..=8 {
        cluster.submit_to_first_voter(1, &[number]);
        cluster.run_millis(30);
    }
    cluster.run_millis(200);
    cluster.restart(4);
    cluster.run_millis(200);
    cluster.retry_ms = None;
    let before = cluster.executed(1);
    let duplicate = cluster.bundle(1, &[2]);
    cluster.request(NodeId(4), &duplicate);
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
    let mut cluster = Cluster::new(4, SEED);
    cluster.submit_to_first_voter(1, &[1]);
    cluster.submit_to_first_voter(2, &[1]);
    cluster.run_millis(200);
    cluster.restart(4);
    cluster.run_millis(200);
    cluster.retry_ms = None;
    let duplicate = cluster.bundle(1, &[1]);
    cluster.request(NodeId(4), &duplicate);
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
    let mut cluster = Cluster::new(4, SEED);
    cluster.retry_ms = None;
    cluster.slow.insert(NodeId(4));
    cluster.submit_to_first_voter(1, &[1]);
    cluster.run_millis(100);
    assert_eq!(cluster.executed(4), 1);

    let duplicate = cluster.bundle(1, &[1]);
    cluster.request(NodeId(4), &duplicate);
    assert_eq!(cluster.replica(4).replica().waiting, 0);
}

/// A checkpoint covers the results that clients have received.
#[test]
fn checkpoint_hash_covers_client_sessions() {
    let mut cluster = Cluster::new(4, SEED);
    cluster.submit_to_first_voter(1, &[1]);
    assert!(cluster.run_until(1_000, Cluster::all_done));
    let machine = cluster.node(1).machine().clone();
    let without_sessions = machine.clone().without_sessions_in_snapshots();
    assert_ne!(Hash256::of(&machine.snapshot()), Hash256::of(&without_sessions.snapshot()));
}

/// Memory use stays bounded under messages for far-future views and sequence numbers.
#[test]
fn far_future_messages_use_bounded_memory() {
    let mut backup = LoneReplica::new(2);
    let pre_prepare = first_pre_prepare();
    for far_number in (1..2_000).map(|far_number| far_number * 1_000) {
        let subject = VoteTarget { view: Term(far_number), sequence: Sequence(far_number), hash: test_hash(1) };
        for from in [1, 3, 4] {
            backup.receive(from, Message::Prepare(vote(subject)));
            backup.receive(from, Message::Commit(vote(subject)));
            backup.receive(from, Message::Prepare(vote(VoteTarget { sequence: Sequence(far_number % 16), ..subject })));
        }

        let pre_prepare = PrePrepare { view: Term(far_number), sequence: Sequence(1), ..pre_prepare.clone() };
        backup.receive(1, Message::PrePrepare(pre_prepare));
        let far_change = ViewChange {
            view: Term(far_number),
            replica: NodeId(3),
            ..(*view_change(NodeId(3), Sequence(0), &[])).clone()
        };
        backup.receive(3, Message::ViewChange(Arc::new(far_change)));
    }

    let (slots, changes, checkpoint_votes) = backup.replica.held();
    assert!(
        slots <= 16 && changes <= 4 && checkpoint_votes == 0,
        "{slots} slots, {changes} view changes, {checkpoint_votes} checkpoints"
    );
}
