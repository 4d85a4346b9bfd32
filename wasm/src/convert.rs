//! Converts between JavaScript values and Rust types.
//!
//! Arguments are read property by property with `Reflect`, which returns an exception from the caller's own getter as
//! an error. Unknown properties are rejected.

use js_sys::{Array, Error as JsError, Reflect};
use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{NodeId, ParseNodeIdError, RecordId, Time};
use quorumscope_lab::scenario::{MAX_NODES, unknown};
use serde::Serialize;
use serde_wasm_bindgen::Serializer;
use wasm_bindgen::{JsCast as _, JsValue};

use crate::error::Error;

/// 2^53. Below it, a JavaScript number represents every integer exactly.
const INTEGER_LIMIT: f64 = 9_007_199_254_740_992.0;
/// `INTEGER_LIMIT` microseconds, in whole milliseconds.
const MILLISECONDS_LIMIT: f64 = 9_007_199_254_740.0;

/// Options of the `Simulation` constructor.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// A scenario document, or a built-in name.
    pub scenario: Option<String>,
    /// The protocol name, such as `raft`.
    pub protocol: Option<String>,
    /// The number of nodes, as a JavaScript number.
    pub nodes: Option<f64>,
    /// The random seed, an integer below 2^53.
    pub seed: Option<f64>,
    /// The end time of the run, in milliseconds.
    pub until: Option<f64>,
    /// Whether to collect trace records.
    pub records: Option<bool>,
}

/// Options of `Simulation::records`.
#[derive(Clone, Debug, Default)]
pub struct RecordsOptions {
    /// Return only the records after this ID.
    pub since: Option<RecordId>,
    /// Whether to include each record's line in the trace file format.
    pub lines: bool,
}

impl From<Error> for JsValue {
    fn from(error: Error) -> Self {
        let value = JsError::new(&error.to_string());
        // Setting a property on a new `Error` object cannot fail.
        let _set = Reflect::set(&value, &"code".into(), &error.code().into());
        value.into()
    }
}

/// Reads the properties of a JavaScript object. Errors are user-facing messages.
struct Properties<'a> {
    /// `None` stands for an empty object.
    object: Option<&'a JsValue>,
}

impl<'a> Properties<'a> {
    /// Rejects non-objects and unknown properties. `undefined` and `null` count as an empty object.
    fn new(value: &'a JsValue, known_names: &[&str]) -> Result<Self, String> {
        if value.is_undefined() || value.is_null() {
            return Ok(Self { object: None });
        }
        if !value.is_object() || Array::is_array(value) {
            return Err(format!("{} is not an options object", describe_value(value)));
        }
        let names = Reflect::own_keys(value).map_err(|_| "its property names cannot be read")?;
        for name in names.iter() {
            let name = name.as_string().unwrap_or_else(|| describe_value(&name));
            if !known_names.contains(&name.as_str()) {
                return Err(unknown("option", &name, known_names.iter().copied()));
            }
        }
        Ok(Self { object: Some(value) })
    }

    /// Converts a property with `read`. Returns `None` if it is `undefined` or `null`.
    fn read<T>(&self, name: &str, kind: &str, read: impl Fn(&JsValue) -> Option<T>) -> Result<Option<T>, String> {
        let Some(object) = self.object else { return Ok(None) };
        let property = Reflect::get(object, &name.into()).map_err(|_| format!("{name} cannot be read"))?;
        if property.is_undefined() || property.is_null() {
            return Ok(None);
        }
        read(&property).map(Some).ok_or_else(|| format!("{name} is {}; expected a {kind}", describe_value(&property)))
    }

    fn text(&self, name: &str) -> Result<Option<String>, String> {
        self.read(name, "string", JsValue::as_string)
    }

    fn number(&self, name: &str) -> Result<Option<f64>, String> {
        self.read(name, "number", JsValue::as_f64)
    }

    fn boolean(&self, name: &str) -> Result<Option<bool>, String> {
        self.read(name, "boolean", JsValue::as_bool)
    }
}

/// Reads the options; missing ones stay `None`.
///
/// # Errors
/// An unknown option, or one of the wrong type.
pub fn parse_options(value: &JsValue) -> Result<Options, Error> {
    let read = || -> Result<Options, String> {
        let properties = Properties::new(value, &["scenario", "protocol", "nodes", "seed", "until", "records"])?;
        Ok(Options {
            scenario: properties.text("scenario")?,
            protocol: properties.text("protocol")?,
            nodes: properties.number("nodes")?,
            seed: properties.number("seed")?,
            until: properties.number("until")?,
            records: properties.boolean("records")?,
        })
    };
    read().map_err(Error::Options)
}

/// Converts a JavaScript number to an integer below 2^53.
///
/// # Errors
/// The number is fractional, negative or too large.
pub fn parse_integer(value: f64, option_name: &str) -> Result<u64, Error> {
    if value.fract() == 0.0 && (0.0..INTEGER_LIMIT).contains(&value) {
        Ok(value as u64)
    } else {
        Err(Error::Options(format!("{option_name} is {value}; expected a non-negative integer below 2^53")))
    }
}

/// Parses an operation for the given kind of state machine.
///
/// # Errors
/// The operation is unknown, lacks a field, or belongs to a different kind of state machine.
pub fn parse_operation(value: &JsValue, machine: MachineKind) -> Result<AnyCommand, Error> {
    read_operation(value, machine).map_err(Error::Operation)
}

