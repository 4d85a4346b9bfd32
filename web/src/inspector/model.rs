//! Explanations of the selection.
//!
//! The texts come from `causes` and `event_list` in `quorumscope-view`; this module finds the
//! relevant records before the cursor. Searches are bounded, so a long run costs no more than a short one.

use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_core::entry::Entry;
use quorumscope_core::record::{Body, Endpoint, Record};
use quorumscope_core::types::{LogIndex, NodeId, RecordId, Term, Time};
use quorumscope_view::View;
use quorumscope_view::causes::committed::{CommitSupport, commit_support, explain_commit};
use quorumscope_view::causes::role::explain_role;
use quorumscope_view::causes::{self, CausalLink, Explanation, LeaderRounds, leader};
use quorumscope_view::event_list::{self, Importance};
use quorumscope_view::incidents::Incident;
use quorumscope_view::machine_state::replay_node_state;
use quorumscope_view::step::{StepInput, find};
use quorumscope_view::timeline::{Mark, MarkKind, Reader, Timeline};

use super::text;
use crate::debugger;
use crate::model::selection::Selection;

/// The log entries that a replay of a node's state may need, by index and term.
pub type WrittenEntries = LiteMap<(LogIndex, Term), Arc<Entry>>;

/// The inspector's explanations of the selection.
#[derive(Debug, Default)]
pub struct Insight {
    /// Questions and their answers.
    pub explanations: Vec<Explained>,
    /// The causes of the first answer, latest first.
    pub chain: Vec<CausalLink>,
    /// The selected node's latest step in each handler, newest first.
    pub steps: Vec<EventRow>,
    /// The nodes that commit the selected entry, or hold it so far.
    pub support: Option<(LogIndex, CommitSupport)>,
    /// The responses that a leader has received.
    pub rounds: Option<LeaderRounds>,
    /// The selected node's Byzantine behaviour.
    pub attack: Option<AttackState>,
    /// A node's applied index and the contents of its state machine.
    pub state: Option<(LogIndex, Vec<(String, String)>)>,
    /// The reason why the selected message has not been sent yet, if it is sent later.
    pub unsent: Option<UnsentReason>,
    /// The time of the selected node's last record, if it has been silent for long.
    pub silent_since: Option<Time>,
}

/// The reason why a message has not been sent yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsentReason {
    /// The message is sent at this later time.
    Until(Time),
    /// The message is waiting for a disk write on its sender.
    Disk,
}

/// A node's Byzantine behaviour at the cursor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttackState {
    /// The time at which the node became Byzantine.
    pub since: Time,
    /// The time at which the node started its current attacks.
    pub at: Time,
    /// The current attacks, by their names in scenario commands.
    pub attacks: Vec<String>,
    /// The endpoints that the attacks target.
    pub against: Vec<Endpoint>,
}

/// A question and its answer.
#[derive(Debug, PartialEq, Eq)]
pub struct Explained {
    /// The question.
    pub question: String,
    /// The answer.
    pub answer: Explanation,
    /// The time of the described event. `None` if the answer describes the state at the cursor.
    pub at: Option<Time>,
}

/// One line in the list of events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventRow {
    /// The record.
    pub id: RecordId,
    /// The time at which it occurs.
    pub at: Time,
    /// A short description.
    pub text: String,
    /// Whether the event is important enough to be announced to screen readers.
    pub headline: bool,
}

/// The maximum number of records to search backwards. Older records no longer explain the current state.
const SEARCH_LIMIT: u64 = 6_000;
/// The limit for the list of recent events, and for the records around a commit.
const SHORT_SEARCH_LIMIT: u64 = SEARCH_LIMIT / 10;
/// A live node records each heartbeat, so its state is considered stale after this many microseconds without a record.
const SILENCE_THRESHOLD_US: u64 = 2_000_000;
/// The maximum number of causes listed for an event.
const MAX_CAUSES: usize = 12;
/// The maximum number of steps listed for a node.
const MAX_STEPS: usize = 5;

