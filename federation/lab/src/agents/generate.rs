//! Random script generators: heavy faults, and migrations whose source or target is killed.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::cluster::{MigrationMode, Spec};
use quorumscope_federation::data::{MAILBOX_BYTES, MAX_SESSIONS};
use quorumscope_federation::node::MigrationStep;
use quorumscope_federation::topology::Topology;
use quorumscope_federation::types::{AgentId, Resources, Zone};

use super::effects::DEVICE;
use super::guards;
use super::named::{self, SOURCE, TARGET, agent, resources_for};
use super::script::{Action, Invitation, Script, When};
use crate::sim::{Disturbance, FOREVER, NodeSet, ScriptRng, Traffic};

impl ScriptRng {
    /// Generates a random action. A third of them target `home`, where the first agent has its data.
    fn action(&mut self, nodes: u32, agents: u32, home: NodeId) -> Action {
        let node = if self.one_in(3) { home } else { NodeId(self.number(1, nodes)) };
        let agent = AgentId(self.number(1, agents).into());
        match self.number(1, 50) {
            1..=6 => Action::Crash(node, self.length()),
            7..=11 => Action::Pause { node, lasts: self.length(), timers_first: self.one_in(2) },
            12..=23 => Action::Disturb(self.disturbance(nodes, node)),
            24..=25 => Action::Jump(node, self.pick([-4_000, -300, 2_500, 6_000])),
            26..=36 => Action::Migrate(
                agent,
                self.one_in(3).then_some(node),
                self.pick([MigrationMode::Live, MigrationMode::StopStart]),
            ),
            37..=38 => Action::Abort(agent),
            41 => Action::End(agent),
            42..=43 => Action::Leave(node),
            // Long enough for the node to resign.
            44..=45 => {
                let (from, to) = (NodeSet::of(&[node.0]), NodeSet(!1));
                let lasts = self.millis(3_000, 9_000);
                Action::Disturb(Disturbance { from, to, both_ways: true, traffic: Traffic::Data, delay: None, lasts })
            }
            46..=48 => Action::Skip(TimeDelta::from_secs(self.pick([60, 360, 660, 660]))),
            49..=50 => Action::Upgrade(node),
            // n1 issues the tokens.
            39 if node.0 > 1 => Action::Quarantine(node),
            _ => Action::Join(if self.one_in(4) { Invitation::Stolen } else { Invitation::Valid }),
        }
    }
}

/// Generates a script with four to seven low-capacity nodes, and 8 to 20 faults and commands within twelve seconds.
/// Half of the scripts also have membership changes, and a third have effects. Each has up to four disk stalls.
#[must_use]
pub fn heavy(seed: u64) -> Script {
    guards::add_faults(super::voters::add_changes(faults(seed)))
}

