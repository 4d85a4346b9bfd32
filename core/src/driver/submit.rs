//! Admits requests, submits them to the replica and routes its responses.
//!
//! With Raft and Paxos, the node proposes a command itself, forwards it to the leader or rejects it. With a Byzantine
//! protocol, it signs the command as a client would and responds once the local replica has executed it.

use litemap::LiteMap;

use super::Driver;
use super::disk_pressure::DiskPressure;
use super::gateway::{self, Completion, RequestName};
use super::interface::{Context, Output, ProtocolFamily};
use super::request::{Command, Request, RequestId};
use super::response::{ProposeError, ProposeResponse, Response, to_response};
use crate::client::request::MAX_REQUESTS;
use crate::entry::Proposal;
use crate::internal::small_sort;
use crate::protocol::{Outcome, ReadConsistency, ReadRequest};

/// Maximum payload bytes in a bundle of several commands.
const MAX_BUNDLE_BYTES: usize = 1 << 20;

impl Driver {
    /// Handles a request from a local caller. An [`Output::Respond`] with this `id` follows.
    pub fn on_request(&mut self, cx: &Context<'_>, pressure: &DiskPressure, id: RequestId, request: Request) {
        if let Err(error) = self.try_request(cx, pressure, id, request) {
            self.gateway.respond(id, Err(error));
        }
    }

    /// Queues a proposal of the node's extension, which receives the replica's response from the host.
    ///
    /// # Errors
    /// Fails if the node currently accepts no proposals.
    pub fn propose_for_extension(&mut self, cx: &Context<'_>, proposal: Proposal) -> Result<(), ProposeError> {
        self.admit_write(cx, proposal.payload.len())?;
        if self.gateway.propose_for_extension(cx.now, proposal) {
            self.outputs.push_back(Output::Submitted);
        }
        Ok(())
    }

    /// Queues a read of the node's extension, which receives the replica's response from the host.
    pub fn read_for_extension(&mut self, cx: &Context<'_>, read: ReadRequest) {
        self.gateway.read_for_extension(cx.now, read);
    }

    /// Outputs the reads and proposals of this turn, so that they share a write or a signature.
    pub fn submit(&mut self, cx: &Context<'_>) {
        let reads = self.gateway.take_reads();
        if !reads.is_empty() {
            self.outputs.push_back(Output::Read(reads));
        }
        self.update_window(cx);
        if self.next_deadline().is_some_and(|deadline| cx.now < deadline) {
            return;
        }
        let mut proposals = self.gateway.take_proposals(cx.now, &|request| cx.host.is_abandoned(request));
        if !proposals.is_empty() {
            self.last_submission = cx.now;
        }
        if self.is_byzantine() {
            // Backups forward bundles to the primary themselves. But any HotStuff replica may lead next, and a replica
            // that has started a view change alone forwards nothing, while the others still have a primary.
            let broadcast = self.settings.family == ProtocolFamily::HotStuff || cx.status.leader.is_none();
            return self.sign_in_bundles(proposals, broadcast);
        }
        if self.forwards_commands() {
            self.forward_to_leader(cx, &mut proposals);
            proposals.append(&mut self.gateway.take_forwarded());
            self.apply_pacing(cx, &mut proposals);
        }
        if !proposals.is_empty() {
            self.outputs.push_back(Output::Propose(proposals));
        }
    }

    /// Handles the replica's response to the proposal or read with this name.
    pub fn on_response(&mut self, cx: &Context<'_>, name: RequestName, outcome: Outcome) {
        if let Some(follower) = self.forwarder_of(name) {
            return self.respond_to_forwarder(cx, follower, name, outcome);
        }
        // Other Byzantine replicas may have accepted the request, so it stays pending until `retransmit` sends it
        // again.
        if self.is_byzantine() && outcome == Outcome::Overloaded {
            return;
        }
        self.complete_request(name, to_response(outcome, |index| cx.log.term_at(index)));
    }

    /// Whether [`Self::submit`] would output a proposal.
    #[must_use]
    pub fn has_unsubmitted(&self) -> bool {
        self.gateway.has_unsubmitted() && self.next_deadline().is_none()
    }

    /// Whether the response with this name is for a local caller or a follower, and not for the extension.
    #[must_use]
    pub fn has_caller(&self, name: RequestName) -> bool {
        self.gateway.has_caller(name) || self.forwarder_of(name).is_some()
    }

    /// The host's request that is waiting for the proposal or read with this name.
    #[must_use]
    pub fn request_of(&self, name: RequestName) -> Option<RequestId> {
        self.gateway.request_of(name).filter(|request| !request.is_reserved())
    }

