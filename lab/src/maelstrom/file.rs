//! The TOML form of a [`Scenario`]. The parser for simulator scenarios validates keys and adds line numbers to errors.

use quorumscope_core::types::{Time, TimeDelta};

use super::journal::{NodeIndex, Operation};
use super::scenario::{Action, MAX_NODES, MAX_UNTIL, MessageFault, Scenario, Step};
use crate::scenario::value::{Result, Value};
use crate::scenario::{ScenarioError, format_duration, read_document};

/// The only supported workload. The `workload` key distinguishes this format from a simulator scenario.
const WORKLOAD: &str = "lin-kv";

/// The action keys. A step has exactly one of them.
const ACTIONS: [&str; 7] = ["read", "write", "cas", "cut", "pause", "lose", "delay"];

/// The largest integer that JavaScript represents exactly.
const MAX_NUMBER: u64 = (1 << 53) - 1;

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
        let Self { nodes, seed, until, latency, steps } = self;
        let (until, latency) = (format_duration(TimeDelta(until.0)), format_duration(*latency));
        let mut text = format!("workload = \"{WORKLOAD}\"\nnodes = {nodes}\nseed = {seed}\n");
        text += &format!("until = \"{until}\"\nlatency = \"{latency}\"\n");
        for step in steps {
            text += &format!(
                "\n[[step]]\nat = \"{}\"\n{}\n",
                format_duration(TimeDelta(step.at.0)),
                write_action(&step.action)
            );
        }
        text
    }
}

fn read_scenario(document: Value<'_>) -> Result<Scenario> {
    if document.get("protocol").is_some() {
        return Err(document.error("this is a simulator scenario: run it with quorumscope run"));
    }
    let document = document.table("a scenario", &["workload", "nodes", "seed", "until", "latency", "step"])?;
    document.require("workload")?.one_of("workload", vec![WORKLOAD])?;
    let (nodes, until, latency) =
        (document.require("nodes")?, document.require("until")?, document.require("latency")?);
    let mut scenario = Scenario {
        nodes: nodes.count()?,
        seed: document.require("seed")?.integer(MAX_NUMBER)?,
        until: Time(until.duration()?.0),
        latency: latency.duration()?,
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
        [(name, action)] => Ok(Step { at, action: read_action(name, action, scenario.nodes)? }),
        _ => Err(step.error(&format!("a step needs exactly one of {}", ACTIONS.join(", ")))),
    }
}

fn read_action<'a>(name: &'a str, action: Value<'a>, nodes: u32) -> Result<Action> {
    let keys: &[&str] = match name {
        "read" => &["node", "key"],
        "write" => &["node", "key", "value"],
        "cas" => &["node", "key", "from", "to"],
        "cut" => &["links", "for"],
        "pause" => &["nodes", "for"],
        "lose" => &["link", "skip"],
        _ => &["link", "skip", "by"],
    };
    let action = action.table(name, keys)?;
    let number = |key| action.require(key)?.integer(MAX_NUMBER);
    let duration = |key| action.require(key)?.duration();
    let request = |operation| Ok(Action::Request(read_node(action.require("node")?, nodes)?, operation));
    let mishap = |delay| {
        let skip = action.read("skip", Value::count)?.unwrap_or(0);
        Ok(Action::MessageFault(MessageFault { link: read_link(action.require("link")?, nodes)?, skip, delay }))
    };
    match name {
        "read" => request(Operation::Read { key: number("key")? }),
        "write" => request(Operation::Write { key: number("key")?, value: number("value")? }),
        "cas" => request(Operation::Cas { key: number("key")?, from: number("from")?, to: number("to")? }),
        "cut" => {
            let links = action.require("links")?.items().into_iter().map(|link| read_link(link, nodes));
            Ok(Action::Cut(links.collect::<Result<_>>()?, duration("for")?))
        }
        "pause" => {
            let paused = action.require("nodes")?.items().into_iter().map(|node| read_node(node, nodes));
            Ok(Action::Pause(paused.collect::<Result<_>>()?, duration("for")?))
        }
        "lose" => mishap(None),
        _ => mishap(Some(duration("by")?)),
    }
}

fn read_node(value: Value<'_>, nodes: u32) -> Result<NodeIndex> {
    value.parse(|name| {
        let node = (0..nodes).map(NodeIndex).find(|node| node.to_string() == name);
        node.ok_or_else(|| format!("unknown node \"{name}\": the nodes are n0 to {}", NodeIndex(nodes - 1)))
    })
}

fn read_link(value: Value<'_>, nodes: u32) -> Result<(NodeIndex, NodeIndex)> {
    let ends = value.items().into_iter().map(|end| read_node(end, nodes)).collect::<Result<Vec<_>>>()?;
    match ends[..] {
        [from, to] if from != to => Ok((from, to)),
        _ => Err(value.error("expected a link as two different nodes, sender first, such as [\"n0\", \"n1\"]")),
    }
}

fn write_action(action: &Action) -> String {
    let write_link = |(from, to): &(NodeIndex, NodeIndex)| format!("[\"{from}\", \"{to}\"]");
    match action {
        Action::Request(node, Operation::Read { key }) => format!("read = {{ node = \"{node}\", key = {key} }}"),
        Action::Request(node, Operation::Write { key, value }) => {
            format!("write = {{ node = \"{node}\", key = {key}, value = {value} }}")
        }
        Action::Request(node, Operation::Cas { key, from, to }) => {
            format!("cas = {{ node = \"{node}\", key = {key}, from = {from}, to = {to} }}")
        }
        Action::Cut(links, lasts) => {
            let links: Vec<_> = links.iter().map(write_link).collect();
            format!("cut = {{ links = [{}], for = \"{}\" }}", links.join(", "), format_duration(*lasts))
        }
        Action::Pause(nodes, lasts) => {
            let nodes: Vec<_> = nodes.iter().map(|node| format!("\"{node}\"")).collect();
            format!("pause = {{ nodes = [{}], for = \"{}\" }}", nodes.join(", "), format_duration(*lasts))
        }
        Action::MessageFault(MessageFault { link, skip, delay }) => {
            let (link, skip) = (write_link(link), if *skip > 0 { format!(", skip = {skip}") } else { String::new() });
            match delay {
                Some(by) => format!("delay = {{ link = {link}{skip}, by = \"{}\" }}", format_duration(*by)),
                None => format!("lose = {{ link = {link}{skip} }}"),
            }
        }
    }
}
