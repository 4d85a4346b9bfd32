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
use super::named::{self, SOURCE, TARGET, counter_spec, resources_for};
use super::script::{Action, Invitation, READ_ONLY, Script, WRITE_ONLY, When};
use crate::sim::{Disturbance, FOREVER, NodeSet, ScriptRng, Traffic};

const ROUTES_PER_RELAY: usize = 3;
/// The share of reads, in parts per million, of a client that reads as often as it writes.
const HALF_READS: u32 = 500_000;

impl ScriptRng {
    /// Generates a random action. A third of them target `data_node`, where the first agent has its data.
    fn random_action(&mut self, node_count: u32, agent_count: u32, data_node: NodeId) -> Action {
        let node = if self.one_in(3) { data_node } else { NodeId(self.number_between(1, node_count)) };
        let agent = AgentId(self.number_between(1, agent_count).into());
        match self.number_between(1, 50) {
            1..=6 => Action::Crash(node, self.fault_duration()),
            7..=11 => Action::Pause { node, duration: self.fault_duration(), timers_first: self.one_in(2) },
            12..=23 => Action::Disturb(self.disturbance(node_count, node)),
            24..=25 => Action::JumpClock(node, self.pick([-4_000, -300, 2_500, 6_000])),
            26..=36 => {
                let target = if self.one_in(3) { Some(node) } else { None };
                Action::Migrate(agent, target, self.pick([MigrationMode::Live, MigrationMode::StopStart]))
            }
            37..=38 => Action::AbortMigration(agent),
            41 => Action::EndAgent(agent),
            42..=43 => Action::Leave(node),
            // Long enough for the node to resign.
            44..=45 => {
                let from = NodeSet::of(&[node.0]);
                // Bit 0 stands for the clients, so this is the set of all nodes.
                let to = NodeSet(!1);
                let duration = self.millis_between(3_000, 9_000);
                Action::Disturb(Disturbance {
                    from,
                    to,
                    both_ways: true,
                    traffic: Traffic::Data,
                    delay: None,
                    duration,
                })
            }
            46..=48 => Action::AdvanceClocks(TimeDelta::from_secs(self.pick([60, 360, 660, 660]))),
            49..=50 => Action::Upgrade(node),
            // n1 issues the tokens.
            39 if node.0 > 1 => Action::Quarantine(node),
            _ => Action::Join(if self.one_in(4) { Invitation::Stolen } else { Invitation::Valid }),
        }
    }
}

/// Generates a script with four to seven low-capacity nodes, and 8 to 20 faults and commands within twelve seconds.
/// Half of the scripts also have membership changes, and a third have relays. Each has up to four disk stalls.
#[must_use]
pub fn heavy(seed: u64) -> Script {
    guards::add_faults(super::voters::add_membership_changes(random_script(seed)))
}

/// Returns the number of faults and commands in a script, from 8 to 20.
fn step_count(seed: u64) -> u64 {
    8 + seed % 13
}

/// Generates an agent whose data node and related agent may not exist.
fn random_spec(rng: &mut ScriptRng, number: u32, node_count: u32) -> Spec {
    let zone = if rng.one_in(3) { Some(Zone(1)) } else { None };
    let data = vec![NodeId(rng.number_between(1, node_count + 3))];
    let related = vec![AgentId(rng.number_between(1, 8).into())];
    let need = resources_for(rng.pick([1, 1, 2]));
    let replicas = rng.pick([1, 1, 1, 2, 3]);
    Spec { need, replicas, zone, data, related, ..counter_spec(number) }
}

