//! Statistics of a federation node, for metrics and health checks.

use quorumscope_core::entry::EntryRef;
use quorumscope_core::membership::Membership;
use quorumscope_core::types::{TimeDelta, WallTime};
use quorumscope_federation::cluster::{Decision, PlacementReason, Role};
use quorumscope_federation::detector::Phi;

use super::platform::state_machine;
use super::{CLUSTER, GROUPS, LocalNode, Replica};
use quorumscope_node::os::clock::unix_now_us;
use quorumscope_node::runtime::observed::ReplicaReading;

/// A point-in-time view of a federation node.
pub(crate) struct NodeStats {
    /// One reading per group. Empty on a non-voter.
    pub(crate) readings: Vec<ReplicaReading>,
    pub(crate) voters: Membership,
    /// The time remaining on the node's lease.
    pub(crate) lease: TimeDelta,
    /// The highest suspicion level among the nodes that this node monitors.
    pub(crate) phi: Phi,
    /// The number of agent copies in memory.
    pub(crate) copies: usize,
    /// The number of client calls waiting for a host.
    pub(crate) calls: usize,
    /// `None` on a non-voter.
    pub(crate) decisions: Option<DecisionCounts>,
}

/// Counts of the cluster group's decisions since this process started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DecisionCounts {
    /// Entries before this time are replayed at startup. Counting them would look like a burst of failures.
    started_at: WallTime,
    pub(crate) suspected: u64,
    pub(crate) refuted: u64,
    pub(crate) confirmed: u64,
    pub(crate) moves_started: u64,
    pub(crate) moves_done: u64,
    pub(crate) moves_aborted: u64,
}

impl Default for DecisionCounts {
    fn default() -> Self {
        let started_at = WallTime(unix_now_us());
        Self { started_at, suspected: 0, refuted: 0, confirmed: 0, moves_started: 0, moves_done: 0, moves_aborted: 0 }
    }
}

impl DecisionCounts {
    pub(super) fn count(&mut self, entry: EntryRef<'_>, decisions: &[Decision]) {
        if entry.log_time < self.started_at {
            return;
        }
        for decision in decisions {
            match decision {
                Decision::Suspected(_) => self.suspected += 1,
                Decision::Refuted(_) => self.refuted += 1,
                Decision::Confirmed(_) => self.confirmed += 1,
                Decision::Placed { role: Role::Target, .. } => self.moves_started += 1,
                // The target also takes over if the source dies.
                Decision::Resumed(..) | Decision::Placed { choice: PlacementReason::Promoted(Role::Target), .. } => {
                    self.moves_done += 1
                }
                Decision::Aborted(..) => self.moves_aborted += 1,
                _ => {}
            }
        }
    }
}

impl LocalNode<'_> {
    /// Whether there is enough disk space to accept a request that adds `bytes` to `group`.
    pub(crate) fn has_space_for(&self, group: quorumscope_node::runtime::GroupId, bytes: usize) -> bool {
        self.groups.has_space_for(group, bytes)
    }

    /// Programs are never deleted, so their total size may not exceed the space that remains for agents.
    pub(crate) fn has_space_for_program(&self, name: &str, bytes: usize) -> bool {
        let Some(group) = self.groups.get(super::PROGRAMS) else { return true };
        let Some(Replica::Programs(programs)) = group.machine() else { return true };
        let total_bytes = programs.0.values().map(|program| program.len()).sum::<usize>() + bytes;
        programs.0.contains_key(name) || total_bytes as u64 <= group.disk().usage().available_bytes
    }

    pub(crate) fn stats(&self) -> NodeStats {
        let now = self.now().mono;
        let mut readings = Vec::new();
        let mut decisions = None;
        if self.is_voter() {
            readings = GROUPS.iter().filter_map(|(id, name)| self.groups.reading(*id, (*name).into())).collect();
            if let Some(Replica::Cluster(_, decision_log)) = state_machine(self.groups, CLUSTER) {
                decisions = Some(decision_log.counts);
            }
        }
        NodeStats {
            readings,
            voters: Membership::from_voters(self.driver.process.voters().to_vec()),
            lease: self.agent_host().lease_end().max(now) - now,
            phi: self.agent_host().detector().suspicion_levels(now).map(|(_, phi)| phi).max().unwrap_or_default(),
            copies: self.agent_host().copies().count(),
            calls: self.driver.calls.len(),
            decisions,
        }
    }
}
