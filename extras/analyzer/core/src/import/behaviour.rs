//! Converts a specification's behaviour, as parsed by `itf` or `tlc`, into an analysis.
//!
//! A specification does not declare its nodes, so they are inferred: the domain of the variable that holds roles, or
//! else the domain that most variables share. Each node becomes a lane, and a function over the nodes gives each lane
//! its own value. A record in a collection is treated as a message if it has a sender and a receiver.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Analysis, Axis, Check, LaneId, LaneKind, Leadership, LineId, MarkKind, Span, SpanKind, Timestamp};
use serde_json::{Map, Value};

use super::draft::{Draft, parse_integer};
use super::itf::{collection_items, format_value, function_entries, record_fields};
use super::raft_checks::ElectionSafety;
use super::raft_trace::{EventLocation, parse_role};
use super::reader::Document;
use super::slices::Notation::Json;

/// Common variable names for the term, in lower case and without underscores.
const TERM_VARIABLES: [&str; 8] =
    ["term", "terms", "currentterm", "view", "currentview", "epoch", "currentepoch", "ballot"];

/// Common field names for a message's sender, receiver and type.
const SENDER_FIELDS: [&str; 5] = ["from", "src", "source", "msource", "sender"];
const RECEIVER_FIELDS: [&str; 6] = ["to", "dst", "dest", "mdest", "receiver", "destination"];
const TYPE_FIELDS: [&str; 3] = ["type", "kind", "mtype"];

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

/// Builds the analysis of a behaviour.
pub(crate) fn to_analysis(document: &Document, behaviour: &Behaviour<'_>) -> Result<Analysis, String> {
    let mut draft = Draft::new(std::slice::from_ref(document), Axis::Step);
    for text in &behaviour.damaged {
        draft.report_unreadable(text);
    }
    let is_closed = Json.values(&document.text).next().is_some_and(|trace| Json.is_closed(trace));
    if behaviour.damaged.is_empty() && !is_closed {
        let text = format!("{} is truncated, so its last states or its loop may be missing.", document.name);
        draft.analysis.problems.push(text);
    }

    let mut lanes = BTreeMap::new();
    if let Some(first_state) = behaviour.states.first() {
        for name in infer_nodes(&flattened_variables(first_state)) {
            let lane = draft.ensure_lane(&name, LaneKind::Member);
            lanes.insert(name, lane);
        }
    }

    let mut builder = Builder { draft, nodes: lanes, roles: BTreeMap::new(), messages: BTreeMap::new(), safety: None };
    for state in &behaviour.states {
        builder.on_state(state);
    }
    let Builder { mut draft, roles, safety, .. } = builder;

    // The last state lasts one step, as the others do.
    let end = behaviour.states.last().map_or(0, |last| last.number.saturating_add(1));
    for role in roles.values() {
        draft.analysis.spans[role.span].until = end;
    }
    if let Some((loop_start, text)) = behaviour.lasso {
        let line = draft.quote_source(text);
        let label = format!("Back to state {loop_start}: the behaviour repeats forever.");
        draft.add_mark(None, end, MarkKind::Step, &label, line);
    }

    if let Some(safety) = safety {
        safety.finish(&mut draft);
    }
    let result = tool_result(behaviour, &mut draft);
    draft.analysis.checks.push(result);
    draft.finish()
}

/// Returns the result of the tool that wrote the file. Neither format names the checked property.
fn tool_result(behaviour: &Behaviour<'_>, draft: &mut Draft<'_>) -> Check {
    let unknown_status = behaviour.status.map(|status| {
        let status = status.replace(char::is_control, " ");
        format!("The status \"{status:.40}\" is not a known verdict. See the output of the tool that wrote the file.")
    });
    let text = match behaviour.is_counterexample {
        Some(true) => "The file is the model checker's counterexample. Only the checker's output names the property.",
        Some(false) => "The file's status says that its tool found no violation in this run.",
        None => unknown_status.as_deref().unwrap_or(
            "The file does not say whether it is a counterexample. See the output of the tool that wrote it.",
        ),
    };

    // A truncated file ends before its violation.
    let is_complete = behaviour.damaged.is_empty() && draft.analysis.problems.is_empty();
    let holds = behaviour.is_counterexample.map(|is_counterexample| !is_counterexample);
    let mut check = Check { name: COUNTEREXAMPLE.into(), holds, text: text.into(), at: None, lines: Vec::new() };
    if holds == Some(false)
        && is_complete
        && let Some(last_state) = behaviour.states.last()
    {
        check.at = Some(last_state.number);
        check.lines.push(draft.quote_source(last_state.text));
    }
    check
}

