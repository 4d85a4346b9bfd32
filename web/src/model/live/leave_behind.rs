//! Runs *Leave a server behind* on a live teaching cluster.
//!
//! The page writes quickly while the server is down. Raft and Paxos would compact only after a thousand entries, so it
//! also requests their snapshots. A Byzantine protocol takes them at its checkpoints.

use quorumscope_core::record::Command;
use quorumscope_lab::view::{Liveness, View};

use super::demo_client::DemoClient;
use crate::model::faults::Outage;

/// How long the view rests on the crash, and on the compacted logs, in milliseconds.
const REST_MS: f64 = 2_500.0;

/// The pause between two writes, in milliseconds.
const WRITE_INTERVAL_MS: f64 = 150.0;

/// The number of writes after which the nodes are told to take a snapshot.
const WRITES_PER_SNAPSHOT: u32 = 8;

/// The server restarts after this many milliseconds even if the others are stuck.
const MAX_OUTAGE_MS: f64 = 45_000.0;

/// The progress of the action.
pub(super) struct LeaveBehind {
    outage: Outage,
    /// The time since the action began, and the time of its next step, in milliseconds.
    elapsed_ms: f64,
    next_step_ms: f64,
    writes_since_snapshot: u32,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Writing,
    /// The others have discarded what the server lacks, and its restart is next.
    Compacted,
    Done,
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
        Self { outage, elapsed_ms: 0.0, next_step_ms: REST_MS, writes_since_snapshot: 0, stage: Stage::Writing }
    }

    /// Whether the server has been restarted.
    pub(super) fn is_done(&self) -> bool {
        self.stage == Stage::Done
    }

    /// Lets `elapsed_ms` pass, and returns the commands that are due.
    pub(super) fn poll(&mut self, cluster: ClusterState<'_>, client: &mut DemoClient, elapsed_ms: f64) -> Vec<Command> {
        self.elapsed_ms += elapsed_ms;
        if self.elapsed_ms < self.next_step_ms {
            return Vec::new();
        }
        self.next_step_ms = self.elapsed_ms + WRITE_INTERVAL_MS;

        if self.stage == Stage::Compacted || self.elapsed_ms >= MAX_OUTAGE_MS {
            self.stage = Stage::Done;
            let mut commands = vec![Command::Restart(self.outage.node)];
            // An idle HotStuff cluster sends nothing from which the server could learn that it is behind.
            if cluster.view.presentation().rotates_leaders {
                commands.push(client.next_write());
            }
            return commands;
        }
        if self.outage.needs_snapshot(cluster.view) {
            self.stage = Stage::Compacted;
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
