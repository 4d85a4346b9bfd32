//! Serves requests from a [`Handle`](super::handle::Handle) on the event loop.
//!
//! With Raft and Paxos, the node proposes a command itself, forwards it to the leader or rejects it. With a Byzantine
//! protocol, it signs the command as a client would and responds once the local replica has executed it.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::client::request::{Bundle, MAX_REQUESTS};
use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::protocol::{Outcome, ReadConsistency};
use quorumscope_core::record::Body;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta};
use tokio::sync::oneshot;

use super::disk_pressure::DiskPressure;
use super::gateway::{self, RequestName};
use super::handle::{Caller, Command, CommandResponse, Control, ReplicaView};
use super::observed::{Counters, Observation};
use super::packet::Outbound;
use super::propose::{ProposeError, ProposeResponse, to_response};
use super::protocols::NativeProtocol;
use super::{Event, Replica};

/// A node with one group rejects commands that add data once its snapshot exceeds this size.
/// Followers accept snapshots of up to twice this size.
pub const STATE_QUOTA_BYTES: u32 = 1 << 30;

/// Maximum payload bytes in a bundle of several commands.
const BUNDLE_BYTES: usize = 1 << 20;

impl<P: NativeProtocol> Replica<P> {
    /// Handles a request. Send errors are ignored, because the caller may have dropped its receiver.
    pub(super) fn on_control(&mut self, control: Control, pressure: &DiskPressure) {
        let now = self.clock.now().mono;
        match control {
            Control::Execute(command, session, caller) => match self.admit(&command, pressure) {
                Ok(()) => self.gateway.execute(now, command, session, caller),
                Err(reason) => drop(caller.send(Err(reason))),
            },
            Control::Submit(command, caller) => match self.admit(&command, pressure) {
                Ok(()) => self.gateway.propose_unnamed(now, command, caller),
                Err(reason) => drop(caller.send(Err(reason))),
            },
            Control::SubmitAll(commands) => {
                for (command, caller) in commands {
                    self.on_control(Control::Submit(command, caller), pressure);
                }
            }
            Control::Read(query, consistency, caller) => self.read(now, (query, consistency), caller, pressure),
            Control::Query(query, caller) => match self.rejection() {
                Some(reason) => drop(caller.send(Err(reason))),
                None => self.gateway.query(now, query, caller),
            },
            Control::OpenSession(_, caller) if self.is_stalled() => drop(caller.send(Err(ProposeError::DiskFull))),
            Control::CloseSession(_, caller) if self.is_stalled() => drop(caller.send(Err(ProposeError::DiskFull))),
            Control::Propose(_, caller) | Control::RaiseFormat(_, caller) if self.is_stalled() => {
                drop(caller.send(Err(ProposeError::DiskFull)));
            }
            Control::OpenSession(owner, caller) => match self.rejection() {
                Some(reason) => drop(caller.send(Err(reason))),
                None => self.gateway.open_session(now, owner, caller),
            },
            Control::CloseSession(session, caller) => match self.rejection() {
                Some(reason) => drop(caller.send(Err(reason))),
                None => self.gateway.close_session(now, session, caller),
            },
            Control::Propose(proposal, caller) => match self.rejection() {
                Some(reason) => drop(caller.send(Err(reason))),
                None => {
                    self.monitor.counters.submitted += 1;
                    self.gateway.propose(now, proposal, caller);
                }
            },
            Control::RaiseFormat(level, caller) => match self.rejection() {
                Some(reason) => drop(caller.send(Err(reason))),
                None => self.gateway.upgrade_format(now, level, caller),
            },
            Control::Backup(response) => self.back_up(response),
            Control::Observe(response) => drop(response.send(self.observe(now, pressure))),
            Control::LocalRead(read) => read(&ReplicaView {
                machine: self.executor.machine(),
                log: self.executor.log(),
                applied: self.executor.applied(),
                status: &|| self.executor.status(),
            }),
            Control::SetPaused(paused) => self.set_paused(paused),
            Control::Byzantine(request) => self.on_replica_request(request),
            Control::Timeout | Control::Snapshot | Control::Transfer(..) | Control::Change(..) if self.work.paused => {}
            Control::Timeout => self.executor.on_timeout_request(),
            Control::Snapshot => self.executor.on_snapshot_request(),
            Control::Transfer(to, response) => {
                tracing::info!(peer = %to, "was asked to hand over");
                let _ = response.send(self.transfer_leadership(to));
            }
            Control::Change(change, response) => drop(response.send(self.executor.on_change_request(change))),
        }
    }

