//! The client's session, retries and reply quorums.
//!
//! The client opens a session and numbers its requests. Retries reuse the number, so the cluster executes each request
//! at most once (thesis §6.3). A request *fails* only if every attempt was rejected, because an attempt that timed out
//! may have taken effect. If the session expires, its pending operations have unknown outcomes, and the next operation
//! opens a new session.
//!
//! Under a Byzantine protocol the client accepts a result once f+1 voters have signed matching replies (PBFT §4.1). An
//! unsigned response proves nothing, so it is ignored, even if it is a rejection.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_base::client::reply::{Reply, ReplyQuorum};

use super::action::{ClientAction, Completion, RequestKind, Submission};
use super::config::{ClientConfig, Routing};
use super::result::interpret;
use crate::crypto::Verifier;
use crate::entry::{DurabilityClass, Proposal};
use crate::machine::session::{Payload, SessionResponse};
use crate::protocol::{Outcome, ReadConsistency, ReadRequest};
use crate::quorum::ByzantineQuorum;
use crate::record::{ClientOperation, OperationResult, RequestError, Verdict};
use crate::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, Term, TimeDelta};

/// The number of pending and queued requests at which a client has no capacity. Sufficient for interactive use.
pub(super) const MAX_WAITING: usize = 64;

/// The maximum number of requests that stay pending after an early acknowledgement. Their results may never arrive.
pub(super) const MAX_EARLY_ACKS: usize = 256;

/// A client with a session. `T` is the caller's tag for an operation.
#[derive(Clone, Debug)]
pub struct Client<T> {
    id: ClientId,
    config: ClientConfig,
    /// Sorted. Under a Byzantine protocol these are the voters.
    nodes: Vec<NodeId>,
    leader_hint: NodeId,
    session: Session,
    last_number: RequestNumber,
    /// The operations that wait for a session, oldest first.
    queued: Vec<Submission<T>>,
    /// Sorted by request number.
    pending: Vec<PendingRequest<T>>,
    /// The replies to the last `config.retained_requests` completed requests, oldest first.
    retained_replies: Vec<(RequestNumber, ReplyQuorum)>,
    /// If set, a command that may have reached a log is not sent again, and is given up after this time.
    single_attempt_timeout: Option<TimeDelta>,
}

/// Exactly one request without a tag is pending in `Opening` and in `Closing`, and none otherwise.
#[derive(Clone, Copy, Debug)]
enum Session {
    Closed,
    Opening,
    Open {
        /// The index of the entry that opened the session.
        id: LogIndex,
        /// Requests with lower numbers belong to earlier sessions.
        opened_by: RequestNumber,
    },
    Closing {
        next_id: ClientId,
    },
}

/// A request whose outcome is not yet known.
#[derive(Clone, Debug)]
pub struct PendingRequest<T> {
    /// The request.
    pub request: RequestKind,
    /// The operation for the records.
    pub operation: Arc<ClientOperation>,
    /// The submission's tag, or `None` for a request that opens or closes a session.
    pub tag: Option<T>,
    /// The node that the client expects to serve the request.
    pub to: NodeId,
    /// The end of the timeout or the backoff, or `None` after an early acknowledgement.
    pub deadline: Option<MonoTime>,
    /// Whether the client waits for the response to its latest attempt.
    is_in_flight: bool,
    attempt: u32,
    /// Whether an earlier attempt or a duplicate may have reached a log.
    is_uncertain: bool,
    /// The time since which `to` has rejected every attempt as overloaded.
    overloaded_since: Option<MonoTime>,
    replies: ReplyQuorum,
}

/// A reply is for another client, or lacks a valid signature of the replica that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the reply is for another client or has an invalid signature")]
pub struct ForgedReply;

impl<T> Client<T> {
    /// Creates a client without a session. `nodes` must be sorted, and must be the voters under a Byzantine protocol.
    #[must_use]
    pub fn new(id: ClientId, nodes: Vec<NodeId>, config: ClientConfig) -> Self {
        Self {
            id,
            config,
            leader_hint: nodes.first().copied().unwrap_or_default(),
            nodes,
            session: Session::Closed,
            last_number: RequestNumber(0),
            queued: Vec::new(),
            pending: Vec::new(),
            retained_replies: Vec::new(),
            single_attempt_timeout: None,
        }
    }

