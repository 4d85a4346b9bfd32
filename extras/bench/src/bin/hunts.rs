//! Measures how many seeds the targeted search needs to detect a disabled rule.
//!
//! `cargo run --release -p quorumscope-bench --bin hunts -- [SEEDS] [RULE…]` prints a table.
//! It shows, for each rule, the number of seeds tried until the first violation in each of several
//! disjoint seed ranges, and the median. The runs are the same as those of `quorumscope explore --rule-off RULE`.

use quorumscope_core::protocols::raft::{Rule, RuleKind};
use quorumscope_lab::check::property;
use quorumscope_lab::explore::{explore, targeted_search};
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::scenario::profile::{SHORTEST_RUN, generate};

/// The number of disjoint seed ranges.
const SEED_RANGES: u64 = 5;
/// The size of each seed range.
const SEEDS_PER_RANGE: u64 = 20_000;
/// The cluster size. Byzantine protocols use `BYZANTINE_NODES` instead.
const NODES: u32 = 5;
const BYZANTINE_NODES: u32 = 4;

/// Returns the number of seeds tried until the first violation with `rule` disabled, and the violated property.
fn first_violation(rule: Rule, range: u64, seeds: u64) -> Option<(u64, String)> {
    let plan = targeted_search::plan(rule);
    let protocol = ProtocolName::best_for_rule(rule);
    let nodes = if protocol.is_bft() { BYZANTINE_NODES } else { NODES };
    for tried in 0..seeds {
        let seed = range * SEEDS_PER_RANGE + tried;
        let scenario = generate(protocol, nodes, seed, &plan, SHORTEST_RUN, &[rule]);
        let outcome = explore(&scenario).expect("a generated scenario can run");
        let is_relevant = |name: &str| rule.kind() == RuleKind::Liveness || name != property::LIVENESS;
        if let Some(violation) = outcome.violations.into_iter().find(|violation| is_relevant(&violation.property)) {
            return Some((tried + 1, violation.property));
        }
    }
    None
}

fn main() {
    let mut rule_names: Vec<String> = std::env::args().skip(1).collect();
    let mut seeds = SEEDS_PER_RANGE;
    if let Some(Ok(requested_seeds)) = rule_names.first().map(|word| word.parse::<u64>()) {
        seeds = requested_seeds.min(SEEDS_PER_RANGE);
        rule_names.remove(0);
    }

    println!("| rule | kind | found first | median | each range |");
    println!("| --- | --- | --- | --- | --- |");
    let is_wanted = |rule: &Rule| rule_names.is_empty() || rule_names.iter().any(|name| name == rule.name());
    for rule in ProtocolName::switchable_rules().filter(is_wanted) {
        let kind = match rule.kind() {
            RuleKind::Safety => "safety",
            RuleKind::Liveness => "liveness",
        };
        let results: Vec<_> = (0..SEED_RANGES).map(|range| first_violation(rule, range, seeds)).collect();
        let mut seeds_needed: Vec<u64> =
            results.iter().map(|result| result.as_ref().map_or(u64::MAX, |(tried, _)| *tried)).collect();
        seeds_needed.sort_unstable();
        let describe = |count: u64| if count == u64::MAX { format!("not in {seeds}") } else { count.to_string() };
        let mut properties: Vec<&str> = results.iter().flatten().map(|(_, property)| property.as_str()).collect();
        properties.sort_unstable();
        properties.dedup();
        let per_range: Vec<String> = seeds_needed.iter().copied().map(describe).collect();
        let median = describe(seeds_needed[seeds_needed.len() / 2]);
        println!("| `{}` | {kind} | {} | {median} | {} |", rule.name(), properties.join(", "), per_range.join(", "));
    }
}
