//! Parsing of `[[step]]` and `[[expect]]`.

use quorumscope_core::types::{Term, Time, TimeDelta};
use serde::Deserialize as _;

use super::de::{Variant, variants};
use super::names::Names;
use super::value::{Result, Value};
use super::{byzantine, command, forms};
use crate::check::property::LINEARIZABILITY;
use crate::protocols::Feature;
use crate::scenario::document::unsupported;
use crate::scenario::units::format_duration;
use crate::scenario::{
    Bound, Comparison, Expect, Fact, Pattern, Scenario, ScenarioError, Selector, Step, Trigger, Wait, When, vocabulary,
};

/// Matches every kind of message.
pub(crate) const ANY: &str = "any";

/// The keys of `after`, if it names a message.
pub(crate) const MESSAGE: [&str; 4] = ["sent", "arrived", "from", "to"];

/// The keys for a step's timing and name bindings.
const TIMING: [&str; 6] = ["at", "when", "after", "within", "delay", "bind"];

/// The keys for an expectation's timing.
pub(crate) const TIMES: [&str; 3] = ["at", "by", "always"];

/// All keys of a step.
pub(crate) fn keys() -> Vec<&'static str> {
    [&TIMING[..], &command::keys(), &["expect"]].concat()
}

/// The keys of all facts.
pub(crate) fn fact_keys() -> &'static [&'static str] {
    variants(|probe| Fact::deserialize(probe))
}

/// Reads the steps in time order, so that each can use the names bound by earlier steps. A step without `at` inherits
/// the time of the preceding step in the file.
pub(super) fn read(document: Value<'_>, scenario: &mut Scenario) -> Result<()> {
    let (keys, mut names) = (keys(), Names::of(scenario));
    let (mut tables, mut at) = (Vec::new(), Time(0));
    for value in document.tables("step")? {
        let table = value.table("a step", &keys)?;
        at = time(table, scenario.until)?.unwrap_or(at);
        let bound = table.read("bind", Value::entries)?.unwrap_or_default();
        names.bound_anywhere.extend(bound.iter().map(|entry| entry.name.into()));
        tables.insert(tables.partition_point(|(other, _)| *other <= at), (at, table));
    }
    for (at, table) in &tables {
        let mut step = timing(Value { names: &names, ..*table }, *at)?;
        names.bound.extend(step.bind.iter().map(|(name, _)| name.clone()));
        body(Value { names: &names, ..*table }, &keys[TIMING.len()..], &mut step)?;
        scenario.steps.push(step);
    }
    for value in tables.iter().filter_map(|(_, table)| table.get("byzantine")) {
        byzantine::check_votes(value, scenario)?;
    }
    for value in document.tables("expect")? {
        scenario.expect.push(expect(Value { names: &names, outer: &TIMES, ..value }, scenario.until)?);
    }
    Ok(())
}

/// Reads the key `at`, which must not be later than `until`.
fn time(table: Value<'_>, until: Time) -> Result<Option<Time>> {
    match table.read("at", Value::duration)? {
        Some(at) if at.0 > until.0 => {
            let (name, at, until) = (table.name, format_duration(at), format_duration(TimeDelta(until.0)));
            Err(table.error_at("at", &format!("{name} at {at} is after the end of the run: until = \"{until}\"")))
        }
        at => Ok(at.map(|at| Time(at.0))),
    }
}

fn timing(table: Value<'_>, at: Time) -> Result<Step> {
    let (after, wait) = match (table.get("at"), &table.present(&["when", "after", "within", "delay"])[..]) {
        (Some(_), []) => (None, None),
        (Some(_), [only]) if only.name == "after" && only.toml().is_integer() => (Some(only.integer(u64::MAX)?), None),
        _ => (None, Some(wait(table)?)),
    };
    let mut bind = Vec::new();
    for entry in table.read("bind", Value::entries)?.unwrap_or_default() {
        if entry.name.is_empty() || !matches!(Selector::named(entry.name), Selector::Bound(_)) {
            return Err(entry.error(&format!("\"{}\" is reserved; choose another name", entry.name)));
        }
        bind.push((entry.name.to_owned(), entry.parse(|word| table.names.selector(word))?));
    }
    quorumscope_core::internal::small_sort::sort(&mut bind, |a, b| a.0 < b.0);
    Ok(Step { at, after, wait, bind, command: None, expect: Vec::new() })
}

/// Reads a step's single command or expectation.
fn body(table: Value<'_>, keys: &[&str], step: &mut Step) -> Result<()> {
    match table.present(keys)[..] {
        [] if !table.present(&["bind", "when", "after"]).is_empty() => {}
        [] => return Err(table.error("a step needs an action, such as crash = \"leader\"")),
        [value] if value.name == "expect" => step.expect = facts(value, "a step's expectation")?,
        [value] => {
            let (command, protocol) = (command::read(value)?, table.names.protocol);
            if let Some(what) = unsupported(&command, protocol) {
                return Err(table.error_at(value.name, &format!("{} has no {what}", protocol.name())));
            }
            step.command = Some(command);
        }
        [Value { name: first, .. }, Value { name: second, .. }, ..] => {
            let message =
                format!("a step can have only one action: put \"{first}\" and \"{second}\" in separate steps");
            return Err(table.error_at(second, &message));
        }
    }
    Ok(())
}

