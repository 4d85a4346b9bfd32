//! Keeps the secondary indexes consistent with the cluster state.
//!
//! Every change to an agent goes through `edit_agent`, and every change to a node through `refresh_node`. The cost of
//! applying an entry is therefore proportional to what it changes rather than to the cluster size.

use quorumscope_core::types::NodeId;

use super::{Agent, ClusterGroup, ClusterState, DataTask, Decision, Health, PlacementNeed, Role};
use crate::join::Departure;
use crate::rules::{Rule, Rules};
use crate::scheduler::{Candidate, Scheduler};
use crate::types::AgentId;

impl ClusterState {
    /// The nodes with their unreserved capacity.
    #[must_use]
    pub fn build_scheduler(&self, rules: Rules) -> Scheduler {
        let candidates = self.roster.members().keys().filter_map(|node| {
            let mut candidate = self.candidate(*node)?;
            for agent in self.agents_on(*node).filter_map(|id| self.agents.get(&id)) {
                candidate.free = candidate.free.saturating_sub(agent.spec.need);
            }
            Some((*node, candidate))
        });
        Scheduler::new(candidates, rules)
    }

    /// Returns the node as a scheduling candidate with its full capacity free.
    fn candidate(&self, node: NodeId) -> Option<Candidate> {
        let admission = self.roster.members().get(&node)?;
        let profile = admission.applicant.profile;
        Some(Candidate {
            profile,
            free: profile.capacity,
            up: self.is_up(node),
            may_host: admission.applicant.permissions.host,
            is_leaving: admission.departure.is_some(),
        })
    }

    pub(super) fn needs_placement(&self, agent: &Agent, need: PlacementNeed) -> bool {
        match (need, agent.holder()) {
            (PlacementNeed::Holder, holder) => holder.is_none() && !agent.ended,
            (PlacementNeed::Drain, Some(holder)) => agent.moving.is_none() && self.roster.departure(holder).is_some(),
            (PlacementNeed::Standby, Some(_)) => {
                agent.nodes_with_role(Role::Standby).count() + 1 < agent.spec.replicas.into()
            }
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
    pub(super) fn edit_agent(&mut self, id: AgentId, change: impl FnOnce(&mut Agent)) {
        let hosts_of = |agent: &Agent| agent.copies.iter().map(|(node, _)| *node).collect::<Vec<_>>();
        let state = &mut self.state;
        let Some(agent) = state.agents.get_mut(&id) else { return };
        let old_hosts = hosts_of(agent);
        let old_epoch = agent.epoch;
        change(agent);
        if agent.epoch != old_epoch {
            agent.epoch_began = state.log_time;
        }
        let new_hosts = hosts_of(agent);
        let resources = agent.spec.need;

        let Some(agent) = state.agents.get(&id) else { return };
        // Keep the history while copies remain: a host with a lease could still load the agent and serve an empty
        // state.
        let is_droppable = agent.ended && (new_hosts.is_empty() || !self.rules.on(Rule::DropLast));
        match agent.moving {
            Some(_) => state.moving.insert(id),
            None => state.moving.remove(&id),
        };
        for need in PlacementNeed::ALL {
            if state.needs_placement(agent, need) {
                state.due.insert((need, id));
            }
        }

        for node in &new_hosts {
            state.mark_changed(*node);
            if state.hosted.insert((*node, id)) {
                self.scheduler.reserve(*node, resources);
            }
        }
        for node in old_hosts.into_iter().filter(|node| !new_hosts.contains(node)) {
            self.state.hosted.remove(&(node, id));
            self.scheduler.release(node, resources);
            self.refresh_node(node);
        }

        if is_droppable && self.state.is_adopted(id) {
            self.remove_agent(id);
        } else if is_droppable {
            self.queue_task(DataTask::Drop(id));
        }
    }

    /// Updates derived state after a node's admission, health or free capacity has changed.
    pub(super) fn refresh_node(&mut self, node: NodeId) {
        let state = &mut self.state;
        if state.roster.departure(node) == Some(Departure::Leaving) && state.agents_on(node).next().is_none() {
            state.roster.depart(node, Departure::Left);
            if let Some(member) = state.members.get_mut(&node) {
                member.health = Health::Down;
            }
            state.mark_changed(node);
            self.decisions.push(Decision::Departed(node, Departure::Left));
        }

        let Some(mut candidate) = state.candidate(node) else { return };
        if let Some(previous) = self.scheduler.get(node) {
            candidate.free = previous.free;
        }
        self.scheduler.set(node, candidate);
        if candidate.up {
            state.retry_waiting();
        }
    }

    /// Queues a decision for the voters to forward to the data group.
    pub(super) fn queue_task(&mut self, task: DataTask) {
        let is_new = self.state.chores.insert(task);
        if is_new {
            let voters: Vec<NodeId> = self.state.knows.keys().copied().collect();
            for voter in voters {
                self.state.mark_changed(voter);
            }
        }
    }

    /// Removes a terminated agent that has no copies.
    pub(super) fn remove_agent(&mut self, id: AgentId) {
        if self.state.agents.get(&id).is_some_and(|agent| agent.copies.is_empty())
            && let Some(agent) = self.state.agents.remove(&id)
        {
            self.state.names.remove(&agent.spec.name);
            for need in PlacementNeed::ALL {
                self.state.waiting.remove(&(need, id));
            }
        }
    }
}
