//! Tracks requests from the node's local clients.
//!
//! The gateway converts commands into proposals and responses into results. It does no I/O. A request without a
//! session runs in the gateway's internal session, which is opened on demand. At most `SESSION_WINDOW` such requests
//! are in flight, because a session caches no more results than that. A slow state machine lowers that limit. The rest
//! wait in a bounded backlog.
//!
//! `retry` decides when a request is sent again or times out, and `owned` binds sessions to authenticated subjects.

mod owned;
mod retry;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::entry::Proposal;
use crate::machine::session::{MAX_RESULTS, OneOff, Payload, SessionResponse};
use crate::machine::user::Control;
use crate::protocol::{ReadConsistency, ReadRequest};
use crate::rng::Rng;
use crate::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, TimeDelta};

use super::load::CommandWindow;
use super::request::{Command, DEFAULT_TIMEOUT, Request, RequestId, Session, SessionRequest};
use super::response::{CommandResponse, ProposeError, ProposeResponse, Response};
use crate::usage::BufferUsage;
use retry::Attempt;

/// Maximum number of unacknowledged requests in the internal session.
const SESSION_WINDOW: usize = MAX_RESULTS;

/// Limits on the number of pending requests and on their total size. Beyond either, new requests are rejected.
const MAX_REQUESTS: usize = 16_384;
const MAX_BYTES: usize = 64 << 20;

/// An upper bound on the session header that a request gains after it was admitted.
const HEADER_BYTES: usize = 64;

/// The top three bits of every client ID that a gateway generates. Random bits follow, then 16 bits of node ID.
const CLIENT_MARK: u64 = 0b001;
const MARK_SHIFT: u32 = 61;
const NODE_BITS: u32 = 16;
const NODE_MASK: u64 = (1 << NODE_BITS) - 1;

/// The number of random bits, which fit between the node ID and `INTERNAL_BIT`.
const RANDOM_BITS: u32 = 44;

/// The stream of the seed from which a gateway draws its client IDs.
const RNG_STREAM: u64 = 0x6a;

/// Client ID bit that marks a session as having an owner.
const OWNED_BIT: u64 = 0b010 << MARK_SHIFT;

/// Client ID bit that marks a gateway's internal session. Only that gateway's node may sign its requests. Otherwise a
/// Byzantine voter could use the session's next request numbers, and the node would take their results for its own.
const INTERNAL_BIT: u64 = 1 << 60;

/// Whether this is the client ID of a gateway's internal session.
#[must_use]
pub fn is_internal(client: ClientId) -> bool {
    gateway_of(client).is_some() && client.0 & INTERNAL_BIT != 0
}

/// Generates a client ID for the gateway of `node`.
#[must_use]
pub fn client_of(node: NodeId, random: u64) -> ClientId {
    let random_bits = random >> (u64::BITS - RANDOM_BITS);
    let node_bits = u64::from(node.0) & NODE_MASK;
    ClientId((CLIENT_MARK << MARK_SHIFT) | (random_bits << NODE_BITS) | node_bits)
}

/// Returns the node whose gateway generated this client ID, if any.
#[must_use]
pub fn gateway_of(client: ClientId) -> Option<NodeId> {
    let mark = (client.0 & !OWNED_BIT) >> MARK_SHIFT;
    if mark != CLIENT_MARK {
        return None;
    }
    Some(NodeId((client.0 & NODE_MASK) as u32))
}

/// Identifies a request: its client ID and request number.
pub type RequestName = (ClientId, RequestNumber);

/// The kind of a pending request, with the ID for its response.
#[derive(Clone, Debug)]
enum PendingRequest {
    /// A command in the internal session. It is kept for a retry in case the session has expired.
    InInternalSession(Command, RequestId),
    InSession(RequestId),
    OneOff(RequestId),
    Read(RequestId),
    /// Opens a session. The client ID is the one returned to the caller.
    Open(ClientId, RequestId),
    Close(RequestId),
    OpenInternal,
    /// A proposal or read whose result the caller decodes.
    Raw(RequestId),
    /// A proposal or read of the node's extension, which receives the response as an event.
    Extension,
    /// A command with relaxed durability whose caller already has the early response. Awaits the final outcome.
    AcknowledgedEarly,
}

