//! Tests that trace files round-trip and that corrupt ones are rejected.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::entry::{DurabilityClass, Entry, EntryKind, Tags};
use quorumscope_core::event::{Event, VoteRejection};
use quorumscope_core::machine::CommandRejection;
use quorumscope_core::machine::kv::{Operation, WriteResult};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Outcome, ReadConsistency};
use quorumscope_core::protocols::raft;
use quorumscope_core::protocols::raft::{
    AppendEntries, AppendEntriesReply, AppendOutcome, HardState, InstallOutcome, InstallSnapshot, InstallSnapshotReply,
    Message, ReadIndex, ReadIndexReply, ReadToken, RequestVote, RequestVoteReply, TimeoutNow,
};
use quorumscope_core::record::{
    AnyHard, AnyMessage, ClientOperation, ConditionKind, DiskSpeed, DropReason, Endpoint, Names, NodeState, NodeStatus,
    OperationResult, Progress, RequestError, Role, StreamStart, Timer, TimerKind, TransferProgress, Verdict, Zone,
};
use quorumscope_core::rng::Rng;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::storage::Write;
use quorumscope_core::types::{
    ClientId, Digest, Incarnation, LogIndex, MonoTime, RequestNumber, Term, TimeDelta, WallTime, WriteId,
};

use super::*;

/// A number that JSON would lose if it were read as a float.
const LARGE_NUMBER: u64 = u64::MAX - 1;
const NODE: NodeId = NodeId(1);

fn record_id(sequence: u64) -> RecordId {
    RecordId { origin: NodeId(0), sequence }
}

fn write_id() -> WriteId {
    WriteId { incarnation: Incarnation(2), sequence: LARGE_NUMBER }
}

fn sample_entry() -> Arc<Entry> {
    Arc::new(Entry {
        index: LogIndex(LARGE_NUMBER),
        term: Term(LARGE_NUMBER),
        kind: EntryKind::Command,
        log_time: WallTime(LARGE_NUMBER),
        client: ClientId(1),
        number: RequestNumber(2),
        class: DurabilityClass::Relaxed,
        tags: Tags::from([1, LARGE_NUMBER]),
        payload: Bytes::from_static(&[0, 1, 254, 255]),
    })
}

fn sample_messages() -> Vec<Message> {
    let request =
        RequestVote { term: Term(2), last_log_index: LogIndex(LARGE_NUMBER), last_log_term: Term(1), transfer: true };
    let reply = RequestVoteReply { term: Term(2), vote_granted: true };
    let append = AppendEntries {
        term: Term(2),
        prev_log_index: LogIndex(1),
        prev_log_term: Term(1),
        entries: [sample_entry()].into_iter().collect(),
        leader_commit: LogIndex(1),
        round: LARGE_NUMBER,
    };
    let outcomes = [
        AppendOutcome::Matched(LogIndex(1)),
        AppendOutcome::Conflict { rejected: LogIndex(3), term: None, first: LogIndex(2) },
        AppendOutcome::StaleTerm,
    ];
    let mut messages = vec![
        Message::PreVote(request.clone()),
        Message::RequestVote(request),
        Message::PreVoteReply(reply.clone()),
        Message::RequestVoteReply(reply),
        Message::AppendEntries(append),
        Message::InstallSnapshot(Box::new(InstallSnapshot {
            checksum: None,
            term: Term(2),
            meta: snapshot_meta(),
            total: 9,
            offset: 3,
            data: Bytes::from_static(b"part"),
            round: 4,
        })),
    ];

    let install_outcomes =
        [InstallOutcome::Received { offset: LARGE_NUMBER }, InstallOutcome::Installed, InstallOutcome::StaleTerm];
    messages.extend(install_outcomes.map(|outcome| {
        Message::InstallSnapshotReply(InstallSnapshotReply {
            term: Term(2),
            index: LogIndex(7),
            outcome,
            round: 3,
            promise: TimeDelta(0),
        })
    }));

    let token = ReadToken { incarnation: Incarnation(2), sequence: 7 };
    messages.extend([
        Message::ReadIndex(ReadIndex { term: Term(2), token }),
        Message::ReadIndexReply(ReadIndexReply { term: Term(2), token, index: Some(LogIndex(3)) }),
        Message::ReadIndexReply(ReadIndexReply { term: Term(2), token, index: None }),
        Message::TimeoutNow(TimeoutNow { term: Term(2) }),
    ]);

    let append_reply = |outcome| {
        Message::AppendEntriesReply(AppendEntriesReply { term: Term(2), outcome, round: 3, promise: TimeDelta(0) })
    };
    messages.extend(outcomes.map(append_reply));
    messages
}

