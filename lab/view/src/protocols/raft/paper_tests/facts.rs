//! A step's records, in Raft's types.

use std::collections::BTreeMap;

use quorumscope_core::event::Event as AnyEvent;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::{AppendEntries, Event, InstallOutcome, Message};
use quorumscope_core::record::{AnyMessage, Progress};
use quorumscope_core::types::{Digest, LogIndex, NodeId, RecordId, Term};
use quorumscope_lab::state::{Liveness, NodeView};

use crate::View;
use crate::protocols::paper_tests::Step;

pub(super) struct RaftStep<'a> {
    pub(super) step: &'a Step<'a>,
    pub(super) message: Option<&'a Message>,
    /// The author of `message`: the leader, if a feeder has relayed it.
    pub(super) sender: Option<NodeId>,
    pub(super) sent: Vec<SentMessage<'a>>,
    pub(super) events: Vec<&'a Event>,
    /// A node that halts records neither its status nor its write.
    pub(super) has_halted: bool,
    /// Whether `message` is a chunk of the snapshot that the node was already receiving.
    pub(super) continues_transfer: bool,
}

pub(super) struct SentMessage<'a> {
    /// The final receiver, even if a feeder relays the message.
    pub(super) to: NodeId,
    pub(super) message: &'a Message,
    /// Whether the message waits for a write.
    pub(super) waits_for_write: bool,
}

impl SentMessage<'_> {
    /// The number of entries that the message carries, or asks a feeder to send.
    pub(super) fn entry_count(&self) -> u64 {
        if let Message::Relay(relay) = self.message {
            return relay.last.index.0 - relay.append.prev_log_index.0;
        }
        append_in(self.message).map_or(0, |append| append.entries.len() as u64)
    }
}

/// The incomplete snapshot that each node is receiving, which no view shows.
#[derive(Default)]
pub(super) struct SnapshotTransfers {
    /// The leader's term, and the snapshot's index and checksum, by receiver.
    open: BTreeMap<NodeId, (Term, LogIndex, Option<Digest>)>,
    /// The latest step, which the harness may judge again.
    latest_step: RecordId,
    latest_step_continues: bool,
}

impl SnapshotTransfers {
    /// Takes note of a step. Returns whether it delivers a chunk of its node's open transfer.
    fn observe(&mut self, raft_step: &RaftStep<'_>) -> bool {
        let step = raft_step.step;
        if self.latest_step == step.first.id {
            return self.latest_step_continues;
        }
        let chunk = find_match!(raft_step.message, Message::InstallSnapshot(install) => (install.term, install.meta.index, install.checksum));
        self.latest_step = step.first.id;
        self.latest_step_continues = match (chunk, self.open.get(&step.node)) {
            // Another leader continues a transfer of the same bytes.
            (Some((term, index, checksum)), Some((open_term, open_index, open_checksum))) => {
                index == *open_index && (term == *open_term || (checksum.is_some() && checksum == *open_checksum))
            }
            (None, _) | (_, None) => false,
        };

        let has_ended =
            any_matches!(raft_step.events, Event::SnapshotAccepted { .. } | Event::SnapshotPartsDropped { .. });
        if has_ended || step.after.liveness == Liveness::Crashed {
            self.open.remove(&step.node);
        }
        let reply = find_match!(
            raft_step.sent,
            SentMessage { message: Message::InstallSnapshotReply(reply), .. } => &reply.outcome
        );
        if any_matches!(reply, InstallOutcome::Received { .. })
            && let Some(chunk) = chunk
        {
            self.open.insert(step.node, chunk);
        }
        self.latest_step_continues
    }
}

impl<'a> RaftStep<'a> {
    pub(super) fn new(step: &'a Step<'a>, transfers: &mut SnapshotTransfers) -> Self {
        let message = step.message.map(|(_, message)| raft_message(message));
        let mut sender = step.message.map(|(from, _)| from);
        if let Some(Message::Relayed(relayed)) = message {
            sender = Some(relayed.leader);
        }

        let mut sent = Vec::new();
        for (to, message, after) in step.sent_messages() {
            let message = raft_message(message);
            let to = if let Message::Relay(relay) = message { relay.to } else { to };
            sent.push(SentMessage { to, message, waits_for_write: after.is_some() });
        }

        let mut events = Vec::new();
        for event in step.events() {
            if let AnyEvent::Raft(event) = event {
                events.push(event);
            }
        }

        let has_halted = step.after.liveness == Liveness::Halted;
        let raft_step = Self { step, message, sender, sent, events, has_halted, continues_transfer: false };
        Self { continues_transfer: transfers.observe(&raft_step), ..raft_step }
    }

    /// The latest configuration in the node's log.
    pub(super) fn members(&self, node: &NodeView) -> Membership {
        let scenario = self.step.scenario;
        let voters = if scenario.voters.is_empty() { &scenario.nodes } else { &scenario.voters };
        View { voters: voters.clone(), ..View::default() }.members_in_log(node)
    }
}

fn raft_message(message: &AnyMessage) -> &Message {
    let AnyMessage::Raft(message) = message else { panic!("not a Raft message: {message:?}") };
    message
}

/// The AppendEntries request in `message`, if there is one.
pub(super) fn append_in(message: &Message) -> Option<&AppendEntries> {
    match message {
        Message::AppendEntries(append) => Some(append),
        Message::FeedEdge(feed) => Some(&feed.append),
        Message::Relay(relay) => Some(&relay.append),
        Message::Relayed(relayed) => Some(&relayed.append),
        Message::PreVote(_)
        | Message::PreVoteReply(_)
        | Message::RequestVote(_)
        | Message::RequestVoteReply(_)
        | Message::AppendEntriesReply(_)
        | Message::InstallSnapshot(_)
        | Message::InstallSnapshotReply(_)
        | Message::ReadIndex(_)
        | Message::ReadIndexReply(_)
        | Message::TimeoutNow(_)
        | Message::KeepAlive(_) => None,
    }
}

/// Like `NodeView::term_at`, with term 0 at the start of an uncompacted log.
pub(super) fn term_at(node: &NodeView, index: LogIndex) -> Option<Term> {
    if index == node.base.index { Some(node.base.term) } else { node.term_at(index) }
}

pub(super) fn follower_progress(leader: &NodeView, follower: NodeId) -> Option<&Progress> {
    leader.status.progress.iter().find(|progress| progress.node == follower)
}

/// The first of `$items` that matches `$pattern`, mapped to `$value`.
macro_rules! find_match {
    ($items:expr, $pattern:pat => $value:expr) => {
        $items.iter().find_map(|item| if let $pattern = item { Some($value) } else { None })
    };
}

/// Whether one of `$items` matches `$pattern`.
macro_rules! any_matches {
    ($items:expr, $pattern:pat $(if $guard:expr)?) => {
        $items.iter().any(|item| matches!(item, $pattern $(if $guard)?))
    };
}

pub(super) use {any_matches, find_match};
