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
    pub(super) fn on_knows(&mut self, node: NodeId, version: Version) -> Result<(), ClusterRejection> {
        let known = self.state.knows.get_mut(&node).ok_or(ClusterRejection::Outdated)?;
        require(version > *known)?;
        *known = version;
        self.upgrade();
        Ok(())
    }

    pub(super) fn upgrade(&mut self) {
        if let Some(least) = self.state.knows.values().copied().min().filter(|least| *least > self.state.scheduler) {
            self.state.scheduler = least;
            self.decisions.push(Decision::Upgraded(least));
        }
    }

    /// Returns the log time of the next rebalancing round, or `None` if rebalancing is inactive.
    pub(super) fn next_round(&self) -> Option<WallTime> {
        let version = if self.rules.on(Rule::SchedulerVersion) { self.state.scheduler } else { self.program };
        (version >= Version::BALANCING && !self.state.agents.is_empty()).then_some(self.state.round.0)
    }

    pub(super) fn rebalance(&mut self) {
        if !self.state.due.is_empty() || self.next_round().is_none_or(|round| self.state.log_time < round) {
            return;
        }
        let next = self.state.agents.range(self.state.round.1..).take(MAX_PLACEMENTS + 1);
        let ids: Vec<AgentId> = next.map(|(id, _)| *id).collect();
        self.state.round =
            (self.state.log_time + REBALANCE_INTERVAL, ids.get(MAX_PLACEMENTS).copied().unwrap_or_default());
        let most = (self.state.agents.len() / AGENTS_PER_MOVE).max(1);
        for id in ids.into_iter().take(MAX_PLACEMENTS) {
            if self.state.moving.len() >= most && self.rules.on(Rule::NoRushBack) {
                self.state.round.1 = id;
                return;
            }
            if let Some((gain, place)) = self.state.agents.get(&id).and_then(|agent| self.better_node(agent)) {
                self.decisions.push(Decision::Rebalanced(id, gain));
                self.begin_move(id, place, MigrationMode::Live, MigrationReason::Balance);
            }
        }
    }

    /// Returns the score gain and the best node for the holder, if the gain justifies a migration.
    fn better_node(&self, agent: &Agent) -> Option<(u32, Placement)> {
        let waited =
            |since: WallTime, span: TimeDelta| self.state.log_time >= since + span || !self.rules.on(Rule::NoRushBack);
        let holder = agent
            .holder()
            .filter(|_| self.can_move(agent) && !agent.pinned && waited(agent.epoch_began, MOVE_COOLDOWN))?;
        let present = self.state.demand(agent, Role::Target, |demand| self.board.score_in_place(holder, demand))?;
        let (node, score) = self.state.demand(agent, Role::Target, |demand| self.board.choose(demand))?;
        let gain = score.total().saturating_sub(present.total());
        let steady = waited(self.state.members.get(&node)?.up_at, MIN_UPTIME);
        if !steady || gain < MIN_GAIN || score.copies_in_zone > present.copies_in_zone {
            return None;
        }
        // Explanations are expensive, so compute one only for a migration that will start.
        Some((gain, self.choose(&self.board, agent, Role::Target)?))
    }
}
