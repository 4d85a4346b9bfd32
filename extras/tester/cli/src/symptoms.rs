//! Finds signs of trouble in a journal that no check covers: tracebacks, and a program for another workload.

use std::collections::BTreeSet;

use quorumscope_cli_common::report::millis;
use quorumscope_maelstrom::journal::{Entry, Event, Journal, Operation, Response};
use serde::Serialize;

/// Text that marks a traceback in Python, Java, Rust, Go and Ruby.
const TRACEBACK_MARKERS: [&str; 6] = [
    "Traceback (most recent call last)",
    "Exception in thread ",
    " panicked at ",
    "panic: ",
    " [running]:",
    "terminated with exception",
];

/// The start of a stack frame in Java, JavaScript and .NET. The line before the first frame names the exception.
const FRAME_PREFIXES: [&str; 3] = ["\tat ", "    at ", "   at "];

/// The number of lines quoted from each end of a traceback. Python puts the cause last, and the others first.
const QUOTED_LINES: usize = 10;

/// Maelstrom's error for an unknown request type.
const NOT_SUPPORTED: u64 = 10;

/// The responses of Maelstrom's other workloads.
const OTHER_RESPONSES: [&str; 6] = ["echo_ok", "generate_ok", "broadcast_ok", "add_ok", "send_ok", "txn_ok"];

/// What Maelstrom's libraries and serde print before they exit on an unknown request type.
const NO_HANDLER_PHRASES: [&str; 6] =
    ["no handler", "unknown variant", "unknown message type", "unknown type", "unknown request", "unsupported"];

/// A traceback on a node's stderr.
#[derive(Clone, Serialize)]
pub struct Traceback {
    pub seed: u64,
    pub node: String,
    pub at_ms: f64,
    pub lines: Vec<String>,
}

/// Returns the first traceback of a run.
pub fn first_traceback(journal: &Journal) -> Option<Traceback> {
    let is_frame = |text: &str| FRAME_PREFIXES.iter().any(|prefix| text.starts_with(prefix)) && text.contains(':');
    let is_marked = |text: &str| is_frame(text) || TRACEBACK_MARKERS.iter().any(|marker| text.contains(marker));
    let stderr = journal.entries.iter().filter_map(|entry| match &entry.event {
        Event::Stderr { node, text } => Some((entry.at, *node, text.as_str())),
        _ => None,
    });

    let (at, node, first) = stderr.clone().find(|(.., text)| is_marked(text))?;
    let step_lines: Vec<_> =
        stderr.filter(|(time, writer, _)| *time == at && *writer == node).map(|(.., text)| text).collect();
    let mut start = step_lines.iter().position(|text| *text == first)?;
    if is_frame(first) {
        start = start.saturating_sub(1);
    }

    let mut lines: Vec<_> = step_lines[start..].iter().map(|text| text.replace(char::is_control, " ")).collect();
    if lines.len() > 2 * QUOTED_LINES {
        lines.splice(QUOTED_LINES..lines.len() - QUOTED_LINES, ["…".to_owned()]);
    }
    Some(Traceback { seed: journal.header.seed, node: node.to_string(), at_ms: millis(at), lines })
}

/// If the program evidently does not implement `lin-kv`, returns a clause that says what it does instead.
pub fn detect_other_workload(journal: &Journal) -> Option<String> {
    let mut write_ids = BTreeSet::new();
    let mut has_rejected = false;
    for Entry { event, .. } in &journal.entries {
        match event {
            Event::Request { id, operation: Operation::Write { .. }, .. } => _ = write_ids.insert(id),
            Event::Outcome { id, response, .. } if write_ids.contains(id) => match response {
                Response::Error { code: NOT_SUPPORTED, .. } => has_rejected = true,
                Response::Timeout => {}
                Response::Ok | Response::Value(_) | Response::Error { .. } => return None,
            },
            _ => {}
        }
    }
    if has_rejected {
        return Some(format!("rejects writes with error {NOT_SUPPORTED} (not supported)"));
    }

    // The program may have misbehaved by sending a response of another workload.
    let text = journal.entries.iter().find_map(|entry| match &entry.event {
        Event::Misbehaviour { text, .. } => Some(text),
        _ => None,
    })?;
    if let Some(response) = OTHER_RESPONSES.iter().find(|response| text.contains(&format!("\"{response}\""))) {
        return Some(format!("responds with {response}"));
    }

    // Or it may have exited after printing that it does not know a request type.
    journal.entries.iter().find_map(|entry| {
        let Event::Stderr { text, .. } = &entry.event else { return None };
        let text = text.to_lowercase();
        let (_, after_phrase) = NO_HANDLER_PHRASES.iter().find_map(|phrase| text.split_once(phrase))?;
        let mut words =
            after_phrase.split("expected").next()?.split(|letter: char| !letter.is_alphabetic() && letter != '_');
        let request = words.find(|word| ["read", "write", "cas"].contains(word))?;
        Some(format!("has no handler for {request}"))
    })
}

/// Whether a node stopped the run before the first request.
pub fn failed_at_start(journal: &Journal) -> bool {
    let first =
        journal.entries.iter().find(|entry| matches!(entry.event, Event::Request { .. } | Event::Misbehaviour { .. }));
    first.is_some_and(|entry| matches!(entry.event, Event::Misbehaviour { .. }))
}
