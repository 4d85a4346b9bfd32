//! Reads the counterexamples that TLC writes with `-dumpTrace json`.
//!
//! TLC's JSON loses types. A set, a sequence and a function over 1..n are all arrays. A record and any other function
//! are objects, and a model value is a string. An object whose keys are all numbers is certainly a function.

use std::collections::BTreeMap;

use crate::Timestamp;
use serde_json::{Map, Value, json};

use super::behaviour::{Behaviour, State};
use super::draft::unquoted;
use super::itf::format_value;
use super::slices::Notation::Json;

pub(crate) fn read(text: &str) -> Behaviour<'_> {
    // TLC dumps a trace only after an error.
    let mut behaviour = Behaviour { is_counterexample: Some(true), ..Behaviour::default() };
    let trace = Json.field(text.trim_start(), "counterexample").unwrap_or(text.trim_start());
    let mut states = BTreeMap::new();
    for text in Json.items_of_field(trace, "state") {
        match parse_state(text) {
            Some(state) => {
                states.insert(state.number, state);
            }
            None => behaviour.damaged.push(text),
        }
    }

    // Each action includes its source and target states, so states can be recovered from a truncated file.
    for text in Json.items_of_field(trace, "action") {
        let mut parts = Json.items(text);
        let source = parts.next().and_then(parse_state);
        let action = parts.next();
        let target = parts.next().and_then(parse_state);
        let (Some(source), Some(action), Some(target)) = (source, action, target) else {
            behaviour.damaged.push(text);
            continue;
        };
        if target.number <= source.number {
            behaviour.lasso = Some((target.number, text));
        } else {
            states.entry(target.number).or_insert(target).action = parse_action(action);
        }
        states.entry(source.number).or_insert(source);
    }
    behaviour.states = states.into_values().collect();
    behaviour
}

fn parse_state(text: &str) -> Option<State<'_>> {
    let (number, variables): (Timestamp, Map<String, Value>) = serde_json::from_str(text).ok()?;
    let variables = variables.into_iter().map(|(name, value)| (name, to_itf(value))).collect();
    Some(State { number, text, variables, action: None })
}

/// Parses an action's name and arguments.
fn parse_action(text: &str) -> Option<(String, Vec<(String, String)>)> {
    let action: Value = serde_json::from_str(text).ok()?;
    let names = action["parameters"].as_array().into_iter().flatten().map(unquoted);
    let arguments = names.filter_map(|name| Some((name.clone(), format_value(action["context"].get(name)?))));
    Some((unquoted(action.get("name")?), arguments.collect()))
}

fn to_itf(value: Value) -> Value {
    let big_integer = |digits: String| json!({ "#bigint": digits });
    match value {
        Value::Number(number) => big_integer(number.to_string()),
        Value::Array(items) => items.into_iter().map(to_itf).collect(),
        Value::Object(fields) if !fields.is_empty() && fields.keys().all(|key| key.parse::<i64>().is_ok()) => {
            let pairs = fields.into_iter().map(|(key, value)| json!([big_integer(key), to_itf(value)]));
            json!({ "#map": pairs.collect::<Value>() })
        }
        Value::Object(fields) => Value::Object(fields.into_iter().map(|(key, value)| (key, to_itf(value))).collect()),
        Value::Null | Value::Bool(_) | Value::String(_) => value,
    }
}
