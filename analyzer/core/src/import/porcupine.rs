//! Reads and writes Porcupine's visualization data, either as plain JSON or embedded in its HTML page.
//!
//! `Start` and `End` are ranks; the timestamps are the strings `OriginalStart` and `OriginalEnd`. An operation is only
//! a free-form description chosen by the test's author. The usual forms for registers are recognized, such as
//! `put('x', '1')`, `read() -> 1` and `cas(1, 2) -> ok`.
//!
//! The Go library writes its keys in upper camel case, and the crate porcupine-rs in lower camel case.

use std::collections::BTreeMap;

use crate::{Analysis, Axis, Check, LaneKind, MarkKind, SpanKind, Timestamp};
use serde_json::{Value, json};

use super::draft::{Draft, number, unquoted};
use super::history::{Action, History, NIL, Operation, Outcome, Point};
use super::reader::Document;
use super::slices::Notation::Json;
use super::slices::bare;

/// Timestamps are nanoseconds by convention. A history that ends before this value is assumed to count events instead.
const MIN_NANOSECONDS: Timestamp = 1_000_000;

/// Timestamps from this value on (September 2001) are treated as wall-clock time.
const MIN_WALL_NANOSECONDS: Timestamp = 1_000_000_000_000_000_000;

/// The distance between two ranks.
const RANK_STEP: u64 = 100;

pub(crate) fn read(document: &Document) -> Result<Analysis, String> {
    operations(document).draw("client").finish()
}

/// The operations of all partitions, with the annotations and with Porcupine's own result.
pub(crate) fn operations(document: &Document) -> History<'_> {
    let text = &document.text;
    let data =
        if text.trim_start().starts_with('{') { text } else { text.rsplit("const data = ").next().unwrap_or(text) };
    let data = Json.values(data).next().unwrap_or_default();
    let mut draft = Draft::new(std::slice::from_ref(document), Axis::Step);
    let partitions: Vec<_> = list(data, "Partitions").collect();

    // Maps each rank to its timestamp.
    let mut times = BTreeMap::new();
    let mut operations = Vec::new();
    let mut is_complete = true;
    for (index, partition) in partitions.iter().enumerate() {
        for text in list(partition, "History") {
            let key = if partitions.len() > 1 { Some(index.to_string()) } else { None };
            match parse_operation(&mut draft, &mut times, text, key) {
                Some(operation) => operations.push(operation),
                None => {
                    draft.skip(text);
                    is_complete = false;
                }
            }
        }
    }

    draft.analysis.axis = choose_axis(&operations, &times);
    if draft.analysis.axis == Axis::Step {
        times.clear();
    }
    order_operations(&mut operations, &times);
    for text in list(data, "Annotations") {
        annotate(&mut draft, &times, text);
    }

    if is_complete && serde_json::from_str::<serde::de::IgnoredAny>(data).is_err() {
        draft.skip(data);
        is_complete = false;
    }
    if is_complete && let Some(check) = porcupine_result(&partitions) {
        draft.analysis.checks.push(check);
    }
    History { draft, operations, is_complete }
}

/// Uses timestamps only if every rank has one. `operations` still hold ranks.
fn choose_axis(operations: &[Operation], times: &BTreeMap<Timestamp, Timestamp>) -> Axis {
    let has_time = |point: Point| times.contains_key(&point.at);
    let is_timed =
        operations.iter().all(|operation| has_time(operation.call) && operation.response.is_none_or(has_time));
    match (times.values().min(), times.values().max()) {
        (Some(MIN_WALL_NANOSECONDS..), _) if is_timed => Axis::Wall,
        (_, Some(MIN_NANOSECONDS..)) if is_timed => Axis::Elapsed,
        _ => Axis::Step,
    }
}

/// Numbers the invocations and responses, converts their ranks to timestamps, and sorts the operations by invocation.
fn order_operations(operations: &mut [Operation], times: &BTreeMap<Timestamp, Timestamp>) {
    let mut points = Vec::new();
    for operation in operations.iter_mut() {
        points.push((&mut operation.call, false));
        if let Some(response) = &mut operation.response {
            points.push((response, true));
        }
    }

    // At equal rank, invocations sort before responses, because Porcupine treats such operations as concurrent.
    points.sort_by_key(|(point, is_response)| (point.at, *is_response));
    for (order, (point, _)) in (0..).zip(points) {
        point.order = order;
        point.at = time_of_rank(times, point.at);
    }
    operations.sort_by_key(|operation| operation.call.order);
}

/// Returns the items of the array under `key`, in either spelling.
fn list<'a>(object: &'a str, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let entry = Json.fields(object).find(|(name, _)| name.eq_ignore_ascii_case(key));
    Json.items(entry.map_or("", |(_, array)| array))
}

