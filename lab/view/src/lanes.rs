//! The messages and node states within a time window.
//!
//! This is the data for a space-time diagram (Lamport, "Time, Clocks, and the Ordering of Events", 1978): one lane per
//! node and one line per message. It is computed by folding the window's records, so the diagram and the view agree on
//! which messages are lost. The web UI does the layout. See `phases` for the phases of a protocol.

use litemap::LiteMap;
use quorumscope_core::record::{Body, DropReason, Endpoint, Record};
use quorumscope_core::types::{LogIndex, NodeId, RecordId, Term, Time};
use quorumscope_lab::state::{Liveness, NodeView};

use crate::View;
use crate::timeline::Timeline;
use crate::view_model::{self, MessageDisplay, RingStyle};

mod phases;
#[cfg(test)]
mod tests;

pub use phases::{Phase, Round};
pub(crate) use phases::{PhaseStep, Track};

/// The maximum number of messages in one window. More lines would be unreadable.
const MAX_FLIGHTS: usize = 1_500;

/// The maximum number of records before a window in which its rounds may begin.
const MAX_LOOKBACK_RECORDS: u64 = 4_096;

/// The contents of a space-time diagram.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Lanes {
    /// Messages, in order of departure.
    pub flights: Vec<Flight>,
    /// The nodes' states, in order of time.
    pub intervals: Vec<StateInterval>,
    /// When each node learned of a commit.
    pub learned: Vec<(NodeId, LogIndex, Time)>,
    /// The protocol's rounds, with their phases.
    pub rounds: Vec<Round>,
    /// The number of messages omitted because there are too many.
    pub omitted: u64,
}

/// One copy of a message.
#[derive(Clone, Debug, PartialEq)]
pub struct Flight {
    /// The ID of the record that sent the message, and the number of this copy.
    pub key: (RecordId, u32),
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// The departure time.
    pub departed: Time,
    /// Whether and when the message arrived.
    pub end: FlightEnd,
    /// The message's display data.
    pub display: MessageDisplay,
}

/// The outcome of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlightEnd {
    /// The message arrived at this time.
    Arrived(Time),
    /// The message was lost at this time, for this reason.
    Lost(Time, DropReason),
    /// The message is in flight at the end of the window. Holds the arrival time, if known.
    InFlight(Option<Time>),
}

/// An interval in which a node's state does not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateInterval {
    /// The node.
    pub node: NodeId,
    /// The start time.
    pub from: Time,
    /// The end time; `None` if the interval lasts until the end of the window.
    pub to: Option<Time>,
    /// The node's state.
    pub state: LaneState,
}

/// A node's state, as its lane shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneState {
    /// Whether the node is up, paused or down.
    pub liveness: Liveness,
    /// Whether the node is the leader.
    pub leads: bool,
    /// The node's current term.
    pub term: Term,
    /// Whether the node is Byzantine.
    pub is_byzantine: bool,
}

impl LaneState {
    fn of_node(view: &View, node: &NodeView) -> Self {
        let leads = view.is_leader(node) && view.role_display(node).ring == RingStyle::Crowned;
        Self { liveness: node.liveness, leads, term: node.status.term, is_byzantine: node.is_byzantine }
    }
}

/// The state of the fold over one time window.
struct WindowFold {
    view: View,
    lanes: Lanes,
    /// The index in `lanes.flights` of each copy that is in flight.
    in_flight: LiteMap<(RecordId, u32), usize>,
}

/// A record's effect on a message in flight.
enum FlightEffect {
    Departs(RecordId),
    Ends(RecordId, FlightEnd),
    Unrelated,
}

fn flight_effect(record: &Record) -> FlightEffect {
    match &record.body {
        Body::Delivered { message } => FlightEffect::Ends(*message, FlightEnd::Arrived(record.at)),
        Body::Dropped { message, reason } => FlightEffect::Ends(*message, FlightEnd::Lost(record.at, *reason)),
        Body::Departed { message, .. } => FlightEffect::Departs(*message),
        Body::RequestSent { .. } | Body::ResponseSent { .. } => FlightEffect::Departs(record.id),
        _ => FlightEffect::Unrelated,
    }
}

impl Timeline {
    /// The lanes between two times, from the records that the timeline holds.
    pub fn lanes(&mut self, from: Time, to: Time) -> Lanes {
        let first = self.position_at(Time(from.0.saturating_sub(1)));
        let last = self.position_at(to);
        let mut fold = WindowFold::new(self.view_at(first).clone(), from);
        // The rounds include phases that began before the window.
        let window_length_us = to.0.saturating_sub(from.0);
        let lookback_position = self
            .position_at(Time(from.0.saturating_sub(window_length_us)))
            .max(first.saturating_sub(MAX_LOOKBACK_RECORDS));
        let mut phase_steps = Vec::new();
        for position in lookback_position..last {
            let Some(record) = self.record(position) else { break };
            if position >= first {
                fold.observe(&record);
            }
            if let Some(step) = PhaseStep::from_record(&record) {
                phase_steps.push((record.node, record.at, step));
            }
        }

        let is_byzantine = |node: NodeId| fold.view.nodes.get(&node).is_some_and(|node| node.is_byzantine);
        let honest_steps = phase_steps.into_iter().filter(|(node, ..)| !node.is_some_and(is_byzantine));
        fold.lanes.rounds = phases::collect_rounds(honest_steps.map(|(_, at, step)| (at, step)), from);
        fold.lanes
    }
}

