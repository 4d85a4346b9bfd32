//! Reads OpenTelemetry spans in OTLP/JSON, either as one document or as one document per line (collector output).
//!
//! Each service instance becomes a lane. A span whose parent is in another lane gets an arrow from that lane. A child
//! may appear before its parent, even in another file.

use std::collections::BTreeMap;

use crate::{Analysis, Axis, LaneId, LaneKind, MarkKind, SpanKind, Timestamp};
use serde_json::Value;

use super::draft::{Draft, number, plain};
use super::reader::Document;
use super::slices::Notation::Json;

/// The trace id and the span id.
type Id = (String, String);

pub(crate) fn read(documents: &[Document]) -> Result<Analysis, String> {
    let mut draft = Draft::new(documents, Axis::Wall);
    // Indexes into `Analysis::spans`.
    let (mut indexes, mut children) = (BTreeMap::new(), Vec::new());
    for request in documents.iter().flat_map(|document| Json.values(&document.text)) {
        let mut is_damage_unsaid = serde_json::from_str::<serde::de::IgnoredAny>(request).is_err();
        for resource in Json.list(request, "resourceSpans") {
            let name = lane_name(resource);
            let scopes = Json.list(resource, "scopeSpans").chain(Json.list(resource, "instrumentationLibrarySpans"));
            for span in scopes.flat_map(|scope| Json.list(scope, "spans")) {
                let (lane, index) = (draft.lane(&name, LaneKind::Member), draft.analysis.spans.len());
                let Some((id, parent)) = add_span(&mut draft, lane, span) else {
                    draft.skip(span);
                    is_damage_unsaid = false;
                    continue;
                };
                indexes.insert(id, index);
                children.extend(parent.map(|parent| (parent, index)));
            }
        }
        if is_damage_unsaid {
            draft.skip(request);
        }
    }
    let mut orphans = 0;
    for (parent, child) in children {
        let Some(parent) = indexes.get(&parent) else {
            orphans += 1;
            continue;
        };
        let (parent, child) = (draft.analysis.spans[*parent].clone(), draft.analysis.spans[child].clone());
        if parent.lane != child.lane {
            let (sent, lines) = (parent.from.min(child.from), [parent.lines, child.lines].concat());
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
        Json.field(resource, "resource").and_then(|it| serde_json::from_str(it).ok()).unwrap_or_default();
    let attribute = |key: &str| {
        let attribute = resource["attributes"].as_array()?.iter().find(|attribute| attribute["key"] == key)?;
        attribute["value"].as_object()?.values().next().map(plain)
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
    let times = (time(&span["startTimeUnixNano"])?, time(&span["endTimeUnixNano"])?);
    let code = &span["status"]["code"];
    let kind = if code == 2 || code == "STATUS_CODE_ERROR" { SpanKind::Failed } else { SpanKind::Done };
    let id = |key: &str| {
        let id = span[key].as_str().filter(|id| !id.is_empty())?;
        Some((plain(&span["traceId"]).to_lowercase(), id.to_lowercase()))
    };
    let own = id("spanId")?;
    let line = draft.quote(text);
    draft.span(lane, times, kind, span["name"].as_str().unwrap_or_default(), vec![line]);
    for event in span["events"].as_array().into_iter().flatten() {
        if let (Some(at), Some(name)) = (time(&event["timeUnixNano"]), event["name"].as_str()) {
            draft.mark(Some(lane), at, MarkKind::Step, name, line);
        }
    }
    Some((own, id("parentSpanId")))
}

fn time(nanoseconds: &Value) -> Option<Timestamp> {
    number::<Timestamp>(nanoseconds).map(|nanoseconds| nanoseconds / 1_000)
}
