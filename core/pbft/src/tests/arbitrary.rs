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

use super::cluster::{LoneReplica, node_id};
use super::messages;
use crate::{
    Assigned, CommitCertificate, Committed, Event, Message, NewView, PrePrepare, Prepared, Relayed, Stable, Stage,
    StatusReport, Value, ViewChange, Vote, VoteTarget,
};

/// Mostly small numbers, so that messages fit the replica's state; sometimes the largest ones.
fn number(rng: &mut Rng) -> u64 {
    match rng.below(16) {
        0 => u64::MAX,
        1 => u64::MAX - rng.below(3),
        2 => rng.bits(),
        _ => rng.below(7),
    }
}

fn node(rng: &mut Rng) -> NodeId {
    node_id(1 + rng.below(5) as u32)
}

fn signature(rng: &mut Rng) -> Signature {
    Signature([rng.below(3) as u8; 64])
}

fn value(rng: &mut Rng) -> Arc<Value> {
    let bundles = (0..rng.below(3)).map(|_| bundle(1 + rng.below(2), &[1 + rng.below(3)], 2)).collect();
    match rng.below(6) {
        0 => Arc::new(Value::null()),
        1 => Arc::new(Value::new(Term(number(rng)), Batch::new(None, bundles))),
        _ => {
            let time = if rng.below(4) == 0 { number(rng) } else { 1_000_000 + rng.below(3) };
            Arc::new(Value::new(Term(rng.below(3)), Batch::new(Some(WallTime(time)), bundles)))
        }
    }
}

fn subject(rng: &mut Rng) -> VoteTarget {
    VoteTarget { view: Term(number(rng)), sequence: Sequence(number(rng)), hash: value(rng).hash() }
}

fn certificate(rng: &mut Rng) -> Certificate {
    let count = rng.below(5) as u32;
    Certificate::from_signatures((0..count).map(|voter| (node_id(1 + voter), signature(rng))), 4)
}

fn checkpoint(rng: &mut Rng) -> Checkpoint {
    Checkpoint {
        sequence: Sequence(if rng.below(2) == 0 { 4 } else { number(rng) }),
        index: LogIndex(number(rng)),
        term: Term(number(rng)),
        log_time: WallTime(number(rng)),
        membership: Hash256::ZERO,
        digest: Digest(rng.below(2)),
        bytes: number(rng),
        snapshot: Hash256([rng.below(2) as u8; 32]),
    }
}

fn stable(rng: &mut Rng) -> Arc<StableCheckpoint> {
    Arc::new(StableCheckpoint { checkpoint: checkpoint(rng), certificate: certificate(rng) })
}

fn view_change(rng: &mut Rng, replica: NodeId, view: Term) -> Arc<ViewChange> {
    let prepared = |rng: &mut Rng| Arc::new(Prepared { subject: subject(rng), certificate: certificate(rng) });
    let stable = (rng.below(4) == 0).then(|| stable(rng));
    let prepared = (0..rng.below(3)).map(|_| prepared(rng)).collect();
    Arc::new(ViewChange { view, replica, stable, prepared, signature: signature(rng) })
}

fn new_view(rng: &mut Rng) -> Arc<NewView> {
    let view = Term(number(rng));
    let first = rng.below(2) as u32;
    let view_changes = (1..=3).map(|voter| view_change(rng, node_id(first + voter), view)).collect();
    let assigned = |rng: &mut Rng| Assigned {
        sequence: Sequence(number(rng)),
        hash: value(rng).hash(),
        signature: signature(rng),
    };
    let pre_prepares = (0..rng.below(3)).map(|_| assigned(rng)).collect();
    Arc::new(NewView { view, view_changes, pre_prepares, signature: signature(rng) })
}

