//! Tracks requests from the node's local clients.
//!
//! The gateway converts commands into proposals and responses into results. It does no I/O. A request without a
//! session runs in the gateway's internal session, which is opened on demand. At most `WINDOW` such requests are in
//! flight, because a session caches no more results than that. A slow state machine lowers that limit. The rest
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
const WINDOW: usize = MAX_RESULTS;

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

/// Client ID bit that marks a session as having an owner.
const OWNED: u64 = 0b010 << MARK_SHIFT;

/// Client ID bit that marks a gateway's internal session. Only that gateway's node may sign its requests. Otherwise a
/// Byzantine voter could use the session's next request numbers, and the node would take their results for its own.
const INTERNAL: u64 = 1 << 60;

/// Whether this is the client ID of a gateway's internal session.
#[must_use]
pub fn is_internal(client: ClientId) -> bool {
    gateway_of(client).is_some() && client.0 & INTERNAL != 0
}

/// Generates a client ID for the gateway of `node`.
#[must_use]
pub fn client_of(node: NodeId, random: u64) -> ClientId {
    // Keep 44 random bits, which fit between the node ID and `INTERNAL`.
    let random_bits = random >> 20;
    let node_bits = u64::from(node.0) & NODE_MASK;
    ClientId((CLIENT_MARK << MARK_SHIFT) | (random_bits << NODE_BITS) | node_bits)
}

/// Returns the node whose gateway generated this client ID, if any.
#[must_use]
pub fn gateway_of(client: ClientId) -> Option<NodeId> {
    let mark = (client.0 & !OWNED) >> MARK_SHIFT;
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
    Anonymous(Command, RequestId),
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
    Settled,
}

#[derive(Clone, Debug)]
struct PendingEntry {
    request: PendingRequest,
    since: MonoTime,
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
    fn new(request: PendingRequest, since: MonoTime, timeout: Duration) -> Self {
        let deadline = deadline(since, timeout);
        let attempt = Attempt::InFlight { sent_at: since, leader: None };
        Self { request, since, deadline, proposal: None, adds_data: false, attempt, turn: 0, is_in_doubt: false }
    }
}

fn deadline(since: MonoTime, timeout: Duration) -> MonoTime {
    since + TimeDelta(timeout.as_micros().try_into().unwrap_or(u64::MAX))
}

/// A command that waits for the internal session to open, or for space in its window.
#[derive(Clone, Debug)]
struct QueuedCommand {
    command: Command,
    caller: RequestId,
    since: MonoTime,
    deadline: MonoTime,
}

impl QueuedCommand {
    fn fits(&self, window: &CommandWindow) -> bool {
        self.command.is_barrier() || window.is_open()
    }
}

/// The number of barriers that precede all commands in `backlog`. They are kept there, so that a read does not wait
/// behind the commands that a slow state machine holds back. If nothing limits commands, the backlog is a plain queue.
fn reads_ahead(backlog: &VecDeque<QueuedCommand>, window: &CommandWindow) -> usize {
    if window.load.is_some() { backlog.partition_point(|queued| queued.command.is_barrier()) } else { 0 }
}

