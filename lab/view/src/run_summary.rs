//! Summarizes a run in a few lines.
//!
//! A [`Summary`] ranks the narrator's episodes, the responses to clients, and the headlines of the remaining records.
//! [`select`] keeps the best. Each repetition of a kind of event ranks lower than the previous one, so that a hundred
//! requests do not hide one crash. The successful operations of a workload rank below every
//! election and resignation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorumscope_core::event::Event;
use quorumscope_core::record::{
    Body, ClientOperation, ConditionKind, Names, OperationResult, Record, Role, StatusChange, Verdict,
};
use quorumscope_core::replica::evidence;
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Term, Time};
use quorumscope_lab::adversary::Attack;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::{Scenario, StepCommand};
use quorumscope_lab::sim::RecordingLevel;

use crate::captions::{Conditions, Episode, Narrator, Topic};
use crate::event_text::Description;
use crate::operator::OperatorOutcome;
use crate::record_text::describe_result;
use crate::text::named_text;
use crate::timeline::MarkKind;
use crate::view_model::attack_description;
use crate::{ProtocolExt as _, View, event_list};

/// The rank of the events that make up the outcome of a run.
const OUTCOME_RANK: usize = 0;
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
    /// An episode in which safety fails.
    Failure(Topic),
    Attack,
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

/// Collects the notable events of a simulated run while it runs.
///
/// The checkers' reports, epochs (`voters`) and responses to an operator (`operator`) are left to the caller.
#[derive(Default)]
pub struct Summary {
    narrator: Narrator,
    conditions: Conditions,
    /// Whether the narrator reads all records. Otherwise it reads only those of an outline, even if there are more.
    reads_all_records: bool,
    /// The state after the records that the narrator has read. An outline gives the roles, the faults and the voters.
    view: View,
    /// The steps of lies and violations in the current event: the position of each, and that of its line in `events`.
    unfinished_lines: Vec<(u64, usize)>,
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
    /// The clients whose operations are generated.
    workload_clients: Vec<ClientId>,
    /// The positions in `events` of those clients' successful operations.
    routine_responses: Vec<usize>,
    /// The highest rank of an election or a resignation.
    last_election_rank: usize,
}

impl Summary {
    /// Prepares the summary of a run of `scenario`.
    #[must_use]
    pub fn new(scenario: &Scenario) -> Self {
        let has_rules_off = !scenario.rules_off.is_empty();
        let has_byzantine =
            scenario.steps.iter().any(|step| matches!(step.command, Some(StepCommand::Byzantine { .. })));
        let workload_clients = scenario.clients.iter().filter(|client| client.workload.is_some());
        Self {
            conditions: Conditions { has_rules_off, ..Conditions::default() },
            reads_all_records: has_rules_off || has_byzantine,
            workload_clients: workload_clients.map(|client| client.id).collect(),
            ..Self::default()
        }
    }

    /// The lowest level at which the run may record. The values of a lie or of a violation are in the nodes' writes,
    /// which an outline lacks.
    #[must_use]
    pub fn recording_level(&self) -> RecordingLevel {
        if self.reads_all_records { RecordingLevel::Records } else { RecordingLevel::Outline }
    }

    /// Adds the run's next record.
    pub fn push(&mut self, record: &Record, protocol: ProtocolName) {
        if record.body.begins_an_event() {
            self.finish_lines();
        }
        if let Some(episode) = self.narrate(record) {
            self.add_episode(episode, protocol);
        } else if let Body::BecameByzantine { attacks, .. } = &record.body
            && let Some(node) = record.node
            && !attacks.is_empty()
        {
            self.add_headline(record, EventKind::Attack, describe_attacks(node, attacks, &self.view.names), protocol);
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
            self.add_response(
                record.at,
                *client,
                *verdict,
                describe_response(*client, &operation, *verdict, result, &self.view.names),
            );
        } else if let Some(headline_kind) = event_list::headline_kind(record, protocol)
            && !is_omitted(record)
        {
            let lookup = |id| self.began_record.as_ref().filter(|began_record| began_record.id == id);
            if let Some(line) = event_list::event_line(record, protocol, lookup, &self.view.names) {
                self.add_headline(record, event_kind(record, headline_kind), line.text, protocol);
            }
        }
    }

