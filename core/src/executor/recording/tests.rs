//! Tests that the recording executor follows the executor contract and that its records are complete.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;

use super::*;
use crate::entry::{DurabilityClass, Tags};
use crate::machine::kv::Operation;
use crate::machine::session::Payload;
use crate::membership::Membership;
use crate::protocols::raft::{
    AllOn, AppendEntriesReply, AppendOutcome, Config, HardState, Message, Raft, RequestVoteReply, SnapshotConfig,
};
use crate::record::{Record, Role};
use crate::types::{Incarnation, Term, TimeDelta, WallTime};
use crate::wire::{ClientResponse, Frame};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const FIRST_SEED: u64 = 7;
const RESTART_SEED: u64 = 8;

type Node = RecordingExecutor<Raft, TickingClock>;

/// A clock that advances 20 µs per reading, so that time in microseconds outpaces the number of records.
#[derive(Debug, Default)]
struct TickingClock(AtomicU64);

impl Clock for TickingClock {
    fn now(&self) -> Now {
        let time = self.0.fetch_add(20, Relaxed);
        Now { mono: MonoTime(time), wall: WallTime(time) }
    }

    fn global(&self, mono: MonoTime) -> Time {
        Time(mono.0)
    }
}

fn start_node(voters: &[NodeId], image: &DiskImage<HardState>) -> Node {
    start_with_config(&Config::new(voters.to_vec(), AllOn), image, FIRST_SEED, TickingClock::default())
}

fn start_with_config(config: &Config, image: &DiskImage<HardState>, seed: u64, clock: TickingClock) -> Node {
    let verifier = None;
    let is_recording = true;
    Node::start(config, N1, (image, KeyValueSessions::default()), seed, clock, verifier, is_recording)
}

fn formatted_image(voters: &[NodeId]) -> DiskImage<HardState> {
    DiskImage::formatted(9, N1, Membership::from_voters(voters.to_vec()))
}

fn take_output(node: &mut Node) -> (Outbox<Raft, KeyValueSessions>, Vec<Record>) {
    (std::mem::take(node.outbox()), std::mem::take(&mut node.recorder().records))
}

fn take_records(node: &mut Node) -> Vec<Record> {
    let (_, records) = take_output(node);
    records
}

fn elected_leader() -> (Node, DiskImage<HardState>) {
    let mut image = formatted_image(&[N1]);
    let mut node = start_node(&[N1], &image);
    node.on_timeout_request();
    complete_writes(&mut node, &mut image);
    (node, image)
}

/// Completes writes, as a store would, until the node issues no more.
fn complete_writes(node: &mut Node, image: &mut DiskImage<HardState>) -> (Vec<Record>, Vec<ClientResponse>) {
    loop {
        let writes = std::mem::take(&mut node.outbox().writes);
        let Some(last) = writes.last() else {
            return (std::mem::take(&mut node.recorder().records), std::mem::take(&mut node.outbox().responses));
        };
        for write in &writes {
            image.apply(write).expect("writes continue the log");
        }
        node.on_written(last.write_id);
    }
}

fn open_session() -> Proposal {
    let client = ClientId(1);
    let number = RequestNumber(1);
    Proposal { client, number, class: DurabilityClass::Critical, tags: Tags::new(), payload: Payload::Open.encode() }
}

fn request_id(sequence: u64) -> RecordId {
    RecordId { origin: NodeId(0), sequence }
}

#[test]
fn single_node_elects_itself_commits_and_responds() {
    let (mut node, mut image) = elected_leader();
    assert_eq!(node.report().status.role, Role::Leader);
    node.on_request(request_id(1), open_session());
    let (records, responses) = complete_writes(&mut node, &mut image);
    let [response] = responses.as_slice() else { panic!("expected one response, got {responses:?}") };
    assert!(matches!(response.outcome, Outcome::Applied { .. }));
    let response_record = records.iter().find(|record| record.id == response.id).expect("the response's record");
    assert!(matches!(response_record.body, Body::ResponseSent { .. }));
    assert_eq!(image.log.len(), 2, "the leader's own entry, and the session");
}

#[test]
fn vote_reply_is_sent_after_write_is_durable() {
    let mut node = start_node(&[N1, N2], &formatted_image(&[N1, N2]));
    let request = crate::protocols::raft::RequestVote {
        term: Term(1),
        last_log_index: LogIndex(0),
        last_log_term: Term(0),
        transfer: false,
    };
    node.on_message(N2, RecordId { origin: N2, sequence: 1 }, Message::RequestVote(request));
    let (output, records) = take_output(&mut node);
    assert!(output.messages.is_empty(), "a vote waits for its write: {:?}", output.messages);
    assert!(records.iter().any(|record| matches!(record.body, Body::Sent { after: Some(_), .. })));

    node.on_written(output.writes.last().expect("the vote is written").write_id);
    let (output, records) = take_output(&mut node);
    assert!(matches!(output.messages.as_slice(), [message] if message.to == N2));
    assert!(records.iter().any(|record| matches!(record.body, Body::Departed { .. })));
}

