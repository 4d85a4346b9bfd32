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
    /// Calls `judge` with the placement requirements of one more copy. A target replaces the holder, so the holder's
    /// zone is ignored when placing a target.
    pub(super) fn demand<T>(&self, agent: &Agent, role: Role, judge: impl FnOnce(&Demand) -> T) -> T {
        let spec = &agent.spec;
        let stays = |copy: Role| copy == Role::Standby || role != Role::Target && copy != Role::Leaving;
        let staying = agent.copies.iter().filter(|(_, copy)| stays(copy.role));
        let zones = staying.filter_map(|(node, _)| Some(self.roster.members().get(node)?.applicant.profile.zone));
        judge(&Demand {
            need: spec.need,
            kind: spec.kind,
            zone: spec.zone,
            data: &spec.data,
            related: &spec.related.iter().filter_map(|id| self.agents.get(id)?.holder()).collect::<Vec<_>>(),
            taken: &agent.copies.iter().map(|(node, _)| *node).collect::<Vec<_>>(),
            zones: &zones.collect::<Vec<_>>(),
        })
    }
}

impl Agent {
    fn recast(&mut self, from: Role, to: Role) {
        self.copies.iter_mut().filter(|(_, copy)| copy.role == from).for_each(|(_, copy)| copy.role = to);
    }
}