    /// Returns the notable events, once the run has ended.
    #[must_use]
    pub fn finish(mut self) -> Vec<SummaryEvent> {
        self.finish_lines();
        for (index, ((client, _), (at, operation))) in self.pending_requests.into_iter().enumerate() {
            let rank = RESPONSE_RANK + index;
            let text = named_text!(
                &self.view.names,
                "{client} sent “{operation}”, which has no result by the end",
                client,
                operation
            );
            self.events.push(SummaryEvent { at, text, rank });
        }
        let demotion = (self.last_election_rank + 1).saturating_sub(RESPONSE_RANK);
        for position in self.routine_responses {
            self.events[position].rank += demotion;
        }
        // However many leaders came before, the last one is part of the outcome.
        if let Some(event) = self.last_leader.and_then(|position| self.events.get_mut(position)) {
            event.rank = OUTCOME_RANK;
        }
        self.events
    }

    /// Returns the episode that `record` begins or continues. Faults keep the terms of the scenario file instead.
    fn narrate(&mut self, record: &Record) -> Option<Episode> {
        if !self.reads_all_records && !is_about_nodes(record) {
            return None;
        }
        let position = self.narrated_count;
        self.narrated_count += 1;
        if position.is_multiple_of(NARRATED_RECORDS) {
            self.narrator.forget_before(position.saturating_sub(NARRATED_RECORDS));
        }
        // The narrator learns only from the details of a status, which an outline lacks.
        if self.reads_all_records || !matches!(record.body, Body::Status(_)) {
            self.narrator.observe(position, record, &self.view);
        }
        self.view.fold(record);

        let episode = self.narrator.episode_of(position, &self.view, self.conditions)?;
        let is_reported_otherwise = match episode.topic {
            Topic::Fault | Topic::Reconfiguration => true,
            // The first violation causes the others.
            Topic::Violation => self.repetitions.contains_key(&EventKind::Failure(Topic::Violation)),
            _ => false,
        };
        if is_reported_otherwise { None } else { Some(episode) }
    }

    /// Adds the values to the lines about the lies and violations of the event that has just ended.
    fn finish_lines(&mut self) {
        for (position, line) in self.unfinished_lines.drain(..) {
            if let Some(text) = self.narrator.describe_step(position, &self.view, self.conditions)
                && let Some(event) = self.events.get_mut(line)
            {
                event.text = text;
            }
        }
    }

