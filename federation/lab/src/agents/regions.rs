//! Simulation of several regions under a global group.
//!
//! Each region is a [`World`] with its own checker, and all advance on a shared clock. The global world carries all
//! packets between the two levels, and owns the clients and histories of the global agents.

use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_federation::node::{AgentHost, GlobalConfig, Message, Reply};
use quorumscope_federation::process::{Level, Origin, Packet as Peer};
use quorumscope_federation::types::{AgentId, ProcessId, digest};

use super::machine::Packet;
use super::world::{Due, POLL_INTERVAL, RECOVERY_TIMEOUT, World};
use super::{Invariant, Options, Report, Script};
use crate::sim::{OUTSIDE, World as _};

/// The id offset between levels. The global world knows node n of region r as r · 10,000 + n, and a region knows
/// gateway n as 10,000 + n. Clients of global agents have ids above this value.
pub(super) const LEVEL_ID_OFFSET: u32 = 10_000;

/// A world's knowledge of the other level.
#[derive(Debug, Default)]
pub struct Border {
    /// In a region: the global level.
    pub global: Option<GlobalConfig>,
    /// In a region: all gateways.
    pub gateways: Vec<NodeId>,
    /// In the global world: the nodes of all regions, sorted.
    pub hosts: Vec<NodeId>,
    /// Outgoing packets for the other level, each with its sending node and process and its receiver.
    pub leaving: Vec<((NodeId, ProcessId), NodeId, Packet)>,
}

pub(super) fn other_level_id(level: u32, node: NodeId) -> NodeId {
    NodeId(level * LEVEL_ID_OFFSET + node.0)
}

/// Returns the gateway of a region's node. Any other node maps to itself.
pub(super) fn gateway(node: NodeId) -> NodeId {
    if node.0 >= LEVEL_ID_OFFSET { NodeId(node.0 / LEVEL_ID_OFFSET) } else { node }
}

/// Translates the leader or holder hint in a packet to the other level's node ids.
fn rename(mut packet: Packet, level: u32) -> Packet {
    if let Packet::Peer(
        _,
        Peer::Node(Message::Response { outcome: Outcome::NotLeader { leader: Some(node) }, .. })
        | Peer::Reply(_, _, Reply::Elsewhere(Some(node))),
    ) = &mut packet
    {
        *node = other_level_id(level, *node);
    }
    packet
}

impl World {
    /// Returns a node's role in the two-level hierarchy.
    pub fn level(&self, id: NodeId) -> Level {
        match (&self.border.global, self.script.regions.get((id.0 as usize).wrapping_sub(1))) {
            (Some(global), _) => Level::Region(global.clone(), self.border.gateways.clone()),
            (None, Some(it)) => {
                Level::Gateway(it.cluster_voters.iter().map(|voter| other_level_id(id.0, *voter)).collect())
            }
            (None, None) => Level::Standalone,
        }
    }

    /// Returns the federation that a node belongs to, from this world's point of view.
    pub fn origin(&self, node: NodeId) -> Origin {
        match self.border.global {
            _ if node.0 < LEVEL_ID_OFFSET => Origin::Home,
            Some(_) => Origin::Gateway(NodeId(node.0 % LEVEL_ID_OFFSET)),
            None => Origin::Region(gateway(node)),
        }
    }

    /// Whether a region's packet is for the global world.
    pub fn crosses(&self, to: NodeId, packet: &Packet) -> bool {
        let is_global = matches!(packet, Packet::Peer(_, Peer::Reply(client, ..)) if client.0 > LEVEL_ID_OFFSET.into());
        self.border.global.is_some() && (to.0 > LEVEL_ID_OFFSET || to == OUTSIDE && is_global)
    }

    pub fn export(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        let process = self.machine(from).and_then(|machine| machine.node()).map(AgentHost::process);
        self.border.leaving.push(((from, process.unwrap_or_default()), to, packet));
    }
}

