//! Client requests, retries and outcomes.

use std::hash::Hash;
use std::sync::Arc;

use quorumscope_core::entry::{Proposal, Tags};
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::{CommandResult, Operation};
use quorumscope_core::machine::session::SessionResponse;
use quorumscope_core::protocol::{Outcome, ReadConsistency, ReadRequest};
use quorumscope_core::record::{Body, EarlyAckOutcome, Endpoint, Verdict};
use quorumscope_core::types::{LogIndex, NodeId, RecordId, RequestNumber, Term};

use super::client::{Client, PendingRequest, WaitState, read_result, record_request};
use super::execute::tag;
use super::network::{Flight, Packet};
use super::protocol::{Routing, SimProtocol};
use super::queue::Event;
use super::recorder::Stamp;
use super::turns;
use super::world::{World, number};
use crate::view::OperationView;

impl<P: SimProtocol> World<P> {
    /// Opens a client's first session, or replaces an expired one. No command executes without a session.
    pub(crate) fn open_session(&mut self, index: usize, cause: Option<RecordId>) {
        let Some(client) = self.clients.get_mut(index) else { return };
        let to = client.presumed_leader;
        let request = client.begin(None, None, None, to, false);
        (client.open, client.session) = (false, request);
        self.send_request(index, request, cause);
    }

    /// Opens a new session after a request failed for lack of one, unless the client has already done so.
    fn session_gone(&mut self, index: usize, request: RequestNumber) {
        let Some(client) = self.clients.get(index) else { return };
        if client.open && request > client.session {
            let cause = client.acted;
            self.coverage.sessions_reopened += 1;
            self.open_session(index, cause);
        }
    }

    /// Returns the client for manual operations: the first one without a workload, or else the first one.
    pub(crate) fn manual_client(&self) -> Option<usize> {
        let idle = self.clients.iter().position(|client| client.setup.workload.is_none());
        idle.or((!self.clients.is_empty()).then_some(0))
    }

    /// Submits an operation for a client, or queues it until the client's session is open.
    pub(crate) fn submit(&mut self, index: usize, pending: PendingRequest, cause: Option<RecordId>) {
        let Some(client) = self.clients.get_mut(index) else { return };
        if !client.open {
            client.queued.push_back(pending);
            return;
        }
        let to = pending.to.unwrap_or(client.presumed_leader);
        let (id, operation) = (client.setup.id, pending.operation.clone());
        let request =
            client.begin(Some(pending.operation), pending.consistency, pending.class, to, pending.from_workload);
        // Stale reads and a Byzantine client's operations need not be linearizable, so they stay out of the history.
        let is_attack = pending.from_workload && client.setup.is_byzantine();
        if pending.consistency != Some(ReadConsistency::Stale) && !is_attack {
            self.watch_invoked(id, request, &operation);
        }
        self.send_request(index, request, cause);
    }

    /// Sends or resends a request.
    fn send_request(&mut self, index: usize, request: RequestNumber, cause: Option<RecordId>) {
        let now = self.now;
        let Some(client) = self.clients.get_mut(index) else { return };
        let (id, timeout) = (client.setup.id, client.setup.timeout);
        let Some(open) = client.request(request) else { return };
        open.attempt += 1;
        open.wait_state = WaitState::Response;
        open.stamp = self.queue.push(now + timeout, Event::Request { client: number(index), number: request });
        let (to, attempt, text) = (open.to, open.attempt, Arc::clone(&open.text));
        let payload = open.payload.clone();
        let (consistency, class) = (open.consistency, open.class);
        if attempt > 1 {
            self.coverage.retries += 1;
        }
        (tag::REQUESTED, to).hash(&mut self.chain);
        let packet = match consistency {
            Some(consistency) => {
                let read = ReadRequest { client: id, number: request, how: consistency, query: payload };
                read.hash(&mut self.chain);
                Packet::Read { request: read, text: Arc::clone(&text) }
            }
            None => {
                let tags = Tags::new();
                let proposal = Proposal { client: id, number: request, class, tags, payload };
                proposal.hash(&mut self.chain);
                self.watch_request(&proposal);
                self.request(proposal, &text)
            }
        };
        let copies = self.attack_with_request(index, request).unwrap_or_else(|| {
            self.recipients(to, attempt).into_iter().map(|to| (to, packet.clone(), Arc::clone(&text))).collect()
        });
        for (to, packet, text) in copies {
            let stamp = Stamp { at: now, cause, node: None };
            let operation = text.to_string();
            let said = || Body::Asked { client: id, number: request, to, operation: text.to_string(), attempt };
            let asked = self.recorder.emit(stamp, said);
            if let Some(client) = self.clients.get_mut(index) {
                client.acted = Some(asked);
                let (number, attempts) = (request, attempt);
                let (heard, told, early) = (Vec::new(), None, None);
                let seen = OperationView {
                    number,
                    operation,
                    invoked_at: now,
                    attempts,
                    to,
                    replies: heard,
                    completion: told,
                    early,
                };
                record_request(&mut client.view, seen);
            }
            self.depart(asked, Endpoint::Client(id), Endpoint::Node(to), packet, asked);
        }
    }

