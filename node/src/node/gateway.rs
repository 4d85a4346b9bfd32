//! Tracks requests from the node's local clients.
//!
//! The gateway converts operations into proposals and responses into results. It does no I/O. A request without a
//! session runs in the gateway's internal session, which is opened on demand. At most [`WINDOW`] such requests are in
//! flight, because a session caches no more results than that. The rest wait in a bounded backlog.

mod owned;

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::kv::{CommandResult, Operation};
use quorumscope_core::machine::session::{MAX_RESULTS, Payload, SessionResponse};
use quorumscope_core::protocol::{Outcome, ReadConsistency, ReadRequest};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, Term, TimeDelta};

use crate::node::handle::{Caller, ExecuteResponse, Session, SessionRequest};
use crate::node::propose::{ProposeError, ProposeResponse, to_response};

/// Maximum number of unacknowledged requests in the internal session.
const WINDOW: usize = MAX_RESULTS;

/// Limits on the number of pending requests and on their total size. Beyond either, new requests are rejected.
const MAX_REQUESTS: usize = 16_384;
const MAX_BYTES: usize = 64 << 20;

/// Pending requests time out after this long.
const PENDING_TIMEOUT: TimeDelta = TimeDelta::from_secs(30);

/// The top three bits of every client ID that a gateway generates. Random bits follow, then 16 bits of node ID.
const CLIENT_MARK: u64 = 0b001;

/// Client ID bit that marks a session as having an owner.
const OWNED: u64 = 0b010 << 61;

/// Generates a client ID for the gateway of `node`.
pub(crate) fn client_of(node: NodeId, random: u64) -> ClientId {
    ClientId(CLIENT_MARK << 61 | (random >> 19) << 16 | u64::from(node.0 & 0xffff))
}

/// Returns the node whose gateway generated this client ID, if any.
pub(crate) fn gateway_of(client: ClientId) -> Option<NodeId> {
    ((client.0 & !OWNED) >> 61 == CLIENT_MARK).then_some(NodeId((client.0 & 0xffff) as u32))
}

/// The kind of a pending request, with the channel for its response.
#[derive(Debug)]
enum PendingRequest {
    /// A command in the internal session. The bytes are kept for a retry in case the session has expired.
    Anonymous(Bytes, Caller<ExecuteResponse>),
    InSession(Caller<ExecuteResponse>),
    Read(Caller<ExecuteResponse>),
    /// Opens a session. The client ID is the one returned to the caller.
    Open(ClientId, Caller<Session>),
    Close(Caller<()>),
    OpenOwn,
    Raw(Caller<ProposeResponse>),
    /// A command with relaxed durability whose caller already has the early response. Awaits the final outcome.
    Settled,
}

#[derive(Debug)]
struct PendingEntry {
    request: PendingRequest,
    since: MonoTime,
    /// `None` for a read.
    proposal: Option<Proposal>,
    /// When the request was last resubmitted.
    resubmitted: Option<MonoTime>,
}

/// The gateway's internal session.
#[derive(Debug)]
struct InternalSession {
    client: ClientId,
    opened: Option<LogIndex>,
    acknowledged: u64,
    /// For each request number after `acknowledged`, whether the request has completed.
    completed: VecDeque<bool>,
}

/// How a request completed, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Completion {
    Committed { since: MonoTime, index: LogIndex },
    Read,
    Rejected,
    Other,
}

#[derive(Debug)]
pub(crate) struct Gateway {
    node: NodeId,
    rng: Rng,
    own: Option<InternalSession>,
    reader: (ClientId, u64),
    backlog: VecDeque<(Bytes, Caller<ExecuteResponse>, MonoTime)>,
    waiting: HashMap<(ClientId, RequestNumber), PendingEntry>,
    bytes: usize,
    proposals: Vec<Proposal>,
    reads: Vec<ReadRequest>,
}

impl Gateway {
    pub(crate) fn new(node: NodeId, seed: u64) -> Self {
        let mut rng = Rng::new(seed, 0x6a);
        Self {
            node,
            reader: (client_of(node, rng.bits()), 0),
            rng,
            own: None,
            backlog: VecDeque::new(),
            waiting: HashMap::new(),
            bytes: 0,
            proposals: Vec::new(),
            reads: Vec::new(),
        }
    }

    /// The number of pending requests.
    pub(crate) fn len(&self) -> usize {
        self.backlog.len() + self.waiting.len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len() >= MAX_REQUESTS || self.bytes >= MAX_BYTES
    }

    pub(crate) fn execute(
        &mut self,
        now: MonoTime,
        command: Bytes,
        session: Option<SessionRequest>,
        caller: Caller<ExecuteResponse>,
    ) {
        let Some(SessionRequest { session, number, acknowledged }) = session else {
            self.bytes += command.len();
            return self.backlog.push_back((command, caller, now));
        };
        match self.waiting.get_mut(&(session.client, number)) {
            Some(PendingEntry { proposal, .. })
                if owned::command_of(proposal.as_ref()).is_some_and(|it| it != command) =>
            {
                drop(caller.send(Err(ProposeError::NumberReused)));
            }
            // A retry replaces the in-flight attempt. That attempt may still commit, so report a timeout.
            Some(PendingEntry { request: PendingRequest::InSession(earlier), .. }) => {
                drop(std::mem::replace(earlier, caller).send(Err(ProposeError::TimedOut)));
            }
            Some(_) => drop(caller.send(Err(ProposeError::AlreadyPending))),
            None => {
                let proposal = Proposal::operation(session.client, number, session.opened, acknowledged, command);
                self.submit(now, proposal, PendingRequest::InSession(caller));
            }
        }
    }

