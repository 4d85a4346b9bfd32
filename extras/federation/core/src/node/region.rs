//! Hosting of global agents within a region.
//!
//! A global agent's history is stored in the global data group, and a local read requires two leases. The regional
//! lease guarantees that no other host in the region serves the agent. However, a partitioned region keeps granting
//! leases while the global group reassigns the agent to another region. The host therefore also obtains a global lease,
//! by reading its region's view in the global group.

use std::collections::BTreeMap;

use quorumscope_core::types::{MonoTime, NodeId, RequestNumber};

use super::link::Topic;
use super::{AgentHost, Effect};
use crate::cluster::{Health, LocalView, Role};
use crate::topology::Timing;
use crate::types::{AgentId, Epoch, decode};

/// A regional host's configuration for reaching the global groups.
#[derive(Clone, Debug)]
pub struct GlobalConfig {
    /// The region's node ID in the global group.
    pub region: NodeId,
    /// The voters of the global cluster group. The transport must assign them IDs that are unused in the region.
    pub cluster_voters: Vec<NodeId>,
    /// The voters of the global data group, with the same restriction on IDs.
    pub data_voters: Vec<NodeId>,
    /// The global group's timing parameters.
    pub timing: Timing,
}

#[derive(Clone, Debug, Default)]
pub(super) struct GlobalLease {
    /// The region's node ID in the global group, and that group's timing. `None` outside a region.
    global: Option<(NodeId, Timing)>,
    end: MonoTime,
    next_renewal: MonoTime,
    /// The global epochs that the region held at the last renewal.
    epochs: BTreeMap<AgentId, Epoch>,
}

impl GlobalLease {
    /// Returns whether it is guaranteed that no other region serves `agent`.
    pub(super) fn is_valid_for(&self, now: MonoTime, agent: AgentId, epoch: Epoch) -> bool {
        if !agent.is_global() {
            return true;
        }
        let (global_epoch, _) = epoch.global_and_regional();
        now < self.end && self.epochs.get(&agent) == Some(&global_epoch)
    }
}

impl AgentHost {
    /// Enables a newly started node to host global agents.
    #[must_use]
    pub fn in_region(mut self, global: GlobalConfig) -> Self {
        self.group_client.set_remote_voters(global.cluster_voters, global.data_voters);
        self.global_lease.global = Some((global.region, global.timing));
        self
    }

    /// Returns whether request `number` is in flight to the other level: from a host to the global groups, or from a
    /// gateway to its region. The transport must drop all other responses from that level.
    #[must_use]
    pub fn is_remote_request(&self, number: RequestNumber) -> bool {
        self.group_client.is_remote_request(number)
    }

    pub(super) fn renew_global_lease(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        let Some((region, timing)) = self.global_lease.global else { return };
        let hosts_global_agent = self.copies.last_key_value().is_some_and(|(agent, _)| agent.is_global());
        if hosts_global_agent
            && now >= self.global_lease.next_renewal
            && !self.group_client.is_in_flight(Topic::GlobalView)
        {
            self.global_lease.next_renewal = now + timing.renewal_interval();
            self.group_client.send_read(now, Topic::GlobalView, &region, out);
        }
    }

    pub(super) fn on_global_view(&mut self, sent_at: MonoTime, response: &[u8]) {
        let lease = &mut self.global_lease;
        let Some((_, timing)) = lease.global else { return };
        let Some(view) = decode::<Option<LocalView>>(response).flatten() else { return };
        if view.health != Health::Up {
            return;
        }

        let held_agents = view.assignments.iter().filter(|assignment| assignment.role == Role::Holder);
        lease.epochs = held_agents.map(|assignment| (assignment.agent, assignment.epoch)).collect();
        lease.end = sent_at + timing.lease;
    }
}
