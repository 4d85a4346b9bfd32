//! Sorts messages into rounds, and rounds into charts.

use core::ops::Range;

use litemap::LiteMap;
use quorumscope_core::internal::small_sort;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::record::{Body, DropReason, Endpoint, Record};
use quorumscope_core::types::{RecordId, Time};

use super::{MessageRole, RequestKey, RoundKey, message_role};
use crate::lanes::FlightEnd;
use crate::timeline::Timeline;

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
            Self::Phase(phase) => key.and_then(|key| key.kind.phases.get(phase)).copied().unwrap_or_default(),
            Self::Reply => "reply",
        }
    }
}

/// A message, without its display data.
#[derive(Clone, Copy, Debug)]
pub(super) struct ChartMessage {
    /// The position of the record that sent it.
    pub position: u64,
    pub column: ColumnKind,
    pub from: Endpoint,
    pub to: Endpoint,
    pub departed: Time,
    /// `None` until the message departs, which may have to wait for a write.
    pub end: Option<FlightEnd>,
}

impl ChartMessage {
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
        matches!(self.column, ColumnKind::Phase(_))
    }
}

/// A round with its messages.
#[derive(Debug)]
pub(super) struct Round {
    /// `None` for a request that belongs to no round.
    pub key: Option<RoundKey>,
    pub requests: Vec<RequestKey>,
    /// The round's messages, in order of departure.
    messages: Vec<ChartMessage>,
    /// Whether the round's request had to wait for a leader change.
    is_deferred: bool,
}

impl Round {
    fn new(key: Option<RoundKey>, requests: Vec<RequestKey>) -> Self {
        Self { key, requests, messages: Vec::new(), is_deferred: false }
    }

    /// The time from which the round may be shown. Before a leader change, a deferred round would reveal its outcome.
    fn visible_from(&self) -> Time {
        match self.messages.first() {
            Some(message) if !self.is_deferred => message.departed,
            Some(_) | None => self.start_time(),
        }
    }

    fn is_chained(&self) -> bool {
        self.key.is_some_and(|key| key.kind.is_chained)
    }

    pub fn messages_in(&self, column: ColumnKind) -> impl Iterator<Item = &ChartMessage> {
        self.messages.iter().filter(move |message| message.column == column)
    }

    /// The start time of the first phase.
    fn start_time(&self) -> Time {
        let first = self.messages.iter().find(|message| message.is_peer_message()).or(self.messages.first());
        first.map_or(Time(0), |message| message.departed)
    }

    /// Adds a message. It is skipped if the phase already has a message on the same link, and the new one either has
    /// the same outcome or is still in flight.
    fn add(&mut self, message: ChartMessage) {
        let is_in_flight = matches!(message.end, Some(FlightEnd::InFlight(_)));
        let is_on_same_link =
            |other: &&ChartMessage| (other.column, other.from, other.to) == (message.column, message.from, message.to);
        let is_redundant = self
            .messages
            .iter()
            .filter(is_on_same_link)
            .any(|other| is_in_flight || other.is_lost() == message.is_lost());
        if !is_redundant {
            let index = self.messages.partition_point(|other| other.departed <= message.departed);
            self.messages.insert(index, message);
        }
    }
}

/// A message that has not been assigned to a round yet.
struct ScannedMessage {
    message: ChartMessage,
    /// The message's round, if it identifies one.
    key: Option<RoundKey>,
    /// The requests that the message carries.
    requests: Vec<RequestKey>,
}

/// The messages collected from a range of records.
#[derive(Default)]
struct MessageScan {
    scanned: Vec<ScannedMessage>,
    /// Maps a send or delivery record to its index in `scanned`.
    index_by_record: LiteMap<RecordId, usize>,
}

