//! The record of one run of a user's program: messages, requests, faults and stderr output.
//!
//! The runner only writes a [`Journal`]. `quorumscope_analysis::journal` parses, checks and renders it.
//!
//! A journal's `Display` output is its file format: JSON lines, with the header first and then one line per entry.
//! Times are microseconds since the start of the run. Serialization is deterministic.

use std::fmt::{self, Display, Formatter};

use quorumscope_core::types::Time;
use serde_json::Value;

use super::FieldMap;
use super::file::format_nodes;

/// The file format version, stored under the header's first key, `quorumscope_journal`.
pub const VERSION: u64 = 2;

/// The record of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Journal {
    /// The run's parameters.
    pub header: Header,
    /// The events in order. Times never decrease. The checkers order requests and outcomes by their index in this list.
    pub entries: Vec<Entry>,
}

/// The parameters of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// The number of nodes. They are named `n0`, `n1`, …
    pub nodes: u32,
    /// The seed of the run.
    pub seed: u64,
    /// The user's program and its arguments.
    pub command: Vec<String>,
    /// Whether the run used virtual time rather than real time.
    pub is_virtual: bool,
    /// The program's names for Raft's fields.
    pub fields: FieldMap,
}

/// One process of the user's program, written `n0`, `n1`, … Unlike a `NodeId`, it counts from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeIndex(pub u32);

/// A client, written `c0`, `c1`, …
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientIndex(pub u32);

/// One line of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The time of the event. For a message, this is when it was sent.
    pub at: Time,
    /// The event.
    pub event: Event,
}

/// An event in a run. `init` and `init_ok` are not recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A node sent a message to a node. This includes forwarded client requests.
    Message(Message),
    /// A client sent a request to a node.
    Request {
        /// The client. Each client has one lane in the diagram, so it should have only one request pending.
        client: ClientIndex,
        /// The request's `msg_id`. A client uses each id once.
        id: u64,
        /// The node that received the request.
        node: NodeIndex,
        /// The requested operation.
        operation: Operation,
    },
    /// A request completed. Only its first outcome counts. A request without an outcome may or may not take effect.
    Outcome {
        /// The client of the request.
        client: ClientIndex,
        /// The `msg_id` of the request.
        id: u64,
        /// The node that sent the response. `None` for [`Response::Timeout`].
        node: Option<NodeIndex>,
        /// The response.
        response: Response,
    },
    /// A single fault began or ended. Message loss and delay are recorded in the message's [`DeliveryStatus`] instead.
    Fault(Fault),
    /// The preceding crash discarded unsynced data.
    DataLoss {
        /// The node that crashed.
        node: NodeIndex,
        /// The path of the file, relative to the node's directory.
        file: String,
        /// The number of bytes that were removed or reverted.
        bytes: u64,
    },
    /// All faults ended, except that this minority is isolated. The other nodes must serve a request before
    /// [`Event::Heal`].
    Outage(Vec<NodeIndex>),
    /// All faults ended permanently: every link works, every node runs, and no more messages are lost or delayed.
    ///
    /// The liveness check requires a request to succeed after this entry, so a writer should keep sending requests long
    /// enough for several elections.
    Heal,
    /// A node wrote a line to stderr.
    Stderr {
        /// The node.
        node: NodeIndex,
        /// The line without its line feed. The writer bounds its length.
        text: String,
    },
    /// A node violated the Maelstrom protocol: it exited, hung, flooded its output, or wrote a line that is not a
    /// message. This fails the run.
    Misbehaviour {
        /// The node.
        node: NodeIndex,
        /// Complete sentences that name the node and suggest a fix. The report shows them verbatim.
        text: String,
        /// Whether the node had restarted and not yet responded to `init`.
        is_restarting: bool,
    },
    /// The run was stopped although no node misbehaved, for example at its budget. The text gives the reason in
    /// complete sentences. Such a run can violate safety, but cannot pass.
    Aborted(String),
    /// The run ended. This is the last entry. A journal without it is treated as truncated and is not checked for
    /// liveness.
    End,
}

