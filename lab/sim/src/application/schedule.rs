//! Generates the scenario of one seed: the faults, and the times at which clients send the application's commands.

use core::fmt::Debug;

use bytes::Bytes;
use quorumscope_core::driver::DEFAULT_TIMEOUT;
use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::user::encode_command;
use quorumscope_core::rng::Rng;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{ClientId, NodeId, Time, TimeDelta};

use super::describe;
use crate::protocols::ProtocolName;
use crate::scenario::profile::{FaultPlan, Profile, SHORTEST_RUN, generate};
use crate::scenario::{MAX_NODES, Scenario, Step, StepCommand};
use crate::sim::ClientSetup;

/// The RNG streams for the application's generator, and for the times and clients of its commands.
const COMMAND_RNG_STREAM: u64 = 0x_A991;
const TIMING_RNG_STREAM: u64 = 0x_A992;

/// The RNG stream for the old version's generator, and for the order of the restarts.
const UPGRADE_RNG_STREAM: u64 = 0x_A993;

/// The last command and the end of the run, in percent of a generated scenario. Its faults end at 60 %.
const LAST_COMMAND_PERCENT: u64 = 65;
const END_PERCENT: u64 = 75;

/// The last command in percent of a user's scenario, which runs to its end.
const LAST_SCRIPTED_COMMAND_PERCENT: u64 = 90;

/// The period of an upgrade's restarts, and its last command, in percent. Faults may delay the activation until they
/// end, so such a run has its full length.
const RESTART_PERCENT: core::ops::Range<u64> = 15..45;
const LAST_UPGRADE_COMMAND_PERCENT: u64 = 85;

/// The number of entries between two snapshots of Raft. The other protocols' sweeps already use 8 to 12.
const SNAPSHOT_THRESHOLD: u32 = 12;

/// The size of a snapshot chunk. The sweeps' tiny chunks would keep a larger state from ever being installed.
const CHUNK_BYTES: u32 = 16 << 10;

/// The settings that all runs of a test share.
#[derive(Clone, Debug)]
pub(super) struct Options {
    /// The text of the user's scenario. `None` generates one for each seed.
    pub(super) scenario: Option<String>,
    /// `None` selects Raft.
    pub(super) protocol: Option<ProtocolName>,
    /// `None` selects the smallest cluster that tolerates one faulty node.
    pub(super) nodes: Option<u32>,
    pub(super) commands: u32,
    /// Lets our own tests show that the checks detect a broken protocol.
    pub(super) rules_off: Vec<Rule>,
}

impl Default for Options {
    fn default() -> Self {
        Self { scenario: None, protocol: None, nodes: None, commands: 200, rules_off: Vec::new() }
    }
}

/// Returns a random encoded command, or explains why it cannot be encoded.
pub(super) type Generator = Box<dyn Fn(&mut Rng) -> Result<Bytes, String>>;

/// A command that a client sends.
pub(super) struct Request {
    pub(super) at: Time,
    pub(super) client: ClientId,
    pub(super) command: Bytes,
}

/// The part of a run that depends on the progress of an upgrade, and so cannot be steps of its scenario.
pub(super) struct UpgradePlan {
    /// Earliest first, each with the command to send instead if the node still runs the old binary.
    pub(super) requests: Vec<(Request, Bytes)>,
    pub(super) restarts: Vec<(NodeId, Time)>,
}

pub(super) fn encoding_generator<S: StateMachine<Command: Debug>>(
    generate: impl Fn(&mut Rng) -> S::Command + 'static,
) -> Generator {
    Box::new(move |rng| {
        let command = generate(rng);
        encode_command::<S>(&command, &describe::label(&command))
            .map_err(|error| format!("the command {command:?} cannot be encoded: {error}"))
    })
}

/// Returns the scenario of `seed`, without commands. An error explains why the test is invalid.
pub(super) fn fault_scenario(name: &str, options: &Options, seed: u64) -> Result<Scenario, String> {
    let mut scenario = match &options.scenario {
        Some(toml) => read_faults(toml, options, seed)?,
        None => generate_faults(options, seed)?,
    };
    scenario.name = format!("{name}, seed {seed}");
    for client in &mut scenario.clients {
        client.workload = None;
        client.driver = true;
        client.one_off = false;
        client.timeout = TimeDelta::from_secs(DEFAULT_TIMEOUT.as_secs());
    }
    Ok(scenario)
}

fn generate_faults(options: &Options, seed: u64) -> Result<Scenario, String> {
    let protocol = options.protocol.unwrap_or(ProtocolName::Raft);
    let smallest_fault_tolerant_size = if protocol.is_bft() { 4 } else { 3 };
    let nodes = options.nodes.unwrap_or(smallest_fault_tolerant_size);
    if !(1..=MAX_NODES).contains(&nodes) {
        return Err(format!("the number of nodes must be from 1 to {MAX_NODES}, but is {nodes}"));
    }

    let mut scenario = generate(protocol, nodes, seed, &fault_plan(), SHORTEST_RUN, &options.rules_off);
    // Remove the key-value store's commands.
    scenario.steps.retain(|step| !matches!(step.command, Some(StepCommand::Propose { .. })));
    Ok(scenario)
}

