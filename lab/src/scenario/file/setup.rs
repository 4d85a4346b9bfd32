//! Parsing of a scenario's initial settings.

use std::num::NonZeroU32;

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::internal::small_sort;
use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Term, Time, TimeDelta};
use serde::Deserialize;

use super::names::Names;
use super::value::{Error, Result, Value};
use crate::adversary::ClientAttack;
use crate::keys::Scheme;
use crate::protocols::{Feature, ProtocolName, SettingField, Settings};
use crate::scenario::{Scenario, Selector, vocabulary};
use crate::sim::{ClientSetup, Network, NodeSetup, SetupError, Workload, ZoneLatency};

/// The maximum length of a run: one hour of virtual time.
const MAX_UNTIL: TimeDelta = TimeDelta::from_secs(3_600);

pub(crate) const KEYS: [&str; 24] = [
    "name",
    "about",
    "protocol",
    "signer",
    "nodes",
    "voters",
    "zones",
    "seed",
    "until",
    "network",
    "disk",
    "machine",
    "session_timeout",
    "open_sessions",
    "change_history",
    "apply_latency",
    "max_backlog_bytes",
    "protocol-config",
    "logs",
    "node",
    "rules",
    "client",
    "step",
    "expect",
];

/// The keys of `[[client]]`.
pub(crate) const CLIENT: [&str; 18] = [
    "id",
    "driver",
    "one_off",
    "operations",
    "keys",
    "value_bytes",
    "large_value_bytes",
    "session_operations",
    "think",
    "reads",
    "ttl",
    "swaps",
    "timeout",
    "pause",
    "attempts",
    "class",
    "byzantine",
    "takes_turns",
];

/// The keys of `[network]`.
pub(crate) const NETWORK: [&str; 5] = ["latency", "between", "drop", "duplicate", "bandwidth"];

/// The value of `operations` for a client that never stops.
pub(super) const ENDLESS: &str = "endless";

/// The default pause between two operations of a client.
pub(super) const DEFAULT_THINK: (TimeDelta, TimeDelta) = (TimeDelta(100_000), TimeDelta(300_000));

/// The keys of `[protocol-config]`.
pub(crate) fn settings_keys(protocol: ProtocolName) -> Vec<&'static str> {
    let mut settings = Settings::default();
    let profile = settings.profile(protocol).map(|_| "profile");
    profile.into_iter().chain(settings.of_mut(protocol).fields().into_iter().map(|(key, _)| key)).collect()
}

/// The keys of `[node.n2]`.
pub(crate) fn node_keys(protocol: ProtocolName) -> Vec<&'static str> {
    [&["disk", "low_space", "skew", "drift", "term", "voted_for", "restart"], &restart_keys(protocol)[..]].concat()
}

/// The keys of `[[node.n2.restart]]`. All nodes share one profile.
fn restart_keys(protocol: ProtocolName) -> Vec<&'static str> {
    settings_keys(protocol).into_iter().filter(|key| *key != "profile").collect()
}

/// Reads everything except steps and expectations, overriding the defaults in `scenario`.
pub(super) fn read(document: Value<'_>, scenario: &mut Scenario) -> Result<()> {
    document.table(document.name, &KEYS)?;
    scenario.protocol = document.require("protocol")?.parse(vocabulary::protocol)?;
    scenario.nodes = document.require("nodes")?.nodes()?;
    scenario.voters = scenario.nodes.clone();
    let names = &Names::of(scenario);
    // In the order of `KEYS`: the network needs the zones, and a node needs the common settings.
    for value in (Value { names, ..document }).present(&KEYS) {
        match value.name {
            "name" => scenario.name = value.text()?.into(),
            "about" => scenario.about = value.text()?.into(),
            "signer" => scenario.signer = signer(value)?,
            "voters" => scenario.voters = value.nodes()?,
            "zones" => scenario.zones = value.zones()?,
            "seed" => scenario.seed = value.integer((1 << 53) - 1)?,
            "until" => scenario.until = until(value)?,
            "network" => scenario.network = network(value, scenario.zones.len())?,
            "disk" => scenario.disk = value.range()?,
            "machine" => {
                let index = value.one_of("machine", MachineKind::ALL.map(MachineKind::name).into())?;
                scenario.machine.kind = MachineKind::ALL[index];
            }
            "session_timeout" => scenario.machine.session_timeout = Some(value.duration()?),
            "change_history" => scenario.machine.change_history = value.flag()?,
            "apply_latency" => scenario.machine.apply_latency = Some(value.range()?),
            "max_backlog_bytes" => scenario.machine.max_backlog_bytes = Some(value.count()?),
            "protocol-config" => {
                let table = value.table("[protocol-config]", &settings_keys(names.protocol))?;
                scenario.settings = settings(table, Settings::default())?;
            }
            "logs" | "node" => single_nodes(value, scenario)?,
            "rules" => scenario.rules_off = rules_off(value)?,
            _ => {}
        }
    }
    scenario.own.retain(|own| *own != NodeSetup::of(own.node));
    let mut clients = Vec::new();
    for value in (Value { names, ..document }).tables("client")? {
        clients.push(client(value.table("a client", &CLIENT)?, &clients)?);
    }
    if !clients.is_empty() {
        scenario.clients = clients;
    }
    if document.read("open_sessions", Value::flag)? == Some(true) {
        scenario.machine.open_sessions = scenario.clients.iter().map(|client| client.id).max();
    }
    scenario.setup().validate().map_err(|error| {
        let at = culprit(document, scenario, &error).map(|value| value.tree.span().start);
        Error::new(at, error.to_string())
    })
}

