//! Authorizes and routes the traffic between a region and the global level.
//!
//! Each region is a federation, and the gateways form another. A regional node is connected to all gateways but not to
//! other regions. Packets between the two levels are handled here and never reach the rest of the process.
//!
//! The global level trusts a region as a whole: any node with one of the region's certificates may act for the agents
//! that the region holds, and for no others. A region accepts its list of global agents only from its own gateway.

use std::collections::BTreeMap;

use quorumscope_core::types::NodeId;

use super::{Context, Origin, Packet, Platform, Process};
use crate::cluster::Command;
use crate::data::{self, LoadRequest, Operation};
use crate::node::{AgentHost, GlobalConfig, Group, GroupRequest, Message, Reply, Request};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch, decode};

/// The role of a process in a multi-region deployment.
#[derive(Clone, Debug)]
pub enum Level {
    /// The federation has no regions.
    Standalone,
    /// The gateway of the region with these initial voters.
    Gateway(Vec<NodeId>),
    /// A node of a region that connects to these gateways, nearest first.
    Region(GlobalConfig, Vec<NodeId>),
}

impl Level {
    pub(super) fn configure_host(&self, host: AgentHost) -> AgentHost {
        match self {
            Self::Standalone => host,
            Self::Gateway(voters) => host.into_gateway(voters.clone()),
            Self::Region(global, _) => host.in_region(global.clone()),
        }
    }
}

/// The routing state for the other level.
#[derive(Debug)]
pub(super) struct Border {
    level: Level,
    /// On a gateway, the last node that announced itself as the leader of each region.
    leaders: BTreeMap<NodeId, NodeId>,
}

impl Border {
    pub(super) fn new(level: Level) -> Self {
        Self { level, leaders: BTreeMap::new() }
    }

    /// Returns the next hop towards `node`. A gateway sends all of a region's traffic to that region's leader; other
    /// processes send directly.
    pub(super) fn next_hop(&self, node: NodeId, platform: &dyn Platform) -> NodeId {
        let region = match platform.origin(node) {
            Origin::Region(region) | Origin::Gateway(region) => region,
            Origin::Home => node,
        };
        self.leaders.get(&region).copied().unwrap_or(node)
    }

    /// Returns the gateways, or an empty slice if this is not a regional node.
    pub(super) fn gateways(&self) -> &[NodeId] {
        match &self.level {
            Level::Region(_, gateways) => gateways,
            Level::Standalone | Level::Gateway(_) => &[],
        }
    }
}

impl Process {
    /// Announces the region's leader to the gateways, so that they need not track the region's voters.
    pub(super) fn notify_gateways(&mut self, cx: &mut Context) {
        if !cx.is_leader_of(Group::Cluster) {
            return;
        }
        let gateways = self.border.gateways().to_vec();
        for gateway in gateways {
            self.send(gateway, Packet::RegionLeader, cx);
        }
    }

    pub(super) fn on_packet_from_gateway(
        &mut self,
        from: NodeId,
        sender_region: NodeId,
        packet: Packet,
        cx: &mut Context,
    ) {
        let Level::Region(GlobalConfig { region, .. }, _) = self.border.level else { return };
        match packet {
            Packet::Node(message) => self.on_remote_response(from, message, cx),
            Packet::GroupRequest(request)
                if self.passes_check(Rule::GatewayMayAsk, sender_region == region && gateway_may_request(&request)) =>
            {
                cx.submit(from, request);
            }
            Packet::Call(request) if self.passes_check(Rule::GlobalCallsOnly, request.agent.is_global()) => {
                self.relay_to_host(from, request, cx);
            }
            Packet::Program(program) => self.install(program, cx),
            Packet::GroupRequest(_)
            | Packet::Call(_)
            | Packet::Reply(..)
            | Packet::Fetch(_)
            | Packet::RegionLeader
            | Packet::Relayed(..) => {}
        }
    }

    pub(super) fn on_packet_from_region(&mut self, from: NodeId, region: NodeId, packet: Packet, cx: &mut Context) {
        let Level::Gateway(_) = self.border.level else { return };
        let held_epoch = |agent| match self.holder(agent, cx) {
            Some((holder, epoch)) if holder == region => Some(epoch),
            Some(_) | None => None,
        };
        match packet {
            Packet::Node(message) if region == self.id => self.on_remote_response(from, message, cx),
            Packet::GroupRequest(request)
                if self.passes_check(Rule::RegionMayAsk, region_may_request(region, held_epoch, &request)) =>
            {
                cx.submit(from, request);
            }
            Packet::Reply(client, number, reply)
                if self.passes_check(
                    Rule::RepliesFromHolder,
                    self.calls.target_agent((client, number)).and_then(held_epoch).is_some(),
                ) =>
            {
                self.on_reply(from, (client, number), reply, cx);
            }
            Packet::RegionLeader => {
                self.border.leaders.insert(region, from);
            }
            Packet::Fetch(name) => self.on_fetch(from, &name, cx),
            Packet::Node(_)
            | Packet::GroupRequest(_)
            | Packet::Call(_)
            | Packet::Reply(..)
            | Packet::Program(_)
            | Packet::Relayed(..) => {}
        }
    }

    /// Accepts a response only if the request went to the other level, so that it cannot forge a lease at this level.
    fn on_remote_response(&mut self, from: NodeId, message: Message, cx: &Context) {
        if let Message::Response { number, .. } = message
            && self.passes_check(Rule::AnswersByLevel, self.host.is_remote_request(number))
        {
            self.host.receive(cx.now.mono, from, message, &mut self.effects);
        }
    }

    /// Forwards a gateway's call from this voter to the host, which replies directly to the gateway.
    fn relay_to_host(&mut self, gateway: NodeId, request: Request, cx: &mut Context) {
        match self.holder(request.agent, cx) {
            None => self.on_call(gateway, request, cx),
            Some((host, _)) if self.is_reachable(host, cx) => self.send(host, Packet::Relayed(gateway, request), cx),
            Some(_) => self.send(gateway, Packet::Reply(request.client, request.number, Reply::Elsewhere(None)), cx),
        }
    }
}

/// Authorizes a request from `region` to the global groups. `held_epoch` returns an agent's global epoch if the region
/// holds that agent.
pub(super) fn region_may_request(
    region: NodeId,
    held_epoch: impl Fn(AgentId) -> Option<Epoch>,
    request: &GroupRequest,
) -> bool {
    match (request.group, request.read) {
        (Group::Cluster, true) => decode(&request.bytes) == Some(region),
        (Group::Cluster, false) | (Group::Programs, _) => false,
        (Group::Data, true) => decode(&request.bytes).is_some_and(|load: LoadRequest| held_epoch(load.agent).is_some()),
        (Group::Data, false) => {
            let Some(data::Command { agent, epoch, operation }) = decode(&request.bytes) else { return false };
            let affects_only_agent = match operation {
                Operation::Acquire(_) | Operation::Append(_) | Operation::Checkpoint { .. } => true,
                Operation::Resume(_, load) => load.agent == agent,
                Operation::Drop | Operation::Ban(_) | Operation::Acknowledge(..) => false,
            };
            let (global_epoch, _) = epoch.global_and_regional();
            affects_only_agent && held_epoch(agent) == Some(global_epoch)
        }
    }
}

/// Authorizes a request from a region's own gateway to the region's groups.
fn gateway_may_request(request: &GroupRequest) -> bool {
    let is_allowed = if request.read {
        request.bytes.is_empty()
    } else {
        matches!(decode(&request.bytes), Some(Command::Mirror(_)))
    };
    request.group == Group::Cluster && is_allowed
}
