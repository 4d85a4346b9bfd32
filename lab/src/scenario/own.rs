//! How does a scenario say what single nodes have of their own?
//!
//! `[logs]` gives the logs that a run of Raft begins with, by the terms of their
//! entries, and how far they are committed; `[node.n2]` gives one node's term
//! and vote, its disk, its clocks and its settings. Which logs a cluster can
//! have is decided in `sim::given`.

use quorumscope_core::types::{LogIndex, NodeId, Span, Term};
use toml::de::DeValue;

use super::error::ScenarioError;
use super::print::{quote, range, span};
use super::read::Names;
use super::settings;
use super::table::{Source, Table, Value, place_of_key};
use super::units::print_ppm;
use crate::protocols::{Feature, ProtocolName, Settings};
use crate::sim::{Impossible, NodeSetup, TRUE_RATE_PPM};

/// What one node has.
pub(crate) type Own = NodeSetup;

/// The keys of `[node.n2]` that every protocol has.
const FOR_ALL: [&str; 3] = ["disk", "skew", "drift"];

/// Those that only Raft has, before its settings.
const STANDING: [&str; 2] = ["term", "voted_for"];

/// In `[logs]`, up to where they are committed.
pub(super) const COMMITTED: &str = "committed";

/// All keys of `[node.n2]`.
pub(super) fn keys(protocol: ProtocolName) -> Vec<&'static str> {
    // A profile is what all nodes stand on.
    let settings = settings::keys(protocol).into_iter().filter(|key| *key != "profile");
    FOR_ALL.into_iter().chain(STANDING).chain(settings).collect()
}

/// Reads both tables.
pub(super) fn read(
    document: &Table<'_, '_>,
    names: &Names,
    common: &Settings,
) -> Result<(Vec<Own>, LogIndex), ScenarioError> {
    let mut all: Vec<Own> = names.nodes.iter().copied().map(NodeSetup::of).collect();
    let nodes: Vec<String> = names.nodes.iter().map(ToString::to_string).collect();
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    let source = document.source;
    let mut committed = LogIndex::ZERO;
    if let Some(value) = document.get("logs") {
        if !names.protocol.supports(Feature::InitialState) {
            let name = names.protocol.name();
            let message =
                format!("[logs] is for raft: a log of {name} needs signatures, which its nodes make in a run");
            return Err(source.error(&document.place_of("logs"), message));
        }
        let table = source.table("[logs]", value, &[&nodes[..], &[COMMITTED]].concat())?;
        committed = table.read(COMMITTED, committed, |source, value| source.integer(value, u64::MAX).map(LogIndex))?;
        for (own, name) in all.iter_mut().zip(&nodes) {
            own.log = table.read(name, Vec::new(), terms)?;
        }
    }
    if let Some(value) = document.get("node") {
        let table = source.table("[node]", value, &nodes)?;
        for (own, name) in all.iter_mut().zip(&nodes) {
            if let Some(value) = table.get(name) {
                read_node(source, value, own, names, common)?;
            }
        }
    }
    crate::sim::check_given(&all, &names.voters, committed).map_err(|Impossible { node, why }| {
        let place = |table, key: &str| place_of_key(document.get(table)?, key);
        let key = node.map_or_else(|| COMMITTED.into(), |node| node.to_string());
        let place = place("logs", &key).or_else(|| place("node", &key));
        source.error(&place.unwrap_or(0..0), why)
    })?;
    all.retain(|own| *own != NodeSetup::of(own.node));
    Ok((all, committed))
}

/// The terms of a log, as `"1 1 2"`.
fn terms(source: Source<'_>, value: &Value<'_>) -> Result<Vec<Term>, ScenarioError> {
    let DeValue::String(text) = value.get_ref() else {
        return Err(source.expected(value, "the terms of a log's entries, as \"1 1 2\""));
    };
    let term = |word: &str| {
        let term = word.parse().ok().filter(|term| (1..=Term::MAX.0).contains(term)).map(Term);
        let refuse = || format!("\"{word}\" is no term: a log is given by the terms of its entries, as \"1 1 2\"");
        term.ok_or_else(|| source.error(&value.span(), refuse()))
    };
    text.split_whitespace().map(term).collect()
}

fn read_node(
    source: Source<'_>,
    value: &Value<'_>,
    own: &mut Own,
    names: &Names,
    common: &Settings,
) -> Result<(), ScenarioError> {
    let keys = keys(names.protocol);
    let table = source.table("the settings of one node", value, &keys)?;
    own.disk = table.get("disk").map(|value| source.range(value)).transpose()?;
    own.skew = table.read("skew", Span(0), |source, value| source.span(value))?;
    own.rate_ppm = table.read("drift", TRUE_RATE_PPM, |source, value| source.clock_rate(value))?;
    let of_raft = table.present(&keys[FOR_ALL.len()..]);
    let feature = |key| if STANDING.contains(key) { Feature::InitialState } else { Feature::NodeSettings };
    if let Some(key) = of_raft.iter().find(|key| !names.protocol.supports(feature(*key))) {
        let message = format!(
            "\"{key}\" of one node is for raft; in {} a node may have its own {}",
            names.protocol.name(),
            FOR_ALL.join(", ")
        );
        return Err(source.error(&table.place_of(key), message));
    }
    own.term = table.get("term").map(|value| source.integer(value, Term::MAX.0).map(Term)).transpose()?;
    own.voted_for = table.get("voted_for").map(|value| candidate(source, value, names)).transpose()?;
    if of_raft.iter().any(|key| !STANDING.contains(key)) {
        own.settings = Some(settings::read(&table, names.protocol, &names.nodes, common.clone())?)
            .filter(|settings| settings != common);
    }
    Ok(())
}

fn candidate(source: Source<'_>, value: &Value<'_>, names: &Names) -> Result<NodeId, ScenarioError> {
    let word = source.string(value)?;
    let node = word.parse().ok().filter(|node| names.nodes.contains(node));
    node.ok_or_else(|| source.error(&value.span(), format!("\"{word}\" is none of the nodes of this scenario")))
}

/// Writes both tables.
pub(super) fn print(
    own: &[Own],
    committed: LogIndex,
    protocol: ProtocolName,
    common: &Settings,
    lines: &mut Vec<String>,
) {
    let logs: Vec<&Own> = own.iter().filter(|own| !own.log.is_empty()).collect();
    if !logs.is_empty() {
        lines.push("\n[logs]".into());
    }
    for Own { node, log, .. } in logs {
        let terms: Vec<String> = log.iter().map(|term| term.0.to_string()).collect();
        lines.push(format!("{node} = {}", quote(&terms.join(" "))));
    }
    if committed > LogIndex::ZERO {
        lines.push(format!("{COMMITTED} = {committed}"));
    }
    for own in own {
        let mut its = Vec::new();
        its.extend(own.disk.map(|disk| format!("disk = {}", range(disk))));
        its.extend((own.skew > Span(0)).then(|| format!("skew = {}", span(own.skew))));
        its.extend((own.rate_ppm != TRUE_RATE_PPM).then(|| format!("drift = {}", print_ppm(own.rate_ppm))));
        its.extend(own.term.map(|term| format!("term = {}", term.0)));
        its.extend(own.voted_for.map(|node| format!("voted_for = {}", quote(&node.to_string()))));
        its.extend(
            own.settings.iter().flat_map(|settings| settings::print(protocol, settings.clone(), common.clone())),
        );
        if !its.is_empty() {
            lines.push(format!("\n[node.{}]", own.node));
            lines.append(&mut its);
        }
    }
}

#[cfg(test)]
#[path = "own_tests.rs"]
mod tests;