impl MessageScan {
    /// Adds the message that `record` sends, or updates the one that it refers to. Returns `None` if it does neither.
    fn observe(&mut self, position: u64, record: &Record) -> Option<()> {
        let sender = record.node.map(Endpoint::Node);
        let new_message = |column, from, to| ChartMessage {
            position,
            column,
            from,
            to,
            departed: record.at,
            end: Some(FlightEnd::InFlight(None)),
        };
        let scanned = match &record.body {
            Body::RequestSent { client, number, to, .. } => {
                let message = new_message(ColumnKind::Request, Endpoint::Client(*client), Endpoint::Node(*to));
                ScannedMessage { message, key: None, requests: vec![(*client, *number)] }
            }
            // Skip rejections: the rejecting node is not part of the round that later orders the request.
            Body::ResponseSent { client, number, outcome: Outcome::Applied { .. } | Outcome::Replied(_) } => {
                let message = new_message(ColumnKind::Reply, sender?, Endpoint::Client(*client));
                ScannedMessage { message, key: None, requests: vec![(*client, *number)] }
            }
            Body::Sent { to, message: peer_message, .. } => {
                let (column, key, mut requests) = match message_role(peer_message, record.node?)? {
                    MessageRole::InPhase(key, phase, requests) => (ColumnKind::Phase(phase), Some(key), requests),
                    MessageRole::Forward(requests) => (ColumnKind::Forward, None, requests),
                    MessageRole::Response => {
                        let (column, key) = self.next_phase(record.cause?)?;
                        (column, Some(key), Vec::new())
                    }
                };
                // The records of requests and replies name the owner of a session.
                for (client, _) in &mut requests {
                    *client = quorumscope_lab::session_ids::owner(*client);
                }
                // A peer message is in flight only after its `Departed` record.
                let message = ChartMessage { end: None, ..new_message(column, sender?, Endpoint::Node(*to)) };
                ScannedMessage { message, key, requests }
            }
            _ => return self.update_flight(record),
        };

        self.index_by_record.insert(record.id, self.scanned.len());
        self.scanned.push(scanned);
        Some(())
    }

    /// The phase after that of a delivered message.
    fn next_phase(&self, delivery: RecordId) -> Option<(ColumnKind, RoundKey)> {
        let scanned = self.scanned.get(*self.index_by_record.get(&delivery)?)?;
        let ColumnKind::Phase(phase) = scanned.message.column else { return None };
        let key = scanned.key?;
        if phase + 1 < key.kind.phases.len() { Some((ColumnKind::Phase(phase + 1), key)) } else { None }
    }

    fn update_flight(&mut self, record: &Record) -> Option<()> {
        let (send_record, end) = match record.body {
            Body::Departed { message, arrives, duplicate: false } => (message, FlightEnd::InFlight(arrives)),
            Body::Delivered { message } => (message, FlightEnd::Arrived(record.at)),
            Body::Dropped { reason: DropReason::SenderCrashed, .. } => return None,
            Body::Dropped { message, reason } => (message, FlightEnd::Lost(record.at, reason)),
            _ => return None,
        };
        let index = *self.index_by_record.get(&send_record)?;
        let message = &mut self.scanned.get_mut(index)?.message;
        if message.end.is_none() {
            message.departed = record.at;
        }
        // Of two copies, the first to arrive counts.
        if !matches!(message.end, Some(FlightEnd::Arrived(_))) {
            message.end = Some(end);
        }
        if matches!(end, FlightEnd::Arrived(_)) {
            self.index_by_record.insert(record.id, index);
        }
        Some(())
    }
}

/// The rounds of the records at these positions.
pub(super) fn collect_rounds(timeline: &Timeline, positions: Range<u64>) -> Vec<Round> {
    let mut scan = MessageScan::default();
    for position in positions {
        if let Some(record) = timeline.record(position) {
            scan.observe(position, &record);
        }
    }
    scan.scanned.retain(|scanned| scanned.message.end.is_some());

    let mut rounds = Vec::new();
    for scanned in scan.scanned.iter().filter(|scanned| scanned.key.is_some()) {
        add_by_key(&mut rounds, scanned);
    }
    for scanned in scan.scanned.iter().filter(|scanned| scanned.key.is_none()) {
        add_by_requests(&mut rounds, scanned);
    }
    rounds
}