    /// The client ID of new requests.
    #[must_use]
    pub fn id(&self) -> ClientId {
        self.id
    }

    /// The highest request number used so far, or 0.
    #[must_use]
    pub fn last_number(&self) -> RequestNumber {
        self.last_number
    }

    /// Whether the session is open, as far as the client knows.
    #[must_use]
    pub fn has_session(&self) -> bool {
        matches!(self.session, Session::Open { .. })
    }

    /// Whether the client should take another operation. A caller with unbounded input checks this before it submits.
    #[must_use]
    pub fn has_capacity(&self) -> bool {
        self.queued.len() + self.pending.len() < MAX_WAITING
    }

    /// The number of requests that the client still retries.
    #[must_use]
    pub fn retrying_count(&self) -> usize {
        self.pending.iter().filter(|pending| pending.deadline.is_some()).count()
    }

    /// The pending request with this number, if any.
    #[must_use]
    pub fn pending(&self, number: RequestNumber) -> Option<&PendingRequest<T>> {
        self.pending.iter().find(|pending| pending.request.number() == number)
    }

    /// The tags of the pending and the queued operations.
    pub fn tags(&self) -> impl Iterator<Item = &T> {
        let pending = self.pending.iter().filter_map(|pending| pending.tag.as_ref());
        pending.chain(self.queued.iter().map(|submission| &submission.tag))
    }

    /// The tag of the pending operation with this number, if any.
    pub fn tag_mut(&mut self, number: RequestNumber) -> Option<&mut T> {
        find_pending(&mut self.pending, number)?.tag.as_mut()
    }

    /// The time at which [`Client::on_wake`] must next be called, if any.
    #[must_use]
    pub fn next_deadline(&self) -> Option<MonoTime> {
        self.pending.iter().filter_map(|pending| pending.deadline).min()
    }

    /// Replaces the nodes, which must be sorted. A change discards all replies, because only f+1 voters of *one*
    /// membership are sure to include an honest one.
    pub fn set_nodes(&mut self, nodes: Vec<NodeId>) {
        if nodes == self.nodes {
            return;
        }
        self.nodes = nodes;
        self.retained_replies.clear();
        for pending in &mut self.pending {
            pending.replies = ReplyQuorum::default();
        }
    }

    /// Sets the presumed leader.
    pub fn set_leader_hint(&mut self, leader: NodeId) {
        self.leader_hint = leader;
    }

    /// Retries a command only after a rejection, and otherwise gives up after `timeout`. Each write then creates at
    /// most one log entry, so a lesson can show that entry being lost.
    pub fn send_commands_once(&mut self, timeout: TimeDelta) {
        self.single_attempt_timeout = Some(timeout);
    }

    /// Uses only request numbers above `last_used`. A replica responds to a reused number with the old request's reply.
    pub fn skip_through(&mut self, last_used: RequestNumber) {
        self.last_number = self.last_number.max(last_used);
    }

    /// Records that the network has duplicated a request or its response. A rejection then no longer proves failure.
    pub fn mark_uncertain(&mut self, number: RequestNumber) {
        if let Some(pending) = find_pending(&mut self.pending, number) {
            pending.is_uncertain = true;
        }
    }

    /// Adopts the existing session that the entry at `id` has opened. Does nothing unless the session is closed.
    pub fn resume_session(&mut self, id: LogIndex) {
        if matches!(self.session, Session::Closed) {
            self.session = Session::Open { id, opened_by: self.last_number };
        }
    }

    /// Opens the session at `to`, or at the presumed leader. If the cluster still has the session, that only postpones
    /// its expiry. Does nothing while the session is being opened or closed.
    pub fn open_session(&mut self, now: MonoTime, to: Option<NodeId>) -> Vec<ClientAction<T>> {
        if matches!(self.session, Session::Opening | Session::Closing { .. }) {
            return Vec::new();
        }
        self.session = Session::Opening;
        let request = RequestKind::Propose(self.next_proposal(&Payload::Open));
        self.start_request(now, request, ClientOperation::OpenSession, to, None)
    }

