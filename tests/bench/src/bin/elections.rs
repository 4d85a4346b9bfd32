//! Measures failover time, and whether a partially connected follower disrupts a healthy cluster.
//!
//! `cargo run --release -p quorumscope-bench --bin elections -- [RUNS]` prints two lines. Each run has its own seed,
//! five nodes, link latencies of 5 to 15 ms, default settings and no message loss:
//! * The leader crashes at a random time. The result is the virtual time until another node is leader.
//! * All links of a follower are cut in one direction for five seconds, alternately inbound and outbound. The result is
//!   the number of runs in which the leader steps down or any node's term increases.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_lab::scenario::{Links, ProtocolName, Run, Scenario, Selector, Step, StepCommand};

const RUNS: u64 = 10_000;
const NODES: u32 = 5;

/// By this time a stable leader exists, for every seed.
const STABLE_AT: Time = Time(3_000_000);

fn scenario(seed: u64, until: Time, steps: Vec<Step>) -> Scenario {
    let mut scenario = Scenario::new(ProtocolName::Raft, NODES, seed);
    scenario.network.latency = (TimeDelta::from_millis(5), TimeDelta::from_millis(15));
    (scenario.until, scenario.steps) = (until, steps);
    scenario
}

fn begin(scenario: &Scenario) -> Run {
    let mut run = Run::new(scenario).expect("default settings can run");
    run.set_recording(false);
    run
}

/// Returns the virtual time from a leader's crash until the next leader is elected.
fn without_leader(seed: u64) -> TimeDelta {
    let at = Time(STABLE_AT.0 + Rng::new(seed, 1).below(1_000_000));
    let crash = Step::new(at, StepCommand::Crash(vec![Selector::Leader]));
    let mut run = begin(&scenario(seed, Time(at.0 + 60_000_000), vec![crash]));
    run.run_until(Time(at.0 - 1));
    let old = run.leader();
    assert!(old.is_some(), "seed {seed}: no leader before the crash");
    while run.leader().is_none() || run.leader() == old {
        assert!(run.step(), "seed {seed}: no leader within a minute");
    }
    TimeDelta(run.simulation().now().0 - at.0)
}

/// Whether a one-way partition of a follower changes the leader or any node's term.
fn is_disturbed(seed: u64) -> bool {
    let (lonely, rest) = (vec![Selector::Bound("lonely".into())], vec![Selector::Rest]);
    let (from, to) = if seed.is_multiple_of(2) { (rest, lonely) } else { (lonely, rest) };
    let mut cut = Step::new(STABLE_AT, StepCommand::Cut(Links::one_way(from, to)));
    cut.bind = vec![("lonely".into(), Selector::AnyFollower)];
    let heal = Step::new(Time(STABLE_AT.0 + 5_000_000), StepCommand::Heal);
    let until = Time(STABLE_AT.0 + 7_000_000);
    let mut run = begin(&scenario(seed, until, vec![cut, heal]));
    run.run_until(Time(STABLE_AT.0 - 1));
    let reign = |run: &Run| -> (Option<NodeId>, Vec<u64>) {
        let term = |node: u32| run.simulation().node(NodeId(node)).map_or(0, |state| state.status.term.0);
        (run.leader(), (1..=NODES).map(term).collect())
    };
    let before = reign(&run);
    assert!(before.0.is_some(), "seed {seed}: no leader before the cut");
    while run.step() {
        if reign(&run) != before {
            return true;
        }
    }
    false
}

fn main() {
    let runs = std::env::args().nth(1).map_or(RUNS, |word| word.parse().expect("a number of runs"));
    let mut gaps: Vec<TimeDelta> = (0..runs).map(without_leader).collect();
    gaps.sort_unstable();
    let at = |percent: usize| gaps[(gaps.len() * percent / 100).min(gaps.len() - 1)].0 as f64 / 1_000.0;
    println!(
        "new leader after a crash, {runs} runs: p50 {:.1} ms, p99 {:.1} ms, longest {:.1} ms",
        at(50),
        at(99),
        at(100)
    );
    let disturbed = (0..runs).filter(|seed| is_disturbed(*seed)).count();
    println!("a follower cut off in one direction, {runs} runs: {disturbed} leaders disturbed");
}
