//! Keeps the secondary indexes consistent with the cluster state.
//!
//! Every change to an agent goes through `edit`, and every change to a node through `review`. The cost of applying an
//! entry is therefore proportional to what it changes rather than to the cluster size.

use quorumscope_core::types::NodeId;

use super::{Agent, ClusterGroup, ClusterState, DataTask, Decision, Health, PlacementNeed, Role};
use crate::join::Departure;
use crate::rules::{Rule, Rules};
use crate::scheduler::{Candidate, Scheduler};
use crate::types::AgentId;

impl ClusterState {
    /// The nodes with their unreserved capacity.
    #[must_use]
    pub fn board(&self, rules: Rules) -> Scheduler {
        let candidates = self.roster.members().keys().filter_map(|node| {
            let empty = self.candidate(*node)?;
            let needs = self.hosted(*node).filter_map(|id| Some(self.agents.get(&id)?.spec.need));
            Some((*node, Candidate { free: needs.fold(empty.free, |free, need| free.saturating_sub(need)), ..empty }))
        });
        Scheduler::new(candidates, rules)
    }

    /// Returns the node as a scheduling candidate with its full capacity free.
    fn candidate(&self, node: NodeId) -> Option<Candidate> {
        let admission = self.roster.members().get(&node)?;
        let (profile, hosts) = (admission.applicant.profile, admission.applicant.permissions.host);
        Some(Candidate {
            profile,
            free: profile.capacity,
            up: self.is_up(node),
            may_host: hosts,
            is_leaving: admission.departure.is_some(),
        })
    }

    pub(super) fn wants(&self, agent: &Agent, want: PlacementNeed) -> bool {
        match (want, agent.holder()) {
            (PlacementNeed::Holder, holder) => holder.is_none() && !agent.ended,
            (PlacementNeed::Drain, Some(holder)) => agent.moving.is_none() && self.roster.departure(holder).is_some(),
            (PlacementNeed::Standby, Some(_)) => agent.nodes(Role::Standby).count() + 1 < agent.spec.replicas.into(),
            (PlacementNeed::Drain | PlacementNeed::Standby, None) => false,
        }
    }

    /// Marks the node's view as changed, so that the leader notifies the node.
    fn mark_changed(&mut self, node: NodeId) {
        if let Some(member) = self.members.get_mut(&node) {
            member.changed = self.index;
        }
    }

    fn retry_waiting(&mut self) {
        self.due.extend(core::mem::take(&mut self.waiting));
    }
}

impl ClusterGroup {
    /// Modifies an agent and updates the indexes.
    pub(super) fn edit(&mut self, id: AgentId, change: impl FnOnce(&mut Agent)) {
        let nodes = |agent: &Agent| agent.copies.iter().map(|(node, _)| *node).collect::<Vec<_>>();
        let state = &mut self.state;
        let Some(agent) = state.agents.get_mut(&id) else { return };
        let (before, epoch) = (nodes(agent), agent.epoch);
        change(agent);
        if agent.epoch != epoch {
            agent.epoch_began = state.log_time;
        }
        let (after, need) = (nodes(agent), agent.spec.need);
        let Some(agent) = state.agents.get(&id) else { return };
        // Keep the history while copies remain: a host with a lease could still load the agent and serve an empty
        // state.
        let droppable = agent.ended && (after.is_empty() || !self.rules.on(Rule::DropLast));
        match agent.moving {
            Some(_) => state.moving.insert(id),
            None => state.moving.remove(&id),
        };
        let wants = PlacementNeed::ALL.map(|want| state.wants(agent, want).then_some((want, id)));
        state.due.extend(wants.into_iter().flatten());
        for node in &after {
            state.mark_changed(*node);
            if state.hosted.insert((*node, id)) {
                self.board.reserve(*node, need);
            }
        }
        for node in before.into_iter().filter(|node| !after.contains(node)) {
            self.state.hosted.remove(&(node, id));
            self.board.release(node, need);
            self.review(node);
        }
        if droppable && self.state.adopts(id) {
            self.remove_agent(id);
        } else if droppable {
            self.queue_task(DataTask::Drop(id));
        }
    }

    /// Updates derived state after a node's admission, health or free capacity has changed.
    pub(super) fn review(&mut self, node: NodeId) {
        let state = &mut self.state;
        if state.roster.departure(node) == Some(Departure::Leaving) && state.hosted(node).next().is_none() {
            state.roster.depart(node, Departure::Left);
            state.members.entry(node).and_modify(|member| member.health = Health::Down);
            state.mark_changed(node);
            self.decisions.push(Decision::Departed(node, Departure::Left));
        }
        let Some(empty) = state.candidate(node) else { return };
        self.board.set(node, Candidate { free: self.board.get(node).unwrap_or(empty).free, ..empty });
        if empty.up {
            state.retry_waiting();
        }
    }

    /// Queues a decision for the voters to forward to the data group.
    pub(super) fn queue_task(&mut self, task: DataTask) {
        if self.state.chores.insert(task) {
            self.state
                .knows
                .keys()
                .copied()
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|voter| self.state.mark_changed(voter));
        }
    }

    /// Removes a terminated agent that has no copies.
    pub(super) fn remove_agent(&mut self, id: AgentId) {
        if self.state.agents.get(&id).is_some_and(|agent| agent.copies.is_empty())
            && let Some(agent) = self.state.agents.remove(&id)
        {
            self.state.names.remove(&agent.spec.name);
            for want in PlacementNeed::ALL {
                self.state.waiting.remove(&(want, id));
            }
        }
    }
}