    /// Closes the session, unless it is not open or requests are waiting. The client then continues as `next_id`. That
    /// ID should be unused, because a late duplicate of this request closes any later session of the current ID.
    pub fn close_session(&mut self, now: MonoTime, next_id: ClientId) -> Vec<ClientAction<T>> {
        if !self.has_session() || self.retrying_count() > 0 {
            return Vec::new();
        }
        self.session = Session::Closing { next_id };
        let request = RequestKind::Propose(self.next_proposal(&Payload::Close));
        self.start_request(now, request, ClientOperation::CloseSession, None, None)
    }

    /// Sends an operation. Without a session, the client queues the operation and opens one.
    pub fn submit(&mut self, now: MonoTime, submission: Submission<T>) -> Vec<ClientAction<T>> {
        let to = submission.to;
        let Session::Open { id: session, .. } = self.session else {
            self.queued.push(submission);
            return self.open_session(now, to);
        };
        if let Some(consistency) = submission.consistency {
            return self.read(now, submission, consistency);
        }
        let mut proposal = self.next_command(session, submission.command);
        proposal.class = submission.class;
        self.start_request(now, RequestKind::Propose(proposal), submission.operation, to, Some(submission.tag))
    }

    /// Sends `query` as a read without a log entry. Unlike [`Client::submit`], this does not wait for a session.
    pub fn read(&mut self, now: MonoTime, query: Submission<T>, consistency: ReadConsistency) -> Vec<ClientAction<T>> {
        let operation = query.operation.with_consistency(Some(consistency));
        let read = ReadRequest { client: self.id, number: self.next_number(), consistency, query: query.command };
        self.start_request(now, RequestKind::Read(read), operation, query.to, Some(query.tag))
    }

    /// Numbers a command that the client neither sends nor waits for. Returns `None` without an open session.
    pub fn untracked_proposal(&mut self, command: Bytes) -> Option<Proposal> {
        let Session::Open { id: session, .. } = self.session else { return None };
        Some(self.next_command(session, command))
    }

    /// Calls [`Client::on_deadline`] for every request whose deadline has passed.
    pub fn on_wake(&mut self, now: MonoTime) -> Vec<ClientAction<T>> {
        let due_requests =
            self.pending.iter().filter(|pending| pending.deadline.is_some_and(|deadline| deadline <= now));
        let numbers: Vec<RequestNumber> = due_requests.map(|pending| pending.request.number()).collect();
        let mut actions = Vec::new();
        for number in numbers {
            actions.append(&mut self.on_deadline(now, number));
        }
        actions
    }

    /// Retries or gives up a request whose [deadline](PendingRequest::deadline) has passed.
    pub fn on_deadline(&mut self, now: MonoTime, number: RequestNumber) -> Vec<ClientAction<T>> {
        let Some(pending) = find_pending(&mut self.pending, number) else { return Vec::new() };
        if pending.is_in_flight {
            pending.is_uncertain = true;
            pending.overloaded_since = None;
            // Under a Byzantine protocol the retry goes to all voters, whose replies identify the primary.
            if self.config.routing == Routing::PresumedLeader {
                pending.to = node_after(&self.nodes, pending.to);
                self.leader_hint = pending.to;
            }
        }

        let max_attempts =
            if pending.tag.is_some() { self.config.max_attempts } else { self.config.max_session_attempts };
        let is_exhausted = max_attempts > 0 && pending.attempt >= max_attempts;
        let must_not_repeat = self.single_attempt_timeout.is_some() && pending.is_command() && pending.is_uncertain;
        if is_exhausted || must_not_repeat {
            return self.give_up(now, number, RequestError::GaveUp);
        }
        self.send_attempt(now, number)
    }

