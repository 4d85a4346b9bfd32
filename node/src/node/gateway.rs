//! Tracks requests from the node's local clients.
//!
//! The gateway converts operations into proposals and responses into results. It does no I/O. A request without a
//! session runs in the gateway's internal session, which is opened on demand. At most [`WINDOW`] such requests are in
//! flight, because a session caches no more results than that. The rest wait in a bounded backlog.

mod owned;

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::kv::{Answer, Operation};
use quorumscope_core::machine::session::{MAX_RESULTS, Payload, SessionAnswer};
use quorumscope_core::protocol::{Outcome, ReadConsistency, ReadRequest};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, Term, TimeDelta};

use crate::node::handle::{Caller, Executed, InSession, Session};
use crate::node::propose::{ProposeError, ProposeResponse, placed};

/// Maximum number of unacknowledged requests in the internal session.
const WINDOW: usize = MAX_RESULTS;

/// Limits on the number of pending requests and on their total size. Beyond either, new requests are rejected.
const MAX_REQUESTS: usize = 16_384;
const MAX_BYTES: usize = 64 << 20;

/// Pending requests time out after this long.
const FORGET_AFTER: TimeDelta = TimeDelta::from_secs(30);

/// The top three bits of every client ID that a gateway generates. Random bits follow, then 16 bits of node ID.
const CLIENT_MARK: u64 = 0b001;

/// Client ID bit that marks a session as having an owner.
const OWNED: u64 = 0b010 << 61;

/// Generates a client ID for the gateway of `node`.
pub(crate) fn client_of(node: NodeId, random: u64) -> ClientId {
    ClientId(CLIENT_MARK << 61 | (random >> 19) << 16 | u64::from(node.0 & 0xffff))
}

/// Returns the node whose gateway generated this client ID, if any.
pub(crate) fn home(client: ClientId) -> Option<NodeId> {
    ((client.0 & !OWNED) >> 61 == CLIENT_MARK).then_some(NodeId((client.0 & 0xffff) as u32))
}

/// The kind of a pending request, with the channel for its response.
#[derive(Debug)]
enum PendingRequest {
    /// A command in the internal session. The bytes are kept for a retry in case the session has expired.
    Anonymous(Bytes, Caller<Executed>),
    InSession(Caller<Executed>),
    Read(Caller<Executed>),
    /// Opens a session. The client ID is the one returned to the caller.
    Open(ClientId, Caller<Session>),
    Close(Caller<()>),
    OpenOwn,
    Raw(Caller<ProposeResponse>),
    /// A command with relaxed durability whose caller already has the early response. Awaits the final outcome.
    Settled,
}

#[derive(Debug)]
struct Waiting {
    wish: PendingRequest,
    since: MonoTime,
    /// `None` for a read.
    proposal: Option<Proposal>,
    /// When the request was last resubmitted.
    repeated: Option<MonoTime>,
}

/// The gateway's internal session.
#[derive(Debug)]
struct Own {
    client: ClientId,
    opened: Option<LogIndex>,
    acknowledged: u64,
    /// For each request number after `acknowledged`, whether the request has completed.
    answered: VecDeque<bool>,
}

/// How a request completed, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finished {
    Committed { since: MonoTime, index: LogIndex },
    Read,
    Refused,
    Other,
}