fn message(rng: &mut Rng, from: NodeId) -> Message {
    let vote = |rng: &mut Rng| Vote { subject: subject(rng), signature: signature(rng) };
    match rng.below(17) {
        0 => {
            let bundles = (0..rng.below(3)).map(|_| bundle(1 + rng.below(3), &[1 + rng.below(9)], 3)).collect();
            Message::Requests(Relayed { bundles, reorder: rng.below(2) == 0, executed: Sequence(number(rng)) })
        }
        1 | 2 => Message::PrePrepare(PrePrepare {
            view: Term(number(rng)),
            sequence: Sequence(number(rng)),
            value: value(rng),
            signature: signature(rng),
        }),
        3 | 4 => Message::Prepare(vote(rng)),
        5 => Message::Commit(vote(rng)),
        6 => Message::Checkpoint(Box::new((checkpoint(rng), signature(rng)))),
        7 => {
            let replica = if rng.below(4) == 0 { node(rng) } else { from };
            let view = Term(number(rng));
            Message::ViewChange(view_change(rng, replica, view))
        }
        8 => Message::NewView(new_view(rng)),
        9 => {
            let stages = vec![Stage::default(); rng.below(40) as usize];
            Message::StatusReport(Box::new(StatusReport {
                view_change: Term(number(rng)),
                view: Term(number(rng)),
                changing: rng.below(2) == 0,
                stable: Sequence(number(rng)),
                executed: Sequence(number(rng)),
                round: number(rng),
                stages,
            }))
        }
        10 => {
            let value = value(rng);
            let subject = VoteTarget { hash: value.hash(), ..subject(rng) };
            let proof = Arc::new(CommitCertificate { subject, certificate: certificate(rng) });
            Message::Committed(Box::new(Committed { value, proof }))
        }
        11 => Message::Stable(Box::new(Stable { proof: stable(rng), gone: rng.below(2) == 0 })),
        12 => Message::FetchValues(vec![(Sequence(number(rng)), value(rng).hash()); rng.below(40) as usize]),
        13 => Message::Body(Sequence(number(rng)), value(rng)),
        14 => Message::Complaint(Term(number(rng))),
        15 => {
            let sent = MonoTime(number(rng));
            let marker = Marker { stream: Stream::Commits, bytes: number(rng), position: number(rng) };
            Message::Probe(match rng.below(4) {
                0 => Probe::Request { sent, padding: number(rng) },
                1 => Probe::Reply {
                    sent,
                    write_time: quorumscope_base::types::TimeDelta(number(rng)),
                    padding: Default::default(),
                },
                2 => Probe::Marker(marker),
                _ => Probe::Echo(marker),
            })
        }
        _ => {
            let (snapshot, request) = (Hash256([rng.below(2) as u8; 32]), number(rng));
            let data = vec![1; rng.below(9) as usize].into();
            match rng.below(2) {
                0 => Message::FetchChunk(FetchChunk { snapshot, request, parts: data }),
                _ => Message::Chunk(Box::new(Chunk { snapshot, request, data })),
            }
        }
    }
}

fn input(rng: &mut Rng) -> Option<Input<Message>> {
    let through = LogIndex(rng.below(5));
    let (index, client, number_of) = (LogIndex(number(rng)), ClientId(1), RequestNumber(number(rng)));
    Some(match rng.below(6) {
        0 => Input::Written(WriteId { incarnation: Incarnation(rng.below(3) as u32), sequence: number(rng) }),
        1 => {
            let result = ApplyResult { index, client, number: number_of, result: bytes::Bytes::new() };
            Input::Applied { through, results: vec![result] }
        }
        2 => Input::snapshot_taken(through, Digest(1), vec![1; 4].into()),
        3 => Input::Requests(vec![bundle(1, &[1 + rng.below(4)], 3)]),
        4 => Input::ExpiryAt(Some(WallTime(number(rng)))),
        _ => return None,
    })
}