/// Explains `selection` at a position. `manual_crashes` lists the crashes that the user requested.
#[must_use]
pub fn explain_selection(
    timeline: &Reader<'_>,
    written_entries: &WrittenEntries,
    view: &View,
    position: u64,
    selection: Option<Selection>,
    manual_crashes: &[(Time, NodeId)],
    incidents: &[Incident],
) -> Insight {
    let mut insight = Insight::default();
    explain_leader_change(&mut insight, timeline, view, position, selection, incidents);

    // The record whose causes are listed.
    let mut origin = None;
    match selection {
        Some(Selection::Node(node)) => {
            let decided_entry = |index| written_entries.get(&(index, *view.decided.get(&index)?)).cloned();
            insight.state = replay_node_state(view, node, decided_entry);
            origin = explain_node(&mut insight, timeline, view, position, node, manual_crashes);
        }
        Some(Selection::Entry(node, index)) => explain_entry(&mut insight, timeline, view, position, node, index),
        Some(selected @ (Selection::Message(id, _) | Selection::Record(id))) => {
            if let Selection::Message(id, copy) = selected {
                insight.unsent = unsent_reason(timeline, view, position, id, copy);
            }
            // A future record is not explained yet.
            if timeline.find(id).is_some_and(|record_position| record_position >= position) {
                return insight;
            }
            origin = Some(id);
            explain_record(&mut insight, timeline, view, position, id);
        }
        Some(Selection::Link(..) | Selection::Client(_)) | None => {}
    }

    let lookup = |id: RecordId| timeline.record_by_id(id);
    if insight.chain.is_empty()
        && let Some(origin) = origin
        && let Some(chain) = causes::causal_chain(origin, view.protocol_name(), lookup, &view.names)
    {
        insight.chain = chain.links.into_iter().skip(1).take(MAX_CAUSES).collect();
    }
    insight
}

/// Explains the last change of leader, if it concerns the selection.
fn explain_leader_change(
    insight: &mut Insight,
    timeline: &Reader<'_>,
    view: &View,
    position: u64,
    selection: Option<Selection>,
    incidents: &[Incident],
) {
    let Some((old_leader, new_leader)) = leader_change(timeline, view, selection) else { return };
    let records = records_at_election(timeline, position, new_leader);
    let lookup = |id: RecordId| timeline.record_by_id(id);
    if let Some(change) =
        leader::explain_leader_change(records, lookup, view.protocol_name(), old_leader, new_leader, &view.names)
    {
        insight.chain = change.causes;
        let question = text::LEADER_CHANGE_QUESTION.into();
        insight.explanations.push(Explained { question, answer: change.explanation, at: Some(change.at) });
    }

    // A node reports its pause only afterwards, so the records up to the election do not show it.
    let Some(node) = view.nodes.get(&new_leader) else { return };
    if let Some(incident) =
        incidents.iter().rfind(|incident| incident.new_leaders.contains(&(new_leader, node.status.term)))
    {
        let answer = Explanation { sentence: [&incident.text, "."].concat(), ..Explanation::default() };
        insight.explanations.push(Explained { question: text::INCIDENT_QUESTION.into(), answer, at: None });
    }
}

