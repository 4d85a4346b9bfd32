//! Explanations of the selection, and the list of recent events.
//!
//! The texts come from the lab crate (`presentation::explanation`, `presentation::narrate`); this module finds the
//! relevant records before the cursor. Searches are bounded, so a long run costs no more than a short one.

use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_core::entry::Entry;
use quorumscope_core::record::{Body, Endpoint, Record};
use quorumscope_core::types::{LogIndex, NodeId, RecordId, Term, Time};
use quorumscope_lab::presentation::explanation::committed::{CommitSupport, explain_commit, support};
use quorumscope_lab::presentation::explanation::role::explain_role;
use quorumscope_lab::presentation::explanation::{self, CausalLink, Explanation, LeaderRounds, leader};
use quorumscope_lab::presentation::narrate::{self, Importance};
use quorumscope_lab::presentation::state::state_of;
use quorumscope_lab::presentation::step::{StepInput, find};
use quorumscope_lab::presentation::timeline::{Mark, MarkKind, Timeline};
use quorumscope_lab::view::View;

use super::selection::Selection;
use crate::words::insight as words;

/// Every log entry ever written, by index and term.
pub type WrittenEntries = LiteMap<(LogIndex, Term), Arc<Entry>>;

/// The inspector's explanations of the selection.
#[derive(Debug, Default)]
pub struct Insight {
    /// Questions and their answers.
    pub why: Vec<Explained>,
    /// The causes of the first answer, latest first.
    pub chain: Vec<CausalLink>,
    /// The selected node's latest step in each handler, newest first.
    pub steps: Vec<EventRow>,
    /// The nodes that commit the selected entry, or hold it so far.
    pub support: Option<(LogIndex, CommitSupport)>,
    /// The responses that a leader has received.
    pub rounds: Option<LeaderRounds>,
    /// The selected node's Byzantine behaviour.
    pub lies: Option<AttackState>,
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
const SEARCHED: u64 = 6_000;
/// A live node records each heartbeat, so its state is considered stale after this many microseconds without a record.
const SILENT_US: u64 = 2_000_000;
/// The maximum number of causes listed for an event.
const LINKS: usize = 12;
/// The maximum number of steps listed for a node.
const STEPS: usize = 5;

/// Explains `selection` at a position.
#[must_use]
pub fn about(
    timeline: &Timeline,
    written: &WrittenEntries,
    view: &View,
    position: u64,
    selection: Option<Selection>,
    by_hand: &[(Time, NodeId)],
) -> Insight {
    let lookup = |id: RecordId| timeline.find(id).and_then(|found| timeline.record(found));
    let newest_first = || (position.saturating_sub(SEARCHED)..position).rev().filter_map(|at| timeline.record(at));
    let mut insight = Insight::default();
    let mut origin = None;
    let why = |question, answer: explanation::ExplainedRecord| {
        let at = lookup(answer.record).map(|record| record.at);
        Explained { question, answer: answer.explanation, at }
    };
    if let Some((before, now)) = leader_change(timeline, view, selection)
        && let Some(change) = leader::explain_leader_change(
            records_at_election(timeline, position, now),
            lookup,
            view.protocol_name(),
            before,
            now,
        )
    {
        insight.chain = change.causes;
        let question = words::LEADER_CHANGED.into();
        insight.why.push(Explained { question, answer: change.explanation, at: Some(change.at) });
    }
    match selection {
        Some(Selection::Node(node)) => {
            let earlier = |index| written.get(&(index, *view.decided.get(&index)?)).cloned();
            insight.state = state_of(view, node, earlier);
            insight.lies = lies(timeline, position, node);
            insight.silent_since = silent_since(timeline, position, node);
            insight.rounds = (view.presentation().rounds)(&mut newest_first(), &lookup, view, node);
            // The reason why a node cannot vote may be older than the search window, so find it through the marks.
            let epochs: Vec<&Record> = marked(timeline, position, MarkKind::Epoch).collect();
            let mut crashes: Vec<&Record> = marked(timeline, position, MarkKind::Crash).collect();
            crashes.reverse();
            let earlier = crashes.into_iter().chain(epochs.iter().rev().copied()).chain(timeline.record(0));
            let role = explain_role(newest_first().chain(earlier), lookup, view, node);
            // A leader that replaced another one is already explained.
            if let Some(mut answer) = role.filter(|_| insight.why.is_empty() || view.leader() != Some(node)) {
                let crashed = |(at, of): &(Time, NodeId)| {
                    lookup(answer.record).is_some_and(|record| crashed_by(record, *of, *at))
                };
                if by_hand.iter().any(crashed) {
                    answer.explanation.sentence = words::by_hand(node);
                }
                origin = Some(answer.record);
                insight.why.push(why(words::role(view, node), answer));
            }
            // The start of the epoch may be older than the search window, so find it through its mark.
            if let Some(record) = epochs.last() {
                origin.get_or_insert(record.id);
                let answer = explanation::explain(record, view.protocol_name(), lookup);
                insight.why.push(Explained { question: words::voters(view), answer, at: Some(record.at) });
            }
            for record in find::latest_of_node(timeline, position, node, STEPS) {
                let text = crate::words::stepper::title(node, &StepInput::of(timeline, record).name);
                insight.steps.push(EventRow { id: record.id, at: record.at, text, headline: false });
            }
        }
        Some(Selection::Entry(node, index)) => {
            let records = || newest_first().chain(since_committed(timeline, index));
            if let Some(answer) = explain_commit(records(), view, node, index) {
                let term = view.nodes.get(&node).and_then(|node| node.term_at(index));
                insight.support = term.map(|term| (index, support(records(), view, index, term)));
                insight.why.push(Explained {
                    question: words::committed(index, is_committed(view, node, index)),
                    answer,
                    at: None,
                });
            }
        }
        Some(selected @ (Selection::Message(id, _) | Selection::Record(id))) => {
            if let Selection::Message(id, copy) = selected {
                insight.unsent = unsent(timeline, view, position, id, copy);
            }
            // A future record is not explained yet.
            if timeline.find(id).is_some_and(|found| found >= position) {
                return insight;
            }
            origin = Some(id);
            if let Some(record) = lookup(id) {
                insight.why.push(Explained {
                    question: words::HAPPENED.into(),
                    answer: explanation::explain(record, view.protocol_name(), lookup),
                    at: Some(record.at),
                });
                // Explain a commit by the replicas that store the entry, or by its proofs.
                if let Body::Decided { index, .. } = record.body
                    && let Some(node) = view.nodes.keys().copied().find(|node| is_committed(view, *node, index))
                    && let Some(answer) = explain_commit(newest_first(), view, node, index)
                {
                    insight.why = vec![Explained { question: words::committed(index, true), answer, at: None }];
                }
            }
        }
        Some(Selection::Link(..) | Selection::Client(_)) | None => {}
    }
    if let Some(chain) =
        origin.filter(|_| insight.chain.is_empty()).and_then(|id| explanation::chain(id, view.protocol_name(), lookup))
    {
        insight.chain = chain.links.into_iter().skip(1).take(LINKS).collect();
    }
    insight
}

/// The previous and the current leader, if the change needs explaining: one of them is selected, or nothing is selected
/// and leaders do not rotate.
fn leader_change(timeline: &Timeline, view: &View, selection: Option<Selection>) -> Option<(NodeId, NodeId)> {
    let mut bands = timeline.terms().iter().rev().filter(|band| band.from <= view.at).map(|band| band.leader);
    let now = bands.next().filter(|now| view.leader() == Some(*now))?;
    let before = bands.next().filter(|before| *before != now)?;
    let asked = match selection {
        Some(Selection::Node(node)) => node == now || node == before && !view.presentation().rotates,
        Some(_) => false,
        None => !view.presentation().rotates,
    };
    asked.then_some((before, now))
}

/// The time of a node's last record before a position, if that was long before the newest record there.
fn silent_since(timeline: &Timeline, position: u64, node: NodeId) -> Option<Time> {
    let now = timeline.record(position.checked_sub(1)?)?.at;
    let mut newest_first =
        (position.saturating_sub(SEARCHED * 10)..position).rev().filter_map(|at| timeline.record(at));
    // Skip `Dropped` records: the sender emits them, but with the receiver's node ID.
    let last = newest_first.find(|record| record.node == Some(node) && !matches!(record.body, Body::Dropped { .. }))?;
    ((now - last.at).0 > SILENT_US).then_some(last.at)
}

/// The records up to the moment at which a node last became leader before a position, newest first.
fn records_at_election(timeline: &Timeline, position: u64, leader: NodeId) -> impl Iterator<Item = &Record> {
    let now = position.checked_sub(1).and_then(|last| timeline.record(last)).map_or(Time(0), |record| record.at);
    let band = timeline.terms().iter().rfind(|band| band.leader == leader && band.from <= now);
    let position = band.map_or(0, |band| timeline.position_at(band.from).min(position));
    (position.saturating_sub(SEARCHED)..position).rev().filter_map(|at| timeline.record(at))
}

/// Returns the records around the commit of an entry, newest first, including entries committed with it.
fn since_committed(timeline: &Timeline, index: LogIndex) -> impl Iterator<Item = &Record> {
    let is_it = |record: &&Record| matches!(record.body, Body::Decided { index: of, .. } if of == index);
    let decided = marked(timeline, timeline.len(), MarkKind::Commit).find(is_it).and_then(|it| timeline.find(it.id));
    let end = decided.map_or(0, |decided| decided + SEARCHED / 100);
    (end.saturating_sub(SEARCHED / 10)..end).rev().filter_map(|at| timeline.record(at))
}

fn is_committed(view: &View, node: NodeId, index: LogIndex) -> bool {
    let Some(here) = view.nodes.get(&node) else { return false };
    let decided = view.decided.get(&index).is_some_and(|term| here.term_at(index) == Some(*term));
    decided || here.status.commit >= index && here.last_index() >= index
}

/// Whether a record is the crash that the user requested at a time. A live cluster reacts with a delay.
fn crashed_by(record: &Record, node: NodeId, at: Time) -> bool {
    /// In microseconds.
    const MOMENT: u64 = 2_000_000;
    let soon = at <= record.at && record.at.0 <= at.0.saturating_add(MOMENT);
    record.node == Some(node) && matches!(record.body, Body::Crashed { .. }) && soon
}

/// Returns the reason why a copy of a message has not been sent at `position`, or `None` if it has.
fn unsent(timeline: &Timeline, view: &View, position: u64, id: RecordId, copy: u32) -> Option<UnsentReason> {
    // A message that the network drops at once has no departure.
    let sent = || timeline.find(id).map(|record| record + 1);
    let left = timeline.departure(id, copy).or_else(sent).filter(|left| *left > position)?;
    if view.nodes.values().any(|node| node.waiting.contains_key(&id)) {
        return Some(UnsentReason::Disk);
    }
    Some(UnsentReason::Until(timeline.record(left.checked_sub(1)?)?.at))
}

/// Returns the records of the marks of one kind before `position`, oldest first.
fn marked(timeline: &Timeline, position: u64, kind: MarkKind) -> impl Iterator<Item = &Record> {
    let marks = timeline.marks().iter().filter(move |mark| mark.kind == kind && mark.position <= position);
    marks.filter_map(|mark| timeline.record(mark.position.checked_sub(1)?))
}

/// Returns a node's current Byzantine behaviour. The latest command wins, and a node never becomes honest again.
fn lies(timeline: &Timeline, position: u64, node: NodeId) -> Option<AttackState> {
    let mut state: Option<AttackState> = None;
    for record in marked(timeline, position, MarkKind::Lie).filter(|record| record.node == Some(node)) {
        if let Body::BecameByzantine { attacks, against } = &record.body {
            let since = state.as_ref().map_or(record.at, |before| before.since);
            state = Some(AttackState { since, at: record.at, attacks: attacks.clone(), against: against.clone() });
        }
    }
    state
}

/// The latest events before a position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LatestEvents {
    /// The time of the latest event that has a description, or zero.
    pub at: Time,
    /// The description of the latest major event, however many heartbeats have passed since.
    pub headline: Option<String>,
}

