//! Sorts messages into rounds, and rounds into charts.

use core::ops::Range;

use litemap::LiteMap;
use quorumscope_core::internal::small_sort;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::record::{Body, DropReason, Endpoint, Record};
use quorumscope_core::types::{RecordId, Time};

use super::{MessageRole, RequestKey, RoundKey, leg};
use crate::presentation::lanes::FlightEnd;
use crate::presentation::timeline::Timeline;

/// A column of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ColumnKind {
    Request,
    Forward,
    Phase(usize),
    Reply,
}

impl ColumnKind {
    pub fn name(self, key: Option<RoundKey>) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Forward => "forward",
            Self::Phase(phase) => key.and_then(|key| key.route.phases.get(phase)).copied().unwrap_or_default(),
            Self::Reply => "reply",
        }
    }
}

/// A message, without its display data.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trip {
    /// The position of the record that sent it.
    pub position: u64,
    pub step: ColumnKind,
    pub from: Endpoint,
    pub to: Endpoint,
    pub departed: Time,
    /// `None` until the message departs, which may have to wait for a write.
    pub end: Option<FlightEnd>,
}

impl Trip {
    /// The last time at which the message is known to be in flight.
    fn end_time(&self) -> Time {
        match self.end {
            Some(FlightEnd::Arrived(at) | FlightEnd::Lost(at, _) | FlightEnd::InFlight(Some(at))) => at,
            Some(FlightEnd::InFlight(None)) | None => self.departed,
        }
    }

    fn is_lost(&self) -> bool {
        matches!(self.end, Some(FlightEnd::Lost(..)))
    }

    fn is_peer_message(&self) -> bool {
        matches!(self.step, ColumnKind::Phase(_))
    }
}

/// A round with its messages.
#[derive(Debug)]
pub(super) struct Round {
    /// `None` for a request that belongs to no round.
    pub key: Option<RoundKey>,
    pub requests: Vec<RequestKey>,
    /// The round's messages, in order of departure.
    trips: Vec<Trip>,
    /// Whether the round's request had to wait for a leader change.
    deferred: bool,
}

impl Round {
    fn new(key: Option<RoundKey>, requests: Vec<RequestKey>) -> Self {
        Self { key, requests, trips: Vec::new(), deferred: false }
    }

    /// The time from which the round may be shown. Before a leader change, a deferred round would reveal its outcome.
    fn opens(&self) -> Time {
        match self.trips.first() {
            Some(trip) if !self.deferred => trip.departed,
            Some(_) | None => self.begins(),
        }
    }

    pub fn of(&self, step: ColumnKind) -> impl Iterator<Item = &Trip> {
        self.trips.iter().filter(move |trip| trip.step == step)
    }

    /// The start time of the first phase.
    fn begins(&self) -> Time {
        let first = self.trips.iter().find(|trip| trip.is_peer_message()).or(self.trips.first());
        first.map_or(Time(0), |trip| trip.departed)
    }

    /// Adds a message. It is skipped if the phase already has a message on the same link, and the new one either has
    /// the same outcome or is still in flight.
    fn add(&mut self, trip: Trip) {
        let is_open = matches!(trip.end, Some(FlightEnd::InFlight(_)));
        let same_way = |other: &&Trip| (other.step, other.from, other.to) == (trip.step, trip.from, trip.to);
        let is_redundant = self.trips.iter().filter(same_way).any(|other| is_open || other.is_lost() == trip.is_lost());
        if !is_redundant {
            let index = self.trips.partition_point(|other| other.departed <= trip.departed);
            self.trips.insert(index, trip);
        }
    }
}

/// A message that has not been assigned to a round yet.
struct ScannedMessage {
    trip: Trip,
    /// The message's round, if it identifies one.
    key: Option<RoundKey>,
    /// The requests that the message carries.
    requests: Vec<RequestKey>,
}

/// The messages collected from a range of records.
#[derive(Default)]
struct Scan {
    messages: Vec<ScannedMessage>,
    /// Maps a send or delivery record to its index in `messages`.
    by_record: LiteMap<RecordId, usize>,
}

impl Scan {
    fn observe(&mut self, position: u64, record: &Record) -> Option<()> {
        let sender = record.node.map(Endpoint::Node);
        let in_flight = Some(FlightEnd::InFlight(None));
        let (from, to, step, key, requests, end) = match &record.body {
            Body::RequestSent { client, number, to, .. } => (
                Endpoint::Client(*client),
                Endpoint::Node(*to),
                ColumnKind::Request,
                None,
                vec![(*client, *number)],
                in_flight,
            ),
            // Skip rejections: the rejecting node is not part of the round that later orders the request.
            Body::ResponseSent { client, number, outcome: Outcome::Applied { .. } | Outcome::Replied(_) } => {
                (sender?, Endpoint::Client(*client), ColumnKind::Reply, None, vec![(*client, *number)], in_flight)
            }
            Body::Sent { to, message, .. } => {
                let (step, key, mut requests) = match leg(message, record.node?)? {
                    MessageRole::Of(key, phase, requests) => (ColumnKind::Phase(phase), Some(key), requests),
                    MessageRole::Forward(requests) => (ColumnKind::Forward, None, requests),
                    MessageRole::Response => {
                        let (step, key) = self.next_phase(record.cause?)?;
                        (step, Some(key), Vec::new())
                    }
                };
                // The records of requests and replies name the owner of a session.
                for (client, _) in &mut requests {
                    *client = crate::session_ids::owner(*client);
                }
                (sender?, Endpoint::Node(*to), step, key, requests, None)
            }
            _ => return self.update_flight(record),
        };
        let trip = Trip { position, step, from, to, departed: record.at, end };
        self.by_record.insert(record.id, self.messages.len());
        self.messages.push(ScannedMessage { trip, key, requests });
        Some(())
    }

