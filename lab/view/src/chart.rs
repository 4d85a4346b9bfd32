//! Groups the messages of a protocol round by phase.
//!
//! Papers draw a protocol with one column per phase (PBFT, Figure 1). A [`Chart`] is that figure, built from the
//! records of a run. Each protocol names its phases in a `RoundKind`, and its `phases` module assigns messages to
//! rounds and phases. Heartbeats and catch-up traffic belong to no round. A retransmission with the same outcome as the
//! original is omitted. See `lanes` for all messages on a time axis.

use std::sync::Arc;

use quorumscope_core::entry::EntryRef;
use quorumscope_core::record::{AnyMessage, Body, Endpoint, Names};
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Sequence, Term, Time};
use quorumscope_lab::state::Content;

use crate::lanes::{Flight, FlightEnd};
use crate::protocols;
use crate::text::{named_text, text};
use crate::timeline::{MarkKind, Timeline};
use crate::view_model::{self, Topic};

mod sort;
#[cfg(test)]
mod tests;

use sort::{ChartDraft, ChartMessage, ColumnKind, Round};

/// The number of records before and after the cursor that are searched for rounds.
const WINDOW_RECORDS: u64 = 4_096;
/// The search window moves in steps of this many records.
const WINDOW_STEP_RECORDS: u64 = 1_024;

/// Identifies a client request.
pub type RequestKey = (ClientId, RequestNumber);

/// A phase diagram of one round, or of several rounds that compete or build on each other.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Chart {
    /// The phases, in order. There are none if no round is near the cursor.
    pub columns: Vec<PhaseColumn>,
    /// The vote tally to show, if the chart holds a single round.
    pub votes: Option<VoteLocation>,
}

/// The messages of one phase of one round.
#[derive(Clone, Debug, PartialEq)]
pub struct PhaseColumn {
    /// The phase's name in the paper.
    pub phase: &'static str,
    /// The round's short name, if the chart may hold several.
    pub round: String,
    /// Abbreviations of `round` for narrow columns, in order of preference.
    pub round_abbreviations: Vec<String>,
    /// The round's full name, with the operations that it orders.
    pub title: String,
    /// The title without the round's requests.
    pub short_title: String,
    /// The round's term, which determines the colour. `None` for a column of client requests or replies.
    pub term: Option<Term>,
    /// The messages, in order of departure.
    pub flights: Vec<Flight>,
    /// The nodes that are crashed when the phase begins.
    pub down: Vec<NodeId>,
}

/// Identifies the tallies that count a round's votes.
#[derive(Clone, Debug, PartialEq)]
pub struct VoteLocation {
    /// The topic of the tallies.
    pub topic: Topic,
    /// The round's term.
    pub term: Term,
    /// The requests that the round orders.
    pub requests: Vec<RequestKey>,
}

/// The phases of one kind of round.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RoundKind {
    /// A round's full name: a template with `{term}`, `{number}` and `{owner}`.
    pub(crate) title: &'static str,
    /// The template for a chained round's short name.
    pub(crate) label: &'static str,
    /// The templates for abbreviations of a chained round's `label`, in order of preference.
    pub(crate) abbreviations: &'static [&'static str],
    pub(crate) phases: &'static [&'static str],
    /// Whether rounds that overlap in time share a chart.
    pub(crate) is_chained: bool,
    /// The votes of the round that the nodes' tallies count, if any.
    pub(crate) tallied: Option<TalliedVotes>,
}

/// The votes of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TalliedVotes {
    /// The votes for the batch whose sequence number is the round's number.
    Batch,
    /// The view-change messages.
    ViewChange,
}

/// The identity of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RoundKey {
    pub(crate) kind: &'static RoundKind,
    pub(crate) epoch: u64,
    pub(crate) term: Term,
    pub(crate) number: u64,
    /// The node that runs the round, if several nodes may run one in the same term.
    pub(crate) owner: Option<NodeId>,
}

/// The role of a message within a round.
#[derive(Debug)]
pub(crate) enum MessageRole {
    /// The message belongs to this round and phase index, and carries these requests.
    InPhase(RoundKey, usize, Vec<RequestKey>),
    /// The message is a response. It belongs to the phase after that of the message that caused it.
    Response,
    /// The message forwards requests to the leader.
    Forward(Vec<RequestKey>),
}