    pub(crate) fn propose(&mut self, now: MonoTime, proposal: Proposal, caller: Caller<ProposeResponse>) {
        if self.waiting.contains_key(&(proposal.client, proposal.number)) {
            return drop(caller.send(Err(ProposeError::AlreadyPending)));
        }
        self.submit(now, proposal, PendingRequest::Raw(caller));
    }

    pub(crate) fn upgrade_format(&mut self, now: MonoTime, level: u8, caller: Caller<ProposeResponse>) {
        let proposal = Proposal::new(self.new_client(), RequestNumber(1), Payload::RaiseFormat { level }.encode());
        self.submit(now, proposal, PendingRequest::Raw(caller));
    }

    pub(crate) fn read(
        &mut self,
        now: MonoTime,
        key: String,
        consistency: ReadConsistency,
        caller: Caller<ExecuteResponse>,
    ) {
        self.reader.1 += 1;
        let (client, number) = (self.reader.0, RequestNumber(self.reader.1));
        self.reads.push(ReadRequest { client, number, how: consistency, query: Operation::Read { key }.encode() });
        let waiting =
            PendingEntry { request: PendingRequest::Read(caller), since: now, proposal: None, resubmitted: None };
        self.waiting.insert((client, number), waiting);
    }

    /// Takes the reads that have not been submitted yet.
    pub(crate) fn take_reads(&mut self) -> Vec<ReadRequest> {
        std::mem::take(&mut self.reads)
    }

    /// Takes the proposals that have not been submitted yet, including as much of the backlog as the window allows.
    pub(crate) fn take_proposals(&mut self, now: MonoTime) -> Vec<Proposal> {
        if self.own.is_none() && !self.backlog.is_empty() {
            let client = self.new_client();
            self.own = Some(InternalSession { client, opened: None, acknowledged: 1, completed: VecDeque::new() });
            self.submit(now, Proposal::open_session(client, RequestNumber(1)), PendingRequest::OpenOwn);
        }
        while let Some(InternalSession { client, opened: Some(opened), acknowledged, completed }) = &mut self.own
            && completed.len() < WINDOW
            && let Some((command, caller, since)) = self.backlog.pop_front()
        {
            self.bytes -= command.len();
            if !caller.is_closed() {
                completed.push_back(false);
                let (number, low) =
                    (RequestNumber(*acknowledged + completed.len() as u64), RequestNumber(*acknowledged));
                let proposal = Proposal::operation(*client, number, *opened, low, command.clone());
                self.submit(since, proposal, PendingRequest::Anonymous(command, caller));
            }
        }
        std::mem::take(&mut self.proposals)
    }

    /// Returns the proposals last submitted more than `interval` ago, for resubmission. Sessions deduplicate them.
    pub(crate) fn resubmit(&mut self, now: MonoTime, interval: TimeDelta) -> Vec<Proposal> {
        let is_late = |waiting: &&mut PendingEntry| waiting.resubmitted.unwrap_or(waiting.since) + interval < now;
        let late = self.waiting.values_mut().filter(is_late);
        late.filter_map(|waiting| waiting.proposal.clone().inspect(|_| waiting.resubmitted = Some(now))).collect()
    }

    /// Times out requests older than `PENDING_TIMEOUT`.
    pub(crate) fn expire(&mut self, now: MonoTime) {
        self.fail_pending(&ProposeError::TimedOut, |since| since + PENDING_TIMEOUT < now);
    }

    /// Fails all requests whose arrival time satisfies `is_due`.
    pub(crate) fn fail_pending(&mut self, reason: &ProposeError, is_due: impl Fn(MonoTime) -> bool) {
        while let Some((command, caller, _)) = self.backlog.pop_front_if(|(.., since)| is_due(*since)) {
            self.bytes -= command.len();
            drop(caller.send(Err(reason.clone())));
        }
        let due: Vec<_> = self.waiting.extract_if(|_, waiting| is_due(waiting.since)).collect();
        for (name, waiting) in due {
            self.finish(name, waiting, Err(reason.clone()));
        }
    }

    /// Delivers a response from the executor. Returns `None` if no local caller is waiting for it.
    pub(crate) fn on_response(
        &mut self,
        name: (ClientId, RequestNumber),
        outcome: &Outcome,
        term_at: impl Fn(LogIndex) -> Option<Term>,
    ) -> Option<Completion> {
        let waiting = self.waiting.remove(&name)?;
        if matches!(outcome, Outcome::Accepted { .. }) {
            self.waiting.insert(name, PendingEntry { request: PendingRequest::Settled, proposal: None, ..waiting });
        }
        Some(self.finish(name, waiting, to_response(outcome.clone(), term_at)))
    }

