//! Parses the lines of a journal file.
//!
//! Each line is split into fields, and message bodies are kept as text. A derived deserializer would parse every body
//! and increase the size of the wasm bundle.

use std::str::FromStr;

use quorumscope_core::types::Time;
use quorumscope_maelstrom::FieldMap;
use quorumscope_maelstrom::journal::{
    ClientIndex, DeliveryStatus, Entry, Event, Fault, Message, NodeIndex, Operation, Response, VERSION,
};

use crate::import::draft::MAX_LANES;
use crate::import::slices::Notation::Json;
use crate::import::slices::strip_quoting;

/// The fields of one line.
struct Line<'a> {
    fields: Vec<(&'a str, &'a str)>,
    /// The node count from the header.
    node_count: u32,
}

/// Parses the header and returns the node count and the mapping. The error must be prefixed with the file name.
pub(super) fn parse_header(line: &str) -> Result<(u32, FieldMap), &'static str> {
    let line = Line::parse(line, 0).ok_or("is a journal with a truncated first line; run the test again")?;
    if line.number_field("quorumscope_journal") != Some(VERSION) {
        return Err("is a journal from a different version; run the test again");
    }
    let node_count = line.number_field("nodes").filter(|node_count| (1..MAX_LANES as u32).contains(node_count));
    let corrupt = "is a journal with a corrupt first line; run the test again";
    let mut map = FieldMap::default();
    for (field, path) in Json.fields(line.get("fields").ok_or(corrupt)?) {
        map.0.insert(field.parse().map_err(|_| corrupt)?, strip_quoting(path).to_owned());
    }
    Ok((node_count.ok_or(corrupt)?, map))
}

/// Parses an entry. Returns `None` if the line is truncated or corrupt.
pub(super) fn parse_entry(line: &str, node_count: u32) -> Option<Entry> {
    let line = Line::parse(line, node_count)?;
    let event = match line.unquoted_field("event")? {
        "message" => Event::Message(line.message()?),
        "request" => {
            let client = line.client()?;
            let id = line.number_field("id")?;
            Event::Request { client, id, node: line.node_field("node")?, operation: line.operation()? }
        }
        "outcome" => {
            let client = line.client()?;
            let id = line.number_field("id")?;
            Event::Outcome { client, id, node: line.node_field("node"), response: line.response()? }
        }
        "cut" => Event::Fault(Fault::Cut(line.links()?)),
        "pause" => Event::Fault(Fault::Pause(line.node_field("node")?)),
        "resume" => Event::Fault(Fault::Resume(line.node_field("node")?)),
        "crash" => Event::Fault(Fault::Crash(line.node_field("node")?)),
        "restart" => Event::Fault(Fault::Restart(line.node_field("node")?)),
        "heal" => Event::Heal,
        "stderr" => Event::Stderr { node: line.node_field("node")?, text: line.string_field("text")? },
        "misbehaviour" => {
            let is_restarting = line.get("restarting") == Some("true");
            Event::Misbehaviour { node: line.node_field("node")?, text: line.string_field("text")?, is_restarting }
        }
        "data_loss" => Event::DataLoss {
            node: line.node_field("node")?,
            file: line.string_field("file")?,
            bytes: line.number_field("bytes")?,
        },
        "outage" => {
            Event::Outage(Json.items(line.get("nodes")?).map(|name| line.parse_node_name(name)).collect::<Option<_>>()?)
        }
        "aborted" => Event::Aborted(line.string_field("text")?),
        "end" => Event::End,
        _ => return None,
    };
    Some(Entry { at: Time(line.number_field("at")?), event })
}

impl<'a> Line<'a> {
    fn parse(line: &'a str, node_count: u32) -> Option<Self> {
        if !Json.is_closed(line) {
            return None;
        }
        Some(Self { fields: Json.fields(line).collect(), node_count })
    }

    fn get(&self, key: &str) -> Option<&'a str> {
        self.fields.iter().find(|(name, _)| *name == key).map(|(_, value)| *value)
    }

    fn unquoted_field(&self, key: &str) -> Option<&'a str> {
        self.get(key).map(strip_quoting)
    }

    fn number_field<N: FromStr>(&self, key: &str) -> Option<N> {
        self.get(key)?.parse().ok()
    }

    fn string_field(&self, key: &str) -> Option<String> {
        let value: serde_json::Value = serde_json::from_str(self.get(key)?).ok()?;
        value.as_str().map(str::to_owned)
    }

    fn client(&self) -> Option<ClientIndex> {
        self.unquoted_field("client")?.strip_prefix('c')?.parse().ok().map(ClientIndex)
    }

    fn node_field(&self, key: &str) -> Option<NodeIndex> {
        self.parse_node_name(self.get(key)?)
    }

    fn parse_node_name(&self, name: &str) -> Option<NodeIndex> {
        strip_quoting(name).strip_prefix('n')?.parse().ok().filter(|number| *number < self.node_count).map(NodeIndex)
    }

    fn links(&self) -> Option<Vec<(NodeIndex, NodeIndex)>> {
        let parse_link = |pair| {
            let mut ends = Json.items(pair).map(|name| self.parse_node_name(name));
            let from = ends.next()??;
            let to = ends.next()??;
            Some((from, to))
        };
        Json.items(self.get("links")?).map(parse_link).collect()
    }

    fn message(&self) -> Option<Message> {
        let status = match self.unquoted_field("fate")? {
            "in_flight" => DeliveryStatus::InFlight,
            "delivered" => DeliveryStatus::Delivered(Time(self.number_field("arrived")?)),
            "lost" => DeliveryStatus::Lost,
            "cut" => DeliveryStatus::Cut,
            "down" => DeliveryStatus::Down,
            _ => return None,
        };
        let body = self.get("body")?.to_owned();
        let is_duplicate = self.get("copy") == Some("true");
        Some(Message { from: self.node_field("from")?, to: self.node_field("to")?, body, status, is_duplicate })
    }

    fn operation(&self) -> Option<Operation> {
        let key = self.number_field("key")?;
        match self.unquoted_field("type")? {
            "read" => Some(Operation::Read { key }),
            "write" => Some(Operation::Write { key, value: self.number_field("value")? }),
            "cas" => Some(Operation::Cas { key, from: self.number_field("from")?, to: self.number_field("to")? }),
            _ => None,
        }
    }

    fn response(&self) -> Option<Response> {
        match self.unquoted_field("type")? {
            "value" => Some(Response::Value(self.get("value")?.to_owned())),
            "ok" => Some(Response::Ok),
            "error" => Some(Response::Error { code: self.number_field("code")?, text: self.string_field("text")? }),
            "timeout" => Some(Response::Timeout),
            _ => None,
        }
    }
}
