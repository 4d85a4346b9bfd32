//! What follows from the state after an entry? Moves end, and missing copies get a node.

use quorumscope_core::types::NodeId;

use super::apply::require;
use super::{AbortCause, Agent, Choice, Cluster, ClusterGroup, Decision, Mode, Move, Refusal, Reservation, Role};
use crate::rules::{Rule, Rules};
use crate::scheduler::{Board, Candidate, Demand, Score};
use crate::types::{AgentId, Epoch};

/// The most placements in one entry, which bounds the time of one `apply`. The leader's next entry goes on.
const MAX_PLACEMENTS: usize = 1_024;

impl Cluster {
    /// The nodes with their unreserved capacity.
    #[must_use]
    pub fn board(&self, rules: Rules) -> Board {
        let candidates = self.roster.members().iter().map(|(node, admission)| {
            let (profile, hosts) = (admission.applicant.profile, admission.applicant.permissions.host);
            (*node, Candidate { profile, free: profile.capacity, up: self.is_up(*node), hosts })
        });
        let mut candidates: Vec<_> = candidates.collect();
        for agent in self.agents.values() {
            for (node, _) in &agent.copies {
                let place = candidates.binary_search_by_key(node, |(id, _)| *id).ok();
                if let Some((_, candidate)) = place.and_then(|place| candidates.get_mut(place)) {
                    candidate.free = candidate.free.less(agent.spec.need);
                }
            }
        }
        Board::new(candidates, rules)
    }

    /// Passes `judge` the demand for one more copy. A target replaces the holder, whose zone then does not count.
    fn demand<T>(&self, agent: &Agent, role: Role, judge: impl FnOnce(&Demand) -> T) -> T {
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

    /// The role of the next copy that the agent lacks.
    fn lacks(&self) -> Option<Role> {
        match self.holder() {
            None => Some(Role::Holder),
            Some(_) => (self.nodes(Role::Standby).count() + 1 < self.spec.replicas.into()).then_some(Role::Standby),
        }
    }
}

impl ClusterGroup {
    pub(super) fn settle(&mut self) {
        let unsettled = self.state.agents.iter().filter(|(_, agent)| agent.moving.is_some() || agent.lacks().is_some());
        let unsettled: Vec<_> = unsettled.map(|(id, agent)| (*id, !agent.copies.is_empty())).collect();
        self.state.backlog = false;
        if unsettled.is_empty() {
            return;
        }
        for (id, _) in unsettled.iter().filter(|(_, has_copies)| *has_copies) {
            self.promote(*id);
            self.advance_move(*id);
        }
        let (mut board, mut placements) = (self.state.board(self.rules), 0);
        // No standby may take the place that a pending agent needs.
        for role in [Role::Holder, Role::Standby] {
            for (id, _) in &unsettled {
                while placements < MAX_PLACEMENTS && self.place(*id, role, &mut board) {
                    placements += 1;
                }
            }
        }
        self.state.backlog = placements == MAX_PLACEMENTS;
    }

    pub(super) fn begin_move(
        &mut self,
        id: AgentId,
        epoch: Epoch,
        to: Option<NodeId>,
        mode: Mode,
    ) -> Result<(), Refusal> {
        let agent = self.state.agents.get(&id).ok_or(Refusal::NoAgent(id))?;
        require(agent.epoch == epoch)?;
        if agent.moving.is_some() || !agent.holder().is_some_and(|source| self.state.is_up(source)) {
            return Err(Refusal::NotSettled(id));
        }
        let board = self.state.board(self.rules);
        let ((node, score), choice) = self.state.demand(agent, Role::Target, |demand| match to {
            // A standby has its reservation and most of the state.
            Some(node) => match agent.copy(node).filter(|copy| copy.role == Role::Standby && self.state.is_up(node)) {
                Some(copy) => Ok(copy.score),
                None => board.judge(node, demand).map_err(|filtered| Refusal::BadTarget(node, filtered)),
            }
            .map(|score| ((node, score), Choice::Named)),
            None => {
                let choice = Choice::Scheduled(self.explains.then(|| board.explain(demand)));
                Ok((board.choose(demand).ok_or(Refusal::NoTarget)?, choice))
            }
        })?;
        let moving = Move {
            mode,
            deadline: self.state.log_time + mode.deadline(),
            quiesced: false,
            serialized: false,
            ready: false,
        };
        self.state.agents.entry(id).and_modify(|agent| agent.moving = Some(moving));
        self.assign(id, node, Role::Target, score, choice);
        Ok(())
    }