    /// Handles an unsigned response. It is ignored under a Byzantine protocol, and if the request has completed.
    pub fn on_response(&mut self, now: MonoTime, number: RequestNumber, outcome: Outcome) -> Vec<ClientAction<T>> {
        if self.config.routing != Routing::PresumedLeader {
            return Vec::new();
        }
        match outcome {
            Outcome::Applied { index, result } => return self.on_result(now, number, index, &result, None),
            Outcome::Read { index, consistency, result } => {
                return self.on_result(now, number, index, &result, Some(consistency));
            }
            Outcome::Accepted { index, term } => return self.on_early_ack(number, index, term),
            // Every node would reject the request, so do not retry.
            Outcome::TooLarge { bytes, limit } => {
                return self.give_up(now, number, RequestError::TooLarge { bytes, limit });
            }
            Outcome::NotLeader { leader } => self.back_off(now, number, leader),
            Outcome::Overloaded => self.on_overloaded(now, number),
            Outcome::Unknown => {
                self.mark_uncertain(number);
                self.back_off(now, number, None);
            }
            // Only Byzantine replicas sign replies: see `on_reply`.
            Outcome::Replied(_) => {}
        }
        Vec::new()
    }

    /// Handles a signed reply, and completes its request once f+1 voters' replies match (PBFT §4.1). `verifier` has the
    /// voters' public keys, and `cluster` is the cluster ID that the signature must cover.
    ///
    /// # Errors
    /// Returns [`ForgedReply`] if the reply is not authentic. The client is then unchanged.
    pub fn on_reply(
        &mut self,
        now: MonoTime,
        reply: &Reply,
        cluster: u64,
        verifier: &dyn Verifier,
    ) -> Result<Vec<ClientAction<T>>, ForgedReply> {
        if reply.client != self.id || verifier.verify(&[reply.claim(cluster)]).is_err() {
            return Err(ForgedReply);
        }
        if !self.nodes.contains(&reply.by) {
            return Ok(Vec::new());
        }

        let number = reply.number;
        let quorum = ByzantineQuorum::new(&self.nodes, false);
        let needed = quorum.one_honest();
        let Some(replies) = self.replies_mut(number) else { return Ok(Vec::new()) };
        let is_accepted = replies.add(reply.clone(), needed).is_some();
        let equal = replies.matching();

        let (_, result, _) = interpret(SessionResponse::decode(&reply.result).as_ref());
        let mut actions = vec![ClientAction::ReportReply { number, by: reply.by, result, equal, needed }];
        if is_accepted && let Some(pending) = find_pending(&mut self.pending, number) {
            // The view is only a hint. A false one costs the next request one timeout.
            pending.to = quorum.primary_of(reply.view.within_instance()).unwrap_or(pending.to);
            self.retained_replies.push((number, core::mem::take(&mut pending.replies)));
            if self.retained_replies.len() > self.config.retained_requests {
                self.retained_replies.remove(0);
            }
            actions.append(&mut self.on_result(now, number, reply.index, &reply.result, None));
        }
        Ok(actions)
    }

    fn replies_mut(&mut self, number: RequestNumber) -> Option<&mut ReplyQuorum> {
        if let Some(pending) = find_pending(&mut self.pending, number) {
            return Some(&mut pending.replies);
        }
        let (_, replies) = self.retained_replies.iter_mut().find(|(completed, _)| *completed == number)?;
        Some(replies)
    }

    fn next_number(&mut self) -> RequestNumber {
        self.last_number.0 += 1;
        self.last_number
    }

    fn next_proposal(&mut self, payload: &Payload) -> Proposal {
        Proposal::new(self.id, self.next_number(), payload.encode())
    }

    fn next_command(&mut self, session: LogIndex, command: Bytes) -> Proposal {
        // All requests below the oldest pending one have completed, so the session may discard their results.
        let acknowledged = match self.pending.first() {
            Some(oldest) => RequestNumber(oldest.request.number().0 - 1),
            None => self.last_number,
        };
        self.next_proposal(&Payload::Command { session, acknowledged, command })
    }

