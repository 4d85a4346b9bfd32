//! Groups the messages of a protocol round by phase.
//!
//! Papers draw a protocol with one column per phase (PBFT, Figure 1). A [`Chart`] is that figure, built from the
//! records of a run. Each protocol names its phases in a `Route`, and its `phases` module assigns messages to rounds
//! and phases. Heartbeats and catch-up traffic belong to no round. A retransmission with the same outcome as the
//! original is omitted. See `lanes` for all messages on a time axis.

use std::sync::Arc;

use quorumscope_core::entry::EntryRef;
use quorumscope_core::record::{AnyMessage, Body, Endpoint};
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Term, Time};

use super::lanes::{Flight, FlightEnd};
use super::timeline::{MarkKind, Timeline};
use super::view_model;
use crate::protocols;
use crate::text::text;
use crate::view::Content;

mod sort;
#[cfg(test)]
mod tests;

use sort::{ChartDraft, ColumnKind, Round, Trip};

/// The number of records before and after the cursor that are searched for rounds.
const WINDOW_RECORDS: u64 = 4_096;
/// The search window moves in steps of this many records.
const STRIDE: u64 = 1_024;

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

/// Locates a round's votes on the vote board.
#[derive(Clone, Debug, PartialEq)]
pub struct VoteLocation {
    /// The label of the round's [`view_model::VoteGroup`].
    pub label: String,
    /// The round's term.
    pub term: Term,
    /// For each of the group's last columns: the phase's name, and the label shown once it has a quorum.
    pub phases: Vec<(&'static str, &'static str)>,
    /// The requests that the round orders.
    pub requests: Vec<RequestKey>,
}

/// The phases of one kind of round.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Route {
    /// A round's full name: a template with `{term}`, `{number}` and `{owner}`.
    pub(crate) title: &'static str,
    /// The template for a round's short name, as shown on the vote board.
    pub(crate) label: &'static str,
    /// The templates for abbreviations of a chained round's `label`, in order of preference.
    pub(crate) abbreviations: &'static [&'static str],
    pub(crate) phases: &'static [&'static str],
    /// Whether rounds that overlap in time share a chart.
    pub(crate) chained: bool,
    /// The indexes of the phases whose votes a node counts, each with the label shown once it has a quorum.
    pub(crate) counted: &'static [(usize, &'static str)],
}

/// The identity of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RoundKey {
    pub(crate) route: &'static Route,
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
    Of(RoundKey, usize, Vec<RequestKey>),
    /// The message is a response. It belongs to the phase after that of the message that caused it.
    Response,
    /// The message forwards requests to the leader.
    Forward(Vec<RequestKey>),
}

impl Route {
    pub(crate) fn round(&'static self, term: Term, number: u64) -> RoundKey {
        RoundKey { route: self, epoch: 0, term, number, owner: None }
    }
}

impl RoundKey {
    pub(crate) fn owned_by(self, owner: NodeId) -> Self {
        Self { owner: Some(owner), ..self }
    }

    pub(crate) fn phase(self, phase: usize) -> MessageRole {
        MessageRole::Of(self, phase, Vec::new())
    }

    /// The term as nodes report it, which includes the epoch.
    fn global_term(self) -> Term {
        if self.term.instance() == 0 { self.term.in_instance(self.epoch) } else { self.term }
    }

    fn named(&self, template: &str) -> String {
        text!(template, term = self.term.within_instance().0, number = self.number, owner = self.owner)
    }
}

impl MessageRole {
    /// Qualifies the round's key with an epoch and an instance of the hybrid protocol.
    pub(crate) fn within(mut self, epoch: u64, instance: u64) -> Self {
        if let Self::Of(key, ..) = &mut self {
            key.epoch = key.epoch.max(epoch);
            if instance > 0 {
                key.term = key.term.in_instance(instance);
            }
        }
        self
    }
}

/// The request that an entry holds, if a client sent it.
pub(crate) fn request_of(entry: EntryRef<'_>) -> Option<RequestKey> {
    (entry.client != ClientId(0)).then_some((entry.client, entry.number))
}

