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

use super::draft::{Draft, parse_integer, unquoted};
use super::history::{Action, History, HistoryEvent, NIL, Operation, Outcome};
use super::reader::Document;
use super::slices::Notation::Json;
use super::slices::strip_quoting;

/// Timestamps are nanoseconds by convention. A history that ends before this value is assumed to count events instead.
const MIN_NANOSECONDS: Timestamp = 1_000_000;

/// Timestamps from this value on (September 2001) are treated as wall-clock time.
const MIN_WALL_NANOSECONDS: Timestamp = 1_000_000_000_000_000_000;

/// The distance between two ranks.
const RANK_STEP: u64 = 100;

pub(crate) fn read(document: &Document) -> Result<Analysis, String> {
    read_history(document).into_checked_draft("client").finish()
}

/// The operations of all partitions, with the annotations and with Porcupine's own result.
pub(crate) fn read_history(document: &Document) -> History<'_> {
    let text = &document.text;
    let data =
        if text.trim_start().starts_with('{') { text } else { text.rsplit("const data = ").next().unwrap_or(text) };
    let data = Json.values(data).next().unwrap_or_default();
    let mut draft = Draft::new(std::slice::from_ref(document), Axis::Step);
    let partitions: Vec<_> = array_items(data, "Partitions").collect();

    // Maps each rank to its timestamp.
    let mut time_by_rank = BTreeMap::new();
    let mut operations = Vec::new();
    let mut is_complete = true;
    for (index, partition) in partitions.iter().enumerate() {
        for text in array_items(partition, "History") {
            let key = if partitions.len() > 1 { Some(index.to_string()) } else { None };
            match parse_operation(&mut draft, &mut time_by_rank, text, key) {
                Some(operation) => operations.push(operation),
                None => {
                    draft.report_unreadable(text);
                    is_complete = false;
                }
            }
        }
    }

    draft.analysis.axis = choose_axis(&operations, &time_by_rank);
    if draft.analysis.axis == Axis::Step {
        time_by_rank.clear();
    }
    order_operations(&mut operations, &time_by_rank);
    for text in array_items(data, "Annotations") {
        add_annotation(&mut draft, &time_by_rank, text);
    }

    if is_complete && serde_json::from_str::<serde::de::IgnoredAny>(data).is_err() {
        draft.report_unreadable(data);
        is_complete = false;
    }
    if is_complete && let Some(check) = porcupine_result(&partitions) {
        draft.analysis.checks.push(check);
    }
    History { draft, operations, is_complete }
}

/// Uses timestamps only if every rank has one. `operations` still hold ranks.
fn choose_axis(operations: &[Operation], time_by_rank: &BTreeMap<Timestamp, Timestamp>) -> Axis {
    let has_time = |point: HistoryEvent| time_by_rank.contains_key(&point.at);
    let is_timed =
        operations.iter().all(|operation| has_time(operation.call) && operation.response.is_none_or(has_time));
    match (time_by_rank.values().min(), time_by_rank.values().max()) {
        (Some(MIN_WALL_NANOSECONDS..), _) if is_timed => Axis::Wall,
        (_, Some(MIN_NANOSECONDS..)) if is_timed => Axis::Elapsed,
        _ => Axis::Step,
    }
}

/// Numbers the invocations and responses, converts their ranks to timestamps, and sorts the operations by invocation.
fn order_operations(operations: &mut [Operation], time_by_rank: &BTreeMap<Timestamp, Timestamp>) {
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
        point.at = time_of_rank(time_by_rank, point.at);
    }
    operations.sort_by_key(|operation| operation.call.order);
}

/// Returns the items of the array under `key`, in either spelling.
fn array_items<'a>(object: &'a str, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let entry = Json.fields(object).find(|(name, _)| name.eq_ignore_ascii_case(key));
    Json.items(entry.map_or("", |(_, array)| array))
}

/// Returns the value under `key`, in either spelling, or null.
fn field_ignoring_case<'a>(object: &'a Value, key: &str) -> &'a Value {
    let entry = object.as_object().into_iter().flatten().find(|(name, _)| name.eq_ignore_ascii_case(key));
    entry.map_or(&Value::Null, |(_, value)| value)
}

/// Parses an operation. Its `at` fields hold ranks, which the caller converts to timestamps.
fn parse_operation(
    draft: &mut Draft<'_>,
    time_by_rank: &mut BTreeMap<Timestamp, Timestamp>,
    text: &str,
    key: Option<String>,
) -> Option<Operation> {
    let json: Value = serde_json::from_str(text).ok()?;
    let process = parse_integer(field_ignoring_case(&json, "ClientId"))?;
    let description = field_ignoring_case(&json, "Description").as_str()?;
    let start: Timestamp = parse_integer(field_ignoring_case(&json, "Start"))?;
    let end: Timestamp = parse_integer(field_ignoring_case(&json, "End"))?;
    if let Some(start_time) = parse_integer(field_ignoring_case(&json, "OriginalStart")) {
        time_by_rank.insert(start, start_time);
    }

    if let Some(end_time) = parse_integer(field_ignoring_case(&json, "OriginalEnd")) {
        time_by_rank.insert(end, end_time);
    }

    let line = draft.quote_source(text);
    let (stated_key, action, outcome) = match parse_description(description) {
        Some((stated_key, action, outcome)) => (stated_key, Some(action), outcome),
        None => (None, None, Outcome::Done),
    };
    Some(Operation {
        lane: draft.ensure_lane(&format!("client {process}"), LaneKind::Client),
        process,
        text: description.to_owned(),
        key: stated_key.or(key),
        action,
        outcome,
        call: HistoryEvent { order: 0, at: start, line },
        response: Some(HistoryEvent { order: 0, at: end.max(start), line }),
    })
}