#[derive(Debug)]
pub(crate) struct Gateway {
    node: NodeId,
    rng: Rng,
    own: Option<Own>,
    reader: (ClientId, u64),
    backlog: VecDeque<(Bytes, Caller<Executed>, MonoTime)>,
    waiting: HashMap<(ClientId, RequestNumber), Waiting>,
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
        session: Option<InSession>,
        caller: Caller<Executed>,
    ) {
        let Some(InSession { session, number, acknowledged }) = session else {
            self.bytes += command.len();
            return self.backlog.push_back((command, caller, now));
        };
        match self.waiting.get_mut(&(session.client, number)) {
            Some(Waiting { proposal, .. }) if owned::command_of(proposal.as_ref()).is_some_and(|it| it != command) => {
                drop(caller.send(Err(ProposeError::NumberReused)));
            }
            // A retry replaces the in-flight attempt. That attempt may still commit, so report a timeout.
            Some(Waiting { wish: PendingRequest::InSession(earlier), .. }) => {
                drop(std::mem::replace(earlier, caller).send(Err(ProposeError::TimedOut)));
            }
            Some(_) => drop(caller.send(Err(ProposeError::Waits))),
            None => {
                let proposal = Proposal::operation(session.client, number, session.opened, acknowledged, command);
                self.submit(now, proposal, PendingRequest::InSession(caller));
            }
        }
    }

    pub(crate) fn propose(&mut self, now: MonoTime, proposal: Proposal, caller: Caller<ProposeResponse>) {
        if self.waiting.contains_key(&(proposal.client, proposal.number)) {
            return drop(caller.send(Err(ProposeError::Waits)));
        }
        self.submit(now, proposal, PendingRequest::Raw(caller));
    }

    pub(crate) fn raise_format(&mut self, now: MonoTime, level: u8, caller: Caller<ProposeResponse>) {
        let proposal = Proposal::new(self.new_client(), RequestNumber(1), Payload::RaiseFormat { level }.encode());
        self.submit(now, proposal, PendingRequest::Raw(caller));
    }

    pub(crate) fn read(&mut self, now: MonoTime, key: String, how: ReadConsistency, caller: Caller<Executed>) {
        self.reader.1 += 1;
        let (client, number) = (self.reader.0, RequestNumber(self.reader.1));
        self.reads.push(ReadRequest { client, number, how, query: Operation::Read { key }.encode() });
        let waiting = Waiting { wish: PendingRequest::Read(caller), since: now, proposal: None, repeated: None };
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
            self.own = Some(Own { client, opened: None, acknowledged: 1, answered: VecDeque::new() });
            self.submit(now, Proposal::open_session(client, RequestNumber(1)), PendingRequest::OpenOwn);
        }
        while let Some(Own { client, opened: Some(opened), acknowledged, answered }) = &mut self.own
            && answered.len() < WINDOW
            && let Some((command, caller, since)) = self.backlog.pop_front()
        {
            self.bytes -= command.len();
            if !caller.is_closed() {
                answered.push_back(false);
                let (number, low) =
                    (RequestNumber(*acknowledged + answered.len() as u64), RequestNumber(*acknowledged));
                let proposal = Proposal::operation(*client, number, *opened, low, command.clone());
                self.submit(since, proposal, PendingRequest::Anonymous(command, caller));
            }
        }
        std::mem::take(&mut self.proposals)
    }

    /// Returns the proposals last submitted more than `interval` ago, for resubmission. Sessions deduplicate them.
    pub(crate) fn repeat(&mut self, now: MonoTime, interval: TimeDelta) -> Vec<Proposal> {
        let is_late = |waiting: &&mut Waiting| waiting.repeated.unwrap_or(waiting.since) + interval < now;
        let late = self.waiting.values_mut().filter(is_late);
        late.filter_map(|waiting| waiting.proposal.clone().inspect(|_| waiting.repeated = Some(now))).collect()
    }

    /// Times out requests older than `FORGET_AFTER`.
    pub(crate) fn expire(&mut self, now: MonoTime) {
        self.give_up(&ProposeError::TimedOut, |since| since + FORGET_AFTER < now);
    }

    /// Fails all requests whose arrival time satisfies `is_due`.
    pub(crate) fn give_up(&mut self, why: &ProposeError, is_due: impl Fn(MonoTime) -> bool) {
        while let Some((command, caller, _)) = self.backlog.pop_front_if(|(.., since)| is_due(*since)) {
            self.bytes -= command.len();
            drop(caller.send(Err(why.clone())));
        }
        let due: Vec<_> = self.waiting.extract_if(|_, waiting| is_due(waiting.since)).collect();
        for (name, waiting) in due {
            self.finish(name, waiting, Err(why.clone()));
        }
    }

    /// Delivers a response from the executor. Returns `None` if no local caller is waiting for it.
    pub(crate) fn answer(
        &mut self,
        name: (ClientId, RequestNumber),
        outcome: &Outcome,
        term_at: impl Fn(LogIndex) -> Option<Term>,
    ) -> Option<Finished> {
        let waiting = self.waiting.remove(&name)?;
        if matches!(outcome, Outcome::Accepted { .. }) {
            self.waiting.insert(name, Waiting { wish: PendingRequest::Settled, proposal: None, ..waiting });
        }
        Some(self.finish(name, waiting, placed(outcome.clone(), term_at)))
    }

    fn finish(
        &mut self,
        (client, number): (ClientId, RequestNumber),
        Waiting { wish, since, proposal, repeated }: Waiting,
        result: Result<ProposeResponse, ProposeError>,
    ) -> Finished {
        self.bytes -= proposal.as_ref().map_or(0, |proposal| proposal.payload.len());
        let result = match &wish {
            PendingRequest::InSession(_) => result.and_then(|placed| owned::own_result(placed, proposal.as_ref())),
            _ => result,
        };
        // An earlier attempt may still commit even if this one was rejected.
        let unsure = |error: ProposeError| {
            if repeated.is_some() && error.is_refusal() && error != ProposeError::NumberReused {
                ProposeError::TimedOut
            } else {
                error
            }
        };
        let finished = match (&wish, &result) {
            (PendingRequest::Read(_), Ok(_)) => Finished::Read,
            (PendingRequest::Anonymous(..) | PendingRequest::InSession(_) | PendingRequest::Raw(_), Ok(placed)) => {
                Finished::Committed { since, index: placed.index }
            }
            (PendingRequest::Anonymous(..) | PendingRequest::InSession(_) | PendingRequest::Raw(_), Err(error))
                if error.is_refusal() =>
            {
                Finished::Refused
            }
            _ => Finished::Other,
        };
        // The caller may have dropped its receiver, so send errors are ignored.
        match wish {
            PendingRequest::Anonymous(command, caller) => match executed(result).map_err(unsure) {
                Err(ProposeError::NoSession) => {
                    self.own.take_if(|own| own.client == client);
                    self.bytes += command.len();
                    self.backlog.push_front((command, caller, since));
                    return Finished::Other;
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
                let refusal = if error.is_refusal() { error } else { ProposeError::NotLeader { leader: None } };
                for (command, caller, _) in self.backlog.drain(..) {
                    self.bytes -= command.len();
                    drop(caller.send(Err(refusal.clone())));
                }
            }
        }
    }

    fn acknowledge(&mut self, client: ClientId, number: RequestNumber) {
        let Some(own) = self.own.as_mut().filter(|own| own.client == client) else { return };
        let place = number.0.checked_sub(own.acknowledged + 1).and_then(|place| usize::try_from(place).ok());
        if let Some(answered) = place.and_then(|place| own.answered.get_mut(place)) {
            *answered = true;
        }
        while own.answered.pop_front_if(|answered| *answered).is_some() {
            own.acknowledged += 1;
        }
    }

    fn submit(&mut self, since: MonoTime, proposal: Proposal, wish: PendingRequest) {
        self.bytes += proposal.payload.len();
        let name = (proposal.client, proposal.number);
        self.waiting.insert(name, Waiting { wish, since, proposal: Some(proposal.clone()), repeated: None });
        self.proposals.push(proposal);
    }

    fn new_client(&mut self) -> ClientId {
        client_of(self.node, self.rng.bits())
    }
}

