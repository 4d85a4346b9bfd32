//! Reads and writes the Informal Trace Format (ITF) of Apalache and Quint, and provides accessors for its values.
//!
//! Values are kept as JSON. The `itf` crate is not used because it rejects files without `#meta` and does not keep line
//! numbers. The JSON parser rejects nesting deeper than 128 levels, which bounds the recursion here.

use serde_json::{Map, Value, json};

use super::behaviour::{Behaviour, State};
use super::draft::unquoted;
use super::reader::Document;
use super::slices::Notation::Json;
use super::slices::strip_quoting;

pub(crate) fn read(document: &Document) -> Behaviour<'_> {
    let trace = document.text.trim_start();
    let mut behaviour = Behaviour {
        is_counterexample: is_counterexample(trace, &document.name),
        status: meta_field(trace, "status"),
        ..Behaviour::default()
    };

    for (number, text) in (0..).zip(Json.items_of_field(trace, "states")) {
        let Ok(mut variables) = serde_json::from_str::<Map<String, Value>>(text) else {
            behaviour.damaged.push(text);
            continue;
        };
        let meta = variables.remove("#meta").unwrap_or_default();
        // Quint stores the action and its nondeterministic picks as variables. An unused pick is `None`.
        let all_picks = variables.remove("mbt::nondetPicks").unwrap_or_default();
        let mut picks = Vec::new();
        for (name, pick) in all_picks.as_object().into_iter().flatten() {
            if pick["tag"] == "Some" {
                picks.push((name.clone(), format_value(&pick["value"])));
            }
        }
        let action = variables.remove("mbt::actionTaken").or_else(|| meta.get("action").cloned());
        behaviour.states.push(State { number, text, variables, action: action.map(|name| (unquoted(&name), picks)) });
    }
    behaviour.lasso = Json.field(trace, "loop").and_then(|text| Some((text.parse().ok()?, text)));
    behaviour
}

/// Whether the trace is a counterexample. Quint writes a status field; for Apalache only the file name shows it.
fn is_counterexample(trace: &str, path: &str) -> Option<bool> {
    let name = path.rsplit(['/', '\\']).next().unwrap_or(path);
    let has_violation_name = ["violation", "counterexample"].iter().any(|word| name.starts_with(word));
    match meta_field(trace, "status") {
        // `quint test` writes "failed" and "passed". An "observed" run has reached a wanted state without a violation.
        Some("violation" | "failed") => Some(true),
        Some("ok" | "passed" | "observed") => Some(false),
        _ if has_violation_name && meta_field(trace, "description").is_some_and(|text| text.contains("Apalache")) => {
            Some(true)
        }
        _ => None,
    }
}

fn meta_field<'a>(trace: &'a str, key: &str) -> Option<&'a str> {
    Json.field(Json.field(trace, "#meta")?, key).map(strip_quoting)
}

pub(crate) fn write(behaviour: &Behaviour<'_>, source: &str) -> String {
    let encode_state = |(index, state): (usize, &State<'_>)| {
        let mut meta = json!({ "index": index });
        if let Some((name, _)) = &state.action {
            meta["action"] = name.as_str().into();
        }
        Value::Object([("#meta".to_owned(), meta)].into_iter().chain(state.variables.clone()).collect())
    };
    let mut trace = json!({
        "#meta": { "format": "ITF", "source": source },
        "vars": behaviour.states.iter().take(1).flat_map(|state| state.variables.keys()).collect::<Vec<_>>(),
        "states": behaviour.states.iter().enumerate().map(encode_state).collect::<Vec<_>>(),
    });

    if behaviour.is_counterexample == Some(true) {
        trace["#meta"]["status"] = "violation".into();
    }
    if let Some((loop_start, _)) = behaviour.lasso
        && let Some(index) = behaviour.states.iter().position(|state| state.number == loop_start)
    {
        trace["loop"] = index.into();
    }
    trace.to_string()
}

/// Returns the fields of `value` if it is a record.
pub(crate) fn record_fields(value: &Value) -> Option<&Map<String, Value>> {
    let fields = value.as_object()?;
    let is_variant = fields.contains_key("tag") && fields.contains_key("value");
    let is_builtin_type = fields.keys().any(|key| key.starts_with('#'));
    if is_variant || is_builtin_type || fields.is_empty() { None } else { Some(fields) }
}

/// Returns the key-value pairs of a value that may be a function: a map, a record or a 1-based sequence.
pub(crate) fn function_entries(value: &Value) -> Vec<(String, &Value)> {
    if let Some(pairs) = value["#map"].as_array() {
        pairs.iter().map(|pair| (format_value(&pair[0]), &pair[1])).collect()
    } else if let Some(fields) = record_fields(value) {
        fields.iter().map(|(key, value)| (key.clone(), value)).collect()
    } else if let Some(items) = value.as_array() {
        items.iter().enumerate().map(|(index, item)| ((index + 1).to_string(), item)).collect()
    } else {
        Vec::new()
    }
}

/// Iterates over the items of a set or a sequence, or the keys of a map, as in a bag.
pub(crate) fn collection_items(value: &Value) -> impl Iterator<Item = &Value> {
    let keys = value["#map"].as_array().into_iter().flatten().map(|pair| &pair[0]);
    value.get("#set").unwrap_or(value).as_array().into_iter().flatten().chain(keys)
}

/// Formats a value for display.
pub(crate) fn format_value(value: &Value) -> String {
    let format_items =
        |items: &Value| items.as_array().into_iter().flatten().map(format_value).collect::<Vec<_>>().join(", ");
    let format_pairs = |separator: &str| {
        let pairs: Vec<_> = function_entries(value)
            .iter()
            .map(|(key, value)| format!("{key}{separator}{}", format_value(value)))
            .collect();
        format!("{{{}}}", pairs.join(", "))
    };
    let Some(object) = value.as_object() else {
        return if value.is_array() { format!("[{}]", format_items(value)) } else { unquoted(value) };
    };
    match object.iter().next().map(|(key, inner)| (key.as_str(), inner)) {
        Some(("#bigint" | "#unserializable", inner)) => unquoted(inner),
        Some(("#set", items)) => format!("{{{}}}", format_items(items)),
        Some(("#tup", items)) => format!("({})", format_items(items)),
        Some(("#map", _)) => format_pairs(" → "),
        Some(("tag", tag)) if record_fields(value).is_none() => match format_value(&value["value"]).as_str() {
            "()" | "{}" | "U_OF_UNIT" => unquoted(tag),
            inner => format!("{}({inner})", unquoted(tag)),
        },
        _ => format_pairs(": "),
    }
}
