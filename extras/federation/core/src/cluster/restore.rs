//! Restores the cluster group's agents from a backup. See [`backup`](crate::backup) for an overview.

use super::{Agent, ClusterGroup, ClusterState, PlacementNeed, Spec};
use crate::types::{AgentId, Epoch};

/// The offset added to restored epochs, so that a sender's epochs never decrease. An epoch has 32 bits.
const RESTORE_EPOCH_OFFSET: u64 = 1 << 20;

impl ClusterState {
    /// Returns the live agents, excluding those that a region runs for the global group.
    pub fn live_owned_agents(&self) -> impl Iterator<Item = (AgentId, &Agent)> {
        self.agents.iter().filter(|(id, agent)| !agent.ended && !self.is_adopted(**id)).map(|(id, agent)| (*id, agent))
    }
}

impl ClusterGroup {
    pub(crate) fn restore_from(&mut self, old: &ClusterState) {
        let state = &mut self.state;
        state.born = old.born;
        for (id, agent) in old.live_owned_agents() {
            // Drop the data locality hints, because the old node IDs now refer to different machines.
            let spec = Spec { data: Vec::new(), ..agent.spec.clone() };
            let epoch = Epoch(agent.epoch.0.saturating_add(RESTORE_EPOCH_OFFSET));
            state.names.insert(spec.name.clone(), id);
            state.agents.insert(id, Agent { spec, epoch, ..Agent::default() });
            state.due.insert((PlacementNeed::Holder, id));
        }
    }
}
