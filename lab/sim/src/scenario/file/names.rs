//! Parsing of the names of nodes, clients and zones.
//!
//! A name can stand wherever an ID can, so it must differ from every other word that is valid there.

use quorumscope_core::internal::small_sort;
use quorumscope_core::record::{Endpoint, Names, Zone};
use quorumscope_core::types::{ClientId, NodeId};

use super::forms::NOBODY;
use super::value::{Result, Value};
use crate::scenario::{MAX_NODES, Scenario, Selector};

/// The words other than selectors that can stand in the place of a node: in a fact, in `[logs]`, and in a phrase.
const RESERVED_WORDS: [&str; 4] = [NOBODY, "committed", "a node", "no node"];

/// Reads `nodes` and the key `name` of each `[node.n1]`.
pub(super) fn read_nodes(document: Value<'_>, scenario: &mut Scenario) -> Result<()> {
    let value = document.require("nodes")?;
    let items = value.items();
    let is_name = |item: &Value<'_>| item.text().is_ok_and(|word| !looks_like_node_id(word));
    if value.toml().is_array() && items.first().is_some_and(is_name) {
        if items.len() > MAX_NODES as usize {
            return Err(value.error(&format!("a run needs 1 to {MAX_NODES} nodes")));
        }
        scenario.nodes = (1..=items.len() as u32).map(NodeId).collect();
        for (node, item) in (1..).map(NodeId).zip(items) {
            let name = read_name(item, Endpoint::Node(node), scenario)?;
            scenario.node_names.push((node, name));
        }
    } else {
        scenario.nodes = value.nodes()?;
    }

    let Some(tables) = document.get("node") else { return Ok(()) };
    for node in scenario.nodes.clone() {
        let Some(value) = tables.get(&node.to_string()).and_then(|table| table.get("name")) else { continue };
        if scenario.node_names.iter().any(|(named, _)| *named == node) {
            return Err(value.error(&format!("\"nodes\" has already named {node}: remove this line")));
        }
        let name = read_name(value, Endpoint::Node(node), scenario)?;
        scenario.node_names.push((node, name));
    }
    Ok(())
}

/// Reads the key `name` of a `[[client]]`.
pub(super) fn read_client_name(table: Value<'_>, client: ClientId, scenario: &mut Scenario) -> Result<()> {
    if let Some(value) = table.get("name") {
        let name = read_name(value, Endpoint::Client(client), scenario)?;
        scenario.client_names.push((client, name));
    }
    Ok(())
}

/// Reads `zones`: a table of named zones, in written order, or a list of zones without names.
pub(super) fn read_zones(value: Value<'_>) -> Result<Vec<Zone>> {
    if !value.toml().is_table() {
        return Ok(value.unnamed_zones()?.into_iter().map(Zone::unnamed).collect());
    }
    let mut entries = value.entries()?;
    if entries.len() > MAX_NODES as usize {
        return Err(value.error("there are more zones than nodes"));
    }
    small_sort::sort(&mut entries, |a, b| a.tree.span().start < b.tree.span().start);
    for entry in &entries {
        Names::check(entry.name).map_err(|error| entry.unprefixed_error(&format!("zones: {error}")))?;
    }
    let lists = value.disjoint_node_lists(&entries, "the zone's nodes, such as [\"n1\", \"n2\"]")?;
    Ok(entries.iter().zip(lists).map(|(entry, nodes)| Zone { name: Some(entry.name.into()), nodes }).collect())
}

/// Whether `word` is `n` and a number, even one that no node can have.
fn looks_like_node_id(word: &str) -> bool {
    word.strip_prefix('n').is_some_and(|digits| digits.parse::<u64>().is_ok())
}

fn read_name(value: Value<'_>, owner: Endpoint, scenario: &Scenario) -> Result<String> {
    let name = value.text()?;
    Names::check(name).map_err(|error| value.error(&error.to_string()))?;

    let named_node = scenario.node_names.iter().find(|(_, other)| other == name);
    let named_client = scenario.client_names.iter().find(|(_, other)| other == name);
    let problem = match (Selector::from_word(name), named_node, named_client) {
        (_, Some((node, _)), _) => format!("is already the name of {node}"),
        (_, _, Some((client, _))) => format!("is already the name of {client}"),
        _ if name == owner.to_string() => return Ok(name.into()),
        (Selector::Node(_), ..) => "is a node's ID".into(),
        (Selector::Client(_), ..) => "is a client's ID".into(),
        (Selector::Bound(_), ..) if !RESERVED_WORDS.contains(&name) => return Ok(name.into()),
        _ => "is reserved".into(),
    };
    Err(value.error(&format!("\"{name}\" {problem}; choose another name for {owner}")))
}
