//! The data that a cluster picture shows: values in messages and logs, clients' requests, and quorums.
//!
//! Each protocol contributes through the module `picture` in its directory.

use quorumscope_core::client::request;
use quorumscope_core::entry::{Entry, EntryKind, EntryRef};
use quorumscope_core::internal::small_sort;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::record::{ClientOperation, Endpoint, Names, Verdict};
use quorumscope_core::replica::Batch;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Term};
use quorumscope_lab::state::{Content, MessageView, NodeView, OperationView};

use super::labels::{
    LONG_LABEL_CHARS, RequestIdentity, SHORT_LABEL_CHARS, abbreviate_to, is_protocol_entry, summarize_requests,
};
use super::{EntryClass, Glyph, MessageDisplay, VoteTag};
use crate::View;
use crate::text::{PlainValue as _, printable, text};

/// The maximum number of values listed for one message.
const MAX_VALUES: usize = 3;

/// The number of indexes to search for a write. A class of 100 phones adds about 200 entries while it joins.
const SEARCH_DEPTH: u64 = 256;

/// A log entry or a request, reduced to what fits a small cell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShownValue {
    /// The client whose command this is. `None` for a no-op and other entries that carry no command.
    pub client: Option<ClientId>,
    /// The label: `x=1`.
    pub label: String,
    /// The entry's term or view, or the ballot of a Paxos vote. `None` for a request that is in no entry yet.
    pub term: Option<Term>,
    /// The number of entries that this value stands for, if they repeat an earlier request in the log. Otherwise 0.
    pub retries: u32,
    /// Identifies the entry's request. It is the default for a value that is in no entry.
    pub identity: RequestIdentity,
}

impl ShownValue {
    pub(crate) fn from_entry(entry: EntryRef<'_>) -> Self {
        let display = super::entry_display(entry, Names::NONE);
        let is_command = display.class == EntryClass::Command && !is_protocol_entry(entry);
        let client = is_command.then_some(entry.client);
        let label = if display.class == EntryClass::Session { "session".into() } else { display.label };
        Self { client, label, term: Some(entry.term), retries: 0, identity: RequestIdentity::of(entry) }
    }
}

/// The text of a message in flight.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageLabel {
    /// A short name: `AppendEntries`, `vote`. Empty for routine traffic, such as a heartbeat or the response to one.
    pub name: String,
    /// The request that a vote is for, such as `x=3`, if a node still stores it.
    pub request: Option<String>,
    /// The first values that the message carries.
    pub values: Vec<ShownValue>,
    /// The number of further values.
    pub more: usize,
    /// Whether the message is known to be a lie.
    pub is_false: bool,
    /// The batch that the message proposes, in a Byzantine protocol.
    pub batch: Option<Batch>,
    /// The position of `batch`, if the message's [`MessageDisplay`] has no tag for it.
    pub batch_tag: Option<VoteTag>,
}

impl MessageLabel {
    pub(crate) fn named(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// Names one request of `batch`, which the message votes for, and counts the others.
    pub(crate) fn voting_for(mut self, batch: &Batch, view: &View) -> Self {
        if !batch.is_empty()
            && let Some(entry) = batch.entries(LogIndex::ZERO, Term::default()).iter().next()
        {
            let first_label = || summarize_requests(&ShownValue::from_entry(entry).label, batch.len());
            self.request = Some(view.disputed_label(batch).unwrap_or_else(first_label));
        }
        self
    }

    /// Adds entries. Retries are recognised if the log of the `sender` is given.
    pub(crate) fn with_entries<'a>(
        mut self,
        entries: impl IntoIterator<Item = EntryRef<'a>>,
        sender: Option<&NodeLog<'_>>,
    ) -> Self {
        for entry in entries {
            if self.values.len() < MAX_VALUES {
                let value = match sender {
                    Some(log) => log.value(entry),
                    None => ShownValue::from_entry(entry),
                };
                self.values.push(value);
            } else {
                self.more += 1;
            }
        }
        self
    }
}