impl RoundKind {
    pub(crate) fn round(&'static self, term: Term, number: u64) -> RoundKey {
        RoundKey { kind: self, epoch: 0, term, number, owner: None }
    }

    /// The key of a round that has no number, such as an election.
    pub(crate) fn round_of_term(&'static self, term: Term) -> RoundKey {
        self.round(term, 0)
    }
}

impl RoundKey {
    pub(crate) fn owned_by(self, owner: NodeId) -> Self {
        Self { owner: Some(owner), ..self }
    }

    pub(crate) fn in_phase(self, phase: usize) -> MessageRole {
        MessageRole::InPhase(self, phase, Vec::new())
    }

    /// The term as nodes report it, which includes the epoch.
    fn global_term(self) -> Term {
        if self.term.instance() == 0 { self.term.in_instance(self.epoch) } else { self.term }
    }

    fn fill_template(&self, template: &str, names: &Names) -> String {
        named_text!(names, template, term = self.term.within_instance().0, number = self.number, owner = self.owner)
    }
}

impl MessageRole {
    /// Qualifies the round's key with an epoch.
    pub(crate) fn in_epoch(mut self, epoch: u64) -> Self {
        if let Self::InPhase(key, ..) = &mut self {
            key.epoch = key.epoch.max(epoch);
        }
        self
    }

    /// Qualifies the round's key with an instance of the hybrid protocol.
    pub(crate) fn in_instance(mut self, instance: u64) -> Self {
        if instance > 0
            && let Self::InPhase(key, ..) = &mut self
        {
            key.term = key.term.in_instance(instance);
        }
        self
    }
}

/// The request that an entry holds, if a client sent it.
pub(crate) fn request_key(entry: EntryRef<'_>) -> Option<RequestKey> {
    if entry.client == ClientId(0) { None } else { Some((entry.client, entry.number)) }
}

macro_rules! dispatch {
    ($($variant:ident $module:ident,)+) => {
        fn message_role(message: &AnyMessage, from: NodeId) -> Option<MessageRole> {
            match message {
                $(AnyMessage::$variant(message) => protocols::$module::phases::message_role(message, from),)+
            }
        }
    };
}
quorumscope_core::with_protocols!(dispatch);

/// Tracks the chart to show as the cursor moves. Create a new one after replacing records in the timeline.
#[derive(Debug, Default)]
pub struct Charts {
    /// The range of timeline positions that was last searched.
    searched_range: Option<(u64, u64)>,
    rounds: Vec<Round>,
    drafts: Vec<ChartDraft>,
    shown_draft: Option<usize>,
}

impl Charts {
    /// Returns the chart for `time`, or `None` if it is unchanged since the last call.
    pub fn chart_if_changed(&mut self, timeline: &Timeline, time: Time) -> Option<Chart> {
        let middle = timeline.position_at(time) / WINDOW_STEP_RECORDS * WINDOW_STEP_RECORDS;
        let first = middle.saturating_sub(WINDOW_RECORDS);
        let last = (middle + WINDOW_STEP_RECORDS + WINDOW_RECORDS).min(timeline.len());
        let window_moved = self.searched_range != Some((first, last));
        if window_moved {
            self.searched_range = Some((first, last));
            timeline.keep_decoded(first..last);
            self.rounds = sort::collect_rounds(timeline, first..last);
            self.drafts = sort::draft_charts(&self.rounds);
        }

        let current = sort::draft_to_show(&self.drafts, time);
        if current == self.shown_draft && !window_moved {
            return None;
        }
        self.shown_draft = current;
        match current {
            Some(index) => Some(self.build_chart(&self.drafts[index], timeline)),
            None => Some(Chart::default()),
        }
    }

