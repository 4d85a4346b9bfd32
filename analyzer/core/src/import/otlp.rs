//! Reads OpenTelemetry spans in OTLP/JSON, either as one document or as one document per line (collector output).
//!
//! Each service instance becomes a lane. A span whose parent is in another lane gets an arrow from that lane. A child
//! may appear before its parent, even in another file.

use std::collections::BTreeMap;

use crate::{Analysis, Axis, LaneId, LaneKind, MarkKind, SpanKind, Timestamp};
use serde_json::Value;

use super::draft::{Draft, number, unquoted};
use super::reader::Document;
use super::slices::Notation::Json;

/// The number of the error status in Protobuf's encoding.
const STATUS_CODE_ERROR: i32 = 2;

/// The trace id and the span id.
type Id = (String, String);

pub(crate) fn read(documents: &[Document]) -> Result<Analysis, String> {
    let mut draft = Draft::new(documents, Axis::Wall);
    // Indexes into `Analysis::spans`.
    let mut indexes = BTreeMap::new();
    let mut children = Vec::new();
    for request in documents.iter().flat_map(|document| Json.values(&document.text)) {
        let mut has_unreported_damage = serde_json::from_str::<serde::de::IgnoredAny>(request).is_err();
        for resource in Json.list(request, "resourceSpans") {
            let name = lane_name(resource);
            let scopes = Json.list(resource, "scopeSpans").chain(Json.list(resource, "instrumentationLibrarySpans"));
            for span in scopes.flat_map(|scope| Json.list(scope, "spans")) {
                let lane = draft.lane(&name, LaneKind::Member);
                let index = draft.analysis.spans.len();
                let Some((id, parent)) = add_span(&mut draft, lane, span) else {
                    draft.skip(span);
                    has_unreported_damage = false;
                    continue;
                };
                indexes.insert(id, index);
                if let Some(parent) = parent {
                    children.push((parent, index));
                }
            }
        }

        if has_unreported_damage {
            draft.skip(request);
        }
    }

    let mut orphans = 0;
    for (parent, child) in children {
        let Some(parent) = indexes.get(&parent) else {
            orphans += 1;
            continue;
        };
        let parent = draft.analysis.spans[*parent].clone();
        let child = draft.analysis.spans[child].clone();
        if parent.lane != child.lane {
            let sent = parent.from.min(child.from);
            let lines = [parent.lines, child.lines].concat();
            draft.arrow((parent.lane, sent), (child.lane, Some(child.from)), &child.text, lines);
        }
    }

    if orphans > 0 {
        draft.analysis.missing.push(format!("The parent span is missing for {orphans} of the spans."));
    }
    draft.finish()
}

/// Returns the service name, followed by the instance if the resource has one.
fn lane_name(resource: &str) -> String {
    let resource: Value =
        Json.field(resource, "resource").and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let attribute = |key: &str| {
        let attribute = resource["attributes"].as_array()?.iter().find(|attribute| attribute["key"] == key)?;
        attribute["value"].as_object()?.values().next().map(unquoted)
    };
    let service = attribute("service.name").unwrap_or_else(|| "unknown service".into());
    match ["service.instance.id", "k8s.pod.name", "host.name"].into_iter().find_map(attribute) {
        Some(instance) => format!("{service} {instance}"),
        None => service,
    }
}

/// Adds a span and its events. Returns its id and its parent's.
fn add_span(draft: &mut Draft<'_>, lane: LaneId, text: &str) -> Option<(Id, Option<Id>)> {
    let span: Value = serde_json::from_str(text).ok()?;
    let times = (parse_time(&span["startTimeUnixNano"])?, parse_time(&span["endTimeUnixNano"])?);
    let code = &span["status"]["code"];
    let kind = if code == STATUS_CODE_ERROR || code == "STATUS_CODE_ERROR" { SpanKind::Failed } else { SpanKind::Done };
    let id = |key: &str| {
        let id = span[key].as_str().filter(|id| !id.is_empty())?;
        Some((unquoted(&span["traceId"]).to_lowercase(), id.to_lowercase()))
    };
    let span_id = id("spanId")?;
    let line = draft.quote(text);
    draft.span(lane, times, kind, span["name"].as_str().unwrap_or_default(), vec![line]);
    for event in span["events"].as_array().into_iter().flatten() {
        if let (Some(at), Some(name)) = (parse_time(&event["timeUnixNano"]), event["name"].as_str()) {
            draft.mark(Some(lane), at, MarkKind::Step, name, line);
        }
    }
    Some((span_id, id("parentSpanId")))
}

fn parse_time(nanoseconds: &Value) -> Option<Timestamp> {
    number::<Timestamp>(nanoseconds).map(|nanoseconds| nanoseconds / 1_000)
}
