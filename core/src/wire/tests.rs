//! Tests that decoding arbitrary bytes yields a frame or an error, with bounded memory.

use std::sync::Arc;

use super::*;
use crate::entry::{DurabilityClass, Entry, EntryKind, Proposal};
use crate::membership::Membership;
use crate::protocol::{Outcome, ReadConsistency, ReadRequest};
use crate::protocols::raft;
use crate::record::{AnyHard, Body, DropReason, Endpoint, NodeState, NodeStatus};
use crate::rng::Rng;
use crate::snapshot::{Snapshot, SnapshotMeta};
use crate::storage::Write;
use crate::types::{
    ClientId, Digest, Incarnation, LogIndex, MonoTime, NodeId, RecordId, RequestNumber, Term, WallTime, WriteId,
};
use crate::wire::{
    Capability, ClientRead, ClientResponse, Envelope, ErrorCode, MAX_EXPANSION, Request, Role, StoreKind,
};

fn sample_entry(index: u64) -> Arc<Entry> {
    Arc::new(Entry {
        index: LogIndex(index),
        term: Term(3),
        kind: EntryKind::Command,
        log_time: WallTime(1_700_000_000_000_000),
        client: ClientId(1),
        number: RequestNumber(index),
        class: DurabilityClass::Critical,
        tags: [7].into_iter().collect(),
        payload: Bytes::from_static(b"set x = 1"),
    })
}

fn sample_meta() -> SnapshotMeta {
    let membership = Membership::from_voters(vec![NodeId(1), NodeId(2), NodeId(3)]);
    let subscription = Some(Digest(78));
    SnapshotMeta {
        index: LogIndex(7),
        term: Term(2),
        log_time: WallTime(9),
        membership,
        digest: Digest(77),
        subscription,
    }
}

fn sample_record(sequence: u64, body: Body) -> Record {
    let id = RecordId { origin: NodeId(2), sequence };
    Record {
        id,
        cause: Some(id),
        at: Time(5_000_000),
        node: Some(NodeId(2)),
        mono: MonoTime(77),
        body,
        evaluations: Vec::new(),
    }
}

fn sample_records() -> Vec<Record> {
    let write = Write {
        write_id: WriteId { incarnation: Incarnation(1), sequence: 4 },
        hard: Some(AnyHard::Raft(raft::HardState {
            current_term: Term(3),
            voted_for: Some(NodeId(1)),
            ..raft::HardState::default()
        })),
        truncate: Some(LogIndex(9)),
        append: (9..12).map(sample_entry).collect(),
        snapshot: Some(Arc::new(Snapshot { meta: sample_meta(), data: b"state".to_vec().into() })),
        compact: Some(sample_meta().base()),
    };
    let state = NodeState {
        incarnation: Incarnation(2),
        up: true,
        status: NodeStatus { votes: vec![(NodeId(1), true); 3], ..NodeStatus::default() },
        hard: AnyHard::Raft(raft::HardState::default()),
        log: (8..40).map(sample_entry).collect(),
        base: sample_meta().base(),
        snapshot: Some(sample_meta()),
        new_disk: false,
    };
    vec![
        sample_record(1, Body::WriteBegan(write)),
        sample_record(2, Body::NodeState(Box::new(state))),
        sample_record(3, Body::LinksCut { cut: vec![(Endpoint::Node(NodeId(1)), Endpoint::Client(ClientId(1)))] }),
        sample_record(4, Body::DeadlineReached),
    ]
}

