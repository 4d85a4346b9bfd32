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

use super::draft::{Draft, number, plain};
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
    let (mut operations, mut is_complete) = (Vec::new(), true);
    for (index, partition) in partitions.iter().enumerate() {
        for text in list(partition, "History") {
            let key = (partitions.len() > 1).then(|| index.to_string());
            let operation = operation(&mut draft, &mut times, text, key);
            is_complete &= operation.is_some();
            operation.map_or_else(|| draft.skip(text), |operation| operations.push(operation));
        }
    }
    let ranks = operations.iter().flat_map(|it| [it.call].into_iter().chain(it.response)).map(|point| point.at);
    let is_timed = ranks.clone().all(|rank| times.contains_key(&rank));
    (draft.analysis.axis, times) = match (times.values().min(), times.values().max()) {
        (Some(MIN_WALL_NANOSECONDS..), _) if is_timed => (Axis::Wall, times),
        (_, Some(MIN_NANOSECONDS..)) if is_timed => (Axis::Elapsed, times),
        _ => (Axis::Step, BTreeMap::new()),
    };
    // At equal rank, invocations sort before responses, because Porcupine treats such operations as concurrent.
    let mut points: Vec<_> =
        operations.iter_mut().flat_map(|it| [(Some(&mut it.call), false), (it.response.as_mut(), true)]).collect();
    points.sort_by_key(|(point, is_answer)| (point.as_ref().map(|point| point.at), *is_answer));
    for (order, point) in (0..).zip(points.into_iter().filter_map(|(point, _)| point)) {
        (point.order, point.at) = (order, time(&times, point.at));
    }
    operations.sort_by_key(|operation| operation.call.order);
    list(data, "Annotations").for_each(|text| annotate(&mut draft, &times, text));
    if is_complete && serde_json::from_str::<serde::de::IgnoredAny>(data).is_err() {
        draft.skip(data);
        is_complete = false;
    }
    draft.analysis.checks.extend(own_result(&partitions).filter(|_| is_complete));
    History { draft, operations, is_complete }
}

/// Returns the items of the array under `key`, in either spelling.
fn list<'a>(object: &'a str, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let found = Json.fields(object).find(|(name, _)| name.eq_ignore_ascii_case(key));
    Json.items(found.map_or("", |(_, array)| array))
}

/// Returns the value under `key`, in either spelling, or null.
fn field<'a>(object: &'a Value, key: &str) -> &'a Value {
    let found = object.as_object().into_iter().flatten().find(|(name, _)| name.eq_ignore_ascii_case(key));
    found.map_or(&Value::Null, |(_, value)| value)
}

/// Parses an operation. Its `at` fields hold ranks, which the caller converts to timestamps.
fn operation(
    draft: &mut Draft<'_>,
    times: &mut BTreeMap<Timestamp, Timestamp>,
    text: &str,
    key: Option<String>,
) -> Option<Operation> {
    let json: Value = serde_json::from_str(text).ok()?;
    let (process, description) = (number(field(&json, "ClientId"))?, field(&json, "Description").as_str()?);
    let (start, end): (Timestamp, Timestamp) = (number(field(&json, "Start"))?, number(field(&json, "End"))?);
    times.extend(number(field(&json, "OriginalStart")).map(|time: Timestamp| (start, time)));
    times.extend(number(field(&json, "OriginalEnd")).map(|time: Timestamp| (end, time)));
    let line = draft.quote(text);
    let (named, action, outcome) =
        describe(description).map_or((None, None, Outcome::Done), |it| (it.0, Some(it.1), it.2));
    Some(Operation {
        lane: draft.lane(&format!("client {process}"), LaneKind::Client),
        process,
        text: description.to_owned(),
        key: named.or(key),
        action,
        outcome,
        call: Point { order: 0, at: start, line },
        response: Some(Point { order: 0, at: end.max(start), line }),
    })
}

