//! Checks that the agent and shard simulations reproduce their golden digests in 32-bit wasm.
//!
//! This build is not optimised, so it replays only part of each file. The native tests replay everything.
#![cfg(target_arch = "wasm32")]

use quorumscope_federation::rules::{Rule, Rules};
use quorumscope_federation::shard;
use quorumscope_federation_lab::agents::{self, Options, generate, named};
use quorumscope_federation_lab::shards;
use quorumscope_federation_lab::sim::Report;
use wasm_bindgen_test::wasm_bindgen_test;

wasm_bindgen_test::wasm_bindgen_test_configure!(run_in_browser);

const GOLDEN_AGENTS: &str = concat!(
    include_str!("../golden/digests-federation.txt"),
    include_str!("../golden/digests-federation-witnesses.txt"),
);
const GOLDEN_SHARDS: &str =
    concat!(include_str!("../golden/digests-shards.txt"), include_str!("../golden/digests-shards-witnesses.txt"),);

fn assert_matches_golden<I, C, L>(golden: &str, name: &str, report: &Report<I, C, L>) {
    let line = format!("{name} {} {} {}", report.digest, report.events, report.ended_at.0);
    assert!(golden.lines().any(|golden_line| golden_line == line), "{line}");
}

#[wasm_bindgen_test]
fn agent_runs_match_golden_digests() {
    let replay = |name: &str, script: agents::Script, rules: Rules| {
        assert_matches_golden(GOLDEN_AGENTS, name, &agents::run(&script, &Options { rules, ..Options::default() }));
    };
    for seed in 0..4 {
        replay(&format!("heavy-{seed}"), generate::heavy(seed), Rules::default());
    }
    replay("regions-0", generate::regions(0), Rules::default());
    for rule in [Rule::LeaseFromSend, Rule::TokenProof, Rule::TakeFirst] {
        replay(rule.name(), named::witness(rule).0, Rules::default());
        replay(&format!("without-{rule}"), named::witness(rule).0, Rules::default().without(rule));
    }
}

#[wasm_bindgen_test]
fn shard_runs_match_golden_digests() {
    let replay = |name: &str, script: &shards::Script| assert_matches_golden(GOLDEN_SHARDS, name, &shards::run(script));
    for seed in 0..4 {
        replay(&format!("heavy-{seed}"), &shards::heavy(seed));
    }
    for rule in shard::Rule::ALL {
        let (mut script, _) = shards::witness(*rule);
        replay(rule.name(), &script);
        script.settings.rules = script.settings.rules.without(*rule);
        replay(&format!("without-{rule}"), &script);
    }
}
