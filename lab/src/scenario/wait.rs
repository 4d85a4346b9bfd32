//! How does a scenario say what a step waits for?
//!
//! `when` names facts, as an expectation does, or says the common ones in a few
//! words; `after` names a message; `within` and `delay` are durations. When the
//! step takes place is in `run::waiting`.

use quorumscope_core::types::{Span, Term};
use toml::de::DeValue;

use super::document::{Bound, Cue, Fact, Pattern, Selector, Wait};
use super::error::ScenarioError;
use super::print::{fact, quote, span, targets};
use super::read::Names;
use super::read_expect::{self, role_name};
use super::read_step::{self, ends, node_named};
use super::table::{Source, Table, Value};
use super::{has, sentence};
use crate::check::property::LINEARIZABILITY;

/// Stands for messages of every kind.
pub(super) const ANY: &str = "any";

/// The keys of `after`, where it names a message.
pub(super) const MESSAGE: [&str; 4] = ["sent", "arrived", "from", "to"];

/// What is known only once a run is over, and what holds from its beginning, is nothing to wait for.
const NOT_AWAITED: [&str; 3] = ["invariant", "linearizable", "live"];

/// What a step waits for. One that has a time and nothing else waits for nothing.
pub(super) fn read(table: &Table<'_, '_>, names: &Names) -> Result<Option<Wait>, ScenarioError> {
    let source = table.source;
    let keys = table.present(&["when", "after", "within", "delay"]);
    let counts = table.get("after").is_some_and(|value| matches!(value.get_ref(), DeValue::Integer(_)));
    if table.get("at").is_some() && (keys.is_empty() || (counts && keys == ["after"])) {
        return Ok(None);
    }
    let cue = match (table.get("when"), table.get("after")) {
        (Some(_), Some(after)) => {
            let message = "a step waits for one thing: give \"when\" and \"after\" a step each";
            return Err(source.error(&after.span(), message));
        }
        (Some(when), None) => Some(Cue::Facts(facts(source, when, names)?)),
        (None, Some(after)) => Some(message(source, after, names)?),
        (None, None) => None,
    };
    let within = table.get("within").map(|value| source.span(value)).transpose()?;
    if let (Some(_), None) = (within, &cue) {
        let message = "\"within\" limits how long a step waits: say for what, as when = \"n2 leads\"";
        return Err(source.error(&table.place_of("within"), message));
    }
    let delay = table.read("delay", Span(0), |source, value| source.span(value))?;
    Ok(Some(Wait { cue, within, delay }))
}

fn facts(source: Source<'_>, value: &Value<'_>, names: &Names) -> Result<Vec<Fact>, ScenarioError> {
    if let DeValue::String(text) = value.get_ref() {
        return in_words(source, value, text, names).map(|fact| vec![fact]);
    }
    let table = source.table("what a step waits for", value, read_expect::FACTS)?;
    if let Some(key) = table.present(&NOT_AWAITED).first() {
        let message = format!("\"{key}\" is judged over a whole run, and a step cannot wait for it; \"violation\" can");
        return Err(source.error(&table.place_of(key), message));
    }
    let facts = read_expect::facts(&table, names)?;
    // A search through all that clients saw, after every event, would take hours.
    if facts.iter().any(|fact| matches!(fact, Fact::Violation(Some(property)) if property == LINEARIZABILITY)) {
        let message = "a \"violation\" of linearizability is found once a run is over, and a step cannot wait for it";
        return Err(source.error(&table.place_of("violation"), message));
    }
    Ok(facts)
}

/// A fact in a few words.
fn in_words(source: Source<'_>, value: &Value<'_>, text: &str, names: &Names) -> Result<Fact, ScenarioError> {
    let node = |word: &str| node_named(source, value, word, names);
    let words: Vec<&str> = text.split_whitespace().collect();
    match words.as_slice() {
        ["no", "node", "leads"] => Ok(Fact::Leaders(0)),
        ["a", "node", "leads"] => Ok(Fact::Leaders(1)),
        [who, "leads"] => node(who).map(Fact::Leader),
        [who, "is", "in", "term" | "view", number] => {
            let term = number.parse().ok().filter(|term| *term <= Term::MAX.0);
            let term = term.ok_or_else(|| source.error(&value.span(), format!("\"{number}\" is no term")))?;
            Ok(Fact::Term { node: vec![node(who)?], is: Bound::Exactly(Term(term)) })
        }
        [who, "is", role] | [who, "is", "a" | "an", role] => {
            let role = has::role(names.protocol, role).map_err(|message| source.error(&value.span(), message))?;
            Ok(Fact::Role(vec![node(who)?], role))
        }
        _ => {
            let forms =
                "\"n2 leads\", \"a node leads\", \"no node leads\", \"n2 is candidate\" and \"n2 is in term 3\"";
            let others = "all else is a table, as when = { committed = { index = 3 } }";
            Err(source.error(&value.span(), format!("a step can wait for {forms}; {others}")))
        }
    }
}

