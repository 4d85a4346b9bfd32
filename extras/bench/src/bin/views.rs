//! Measures the cost of a crashed primary in PBFT and of silent leaders in HotStuff.
//!
//! `cargo run --release -p quorumscope-bench --bin views -- [RUNS] [MINUTES]` prints:
//! * PBFT, with four replicas, 10 ms links, default settings and one seed per run. The primary crashes at a random
//!   time. The result is the virtual time from the first request timeout to the first commit in the new view, in
//!   milliseconds and in link delays.
//! * `HotStuff`, with 10 ms links and 16 continuously active clients, for MINUTES of virtual time. The result is the
//!   committed commands per second with no faults, with any one of four replicas silent, and with any two of seven.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, NodeId, Time, TimeDelta};
use quorumscope_lab::keys::Scheme;
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario, Selector, Step, StepCommand};
use quorumscope_lab::sim::{ClientSetup, Workload};

const DEFAULT_RUNS: u64 = 1_000;
const DEFAULT_MINUTES: u64 = 10;
const LINK_DELAY: TimeDelta = TimeDelta::from_millis(10);

/// By this time the cluster is in a steady state.
const STABLE_AT: Time = Time(3_000_000);

fn scenario(protocol: ProtocolName, nodes: u32, seed: u64, clients: u64, steps: Vec<Step>) -> Scenario {
    let mut scenario = Scenario::new(protocol, nodes, seed);
    scenario.network.latency = (LINK_DELAY, LINK_DELAY);
    scenario.signer = Scheme::Cheap;
    let client_setup = |client| ClientSetup {
        workload: Some(Workload::new(u32::MAX, 16, (TimeDelta(0), LINK_DELAY))),
        ..ClientSetup::manual(ClientId(client))
    };
    scenario.clients = (1..=clients).map(client_setup).collect();
    scenario.steps = steps;
    scenario
}

fn start_run(scenario: &Scenario) -> Run {
    let mut run = Run::new(scenario).expect("default settings can run");
    run.set_recording(false);
    run
}

fn crash_step(crash_time: Time, nodes: &[u32]) -> Step {
    Step::new(crash_time, StepCommand::Crash(nodes.iter().map(|node| Selector::Node(NodeId(*node))).collect()))
}

/// Returns the virtual time from the first request timeout to the next commit.
fn view_change_time(seed: u64) -> TimeDelta {
    let crash_time = Time(STABLE_AT.0 + Rng::new(seed, 1).below(1_000_000));
    let mut scenario = scenario(ProtocolName::Pbft, 4, seed, 3, vec![crash_step(crash_time, &[1])]);
    scenario.until = Time(crash_time.0 + 60_000_000);
    let mut run = start_run(&scenario);
    run.run_until(crash_time);
    let has_changed_view = |run: &Run| {
        (2..=4).any(|node| run.simulation().node(NodeId(node)).is_some_and(|state| state.status.term.0 > 0))
    };
    assert!(!has_changed_view(&run), "seed {seed}: a view change began before the crash");
    while !has_changed_view(&run) {
        assert!(run.step(), "seed {seed}: no view change within a minute");
    }

    let view_change_start = run.simulation().now();
    let committed_before = run.simulation().decided().len();
    while run.simulation().decided().len() == committed_before {
        assert!(run.step(), "seed {seed}: nothing is committed within a minute");
    }
    TimeDelta(run.simulation().now().0 - view_change_start.0)
}

/// Returns the committed commands per second if the nodes in `silent_nodes` are down from the start.
fn throughput(nodes: u32, silent_nodes: &[u32], minutes: u64) -> f64 {
    let steps = if silent_nodes.is_empty() { Vec::new() } else { vec![crash_step(Time(1), silent_nodes)] };
    let mut scenario = scenario(ProtocolName::HotStuff, nodes, 1, 16, steps);
    scenario.until = Time(minutes * 60_000_000);
    let mut run = start_run(&scenario);
    run.run_to_end();
    assert!(run.simulation().violations().is_empty(), "{silent_nodes:?}: {:?}", run.simulation().violations());
    run.simulation().decided().len() as f64 / (minutes * 60) as f64
}

fn main() {
    let numeric_argument = |position: usize, default| {
        std::env::args().nth(position).map_or(default, |word| word.parse().expect("a number"))
    };
    let runs = numeric_argument(1, DEFAULT_RUNS);
    let minutes = numeric_argument(2, DEFAULT_MINUTES);

    let mut times: Vec<TimeDelta> = (0..runs).map(view_change_time).collect();
    times.sort_unstable();
    let percentile_micros = |percent: usize| times[(times.len() * percent / 100).min(times.len() - 1)].0 as f64;
    println!("PBFT, a silent primary of 4, {runs} runs, links of 10 ms: from the first timer to the next commit");
    for (name, percent) in [("p50", 50), ("p99", 99), ("longest", 100)] {
        let micros = percentile_micros(percent);
        println!("  {name:<8}{:>8.1} ms{:>7.1} link delays", micros / 1e3, micros / LINK_DELAY.0 as f64);
    }

    println!("HotStuff, 16 clients, links of 10 ms, {minutes} virtual minutes: committed commands a second");
    for (nodes, silent_count) in [(4, 1), (7, 2)] {
        let fault_free_rate = throughput(nodes, &[], minutes);
        println!("  {nodes} replicas, none silent {fault_free_rate:>8.1}");
        let silent_sets: Vec<Vec<u32>> = match silent_count {
            1 => (1..=nodes).map(|first| vec![first]).collect(),
            _ => (1..=nodes).flat_map(|first| (first + 1..=nodes).map(move |second| vec![first, second])).collect(),
        };
        let mut speeds: Vec<f64> =
            silent_sets.iter().map(|silent_nodes| throughput(nodes, silent_nodes, minutes)).collect();
        speeds.sort_by(f64::total_cmp);
        let slowest = speeds[0];
        let fastest = speeds[speeds.len() - 1];
        println!(
            "  {nodes} replicas, {silent_count} silent, {} positions: {slowest:.1} to {fastest:.1}, {:.0} to {:.0} %",
            speeds.len(),
            100.0 * slowest / fault_free_rate,
            100.0 * fastest / fault_free_rate
        );
        assert!(slowest > 0.0, "every position commits");
    }
}