/// Each run delivers 300 arbitrary inputs without verifying signatures, which is more than a Byzantine node could do.
/// The replica may halt, but it must not panic, leave a gap in its log, or exceed its memory bounds.
#[test]
fn arbitrary_messages_never_panic_or_exhaust_memory() {
    let mut halted = 0;
    for seed in costly_seeds(0..2_000) {
        let mut rng = Rng::new(seed, 1);
        let mut alone = LoneReplica::new(2);
        for _ in 0..300 {
            let input = match rng.below(8) {
                0 => input(&mut rng),
                1 => {
                    let later = alone.now.mono.0 + 400_000;
                    (alone.now.mono, alone.now.wall) = (MonoTime(later), WallTime(later));
                    Some(Input::DeadlineReached)
                }
                _ => {
                    let from = node(&mut rng);
                    let (message, mut claims) = (message(&mut rng, from), Vec::new());
                    alone.replica.claims(from, &message, &mut claims);
                    assert!(claims.len() < 400, "seed {seed}: claims are bounded");
                    Some(Input::Receive { from, message })
                }
            };
            let Some(effects) = input.map(|input| alone.step(input)) else { continue };
            let sent = effects.as_slice().iter().filter(|effect| matches!(effect, Effect::Send { .. })).count();
            assert!(sent <= 600, "seed {seed}: one input has few effects");
            if effects.as_slice().iter().any(|effect| matches!(effect, Effect::Fatal(_) | Effect::Diverged(_))) {
                halted += 1;
                break;
            }
        }
        let (slots, changes, words) = alone.replica.held();
        assert!(slots <= 16 + 4 && changes <= 4 && words <= 4 * 4, "seed {seed}: {slots} {changes} {words}");
        let log = alone.replica.log();
        let indexes = log.iter().zip(log.base().index.0 + 1..);
        assert!(indexes.into_iter().all(|(entry, index)| entry.index.0 == index), "seed {seed}");
    }
    assert!(halted < 1_000, "most runs go to their end: {halted} halted");
}

/// The executor does not verify an obsolete message, so its handler must drop it without using anything in it.
#[test]
fn obsolete_messages_change_nothing() {
    // In view 5, sequence number 4 is stable, 5 is prepared and 6 is committed.
    let mut alone = LoneReplica::new(3);
    let proposal = messages::ordered_at(5, 5);
    for sequence in [1, 2, 3, 4, 6] {
        alone.receive(1, messages::committed(sequence));
    }
    alone.receive(1, Message::Stable(Box::new(Stable { proof: messages::stable(4), gone: false })));
    alone.receive(2, Message::NewView(Arc::new(messages::new_view(&[1, 2, 4], &[]))));
    alone.receive(1, Message::Prepare(messages::vote(proposal.target())));
    let events = alone.receive(2, Message::PrePrepare(proposal));
    assert!(events.iter().any(|event| matches!(event, Event::Prepared { .. })), "{events:?}");

    assert_obsolete_messages_are_dropped(&mut alone);

    // During a view change, the replica keeps some messages of the view that it has left.
    for from in [1, 2] {
        let signature = Signature([0; 64]);
        let change = ViewChange { view: Term(7), replica: node_id(from), stable: None, prepared: Vec::new(), signature };
        alone.receive(from, Message::ViewChange(Arc::new(change)));
    }
    assert!(alone.replica.changing);
    assert_obsolete_messages_are_dropped(&mut alone);
}

fn assert_obsolete_messages_are_dropped(alone: &mut LoneReplica) {
    let before = format!("{:?}", alone.replica);
    let mut rng = Rng::new(1, 1);
    let mut obsolete = 0;
    for _ in 0..10_000 {
        let message = message(&mut rng, node_id(4));
        if alone.replica.is_obsolete(&message) {
            obsolete += 1;
            let effects = alone.step(Input::Receive { from: node_id(4), message: message.clone() });
            let is_ignored = matches!(effects.as_slice(), [Effect::Note(ReplicaEvent::Own(Event::Ignored { .. }))]);
            assert!(is_ignored, "{message:?}: {effects:?}");
        }
    }
    assert!(obsolete > 1_000, "{obsolete}");
    assert_eq!(format!("{:?}", alone.replica), before);
}

/// Every message round-trips through postcard and JSON.
#[test]
fn messages_round_trip_as_bytes_and_json() {
    let mut rng = Rng::new(1, 1);
    for _ in 0..500 {
        let message = message(&mut rng, node_id(1));
        let bytes = postcard::to_allocvec(&message).expect("it encodes");
        assert_eq!(postcard::from_bytes::<Message>(&bytes).expect("it decodes"), message);
        let text = serde_json::to_string(&message).expect("it encodes");
        assert_eq!(serde_json::from_str::<Message>(&text).expect("it decodes"), message);
    }
}