fn random_script(seed: u64) -> Script {
    let mut rng = ScriptRng(Rng::new(seed, 2));
    let node_count = rng.number_between(4, 7);
    let agent_count = rng.number_between(1, 4);
    let voter_count = if node_count > 4 && rng.one_in(5) { 5 } else { 3 };
    let first_data_voter = rng.number_between(1, node_count - 2);

    let mut specs: Vec<Spec> = (1..=agent_count).map(|number| random_spec(&mut rng, number, node_count)).collect();
    let data_node = NodeId(node_count);
    specs[0].data = vec![data_node];

    let mut steps = Vec::new();
    for _ in 0..step_count(seed) {
        let time = Time(0) + rng.millis_between(2_000, 14_000);
        let when = if rng.one_in(6) {
            When::During(rng.pick(MigrationStep::ALL), rng.millis_between(0, 10), time)
        } else {
            When::At(time)
        };
        steps.push((when, rng.random_action(node_count, agent_count, data_node)));
    }

    let sessions = if rng.one_in(4) { 1 } else { MAX_SESSIONS };
    let script = Script {
        seed,
        founders: (0..node_count).map(|index| (Zone(index % 3 + 1), resources_for(rng.number_between(1, 3)))).collect(),
        cluster_voters: (1..=voter_count).map(NodeId).collect(),
        data_voters: (first_data_voter..first_data_voter + 3).map(NodeId).collect(),
        edges: Vec::new(),
        topology: Some(rng.pick([Topology::Mesh, Topology::HubAndSpoke, Topology::HubAndSpoke, Topology::Gossip])),
        latency: (TimeDelta(200), rng.millis_between(1, 40)),
        loss_ppm: rng.pick([0, 5_000, 30_000]),
        sync_latency: (TimeDelta(0), TimeDelta(0)),
        clocks_drift: true,
        uploads_program: false,
        callers: Vec::new(),
        agents: specs,
        // The first agent has a writer and a reader, which may stick to different hosts.
        clients: vec![
            (AgentId(1), WRITE_ONLY),
            (AgentId(1), READ_ONLY),
            (AgentId(if sessions == 1 { 1 } else { agent_count.into() }), HALF_READS),
        ],
        sessions,
        routes: Vec::new(),
        mailbox_bytes: MAILBOX_BYTES,
        outdated_nodes: if rng.one_in(4) { NodeSet::of(&[1, node_count]) } else { NodeSet(0) },
        has_directory: false,
        steps,
        assertion: None,
        regions: Vec::new(),
    };
    if seed % 3 == 2 { with_relays(script) } else { script }
}

/// Turns some agents into relays. Their routes may fork, loop back, and end at the device or at an unknown receiver.
fn with_relays(mut script: Script) -> Script {
    let mut rng = ScriptRng(Rng::new(script.seed, 7));
    let agent_count = script.agents.len() as u32;
    let first_relay = rng.number_between(1, agent_count);
    let relays: Vec<u32> = (1..=agent_count).filter(|number| *number == first_relay || rng.one_in(2)).collect();
    for (number, spec) in (1..).zip(&mut script.agents).filter(|(number, _)| relays.contains(number)) {
        let Spec { name, program, .. } = named::relay_spec(number);
        spec.name = name;
        spec.program = program;
        script.clients.push((AgentId(number.into()), WRITE_ONLY));
    }

    for relay in &relays {
        for _ in 0..ROUTES_PER_RELAY {
            let route = random_route(&mut rng, &script.agents, &relays);
            script.routes.push((AgentId((*relay).into()), route));
        }
    }
    Script { mailbox_bytes: rng.pick([256, 512, 2_048]), ..script }
}

/// Generates a route of one to four hops, each with one or two receivers. `relays` are agent numbers.
fn random_route(rng: &mut ScriptRng, agents: &[Spec], relays: &[u32]) -> String {
    let name_of = |number: u32| agents[number as usize - 1].name.as_str();
    let mut route = String::new();
    let hops = rng.number_between(1, 4);
    for hop in 1..=hops {
        let has_two_receivers = rng.number_between(0, 1) == 0;
        let separators = if has_two_receivers { ", " } else { " " };
        for separator in separators.chars() {
            let receiver = match rng.number_between(1, 40) {
                1 => "nobody",
                2..=8 => DEVICE,
                _ if hop == hops => name_of(rng.number_between(1, agents.len() as u32)),
                _ => name_of(relays[rng.0.below(relays.len() as u64) as usize]),
            };
            route.push_str(receiver);
            route.push(separator);
        }
    }
    route
}