/// Converts a rank to a timestamp, interpolating linearly if the rank has none of its own.
fn time(times: &BTreeMap<Timestamp, Timestamp>, rank: Timestamp) -> Timestamp {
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
fn describe(description: &str) -> Option<(Option<String>, Action, Outcome)> {
    let (name, rest) = description.split_once('(')?;
    let (arguments, result) = split_outside_quotes(rest, ')')?;
    let result = result.trim().trim_start_matches(['-', '=', '>', '→', ':']).trim();
    let mut values = Vec::new();
    let mut rest = arguments;
    while !rest.trim().is_empty() {
        let (first, after) = split_outside_quotes(rest, ',').unwrap_or((rest, ""));
        values.push(value(first)?);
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
        "read" | "get" if !result.is_empty() => (Action::Read(value(result)?), Outcome::Done),
        "write" | "put" | "set" => (Action::Write(values.pop()?), outcome?),
        "cas" => {
            (values.pop().and_then(|to| Some(Action::Cas(values.pop()?, to)))?, outcome.filter(|_| !result.is_empty())?)
        }
        _ => return None,
    };
    (values.len() <= 1).then(|| (values.pop(), action, outcome))
}

fn split_outside_quotes(text: &str, separator: char) -> Option<(&str, &str)> {
    let mut quote = None;
    text.split_once(|sign| {
        match quote {
            None if sign == '\'' || sign == '"' => quote = Some(sign),
            Some(open) if open == sign => quote = None,
            _ => {}
        }
        quote.is_none() && sign == separator
    })
}

/// Converts a value to EDN. Returns `None` for text that may be a compound value, such as `(3, true)`.
fn value(text: &str) -> Option<String> {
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
    let mut words = plain(field(&json, "Description"));
    words.extend(field(&json, "Details").as_str().filter(|it| !it.is_empty()).map(|details| format!(": {details}")));
    let line = draft.quote(text);
    if end > start {
        draft.span(lane, (time(times, start), time(times, end)), SpanKind::Fault, &words, vec![line]);
    } else {
        draft.mark(Some(lane), time(times, start), MarkKind::Step, &words, line);
    }
    if !times.is_empty() && draft.analysis.missing.is_empty() {
        draft.analysis.missing.push(NO_TIMES.into());
    }
}

/// Returns Porcupine's own verdict under the test's model: linearizable if every partition has a full linearization.
/// Otherwise it is undecided, because a search that times out also leaves a partial one.
fn own_result(partitions: &[&str]) -> Option<Check> {
    let (mut ordered, mut all) = (0, 0);
    for partition in partitions {
        ordered += list(partition, "PartialLinearizations").map(|steps| Json.items(steps).count()).max().unwrap_or(0);
        all += list(partition, "History").count();
    }
    let mut text = format!("Porcupine's longest linearization has {ordered} of {all} operations.");
    let holds = (ordered >= all).then_some(true);
    if holds.is_none() {
        text += " Porcupine either found a violation or ran out of time; the file does not say which.";
    }
    let name = "Porcupine's own model".into();
    (ordered > 0).then_some(Check { name, holds, text, at: None, lines: Vec::new() })
}

/// Serializes all operations except failed ones. An operation with an unknown outcome extends past the history's end.
pub(crate) fn write(history: &History<'_>) -> String {
    let last = history.operations.iter().map(|it| it.response.unwrap_or(it.call).order).max().unwrap_or(0);
    let (end, unit) = (history.end(), if history.draft.analysis.axis == Axis::Step { 1 } else { 1_000 });
    let mut partitions: BTreeMap<_, Vec<Value>> = BTreeMap::new();
    for operation in history.operations.iter().filter(|operation| operation.outcome != Outcome::Failed) {
        let response = operation.response.filter(|_| operation.outcome == Outcome::Done);
        let (rank, at) = response.map_or((last + 1, end), |response| (response.order, response.at));
        let shown = |value: &String| if value.starts_with('"') { format!("'{}'", bare(value)) } else { value.clone() };
        let call = |name: &str, values: &[&String]| {
            let values: Vec<_> = operation.key.iter().chain(values.iter().copied()).map(shown).collect();
            format!("{name}({})", values.join(", "))
        };
        let (call, result) = match &operation.action {
            Some(Action::Read(value)) => (call("read", &[]), shown(value)),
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
