//! The TOML form of a [`Scenario`]. The parser for simulator scenarios validates keys and adds line numbers to errors.

use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_lab::scenario::value::{Result, Value};
use quorumscope_lab::scenario::{ScenarioError, format_duration, read_document};

use super::journal::{NodeIndex, Operation};
use super::scenario::{Action, CrashMode, MAX_NODES, MAX_UNTIL, MessageFault, Scenario, Step};

/// The only supported workload. The `workload` key distinguishes this format from a simulator scenario.
const WORKLOAD: &str = "lin-kv";

/// The action keys. A step has exactly one of them.
const ACTIONS: [&str; 9] = ["read", "write", "cas", "cut", "pause", "crash", "hold", "lose", "delay"];

/// The largest integer that JavaScript represents exactly.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

impl Scenario {
    /// Parses a scenario from TOML.
    ///
    /// # Errors
    /// Returns a one-line error with the location, the problem and a suggested fix if the document is invalid.
    pub fn from_toml(text: &str) -> core::result::Result<Self, ScenarioError> {
        read_document(text, read_scenario)
    }

    /// Formats the scenario as TOML.
    #[must_use]
    pub fn to_toml(&self) -> String {
        let Self { nodes, seed, until, latency, crashes, outage, steps } = self;
        let until = format_duration(TimeDelta(until.0));
        let latency = format_duration(*latency);

        let mut text = format!("workload = \"{WORKLOAD}\"\nnodes = {nodes}\nseed = {seed}\n");
        text += &format!("until = \"{until}\"\nlatency = \"{latency}\"\n");
        if *crashes != CrashMode::None {
            text += &format!("crashes = \"{}\"\n", crashes.name());
        }
        if !outage.is_empty() {
            text += &format!("outage = {}\n", format_nodes(outage));
        }
        for step in steps {
            let at = format_duration(TimeDelta(step.at.0));
            let action = format_action(&step.action);
            text += &format!("\n[[step]]\nat = \"{at}\"\n{action}\n");
        }
        text
    }
}

fn read_scenario(document: Value<'_>) -> Result<Scenario> {
    if document.get("protocol").is_some() {
        return Err(document.error("this is a simulator scenario: run it with quorumscope run"));
    }
    let document = document
        .table("a scenario", &["workload", "nodes", "seed", "until", "latency", "crashes", "outage", "step"])?;
    document.require("workload")?.one_of("workload", vec![WORKLOAD])?;

    let nodes = document.require("nodes")?;
    let until = document.require("until")?;
    let latency = document.require("latency")?;
    let mut scenario = Scenario {
        nodes: nodes.count()?,
        seed: document.require("seed")?.integer(MAX_SAFE_INTEGER)?,
        until: Time(until.duration()?.0),
        latency: latency.duration()?,
        crashes: CrashMode::None,
        outage: Vec::new(),
        steps: Vec::new(),
    };
    if !(1..=MAX_NODES).contains(&scenario.nodes) {
        return Err(nodes.error(&format!("a run needs 1 to {MAX_NODES} nodes")));
    }
    if scenario.until > MAX_UNTIL {
        return Err(until.error(&format!("a run can last at most {}", format_duration(TimeDelta(MAX_UNTIL.0)))));
    }
    if scenario.latency == TimeDelta(0) {
        return Err(latency.error("latency must be at least 1us"));
    }

    if let Some(mode) = document.get("crashes") {
        let index = mode.one_of("crash mode", CrashMode::ALL.map(CrashMode::name).into())?;
        scenario.crashes = CrashMode::ALL[index];
    }
    if let Some(outage) = document.get("outage") {
        scenario.outage = read_nodes(outage, scenario.nodes)?;
        if 2 * scenario.outage.len() >= scenario.nodes as usize {
            return Err(outage.error("an outage must leave a majority: list fewer than half of the nodes"));
        }
    }
    for step in document.tables("step")? {
        scenario.steps.push(read_step(step, &scenario)?);
    }
    scenario.steps.sort_by_key(|step| step.at);
    Ok(scenario)
}

fn read_step(step: Value<'_>, scenario: &Scenario) -> Result<Step> {
    let step = step.table("a step", &[&["at"], &ACTIONS[..]].concat())?;
    let at = Time(step.require("at")?.duration()?.0);
    if at >= scenario.until {
        return Err(step.require("at")?.error("a step must come before \"until\""));
    }
    let actions: Vec<_> = ACTIONS.into_iter().filter_map(|name| Some((name, step.get(name)?))).collect();
    match actions[..] {
        [("crash", action)] if scenario.crashes == CrashMode::None => {
            Err(action.error("a crash step needs crashes = \"kill\" or crashes = \"power\" at the top of the file"))
        }
        [(name, action)] => Ok(Step { at, action: read_action(name, action, scenario.nodes)? }),
        _ => Err(step.error(&format!("a step needs exactly one of {}", ACTIONS.join(", ")))),
    }
}