#[derive(Clone, Debug)]
struct PendingEntry {
    request: PendingRequest,
    received_at: MonoTime,
    deadline: MonoTime,
    /// `None` for a read.
    proposal: Option<Proposal>,
    adds_data: bool,
    attempt: Attempt,
    /// The number of the call of `take_proposals` that first returned the proposal.
    turn: u64,
    /// Whether an earlier attempt may have reached a log.
    is_in_doubt: bool,
}

impl PendingEntry {
    fn new(request: PendingRequest, received_at: MonoTime, timeout: Duration) -> Self {
        let deadline = deadline_after(received_at, timeout);
        let attempt = Attempt::InFlight { sent_at: received_at, leader: None };
        Self { request, received_at, deadline, proposal: None, adds_data: false, attempt, turn: 0, is_in_doubt: false }
    }
}

fn deadline_after(received_at: MonoTime, timeout: Duration) -> MonoTime {
    received_at + TimeDelta(timeout.as_micros().try_into().unwrap_or(u64::MAX))
}

/// A command that waits for the internal session to open, or for space in its window.
#[derive(Clone, Debug)]
struct QueuedCommand {
    command: Command,
    caller: RequestId,
    received_at: MonoTime,
    deadline: MonoTime,
}

impl QueuedCommand {
    fn fits_window(&self, window: &CommandWindow) -> bool {
        self.command.is_barrier() || window.is_open()
    }
}

/// The number of barriers that precede all commands in `backlog`. They are kept there, so that a read does not wait
/// behind the commands that a slow state machine holds back. If nothing limits commands, the backlog is a plain queue.
fn leading_barrier_count(backlog: &VecDeque<QueuedCommand>, window: &CommandWindow) -> usize {
    if window.load.is_some() { backlog.partition_point(|queued| queued.command.is_barrier()) } else { 0 }
}

/// Removes the oldest request that fits the window. If reads always went first, they could starve the commands.
fn pop_oldest(backlog: &mut VecDeque<QueuedCommand>, window: &CommandWindow) -> Option<QueuedCommand> {
    let position = leading_barrier_count(backlog, window);
    let front_received_at = backlog.front()?.received_at;
    if backlog
        .get(position)
        .is_some_and(|command| command.received_at < front_received_at && command.fits_window(window))
    {
        return backlog.remove(position);
    }
    backlog.pop_front_if(|queued| queued.fits_window(window))
}

/// The gateway's internal session.
#[derive(Clone, Debug)]
struct InternalSession {
    client: ClientId,
    opened: Option<LogIndex>,
    acknowledged: u64,
    /// For each request number after `acknowledged`, whether the request has completed.
    completed: VecDeque<bool>,
}

/// How a request completed, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completion {
    /// A command has committed.
    Committed {
        /// When the driver received the command.
        since: MonoTime,
        /// The index of the command's entry.
        index: LogIndex,
    },
    /// A read was served without a log entry.
    Read,
    /// A command was rejected.
    Rejected,
    /// The outcome is unknown, or the request only concerned a session.
    Other,
}

#[derive(Clone, Debug)]
pub(super) struct Gateway {
    node: NodeId,
    rng: Rng,
    /// Whether requests in the internal session are retried until their deadline.
    retries: bool,
    internal: Option<InternalSession>,
    /// The last name given to a request outside any session. Its client ID is marked as `INTERNAL_BIT` too.
    last_sessionless_name: RequestName,
    backlog: VecDeque<QueuedCommand>,
    pub(super) window: CommandWindow,
    pending_requests: BTreeMap<RequestName, Box<PendingEntry>>,
    /// The payload size of the requests in `backlog` and `pending_requests`.
    pending_bytes: usize,
    /// The proposals that have not been submitted yet.
    proposals: Vec<Proposal>,
    /// Proposals that other nodes have forwarded. They are never forwarded again.
    forwarded: Vec<Proposal>,
    forwarded_bytes: usize,
    /// The results that the driver has not taken yet. Each request gets exactly one.
    responses: VecDeque<(RequestId, Result<Response, ProposeError>)>,
    reads: Vec<ReadRequest>,
    /// The number of calls of `take_proposals`.
    turn: u64,
    resubmission: retry::ResubmissionTimer,
}

