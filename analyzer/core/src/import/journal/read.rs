//! Parses the lines of a journal file.
//!
//! Each line is split into fields, and message bodies are kept as text. A derived deserializer would parse every body
//! and increase the size of the wasm bundle.

use std::str::FromStr;

use quorumscope_core::types::Time;
use quorumscope_maelstrom::FieldMap;
use quorumscope_maelstrom::journal::{
    ClientIndex, Entry, Event, Fate, Fault, Message, NodeIndex, Operation, Response, VERSION,
};

use crate::import::draft::MAX_LANES;
use crate::import::slices::Notation::Json;
use crate::import::slices::bare;

/// The fields of one line.
struct Line<'a> {
    fields: Vec<(&'a str, &'a str)>,
    /// The node count from the header.
    nodes: u32,
}

/// Parses the header and returns the node count and the mapping. The error must be prefixed with the file name.
pub(super) fn header(line: &str) -> Result<(u32, FieldMap), &'static str> {
    let line = Line::of(line, 0).ok_or("is a journal with a truncated first line; run the test again")?;
    if line.number("quorumscope_journal") != Some(VERSION) {
        return Err("is a journal from a different version; run the test again");
    }
    let nodes = line.number("nodes").filter(|nodes| (1..MAX_LANES as u32).contains(nodes));
    let corrupt = "is a journal with a corrupt first line; run the test again";
    let mut map = FieldMap::default();
    for (field, path) in Json.fields(line.get("fields").ok_or(corrupt)?) {
        map.0.insert(field.parse().map_err(|_| corrupt)?, bare(path).to_owned());
    }
    Ok((nodes.ok_or(corrupt)?, map))
}

/// Parses an entry. Returns `None` if the line is truncated or corrupt.
pub(super) fn entry(line: &str, nodes: u32) -> Option<Entry> {
    let line = Line::of(line, nodes)?;
    let event = match line.word("event")? {
        "message" => Event::Message(line.message()?),
        "request" => {
            let client = line.client()?;
            let id = line.number("id")?;
            Event::Request { client, id, node: line.node("node")?, operation: line.operation()? }
        }
        "outcome" => {
            let client = line.client()?;
            let id = line.number("id")?;
            Event::Outcome { client, id, node: line.node("node"), response: line.response()? }
        }
        "cut" => Event::Fault(Fault::Cut(line.links()?)),
        "pause" => Event::Fault(Fault::Pause(line.node("node")?)),
        "resume" => Event::Fault(Fault::Resume(line.node("node")?)),
        "crash" => Event::Fault(Fault::Crash(line.node("node")?)),
        "restart" => Event::Fault(Fault::Restart(line.node("node")?)),
        "heal" => Event::Heal,
        "stderr" => Event::Stderr { node: line.node("node")?, text: line.string("text")? },
        "misbehaviour" => {
            let is_restarting = line.get("restarting") == Some("true");
            Event::Misbehaviour { node: line.node("node")?, text: line.string("text")?, is_restarting }
        }
        "data_loss" => {
            Event::DataLoss { node: line.node("node")?, file: line.string("file")?, bytes: line.number("bytes")? }
        }
        "outage" => {
            Event::Outage(Json.items(line.get("nodes")?).map(|name| line.node_named(name)).collect::<Option<_>>()?)
        }
        "aborted" => Event::Aborted(line.string("text")?),
        "end" => Event::End,
        _ => return None,
    };
    Some(Entry { at: Time(line.number("at")?), event })
}

impl<'a> Line<'a> {
    fn of(line: &'a str, nodes: u32) -> Option<Self> {
        if !Json.is_closed(line) {
            return None;
        }
        Some(Self { fields: Json.fields(line).collect(), nodes })
    }

    fn get(&self, key: &str) -> Option<&'a str> {
        self.fields.iter().find(|(name, _)| *name == key).map(|(_, value)| *value)
    }

    fn word(&self, key: &str) -> Option<&'a str> {
        self.get(key).map(bare)
    }

    fn number<N: FromStr>(&self, key: &str) -> Option<N> {
        self.get(key)?.parse().ok()
    }

    fn string(&self, key: &str) -> Option<String> {
        let value: serde_json::Value = serde_json::from_str(self.get(key)?).ok()?;
        value.as_str().map(str::to_owned)
    }

    fn client(&self) -> Option<ClientIndex> {
        self.word("client")?.strip_prefix('c')?.parse().ok().map(ClientIndex)
    }

    fn node(&self, key: &str) -> Option<NodeIndex> {
        self.node_named(self.get(key)?)
    }

    fn node_named(&self, name: &str) -> Option<NodeIndex> {
        bare(name).strip_prefix('n')?.parse().ok().filter(|number| *number < self.nodes).map(NodeIndex)
    }

    fn links(&self) -> Option<Vec<(NodeIndex, NodeIndex)>> {
        let link = |pair| {
            let mut ends = Json.items(pair).map(|name| self.node_named(name));
            ends.next()?.zip(ends.next()?)
        };
        Json.items(self.get("links")?).map(link).collect()
    }

    fn message(&self) -> Option<Message> {
        let fate = match self.word("fate")? {
            "in_flight" => Fate::InFlight,
            "delivered" => Fate::Delivered(Time(self.number("arrived")?)),
            "lost" => Fate::Lost,
            "cut" => Fate::Cut,
            "down" => Fate::Down,
            _ => return None,
        };
        let body = self.get("body")?.to_owned();
        let is_copy = self.get("copy") == Some("true");
        Some(Message { from: self.node("from")?, to: self.node("to")?, body, fate, is_copy })
    }

    fn operation(&self) -> Option<Operation> {
        let key = self.number("key")?;
        match self.word("type")? {
            "read" => Some(Operation::Read { key }),
            "write" => Some(Operation::Write { key, value: self.number("value")? }),
            "cas" => Some(Operation::Cas { key, from: self.number("from")?, to: self.number("to")? }),
            _ => None,
        }
    }

    fn response(&self) -> Option<Response> {
        match self.word("type")? {
            "value" => Some(Response::Value(self.get("value")?.to_owned())),
            "ok" => Some(Response::Ok),
            "error" => Some(Response::Error { code: self.number("code")?, text: self.string("text")? }),
            "timeout" => Some(Response::Timeout),
            _ => None,
        }
    }
}