fn faults(seed: u64) -> Script {
    let mut rng = ScriptRng(Rng::new(seed, 2));
    let (nodes, agents) = (rng.number(4, 7), rng.number(1, 4));
    let voters = if nodes > 4 && rng.one_in(5) { 5 } else { 3 };
    let first_data_voter = rng.number(1, nodes - 2);
    let spec = |number| {
        let (zone, data) = (rng.one_in(3).then_some(Zone(1)), vec![NodeId(rng.number(1, nodes + 3))]);
        let related = vec![AgentId(rng.number(1, 8).into())];
        Spec {
            need: resources_for(rng.pick([1, 1, 2])),
            replicas: rng.pick([1, 1, 1, 2, 3]),
            zone,
            data,
            related,
            ..agent(number)
        }
    };
    let mut specs: Vec<Spec> = (1..=agents).map(spec).collect();
    let home = NodeId(nodes);
    specs[0].data = vec![home];
    let step = |_| {
        let time = Time(0) + rng.millis(2_000, 14_000);
        let when = if rng.one_in(6) {
            When::During(rng.pick(MigrationStep::ALL), rng.millis(0, 10), time)
        } else {
            When::At(time)
        };
        (when, rng.action(nodes, agents, home))
    };
    let steps = (0..8 + seed % 13).map(step).collect();
    let sessions = if rng.one_in(4) { 1 } else { MAX_SESSIONS };
    let script = Script {
        seed,
        founders: (0..nodes).map(|index| (Zone(index % 3 + 1), resources_for(rng.number(1, 3)))).collect(),
        cluster_voters: (1..=voters).map(NodeId).collect(),
        data_voters: (first_data_voter..first_data_voter + 3).map(NodeId).collect(),
        edges: Vec::new(),
        topology: Some(rng.pick([Topology::Mesh, Topology::HubAndSpoke, Topology::HubAndSpoke, Topology::Gossip])),
        latency: (TimeDelta(200), rng.millis(1, 40)),
        loss_ppm: rng.pick([0, 5_000, 30_000]),
        sync: (TimeDelta(0), TimeDelta(0)),
        drift: true,
        uploads: false,
        callers: Vec::new(),
        agents: specs,
        // The first agent has a writer and a reader, which may stick to different hosts.
        clients: vec![
            (AgentId(1), 0),
            (AgentId(1), 1_000_000),
            (AgentId(if sessions == 1 { 1 } else { agents.into() }), 500_000),
        ],
        sessions,
        routes: Vec::new(),
        mailbox_bytes: MAILBOX_BYTES,
        old: if rng.one_in(4) { NodeSet::of(&[1, nodes]) } else { NodeSet(0) },
        directory: false,
        steps,
        assertion: None,
        regions: Vec::new(),
    };
    if seed % 3 == 2 { with_effects(script) } else { script }
}

/// Turns some agents into relays. Their routes may fork, loop back, and end at the device or at an unknown receiver.
fn with_effects(mut script: Script) -> Script {
    let mut rng = ScriptRng(Rng::new(script.seed, 7));
    let count = script.agents.len() as u32;
    let sure = rng.number(1, count);
    let relays: Vec<u32> = (1..=count).filter(|number| *number == sure || rng.one_in(2)).collect();
    for (number, spec) in (1..).zip(&mut script.agents).filter(|(number, _)| relays.contains(number)) {
        let Spec { name, program, .. } = named::relay(number);
        (spec.name, spec.program) = (name, program);
        script.clients.push((AgentId(number.into()), 0));
    }
    for relay in relays.iter().flat_map(|relay| [AgentId((*relay).into()); 3]) {
        let mut route = String::new();
        let hops = rng.number(1, 4);
        for hop in 1..=hops {
            for separator in [',', ' '].into_iter().skip(rng.number(0, 1) as usize) {
                let number = match rng.number(1, 40) {
                    1 => None,
                    2..=8 => Some(0),
                    _ if hop == hops => Some(rng.number(1, count)),
                    _ => relays.get(rng.0.below(relays.len() as u64) as usize).copied(),
                };
                let agent = |number: u32| script.agents.get((number as usize).wrapping_sub(1));
                route += number.map_or("nobody", |number| agent(number).map_or(DEVICE, |spec| &spec.name));
                route.push(separator);
            }
        }
        script.routes.push((relay, route));
    }
    Script { mailbox_bytes: rng.pick([256, 512, 2_048]), ..script }
}

