//! Converts a specification's behaviour, as parsed by `itf` or `tlc`, into an analysis.
//!
//! A specification does not declare its nodes, so they are inferred: the domain of the variable that holds roles, or
//! else the domain that most variables share. Each node becomes a lane, and a function over the nodes gives each lane
//! its own value. A record in a collection is treated as a message if it has a sender and a receiver.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Analysis, Axis, Check, LaneId, LaneKind, Leadership, LineId, MarkKind, Span, SpanKind, Timestamp};
use serde_json::{Map, Value};

use super::draft::{Draft, number};
use super::itf::{entries, fields, items, show};
use super::raft_checks::ElectionSafety;
use super::raft_trace::{EventLocation, role};
use super::reader::Document;
use super::slices::Notation::Json;

/// Common variable names for the term, in lower case and without underscores.
const TERMS: [&str; 8] = ["term", "terms", "currentterm", "view", "currentview", "epoch", "currentepoch", "ballot"];

/// Common field names for a message's sender, receiver and type.
const SENDERS: [&str; 5] = ["from", "src", "source", "msource", "sender"];
const RECEIVERS: [&str; 6] = ["to", "dst", "dest", "mdest", "receiver", "destination"];
const KINDS: [&str; 3] = ["type", "kind", "mtype"];

/// The name of the check that reports the model checker's own result.
pub(crate) const COUNTEREXAMPLE: &str = "the model's property";

/// A sequence of states, with values in ITF encoding.
#[derive(Default)]
pub(crate) struct Behaviour<'a> {
    pub(crate) states: Vec<State<'a>>,
    /// For a lasso, the number of the state that follows the last one, and the source text that declares the loop.
    pub(crate) lasso: Option<(Timestamp, &'a str)>,
    pub(crate) damaged: Vec<&'a str>,
    /// Whether the tool found a violation; `None` if the file does not say.
    pub(crate) is_counterexample: Option<bool>,
    /// The status that the tool wrote, if any.
    pub(crate) status: Option<&'a str>,
}

pub(crate) struct State<'a> {
    /// The state number assigned by the tool.
    pub(crate) number: Timestamp,
    pub(crate) text: &'a str,
    pub(crate) variables: Map<String, Value>,
    /// The name and arguments of the action that led to this state.
    pub(crate) action: Option<(String, Vec<(String, String)>)>,
}

pub(crate) fn draw(document: &Document, behaviour: &Behaviour<'_>) -> Result<Analysis, String> {
    let mut draft = Draft::new(std::slice::from_ref(document), Axis::Step);
    behaviour.damaged.iter().for_each(|text| draft.skip(text));
    if behaviour.damaged.is_empty() && !Json.values(&document.text).next().is_some_and(|all| Json.is_closed(all)) {
        let text = format!("{} is truncated, so its last states or its loop may be missing.", document.name);
        draft.analysis.problems.push(text);
    }
    let nodes = behaviour.states.first().map(|first| nodes(&variables(first))).unwrap_or_default();
    let nodes = nodes.into_iter().map(|name| (name.clone(), draft.lane(&name, LaneKind::Member))).collect();
    let mut picture = Builder { draft, nodes, roles: BTreeMap::new(), messages: BTreeMap::new(), safety: None };
    behaviour.states.iter().for_each(|state| picture.on_state(state));
    let Builder { mut draft, roles, safety, .. } = picture;
    // The last state lasts one step, as the others do.
    let end = behaviour.states.last().map_or(0, |last| last.number.saturating_add(1));
    roles.values().for_each(|(span, _)| draft.analysis.spans[*span].until = end);
    if let Some((back, text)) = behaviour.lasso {
        let line = draft.quote(text);
        draft.mark(None, end, MarkKind::Step, &format!("Back to state {back}: the behaviour repeats forever."), line);
    }
    safety.into_iter().for_each(|safety| safety.finish(&mut draft));
    let result = own_result(behaviour, &mut draft);
    draft.analysis.checks.push(result);
    draft.finish()
}

