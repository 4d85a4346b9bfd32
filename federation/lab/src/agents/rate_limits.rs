//! Checks that rebalancing migrations respect their rate limits, using the checker's own timestamps.

use std::collections::BTreeMap;

use quorumscope_core::types::{NodeId, WallTime};
use quorumscope_federation::cluster::{
    AGENTS_PER_MOVE, ClusterState, MIN_UPTIME, MOVE_COOLDOWN, MigrationReason, Role,
};
use quorumscope_federation::types::AgentId;

#[derive(Debug, Default)]
pub(super) struct RateLimitCheck {
    came_up: BTreeMap<NodeId, WallTime>,
    got_epoch: BTreeMap<AgentId, WallTime>,
}

impl RateLimitCheck {
    /// Compares the states before and after one entry. Returns the limit that the entry violated, if any.
    pub fn applied(&mut self, before: &ClusterState, after: &ClusterState) -> Option<String> {
        let now = after.log_time;
        for (node, member) in &after.members {
            if !before.is_up(*node) || before.members.get(node).is_some_and(|earlier| earlier.process != member.process)
            {
                self.came_up.insert(*node, now);
            }
        }
        let moving = after.agents.values().filter(|agent| agent.moving.is_some()).count();
        let mut broken = None;
        for (id, agent) in &after.agents {
            let earlier = before.agents.get(id).filter(|earlier| earlier.epoch == agent.epoch);
            if earlier.is_none() {
                self.got_epoch.insert(*id, now);
            }
            let by_choice = agent.moving.is_some_and(|moving| moving.reason == MigrationReason::Balance);
            let begins = by_choice && earlier.is_none_or(|earlier| earlier.moving.is_none());
            let Some(target) = agent.nodes(Role::Target).next().filter(|_| begins) else { continue };
            if self.came_up.get(&target).is_some_and(|since| now < *since + MIN_UPTIME) {
                broken = Some(format!("{id} moves to {target}, which has just come up"));
            } else if self.got_epoch.get(id).is_some_and(|since| now < *since + MOVE_COOLDOWN) {
                broken = Some(format!("{id} moves again before its cooldown has ended"));
            } else if moving > (after.agents.len() / AGENTS_PER_MOVE).max(1) {
                broken = Some(format!("{moving} agents move at once"));
            }
        }
        broken
    }
}
