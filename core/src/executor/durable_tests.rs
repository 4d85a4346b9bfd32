//! Tests of the durable executor's contract. They feed it effects directly, as a protocol would.

use std::sync::Arc;

use quorumscope_testing::entries::entry;

use super::*;
use crate::entry::{Entry, EntryKind, Proposal};
use crate::machine::kv::KeyValue;
use crate::machine::session::{SESSION_IDLE_LIMIT, Sessions};
use crate::membership::Membership;
use crate::protocol::{EffectsOf, Input, Outcome, ReadConsistency, ReadRequest};
use crate::protocols::raft::{AllOn, AppendEntries, AppendOutcome, Config, HardState, Message, Raft, RequestVoteReply};
use crate::snapshot::LogBase;
use crate::storage::{DiskImage, Write};
use crate::types::{ClientId, Incarnation, LogIndex, NodeId, Now, RequestNumber, Term, WallTime, WriteId};

const N1: NodeId = NodeId(1);
const SEED: u64 = 7;

type Node = DurableExecutor<Raft, Sessions<KeyValue>>;

fn start_node() -> Node {
    let image = DiskImage::formatted(1, N1, Membership::from_voters(vec![N1]));
    Node::recover(&Config::new(vec![N1], AllOn), N1, &image, Sessions::default(), (), SEED, Now::default())
}

fn write_id(sequence: u64) -> WriteId {
    WriteId { incarnation: Incarnation(0), sequence }
}

/// Makes the node send a message to `to` that waits for the write with the sequence number `after`.
fn send_vote(node: &mut Node, to: u32, after: Option<u64>) {
    let vote = Message::RequestVoteReply(RequestVoteReply { term: Term(1), vote_granted: true });
    node.act(|_, effects| effects.send(NodeId(to), vote, after.map(write_id)));
}

fn take_receivers(node: &mut Node) -> Vec<u32> {
    node.outbox.messages.drain(..).map(|message| message.to.0).collect()
}

fn write_appending(entry: Entry) -> Write<HardState> {
    let append = [Arc::new(entry)].into_iter().collect();
    Write { write_id: write_id(1), hard: None, truncate: None, append, snapshot: None, compact: None }
}

#[test]
fn message_is_held_until_write_is_durable() {
    let mut node = start_node();
    for (to, after) in [(2, Some(1)), (3, None), (4, Some(2)), (5, Some(3))] {
        send_vote(&mut node, to, after);
    }
    assert_eq!(take_receivers(&mut node), [3]);
    node.step(Now::default(), Input::Written(write_id(2)));
    assert_eq!(take_receivers(&mut node), [2, 4], "one completion covers both writes");
    send_vote(&mut node, 6, Some(2));
    assert_eq!(take_receivers(&mut node), [6], "the write is already durable");
}

#[test]
fn held_message_overflow_drops_oldest() {
    const MAX_HELD: u32 = 4_096;
    let mut node = start_node();
    for to in 0..=MAX_HELD {
        send_vote(&mut node, to, Some(1));
    }
    node.step(Now::default(), Input::Written(write_id(1)));
    assert_eq!(take_receivers(&mut node), Vec::from_iter(1..=MAX_HELD));
}

#[test]
fn invalid_effect_halts_node_immediately() {
    let assert_halts = |effect: &dyn Fn(&mut EffectsOf<Raft>), fault_keyword: &str| {
        let mut node = start_node();
        node.act(|_, effects| {
            effect(effects);
            effects.respond(ClientId(1), RequestNumber(1), Outcome::Unknown);
        });
        assert!(
            node.stop_reason().is_some_and(|reason| reason.fault().contains(fault_keyword)),
            "{:?}",
            node.stop_reason()
        );
        assert!(node.outbox.responses.is_empty() && node.outbox.writes.is_empty() && node.next_deadline().is_none());
    };
    let first_index = LogIndex(1);
    let read = ReadRequest::linearizable(ClientId(1), RequestNumber(1), "");
    assert_halts(&|effects| effects.write(|| write_appending(entry(2, 1))), "gap");
    assert_halts(&|effects| effects.apply(first_index, first_index), "logged");
    assert_halts(&|effects| effects.restore(first_index), "snapshot");
    assert_halts(&|effects| effects.read(read.clone(), first_index, ReadConsistency::Index), "read");
}

/// The leader of a cluster of one, and the time of its election.
fn elected_leader() -> (Node, Now) {
    let mut node = start_node();
    let now = Now { mono: node.next_deadline().unwrap(), ..Now::default() };
    node.step(now, Input::DeadlineReached);
    complete_writes(&mut node, now);
    (node, now)
}

fn complete_writes(node: &mut Node, now: Now) {
    while let Some(write_id) = node.last_pending_write() {
        node.step(now, Input::Written(write_id));
    }
}

fn propose_bytes(node: &mut Node, now: Now, bytes: usize) {
    node.step(now, Input::Propose(vec![Proposal::new(ClientId(1), RequestNumber(1), vec![0xFF; bytes])]));
}