/// Returns the text of a message in flight. `display` is the result of [`message_display`](super::message_display) for
/// its content.
#[must_use]
pub fn message_label(view: &View, message: &MessageView, display: &MessageDisplay) -> MessageLabel {
    let client_at = |endpoint| if let Endpoint::Client(client) = endpoint { Some(client) } else { None };
    match &message.content {
        Content::Peer(_) if display.kind.is_routine() => MessageLabel::default(),
        Content::Peer(content) => {
            let receiver = if let Endpoint::Node(node) = message.to { view.nodes.get(&node) } else { None };
            let context = MessageContext { view, message, receiver };
            (view.presentation().message_label)(content, context).unwrap_or_else(|| MessageLabel::named(&display.name))
        }
        Content::Request { operation, .. } => MessageLabel {
            values: vec![ShownValue {
                client: client_at(message.from),
                label: request_label(operation),
                ..ShownValue::default()
            }],
            ..MessageLabel::named("request")
        },
        Content::Response { .. } if view.is_false_reply(message) => {
            MessageLabel { is_false: true, ..MessageLabel::named("false reply") }
        }
        Content::Response { number, outcome } => {
            let operations = client_at(message.to).and_then(|client| Some(&view.clients.get(&client)?.operations));
            let request =
                operations.and_then(|operations| operations.iter().rfind(|request| request.number == *number));
            let result = super::outcome_display(outcome, &view.names);
            let name = match (outcome, result.glyph) {
                (Outcome::NotLeader { .. }, _) => "not leader".into(),
                (_, Glyph::Plus) if request.is_some_and(|request| request.operation.is_read()) => result.text,
                (_, Glyph::Plus) => "ok".into(),
                (_, Glyph::Minus) => "rejected".into(),
                (_, Glyph::Question) => "unconfirmed".into(),
            };
            // The client shows only its latest request, so a response to another one must say so.
            let latest = operations.and_then(|operations| operations.last());
            if latest.is_none_or(|latest| latest.number <= *number) {
                return MessageLabel::named(name);
            }
            let earlier = match request {
                Some(request) => abbreviate_to(&request_label(&request.operation), SHORT_LABEL_CHARS),
                None => "an old request".into(),
            };
            MessageLabel::named(text!("{name} for {earlier}", name, earlier))
        }
    }
}

/// The context of a message between nodes.
#[derive(Clone, Copy)]
pub(crate) struct MessageContext<'a> {
    pub(crate) view: &'a View,
    pub(crate) message: &'a MessageView,
    pub(crate) receiver: Option<&'a NodeView>,
}

impl<'a> MessageContext<'a> {
    pub(crate) fn sender_log(self) -> Option<NodeLog<'a>> {
        let Endpoint::Node(sender) = self.message.from else { return None };
        Some(NodeLog::new(self.view, self.view.nodes.get(&sender)?))
    }
}

/// The label of a request for a sentence. A read or a set is labelled like its log entry.
pub(crate) fn request_label(operation: &ClientOperation) -> String {
    let label = match operation.as_kv() {
        Some(kv) if operation.is_read() || kv.adds_data() => printable(&kv.label()),
        Some(_) | None => operation.text(),
    };
    abbreviate_to(&label, LONG_LABEL_CHARS)
}

/// A client's latest request and its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestStatus {
    /// The request's label: `x=1`.
    pub request: String,
    /// The outcome. `None` while the client waits.
    pub glyph: Option<Glyph>,
    /// The state as text: `waiting`, `ok`, or the result of a read.
    pub state: String,
    /// Whether the operation is a read.
    pub is_read: bool,
}

/// Describes a request as its client sees it.
#[must_use]
pub fn request_status(operation: &OperationView) -> RequestStatus {
    let (glyph, status) = super::operation_status(operation);
    let best_reply = operation.replies.iter().max_by_key(|reply| reply.equal);
    let (glyph, state) = match (&operation.completion, best_reply) {
        (None, Some(reply)) => (None, text!("{equal} of {needed} replies", equal = reply.equal, needed = reply.needed)),
        (None, None) if operation.attempts > 1 => (None, "retrying".into()),
        (None, None) => (None, "waiting".into()),
        (Some((_, Verdict::Ok, result)), _) if operation.operation.is_read() => (glyph, result.text()),
        (Some((_, Verdict::Ok, result)), _) if result.is_rejection() => (Some(Glyph::Minus), "rejected".into()),
        (Some((_, Verdict::Ok, _)), _) => (glyph, "ok".into()),
        (Some(_), _) => (glyph, status.into()),
    };
    RequestStatus { request: request_label(&operation.operation), glyph, state, is_read: operation.operation.is_read() }
}

/// What a node holds at one log index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogSlot {
    /// Nothing.
    Empty,
    /// A snapshot has replaced the entry.
    Compacted,
    /// The node has accepted this value, and does not know it to be committed.
    Accepted(ShownValue),
    /// The node knows that this value is committed.
    Committed(ShownValue),
}

impl LogSlot {
    /// The value in the slot, if any.
    #[must_use]
    pub fn value(&self) -> Option<&ShownValue> {
        match self {
            Self::Accepted(value) | Self::Committed(value) => Some(value),
            Self::Empty | Self::Compacted => None,
        }
    }
}

/// A node's log, followed by the values that the node has accepted but keeps outside its log until they commit.
#[derive(Debug)]
pub struct NodeLog<'a> {
    node: &'a NodeView,
    accepted: Vec<Entry>,
}