/// Adds a message to the round that it names, and creates that round if necessary.
fn add_by_key(rounds: &mut Vec<Round>, scanned: &ScannedMessage) {
    let index = match rounds.iter().rposition(|round| round.key == scanned.key) {
        Some(index) => index,
        None => {
            let requests = inherited_requests(rounds, scanned);
            rounds.push(Round::new(scanned.key, requests));
            rounds.len() - 1
        }
    };
    let round = &mut rounds[index];
    round.add(scanned.message);
    round.requests = small_sort::distinct(round.requests.iter().chain(&scanned.requests).copied());
}

/// The requests that a round takes over from an earlier view, if it begins with `scanned`. A new view votes on a
/// sequence number again without resending its requests.
fn inherited_requests(rounds: &[Round], scanned: &ScannedMessage) -> Vec<RequestKey> {
    if scanned.message.column == ColumnKind::Phase(0) || !scanned.requests.is_empty() {
        return Vec::new();
    }
    let slot_of = |key: Option<RoundKey>| key.map(|key| (key.kind, key.epoch, key.term.instance(), key.number));
    let earlier_round = rounds.iter().rfind(|round| slot_of(round.key) == slot_of(scanned.key));
    earlier_round.map(|round| round.requests.clone()).unwrap_or_default()
}

/// Adds a request or a reply to the round that orders the request, or else to a new round.
fn add_by_requests(rounds: &mut Vec<Round>, scanned: &ScannedMessage) {
    let message = scanned.message;
    let has_request = |round: &Round| scanned.requests.iter().any(|request| round.requests.contains(request));
    let precedes = |round: &Round| has_request(round) && round.start_time() <= message.departed;
    let next_round = rounds.iter().position(|round| has_request(round) && round.start_time() >= message.departed);
    let previous_keyed_round = rounds.iter().rposition(|round| round.key.is_some() && precedes(round));
    let previous_round = previous_keyed_round.or_else(|| rounds.iter().rposition(precedes));
    let is_reply = message.column == ColumnKind::Reply;
    let mut target_round = if is_reply { previous_round.or(next_round) } else { next_round.or(previous_round) };

    // A request that waits for a leader change also gets a chart of its own, which is shown while it waits.
    if !is_reply
        && let Some(next_round) = next_round
        && follows_leader_change(rounds, next_round, message.departed)
    {
        rounds[next_round].is_deferred = true;
        rounds[next_round].add(message);
        target_round = previous_round;
    }
    match target_round {
        Some(index) => rounds[index].add(message),
        None => rounds.push(Round { messages: vec![message], ..Round::new(None, scanned.requests.clone()) }),
    }
}

/// Whether a round of another kind, such as an election or a view change, begins between `since` and the given round.
fn follows_leader_change(rounds: &[Round], round_index: usize, since: Time) -> bool {
    let Some(key) = rounds[round_index].key.filter(|key| !key.kind.is_chained) else { return false };
    let is_leader_change = |other: RoundKey| other.kind != key.kind && other.term == key.term;
    let waiting_period = since..=rounds[round_index].start_time();
    rounds.iter().any(|other| other.key.is_some_and(is_leader_change) && waiting_period.contains(&other.start_time()))
}

/// The columns of one chart, and the intervals in which its messages are in flight.
#[derive(Debug, Default)]
pub(super) struct ChartDraft {
    /// Each column's round index and kind.
    pub columns: Vec<(usize, ColumnKind)>,
    /// The messages of all columns.
    messages: Vec<ChartMessage>,
    /// The time from which the chart may be shown.
    visible_from: Time,
}