/// Returns the latest events before `position`.
#[must_use]
pub fn latest_events(timeline: &Timeline, position: u64) -> LatestEvents {
    let mut lines = events_before(timeline, position).peekable();
    let at = lines.peek().map_or(Time(0), |line| line.at);
    LatestEvents { at, headline: lines.find(|line| line.headline).map(|line| line.text) }
}

/// The recent events before `position`, newest first, followed by those that have a mark on the timeline.
pub(super) fn events_before(timeline: &Timeline, position: u64) -> impl Iterator<Item = EventRow> {
    let recent = (position.saturating_sub(SEARCHED / 10)..position).rev();
    let recent = recent.filter_map(|at| line(timeline, timeline.record(at)?));
    let passed = timeline.marks().partition_point(|mark| mark.position <= position);
    let marks = timeline.marks().get(..passed).unwrap_or_default().iter().rev();
    let marks = marks.filter(|mark| !matches!(mark.kind, MarkKind::Commit | MarkKind::Gap | MarkKind::SnapshotTaken));
    recent.chain(marks.filter_map(|mark| turn(timeline, mark)))
}

/// The line that describes a mark: that of its own record, or of a note by its node in the same event.
fn turn(timeline: &Timeline, mark: &Mark) -> Option<EventRow> {
    /// An upper bound on the notes that a node emits in one event before its status record.
    const NOTES: u64 = 64;
    let own = timeline.record(mark.position.checked_sub(1)?)?;
    let event = (mark.position.saturating_sub(NOTES)..mark.position).rev();
    let event = event.filter_map(|at| timeline.record(at)).take_while(|record| record.at == own.at);
    let related = event.filter(|record| record.id == own.id || record.node == own.node && record.cause == own.cause);
    related.filter_map(|record| line(timeline, record)).find(|line| line.headline)
}