    fn start_request(
        &mut self,
        now: MonoTime,
        request: RequestKind,
        operation: ClientOperation,
        to: Option<NodeId>,
        tag: Option<T>,
    ) -> Vec<ClientAction<T>> {
        let number = request.number();
        self.pending.push(PendingRequest {
            request,
            operation: Arc::new(operation),
            tag,
            to: to.unwrap_or(self.leader_hint),
            deadline: None,
            is_in_flight: false,
            attempt: 0,
            is_uncertain: false,
            overloaded_since: None,
            replies: ReplyQuorum::default(),
        });
        self.send_attempt(now, number)
    }

    /// Starts the next attempt of a request.
    fn send_attempt(&mut self, now: MonoTime, number: RequestNumber) -> Vec<ClientAction<T>> {
        let Some(pending) = find_pending(&mut self.pending, number) else { return Vec::new() };
        let timeout = match self.single_attempt_timeout {
            Some(timeout) if pending.is_command() => timeout,
            Some(_) | None => self.config.timeout,
        };
        pending.attempt = pending.attempt.saturating_add(1);
        pending.is_in_flight = true;
        pending.deadline = Some(now + timeout);

        let recipients = match self.config.routing {
            Routing::PresumedLeader => vec![pending.to],
            Routing::Primary if pending.attempt == 1 && self.nodes.contains(&pending.to) => vec![pending.to],
            Routing::Primary | Routing::All => self.nodes.clone(),
        };
        let operation = Arc::clone(&pending.operation);
        vec![ClientAction::Send { recipients, operation, attempt: pending.attempt, request: pending.request.clone() }]
    }

    /// Retries at the same node, which is usually a busy leader. A node with a hung disk also rejects requests as
    /// overloaded, so the client tries the next node after one timeout.
    fn on_overloaded(&mut self, now: MonoTime, number: RequestNumber) {
        let Some(pending) = find_pending(&mut self.pending, number) else { return };
        if !pending.is_in_flight {
            return;
        }
        let overloaded_since = *pending.overloaded_since.get_or_insert(now);
        if now - overloaded_since >= self.config.timeout {
            return self.back_off(now, number, None);
        }
        pending.is_in_flight = false;
        pending.deadline = Some(now + self.config.backoff);
    }

    /// Schedules a retry at `leader`, or else at the next node.
    fn back_off(&mut self, now: MonoTime, number: RequestNumber, leader: Option<NodeId>) {
        let Some(pending) = find_pending(&mut self.pending, number) else { return };
        if !pending.is_in_flight {
            return;
        }
        pending.is_in_flight = false;
        pending.deadline = Some(now + self.config.backoff);
        pending.overloaded_since = None;
        pending.to = match leader {
            Some(leader) if self.nodes.contains(&leader) => leader,
            Some(_) | None => node_after(&self.nodes, pending.to),
        };
        self.leader_hint = pending.to;
    }

    fn on_early_ack(&mut self, number: RequestNumber, index: LogIndex, term: Term) -> Vec<ClientAction<T>> {
        let Some(pending) = find_pending(&mut self.pending, number) else { return Vec::new() };
        if !pending.is_relaxed() || pending.deadline.is_none() {
            return Vec::new();
        }
        pending.deadline = None;
        pending.is_in_flight = false;
        pending.is_uncertain = true;
        self.leader_hint = pending.to;

        let early_ack_count = self.pending.len() - self.retrying_count();
        let is_earlier_ack = |other: &PendingRequest<T>| other.deadline.is_none() && other.request.number() != number;
        if early_ack_count > MAX_EARLY_ACKS
            && let Some(oldest) = self.pending.iter().position(is_earlier_ack)
        {
            self.pending.remove(oldest);
        }
        vec![ClientAction::ReportEarlyAck { number, index, term }]
    }