    /// The phase after that of a delivered message.
    fn next_phase(&self, delivery: RecordId) -> Option<(ColumnKind, RoundKey)> {
        let message = self.messages.get(*self.by_record.get(&delivery)?)?;
        let ColumnKind::Phase(phase) = message.trip.step else { return None };
        let key = message.key?;
        if phase + 1 < key.route.phases.len() { Some((ColumnKind::Phase(phase + 1), key)) } else { None }
    }

    fn update_flight(&mut self, record: &Record) -> Option<()> {
        let (message, end) = match record.body {
            Body::Departed { message, arrives, duplicate: false } => (message, FlightEnd::InFlight(arrives)),
            Body::Delivered { message } => (message, FlightEnd::Arrived(record.at)),
            Body::Dropped { reason: DropReason::SenderCrashed, .. } => return None,
            Body::Dropped { message, reason } => (message, FlightEnd::Lost(record.at, reason)),
            _ => return None,
        };
        let number = *self.by_record.get(&message)?;
        let trip = &mut self.messages.get_mut(number)?.trip;
        if trip.end.is_none() {
            trip.departed = record.at;
        }
        // Of two copies, the first to arrive counts.
        if !matches!(trip.end, Some(FlightEnd::Arrived(_))) {
            trip.end = Some(end);
        }
        if matches!(end, FlightEnd::Arrived(_)) {
            self.by_record.insert(record.id, number);
        }
        Some(())
    }
}

/// The rounds of the records at these positions.
pub(super) fn rounds(timeline: &Timeline, positions: Range<u64>) -> Vec<Round> {
    let mut scan = Scan::default();
    for position in positions {
        if let Some(record) = timeline.record(position) {
            scan.observe(position, record);
        }
    }
    scan.messages.retain(|message| message.trip.end.is_some());

    let mut rounds = Vec::new();
    for message in scan.messages.iter().filter(|message| message.key.is_some()) {
        add_by_key(&mut rounds, message);
    }
    for message in scan.messages.iter().filter(|message| message.key.is_none()) {
        add_by_requests(&mut rounds, message);
    }
    rounds
}

/// Adds a message to the round that it names, and creates that round if necessary.
fn add_by_key(rounds: &mut Vec<Round>, message: &ScannedMessage) {
    let index = match rounds.iter().rposition(|round| round.key == message.key) {
        Some(index) => index,
        None => {
            let requests = inherited_requests(rounds, message);
            rounds.push(Round::new(message.key, requests));
            rounds.len() - 1
        }
    };
    let round = &mut rounds[index];
    round.add(message.trip);
    round.requests = small_sort::distinct(round.requests.iter().chain(&message.requests).copied());
}

/// The requests that a round takes over from an earlier view, if it begins with `message`. A new view votes on a
/// sequence number again without resending its requests.
fn inherited_requests(rounds: &[Round], message: &ScannedMessage) -> Vec<RequestKey> {
    if message.trip.step == ColumnKind::Phase(0) || !message.requests.is_empty() {
        return Vec::new();
    }
    let slot = |key: Option<RoundKey>| key.map(|key| (key.route, key.epoch, key.term.instance(), key.number));
    let earlier = rounds.iter().rfind(|round| slot(round.key) == slot(message.key));
    earlier.map(|round| round.requests.clone()).unwrap_or_default()
}

/// Adds a request or a reply to the round that orders the request, or else to a new round.
fn add_by_requests(rounds: &mut Vec<Round>, message: &ScannedMessage) {
    let trip = message.trip;
    let has_request = |round: &Round| message.requests.iter().any(|request| round.requests.contains(request));
    let precedes = |round: &Round| has_request(round) && round.begins() <= trip.departed;
    let next = rounds.iter().position(|round| has_request(round) && round.begins() >= trip.departed);
    let previous_with_key = rounds.iter().rposition(|round| round.key.is_some() && precedes(round));
    let previous = previous_with_key.or_else(|| rounds.iter().rposition(precedes));
    let is_reply = trip.step == ColumnKind::Reply;
    let mut target = if is_reply { previous.or(next) } else { next.or(previous) };

    // A request that waits for a leader change also gets a chart of its own, which is shown while it waits.
    if !is_reply
        && let Some(next) = next
        && follows_leader_change(rounds, next, trip.departed)
    {
        rounds[next].deferred = true;
        rounds[next].add(trip);
        target = previous;
    }
    match target {
        Some(index) => rounds[index].add(trip),
        None => rounds.push(Round { trips: vec![trip], ..Round::new(None, message.requests.clone()) }),
    }
}