/// Removes the oldest request that fits the window. If reads always went first, they could starve the commands.
fn pop_oldest(backlog: &mut VecDeque<QueuedCommand>, window: &CommandWindow) -> Option<QueuedCommand> {
    let position = reads_ahead(backlog, window);
    let front_since = backlog.front()?.since;
    if backlog.get(position).is_some_and(|command| command.since < front_since && command.fits(window)) {
        return backlog.remove(position);
    }
    backlog.pop_front_if(|queued| queued.fits(window))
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
    /// The last name given to a request outside any session. Its client ID is marked as `INTERNAL` too.
    last_unnamed: RequestName,
    backlog: VecDeque<QueuedCommand>,
    pub(super) window: CommandWindow,
    waiting: BTreeMap<RequestName, Box<PendingEntry>>,
    bytes: usize,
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
        let mut rng = Rng::new(seed, 0x6a);
        Self {
            node,
            last_unnamed: (ClientId(client_of(node, rng.bits()).0 | INTERNAL), RequestNumber(0)),
            rng,
            retries,
            internal: None,
            backlog: VecDeque::new(),
            window: CommandWindow::default(),
            waiting: BTreeMap::new(),
            bytes: 0,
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
        self.backlog.len() + self.waiting.len()
    }

    /// Whether a command is waiting to be ordered.
    pub(super) fn has_proposals(&self) -> bool {
        !self.backlog.is_empty() || self.waiting.values().any(|pending| pending.proposal.is_some())
    }

    /// Whether the limits allow another request of this size.
    pub fn has_capacity(&self, bytes: usize) -> bool {
        self.len() < MAX_REQUESTS && self.bytes + bytes <= MAX_BYTES
    }

    /// Whether this is an application node's own control command. Snapshots and restarted peers wait for it, so the
    /// application's commands must not hold it back. A node has only one at a time.
    pub(super) fn is_control(&self, command: &Command) -> bool {
        self.window.load.is_some() && Control::has_header(&command.bytes)
    }

    pub fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        let payload_bytes = |proposal: &Proposal| proposal.payload.len() as u64;
        let queued: u64 = self.backlog.iter().map(|queued| queued.command.bytes.len() as u64).sum();
        let submitted: u64 =
            self.waiting.values().filter_map(|pending| pending.proposal.as_ref()).map(payload_bytes).sum();
        let limit_bytes = (MAX_BYTES + MAX_REQUESTS * HEADER_BYTES) as u64;
        usage.push(BufferUsage { name: "pending requests", bytes: queued + submitted, limit_bytes });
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
        let is_ready = |internal: &InternalSession| internal.opened.is_some() && internal.completed.len() < WINDOW;
        let has_next = self.backlog.front().is_some_and(|queued| queued.fits(&self.window));
        has_next && self.internal.as_ref().is_none_or(is_ready)
    }

    pub fn execute(&mut self, now: MonoTime, command: Command, session: Option<SessionRequest>, caller: RequestId) {
        let Some(SessionRequest { session, number, acknowledged }) = session else {
            self.bytes += command.bytes.len();
            let deadline = deadline(now, command.timeout);
            let is_read = command.is_barrier() && self.window.load.is_some();
            let position = if is_read || self.is_control(&command) {
                reads_ahead(&self.backlog, &self.window)
            } else {
                self.backlog.len()
            };
            return self.backlog.insert(position, QueuedCommand { command, caller, since: now, deadline });
        };
        match self.waiting.get_mut(&(session.client, number)).map(Box::as_mut) {
            Some(PendingEntry { proposal, .. })
                if owned::command_of(proposal.as_ref())
                    .is_some_and(|pending_command| pending_command != command.bytes) =>
            {
                self.respond(caller, Err(ProposeError::NumberReused));
            }
            // A retry replaces the in-flight attempt. That attempt may still commit, so report a timeout.
            Some(PendingEntry { request: PendingRequest::InSession(earlier), .. }) => {
                let replaced = std::mem::replace(earlier, caller);
                self.respond(replaced, Err(ProposeError::TimedOut));
            }
            Some(_) => self.respond(caller, Err(ProposeError::AlreadyPending)),
            None => {
                let proposal = Proposal::operation(session.client, number, session.opened, acknowledged, command.bytes);
                self.submit(now, proposal, PendingRequest::InSession(caller));
            }
        }
    }

    pub fn propose(&mut self, now: MonoTime, proposal: Proposal, caller: RequestId) {
        if self.waiting.contains_key(&(proposal.client, proposal.number)) {
            return self.respond(caller, Err(ProposeError::AlreadyPending));
        }
        self.submit(now, proposal, PendingRequest::Raw(caller));
    }

    /// Proposes a command outside any session.
    pub fn propose_unnamed(&mut self, now: MonoTime, command: Command, caller: RequestId) {
        self.submit_unnamed(now, command, PendingRequest::Raw(caller));
    }

    /// Each copy of a one-off write has its own name, because the payload identifies the write.
    pub fn execute_one_off(&mut self, now: MonoTime, command: Command, write: OneOff, caller: RequestId) {
        let bytes = write.payload(command.bytes).encode();
        self.submit_unnamed(now, Command { bytes, ..command }, PendingRequest::OneOff(caller));
    }

    fn submit_unnamed(&mut self, now: MonoTime, command: Command, request: PendingRequest) {
        let (client, number) = self.next_name();
        let Command { bytes, adds_data, timeout } = command;
        let pending = PendingEntry { adds_data, ..PendingEntry::new(request, now, timeout) };
        self.enqueue(Proposal::new(client, number, bytes), pending);
    }

    /// Returns `false` if the proposal repeats a pending one.
    pub fn propose_for_extension(&mut self, now: MonoTime, proposal: Proposal) -> bool {
        let is_new = !self.waiting.contains_key(&(proposal.client, proposal.number));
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
        let proposal = Proposal::new(self.new_client(), RequestNumber(1), Payload::RaiseFormat { level }.encode());
        self.submit(now, proposal, PendingRequest::Raw(caller));
    }

    pub fn read(&mut self, now: MonoTime, query: Command, consistency: ReadConsistency, caller: RequestId) {
        self.read_unnamed(now, query, consistency, PendingRequest::Read(caller));
    }

    /// Reads a state machine that has no session layer.
    pub fn query(&mut self, now: MonoTime, query: Command, caller: RequestId) {
        self.read_unnamed(now, query, ReadConsistency::Index, PendingRequest::Raw(caller));
    }

    pub fn read_for_extension(&mut self, now: MonoTime, read: ReadRequest) {
        let pending = || Box::new(PendingEntry::new(PendingRequest::Extension, now, DEFAULT_TIMEOUT));
        self.waiting.entry((read.client, read.number)).or_insert_with(pending);
        self.reads.push(read);
    }

    fn read_unnamed(&mut self, now: MonoTime, query: Command, consistency: ReadConsistency, request: PendingRequest) {
        let (client, number) = self.next_name();
        self.reads.push(ReadRequest { client, number, consistency, query: query.bytes });
        self.waiting.insert((client, number), Box::new(PendingEntry::new(request, now, query.timeout)));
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
            let client = ClientId(self.new_client().0 | INTERNAL);
            self.internal = Some(InternalSession { client, opened: None, acknowledged: 1, completed: VecDeque::new() });
            self.submit(now, Proposal::open_session(client, RequestNumber(1)), PendingRequest::OpenInternal);
        }
        while let Some(InternalSession { client, opened: Some(opened), acknowledged, completed }) = &mut self.internal
            && completed.len() < WINDOW
            && let Some(QueuedCommand { command, caller, since, deadline }) =
                pop_oldest(&mut self.backlog, &self.window)
        {
            self.bytes -= command.bytes.len();
            if !caller.is_reserved() && is_abandoned(caller) {
                self.respond(caller, Err(ProposeError::TimedOut));
            } else if self.window.is_too_late(now - since, deadline - now) {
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
                let pending = PendingEntry::new(PendingRequest::Anonymous(command, caller), since, timeout);
                self.enqueue(proposal, PendingEntry { adds_data, ..pending });
            }
        }
        self.turn += 1;
        std::mem::take(&mut self.proposals)
    }

    /// Whether a local caller is waiting for this request.
    pub fn has_caller(&self, name: RequestName) -> bool {
        self.waiting.get(&name).is_some_and(|pending| !matches!(pending.request, PendingRequest::Extension))
    }

    /// The request that is waiting for the proposal or read with this name.
    pub fn request_of(&self, name: RequestName) -> Option<RequestId> {
        match self.waiting.get(&name)?.request {
            PendingRequest::Anonymous(_, caller)
            | PendingRequest::InSession(caller)
            | PendingRequest::OneOff(caller)
            | PendingRequest::Read(caller)
            | PendingRequest::Open(_, caller)
            | PendingRequest::Close(caller)
            | PendingRequest::Raw(caller) => Some(caller),
            PendingRequest::OpenInternal | PendingRequest::Extension | PendingRequest::Settled => None,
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
        let pending = self.waiting.remove(&name)?;
        if result.is_ok() {
            self.resubmission.on_committed(pending.turn);
        }
        let is_early_ack = result.as_ref().is_ok_and(|response| response.result.is_none());
        if is_early_ack {
            let settled = PendingEntry::new(PendingRequest::Settled, pending.since, DEFAULT_TIMEOUT);
            self.waiting.insert(name, Box::new(settled));
        }
        Some(self.finish(name, *pending, result))
    }

    fn finish(
        &mut self,
        (client, number): RequestName,
        PendingEntry { request, since, deadline, proposal, is_in_doubt, .. }: PendingEntry,
        result: Result<ProposeResponse, ProposeError>,
    ) -> Completion {
        self.bytes -= proposal.as_ref().map_or(0, |proposal| proposal.payload.len());
        let result = match &request {
            PendingRequest::InSession(_) => {
                result.and_then(|response| owned::verify_result(response, proposal.as_ref()))
            }
            _ => result,
        };
        // An earlier attempt may still commit even if this one was rejected.
        let account_for_earlier_attempts = |error: ProposeError| {
            if is_in_doubt && error.is_rejection() && error != ProposeError::NumberReused {
                ProposeError::TimedOut
            } else {
                error
            }
        };
        let is_bookkeeping = matches!(
            request,
            PendingRequest::Open(..)
                | PendingRequest::Close(_)
                | PendingRequest::OpenInternal
                | PendingRequest::Settled
        );
        let completion = match (&result, &proposal) {
            _ if is_bookkeeping => Completion::Other,
            (Ok(_), None) => Completion::Read,
            (Ok(response), Some(_)) => Completion::Committed { since, index: response.index },
            (Err(error), Some(_)) if error.is_rejection() => Completion::Rejected,
            (Err(_), _) => Completion::Other,
        };
        match request {
            PendingRequest::Anonymous(command, caller) => {
                let result = decode_executed(result);
                if !command.is_barrier() {
                    self.window.on_finished(result.is_ok());
                }
                if result == Err(ProposeError::NoSession) {
                    self.internal.take_if(|internal| internal.client == client);
                }
                match result.map_err(account_for_earlier_attempts) {
                    Err(ProposeError::NoSession) => {
                        self.bytes += command.bytes.len();
                        let position = if command.is_barrier() { 0 } else { reads_ahead(&self.backlog, &self.window) };
                        self.backlog.insert(position, QueuedCommand { command, caller, since, deadline });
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
            PendingRequest::OpenInternal => self.on_opened(decode_opened(result)),
            PendingRequest::Raw(caller) => self.respond(caller, result.map(Response::Proposal)),
            PendingRequest::Extension | PendingRequest::Settled => {}
        }
        completion
    }

    /// If the internal session fails to open, the backlog is rejected: none of its commands has reached the log. A
    /// gateway that retries opens another session instead, unless the failure is permanent.
    fn on_opened(&mut self, result: Result<LogIndex, ProposeError>) {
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
            self.bytes -= command.bytes.len();
            self.respond(caller, Err(error.clone()));
        }
    }

    fn acknowledge(&mut self, client: ClientId, number: RequestNumber) {
        let Some(internal) = self.internal.as_mut().filter(|internal| internal.client == client) else { return };
        let offset = number.0.checked_sub(internal.acknowledged + 1).and_then(|offset| usize::try_from(offset).ok());
        if let Some(completed) = offset.and_then(|offset| internal.completed.get_mut(offset)) {
            *completed = true;
        }
        while internal.completed.pop_front_if(|completed| *completed).is_some() {
            internal.acknowledged += 1;
        }
    }

    fn submit(&mut self, since: MonoTime, proposal: Proposal, request: PendingRequest) {
        self.enqueue(proposal, PendingEntry::new(request, since, DEFAULT_TIMEOUT));
    }

    fn enqueue(&mut self, proposal: Proposal, pending: PendingEntry) {
        self.bytes += proposal.payload.len();
        let name = (proposal.client, proposal.number);
        let pending = PendingEntry { proposal: Some(proposal.clone()), turn: self.turn, ..pending };
        self.waiting.insert(name, Box::new(pending));
        self.proposals.push(proposal);
    }

    fn next_name(&mut self) -> RequestName {
        let (_, number) = &mut self.last_unnamed;
        number.0 += 1;
        self.last_unnamed
    }

    /// A request that passes through the log and changes nothing.
    ///
    /// A barrier would wait while the internal session is being opened. In that case, the request closes a session that
    /// does not exist.
    pub(super) fn no_op(&mut self) -> Request {
        if self.internal.as_ref().is_some_and(|internal| internal.opened.is_none()) {
            return Request::CloseSession(Session { client: self.new_client(), opened: LogIndex::ZERO });
        }
        Request::Execute(Command::barrier(), None)
    }

    fn new_client(&mut self) -> ClientId {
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