    /// Retries or abandons a request when its timeout or backoff expires.
    pub(crate) fn on_request_timer(&mut self, index: usize, request: RequestNumber) {
        let ids: Vec<NodeId> = self.nodes.iter().map(|node| node.id).collect();
        let Some(client) = self.clients.get_mut(index) else { return };
        let cause = client.acted;
        let (limit, id) = (client.setup.attempts, client.setup.id);
        (tag::REQUESTED, id, request).hash(&mut self.chain);
        let Some(open) = client.request(request) else { return };
        if open.wait_state == WaitState::Response && P::routing(&self.config) != Routing::PresumedLeader {
            // The client now broadcasts the request and learns the leader from the replies.
            open.rejected_so_far = false;
        } else if open.wait_state == WaitState::Response {
            open.rejected_so_far = false;
            open.to = Client::node_after(&ids, open.to);
            let to = open.to;
            client.presumed_leader = to;
        }
        let Some(open) = client.request(request) else { return };
        if limit > 0 && open.attempt >= limit && open.operation.is_some() {
            let verdict = if open.rejected_so_far { Verdict::Failed } else { Verdict::Unknown };
            return self.complete(index, request, verdict, "gave up".into(), None, cause);
        }
        self.send_request(index, request, cause);
    }

    /// Handles a response that arrived at a client.
    pub(crate) fn on_response(&mut self, index: usize, request: RequestNumber, outcome: Outcome, first: RecordId) {
        let Some(client) = self.clients.get_mut(index) else { return };
        if client.request(request).is_none() {
            return; // A late response to a completed request.
        }
        let client_id = client.setup.id;
        match outcome {
            Outcome::Applied { index: applied, result } => {
                self.watch_result(client_id, request, applied);
                self.on_result(index, request, &result, first);
            }
            Outcome::Replied(reply) => self.on_reply(index, request, *reply, first),
            Outcome::NotLeader { leader } => self.back_off(index, request, leader, true),
            Outcome::Overloaded => self.back_off(index, request, None, true),
            Outcome::Unknown => self.back_off(index, request, None, false),
            // Every node would reject the request, so do not retry.
            Outcome::TooLarge { bytes, limit } => {
                let rejected = client.request(request).is_some_and(|open| open.rejected_so_far);
                let verdict = if rejected { Verdict::Failed } else { Verdict::Unknown };
                let text = format!("too large: {bytes} bytes, but the entry size limit is {limit}");
                self.complete(index, request, verdict, text, None, Some(first));
            }
            Outcome::Accepted { index: place, term } => self.complete_early(index, request, place, term, first),
            Outcome::Read { index: applied, how: consistency, result } => {
                let (verdict, mut text, response) = read_result(&result);
                self.watch_read(client_id, request, applied);
                match consistency {
                    ReadConsistency::Index => {}
                    ReadConsistency::Lease => text.push_str(" (by lease)"),
                    ReadConsistency::Stale => text.push_str(" (stale)"),
                }
                self.complete(index, request, verdict, text, response, Some(first));
            }
        }
    }

