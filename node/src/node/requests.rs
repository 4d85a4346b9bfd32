//! Serves requests from a [`Handle`](crate::Handle) on the event loop.
//!
//! With Raft and Paxos, the node either proposes a command itself or rejects it. With a Byzantine protocol, it signs
//! the command as a client would and responds once the local replica has executed it.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::client::request::Bundle;
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::kv::{CommandResult, Operation};
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocol::{Outcome, ReadConsistency};
use quorumscope_core::record::Body;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta};
use tokio::sync::oneshot;

use super::event_loop::EventLoop;
use crate::node::gateway::Completion;
use crate::node::handle::{Caller, Control, ExecuteResponse, SessionRequest};
use crate::node::observed::{Counters, Observation};
use crate::node::propose::ProposeError;
use crate::node::protocols::NativeProtocol;

/// Sets are rejected once the snapshot exceeds this size. Followers accept snapshots of up to twice this size.
pub(crate) const STATE_QUOTA_BYTES: u32 = 1 << 30;

/// Maximum payload bytes in a bundle of several commands.
const BUNDLE_BYTES: usize = 1 << 20;

impl<P: NativeProtocol> EventLoop<P> {
    /// Handles a request. Send errors are ignored, because the caller may have dropped its receiver.
    pub(super) fn on_control(&mut self, control: Control) {
        let now = self.clock.now().mono;
        match control {
            Control::Execute(operation, session, caller) => self.execute(now, &operation, session, caller),
            Control::Read(key, consistency, caller) => self.read(now, key, consistency, caller),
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
            Control::Commits(after, response) => drop(response.send(self.commits(after))),
            Control::State(response) => self.back_up(response),
            Control::Observe(response) => drop(response.send(self.observe(now))),
            Control::Report(response) => drop(response.send(self.executor.report())),
            Control::LocalRead(local_read) => self.on_local_read(local_read),
            Control::SetPaused(paused) => self.set_paused(paused),
            Control::Replica(request) => self.on_replica_request(request),
            Control::Stop => self.begin_shutdown(),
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

    fn other_leader(&self) -> Option<NodeId> {
        self.monitor.status.leader.filter(|leader| *leader != self.node)
    }

    /// Returns the error to reject new requests with, or `None` if the node accepts them.
    pub(super) fn rejection(&self) -> Option<ProposeError> {
        match self.executor.fatal_error() {
            Some(_) => Some(self.fatal_error()),
            None if self.is_draining() => Some(ProposeError::NotLeader { leader: self.other_leader() }),
            None if self.is_non_voter(self.node) => Some(ProposeError::NoVote),
            None => self.gateway.is_full().then_some(ProposeError::Overloaded),
        }
    }

    fn execute(
        &mut self,
        now: MonoTime,
        operation: &Operation,
        session: Option<SessionRequest>,
        caller: Caller<ExecuteResponse>,
    ) {
        self.monitor.counters.submitted += 1;
        let (adds, command) = (operation.adds_data(), operation.encode());
        let is_full = || self.is_stalled() || adds && !self.admits(command.len());
        match self.rejection().or_else(|| is_full().then_some(ProposeError::DiskFull)) {
            Some(reason) => {
                self.monitor.counters.rejected += 1;
                drop(caller.send(Err(reason)));
            }
            None => self.gateway.execute(now, command, session, caller),
        }
    }

    fn read(&mut self, now: MonoTime, key: String, consistency: ReadConsistency, caller: Caller<ExecuteResponse>) {
        match (self.rejection(), consistency) {
            (Some(reason), _) => drop(caller.send(Err(reason))),
            (None, ReadConsistency::Stale) => {
                let (index, response) =
                    (self.executor.applied(), Some(CommandResult::Item(self.executor.values().item(&key))));
                let term = self.executor.log().term_at(index).unwrap_or_default();
                self.monitor.counters.reads += 1;
                drop(caller.send(Ok(ExecuteResponse { index, term, value: None, result: response })));
            }
            (None, _) if self.signer.is_some() => self.execute(now, &Operation::Read { key }, None, caller),
            (None, consistency) => self.gateway.read(now, key, consistency, caller),
        }
    }

    /// Submits this iteration's reads and proposals to the executor.
    pub(super) fn submit(&mut self) {
        if self.work.paused {
            return;
        }
        let reads = self.gateway.take_reads();
        if !reads.is_empty() {
            self.executor.on_reads(reads);
        }
        match self.gateway.take_proposals(self.clock.now().mono) {
            none if none.is_empty() => {}
            proposals if self.signer.is_some() => self.sign(proposals, P::LEADERS_ROTATE),
            proposals => self.executor.on_proposals(proposals),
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
        for run in runs {
            let bundle = Arc::new(Bundle::signed(cluster, run.iter().cloned().collect(), &*signer));
            if to_all {
                self.send_to_voters(&bundle);
            }
            self.executor.on_bundle(self.node, bundle);
        }
    }

    /// Periodic maintenance: expires old requests, reclaims disk space, and retransmits requests that a Byzantine
    /// protocol may have lost (PBFT §4.1).
    pub(super) fn sweep(&mut self, now: MonoTime) {
        self.gateway.expire(now);
        self.share_keys(now);
        self.check_disk_space(now);
        let is_long = |limit| self.executor.log().bytes_after(self.snapshot_index()) > limit;
        if !self.work.snapshotting && self.log_limit.is_some_and(is_long) {
            self.executor.on_snapshot_request();
        }
        self.work.image.take_if(|(made, image)| *made + image_lifetime(image.get()) < now);
        if self.signer.is_some() {
            let interval = u64::try_from(self.election_timeout.as_micros() * 2 / 3).unwrap_or(u64::MAX);
            let late = self.gateway.resubmit(now, TimeDelta(interval));
            self.sign(late, true);
        }
    }

    /// Delivers the executor's responses to the waiting callers.
    pub(super) fn deliver_responses(&mut self, now: MonoTime) {
        let mut responses = std::mem::take(&mut self.executor.outbox().responses);
        for response in responses.drain(..) {
            // Other replicas may have accepted the request, so keep it pending. `sweep` retransmits it.
            if self.signer.is_some() && response.outcome == Outcome::Overloaded {
                self.executor.on_response_delivered(response.id);
                continue;
            }
            let term_at = |index| self.executor.log().term_at(index);
            match self.gateway.on_response((response.client, response.number), &response.outcome, term_at) {
                None if self.peers.is_none() => self.respond_by_relay(response),
                finished => {
                    self.executor.on_response_delivered(response.id);
                    let finished = finished.unwrap_or(Completion::Other);
                    self.monitor.on_finished(now, finished, self.executor.hook.applying);
                }
            }
        }
        self.executor.outbox().responses = responses;
    }

    /// Starts a backup. Only one runs at a time, because each needs as much memory as the state.
    fn back_up(&mut self, response: oneshot::Sender<Arc<Snapshot>>) {
        let Some(meta) = self.executor.applied_meta().filter(|_| Arc::strong_count(&self.work.backup) == 1) else {
            return;
        };
        self.executor.record(Body::BackupBegan { index: meta.index });
        let (state, busy) = (self.executor.freeze(), Arc::clone(&self.work.backup));
        tokio::task::spawn_blocking(move || {
            let made = state.make(Sessions::default());
            drop(busy);
            if let Ok(made) = made {
                let meta = SnapshotMeta { digest: made.digest, ..meta };
                drop(response.send(Arc::new(Snapshot { meta, data: made.data })));
            }
        });
    }

    pub(super) fn is_over_quota(&self) -> bool {
        self.snapshot_bytes() > STATE_QUOTA_BYTES.into()
    }

    pub(super) fn snapshot_index(&self) -> LogIndex {
        self.executor.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.meta.index)
    }

    fn snapshot_bytes(&self) -> u64 {
        self.executor.snapshot().map_or(0, |snapshot| snapshot.data.len() as u64)
    }

    fn observe(&self, now: MonoTime) -> Observation {
        let counters = Counters { forged: self.executor.forged(), ..self.monitor.counters.clone() };
        let epoch = self.executor.protocol().epochs().map(|(proofs, _)| proofs.len() as u64);
        let of = Observation::of(
            &self.executor,
            &self.work.tracker,
            self.gateway.len(),
            self.writer.oldest_wait(now),
            counters,
        );
        let others_are_led = self.work.reports.peers_have_leader(now, &self.members().voters);
        Observation {
            members: self.members().clone(),
            full_peers: self.pressure.full_peers(),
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
