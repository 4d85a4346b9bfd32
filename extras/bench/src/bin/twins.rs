//! Runs Twins scenarios (two copies of one node) with all rules enabled and with selected rules disabled.
//!
//! `cargo run --release -p quorumscope-bench --bin twins -- [SCENARIOS]` prints a table.
//! Each row shows the number of scenarios within the bounds, the number executed, the time taken, and after how many
//! scenarios honest nodes disagreed.

use std::time::Instant;

use quorumscope_core::protocols::raft::Rule;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::twins::{Bounds, enumerate};

/// The default maximum number of scenarios per row.
const DEFAULT_MAX_SCENARIOS: u64 = 20_000;

/// The table's rows: the protocol, the disabled rules, and the number of views in which the twins are partitioned.
const ROWS: [(ProtocolName, &[Rule], u32); 14] = [
    (ProtocolName::HotStuff, &[], 3),
    (ProtocolName::HotStuff, &[], 12),
    (ProtocolName::HotStuff, &[Rule::HotStuffTimeoutCertificates], 12),
    (ProtocolName::HotStuff, &[Rule::HotStuffSafeNode], 12),
    (ProtocolName::HotStuff, &[Rule::HotStuffSafeNode, Rule::HotStuffTimeoutCertificates], 12),
    (ProtocolName::HotStuff, &[Rule::HotStuffConsecutiveViews], 12),
    (ProtocolName::HotStuff, &[Rule::HotStuffConsecutiveViews, Rule::HotStuffTimeoutCertificates], 12),
    (ProtocolName::HotStuff, &[Rule::HotStuffVoteOncePerView, Rule::HotStuffTimeoutCertificates], 12),
    (ProtocolName::HotStuff, &[Rule::HotStuffQuorum], 12),
    (ProtocolName::Pbft, &[], 3),
    (ProtocolName::Pbft, &[], 12),
    (ProtocolName::Pbft, &[Rule::PbftVotesMatchDigest], 12),
    (ProtocolName::Pbft, &[Rule::PbftViewChangeKeepsPrepared], 12),
    (ProtocolName::Pbft, &[Rule::PbftNewViewFollows], 12),
];

fn main() {
    let max_scenarios = std::env::args().nth(1).and_then(|word| word.parse().ok()).unwrap_or(DEFAULT_MAX_SCENARIOS);
    println!(
        "| protocol | off | views | scenarios within the bounds | carried out | something committed | seconds | breaks after |"
    );
    println!("| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |");
    for (protocol, disabled_rules, views) in ROWS {
        let start = Instant::now();
        let bounds = Bounds { views, scenarios: max_scenarios, seed: 1 };
        let report = enumerate(protocol, disabled_rules, bounds).expect("a Byzantine fault-tolerant protocol");
        let rule_names: Vec<String> = disabled_rules.iter().map(|rule| format!("`{}`", rule.name())).collect();
        let rule_names = if rule_names.is_empty() { "nothing".into() } else { rule_names.join(", ") };
        let violation_after = report.first_violation.map_or("no".into(), |(after, _)| after.to_string());
        let seconds = start.elapsed().as_secs_f64();
        let total_scenarios = report.total_scenarios;
        let scenarios_run = report.scenarios_run;
        let scenarios_with_commit = report.scenarios_with_commit;
        println!(
            "| {} | {rule_names} | {views} | {total_scenarios} | {scenarios_run} | {scenarios_with_commit} | \
             {seconds:.1} | {violation_after} |",
            protocol.name()
        );
    }
}