    /// Handles the result of an executed request.
    pub(super) fn on_result(&mut self, index: usize, request: RequestNumber, result: &[u8], first: RecordId) {
        let Some(client) = self.clients.get_mut(index) else { return };
        let id = client.setup.id;
        let (verdict, mut text, response) = read_result(result);
        let said = SessionResponse::decode(result);
        let gone = said == Some(SessionResponse::NoSession);
        if let (Some(SessionResponse::Opened(entry)), true) = (said, client.session == request) {
            client.opened = entry;
        }
        // The cluster machine returns values only for lookups, so its commands show as "done".
        let changes = client.request(request).is_some_and(|open| {
            matches!(open.operation, Some(AnyCommand::Cluster(_))) && response == Some(CommandResult::Value(None))
        });
        if changes {
            text = "done".into();
        }
        self.watch_notified(id, request);
        self.complete(index, request, verdict, text, response, Some(first));
        if gone {
            self.session_gone(index, request);
        }
    }

    /// Schedules a retry after a backoff. The retry goes to the hinted leader, or else to the next node.
    fn back_off(&mut self, index: usize, request: RequestNumber, leader: Option<NodeId>, rejected: bool) {
        let ids: Vec<NodeId> = self.nodes.iter().map(|node| node.id).collect();
        let Some(client) = self.clients.get_mut(index) else { return };
        let pause = client.setup.pause;
        let Some(open) = client.request(request).filter(|open| open.wait_state == WaitState::Response) else { return };
        open.rejected_so_far &= rejected;
        open.wait_state = WaitState::Backoff;
        open.to = leader.filter(|leader| ids.contains(leader)).unwrap_or(Client::node_after(&ids, open.to));
        open.stamp = self.queue.push(self.now + pause, Event::Request { client: number(index), number: request });
        let to = open.to;
        client.presumed_leader = to;
    }

    /// Handles an early acknowledgement: the client continues and never retries this request. The result may arrive
    /// later, or never.
    fn complete_early(&mut self, index: usize, request: RequestNumber, place: LogIndex, term: Term, cause: RecordId) {
        let now = self.now;
        let Some(client) = self.clients.get_mut(index) else { return };
        let id = client.setup.id;
        let Some(open) = client.request(request).filter(|open| open.wait_state != WaitState::Result) else { return };
        (open.wait_state, open.stamp, open.rejected_so_far) = (WaitState::Result, 0, false);
        let (to, of_workload) = (open.to, std::mem::take(&mut open.from_workload));
        client.presumed_leader = to;
        client.forget_early();
        let verdict = Verdict::Early;
        let result = format!("entry {place} of term {}, not yet safe", term.0);
        if let Some(seen) = client.view.operations.iter_mut().rev().find(|seen| seen.number == request) {
            seen.completion = Some((now, verdict, result.clone()));
            seen.early = Some(EarlyAckOutcome::Open);
        }
        let stamp = Stamp { at: now, cause: Some(cause), node: None };
        let told = self.recorder.emit(stamp, || Body::Told { client: id, number: request, verdict, result });
        if let Some(client) = self.clients.get_mut(index) {
            client.acted = Some(told);
        }
        self.coverage.answered_early += 1;
        self.watch_early_response((id, request), place, term, told);
        if of_workload {
            self.think(index);
        }
    }

    /// Completes a request with the client's verdict.
    fn complete(
        &mut self,
        index: usize,
        request: RequestNumber,
        verdict: Verdict,
        result: String,
        response: Option<CommandResult>,
        cause: Option<RecordId>,
    ) {
        let now = self.now;
        let Some(client) = self.clients.get_mut(index) else { return };
        let id = client.setup.id;
        let Some(position) = client.outstanding.iter().position(|open| open.number == request) else { return };
        let open = client.outstanding.remove(position);
        if let (Some(operation), Some(response)) = (&open.operation, &response) {
            client.learn(operation, response);
        }
        // Any node can serve these reads, so the response does not identify the leader.
        if !matches!(open.consistency, Some(ReadConsistency::Index | ReadConsistency::Stale)) {
            client.presumed_leader = open.to;
        }
        if let Some(seen) = client.view.operations.iter_mut().rev().find(|seen| seen.number == request) {
            seen.completion = Some((now, verdict, result.clone()));
        }
        let stamp = Stamp { at: now, cause, node: None };
        let told = Some(self.recorder.emit(stamp, || Body::Told { client: id, number: request, verdict, result }));
        if let Some(client) = self.clients.get_mut(index) {
            client.acted = told;
        }
        if open.operation.is_none() {
            return self.opened(index, told);
        }
        match verdict {
            Verdict::Ok => self.coverage.operations_ok += 1,
            Verdict::Failed => self.coverage.operations_failed += 1,
            Verdict::Unknown | Verdict::Early => self.coverage.operations_unknown += 1,
        }
        self.watch_response(id, request, verdict, response.as_ref());
        if open.from_workload {
            self.think(index);
        }
    }