fn read_operation(value: &JsValue, machine: MachineKind) -> Result<AnyCommand, String> {
    let actions = Properties::new(value, &["set", "get", "delete", "command"])?;
    if let Some(text) = actions.text("command")? {
        return AnyCommand::parse(machine, &text);
    }
    if machine != MachineKind::Kv {
        return Err("this run's state machine expects { command: \"…\" }".into());
    }

    let as_object = |property: &JsValue| property.is_object().then(|| property.clone());
    let read_action = |name| actions.read(name, "object", as_object);
    let read_key = |object: &Properties<'_>| object.text("key")?.ok_or_else(|| String::from("the key is missing"));
    match (read_action("set")?, read_action("get")?, read_action("delete")?) {
        (Some(set), None, None) => {
            let properties = Properties::new(&set, &["key", "value"])?;
            let value = properties.text("value")?.ok_or("the value is missing")?;
            Ok(Operation::Set { key: read_key(&properties)?, value }.into())
        }
        (None, Some(get), None) => {
            let properties = Properties::new(&get, &["key"])?;
            Ok(Operation::Get { key: read_key(&properties)? }.into())
        }
        (None, None, Some(delete)) => {
            let properties = Properties::new(&delete, &["key"])?;
            Ok(Operation::Delete { key: read_key(&properties)? }.into())
        }
        (None, None, None) => Err("no action specified".into()),
        (Some(_), ..) | (None, Some(_), Some(_)) => Err("more than one action specified".into()),
    }
}

/// Parses the node groups of a partition.
///
/// # Errors
/// The value is not an array of arrays of node IDs.
pub fn parse_groups(value: &JsValue, names: &Names) -> Result<Vec<Vec<NodeId>>, Error> {
    let shape_error =
        || Error::Options("groups: expected an array of arrays of nodes, such as [[\"n1\"], [\"n2\", \"n3\"]]".into());
    let groups: &Array = value.dyn_ref().ok_or_else(shape_error)?;
    groups
        .iter()
        .map(|group| {
            let group: &Array = group.dyn_ref().ok_or_else(shape_error)?;
            group.iter().map(|member| parse_node(&member, names)).collect()
        })
        .collect()
}

/// Parses a node ID such as `"n1"`.
///
/// # Errors
/// The value is not a valid node ID.
pub fn parse_node(value: &JsValue, names: &Names) -> Result<NodeId, Error> {
    let text = value.as_string().ok_or_else(|| ParseNodeIdError(describe_value(value)))?;
    if let Some(Endpoint::Node(node)) = names.find(&text) {
        return Ok(node);
    }
    Ok(text.parse::<NodeId>()?)
}

/// Validates a node count.
///
/// # Errors
/// The value is not an integer in `1..=MAX_NODES`.
pub fn parse_node_count(value: f64) -> Result<u32, Error> {
    match parse_integer(value, "nodes").map(u32::try_from) {
        Ok(Ok(count)) if (1..=MAX_NODES).contains(&count) => Ok(count),
        Ok(_) | Err(_) => Err(Error::Options(format!("nodes is {value}; expected 1 to {MAX_NODES}"))),
    }
}

/// Parses the options of `Simulation::records`.
///
/// # Errors
/// An option is unknown or has the wrong type, or `since` is not a record ID.
pub fn parse_records_options(value: &JsValue) -> Result<RecordsOptions, Error> {
    let read = || -> Result<RecordsOptions, String> {
        let properties = Properties::new(value, &["since", "lines"])?;
        let since = properties.read("since", "record id, such as \"17\"", |id| {
            Some(RecordId { origin: NodeId(0), sequence: id.as_string()?.parse().ok()? })
        });
        Ok(RecordsOptions { since: since?, lines: properties.boolean("lines")?.unwrap_or(false) })
    };
    read().map_err(Error::Options)
}

/// Parses a time in milliseconds.
///
/// # Errors
/// The value is not a number, or `time_from_millis` rejects it.
pub fn parse_time(value: &JsValue) -> Result<Time, Error> {
    match value.as_f64() {
        Some(number) => time_from_millis(number),
        None => Err(Error::Time(describe_value(value))),
    }
}

/// Converts milliseconds to a `Time`, rounded to the nearest microsecond.
///
/// # Errors
/// The value is NaN, negative, or not below 2^53 / 1000.
pub fn time_from_millis(value: f64) -> Result<Time, Error> {
    if (0.0..MILLISECONDS_LIMIT).contains(&value) {
        Ok(Time((value * 1_000.0).round() as u64))
    } else {
        Err(Error::Time(value.to_string()))
    }
}

/// Formats an invalid value for an error message, truncated to 60 characters.
fn describe_value(value: &JsValue) -> String {
    const MAX_CHARACTERS: usize = 60;
    let text = match value.as_string() {
        Some(text) => format!("\"{text}\""),
        None => js_sys::JSON::stringify(value).ok().and_then(|json| json.as_string()).unwrap_or_else(|| {
            // Values that JSON cannot represent: undefined, functions, symbols.
            value.js_typeof().as_string().unwrap_or_default()
        }),
    };
    text.chars().take(MAX_CHARACTERS).collect()
}

/// Serializes a value to a plain JavaScript object. `None` becomes `undefined`.
#[must_use]
pub fn to_js_object(shape: &impl Serialize) -> JsValue {
    shape.serialize(&Serializer::new().serialize_maps_as_objects(true)).expect("shapes hold only plain data")
}