/// Returns the result of the tool that wrote the file. Neither format names the checked property.
fn own_result(behaviour: &Behaviour<'_>, draft: &mut Draft<'_>) -> Check {
    let unknown = behaviour.status.map(|status| {
        let status = status.replace(char::is_control, " ");
        format!("The status \"{status:.40}\" is not a known verdict. See the output of the tool that wrote the file.")
    });
    let text = match behaviour.is_counterexample {
        Some(true) => "The file is the model checker's counterexample. Only the checker's output names the property.",
        Some(false) => "The file's status says that its tool found no violation in this run.",
        None => unknown.as_deref().unwrap_or(
            "The file does not say whether it is a counterexample. See the output of the tool that wrote it.",
        ),
    };
    // A truncated file ends before its violation.
    let is_whole = behaviour.damaged.is_empty() && draft.analysis.problems.is_empty();
    let last = behaviour.states.last().filter(|_| behaviour.is_counterexample == Some(true) && is_whole);
    Check {
        name: COUNTEREXAMPLE.into(),
        holds: behaviour.is_counterexample.map(|is| !is),
        text: text.into(),
        at: last.map(|state| state.number),
        lines: last.map(|state| draft.quote(state.text)).into_iter().collect(),
    }
}

/// Returns the variables of a state. A record that contains functions is flattened into one variable per field.
fn variables<'a>(state: &'a State<'_>) -> Vec<(String, &'a Value)> {
    let mut variables = Vec::new();
    for (name, value) in &state.variables {
        // Quint prefixes variable names with the module path.
        let short = name.rsplit("::").next().unwrap_or(name);
        let is_unique = state.variables.keys().filter(|other| other.rsplit("::").next() == Some(short)).count() == 1;
        let name = if is_unique { short } else { name };
        let is_function = |value: &Value| value.get("#map").is_some();
        match fields(value).filter(|fields| fields.values().any(is_function) && !fields.values().all(is_function)) {
            Some(fields) => variables.extend(fields.iter().map(|(field, value)| (format!("{name}.{field}"), value))),
            None => variables.push((name.to_owned(), value)),
        }
    }
    variables
}

fn nodes(variables: &[(String, &Value)]) -> Vec<String> {
    let has_role = |value: &Value| {
        let is_role = |value: &Value| role_of(value).is_some();
        is_role(value) || fields(value).is_some_and(|fields| fields.values().any(is_role))
    };
    // Per domain: whether it has roles, whether it is certainly a function's domain, and how many variables use it.
    let mut domains: BTreeMap<BTreeSet<String>, (bool, bool, usize)> = BTreeMap::new();
    for (_, value) in variables {
        let entries = entries(value);
        let is_numbered = entries.iter().all(|(key, _)| key.ends_with(|sign: char| sign.is_ascii_digit()));
        let score = domains.entry(entries.iter().map(|(key, _)| key.clone()).collect()).or_default();
        score.0 |= entries.iter().all(|(_, value)| has_role(value));
        score.1 |= value.get("#map").is_some() || (is_numbered && !value.is_array());
        score.2 += 1;
    }
    domains.retain(|domain, (has_roles, is_sure, count)| !domain.is_empty() && (*has_roles || *is_sure || *count > 1));
    let best = domains.into_iter().max_by_key(|(_, (has_roles, is_sure, count))| (*has_roles, *count, *is_sure));
    best.map(|(domain, _)| domain.into_iter().collect()).unwrap_or_default()
}

fn role_of(value: &Value) -> Option<SpanKind> {
    role(value.get("tag").unwrap_or(value).as_str()?.trim_end_matches("_OF_ROLE"))
}

struct Builder<'a> {
    draft: Draft<'a>,
    nodes: BTreeMap<String, LaneId>,
    /// Each node's current role and leadership, as indexes into `Analysis::spans` and `Analysis::leaders`.
    roles: BTreeMap<LaneId, (usize, Option<usize>)>,
    /// The messages of the last state, as indexes into `Analysis::arrows`.
    messages: BTreeMap<String, usize>,
    /// `None` until a node has a role and a term.
    safety: Option<ElectionSafety>,
}