impl Gateway {
    pub fn new(node: NodeId, seed: u64, retries: bool) -> Self {
        let mut rng = Rng::new(seed, RNG_STREAM);
        Self {
            node,
            last_sessionless_name: (ClientId(client_of(node, rng.bits()).0 | INTERNAL_BIT), RequestNumber(0)),
            rng,
            retries,
            internal: None,
            backlog: VecDeque::new(),
            window: CommandWindow::default(),
            pending_requests: BTreeMap::new(),
            pending_bytes: 0,
            proposals: Vec::new(),
            forwarded: Vec::new(),
            forwarded_bytes: 0,
            responses: VecDeque::new(),
            reads: Vec::new(),
            turn: 0,
            resubmission: Default::default(),
        }
    }

    /// The number of pending requests.
    pub(super) fn len(&self) -> usize {
        self.backlog.len() + self.pending_requests.len()
    }

    /// Whether a command is waiting to be ordered.
    pub(super) fn has_proposals(&self) -> bool {
        !self.backlog.is_empty() || self.pending_requests.values().any(|pending| pending.proposal.is_some())
    }

    /// Whether the limits allow another request of this size.
    pub fn has_capacity(&self, bytes: usize) -> bool {
        self.len() < MAX_REQUESTS && self.pending_bytes + bytes <= MAX_BYTES
    }

    /// Whether this is an application node's own control command. Snapshots and restarted peers wait for it, so the
    /// application's commands must not hold it back. A node has only one at a time.
    pub(super) fn is_control(&self, command: &Command) -> bool {
        self.window.load.is_some() && Control::has_header(&command.bytes)
    }

    pub fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        let payload_bytes = |proposal: &Proposal| proposal.payload.len() as u64;
        let queued_bytes: u64 = self.backlog.iter().map(|queued| queued.command.bytes.len() as u64).sum();
        let submitted_bytes: u64 =
            self.pending_requests.values().filter_map(|pending| pending.proposal.as_ref()).map(payload_bytes).sum();
        let limit_bytes = (MAX_BYTES + MAX_REQUESTS * HEADER_BYTES) as u64;
        usage.push(BufferUsage { name: "pending requests", bytes: queued_bytes + submitted_bytes, limit_bytes });

