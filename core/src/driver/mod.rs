//! The decisions that a node makes around one replica: admission, retries, forwarding, readiness and low disk space.
//!
//! A [`Driver`] does no I/O. Its *host* is the native node or the simulator, which works in turns:
//!
//! 1. Pass on the input: [`Driver::on_request`], [`Driver::on_packet`] and [`Driver::on_hint`]. Call
//!    [`DiskPressure::poll`] and [`Driver::sweep`] every [`SWEEP_INTERVAL`].
//! 2. Call [`Driver::submit`], and carry out each [`Driver::next_output`].
//! 3. Pass the replica's responses to [`Driver::on_response`], call [`Driver::end_turn`], and carry out the outputs.
//!    Begin another turn at once if [`Driver::has_unsubmitted`], and otherwise by [`Driver::next_deadline`].
//!
//! `submit` admits requests, and `gateway` holds them until their outcome is known. `forward` connects a follower's
//! gateway to the leader, and `stages` tells what a request waits for.
//! `progress` decides readiness, from `tracker`, `reports` and `watchdog`. `availability` guards
//! membership changes, and `goal` plans them. `reclaim` reacts to `disk_pressure`, and `backpressure` to the state
//! machine's `load`.
//! `pacing` limits the log that is retained for a lagging peer, and `batching` fills the bundles of a busy PBFT node.
//!
//! A wasm module contains the driver only if it calls the laboratory's `sim::link_driver`.

mod availability;
mod backpressure;
mod batching;
mod disk_pressure;
mod forward;
mod gateway;
mod goal;
mod interface;
mod load;
mod pacing;
mod progress;
mod reclaim;
mod reports;
mod request;
mod response;
mod stages;
mod submit;
#[cfg(test)]
mod tests;
mod tracker;
mod watchdog;

use std::collections::VecDeque;

pub use disk_pressure::DiskPressure;
pub use gateway::{Completion, RequestName, client_of, gateway_of, is_internal};
pub use goal::{MembershipGoal, is_applied};
pub use interface::{Context, Host, Output, Packet, ProtocolFamily, Settings, SnapshotState};
pub use load::{EntryTimer, MachineLoad};
pub use progress::Health;
pub use reclaim::{SLOW_DISK, STATE_QUOTA_BYTES};
pub use reports::ProgressReport;
pub use request::{Command, DEFAULT_TIMEOUT, Request, RequestId, Session, SessionRequest};
pub use response::{CommandResponse, ProposeError, ProposeResponse, Response};
pub use tracker::{LogLoss, ProgressHint, ResponseOrder};
pub use watchdog::{STALL_TIMEOUT, SWEEP_INTERVAL, Stall};

use crate::types::{Incarnation, LogIndex, MonoTime, NodeId};
use crate::usage::BufferUsage;

/// The state of a node's decisions about one replica. It lasts for one incarnation.
#[derive(Clone, Debug)]
pub struct Driver {
    settings: Settings,
    gateway: gateway::Gateway,
    tracker: tracker::ProgressTracker,
    reports: reports::ProgressReports,
    watchdog: watchdog::Watchdog,
    probe: progress::Probe,
    reclaim: reclaim::ReclaimState,
    /// Only set if the state is on disk.
    pacer: Option<Box<pacing::Pacer>>,
    backpressure: backpressure::BackpressureState,
    /// When a membership change was first checked, and the commit index at that time.
    change_target: Option<(MonoTime, LogIndex)>,
    /// When the driver last submitted proposals.
    last_submission: MonoTime,
    /// The leader at the end of the last turn.
    leader: Option<NodeId>,
    /// The error for all requests, once the replica has stopped.
    stop_error: Option<ProposeError>,
    /// The host empties this queue in every turn.
    outputs: VecDeque<Output>,
}