    fn build_chart(&self, draft: &ChartDraft, timeline: &Timeline) -> Chart {
        let has_competing_leaders = self.has_competing_leaders(draft);

        let mut columns = Vec::new();
        let mut start_time = Time(0);
        for &(round_index, kind) in &draft.columns {
            let is_phase = matches!(kind, ColumnKind::Phase(_));
            // With competing leaders, omit client requests and replies, which would obscure the pattern.
            if has_competing_leaders && !is_phase {
                continue;
            }

            let round = &self.rounds[round_index];
            let flights: Vec<Flight> =
                round.messages_in(kind).filter_map(|message| flight_of_message(message, timeline)).collect();
            // An empty phase inherits the start time of the previous one.
            if let Some(first) = flights.first() {
                start_time = first.departed;
            }

            let phase_key = if is_phase { round.key } else { None };
            let mut round_label = String::new();
            let mut round_abbreviations = Vec::new();
            if let Some(key) = phase_key
                && key.kind.is_chained
            {
                round_label = key.fill_template(key.kind.label, timeline.names());
                for template in key.kind.abbreviations {
                    round_abbreviations.push(key.fill_template(template, timeline.names()));
                }
            }

            columns.push(PhaseColumn {
                phase: kind.name(round.key),
                round: round_label,
                round_abbreviations,
                title: round_title(round, timeline),
                short_title: short_round_title(round, timeline.names()),
                term: phase_key.map(RoundKey::global_term),
                flights,
                down: crashed_nodes(timeline, start_time),
            });
        }

        let votes = draft.columns.first().and_then(|(round_index, _)| vote_location(&self.rounds[*round_index]));
        Chart { columns, votes }
    }

    /// Whether the rounds of `draft` differ in their term or their owner.
    fn has_competing_leaders(&self, draft: &ChartDraft) -> bool {
        let mut keys = draft.columns.iter().filter_map(|(round_index, _)| self.rounds[*round_index].key);
        let Some(first) = keys.next() else { return false };
        keys.any(|key| key.term != first.term || key.owner != first.owner)
    }
}

fn vote_location(round: &Round) -> Option<VoteLocation> {
    let key = round.key?;
    let topic = match key.kind.tallied? {
        TalliedVotes::Batch => Topic::Batch(Sequence(key.number)),
        TalliedVotes::ViewChange => Topic::Leader,
    };
    Some(VoteLocation { topic, term: key.global_term(), requests: round.requests.clone() })
}

fn short_round_title(round: &Round, names: &Names) -> String {
    match round.key {
        Some(key) => key.fill_template(key.kind.title, names),
        None => "Request, not ordered yet".into(),
    }
}

fn round_title(round: &Round, timeline: &Timeline) -> String {
    let name = short_round_title(round, timeline.names());
    let operation =
        round.messages_in(ColumnKind::Request).find_map(|message| match &timeline.record(message.position)?.body {
            Body::RequestSent { operation, .. } => Some(Arc::clone(operation)),
            _ => None,
        });
    match (operation, round.requests.len()) {
        (Some(operation), 1) => text!("{name}: {operation}", name, operation),
        (_, 0 | 1) => name,
        (_, count) => format!("{name}: {count} requests"),
    }
}

fn flight_of_message(message: &ChartMessage, timeline: &Timeline) -> Option<Flight> {
    let record = timeline.record(message.position)?;
    let display = match &record.body {
        Body::Sent { message, .. } => view_model::peer_message_display(message, timeline.names()),
        Body::RequestSent { number, operation, .. } => view_model::message_display(
            &Content::Request { number: *number, operation: Arc::clone(operation) },
            timeline.names(),
        ),
        Body::ResponseSent { number, outcome, .. } => view_model::message_display(
            &Content::Response { number: *number, outcome: outcome.clone() },
            timeline.names(),
        ),
        _ => return None,
    };
    let ChartMessage { from, to, departed, end, .. } = *message;
    Some(Flight { key: (record.id, 0), from, to, departed, end: end?, display })
}

/// The nodes that are down at `time`.
fn crashed_nodes(timeline: &Timeline, time: Time) -> Vec<NodeId> {
    let mut crashed = Vec::new();
    for mark in timeline.marks().iter().take_while(|mark| mark.at <= time) {
        let Some(node) = mark.node else { continue };
        if matches!(mark.kind, MarkKind::Crash | MarkKind::Restart) {
            crashed.retain(|other| *other != node);
        }
        if mark.kind == MarkKind::Crash {
            crashed.push(node);
        }
    }
    crashed
}

impl Chart {
    /// All messages, phase by phase.
    pub fn flights(&self) -> impl Iterator<Item = &Flight> {
        self.columns.iter().flat_map(|column| &column.flights)
    }

    /// Whether a peer message in this chart has reached `node` by `time`.
    #[must_use]
    pub fn has_reached(&self, node: NodeId, time: Time) -> bool {
        let mut peer_flights = self.flights().filter(|flight| matches!(flight.from, Endpoint::Node(_)));
        peer_flights.any(|flight| {
            flight.to == Endpoint::Node(node) && matches!(flight.end, FlightEnd::Arrived(at) if at <= time)
        })
    }
}