        let bytes = self.forwarded.iter().map(payload_bytes).sum();
        usage.push(BufferUsage { name: "forwarded commands", bytes, limit_bytes: MAX_BYTES as u64 });
    }

    pub fn respond(&mut self, caller: RequestId, result: Result<Response, ProposeError>) {
        self.responses.push_back((caller, result));
    }

    pub fn take_response(&mut self) -> Option<(RequestId, Result<Response, ProposeError>)> {
        self.responses.pop_front()
    }

    /// Whether [`Self::take_proposals`] would return a proposal.
    pub fn has_unsubmitted(&self) -> bool {
        if !self.proposals.is_empty() {
            return true;
        }
        let is_ready =
            |internal: &InternalSession| internal.opened.is_some() && internal.completed.len() < SESSION_WINDOW;
        let has_next = self.backlog.front().is_some_and(|queued| queued.fits_window(&self.window));
        has_next && self.internal.as_ref().is_none_or(is_ready)
    }

    pub fn execute(&mut self, now: MonoTime, command: Command, session: Option<SessionRequest>, caller: RequestId) {
        let Some(SessionRequest { session, number, acknowledged }) = session else {
            return self.add_to_backlog(now, command, caller);
        };

        match self.pending_requests.get_mut(&(session.client, number)).map(Box::as_mut) {
            Some(PendingEntry { proposal, .. })
                if owned::command_of(proposal.as_ref())
                    .is_some_and(|pending_command| pending_command != command.bytes) =>
            {
                self.respond(caller, Err(ProposeError::NumberReused));
            }
            // A retry replaces the in-flight attempt. That attempt may still commit, so report a timeout.
            Some(PendingEntry { request: PendingRequest::InSession(earlier_caller), .. }) => {
                let replaced = std::mem::replace(earlier_caller, caller);
                self.respond(replaced, Err(ProposeError::TimedOut(None)));
            }
            Some(_) => self.respond(caller, Err(ProposeError::AlreadyPending)),
            None => {
                let proposal = Proposal::operation(session.client, number, session.opened, acknowledged, command.bytes);
                self.submit(now, proposal, PendingRequest::InSession(caller));
            }
        }
    }

    /// Queues a command for the internal session. Reads and control commands overtake those that the window holds back.
    fn add_to_backlog(&mut self, now: MonoTime, command: Command, caller: RequestId) {
        self.pending_bytes += command.bytes.len();
        let deadline = deadline_after(now, command.timeout);
        let is_read = command.is_barrier() && self.window.load.is_some();
        let position = if is_read || self.is_control(&command) {
            leading_barrier_count(&self.backlog, &self.window)
        } else {
            self.backlog.len()
        };
        self.backlog.insert(position, QueuedCommand { command, caller, received_at: now, deadline });
    }

    pub fn propose(&mut self, now: MonoTime, proposal: Proposal, caller: RequestId) {
        if self.pending_requests.contains_key(&(proposal.client, proposal.number)) {
            return self.respond(caller, Err(ProposeError::AlreadyPending));
        }
        self.submit(now, proposal, PendingRequest::Raw(caller));
    }

    /// Proposes a command outside any session.
    pub fn propose_sessionless(&mut self, now: MonoTime, command: Command, caller: RequestId) {
        self.submit_sessionless(now, command, PendingRequest::Raw(caller));
    }

    /// Each copy of a one-off write has its own name, because the payload identifies the write.
    pub fn execute_one_off(&mut self, now: MonoTime, command: Command, write: OneOff, caller: RequestId) {
        let bytes = write.payload(command.bytes).encode();
        self.submit_sessionless(now, Command { bytes, ..command }, PendingRequest::OneOff(caller));
    }

    fn submit_sessionless(&mut self, now: MonoTime, command: Command, request: PendingRequest) {
        let (client, number) = self.next_sessionless_name();
        let Command { bytes, adds_data, timeout } = command;
        let pending = PendingEntry { adds_data, ..PendingEntry::new(request, now, timeout) };
        self.enqueue(Proposal::new(client, number, bytes), pending);
    }

    /// Returns `false` if the proposal repeats a pending one.
    pub fn propose_for_extension(&mut self, now: MonoTime, proposal: Proposal) -> bool {
        let is_new = !self.pending_requests.contains_key(&(proposal.client, proposal.number));
        if is_new {
            self.submit(now, proposal, PendingRequest::Extension);
        } else {
            self.proposals.push(proposal);
        }
        is_new
    }

    /// Returns `false` if too many forwarded proposals are waiting.
    pub fn propose_for_peer(&mut self, proposal: Proposal) -> bool {
        if self.forwarded.len() >= MAX_REQUESTS || self.forwarded_bytes + proposal.payload.len() > MAX_BYTES {
            return false;
        }
        self.forwarded_bytes += proposal.payload.len();
        self.forwarded.push(proposal);
        true
    }

    pub fn upgrade_format(&mut self, now: MonoTime, level: u8, caller: RequestId) {
        let proposal = Proposal::new(self.new_client_id(), RequestNumber(1), Payload::RaiseFormat { level }.encode());
        self.submit(now, proposal, PendingRequest::Raw(caller));
    }

    pub fn read(&mut self, now: MonoTime, query: Command, consistency: ReadConsistency, caller: RequestId) {
        self.read_sessionless(now, query, consistency, PendingRequest::Read(caller));
    }

    /// Reads a state machine that has no session layer.
    pub fn query(&mut self, now: MonoTime, query: Command, caller: RequestId) {
        self.read_sessionless(now, query, ReadConsistency::Index, PendingRequest::Raw(caller));
    }

    pub fn read_for_extension(&mut self, now: MonoTime, read: ReadRequest) {
        let pending = || Box::new(PendingEntry::new(PendingRequest::Extension, now, DEFAULT_TIMEOUT));
        self.pending_requests.entry((read.client, read.number)).or_insert_with(pending);
        self.reads.push(read);
    }

    fn read_sessionless(
        &mut self,
        now: MonoTime,
        query: Command,
        consistency: ReadConsistency,
        request: PendingRequest,
    ) {
        let (client, number) = self.next_sessionless_name();
        self.reads.push(ReadRequest { client, number, consistency, query: query.bytes });
        self.pending_requests.insert((client, number), Box::new(PendingEntry::new(request, now, query.timeout)));
    }

    /// Takes the reads that have not been submitted yet.
    pub fn take_reads(&mut self) -> Vec<ReadRequest> {
        std::mem::take(&mut self.reads)
    }

    /// Takes the proposals from other nodes that have not been submitted yet.
    pub fn take_forwarded(&mut self) -> Vec<Proposal> {
        self.forwarded_bytes = 0;
        std::mem::take(&mut self.forwarded)
    }

    /// Takes the proposals that have not been submitted yet, including as much of the backlog as the window allows.
    /// A command in the backlog is dropped if its caller has abandoned it.
    pub fn take_proposals(&mut self, now: MonoTime, is_abandoned: &dyn Fn(RequestId) -> bool) -> Vec<Proposal> {
        if self.internal.is_none() && !self.backlog.is_empty() {
            let client = ClientId(self.new_client_id().0 | INTERNAL_BIT);
            self.internal = Some(InternalSession { client, opened: None, acknowledged: 1, completed: VecDeque::new() });
            self.submit(now, Proposal::open_session(client, RequestNumber(1)), PendingRequest::OpenInternal);
        }

        while let Some(InternalSession { client, opened: Some(opened), acknowledged, completed }) = &mut self.internal
            && completed.len() < SESSION_WINDOW
            && let Some(QueuedCommand { command, caller, received_at, deadline }) =
                pop_oldest(&mut self.backlog, &self.window)
        {
            self.pending_bytes -= command.bytes.len();
            if !caller.is_reserved() && is_abandoned(caller) {
                self.respond(caller, Err(ProposeError::TimedOut(None)));
            } else if self.window.is_too_late(now - received_at, deadline - now) {
                self.respond(caller, Err(ProposeError::Overloaded));
            } else {
                if !command.is_barrier() {
                    self.window.on_submitted();
                }
                completed.push_back(false);
                let number = RequestNumber(*acknowledged + completed.len() as u64);
                let last_acknowledged = RequestNumber(*acknowledged);
                let proposal = Proposal::operation(*client, number, *opened, last_acknowledged, command.bytes.clone());
                let Command { adds_data, timeout, .. } = command;
                let pending =
                    PendingEntry::new(PendingRequest::InInternalSession(command, caller), received_at, timeout);
                self.enqueue(proposal, PendingEntry { adds_data, ..pending });
            }
        }

        self.turn += 1;
        std::mem::take(&mut self.proposals)
    }

    /// The number of requests that [`Self::take_proposals`] has yet to return.
    pub fn unsubmitted_count(&self) -> usize {
        self.backlog.len() + self.proposals.len()
    }

    /// The number of submitted requests without a response.
    pub fn in_flight_count(&self) -> usize {
        self.pending_requests.len().saturating_sub(self.proposals.len())
    }

    /// Whether a local caller is waiting for this request.
    pub fn has_caller(&self, name: RequestName) -> bool {
        self.pending_requests.get(&name).is_some_and(|pending| !matches!(pending.request, PendingRequest::Extension))
    }

    /// The request that is waiting for the proposal or read with this name.
    pub fn request_of(&self, name: RequestName) -> Option<RequestId> {
        match self.pending_requests.get(&name)?.request {
            PendingRequest::InInternalSession(_, caller)
            | PendingRequest::InSession(caller)
            | PendingRequest::OneOff(caller)
            | PendingRequest::Read(caller)
            | PendingRequest::Open(_, caller)
            | PendingRequest::Close(caller)
            | PendingRequest::Raw(caller) => Some(caller),
            PendingRequest::OpenInternal | PendingRequest::Extension | PendingRequest::AcknowledgedEarly => None,
        }
    }

    /// Delivers the result of an attempt. Returns `None` if the request is not pending.
    pub fn on_response(
        &mut self,
        name: RequestName,
        result: Result<ProposeResponse, ProposeError>,
    ) -> Option<Completion> {
        if let Err(error) = &result
            && self.keep_for_retry(name, error)
        {
            return Some(Completion::Other);
        }
        let pending = self.pending_requests.remove(&name)?;
        if result.is_ok() {
            self.resubmission.on_committed(pending.turn);
        }
        let is_early_ack = result.as_ref().is_ok_and(|response| response.result.is_none());
        if is_early_ack {
            let acknowledged_early =
                PendingEntry::new(PendingRequest::AcknowledgedEarly, pending.received_at, DEFAULT_TIMEOUT);
            self.pending_requests.insert(name, Box::new(acknowledged_early));
        }
        Some(self.finish_request(name, *pending, result))
    }

    /// Responds to the caller of a request that is no longer pending.
    fn finish_request(
        &mut self,
        name: RequestName,
        pending: PendingEntry,
        result: Result<ProposeResponse, ProposeError>,
    ) -> Completion {
        let (client, number) = name;
        let PendingEntry { request, received_at, deadline, proposal, is_in_doubt, .. } = pending;
        self.pending_bytes -= proposal.as_ref().map_or(0, |proposal| proposal.payload.len());
        let result = match &request {
            PendingRequest::InSession(_) => {
                result.and_then(|response| owned::verify_result(response, proposal.as_ref()))
            }
            _ => result,
        };

        // An earlier attempt may still commit even if this one was rejected.
        let account_for_earlier_attempts = |error: ProposeError| {
            if is_in_doubt && error.is_rejection() && error != ProposeError::NumberReused {
                ProposeError::TimedOut(None)
            } else {
                error
            }
        };

        let is_bookkeeping = matches!(
            request,
            PendingRequest::Open(..)
                | PendingRequest::Close(_)
                | PendingRequest::OpenInternal
                | PendingRequest::AcknowledgedEarly
        );
        let completion = match (&result, &proposal) {
            _ if is_bookkeeping => Completion::Other,
            (Ok(_), None) => Completion::Read,
            (Ok(response), Some(_)) => Completion::Committed { since: received_at, index: response.index },
            (Err(error), Some(_)) if error.is_rejection() => Completion::Rejected,
            (Err(_), _) => Completion::Other,
        };

        match request {
            PendingRequest::InInternalSession(command, caller) => {
                let result = decode_executed(result);
                if !command.is_barrier() {
                    self.window.on_finished(result.is_ok());
                }
                if result == Err(ProposeError::NoSession) {
                    self.internal.take_if(|internal| internal.client == client);
                }
                match result.map_err(account_for_earlier_attempts) {
                    // The session has expired, so the command waits for the next one.
                    Err(ProposeError::NoSession) => {
                        self.pending_bytes += command.bytes.len();
                        let position =
                            if command.is_barrier() { 0 } else { leading_barrier_count(&self.backlog, &self.window) };
                        self.backlog.insert(position, QueuedCommand { command, caller, received_at, deadline });
                        return Completion::Other;
                    }
                    result => {
                        self.acknowledge(client, number);
                        self.respond(caller, result.map(Response::Command));
                    }
                }
            }
            PendingRequest::InSession(caller) => {
                let result = decode_executed(result.map_err(account_for_earlier_attempts));
                self.respond(caller, result.map(Response::Command));
            }
            PendingRequest::OneOff(caller) => {
                let result = match decode_executed(result.map_err(account_for_earlier_attempts)) {
                    Err(ProposeError::Unacknowledged) => Err(ProposeError::Declined),
                    Err(ProposeError::Forgotten) => Err(ProposeError::Expired),
                    result => result,
                };
                self.respond(caller, result.map(Response::Command));
            }
            PendingRequest::Read(caller) => self.respond(caller, decode_executed(result).map(Response::Command)),
            PendingRequest::Open(client, caller) => {
                self.respond(caller, decode_opened(result).map(|opened| Response::Opened(Session { client, opened })));
            }
            PendingRequest::Close(caller) => self.respond(caller, result.and_then(owned::decode_closed)),
            PendingRequest::OpenInternal => self.on_internal_session_opened(decode_opened(result)),
            PendingRequest::Raw(caller) => self.respond(caller, result.map(Response::Proposal)),
            PendingRequest::Extension | PendingRequest::AcknowledgedEarly => {}
        }
        completion
    }

    /// If the internal session fails to open, the backlog is rejected: none of its commands has reached the log. A
    /// gateway that retries opens another session instead, unless the failure is permanent.
    fn on_internal_session_opened(&mut self, result: Result<LogIndex, ProposeError>) {
        match (result, &mut self.internal) {
            (Ok(index), Some(internal)) => internal.opened = Some(index),
            (Ok(_), None) => {}
            (Err(error), _) if self.retries && error != ProposeError::DiskFull => self.internal = None,
            (Err(error), _) => {
                self.internal = None;
                let rejection = if error.is_rejection() { error } else { ProposeError::NotLeader { leader: None } };
                let queued = std::mem::take(&mut self.backlog);
                self.reject_queued(queued, &rejection);
            }
        }
    }

    /// Fails commands that were taken from the backlog.
    fn reject_queued(&mut self, queued: VecDeque<QueuedCommand>, error: &ProposeError) {
        for QueuedCommand { command, caller, .. } in queued {
            self.pending_bytes -= command.bytes.len();
            self.respond(caller, Err(error.clone()));
        }
    }

    /// Marks a request of the internal session as completed, and slides the window past the completed requests.
    fn acknowledge(&mut self, client: ClientId, number: RequestNumber) {
        let Some(internal) = self.internal.as_mut().filter(|internal| internal.client == client) else { return };
        if let Some(offset) = number.0.checked_sub(internal.acknowledged + 1)
            && let Ok(offset) = usize::try_from(offset)
            && let Some(is_completed) = internal.completed.get_mut(offset)
        {
            *is_completed = true;
        }
        while internal.completed.pop_front_if(|completed| *completed).is_some() {
            internal.acknowledged += 1;
        }
    }

    fn submit(&mut self, received_at: MonoTime, proposal: Proposal, request: PendingRequest) {
        self.enqueue(proposal, PendingEntry::new(request, received_at, DEFAULT_TIMEOUT));
    }

    fn enqueue(&mut self, proposal: Proposal, pending: PendingEntry) {
        self.pending_bytes += proposal.payload.len();
        let name = (proposal.client, proposal.number);
        let pending = PendingEntry { proposal: Some(proposal.clone()), turn: self.turn, ..pending };
        self.pending_requests.insert(name, Box::new(pending));
        self.proposals.push(proposal);
    }

    fn next_sessionless_name(&mut self) -> RequestName {
        let (_, number) = &mut self.last_sessionless_name;
        number.0 += 1;
        self.last_sessionless_name
    }

    /// A request that passes through the log and changes nothing.
    ///
    /// A barrier would wait while the internal session is being opened. In that case, the request closes a session that
    /// does not exist.
    pub(super) fn no_op_request(&mut self) -> Request {
        if self.internal.as_ref().is_some_and(|internal| internal.opened.is_none()) {
            return Request::CloseSession(Session { client: self.new_client_id(), opened: LogIndex::ZERO });
        }
        Request::Execute(Command::barrier(), None)
    }

    fn new_client_id(&mut self) -> ClientId {
        client_of(self.node, self.rng.bits())
    }
}

