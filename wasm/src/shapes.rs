//! The objects that the API returns to JavaScript.
//!
//! All are plain objects: node IDs are strings, times are milliseconds, digests are hex strings, and entries and
//! operations are human-readable text. Their TypeScript declarations are in `shapes.d.ts`; the JavaScript tests check
//! that the two agree.

use quorumscope_core::record::{Endpoint, Names, Record};
use quorumscope_core::types::{MonoTime, NodeId, RecordId, Time};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::ExpectationResult;
use quorumscope_lab::state::{MessageView, NodeView, OperationView, Violation};
use quorumscope_lab::trace;
use quorumscope_view::event_list::{self, Importance};
use quorumscope_view::{View, view_model};
use serde::Serialize;

/// The TypeScript declarations of the shapes in this file and of the options that callers pass.
pub const DECLARATIONS: &str = include_str!("shapes.d.ts");

/// Converts a time to fractional milliseconds.
#[must_use]
pub fn to_millis(time: Time) -> f64 {
    time.0 as f64 / 1_000.0
}

/// The state of the whole simulation at one instant.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ViewShape {
    at: f64,
    protocol: String,
    name: String,
    nodes: Vec<NodeShape>,
    clients: Vec<ClientShape>,
    messages: Vec<MessageShape>,
    #[serde(rename = "cut")]
    cut_links: Vec<(String, String)>,
    #[serde(rename = "decided")]
    decided_count: u64,
    violations: Vec<ViolationShape>,
    ended: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct NodeShape {
    id: String,
    name: String,
    liveness: &'static str,
    role: &'static str,
    term: u64,
    voted_for: Option<String>,
    leader: Option<String>,
    commit: u64,
    applied: u64,
    durable: u64,
    timer: Option<TimerShape>,
    /// Index of the newest snapshot.
    snapshot: Option<u64>,
    /// The index of the last entry that log compaction has replaced with a snapshot.
    compacted: u64,
    log: Vec<EntryShape>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TimerShape {
    /// Both times are in milliseconds on the node's local clock.
    armed: f64,
    deadline: f64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EntryShape {
    index: u64,
    term: u64,
    text: String,
    committed: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MessageShape {
    id: String,
    from: String,
    to: String,
    name: String,
    departed: f64,
    arrives: Option<f64>,
    held: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClientShape {
    id: String,
    operations: Vec<OperationShape>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OperationShape {
    number: u64,
    operation: String,
    #[serde(rename = "asked")]
    invoked_at: f64,
    attempts: u32,
    to: String,
    #[serde(rename = "told")]
    completed_at: Option<f64>,
    verdict: Option<&'static str>,
    /// The final outcome of an operation that was acknowledged early.
    #[serde(rename = "early")]
    early_outcome: Option<&'static str>,
    result: Option<String>,
}

/// A property violation.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ViolationShape {
    at: f64,
    node: Option<String>,
    property: String,
    detail: String,
}

/// The result of a scenario expectation.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExpectationShape {
    text: String,
    held: Option<bool>,
    detail: String,
}

/// A trace record.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordShape {
    id: String,
    cause: Option<String>,
    at: f64,
    node: Option<String>,
    text: Option<String>,
    headline: bool,
    line: Option<String>,
}

impl RecordShape {
    /// A record with its narration. `lookup` finds the record that sent a message.
    pub fn new<'a>(
        record: &Record,
        protocol: ProtocolName,
        lookup: impl Fn(RecordId) -> Option<&'a Record>,
        with_line: bool,
        names: &Names,
    ) -> Self {
        let narration = event_list::event_line(record, protocol, lookup, names);
        Self {
            id: record.id.to_string(),
            cause: record.cause.map(|cause| cause.to_string()),
            at: to_millis(record.at),
            node: record.node.map(|node| node.to_string()),
            headline: narration.as_ref().is_some_and(|narration| narration.importance == Importance::Headline),
            text: narration.map(|narration| narration.text),
            line: with_line.then(|| trace::record_line(record)),
        }
    }
}

impl From<&ExpectationResult> for ExpectationShape {
    fn from(result: &ExpectationResult) -> Self {
        Self { text: result.text.clone(), held: result.held, detail: result.detail.clone() }
    }
}

impl From<&View> for ViewShape {
    fn from(view: &View) -> Self {
        Self {
            at: to_millis(view.at),
            protocol: view.protocol.clone(),
            name: view.name.clone(),
            nodes: view.nodes.iter().map(|(id, node)| node_shape(*id, node, view)).collect(),
            clients: view
                .clients
                .iter()
                .map(|(id, client)| ClientShape {
                    id: id.to_string(),
                    operations: client.operations.iter().map(|operation| operation_shape(operation)).collect(),
                })
                .collect(),
            messages: view
                .messages
                .iter()
                .map(|((id, copy), message)| message_shape(*id, *copy, message, &view.names))
                .collect(),
            cut_links: view.cut.iter().map(|(from, to)| (endpoint_name(*from), endpoint_name(*to))).collect(),
            decided_count: view.decided.len() as u64,
            violations: view.violations.iter().map(ViolationShape::from).collect(),
            ended: view.ended,
        }
    }
}

impl From<&Violation> for ViolationShape {
    fn from(violation: &Violation) -> Self {
        Self {
            at: to_millis(violation.at),
            node: violation.node.map(|node| node.to_string()),
            property: violation.property.clone(),
            detail: violation.detail.clone(),
        }
    }
}

fn endpoint_name(endpoint: Endpoint) -> String {
    endpoint.to_string()
}

fn mono_to_millis(mono: MonoTime) -> f64 {
    mono.0 as f64 / 1_000.0
}

fn node_shape(id: NodeId, node: &NodeView, view: &View) -> NodeShape {
    let status = &node.status;
    NodeShape {
        id: id.to_string(),
        name: view.names.node(id),
        liveness: node.liveness.into(),
        role: node.last_role().name(),
        term: node.current_term().unwrap_or_default().within_instance().0,
        voted_for: status.voted_for.map(|node| node.to_string()),
        leader: status.leader.map(|node| node.to_string()),
        commit: status.commit.0,
        applied: status.applied.0,
        durable: node.durable.0,
        timer: status
            .timer
            .map(|timer| TimerShape { armed: mono_to_millis(timer.armed), deadline: mono_to_millis(timer.deadline) }),
        snapshot: node.snapshot.as_ref().map(|snapshot| snapshot.index.0),
        compacted: node.base.index.0,
        log: node
            .log
            .iter()
            .map(|entry| EntryShape {
                index: entry.index.0,
                term: entry.term.within_instance().0,
                text: view_model::entry_display(entry.borrowed(), &view.names).label,
                committed: view.decided.get(&entry.index) == Some(&entry.term),
            })
            .collect(),
    }
}

fn message_shape(id: RecordId, copy: u32, message: &MessageView, names: &Names) -> MessageShape {
    MessageShape {
        id: if copy == 0 { id.to_string() } else { format!("{id}+{copy}") },
        from: endpoint_name(message.from),
        to: endpoint_name(message.to),
        name: view_model::message_display(&message.content, names).name,
        departed: to_millis(message.departed),
        arrives: message.arrives.map(to_millis),
        held: message.held,
    }
}

fn operation_shape(operation: &OperationView) -> OperationShape {
    let completion = operation.completion.as_ref();
    OperationShape {
        number: operation.number.0,
        operation: operation.operation.to_string(),
        invoked_at: to_millis(operation.invoked_at),
        attempts: operation.attempts,
        to: operation.to.to_string(),
        completed_at: completion.map(|(at, _, _)| to_millis(*at)),
        verdict: completion.map(|(_, verdict, _)| verdict.into()),
        early_outcome: operation.early.map(Into::into),
        result: completion.map(|(_, _, result)| result.to_string()),
    }
}