pub(super) fn run(script: &Script, options: &Options) -> Report {
    let mut global = World::new(script, options);
    let voters = |voters: &[NodeId]| voters.iter().map(|voter| other_level_id(1, *voter)).collect();
    let region = |(number, region)| {
        let (cluster_voters, data_voters) = (voters(&script.cluster_voters), voters(&script.data_voters));
        let mut world = World::new(region, options);
        world.border.global =
            Some(GlobalConfig { region: NodeId(number), cluster_voters, data_voters, timing: global.genesis.timing() });
        world.border.gateways = (1..=script.regions.len() as u32).map(|node| other_level_id(1, NodeId(node))).collect();
        world.border.gateways.rotate_left(number as usize - 1);
        world.sim.endless = true;
        world
    };
    let mut regions: Vec<World> = (1..).zip(&script.regions).map(region).collect();
    global.sim.endless = true;
    let mut review = Time(0);
    while let Some(now) = regions.iter().chain([&global]).filter_map(|world| world.sim.next_time()).min() {
        global.run_until(now);
        global.sim.now = now;
        for ((from, _), to, packet) in global.border.leaving.drain(..) {
            let from = if from == OUTSIDE { from } else { other_level_id(1, from) };
            if let Some(region) = regions.get_mut(gateway(to).0 as usize - 1) {
                region.sim.at(now, Due::Packet(from, NodeId(to.0 % LEVEL_ID_OFFSET), rename(packet, 1)));
            }
        }
        (1..).zip(&mut regions).for_each(|(number, region)| advance(number, region, &mut global));
        if regions.iter().chain([&global]).any(|world| world.sim.violation().is_some()) {
            break;
        }
        if now >= review {
            review = now + POLL_INTERVAL;
            if is_over(&mut global, &mut regions) {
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
        report.regions.push(region.lines);
    }
    report
}

/// Runs a region up to the global world's time, and reports its epochs and replies to the global checker.
fn advance(number: u32, region: &mut World, global: &mut World) {
    let applied = region.cluster().index;
    region.run_until(global.sim.now);
    let checker = &region.checker.borrow();
    if checker.cluster.index > applied {
        for (id, agent) in checker.cluster.agents.range(AgentId::GLOBAL..) {
            if let Some((host, member)) = agent.holder().and_then(|host| checker.cluster.members.get_key_value(&host)) {
                global.checker.borrow_mut().owns((other_level_id(number, *host), member.process), *id, agent.epoch);
            }
        }
    }
    for ((from, process), to, packet) in region.border.leaving.drain(..) {
        if let Packet::Peer(_, Peer::Reply(client, asked, reply)) = &packet {
            global.checker.borrow_mut().replied((other_level_id(number, from), process), (*client, *asked), reply);
        }
        global.send(other_level_id(number, from), NodeId(to.0 % LEVEL_ID_OFFSET), rename(packet, number));
    }
}

/// Whether all worlds have settled. A region without a majority need not make progress, but the global group must
/// declare it down.
fn is_over(global: &mut World, regions: &mut [World]) -> bool {
    let fault_free_at = regions.iter().map(|region| region.sim.fault_free_at).fold(global.sim.fault_free_at, Time::max);
    (global.sim.fault_free_at, global.border.hosts) = (fault_free_at, Vec::new());
    let (mut steps_left, mut unsettled) = (false, None);
    for (number, region) in (1..).zip(regions) {
        region.sim.fault_free_at = fault_free_at;
        steps_left |= region.sim.steps.iter().any(Option::is_some);
        global.border.hosts.extend((1..=region.machines.len() as u32).map(|node| other_level_id(number, NodeId(node))));
        if region.is_exempt() {
            global.machine(NodeId(number)).into_iter().for_each(|gateway| gateway.gone = true);
            continue;
        }
        let (above, below) = (&global.cluster(), &region.cluster());
        let held = above.agents.iter().filter(|(_, agent)| agent.holder() == Some(NodeId(number)));
        let run = below.agents.range(AgentId::GLOBAL..).map(|(id, agent)| (id, agent.epoch.parts().0));
        let agree = held.map(|(id, agent)| (id, agent.epoch)).eq(run);
        let what =
            region.unsettled().or_else(|| (!agree).then(|| "the running agents differ from the assigned ones".into()));
        unsettled = unsettled.or(what.map(|what| format!("in region {number}: {what}")));
    }
    if steps_left || !global.sim.is_fault_free() {
        return false;
    }
    let unsettled = unsettled.or_else(|| global.unsettled());
    global.sim.has_settled(unsettled, RECOVERY_TIMEOUT, Invariant::Progress) || global.sim.violation().is_some()
}