macro_rules! dispatch {
    ($($variant:ident $module:ident,)+) => {
        fn leg(message: &AnyMessage, from: NodeId) -> Option<MessageRole> {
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
    searched: Option<(u64, u64)>,
    rounds: Vec<Round>,
    drafts: Vec<ChartDraft>,
    shown: Option<usize>,
}

impl Charts {
    /// Returns the chart for `time`, or `None` if it is unchanged since the last call.
    pub fn follow(&mut self, timeline: &Timeline, time: Time) -> Option<Chart> {
        let middle = timeline.position_at(time) / STRIDE * STRIDE;
        let first = middle.saturating_sub(WINDOW_RECORDS);
        let last = (middle + STRIDE + WINDOW_RECORDS).min(timeline.len());
        let window_moved = self.searched != Some((first, last));
        if window_moved {
            self.searched = Some((first, last));
            self.rounds = sort::rounds(timeline, first..last);
            self.drafts = sort::drafts(&self.rounds);
        }

        let current = sort::current(&self.drafts, time);
        if current == self.shown && !window_moved {
            return None;
        }
        self.shown = current;
        match current {
            Some(index) => Some(self.chart(&self.drafts[index], timeline)),
            None => Some(Chart::default()),
        }
    }

    fn chart(&self, draft: &ChartDraft, timeline: &Timeline) -> Chart {
        let keys = || draft.columns.iter().filter_map(|(round, _)| self.rounds[*round].key);
        let has_rivals = keys()
            .zip(keys().skip(1))
            .any(|(previous, next)| (previous.term, previous.owner) != (next.term, next.owner));

        let mut columns = Vec::new();
        let mut start_time = Time(0);
        for &(round_index, kind) in &draft.columns {
            let is_phase = matches!(kind, ColumnKind::Phase(_));
            // With competing leaders, omit client requests and replies, which would obscure the pattern.
            if has_rivals && !is_phase {
                continue;
            }
            let round = &self.rounds[round_index];
            let flights: Vec<Flight> = round.of(kind).filter_map(|trip| flight(trip, timeline)).collect();
            // An empty phase inherits the start time of the previous one.
            if let Some(first) = flights.first() {
                start_time = first.departed;
            }
            let phase_key = if is_phase { round.key } else { None };
            let mut round_label = String::new();
            let mut round_abbreviations = Vec::new();
            if let Some(key) = phase_key
                && key.route.chained
            {
                round_label = key.named(key.route.label);
                for template in key.route.abbreviations {
                    round_abbreviations.push(key.named(template));
                }
            }
            columns.push(PhaseColumn {
                phase: kind.name(round.key),
                round: round_label,
                round_abbreviations,
                title: title(round, timeline),
                short_title: short_title(round),
                term: phase_key.map(RoundKey::global_term),
                flights,
                down: crashed_nodes(timeline, start_time),
            });
        }
        Chart { columns, votes: draft.columns.first().and_then(|(round, _)| votes(&self.rounds[*round])) }
    }
}

fn votes(round: &Round) -> Option<VoteLocation> {
    let key = round.key.filter(|key| !key.route.counted.is_empty())?;
    let phase = |&(phase, quorum_label)| (ColumnKind::Phase(phase).name(Some(key)), quorum_label);
    let phases = key.route.counted.iter().map(phase).collect();
    Some(VoteLocation {
        label: key.named(key.route.label),
        term: key.global_term(),
        phases,
        requests: round.requests.clone(),
    })
}

fn short_title(round: &Round) -> String {
    round.key.map_or("Request, not ordered yet".into(), |key| key.named(key.route.title))
}

fn title(round: &Round, timeline: &Timeline) -> String {
    let name = short_title(round);
    let operation = round.of(ColumnKind::Request).find_map(|trip| match &timeline.record(trip.position)?.body {
        Body::RequestSent { operation, .. } => Some(operation),
        _ => None,
    });
    match (operation, round.requests.len()) {
        (Some(operation), 1) => text!("{name}: {operation}", name, operation),
        (_, 0 | 1) => name,
        (_, count) => format!("{name}: {count} requests"),
    }
}

fn flight(trip: &Trip, timeline: &Timeline) -> Option<Flight> {
    let record = timeline.record(trip.position)?;
    let display = match &record.body {
        Body::Sent { message, .. } => view_model::peer(message),
        Body::RequestSent { number, operation, .. } => {
            view_model::message(&Content::Request { number: *number, operation: Arc::clone(operation) })
        }
        Body::ResponseSent { number, outcome, .. } => {
            view_model::message(&Content::Response { number: *number, outcome: outcome.clone() })
        }
        _ => return None,
    };
    let Trip { from, to, departed, end, .. } = *trip;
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
