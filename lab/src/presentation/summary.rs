//! Summarizes a run in a few lines.
//!
//! A [`Summary`] ranks the narrator's episodes, the responses to clients, and the headlines of the remaining records.
//! [`select`] keeps the best. Each repetition of a kind of event ranks lower than the previous one, so that a hundred
//! requests do not hide one crash.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorumscope_core::event::Event;
use quorumscope_core::record::{
    Body, ClientOperation, ConditionKind, OperationResult, Record, Role, StatusChange, Verdict,
};
use quorumscope_core::replica::evidence;
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Term, Time};

use super::describe::Description;
use super::narrate;
use super::narration::{Conditions, Episode, Narrator, Topic};
use super::operator::OperatorOutcome;
use super::record::describe_result;
use super::timeline::MarkKind;
use crate::protocols::ProtocolName;
use crate::text::text;
use crate::view::View;

/// The rank of the first fault, leader change or other turning point of its kind.
pub const MAJOR_RANK: usize = 1;
/// The rank of the first response after a turning point.
const RESPONSE_RANK: usize = 3;
/// The rank of the first scripted change of its kind, such as a forced timeout. Its effects matter more.
const CONDITION_RANK: usize = 4;
/// The rank of the first of any other kind of headline.
const MINOR_RANK: usize = 6;

/// This many successive leaders share a rank, because an omitted one makes the events after it hard to follow.
const LEADERS_PER_RANK: usize = 3;

/// The narrator remembers between one and two times this many records.
const NARRATED_RECORDS: u64 = 16_384;

/// One line of a summary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SummaryEvent {
    /// The event's time.
    pub at: Time,
    /// The text, without a full stop.
    pub text: String,
    /// Events of a lower rank are selected first.
    pub rank: usize,
}

/// The events that count as repetitions of each other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EventKind {
    Leader,
    Episode(Topic),
    Cut,
    Heal,
    Condition(ConditionKind),
    /// Any other headline, by its `Description::headline_kind`.
    Headline(&'static str),
}

/// Returns the `count` events of the lowest ranks, in the order of time.
#[must_use]
pub fn select(events: &[SummaryEvent], count: usize) -> Vec<&SummaryEvent> {
    let mut selected: Vec<_> = events.iter().enumerate().collect();
    selected.sort_by_key(|(_, event)| (event.rank, event.at));
    selected.truncate(count);
    selected.sort_by_key(|(position, event)| (event.at, *position));
    selected.into_iter().map(|(_, event)| event).collect()
}

/// Collects the notable events of a simulated run while it runs. An outline of the records is enough.
///
/// Violations, epochs (`voters`) and responses to an operator (`operator`) are left to the caller.
#[derive(Default)]
pub struct Summary {
    narrator: Narrator,
    /// The roles, the faults and the voters. It has no logs and no messages, because an outline lacks them.
    view: View,
    /// The number of records that the narrator has read.
    narrated_count: u64,
    /// The position in `events` of each episode, by the position of its first record.
    episode_lines: BTreeMap<u64, usize>,
    /// The leader that the narrator has just announced, until its status follows.
    announced_leader: Option<NodeId>,
    /// The run's first record, which lists the nodes.
    began_record: Option<Record>,
    /// The time and the operation of each request that has no result yet.
    pending_requests: BTreeMap<(ClientId, RequestNumber), (Time, Arc<ClientOperation>)>,
    events: Vec<SummaryEvent>,
    /// The number of events of each kind.
    repetitions: BTreeMap<EventKind, usize>,
    /// The headlines of a Byzantine protocol so far, without the replica's name.
    reported_headlines: BTreeSet<String>,
    named_leaders: BTreeSet<(NodeId, Term)>,
    /// The position in `events` of the latest leader, unless leaders rotate.
    last_leader: Option<usize>,
    /// The position in `events` of the latest list of cut links.
    last_cut: Option<usize>,
    /// Whether a leader was named since the last turning point.
    has_named_leader: bool,
    /// The number of responses since the last turning point.
    response_count: usize,
}

