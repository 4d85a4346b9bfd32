//! Tests of the durable executor's contract. They feed it effects directly, as a protocol would.

use std::sync::Arc;

use quorumscope_base::testing::entries::entry;

use super::*;
use crate::entry::{Entry, Proposal};
use crate::machine::kv::KeyValue;
use crate::machine::session::Sessions;
use crate::membership::Membership;
use crate::protocol::{EffectsOf, Input, Outcome, ReadConsistency, ReadRequest};
use crate::protocols::raft::{AllOn, Config, HardState, Message, Raft, RequestVoteReply};
use crate::storage::{DiskImage, Write};
use crate::types::{ClientId, Incarnation, LogIndex, NodeId, Now, RequestNumber, Term, WriteId};

const N1: NodeId = NodeId(1);

type Node = DurableExecutor<Raft, Sessions<KeyValue>>;

fn start() -> Node {
    let image = DiskImage::formatted(1, N1, Membership::of(vec![N1]));
    Node::recover(&Config::new(vec![N1], AllOn), N1, &image, Sessions::default(), (), 7, Now::default())
}

fn write_id(sequence: u64) -> WriteId {
    WriteId { incarnation: Incarnation(0), sequence }
}

fn send(node: &mut Node, to: u32, after: Option<u64>) {
    let vote = Message::RequestVoteReply(RequestVoteReply { term: Term(1), vote_granted: true });
    node.act(|_, effects| effects.send(NodeId(to), vote, after.map(write_id)));
}

fn receivers(node: &mut Node) -> Vec<u32> {
    node.outbox.messages.drain(..).map(|message| message.to.0).collect()
}

fn appending(entry: Entry) -> Write<HardState> {
    let append = [Arc::new(entry)].into_iter().collect();
    Write { ticket: write_id(1), hard: None, truncate: None, append, snapshot: None, compact: None }
}

#[test]
fn message_is_held_until_write_is_durable() {
    let mut node = start();
    [(2, Some(1)), (3, None), (4, Some(2)), (5, Some(3))]
        .into_iter()
        .for_each(|(to, after)| send(&mut node, to, after));
    assert_eq!(receivers(&mut node), [3]);
    node.step(Now::default(), Input::Written(write_id(2)));
    assert_eq!(receivers(&mut node), [2, 4], "one completion covers both writes");
    send(&mut node, 6, Some(2));
    assert_eq!(receivers(&mut node), [6], "the write is already durable");
}

#[test]
fn held_message_overflow_drops_oldest() {
    const MAX_HELD: u32 = 4_096;
    let mut node = start();
    (0..=MAX_HELD).for_each(|to| send(&mut node, to, Some(1)));
    node.step(Now::default(), Input::Written(write_id(1)));
    assert_eq!(receivers(&mut node), Vec::from_iter(1..=MAX_HELD));
}

#[test]
fn invalid_effect_halts_node_immediately() {
    let stops = |effect: &dyn Fn(&mut EffectsOf<Raft>), word: &str| {
        let mut node = start();
        node.act(|_, effects| {
            effect(effects);
            effects.respond(ClientId(1), RequestNumber(1), Outcome::Unknown);
        });
        assert!(node.stop_reason().is_some_and(|reason| reason.fault().contains(word)), "{:?}", node.stop_reason());
        assert!(node.outbox.responses.is_empty() && node.outbox.writes.is_empty() && node.next_deadline().is_none());
    };
    let (first, read) = (LogIndex(1), ReadRequest::linearizable(ClientId(1), RequestNumber(1), ""));
    stops(&|effects| effects.write(|| appending(entry(2, 1))), "gap");
    stops(&|effects| effects.apply(first, first), "logged");
    stops(&|effects| effects.restore(first), "snapshot");
    stops(&|effects| effects.read(read.clone(), first, ReadConsistency::Index), "read");
}

#[test]
fn client_response_follows_applied_report() {
    let mut node = start();
    let now = Now { mono: node.next_deadline().unwrap(), ..Now::default() };
    node.step(now, Input::DeadlineReached);
    while let Some(write_id) = node.writing() {
        node.step(now, Input::Written(write_id));
    }
    node.step(now, Input::Propose(vec![Proposal::open_session(ClientId(1), RequestNumber(1))]));
    node.step_once(now, Input::Written(node.writing().unwrap()));
    assert_eq!((node.applied(), node.outbox.responses.len()), (LogIndex(2), 0));
    let report = node.next_report().unwrap();
    assert!(matches!(node.next_report(), Some(Input::ExpiryAt(Some(_)))), "the session may expire");
    assert_eq!(node.next_report(), None);
    node.step_once(now, report);
    assert!(matches!(node.outbox.responses[..], [ClientResponse { outcome: Outcome::Applied { .. }, .. }]));
}
