//! Measures how quickly each Byzantine attack is detected, and its outcome.
//!
//! `cargo run --release -p quorumscope-bench --bin attacks -- [RUNS]` prints a table for each Byzantine fault-tolerant
//! protocol. Each run has its own seed, four nodes, two clients and link latencies of 1 to 15 ms, and lasts 20 virtual
//! seconds. The leader starts one attack at 2 s. If the attack needs a leader change, the second replica attacks and
//! the first is down from 3 s to 6 s. In the hybrid, such an attack needs a mode switch, so the leader also forges
//! certificates. A false new view needs both, so the second replica does both and the first goes down later.
//!
//! Times are medians in virtual milliseconds since the first malicious message, over the runs in which the event
//! occurred; the share of those runs follows in parentheses. A *sign* is a forged signature seen by an honest replica.
//! *Evidence* is a pair of signed messages that proves misbehaviour.

use quorumscope_core::types::Time;
use quorumscope_lab::adversary::Attack;
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario};
use quorumscope_lab::sim::Coverage;

const RUNS: u64 = 100;

/// The start of a run's final phase, in which clients should be served again.
const FINAL_PHASE: Time = Time(15_000_000);

/// The time at which each event first occurred in a run, and the run's final state.
#[derive(Default)]
struct Outcome {
    attack: Option<Time>,
    sign: Option<Time>,
    low: Option<Time>,
    medium: Option<Time>,
    high: Option<Time>,
    evidence: Option<Time>,
    convicted: Option<Time>,
    switched: Option<Time>,
    returned: Option<Time>,
    is_served: bool,
    is_safe: bool,
}

fn needs_leader_change(attack_kind: Attack) -> bool {
    matches!(attack_kind, Attack::HidePrepared | Attack::FalseNewView | Attack::FalseOpening | Attack::FalseEnd)
}

fn scenario(protocol: ProtocolName, attack_kind: Attack, seed: u64) -> Scenario {
    let is_hybrid = protocol == ProtocolName::Hybrid;
    let outage = |from: u32| {
        format!("[[step]]\nat = \"{from}s\"\ncrash = \"n1\"\n[[step]]\nat = \"{}s\"\nrestart = \"n1\"\n", from + 3)
    };
    let (attacker, extra_attack, outage_steps) = match (needs_leader_change(attack_kind), is_hybrid) {
        (false, _) => ("n1", "", String::new()),
        (true, true) if attack_kind == Attack::FalseNewView => ("n2", ", \"forge\"", outage(5)),
        (true, true) => ("n1", ", \"forge\"", String::new()),
        (true, false) => ("n2", "", outage(3)),
    };
    let threat = if is_hybrid { "[protocol-config]\nthreat_window = \"5s\"\ndwell = \"3s\"\n" } else { "" };
    let text = format!(
        "protocol = \"{}\"\nnodes = 4\nseed = {seed}\nuntil = \"20s\"\nsigner = \"cheap\"\n\
         [network]\nlatency = [\"1ms\", \"15ms\"]\n{threat}\
         [[client]]\nid = \"c1\"\noperations = 1000\nkeys = 2\nthink = \"50ms\"\n[[client]]\nid = \"c2\"\noperations = 1000\nkeys = 2\nthink = \"50ms\"\n\
         [[step]]\nat = \"2s\"\nbyzantine = {{ node = \"{attacker}\", as = [\"{}\"{extra_attack}] }}\n{outage_steps}",
        protocol.name(),
        attack_kind.name(),
    );
    Scenario::from_toml(&text).expect("valid scenario")
}

