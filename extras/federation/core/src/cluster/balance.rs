//! Rebalancing: migrates healthy agents to better nodes.
//!
//! A recovered node initially gets only new and pending agents. The scheduler periodically checks whether a much better
//! node exists for a holder. That node must have been up for a long time, because a flapping zone would repeatedly
//! attract agents and lose them.
//!
//! All replicas must run the same scheduler on each entry, even during a rolling upgrade. The scheduler version is
//! therefore part of the state, and is raised only when all voters have reported support for a later one.

use quorumscope_core::types::{NodeId, TimeDelta, WallTime};

use super::apply::require;
use super::reconcile::{MAX_PLACEMENTS, Placement};
use super::{Agent, ClusterGroup, ClusterRejection, Decision, MigrationMode, MigrationReason, Role};
use crate::rules::Rule;
use crate::types::{AgentId, Version};

/// The minimum score improvement that justifies rebalancing an agent.
const MIN_GAIN: u32 = 200;
/// How long a node must be up without suspicion before agents are rebalanced onto it, in log time.
pub const MIN_UPTIME: TimeDelta = TimeDelta::from_secs(5 * 60);
/// How long an agent must stay in the same epoch before it can be rebalanced, in log time.
pub const MOVE_COOLDOWN: TimeDelta = TimeDelta::from_secs(10 * 60);
/// Rebalancing allows one concurrent migration per this many agents, but always at least one.
pub const AGENTS_PER_MOVE: usize = 50;
/// The interval between rebalancing rounds. Each round considers the next [`MAX_PLACEMENTS`] agents.
const REBALANCE_INTERVAL: TimeDelta = TimeDelta::from_secs(10);

impl ClusterGroup {
    pub(super) fn on_version_report(&mut self, node: NodeId, version: Version) -> Result<(), ClusterRejection> {
        let supported_version = self.state.knows.get_mut(&node).ok_or(ClusterRejection::Outdated)?;
        require(version > *supported_version)?;
        *supported_version = version;
        self.upgrade_scheduler();
        Ok(())
    }

    /// Raises the scheduler version to the latest one that all voters support.
    pub(super) fn upgrade_scheduler(&mut self) {
        let Some(common_version) = self.state.knows.values().copied().min() else { return };
        if common_version > self.state.scheduler {
            self.state.scheduler = common_version;
            self.decisions.push(Decision::Upgraded(common_version));
        }
    }

    /// Returns the log time of the next rebalancing round, or `None` if rebalancing is inactive.
    pub(super) fn next_rebalance_time(&self) -> Option<WallTime> {
        let version = if self.rules.on(Rule::SchedulerVersion) { self.state.scheduler } else { self.supported_version };
        if version < Version::BALANCING || self.state.agents.is_empty() {
            return None;
        }
        let (round_time, _) = self.state.round;
        Some(round_time)
    }

    pub(super) fn rebalance(&mut self) {
        let is_due = self.next_rebalance_time().is_some_and(|round_time| self.state.log_time >= round_time);
        if !is_due || !self.state.due.is_empty() {
            return;
        }

        // The agent after this round's last one starts the next round.
        let (_, first_agent) = self.state.round;
        let ids: Vec<AgentId> =
            self.state.agents.range(first_agent..).take(MAX_PLACEMENTS + 1).map(|(id, _)| *id).collect();
        let next_round_time = self.state.log_time + REBALANCE_INTERVAL;
        self.state.round = (next_round_time, ids.get(MAX_PLACEMENTS).copied().unwrap_or_default());

        let max_migrations = (self.state.agents.len() / AGENTS_PER_MOVE).max(1);
        for id in ids.into_iter().take(MAX_PLACEMENTS) {
            if self.state.moving.len() >= max_migrations && self.rules.on(Rule::NoRushBack) {
                self.state.round = (next_round_time, id);
                return;
            }
            if let Some((gain, placement)) = self.state.agents.get(&id).and_then(|agent| self.find_better_node(agent)) {
                self.decisions.push(Decision::Rebalanced(id, gain));
                self.start_migration(id, placement, MigrationMode::Live, MigrationReason::Balance);
            }
        }
    }

    /// Returns the score gain and the best node for the holder, if the gain justifies a migration.
    fn find_better_node(&self, agent: &Agent) -> Option<(u32, Placement)> {
        let holder = agent.holder()?;
        if !self.can_migrate(agent) || agent.pinned || !self.has_elapsed(MOVE_COOLDOWN, agent.epoch_began) {
            return None;
        }

        let current_score =
            self.state.with_demand(agent, Role::Target, |demand| self.scheduler.score_in_place(holder, demand))?;
        let (node, score) = self.state.with_demand(agent, Role::Target, |demand| self.scheduler.choose(demand))?;
        let gain = score.total().saturating_sub(current_score.total());
        let is_stable = self.has_elapsed(MIN_UPTIME, self.state.members.get(&node)?.up_at);
        let reduces_zone_spread = score.copies_in_zone > current_score.copies_in_zone;
        if !is_stable || gain < MIN_GAIN || reduces_zone_spread {
            return None;
        }

        // Explanations are expensive, so compute one only for a migration that will start.
        Some((gain, self.choose_node(&self.scheduler, agent, Role::Target)?))
    }

    /// Returns whether `delay` has passed since `start`, in log time. Always true without the rule `no-rush-back`.
    fn has_elapsed(&self, delay: TimeDelta, start: WallTime) -> bool {
        self.state.log_time >= start + delay || !self.rules.on(Rule::NoRushBack)
    }
}
