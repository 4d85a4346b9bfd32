//! Formats a journal's messages and requests for display.

use quorumscope_lab::text::pluralize;
use quorumscope_maelstrom::FieldMap;
use quorumscope_maelstrom::journal::{DeliveryStatus, Entry, Event, Fault, Message, NodeIndex, Operation, Response};

use crate::Axis;
use crate::import::slices::Notation::Json;
use crate::import::slices::strip_quoting;
use crate::time;

use super::body::MessageKind;
use super::fields::{MessageFields, normalize_name};
use super::to_timestamp;

/// The maximum displayed length of a field: about two log entries.
const MAX_FIELD_BYTES: usize = 200;

/// Describes the entry at `index` in one line, if it is a message, a request, an outcome or a crash.
pub(super) fn format_entry(entries: &[Entry], index: usize) -> Option<String> {
    let entry = entries.get(index)?;
    let description = match &entry.event {
        Event::Message(sent) => format!("{} → {}  {}", sent.from, sent.to, format_message(entry, sent)),
        Event::Request { client, node, operation, .. } => format!("{client} → {node}  {}", format_request(*operation)),
        Event::Outcome { client, node: Some(node), response, .. } => {
            format!("{node} → {client}  {}", format_response(response))
        }
        Event::Outcome { client, node: None, response, .. } => format!("{client}  {}", format_response(response)),
        Event::Fault(Fault::Crash(node)) => format!("{node} crashes"),
        Event::DataLoss { node, file, bytes } => format_data_loss(*node, file, *bytes),
        Event::Fault(_)
        | Event::Outage(_)
        | Event::Aborted(_)
        | Event::Heal
        | Event::Stderr { .. }
        | Event::Misbehaviour { .. }
        | Event::End => return None,
    };
    Some(format!("{:>9}  {description}", time::format(Axis::Elapsed, to_timestamp(entry.at))))
}

pub(super) fn format_data_loss(node: NodeIndex, file: &str, bytes: u64) -> String {
    format!("{node} lost {} of {}, which it had not synced", pluralize(bytes as usize, "byte"), abridged(file))
}

pub(super) fn format_request(operation: Operation) -> String {
    match operation {
        Operation::Read { key } => format!("read key {key}"),
        Operation::Write { key, value } => format!("write {value} to key {key}"),
        Operation::Cas { key, from, to } => format!("cas key {key} from {from} to {to}"),
    }
}

fn format_response(response: &Response) -> String {
    match response {
        Response::Value(value) => format!("value {}", abridged(value)),
        Response::Ok => "ok".into(),
        Response::Error { code, text } if text.is_empty() => format!("error {code}"),
        Response::Error { code, text } => format!("error {code}: {}", abridged(text)),
        Response::Timeout => "times out".into(),
    }
}

/// Formats a message's type, fields and delivery status: `request_vote term=2 last_log_index=5 (lost)`.
pub(super) fn format_message(entry: &Entry, message: &Message) -> String {
    let mut kind = "message";
    let mut term = String::new();
    let mut other_fields = String::new();
    for (name, value) in flattened_fields(&message.body) {
        match normalize_name(name).as_str() {
            "type" if value.starts_with('"') => kind = strip_quoting(value),
            // The adapter for MIT 6.5840 repeats each message in Go's binary encoding.
            "msgid" | "inreplyto" | "gob" => {}
            "term" => term = format!(" {name}={}", abridged(value)),
            "entries" => {
                other_fields +=
                    &format!(" {name}={}", summarize_log_entries(&message.body).unwrap_or_else(|| abridged(value)))
            }
            _ => other_fields += &format!(" {name}={}", abridged(value)),
        }
    }

    let status = match message.status {
        DeliveryStatus::Delivered(at) => {
            format!("arrives after {}", time::format_duration(to_timestamp(at).saturating_sub(to_timestamp(entry.at))))
        }
        DeliveryStatus::InFlight => "in flight when the run ends".into(),
        DeliveryStatus::Lost => "lost".into(),
        DeliveryStatus::Cut => "lost: the link is cut".into(),
        DeliveryStatus::Down => format!("lost: {} is down", message.to),
    };
    let duplicate_note = if message.is_duplicate { "duplicate, " } else { "" };
    format!("{}{term}{other_fields} ({duplicate_note}{status})", abridged(kind))
}

/// Returns the fields of a body. An inner object that holds the term is replaced by its own fields.
fn flattened_fields(body: &str) -> Vec<(&str, &str)> {
    let has_term = |object| Json.fields(object).any(|(name, _)| name.eq_ignore_ascii_case("term"));
    let mut fields = Vec::new();
    for (name, value) in Json.fields(body) {
        if has_term(value) && !has_term(body) {
            fields.extend(Json.fields(value));
        } else {
            fields.push((name, value));
        }
    }
    fields
}

/// Summarizes the indexes and terms in an AppendEntries request: `[5–7 of term 2, 8 of term 3]`.
fn summarize_log_entries(body: &str) -> Option<String> {
    let map = FieldMap::default();
    let MessageKind::Append(append) = MessageFields::from_message(body, &map).kind()? else { return None };
    let entries: Vec<_> = append.entries().collect();
    if entries.is_empty() {
        return None;
    }

    let mut ranges = Vec::new();
    for run in entries.chunk_by(|left, right| left.term == right.term) {
        let first = run[0].index;
        let last = run[run.len() - 1].index;
        let indexes = if first == last { first.to_string() } else { format!("{first}–{last}") };
        ranges.push(format!("{indexes} of term {}", run[0].term));
    }
    Some(abridged(&format!("[{}]", ranges.join(", "))))
}

/// Truncates each body field of a message line separately, so that a long entry list does not hide other fields.
pub(super) fn abridged_line(line: &str) -> Option<String> {
    let (head, body) = line.split_once("\"body\":")?;
    let fields: Vec<_> = Json.fields(body).map(|(name, value)| format!("\"{name}\":{}", abridged(value))).collect();
    Some(format!("{head}\"body\":{{{}}}}}", fields.join(",")))
}

fn abridged(value: &str) -> String {
    match value.floor_char_boundary(MAX_FIELD_BYTES) {
        end if end < value.len() => format!("{}… ({})", &value[..end], pluralize(value.len(), "byte")),
        _ => value.to_owned(),
    }
}