/// Explains a node's role and epoch, and lists its latest steps. Returns the record behind the first of these answers.
fn explain_node(
    insight: &mut Insight,
    timeline: &Reader<'_>,
    view: &View,
    position: u64,
    node: NodeId,
    manual_crashes: &[(Time, NodeId)],
) -> Option<RecordId> {
    let lookup = |id: RecordId| timeline.record_by_id(id);
    insight.attack = attack_state(timeline, position, node);
    insight.silent_since = silent_since(timeline, position, node);
    insight.rounds =
        (view.presentation().leader_rounds)(&mut newest_first(timeline, position, SEARCH_LIMIT), &lookup, view, node);

    // The reason why a node cannot vote may be older than the search window, so find it through the marks.
    let mut epochs = marked_records(timeline, position, MarkKind::Epoch);
    let crashes = marked_records(timeline, position, MarkKind::Crash).rev();
    let first_record = core::iter::once(0).filter_map(|first| timeline.record(first));
    let older_records = crashes.chain(epochs.clone().rev()).chain(first_record);
    let role = explain_role(newest_first(timeline, position, SEARCH_LIMIT).chain(older_records), lookup, view, node);

    let mut origin = None;
    // A leader that replaced another one is already explained.
    if let Some(mut answer) = role
        && (insight.explanations.is_empty() || view.leader() != Some(node))
    {
        let record = lookup(answer.record);
        if let Some(record) = record
            && manual_crashes.iter().any(|(at, target)| is_requested_crash(record, *target, *at))
        {
            answer.explanation.sentence = text::crashed_by_user(node, &view.names);
        }
        origin = Some(answer.record);
        let at = record.map(|record| record.at);
        insight.explanations.push(Explained {
            question: text::role_question(view, node),
            answer: answer.explanation,
            at,
        });
    }

    // The start of the epoch may be older than the search window, so find it through its mark.
    if let Some(record) = epochs.next_back() {
        origin.get_or_insert(record.id);
        let answer = causes::explain(record, view.protocol_name(), lookup, &view.names);
        insight.explanations.push(Explained { question: text::voters_question(view), answer, at: Some(record.at) });
    }

    for record in find::latest_steps_of_node(timeline, position, node, MAX_STEPS) {
        let text = debugger::text::step_title(node, &StepInput::from_first_record(timeline, record).name, &view.names);
        insight.steps.push(EventRow { id: record.id, at: record.at, text, headline: false });
    }
    origin
}

/// Explains why a node's entry at `index` is committed, or why it is not.
fn explain_entry(
    insight: &mut Insight,
    timeline: &Reader<'_>,
    view: &View,
    position: u64,
    node: NodeId,
    index: LogIndex,
) {
    let records = || newest_first(timeline, position, SEARCH_LIMIT).chain(records_around_commit(timeline, index));
    let Some(answer) = explain_commit(records(), view, node, index) else { return };
    let term = view.nodes.get(&node).and_then(|node| node.term_at(index));
    insight.support = term.map(|term| (index, commit_support(records(), view, index, term)));
    let question = text::commit_question(index, is_committed(view, node, index));
    insight.explanations.push(Explained { question, answer, at: None });
}

/// Explains what happened in the record `id`.
fn explain_record(insight: &mut Insight, timeline: &Reader<'_>, view: &View, position: u64, id: RecordId) {
    let lookup = |id: RecordId| timeline.record_by_id(id);
    let Some(record) = lookup(id) else { return };
    insight.explanations.push(Explained {
        question: text::EVENT_QUESTION.into(),
        answer: causes::explain(record, view.protocol_name(), lookup, &view.names),
        at: Some(record.at),
    });

    // Explain a commit by the replicas that store the entry, or by its proofs.
    if let Body::Decided { index, .. } = record.body
        && let Some(node) = view.nodes.keys().copied().find(|node| is_committed(view, *node, index))
        && let Some(answer) = explain_commit(newest_first(timeline, position, SEARCH_LIMIT), view, node, index)
    {
        insight.explanations = vec![Explained { question: text::commit_question(index, true), answer, at: None }];
    }
}

/// At most `limit` records before the position `end`, newest first.
fn newest_first<'a>(timeline: &'a Reader<'_>, end: u64, limit: u64) -> impl Iterator<Item = &'a Record> {
    (end.saturating_sub(limit)..end).rev().filter_map(|position| timeline.record(position))
}

