//! Values of a scenario file, with the line and key for their errors.
//!
//! The `toml` crate parses the text into a tree with positions. A [`Value`] is a node of that tree, with its key and
//! the names that are valid there.

use quorumscope_core::internal::small_sort;
use quorumscope_core::types::{NodeId, TimeDelta};
use toml::Spanned;
use toml::de::DeValue;

use super::examples::with_example;
use super::scope::Scope;
use crate::scenario::{MAX_NODES, ScenarioError, ScenarioErrorKind, units};
use crate::sim::MAX_RATE_PPM;
use crate::suggest::unknown_key;

/// A probability of 1, in parts per million.
const CERTAINTY_PPM: u32 = 1_000_000;

/// An error message, with its byte offset in the text.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub(super) offset: Option<usize>,
    pub(super) message: String,
    /// Boxed to keep a [`Result`] small.
    pub(super) kind: Box<ScenarioErrorKind>,
}

impl Error {
    pub(super) fn new(offset: Option<usize>, message: String) -> Self {
        Self { offset, message, kind: Box::new(ScenarioErrorKind::Invalid) }
    }

    fn with_kind(mut self, kind: ScenarioErrorKind) -> Self {
        *self.kind = kind;
        self
    }
}

/// The result of reading a [`Value`].
pub type Result<T> = core::result::Result<T, Error>;

/// A value in a scenario file.
#[derive(Clone, Copy)]
pub struct Value<'a> {
    pub(super) tree: &'a Spanned<DeValue<'a>>,
    /// The name to use in errors: the value's key, or a description of a table.
    pub(super) name: &'a str,
    pub(super) scope: &'a Scope,
    /// The keys of this table that an enclosing type reads.
    pub(super) outer_keys: &'a [&'a str],
}

impl<'a> Value<'a> {
    pub(super) fn toml(self) -> &'a DeValue<'a> {
        self.tree.get_ref()
    }

    /// Builds an error at this value. Unless the value is a table, the message is prefixed with its key.
    pub fn error(self, message: &str) -> Error {
        if self.toml().is_table() {
            return self.unprefixed_error(message);
        }
        self.unprefixed_error(&format!("{}: {message}", self.name))
    }

    /// Builds an error at this value, for a message that names the key itself.
    pub(super) fn unprefixed_error(self, message: &str) -> Error {
        Error::new(Some(self.tree.span().start), message.into())
    }

    /// Like [`Value::error`], and keeps the kind of `error`.
    pub(super) fn wrap(self, error: ScenarioError) -> Error {
        self.error(&error.message).with_kind(error.kind)
    }

    /// Like [`Value::unprefixed_error`], and keeps the kind of `error`.
    pub(super) fn wrap_unprefixed(self, error: ScenarioError) -> Error {
        self.unprefixed_error(&error.message).with_kind(error.kind)
    }

    /// An error about a table's shape, with an example.
    pub(super) fn shape_error(self, message: &str) -> Error {
        self.error(&with_example(self.name, message))
    }

    /// An error at one key of this table, or at the table if it lacks the key.
    pub(super) fn error_at(self, key: &str, message: &str) -> Error {
        self.get(key).unwrap_or(self).unprefixed_error(message)
    }

    pub(super) fn expected(self, description: &str) -> Error {
        self.error(&format!("expected {description}, found {}", self.toml().type_str()))
            .with_kind(ScenarioErrorKind::WrongType)
    }

    /// Adds this value's position to an error that has none.
    pub(super) fn locate(self, error: Error) -> Error {
        match error.offset {
            Some(_) => error,
            None if self.toml().is_table() => self.shape_error(&format!("{} {error}", self.name)),
            None => self.error(&error.message),
        }
    }

    /// Checks that this value is a table with no keys other than `keys` and those in `outer_keys`.
    pub fn table(self, name: &'a str, keys: &[&str]) -> Result<Self> {
        let known_names: Vec<&str> =
            self.outer_keys.iter().chain(keys).copied().filter(|key| *key != super::INLINE_FIELD).collect();
        match self.entries()?.iter().find(|entry| !known_names.contains(&entry.name)) {
            Some(entry) => {
                let kind = ScenarioErrorKind::unknown_name(entry.name, &known_names);
                let message = format!("{} (in {name})", unknown_key(entry.name, known_names));
                Err(self.error_at(entry.name, &message).with_kind(kind))
            }
            None => Ok(Self { name, ..self }),
        }
    }

