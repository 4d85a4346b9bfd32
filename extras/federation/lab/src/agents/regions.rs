//! Simulation of several regions under a global group.
//!
//! Each region is a [`World`] with its own checker, and all advance on a shared clock. The global world carries all
//! packets between the two levels, and owns the clients and histories of the global agents.

use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_federation::node::{AgentHost, GlobalConfig, Message, Reply};
use quorumscope_federation::process::{Level, Origin, Packet as PeerPacket};
use quorumscope_federation::types::{AgentId, ProcessId, digest};

use super::machine::Packet;
use super::world::{POLL_INTERVAL, RECOVERY_TIMEOUT, SimEvent, World};
use super::{Invariant, Options, Report, Script};
use crate::sim::{OUTSIDE, World as _};

/// The id offset between levels. The global world knows node n of region r as r · 10,000 + n, and a region knows
/// gateway n as 10,000 + n. Clients of global agents have ids above this value.
pub(super) const LEVEL_ID_OFFSET: u32 = 10_000;

/// The level number under which a region knows the gateways.
pub(super) const GLOBAL_LEVEL: u32 = 1;

/// A world's knowledge of the other level.
#[derive(Debug, Default)]
pub struct CrossLevelState {
    /// In a region: the global level.
    pub global: Option<GlobalConfig>,
    /// In a region: all gateways.
    pub gateways: Vec<NodeId>,
    /// In the global world: the nodes of all regions, sorted.
    pub hosts: Vec<NodeId>,
    /// Outgoing packets for the other level, each with its sending node and process and its receiver.
    pub outgoing: Vec<((NodeId, ProcessId), NodeId, Packet)>,
}

pub(super) fn other_level_id(level: u32, node: NodeId) -> NodeId {
    NodeId(level * LEVEL_ID_OFFSET + node.0)
}

/// Returns the gateway of a region's node. Any other node maps to itself.
pub(super) fn gateway_of(node: NodeId) -> NodeId {
    if node.0 >= LEVEL_ID_OFFSET { NodeId(node.0 / LEVEL_ID_OFFSET) } else { node }
}

/// Translates the leader or holder hint in a packet to the other level's node ids.
fn translate_hint(mut packet: Packet, level: u32) -> Packet {
    if let Packet::Peer(
        _,
        PeerPacket::Node(Message::Response { outcome: Outcome::NotLeader { leader: Some(node) }, .. })
        | PeerPacket::Reply(_, _, Reply::Elsewhere(Some(node))),
    ) = &mut packet
    {
        *node = other_level_id(level, *node);
    }
    packet
}

impl World {
    /// Returns a node's role in the two-level hierarchy.
    pub fn level_of(&self, id: NodeId) -> Level {
        match (&self.cross_level.global, self.script.regions.get((id.0 as usize).wrapping_sub(1))) {
            (Some(global), _) => Level::Region(global.clone(), self.cross_level.gateways.clone()),
            (None, Some(region)) => {
                Level::Gateway(region.cluster_voters.iter().map(|voter| other_level_id(id.0, *voter)).collect())
            }
            (None, None) => Level::Standalone,
        }
    }

    /// Returns the federation that a node belongs to, from this world's point of view.
    pub fn origin(&self, node: NodeId) -> Origin {
        if node.0 < LEVEL_ID_OFFSET {
            Origin::Home
        } else if self.cross_level.global.is_some() {
            Origin::Gateway(NodeId(node.0 % LEVEL_ID_OFFSET))
        } else {
            Origin::Region(gateway_of(node))
        }
    }

    /// Whether a region's packet is for the global world.
    pub fn is_for_other_level(&self, to: NodeId, packet: &Packet) -> bool {
        let is_for_gateway = to.0 > LEVEL_ID_OFFSET;
        let is_global_reply =
            matches!(packet, Packet::Peer(_, PeerPacket::Reply(client, ..)) if client.0 > LEVEL_ID_OFFSET.into());
        self.cross_level.global.is_some() && (is_for_gateway || (to == OUTSIDE && is_global_reply))
    }

    pub fn send_to_other_level(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        let process = self.machine_mut(from).and_then(|machine| machine.node()).map(AgentHost::process);
        self.cross_level.outgoing.push(((from, process.unwrap_or_default()), to, packet));
    }
}

pub(super) fn run(script: &Script, options: &Options) -> Report {
    let mut global = World::new(script, options);
    let mut regions: Vec<World> =
        (1..).zip(&script.regions).map(|(number, region)| new_region(number, region, &global)).collect();
    global.sim.is_endless = true;

    let mut next_poll = Time(0);
    while let Some(now) = regions.iter().chain([&global]).filter_map(|world| world.sim.next_time()).min() {
        global.run_until(now);
        global.sim.now = now;
        for ((from, _), to, packet) in global.cross_level.outgoing.drain(..) {
            let from = if from == OUTSIDE { from } else { other_level_id(GLOBAL_LEVEL, from) };
            if let Some(region) = regions.get_mut(gateway_of(to).0 as usize - 1) {
                let receiver = NodeId(to.0 % LEVEL_ID_OFFSET);
                region.sim.schedule_at(now, SimEvent::Packet(from, receiver, translate_hint(packet, GLOBAL_LEVEL)));
            }
        }
        for (number, region) in (1..).zip(&mut regions) {
            advance_region(number, region, &mut global);
        }

        if regions.iter().chain([&global]).any(|world| world.sim.violation().is_some()) {
            break;
        }
        if now >= next_poll {
            next_poll = now + POLL_INTERVAL;
            if have_all_settled(&mut global, &mut regions) {
                break;
            }
        }
    }

    let mut report = global.report();
    for region in regions.into_iter().map(World::report) {
        report.violation = report.violation.or(region.violation);
        report.digest = digest(&(report.digest, region.digest));
        report.events += region.events;
        report.coverage.add(&region.coverage);
        report.regions.push(region.timeline);
    }
    report
}