/// Returns the variables of a state. A record that contains functions is flattened into one variable per field.
fn flattened_variables<'a>(state: &'a State<'_>) -> Vec<(String, &'a Value)> {
    let mut variables = Vec::new();
    for (name, value) in &state.variables {
        // Quint prefixes variable names with the module path.
        let short_name = name.rsplit("::").next().unwrap_or(name);
        let is_unique =
            state.variables.keys().filter(|other| other.rsplit("::").next() == Some(short_name)).count() == 1;
        let name = if is_unique { short_name } else { name };
        let is_function = |value: &Value| value.get("#map").is_some();
        match record_fields(value) {
            Some(fields) if fields.values().any(is_function) && !fields.values().all(is_function) => {
                variables.extend(fields.iter().map(|(field, value)| (format!("{name}.{field}"), value)));
            }
            _ => variables.push((name.to_owned(), value)),
        }
    }
    variables
}

/// The evidence that a set of keys is the set of nodes, the strongest first.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct DomainScore {
    has_roles: bool,
    variable_count: usize,
    /// Whether the keys certainly are the domain of a function.
    is_function: bool,
}

/// Infers the names of the nodes from the variables of one state.
fn infer_nodes(variables: &[(String, &Value)]) -> BTreeSet<String> {
    let is_role = |value: &Value| role_of(value).is_some();
    let has_role =
        |value: &Value| is_role(value) || record_fields(value).is_some_and(|fields| fields.values().any(is_role));

    let mut scores: BTreeMap<BTreeSet<String>, DomainScore> = BTreeMap::new();
    for (_, value) in variables {
        let entries = function_entries(value);
        let is_numbered = entries.iter().all(|(key, _)| key.ends_with(|c: char| c.is_ascii_digit()));
        let score = scores.entry(entries.iter().map(|(key, _)| key.clone()).collect()).or_default();
        score.has_roles |= entries.iter().all(|(_, value)| has_role(value));
        score.is_function |= value.get("#map").is_some() || (is_numbered && !value.is_array());
        score.variable_count += 1;
    }

    scores.retain(|domain, score| {
        !domain.is_empty() && (score.has_roles || score.is_function || score.variable_count > 1)
    });
    let best = scores.into_iter().max_by(|(_, left), (_, right)| left.cmp(right));
    best.map(|(domain, _)| domain).unwrap_or_default()
}

fn role_of(value: &Value) -> Option<SpanKind> {
    parse_role(value.get("tag").unwrap_or(value).as_str()?.trim_end_matches("_OF_ROLE"))
}

fn is_term_name(path: &str) -> bool {
    let name = path.rsplit('.').next().unwrap_or(path);
    TERM_VARIABLES.contains(&name.to_lowercase().replace('_', "").as_str())
}

/// A node's role, as indexes into `Analysis::spans` and `Analysis::leaders`.
#[derive(Clone, Copy)]
struct CurrentRole {
    span: usize,
    leadership: Option<usize>,
}

struct Builder<'a> {
    draft: Draft<'a>,
    nodes: BTreeMap<String, LaneId>,
    roles: BTreeMap<LaneId, CurrentRole>,
    /// The messages of the last state, as indexes into `Analysis::arrows`.
    messages: BTreeMap<String, usize>,
    /// `None` until a node has a role and a term.
    safety: Option<ElectionSafety>,
}

