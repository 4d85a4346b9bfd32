//! The key-value client used by the host and by each tab.
//!
//! The client opens a session and numbers its requests. Retries reuse the number, so the cluster executes each request
//! at most once. The client does no I/O: it takes the time and incoming responses, and returns a [`ClientAction`].
//! `signing` adapts it to Byzantine protocols.

pub mod signing;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quorumscope_core::entry::{DurabilityClass, Proposal, Tags};
use quorumscope_core::machine::kv::{CommandResult, Operation};
use quorumscope_core::machine::session::{Payload, SessionResponse};
use quorumscope_core::protocol::{Outcome, ReadConsistency, ReadRequest};
use quorumscope_core::record::Verdict;
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, TimeDelta};

use crate::message::Activity;

/// The default response timeout, after which the request is retried on the next node.
const TIMEOUT: TimeDelta = TimeDelta::from_millis(500);

/// The backoff after a rejection, which is roughly the duration of an election.
const BACKOFF: TimeDelta = TimeDelta::from_millis(100);

/// The number of attempts after which the client gives up.
const MAX_ATTEMPTS: u32 = 40;

/// The limit on in-flight requests plus those waiting for the session. Sufficient for interactive use.
const MAX_WAITING: usize = 64;

/// An action that the client's caller must perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientAction {
    /// Send a request.
    Send {
        /// The destination node.
        to: NodeId,
        /// A human-readable description of the request.
        text: String,
        /// The attempt number, starting at 1.
        attempt: u32,
        /// The request to send.
        request: RequestKind,
    },
    /// Report the final outcome of a request.
    Complete {
        /// The request number.
        number: RequestNumber,
        /// The caller's tag for the operation. `None` for the request that opens the session.
        tag: Option<u64>,
        /// The key-value store's response, if any.
        answer: Option<CommandResult>,
        /// Whether the request succeeded, failed, or has an unknown outcome.
        verdict: Verdict,
        /// A human-readable description of the result.
        result: String,
    },
}

impl ClientAction {
    /// The step that the live view shows: a request's first attempt, or its outcome.
    pub(crate) fn activity(&self) -> Option<(RequestNumber, Activity)> {
        match self {
            Self::Send { to, text, attempt: 1, request } => {
                Some((request.number(), Activity::Asked { to: *to, operation: text.clone() }))
            }
            Self::Send { .. } => None,
            Self::Complete { number, verdict, result, .. } => {
                Some((*number, Activity::Told { verdict: *verdict, result: result.clone() }))
            }
        }
    }
}

/// The kind and content of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// A command, which is replicated through the log.
    Propose(Proposal),
    /// A read, which needs no log entry.
    Read(ReadRequest),
}

impl RequestKind {
    /// The request number.
    #[must_use]
    pub fn number(&self) -> RequestNumber {
        match self {
            Self::Propose(proposal) => proposal.number,
            Self::Read(read) => read.number,
        }
    }
}

/// A client with a session.
#[derive(Clone, Debug)]
pub struct Client {
    id: ClientId,
    nodes: Vec<NodeId>,
    leader_hint: NodeId,
    session: Session,
    last: RequestNumber,
    queued: VecDeque<(Option<NodeId>, Operation, u64)>,
    open: BTreeMap<RequestNumber, PendingRequest>,
    /// If set, a command that may have reached a log is not sent again, and fails after this time.
    single_attempt: Option<TimeDelta>,
    timeout: TimeDelta,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Session {
    Closed,
    Opening,
    /// The session is open. It is identified by the index of the entry that opened it.
    Open(LogIndex),
}

/// A pending request.
#[derive(Clone, Debug)]
struct PendingRequest {
    /// `None` for the request that opens the session.
    tag: Option<u64>,
    /// The consistency mode of a read, or `None` for a command that goes through the log.
    consistency: Option<ReadConsistency>,
    payload: Bytes,
    text: String,
    to: NodeId,
    attempt: u32,
    /// Whether the request is in flight, as opposed to backing off.
    in_flight: bool,
    /// Whether every attempt so far was rejected, in which case the request definitely had no effect.
    all_rejected: bool,
    due: MonoTime,
}

impl Client {
    /// Creates a client for `nodes`, which must not be empty.
    pub fn new(id: ClientId, nodes: Vec<NodeId>) -> Self {
        let believed = nodes.first().copied().unwrap_or_default();
        let session = Session::Closed;
        Self {
            id,
            nodes,
            leader_hint: believed,
            session,
            last: RequestNumber(0),
            queued: VecDeque::new(),
            open: BTreeMap::new(),
            single_attempt: None,
            timeout: TIMEOUT,
        }
    }