    /// The values of a table.
    pub(super) fn entries(self) -> Result<Vec<Self>> {
        let Some(table) = self.toml().as_table() else {
            let message = format!("expected a table, found {}", self.toml().type_str());
            return Err(self.shape_error(&message).with_kind(ScenarioErrorKind::WrongType));
        };
        Ok(table.keys().filter_map(|key| self.get(key.get_ref())).collect())
    }

    /// The elements of a list. Any other value counts as a list of one.
    pub fn items(self) -> Vec<Self> {
        match self.toml().as_array() {
            Some(list) => list.iter().map(|tree| Self { tree, ..self }).collect(),
            None => vec![self],
        }
    }

    /// The elements of a list; `shape` describes it for the error.
    pub(super) fn list(self, shape: &str) -> Result<Vec<Self>> {
        if self.toml().is_array() { Ok(self.items()) } else { Err(self.expected(shape)) }
    }

    /// The tables written as `[[key]]`.
    pub fn tables(self, key: &str) -> Result<Vec<Self>> {
        match self.get(key) {
            Some(value) => value.list(&format!("a list, written as [[{key}]]")),
            None => Ok(Vec::new()),
        }
    }

    /// The value of `key`, if this is a table that has it.
    pub fn get(self, key: &str) -> Option<Self> {
        let (name, tree) = self.toml().as_table()?.get_key_value(key)?;
        Some(Self { tree, name: name.get_ref(), outer_keys: &[], ..self })
    }

    /// The value of `key`, or an error if it is missing.
    pub fn require(self, key: &str) -> Result<Self> {
        self.get(key).ok_or_else(|| self.error(&format!("{} needs \"{key}\"", self.name)))
    }

    /// Returns the values of those `keys` that are present in the table.
    pub(super) fn present_values(self, keys: &[&str]) -> Vec<Self> {
        keys.iter().filter_map(|key| self.get(key)).collect()
    }

    /// Reads an optional key.
    pub fn read<T>(self, key: &str, read: fn(Self) -> Result<T>) -> Result<Option<T>> {
        self.get(key).map(read).transpose()
    }