fn snapshot_meta() -> SnapshotMeta {
    let membership = Membership { voters: vec![NODE], outgoing: vec![NodeId(2)], ..Membership::default() };
    SnapshotMeta {
        index: LogIndex(7),
        term: Term(2),
        log_time: WallTime(LARGE_NUMBER),
        membership,
        digest: Digest(LARGE_NUMBER),
        subscription: Some(Digest(LARGE_NUMBER)),
    }
}

fn leader_status() -> NodeStatus {
    let transfer = TransferProgress { index: LogIndex(7), offset: 3, total: LARGE_NUMBER };
    NodeStatus {
        role: Role::Leader,
        term: Term(2),
        voted_for: Some(NODE),
        leader: Some(NODE),
        timer: Some(Timer { kind: TimerKind::Heartbeat, armed: MonoTime(1), deadline: MonoTime(LARGE_NUMBER) }),
        votes: vec![(NODE, true)],
        progress: vec![Progress {
            node: NodeId(2),
            next: LogIndex(2),
            matched: LogIndex(1),
            probing: true,
            snapshot: Some(transfer),
        }],
        ..NodeStatus::default()
    }
}

/// Every kind of body at least once.
fn bodies() -> Vec<Body> {
    let hard = AnyHard::Raft(HardState { current_term: Term(2), voted_for: Some(NODE), ..HardState::default() });
    let write = Write {
        write_id: write_id(),
        hard: Some(hard.clone()),
        truncate: Some(LogIndex(3)),
        append: [sample_entry()].into_iter().collect(),
        snapshot: Some(Arc::new(Snapshot { meta: snapshot_meta(), data: b"state".to_vec().into() })),
        compact: Some(snapshot_meta().base()),
    };
    let stream_start = StreamStart {
        protocol: "raft".into(),
        name: "a “name”\nwith a break".into(),
        nodes: vec![NODE],
        voters: vec![NODE],
        clients: vec![ClientId(1)],
        seed: Some(LARGE_NUMBER),
        names: Names {
            nodes: vec![(NODE, "etcd-1".into())],
            clients: vec![(ClientId(1), "Zoë".into())],
            zones: vec![Zone { name: Some("us-east".into()), nodes: vec![NODE] }],
        },
        slow_disks: vec![(NODE, DiskSpeed::Hung)],
    };
    let base = snapshot_meta().base();
    let snapshot = Some(snapshot_meta());
    let log = vec![sample_entry()];
    let state = NodeState {
        incarnation: Incarnation(1),
        up: true,
        status: leader_status(),
        hard,
        log,
        base,
        snapshot,
        new_disk: true,
    };
    let client = ClientId(1);
    let number = RequestNumber(2);
    let vote_decided = Event::Raft(raft::Event::VoteDecided {
        pre_vote: true,
        term: Term(2),
        candidate: NODE,
        candidate_last: (LogIndex(1), Term(1)),
        own_last: (LogIndex(1), Term(1)),
        rejection: Some(VoteRejection::AlreadyVotedFor(NODE)),
    });

    let mut bodies = vec![
        Body::Began(stream_start),
        Body::Started {
            incarnation: Incarnation(1),
            mono: MonoTime(LARGE_NUMBER),
            rate_ppm: 1_000_000,
            new_disk: true,
        },
        Body::ClockChanged { mono: MonoTime(LARGE_NUMBER), rate_ppm: 900_000 },
        Body::Delivered { message: record_id(1) },
        Body::DeadlineReached,
        Body::Written { write_id: write_id() },
        Body::Proposed { client, number },
        Body::AppliedThrough { through: LogIndex(1), state: Digest(LARGE_NUMBER) },
        Body::WriteBegan(write),
        Body::Event(vote_decided),
        Body::Status(leader_status().into()),
        Body::Halted { fault: "a fault".into() },
        Body::NodeState(Box::new(state)),
        Body::Departed { message: record_id(1), arrives: Some(Time(LARGE_NUMBER)), duplicate: true },
        Body::Dropped { message: record_id(1), reason: DropReason::SenderCrashed },
        Body::Held { message: record_id(1) },
        Body::RequestSent { client, number, to: NODE, operation: Arc::new(ClientOperation::OpenSession), attempt: 2 },
        Body::RequestCompleted {
            client,
            number,
            verdict: Verdict::Unknown,
            result: OperationResult::Error(RequestError::GaveUp),
        },
        Body::ReplyReceived { client, number, by: NODE, result: OperationResult::Done, equal: 1, needed: 2 },
        Body::Crashed { survived: Some(write_id()) },
        Body::Paused,
        Body::Resumed,
        Body::LinksCut { cut: vec![(Endpoint::Node(NODE), Endpoint::Client(client))] },
        Body::ConditionChanged {
            kind: ConditionKind::DiskLatency(DiskSpeed::Slow(TimeDelta(20_000), TimeDelta(30_000))),
            text: "slow disk".into(),
        },
        Body::Decided { index: LogIndex(1), term: Term(1) },
        Body::Violated { property: "p".into(), detail: "d".into() },
        Body::Gap { missing: None },
        Body::Ended,
        Body::SnapshotTaken { index: LogIndex(7), bytes: LARGE_NUMBER },
        Body::SnapshotRequested,
        Body::BackupBegan { index: LogIndex(7) },
        Body::Roster(quorumscope_core::record::Roster { tabs: vec![(NodeId(2), "Ada".into())], clients: Vec::new() }),
        Body::BecameByzantine { attacks: vec!["twins".into()], against: vec![Endpoint::Node(NODE)] },
        Body::SegmentBegan { unix_us: 1_800_000_000_000_000 },
        Body::Reporting(quorumscope_core::record::Reporting::Late(TimeDelta(300_000))),
        Body::Reporting(quorumscope_core::record::Reporting::Disconnected),
    ];

    // Add the bodies that have several forms.
    for message in sample_messages() {
        bodies.push(Body::Sent { to: NODE, message: AnyMessage::Raft(message), after: Some(write_id()) });
    }
    for outcome in [
        Outcome::Applied { index: LogIndex(1), result: Bytes::from_static(b"\xff") },
        Outcome::NotLeader { leader: None },
        Outcome::Overloaded,
        Outcome::Unknown,
        Outcome::TooLarge { bytes: LARGE_NUMBER, limit: 7 },
        Outcome::Read { index: LogIndex(1), consistency: ReadConsistency::Stale, result: Bytes::from_static(b"\xff") },
    ] {
        bodies.push(Body::ResponseSent { client, number, outcome });
    }
    for operation in [
        ClientOperation::CloseSession,
        Operation::Set { key: "first name".into(), value: "\"Zoë\"\n".into() }.into(),
        Operation::from_text("set x = 1 for 5 ms if revision 4 6").unwrap().into(),
        ClientOperation::Kv {
            operation: Operation::Get { key: "x".into() },
            consistency: Some(ReadConsistency::Lease),
        },
        ClientOperation::Opaque { label: "Deposit".into() },
        ClientOperation::Malformed,
    ] {
        bodies.push(Body::RequestSent { client, number, to: NODE, operation: Arc::new(operation), attempt: 1 });
    }
    for result in [
        OperationResult::value(None),
        OperationResult::Value {
            value: Some("1".into()),
            revision: Some(LARGE_NUMBER),
            consistency: Some(ReadConsistency::Stale),
        },
        OperationResult::Written(WriteResult::Unmet { current: Some(4) }),
        OperationResult::Rejected(CommandRejection::Version(2)),
        OperationResult::Accepted { index: LogIndex(3), term: Term(1) },
        OperationResult::Error(RequestError::TooLarge { bytes: LARGE_NUMBER, limit: 7 }),
    ] {
        bodies.push(Body::RequestCompleted { client, number, verdict: Verdict::Ok, result });
    }
    bodies
}