impl WindowFold {
    fn new(view: View, from: Time) -> Self {
        let mut fold = Self { view, lanes: Lanes::default(), in_flight: LiteMap::new() };
        let keys: Vec<(RecordId, u32)> = fold.view.messages.keys().copied().collect();
        for key in keys {
            fold.add_flight(key);
        }
        for (id, node) in &fold.view.nodes {
            fold.lanes.intervals.push(StateInterval {
                node: *id,
                from,
                to: None,
                state: LaneState::of_node(&fold.view, node),
            });
        }
        fold
    }

    fn observe(&mut self, record: &Record) {
        let at = record.at;
        let effect = flight_effect(record);
        if let FlightEffect::Ends(message, end) = effect {
            self.end_flight(message, at, end);
        }
        let previous_commit = record.node.and_then(|node| self.view.nodes.get(&node)).map(|node| node.status.commit);
        self.view.fold(record);
        if let FlightEffect::Departs(message) = effect {
            let keys: Vec<(RecordId, u32)> =
                self.view.copies_in_flight(message).map(|(copy, _)| (message, copy)).collect();
            for key in keys {
                self.add_flight(key);
            }
        }
        self.observe_nodes(record.node, previous_commit, at);
    }

    /// Adds a copy that departs, or updates one whose arrival time is now known.
    fn add_flight(&mut self, key: (RecordId, u32)) {
        let Some(message) = self.view.messages.get(&key) else { return };
        let end = FlightEnd::InFlight(message.arrives);
        if let Some(flight) = self.in_flight.get(&key).and_then(|index| self.lanes.flights.get_mut(*index)) {
            flight.departed = message.departed;
            flight.end = end;
            return;
        }
        if self.lanes.flights.len() >= MAX_FLIGHTS {
            self.lanes.omitted += 1;
            return;
        }
        self.in_flight.insert(key, self.lanes.flights.len());
        let display = view_model::message_display(&message.content, &self.view.names);
        self.lanes.flights.push(Flight {
            key,
            from: message.from,
            to: message.to,
            departed: message.departed,
            end,
            display,
        });
    }

    fn end_flight(&mut self, message: RecordId, at: Time, end: FlightEnd) {
        let Some(key) = self.view.resolve_copy(message, at) else { return self.drop_on_departure(message, at, end) };
        if let Some(index) = self.in_flight.remove(&key)
            && let Some(flight) = self.lanes.flights.get_mut(index)
        {
            flight.end = end;
        }
    }

    /// The network drops some messages on departure, such as on a cut link. The view never has those in flight.
    fn drop_on_departure(&mut self, message: RecordId, departed: Time, end: FlightEnd) {
        if !matches!(end, FlightEnd::Lost(_, DropReason::Cut | DropReason::Loss)) {
            return;
        }
        let waiting_at_sender = self.view.nodes.iter().find_map(|(id, node)| Some((*id, node.waiting.get(&message)?)));
        let Some((from, waiting)) = waiting_at_sender else { return };
        if self.lanes.flights.len() >= MAX_FLIGHTS {
            self.lanes.omitted += 1;
            return;
        }
        let from = Endpoint::Node(from);
        let to = Endpoint::Node(waiting.to);
        let display = view_model::peer_message_display(&waiting.message, &self.view.names);
        self.lanes.flights.push(Flight { key: (message, 0), from, to, departed, end, display });
    }

    fn observe_nodes(&mut self, changed_node: Option<NodeId>, previous_commit: Option<LogIndex>, at: Time) {
        for (id, node) in &self.view.nodes {
            let latest_interval = self.lanes.intervals.iter_mut().rev().find(|interval| interval.node == *id);
            // A leader also stops leading when the others move to a later view.
            let is_other_node = changed_node.is_some_and(|changed_node| changed_node != *id);
            let was_leader = latest_interval.as_ref().is_some_and(|latest_interval| latest_interval.state.leads);
            if is_other_node && !was_leader {
                continue;
            }
            let state = LaneState::of_node(&self.view, node);
            if latest_interval.as_ref().is_some_and(|latest_interval| latest_interval.state == state) {
                continue;
            }
            if let Some(latest_interval) = latest_interval {
                latest_interval.to = Some(at);
            }
            self.lanes.intervals.push(StateInterval { node: *id, from: at, to: None, state });
        }

        if let Some(id) = changed_node
            && let Some(node) = self.view.nodes.get(&id)
            && let Some(previous_commit) = previous_commit
            && node.status.commit > previous_commit
            && previous_commit > LogIndex::ZERO
        {
            self.lanes.learned.push((id, node.status.commit, at));
        }
    }
}
