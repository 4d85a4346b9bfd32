//! The data that a cluster picture shows: values in messages and logs, clients' requests, and quorums.
//!
//! Each protocol contributes through the module `picture` in its directory.

use quorumscope_core::client::request;
use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::machine::session::Payload;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::record::{Endpoint, Verdict};
use quorumscope_core::small_sort;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Term};

use super::{EntryClass, Glyph, MessageDisplay, is_rejection, is_running};
use crate::text::text;
use crate::view::{Content, MessageView, NodeView, OperationView, View};

/// The maximum number of values listed for one message.
const MAX_VALUES: usize = 3;

/// The names of the first simulated clients, in the order of their ids.
const CLIENT_NAMES: [&str; 6] = ["Ann", "Bob", "Cat", "Dan", "Eli", "Fay"];

/// Returns the name of a simulated client: Ann for `c1`, Bob for `c2`, and so on. Later clients have none.
#[must_use]
pub fn client_name(client: ClientId) -> Option<&'static str> {
    CLIENT_NAMES.get(usize::try_from(client.0).ok()?.checked_sub(1)?).copied()
}

/// A log entry or a request, reduced to what fits a small cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShownValue {
    /// The client whose command this is. `None` for a no-op and other entries that carry no command.
    pub client: Option<ClientId>,
    /// The label: `x=1`.
    pub label: String,
}

impl ShownValue {
    pub(crate) fn of(entry: EntryRef<'_>) -> Self {
        let display = super::entry(entry);
        Self { client: (display.class == EntryClass::Command).then_some(entry.client), label: display.label }
    }
}

/// The text of a message in flight.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageLabel {
    /// A short name: `AppendEntries`, `vote`. Empty for routine traffic, such as a heartbeat or the response to one.
    pub name: String,
    /// The first values that the message carries.
    pub values: Vec<ShownValue>,
    /// The number of further values.
    pub more: usize,
    /// The client whose request the message responds to or votes for.
    pub client: Option<ClientId>,
}

impl MessageLabel {
    pub(crate) fn named(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    pub(crate) fn carrying<'a>(mut self, entries: impl IntoIterator<Item = EntryRef<'a>>) -> Self {
        for entry in entries {
            if self.values.len() < MAX_VALUES {
                self.values.push(ShownValue::of(entry));
            } else {
                self.more += 1;
            }
        }
        self
    }
}

/// Returns the text of a message in flight. `display` is the result of [`message`](super::message) for its content.
#[must_use]
pub fn message_label(view: &View, message: &MessageView, display: &MessageDisplay) -> MessageLabel {
    let client = |endpoint| if let Endpoint::Client(client) = endpoint { Some(client) } else { None };
    match &message.content {
        Content::Peer(_) if display.letter.is_empty() => MessageLabel::default(),
        Content::Peer(content) => {
            let receiver = if let Endpoint::Node(node) = message.to { view.nodes.get(&node) } else { None };
            let delivery = Delivery { view, message, receiver };
            (view.presentation().message_label)(content, delivery).unwrap_or_else(|| MessageLabel::named(&display.name))
        }
        Content::Request { operation, .. } => MessageLabel {
            values: vec![ShownValue { client: client(message.from), label: request_label(operation) }],
            ..MessageLabel::named("request")
        },
        Content::Response { number, outcome } => {
            let operations = client(message.to).and_then(|client| Some(&view.clients.get(&client)?.operations));
            let request = operations.and_then(|all| all.iter().rfind(|request| request.number == *number));
            let result = super::outcome(outcome);
            let name = match (outcome, result.glyph) {
                (Outcome::NotLeader { .. }, _) => "not leader".into(),
                (_, Glyph::Plus) if request.is_some_and(|request| is_read(&request.operation)) => result.text,
                (_, Glyph::Plus) => "ok".into(),
                (_, Glyph::Minus) => "rejected".into(),
                (_, Glyph::Question) => "unconfirmed".into(),
            };
            MessageLabel { client: client(message.to), ..MessageLabel::named(name) }
        }
    }
}

/// The context of a message between nodes.
#[derive(Clone, Copy)]
pub(crate) struct Delivery<'a> {
    pub(crate) view: &'a View,
    pub(crate) message: &'a MessageView,
    pub(crate) receiver: Option<&'a NodeView>,
}

/// Whether a command, in the syntax of scenario files, only reads.
fn is_read(command: &str) -> bool {
    matches!(command.split(' ').next(), Some("get" | "read"))
}

/// Abbreviates a command, in the syntax of scenario files, as its log entry is labelled.
fn request_label(command: &str) -> String {
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["set", key, "=", value] | ["set", key, "=", value, "if" | "for" | "unless", ..] => format!("{key}={value}"),
        ["get" | "read", key, ..] => format!("{key}?"),
        _ => command.into(),
    }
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
}

