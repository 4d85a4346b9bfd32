//! Reconciliation after each entry: advances migrations and schedules missing copies.

use quorumscope_core::types::NodeId;

use super::apply::require;
use super::{
    AbortCause, Agent, ClusterGroup, ClusterRejection, ClusterState, Decision, Migration, MigrationMode,
    MigrationReason, PlacementNeed, PlacementReason, Reservation, Role,
};
use crate::rules::Rule;
use crate::scheduler::{Demand, Scheduler, Score};
use crate::types::{AgentId, Epoch};

/// The maximum placement attempts per entry, which bounds the duration of `apply`. The next entry continues.
pub(super) const MAX_PLACEMENTS: usize = 1_024;

/// The node chosen for a copy, with its score and the reason for the choice.
pub(super) type Placement = (NodeId, Score, PlacementReason);

impl ClusterState {
    /// Calls `evaluate` with the placement requirements of one more copy. A target replaces the holder, so the holder's
    /// zone is ignored when placing a target.
    pub(super) fn with_demand<T>(&self, agent: &Agent, role: Role, evaluate: impl FnOnce(&Demand) -> T) -> T {
        let spec = &agent.spec;
        let copy_stays = |copy_role: Role| match copy_role {
            Role::Standby => true,
            Role::Holder | Role::Target => role != Role::Target,
            Role::Leaving => false,
        };
        let staying_copies = agent.copies.iter().filter(|(_, copy)| copy_stays(copy.role));
        let admissions = staying_copies.filter_map(|(node, _)| self.roster.members().get(node));
        let zones: Vec<_> = admissions.map(|admission| admission.applicant.profile.zone).collect();
        let related_holders: Vec<_> = spec.related.iter().filter_map(|id| self.agents.get(id)?.holder()).collect();
        let hosts: Vec<_> = agent.copies.iter().map(|(node, _)| *node).collect();
        evaluate(&Demand {
            need: spec.need,
            kind: spec.kind,
            zone: spec.zone,
            data: &spec.data,
            related: &related_holders,
            hosts_with_copy: &hosts,
            zones: &zones,
        })
    }
}

impl Agent {
    fn change_role(&mut self, from: Role, to: Role) {
        for (_, copy) in &mut self.copies {
            if copy.role == from {
                copy.role = to;
            }
        }
    }
}

impl ClusterGroup {
    pub(super) fn reconcile(&mut self) {
        for id in self.state.moving.clone() {
            self.promote_successor(id);
            self.advance_migration(id);
        }

        // Without the rule, all placements of this entry see the capacity that was free before the first one.
        let stale_scheduler = if self.rules.on(Rule::ReserveFirst) { None } else { Some(self.scheduler.clone()) };
        for _ in 0..MAX_PLACEMENTS {
            let Some((need, id)) = self.state.due.pop_first() else { break };
            if !self.try_place(id, need, stale_scheduler.as_ref()) {
                self.state.waiting.insert((need, id));
            }
        }

        self.rebalance();
        self.state.backlog = !self.state.due.is_empty();
    }

    pub(super) fn on_migrate(
        &mut self,
        id: AgentId,
        epoch: Epoch,
        to: Option<NodeId>,
        mode: MigrationMode,
    ) -> Result<(), ClusterRejection> {
        let agent = self.live_agent(id)?;
        require(agent.epoch == epoch)?;
        if !self.can_migrate(agent) {
            return Err(ClusterRejection::NotSettled(id));
        }
        let target = match to {
            None => self.choose_node(&self.scheduler, agent, Role::Target).ok_or(ClusterRejection::NoTarget)?,
            Some(node) => (node, self.target_score(agent, node)?, PlacementReason::Named),
        };
        self.start_migration(id, target, mode, MigrationReason::Operator);
        Ok(())
    }

    /// Returns the score of a target that the operator has named, or the reason why the node is not eligible.
    fn target_score(&self, agent: &Agent, node: NodeId) -> Result<Score, ClusterRejection> {
        // A standby has its reservation and most of the state.
        if let Some(copy) = agent.copy_on(node)
            && copy.role == Role::Standby
            && self.state.is_up(node)
        {
            return Ok(copy.score);
        }
        let evaluation = self.state.with_demand(agent, Role::Target, |demand| self.scheduler.evaluate(node, demand));
        evaluation.map_err(|reason| ClusterRejection::BadTarget(node, reason))
    }

    /// Aborts a migration and starts a new epoch. The source's `Quiesced` report may still be in flight, and in the old
    /// epoch it would be attributed to the next migration.
    pub(super) fn abort_migration(&mut self, id: AgentId, cause: AbortCause) {
        let starts_new_epoch = self.rules.on(Rule::AbortNewEpoch);
        let mut epoch = Epoch(0);
        self.edit_agent(id, |agent| {
            epoch = if starts_new_epoch { agent.epoch.next() } else { agent.epoch };
            agent.moving = None;
            agent.epoch = epoch;
            agent.change_role(Role::Target, Role::Leaving);
        });
        self.decisions.push(Decision::Aborted(id, epoch, cause));
    }

    pub(super) fn can_migrate(&self, agent: &Agent) -> bool {
        agent.moving.is_none() && agent.holder().is_some_and(|source| self.state.is_up(source))
    }

    pub(super) fn start_migration(
        &mut self,
        id: AgentId,
        target: Placement,
        mode: MigrationMode,
        reason: MigrationReason,
    ) {
        let deadline = self.state.log_time + mode.timeout();
        let moving = Migration { mode, reason, deadline, quiesced: false, serialized: false, ready: false };
        self.edit_agent(id, |agent| agent.moving = Some(moving));
        self.assign_copy(id, Role::Target, target);
    }