    /// The number of pending requests.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.gateway.len()
    }

    fn try_request(
        &mut self,
        cx: &Context<'_>,
        pressure: &DiskPressure,
        id: RequestId,
        request: Request,
    ) -> Result<(), ProposeError> {
        match request {
            Request::Execute(command, session) => {
                self.admit_command(cx, pressure, &command)?;
                self.gateway.execute(cx.now, command, session, id);
            }
            Request::ExecuteOneOff(command, write) => {
                self.admit_command(cx, pressure, &command)?;
                self.gateway.execute_one_off(cx.now, command, write, id);
            }
            Request::Submit(command) => {
                self.admit_command(cx, pressure, &command)?;
                self.gateway.propose_sessionless(cx.now, command, id);
            }
            Request::Read(query, consistency) => {
                self.admit(cx, 0)?;
                if consistency == ReadConsistency::Stale {
                    self.read_applied_state(cx, id, &query);
                } else if self.reads_through_log(cx) {
                    self.on_request(cx, pressure, id, Request::Execute(query, None));
                } else {
                    self.gateway.read(cx.now, query, consistency, id);
                }
            }
            Request::Query(query) => {
                self.admit(cx, 0)?;
                self.gateway.query(cx.now, query, id);
            }
            Request::OpenSession(owner) => {
                self.admit_write(cx, 0)?;
                self.gateway.open_session(cx.now, owner, id);
            }
            Request::CloseSession(session) => {
                self.admit_write(cx, 0)?;
                self.gateway.close_session(cx.now, session, id);
            }
            Request::Propose(proposal) => {
                self.admit_write(cx, proposal.payload.len())?;
                self.outputs.push_back(Output::Submitted);
                self.gateway.propose(cx.now, proposal, id);
            }
            Request::RaiseFormat(level) => {
                self.admit_write(cx, 0)?;
                self.gateway.upgrade_format(cx.now, level, id);
            }
        }
        Ok(())
    }

    /// Decides whether to accept a request of any kind, for which the gateway would hold `bytes`.
    pub(super) fn admit(&self, cx: &Context<'_>, bytes: usize) -> Result<(), ProposeError> {
        if let Some(reason) = &self.stop_error {
            return Err(reason.clone());
        }
        if cx.is_draining {
            return Err(ProposeError::NotLeader { leader: self.remote_leader(cx) });
        }
        if self.is_byzantine() && !cx.voters.contains(&self.settings.node) {
            return Err(ProposeError::NoVote);
        }
        if !self.gateway.has_capacity(bytes) {
            return Err(ProposeError::Overloaded);
        }
        Ok(())
    }

    /// Decides whether to accept a request that needs a log entry.
    fn admit_write(&self, cx: &Context<'_>, bytes: usize) -> Result<(), ProposeError> {
        self.admit(cx, bytes)?;
        if cx.is_out_of_space() {
            return Err(ProposeError::DiskFull);
        }
        Ok(())
    }

    /// Counts a new command and decides whether to accept it.
    fn admit_command(
        &mut self,
        cx: &Context<'_>,
        pressure: &DiskPressure,
        command: &Command,
    ) -> Result<(), ProposeError> {
        self.outputs.push_back(Output::Submitted);
        let mut decision = self.admit_write(cx, command.bytes.len());
        if decision == Err(ProposeError::Overloaded) && self.gateway.is_control(command) {
            decision = Ok(());
        }
        if decision.is_ok() && command.adds_data && !self.admits_data(cx, pressure, command.bytes.len()) {
            decision = Err(ProposeError::DiskFull);
        }
        if decision.is_err() {
            self.outputs.push_back(Output::Completed(Completion::Rejected));
        }
        decision
    }

    fn reads_through_log(&self, cx: &Context<'_>) -> bool {
        match self.settings.family {
            ProtocolFamily::Raft => false,
            ProtocolFamily::Paxos => self.forwards_commands() && !cx.is_leader(),
            ProtocolFamily::Pbft | ProtocolFamily::HotStuff => true,
        }
    }

    fn read_applied_state(&mut self, cx: &Context<'_>, id: RequestId, query: &Command) {
        let term = cx.log.term_at(cx.applied).unwrap_or_default();
        let response = ProposeResponse { index: cx.applied, term, result: Some(cx.host.read(&query.bytes)) };
        self.outputs.push_back(Output::Completed(Completion::Read));
        self.gateway.respond(id, gateway::decode_executed(Ok(response)).map(Response::Command));
    }

    /// Sends the requests again that the leader or a Byzantine protocol may have lost (PBFT §4.1).
    pub(super) fn retransmit(&mut self, cx: &Context<'_>) {
        if self.is_byzantine() {
            for group in self.gateway.resubmit(cx.now, self.settings.resubmission_interval()) {
                self.sign_in_bundles(group, true);
            }
        } else if self.forwards_commands() && cx.status.leader.is_some() {
            self.gateway.retry_forwarded(cx.now);
        }
    }

    /// Divides each client's proposals into bundles.
    fn sign_in_bundles(&mut self, proposals: Vec<Proposal>, broadcast: bool) {
        let mut by_client = LiteMap::<u64, Vec<Proposal>>::new();
        for proposal in proposals {
            by_client.entry(proposal.client.0).or_default().push(proposal);
        }
        for (_, mut proposals) in by_client {
            small_sort::sort(&mut proposals, |a, b| a.number < b.number);
            while !proposals.is_empty() {
                let later_proposals = proposals.split_off(next_bundle_len(&proposals));
                self.outputs.push_back(Output::Sign { proposals, broadcast });
                proposals = later_proposals;
            }
        }
    }

    /// Passes the result of an attempt to the gateway, and counts it.
    pub(super) fn complete_request(&mut self, name: RequestName, result: Result<ProposeResponse, ProposeError>) {
        if let Some(completion) = self.gateway.on_response(name, result) {
            self.outputs.push_back(Output::Completed(completion));
        }
    }
}

/// How many of one client's sorted proposals go into the next bundle. The first always does.
fn next_bundle_len(proposals: &[Proposal]) -> usize {
    let mut bytes = 0;
    let mut previous_number = None;
    for (count, proposal) in proposals.iter().enumerate() {
        bytes += proposal.payload.len();
        let fits = count < MAX_REQUESTS && bytes <= MAX_BUNDLE_BYTES && previous_number < Some(proposal.number);
        if count > 0 && !fits {
            return count;
        }
        previous_number = Some(proposal.number);
    }
    proposals.len()
}