fn sample_frames() -> Vec<Frame> {
    let id = RecordId { origin: NodeId(1), sequence: 12 };
    let append = raft::Message::AppendEntries(raft::AppendEntries {
        term: Term(3),
        prev_log_index: LogIndex(8),
        prev_log_term: Term(2),
        entries: (9..20).map(sample_entry).collect(),
        leader_commit: LogIndex(8),
        round: 5,
    });
    let data = Bytes::from_static(b"part");
    let install = raft::InstallSnapshot {
        term: Term(3),
        meta: sample_meta(),
        total: 9,
        checksum: None,
        offset: 5,
        data,
        round: 2,
    };
    let install = raft::Message::InstallSnapshot(Box::new(install));
    let proposal = Proposal {
        client: ClientId(1),
        number: RequestNumber(2),
        class: DurabilityClass::Critical,
        tags: [].into_iter().collect(),
        payload: Bytes::from_static(b"payload"),
    };
    let client = ClientId(1);
    let number = RequestNumber(3);
    let consistency = ReadConsistency::Index;
    let request = ReadRequest { client, number, consistency, query: Bytes::from_static(b"query") };
    let outcome = Outcome::Applied { index: LogIndex(4), result: Bytes::from_static(b"ok") };
    vec![
        Frame::Hello(Hello {
            role: Role::Node(NodeId(3)),
            room: "demo".into(),
            token: "secret".into(),
            cluster: Some(9),
        }),
        Frame::Welcome(Role::Controller),
        Frame::Cluster(ClusterInfo {
            id: 9,
            name: "three nodes".into(),
            protocol: "raft".into(),
            nodes: vec![NodeId(1), NodeId(2), NodeId(3)],
            voters: vec![NodeId(1)],
            clients: vec![ClientId(1)],
            epoch_unix_us: 1_700_000_000_000_000,
            abilities: vec![Capability::Propose, Capability::Crash],
            store: StoreKind::Memory,
        }),
        Frame::Peer(Envelope {
            from: NodeId(1),
            to: NodeId(2),
            id,
            cause: None,
            message: encode_message(&append.into()),
        }),
        Frame::Peer(Envelope {
            from: NodeId(1),
            to: NodeId(2),
            id,
            cause: None,
            message: encode_message(&install.into()),
        }),
        Frame::Request(Request { to: NodeId(1), id, proposal }),
        Frame::Read(ClientRead { to: NodeId(1), id, request }),
        Frame::Answer(ClientResponse { from: NodeId(1), client: ClientId(1), number: RequestNumber(2), id, outcome }),
        Frame::Returned { message: id, reason: DropReason::Cut },
        Frame::Records(Records { round: Some(4), at: Time(6), records: sample_records() }),
        Frame::Resync { round: 4 },
        Frame::Command { number: 1, command: Command::Partition(vec![vec![NodeId(1)], vec![NodeId(2), NodeId(3)]]) },
        Frame::Done { number: 1, problem: Some(ErrorCode::WrongState.with_message("n1 is down already")) },
        Frame::Links { cut: vec![(Endpoint::Node(NodeId(1)), Endpoint::Node(NodeId(2)))] },
        Frame::Joined(NodeId(1)),
        Frame::Left(NodeId(1)),
        Frame::Problem(ErrorCode::TooFast.with_message("slow down")),
        Frame::Block(crate::wire::BlockPiece {
            gap: Some(id),
            next_position: Some(7),
            sent: Time(6),
            bytes: vec![1, 2].into(),
        }),
        Frame::Filled(id),
        Frame::Lag(crate::types::TimeDelta(300)),
        Frame::Probe { sent: Time(6), received_bytes: 9, is_delayed: true },
        Frame::ProbeReply { sent: Time(6), at: Time(7), unconnected: vec![NodeId(2)] },
        Frame::Rejoin {
            hello: Hello { role: Role::Observer, room: "demo".into(), token: "secret".into(), cluster: None },
            bookmark: crate::wire::Bookmark { position: 7, gaps: vec![(id, 2..5)] },
        },
    ]
}

#[test]
fn every_frame_round_trips() {
    for frame in sample_frames() {
        assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
    }
}

#[test]
fn decode_rejects_truncated_frame() {
    for frame in sample_frames() {
        let bytes = frame.encode();
        for length in 0..bytes.len() {
            assert!(Frame::decode(&bytes[..length]).is_err(), "{frame:?} cut to {length} of {} bytes", bytes.len());
        }
    }
}

#[test]
fn decode_rejects_trailing_bytes() {
    for frame in sample_frames() {
        let mut bytes = frame.encode().to_vec();
        bytes.push(0);
        assert_eq!(Frame::decode(&bytes), Err(WireError::Trailing));
    }
}

#[test]
fn random_bytes_round_trip_or_fail() {
    let mut rng = Rng::new(1, 1);
    let mut decoded_frames = 0;
    for _ in quorumscope_testing::sweep::seeds(0..200_000) {
        let mut bytes: Vec<u8> = (0..1 + rng.below(48)).map(|_| rng.bits() as u8).collect();
        bytes[0] = VERSION;
        if let Ok(frame) = Frame::decode(&bytes) {
            decoded_frames += 1;
            assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
        }
    }
    assert!(decoded_frames > 0, "no random input was a valid frame");
}