/// Finds the TOML value that caused a setup validation error.
fn culprit<'a>(document: Value<'a>, scenario: &Scenario, error: &SetupError) -> Option<Value<'a>> {
    match error {
        SetupError::UnknownVoter(_) => document.get("voters"),
        SetupError::InitialState(impossible) => {
            let key = impossible.node.map_or_else(|| "committed".into(), |node| node.to_string());
            document.present(&["logs", "node"]).iter().find_map(|table| table.get(&key))
        }
        _ => {
            let mut clients = scenario.clients.iter().zip(document.get("client")?.items());
            let (client, table) = clients.find(|(client, _)| Some(client.id) == error.client())?;
            table.get(match (client.timeout, client.pause) {
                (TimeDelta(0), _) => "timeout",
                (_, TimeDelta(0)) => "pause",
                _ => "reads",
            })
        }
    }
}

fn signer(value: Value<'_>) -> Result<Scheme> {
    let protocol = value.names.protocol;
    if !protocol.signs() {
        return Err(value.error(&format!("\"signer\" does not apply: {} nodes do not sign messages", protocol.name())));
    }
    Ok(Scheme::ALL[value.one_of("signer", Scheme::ALL.map(Scheme::name).into())?])
}

fn until(value: Value<'_>) -> Result<Time> {
    let span = Some(value.duration()?).filter(|span| (TimeDelta(1)..=MAX_UNTIL).contains(span));
    span.map(|span| Time(span.0)).ok_or_else(|| value.error("the run must last more than 0s and at most 3600s"))
}

fn rules_off(table: Value<'_>) -> Result<Vec<Rule>> {
    let (protocol, mut off) = (table.names.protocol, Vec::new());
    for value in table.entries()? {
        let rule = vocabulary::rule(value.name).map_err(|error| value.wrap(error))?;
        if !protocol.has(rule) {
            return Err(value.error(&format!("{} has no rule \"{}\" to switch off", protocol.name(), value.name)));
        }
        if !value.flag()? {
            off.push(rule);
        }
    }
    small_sort::sort(&mut off, |a, b| a < b);
    Ok(off)
}

fn network(value: Value<'_>, zones: usize) -> Result<Network> {
    let table = value.table("[network]", &NETWORK)?;
    let pairs = table.read("between", |pairs| pairs.list("pairs such as [{ zones = [1, 2], latency = \"40ms\" }]"))?;
    let mut between: Vec<ZoneLatency> = Vec::new();
    for pair in pairs.unwrap_or_default() {
        let pair = pair.table("a pair of zones", &["zones", "latency"])?;
        let named = pair.require("zones")?;
        let [one, other] = named.items()[..] else { return Err(named.expected("two zones such as [1, 2]")) };
        let (one, other) = (one.count()?, other.count()?);
        let (near, far) = (one.min(other), one.max(other));
        if near == 0 || far as usize > zones {
            return Err(named.error(&format!("expected zone numbers from 1 to {zones}, as defined by \"zones\"")));
        }
        if near == far {
            return Err(named.error("the two zones must differ; links within a zone use the network's \"latency\""));
        }
        let zones = (near - 1, far - 1);
        if between.iter().any(|known| known.zones == zones) {
            return Err(named.error(&format!("the latency between zones {near} and {far} is set twice")));
        }
        between.push(ZoneLatency { zones, latency: pair.require("latency")?.range()? });
    }
    Ok(Network {
        latency: table.read("latency", Value::range)?.unwrap_or(Network::default().latency),
        between,
        drop_ppm: table.read("drop", Value::chance)?.unwrap_or(0),
        duplicate_ppm: table.read("duplicate", Value::chance)?.unwrap_or(0),
        bandwidth: table.read("bandwidth", bandwidth)?,
    })
}

