//! Fuzz tests: no input makes a replica panic, send unboundedly many messages, or exceed its memory bounds.

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Signature};
use quorumscope_base::protocol::{ApplyResult, Effect, Input, Protocol as _};
use quorumscope_base::rng::Rng;
use quorumscope_base::types::{
    ClientId, Digest, Incarnation, LogIndex, MonoTime, NodeId, RequestNumber, Sequence, Term, WallTime, WriteId,
};
use quorumscope_bft::probe::{Marker, Probe, Stream};
use quorumscope_bft::{Batch, Certificate, Checkpoint, Chunk, FetchChunk, ReplicaEvent, StableCheckpoint};
use quorumscope_testing::{bundle, costly_seeds};

use super::cluster::LoneReplica;
use super::messages;
use crate::{
    Assigned, CommitCertificate, Committed, Event, Message, NewView, PrePrepare, Prepared, Relayed, Stable, Stage,
    StatusReport, Value, ViewChange, Vote, VoteTarget,
};

/// Generates mostly small numbers, which are likely to match the replica's state, and occasionally extreme ones.
fn random_number(rng: &mut Rng) -> u64 {
    match rng.below(16) {
        0 => u64::MAX,
        1 => u64::MAX - rng.below(3),
        2 => rng.bits(),
        _ => rng.below(7),
    }
}

fn random_node(rng: &mut Rng) -> NodeId {
    NodeId(1 + rng.below(5) as u32)
}

fn random_signature(rng: &mut Rng) -> Signature {
    Signature([rng.below(3) as u8; 64])
}

fn random_value(rng: &mut Rng) -> Arc<Value> {
    let bundles = (0..rng.below(3)).map(|_| bundle(1 + rng.below(2), &[1 + rng.below(3)], 2)).collect();
    match rng.below(6) {
        0 => Arc::new(Value::null()),
        1 => Arc::new(Value::new(Term(random_number(rng)), Batch::new(None, bundles))),
        _ => {
            let time = if rng.below(4) == 0 { random_number(rng) } else { 1_000_000 + rng.below(3) };
            Arc::new(Value::new(Term(rng.below(3)), Batch::new(Some(WallTime(time)), bundles)))
        }
    }
}

fn random_target(rng: &mut Rng) -> VoteTarget {
    VoteTarget {
        view: Term(random_number(rng)),
        sequence: Sequence(random_number(rng)),
        hash: random_value(rng).hash(),
    }
}

fn random_certificate(rng: &mut Rng) -> Certificate {
    let count = rng.below(5) as u32;
    Certificate::from_signatures((0..count).map(|voter| (NodeId(1 + voter), random_signature(rng))), 4)
}

fn random_checkpoint(rng: &mut Rng) -> Checkpoint {
    Checkpoint {
        sequence: Sequence(if rng.below(2) == 0 { 4 } else { random_number(rng) }),
        index: LogIndex(random_number(rng)),
        term: Term(random_number(rng)),
        log_time: WallTime(random_number(rng)),
        membership: Hash256::ZERO,
        digest: Digest(rng.below(2)),
        bytes: random_number(rng),
        snapshot: Hash256([rng.below(2) as u8; 32]),
    }
}

fn random_stable_checkpoint(rng: &mut Rng) -> Arc<StableCheckpoint> {
    Arc::new(StableCheckpoint { checkpoint: random_checkpoint(rng), certificate: random_certificate(rng) })
}

fn random_view_change(rng: &mut Rng, replica: NodeId, view: Term) -> Arc<ViewChange> {
    let random_prepared =
        |rng: &mut Rng| Arc::new(Prepared { subject: random_target(rng), certificate: random_certificate(rng) });
    let stable = (rng.below(4) == 0).then(|| random_stable_checkpoint(rng));
    let prepared = (0..rng.below(3)).map(|_| random_prepared(rng)).collect();
    Arc::new(ViewChange { view, replica, stable, prepared, signature: random_signature(rng) })
}

fn random_new_view(rng: &mut Rng) -> Arc<NewView> {
    let view = Term(random_number(rng));
    let first = rng.below(2) as u32;
    let view_changes = (1..=3).map(|voter| random_view_change(rng, NodeId(first + voter), view)).collect();
    let random_assigned = |rng: &mut Rng| Assigned {
        sequence: Sequence(random_number(rng)),
        hash: random_value(rng).hash(),
        signature: random_signature(rng),
    };
    let pre_prepares = (0..rng.below(3)).map(|_| random_assigned(rng)).collect();
    Arc::new(NewView { view, view_changes, pre_prepares, signature: random_signature(rng) })
}

