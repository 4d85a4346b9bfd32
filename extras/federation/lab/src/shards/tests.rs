//! End-to-end tests: the rule witnesses, a small seed sweep, and node crashes during moves.

use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::machine::kv::{Condition, Update};
use quorumscope_core::types::{LogIndex, RequestNumber};
use quorumscope_federation::shard::{Command, Group, Rule, Session};
use quorumscope_federation::types::encode;

use super::scripts::{at_ms, fault_free, move_with_crash};
use super::*;
use crate::{golden, sweep};

fn run_expecting_success(script: &Script, replay: &str) -> Report {
    let report = run(script);
    assert_eq!(report.violation, None, "{replay}");
    report
}

/// Runs a script that must pass. Returns each client's longest request latency, excluding its first request.
fn longest_waits(script: &Script) -> Vec<TimeDelta> {
    let mut world = World::new(script);
    world.run_until(Time(u64::MAX));
    assert_eq!(world.sim.violation(), None);
    world.clients().map(|client| client.longest_wait).collect()
}

#[test]
fn witnesses_fail_only_without_their_rule() {
    let mut golden_lines = String::new();
    for rule in Rule::ALL {
        let (mut script, invariant) = witness(*rule);
        let name = rule.name();
        let report = run_expecting_success(&script, name);
        assert_eq!(report.coverage.moves_done, 1);
        golden_lines += &golden::format_line(name, &report);

        script.settings.rules = script.settings.rules.without(*rule);
        let report = run(&script);
        golden_lines += &golden::format_line(&format!("without-{name}"), &report);
        let violated_invariant = report.violation.map(|violation| violation.invariant);
        assert_eq!(violated_invariant, Some(invariant), "replay: quorumscope federation run {name} --rule-off {name}");
    }
    golden::assert_matches_file("shards-witnesses", &golden_lines);
}

#[test]
fn heavy_seeds_keep_invariants_and_cover_counters() {
    let mut coverage = Coverage::default();
    let mut golden_lines = String::new();
    for seed in golden::seeds(30) {
        let report =
            run_expecting_success(&heavy(seed), &format!("replay: quorumscope federation run --sharded --seed {seed}"));
        coverage.add(&report.coverage);
        golden_lines += &golden::format_line(&format!("heavy-{seed}"), &report);
    }
    golden::assert_matches_file("shards", &golden_lines);
    assert!(!sweep::is_complete() || coverage.counters().iter().all(|(_, count)| *count > 0), "{coverage:?}");
}

#[test]
fn move_survives_crashes_at_every_stage() {
    for (seed, stage) in (1..).zip(Stage::ALL).step_by(sweep::stride()) {
        for nodes in [&[1][..], &[2], &[3], &[1, 2, 3]] {
            let case = format!("{nodes:?} at {stage:?}");
            let Coverage { faults_at_stages, moves_done, .. } =
                run_expecting_success(&move_with_crash(seed, NodeSet::of(nodes), stage), &case).coverage;
            assert_eq!((faults_at_stages, moves_done), (1, 1), "{case}");
        }
    }
}

#[test]
fn local_keys_stay_available_while_peers_are_down() {
    let outage = TimeDelta::from_secs(3);
    let script =
        Script { steps: vec![(at_ms(2_000), Action::Crash(NodeSet::of(&[1, 2]), outage))], ..fault_free(1, 2) };
    let [sharded, _, global, local] = longest_waits(&script)[..] else { panic!("there are four clients") };
    assert!(sharded > TimeDelta::from_secs(2));
    assert!(global > TimeDelta::from_secs(2));
    assert!(local < TimeDelta::from_millis(50));
}

#[test]
fn target_without_quorum_does_not_freeze_range() {
    let (mut script, _) = witness(Rule::CheckAtApply);
    script.steps[0].1 = Action::Crash(NodeSet::of(&[3]), TimeDelta::from_secs(8));
    assert_eq!(run_expecting_success(&script, "").coverage.moves_rejected, 1);
    assert!(longest_waits(&script)[0] < TimeDelta::from_millis(50));
}

#[test]
fn checker_detects_ignored_write_condition() {
    let script = fault_free(1, 1);
    let id = GroupId::Shard(1);
    // The log holds a write with the condition "exists", but the group executes it with `executed`.
    let violation_after = |executed: Condition| {
        let world = World::new(&script);
        let mut group = Group::new(id, script.settings);
        let entry = |condition| {
            let request = Some((Session { opened: LogIndex(1), nonce: 0 }, RequestNumber(1)));
            let payload = encode(&Command::Update(Box::new(Update::set("k0", "1").when(condition)), request));
            let (term, log_time, client, number, class, tags) = Default::default();
            Entry { index: LogIndex(1), term, kind: EntryKind::Command, log_time, client, number, class, tags, payload }
        };
        let applied = group.apply(entry(executed).borrowed());
        world.checker.borrow_mut().on_entry_applied(
            id,
            entry(Condition::exists()).borrowed(),
            &group,
            applied.as_ref(),
        );
        world.sim.violation().map(|violation| violation.invariant)
    };

    assert_eq!(violation_after(Condition::exists()), None);
    assert_eq!(violation_after(Condition::default()), Some(Invariant::Linearizable));
}