/// Creates the world of region `number`, connected to all gateways and starting with its own.
fn new_region(number: u32, script: &Script, global: &World) -> World {
    let remote_ids =
        |nodes: &[NodeId]| -> Vec<NodeId> { nodes.iter().map(|node| other_level_id(GLOBAL_LEVEL, *node)).collect() };
    let mut world = World::new(script, &global.options);
    world.cross_level.global = Some(GlobalConfig {
        region: NodeId(number),
        cluster_voters: remote_ids(&global.script.cluster_voters),
        data_voters: remote_ids(&global.script.data_voters),
        timing: global.genesis.timing(),
    });
    let region_count = global.script.regions.len() as u32;
    world.cross_level.gateways = (1..=region_count).map(|node| other_level_id(GLOBAL_LEVEL, NodeId(node))).collect();
    world.cross_level.gateways.rotate_left(number as usize - 1);
    world.sim.is_endless = true;
    world
}

/// Runs a region up to the global world's time, and reports its epochs and replies to the global checker.
fn advance_region(number: u32, region: &mut World, global: &mut World) {
    let applied_before = region.cluster().index;
    region.run_until(global.sim.now);

    let checker = &region.checker.borrow();
    if checker.cluster.index > applied_before {
        for (id, agent) in checker.cluster.agents.range(AgentId::GLOBAL..) {
            if let Some(host) = agent.holder()
                && let Some(member) = checker.cluster.members.get(&host)
            {
                let owner = (other_level_id(number, host), member.process);
                global.checker.borrow_mut().record_owner(owner, *id, agent.epoch);
            }
        }
    }

    for ((from, process), to, packet) in region.cross_level.outgoing.drain(..) {
        let sender = other_level_id(number, from);
        if let Packet::Peer(_, PeerPacket::Reply(client, request_number, reply)) = &packet {
            global.checker.borrow_mut().on_reply_sent((sender, process), (*client, *request_number), reply);
        }
        global.send(sender, NodeId(to.0 % LEVEL_ID_OFFSET), translate_hint(packet, number));
    }
}

/// Whether all worlds have settled. A region without a majority need not make progress, but the global group must
/// declare it down.
fn have_all_settled(global: &mut World, regions: &mut [World]) -> bool {
    let fault_free_at = regions.iter().map(|region| region.sim.fault_free_at).fold(global.sim.fault_free_at, Time::max);
    global.sim.fault_free_at = fault_free_at;
    global.cross_level.hosts = Vec::new();

    let mut has_steps_left = false;
    let mut unsettled_reason = None;
    for (number, region) in (1..).zip(regions) {
        region.sim.fault_free_at = fault_free_at;
        if region.sim.steps.iter().any(Option::is_some) {
            has_steps_left = true;
        }
        let host_ids = (1..=region.machines.len() as u32).map(|node| other_level_id(number, NodeId(node)));
        global.cross_level.hosts.extend(host_ids);
        if region.is_exempt_from_progress() {
            if let Some(gateway) = global.machine_mut(NodeId(number)) {
                gateway.is_permanently_down = true;
            }
            continue;
        }

        let mut reason = region.unsettled_reason();
        if reason.is_none() && !runs_assigned_agents(number, region, global) {
            reason = Some("the running agents differ from the assigned ones".into());
        }
        if unsettled_reason.is_none()
            && let Some(reason) = reason
        {
            unsettled_reason = Some(format!("in region {number}: {reason}"));
        }
    }

    if has_steps_left || !global.sim.is_fault_free() {
        return false;
    }
    let unsettled_reason = unsettled_reason.or_else(|| global.unsettled_reason());
    global.sim.check_settled(unsettled_reason, RECOVERY_TIMEOUT, Invariant::Progress)
        || global.sim.violation().is_some()
}

/// Whether region `number` runs exactly the agents that the global group has assigned to it, in the same epochs.
fn runs_assigned_agents(number: u32, region: &World, global: &World) -> bool {
    let global_cluster = global.cluster();
    let regional_cluster = region.cluster();
    let held_agents = global_cluster.agents.iter().filter(|(_, agent)| agent.holder() == Some(NodeId(number)));
    let assigned_epochs = held_agents.map(|(id, agent)| (id, agent.epoch));
    let running_epochs =
        regional_cluster.agents.range(AgentId::GLOBAL..).map(|(id, agent)| (id, agent.epoch.global_and_regional().0));
    assigned_epochs.eq(running_epochs)
}