fn attack(protocol: ProtocolName, attack_kind: Attack, seed: u64) -> Outcome {
    let mut run = Run::new(&scenario(protocol, attack_kind, seed)).expect("valid settings");
    run.set_recording(false);
    let name = attack_kind.counter_name();
    let counter_index = Coverage::NAMES.iter().position(|known| *known == name).expect("each attack has a counter");
    let mut outcome = Outcome::default();
    let mut served_before = 0;
    let mut is_final_phase = false;
    while run.step() {
        let now = run.simulation().now();
        let coverage = run.simulation().coverage();
        let malicious_messages = coverage.iter().nth(counter_index).map_or(0, |(_, count)| count);
        let note_first = |time: &mut Option<Time>, count: u64| {
            if time.is_none() && count > 0 {
                *time = Some(now);
            }
        };
        note_first(&mut outcome.attack, malicious_messages);
        note_first(&mut outcome.sign, coverage.forged);
        note_first(&mut outcome.low, coverage.threat_low);
        note_first(&mut outcome.medium, coverage.threat_medium);
        // Count the critical level as high too. The evidence column shows when a Byzantine node became known.
        note_first(&mut outcome.high, coverage.threat_high + coverage.threat_critical);
        note_first(&mut outcome.evidence, coverage.evidence_found);
        note_first(&mut outcome.convicted, coverage.convictions);
        note_first(&mut outcome.switched, coverage.switches);
        note_first(&mut outcome.returned, coverage.returns);
        if now >= FINAL_PHASE && !is_final_phase {
            is_final_phase = true;
            served_before = coverage.operations_ok;
        }
    }
    outcome.is_served = is_final_phase && run.simulation().coverage().operations_ok > served_before;
    outcome.is_safe = run.simulation().violations().is_empty();
    outcome
}

/// Formats the median delay from the attack's start to an event, and the share of attacked runs in which it occurred.
fn since_attack(runs: &[Outcome], read: fn(&Outcome) -> Option<Time>) -> String {
    let attacked_runs = runs.iter().filter(|run| run.attack.is_some()).count();
    let delay = |run: &Outcome| Some(read(run)?.0.saturating_sub(run.attack?.0));
    let mut delays: Vec<u64> = runs.iter().filter_map(delay).collect();
    delays.sort_unstable();
    match delays.get(delays.len() / 2) {
        Some(median) => format!("{:.0} ({} %)", *median as f64 / 1e3, share(delays.len(), attacked_runs)),
        None => "–".to_owned(),
    }
}

fn share(part: usize, all: usize) -> usize {
    if all == 0 { 0 } else { (part * 100).div_euclid(all) }
}

fn percent(runs: &[Outcome], read: impl Fn(&Outcome) -> bool) -> String {
    format!("{} %", share(runs.iter().filter(|run| read(run)).count(), runs.len()))
}

fn row_label(protocol: ProtocolName, attack_kind: Attack) -> String {
    let extra_attack =
        if needs_leader_change(attack_kind) && protocol == ProtocolName::Hybrid { ", with forge" } else { "" };
    format!("{}{extra_attack}", attack_kind.name())
}

fn table(protocol: ProtocolName, runs: u64) {
    let is_hybrid = protocol == ProtocolName::Hybrid;
    let levels = if is_hybrid { " low | medium | high | switch | return |" } else { "" };
    println!("\n{}, {runs} runs of each attack\n", protocol.name());
    println!("| attack | lied | sign | evidence | convicted |{levels} served at the end | safe |");
    println!("| --- | ---: | ---: | ---: | ---: |{} ---: | ---: |", " ---: |".repeat(if is_hybrid { 5 } else { 0 }));
    for attack_kind in Attack::generated_for(protocol) {
        let all: Vec<Outcome> = (0..runs).map(|seed| attack(protocol, attack_kind, seed)).collect();
        let mut cells = vec![
            row_label(protocol, attack_kind),
            percent(&all, |run| run.attack.is_some()),
            since_attack(&all, |run| run.sign),
            since_attack(&all, |run| run.evidence),
            since_attack(&all, |run| run.convicted),
        ];
        if is_hybrid {
            let levels: [fn(&Outcome) -> Option<Time>; 5] =
                [|run| run.low, |run| run.medium, |run| run.high, |run| run.switched, |run| run.returned];
            cells.extend(levels.map(|level| since_attack(&all, level)));
        }
        cells.extend([percent(&all, |run| run.is_served), percent(&all, |run| run.is_safe)]);
        println!("| {} |", cells.join(" | "));
    }
}

fn main() {
    let runs = std::env::args().nth(1).map_or(RUNS, |word| word.parse().expect("a number of runs"));
    for protocol in [ProtocolName::Hybrid, ProtocolName::Pbft, ProtocolName::HotStuff] {
        table(protocol, runs);
    }
}