/// Returns the value under `key`, in either spelling, or null.
fn field<'a>(object: &'a Value, key: &str) -> &'a Value {
    let entry = object.as_object().into_iter().flatten().find(|(name, _)| name.eq_ignore_ascii_case(key));
    entry.map_or(&Value::Null, |(_, value)| value)
}

/// Parses an operation. Its `at` fields hold ranks, which the caller converts to timestamps.
fn parse_operation(
    draft: &mut Draft<'_>,
    times: &mut BTreeMap<Timestamp, Timestamp>,
    text: &str,
    key: Option<String>,
) -> Option<Operation> {
    let json: Value = serde_json::from_str(text).ok()?;
    let process = number(field(&json, "ClientId"))?;
    let description = field(&json, "Description").as_str()?;
    let start: Timestamp = number(field(&json, "Start"))?;
    let end: Timestamp = number(field(&json, "End"))?;
    if let Some(start_time) = number(field(&json, "OriginalStart")) {
        times.insert(start, start_time);
    }

    if let Some(end_time) = number(field(&json, "OriginalEnd")) {
        times.insert(end, end_time);
    }

    let line = draft.quote(text);
    let (stated_key, action, outcome) = match parse_description(description) {
        Some((stated_key, action, outcome)) => (stated_key, Some(action), outcome),
        None => (None, None, Outcome::Done),
    };
    Some(Operation {
        lane: draft.lane(&format!("client {process}"), LaneKind::Client),
        process,
        text: description.to_owned(),
        key: stated_key.or(key),
        action,
        outcome,
        call: Point { order: 0, at: start, line },
        response: Some(Point { order: 0, at: end.max(start), line }),
    })
}

/// Converts a rank to a timestamp, interpolating linearly if the rank has none of its own.
fn time_of_rank(times: &BTreeMap<Timestamp, Timestamp>, rank: Timestamp) -> Timestamp {
    let nanoseconds = match (times.range(..=rank).next_back(), times.range(rank..).next()) {
        (Some((low, early)), Some((high, late))) if low < high => {
            let [rank, low, high, early, late] = [rank, *low, *high, *early, *late].map(i128::from);
            (early + (late - early).saturating_mul(rank - low) / (high - low)) as Timestamp
        }
        (Some((_, time)), _) | (_, Some((_, time))) => *time,
        (None, None) => return rank,
    };
    nanoseconds / 1_000
}

/// Parses the key, action and outcome from a description such as `get('x') -> '1'`.
fn parse_description(description: &str) -> Option<(Option<String>, Action, Outcome)> {
    let (name, rest) = description.split_once('(')?;
    let (arguments, result) = split_outside_quotes(rest, ')')?;
    let result = result.trim().trim_start_matches(['-', '=', '>', '→', ':']).trim();
    let mut values = Vec::new();
    let mut rest = arguments;
    while !rest.trim().is_empty() {
        let (first, after) = split_outside_quotes(rest, ',').unwrap_or((rest, ""));
        values.push(to_edn(first)?);
        rest = after;
    }

    let outcome = match result.to_lowercase().as_str() {
        "unknown" | "timeout" | "?" => Some(Outcome::Unknown),
        "fail" | "failed" | "false" => Some(Outcome::Failed),
        "" | "ok" | "true" => Some(Outcome::Done),
        _ => None,
    };
    let (action, outcome) = match name.trim().to_lowercase().as_str() {
        "read" | "get" if outcome == Some(Outcome::Unknown) => (Action::Read(NIL.into()), Outcome::Unknown),
        "read" | "get" if !result.is_empty() => (Action::Read(to_edn(result)?), Outcome::Done),
        "write" | "put" | "set" => (Action::Write(values.pop()?), outcome?),
        "cas" if !result.is_empty() => {
            let new_value = values.pop()?;
            let expected = values.pop()?;
            (Action::Cas(expected, new_value), outcome?)
        }
        _ => return None,
    };

    // Only the key may remain.
    if values.len() > 1 {
        return None;
    }
    Some((values.pop(), action, outcome))
}

fn split_outside_quotes(text: &str, separator: char) -> Option<(&str, &str)> {
    let mut quote = None;
    text.split_once(|c| {
        match quote {
            None if c == '\'' || c == '"' => quote = Some(c),
            Some(open) if open == c => quote = None,
            _ => {}
        }
        quote.is_none() && c == separator
    })
}

/// Converts a value to EDN. Returns `None` for text that may be a compound value, such as `(3, true)`.
fn to_edn(text: &str) -> Option<String> {
    let text = text.trim();
    let quoted = ['\'', '"'].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote));
    match quoted.unwrap_or(text) {
        "nil" | "null" | "<nil>" | "none" if quoted.is_none() => Some(NIL.into()),
        _ if quoted.is_none() && text.contains([' ', ',', '(', '[', '{']) => None,
        number if number.parse::<i64>().is_ok() => Some(number.into()),
        text => Some(Value::from(text).to_string()),
    }
}

