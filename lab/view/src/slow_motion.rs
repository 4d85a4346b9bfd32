//! Finds the periods of a live stream to show in slow motion: leader changes, snapshot transfers and client requests.
//!
//! This module only times the playback. It reads ahead of the cursor and reports a period once that has succeeded, so
//! the real duration is known before the period is shown. The captions and the list of episodes come from the narrator,
//! as on every other screen.
//!
//! The stream's times mix the clocks of several machines, so a duration comes from one node's monotonic clock.

use std::collections::VecDeque;
use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_core::entry::EntryKind;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::machine::user::Control;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::record::{Body, ClientOperation, NodeStatus, Record, Reporting, Role, Verdict};
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, NodeId, RecordId, RequestNumber, Term, Time, TimeDelta};
use quorumscope_lab::protocols::ProtocolName;

use crate::ProtocolExt as _;
use crate::milestone::Milestone;

/// The maximum number of tracked requests, and of tracked chunks. The oldest one is forgotten first.
const MAX_TRACKED: usize = 1_024;

/// A third node's timeout belongs to a leader change if it precedes the participants' timeouts by at most this long.
const LEADER_CHANGE_WINDOW: TimeDelta = TimeDelta(100_000);

/// A client is assumed to be gone if it has neither retried nor received a result for this long.
const CLIENT_TIMEOUT: TimeDelta = TimeDelta::from_secs(20);

/// A period of a run that is worth showing in slow motion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlowMotionPeriod {
    /// The activity in the period.
    pub kind: PeriodKind,
    /// The time of the first record.
    pub start: Time,
    /// The time of the last record.
    pub end: Time,
    /// The duration by one node's clock. `None` if no node has recorded both ends.
    pub duration: Option<TimeDelta>,
}

/// The time of a record, in the stream and on the clock of its origin.
#[derive(Clone, Copy)]
struct Moment {
    at: Time,
    origin: NodeId,
    mono: MonoTime,
}

impl Moment {
    fn of(record: &Record) -> Self {
        Self { at: record.at, origin: record.id.origin, mono: record.mono }
    }

    fn duration_until(self, end: Self) -> Option<TimeDelta> {
        if self.origin == end.origin { end.mono.0.checked_sub(self.mono.0).map(TimeDelta) } else { None }
    }
}

/// The activity in a period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeriodKind {
    /// From the first timeout until a node follows the new leader, which is `None` if leaders rotate.
    LeaderChange(Option<NodeId>),
    /// From the request or the first chunk that arrives, until this node installs the snapshot.
    Snapshot(NodeId),
    /// From a client's first attempt until its result. If the client publishes no records, the operation is `None`, and
    /// the period lasts from the request's arrival until the first response.
    Request(Option<Arc<ClientOperation>>),
}

struct PendingRequest {
    id: (ClientId, RequestNumber),
    start: Moment,
    operation: Option<Arc<ClientOperation>>,
}

/// A snapshot chunk in flight.
struct Chunk {
    message: RecordId,
    snapshot_index: LogIndex,
    sent_at: Time,
}

/// A snapshot transfer in progress.
struct Transfer {
    /// `None` until the first chunk arrives.
    snapshot_index: Option<LogIndex>,
    start: Time,
    /// The receiver's first record of the transfer.
    first_record: Moment,
}

/// Tracks the periods that have started and not ended, to find the bounds of each replay.
#[derive(Default)]
pub struct SlowMotionDetector {
    /// The highest term in which a node has followed a leader.
    term: Option<Term>,
    /// The time since which each node has wanted a new leader.
    suspicions: LiteMap<NodeId, Moment>,
    /// The moment at which each of these nodes has become leader.
    victories: LiteMap<NodeId, Moment>,
    /// The snapshot chunks that were sent and not delivered.
    chunks: VecDeque<Chunk>,
    /// The snapshot transfer to each receiver.
    transfers: LiteMap<NodeId, Transfer>,
    requests: VecDeque<PendingRequest>,
    /// The time of a client's latest attempt, until a client receives a result.
    last_attempt: Option<Time>,
    /// The client of the latest attempt. Its request may reach a slow replica after the result.
    last_client: Option<ClientId>,
}

impl SlowMotionDetector {
    /// Whether a client that publishes records is waiting for a result.
    #[must_use]
    pub fn has_waiting_client(&self, now: Time) -> bool {
        self.last_attempt.is_some_and(|at| now < at + CLIENT_TIMEOUT)
    }

    /// Returns the period that `record` ends, if any.
    pub fn observe(&mut self, record: &Record, protocol: ProtocolName) -> Option<SlowMotionPeriod> {
        if matches!(record.body, Body::Gap { .. }) {
            // The ends may be among the missing records.
            *self = Self::default();
        }
        self.observe_request(record).or_else(|| self.observe_node(record, protocol))
    }

    fn observe_request(&mut self, record: &Record) -> Option<SlowMotionPeriod> {
        let start = Moment::of(record);
        let request = match &record.body {
            Body::RequestSent { client, number, operation, attempt, .. } => {
                self.last_attempt = Some(start.at);
                self.last_client = Some(*client);
                if *attempt <= 1 && !operation.opens_session() {
                    self.track_request(PendingRequest {
                        id: (*client, *number),
                        start,
                        operation: Some(Arc::clone(operation)),
                    });
                }
                return None;
            }
            // A daemon proposes the page's request under another ID, and that is not a second request.
            Body::Proposed { client, number }
                if self.last_client != Some(*client) && !self.has_waiting_client(start.at) =>
            {
                self.track_request(PendingRequest { id: (*client, *number), start, operation: None });
                return None;
            }
            Body::WriteBegan(write) => {
                for entry in write.append.iter().filter(|entry| entry.kind == EntryKind::Command) {
                    if is_housekeeping(entry.payload) {
                        self.take_request((entry.client, entry.number), false);
                    }
                }
                return None;
            }
            Body::RequestCompleted { client, number, verdict, .. } => {
                self.last_attempt = None;
                let request = self.take_request((*client, *number), true)?;
                if *verdict != Verdict::Ok {
                    return None;
                }
                request
            }
            Body::ResponseSent { client, number, outcome } => {
                let request = self.take_request((*client, *number), false)?;
                if !matches!(outcome, Outcome::Applied { .. } | Outcome::Replied(_)) {
                    return None;
                }
                request
            }
            _ => return None,
        };
        let duration = request.start.duration_until(Moment::of(record));
        Some(SlowMotionPeriod {
            kind: PeriodKind::Request(request.operation),
            start: request.start.at,
            end: record.at,
            duration,
        })
    }