impl Summary {
    /// Adds the run's next record.
    pub fn push(&mut self, record: &Record, protocol: ProtocolName) {
        if let Some(episode) = self.narrate(record) {
            self.add_episode(episode, protocol);
        } else if let Body::Began(_) = &record.body {
            self.began_record = Some(record.clone());
        } else if let Body::RequestSent { client, number, operation, .. } = &record.body {
            if !operation.opens_session() {
                self.pending_requests.entry((*client, *number)).or_insert_with(|| (record.at, Arc::clone(operation)));
            }
        } else if let Body::Status(StatusChange { status, .. }) = &record.body {
            if protocol.is_bft() && status.role == Role::Leader {
                self.add_leader(record, status.term, protocol);
            }
        } else if let Body::RequestCompleted { client, number, verdict, result } = &record.body
            && let Some((_, operation)) = self.pending_requests.remove(&(*client, *number))
        {
            self.add_response(record.at, describe_response(*client, &operation, *verdict, result));
        } else if let Some(headline_kind) = narrate::headline_kind(record, protocol)
            && !is_omitted(record)
        {
            let lookup = |id| self.began_record.as_ref().filter(|began_record| began_record.id == id);
            if let Some(line) = narrate::event_line(record, protocol, lookup) {
                self.add_headline(record, event_kind(record, headline_kind), line.text, protocol);
            }
        }
    }

    /// Returns the notable events, once the run has ended.
    #[must_use]
    pub fn finish(mut self) -> Vec<SummaryEvent> {
        for (index, ((client, _), (at, operation))) in self.pending_requests.into_iter().enumerate() {
            let rank = RESPONSE_RANK + index;
            let text = text!("{client} sent “{operation}”, which has no result by the end", client, operation);
            self.events.push(SummaryEvent { at, text, rank });
        }
        // However many leaders came before, the last one is part of the outcome.
        if let Some(event) = self.last_leader.and_then(|position| self.events.get_mut(position)) {
            event.rank = 0;
        }
        self.events
    }

    /// Returns the episode that `record` begins or continues. Faults keep the terms of the scenario file instead.
    fn narrate(&mut self, record: &Record) -> Option<Episode> {
        if !is_about_nodes(record) {
            return None;
        }
        let position = self.narrated_count;
        self.narrated_count += 1;
        if position.is_multiple_of(NARRATED_RECORDS) {
            self.narrator.forget_before(position.saturating_sub(NARRATED_RECORDS));
        }
        self.narrator.observe(position, record, &self.view);
        self.view.fold(record);

        // The records do not say which rules are on, so the lines must not rely on any.
        let conditions = Conditions { has_rules_off: true, ..Conditions::default() };
        let episode = self.narrator.episode_of(position, &self.view, conditions)?;
        let is_reported_otherwise = matches!(episode.topic, Topic::Fault | Topic::Reconfiguration);
        if is_reported_otherwise { None } else { Some(episode) }
    }

    fn add_episode(&mut self, episode: Episode, protocol: ProtocolName) {
        let Episode { position, at, topic, new_leader, text } = episode;
        if let Some(earlier) = self.episode_lines.get(&position).and_then(|line| self.events.get_mut(*line)) {
            earlier.text = text;
            return;
        }
        self.episode_lines.insert(position, self.events.len());

        if new_leader.is_none() {
            let rank = if matches!(topic, Topic::SnapshotTransfer | Topic::Lie) { MAJOR_RANK } else { MINOR_RANK };
            return self.add_event(at, EventKind::Episode(topic), text, rank);
        }
        if !protocol.presentation().rotates_leaders {
            self.last_leader = Some(self.events.len());
        }
        self.announced_leader = new_leader;
        self.has_named_leader = true;
        self.response_count = 0;
        self.add_event(at, EventKind::Leader, text, MAJOR_RANK);
    }

    fn add_response(&mut self, at: Time, text: String) {
        self.events.push(SummaryEvent { at, text, rank: RESPONSE_RANK + self.response_count });
        self.response_count += 1;
    }

    /// Names a leader of a Byzantine protocol. No event announces the first leader or a rotating one.
    fn add_leader(&mut self, record: &Record, term: Term, protocol: ProtocolName) {
        let Some(node) = record.node else { return };
        let presentation = protocol.presentation();
        let is_routine = presentation.rotates_leaders && self.has_named_leader;
        let is_announced = self.announced_leader.take_if(|leader| *leader == node).is_some();
        if !self.named_leaders.insert((node, term)) || is_routine || is_announced {
            return;
        }
        self.has_named_leader = true;

        let term_noun = presentation.term_noun;
        let text = if presentation.rotates_leaders {
            format!("{node} leads {term_noun} {} (leaders rotate)", term.within_instance().0)
        } else if term == term.within_instance() {
            format!("{node} leads {term_noun} {}", term.0)
        } else {
            // The numbering has restarted, and the hybrid may now count views instead of terms.
            format!("{node} leads")
        };
        if !presentation.rotates_leaders {
            self.last_leader = Some(self.events.len());
        }
        self.add_event(record.at, EventKind::Leader, text, MAJOR_RANK);
    }