fn bandwidth(value: Value<'_>) -> Result<NonZeroU32> {
    NonZeroU32::new(value.count()?)
        .ok_or_else(|| value.error("expected at least 1 byte per second; to stop a link, cut it"))
}

/// Overrides the settings in `all` with the entries of `table`.
fn settings(table: Value<'_>, mut all: Settings) -> Result<Settings> {
    let settings = all.of_mut(table.names.protocol);
    if let Some(profile) = table.read("profile", Deserialize::deserialize)? {
        settings.set_profile(profile);
    }
    for (key, field) in settings.fields() {
        let Some(value) = table.get(key) else { continue };
        match field {
            SettingField::Count(count) => *count = value.count()?,
            SettingField::Flag(flag) => *flag = value.flag()?,
            SettingField::Duration(span) => *span = value.duration()?,
            SettingField::Range(low, high) => (*low, *high) = value.range()?,
            SettingField::Chance(ppm) => *ppm = value.chance()?,
            SettingField::Zones(zones) => *zones = value.zones()?,
        }
    }
    settings.check().map_err(|error| table.error(&error))?;
    Ok(all)
}

/// Reads `[logs]` or `[node]`, whose keys are nodes.
fn single_nodes(value: Value<'_>, scenario: &mut Scenario) -> Result<()> {
    let is_logs = value.name == "logs";
    if is_logs && !scenario.protocol.supports(Feature::InitialState) {
        let reason = if scenario.protocol.signs() { "signatures" } else { "more than terms" };
        return Err(value
            .error(&format!("[logs] is only supported for raft: a {} log needs {reason}", scenario.protocol.name())));
    }
    if scenario.own.is_empty() {
        scenario.own = scenario.nodes.iter().copied().map(NodeSetup::of).collect();
    }
    let nodes: Vec<String> = scenario.nodes.iter().map(ToString::to_string).collect();
    let keys: Vec<&str> = nodes.iter().map(String::as_str).chain(is_logs.then_some("committed")).collect();
    let table = value.table(value.name, &keys)?;
    scenario.committed = table.read("committed", LogIndex::deserialize)?.unwrap_or(scenario.committed);
    for (own, key) in scenario.own.iter_mut().zip(keys) {
        match table.get(key) {
            Some(value) if is_logs => own.log = log(value)?,
            Some(value) => node(value, own, &scenario.settings)?,
            None => {}
        }
    }
    Ok(())
}

fn log(value: Value<'_>) -> Result<Vec<Term>> {
    let text = value.text().map_err(|_| value.expected("the term of each log entry, such as \"1 1 2\""))?;
    let term = |word: &str| {
        let term = word.parse().ok().filter(|term| (1..=Term::MAX.0).contains(term)).map(Term);
        let reject = || format!("\"{word}\" is not a term: list the term of each log entry, such as \"1 1 2\"");
        term.ok_or_else(|| value.error(&reject()))
    };
    text.split_whitespace().map(term).collect()
}

fn node(value: Value<'_>, own: &mut NodeSetup, common: &Settings) -> Result<()> {
    let protocol = value.names.protocol;
    let table = value.table("the per-node settings", &node_keys(protocol))?;
    for value in table.entries()? {
        match value.name {
            "disk" => own.disk = Some(value.range()?),
            "low_space" => own.low_space = Some(value.range()?),
            "skew" => own.skew = value.duration()?,
            "drift" => own.rate_ppm = value.clock_rate()?,
            "term" if protocol.supports(Feature::InitialState) => own.term = Some(Term(value.integer(Term::MAX.0)?)),
            "voted_for" if protocol.supports(Feature::InitialState) => own.voted_for = Some(candidate(value)?),
            "term" | "voted_for" => return Err(value.error("an initial term or vote requires raft")),
            _ => {}
        }
    }
    let first = node_settings(table, common)?;
    for restart in table.tables("restart")? {
        own.restarts.push(node_settings(restart.table("a restart", &restart_keys(protocol))?, &first)?);
    }
    own.settings = (first != *common).then_some(first);
    Ok(())
}

/// Overrides `base` with the entries of `table`, and rejects settings that all nodes must share.
fn node_settings(table: Value<'_>, base: &Settings) -> Result<Settings> {
    let protocol = table.names.protocol;
    for value in table.present(&restart_keys(protocol)) {
        if !base.of(protocol).may_differ(value.name) {
            return Err(value.error("all nodes must share this setting: move it to [protocol-config]"));
        }
    }
    settings(table, base.clone())
}

fn candidate(value: Value<'_>) -> Result<NodeId> {
    let word = value.text()?;
    let node = word.parse().ok().filter(|node| value.names.nodes.contains(node));
    node.ok_or_else(|| value.error(&format!("\"{word}\" is not a node in this scenario")))
}