/// Generates a script with three or four regions, with heavy faults both within each region and in the global group.
#[must_use]
pub fn regions(seed: u64) -> Script {
    // Give every node capacity for the global agents, because a region does not return agents that it cannot place.
    let small = |agents: u32| Resources { cpu_milli: agents, memory_mib: agents };
    let mut rng = ScriptRng(Rng::new(seed, 6));
    let (count, agents, lost) = (rng.number(3, 4), rng.number(1, 3), rng.number(1, 24));
    let region = |number: u32| {
        let mut region = super::voters::add_changes(faults(rng.0.bits()));
        region.founders.iter_mut().for_each(|(_, capacity)| *capacity = capacity.saturating_add(small(8)));
        // A gateway knows only the initial voters of its region.
        region.steps.retain(|(_, it)| !matches!(it, Action::Promote(_) | Action::Demote(_) | Action::LoseDisk(_)));
        region.steps.truncate(6);
        region = guards::add_faults(region);
        if number == lost {
            let time = When::At(Time(0) + rng.millis(2_000, 10_000));
            region.steps = region.cluster_voters.iter().map(|voter| (time, Action::Crash(*voter, FOREVER))).collect();
        }
        region
    };
    let regions = (1..=count).map(region).collect();
    let global = |agent: AgentId| AgentId::global(agent.0 as u32);
    let step = |_| {
        let action = match rng.action(count, agents, NodeId(count)) {
            Action::Migrate(agent, to, mode) => Action::Migrate(global(agent), to, mode),
            Action::Abort(agent) => Action::Abort(global(agent)),
            Action::End(agent) => Action::End(global(agent)),
            // A new gateway would have no region, and one voter must stay up to process the chores.
            Action::Join(_) | Action::Quarantine(NodeId(..=3)) => return None,
            action => action,
        };
        Some((When::At(Time(0) + rng.millis(2_000, 14_000)), action))
    };
    let steps = (0..8 + seed % 13).filter_map(step).collect();
    let spec =
        |number| Spec { need: small(1), replicas: rng.pick([1, 1, 2]), data: vec![NodeId(count)], ..agent(number) };
    guards::add_faults(Script {
        seed,
        agents: (1..=agents).map(spec).collect(),
        founders: (1..=count).map(|region| (Zone(region), small(rng.number(1, 3)))).collect(),
        latency: (TimeDelta::from_millis(5), rng.millis(10, 80)),
        loss_ppm: rng.pick([0, 5_000, 30_000]),
        drift: true,
        clients: vec![(AgentId::global(1), 0), (AgentId::global(1), 1_000_000), (AgentId::global(agents), 500_000)],
        steps,
        regions,
        ..named::fault_free()
    })
}

/// The steps at which a migration's source and target are killed.
pub type Kills = (Option<MigrationStep>, Option<MigrationStep>);

/// Returns all 48 cases: either node killed at each step, and both killed at each pair of steps.
pub fn kills() -> impl Iterator<Item = Kills> {
    let choices = || core::iter::once(None).chain(MigrationStep::ALL.map(Some));
    choices().flat_map(move |source| choices().map(move |target| (source, target))).skip(1)
}

/// Generates one migration with these kills. The seed determines the mode, the exact timing, the restarts, and whether
/// the source and target are voters.
///
/// The first kill may prevent the step that triggers the second, which then happens during recovery instead.
#[must_use]
pub fn migration(seed: u64, (source, target): Kills) -> Script {
    let mut rng = ScriptRng(Rng::new(seed, 3));
    let begin = Time(0) + rng.millis(2_000, 2_300);
    let mut steps = vec![(
        When::At(begin),
        Action::Migrate(AgentId(1), Some(TARGET), rng.pick([MigrationMode::Live, MigrationMode::StopStart])),
    )];
    for (node, step) in [(SOURCE, source), (TARGET, target)] {
        let delay = if rng.one_in(3) { TimeDelta(0) } else { rng.millis(0, 12) };
        let lasts = if rng.one_in(4) { FOREVER } else { rng.millis(20, 4_000) };
        let latest = begin + rng.millis(1_000, 4_000);
        steps.extend(step.map(|step| (When::During(step, delay, latest), Action::Crash(node, lasts))));
    }
    let mut script = Script { seed, steps, drift: true, topology: Some(Topology::HubAndSpoke), ..named::fault_free() };
    if rng.one_in(2) {
        let (first, second) = rng.pick([(SOURCE, TARGET), (TARGET, SOURCE)]);
        (script.cluster_voters, script.data_voters) =
            (vec![NodeId(1), NodeId(2), first], vec![NodeId(2), NodeId(3), second]);
    }
    script
}