fn message(source: Source<'_>, value: &Value<'_>, names: &Names) -> Result<Cue, ScenarioError> {
    if !matches!(value.get_ref(), DeValue::Table(_)) {
        let shape = "a message as { arrived = \"heartbeat\", from = \"n1\" }; a pause is delay = \"50ms\"";
        return Err(source.expected(value, shape));
    }
    let table = source.table("a message that a step waits for", value, &MESSAGE)?;
    let (arrives, kind) = match table.present(&["sent", "arrived"]).as_slice() {
        ["sent"] => (false, table.need("sent")?),
        ["arrived"] => (true, table.need("arrived")?),
        _ => return Err(table.error("a message needs one of sent = \"heartbeat\" and arrived = \"heartbeat\"")),
    };
    let known = (source.string(kind)? != ANY).then(|| read_step::kind(source, kind, names)).transpose()?;
    let side = |key| table.read(key, Vec::new(), |source, value| ends(source, value, names));
    let pattern = Pattern { from: side("from")?, to: side("to")?, kind: known, lasting: None };
    Ok(Cue::Message { arrives, pattern })
}

/// The lines of a step that say what it waits for.
pub(super) fn print(wait: &Wait) -> Vec<String> {
    let cue = wait.cue.as_ref().map(|cue| match cue {
        Cue::Facts(facts) => format!("when = {}", print_facts(facts)),
        Cue::Message { arrives, pattern } => {
            let kind = quote(pattern.kind.unwrap_or(ANY));
            let side = |name: &str, ends: &Vec<Selector>| match ends.is_empty() {
                true => String::new(),
                false => format!(", {name} = {}", targets(ends)),
            };
            let what = if *arrives { "arrived" } else { "sent" };
            format!("after = {{ {what} = {kind}{}{} }}", side("from", &pattern.from), side("to", &pattern.to))
        }
    });
    let within = wait.within.map(|within| format!("within = {}", span(within)));
    let delay = (wait.delay > Span(0)).then(|| format!("delay = {}", span(wait.delay)));
    [cue, within, delay].into_iter().flatten().collect()
}

/// In a few words where there are some, else as a table.
fn print_facts(facts: &[Fact]) -> String {
    let words = match facts {
        [Fact::Leaders(0)] => Some("no node leads".into()),
        [Fact::Leaders(1)] => Some("a node leads".into()),
        [Fact::Leader(node)] => word(node).map(|node| format!("{node} leads")),
        [Fact::Role(nodes, role)] => only(nodes).map(|node| format!("{node} is {}", role_name(*role))),
        [Fact::Term { node, is: Bound::Exactly(term) }] => {
            only(node).map(|node| format!("{node} is in term {}", term.0))
        }
        _ => None,
    };
    let table = || format!("{{ {} }}", facts.iter().map(fact).collect::<Vec<_>>().join(", "));
    words.map_or_else(table, |words| quote(&words))
}

fn only(nodes: &[Selector]) -> Option<String> {
    if let [node] = nodes { word(node) } else { None }
}

/// A selector, where it is one word.
fn word(node: &Selector) -> Option<String> {
    Some(node.to_string()).filter(|name| name.split_whitespace().eq([name.as_str()]))
}

/// What a step waits for, as part of a sentence.
pub(super) fn text(wait: &Wait) -> String {
    let cue = match &wait.cue {
        Some(Cue::Facts(facts)) => {
            format!("{} {}", if wait.delay > Span(0) { "after" } else { "when" }, sentence::facts(facts))
        }
        Some(Cue::Message { arrives, pattern }) => {
            format!("after {} {}", message_text(pattern), if *arrives { "arrived" } else { "was sent" })
        }
        None => "after the step before".into(),
    };
    if wait.delay > Span(0) { format!("{} {cue}", sentence::time_text(wait.delay)) } else { cue }
}

/// A message by what a pattern says of it.
pub(super) fn message_text(pattern: &Pattern) -> String {
    let kind = pattern.kind.unwrap_or("message");
    let side = |word: &str, ends: &[Selector]| match ends.is_empty() {
        true => String::new(),
        false => format!(" {word} {}", sentence::all_of(ends, "")),
    };
    format!("{kind}{}{}", side("from", &pattern.from), side("to", &pattern.to))
}

#[cfg(test)]
#[path = "wait_tests.rs"]
mod tests;
