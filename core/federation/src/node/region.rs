//! How does a host of a region run a global agent?
//!
//! It keeps the agent's history in the global data group. And it needs two leases for a read from memory. Its region's
//! lease says that no other host of the region has the agent. But a region that is cut off goes on giving leases, while
//! the global group gives the agent to another region. So the host also reads its region's view in the global group.

use std::collections::BTreeMap;

use quorumscope_core::types::{Mono, NodeId, RequestNumber};

use super::link::Topic;
use super::{Effect, Node};
use crate::cluster::{Health, Role, View};
use crate::topology::Timing;
use crate::types::{AgentId, Epoch, decode};

/// What a host knows about the global level.
#[derive(Clone, Debug)]
pub struct Global {
    /// Its region's number in the global group.
    pub region: NodeId,
    /// The voters of the global cluster group. The transport gives them numbers that no node of the region has.
    pub cluster_voters: Vec<NodeId>,
    /// The voters of the global data group, likewise.
    pub data_voters: Vec<NodeId>,
    /// The global group's time settings.
    pub timing: Timing,
}

#[derive(Clone, Debug, Default)]
pub(super) struct GlobalLease {
    global: Option<(NodeId, Timing)>,
    end: Mono,
    next_renewal: Mono,
    /// The global epochs that the region held at the last renewal.
    epochs: BTreeMap<AgentId, Epoch>,
}

impl GlobalLease {
    /// Whether no other region can have this agent.
    pub(super) fn covers(&self, now: Mono, agent: AgentId, epoch: Epoch) -> bool {
        !agent.is_global() || now < self.end && self.epochs.get(&agent) == Some(&epoch.parts().0)
    }
}

impl Node {
    /// Lets a new process host global agents.
    #[must_use]
    pub fn in_region(mut self, global: Global) -> Self {
        self.link.connect(global.cluster_voters, global.data_voters);
        self.global_lease.global = Some((global.region, global.timing));
        self
    }

    /// Whether it waits for this answer from the other level: a host from the global groups, or a gateway from its
    /// region. The transport must drop all other answers from there.
    #[must_use]
    pub fn asks_other_level(&self, number: RequestNumber) -> bool {
        self.link.asks_other_level(number)
    }

    pub(super) fn renew_global(&mut self, now: Mono, out: &mut Vec<Effect>) {
        let Some((region, timing)) = self.global_lease.global else { return };
        let needed = self.copies.last_key_value().is_some_and(|(agent, _)| agent.is_global());
        if needed && now >= self.global_lease.next_renewal && !self.link.is_open(Topic::GlobalView) {
            self.global_lease.next_renewal = now + timing.renewal();
            self.link.read(now, Topic::GlobalView, &region, out);
        }
    }

    pub(super) fn on_global_view(&mut self, sent: Mono, answer: &[u8]) {
        let (lease, view) = (&mut self.global_lease, decode::<Option<View>>(answer).flatten());
        if let (Some((_, timing)), Some(View { health: Health::Up, assignments, .. })) = (lease.global, view) {
            let held = assignments.iter().filter(|assignment| assignment.role == Role::Holder);
            (lease.end, lease.epochs) = (sent + timing.lease, held.map(|held| (held.agent, held.epoch)).collect());
        }
    }
}
