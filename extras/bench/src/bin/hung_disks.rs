//! Measures how long clients wait when the leader's disk hangs.
//!
//! `cargo run --release -p quorumscope-bench --bin hung_disks -- [RUNS]` prints one line for 3 nodes and one for 5.
//! Each run has its own seed, link latencies of 5 to 15 ms, default settings, no message loss, and three clients that
//! write and read through the log. At a random time, the leader's disk hangs permanently. The result is the virtual
//! time until the first response to a request issued after that.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, Time, TimeDelta};
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario, Selector, Step, StepCommand};
use quorumscope_lab::sim::{ClientSetup, HUNG_LATENCY, Workload};

const DEFAULT_RUNS: u64 = 1_000;

/// By this time a stable leader exists, for every seed.
const STABLE_AT: Time = Time(3_000_000);

/// The run fails if no client is served within this time after the disk hangs.
const TIMEOUT: TimeDelta = TimeDelta::from_secs(30);

fn measure_outage(nodes: u32, seed: u64) -> TimeDelta {
    let hang_time = Time(STABLE_AT.0 + Rng::new(seed, 1).below(1_000_000));
    let mut scenario = Scenario::new(ProtocolName::Raft, nodes, seed);
    scenario.network.latency = (TimeDelta::from_millis(5), TimeDelta::from_millis(15));
    scenario.until = hang_time + TIMEOUT;
    let workload = Workload::new(10_000, 4, (TimeDelta::from_millis(5), TimeDelta::from_millis(50)));
    scenario.clients =
        (1..=3).map(|id| ClientSetup { workload: Some(workload), ..ClientSetup::manual(ClientId(id)) }).collect();
    let hang = StepCommand::Disk { node: vec![Selector::Leader], latency: (HUNG_LATENCY, HUNG_LATENCY) };
    scenario.steps = vec![Step::new(hang_time, hang)];

    let mut run = Run::new(&scenario).expect("default settings can run");
    run.set_recording(false);
    run.run_until(hang_time);
    assert!(run.error().is_none(), "seed {seed}: no leader before the disk hung");
    loop {
        if let Some(first_response) = run.simulation().history().notified_since(hang_time).flatten().min() {
            return TimeDelta(first_response.0 - hang_time.0);
        }
        assert!(run.step(), "{nodes} nodes, seed {seed}: no client is served any more");
    }
}

fn main() {
    let runs = std::env::args().nth(1).map_or(DEFAULT_RUNS, |word| word.parse().expect("a number of runs"));
    for nodes in [3, 5] {
        let mut outages: Vec<TimeDelta> = (0..runs).map(|seed| measure_outage(nodes, seed)).collect();
        outages.sort_unstable();
        let percentile_ms =
            |percent: usize| outages[(outages.len() * percent / 100).min(outages.len() - 1)].0 as f64 / 1_000.0;
        let p50 = percentile_ms(50);
        let p99 = percentile_ms(99);
        let longest = percentile_ms(100);
        println!(
            "the leader's disk hangs, {nodes} nodes, {runs} runs: clients are served again after p50 {p50:.1} ms, p99 {p99:.1} ms, longest {longest:.1} ms"
        );
    }
}