fn expect(value: Value<'_>, until: Time) -> Result<Expect> {
    let table = value.table("an expectation", fact_keys())?;
    let when = match (&table.present(&TIMES)[..], time(table, until)?) {
        ([_], Some(at)) => When::At(at),
        ([by], None) if by.name == "by" => When::By(Time(by.duration()?.0)),
        ([always], None) => always.only_true().map(|()| When::Always)?,
        _ => return Err(table.error("an expectation needs exactly one of at = \"3s\", by = \"3s\" or always = true")),
    };
    Ok(Expect { when, facts: facts(table, table.name)? })
}

/// Reads the facts of a table. At least one is required.
fn facts(value: Value<'_>, name: &str) -> Result<Vec<Fact>> {
    let present = value.table(name, fact_keys())?.present(fact_keys());
    if present.is_empty() {
        return Err(value.error(&format!("{name} needs a condition, such as leaders = 1")));
    }
    present.into_iter().map(fact).collect()
}

fn fact(value: Value<'_>) -> Result<Fact> {
    let (protocol, name) = (value.names.protocol, value.names.protocol.name());
    Err(value.error(&match value.name {
        "vote" if !protocol.supports(Feature::Votes) => format!("{name} does not record leader votes"),
        "convicted" if !protocol.signs() => format!("{name} has no convictions: it tolerates only crashes"),
        "convicted" if value.items().is_empty() => "to expect no conviction, write convicted = \"nobody\"".into(),
        _ => return Fact::deserialize(Variant::entry(value)),
    }))
}

fn wait(table: Value<'_>) -> Result<Wait> {
    let trigger = match (table.get("when"), table.get("after")) {
        (Some(_), Some(after)) => {
            return Err(after.error("a step can have only one trigger: put \"when\" and \"after\" in separate steps"));
        }
        (Some(when), None) => Some(Trigger::Facts(awaited(when)?)),
        (None, after) => after.map(message).transpose()?,
    };
    let within = table.read("within", Value::duration)?;
    if within.is_some() && trigger.is_none() {
        let message = "\"within\" limits how long a step waits, so it needs a trigger such as when = \"n2 leads\"";
        return Err(table.error_at("within", message));
    }
    Ok(Wait { trigger, within, delay: table.read("delay", Value::duration)?.unwrap_or_default() })
}

fn awaited(value: Value<'_>) -> Result<Vec<Fact>> {
    if value.toml().is_str() {
        return Ok(vec![value.parse(|text| phrase(text, value.names))?]);
    }
    if let Some(Value { name, .. }) = value.present(&["invariant", "linearizable", "live"]).first() {
        let message = format!(
            "\"{name}\" is checked over the whole run, so a step cannot wait for it; wait for \"violation\" instead"
        );
        return Err(value.error_at(name, &message));
    }
    let facts = facts(value, "a step's trigger")?;
    // Checking linearizability after every event would take hours.
    if facts.iter().any(|fact| matches!(fact, Fact::Violation(Some(property)) if property == LINEARIZABILITY)) {
        let message = "a step cannot wait for a \"violation\" of linearizability, which is checked only after the run";
        return Err(value.error_at("violation", message));
    }
    Ok(facts)
}

/// Parses a fact written as a short phrase.
fn phrase(text: &str, names: &Names) -> core::result::Result<Fact, ScenarioError> {
    match text.split_whitespace().collect::<Vec<_>>()[..] {
        ["no", "node", "leads"] => Ok(Fact::Leaders(0)),
        ["a", "node", "leads"] => Ok(Fact::Leaders(1)),
        [who, "leads"] => names.node(who).map(Fact::Leader),
        [who, "is", "in", "term" | "view", number] => {
            let term = number.parse().ok().filter(|term| *term <= Term::MAX.0);
            let term = term.ok_or_else(|| format!("\"{number}\" is not a term"))?;
            Ok(Fact::Term(Comparison { node: vec![names.node(who)?], is: Bound::Exactly(term) }))
        }
        [who, "is", role] | [who, "is", "a" | "an", role] => {
            Ok(Fact::Role { is: vocabulary::role(names.protocol, role)?, node: vec![names.node(who)?] })
        }
        _ => {
            let forms =
                "\"n2 leads\", \"a node leads\", \"no node leads\", \"n2 is candidate\" and \"n2 is in term 3\"";
            let others = "for other conditions use a table, such as when = { committed = { index = 3 } }";
            Err(format!("a step can wait for {forms}; {others}").into())
        }
    }
}

fn message(value: Value<'_>) -> Result<Trigger> {
    if !value.toml().is_table() {
        let shape =
            "a message such as { arrived = \"heartbeat\", from = \"n1\" }; to wait a fixed time, use delay = \"50ms\"";
        return Err(value.expected(shape));
    }
    let table = value.table("a message trigger", &MESSAGE)?;
    let [event] = table.present(&["sent", "arrived"])[..] else {
        return Err(table.error("a message trigger needs either sent = \"heartbeat\" or arrived = \"heartbeat\""));
    };
    let kind = if event.text()? == ANY { None } else { forms::kind(event)? };
    let side = |key| table.read(key, forms::ends).map(Option::unwrap_or_default);
    let pattern = Pattern { from: side("from")?, to: side("to")?, kind, lasting: None };
    Ok(Trigger::Message { arrives: event.name == "arrived", pattern })
}