impl<'a> NodeLog<'a> {
    /// The log of one of the view's nodes.
    #[must_use]
    pub fn new(view: &View, node: &'a NodeView) -> Self {
        Self { node, accepted: (view.presentation().accepted_entries)(node) }
    }

    /// Describes `entry` as a part of this log.
    #[must_use]
    pub fn value(&self, entry: EntryRef<'_>) -> ShownValue {
        ShownValue { retries: self.is_retry(entry).into(), ..ShownValue::from_entry(entry) }
    }

    /// Whether the node knows that its entry at `index` is committed, or knew it when it crashed.
    #[must_use]
    pub fn is_committed(&self, index: LogIndex) -> bool {
        self.node.entry(index).is_some() && index <= self.node.known_commit()
    }

    fn entry(&self, index: LogIndex) -> Option<&Entry> {
        match self.node.entry(index) {
            Some(entry) => Some(&**entry),
            None => self.accepted.iter().rfind(|entry| entry.index == index),
        }
    }

    fn last_index(&self) -> u64 {
        self.accepted.iter().map(|entry| entry.index.0).fold(self.node.last_index().0, u64::max)
    }

    fn is_retry(&self, entry: EntryRef<'_>) -> bool {
        let indexes = entry.index.0.saturating_sub(SEARCH_DEPTH)..entry.index.0;
        let mut earlier_entries = indexes.rev().filter_map(|index| self.entry(LogIndex(index)));
        let is_same_request = |other: &Entry| {
            other.number == entry.number && other.client == entry.client && other.payload == entry.payload
        };
        entry.kind == EntryKind::Command && earlier_entries.any(is_same_request)
    }

    fn slot(&self, index: LogIndex) -> LogSlot {
        match self.entry(index) {
            _ if index <= self.node.base.index => LogSlot::Compacted,
            Some(entry) if self.is_committed(index) => LogSlot::Committed(self.value(entry.borrowed())),
            Some(entry) => LogSlot::Accepted(self.value(entry.borrowed())),
            None => LogSlot::Empty,
        }
    }

    /// Whether the entry at `index` and `next_value` are retries with the same term and the same commit state.
    fn shares_slot_with_next(&self, index: LogIndex, next_value: &ShownValue) -> bool {
        if next_value.retries == 0 || self.is_committed(index) != self.is_committed(index.next()) {
            return false;
        }
        self.entry(index).is_some_and(|entry| next_value.term == Some(entry.term) && self.is_retry(entry.borrowed()))
    }

    /// The last `count` slots with their first indexes, newest first. Adjacent retries share a slot if they have the
    /// same term and the same commit state.
    fn newest_slots(&self, count: usize) -> Vec<(u64, LogSlot)> {
        let mut slots: Vec<(u64, LogSlot)> = Vec::new();
        for index in (1..=self.last_index()).rev().map(LogIndex) {
            if let Some((first_index, LogSlot::Accepted(next_value) | LogSlot::Committed(next_value))) =
                slots.last_mut()
                && self.shares_slot_with_next(index, next_value)
            {
                *first_index = index.0;
                next_value.retries += 1;
            } else if slots.len() < count {
                slots.push((index.0, self.slot(index)));
            } else {
                break;
            }
        }
        slots
    }
}

/// Returns `count` slots for the end of each node's log, oldest first. A log that is behind the longest one ends in
/// empty slots, but always keeps its own last entry.
///
/// Browser tabs fill a log with sessions and membership changes, so their cluster shows the last writes instead.
#[must_use]
pub fn log_tails(view: &View, count: usize) -> Vec<(NodeId, Vec<LogSlot>)> {
    let logs = node_logs(view);
    let longest_tail =
        logs.iter().max_by_key(|log| log.last_index()).map(|log| log.newest_slots(count)).unwrap_or_default();
    let write_indexes =
        if view.tabs.roster.tabs.is_empty() { Vec::new() } else { last_filled_indexes(view, &logs, count as u64) };

    let tail_of = |log: &NodeLog<'_>| {
        let last_index = log.last_index();
        let lacks_every_write = |first_index: &LogIndex| {
            first_index.0 > last_index && logs.iter().any(|other| other.entry(*first_index).is_some())
        };
        let shows_writes = write_indexes.first().is_some_and(|first_index| !lacks_every_write(first_index));
        if shows_writes {
            return write_indexes.iter().map(|index| log.slot(*index)).collect();
        }

        let missing_slots = longest_tail.iter().filter(|(first_index, _)| *first_index > last_index).count();
        let own_slots = log.newest_slots((count - missing_slots).max(1));
        let mut slots: Vec<LogSlot> = own_slots.into_iter().rev().map(|(_, slot)| slot).collect();
        slots.resize(count, LogSlot::Empty);
        slots
    };
    view.nodes.keys().copied().zip(logs.iter().map(tail_of)).collect()
}

