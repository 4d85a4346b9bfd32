//! Reads OpenTelemetry spans in OTLP/JSON, either as one document or as one document per line (collector output).
//!
//! Each service instance becomes a lane. A span whose parent is in another lane gets an arrow from that lane. A child
//! may appear before its parent, even in another file.

use std::collections::BTreeMap;

use crate::{Analysis, Axis, LaneId, LaneKind, MarkKind, SpanKind, Timestamp};
use serde_json::Value;

use super::draft::{Draft, parse_integer, unquoted};
use super::reader::Document;
use super::slices::Notation::Json;

/// The number of the error status in Protobuf's encoding.
const STATUS_CODE_ERROR: i32 = 2;

/// The trace id and the span id.
type SpanId = (String, String);

pub(crate) fn read(documents: &[Document]) -> Result<Analysis, String> {
    let mut draft = Draft::new(documents, Axis::Wall);
    // Indexes into `Analysis::spans`.
    let mut span_indexes = BTreeMap::new();
    let mut children = Vec::new();
    for request in documents.iter().flat_map(|document| Json.values(&document.text)) {
        let mut has_unreported_damage = serde_json::from_str::<serde::de::IgnoredAny>(request).is_err();
        for resource in Json.items_of_field(request, "resourceSpans") {
            let name = lane_name(resource);
            let scopes = Json
                .items_of_field(resource, "scopeSpans")
                .chain(Json.items_of_field(resource, "instrumentationLibrarySpans"));
            for span in scopes.flat_map(|scope| Json.items_of_field(scope, "spans")) {
                let lane = draft.ensure_lane(&name, LaneKind::Member);
                let index = draft.analysis.spans.len();
                let Some((id, parent)) = add_span(&mut draft, lane, span) else {
                    draft.report_unreadable(span);
                    has_unreported_damage = false;
                    continue;
                };
                span_indexes.insert(id, index);
                if let Some(parent) = parent {
                    children.push((parent, index));
                }
            }
        }

        if has_unreported_damage {
            draft.report_unreadable(request);
        }
    }

    let mut orphan_count = 0;
    for (parent, child) in children {
        let Some(parent) = span_indexes.get(&parent) else {
            orphan_count += 1;
            continue;
        };
        let parent = draft.analysis.spans[*parent].clone();
        let child = draft.analysis.spans[child].clone();
        if parent.lane != child.lane {
            let sent = parent.from.min(child.from);
            let lines = [parent.lines, child.lines].concat();
            draft.add_arrow((parent.lane, sent), (child.lane, Some(child.from)), &child.text, lines);
        }
    }

    if orphan_count > 0 {
        draft.analysis.missing.push(format!("The parent span is missing for {orphan_count} of the spans."));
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
fn add_span(draft: &mut Draft<'_>, lane: LaneId, text: &str) -> Option<(SpanId, Option<SpanId>)> {
    let span: Value = serde_json::from_str(text).ok()?;
    let times = (parse_time(&span["startTimeUnixNano"])?, parse_time(&span["endTimeUnixNano"])?);
    let code = &span["status"]["code"];
    let kind = if code == STATUS_CODE_ERROR || code == "STATUS_CODE_ERROR" { SpanKind::Failed } else { SpanKind::Done };
    let id_under = |key: &str| {
        let id = span[key].as_str().filter(|id| !id.is_empty())?;
        Some((unquoted(&span["traceId"]).to_lowercase(), id.to_lowercase()))
    };
    let span_id = id_under("spanId")?;

    let line = draft.quote_source(text);
    draft.add_span(lane, times, kind, span["name"].as_str().unwrap_or_default(), vec![line]);
    for event in span["events"].as_array().into_iter().flatten() {
        if let (Some(at), Some(name)) = (parse_time(&event["timeUnixNano"]), event["name"].as_str()) {
            draft.add_mark(Some(lane), at, MarkKind::Step, name, line);
        }
    }
    Some((span_id, id_under("parentSpanId")))
}

fn parse_time(nanoseconds: &Value) -> Option<Timestamp> {
    parse_integer::<Timestamp>(nanoseconds).map(|nanoseconds| nanoseconds / 1_000)
}