    /// Adds the episode to which the narrator's latest record has contributed, or updates its line.
    fn add_episode(&mut self, episode: Episode, protocol: ProtocolName) {
        let Episode { position, at, topic, new_leader, is_failure, text } = episode;
        let line = *self.episode_lines.entry(position).or_insert(self.events.len());
        if matches!(topic, Topic::Lie | Topic::Violation) {
            self.unfinished_lines.push((self.narrated_count - 1, line));
        }
        if let Some(earlier) = self.events.get_mut(line) {
            earlier.text = text;
            return;
        }

        if is_failure {
            return self.add_event(at, EventKind::Failure(topic), text, OUTCOME_RANK);
        }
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

    fn add_response(&mut self, at: Time, client: ClientId, verdict: Verdict, text: String) {
        if verdict == Verdict::Ok && self.workload_clients.contains(&client) {
            self.routine_responses.push(self.events.len());
        }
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

        let node = self.view.names.node(node);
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
            if let Some(line) = event_list::event_line(&anonymous, protocol, |_| None, &self.view.names)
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
        if matches!(kind, EventKind::Leader | EventKind::Episode(Topic::LeaderChange)) {
            self.last_election_rank = self.last_election_rank.max(first_rank + penalty);
        }
    }
}

/// Says what a Byzantine node does. Unlike its line in `event_list`, this explains the attacks instead of naming them.
fn describe_attacks(node: NodeId, attacks: &[String], names: &Names) -> String {
    let clauses: Vec<&str> =
        attacks.iter().filter_map(|name| Attack::from_command(name)).map(attack_description).collect();
    format!("{node} is now Byzantine: {}", clauses.join("; "), node = names.node(node))
}

/// Describes the outcome of a request. Unlike its line in `event_list`, this names the operation instead of its number.
fn describe_response(
    client: ClientId,
    operation: &ClientOperation,
    verdict: Verdict,
    result: &OperationResult,
    names: &Names,
) -> String {
    let outcome = match verdict {
        Verdict::Ok => "",
        Verdict::Failed => "failed",
        Verdict::Unknown => "has an unknown outcome",
        Verdict::Early => "is stored on one node",
    };
    let result = describe_result(verdict, result, Some(operation));
    named_text!(names, "{client}: “{operation}” {outcome}{result}", client, operation, outcome, result)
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
            | Body::Reporting(_)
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

#[cfg(test)]
mod tests {
    use quorumscope_lab::scenario::Run;

    use super::*;

    /// The number of lines that `quorumscope run` has for events if it also lists violations and a warning.
    const LINES: usize = 7;

    fn all_events(toml: &str) -> Vec<SummaryEvent> {
        let scenario = Scenario::from_toml(toml).expect("it is a scenario");
        let mut summary = Summary::new(&scenario);
        let mut run = Run::new(&scenario).expect("it can run");
        run.set_recording_level(summary.recording_level());
        run.run_to_end();
        for record in run.take_records() {
            summary.push(&record, scenario.protocol);
        }
        summary.finish()
    }

    /// The selected lines of the summary of a scenario.
    fn summarize(toml: &str) -> String {
        select(&all_events(toml), LINES).iter().map(|event| event.text.clone() + "\n").collect()
    }

    #[test]
    fn elections_outrank_routine_operations() {
        for (protocol, nodes) in [("raft", 3), ("paxos", 3), ("pbft", 4), ("hybrid", 4)] {
            let events = all_events(&format!(
                "protocol = '{protocol}'\nnodes = {nodes}\nuntil = '8s'\n[[client]]\noperations = 20\n\
                 [[step]]\nat = '1500ms'\nbind = {{ old = 'leader' }}\npause = 'old'\n\
                 [[step]]\nat = '5s'\nresume = 'old'"
            ));
            let (operations, others): (Vec<_>, Vec<_>) =
                events.iter().partition(|event| event.text.starts_with("c1: "));
            let is_election =
                |event: &&&SummaryEvent| ["term ", "ballot ", "view "].iter().any(|noun| event.text.contains(noun));
            let elections: Vec<usize> = others.iter().filter(is_election).map(|event| event.rank).collect();
            let best_operation = operations.iter().map(|event| event.rank).min().expect("operations complete");
            assert!(elections.len() > 2 && elections.iter().all(|rank| *rank < best_operation), "{events:#?}");
        }
    }

    #[test]
    fn workload_does_not_hide_a_disruptive_candidate() {
        let events = all_events(
            "protocol = 'raft'\nnodes = 3\nuntil = '12s'\nopen_sessions = true\nnetwork.latency = '1ms'\n\
             [protocol-config]\nheartbeat = '100ms'\nelection_timeout = ['1s', '2s']\npre_vote = false\n\
             check_quorum = false\n[[client]]\noperations = 60\n[[step]]\nat = '1ms'\ntimeout = 'n3'\n\
             [[step]]\nat = '1s'\ncut = { between = 'n1', and = 'n3' }",
        );
        let lines = select(&events, 11);
        assert!(lines.iter().any(|line| line.text.starts_with("n1 became candidate")), "{lines:#?}");
    }

    #[test]
    fn lie_that_works_is_told_to_its_end() {
        let lines = summarize(include_str!("../../../scenarios/pbft-two-liars.toml"));
        for part in ["n3 got coin=Ann", "n4 got coin=Bob", "The lie works", "Agreement is violated", "coin=Bob on n4"] {
            assert!(lines.contains(part), "{part}: {lines}");
        }
    }

    #[test]
    fn lie_that_fails_names_its_values() {
        let lines = summarize(include_str!("../../../scenarios/pbft-two-faced-primary.toml"));
        for part in ["it runs as two copies", "n2 and n3 got seat=Ann", "n4 got seat=Bob", "only seat=Ann has 3 votes"]
        {
            assert!(lines.contains(part), "{part}: {lines}");
        }
    }
}