    /// Marks the session open, sends the waiting operations, and starts the workload unless it is running.
    pub(crate) fn opened(&mut self, index: usize, cause: Option<RecordId>) {
        let Some(client) = self.clients.get_mut(index) else { return };
        client.open = true;
        for pending in std::mem::take(&mut client.queued) {
            self.submit(index, pending, cause);
        }
        let goes_on = |client: &Client| client.think != 0 || client.outstanding.iter().any(|open| open.from_workload);
        if !self.clients.get(index).is_some_and(goes_on) {
            self.think(index);
        }
    }

    /// Schedules the workload's next operation after a think time.
    fn think(&mut self, index: usize) {
        let Some(index) = turns::next_client(&self.clients, index) else { return };
        let Some(client) = self.clients.get_mut(index) else { return };
        let Some(workload) = client.setup.workload.filter(|_| client.left > 0) else { return };
        let span = client.rng.duration(workload.think);
        client.think = self.queue.push(self.now + span, Event::Think { client: number(index) });
    }

    /// Issues the workload's next operation when the think time has elapsed.
    pub(crate) fn on_think(&mut self, index: usize) {
        let write_in_turn = turns::next_write(&self.clients, index);
        let Some(client) = self.clients.get_mut(index) else { return };
        let Some(workload) = client.setup.workload.filter(|_| client.left > 0) else { return };
        client.left -= 1;
        client.think = 0;
        let operation = match write_in_turn {
            Some(write) => write.into(),
            None => client.generate_command(self.setup.machine.kind, &workload),
        };
        let consistency = workload
            .reads
            .filter(|_| matches!(operation, AnyCommand::Kv(Operation::Get { .. } | Operation::Read { .. })));
        let class = if workload.mixed { client.generate_class() } else { client.setup.class };
        // Any node can serve these reads, so all stale reads and half of the index reads go to a random node.
        let anywhere = match consistency {
            Some(ReadConsistency::Stale) => true,
            Some(ReadConsistency::Index) => client.rng.below(2) == 0,
            Some(ReadConsistency::Lease) | None => false,
        };
        let to = if anywhere {
            let drawn = client.rng.below(self.nodes.len() as u64);
            usize::try_from(drawn).ok().and_then(|drawn| self.nodes.get(drawn)).map(|node| node.id)
        } else {
            None
        };
        let pending = PendingRequest { operation, consistency, to, class: Some(class), from_workload: true };
        let cause = client.acted;
        self.submit(index, pending, cause);
    }

    /// Marks a duplicated request as uncertain: a rejection of one copy says nothing about the other.
    pub(crate) fn mark_uncertain(&mut self, flight: &Flight<P::Message>) {
        let (client, request) = match (&flight.packet, flight.to) {
            (Packet::Request { proposal, .. }, _) => (proposal.client, proposal.number),
            (Packet::Read { request, .. }, _) => (request.client, request.number),
            // Clients never trust a single replica's rejection.
            (Packet::Signed { .. }, _) => return,
            (Packet::Response { number, .. }, Endpoint::Client(client)) => (client, *number),
            (Packet::Response { .. }, Endpoint::Node(_)) | (Packet::Peer(_) | Packet::Twin(_), _) => return,
        };
        if let Ok(index) = self.clients.binary_search_by_key(&client, |client| client.setup.id)
            && let Some(open) = self.clients[index].request(request)
        {
            open.rejected_so_far = false;
        }
    }
}
