//! Decides whether a replica keeps up with its cluster, and probes a cluster that may have stopped.
//!
//! `tracker` and `reports` collect the evidence, and `watchdog` judges the samples.

use super::Driver;
use super::disk_pressure::DiskPressure;
use super::interface::{Context, Output, Packet, ProtocolFamily};
use super::reports::ProgressReport;
use super::request::RequestId;
use super::tracker::ProgressHint;
use super::watchdog::{Sample, Stall};
use crate::log::Log;
use crate::types::{LogIndex, MonoTime, NodeId, Term, TimeDelta};

/// The minimum interval between two probes.
const PROBE_INTERVAL: TimeDelta = TimeDelta::from_secs(2);

/// The findings that decide whether a replica is ready for requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Health {
    /// The index that the replica must apply to catch up, or `None` if it has caught up. Equals the applied index while
    /// the target is unknown.
    pub catching_up_to: Option<LogIndex>,
    /// Why the replica is not keeping up with its cluster, or `None` if it is.
    pub stall: Option<Stall>,
    /// Whether a quorum of the other replicas reports having a leader. Byzantine protocols only.
    pub peers_have_leader: bool,
}

/// A no-op command that a replica sends through the log on its own behalf.
#[derive(Clone, Debug, Default)]
pub(super) struct Probe {
    pub(super) is_pending: bool,
    next_allowed_at: MonoTime,
    /// The applied index when the last probe was sent.
    applied: LogIndex,
}

impl Driver {
    /// Records the evidence from a message. `log` and the protocol's
    /// [`heartbeat_round`](crate::protocol::Protocol::heartbeat_round) are those after the replica has handled it.
    pub fn on_hint(&mut self, from: NodeId, hint: ProgressHint, heartbeat_round: Option<(Term, u64)>, log: &Log) {
        if let Some(loss) = self.tracker.on_hint(from, hint, heartbeat_round, log) {
            self.outputs.push_back(Output::PeerLostEntries(loss));
        }
    }

    /// Records that a peer has broadcast signed requests. Returns whether the replica should receive them.
    pub fn on_peer_requests(&mut self, cx: &Context<'_>, from: NodeId) -> bool {
        let is_accepted = self.accepts_input(cx) && cx.voters.contains(&from);
        if is_accepted {
            self.watchdog.on_request(cx.now);
        }
        is_accepted
    }

    /// The replica's current health.
    #[must_use]
    pub fn health(&self, cx: &Context<'_>) -> Health {
        Health {
            catching_up_to: self.tracker.catching_up_to(cx.applied),
            stall: self.watchdog.stall(self.take_sample(cx)),
            peers_have_leader: self.reports.peers_have_leader(cx.now, cx.voters),
        }
    }

    /// The other voters that lack an entry that was committed over [`STALL_TIMEOUT`](super::STALL_TIMEOUT) ago. Under
    /// Raft and Paxos only the leader knows them.
    #[must_use]
    pub fn lagging_voters(&self, cx: &Context<'_>) -> Vec<NodeId> {
        let Some(expected) = self.watchdog.index_expected_of_peers(cx.now) else { return Vec::new() };
        let other_voters = cx.voters.iter().copied().filter(|voter| *voter != self.settings.node);
        other_voters.filter(|voter| self.acknowledged_by(cx, *voter) < expected).collect()
    }

    /// The last index that each peer acknowledged to this replica.
    #[must_use]
    pub fn acknowledged(&self) -> Vec<(NodeId, LogIndex)> {
        self.tracker.acknowledged()
    }

    pub(super) fn acknowledged_by(&self, cx: &Context<'_>, peer: NodeId) -> LogIndex {
        match cx.status.progress.iter().find(|progress| progress.node == peer) {
            Some(progress) => progress.matched,
            None => self.tracker.acknowledged_by(peer).unwrap_or_default(),
        }
    }

    pub(super) fn track_own_commit(&mut self, cx: &Context<'_>) {
        if !self.is_byzantine() && cx.is_leader() {
            // A Raft leader knows the commit index only once an entry of its own term has committed (§5.4.2).
            let term = if self.settings.family == ProtocolFamily::Raft { Some(cx.status.term) } else { None };
            self.tracker.on_own_commit(cx.status.commit, term, cx.log);
        }
    }

    pub(super) fn on_report(&mut self, cx: &Context<'_>, from: NodeId, report: ProgressReport) {
        if self.is_byzantine()
            && let Some(loss) = self.reports.on_report(cx.now, from, report, &mut self.tracker)
        {
            self.outputs.push_back(Output::PeerLostEntries(loss));
        }
    }

    pub(super) fn report_if_due(&mut self, cx: &Context<'_>, pressure: &DiskPressure) {
        let Some(report) = self.reports.take_due_report(cx.now, cx.status) else { return };
        for peer in cx.host.connected() {
            self.send(peer, Packet::Progress(report));
        }
        let is_stuck = self.reports.update_target(self.settings.node, cx.status.commit, cx.voters, &mut self.tracker);
        // An idle HotStuff cluster is silent, so a lagging replica makes it produce a block.
        if is_stuck && self.settings.family == ProtocolFamily::HotStuff {
            self.send_probe(cx, pressure);
        }
    }

    pub(super) fn check_progress(&mut self, cx: &Context<'_>, pressure: &DiskPressure) {
        self.watchdog.on_sample(self.take_sample(cx));
        if self.settings.family == ProtocolFamily::Raft {
            // An entry stays in the log until it is committed or replaced, so no probe is needed.
            if cx.log.last_index() > cx.status.commit {
                self.watchdog.on_request(cx.now);
            } else {
                self.watchdog.forget_requests();
            }
        } else if self.is_byzantine() || cx.is_leader() {
            if self.gateway.has_proposals() {
                self.watchdog.on_request(cx.now);
            }
            if self.watchdog.needs_probe(cx.now) {
                self.send_probe(cx, pressure);
            }
        } else {
            self.watchdog.forget_requests();
        }
    }

    /// Sends a no-op through the log, unless the last one is recent or still pending.
    fn send_probe(&mut self, cx: &Context<'_>, pressure: &DiskPressure) {
        // A state transfer may have skipped the pending probe. The peers have executed it, so only a new request makes
        // them notice a dead leader.
        let is_in_flight = self.probe.is_pending && self.probe.applied == cx.applied;
        if is_in_flight || cx.now < self.probe.next_allowed_at {
            return;
        }
        self.probe = Probe { is_pending: true, next_allowed_at: cx.now + PROBE_INTERVAL, applied: cx.applied };
        let request = self.gateway.no_op_request();
        self.on_request(cx, pressure, RequestId::PROBE, request);
    }

    fn take_sample(&self, cx: &Context<'_>) -> Sample {
        let status = cx.status;
        // A Byzantine replica derives its leader from the view number, so it has one even while it is partitioned.
        let is_connected =
            !self.is_byzantine() || self.reports.has_heard_from_quorum(cx.now, self.settings.node, cx.voters);
        let has_leader = status.leader.is_some() && is_connected;
        let catch_up_target = self.tracker.catching_up_to(status.applied).unwrap_or_default();
        Sample {
            now: cx.now,
            applied: status.applied,
            commit: status.commit.max(catch_up_target),
            has_quorum: has_leader || self.reports.peers_have_leader(cx.now, cx.voters),
            knows_peer_progress: self.is_byzantine() || cx.is_leader(),
            disk_wait: cx.disk_wait,
            disputed: cx.host.disputed_checkpoint(),
            machine_busy: cx.host.machine_load().unwrap_or_default().busy,
        }
    }
}