    fn track_request(&mut self, request: PendingRequest) {
        if !self.requests.iter().any(|tracked| tracked.id == request.id) {
            push_bounded(&mut self.requests, request);
        }
    }

    fn take_request(&mut self, id: (ClientId, RequestNumber), has_operation: bool) -> Option<PendingRequest> {
        let is_match = |request: &PendingRequest| request.id == id && request.operation.is_some() == has_operation;
        let index = self.requests.iter().rposition(is_match)?;
        self.requests.remove(index)
    }

    fn observe_node(&mut self, record: &Record, protocol: ProtocolName) -> Option<SlowMotionPeriod> {
        let node = record.node?;
        let now = Moment::of(record);
        match &record.body {
            Body::Status(change) => return self.on_status(node, &change.status, protocol, now),
            Body::Crashed { .. } | Body::Reporting(Reporting::Disconnected) => {
                self.suspicions.remove(&node);
                self.transfers.remove(&node);
            }
            Body::Dropped { message, .. } => self.chunks.retain(|chunk| chunk.message != *message),
            Body::Delivered { message } => {
                let position = self.chunks.iter().position(|chunk| chunk.message == *message)?;
                let chunk = self.chunks.remove(position)?;
                let snapshot_index = Some(chunk.snapshot_index);
                if self.transfers.get(&node).is_none_or(|transfer| transfer.snapshot_index != snapshot_index) {
                    self.transfers.insert(node, Transfer { snapshot_index, start: chunk.sent_at, first_record: now });
                }
            }
            _ => match Milestone::from_record(record)? {
                Milestone::LeaderSuspected => _ = self.suspicions.entry(node).or_insert(now),
                Milestone::ChunkSent(snapshot_index) => {
                    let chunk = Chunk { message: record.id, snapshot_index, sent_at: record.at };
                    push_bounded(&mut self.chunks, chunk);
                }
                Milestone::FetchBegan => {
                    self.transfers.insert(node, Transfer { snapshot_index: None, start: record.at, first_record: now });
                }
                Milestone::SnapshotInstalled => {
                    let transfer = self.transfers.remove(&node)?;
                    return Some(SlowMotionPeriod {
                        kind: PeriodKind::Snapshot(node),
                        start: transfer.start,
                        end: record.at,
                        duration: transfer.first_record.duration_until(now),
                    });
                }
            },
        }
        None
    }

    fn on_status(
        &mut self,
        node: NodeId,
        status: &NodeStatus,
        protocol: ProtocolName,
        now: Moment,
    ) -> Option<SlowMotionPeriod> {
        if status.role == Role::Leader && self.suspicions.contains_key(&node) {
            self.victories.entry(node).or_insert(now);
        } else {
            self.victories.remove(&node);
        }
        let leader = status.leader.filter(|leader| *leader != node)?;
        if self.term >= Some(status.term) {
            // A Byzantine replica may follow its leader while it requests another one.
            if !protocol.is_bft() {
                self.suspicions.remove(&node);
            }
            return None;
        }

        self.term = Some(status.term);
        let suspicions = core::mem::take(&mut self.suspicions);
        let victories = core::mem::take(&mut self.victories);
        // With rotating leaders, a new view is routine unless this node has timed out.
        let winner = if protocol.presentation().rotates_leaders { None } else { Some(leader) };
        let participants = winner.into_iter().chain([node]);
        let suspicion_times = participants.filter_map(|node| Some(suspicions.get(&node)?.at));

        // One replica's request for a view change can stay unanswered for any length of time.
        let trigger_time = if protocol.is_bft() { suspicion_times.max()? } else { suspicion_times.min()? };
        let is_related = |moment: &&Moment| moment.at + LEADER_CHANGE_WINDOW >= trigger_time;
        let start = suspicions.values().filter(is_related).map(|moment| moment.at).min()?;
        let measured_by = |node: NodeId, end: Moment| suspicions.get(&node).filter(is_related)?.duration_until(end);
        let by_winner = victories.get(&leader).filter(|_| !protocol.is_bft()).and_then(|end| measured_by(leader, *end));
        let duration = by_winner.or_else(|| measured_by(node, now));
        Some(SlowMotionPeriod { kind: PeriodKind::LeaderChange(winner), start, end: now.at, duration })
    }
}

/// Whether a payload opens or closes a session, or is one of the library's own commands.
fn is_housekeeping(payload: &[u8]) -> bool {
    match Payload::decode(payload) {
        Some(Payload::Open | Payload::OpenFor { .. } | Payload::Close) => true,
        Some(Payload::Command { command, .. }) => Control::has_header(&command),
        Some(Payload::RaiseFormat { .. }) | None => false,
    }
}

fn push_bounded<T>(queue: &mut VecDeque<T>, item: T) {
    if queue.len() == MAX_TRACKED {
        queue.pop_front();
    }
    queue.push_back(item);
}