/// Converts a rank to a timestamp, interpolating linearly if the rank has none of its own.
fn time_of_rank(time_by_rank: &BTreeMap<Timestamp, Timestamp>, rank: Timestamp) -> Timestamp {
    let nanoseconds = match (time_by_rank.range(..=rank).next_back(), time_by_rank.range(rank..).next()) {
        (Some((low_rank, low_time)), Some((high_rank, high_time))) if low_rank < high_rank => {
            let duration = i128::from(*high_time) - i128::from(*low_time);
            let rank_offset = i128::from(rank) - i128::from(*low_rank);
            let rank_range = i128::from(*high_rank) - i128::from(*low_rank);
            (i128::from(*low_time) + duration.saturating_mul(rank_offset) / rank_range) as Timestamp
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
    text.split_once(|character| {
        match quote {
            None if character == '\'' || character == '"' => quote = Some(character),
            Some(open) if open == character => quote = None,
            _ => {}
        }
        quote.is_none() && character == separator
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

fn add_annotation(draft: &mut Draft<'_>, time_by_rank: &BTreeMap<Timestamp, Timestamp>, text: &str) {
    const NO_TIMES: &str =
        "Porcupine stores only the order of annotations, so they are placed between the adjacent operations.";
    let json: Value = serde_json::from_str(text).unwrap_or_default();
    let Some(start) = parse_integer::<Timestamp>(field_ignoring_case(&json, "Start")) else {
        return draft.report_unreadable(text);
    };
    let Some(end) = parse_integer::<Timestamp>(field_ignoring_case(&json, "End")) else {
        return draft.report_unreadable(text);
    };
    let lane = match field_ignoring_case(&json, "Tag").as_str().filter(|tag| !tag.is_empty()) {
        Some(tag) => draft.ensure_lane(tag, LaneKind::Faults),
        None => draft.ensure_lane(&format!("client {}", field_ignoring_case(&json, "ClientId")), LaneKind::Client),
    };

    let mut label = unquoted(field_ignoring_case(&json, "Description"));
    if let Some(details) = field_ignoring_case(&json, "Details").as_str()
        && !details.is_empty()
    {
        label += &format!(": {details}");
    }

    let line = draft.quote_source(text);
    if end > start {
        draft.add_span(
            lane,
            (time_of_rank(time_by_rank, start), time_of_rank(time_by_rank, end)),
            SpanKind::Fault,
            &label,
            vec![line],
        );
    } else {
        draft.add_mark(Some(lane), time_of_rank(time_by_rank, start), MarkKind::Step, &label, line);
    }

    if !time_by_rank.is_empty() && draft.analysis.missing.is_empty() {
        draft.analysis.missing.push(NO_TIMES.into());
    }
}

/// Returns Porcupine's own verdict under the test's model: linearizable if every partition has a full linearization.
/// Otherwise it is undecided, because a search that times out also leaves a partial one.
fn porcupine_result(partitions: &[&str]) -> Option<Check> {
    let mut linearized = 0;
    let mut total = 0;
    for partition in partitions {
        let lengths = array_items(partition, "PartialLinearizations").map(|steps| Json.items(steps).count());
        linearized += lengths.max().unwrap_or(0);
        total += array_items(partition, "History").count();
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
    let end = history.end_time();
    let time_scale = if history.draft.analysis.axis == Axis::Step { 1 } else { 1_000 };
    let mut partitions: BTreeMap<_, Vec<Value>> = BTreeMap::new();

    for operation in history.operations.iter().filter(|operation| operation.outcome != Outcome::Failed) {
        let response = if operation.outcome == Outcome::Done { operation.response } else { None };
        let (rank, at) = response.map_or((last_order + 1, end), |response| (response.order, response.at));
        let format_value =
            |value: &String| if value.starts_with('"') { format!("'{}'", strip_quoting(value)) } else { value.clone() };
        let format_call = |name: &str, values: &[&String]| {
            let values: Vec<_> = operation.key.iter().chain(values.iter().copied()).map(format_value).collect();
            format!("{name}({})", values.join(", "))
        };
        let (call, result) = match &operation.action {
            Some(Action::Read(value)) => (format_call("read", &[]), format_value(value)),
            Some(Action::Write(value)) => (format_call("write", &[value]), "ok".into()),
            Some(Action::Cas(from, to)) => (format_call("cas", &[from, to]), "ok".into()),
            None => (operation.text.clone(), "ok".into()),
        };

        partitions.entry(&operation.key).or_default().push(json!({
            "ClientId": operation.process,
            "Start": operation.call.order * RANK_STEP,
            "OriginalStart": operation.call.at.saturating_mul(time_scale).to_string(),
            "End": rank * RANK_STEP,
            "OriginalEnd": at.saturating_mul(time_scale).to_string(),
            "Description": format!("{call} -> {}", if response.is_some() { &result } else { "unknown" }),
            "Metadata": "",
        }));
    }
    let partition = |history| json!({ "History": history, "PartialLinearizations": [], "Largest": {} });
    json!({ "Partitions": partitions.into_values().map(partition).collect::<Vec<_>>(), "Annotations": [] }).to_string()
}
