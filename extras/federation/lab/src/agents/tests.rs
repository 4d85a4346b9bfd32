//! End-to-end runs: the witnesses, a small seed sweep, and migrations whose source or target is killed.

use quorumscope_federation::agent::Wasm;
use quorumscope_federation::rules::Rule;

use super::*;
use crate::sim::FOREVER;
use crate::{golden, sweep};

fn options_without(rule: Rule) -> Options {
    Options { rules: Rules::default().without(rule), ..Options::default() }
}

fn run_expecting_success(script: &Script, replay: &str) -> Report {
    let report = run(script, &Options::default());
    assert_eq!(report.violation, None, "replay: quorumscope federation run {replay}");
    report
}

#[test]
#[ignore = "slow without optimisation"]
fn witnesses_fail_only_without_their_rule() {
    let mut golden_lines = String::new();
    for rule in Rule::ALL.iter().step_by(sweep::stride()) {
        let (script, invariant) = named::witness(*rule);
        let report = run_expecting_success(&script, rule.name());
        golden_lines += &golden::format_line(rule.name(), &report);

        let report = run(&script, &options_without(*rule));
        golden_lines += &golden::format_line(&format!("without-{rule}"), &report);
        let violated_invariant = report.violation.map(|violation| violation.invariant);
        assert_eq!(violated_invariant, Some(invariant), "replay: quorumscope federation run {rule} --rule-off {rule}");
    }
    golden::assert_matches_file("federation-witnesses", &golden_lines);
}

#[test]
#[ignore = "slow without optimisation"]
fn heavy_seeds_keep_invariants_and_cover_counters() {
    let mut runs = Vec::new();
    for seed in golden::seeds(30) {
        runs.push((format!("heavy-{seed}"), run_expecting_success(&generate::heavy(seed), &format!("--seed {seed}"))));
    }
    for seed in golden::seeds(4) {
        runs.push((
            format!("regions-{seed}"),
            run_expecting_success(&generate::regions(seed), &format!("--multi-region --seed {seed}")),
        ));
    }

    let mut coverage = Coverage::default();
    let mut golden_lines = String::new();
    for (name, report) in runs {
        coverage.add(&report.coverage);
        golden_lines += &golden::format_line(&name, &report);
    }
    golden::assert_matches_file("federation", &golden_lines);
    assert!(!sweep::is_complete() || coverage.counters().iter().all(|(_, count)| *count > 0), "{coverage:?}");
}

/// A migration survives a crash of the source or the target at each step, and of both at each pair of steps.
#[test]
fn migration_survives_crashes_at_every_step() {
    let mut coverage = Coverage::default();
    for (case, kills) in sweep::seeds(1..1 + generate::kills().count() as u64).zip(generate::kills()) {
        let case_coverage =
            run_expecting_success(&generate::migration(case, kills), &format!("--kills {case} --seed {case}")).coverage;
        assert!(case_coverage.faults_at_steps > 0, "case {case} killed no node at its step");
        coverage.add(&case_coverage);
    }
    if sweep::is_complete() {
        assert!(coverage.moves_done > 0 && coverage.moves_aborted > 0 && coverage.promotions > 0, "{coverage:?}");
    }
}

#[test]
fn wasm_runtime_and_timeline_do_not_change_run() {
    for script in ["host-lost", "no-circular-wait"].map(|name| named::script(name).unwrap()) {
        let report =
            run(&script, &Options { timeline: true, runtime: Arc::new(Wasm::builtin()), ..Options::default() });
        assert!(report.coverage.records > 10);
        assert_eq!(Report { timeline: Vec::new(), ..report }, run(&script, &Options::default()));
    }
}

#[test]
fn example_timelines_explain_placements() {
    let reasons = [
        "n4 is not up",
        "a1 is placed on n5 in epoch 2: its standby is there",
        "n4 already has a copy",
        "the target node was lost",
        "n4 has left",
        "the data group has recorded that a1 was terminated",
        "a1 is rebalanced: another node scores 1000 higher",
        "n2 has left",
        "g1 is placed on n2 in epoch 2",
    ];
    for (name, reason) in named::EXAMPLES.into_iter().zip(reasons) {
        let report = run(&named::script(name).unwrap(), &Options { timeline: true, ..Options::default() });
        assert_eq!(report.violation, None);
        assert!(report.timeline.iter().any(|(_, line)| line.to_string().contains(reason)), "{name}");
    }
}

#[test]
fn shrink_keeps_only_necessary_step() {
    let (minimal_script, _) = named::witness(Rule::RestartNewEpoch);
    let (mut padded_script, _) = named::witness(Rule::TokenProof);
    padded_script.steps.extend(&minimal_script.steps);
    assert_eq!(shrink(padded_script, &options_without(Rule::RestartNewEpoch)), minimal_script);
}

#[test]
fn effects_reach_device_after_founders_are_demoted() {
    run_expecting_success(&generate::heavy(6_200), "--seed 6200");
}

#[test]
fn quarantined_leader_still_detects_dead_node() {
    use quorumscope_core::types::{NodeId, TimeDelta};
    use script::{Action, When};
    // Try each voter, because one of the three is the leader.
    for voter in [1, 2, 3].map(NodeId) {
        let steps = [
            (2, Action::Quarantine(voter)),
            (6, Action::Crash(named::SOURCE, TimeDelta::from_millis(100))),
            (8, Action::Crash(named::SOURCE, FOREVER)),
        ];
        let steps = steps.map(|(seconds, action)| (When::At(Time(0) + TimeDelta::from_secs(seconds)), action)).into();
        assert_eq!(run(&Script { steps, ..named::fault_free() }, &Options::default()).violation, None, "{voter}");
    }
}

/// A partitioned region keeps its own agents, and another region takes over the global agent.
#[test]
fn partitioned_region_keeps_only_its_own_agents() {
    let report = run(&named::script("split-region").unwrap(), &Options { timeline: true, ..Options::default() });
    let partition_us = 3_000_000..9_000_000;
    let events_during_partition = |region: usize| {
        let entries = report.regions[region].iter().filter(|(time, _)| partition_us.contains(&time.0));
        entries.map(|(_, line)| line.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(events_during_partition(0), [""; 0], "no suspicion and no new epoch");
    assert!(
        events_during_partition(1).iter().any(|line| line.contains("serves g1 in epoch 2.1")),
        "{:?}",
        events_during_partition(1)
    );
    assert!(report.coverage.stale_reads > 0);
}
