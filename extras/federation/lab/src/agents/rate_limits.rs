//! Checks that rebalancing migrations respect their rate limits, using the checker's own timestamps.

use std::collections::BTreeMap;

use quorumscope_core::types::{NodeId, WallTime};
use quorumscope_federation::cluster::{
    AGENTS_PER_MOVE, ClusterState, MIN_UPTIME, MOVE_COOLDOWN, MigrationReason, Role,
};
use quorumscope_federation::types::AgentId;

#[derive(Debug, Default)]
pub(super) struct RateLimitCheck {
    up_since: BTreeMap<NodeId, WallTime>,
    epoch_since: BTreeMap<AgentId, WallTime>,
}

impl RateLimitCheck {
    /// Compares the states before and after one entry. Returns the limit that the entry violated, if any.
    pub fn check_entry(&mut self, old_state: &ClusterState, new_state: &ClusterState) -> Option<String> {
        let now = new_state.log_time;
        for (node, member) in &new_state.members {
            let has_restarted = old_state.members.get(node).is_some_and(|old| old.process != member.process);
            if !old_state.is_up(*node) || has_restarted {
                self.up_since.insert(*node, now);
            }
        }

        let migration_count = new_state.agents.values().filter(|agent| agent.moving.is_some()).count();
        let mut violation = None;
        for (id, agent) in &new_state.agents {
            let agent_in_same_epoch = old_state.agents.get(id).filter(|old| old.epoch == agent.epoch);
            if agent_in_same_epoch.is_none() {
                self.epoch_since.insert(*id, now);
            }

            let is_rebalancing = agent.moving.is_some_and(|moving| moving.reason == MigrationReason::Balance);
            let starts_rebalancing = is_rebalancing && agent_in_same_epoch.is_none_or(|old| old.moving.is_none());
            if !starts_rebalancing {
                continue;
            }
            let Some(target) = agent.nodes_with_role(Role::Target).next() else { continue };
            if self.up_since.get(&target).is_some_and(|since| now < *since + MIN_UPTIME) {
                violation = Some(format!("{id} moves to {target}, which has just come up"));
            } else if self.epoch_since.get(id).is_some_and(|since| now < *since + MOVE_COOLDOWN) {
                violation = Some(format!("{id} moves again before its cooldown has ended"));
            } else if migration_count > (new_state.agents.len() / AGENTS_PER_MOVE).max(1) {
                violation = Some(format!("{migration_count} agents move at once"));
            }
        }
        violation
    }
}