/// An observer that joins at a `NodeState` record has not seen the changes before it.
#[test]
fn status_after_node_state_is_complete() {
    let (mut node, _) = elected_leader();
    let statuses_of_idle_step = |node: &mut Node| -> Vec<Body> {
        node.on_reads(Vec::new());
        take_records(node)
            .into_iter()
            .map(|record| record.body)
            .filter(|body| matches!(body, Body::Status(_)))
            .collect()
    };
    assert_eq!(statuses_of_idle_step(&mut node), []);
    node.record_state(true, false);
    assert_eq!(statuses_of_idle_step(&mut node), [Body::Status(node.status().into())]);
}

#[test]
fn log_limit_keeps_state_within_one_frame() {
    let (mut node, mut image) = elected_leader();
    let payload = Bytes::from(vec![0; crate::wire::MAX_OPERATION_BYTES]);
    let mut rejected = None;
    for number in 1..2_000 {
        let proposal = Proposal { number: RequestNumber(number), payload: payload.clone(), ..open_session() };
        node.on_request(request_id(number), proposal);
        let (_, responses) = complete_writes(&mut node, &mut image);
        if let Some(ClientResponse { outcome: Outcome::Overloaded, .. }) = responses.first() {
            rejected = Some(number);
            break;
        }
    }
    assert!(rejected.is_some(), "the log grew without a bound");

    node.record_state(true, true);
    let records =
        Frame::Records(crate::wire::Records { round: Some(1), at: Time(0), records: take_records(&mut node) });
    assert!(Frame::decode(&records.encode()).is_ok(), "the whole state fits into a frame");
}

#[test]
fn recorded_state_keeps_tail_of_oversized_log() {
    let (mut node, _) = elected_leader();
    node.on_proposals(vec![Proposal { payload: vec![0; 1 << 19].into(), ..open_session() }; 10]);
    take_records(&mut node);
    node.record_state(false, false);
    let Body::NodeState(state) = &take_records(&mut node)[0].body else { panic!("the state comes first") };
    assert_eq!(state.base.index, LogIndex(6), "five uncommitted entries fit into a frame");

    // Committed entries get far less space.
    let (mut node, mut image) = elected_leader();
    node.on_proposals(vec![Proposal { payload: vec![0; 10_000].into(), ..open_session() }; 10]);
    complete_writes(&mut node, &mut image);
    node.record_state(false, false);
    let Body::NodeState(state) = &take_records(&mut node)[0].body else { panic!("the state comes first") };
    assert_eq!((state.base.index, state.log.len()), (LogIndex(8), 3));
}

#[test]
fn recorded_state_separates_pending_write_from_log() {
    let (mut node, _) = elected_leader();
    node.on_proposals(vec![open_session()]);
    take_output(&mut node);
    node.record_state(false, false);
    let records = take_records(&mut node);
    let (Body::NodeState(state), Body::WriteBegan(write)) = (&records[0].body, &records[1].body) else {
        panic!("{records:?}")
    };
    assert_eq!((state.log.len(), write.append.len()), (1, 1));
}

#[test]
fn snapshots_bound_log_and_survive_restart() {
    let mut image = formatted_image(&[N1]);
    let snapshots = SnapshotConfig { threshold_bytes: 64 << 10, retained_entries: 4, ..SnapshotConfig::default() };
    let config = Config { snapshots, ..Config::new(vec![N1], AllOn) };
    let mut node = start_with_config(&config, &image, FIRST_SEED, TickingClock::default());
    node.on_timeout_request();
    complete_writes(&mut node, &mut image);

    let mut states = Vec::new();
    node.on_request(request_id(0), open_session());
    let requests = if quorumscope_testing::sweep::is_complete() { 2_000 } else { 200 };
    for number in 2..requests {
        let set = Operation::Set { key: format!("k{}", number % 3), value: format!("{number:4000}") }.encode();
        let client = ClientId(1);
        let acknowledged = RequestNumber(number - 1);
        let proposal = Proposal::operation(client, RequestNumber(number), LogIndex(2), acknowledged, set);
        node.on_request(request_id(number), proposal);
        let (_, responses) = complete_writes(&mut node, &mut image);
        states.push(node.report().state);
        let is_accepted = |response: &ClientResponse| response.outcome != Outcome::Overloaded;
        assert!(responses.iter().any(is_accepted), "request {number}");
        if let Some(state) = node.outbox().snapshots.pop() {
            let snapshot = state.into_snapshot(KeyValueSessions::default()).expect("the last snapshot is readable");
            assert!(states.contains(&(snapshot.index, snapshot.digest)), "the rebuilt state is the node's");
            node.on_snapshot_made(snapshot);
            complete_writes(&mut node, &mut image);
        }
    }
    assert!(image.log.len() < 40 && image.base.index > LogIndex(requests - 100), "{} entries", image.log.len());

    let (applied_before, _) = node.report().state;
    let node = start_with_config(&config, &image, RESTART_SEED, TickingClock::default());
    let (applied, _) = node.report().state;
    assert_eq!(applied, image.snapshot.as_ref().expect("a snapshot").meta.index);
    assert!(applied <= applied_before && node.stop_reason().is_none());
}

