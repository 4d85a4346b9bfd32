//! Serves requests from a [`Handle`](super::handle::Handle) on the event loop.

use std::sync::Arc;

use quorumscope_core::driver::{DiskPressure, Driver, Request};
use quorumscope_core::machine::user;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::record::Body;
use quorumscope_core::types::{MonoTime, NodeId};
use tokio::sync::oneshot;

use super::Replica;
use super::callers::PendingCall;
use super::handle::{Control, ReplicaView};
use super::machine::PendingBackup;
use super::observed::{Counters, Observation};
use super::protocols::NativeProtocol;
use super::symptoms::Symptoms;

impl<P: NativeProtocol> Replica<P> {
    /// Handles a request. Send errors are ignored, because the caller may have dropped its receiver.
    pub(super) fn on_control(&mut self, control: Control, disk_pressure: &DiskPressure) {
        let now = self.clock.now().mono;
        match control {
            Control::Request(request, caller) => {
                let mut call = PendingCall::new(caller, now);
                if let Request::Execute(command, _) | Request::ExecuteOneOff(command, _) = &request {
                    call.is_internal = user::Control::has_header(&command.bytes);
                    if self.times_requests() && !call.is_internal {
                        call.command = Some(command.bytes.clone());
                    }
                }
                let id = self.state.callers.insert(call);
                self.with_driver(now, |driver, cx| driver.on_request(cx, disk_pressure, id, request));
            }
            Control::Requests(requests) => {
                for (request, caller) in requests {
                    self.on_control(Control::Request(request, caller), disk_pressure);
                }
            }
            Control::CheckChange(change, response) => _ = response.send(self.check_availability(now, &change)),
            Control::Backup(response) => self.start_backup(response),
            Control::Observe(response) => drop(response.send(self.observe(now, disk_pressure))),
            Control::OldestStage(response) => _ = response.send(self.oldest_stage(now)),
            Control::LocalRead(read) => read(&ReplicaView {
                machine: self.executor.machine(),
                log: self.executor.log(),
                applied: self.executor.applied(),
                status: &|| self.executor.status(),
            }),
            Control::SetPaused(paused) => self.set_paused(paused),
            Control::Halt(reason) => self.halt(reason),
            Control::Byzantine(request) => self.on_byzantine_request(request),
            Control::FireTimer | Control::TakeSnapshot | Control::Operate(..) | Control::ChangeMembers(..)
                if self.state.is_paused => {}
            Control::FireTimer => self.executor.on_timeout_request(),
            Control::TakeSnapshot => self.on_snapshot_request(now),
            Control::Operate(Some(peer), request, caller) => self.forward_operator_request(peer, request, caller),
            Control::Operate(None, request, caller) => drop(caller.send(self.serve_operator_request(now, request))),
            Control::ChangeMembers(change, response) => drop(response.send(self.executor.on_change_request(change))),
        }
    }

    /// See [`Driver::check_availability`]. A node that is connected only to the relay cannot tell, and accepts all.
    pub(super) fn check_availability(&mut self, now: MonoTime, change: &MembershipChange) -> Result<(), NodeId> {
        if self.peers.is_none() {
            return Ok(());
        }
        let Some(next_voters) = self.protocol().voters_after(change) else { return Ok(()) };
        self.with_driver(now, |driver, cx| driver.check_availability(cx, &next_voters))
    }

    /// Periodic maintenance.
    pub(super) fn sweep(&mut self, now: MonoTime, disk_pressure: &DiskPressure) {
        self.has_input = true;
        self.share_keys(now);
        self.expire_receipts();
        self.poll_exports(now);
        self.retry_failed_snapshot(now);
        if self.state.cached_image.as_ref().is_some_and(|image| image.is_abandoned(now)) {
            self.state.cached_image = None;
        }
        self.with_driver(now, |driver, cx| driver.sweep(cx, disk_pressure));
        self.sample_symptoms(now);
        self.state.request_timer.recorded_count = 0;
    }

    /// Starts a backup. Only one runs at a time, because each needs as much memory as the state.
    fn start_backup(&mut self, response: oneshot::Sender<PendingBackup>) {
        if Arc::strong_count(&self.state.backup_guard) > 1 {
            return;
        }
        let backup_guard = Arc::clone(&self.state.backup_guard);
        self.request_state_copy(move |replica, copy| {
            let Some(copy) = copy else { return };
            replica.executor.record(Body::BackupBegan { index: copy.meta.index });
            drop(response.send(PendingBackup { copy, backup_guard }));
        });
    }

    pub(super) fn observe(&self, now: MonoTime, disk_pressure: &DiskPressure) -> Observation {
        let health = self.query_driver(Driver::health);
        let snapshot = self.writer.durable_snapshot();
        let peers = self.peers.iter().flat_map(|peers| peers.list());
        Observation {
            group: self.group,
            status: self.executor.status(),
            last_index: self.executor.log().last_index(),
            catching_up_to: health.catching_up_to,
            members: self.members().clone(),
            snapshot_index: snapshot.index,
            snapshot_bytes: snapshot.bytes,
            snapshot_failure: self.state.snapshot_failure.clone(),
            export_error: self.state.exports.as_ref().and_then(|exports| exports.error.clone()),
            pending: self.driver.pending() as u64,
            disk_wait: self.writer.oldest_wait(now),
            full_peers: disk_pressure.full_peers(),
            rejected_peers: peers.filter_map(|peer| Some((peer.node, peer.rejection?))).collect(),
            relay_error: self.state.relay_error.clone(),
            fatal: self.executor.stop_reason().map(ToString::to_string),
            counters: Counters { forged: self.executor.forged(), ..self.monitor.counters.clone() },
            epoch: self.protocol().epochs().map(|(proofs, _)| proofs.len() as u64),
            peers_have_leader: health.peers_have_leader,
            acknowledged: self.driver.acknowledged(),
            stall: health.stall,
            symptom_counts: self.symptoms.as_ref().map(|symptoms| symptoms.counts.clone()),
            ongoing_symptoms: self.symptoms.as_ref().map(Symptoms::ongoing).unwrap_or_default(),
            lagging_voters: self.query_driver(Driver::lagging_voters),
        }
    }
}