/// A message from one node to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The node that wrote the line, regardless of its `src` field.
    pub from: NodeIndex,
    /// The line's `dest`.
    pub to: NodeIndex,
    /// The line's `body`: a valid single-line JSON object, as produced by `Value::to_string`. It is written to the file
    /// verbatim.
    pub body: String,
    /// The delivery status. [`Journal::set_delivery_status`] updates it later.
    pub status: DeliveryStatus,
    /// Whether this is a duplicate made by the network. A duplicate has its own entry, directly after the original.
    pub is_duplicate: bool,
}

/// The delivery status of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryStatus {
    /// The message was still in flight, or queued for a paused node, when the run ended.
    InFlight,
    /// The message was delivered at this time.
    Delivered(Time),
    /// The network dropped the message.
    Lost,
    /// The link was cut.
    Cut,
    /// The receiver was down.
    Down,
}

/// A request of the `lin-kv` workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Reads a key.
    Read {
        /// The key.
        key: u64,
    },
    /// Writes a key.
    Write {
        /// The key.
        key: u64,
        /// The new value.
        value: u64,
    },
    /// Compare-and-swap.
    Cas {
        /// The key.
        key: u64,
        /// The value that the key must hold.
        from: u64,
        /// The new value.
        to: u64,
    },
}

/// The response that a client received. The checkers interpret the error codes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// `read_ok` with its `value` as JSON text on one line. It is `null` if the value is null or absent.
    Value(String),
    /// `write_ok` or `cas_ok`.
    Ok,
    /// `error`.
    Error {
        /// The error's `code`.
        code: u64,
        /// The error's `text`, empty if absent. The writer bounds its length.
        text: String,
    },
    /// The request timed out.
    Timeout,
}

/// The start or end of a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Replaces the set of cut links. Each link is a pair of sender and receiver. An empty list heals all links.
    Cut(Vec<(NodeIndex, NodeIndex)>),
    /// The node takes no steps until it resumes, or until [`Event::Heal`].
    Pause(NodeIndex),
    /// The paused node runs again.
    Resume(NodeIndex),
    /// The node's process is killed.
    Crash(NodeIndex),
    /// A new process takes the place of the crashed one.
    Restart(NodeIndex),
}

impl Journal {
    /// A journal without entries.
    pub fn new(header: Header) -> Self {
        Self { header, entries: Vec::new() }
    }

    /// Appends an entry and returns its index in [`entries`](Self::entries).
    pub fn push(&mut self, at: Time, event: Event) -> usize {
        self.entries.push(Entry { at, event });
        self.entries.len() - 1
    }

    /// Sets the delivery status of the message at this index. Does nothing if that entry is not a message.
    pub fn set_delivery_status(&mut self, index: usize, status: DeliveryStatus) {
        if let Some(Entry { event: Event::Message(message), .. }) = self.entries.get_mut(index) {
            message.status = status;
        }
    }
}

impl Display for Journal {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.header)?;
        for entry in &self.entries {
            writeln!(f, "{entry}")?;
        }
        Ok(())
    }
}