/// The previous and the current leader, if the change needs explaining: one of them is selected, or nothing is selected
/// and leaders do not rotate.
fn leader_change(timeline: &Reader<'_>, view: &View, selection: Option<Selection>) -> Option<(NodeId, NodeId)> {
    let mut leaders = timeline.terms().iter().rev().filter(|band| band.from <= view.at).map(|band| band.leader);
    let new_leader = leaders.next().filter(|leader| view.leader() == Some(*leader))?;
    let old_leader = leaders.next().filter(|leader| *leader != new_leader)?;
    let is_relevant = match selection {
        Some(Selection::Node(node)) => {
            node == new_leader || (node == old_leader && !view.presentation().rotates_leaders)
        }
        Some(_) => false,
        None => !view.presentation().rotates_leaders,
    };
    if is_relevant { Some((old_leader, new_leader)) } else { None }
}

/// The time of a node's last record before a position, if that was long before the newest record there.
fn silent_since(timeline: &Reader<'_>, position: u64, node: NodeId) -> Option<Time> {
    let now = timeline.record(position.checked_sub(1)?)?.at;
    let last_record = timeline.record(timeline.last_record_of(node, position)?)?;
    let silence = now - last_record.at;
    if silence.0 > SILENCE_THRESHOLD_US { Some(last_record.at) } else { None }
}

/// The records up to the moment at which a node last became leader before a position, newest first.
fn records_at_election<'a>(
    timeline: &'a Reader<'_>,
    position: u64,
    leader: NodeId,
) -> impl Iterator<Item = &'a Record> {
    let now = position.checked_sub(1).and_then(|last| timeline.record(last)).map_or(Time(0), |record| record.at);
    let band = timeline.terms().iter().rfind(|band| band.leader == leader && band.from <= now);
    let election = band.map_or(0, |band| timeline.position_at(band.from).min(position));
    newest_first(timeline, election, SEARCH_LIMIT)
}

/// Returns the records around the commit of an entry, newest first, including entries committed with it.
fn records_around_commit<'a>(timeline: &'a Reader<'_>, index: LogIndex) -> impl Iterator<Item = &'a Record> {
    /// The number of records after the decision that may belong to the same commit.
    const RECORDS_AFTER: u64 = 60;
    let end = timeline.decision(index).map_or(0, |position| position + RECORDS_AFTER);
    newest_first(timeline, end, SHORT_SEARCH_LIMIT)
}

fn is_committed(view: &View, node: NodeId, index: LogIndex) -> bool {
    let Some(node) = view.nodes.get(&node) else { return false };
    let has_decided_entry = view.decided.get(&index).is_some_and(|term| node.term_at(index) == Some(*term));
    has_decided_entry || (node.known_commit() >= index && node.last_index() >= index)
}

/// Whether a record is the crash that the user requested at a time. A live cluster reacts with a delay.
fn is_requested_crash(record: &Record, node: NodeId, at: Time) -> bool {
    const MAX_DELAY_US: u64 = 2_000_000;
    let is_soon_after = at <= record.at && record.at.0 <= at.0.saturating_add(MAX_DELAY_US);
    record.node == Some(node) && matches!(record.body, Body::Crashed { .. }) && is_soon_after
}

/// Returns the reason why a copy of a message has not been sent at `position`, or `None` if it has.
fn unsent_reason(timeline: &Reader<'_>, view: &View, position: u64, id: RecordId, copy: u32) -> Option<UnsentReason> {
    // A message that the network drops at once has no departure.
    let after_send = || timeline.find(id).map(|record| record + 1);
    let departure = timeline.departure(id, copy).or_else(after_send)?;
    if departure <= position {
        return None;
    }
    if view.nodes.values().any(|node| node.waiting.contains_key(&id)) {
        return Some(UnsentReason::Disk);
    }
    Some(UnsentReason::Until(timeline.record(departure.checked_sub(1)?)?.at))
}