/// Returns the event list line for a record, if it has one.
pub(super) fn line(timeline: &Timeline, record: &Record) -> Option<EventRow> {
    let lookup = |id: RecordId| timeline.find(id).and_then(|found| timeline.record(found));
    let line = narrate::line(record, timeline.protocol(), lookup)?;
    Some(EventRow { id: record.id, at: record.at, text: line.text, headline: line.importance == Importance::Headline })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_lab::scenario::{Run, Scenario};

    fn run(scenario: &str) -> Timeline {
        let mut run = Run::new(&Scenario::from_toml(scenario).expect("a scenario")).expect("it can run");
        run.run_to_end();
        let mut timeline = Timeline::new();
        timeline.push(run.take_records());
        timeline
    }

    #[test]
    fn headline_outlasts_thousands_of_heartbeats() {
        let timeline = of_five("20s", &[("1s", "crash = \"leader\"")]);
        let headline = |at| latest_events(&timeline, timeline.position_at(Time(at))).headline.unwrap_or_default();
        assert!(!headline(900_000).contains(" crashed"));
        assert!(headline(1_001_000).contains(" crashed"));
        assert!(headline(20_000_000).contains(" became leader in term"));
    }

    fn of_five(until: &str, steps: &[(&str, &str)]) -> Timeline {
        let steps: Vec<_> = steps.iter().map(|(at, step)| format!("[[step]]\nat = \"{at}\"\n{step}\n")).collect();
        run(&format!("protocol = \"raft\"\nnodes = 5\nseed = 4\nuntil = \"{until}\"\n{}", steps.concat()))
    }

    #[test]
    fn leader_change_explanation_ignores_later_elections() {
        let transfers = [("1s", "n1"), ("1500ms", "n2"), ("2s", "n1"), ("2500ms", "n2")];
        let steps = transfers.map(|(at, to)| (at, format!("transfer = {{ to = \"{to}\" }}")));
        let mut timeline = of_five("3s", &steps.each_ref().map(|(at, step)| (*at, step.as_str())));
        let position = timeline.position_at(Time(1_900_000));
        let view = timeline.view_at(position).clone();
        let insight = about(&timeline, &WrittenEntries::default(), &view, position, None, &[]);
        let at = insight.why[0].at.expect("it has a time");
        assert!((1_500_000..1_900_000).contains(&at.0), "{:?}", insight.why);
    }
}
