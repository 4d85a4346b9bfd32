//! Maelstrom's protocol: one JSON object a line, with `src`, `dest` and `body`.
//!
//! Each error here continues a sentence that begins with the node's name.

use serde_json::{Value, json};

use super::journal::{Answer, Client, Node, Operation};

/// The `msg_id` of `init`. Some libraries take 0 for no id.
pub(super) const INIT_ID: u64 = 1;

/// Maelstrom's services.
const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// The most characters of a node's words that a sentence quotes.
const QUOTED_CHARS: usize = 200;

/// A line of a node.
pub(super) struct Line {
    /// The sender as the line gives it. A node that forwards a request may name the client.
    pub(super) src: String,
    pub(super) dest: Dest,
    pub(super) body: Value,
}

/// The receiver of a line.
pub(super) enum Dest {
    Node(Node),
    Client(Client),
}

/// Reads a line of a node.
pub(super) fn read(text: &str, nodes: u32) -> Result<Line, String> {
    let Ok(mut line) = serde_json::from_str::<Value>(text) else {
        return Err("wrote a line to stdout that is not JSON. Write one message a line, and log to stderr".into());
    };
    let body = line.get_mut("body").map(Value::take).filter(Value::is_object);
    let (Some(src), Some(dest), Some(body)) = (line["src"].as_str(), line["dest"].as_str(), body) else {
        return Err(
            "wrote a line that is no message. A message has the strings src and dest, and the object body".into()
        );
    };
    let number = |prefix| dest.strip_prefix(prefix).and_then(|number| number.parse::<u32>().ok());
    let dest = match (number('n'), number('c')) {
        (Some(node), _) if node < nodes => Dest::Node(Node(node)),
        (_, Some(client)) => Dest::Client(Client(client)),
        _ if SERVICES.contains(&dest) => {
            return Err(format!("called Maelstrom's service {dest}, which is not here. Keep the data in the nodes"));
        }
        _ => return Err("wrote to a dest that does not exist. Write to a node of node_ids, or to a client".into()),
    };
    Ok(Line { src: src.to_owned(), dest, body })
}

/// A line for a node. Like Maelstrom, it has an `id`.
pub(super) fn envelope(id: usize, src: &str, dest: Node, body: &str) -> String {
    format!(r#"{{"id":{id},"src":{},"dest":"{dest}","body":{body}}}"#, Value::from(src))
}

/// The body of `init`.
pub(super) fn init(node: Node, nodes: u32) -> String {
    let all: Vec<_> = (0..nodes).map(|number| Node(number).to_string()).collect();
    json!({ "type": "init", "msg_id": INIT_ID, "node_id": node.to_string(), "node_ids": all }).to_string()
}

/// The body of a request.
pub(super) fn request(id: u64, operation: Operation) -> String {
    let body = match operation {
        Operation::Read { key } => json!({ "type": "read", "msg_id": id, "key": key }),
        Operation::Write { key, value } => json!({ "type": "write", "msg_id": id, "key": key, "value": value }),
        Operation::Cas { key, from, to } => json!({ "type": "cas", "msg_id": id, "key": key, "from": from, "to": to }),
    };
    body.to_string()
}

/// Reads the answer to a request.
pub(super) fn answer(body: &Value, operation: Operation) -> Result<Answer, String> {
    let asked = match operation {
        Operation::Read { .. } => "read",
        Operation::Write { .. } => "write",
        Operation::Cas { .. } => "cas",
    };
    match (body["type"].as_str().unwrap_or_default(), body["code"].as_u64()) {
        ("error", Some(code)) => Ok(Answer::Error { code, text: shortened(body["text"].as_str().unwrap_or_default()) }),
        ("error", None) => Err("answered with an error that has no code. Give it a whole number as its code".into()),
        ("read_ok", _) if asked == "read" => Ok(Answer::Value(body["value"].to_string())),
        (kind, _) if kind.strip_suffix("_ok") == Some(asked) => Ok(Answer::Ok),
        _ => Err(format!("answered a {asked} with the wrong type. Answer with {asked}_ok or error")),
    }
}

/// The term in which the sender leads, if the body looks like Raft's `AppendEntries`. It only aims the faults.
pub(super) fn leader_term(body: &Value) -> Option<u64> {
    let field = |name| body.as_object()?.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
    field("entries").and(field("term"))?.1.as_u64()
}

/// The start of a node's words, without control characters, for a sentence.
pub(super) fn shortened(text: &str) -> String {
    let mut characters = text.chars().map(|character| if character.is_control() { ' ' } else { character });
    let start: String = characters.by_ref().take(QUOTED_CHARS).collect();
    if characters.next().is_some() { start + "…" } else { start }
}