fn read_faults(toml: &str, options: &Options, seed: u64) -> Result<Scenario, String> {
    let mut scenario = Scenario::from_toml(toml).map_err(|error| format!("the scenario is invalid: {error}"))?;
    let nodes = scenario.nodes.len() as u32;
    if options.protocol.is_some_and(|protocol| protocol != scenario.protocol)
        || options.nodes.is_some_and(|count| count != nodes)
    {
        let protocol = scenario.protocol.name();
        return Err(format!(
            "the scenario runs {protocol} on {nodes} nodes; remove the calls of `protocol` and `nodes`"
        ));
    }

    // A step stays without its request, because later steps may wait for it or use its names.
    for step in &mut scenario.steps {
        step.expect.clear();
        match step.command {
            Some(StepCommand::Byzantine { .. }) => return Err("the scenario has a Byzantine node; remove it".into()),
            Some(
                StepCommand::Propose { .. }
                | StepCommand::ProposeAs { .. }
                | StepCommand::Read { .. }
                | StepCommand::Ask { .. },
            ) => step.command = None,
            Some(_) | None => {}
        }
    }
    scenario.expect.clear();
    scenario.seed = seed;
    for client in &mut scenario.clients {
        *client = ClientSetup::manual(client.id);
    }
    // Otherwise a replica that leaves a view alone may never learn the results of its commands.
    scenario.settings.pbft.complain_on_timeout = true;
    scenario.settings.hybrid.bft.complain_on_timeout = true;
    Ok(scenario)
}

/// Completes the scenario of a run with one version.
pub(super) fn add_commands(scenario: &mut Scenario, options: &Options, generate: &Generator) -> Result<(), String> {
    let is_generated = options.scenario.is_none();
    let last_percent = if is_generated { LAST_COMMAND_PERCENT } else { LAST_SCRIPTED_COMMAND_PERCENT };
    for Request { at, client, command } in generate_requests(scenario, options.commands, generate, last_percent)? {
        let step_command = StepCommand::Ask { client, to: None, operation: command, class: None, consistency: None };
        scenario.steps.push(Step::new(at, step_command));
    }
    scenario.steps.sort_by_key(|step| step.at);
    if is_generated {
        scenario.end_at(time_at_percent(scenario, END_PERCENT));
    }
    Ok(())
}

/// Plans the commands and the restarts of a rolling upgrade.
pub(super) fn plan_upgrade(
    scenario: &Scenario,
    count: u32,
    generate_old: &Generator,
    generate_new: &Generator,
) -> Result<UpgradePlan, String> {
    let mut rng = Rng::new(scenario.seed, UPGRADE_RNG_STREAM);
    let mut plan = UpgradePlan { requests: Vec::new(), restarts: Vec::new() };

    // Restart the nodes in random order, at equal intervals within the restart period.
    let first_instant = time_at_percent(scenario, RESTART_PERCENT.start);
    let last_instant = time_at_percent(scenario, RESTART_PERCENT.end);
    let TimeDelta(period_micros) = last_instant - first_instant;
    let interval = TimeDelta(period_micros / scenario.nodes.len() as u64);

    let mut restart_at = first_instant;
    let mut remaining_nodes = scenario.nodes.clone();
    while !remaining_nodes.is_empty() {
        restart_at = restart_at + interval;
        let index = rng.below(remaining_nodes.len() as u64) as usize;
        plan.restarts.push((remaining_nodes.swap_remove(index), restart_at));
    }

    // Pair each request with a command that the old version understands.
    for request in generate_requests(scenario, count, generate_new, LAST_UPGRADE_COMMAND_PERCENT)? {
        let old_command = generate_old(&mut rng)?;
        plan.requests.push((request, old_command));
    }
    plan.requests.sort_by_key(|(request, _)| request.at);
    Ok(plan)
}

/// Generates `count` requests from random clients, at random times in the first `last_percent` of the scenario.
fn generate_requests(
    scenario: &Scenario,
    count: u32,
    generate: &Generator,
    last_percent: u64,
) -> Result<Vec<Request>, String> {
    let seed = scenario.seed;
    let mut command_rng = Rng::new(seed, COMMAND_RNG_STREAM);
    let mut timing_rng = Rng::new(seed, TIMING_RNG_STREAM);

    let mut requests = Vec::new();
    for _ in 0..count {
        let command = generate(&mut command_rng).map_err(|error| format!("with seed {seed}, {error}"))?;
        let Time(end_micros) = time_at_percent(scenario, last_percent);
        let at = Time(timing_rng.below(end_micros));
        let client = scenario.clients[timing_rng.below(scenario.clients.len() as u64) as usize].id;
        requests.push(Request { at, client, command });
    }
    Ok(requests)
}

fn time_at_percent(scenario: &Scenario, percent: u64) -> Time {
    Time(scenario.until.0 / 100 * percent)
}

/// Faults that make nodes restart, fall behind and install snapshots, and that make drivers retry.
fn fault_plan() -> FaultPlan {
    let mut plan = FaultPlan {
        drop_ppm: 30_000,
        duplicate_ppm: 20_000,
        crashes: 4,
        pauses: 1,
        partitions: 2,
        transfers: 0,
        reads: [None; 4],
        ..Profile::Light.plan()
    };

    let settings = &mut plan.settings;
    settings.raft.config.snapshots.threshold = SNAPSHOT_THRESHOLD;
    settings.raft.config.snapshots.chunk_bytes = CHUNK_BYTES;
    settings.paxos.chunk_bytes = CHUNK_BYTES;
    settings.pbft.chunk_bytes = CHUNK_BYTES;
    settings.hotstuff.chunk_bytes = CHUNK_BYTES;
    settings.hybrid.bft.chunk_bytes = CHUNK_BYTES;

    // Replicas complain after a timeout, as they do on a native node.
    settings.pbft.complain_on_timeout = true;
    settings.hybrid.bft.complain_on_timeout = true;
    plan
}