/// Returns the records of the marks of one kind before `position`, oldest first.
fn marked_records<'a>(
    timeline: &'a Reader<'_>,
    position: u64,
    kind: MarkKind,
) -> impl DoubleEndedIterator<Item = &'a Record> + Clone {
    let marks = timeline.marks().iter().filter(move |mark| mark.kind == kind && mark.position <= position);
    marks.filter_map(|mark| timeline.record(mark.position.checked_sub(1)?))
}

/// Returns a node's current Byzantine behaviour. The latest command wins, and a node never becomes honest again.
fn attack_state(timeline: &Reader<'_>, position: u64, node: NodeId) -> Option<AttackState> {
    let mut state: Option<AttackState> = None;
    for record in marked_records(timeline, position, MarkKind::Byzantine).filter(|record| record.node == Some(node)) {
        if let Body::BecameByzantine { attacks, against } = &record.body {
            let since = state.as_ref().map_or(record.at, |before| before.since);
            state = Some(AttackState { since, at: record.at, attacks: attacks.clone(), against: against.clone() });
        }
    }
    state
}

/// The time of the latest record before `position` that appears in the event list or has a major mark, or else zero.
pub(crate) fn latest_event_time(timeline: &Timeline, position: u64) -> Time {
    let reader = timeline.reader();
    let mut recent_records = newest_first(&reader, position, SHORT_SEARCH_LIMIT);
    if let Some(listed) = recent_records.find(|record| event_row(timeline, record).is_some()) {
        return listed.at;
    }
    let passed_count = timeline.marks().partition_point(|mark| mark.position <= position);
    let passed_marks = timeline.marks().get(..passed_count).unwrap_or_default();
    let is_major = |mark: &&Mark| !matches!(mark.kind, MarkKind::Commit | MarkKind::Gap | MarkKind::SnapshotTaken);
    passed_marks.iter().rfind(is_major).map_or(Time(0), |mark| mark.at)
}

/// Returns the event list row for a record, if it has one.
pub(crate) fn event_row(timeline: &Timeline, record: &Record) -> Option<EventRow> {
    let reader = timeline.reader();
    let lookup = |id: RecordId| reader.record_by_id(id);
    let line = event_list::event_line(record, timeline.protocol(), lookup, timeline.names())?;
    Some(EventRow { id: record.id, at: record.at, text: line.text, headline: line.importance == Importance::Headline })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_lab::scenario::{Run, Scenario};

    fn run_to_timeline(scenario: &str) -> Timeline {
        let mut run = Run::new(&Scenario::from_toml(scenario).expect("a scenario")).expect("it can run");
        run.run_to_end();
        let mut timeline = Timeline::new();
        timeline.push(run.take_records());
        timeline
    }

    fn run_five_nodes(until: &str, steps: &[(&str, &str)]) -> Timeline {
        let steps: Vec<_> = steps.iter().map(|(at, step)| format!("[[step]]\nat = \"{at}\"\n{step}\n")).collect();
        run_to_timeline(&format!("protocol = \"raft\"\nnodes = 5\nseed = 4\nuntil = \"{until}\"\n{}", steps.concat()))
    }

    #[test]
    fn leader_change_explanation_ignores_later_elections() {
        let transfers = [("1s", "n1"), ("1500ms", "n2"), ("2s", "n1"), ("2500ms", "n2")];
        let steps = transfers.map(|(at, to)| (at, format!("transfer = {{ to = \"{to}\" }}")));
        let mut timeline = run_five_nodes("3s", &steps.each_ref().map(|(at, step)| (*at, step.as_str())));
        let position = timeline.position_at(Time(1_900_000));
        let view = timeline.view_at(position).clone();
        let insight =
            explain_selection(&timeline.reader(), &WrittenEntries::default(), &view, position, None, &[], &[]);
        let at = insight.explanations[0].at.expect("it has a time");
        assert!((1_500_000..1_900_000).contains(&at.0), "{:?}", insight.explanations);
    }
}