    /// Completes a request that was applied or read at `index`. `read_consistency` is the consistency of a read.
    fn on_result(
        &mut self,
        now: MonoTime,
        number: RequestNumber,
        index: LogIndex,
        encoded_response: &[u8],
        read_consistency: Option<ReadConsistency>,
    ) -> Vec<ClientAction<T>> {
        let Some(PendingRequest { request, tag, .. }) = self.remove_pending(number) else { return Vec::new() };
        let decoded = SessionResponse::decode(encoded_response);
        match (&decoded, self.session) {
            (Some(SessionResponse::Opened(id)), Session::Opening) if tag.is_none() => {
                self.session = Session::Open { id: *id, opened_by: number };
            }
            (Some(SessionResponse::NoSession), Session::Open { opened_by, .. }) if number > opened_by => {
                self.session = Session::Closed;
            }
            (Some(_) | None, _) => {}
        }

        let (verdict, mut result, response) = interpret(decoded.as_ref());
        if let OperationResult::Value { consistency, .. } = &mut result {
            *consistency = read_consistency;
        }
        let client = request.client();
        self.report_completion(now, Completion { client, number, tag, index: Some(index), response, verdict, result })
    }

    fn give_up(&mut self, now: MonoTime, number: RequestNumber, error: RequestError) -> Vec<ClientAction<T>> {
        let Some(PendingRequest { request, tag, is_uncertain, .. }) = self.remove_pending(number) else {
            return Vec::new();
        };
        let verdict = if is_uncertain { Verdict::Unknown } else { Verdict::Failed };
        let client = request.client();
        let result = OperationResult::Error(error);
        self.report_completion(now, Completion { client, number, tag, index: None, response: None, verdict, result })
    }

    /// Removes a pending request. Its node becomes the presumed leader, unless any node could have served it.
    fn remove_pending(&mut self, number: RequestNumber) -> Option<PendingRequest<T>> {
        let position = self.pending.iter().position(|pending| pending.request.number() == number)?;
        let pending = self.pending.remove(position);
        if !matches!(pending.request.consistency(), Some(ReadConsistency::Index | ReadConsistency::Stale)) {
            self.leader_hint = pending.to;
        }
        Some(pending)
    }

    /// Reports a completion. If the request was to open or close the session, continues with the queued operations.
    fn report_completion(&mut self, now: MonoTime, completion: Completion<T>) -> Vec<ClientAction<T>> {
        let is_operation = completion.tag.is_some();
        let mut actions = vec![ClientAction::Complete(completion)];
        if is_operation {
            return actions;
        }

        let has_failed_to_open = matches!(self.session, Session::Opening);
        // The outcome of closing does not matter: an abandoned session expires.
        if let Session::Closing { next_id } = self.session {
            self.id = next_id;
        }
        if !self.has_session() {
            self.session = Session::Closed;
        }

        for submission in core::mem::take(&mut self.queued) {
            if has_failed_to_open {
                actions.push(ClientAction::Complete(self.fail_unsent(submission.tag)));
            } else {
                actions.append(&mut self.submit(now, submission));
            }
        }
        actions
    }

    fn fail_unsent(&mut self, tag: T) -> Completion<T> {
        Completion {
            client: self.id,
            number: self.next_number(),
            tag: Some(tag),
            index: None,
            response: None,
            verdict: Verdict::Failed,
            result: OperationResult::Error(RequestError::SessionNotOpened),
        }
    }
}

impl<T> PendingRequest<T> {
    /// Whether the request is an operation that goes through the log.
    fn is_command(&self) -> bool {
        self.tag.is_some() && self.request.consistency().is_none()
    }

    fn is_relaxed(&self) -> bool {
        matches!(&self.request, RequestKind::Propose(proposal) if proposal.class == DurabilityClass::Relaxed)
    }
}

fn find_pending<T>(pending: &mut [PendingRequest<T>], number: RequestNumber) -> Option<&mut PendingRequest<T>> {
    pending.iter_mut().find(|pending| pending.request.number() == number)
}

/// Returns the node after `node` in round-robin order.
fn node_after(nodes: &[NodeId], node: NodeId) -> NodeId {
    let next_higher = nodes.iter().find(|candidate| **candidate > node);
    next_higher.or(nodes.first()).copied().unwrap_or(node)
}
