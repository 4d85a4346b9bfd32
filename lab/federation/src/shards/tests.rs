//! Whole runs: the witnesses, a small sweep, and moves whose nodes are killed.

use quorumscope_federation::shard::Rule;

use super::scripts::{calm, killed, time};
use super::*;
use crate::{golden, sweep};

fn passes(script: &Script, replay: &str) -> Report {
    let report = run(script);
    assert_eq!(report.violation, None, "{replay}");
    report
}

fn line(name: &str, report: &Report) -> String {
    golden::line(name, report.digest, report.coverage.events, report.ended)
}

#[test]
fn each_witness_passes_with_its_rule_and_breaks_its_invariant_without() {
    let mut lines = String::new();
    for rule in Rule::ALL {
        let ((mut script, invariant), name) = (witness(*rule), rule.name());
        let report = passes(&script, name);
        assert_eq!(report.coverage.moves_done, 1);
        lines += &line(name, &report);
        script.settings.off = [*rule].into_iter().collect();
        let report = run(&script);
        lines += &line(&format!("without-{name}"), &report);
        let broken = report.violation.map(|(invariant, _)| invariant);
        assert_eq!(broken, Some(invariant), "replay: quorumscope federation run {name} --without {name}");
    }
    golden::check("shards-witnesses", &lines);
}

#[test]
fn heavy_seeds_keep_all_invariants_and_reach_every_counter() {
    let (mut coverage, mut lines) = (Coverage::default(), String::new());
    for seed in golden::seeds(30) {
        let report = passes(&heavy(seed), &format!("replay: quorumscope federation run --shards --seed {seed}"));
        coverage.add(&report.coverage);
        lines += &line(&format!("heavy-{seed}"), &report);
    }
    golden::check("shards", &lines);
    assert!(!sweep::is_whole() || coverage.counters().iter().all(|(_, count)| *count > 0), "{coverage:?}");
}

#[test]
fn a_move_survives_the_death_of_each_node_and_of_all_at_each_stage() {
    for (seed, stage) in (1..).zip(Stage::ALL) {
        for nodes in [&[1][..], &[2], &[3], &[1, 2, 3]] {
            let case = format!("{nodes:?} at {stage:?}");
            let Coverage { faults_at_stages, moves_done, .. } =
                passes(&killed(seed, Nodes::of(nodes), stage), &case).coverage;
            assert_eq!((faults_at_stages, moves_done), (1, 1), "{case}");
        }
    }
}

#[test]
fn local_keys_are_served_while_all_other_nodes_are_down() {
    let outage = Span::from_secs(3);
    let script = Script { steps: vec![(time(2_000), None, Action::Crash(Nodes::of(&[1, 2]), outage))], ..calm(1, 2) };
    let [sharded, _, global, local] = passes(&script, "").waits[..] else { panic!("there are four clients") };
    assert!(sharded > Span::from_secs(2) && global > Span::from_secs(2) && local < Span::from_millis(50));
}

#[test]
fn a_target_without_a_quorum_freezes_nothing() {
    let (mut script, _) = witness(Rule::CheckAtApply);
    script.steps[0].2 = Action::Crash(Nodes::of(&[3]), Span::from_secs(8));
    let report = passes(&script, "");
    assert!(report.coverage.moves_refused == 1 && report.waits[0] < Span::from_millis(50), "{report:?}");
}