fn annotate(draft: &mut Draft<'_>, times: &BTreeMap<Timestamp, Timestamp>, text: &str) {
    const NO_TIMES: &str =
        "Porcupine stores only the order of annotations, so they are placed between the adjacent operations.";
    let json: Value = serde_json::from_str(text).unwrap_or_default();
    let (Some(start), Some(end)) = (number(field(&json, "Start")), number(field(&json, "End"))) else {
        return draft.skip(text);
    };
    let lane = match field(&json, "Tag").as_str().filter(|tag| !tag.is_empty()) {
        Some(tag) => draft.lane(tag, LaneKind::Faults),
        None => draft.lane(&format!("client {}", field(&json, "ClientId")), LaneKind::Client),
    };

    let mut label = unquoted(field(&json, "Description"));
    if let Some(details) = field(&json, "Details").as_str()
        && !details.is_empty()
    {
        label += &format!(": {details}");
    }

    let line = draft.quote(text);
    if end > start {
        draft.span(lane, (time_of_rank(times, start), time_of_rank(times, end)), SpanKind::Fault, &label, vec![line]);
    } else {
        draft.mark(Some(lane), time_of_rank(times, start), MarkKind::Step, &label, line);
    }

    if !times.is_empty() && draft.analysis.missing.is_empty() {
        draft.analysis.missing.push(NO_TIMES.into());
    }
}

/// Returns Porcupine's own verdict under the test's model: linearizable if every partition has a full linearization.
/// Otherwise it is undecided, because a search that times out also leaves a partial one.
fn porcupine_result(partitions: &[&str]) -> Option<Check> {
    let mut linearized = 0;
    let mut total = 0;
    for partition in partitions {
        linearized +=
            list(partition, "PartialLinearizations").map(|steps| Json.items(steps).count()).max().unwrap_or(0);
        total += list(partition, "History").count();
    }
    let mut text = format!("Porcupine's longest linearization has {linearized} of {total} operations.");
    let holds = (linearized >= total).then_some(true);
    if holds.is_none() {
        text += " Porcupine either found a violation or ran out of time; the file does not say which.";
    }
    let name = "Porcupine's own model".into();
    (linearized > 0).then_some(Check { name, holds, text, at: None, lines: Vec::new() })
}

/// Serializes all operations except failed ones. An operation with an unknown outcome extends past the history's end.
pub(crate) fn write(history: &History<'_>) -> String {
    let last_order = history
        .operations
        .iter()
        .map(|operation| operation.response.unwrap_or(operation.call).order)
        .max()
        .unwrap_or(0);
    let end = history.end();
    let unit = if history.draft.analysis.axis == Axis::Step { 1 } else { 1_000 };
    let mut partitions: BTreeMap<_, Vec<Value>> = BTreeMap::new();

    for operation in history.operations.iter().filter(|operation| operation.outcome != Outcome::Failed) {
        let response = if operation.outcome == Outcome::Done { operation.response } else { None };
        let (rank, at) = response.map_or((last_order + 1, end), |response| (response.order, response.at));
        let format_value =
            |value: &String| if value.starts_with('"') { format!("'{}'", bare(value)) } else { value.clone() };
        let call = |name: &str, values: &[&String]| {
            let values: Vec<_> = operation.key.iter().chain(values.iter().copied()).map(format_value).collect();
            format!("{name}({})", values.join(", "))
        };
        let (call, result) = match &operation.action {
            Some(Action::Read(value)) => (call("read", &[]), format_value(value)),
            Some(Action::Write(value)) => (call("write", &[value]), "ok".into()),
            Some(Action::Cas(from, to)) => (call("cas", &[from, to]), "ok".into()),
            None => (operation.text.clone(), "ok".into()),
        };

        partitions.entry(&operation.key).or_default().push(json!({
            "ClientId": operation.process,
            "Start": operation.call.order * RANK_STEP,
            "OriginalStart": operation.call.at.saturating_mul(unit).to_string(),
            "End": rank * RANK_STEP,
            "OriginalEnd": at.saturating_mul(unit).to_string(),
            "Description": format!("{call} -> {}", if response.is_some() { &result } else { "unknown" }),
            "Metadata": "",
        }));
    }
    let partition = |history| json!({ "History": history, "PartialLinearizations": [], "Largest": {} });
    json!({ "Partitions": partitions.into_values().map(partition).collect::<Vec<_>>(), "Annotations": [] }).to_string()
}
