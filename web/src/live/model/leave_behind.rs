//! Runs *Leave a server behind* on a live teaching cluster.
//!
//! The page writes quickly while the server is down. Raft and Paxos would compact only after a thousand entries, so it
//! also requests their snapshots. A Byzantine protocol takes them at its checkpoints.

use quorumscope_core::record::Command;
use quorumscope_core::types::Time;
use quorumscope_lab::state::Liveness;
use quorumscope_view::View;

use super::demo_client::DemoClient;
use crate::model::faults::Outage;
use crate::narration::model::HeldSubject;

/// How long the view rests on the crash, and on the compacted logs, in milliseconds.
const REST_MS: f64 = 2_500.0;

/// The pause between two writes, in milliseconds.
const WRITE_INTERVAL_MS: f64 = 150.0;

/// The number of writes after which the nodes are told to take a snapshot.
const WRITES_PER_SNAPSHOT: u32 = 8;

/// The server restarts after this many milliseconds even if the others are stuck.
const MAX_OUTAGE_MS: f64 = 45_000.0;

/// The action ends this many milliseconds after the restart, even if the view has not shown that.
const MAX_RESTART_WAIT_MS: f64 = 7_000.0;

/// The progress of the action.
pub(super) struct LeaveBehind {
    outage: Outage,
    /// The time since the action began, and the time of its next step, in milliseconds.
    elapsed_ms: f64,
    next_step_ms: f64,
    writes_since_snapshot: u32,
    /// The time of the run by which the others had discarded what the server lacks.
    compacted_at: Option<Time>,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The crash has been requested, and the stream has yet to report it.
    Crashing,
    /// The server is down. After a rest, the others write until they have compacted their logs.
    Down,
    /// The server runs again or is about to, and the view has yet to show that.
    Restarting,
}

/// The state of the cluster according to its newest records, which the view may not have reached.
#[derive(Clone, Copy)]
pub(super) struct ClusterState<'a> {
    pub(super) view: &'a View,
    pub(super) has_waiting_client: bool,
    pub(super) takes_snapshots_on_request: bool,
}

impl LeaveBehind {
    pub(super) fn new(outage: Outage) -> Self {
        Self {
            outage,
            elapsed_ms: 0.0,
            next_step_ms: REST_MS,
            writes_since_snapshot: 0,
            compacted_at: None,
            stage: Stage::Crashing,
        }
    }

    /// Whether the server is still kept down.
    pub(super) fn keeps_server_down(&self) -> bool {
        self.stage != Stage::Restarting
    }

    /// Whether `shown_view`, which trails the cluster, has reached the server's restart.
    pub(crate) fn is_over(&self, shown_view: &View) -> bool {
        self.stage == Stage::Restarting && (self.is_server_up(shown_view) || self.elapsed_ms >= self.next_step_ms)
    }

    /// The subject on which the caption of `shown_view` stays, once there was time to read about the crash.
    pub(crate) fn held_subject(&self, shown_view: &View) -> Option<HeldSubject> {
        if self.elapsed_ms < REST_MS || self.is_server_up(shown_view) {
            return None;
        }
        let shows_compaction = self.compacted_at.is_some_and(|at| at <= shown_view.at);
        Some(if shows_compaction { HeldSubject::Compaction } else { HeldSubject::Outage(self.outage.node) })
    }

    fn is_server_up(&self, view: &View) -> bool {
        view.nodes.get(&self.outage.node).is_some_and(|node| node.liveness == Liveness::Up)
    }

    fn await_restart(&mut self) {
        self.stage = Stage::Restarting;
        self.next_step_ms = self.elapsed_ms + MAX_RESTART_WAIT_MS;
    }

    /// Lets `elapsed_ms` pass, and returns the commands that are due.
    pub(super) fn poll(&mut self, cluster: ClusterState<'_>, client: &mut DemoClient, elapsed_ms: f64) -> Vec<Command> {
        self.elapsed_ms += elapsed_ms;
        match self.stage {
            Stage::Crashing if !self.is_server_up(cluster.view) => self.stage = Stage::Down,
            // The user has restarted the server, so further writes would show nothing.
            Stage::Down if self.is_server_up(cluster.view) => self.await_restart(),
            Stage::Crashing | Stage::Down | Stage::Restarting => {}
        }
        if self.stage == Stage::Restarting || self.elapsed_ms < self.next_step_ms {
            return Vec::new();
        }
        self.next_step_ms = self.elapsed_ms + WRITE_INTERVAL_MS;

        if self.compacted_at.is_some() || self.elapsed_ms >= MAX_OUTAGE_MS {
            self.await_restart();
            let mut commands = vec![Command::Restart(self.outage.node)];
            // An idle HotStuff cluster sends nothing from which the server could learn that it is behind.
            if cluster.view.presentation().rotates_leaders {
                commands.push(client.next_write());
            }
            return commands;
        }
        if self.outage.needs_snapshot(cluster.view) {
            self.compacted_at = Some(cluster.view.at);
            self.next_step_ms = self.elapsed_ms + REST_MS;
            return Vec::new();
        }
        if cluster.has_waiting_client {
            return Vec::new();
        }

        if cluster.takes_snapshots_on_request && self.writes_since_snapshot == WRITES_PER_SNAPSHOT {
            self.writes_since_snapshot = 0;
            let running_nodes = cluster.view.nodes.iter().filter(|(_, node)| node.liveness == Liveness::Up);
            return running_nodes.map(|(id, _)| Command::Snapshot(*id)).collect();
        }
        self.writes_since_snapshot += 1;
        vec![client.next_write()]
    }
}