impl ClusterGroup {
    pub(super) fn reconcile(&mut self) {
        for id in self.state.moving.clone() {
            self.promote(id);
            self.advance_move(id);
        }
        let unreserved = (!self.rules.on(Rule::ReserveFirst)).then(|| self.board.clone());
        for _ in 0..MAX_PLACEMENTS {
            let Some((want, id)) = self.state.due.pop_first() else { break };
            if !self.try_place(id, want, unreserved.as_ref()) {
                self.state.waiting.insert((want, id));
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
        let agent = self.living(id)?;
        require(agent.epoch == epoch)?;
        if !self.can_move(agent) {
            return Err(ClusterRejection::NotSettled(id));
        }
        let target = match to {
            None => self.choose(&self.board, agent, Role::Target).ok_or(ClusterRejection::NoTarget)?,
            // A standby has its reservation and most of the state.
            Some(node) => match agent.copy(node).filter(|copy| copy.role == Role::Standby && self.state.is_up(node)) {
                Some(copy) => (node, copy.score, PlacementReason::Named),
                None => {
                    let judged = self.state.demand(agent, Role::Target, |demand| self.board.evaluate(node, demand));
                    (
                        node,
                        judged.map_err(|filtered| ClusterRejection::BadTarget(node, filtered))?,
                        PlacementReason::Named,
                    )
                }
            },
        };
        self.begin_move(id, target, mode, MigrationReason::Operator);
        Ok(())
    }

    /// Aborts a migration and starts a new epoch. The source's `Quiesced` report may still be in flight, and in the old
    /// epoch it would be attributed to the next migration.
    pub(super) fn abort(&mut self, id: AgentId, cause: AbortCause) {
        let (renews, mut epoch) = (self.rules.on(Rule::AbortNewEpoch), Epoch(0));
        self.edit(id, |agent| {
            epoch = if renews { agent.epoch.next() } else { agent.epoch };
            (agent.moving, agent.epoch) = (None, epoch);
            agent.recast(Role::Target, Role::Leaving);
        });
        self.decisions.push(Decision::Aborted(id, epoch, cause));
    }

    pub(super) fn can_move(&self, agent: &Agent) -> bool {
        agent.moving.is_none() && agent.holder().is_some_and(|source| self.state.is_up(source))
    }

    pub(super) fn begin_move(&mut self, id: AgentId, target: Placement, mode: MigrationMode, reason: MigrationReason) {
        let deadline = self.state.log_time + mode.deadline();
        let moving = Migration { mode, reason, deadline, quiesced: false, serialized: false, ready: false };
        self.edit(id, |agent| agent.moving = Some(moving));
        self.assign(id, Role::Target, target);
    }

    /// If a migrating agent has lost its holder, promotes the target or a standby.
    fn promote(&mut self, id: AgentId) {
        let Some(agent) = self.state.agents.get(&id).filter(|agent| agent.holder().is_none()) else { return };
        if let Some(successor) = self.successor(agent) {
            self.assign(id, Role::Holder, successor);
        }
        self.edit(id, |agent| {
            agent.moving = None;
            agent.recast(Role::Target, Role::Leaving);
        });
    }

    /// Returns a live target or standby as the successor. Either can load the missing records from the data group.
    fn successor(&self, agent: &Agent) -> Option<Placement> {
        let node = agent.nodes(Role::Target).chain(agent.nodes(Role::Standby)).find(|node| self.state.is_up(*node))?;
        agent.copy(node).map(|copy| (node, copy.score, PlacementReason::Promoted(copy.role)))
    }

    fn advance_move(&mut self, id: AgentId) {
        let Some((agent, moving)) = self.state.agents.get(&id).and_then(|agent| Some((agent, agent.moving?))) else {
            return;
        };
        let Some(target) = agent.nodes(Role::Target).find(|target| self.state.is_up(*target)) else {
            return self.abort(id, AbortCause::TargetLost);
        };
        let source_lost = !agent.holder().is_some_and(|source| self.state.is_up(source));
        if moving.quiesced && moving.ready {
            self.resume(id, target);
        } else if self.state.log_time >= moving.deadline {
            self.abort(id, AbortCause::Deadline);
        } else if moving.quiesced && source_lost && !moving.serialized {
            // The data group has every record, so the target need not wait for a checkpoint or for lease expiry.
            self.edit(id, |agent| agent.moving = Some(Migration { serialized: true, ..moving }));
        }
    }

    /// Makes the target the holder (step 4). The source keeps its reservation while its copy is still in memory.
    fn resume(&mut self, id: AgentId, target: NodeId) {
        let (frees_last, mut epoch) = (self.rules.on(Rule::FreeLast), Epoch(0));
        self.edit(id, |agent| {
            agent.copies.retain(|(_, copy)| frees_last || copy.role != Role::Holder);
            agent.recast(Role::Holder, Role::Leaving);
            agent.recast(Role::Target, Role::Holder);
            epoch = agent.epoch.next();
            (agent.moving, agent.epoch) = (None, epoch);
        });
        self.decisions.push(Decision::Resumed(target, id, epoch));
    }

    /// Attempts one placement for an agent. Returns false if it must be retried later.
    fn try_place(&mut self, id: AgentId, want: PlacementNeed, unreserved: Option<&Scheduler>) -> bool {
        let Some(agent) = self.state.agents.get(&id).filter(|agent| self.state.wants(agent, want)) else { return true };
        let board = unreserved.unwrap_or(&self.board);
        let placement = match want {
            PlacementNeed::Holder => self.successor(agent).or_else(|| self.choose(board, agent, Role::Holder)),
            PlacementNeed::Drain if !self.can_move(agent) => None,
            PlacementNeed::Drain => self.choose(board, agent, Role::Target).or_else(|| self.successor(agent)),
            PlacementNeed::Standby => self.choose(board, agent, Role::Standby),
        };
        let Some(placement) = placement else {
            if want == PlacementNeed::Holder && !agent.told_pending {
                let explain = || self.state.demand(agent, Role::Holder, |demand| board.explain(demand));
                let pending = Decision::Pending(id, self.explains.then(explain));
                self.decisions.push(pending);
                // Bypass `edit`, which would requeue the agent. No index depends on this flag.
                self.state.agents.entry(id).and_modify(|agent| agent.told_pending = true);
            }
            return false;
        };
        match want {
            PlacementNeed::Holder => self.assign(id, Role::Holder, placement),
            PlacementNeed::Drain => self.begin_move(id, placement, MigrationMode::Live, MigrationReason::Drain),
            PlacementNeed::Standby => self.assign(id, Role::Standby, placement),
        }
        true
    }

    pub(super) fn choose(&self, board: &Scheduler, agent: &Agent, role: Role) -> Option<Placement> {
        self.state.demand(agent, role, |demand| {
            let (node, score) = board.choose(demand)?;
            Some((node, score, PlacementReason::Scheduled(self.explains.then(|| board.explain(demand)))))
        })
    }

    fn assign(&mut self, id: AgentId, role: Role, (node, score, choice): Placement) {
        let (now, mut epoch, named) = (self.state.index, Epoch(0), choice == PlacementReason::Named);
        self.edit(id, |agent| {
            let index = agent.copy(node).map_or(now, |copy| copy.index);
            agent.copies.retain(|(host, _)| *host != node);
            agent.copies.push((node, Reservation { role, index, score }));
            agent.copies.sort_by_key(|(host, _)| *host);
            if role == Role::Holder {
                (agent.epoch, agent.told_pending) = (agent.epoch.next(), false);
            }
            agent.pinned = if role == Role::Standby { agent.pinned } else { named };
            epoch = agent.epoch;
        });
        self.decisions.push(Decision::Placed { agent: id, node, role, epoch, choice });
    }
}