/// Generates a script with three or four regions, with heavy faults both within each region and in the global group.
#[must_use]
pub fn regions(seed: u64) -> Script {
    // Give every node capacity for the global agents, because a region does not return agents that it cannot place.
    let small_resources = |agents: u32| Resources { cpu_milli: agents, memory_mib: agents };
    let mut rng = ScriptRng(Rng::new(seed, 6));
    let region_count = rng.number_between(3, 4);
    let agent_count = rng.number_between(1, 3);
    let lost_region = rng.number_between(1, 24);

    let mut regions = Vec::new();
    for number in 1..=region_count {
        let mut region = super::voters::add_membership_changes(random_script(rng.0.bits()));
        for (_, capacity) in &mut region.founders {
            *capacity = capacity.saturating_add(small_resources(8));
        }
        // A gateway knows only the initial voters of its region.
        region
            .steps
            .retain(|(_, action)| !matches!(action, Action::Promote(_) | Action::Demote(_) | Action::LoseDisk(_)));
        region.steps.truncate(6);
        region = guards::add_faults(region);
        if number == lost_region {
            let time = When::At(Time(0) + rng.millis_between(2_000, 10_000));
            region.steps = region.cluster_voters.iter().map(|voter| (time, Action::Crash(*voter, FOREVER))).collect();
        }
        regions.push(region);
    }

    let to_global = |agent: AgentId| AgentId::global(agent.0 as u32);
    let mut steps = Vec::new();
    for _ in 0..step_count(seed) {
        let action = match rng.random_action(region_count, agent_count, NodeId(region_count)) {
            Action::Migrate(agent, to, mode) => Action::Migrate(to_global(agent), to, mode),
            Action::AbortMigration(agent) => Action::AbortMigration(to_global(agent)),
            Action::EndAgent(agent) => Action::EndAgent(to_global(agent)),
            // A new gateway would have no region, and one voter must stay up to process the data tasks.
            Action::Join(_) | Action::Quarantine(NodeId(..=3)) => continue,
            action => action,
        };
        steps.push((When::At(Time(0) + rng.millis_between(2_000, 14_000)), action));
    }

    let spec = |number| Spec {
        need: small_resources(1),
        replicas: rng.pick([1, 1, 2]),
        data: vec![NodeId(region_count)],
        ..counter_spec(number)
    };
    guards::add_faults(Script {
        seed,
        agents: (1..=agent_count).map(spec).collect(),
        founders: (1..=region_count).map(|region| (Zone(region), small_resources(rng.number_between(1, 3)))).collect(),
        latency: (TimeDelta::from_millis(5), rng.millis_between(10, 80)),
        loss_ppm: rng.pick([0, 5_000, 30_000]),
        clocks_drift: true,
        clients: vec![
            (AgentId::global(1), WRITE_ONLY),
            (AgentId::global(1), READ_ONLY),
            (AgentId::global(agent_count), HALF_READS),
        ],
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
    let start_time = Time(0) + rng.millis_between(2_000, 2_300);
    let mode = rng.pick([MigrationMode::Live, MigrationMode::StopStart]);
    let mut steps = vec![(When::At(start_time), Action::Migrate(AgentId(1), Some(TARGET), mode))];
    for (node, step) in [(SOURCE, source), (TARGET, target)] {
        let delay = if rng.one_in(3) { TimeDelta(0) } else { rng.millis_between(0, 12) };
        let duration = if rng.one_in(4) { FOREVER } else { rng.millis_between(20, 4_000) };
        let latest = start_time + rng.millis_between(1_000, 4_000);
        if let Some(step) = step {
            steps.push((When::During(step, delay, latest), Action::Crash(node, duration)));
        }
    }

    let mut script =
        Script { seed, steps, clocks_drift: true, topology: Some(Topology::HubAndSpoke), ..named::fault_free() };
    if rng.one_in(2) {
        let (first, second) = rng.pick([(SOURCE, TARGET), (TARGET, SOURCE)]);
        script.cluster_voters = vec![NodeId(1), NodeId(2), first];
        script.data_voters = vec![NodeId(2), NodeId(3), second];
    }
    script
}