impl Display for Header {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { nodes, seed, command, is_virtual, fields } = self;
        let fields: Value = fields.0.iter().map(|(field, path)| (field.name(), path.as_str())).collect();
        let time = if *is_virtual { "virtual" } else { "real" };
        let command = Value::from(command.clone());
        write!(f, r#"{{"quorumscope_journal":{VERSION},"nodes":{nodes},"seed":{seed},"#)?;
        write!(f, r#""time":"{time}","command":{command},"fields":{fields}}}"#)
    }
}

impl Display for Entry {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, r#"{{"at":{},"event":"#, self.at.0)?;
        match &self.event {
            Event::Message(message) => write_message(f, message),
            Event::Request { client, id, node, operation } => {
                write!(f, r#""request","client":"{client}","id":{id},"node":"{node}","#)?;
                write_operation(f, *operation)
            }
            Event::Outcome { client, id, node, response } => {
                write!(f, r#""outcome","client":"{client}","id":{id},"#)?;
                if let Some(node) = node {
                    write!(f, r#""node":"{node}","#)?;
                }
                write_response(f, response)
            }
            Event::Fault(fault) => write_fault(f, fault),
            Event::Heal => f.write_str(r#""heal""#),
            Event::Stderr { node, text } => write!(f, r#""stderr","node":"{node}","text":{}"#, json_string(text)),
            Event::Misbehaviour { node, text, is_restarting } => {
                write!(f, r#""misbehaviour","node":"{node}","restarting":{is_restarting},"text":{}"#, json_string(text))
            }
            Event::DataLoss { node, file, bytes } => {
                write!(f, r#""data_loss","node":"{node}","file":{},"bytes":{bytes}"#, json_string(file))
            }
            Event::Outage(nodes) => write!(f, r#""outage","nodes":{}"#, format_nodes(nodes)),
            Event::Aborted(text) => write!(f, r#""aborted","text":{}"#, json_string(text)),
            Event::End => f.write_str(r#""end""#),
        }?;
        f.write_str("}")
    }
}

impl Display for NodeIndex {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl Display for ClientIndex {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "c{}", self.0)
    }
}

fn write_message(f: &mut Formatter<'_>, message: &Message) -> fmt::Result {
    let Message { from, to, body, status, is_duplicate } = message;
    write!(f, r#""message","from":"{from}","to":"{to}","fate":"#)?;
    match status {
        DeliveryStatus::InFlight => f.write_str(r#""in_flight""#),
        DeliveryStatus::Delivered(at) => write!(f, r#""delivered","arrived":{}"#, at.0),
        DeliveryStatus::Lost => f.write_str(r#""lost""#),
        DeliveryStatus::Cut => f.write_str(r#""cut""#),
        DeliveryStatus::Down => f.write_str(r#""down""#),
    }?;
    if *is_duplicate {
        f.write_str(r#","copy":true"#)?;
    }
    write!(f, r#","body":{body}"#)
}

fn write_operation(f: &mut Formatter<'_>, operation: Operation) -> fmt::Result {
    match operation {
        Operation::Read { key } => write!(f, r#""type":"read","key":{key}"#),
        Operation::Write { key, value } => write!(f, r#""type":"write","key":{key},"value":{value}"#),
        Operation::Cas { key, from, to } => write!(f, r#""type":"cas","key":{key},"from":{from},"to":{to}"#),
    }
}

fn write_response(f: &mut Formatter<'_>, response: &Response) -> fmt::Result {
    match response {
        Response::Value(value) => write!(f, r#""type":"value","value":{value}"#),
        Response::Ok => f.write_str(r#""type":"ok""#),
        Response::Error { code, text } => write!(f, r#""type":"error","code":{code},"text":{}"#, json_string(text)),
        Response::Timeout => f.write_str(r#""type":"timeout""#),
    }
}

fn write_fault(f: &mut Formatter<'_>, fault: &Fault) -> fmt::Result {
    match fault {
        Fault::Cut(links) => {
            let links: Vec<_> = links.iter().map(|(from, to)| format!(r#"["{from}","{to}"]"#)).collect();
            write!(f, r#""cut","links":[{}]"#, links.join(","))
        }
        Fault::Pause(node) => write!(f, r#""pause","node":"{node}""#),
        Fault::Resume(node) => write!(f, r#""resume","node":"{node}""#),
        Fault::Crash(node) => write!(f, r#""crash","node":"{node}""#),
        Fault::Restart(node) => write!(f, r#""restart","node":"{node}""#),
    }
}

/// Returns a value that displays as a JSON string.
fn json_string(text: &str) -> Value {
    text.into()
}