/// A record of every kind.
fn records() -> Vec<Record> {
    let mut records = Vec::new();
    for (sequence, body) in (1..).zip(bodies()) {
        let cause = if sequence > 1 { Some(record_id(sequence - 1)) } else { None };
        records.push(Record {
            id: record_id(sequence),
            cause,
            at: Time(sequence),
            node: Some(NODE),
            mono: MonoTime(LARGE_NUMBER),
            body,
            evaluations: Vec::new(),
        });
    }
    records
}

fn sealed_file() -> String {
    let mut header = Header::recording("raft", "a test");
    header.scenario = Some("nodes = 5\n".into());
    header.digest = Some(Digest(0xab));
    write(header, &records())
}

fn read_error(text: &str) -> String {
    read(text).expect_err("a broken file").to_string()
}

#[test]
fn every_record_kind_round_trips() {
    let (summary, decoded) = read(&sealed_file()).expect("a whole file");
    assert_eq!(decoded, records());
    assert!(summary.sealed);
    assert_eq!(summary.records, records().len() as u64);
    assert_eq!(summary.header.digest, Some(Digest(0xab)));
    assert!(summary.header.to_line().contains("\"digest\":\"00000000000000ab\""));
}

/// `BLESS=1` rewrites the committed file, after a new version or a new sample in [`bodies`].
#[test]
#[allow(clippy::disallowed_methods, reason = "the fixture is a file")]
fn stored_formats_trace_has_every_record() {
    let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
    let path = dir.join("records.qs-trace");
    if std::env::var("BLESS").is_ok_and(|scope| scope != "values") {
        std::fs::create_dir_all(dir).unwrap();
        std::fs::write(&path, sealed_file()).unwrap();
    }
    let advice = "the trace format has changed; see \"Change a stored format\" in CONTRIBUTING.md";
    let (summary, stored) = read(&std::fs::read_to_string(path).expect(advice)).expect(advice);
    assert_eq!(stored, records(), "{advice}");
    assert!(summary.sealed);
    assert_eq!(summary.header.scenario.as_deref(), Some("nodes = 5\n"));
    assert_eq!(summary.header.digest, Some(Digest(0xab)));
}