fn random_message(rng: &mut Rng, from: NodeId) -> Message {
    let random_vote = |rng: &mut Rng| Vote { subject: random_target(rng), signature: random_signature(rng) };
    match rng.below(17) {
        0 => {
            let bundles = (0..rng.below(3)).map(|_| bundle(1 + rng.below(3), &[1 + rng.below(9)], 3)).collect();
            Message::Requests(Relayed { bundles, reorder: rng.below(2) == 0, executed: Sequence(random_number(rng)) })
        }
        1 | 2 => Message::PrePrepare(PrePrepare {
            view: Term(random_number(rng)),
            sequence: Sequence(random_number(rng)),
            value: random_value(rng),
            signature: random_signature(rng),
        }),
        3 | 4 => Message::Prepare(random_vote(rng)),
        5 => Message::Commit(random_vote(rng)),
        6 => Message::Checkpoint(Box::new((random_checkpoint(rng), random_signature(rng)))),
        7 => {
            let replica = if rng.below(4) == 0 { random_node(rng) } else { from };
            let view = Term(random_number(rng));
            Message::ViewChange(random_view_change(rng, replica, view))
        }

        8 => Message::NewView(random_new_view(rng)),
        9 => {
            let stages = vec![Stage::default(); rng.below(40) as usize];
            Message::StatusReport(Box::new(StatusReport {
                view_change: Term(random_number(rng)),
                view: Term(random_number(rng)),
                changing: rng.below(2) == 0,
                stable: Sequence(random_number(rng)),
                executed: Sequence(random_number(rng)),
                round: random_number(rng),
                stages,
            }))
        }

        10 => {
            let value = random_value(rng);
            let subject = VoteTarget { hash: value.hash(), ..random_target(rng) };
            let proof = Arc::new(CommitCertificate { subject, certificate: random_certificate(rng) });
            Message::Committed(Box::new(Committed { value, proof }))
        }
        11 => Message::Stable(Box::new(Stable { proof: random_stable_checkpoint(rng), gone: rng.below(2) == 0 })),
        12 => {
            Message::FetchValues(vec![(Sequence(random_number(rng)), random_value(rng).hash()); rng.below(40) as usize])
        }

        13 => Message::Body(Sequence(random_number(rng)), random_value(rng)),
        14 => Message::Complaint(Term(random_number(rng))),
        15 => {
            let sent = MonoTime(random_number(rng));
            let marker = Marker { stream: Stream::Commits, bytes: random_number(rng), position: random_number(rng) };
            Message::Probe(match rng.below(4) {
                0 => Probe::Request { sent, padding: random_number(rng) },
                1 => Probe::Reply {
                    sent,
                    write_time: quorumscope_base::types::TimeDelta(random_number(rng)),
                    padding: Default::default(),
                },
                2 => Probe::Marker(marker),
                _ => Probe::Echo(marker),
            })
        }

        _ => {
            let snapshot = Hash256([rng.below(2) as u8; 32]);
            let request = random_number(rng);
            let data = vec![1; rng.below(9) as usize].into();
            match rng.below(2) {
                0 => Message::FetchChunk(FetchChunk { snapshot, request, parts: data }),
                _ => Message::Chunk(Box::new(Chunk { snapshot, request, data })),
            }
        }
    }
}

fn random_local_input(rng: &mut Rng) -> Option<Input<Message>> {
    let through = LogIndex(rng.below(5));
    let (index, client, request_number) =
        (LogIndex(random_number(rng)), ClientId(1), RequestNumber(random_number(rng)));
    Some(match rng.below(6) {
        0 => Input::Written(WriteId { incarnation: Incarnation(rng.below(3) as u32), sequence: random_number(rng) }),
        1 => {
            let result = ApplyResult { index, client, number: request_number, result: bytes::Bytes::new() };
            Input::Applied { through, results: vec![result] }
        }

        2 => Input::snapshot_taken(through, Digest(1), vec![1; 4].into()),
        3 => Input::Requests(vec![bundle(1, &[1 + rng.below(4)], 3)]),
        4 => Input::ExpiryAt(Some(WallTime(random_number(rng)))),
        _ => return None,
    })
}

