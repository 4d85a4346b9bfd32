//! A Raft cluster that receives random commands, valid or not.

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft::{SnapshotConfig, Switches};
use quorumscope_core::record::{Command, Direction, Endpoint};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RecordId, Time, TimeDelta};

use crate::protocols::{ProtocolName, Settings};
use crate::sim::{ClientSetup, MachineSetup, Network, Setup, Simulation, Workload};

/// The RNG stream of the random commands.
const COMMAND_RNG_STREAM: u64 = 99;

/// The probability that a random command follows an event, in parts per million.
const COMMAND_PPM: u32 = 25_000;

/// Three Raft nodes with small snapshots on a lossy network, with an interactive client and one with a workload.
#[must_use]
pub fn lossy_raft_setup(seed: u64) -> Setup {
    let nodes: Vec<_> = (1..=3).map(NodeId).collect();
    let workload = Workload::new(200, 3, (TimeDelta(1_000), TimeDelta(20_000)));
    let client = |id| ClientSetup::manual(ClientId(id));
    let snapshots = SnapshotConfig { threshold: 20, retained_entries: 3, chunk_bytes: 64, ..SnapshotConfig::default() };
    let mut settings = Settings::default();
    settings.raft.config.snapshots = snapshots;
    Setup {
        name: "test".into(),
        protocol: ProtocolName::Raft,
        settings,
        voters: nodes.clone(),
        rules: Switches::all_on(),
        signer: Default::default(),
        zones: Vec::new(),
        names: Default::default(),
        nodes,
        clients: vec![client(1), ClientSetup { workload: Some(workload), ..client(2) }],
        seed,
        network: Network { drop_ppm: 20_000, duplicate_ppm: 20_000, ..Network::default() },
        disk: (TimeDelta(500), TimeDelta(15_000)),
        machine: MachineSetup::default(),
        node_overrides: Vec::new(),
        committed: LogIndex(0),
    }
}

/// A simulation of [`lossy_raft_setup`].
#[must_use]
pub fn new_simulation(seed: u64) -> Simulation {
    Simulation::new(lossy_raft_setup(seed)).expect("a valid setup")
}

/// Generates a random command, which may be invalid in the current state.
fn random_command(rng: &mut Rng, simulation: &Simulation) -> Command {
    let node = |rng: &mut Rng| NodeId(u32::try_from(rng.below(3)).unwrap_or(0) + 1);
    let messages: Vec<RecordId> = simulation.messages_in_flight().collect();
    let message = |rng: &mut Rng| {
        let position = usize::try_from(rng.below(messages.len() as u64)).unwrap_or(0);
        messages.get(position).copied().unwrap_or_default()
    };
    let endpoint = |rng: &mut Rng| match rng.below(4) {
        0 => Endpoint::Client(ClientId(rng.below(2) + 1)),
        _ => Endpoint::Node(node(rng)),
    };
    match rng.below(34) {
        0 | 1 => Command::Crash(node(rng)),
        2..=5 => Command::Restart(node(rng)),
        6 => Command::Pause(node(rng)),
        7 | 8 => Command::Resume(node(rng)),
        9 => Command::Timeout(node(rng)),
        10 => Command::Cut(Direction { from: endpoint(rng), to: endpoint(rng) }),
        11 => Command::Partition(vec![vec![node(rng)]]),
        12 | 13 => Command::Heal,
        14 => Command::Hold(message(rng)),
        15 => Command::Drop(message(rng)),
        16 | 17 => Command::Deliver(message(rng)),
        18 => Command::Duplicate(message(rng)),
        19 => Command::Skew { node: node(rng), by: TimeDelta(rng.below(200_000)) },
        20 => Command::Drift { node: node(rng), rate_ppm: 900_000 + u32::try_from(rng.below(200_000)).unwrap_or(0) },
        21 => Command::Disk { node: node(rng), latency: (TimeDelta(500), TimeDelta(1_000 + rng.below(30_000))) },
        22 => Command::LoseDisk(node(rng)),
        24 | 25 => Command::Snapshot(node(rng)),
        23 => Command::HealLink(Direction { from: endpoint(rng), to: endpoint(rng) }),
        26..=28 => {
            let nodes = vec![node(rng)];
            let mut change = MembershipChange::default();
            match rng.below(5) {
                0 => change.add = nodes,
                1 => change.promote = nodes,
                2 => change.remove = nodes,
                3 => change.observe = nodes,
                _ => change.demote = nodes,
            }
            Command::Reconfigure { node: node(rng), change }
        }
        29 | 30 => Command::Transfer { from: node(rng), to: node(rng) },
        31 | 32 => {
            // This test makes clocks jump, so lease reads would be unsafe.
            let consistency = if rng.below(3) == 0 { ReadConsistency::Stale } else { ReadConsistency::Index };
            Command::Read { to: Some(node(rng)), consistency, query: Operation::Get { key: "hand".into() }.encode() }
        }
        _ => {
            let value = rng.bits().to_string();
            let operation = Operation::Set { key: "hand".into(), value }.encode();
            Command::Propose { to: Some(node(rng)), operation }
        }
    }
}

/// Runs with random faults until `until`, calling `observe` after each event and each command.
pub fn run_with_faults(simulation: &mut Simulation, seed: u64, until: Time, mut observe: impl FnMut(&mut Simulation)) {
    let mut rng = Rng::new(seed, COMMAND_RNG_STREAM);
    observe(simulation);
    while simulation.now() < until && simulation.step() {
        observe(simulation);
        if rng.chance_ppm(COMMAND_PPM) {
            let command = random_command(&mut rng, simulation);
            // An invalid command changes nothing.
            let _ = simulation.command(&command);
            observe(simulation);
        }
    }
}