fn node_logs(view: &View) -> Vec<NodeLog<'_>> {
    view.nodes.values().map(|node| NodeLog::new(view, node)).collect()
}

/// The last `count` indexes that any node has filled or, among browser tabs, those of the last writes.
fn last_filled_indexes(view: &View, logs: &[NodeLog<'_>], count: u64) -> Vec<LogIndex> {
    let last = logs.iter().map(NodeLog::last_index).fold(0, u64::max);
    if view.tabs.roster.tabs.is_empty() {
        return (last.saturating_sub(count) + 1..=last).map(LogIndex).collect();
    }
    indexes_of_writes(view, logs, count, last)
}

/// Returns `count` indexes, sorted. In order of priority: the first at which the logs disagree about a command, the
/// latest up to `last` that hold a command, the latest no-op after a command, which may have replaced one, and unused
/// ones.
fn indexes_of_writes(view: &View, logs: &[NodeLog<'_>], count: u64, last: u64) -> Vec<LogIndex> {
    // Replicas also submit requests of their own, such as evidence.
    let is_write =
        |entry: &Entry| ShownValue::from_entry(entry.borrowed()).client.is_some_and(|client| !request::is_node(client));
    let has_accepted_write = |index: &LogIndex| {
        logs.iter().flat_map(|log| &log.accepted).any(|entry| entry.index == *index && is_write(entry))
    };

    let searched_indexes = || (last.saturating_sub(SEARCH_DEPTH)..=last).map(LogIndex);
    let entries_at = |index: LogIndex| view.nodes.values().filter_map(move |node| node.entry(index));
    let holds_command = |index: &LogIndex| {
        let mut commands = entries_at(*index).filter(|entry| entry.kind == EntryKind::Command);
        commands.any(|entry| matches!(Payload::decode(&entry.payload), Some(Payload::Command { .. })))
    };
    let is_disputed = |index: &LogIndex| {
        let mut pairs = entries_at(*index).zip(entries_at(*index).skip(1));
        pairs.any(|(previous, next)| previous.payload != next.payload) && holds_command(index)
    };

    let first_disputed = searched_indexes().find(is_disputed);
    let commands = searched_indexes()
        .rev()
        .filter(|index| Some(*index) != first_disputed && (has_accepted_write(index) || holds_command(index)));
    let mut indexes: Vec<LogIndex> = first_disputed.into_iter().chain(commands).take(count as usize).collect();

    let lowest_index = indexes.iter().copied().min().unwrap_or(LogIndex::MAX);
    let is_no_op = |index: &LogIndex| entries_at(*index).any(|entry| entry.kind == EntryKind::NoOp);
    if let Some(no_op) = searched_indexes().rfind(is_no_op)
        && no_op > lowest_index
        && !indexes.contains(&no_op)
    {
        indexes.push(no_op);
    }
    let unused = (last + 1..=last + count).map(LogIndex);
    indexes.extend(unused);
    indexes.truncate(count as usize);
    small_sort::distinct(indexes)
}

/// A set of nodes that back the same value or the same leader. It may be smaller than a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSet {
    /// The members, ordered by id.
    pub nodes: Vec<NodeId>,
    /// What the members have in common: `hold x=1`, `voted for n3`.
    pub predicate: String,
    /// The term in which the members voted, if they back a leader.
    pub term: Option<Term>,
}

/// Returns at most two sets of nodes whose overlap matters now: the backers of two rival values or candidates, or the
/// holders of the newest value and the voters of the next leader.
#[must_use]
pub fn node_sets(view: &View) -> Vec<NodeSet> {
    let mut sets = (view.presentation().node_sets)(view);
    sets.drain(..sets.len().saturating_sub(2));
    sets
}

/// Groups the nodes by the command that they hold at the highest index that has one.
pub(crate) fn newest_command_holders(view: &View) -> Vec<NodeSet> {
    /// How far back a command is searched for.
    const COMMAND_SEARCH_DEPTH: u64 = 8;
    let logs = node_logs(view);
    let mut sets: Vec<NodeSet> = Vec::new();
    let mut identities = Vec::new();
    for index in last_filled_indexes(view, &logs, COMMAND_SEARCH_DEPTH).into_iter().rev() {
        for (node, log) in view.nodes.keys().zip(&logs) {
            let slot = log.slot(index);
            let Some(ShownValue { client: Some(_), label, identity, .. }) = slot.value() else {
                continue;
            };
            if let Some(position) = identities.iter().position(|other| other == identity) {
                sets[position].nodes.push(*node);
            } else {
                identities.push(*identity);
                sets.push(NodeSet { nodes: vec![*node], predicate: text!("hold {label}", label), term: None });
            }
        }
        if !sets.is_empty() {
            break;
        }
    }
    sets
}

#[cfg(test)]
#[path = "contents_tests.rs"]
mod tests;