    /// Reads a string.
    pub fn text(self) -> Result<&'a str> {
        self.toml().as_str().ok_or_else(|| self.expected("a quoted string"))
    }

    /// Parses a string value.
    pub fn parse<T, E: Into<ScenarioError>>(self, parse: impl FnOnce(&str) -> core::result::Result<T, E>) -> Result<T> {
        parse(self.text()?).map_err(|error| self.wrap(error.into()))
    }

    /// Returns the index of this string in `known_names`, or an error if it is not listed.
    pub fn one_of(self, description: &str, known_names: Vec<&str>) -> Result<usize> {
        let word = self.text()?;
        if let Some(position) = known_names.iter().position(|name| *name == word) {
            return Ok(position);
        }
        let error = ScenarioError::unknown_name(description, word, &known_names);
        Err(if description == self.name { self.wrap_unprefixed(error) } else { self.wrap(error) })
    }

    /// Reads a boolean.
    pub fn flag(self) -> Result<bool> {
        self.toml()
            .as_bool()
            .ok_or_else(|| self.expected("true or false").with_kind(ScenarioErrorKind::ExpectedBoolean))
    }

    pub(super) fn require_true(self) -> Result<()> {
        if self.flag()? { Ok(()) } else { Err(self.error("only true is allowed here; omit the line instead")) }
    }

    /// Reads a whole number from 0 to `max`.
    pub fn integer(self, max: u64) -> Result<u64> {
        let number = self.toml().as_integer().ok_or_else(|| self.expected("a whole number"))?;
        match u64::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) if number <= max => Ok(number),
            _ => Err(self.error(&format!("expected a whole number from 0 to {max}"))),
        }
    }

    /// Reads a whole number that fits in 32 bits.
    pub fn count(self) -> Result<u32> {
        self.integer(u32::MAX.into()).map(|number| number as u32)
    }

    /// Reads a duration such as `"150ms"`.
    pub fn duration(self) -> Result<TimeDelta> {
        if self.toml().is_str() {
            self.parse(units::parse_duration)
        } else {
            Err(self.expected("a duration such as \"150ms\""))
        }
    }

    /// Parses a range: two durations, or a single one for both bounds.
    pub(super) fn range(self) -> Result<(TimeDelta, TimeDelta)> {
        let (low, high) = match self.items()[..] {
            [_] if self.toml().is_str() => (self.duration()?, self.duration()?),
            [low, high] => (low.duration()?, high.duration()?),
            _ => return Err(self.expected("two durations such as [\"5ms\", \"15ms\"]")),
        };
        if low <= high { Ok((low, high)) } else { Err(self.error("the shorter duration must come first")) }
    }

    /// Parses a decimal number into parts per million.
    fn ppm(self) -> Result<u32> {
        let text = match self.toml() {
            DeValue::Integer(number) => number.as_str(),
            DeValue::Float(number) => number.as_str(),
            _ => return Err(self.expected("a rate such as 0.05")),
        };
        units::parse_ppm(text).map_err(|message| self.error(&message))
    }

    pub(super) fn clock_rate(self) -> Result<u32> {
        match self.ppm()? {
            0 => Err(self.error("a clock rate must be positive, such as 1.0002; to stop a node, use pause")),
            ppm @ 1..=MAX_RATE_PPM => Ok(ppm),
            _ => Err(self.error("a clock rate must be at most 10")),
        }
    }

    pub(super) fn probability_ppm(self) -> Result<u32> {
        let ppm = self.ppm()?;
        if ppm > CERTAINTY_PPM {
            return Err(self.error("a probability must be at most 1"));
        }
        Ok(ppm)
    }

    /// Parses a node count or a list of nodes into sorted IDs.
    pub(super) fn nodes(self) -> Result<Vec<NodeId>> {
        if self.toml().is_integer() {
            return match self.count()? {
                count @ 1..=MAX_NODES => Ok((1..=count).map(NodeId).collect()),
                _ => Err(self.error(&format!("a run needs 1 to {MAX_NODES} nodes"))),
            };
        }
        let mut nodes = Vec::new();
        for name in self.list("a number of nodes, or a list such as [\"n1\", \"n2\"]")? {
            nodes.push(name.parse(|word| self.scope.parse_node_id(word))?);
        }
        let listed_count = nodes.len();
        let nodes = small_sort::distinct(nodes);
        match nodes.last() {
            None => Err(self.error("a run needs at least one node")),
            Some(last) if last.0 > MAX_NODES => Err(self.error(&format!("node IDs must be n1 to n{MAX_NODES}"))),
            Some(_) if nodes.len() < listed_count => Err(self.error("a node is listed twice")),
            Some(_) => Ok(nodes),
        }
    }

    /// Parses a list of zones without names.
    pub(super) fn unnamed_zones(self) -> Result<Vec<Vec<NodeId>>> {
        let shape = "zones such as [[\"n1\", \"n2\"], [\"n3\"]]";
        self.disjoint_node_lists(&self.list(shape)?, shape)
    }

    /// Parses `zones`, the values in this list or table, as disjoint lists of the scenario's nodes.
    pub(super) fn disjoint_node_lists(self, zones: &[Self], shape: &str) -> Result<Vec<Vec<NodeId>>> {
        let mut lists: Vec<Vec<NodeId>> = Vec::new();
        for zone in zones {
            if zone.list(shape)?.is_empty() {
                return Err(zone.error("a zone needs at least one node"));
            }
            let nodes = zone.nodes()?;
            for node in &nodes {
                if !self.scope.nodes.contains(node) {
                    let message = format!("{} names {node}, which is not one of the nodes", self.name);
                    return Err(zone.unprefixed_error(&message));
                }
                if lists.iter().any(|other| other.contains(node)) {
                    return Err(zone.error(&format!("{} is in two zones", self.scope.names.node(*node))));
                }
            }
            lists.push(nodes);
        }
        Ok(lists)
    }
}