    /// Returns the client's ID.
    #[must_use]
    pub fn id(&self) -> ClientId {
        self.id
    }

    /// Replaces the nodes that the client tries round-robin. `nodes` must be sorted.
    pub fn set_nodes(&mut self, nodes: Vec<NodeId>) {
        self.nodes = nodes;
    }

    /// Retries a command only after a rejection, and otherwise gives up after `timeout`. A class can then follow one
    /// entry for each write, and see it lost.
    pub fn send_commands_once(&mut self, timeout: TimeDelta) {
        self.single_attempt = Some(timeout);
    }

    /// Opens the session at `to` ahead of the first operation. Does nothing if the client has sent a request before.
    pub fn open_early(&mut self, now: MonoTime, to: NodeId) -> Option<ClientAction> {
        (self.last == RequestNumber(0)).then(|| self.open_session(now, to))
    }

    fn open_session(&mut self, now: MonoTime, to: NodeId) -> ClientAction {
        self.session = Session::Opening;
        self.begin(now, to, Payload::Open.encode(), "open a session".into(), None, None)
    }

    /// The timeout of a request that must not be repeated once a node may have accepted it.
    fn single_attempt_of(&self, tag: Option<u64>, consistency: Option<ReadConsistency>) -> Option<TimeDelta> {
        self.single_attempt.filter(|_| tag.is_some() && consistency.is_none())
    }

    /// Returns the tags of the pending operations.
    #[must_use]
    pub fn tags(&self) -> Vec<u64> {
        self.open.values().filter_map(|open| open.tag).chain(self.queued.iter().map(|(.., tag)| *tag)).collect()
    }

    /// Returns whether the client can accept another operation.
    pub fn has_capacity(&self) -> bool {
        self.queued.len() + self.open.len() < MAX_WAITING
    }

    /// Submits an operation to `to`, or to the presumed leader if `None`. The outcome is reported with `tag`.
    pub fn submit(&mut self, now: MonoTime, to: Option<NodeId>, operation: Operation, tag: u64) -> Vec<ClientAction> {
        match self.session {
            Session::Open(session) => vec![self.propose(now, to, session, &operation, tag)],
            Session::Opening => {
                self.queued.push_back((to, operation, tag));
                Vec::new()
            }
            Session::Closed => {
                self.queued.push_back((to, operation, tag));
                vec![self.open_session(now, to.unwrap_or(self.leader_hint))]
            }
        }
    }

    /// Reads a key from `to`, or from the presumed leader if `None`. The read bypasses the log and needs no session.
    pub fn read(
        &mut self,
        now: MonoTime,
        to: Option<NodeId>,
        key: &str,
        consistency: ReadConsistency,
        tag: u64,
    ) -> ClientAction {
        let operation = Operation::Get { key: key.into() };
        let way = match consistency {
            ReadConsistency::Index => "read index",
            ReadConsistency::Lease => "lease",
            ReadConsistency::Stale => "stale",
        };
        let text = format!("{operation} ({way})");
        self.begin(now, to.unwrap_or(self.leader_hint), operation.encode(), text, Some(tag), Some(consistency))
    }

    /// Returns when `on_wake` must next be called, if any request is pending.
    pub fn next_deadline(&self) -> Option<MonoTime> {
        self.open.values().map(|open| open.due).min()
    }

    /// Retries or fails the requests whose timeout or backoff has expired.
    pub fn on_wake(&mut self, now: MonoTime) -> Vec<ClientAction> {
        let due: Vec<RequestNumber> =
            self.open.iter().filter(|(_, open)| open.due <= now).map(|(number, _)| *number).collect();
        due.into_iter().flat_map(|number| self.retry(now, number)).collect()
    }

