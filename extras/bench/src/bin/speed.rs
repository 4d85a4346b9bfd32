//! Measures the simulator's native throughput in events per second.
//!
//! `cargo run --release -p quorumscope-bench --bin speed`

use std::time::Instant;

use quorumscope_core::rules::Switches;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Time, TimeDelta};
use quorumscope_lab::protocols::{ProtocolName, Settings};
use quorumscope_lab::sim::{ClientSetup, MachineSetup, Network, Setup, Simulation, Workload};

/// The number of runs for each configuration, and the length of each.
const SEEDS: u64 = 100;
const VIRTUAL_SECONDS: u64 = 30;

fn main() {
    for (nodes, is_checking, is_recording) in [(3, true, false), (5, false, false), (5, true, false), (5, true, true)] {
        let start = Instant::now();
        let mut events = 0;
        for seed in 0..SEEDS {
            let node_ids: Vec<_> = (1..=nodes).map(NodeId).collect();
            let workload = Workload::new(u32::MAX, 5, (TimeDelta(0), TimeDelta(50_000)));
            let client = |id| ClientSetup { workload: Some(workload), ..ClientSetup::manual(ClientId(id)) };
            let mut simulation = Simulation::new(Setup {
                name: "speed".into(),
                protocol: ProtocolName::Raft,
                settings: Settings::default(),
                voters: node_ids.clone(),
                rules: Switches::all_on(),
                signer: Default::default(),
                zones: Vec::new(),
                names: Default::default(),
                nodes: node_ids,
                clients: (1..=3).map(client).collect(),
                seed,
                network: Network { drop_ppm: 10_000, duplicate_ppm: 10_000, ..Network::default() },
                disk: (TimeDelta(200), TimeDelta(2_000)),
                machine: MachineSetup::default(),
                node_overrides: Vec::new(),
                committed: LogIndex(0),
            })
            .expect("valid");

            simulation.set_recording(is_recording);
            simulation.set_checking(is_checking);
            for second in 1..=VIRTUAL_SECONDS {
                simulation.run_until(Time(second * 1_000_000));
                drop(simulation.take_records());
            }
            assert_eq!(simulation.violations(), []);
            events += simulation.events();
        }
        let seconds = start.elapsed().as_secs_f64();
        println!(
            "{nodes} nodes, checking {is_checking}, recording {is_recording}: {events} events, {:.0} a second",
            events as f64 / seconds
        );
    }
}