fn opened(result: Result<ProposeResponse, ProposeError>) -> Result<LogIndex, ProposeError> {
    match result?.result.as_deref().and_then(SessionAnswer::decode) {
        Some(SessionAnswer::Opened(index)) => Ok(index),
        Some(_) | None => Err(ProposeError::NoSession),
    }
}

fn executed(result: Result<ProposeResponse, ProposeError>) -> Result<Executed, ProposeError> {
    let ProposeResponse { index, term, result } = result?;
    match result.as_deref().and_then(SessionAnswer::decode) {
        Some(SessionAnswer::Result(result)) => match Answer::decode(&result) {
            Some(Answer::Value(value)) => Ok(Executed { index, term, value, answer: None }),
            answer @ Some(Answer::Written { .. } | Answer::Item(_)) => {
                Ok(Executed { index, term, value: None, answer })
            }
            // The request number was already used for a request that is not an operation.
            Some(Answer::Malformed | Answer::Refused(_)) | None => Err(ProposeError::Forgotten),
        },
        Some(SessionAnswer::Bound { .. }) => Err(ProposeError::NumberReused),
        Some(SessionAnswer::NoSession) => Err(ProposeError::NoSession),
        Some(SessionAnswer::TooManyOutstanding) => Err(ProposeError::Unacknowledged),
        Some(SessionAnswer::NotHere) => Err(ProposeError::NotLeader { leader: None }),
        Some(
            SessionAnswer::Forgotten | SessionAnswer::Opened(_) | SessionAnswer::Closed | SessionAnswer::Malformed,
        )
        | None => Err(ProposeError::Forgotten),
    }
}

#[cfg(test)]
mod tests;