    /// Handles a response. Responses to requests that have already completed are ignored.
    pub fn on_response(&mut self, now: MonoTime, number: RequestNumber, outcome: Outcome) -> Vec<ClientAction> {
        match outcome {
            Outcome::Applied { result, .. } => self.on_result(now, number, &result, ""),
            Outcome::Read { how: ReadConsistency::Index, result, .. } => self.on_result(now, number, &result, ""),
            Outcome::Read { how: ReadConsistency::Lease, result, .. } => {
                self.on_result(now, number, &result, " (by lease)")
            }
            Outcome::Read { how: ReadConsistency::Stale, result, .. } => {
                self.on_result(now, number, &result, " (stale)")
            }
            Outcome::NotLeader { leader } => {
                self.back_off(now, number, leader, true);
                Vec::new()
            }
            Outcome::Overloaded => {
                self.back_off(now, number, None, true);
                Vec::new()
            }
            Outcome::Unknown => {
                self.back_off(now, number, None, false);
                Vec::new()
            }
            // This client never uses relaxed commits, so wait for the final response.
            Outcome::Accepted { .. } => Vec::new(),
            // A single replica's reply is not conclusive, and Raft nodes never send one.
            Outcome::Replied(_) => Vec::new(),
            // Every node would reject the request, so do not retry.
            Outcome::TooLarge { bytes, limit } => {
                let Some(open) = self.open.remove(&number) else { return Vec::new() };
                let verdict = if open.all_rejected { Verdict::Failed } else { Verdict::Unknown };
                let result = format!("too large: {bytes} bytes, but the entry size limit is {limit}");
                self.fail(number, &open, verdict, result)
            }
        }
    }

    /// Completes a request. `remark` is appended to a read's result to show its consistency mode.
    fn on_result(&mut self, now: MonoTime, number: RequestNumber, result: &[u8], remark: &str) -> Vec<ClientAction> {
        let Some(open) = self.open.remove(&number) else { return Vec::new() };
        // Any node can serve these reads, so they do not identify the leader.
        if !matches!(open.consistency, Some(ReadConsistency::Index | ReadConsistency::Stale)) {
            self.leader_hint = open.to;
        }
        let said = SessionResponse::decode(result);
        let opened = if let Some(SessionResponse::Opened(entry)) = said { Some(entry) } else { None };
        if said == Some(SessionResponse::NoSession) {
            self.session = Session::Closed; // Evicted; the next operation opens a new session.
        }
        let (answer, verdict, result) = interpret(said, remark);
        if open.tag.is_none() && opened.is_none() {
            return self.fail(number, &open, verdict, result);
        }
        let mut actions = vec![ClientAction::Complete { number, tag: open.tag, answer, verdict, result }];
        if let (None, Some(session)) = (open.tag, opened) {
            self.session = Session::Open(session);
            let wishes = std::mem::take(&mut self.queued);
            actions
                .extend(wishes.into_iter().map(|(to, operation, tag)| self.propose(now, to, session, &operation, tag)));
        }
        actions
    }

    fn propose(
        &mut self,
        now: MonoTime,
        to: Option<NodeId>,
        session: LogIndex,
        operation: &Operation,
        tag: u64,
    ) -> ClientAction {
        // All requests below the oldest pending one have completed.
        let oldest = self.open.keys().next().map_or(self.last.0 + 1, |number| number.0);
        let acknowledged = RequestNumber(oldest.saturating_sub(1));
        let payload = Payload::Command { session, acknowledged, command: operation.encode() }.encode();
        self.begin(now, to.unwrap_or(self.leader_hint), payload, operation.to_string(), Some(tag), None)
    }

    fn begin(
        &mut self,
        now: MonoTime,
        to: NodeId,
        payload: Bytes,
        text: String,
        tag: Option<u64>,
        consistency: Option<ReadConsistency>,
    ) -> ClientAction {
        self.last = RequestNumber(self.last.0 + 1);
        let due = now + self.single_attempt_of(tag, consistency).unwrap_or(self.timeout);
        let open = PendingRequest {
            tag,
            consistency,
            payload,
            text,
            to,
            attempt: 1,
            in_flight: true,
            all_rejected: true,
            due,
        };
        let action = self.send(self.last, &open);
        self.open.insert(self.last, open);
        action
    }

    fn send(&self, number: RequestNumber, open: &PendingRequest) -> ClientAction {
        let (client, payload) = (self.id, open.payload.clone());
        let request = match open.consistency {
            Some(consistency) => RequestKind::Read(ReadRequest { client, number, how: consistency, query: payload }),
            None => RequestKind::Propose(Proposal {
                client,
                number,
                class: DurabilityClass::Critical,
                tags: Tags::new(),
                payload,
            }),
        };
        ClientAction::Send { to: open.to, text: open.text.clone(), attempt: open.attempt, request }
    }