/// Whether a round of another kind, such as an election or a view change, begins between `since` and round `number`.
fn follows_leader_change(rounds: &[Round], number: usize, since: Time) -> bool {
    let Some(key) = rounds[number].key.filter(|key| !key.route.chained) else { return false };
    let is_change = |other: RoundKey| other.route != key.route && other.term == key.term;
    let between = since..=rounds[number].begins();
    rounds.iter().any(|other| other.key.is_some_and(is_change) && between.contains(&other.begins()))
}

/// The columns of one chart, and the intervals in which its messages are in flight.
#[derive(Debug, Default)]
pub(super) struct ChartDraft {
    /// Each column's round index and step.
    pub columns: Vec<(usize, ColumnKind)>,
    /// The messages of all columns.
    trips: Vec<Trip>,
    /// The time from which the chart may be shown.
    opens: Time,
}

impl ChartDraft {
    fn add(&mut self, rounds: &[Round], round: usize, step: ColumnKind) {
        self.columns.push((round, step));
        self.trips.extend(rounds[round].of(step));
    }

    /// Whether a phase message is in flight or has just arrived. The receiver may be writing before it responds.
    fn is_busy(&self, time: Time) -> bool {
        let mut phase_messages = self.trips.iter().filter(|trip| trip.is_peer_message());
        phase_messages.any(|trip| trip.departed <= time && time <= after_pause(trip.departed, trip.end_time()))
    }

    /// The distance from `time` to the nearest message. Past messages count half, so a finished round stays visible for
    /// a while.
    fn distance(&self, time: Time) -> Option<u64> {
        let distance = |trip: &Trip| {
            let until_departure = trip.departed.0.saturating_sub(time.0);
            let since_end = time.0.saturating_sub(trip.end_time().0);
            until_departure + since_end / 2
        };
        self.trips.iter().map(distance).min()
    }
}

/// Extends the interval from `from` to `to` by its own length, and returns the new end.
fn after_pause(from: Time, to: Time) -> Time {
    Time(to.0.saturating_add(to.0.saturating_sub(from.0)))
}

/// The charts of these rounds, oldest first.
pub(super) fn drafts(rounds: &[Round]) -> Vec<ChartDraft> {
    let mut order: Vec<usize> = (0..rounds.len()).collect();
    small_sort::sort(&mut order, |a, b| rounds[*a].begins() < rounds[*b].begins());
    let mut drafts: Vec<ChartDraft> = Vec::new();
    // The latest chart of chained rounds, and the time until which another round may join it.
    let mut chain: Option<(usize, Time)> = None;
    for round_index in order {
        let round = &rounds[round_index];
        let is_chained = round.key.is_some_and(|key| key.route.chained);
        let (draft, join_deadline) = match chain {
            Some((draft, join_deadline)) if is_chained && round.begins() <= join_deadline => (draft, join_deadline),
            Some(_) | None => {
                drafts.push(ChartDraft { opens: round.opens(), ..ChartDraft::default() });
                (drafts.len() - 1, Time(0))
            }
        };
        let phases = (0..round.key.map_or(0, |key| key.route.phases.len())).map(ColumnKind::Phase);
        let steps: Vec<ColumnKind> =
            [ColumnKind::Request, ColumnKind::Forward].into_iter().chain(phases).chain([ColumnKind::Reply]).collect();
        let has_trips = |step: &ColumnKind| round.of(*step).next().is_some();
        let last_reached = steps.iter().rposition(has_trips).unwrap_or(0);
        for (index, step) in steps.iter().enumerate() {
            // An unchained round also shows the phases that it never reaches.
            let is_due =
                matches!(step, ColumnKind::Phase(_)) || (*step == ColumnKind::Reply && !round.requests.is_empty());
            if has_trips(step) || (is_due && !is_chained && index > last_reached) {
                drafts[draft].add(rounds, round_index, *step);
            }
        }
        if is_chained {
            let ends = round.trips.iter().map(|trip| after_pause(trip.departed, trip.end_time()));
            chain = Some((draft, ends.fold(join_deadline, Time::max)));
            let begins =
                |(round, step): &(usize, ColumnKind)| rounds[*round].of(*step).next().map(|trip| trip.departed);
            small_sort::sort(&mut drafts[draft].columns, |a, b| begins(a) < begins(b));
        }
    }
    drafts
}

/// The chart to show at `time`: the oldest one with messages in flight, or else the nearest one that has begun. Only
/// before the first round is the chart one of the future.
pub(super) fn current(drafts: &[ChartDraft], time: Time) -> Option<usize> {
    let rank = |number: &usize| (drafts[*number].opens > time, drafts[*number].distance(time));
    let nearest = || (0..drafts.len()).min_by_key(rank);
    drafts.iter().position(|draft| draft.is_busy(time)).or_else(nearest)
}
