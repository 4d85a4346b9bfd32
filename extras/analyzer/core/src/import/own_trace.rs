//! Reads the messages of a Quorumscope trace file for export to ShiViz.
//!
//! The JSON is accessed untyped, because the laboratory's typed reader would link the types of every protocol.

use std::collections::BTreeMap;

use crate::{Analysis, Axis, LaneKind, Timestamp};
use quorumscope_lab::trace::{Problem, VERSION};
use serde_json::Value;

use super::draft::{Draft, parse_integer, unquoted};
use super::reader::Document;

pub(crate) fn read(document: &Document) -> Result<Analysis, String> {
    check_header(document).map_err(|problem| format!("{}: {problem}", document.name))?;
    let mut draft = Draft::new(std::slice::from_ref(document), Axis::Elapsed);
    // Indexes into `Analysis::arrows`, by the id of the record that sent them.
    let mut arrow_indexes = BTreeMap::new();
    for line in document.text.lines().skip(1) {
        let record: Value = serde_json::from_str(line).unwrap_or_default();
        let Some(at) = parse_integer::<Timestamp>(&record["at"]) else {
            draft.report_unreadable(line);
            continue;
        };
        if let Some(sent) = record["body"].get("Sent") {
            let from = draft.ensure_lane(&format!("n{}", record["node"]), LaneKind::Member);
            let to = draft.ensure_lane(&format!("n{}", sent["to"]), LaneKind::Member);
            arrow_indexes.insert(record["id"].to_string(), draft.analysis.arrows.len());
            draft.add_arrow((from, at), (to, None), &variant_name(&sent["message"]), Vec::new());
        } else if let Some(arrow) = arrow_indexes.get(&record["body"]["Delivered"]["message"].to_string()) {
            draft.analysis.arrows[*arrow].received.get_or_insert(at);
        }
    }
    draft.finish()
}

/// Checks the format's version, and the number of records if the header states it.
fn check_header(document: &Document) -> Result<(), Problem> {
    let mut lines = document.text.lines();
    let header: Value = serde_json::from_str(lines.next().unwrap_or_default()).unwrap_or_default();
    match header["quorumscope_trace"].as_u64() {
        Some(version) if version == u64::from(VERSION) => {}
        Some(version) => return Err(Problem::Version(version)),
        None => return Err(Problem::NotAHeader("it has no version".into())),
    }
    let found = lines.count() as u64;
    match header["records"].as_u64() {
        Some(promised) if promised != found => Err(Problem::CountMismatch { declared: promised, actual: found }),
        Some(_) | None => Ok(()),
    }
}

/// Returns the innermost variant name in a message: `AppendEntries` in `{"Raft":{"AppendEntries":{…}}}`.
fn variant_name(message: &Value) -> String {
    let is_variant = |name: &str| name.starts_with(char::is_uppercase);
    let mut name = "message".to_owned();
    let mut inner = message;
    while let Some(fields) = inner.as_object() {
        let variant_field = fields.iter().find(|(key, _)| is_variant(key));
        let Some((key, value)) = variant_field.or_else(|| fields.iter().find(|(key, _)| *key == "body")) else {
            return name;
        };
        name.clone_from(key);
        inner = value;
    }
    if inner.as_str().is_some_and(is_variant) { unquoted(inner) } else { name }
}