#[test]
fn payload_bytes_serialize_as_hex() {
    assert!(sealed_file().contains("\"payload\":\"0001feff\""));
}

#[test]
fn recording_without_count_reads_as_unsealed() {
    let mut text = Header::recording("raft", "live").to_line();
    text.push('\n');
    text.push_str(&record_line(&records()[0]));
    let (summary, decoded) = read(&text).expect("a recording");
    assert!(!summary.sealed);
    assert_eq!(summary.records, 1);
    assert_eq!(decoded.len(), 1);
}

#[test]
fn corrupt_line_error_has_line_number() {
    let text = sealed_file().replacen("DeadlineReached", "DeadlineReashed", 1);
    let message = read_error(&text);
    assert!(message.starts_with("line 6: invalid record: unknown variant `DeadlineReashed`"), "{message}");
    assert!(!message.contains('\n') && message.contains("(column "), "{message}");
}

#[test]
fn truncated_file_is_detected() {
    let text = sealed_file();
    let lines: Vec<_> = text.lines().collect();
    let message = read_error(&lines[..7].join("\n"));
    let total = records().len();
    assert_eq!(
        message,
        format!("line 7: the header declares {total} records, but the file has 6; it was truncated or modified")
    );
    let truncated = &text[..text.len() - 20];
    let message = format!("line {}: invalid record: unexpected end of input: the file was truncated here", total + 1);
    assert_eq!(read_error(truncated), message);
}

#[test]
fn modified_record_fails_digest_check() {
    assert!(read_error(&sealed_file().replacen("slow disk", "slow dusk", 1)).contains("a line was modified"));
}

#[test]
fn invalid_header_is_rejected_at_line_1() {
    assert_eq!(read_error(""), "line 1: the file is empty; a trace begins with a header");
    assert!(read_error("hello\n").starts_with("line 1: invalid trace header: expected value (column 1)"));
    assert!(
        read_error(&sealed_file().replacen("00000000000000ab", "ab", 1))
            .contains("a digest must be 16 hexadecimal digits")
    );
}