#[test]
fn records_are_ordered_and_causes_precede_effects() {
    let mut image = formatted_image(&[N1]);
    let mut node = start_node(&[N1], &image);
    node.on_timeout_request();
    node.on_request(request_id(1), open_session());
    let (records, _) = complete_writes(&mut node, &mut image);
    assert!(records.is_sorted_by(|a, b| a.id.sequence < b.id.sequence && a.at <= b.at && a.mono <= b.mono));
    for record in &records {
        if let Some(cause) = record.cause.filter(|cause| cause.origin == N1) {
            assert!(cause.sequence < record.id.sequence, "{record:?}");
        }
    }
}

#[test]
fn restart_continues_sequence_and_replays_log() {
    let mut image = formatted_image(&[N1]);
    let mut node = start_node(&[N1], &image);
    node.on_timeout_request();
    node.on_request(request_id(1), open_session());
    complete_writes(&mut node, &mut image);
    let (applied_before, digest_before) = node.report().state;
    let sequence_before = node.hook.sequence;

    image.incarnation = Incarnation(image.incarnation.0 + 1);
    let mut node = start_with_config(&Config::new(vec![N1], AllOn), &image, RESTART_SEED, node.node.hook.clock);
    assert!(node.hook.sequence > sequence_before);
    node.on_timeout_request();
    complete_writes(&mut node, &mut image);
    let (applied, digest) = node.report().state;
    assert_eq!(applied, applied_before.next(), "the new leader's own entry is applied too");
    assert_eq!(digest, digest_before);
}

#[test]
fn halted_node_ignores_inputs() {
    let mut node = start_node(&[N1], &formatted_image(&[N1]));
    node.halt(StopReason::WriterExited);
    take_output(&mut node);
    node.on_timeout_request();
    node.on_wake();
    assert!(node.stop_reason().is_some());
    assert_eq!(node.next_wake(), None);
    assert!(node.outbox().writes.is_empty());
}

/// The successor must be a voter. Otherwise the leader would wait a full election timeout for a transfer that cannot
/// succeed.
#[test]
fn successor_is_voter_not_observer() {
    let observer = NodeId(3);
    let mut image = formatted_image(&[N1, N2]);
    let mut node = start_node(&[N1, N2], &image);
    let mut number = 0;
    let mut deliver = |node: &mut Node, from: NodeId, message: Message| {
        number += 1;
        node.on_message(from, RecordId { origin: from, sequence: number }, message);
        complete_writes(node, &mut image);
    };
    node.on_timeout_request();
    let vote = || RequestVoteReply { term: Term(1), vote_granted: true };
    deliver(&mut node, N2, Message::PreVoteReply(vote()));
    deliver(&mut node, N2, Message::RequestVoteReply(vote()));
    assert_eq!((node.report().status.role, node.successor()), (Role::Leader, None), "no follower has responded yet");

    let matched = |index| {
        Message::AppendEntriesReply(AppendEntriesReply {
            term: Term(1),
            outcome: AppendOutcome::Matched(LogIndex(index)),
            round: 0,
            promise: TimeDelta(0),
        })
    };
    deliver(&mut node, N2, matched(1));

    let change = MembershipChange { observe: vec![observer], ..MembershipChange::default() };
    let accepted = OperatorResponse::ChangeAccepted { index: LogIndex(2), term: Term(1) };
    assert_eq!(node.on_change_request(change), Some(accepted));
    deliver(&mut node, N2, matched(2));
    deliver(&mut node, observer, matched(2));

    let status = node.report().status;
    let progress: Vec<_> = status.progress.iter().map(|peer| (peer.node, peer.matched, peer.probing)).collect();
    assert_eq!(progress, [(N2, LogIndex(2), false), (observer, LogIndex(2), false)]);
    assert_eq!(node.successor(), Some(N2));
}

#[test]
fn restarted_node_responds_only_to_new_requests() {
    let mut image = formatted_image(&[N1]);
    for number in 1..=2 {
        let mut node = start_node(&[N1], &image);
        node.on_timeout_request();
        assert_eq!(complete_writes(&mut node, &mut image).1, []);
        node.on_request(request_id(number), Proposal { number: RequestNumber(number), ..open_session() });
        let responses = complete_writes(&mut node, &mut image).1;
        assert!(matches!(responses[..], [ClientResponse { outcome: Outcome::Applied { .. }, .. }]), "{responses:?}");
        assert_eq!(node.applied(), LogIndex(2 * number));
    }
}