impl Builder<'_> {
    fn on_state(&mut self, state: &State<'_>) {
        let at = state.number;
        let line = self.draft.quote_source(state.text);
        let variables = flattened_variables(state);
        let mut variables_by_node: BTreeMap<LaneId, Vec<(String, &Value)>> = BTreeMap::new();
        for (name, value) in &variables {
            let entries = function_entries(value);
            // A growing sequence may have as many items as there are nodes by coincidence, so keep it global.
            let was_global = self.draft.has_value(None, name);
            let keys: BTreeSet<&String> = entries.iter().map(|(key, _)| key).collect();
            let is_per_node = !keys.is_empty() && keys.into_iter().eq(self.nodes.keys());
            if was_global || !is_per_node {
                self.draft.set_value(None, at, name, format_value(value));
                continue;
            }
            for (node, value) in entries {
                let node_variables = variables_by_node.entry(self.nodes[&node]).or_default();
                match record_fields(value) {
                    Some(fields) => {
                        node_variables.extend(fields.iter().map(|(field, value)| (format!("{name}.{field}"), value)))
                    }
                    None => node_variables.push((name.clone(), value)),
                }
            }
        }

        for (lane, variables) in variables_by_node {
            for (name, value) in variables.iter() {
                self.draft.set_value(Some(lane), at, name, format_value(value));
            }
            self.track_role(EventLocation { lane, at, line }, &variables);
        }

        self.track_messages(at, line, &variables);
        self.mark_action(state, line);
    }

    /// Adds a mark for the action that led to `state`.
    fn mark_action(&mut self, state: &State<'_>, line: LineId) {
        let at = state.number;
        let (name, arguments) = state.action.clone().unwrap_or_else(|| (format!("State {at}"), Vec::new()));
        // The step belongs to a node if its arguments name only that one.
        let named_nodes: BTreeSet<LaneId> =
            arguments.iter().filter_map(|(_, value)| self.nodes.get(value)).copied().collect();
        let lane = if named_nodes.len() == 1 { named_nodes.first().copied() } else { None };
        let arguments: Vec<_> = arguments.iter().map(|(name, value)| format!("{name} = {value}")).collect();
        let text = if arguments.is_empty() { name } else { format!("{name}({})", arguments.join(", ")) };
        self.draft.add_mark(lane, at, MarkKind::Step, &text, line);
    }

    fn track_role(&mut self, location: EventLocation, variables: &[(String, &Value)]) {
        let EventLocation { lane, at, line } = location;
        let term_variable = variables.iter().find(|(name, _)| is_term_name(name));
        let term = term_variable.and_then(|(_, value)| parse_integer(value.get("#bigint").unwrap_or(value)));
        let old_role = self.roles.get(&lane).copied();
        let kind = match variables.iter().find_map(|(_, value)| role_of(value)) {
            Some(kind) => kind,
            None if old_role.is_some() => SpanKind::Unknown,
            None => return,
        };

        let is_leader = kind == SpanKind::Leader;

        if let Some(term) = term {
            let safety = self.safety.get_or_insert_default();
            if is_leader {
                safety.on_leader(&self.draft, location, term);
            }
        }

        let Analysis { spans, leaders, .. } = &mut self.draft.analysis;
        if let Some(old_role) = old_role {
            let span = &mut spans[old_role.span];
            if span.kind == kind && span.term == term {
                return;
            }
            span.until = at;
            if let Some(leadership) = old_role.leadership {
                leaders[leadership].until = Some(at);
            }
        }

        self.roles.insert(lane, CurrentRole { span: spans.len(), leadership: is_leader.then_some(leaders.len()) });
        spans.push(Span { lane, from: at, until: at, kind, term, text: String::new(), lines: vec![line] });
        if is_leader {
            leaders.push(Leadership { term, leader: lane, from: at, until: None, lines: vec![line], ending: None });
        }
    }

    /// Tracks messages: each is sent in the state in which it appears and received in the state in which it disappears.
    fn track_messages(&mut self, at: Timestamp, line: LineId, variables: &[(String, &Value)]) {
        let mut previous_messages = std::mem::take(&mut self.messages);
        for (name, message) in
            variables.iter().flat_map(|(name, value)| collection_items(value).map(move |item| (name, item)))
        {
            let first_field = |names: &[&str]| names.iter().find_map(|name| message.get(name)).map(format_value);
            let node_in_field = |names| self.nodes.get(&first_field(names)?).copied();
            let Some(from) = node_in_field(&SENDER_FIELDS) else { continue };
            let Some(to) = node_in_field(&RECEIVER_FIELDS) else { continue };
            if from == to {
                continue;
            }
            let key = format!("{name} {message}");
            let known_arrow = previous_messages.remove(&key).or_else(|| self.messages.get(&key).copied());
            self.messages.insert(key, known_arrow.unwrap_or(self.draft.analysis.arrows.len()));
            if known_arrow.is_none() {
                let label = first_field(&TYPE_FIELDS).unwrap_or_else(|| name.clone());
                self.draft.add_arrow((from, at), (to, None), &label, vec![line]);
            }
        }

        for index in previous_messages.into_values() {
            let arrow = &mut self.draft.analysis.arrows[index];
            arrow.received = Some(at);
            arrow.lines.push(line);
        }
    }
}
