//! Measures failover time, and whether a partially connected follower disrupts a healthy cluster.
//!
//! `cargo run --release --manifest-path extras/bench/Cargo.toml --bin elections -- [RUNS]` prints two lines. Each run has its own seed,
//! five nodes, link latencies of 5 to 15 ms, default settings and no message loss:
//! * The leader crashes at a random time. The result is the virtual time until another node is leader.
//! * All links of a follower are cut in one direction for five seconds, alternately inbound and outbound. The result is
//!   the number of runs in which the leader steps down or any node's term increases.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_lab::scenario::{Links, ProtocolName, Run, Scenario, Selector, Step, StepCommand};

const DEFAULT_RUNS: u64 = 10_000;
const NODES: u32 = 5;

/// By this time a stable leader exists, for every seed.
const STABLE_AT: Time = Time(3_000_000);

fn scenario(seed: u64, until: Time, steps: Vec<Step>) -> Scenario {
    let mut scenario = Scenario::new(ProtocolName::Raft, NODES, seed);
    scenario.network.latency = (TimeDelta::from_millis(5), TimeDelta::from_millis(15));
    scenario.until = until;
    scenario.steps = steps;
    scenario
}

fn start_run(scenario: &Scenario) -> Run {
    let mut run = Run::new(scenario).expect("default settings can run");
    run.set_recording(false);
    run
}

/// Returns the virtual time from a leader's crash until the next leader is elected.
fn failover_time(seed: u64) -> TimeDelta {
    let crash_time = Time(STABLE_AT.0 + Rng::new(seed, 1).below(1_000_000));
    let crash = Step::new(crash_time, StepCommand::Crash(vec![Selector::Leader]));
    let mut run = start_run(&scenario(seed, Time(crash_time.0 + 60_000_000), vec![crash]));
    run.run_until(Time(crash_time.0 - 1));
    let old_leader = run.leader();
    assert!(old_leader.is_some(), "seed {seed}: no leader before the crash");
    while run.leader().is_none() || run.leader() == old_leader {
        assert!(run.step(), "seed {seed}: no leader within a minute");
    }
    TimeDelta(run.simulation().now().0 - crash_time.0)
}

/// Whether a one-way partition of a follower changes the leader or any node's term.
fn is_disturbed(seed: u64) -> bool {
    let isolated = vec![Selector::Bound("lonely".into())];
    let other_nodes = vec![Selector::Rest];
    let (from, to) = if seed.is_multiple_of(2) { (other_nodes, isolated) } else { (isolated, other_nodes) };
    let mut cut = Step::new(STABLE_AT, StepCommand::Cut(Links::one_way(from, to)));
    cut.bind = vec![("lonely".into(), Selector::AnyFollower)];
    let heal = Step::new(Time(STABLE_AT.0 + 5_000_000), StepCommand::Heal);
    let until = Time(STABLE_AT.0 + 7_000_000);
    let mut run = start_run(&scenario(seed, until, vec![cut, heal]));

    run.run_until(Time(STABLE_AT.0 - 1));
    let leader_and_terms = |run: &Run| -> (Option<NodeId>, Vec<u64>) {
        let term = |node: u32| run.simulation().node(NodeId(node)).map_or(0, |state| state.status.term.0);
        (run.leader(), (1..=NODES).map(term).collect())
    };
    let state_before_cut = leader_and_terms(&run);
    assert!(run.leader().is_some(), "seed {seed}: no leader before the cut");
    while run.step() {
        if leader_and_terms(&run) != state_before_cut {
            return true;
        }
    }
    false
}

fn main() {
    let runs = std::env::args().nth(1).map_or(DEFAULT_RUNS, |word| word.parse().expect("a number of runs"));
    let mut failover_times: Vec<TimeDelta> = (0..runs).map(failover_time).collect();
    failover_times.sort_unstable();
    let percentile_ms = |percent: usize| {
        failover_times[(failover_times.len() * percent / 100).min(failover_times.len() - 1)].0 as f64 / 1_000.0
    };
    println!(
        "new leader after a crash, {runs} runs: p50 {:.1} ms, p99 {:.1} ms, longest {:.1} ms",
        percentile_ms(50),
        percentile_ms(99),
        percentile_ms(100)
    );
    let disturbed_runs = (0..runs).filter(|seed| is_disturbed(*seed)).count();
    println!("a follower cut off in one direction, {runs} runs: {disturbed_runs} leaders disturbed");
}