/// Describes a request as its client sees it.
#[must_use]
pub fn request_status(operation: &OperationView) -> RequestStatus {
    let (glyph, status) = super::operation(operation);
    let best_reply = operation.replies.iter().max_by_key(|reply| reply.equal);
    let (glyph, state) = match (&operation.completion, best_reply) {
        (None, Some(reply)) => (None, text!("{equal} of {needed} replies", equal = reply.equal, needed = reply.needed)),
        (None, None) if operation.attempts > 1 => (None, "retrying".into()),
        (None, None) => (None, "waiting".into()),
        (Some((_, Verdict::Ok, result)), _) if is_read(&operation.operation) => (glyph, result.clone()),
        (Some((_, Verdict::Ok, result)), _) if is_rejection(result) => (Some(Glyph::Minus), "rejected".into()),
        (Some((_, Verdict::Ok, _)), _) => (glyph, "ok".into()),
        (Some(_), _) => (glyph, status.into()),
    };
    RequestStatus { request: request_label(&operation.operation), glyph, state }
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

/// The same range of log indexes on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogTails {
    /// The index of each slot, in ascending order.
    pub indexes: Vec<LogIndex>,
    /// The slots of each node.
    pub nodes: Vec<(NodeId, Vec<LogSlot>)>,
}

/// Returns the last `count` log indexes that any node has filled. If there are fewer, the range starts at 1.
///
/// Browser tabs fill a log with sessions and membership changes, so their cluster skips those indexes.
#[must_use]
pub fn log_tails(view: &View, count: u64) -> LogTails {
    let accepted: Vec<_> = view.nodes.values().map(view.presentation().accepted).collect();
    let logged = view.nodes.values().map(NodeView::last_index);
    let last = logged.chain(accepted.iter().flatten().map(|(index, _)| *index)).map(|index| index.0).fold(0, u64::max);
    let indexes: Vec<LogIndex> = if view.tabs.roster.tabs.is_empty() {
        (last.saturating_sub(count) + 1..=last.max(count)).map(LogIndex).collect()
    } else {
        indexes_of_writes(view, &accepted.concat(), count, last)
    };
    let tail = |((id, node), accepted): ((&NodeId, &NodeView), &Vec<(LogIndex, ShownValue)>)| {
        let slot = |index: LogIndex| match (node.entry(index), accepted.iter().rfind(|(at, _)| *at == index)) {
            (Some(entry), _) => {
                // A node that is down reports no commit index.
                let was_decided = !is_running(node) && view.decided.get(&index) == Some(&entry.term);
                let value = ShownValue::of(entry.borrowed());
                if index <= node.status.commit || was_decided {
                    LogSlot::Committed(value)
                } else {
                    LogSlot::Accepted(value)
                }
            }
            (None, _) if index <= node.base.index => LogSlot::Compacted,
            (None, Some((_, value))) => LogSlot::Accepted(value.clone()),
            (None, None) => LogSlot::Empty,
        };
        (*id, indexes.iter().copied().map(slot).collect())
    };
    LogTails { nodes: view.nodes.iter().zip(&accepted).map(tail).collect(), indexes }
}

/// Returns `count` indexes, sorted. In order of priority: the first at which the logs disagree about a command, the
/// latest up to `last` that hold a command, the latest no-op after a command, which may have replaced one, and unused
/// ones.
fn indexes_of_writes(view: &View, accepted: &[(LogIndex, ShownValue)], count: u64, last: u64) -> Vec<LogIndex> {
    /// The number of indexes to search. A class of 100 phones adds about 200 entries while it joins.
    const SEARCHED: u64 = 256;
    // Replicas also submit requests of their own, such as evidence.
    let is_write = |value: &ShownValue| value.client.is_some_and(|client| !request::is_node(client));
    let is_accepted = |index: &LogIndex| accepted.iter().any(|(at, value)| at == index && is_write(value));
    let searched = || (last.saturating_sub(SEARCHED)..=last).map(LogIndex);
    let entries = |index: LogIndex| view.nodes.values().filter_map(move |node| node.entry(index));
    let holds_command = |index: &LogIndex| {
        let mut commands = entries(*index).filter(|entry| entry.kind == EntryKind::Command);
        commands.any(|entry| matches!(Payload::decode(&entry.payload), Some(Payload::Command { .. })))
    };
    let is_disputed = |index: &LogIndex| {
        let mut pairs = entries(*index).zip(entries(*index).skip(1));
        pairs.any(|(one, next)| one.payload != next.payload) && holds_command(index)
    };
    let disputed = searched().find(is_disputed);
    let commands =
        searched().rev().filter(|index| Some(*index) != disputed && (is_accepted(index) || holds_command(index)));
    let mut indexes: Vec<LogIndex> = disputed.into_iter().chain(commands).take(count as usize).collect();
    let first = indexes.iter().copied().min().unwrap_or(LogIndex::MAX);
    let is_no_op = |index: &LogIndex| entries(*index).any(|entry| entry.kind == EntryKind::NoOp);
    let no_op = searched().rfind(is_no_op).filter(|index| *index > first && !indexes.contains(index));
    indexes.extend(no_op.into_iter().chain((last + 1..=last + count).map(LogIndex)));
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
    /// The client whose command the members back.
    pub client: Option<ClientId>,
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
pub(crate) fn holders(view: &View) -> Vec<NodeSet> {
    /// How far back a command is searched for.
    const DEPTH: u64 = 8;
    let tails = log_tails(view, DEPTH).nodes;
    let mut sets: Vec<NodeSet> = Vec::new();
    for position in (0..DEPTH as usize).rev() {
        for (node, slots) in &tails {
            let Some(ShownValue { client: client @ Some(_), label }) = slots.get(position).and_then(LogSlot::value)
            else {
                continue;
            };
            let predicate = text!("hold {label}", label);
            match sets.iter_mut().find(|set| set.predicate == predicate) {
                Some(set) => set.nodes.push(*node),
                None => sets.push(NodeSet { nodes: vec![*node], predicate, client: *client, term: None }),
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