impl Builder<'_> {
    fn on_state(&mut self, state: &State<'_>) {
        let (at, line) = (state.number, self.draft.quote(state.text));
        let variables = variables(state);
        let mut own: BTreeMap<LaneId, Vec<(String, &Value)>> = BTreeMap::new();
        for (name, value) in &variables {
            let entries = entries(value);
            // A growing sequence may have as many items as there are nodes by coincidence, so keep it global.
            let was_whole = self.draft.has_value(None, name);
            if was_whole
                || entries.is_empty()
                || !entries.iter().map(|it| &it.0).collect::<BTreeSet<_>>().into_iter().eq(self.nodes.keys())
            {
                self.draft.value(None, at, name, show(value));
                continue;
            }
            for (node, value) in entries {
                let own = own.entry(self.nodes[&node]).or_default();
                match fields(value) {
                    Some(fields) => own.extend(fields.iter().map(|(field, value)| (format!("{name}.{field}"), value))),
                    None => own.push((name.clone(), value)),
                }
            }
        }
        for (lane, variables) in own {
            variables.iter().for_each(|(name, value)| self.draft.value(Some(lane), at, name, show(value)));
            self.follow_role(EventLocation { lane, at, line }, &variables);
        }
        self.follow_messages(at, line, &variables);
        let (name, arguments) = state.action.clone().unwrap_or_else(|| (format!("State {at}"), Vec::new()));
        let mut named = arguments.iter().filter_map(|(_, value)| self.nodes.get(value));
        let lane = named.next().filter(|first| named.all(|other| other == *first)).copied();
        let arguments: Vec<_> = arguments.iter().map(|(name, value)| format!("{name} = {value}")).collect();
        let text = if arguments.is_empty() { name } else { format!("{name}({})", arguments.join(", ")) };
        self.draft.mark(lane, at, MarkKind::Step, &text, line);
    }

    fn follow_role(&mut self, index: EventLocation, variables: &[(String, &Value)]) {
        let EventLocation { lane, at, line } = index;
        let is_term =
            |name: &str| TERMS.contains(&&*name.rsplit('.').next().unwrap_or(name).to_lowercase().replace('_', ""));
        let term = variables.iter().find(|(name, _)| is_term(name));
        let term = term.and_then(|(_, value)| number(value.get("#bigint").unwrap_or(value)));
        let known = self.roles.get(&lane).copied();
        let kind = variables.iter().find_map(|(_, value)| role_of(value));
        let Some(kind) = kind.or(known.map(|_| SpanKind::Unknown)) else { return };
        if let Some(term) = term {
            let safety = self.safety.get_or_insert_default();
            (kind == SpanKind::Leader).then(|| safety.on_leader(&self.draft, index, term));
        }
        let Analysis { spans, leaders, .. } = &mut self.draft.analysis;
        if let Some((span, leadership)) = known {
            if (spans[span].kind, spans[span].term) == (kind, term) {
                return;
            }
            spans[span].until = at;
            leadership.into_iter().for_each(|leadership| leaders[leadership].until = Some(at));
        }
        self.roles.insert(lane, (spans.len(), (kind == SpanKind::Leader).then_some(leaders.len())));
        spans.push(Span { lane, from: at, until: at, kind, term, text: String::new(), lines: vec![line] });
        if kind == SpanKind::Leader {
            leaders.push(Leadership { term, leader: lane, from: at, until: None, lines: vec![line], ending: None });
        }
    }

    /// Tracks messages: each is sent in the state in which it appears and received in the state in which it disappears.
    fn follow_messages(&mut self, at: Timestamp, line: LineId, variables: &[(String, &Value)]) {
        let mut before = std::mem::take(&mut self.messages);
        for (name, message) in variables.iter().flat_map(|(name, value)| items(value).map(move |item| (name, item))) {
            let field = |names: &[&str]| names.iter().find_map(|name| message.get(name)).map(show);
            let node = |names| self.nodes.get(&field(names)?).copied();
            let Some((from, to)) = node(&SENDERS).zip(node(&RECEIVERS)).filter(|(from, to)| from != to) else {
                continue;
            };
            let key = format!("{name} {message}");
            let known = before.remove(&key).or_else(|| self.messages.get(&key).copied());
            self.messages.insert(key, known.unwrap_or(self.draft.analysis.arrows.len()));
            if known.is_none() {
                self.draft.arrow((from, at), (to, None), &field(&KINDS).unwrap_or_else(|| name.clone()), vec![line]);
            }
        }
        for gone in before.into_values() {
            let arrow = &mut self.draft.analysis.arrows[gone];
            arrow.received = Some(at);
            arrow.lines.push(line);
        }
    }
}