    fn finish(
        &mut self,
        (client, number): (ClientId, RequestNumber),
        PendingEntry { request, since, proposal, resubmitted: repeated }: PendingEntry,
        result: Result<ProposeResponse, ProposeError>,
    ) -> Completion {
        self.bytes -= proposal.as_ref().map_or(0, |proposal| proposal.payload.len());
        let result = match &request {
            PendingRequest::InSession(_) => result.and_then(|placed| owned::own_result(placed, proposal.as_ref())),
            _ => result,
        };
        // An earlier attempt may still commit even if this one was rejected.
        let unsure = |error: ProposeError| {
            if repeated.is_some() && error.is_rejection() && error != ProposeError::NumberReused {
                ProposeError::TimedOut
            } else {
                error
            }
        };
        let finished = match (&request, &result) {
            (PendingRequest::Read(_), Ok(_)) => Completion::Read,
            (PendingRequest::Anonymous(..) | PendingRequest::InSession(_) | PendingRequest::Raw(_), Ok(placed)) => {
                Completion::Committed { since, index: placed.index }
            }
            (PendingRequest::Anonymous(..) | PendingRequest::InSession(_) | PendingRequest::Raw(_), Err(error))
                if error.is_rejection() =>
            {
                Completion::Rejected
            }
            _ => Completion::Other,
        };
        // The caller may have dropped its receiver, so send errors are ignored.
        match request {
            PendingRequest::Anonymous(command, caller) => match executed(result).map_err(unsure) {
                Err(ProposeError::NoSession) => {
                    self.own.take_if(|own| own.client == client);
                    self.bytes += command.len();
                    self.backlog.push_front((command, caller, since));
                    return Completion::Other;
                }
                result => {
                    self.acknowledge(client, number);
                    drop(caller.send(result));
                }
            },
            PendingRequest::InSession(caller) => drop(caller.send(executed(result.map_err(unsure)))),
            PendingRequest::Read(caller) => drop(caller.send(executed(result))),
            PendingRequest::Open(client, caller) => {
                drop(caller.send(opened(result).map(|opened| Session { client, opened })))
            }
            PendingRequest::Close(caller) => drop(caller.send(result.and_then(owned::closed))),
            PendingRequest::OpenOwn => self.on_opened(opened(result)),
            PendingRequest::Raw(caller) => drop(caller.send(result)),
            PendingRequest::Settled => {}
        }
        finished
    }

    /// If the internal session fails to open, the backlog is rejected: none of its commands has reached the log.
    fn on_opened(&mut self, result: Result<LogIndex, ProposeError>) {
        match (result, &mut self.own) {
            (Ok(index), Some(own)) => own.opened = Some(index),
            (Ok(_), None) => {}
            (Err(error), _) => {
                self.own = None;
                let rejection = if error.is_rejection() { error } else { ProposeError::NotLeader { leader: None } };
                for (command, caller, _) in self.backlog.drain(..) {
                    self.bytes -= command.len();
                    drop(caller.send(Err(rejection.clone())));
                }
            }
        }
    }

    fn acknowledge(&mut self, client: ClientId, number: RequestNumber) {
        let Some(own) = self.own.as_mut().filter(|own| own.client == client) else { return };
        let offset = number.0.checked_sub(own.acknowledged + 1).and_then(|offset| usize::try_from(offset).ok());
        if let Some(completed) = offset.and_then(|offset| own.completed.get_mut(offset)) {
            *completed = true;
        }
        while own.completed.pop_front_if(|completed| *completed).is_some() {
            own.acknowledged += 1;
        }
    }

    fn submit(&mut self, since: MonoTime, proposal: Proposal, request: PendingRequest) {
        self.bytes += proposal.payload.len();
        let name = (proposal.client, proposal.number);
        self.waiting.insert(name, PendingEntry { request, since, proposal: Some(proposal.clone()), resubmitted: None });
        self.proposals.push(proposal);
    }

    fn new_client(&mut self) -> ClientId {
        client_of(self.node, self.rng.bits())
    }
}

fn opened(result: Result<ProposeResponse, ProposeError>) -> Result<LogIndex, ProposeError> {
    match result?.result.as_deref().and_then(SessionResponse::decode) {
        Some(SessionResponse::Opened(index)) => Ok(index),
        Some(_) | None => Err(ProposeError::NoSession),
    }
}

fn executed(result: Result<ProposeResponse, ProposeError>) -> Result<ExecuteResponse, ProposeError> {
    let ProposeResponse { index, term, result } = result?;
    match result.as_deref().and_then(SessionResponse::decode) {
        Some(SessionResponse::Result(result)) => match CommandResult::decode(&result) {
            Some(CommandResult::Value(value)) => Ok(ExecuteResponse { index, term, value, result: None }),
            response @ Some(CommandResult::Written { .. } | CommandResult::Item(_)) => {
                Ok(ExecuteResponse { index, term, value: None, result: response })
            }
            // The request number was already used for a request that is not an operation.
            Some(CommandResult::Malformed | CommandResult::Refused(_)) | None => Err(ProposeError::Forgotten),
        },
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
