//! Generates the scenario of one seed: the faults, and the times at which clients send the application's commands.

use core::fmt::Debug;

use quorumscope_core::driver::DEFAULT_TIMEOUT;
use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::user::encode_command;
use quorumscope_core::rng::Rng;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{ClientId, Time, TimeDelta};

use super::{Generator, describe};
use crate::protocols::ProtocolName;
use crate::scenario::profile::{FaultPlan, Profile, SHORTEST_RUN, generate};
use crate::scenario::{MAX_NODES, Scenario, Step, StepCommand};

/// The RNG streams for the application's generator, and for the times and clients of its commands.
const COMMAND_RNG_STREAM: u64 = 0x_A991;
const TIMING_RNG_STREAM: u64 = 0x_A992;

/// The last command and the end of the run, in percent of a generated scenario. Its faults end at 60 %.
const LAST_COMMAND_PERCENT: u64 = 65;
const END_PERCENT: u64 = 75;

/// The number of entries between two snapshots of Raft. The other protocols' sweeps already use 8 to 12.
const SNAPSHOT_THRESHOLD: u32 = 12;

/// The size of a snapshot chunk. The sweeps' tiny chunks would keep a larger state from ever being installed.
const CHUNK_BYTES: u32 = 16 << 10;

/// The settings that all runs of a test share.
#[derive(Clone, Debug)]
pub(super) struct Options {
    pub(super) protocol: ProtocolName,
    /// `None` selects the smallest cluster that tolerates one faulty node.
    pub(super) nodes: Option<u32>,
    pub(super) commands: u32,
    /// Lets our own tests show that the checks detect a broken protocol.
    pub(super) rules_off: Vec<Rule>,
}

impl Default for Options {
    fn default() -> Self {
        Self { protocol: ProtocolName::Raft, nodes: None, commands: 200, rules_off: Vec::new() }
    }
}

/// Generates the scenario of `seed`. An error explains why the test is invalid.
pub(super) fn scenario<S: StateMachine<Command: Debug>>(
    options: &Options,
    generate_command: &Generator<S>,
    seed: u64,
) -> Result<Scenario, String> {
    let nodes = options.nodes.unwrap_or(if options.protocol.signs() { 4 } else { 3 });
    if !(1..=MAX_NODES).contains(&nodes) {
        return Err(format!("the number of nodes must be from 1 to {MAX_NODES}, but is {nodes}"));
    }
    let plan = plan();
    let mut scenario = generate(options.protocol, nodes, seed, &plan, SHORTEST_RUN, &options.rules_off);
    scenario.name = format!("{}, seed {seed}", S::name());

    // Remove the key-value store's commands.
    scenario.steps.retain(|step| !matches!(step.command, Some(StepCommand::Propose { .. })));
    for client in &mut scenario.clients {
        client.workload = None;
        client.driver = true;
        client.timeout = TimeDelta::from_secs(DEFAULT_TIMEOUT.as_secs());
    }

    let percent = scenario.until.0 / 100;
    let mut command_rng = Rng::new(seed, COMMAND_RNG_STREAM);
    let mut timing_rng = Rng::new(seed, TIMING_RNG_STREAM);
    for _ in 0..options.commands {
        let command = generate_command(&mut command_rng);
        let operation = encode_command::<S>(&command, &describe::label(&command))
            .map_err(|error| format!("the command {command:?} of seed {seed} cannot be encoded: {error}"))?;
        let at = Time(timing_rng.below(percent * LAST_COMMAND_PERCENT));
        let client = ClientId(1 + timing_rng.below(plan.clients));
        scenario
            .steps
            .push(Step::new(at, StepCommand::Ask { client, to: None, operation, class: None, consistency: None }));
    }
    scenario.steps.sort_by_key(|step| step.at);
    scenario.end_at(Time(percent * END_PERCENT));
    Ok(scenario)
}

/// Faults that make nodes restart, fall behind and install snapshots, and that make drivers retry.
fn plan() -> FaultPlan {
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
    // As on a native node.
    settings.pbft.complain_on_timeout = true;
    settings.hybrid.bft.complain_on_timeout = true;
    plan
}