fn decode_opened(result: Result<ProposeResponse, ProposeError>) -> Result<LogIndex, ProposeError> {
    match result?.result.as_deref().and_then(SessionResponse::decode) {
        Some(SessionResponse::Opened(index)) => Ok(index),
        Some(_) | None => Err(ProposeError::NoSession),
    }
}

/// Unwraps the state machine's result from the session layer's response.
pub(super) fn decode_executed(result: Result<ProposeResponse, ProposeError>) -> Result<CommandResponse, ProposeError> {
    let ProposeResponse { index, term, result } = result?;
    match result.as_ref().and_then(SessionResponse::decode_shared) {
        Some(SessionResponse::Result(result)) => Ok(CommandResponse { index, term, result }),
        Some(SessionResponse::Bound { .. }) => Err(ProposeError::NumberReused),
        Some(SessionResponse::NoSession) => Err(ProposeError::NoSession),
        Some(SessionResponse::TooManyOutstanding) => Err(ProposeError::Unacknowledged),
        Some(SessionResponse::NotHere) => Err(ProposeError::NotLeader { leader: None }),
        Some(
            SessionResponse::Forgotten
            | SessionResponse::Opened(_)
            | SessionResponse::Closed
            | SessionResponse::Malformed,
        )
        | None => Err(ProposeError::Forgotten),
    }
}

#[cfg(test)]
mod tests;