/// Each run delivers 300 arbitrary inputs without verifying signatures, which is more than a Byzantine node could do.
/// The replica may halt, but it must not panic, leave a gap in its log, or exceed its memory bounds.
#[test]
fn arbitrary_messages_never_panic_or_exhaust_memory() {
    let mut halted_runs = 0;
    for seed in costly_seeds(0..2_000) {
        let mut rng = Rng::new(seed, 1);
        let mut backup = LoneReplica::new(2);
        for _ in 0..300 {
            let input = match rng.below(8) {
                0 => random_local_input(&mut rng),
                1 => {
                    let later_us = backup.now.mono.0 + 400_000;
                    (backup.now.mono, backup.now.wall) = (MonoTime(later_us), WallTime(later_us));
                    Some(Input::DeadlineReached)
                }
                _ => {
                    let from = random_node(&mut rng);
                    let message = random_message(&mut rng, from);
                    let mut claims = Vec::new();
                    backup.replica.claims(from, &message, &mut claims);
                    assert!(claims.len() < 400, "seed {seed}: claims are bounded");
                    Some(Input::Receive { from, message })
                }
            };
            let Some(input) = input else { continue };

            let effects = backup.step(input);
            let sent = effects.as_slice().iter().filter(|effect| matches!(effect, Effect::Send { .. })).count();
            assert!(sent <= 600, "seed {seed}: one input has few effects");
            if effects.as_slice().iter().any(|effect| matches!(effect, Effect::Fatal(_) | Effect::Diverged(_))) {
                halted_runs += 1;
                break;
            }
        }

        // The replica's memory is bounded, and its log has no gap.
        let (slots, view_changes, checkpoint_votes) = backup.replica.held();
        assert!(
            slots <= 16 + 4 && view_changes <= 4 && checkpoint_votes <= 4 * 4,
            "seed {seed}: {slots} {view_changes} {checkpoint_votes}"
        );
        let log = backup.replica.log();
        for (entry, index) in log.iter().zip(log.base().index.0 + 1..) {
            assert_eq!(entry.index.0, index, "seed {seed}");
        }
    }
    assert!(halted_runs < 1_000, "most runs go to their end: {halted_runs} halted");
}

/// The executor does not verify an obsolete message, so its handler must drop it without using anything in it.
#[test]
fn obsolete_messages_change_nothing() {
    // In view 5, sequence number 4 is stable, 5 is prepared and 6 is committed.
    let mut backup = LoneReplica::new(3);
    let proposal = messages::pre_prepare_at(Term(5), Sequence(5));
    for sequence in [1, 2, 3, 4, 6] {
        backup.receive(1, messages::committed_batch(sequence));
    }
    backup.receive(1, Message::Stable(Box::new(Stable { proof: messages::stable_checkpoint(4), gone: false })));
    backup.receive(2, Message::NewView(Arc::new(messages::new_view(&[1, 2, 4], &[]))));
    backup.receive(1, Message::Prepare(messages::vote(proposal.target())));
    let events = backup.receive(2, Message::PrePrepare(proposal));
    assert!(events.iter().any(|event| matches!(event, Event::Prepared { .. })), "{events:?}");

    assert_obsolete_messages_are_dropped(&mut backup);

    // During a view change, the replica keeps some messages of the view that it has left.
    for from in [1, 2] {
        let signature = Signature([0; 64]);
        let change = ViewChange { view: Term(7), replica: NodeId(from), stable: None, prepared: Vec::new(), signature };
        backup.receive(from, Message::ViewChange(Arc::new(change)));
    }
    assert!(backup.replica.changing);
    assert_obsolete_messages_are_dropped(&mut backup);
}

fn assert_obsolete_messages_are_dropped(backup: &mut LoneReplica) {
    let before = format!("{:?}", backup.replica);
    let mut rng = Rng::new(1, 1);
    let mut obsolete_count = 0;
    for _ in 0..10_000 {
        let message = random_message(&mut rng, NodeId(4));
        if backup.replica.is_obsolete(&message) {
            obsolete_count += 1;
            let effects = backup.step(Input::Receive { from: NodeId(4), message: message.clone() });
            let is_ignored = matches!(effects.as_slice(), [Effect::Note(ReplicaEvent::Own(Event::Ignored { .. }))]);
            assert!(is_ignored, "{message:?}: {effects:?}");
        }
    }
    assert!(obsolete_count > 1_000, "{obsolete_count}");
    assert_eq!(format!("{:?}", backup.replica), before);
}

/// Every message round-trips through postcard and JSON.
#[test]
fn messages_round_trip_as_bytes_and_json() {
    let mut rng = Rng::new(1, 1);
    for _ in 0..500 {
        let message = random_message(&mut rng, NodeId(1));
        let bytes = postcard::to_allocvec(&message).expect("it encodes");
        assert_eq!(postcard::from_bytes::<Message>(&bytes).expect("it decodes"), message);
        let text = serde_json::to_string(&message).expect("it encodes");
        assert_eq!(serde_json::from_str::<Message>(&text).expect("it decodes"), message);
    }
}