    pub(super) fn other_leader(&self) -> Option<NodeId> {
        self.monitor.status.leader.filter(|leader| *leader != self.node)
    }

    /// Returns the error to reject new requests with, or `None` if the node accepts them.
    pub(super) fn rejection(&self) -> Option<ProposeError> {
        match self.executor.stop_reason() {
            Some(_) => Some(self.fatal_error()),
            None if self.is_draining() => Some(ProposeError::NotLeader { leader: self.other_leader() }),
            None if self.is_non_voter(self.node) => Some(ProposeError::NoVote),
            None => self.gateway.is_full().then_some(ProposeError::Overloaded),
        }
    }

    /// Counts a new command and decides whether to accept it.
    fn admit(&mut self, command: &Command, pressure: &DiskPressure) -> Result<(), ProposeError> {
        let is_full = || self.is_stalled() || command.adds_data && !self.admits(command.bytes.len(), pressure);
        let rejection = self.rejection().or_else(|| is_full().then_some(ProposeError::DiskFull));
        self.monitor.counters.submitted += 1;
        self.monitor.counters.rejected += u64::from(rejection.is_some());
        rejection.map_or(Ok(()), Err)
    }

    pub(super) fn read(
        &mut self,
        now: MonoTime,
        (query, consistency): (Command, ReadConsistency),
        caller: Caller<CommandResponse>,
        pressure: &DiskPressure,
    ) {
        let needs_log = self.signer.is_some() || self.forwards && !P::FOLLOWERS_READ && !self.is_leader();
        match (self.rejection(), consistency) {
            (Some(reason), _) => drop(caller.send(Err(reason))),
            (None, ReadConsistency::Stale) => {
                let (index, result) = (self.executor.applied(), Some(self.executor.machine().read(&query.bytes)));
                let term = self.executor.log().term_at(index).unwrap_or_default();
                self.monitor.counters.reads += 1;
                drop(caller.send(gateway::executed(Ok(ProposeResponse { index, term, result }))));
            }
            (None, _) if needs_log => self.on_control(Control::Execute(query, None, caller), pressure),
            (None, consistency) => self.gateway.read(now, query, consistency, caller),
        }
    }

    /// Submits this turn's reads and proposals to the executor.
    pub(super) fn submit(&mut self, now: MonoTime, outbound: &mut Outbound) {
        if self.work.paused {
            return;
        }
        let reads = self.gateway.take_reads();
        if !reads.is_empty() {
            self.executor.on_reads(reads);
        }
        let mut proposals = self.gateway.take_proposals(now);
        if self.signer.is_some() {
            // A replica that has started a view change alone forwards nothing, while the others still have a primary.
            return self.sign(proposals, P::LEADERS_ROTATE || self.monitor.status.leader.is_none());
        }
        if self.forwards {
            self.forward_to_leader(now, &mut proposals, outbound);
            proposals.append(&mut self.gateway.take_forwarded());
        }
        if !proposals.is_empty() {
            self.executor.on_proposals(proposals);
        }
    }

    /// Signs each client's proposals as one or more bundles. Backup replicas forward bundles to the primary themselves.
    fn sign(&mut self, mut proposals: Vec<Proposal>, to_all: bool) {
        let Some((cluster, signer)) = self.signer.clone() else { return };
        proposals.sort_by_key(|proposal| (proposal.client, proposal.number));
        let mut bytes = 0;
        let runs = proposals.chunk_by(|last, next| {
            bytes += last.payload.len();
            let joins = last.client == next.client && last.number < next.number;
            let joins = joins && bytes + next.payload.len() <= BUNDLE_BYTES;
            bytes *= usize::from(joins);
            joins
        });
        for run in runs.flat_map(|run| run.chunks(MAX_REQUESTS)) {
            let bundle = Arc::new(Bundle::signed(cluster, run.iter().cloned().collect(), &*signer));
            if to_all {
                self.send_to_voters(&bundle);
            }
            self.executor.on_bundle(self.node, bundle);
        }
    }

    /// Periodic maintenance: expires old requests, reclaims disk space, and retransmits requests that the leader or
    /// a Byzantine protocol may have lost (PBFT §4.1).
    pub(super) fn sweep(&mut self, now: MonoTime, pressure: &DiskPressure) {
        self.has_input = true;
        self.gateway.expire(now);
        if self.forwards && self.monitor.status.leader.is_some() {
            self.gateway.retry_forwarded(now);
        }
        self.share_keys(now);
        self.expire_receipts();
        self.check_disk_space(now, pressure);
        let is_long = |limit| self.executor.log().bytes_after(self.snapshot_index()) > limit;
        if !self.work.snapshotting && self.log_limit.is_some_and(is_long) {
            self.executor.on_snapshot_request();
        }
        self.work.image.take_if(|(made, image)| *made + image_lifetime(image.get()) < now);
        if self.signer.is_some() {
            let interval = u64::try_from(self.election_timeout.as_micros() * 2 / 3).unwrap_or(u64::MAX);
            for late in self.gateway.resubmit(now, TimeDelta(interval)) {
                self.sign(late, true);
            }
        }
        self.report_if_due(now, pressure);
        self.check_progress(now, pressure);
    }

