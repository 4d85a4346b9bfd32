//! Samples a replica for its `watchdog`, and probes a cluster that may have stopped.

use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::disk_pressure::DiskPressure;
use super::handle::{Command, CommandResponse, Control};
use super::propose::ProposeError;
use super::protocols::NativeProtocol;
use super::replica::Replica;
use super::watchdog::{Sample, Stall};

/// The minimum interval between two probes.
const PROBE_INTERVAL: TimeDelta = TimeDelta::from_secs(2);

/// A no-op command that a replica sends through the log on its own behalf.
#[derive(Debug, Default)]
pub(super) struct Probe {
    /// The gateway drops a command whose receiver is gone, so the receiver is kept.
    response: Option<oneshot::Receiver<Result<CommandResponse, ProposeError>>>,
    next: MonoTime,
}

impl<P: NativeProtocol> Replica<P> {
    /// Why the replica is not keeping up with its cluster, or `None` if it is.
    #[must_use]
    pub fn stall(&self) -> Option<Stall> {
        self.work.watchdog.stall(self.sample(self.clock.now().mono))
    }

    /// The other voters that lack an entry that was committed over `STALL_TIMEOUT` ago. Under Raft and Paxos only the
    /// leader knows them.
    pub(super) fn lagging_voters(&self, now: MonoTime) -> Vec<NodeId> {
        let Some(expected) = self.work.watchdog.expected_of_peers(now) else { return Vec::new() };
        let acknowledged = self.work.tracker.acknowledged();
        let stored = |voter: NodeId| {
            let matched = self.monitor.status.progress.iter().find(|it| it.node == voter).map(|it| it.matched);
            let reported = || acknowledged.iter().find(|(node, _)| *node == voter).map(|(_, index)| *index);
            matched.or_else(reported).unwrap_or(LogIndex::ZERO)
        };
        let voters = self.protocol().latest_voters().iter().copied();
        voters.filter(|voter| *voter != self.node && stored(*voter) < expected).collect()
    }

    pub(super) fn check_progress(&mut self, now: MonoTime, pressure: &DiskPressure) {
        let sample = self.sample(now);
        self.work.watchdog.on_sample(sample);
        if P::LOGS_UNCOMMITTED {
            // An entry stays in the log until it is committed or replaced, so no probe is needed.
            if self.executor.log().last_index() > self.monitor.status.commit {
                self.work.watchdog.on_request(now);
            } else {
                self.work.watchdog.forget_requests();
            }
        } else if P::IS_BYZANTINE || self.is_leader() {
            if self.gateway.has_proposals() {
                self.work.watchdog.on_request(now);
            }
            if self.work.watchdog.needs_probe(now) {
                self.probe(now, pressure);
            }
        } else {
            self.work.watchdog.forget_requests();
        }
    }

    /// Sends a no-op through the log, unless the last one is recent or still pending.
    pub(super) fn probe(&mut self, now: MonoTime, pressure: &DiskPressure) {
        let probe = &mut self.work.probe;
        let is_pending = probe.response.as_mut().is_some_and(|it| matches!(it.try_recv(), Err(TryRecvError::Empty)));
        if is_pending || now < probe.next {
            return;
        }
        let (caller, response) = oneshot::channel();
        *probe = Probe { response: Some(response), next: now + PROBE_INTERVAL };
        self.on_control(Control::Execute(Command::barrier(), None, caller), pressure);
    }

    fn sample(&self, now: MonoTime) -> Sample {
        let status = &self.monitor.status;
        let (reports, voters) = (&self.work.reports, self.protocol().latest_voters());
        // A Byzantine replica derives its leader from the view number, so it has one even while it is partitioned.
        let is_led = status.leader.is_some() && (!P::IS_BYZANTINE || reports.hears_quorum(now, self.node, voters));
        Sample {
            now,
            applied: status.applied,
            commit: status.commit.max(self.work.tracker.catching_up_to(status.applied).unwrap_or_default()),
            has_quorum: is_led || reports.peers_have_leader(now, voters),
            sees_peers: P::IS_BYZANTINE || self.is_leader(),
            disk_wait: self.writer.oldest_wait(now),
        }
    }
}