#[test]
fn corrupted_frames_round_trip_or_fail() {
    let mut rng = Rng::new(2, 1);
    for frame in sample_frames() {
        let intact = frame.encode();
        for _ in quorumscope_testing::sweep::seeds(0..5_000) {
            let mut bytes = intact.to_vec();
            for _ in 0..=rng.below(3) {
                let position = rng.below(bytes.len() as u64) as usize;
                // 0xFF produces large varints, which corrupt length prefixes.
                bytes[position] = if rng.below(2) == 0 { 0xFF } else { rng.bits() as u8 };
            }
            if let Ok(frame) = Frame::decode(&bytes) {
                assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
            }
        }
    }
}

#[test]
fn decode_rejects_length_exceeding_input() {
    // The varint after the kind is `u32::MAX`, and only three bytes follow it.
    let oversized_frame = |kind: u8| [&[VERSION, kind], [0xFF; 4].as_slice(), &[0x0F, 1, 2, 3]].concat();
    for kind in 0..sample_frames().len() as u8 {
        assert!(Frame::decode(&oversized_frame(kind)).is_err());
    }
}

#[test]
fn decode_distinguishes_empty_input_from_wrong_version() {
    assert_eq!(Frame::decode(&[]), Err(WireError::Empty));
    for found in [VERSION - 1, VERSION + 1] {
        assert_eq!(Frame::decode(&[found, 0]), Err(WireError::Version { found }));
        assert_eq!(Frame::decode_within(&[found, 0], 2), Err(WireError::Version { found }));
    }
}

#[test]
fn decode_reports_which_limit_is_exceeded() {
    let oversized_token = "x".repeat(MAX_NAME_BYTES + 1);
    let hello = Hello { role: Role::Observer, room: String::new(), token: oversized_token, cluster: None };
    assert_eq!(Frame::decode(&Frame::Hello(hello).encode()), Err(WireError::PartTooLarge { part: "a token" }));

    let operation = Bytes::from(vec![0; MAX_OPERATION_BYTES + 1]);
    let propose = Frame::Command { number: 1, command: Command::Propose { to: None, operation } };
    assert_eq!(Frame::decode(&propose.encode()), Err(WireError::PartTooLarge { part: "an operation" }));

    let bytes = vec![VERSION; 100];
    assert_eq!(Frame::decode_within(&bytes, 99), Err(WireError::TooLarge { limit: 99, found: 100 }));
}

#[test]
fn decoded_size_is_bounded_by_frame_size() {
    let encoded = postcard::to_allocvec(&Record {
        id: RecordId::default(),
        cause: None,
        at: Time(0),
        node: None,
        mono: MonoTime(0),
        body: Body::DeadlineReached,
        evaluations: Vec::new(),
    });
    let smallest_record_bytes = encoded.expect("encodes").len();
    assert!(size_of::<Record>() * 2 <= smallest_record_bytes * MAX_EXPANSION);
    // The smallest evaluation is three bytes, and the smallest operand is one.
    assert!(size_of::<crate::protocol::Evaluation>() * 2 <= 3 * MAX_EXPANSION);
    assert!(size_of::<crate::protocol::Operand>() * 2 <= MAX_EXPANSION);
    // An empty group of a partition is one byte.
    assert!(size_of::<Vec<NodeId>>() * 2 <= MAX_EXPANSION);
    // An `Arc<Entry>` allocates two reference counts and the entry. Each encoded field takes at least one byte.
    assert!(size_of::<Entry>() + 16 + 2 * size_of::<Arc<Entry>>() <= 9 * MAX_EXPANSION);
}

#[test]
fn batched_records_decode_as_records_frame() {
    let mut batch = RecordBatch::default();
    for record in sample_records() {
        assert!(batch.push(&RecordBatch::encode(&record)));
    }
    let expected = Frame::Records(Records { round: None, at: Time(6), records: sample_records() });
    assert_eq!(Frame::decode(&batch.finish(Time(6))), Ok(expected));
}

#[test]
fn batch_stops_at_frame_size_limit() {
    let encoded = vec![0; MAX_FRAME_BYTES / 2];
    let mut batch = RecordBatch::default();
    assert!(batch.push(&encoded));
    assert!(!batch.push(&encoded));
}
