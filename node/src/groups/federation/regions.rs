//! What passes between a region and the global level?
//!
//! Each region is a federation, and the gateways form one more. A region's node has links to all gateways, and none to
//! other regions. Packets between the two levels come here, and the rest of the node never sees them.
//!
//! The global level trusts a region as a whole: each node with a certificate of the region speaks for the agents that
//! the region holds, and for no others. A region takes its list of global agents from its own gateway only.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quorumscope_core::protocol::Role;
use quorumscope_core::types::NodeId;
use quorumscope_federation::cluster::{ClusterGroup, Command};
use quorumscope_federation::data::{self, Load, Operation};
use quorumscope_federation::node::{Ask, Global, Group, Message, Node, Reply, Request};
use quorumscope_federation::topology::Timing;
use quorumscope_federation::types::{AgentId, Epoch, decode};

use super::CLUSTER;
use super::event_loop::{EventLoop, Packet, group_of};
use crate::setup::config::{NodeConfig, Regions};

/// What a node knows about the other level.
#[derive(Debug)]
pub(super) struct Border {
    pub(super) regions: Regions,
    /// On a gateway: the node that last said that it leads a region, by the region's gateway.
    leaders: BTreeMap<NodeId, NodeId>,
}

impl Border {
    pub(super) fn new(config: &NodeConfig) -> Self {
        Self { regions: config.cluster.regions.clone(), leaders: BTreeMap::new() }
    }
}

/// The gateways' cluster group is the global one.
pub(super) fn on_its_level(group: ClusterGroup, config: &NodeConfig) -> ClusterGroup {
    if config.cluster.regions.is_gateway(config.node.id) { group.of_regions() } else { group }
}

/// Gives a new process its part between the levels.
pub(super) fn connect(node: Node, config: &NodeConfig) -> Node {
    let regions = &config.cluster.regions;
    match regions.gateway_of(config.node.id) {
        None => node,
        Some(gateway) if gateway == config.node.id => node.gateway_of(config.cluster.voters_behind(gateway)),
        Some(region) => {
            // The nearest gateway gets the first question, and names the leader.
            let mut voters: Vec<_> = regions.gateways().collect();
            voters.sort_by_key(|voter| *voter != region);
            node.in_region(Global {
                region,
                cluster_voters: voters.clone(),
                data_voters: voters,
                timing: Timing::SMALL,
            })
        }
    }
}

impl EventLoop {
    /// Whether a node belongs to another federation.
    pub(super) fn is_abroad(&self, node: NodeId) -> bool {
        !self.border.regions.same_federation(self.id, node)
    }

    /// Where a gateway reaches the region of a node: at its leader. Every other node reaches the node itself.
    pub(super) fn entrance(&self, node: NodeId) -> NodeId {
        let leader = self.border.regions.gateway_of(node).and_then(|region| self.border.leaders.get(&region));
        leader.copied().unwrap_or(node)
    }

    /// A region's leader makes itself known to the gateways, so they need no list of the region's voters.
    pub(super) fn tell_gateways(&mut self) {
        if self.groups.get(CLUSTER).is_some_and(|group| group.raft().role() == Role::Leader) {
            for gateway in self.gateways_abroad() {
                self.send(gateway, Packet::Leads);
            }
        }
    }

    /// The global level stores the programs of global agents. Each try asks the next gateway, the nearest first.
    pub(super) fn fetch_abroad(&mut self, name: &str, tries: usize) {
        let gateways = self.gateways_abroad();
        let nearest = gateways.iter().position(|it| Some(*it) == self.border.regions.gateway_of(self.id));
        if let Some(gateway) = nearest.and_then(|nearest| gateways.get((nearest + tries) % gateways.len())) {
            self.send(*gateway, Packet::Fetch(name.into()));
        }
    }

    pub(super) fn on_packet_from_abroad(&mut self, from: NodeId, packet: Packet) {
        let regions = &self.border.regions;
        let (Some(own), Some(region)) = (regions.gateway_of(self.id), regions.gateway_of(from)) else { return };
        let (to_gateway, from_gateway) = (own == self.id, region == from);
        if !to_gateway && !from_gateway {
            return;
        }
        let held = |agent| self.holder(agent).filter(|(holder, _)| *holder == region).map(|(_, epoch)| epoch);
        let may_ask =
            |ask: &Ask| if to_gateway { region_may_ask(region, held, ask) } else { gateway_may_ask(from, own, ask) };
        match packet {
            // An answer counts only for a question to the other level, so it cannot give a lease of this one.
            Packet::Node(told @ Message::Told { number, .. })
                if self.node.asks_other_level(number) && (from_gateway || region == own) =>
            {
                self.node.receive(self.clock.now().mono, from, told, &mut self.effects);
            }
            Packet::Ask(ask) if may_ask(&ask) => {
                self.groups.submit(group_of(&ask), ask.input(from));
            }
            Packet::Leads if to_gateway => drop(self.border.leaders.insert(region, from)),
            Packet::Call(request) if from_gateway && request.agent.is_global() => self.relay(from, request),
            Packet::Reply(client, number, reply)
                if to_gateway && self.calls.agent((client, number)).and_then(held).is_some() =>
            {
                self.on_reply(from, (client, number), reply);
            }
            Packet::Fetch(name) if to_gateway => self.on_fetch(from, &name),
            Packet::Program(program) if from_gateway => self.install(program),
            _ => {}
        }
    }

    /// A voter passes a gateway's call on to the host, which replies to the gateway.
    fn relay(&mut self, gateway: NodeId, request: Request) {
        let Some((host, _)) = self.holder(request.agent) else { return self.on_call(gateway, request) };
        let (client, number) = (request.client, request.number);
        if !self.send(host, Packet::Relayed(gateway, request)) {
            self.send(gateway, Packet::Reply(client, number, Reply::Elsewhere(None)));
        }
    }

    fn gateways_abroad(&self) -> Vec<NodeId> {
        self.border.regions.gateways().filter(|gateway| self.is_abroad(*gateway)).collect()
    }
}

/// Whether a node of this region may ask the global groups. `held` gives the global epoch of each agent that it holds.
fn region_may_ask(region: NodeId, held: impl Fn(AgentId) -> Option<Epoch>, ask: &Ask) -> bool {
    match (ask.group, ask.read) {
        (Group::Cluster, true) => decode(&ask.bytes) == Some(region),
        (Group::Cluster, false) => false,
        (Group::Data, true) => decode(&ask.bytes).is_some_and(|load: Load| held(load.agent).is_some()),
        (Group::Data, false) => decode(&ask.bytes).is_some_and(|data::Command { agent, epoch, operation }| {
            let is_own = match operation {
                Operation::Acquire(_) | Operation::Append(_) | Operation::Checkpoint { .. } => true,
                Operation::Resume(_, load) => load.agent == agent,
                Operation::Drop | Operation::Ban(_) | Operation::Acknowledge(..) => false,
            };
            is_own && held(agent) == Some(epoch.parts().0)
        }),
    }
}

/// Whether a gateway may ask the groups of the region whose gateway is `own`.
fn gateway_may_ask(from: NodeId, own: NodeId, ask: &Ask) -> bool {
    let fits = if ask.read { ask.bytes.is_empty() } else { matches!(decode(&ask.bytes), Some(Command::Mirror(_))) };
    from == own && ask.group == Group::Cluster && fits
}