#[test]
fn other_versions_are_rejected() {
    for version in [1, VERSION - 1, VERSION + 1] {
        let text = format!(r#"{{"quorumscope_trace":{version}}}"#);
        let advice = format!("this program reads version {VERSION}; use the program that wrote it");
        assert_eq!(read_error(&text), format!("line 1: the trace has version {version}, {advice}"));
    }
}

#[test]
fn empty_line_between_records_is_rejected() {
    let text = sealed_file().replacen('\n', "\n\n", 1);
    assert!(read_error(&text).starts_with("line 2: the line is empty"));
}

/// A file of these records, unsealed.
fn unsealed_file(records: &[Record]) -> String {
    let lines = records.iter().map(record_line);
    [Header::recording("raft", "x").to_line()].into_iter().chain(lines).collect::<Vec<_>>().join("\n")
}

/// IDs must increase, time must not decrease, and references must point to earlier records.
#[test]
fn reader_validates_ids_times_and_references() {
    let valid_records = records();
    let error_after_change = |position: usize, change: &dyn Fn(&mut Record)| {
        let mut records = valid_records[..5].to_vec();
        change(&mut records[position]);
        read_error(&unsealed_file(&records))
    };
    assert_eq!(
        error_after_change(3, &|record| record.id = record_id(3)),
        "line 5: record 3 comes after record 3 of the same origin; ids must increase"
    );
    assert!(
        error_after_change(3, &|record| record.at = Time(1))
            .starts_with("line 5: record 4 is at 1 µs, but the previous record is at 3 µs")
    );
    assert!(
        error_after_change(3, &|record| record.cause = Some(record_id(5)))
            .starts_with("line 5: record 4 names 5 as its cause")
    );
    assert!(
        error_after_change(3, &|record| record.cause = Some(record_id(4)))
            .starts_with("line 5: record 4 names 4 as its cause")
    );
    assert!(
        error_after_change(3, &|record| record.body = Body::Held { message: record_id(9) })
            .starts_with("line 5: record 4 refers to message 9")
    );
}

#[test]
fn missing_cause_is_allowed_after_gap() {
    let mut records = records()[..3].to_vec();
    records[1].body = Body::Gap { missing: Some(7) };
    records[2].cause = Some(record_id(99));
    assert_eq!(read(&unsealed_file(&records)).map(|(summary, _)| summary.gaps), Ok(1));
}

#[test]
fn fuzzed_lines_never_panic_the_reader() {
    let text = sealed_file();
    let lines: Vec<_> = text.lines().collect();
    let mut rng = Rng::new(7, 1);
    for _ in 0..20_000 {
        let mut reader = Reader::new();
        reader.read_line(lines[0]).expect("the header");
        let mut bytes = lines[rng.below(lines.len() as u64) as usize].as_bytes().to_vec();

        // Overwrite a byte, truncate the line, or insert a character of JSON syntax.
        for _ in 0..=rng.below(4) {
            let index = rng.below(bytes.len() as u64) as usize;
            match rng.below(3) {
                0 => bytes[index] = rng.below(256) as u8,
                1 => bytes.truncate(index + 1),
                _ => bytes.insert(index, b"{}[]\",:0-9e"[rng.below(11) as usize]),
            }
        }
        if let Err(error) = reader.read_line(&String::from_utf8_lossy(&bytes)) {
            let message = error.to_string();
            assert!(message.starts_with("line 2: ") && !message.contains('\n') && message.len() < 1_000, "{message}");
        }
    }
}

#[test]
fn pathological_lines_give_short_errors() {
    for line in ["[".repeat(1 << 20), format!("{{\"id\":\"{}\"}}", "x".repeat(1 << 20)), "9".repeat(1 << 20)] {
        let mut reader = Reader::new();
        reader.read_line(&Header::recording("raft", "x").to_line()).expect("the header");
        let message = reader.read_line(&line).expect_err("no record").to_string();
        assert!(message.len() < 1_000, "{} bytes", message.len());
        assert!(Reader::new().read_line(&line).expect_err("no header").to_string().len() < 1_000);
    }
}