    /// Delivers the executor's responses to local callers, to followers, to the extension or to the relay.
    pub(super) fn deliver_responses(&mut self, now: MonoTime, outbound: &mut Outbound, events: &mut Vec<Event>) {
        let mut responses = std::mem::take(&mut self.executor.outbox().responses);
        for response in responses.drain(..) {
            let name = (response.client, response.number);
            if let Some(follower) = self.forwarder_of(&response) {
                self.respond_to_forwarder(follower, response, outbound);
            } else if self.peers.is_none() && !self.gateway.has_caller(name) {
                self.respond_by_relay(response);
            } else {
                self.executor.on_response_delivered(response.id);
                if self.group.is_some() && !self.gateway.has_caller(name) {
                    events.push(Event::Response(response.client, response.number, response.outcome.clone()));
                }
                // Other Byzantine replicas may have accepted the request, so keep it pending. `sweep` retransmits it.
                if self.signer.is_none() || response.outcome != Outcome::Overloaded {
                    let result = to_response(response.outcome, |index| self.executor.log().term_at(index));
                    self.complete(now, name, result);
                }
            }
        }
        self.executor.outbox().responses = responses;
    }

    /// Passes the result of an attempt to the gateway, and counts it.
    pub(super) fn complete(&mut self, now: MonoTime, name: RequestName, result: Result<ProposeResponse, ProposeError>) {
        if let Some(finished) = self.gateway.on_response(name, result) {
            self.monitor.on_finished(now, finished, self.executor.hook.applying);
        }
    }

    /// Starts a backup. Only one runs at a time, because each needs as much memory as the state.
    fn back_up(&mut self, response: oneshot::Sender<Arc<Snapshot>>) {
        let is_idle = Arc::strong_count(&self.work.backup) == 1;
        let Some(copy) = is_idle.then(|| self.copy()).flatten() else { return };
        self.executor.record(Body::BackupBegan { index: copy.meta.index });
        let busy = Arc::clone(&self.work.backup);
        tokio::task::spawn_blocking(move || {
            let snapshot = copy.build_snapshot();
            drop(busy);
            snapshot.map(|snapshot| response.send(Arc::new(snapshot)))
        });
    }

    pub(super) fn is_over_quota(&self) -> bool {
        self.group.is_none() && self.snapshot_bytes() > STATE_QUOTA_BYTES.into()
    }

    pub(super) fn snapshot_index(&self) -> LogIndex {
        self.executor.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index)
    }

    /// The size of the latest snapshot or checkpoint. A checkpoint may be much newer than the stored snapshot.
    fn snapshot_bytes(&self) -> u64 {
        match self.work.checkpoints.bytes {
            0 => self.executor.snapshot().map_or(0, |snapshot| snapshot.data.len() as u64),
            bytes => bytes,
        }
    }

    pub(super) fn observe(&self, now: MonoTime, pressure: &DiskPressure) -> Observation {
        let counters = Counters { forged: self.executor.forged(), ..self.monitor.counters.clone() };
        let epoch = self.executor.protocol().epochs().map(|(proofs, _)| proofs.len() as u64);
        let of = Observation::of(
            &self.executor,
            &self.work.tracker,
            self.gateway.len(),
            self.writer.oldest_wait(now),
            counters,
        );
        let peers = self.peers.iter().flat_map(|peers| peers.list());
        let others_are_led = self.work.reports.peers_have_leader(now, &self.members().voters);
        Observation {
            members: self.members().clone(),
            rejected_peers: peers.filter_map(|peer| Some((peer.node, peer.rejection?))).collect(),
            full_peers: pressure.full_peers(),
            stall: self.stall(),
            lagging_voters: self.lagging_voters(now),
            epoch,
            peers_have_leader: others_are_led,
            ..of
        }
    }
}

/// How long an encoded image is cached: two seconds plus the time to transfer it at 10 MB/s.
fn image_lifetime(encoded: Option<&Bytes>) -> TimeDelta {
    encoded.map_or(TimeDelta::from_secs(60), |encoded| TimeDelta(2_000_000 + encoded.len() as u64 / 10))
}