    /// The source's `Quiesced` may still be on its way. In the old epoch it would count for the next move.
    pub(super) fn abort(&mut self, id: AgentId, cause: AbortCause) {
        let Some(agent) = self.state.agents.get_mut(&id) else { return };
        agent.moving = None;
        agent.recast(Role::Target, Role::Leaving);
        if self.rules.on(Rule::AbortNewEpoch) {
            agent.epoch = agent.epoch.next();
        }
        let epoch = agent.epoch;
        self.decide(id, Decision::Aborted(id, epoch, cause));
    }

    /// Notes a decision, and marks the agent's nodes for a hint.
    pub(super) fn decide(&mut self, id: AgentId, decision: Decision) {
        for (node, _) in self.state.agents.get(&id).into_iter().flat_map(|agent| &agent.copies) {
            self.state.members.entry(*node).and_modify(|member| member.changed = self.state.index);
        }
        self.decisions.push(decision);
    }

    /// Gives an agent without a holder to its target or to a standby. Either can load the rest from the data group.
    fn promote(&mut self, id: AgentId) {
        let Some(agent) = self.state.agents.get(&id).filter(|agent| agent.holder().is_none()) else { return };
        let heir = agent.nodes(Role::Target).chain(agent.nodes(Role::Standby)).find(|node| self.state.is_up(*node));
        if let Some((node, copy)) = heir.and_then(|node| Some((node, agent.copy(node)?))) {
            self.assign(id, node, Role::Holder, copy.score, Choice::Promoted(copy.role));
        }
        self.state.agents.entry(id).and_modify(|agent| {
            agent.moving = None;
            agent.recast(Role::Target, Role::Leaving);
        });
    }

    fn advance_move(&mut self, id: AgentId) {
        let Some((agent, mut moving)) = self.state.agents.get(&id).and_then(|agent| Some((agent, agent.moving?)))
        else {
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
            // The data group has every record, so the target needs neither a checkpoint nor the end of a lease.
            moving.serialized = true;
            self.state.agents.entry(id).and_modify(|agent| agent.moving = Some(moving));
            self.state.members.entry(target).and_modify(|member| member.changed = self.state.index);
        }
    }

    /// Step 4. The source's copy is still in its memory, so its reservation stays.
    fn resume(&mut self, id: AgentId, target: NodeId) {
        let Some(agent) = self.state.agents.get_mut(&id) else { return };
        if !self.rules.on(Rule::FreeLast) {
            agent.copies.retain(|(_, copy)| copy.role != Role::Holder);
        }
        agent.recast(Role::Holder, Role::Leaving);
        agent.recast(Role::Target, Role::Holder);
        (agent.moving, agent.epoch) = (None, agent.epoch.next());
        let epoch = agent.epoch;
        self.decide(id, Decision::Resumed(target, id, epoch));
    }

    /// Places one copy in this role, if the agent lacks it and a node fits.
    fn place(&mut self, id: AgentId, role: Role, board: &mut Board) -> bool {
        let Some(agent) = self.state.agents.get(&id).filter(|agent| agent.lacks() == Some(role)) else { return false };
        let choose = |demand: &Demand| (board.choose(demand), self.explains.then(|| board.explain(demand)));
        let (chosen, explanation) = self.state.demand(agent, role, choose);
        let Some((node, score)) = chosen else {
            if role == Role::Holder && agent.orphaned == self.state.index {
                self.decisions.push(Decision::Pending(id, explanation));
            }
            return false;
        };
        if self.rules.on(Rule::ReserveFirst) {
            board.reserve(node, agent.spec.need);
        }
        self.assign(id, node, role, score, Choice::Scheduled(explanation));
        true
    }

    fn assign(&mut self, id: AgentId, node: NodeId, role: Role, score: Score, choice: Choice) {
        let Some(agent) = self.state.agents.get_mut(&id) else { return };
        let index = agent.copy(node).map_or(self.state.index, |copy| copy.index);
        agent.copies.retain(|(host, _)| *host != node);
        agent.copies.push((node, Reservation { role, index, score }));
        agent.copies.sort_by_key(|(host, _)| *host);
        if role == Role::Holder {
            agent.epoch = agent.epoch.next();
        }
        let epoch = agent.epoch;
        self.decide(id, Decision::Placed { agent: id, node, role, epoch, choice });
    }
}