fn stale_read() -> Input<Message> {
    let read = ReadRequest::linearizable(ClientId(1), RequestNumber(2), "");
    Input::Read(vec![ReadRequest { consistency: ReadConsistency::Stale, ..read }])
}

fn take_outcomes(node: &mut Node) -> Vec<Outcome> {
    node.outbox.responses.drain(..).map(|response| response.outcome).collect()
}

#[test]
fn released_message_overtakes_held_one() {
    let mut node = start_node();
    send_vote(&mut node, 2, Some(2));
    send_vote(&mut node, 3, Some(1));
    node.step(Now::default(), Input::Written(write_id(1)));
    assert_eq!(take_receivers(&mut node), [3]);
    assert_eq!(Vec::from_iter(node.held_messages().map(|held| held.to)), [NodeId(2)]);
}

#[test]
fn full_backlog_rejects_input_until_disk_returns() {
    let (mut node, now) = elected_leader();
    node.set_backlog_limit(10 << 10);
    propose_bytes(&mut node, now, 9 << 10);
    assert!(!node.is_backlogged(), "the write is exactly as large as the limit");
    propose_bytes(&mut node, now, 9 << 10);
    propose_bytes(&mut node, now, 1);
    node.step(now, stale_read());
    assert!(matches!(take_outcomes(&mut node)[..], [Outcome::Overloaded, Outcome::Read { .. }]));

    let mut usage = Vec::new();
    node.buffers(&mut usage);
    assert_eq!((usage[0].bytes, usage[0].limit_bytes), (20 << 10, 100 << 10));

    assert!(node.next_deadline().is_some(), "a leader can still step down");
    node.set_backlog_limit(9 << 10);
    assert_eq!(node.next_deadline(), None, "timers are suspended above twice the limit");

    complete_writes(&mut node, now);
    propose_bytes(&mut node, now, 1);
    assert_eq!(node.log().last_index(), LogIndex(4));
    assert!(node.next_deadline().is_some());
}

#[test]
fn deferred_tasks_run_in_order() {
    let (mut node, now) = elected_leader();
    node.defer_tasks();
    propose_bytes(&mut node, now, 1);
    complete_writes(&mut node, now);
    node.step(now, stale_read());
    node.act(|_, effects| effects.snapshot(LogIndex(1)));
    assert_eq!((node.pending_tasks(), node.applied(), node.outbox.responses.len()), (3, LogIndex(1), 0));

    // The entry is gone from the log when its task runs.
    let compact = Some(LogBase { index: LogIndex(2), term: Term(1) });
    node.act(|_, effects| effects.write(|| Write { compact, ..write_appending(entry(3, 1)) }));
    for _ in 0..3 {
        node.run_next_task();
    }
    assert!(matches!(take_outcomes(&mut node)[..], [Outcome::Read { index: LogIndex(2), .. }]));
    assert_eq!(node.outbox.snapshots.remove(0).into_snapshot(Sessions::default()).unwrap().index, LogIndex(2));
    let report = node.next_report().unwrap();
    node.step(now, report);
    assert!(matches!(take_outcomes(&mut node)[..], [Outcome::Applied { index: LogIndex(2), .. }]));
}

#[test]
fn slow_state_machine_fills_backlog() {
    let (mut node, now) = elected_leader();
    node.defer_tasks();
    node.set_backlog_limit(10 << 10);
    for is_full in [false, true] {
        propose_bytes(&mut node, now, 9 << 10);
        complete_writes(&mut node, now);
        assert_eq!(node.is_backlogged(), is_full);
    }
    node.step(now, stale_read());
    assert_eq!(take_outcomes(&mut node), [Outcome::Overloaded]);
    node.run_next_task();
    assert!(!node.is_backlogged());
    node.halt(StopReason::WriterExited);
    node.run_next_task();
    assert_eq!(node.applied(), LogIndex(2), "a halted node applies nothing");
}

#[test]
fn first_stop_reason_names_fault_and_remedy() {
    let mut node = start_node();
    node.halt(StopReason::Invariant("the log has no gap"));
    node.halt(StopReason::WriterExited);
    let message = node.stop_reason().unwrap().to_string();
    assert!(message.starts_with("the invariant \"the log has no gap\" was violated; keep the data directory"));
}

#[test]
fn postponed_expiry_is_reported_once_earlier_one_is_close() {
    let mut node = start_node();
    let mut reports = Vec::new();
    for index in 1..=2 {
        let Proposal { client, number, payload, .. } = Proposal::open_session(ClientId(1), RequestNumber(1));
        let kind = EntryKind::Command;
        let open = Entry { kind, client, number, payload, log_time: WallTime(index), ..entry(index, 1) };
        node.act(|_, effects| {
            effects.write(|| Write { write_id: write_id(index), ..write_appending(open) });
            effects.apply(LogIndex(index), LogIndex(index));
        });
        reports.extend(std::iter::from_fn(|| node.next_report()).filter(|report| matches!(report, Input::ExpiryAt(_))));
    }

    let first_expiry = WallTime(1) + SESSION_IDLE_LIMIT;
    assert_eq!(reports, [Input::ExpiryAt(Some(first_expiry))]);
    node.step_once(Now { wall: first_expiry, ..Now::default() }, Input::DeadlineReached);
    assert_eq!(node.next_report(), Some(Input::ExpiryAt(Some(WallTime(2) + SESSION_IDLE_LIMIT))));
    assert_eq!(node.next_report(), None);
}