fn read_action<'a>(name: &'a str, action: Value<'a>, node_count: u32) -> Result<Action> {
    let keys: &[&str] = match name {
        "read" => &["node", "key"],
        "write" => &["node", "key", "value"],
        "cas" => &["node", "key", "from", "to"],
        "cut" => &["links", "for"],
        "pause" => &["nodes", "for"],
        "crash" => &["nodes", "for", "at_sync"],
        "hold" => &["links", "for", "window"],
        "lose" => &["link", "skip"],
        _ => &["link", "skip", "by"],
    };
    let action = action.table(name, keys)?;

    let required_number = |key| action.require(key)?.integer(MAX_SAFE_INTEGER);
    let required_duration = |key| action.require(key)?.duration();
    let request = |operation| Ok(Action::Request(read_node(action.require("node")?, node_count)?, operation));
    let targets = || read_nodes(action.require("nodes")?, node_count);
    let links = || read_links(action.require("links")?, node_count);
    let message_fault = |delay| {
        let skip = action.read("skip", Value::count)?.unwrap_or(0);
        let link = read_link(action.require("link")?, node_count)?;
        Ok(Action::MessageFault(MessageFault { link, skip, delay }))
    };

    match name {
        "read" => request(Operation::Read { key: required_number("key")? }),
        "write" => request(Operation::Write { key: required_number("key")?, value: required_number("value")? }),
        "cas" => request(Operation::Cas {
            key: required_number("key")?,
            from: required_number("from")?,
            to: required_number("to")?,
        }),
        "cut" => Ok(Action::Cut(links()?, required_duration("for")?)),
        "pause" => Ok(Action::Pause(targets()?, required_duration("for")?)),
        "crash" => {
            let at_sync = action.read("at_sync", Value::flag)?.unwrap_or(false);
            Ok(Action::Crash { nodes: targets()?, at_sync, duration: required_duration("for")? })
        }
        "hold" => {
            let duration = required_duration("for")?;
            let links = links()?;
            let window = action.read("window", Value::duration)?.unwrap_or(duration);
            Ok(Action::Hold { links, window, duration })
        }
        "lose" => message_fault(None),
        _ => message_fault(Some(required_duration("by")?)),
    }
}

fn read_node(value: Value<'_>, node_count: u32) -> Result<NodeIndex> {
    value.parse(|name| {
        let node = (0..node_count).map(NodeIndex).find(|node| node.to_string() == name);
        node.ok_or_else(|| format!("unknown node \"{name}\": the nodes are n0 to {}", NodeIndex(node_count - 1)))
    })
}

fn read_nodes(value: Value<'_>, node_count: u32) -> Result<Vec<NodeIndex>> {
    value.items().into_iter().map(|node| read_node(node, node_count)).collect()
}

fn read_links(value: Value<'_>, node_count: u32) -> Result<Vec<(NodeIndex, NodeIndex)>> {
    value.items().into_iter().map(|link| read_link(link, node_count)).collect()
}

fn read_link(value: Value<'_>, node_count: u32) -> Result<(NodeIndex, NodeIndex)> {
    match read_nodes(value, node_count)?[..] {
        [from, to] if from != to => Ok((from, to)),
        _ => Err(value.error("expected a link as two different nodes, sender first, such as [\"n0\", \"n1\"]")),
    }
}

/// Formats nodes as an array, which is valid in TOML and in JSON.
pub(super) fn format_nodes(nodes: &[NodeIndex]) -> String {
    let names: Vec<_> = nodes.iter().map(|node| format!("\"{node}\"")).collect();
    format!("[{}]", names.join(", "))
}

fn format_action(action: &Action) -> String {
    let format_link = |(from, to): &(NodeIndex, NodeIndex)| format_nodes(&[*from, *to]);
    let format_links = |links: &[_]| links.iter().map(format_link).collect::<Vec<_>>().join(", ");
    match action {
        Action::Request(node, Operation::Read { key }) => format!("read = {{ node = \"{node}\", key = {key} }}"),
        Action::Request(node, Operation::Write { key, value }) => {
            format!("write = {{ node = \"{node}\", key = {key}, value = {value} }}")
        }
        Action::Request(node, Operation::Cas { key, from, to }) => {
            format!("cas = {{ node = \"{node}\", key = {key}, from = {from}, to = {to} }}")
        }
        Action::Cut(links, duration) => {
            format!("cut = {{ links = [{}], for = \"{}\" }}", format_links(links), format_duration(*duration))
        }
        Action::Hold { links, window, duration } => {
            let window =
                if window < duration { format!(", window = \"{}\"", format_duration(*window)) } else { String::new() };
            format!("hold = {{ links = [{}], for = \"{}\"{window} }}", format_links(links), format_duration(*duration))
        }
        Action::Pause(nodes, duration) => {
            format!("pause = {{ nodes = {}, for = \"{}\" }}", format_nodes(nodes), format_duration(*duration))
        }
        Action::Crash { nodes, at_sync, duration } => {
            let at_sync = if *at_sync { ", at_sync = true" } else { "" };
            format!("crash = {{ nodes = {}, for = \"{}\"{at_sync} }}", format_nodes(nodes), format_duration(*duration))
        }
        Action::MessageFault(MessageFault { link, skip, delay }) => {
            let link = format_link(link);
            let skip = if *skip > 0 { format!(", skip = {skip}") } else { String::new() };
            match delay {
                Some(delay) => format!("delay = {{ link = {link}{skip}, by = \"{}\" }}", format_duration(*delay)),
                None => format!("lose = {{ link = {link}{skip} }}"),
            }
        }
    }
}
