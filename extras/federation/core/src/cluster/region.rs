//! Multi-region support. The same state machine runs in each region and in the global group.
//!
//! A region is an ordinary cluster. The global group is one too: its nodes are the regions' gateways, a node's capacity
//! is the region's quota, and a holder is a region. A gateway copies the list of the agents that its region holds into
//! the region's log, as a [`Mirror`]. The region places them like its own.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use quorumscope_core::types::LogIndex;
use serde::{Deserialize, Serialize};

use super::apply::require;
use super::{Agent, ClusterGroup, ClusterRejection, ClusterState, Decision, PlacementNeed, Spec};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch, Resources};

/// The maximum number of agents in the global group, so that one entry can list them all.
pub const MAX_GLOBAL_AGENTS: usize = 4_096;

/// The global agents that a region may run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    /// The index of the global group's entry that last changed the region or one of its agents.
    pub index: LogIndex,
    /// The global epoch, program and resource requirements of each agent.
    pub agents: BTreeMap<AgentId, (Epoch, String, Resources)>,
}

impl ClusterState {
    /// Returns whether this is the global group, whose nodes are regions.
    #[must_use]
    pub fn is_global(&self) -> bool {
        self.born.is_global()
    }

    /// Returns whether this region runs `agent` on behalf of the global group. Only that group can terminate it.
    #[must_use]
    pub fn is_adopted(&self, agent: AgentId) -> bool {
        agent.is_global() && !self.is_global()
    }
}

impl ClusterGroup {
    /// Turns a new group into the global one.
    #[must_use]
    pub fn into_global(mut self) -> Self {
        self.state.born = AgentId::GLOBAL;
        self
    }

    /// Releases the agents that are not listed or are listed with a different epoch, and adopts the missing ones.
    pub(super) fn on_mirror(&mut self, Mirror { index, agents }: Mirror) -> Result<(), ClusterRejection> {
        if self.state.is_global() || agents.len() > MAX_GLOBAL_AGENTS || !agents.keys().all(|id| id.is_global()) {
            return Err(ClusterRejection::Malformed);
        }
        require(index >= self.state.mirrored || !self.rules.on(Rule::MirrorByIndex))?;
        self.state.mirrored = index;

        let is_listed = |id: &AgentId, agent: &Agent| {
            let (global_epoch, _) = agent.epoch.global_and_regional();
            agents.get(id).is_some_and(|(epoch, ..)| *epoch == global_epoch)
        };
        let global_agents = self.state.agents.range(AgentId::GLOBAL..);
        let unlisted_agents = global_agents.filter(|(id, agent)| !agent.ended && !is_listed(id, agent));
        let unlisted_ids: Vec<AgentId> = unlisted_agents.map(|(id, _)| *id).collect();
        for id in unlisted_ids {
            self.decisions.push(Decision::Released(id));
            self.terminate(id);
        }

        for (id, (epoch, program, need)) in agents {
            if let Entry::Vacant(vacant) = self.state.agents.entry(id) {
                let spec = Spec { program, need, replicas: 1, ..Spec::default() };
                vacant.insert(Agent { spec, epoch: epoch.in_region(), ..Agent::default() });
                self.state.due.insert((PlacementNeed::Holder, id));
                self.decisions.push(Decision::Adopted(id, epoch));
            }
        }

        match self.state.agents.range(AgentId::GLOBAL..).find(|(_, agent)| agent.ended) {
            Some((id, _)) => Err(ClusterRejection::Releasing(*id)),
            None => Ok(()),
        }
    }
}