impl ChartDraft {
    /// Adds the columns of a round that have messages. An unchained round also shows the phases that it never reaches.
    fn add_round(&mut self, rounds: &[Round], round_index: usize) {
        let round = &rounds[round_index];
        let phase_count = round.key.map_or(0, |key| key.kind.phases.len());
        let phases = (0..phase_count).map(ColumnKind::Phase);
        let columns: Vec<ColumnKind> =
            [ColumnKind::Request, ColumnKind::Forward].into_iter().chain(phases).chain([ColumnKind::Reply]).collect();
        let has_messages = |column: &ColumnKind| round.messages_in(*column).next().is_some();
        let last_reached = columns.iter().rposition(has_messages).unwrap_or(0);

        for (index, column) in columns.iter().enumerate() {
            let is_expected_reply = *column == ColumnKind::Reply && !round.requests.is_empty();
            let is_expected = matches!(column, ColumnKind::Phase(_)) || is_expected_reply;
            let is_unreached = is_expected && index > last_reached;
            if has_messages(column) || (is_unreached && !round.is_chained()) {
                self.columns.push((round_index, *column));
                self.messages.extend(round.messages_in(*column));
            }
        }
    }

    fn sort_columns_by_departure(&mut self, rounds: &[Round]) {
        let first_departure = |(round_index, column): &(usize, ColumnKind)| {
            rounds[*round_index].messages_in(*column).next().map(|message| message.departed)
        };
        small_sort::sort(&mut self.columns, |a, b| first_departure(a) < first_departure(b));
    }

    /// Whether a phase message is in flight or has just arrived. The receiver may be writing before it responds.
    fn is_active_at(&self, time: Time) -> bool {
        let mut phase_messages = self.messages.iter().filter(|message| message.is_peer_message());
        phase_messages.any(|message| {
            message.departed <= time && time <= extend_by_own_length(message.departed, message.end_time())
        })
    }

    /// The distance from `time` to the nearest message. Past messages count half, so a finished round stays visible for
    /// a while.
    fn distance_to_nearest_message(&self, time: Time) -> Option<u64> {
        let distance = |message: &ChartMessage| {
            let until_departure = message.departed.0.saturating_sub(time.0);
            let since_end = time.0.saturating_sub(message.end_time().0);
            until_departure + since_end / 2
        };
        self.messages.iter().map(distance).min()
    }
}

/// Extends the interval from `from` to `to` by its own length, and returns the new end.
fn extend_by_own_length(from: Time, to: Time) -> Time {
    Time(to.0.saturating_add(to.0.saturating_sub(from.0)))
}

/// The charts of these rounds, oldest first.
pub(super) fn draft_charts(rounds: &[Round]) -> Vec<ChartDraft> {
    let mut round_order: Vec<usize> = (0..rounds.len()).collect();
    small_sort::sort(&mut round_order, |a, b| rounds[*a].start_time() < rounds[*b].start_time());

    let mut drafts: Vec<ChartDraft> = Vec::new();
    // The latest chart of chained rounds, and the time until which another round may join it.
    let mut open_chain: Option<(usize, Time)> = None;
    for round_index in round_order {
        let round = &rounds[round_index];
        let (draft_index, join_deadline) = match open_chain {
            Some((draft_index, join_deadline)) if round.is_chained() && round.start_time() <= join_deadline => {
                (draft_index, join_deadline)
            }
            Some(_) | None => {
                drafts.push(ChartDraft { visible_from: round.visible_from(), ..ChartDraft::default() });
                (drafts.len() - 1, Time(0))
            }
        };
        let draft = &mut drafts[draft_index];
        draft.add_round(rounds, round_index);

        if round.is_chained() {
            let end_times =
                round.messages.iter().map(|message| extend_by_own_length(message.departed, message.end_time()));
            open_chain = Some((draft_index, end_times.fold(join_deadline, Time::max)));
            draft.sort_columns_by_departure(rounds);
        }
    }
    drafts
}

/// The chart to show at `time`: the oldest one with messages in flight, or else the nearest one that has begun. Only
/// before the first round is the chart one of the future.
pub(super) fn draft_to_show(drafts: &[ChartDraft], time: Time) -> Option<usize> {
    let rank = |index: &usize| (drafts[*index].visible_from > time, drafts[*index].distance_to_nearest_message(time));
    let nearest = || (0..drafts.len()).min_by_key(rank);
    drafts.iter().position(|draft| draft.is_active_at(time)).or_else(nearest)
}
