//! Maelstrom's wire protocol: one JSON object per line, with `src`, `dest` and `body`.
//!
//! Each error string in this module completes a sentence that begins with the node's name.

use serde_json::{Value, json};

use super::journal::{ClientIndex, NodeIndex, Operation, Response};

/// The `msg_id` of `init`. It is not 0, because some libraries treat 0 as a missing ID.
pub(super) const INIT_ID: u64 = 1;

/// The names of Maelstrom's built-in services, which are not available here.
const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// The maximum number of characters of node output quoted in a message.
const MAX_QUOTED_CHARS: usize = 200;

/// A parsed line of a node's output.
pub(super) struct Line {
    /// The `src` field. A node that forwards a request may put the client's name here.
    pub(super) src: String,
    pub(super) dest: Destination,
    pub(super) body: Value,
}

/// The receiver of a line.
pub(super) enum Destination {
    Node(NodeIndex),
    Client(ClientIndex),
}

/// Parses a line of a node's output.
pub(super) fn parse_line(text: &str, node_count: u32) -> Result<Line, String> {
    let Ok(mut line) = serde_json::from_str::<Value>(text) else {
        return Err("wrote a line to stdout that is not JSON. Write one message per line, and log to stderr".into());
    };
    let body = line.get_mut("body").map(Value::take).filter(Value::is_object);
    let (Some(src), Some(dest), Some(body)) = (line["src"].as_str(), line["dest"].as_str(), body) else {
        return Err(
            "wrote a line that is not a message. A message needs the strings src and dest, and the object body".into(),
        );
    };

    let number_after = |prefix| dest.strip_prefix(prefix).and_then(|number| number.parse::<u32>().ok());
    let dest = match (number_after('n'), number_after('c')) {
        (Some(node), _) if node < node_count => Destination::Node(NodeIndex(node)),
        (_, Some(client)) => Destination::Client(ClientIndex(client)),
        _ if SERVICES.contains(&dest) => {
            return Err(format!(
                "called the Maelstrom service {dest}, which is not supported. Store the data in the nodes"
            ));
        }
        _ => return Err("sent a message to an unknown dest. Send to a node in node_ids, or to a client".into()),
    };
    Ok(Line { src: src.to_owned(), dest, body })
}

/// Formats a line to send to a node. As in Maelstrom, it includes an `id`.
pub(super) fn format_envelope(id: usize, src: &str, dest: NodeIndex, body: &str) -> String {
    format!(r#"{{"id":{id},"src":{},"dest":"{dest}","body":{body}}}"#, Value::from(src))
}

/// The body of `init`.
pub(super) fn init_body(node: NodeIndex, node_count: u32) -> String {
    let node_ids: Vec<_> = (0..node_count).map(|number| NodeIndex(number).to_string()).collect();
    json!({ "type": "init", "msg_id": INIT_ID, "node_id": node.to_string(), "node_ids": node_ids }).to_string()
}

/// The body of a request.
pub(super) fn request_body(id: u64, operation: Operation) -> String {
    let body = match operation {
        Operation::Read { key } => json!({ "type": "read", "msg_id": id, "key": key }),
        Operation::Write { key, value } => json!({ "type": "write", "msg_id": id, "key": key, "value": value }),
        Operation::Cas { key, from, to } => json!({ "type": "cas", "msg_id": id, "key": key, "from": from, "to": to }),
    };
    body.to_string()
}

/// Parses the response to a request.
pub(super) fn parse_response(body: &Value, operation: Operation) -> Result<Response, String> {
    let request_type = match operation {
        Operation::Read { .. } => "read",
        Operation::Write { .. } => "write",
        Operation::Cas { .. } => "cas",
    };
    match (body["type"].as_str().unwrap_or_default(), body["code"].as_u64()) {
        ("error", Some(code)) => {
            Ok(Response::Error { code, text: sanitize_for_quote(body["text"].as_str().unwrap_or_default()) })
        }
        ("error", None) => Err("replied with an error that has no code. Set code to an integer".into()),
        ("read_ok", _) if request_type == "read" => Ok(Response::Value(body["value"].to_string())),
        (kind, _) if kind.strip_suffix("_ok") == Some(request_type) => Ok(Response::Ok),
        _ => Err(format!("replied to a {request_type} with the wrong type. Reply with {request_type}_ok or error")),
    }
}

/// Truncates node output and replaces control characters, so that it can be quoted in a message.
pub(super) fn sanitize_for_quote(text: &str) -> String {
    let mut characters = text.chars().map(|character| if character.is_control() { ' ' } else { character });
    let start: String = characters.by_ref().take(MAX_QUOTED_CHARS).collect();
    if characters.next().is_some() { start + "…" } else { start }
}