    fn add_headline(&mut self, record: &Record, kind: EventKind, text: String, protocol: ProtocolName) {
        // Every replica reports the same view change, switch or conviction. The first report stands for all.
        if protocol.is_bft() && matches!(record.body, Body::Event(_)) {
            let anonymous = Record { node: None, ..record.clone() };
            if let Some(line) = narrate::event_line(&anonymous, protocol, |_| None)
                && !self.reported_headlines.insert(line.text)
            {
                return;
            }
        }

        if matches!(record.body, Body::LinksCut { .. }) {
            // Each record lists all cut links, so it supersedes an earlier one of the same instant.
            if let Some(last) = self.last_cut.and_then(|position| self.events.get_mut(position))
                && last.at == record.at
            {
                last.text = text;
                return;
            }
            self.last_cut = Some(self.events.len());
        }

        if matches!(record.body, Body::ConditionChanged { .. }) {
            self.add_event(record.at, kind, text, CONDITION_RANK);
        } else if is_turning_point(record) {
            self.response_count = 0;
            self.has_named_leader = false;
            self.add_event(record.at, kind, text, MAJOR_RANK);
        } else {
            self.add_event(record.at, kind, text, MINOR_RANK);
        }
    }

    fn add_event(&mut self, at: Time, kind: EventKind, text: String, first_rank: usize) {
        let repetitions = self.repetitions.entry(kind).or_default();
        let is_new_leader = self.last_leader == Some(self.events.len());
        let penalty = if is_new_leader { *repetitions / LEADERS_PER_RANK } else { *repetitions };
        self.events.push(SummaryEvent { at, text, rank: first_rank + penalty });
        *repetitions += 1;
    }
}

/// Describes the outcome of a request. Unlike its line in `narrate`, this names the operation instead of its number.
fn describe_response(
    client: ClientId,
    operation: &ClientOperation,
    verdict: Verdict,
    result: &OperationResult,
) -> String {
    let outcome = match verdict {
        Verdict::Ok => "",
        Verdict::Failed => "failed",
        Verdict::Unknown => "has an unknown outcome",
        Verdict::Early => "is stored on one node",
    };
    let result = describe_result(verdict, result, Some(operation));
    text!("{client}: “{operation}” {outcome}{result}", client, operation, outcome, result)
}

fn event_kind(record: &Record, headline_kind: &'static str) -> EventKind {
    match &record.body {
        Body::LinksCut { cut } if cut.is_empty() => EventKind::Heal,
        Body::LinksCut { .. } => EventKind::Cut,
        Body::ConditionChanged { kind, .. } => EventKind::Condition(*kind),
        _ => EventKind::Headline(headline_kind),
    }
}

/// Whether an outline has `record`, and it may change a node's role, its faults or the voters.
fn is_about_nodes(record: &Record) -> bool {
    matches!(
        record.body,
        Body::Began(_)
            | Body::Started { .. }
            | Body::Event(_)
            | Body::Status(_)
            | Body::Crashed { .. }
            | Body::Halted { .. }
            | Body::Paused
            | Body::Resumed
            | Body::LinksCut { .. }
            | Body::BecameByzantine { .. }
    )
}

fn is_omitted(record: &Record) -> bool {
    let is_routine = matches!(record.body, Body::Ended | Body::Decided { .. });
    let is_reported_elsewhere = matches!(record.body, Body::Violated { .. } | Body::Event(Event::Epoch(_)));
    is_routine || is_reported_elsewhere || is_narrated(record) || OperatorOutcome::from_record(record).is_some()
}

/// Whether `record` is a step of a leader change, a snapshot or a lie. The narrator tells each such step only once.
fn is_narrated(record: &Record) -> bool {
    let Some(facts) = Description::facts(record) else { return false };
    facts.succession.is_some()
        || matches!(facts.mark, Some(MarkKind::SnapshotTaken | MarkKind::SnapshotSent | MarkKind::SnapshotInstalled))
        || matches!(record.body, Body::Event(Event::Evidence(evidence::Event::Found(_))))
}

/// Whether a record with a headline is a fault, or changes who takes part.
fn is_turning_point(record: &Record) -> bool {
    let Some(facts) = Description::facts(record) else { return true };
    matches!(facts.mark, Some(MarkKind::Switch | MarkKind::Return))
        || matches!(record.body, Body::Event(Event::Evidence(evidence::Event::Convicted(_))))
}