fn client(table: Value<'_>, others: &[ClientSetup]) -> Result<ClientSetup> {
    let mut client = ClientSetup::manual(ClientId(others.iter().map(|other| other.id.0).max().unwrap_or(0) + 1));
    let protocol = table.names.protocol;
    for value in table.present(&CLIENT) {
        match (value.name, &mut client.workload) {
            ("id", _) => match Selector::named(value.text()?) {
                Selector::Client(id) => client.id = id,
                other => return Err(value.error(&format!("\"{other}\" is not a client: expected c1, c2, …"))),
            },
            ("driver", _) => client.driver = value.flag()?,
            ("one_off", _) => client.one_off = value.flag()?,
            ("timeout", _) => client.timeout = value.duration()?,
            ("pause", _) => client.pause = value.duration()?,
            ("attempts", _) => client.attempts = value.count()?,
            ("operations", workload) if value.toml().is_str() => {
                if value.text()? != ENDLESS {
                    return Err(value.error("expected a whole number or \"endless\""));
                }
                *workload = Some(Workload::endless(3, DEFAULT_THINK));
            }
            (key @ ("value_bytes" | "large_value_bytes" | "swaps"), Some(_))
                if table.names.machine != MachineKind::Kv =>
            {
                return Err(value.error(&format!("\"{key}\" requires machine = \"kv\": remove this line")));
            }
            ("value_bytes", Some(workload)) => {
                workload.value_bytes = value.integer(Workload::MAX_VALUE_BYTES.into())? as u32
            }
            ("operations", workload) => *workload = Some(Workload::of(value.count()?, 3, DEFAULT_THINK)),
            ("large_value_bytes", Some(workload)) => {
                workload.large_value_bytes = value.integer(Workload::MAX_VALUE_BYTES.into())? as u32
            }
            ("session_operations", Some(workload)) => workload.session_operations = value.count()?,
            ("keys", Some(workload)) => workload.keys = value.count()?,
            ("think", Some(workload)) => workload.think = value.range()?,
            ("ttl", Some(workload)) => workload.ttl = Some(value.range()?),
            ("swaps", Some(workload)) => workload.swaps = bool::deserialize(value)?,
            // This key is read last, so the rest of the workload is known.
            ("takes_turns", Some(workload)) => {
                let is_plain = *workload == Workload::of(workload.operations, 3, workload.think)
                    && client.attacks.is_empty()
                    && table.names.machine == MachineKind::Kv;
                workload.takes_turns = bool::deserialize(value)?;
                if workload.takes_turns && !is_plain {
                    return Err(value.error(
                        "\"takes_turns\" requires machine = \"kv\", a number of \"operations\", and no other workload \
                         key except \"think\"",
                    ));
                }
            }
            ("byzantine", Some(_)) => client.attacks = client_attacks(value)?,
            ("reads", Some(workload)) => {
                let index = value.one_of("read mode", vec!["log", "index", "lease", "stale"])?;
                workload.reads = (index > 0).then(|| ReadConsistency::deserialize(value)).transpose()?;
            }
            ("class", workload) => match (value.one_of("class", vec!["mixed", "critical", "relaxed"])?, workload) {
                (0 | 2, _) if !protocol.supports(Feature::EarlyAcks) => {
                    return Err(
                        value.error(&format!("{} has no early acknowledgements: remove this line", protocol.name()))
                    );
                }
                (0, Some(workload)) => workload.mixed = true,
                (0, None) => {
                    return Err(
                        value.error("\"mixed\" requires \"operations\"; a single proposal can set its own class")
                    );
                }
                _ => client.class = DurabilityClass::deserialize(value)?,
            },
            (key, _) => {
                return Err(
                    value.error(&format!("\"{key}\" requires \"operations\", the number of operations to generate"))
                );
            }
        }
    }
    if others.iter().any(|other| other.id == client.id) {
        return Err(table.error(&format!("client {} is defined twice", client.id)));
    }
    Ok(client)
}

fn client_attacks(value: Value<'_>) -> Result<Vec<ClientAttack>> {
    let protocol = value.names.protocol;
    if !protocol.signs() {
        return Err(value.error(&format!("{} has no Byzantine clients: it tolerates only crashes", protocol.name())));
    }
    let mut attacks = Vec::new();
    for name in value.items() {
        attacks.push(ClientAttack::ALL[name.one_of("attack", ClientAttack::ALL.map(ClientAttack::name).into())?]);
    }
    if attacks.is_empty() {
        return Err(value.error("a Byzantine client needs at least one attack, such as [\"equivocate\"]"));
    }
    Ok(attacks)
}