    /// Backs off after an unsuccessful response, and redirects the request to `leader` or else to the next node.
    fn back_off(&mut self, now: MonoTime, number: RequestNumber, leader: Option<NodeId>, rejected: bool) {
        let next = self.open.get(&number).map_or(self.leader_hint, |open| self.node_after(open.to));
        let to = leader.filter(|leader| self.nodes.contains(leader)).unwrap_or(next);
        if let Some(open) = self.open.get_mut(&number).filter(|open| open.in_flight) {
            open.all_rejected &= rejected;
            open.in_flight = false;
            open.due = now + BACKOFF;
            open.to = to;
            self.leader_hint = to;
        }
    }

    /// Tries again, or gives up.
    fn retry(&mut self, now: MonoTime, number: RequestNumber) -> Vec<ClientAction> {
        let Some(mut open) = self.open.remove(&number) else { return Vec::new() };
        if open.in_flight {
            open.all_rejected = false; // After a timeout, the outcome is unknown.
            open.to = self.node_after(open.to);
            self.leader_hint = open.to;
        }
        let single_attempt = self.single_attempt_of(open.tag, open.consistency);
        if open.attempt >= MAX_ATTEMPTS || single_attempt.is_some() && !open.all_rejected {
            let verdict = if open.all_rejected { Verdict::Failed } else { Verdict::Unknown };
            return self.fail(number, &open, verdict, "gave up".into());
        }
        open.attempt += 1;
        open.in_flight = true;
        open.due = now + single_attempt.unwrap_or(self.timeout);
        let action = self.send(number, &open);
        self.open.insert(number, open);
        vec![action]
    }

    fn fail(
        &mut self,
        number: RequestNumber,
        open: &PendingRequest,
        verdict: Verdict,
        result: String,
    ) -> Vec<ClientAction> {
        let mut actions = vec![ClientAction::Complete { number, tag: open.tag, answer: None, verdict, result }];
        if open.tag.is_none() {
            // The queued operations were never sent, so they fail together with the session.
            self.session = Session::Closed;
            for (.., tag) in std::mem::take(&mut self.queued) {
                self.last = RequestNumber(self.last.0 + 1);
                let (verdict, result) = (Verdict::Failed, "failed to open a session".into());
                actions.push(ClientAction::Complete {
                    number: self.last,
                    tag: Some(tag),
                    answer: None,
                    verdict,
                    result,
                });
            }
        }
        actions
    }

    fn node_after(&self, node: NodeId) -> NodeId {
        let later = self.nodes.iter().find(|other| **other > node);
        later.or(self.nodes.first()).copied().unwrap_or(node)
    }
}

/// Returns the store's result in a response, the verdict and a description. `remark` is appended to a value.
fn interpret(said: Option<SessionResponse>, remark: &str) -> (Option<CommandResult>, Verdict, String) {
    let answer = match &said {
        Some(SessionResponse::Result(bytes) | SessionResponse::Bound { result: bytes, .. }) => {
            CommandResult::decode(bytes)
        }
        Some(_) | None => None,
    };
    let (verdict, result) = match said {
        Some(SessionResponse::Opened(_) | SessionResponse::Closed) => (Verdict::Ok, "done".into()),
        Some(SessionResponse::Result(_) | SessionResponse::Bound { .. }) => match answer.clone() {
            Some(CommandResult::Value(value)) => (Verdict::Ok, value.unwrap_or_else(|| "nothing".into()) + remark),
            Some(CommandResult::Refused(rejection)) => (Verdict::Ok, format!("refused: {rejection}")),
            Some(CommandResult::Written { written, .. }) => (Verdict::Ok, written.to_string()),
            Some(CommandResult::Item(item)) => {
                (Verdict::Ok, item.map_or("nothing".into(), |item| item.to_string()) + remark)
            }
            Some(CommandResult::Malformed) | None => (Verdict::Unknown, "malformed response".into()),
        },
        Some(SessionResponse::NoSession) => (Verdict::Unknown, "no session".into()),
        Some(SessionResponse::Forgotten) => (Verdict::Unknown, "already acknowledged, result discarded".into()),
        Some(SessionResponse::TooManyOutstanding) => (Verdict::Unknown, "too many outstanding requests".into()),
        Some(SessionResponse::NotHere) => (Verdict::Failed, "key not stored on that node".into()),
        Some(SessionResponse::Malformed) | None => (Verdict::Unknown, "malformed response".into()),
    };
    (answer, verdict, result)
}

#[cfg(test)]
mod tests;