    /// If a migrating agent has lost its holder, promotes the target or a standby.
    fn promote_successor(&mut self, id: AgentId) {
        let Some(agent) = self.state.agents.get(&id) else { return };
        if agent.holder().is_some() {
            return;
        }

        if let Some(successor) = self.successor(agent) {
            self.assign_copy(id, Role::Holder, successor);
        }
        self.edit_agent(id, |agent| {
            agent.moving = None;
            agent.change_role(Role::Target, Role::Leaving);
        });
    }

    /// Returns a live target or standby as the successor. Either can load the missing records from the data group.
    fn successor(&self, agent: &Agent) -> Option<Placement> {
        let node = agent
            .nodes_with_role(Role::Target)
            .chain(agent.nodes_with_role(Role::Standby))
            .find(|node| self.state.is_up(*node))?;
        agent.copy_on(node).map(|copy| (node, copy.score, PlacementReason::Promoted(copy.role)))
    }

    fn advance_migration(&mut self, id: AgentId) {
        let Some(agent) = self.state.agents.get(&id) else { return };
        let Some(migration) = agent.moving else { return };
        let Some(target) = agent.nodes_with_role(Role::Target).find(|target| self.state.is_up(*target)) else {
            return self.abort_migration(id, AbortCause::TargetLost);
        };
        let is_source_lost = !agent.holder().is_some_and(|source| self.state.is_up(source));
        if migration.quiesced && migration.ready {
            self.resume_on_target(id, target);
        } else if self.state.log_time >= migration.deadline {
            self.abort_migration(id, AbortCause::Deadline);
        } else if migration.quiesced && is_source_lost && !migration.serialized {
            // The data group has every record, so the target need not wait for a checkpoint or for lease expiry.
            self.edit_agent(id, |agent| agent.moving = Some(Migration { serialized: true, ..migration }));
        }
    }

    /// Makes the target the holder (step 4). The source keeps its reservation while its copy is still in memory.
    fn resume_on_target(&mut self, id: AgentId, target: NodeId) {
        let keeps_source_reservation = self.rules.on(Rule::FreeLast);
        let mut epoch = Epoch(0);
        self.edit_agent(id, |agent| {
            if !keeps_source_reservation {
                agent.copies.retain(|(_, copy)| copy.role != Role::Holder);
            }
            agent.change_role(Role::Holder, Role::Leaving);
            agent.change_role(Role::Target, Role::Holder);
            epoch = agent.epoch.next();
            agent.moving = None;
            agent.epoch = epoch;
        });
        self.decisions.push(Decision::Resumed(target, id, epoch));
    }

    /// Attempts one placement for an agent. Returns false if it must be retried later.
    fn try_place(&mut self, id: AgentId, need: PlacementNeed, stale_scheduler: Option<&Scheduler>) -> bool {
        let Some(agent) = self.state.agents.get(&id) else { return true };
        if !self.state.needs_placement(agent, need) {
            return true;
        }

        let scheduler = stale_scheduler.unwrap_or(&self.scheduler);
        let placement = match need {
            PlacementNeed::Holder => self.successor(agent).or_else(|| self.choose_node(scheduler, agent, Role::Holder)),
            PlacementNeed::Drain if !self.can_migrate(agent) => None,
            PlacementNeed::Drain => self.choose_node(scheduler, agent, Role::Target).or_else(|| self.successor(agent)),
            PlacementNeed::Standby => self.choose_node(scheduler, agent, Role::Standby),
        };

        let Some(placement) = placement else {
            if need == PlacementNeed::Holder && !agent.told_pending {
                let explanation = if self.explains_placements {
                    Some(self.state.with_demand(agent, Role::Holder, |demand| scheduler.explain(demand)))
                } else {
                    None
                };
                self.decisions.push(Decision::Pending(id, explanation));
                // Bypass `edit_agent`, which would requeue the agent. No index depends on this flag.
                if let Some(agent) = self.state.agents.get_mut(&id) {
                    agent.told_pending = true;
                }
            }
            return false;
        };

        match need {
            PlacementNeed::Holder => self.assign_copy(id, Role::Holder, placement),
            PlacementNeed::Drain => self.start_migration(id, placement, MigrationMode::Live, MigrationReason::Drain),
            PlacementNeed::Standby => self.assign_copy(id, Role::Standby, placement),
        }
        true
    }

    pub(super) fn choose_node(&self, scheduler: &Scheduler, agent: &Agent, role: Role) -> Option<Placement> {
        self.state.with_demand(agent, role, |demand| {
            let (node, score) = scheduler.choose(demand)?;
            let explanation = if self.explains_placements { Some(scheduler.explain(demand)) } else { None };
            Some((node, score, PlacementReason::Scheduled(explanation)))
        })
    }

    fn assign_copy(&mut self, id: AgentId, role: Role, (node, score, choice): Placement) {
        let entry_index = self.state.index;
        let mut epoch = Epoch(0);
        let is_named = choice == PlacementReason::Named;
        self.edit_agent(id, |agent| {
            let index = agent.copy_on(node).map_or(entry_index, |copy| copy.index);
            agent.copies.retain(|(host, _)| *host != node);
            agent.copies.push((node, Reservation { role, index, score }));
            agent.copies.sort_by_key(|(host, _)| *host);
            if role == Role::Holder {
                agent.epoch = agent.epoch.next();
                agent.told_pending = false;
            }
            if role != Role::Standby {
                agent.pinned = is_named;
            }
            epoch = agent.epoch;
        });
        self.decisions.push(Decision::Placed { agent: id, node, role, epoch, choice });
    }
}
