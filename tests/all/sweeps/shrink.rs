//! Tests that a shrunk failure of liveness still has its original cause.

use quorumscope_core::rules::Rule;
use quorumscope_lab::check::property;
use quorumscope_lab::explore::{explore, shrink, targeted_search};
use quorumscope_lab::keys::Scheme;
use quorumscope_lab::scenario::profile::{SHORTEST_RUN, generate};
use quorumscope_lab::scenario::{ProtocolName, Scenario};

#[test]
#[ignore = "slow without optimisation"]
fn shrunk_liveness_failure_depends_on_disabled_rule() {
    let plan = targeted_search::plan(Rule::HotStuffTimeoutCertificates);
    let rules_off = [Rule::HotStuffTimeoutCertificates];
    let failing = (0..20)
        .map(|seed| generate(ProtocolName::HotStuff, 4, seed, &plan, SHORTEST_RUN, &rules_off))
        .find(|scenario| explore(scenario).is_ok_and(|outcome| outcome.violates(property::LIVENESS)));
    let shrunk = shrink(&failing.expect("without them nothing goes on"), property::LIVENESS).scenario;
    assert!(explore(&shrunk).expect("it can run").violates(property::LIVENESS), "{}", shrunk.to_toml());
    let mut with_all_rules = shrunk.clone();
    with_all_rules.rules_off.clear();
    assert!(!explore(&with_all_rules).expect("it can run").violates(property::LIVENESS), "{}", shrunk.to_toml());
}

/// Without the step that heals the client's links, progress would also fail, but not because of the rule.
#[test]
#[ignore = "slow without optimisation"]
fn shrunk_liveness_failure_leaves_no_new_faults() {
    let witness = include_str!("../../../scenarios/witness/hotstuff-timeout-certificates.toml");
    let noise = "[[step]]\nat = \"2s\"\nduplication = 0.1\n[[step]]\nat = \"3s\"\nduplication = 0\n\n[[expect]]";
    let text = witness.replace("[[expect]]", noise);
    let scenario = Scenario { signer: Scheme::Cheap, ..Scenario::from_toml(&text).expect("a scenario") };
    let before = explore(&scenario).expect("it can run");
    assert!(before.violates(property::LIVENESS), "{:?}", before.violations);
    let shrunk = shrink(&scenario, property::LIVENESS).scenario;
    assert!(shrunk.steps.len() + 2 <= scenario.steps.len(), "{}", shrunk.to_toml());
    let outcome = explore(&shrunk).expect("it can run");
    assert!(outcome.violates(property::LIVENESS), "{}", shrunk.to_toml());
    let faults = outcome.remaining_faults.expect("it was judged");
    assert_eq!((faults.cut_links, faults.duplicate_ppm), (0, 0), "{}", shrunk.to_toml());
    assert!(faults.unavailable_nodes <= 1, "n4 has crashed for good: {}", shrunk.to_toml());
    let mut with_all_rules = shrunk.clone();
    with_all_rules.rules_off.clear();
    assert!(!explore(&with_all_rules).expect("it can run").violates(property::LIVENESS), "{}", shrunk.to_toml());
}