#[test]
fn client_response_follows_applied_report() {
    let (mut node, now) = elected_leader();
    node.step(now, Input::Propose(vec![Proposal::open_session(ClientId(1), RequestNumber(1))]));
    node.step_once(now, Input::Written(node.last_pending_write().unwrap()));
    assert_eq!((node.applied(), node.outbox.responses.len()), (LogIndex(2), 0));
    let report = node.next_report().unwrap();
    assert!(matches!(node.next_report(), Some(Input::ExpiryAt(Some(_)))), "the session may expire");
    assert_eq!(node.next_report(), None);
    node.step_once(now, report);
    assert!(matches!(node.outbox.responses[..], [ClientResponse { outcome: Outcome::Applied { .. }, .. }]));
}

fn backlog_bytes(node: &Node) -> u64 {
    // `buffers` does not see the tasks that were taken, but the limit does.
    let mut node = node.clone();
    let fits = |kibibytes: &u64| {
        node.set_backlog_limit(kibibytes << 10);
        !node.is_backlogged()
    };
    (0..100).find(fits).unwrap() << 10
}

#[test]
fn batch_ends_within_task_and_frees_its_share() {
    let (mut node, now) = elected_leader();
    let mut machine = node.machine().clone();
    node.defer_tasks();
    for _ in 0..3 {
        propose_bytes(&mut node, now, 2 << 10);
    }
    complete_writes(&mut node, now);
    node.act(|_, effects| effects.snapshot(LogIndex(1)));
    node.step(now, stale_read());
    let mut queue = TaskQueue::default();
    node.take_tasks(&mut queue);
    assert!(
        matches!(take_outcomes(&mut node)[..], [Outcome::Read { index: LogIndex(1), .. }]),
        "a barrier does not wait"
    );

    for (is_due, applied, responses, kibibytes) in [(true, 2, 1, 6), (false, 4, 2, 1), (false, 4, 0, 0)] {
        assert!(node.outbox.snapshots.is_empty());
        node.finish_batch(queue.run_batch(&mut machine, &mut (), || is_due));
        if let Some(report) = node.next_report() {
            node.step(now, report);
        }
        assert_eq!(node.applied(), LogIndex(applied));
        assert_eq!(take_outcomes(&mut node).len(), responses);
        assert_eq!(backlog_bytes(&node), kibibytes << 10);
    }
    assert_eq!(node.outbox.snapshots.remove(0).into_snapshot(Sessions::default()).unwrap().index, LogIndex(4));
}

#[test]
fn restore_discards_queued_entries() {
    let (mut node, now) = elected_leader();
    let mut machine = node.machine().clone();
    node.step(now, Input::TakeSnapshot);
    let snapshot = node.outbox.snapshots.remove(0).into_snapshot(Sessions::default()).unwrap();
    node.step(now, Input::SnapshotTaken(Box::new(snapshot)));
    node.defer_tasks();
    propose_bytes(&mut node, now, 1);
    complete_writes(&mut node, now);
    node.act(|_, effects| effects.restore(LogIndex(1)));

    let mut queue = TaskQueue::default();
    node.take_tasks(&mut queue);
    let batch = queue.run_batch(&mut machine, &mut (), || false);
    assert!(batch.has_restored() && queue.is_empty());
    node.finish_batch(batch);
    assert_eq!(backlog_bytes(&node), 0);
}

#[test]
fn slow_follower_confirms_leader_without_appending() {
    let voters = vec![N1, NodeId(2)];
    let image = DiskImage::formatted(1, N1, Membership::from_voters(voters.clone()));
    let now = Now::default();
    let mut node = Node::recover(&Config::new(voters, AllOn), N1, &image, Sessions::default(), (), SEED, now);
    node.defer_tasks();
    node.set_backlog_limit(2_500);

    let append = |node: &mut Node, index: u64| {
        let message = Message::AppendEntries(AppendEntries {
            term: Term(1),
            prev_log_index: LogIndex(index - 1),
            prev_log_term: Term((index - 1).min(1)),
            entries: [Arc::new(entry(index, 1))].into_iter().collect(),
            leader_commit: LogIndex(index),
            round: index,
        });
        node.step(now, Input::Receive { from: NodeId(2), message });
        complete_writes(node, now);
        let Message::AppendEntriesReply(reply) = node.outbox.messages.pop().unwrap().message else { panic!() };
        assert_eq!(reply.round, index);
        reply.outcome
    };

    // The backlog is full after three entries.
    for index in 1..10 {
        assert_eq!(append(&mut node, index), AppendOutcome::Matched(LogIndex(index.min(3))));
    }
    assert_eq!(node.log().last_index(), LogIndex(3));
    node.run_next_task();
    assert_eq!(append(&mut node, 4), AppendOutcome::Matched(LogIndex(4)));
}