impl Driver {
    /// Creates the driver of a replica whose stored log ends at `last_index`. `seed` must differ between incarnations,
    /// or client IDs would repeat.
    #[must_use]
    pub fn new(settings: Settings, seed: u64, incarnation: Incarnation, last_index: LogIndex) -> Self {
        Self {
            gateway: gateway::Gateway::new(settings.node, seed, settings.retries),
            settings,
            tracker: Default::default(),
            reports: reports::ProgressReports::new(incarnation, last_index),
            watchdog: Default::default(),
            probe: Default::default(),
            reclaim: Default::default(),
            pacer: None,
            backpressure: Default::default(),
            change_target: None,
            last_submission: MonoTime(0),
            leader: None,
            stop_error: None,
            outputs: VecDeque::new(),
        }
    }

    /// Whether the replica should receive its peers' messages. If not, the host drops them.
    #[must_use]
    pub fn accepts_input(&self, cx: &Context<'_>) -> bool {
        !cx.is_draining && !cx.is_out_of_space()
    }

    /// Handles a packet from the driver of an authenticated peer.
    pub fn on_packet(&mut self, cx: &Context<'_>, pressure: &DiskPressure, from: NodeId, packet: Packet) {
        match packet {
            Packet::Forward { .. } | Packet::Response { .. } | Packet::DiskFull(_) if !self.forwards_commands() => {}
            Packet::Forward { proposal, adds_data } => self.on_forwarded(cx, pressure, from, proposal, adds_data),
            Packet::Response { name, outcome, term } => {
                self.complete_request(name, response::to_response(outcome, |_| term))
            }
            Packet::DiskFull(name) => self.complete_request(name, Err(ProposeError::DiskFull)),
            Packet::Load(load) => self.on_leader_load(cx, from, load),
            Packet::TakeOver | Packet::Progress(_) if !self.accepts_input(cx) => {}
            Packet::TakeOver => self.on_take_over(cx, pressure, from),
            Packet::Progress(report) => self.on_report(cx, from, report),
        }
    }

    /// Periodic maintenance: expires and retransmits requests, reclaims disk space, and samples progress.
    pub fn sweep(&mut self, cx: &Context<'_>, pressure: &DiskPressure) {
        self.gateway.expire(cx.now, &stages::locator(&self.settings, cx));
        self.check_machine_load(cx);
        self.retransmit(cx);
        self.check_disk_space(cx, pressure);
        self.update_pace(cx);
        if self.is_byzantine() {
            self.report_if_due(cx, pressure);
        }
        self.check_progress(cx, pressure);
    }

    /// Reacts to the replica's new status, and outputs the results of this turn.
    pub fn end_turn(&mut self, cx: &Context<'_>) {
        self.track_own_commit(cx);
        if self.forwards_commands() && self.leader != cx.status.leader {
            self.gateway.on_leader_change(cx.now, cx.status.leader);
        }
        self.leader = cx.status.leader;
        while let Some((request, result)) = self.gateway.take_response() {
            match request {
                RequestId::PROBE => self.probe.is_pending = false,
                RequestId::FILLER => self.on_filler_completed(cx, result.is_ok()),
                request => self.outputs.push_back(Output::Respond(request, result)),
            }
        }
    }

    /// Takes the next action for the host.
    pub fn next_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Fails all pending and future requests with `reason`, because the replica has stopped.
    pub fn stop(&mut self, reason: ProposeError) {
        self.gateway.fail_pending(&reason);
        self.stop_error = Some(reason);
    }

    /// Lists the size of each queue, in time proportional to their number of items.
    pub fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        self.gateway.buffers(usage);
        usage.push(self.watchdog.usage());
    }

    fn is_byzantine(&self) -> bool {
        self.settings.family.is_byzantine()
    }

    fn remote_leader(&self, cx: &Context<'_>) -> Option<NodeId> {
        cx.status.leader.filter(|leader| *leader != self.settings.node)
    }

    fn send(&mut self, to: NodeId, packet: Packet) {
        self.outputs.push_back(Output::Send(to, packet));
    }
}
