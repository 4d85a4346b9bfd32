//! Tests of the lessons' answers and of the map's explanations of migrations and recoveries.

use quorumscope_federation::shard;
use quorumscope_lesson::SpannedString;

use super::*;
use crate::agents::{Options, named};
use crate::map::history::Procedure;
use crate::map::shards::Shards;

fn new_map(text: &str) -> Map {
    Map::new(text, Options::default().runtime).unwrap()
}

fn started_map() -> Map {
    let mut map = new_map(&examples::sandbox(12));
    map.run_until(map.setup().start);
    map
}

/// The agent's procedure of this kind, and its steps in the order in which they were reached.
fn find_procedure(map: &Map, agent: u64, kind: &str) -> (Procedure, String) {
    let procedure =
        map.history.procedures().find(|procedure| (procedure.agent, procedure.kind) == (agent, kind)).unwrap().clone();
    let mut reached: Vec<_> = procedure.steps.iter().filter(|(_, time)| time.is_some()).collect();
    reached.sort_by_key(|(_, time)| *time);
    let reached = reached.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" ");
    (procedure, reached)
}

fn correct_answers(lesson: &str) -> Vec<String> {
    let (_, text) = examples::LESSONS.iter().find(|(name, _)| *name == lesson).unwrap();
    let mut map = new_map(text);
    let end = map.player.scenario().end;
    let questions = map.player.scenario().questions.clone();
    let choices = questions.iter().flat_map(|question| &question.choices);
    let last_deadline = choices.map(|choice| millis(choice.by)).max().unwrap();

    map.run_until(last_deadline);
    assert_eq!(map.player.live.violation(), None);
    for (event, met) in map.player.expectations() {
        assert!(met.is_some(), "an event that the lesson names does not occur: {event}");
    }
    let next_times = questions.iter().skip(1).map(|question| question.at).chain([end]);

    let mut answers = Vec::new();
    for (number, (question, next_time)) in questions.iter().zip(next_times).enumerate() {
        let Some((choice, time)) = map.player.answer(number) else {
            panic!("no answer to: {}", question.page.question.text)
        };
        assert!(time <= next_time, "the run reveals the next answer");
        // The numbers in these lessons are the federation's constants, which no fact states.
        let is_name = |word: &SpannedString| word.text.starts_with(char::is_alphabetic);
        assert_eq!(question.page.unverified_words(choice).into_iter().find(is_name), None, "no event names it");
        answers.push(question.page.choices[choice].statement.clone());
    }
    answers
}

/// A node loses its agent only if it is silent for longer than its lease.
#[test]
fn declared_dead_lesson_has_expected_answers() {
    assert_eq!(
        correct_answers("declared-dead"),
        ["It stays up", "a1 stays on n4", "It is down", "a1 stays on its new host"]
    );
}

/// Agents are placed by score or on their standby, and do not move back at once.
#[test]
fn agent_moved_lesson_has_expected_answers() {
    assert_eq!(correct_answers("agent-moved"), ["n9, in z3", "It stays on n9", "Still on n9", "To its standby"]);
}

/// Only the region with the majority makes decisions.
#[test]
fn split_region_lesson_has_expected_answers() {
    assert_eq!(
        correct_answers("split-region"),
        ["They wait", "Answers marked as stale", "a1, in r1", "The new one in r1"]
    );
}

/// Agents outlive their hub.
#[test]
fn bad_update_lesson_has_expected_answers() {
    assert_eq!(
        correct_answers("bad-update"),
        ["It answers writes", "Only stale reads", "It leaves the agents where they are"]
    );
}

#[test]
fn crash_raises_phi_and_recovery_is_explained() {
    let mut map = started_map();
    map.act(&mut examples::sandbox(12), "crash = 'n4'").unwrap();
    map.run_until(map.now() + 800);
    let phi_tenths = |map: &mut Map, node: usize| map.frame().nodes[node - 1].phi.unwrap().1;
    assert!(phi_tenths(&mut map, 4) >= 80);
    assert_eq!(phi_tenths(&mut map, 5), 0);
    map.run_until(map.now() + 3_500);

    let (recovery, reached) = find_procedure(&map, 1, "recovery");
    assert_eq!((recovery.from, recovery.outcome), (4, Some("done")));
    assert_eq!(reached, "suspend confirm reassign recover resume");
    let reasons = map.placement_reasons(1).unwrap();
    let timeline: Vec<_> = reasons.last_move.iter().map(|entry| &entry.text[..10]).collect();
    assert_eq!(timeline, ["n4 is susp", "n4 is down", "a1 is plac"]);
    let scores = reasons.evaluation.as_ref().unwrap();
    assert_eq!(Some(scores.scores[0].0), recovery.to);
    assert!(scores.filtered.contains(&("is not up".into(), vec![4])));
}

#[test]
fn migration_step_order_depends_on_mode() {
    for (mode, order) in [("live", "serialize transfer quiesce"), ("stop-start", "quiesce serialize transfer")] {
        let mut map = started_map();
        map.act(&mut examples::sandbox(12), &format!("move = {{ agent = 'a1', to = 'n9', mode = '{mode}' }}")).unwrap();
        map.run_until(map.now() + 600);

        let (migration, reached) = find_procedure(&map, 1, mode);
        assert!(reached.starts_with(order) && migration.steps.iter().all(|(_, time)| time.is_some()), "{reached}");
        assert_eq!((migration.to, migration.outcome), (Some(9), Some("done")));
        let reasons = map.placement_reasons(1).unwrap();
        assert!(reasons.evaluation.is_none());
        assert!(reasons.placement.as_ref().unwrap().text.ends_with("at the operator's request"));
    }
}

#[test]
fn automatic_migration_reports_its_cause() {
    for (script, cause) in [("node-leaves", "n4"), ("host-returns", "a1")] {
        let mut map = new_map(&format!("script = '{script}'"));
        map.run_until(12_000);
        let moved = &map.placement_reasons(1).unwrap().last_move;
        assert!(moved.len() == 3 && moved[0].text.contains(cause) && moved[2].text.contains("has moved"), "{moved:?}");
    }
}

/// The scenario text reproduces the run, and a rejected action changes neither.
#[test]
fn scenario_text_reproduces_interactive_run() {
    let mut original = started_map();
    let mut text = examples::sandbox(12);
    for step in ["cut = 'z2'", "start = {}", "join = 'valid'", "crash = 'z3'", "heal = true"] {
        original.act(&mut text, step).unwrap();
        original.step(original.now() + 1_000);
    }
    assert!(original.act(&mut text, "crash = 'n14'").is_err());

    let mut replayed = new_map(&text);
    replayed.run_until(original.now());
    assert_eq!(replayed.history.take_log(), original.history.take_log());
    assert_eq!(replayed.player.report(), original.player.report());
}

#[test]
fn witnesses_violate_their_invariants_on_map() {
    for rule in examples::rules().step_by(crate::sweep::stride()) {
        let mut map = new_map(&examples::witness(rule.name()));
        map.run_until(millis(map.player.scenario().end));
        assert_eq!(
            map.player.live.violation().map(|violation| violation.invariant),
            Some(named::witness(*rule).1),
            "{rule}"
        );
    }
}

#[test]
fn range_move_survives_driver_crash_and_replays() {
    let mut run = Shards::new(examples::SHARDS).unwrap();
    let mut text = examples::SHARDS.to_owned();
    run.run_until(3_000);
    for step in ["split = 10000", "move = 10000\nto = 'g3'"] {
        run.act(&mut text, step).unwrap();
        run.run_until(run.now() + 50);
    }

    let mut log = Vec::new();
    let mut run_until_frame = |run: &mut Shards, predicate: &dyn Fn(&shards::Frame) -> bool| loop {
        assert!(run.now() < 20_000 && !run.is_over());
        run.tick();
        let frame = run.frame();
        log.extend(frame.log.clone());
        if predicate(&frame) {
            return frame;
        }
    };

    // The source freezes the range, and the target expects it.
    let frame = run_until_frame(&mut run, &|frame| frame.groups[0].parts.contains(&([10_000, 21_845], "frozen")));
    assert!(frame.groups[2].parts.contains(&([10_000, 21_845], "arriving")));

    // The move finishes although its driver crashes.
    run.act(&mut text, &format!("crash = 'n{}'", frame.moving.unwrap().driver)).unwrap();
    let frame = run_until_frame(&mut run, &|frame| {
        frame.moving.as_ref().is_some_and(|range_move| range_move.outcome == Some("done"))
    });
    assert_eq!((frame.ranges[1].1.as_str(), frame.up.iter().filter(|up| **up).count()), ("g3", 2));
    assert_eq!(frame.groups[0].parts, [([0, 10_000], "served")]);

    // The scenario text reproduces the run.
    let mut replay = Shards::new(&text).unwrap();
    replay.run_until(run.now());
    assert_eq!(replay.frame().log, log);
}

#[test]
fn shard_witnesses_violate_their_invariants_on_map() {
    for rule in shard::Rule::ALL {
        let mut run = Shards::new(&examples::witness(rule.name())).unwrap();
        run.run_until(14_000);
        assert_eq!(
            run.frame().violation.map(|(invariant, _)| invariant),
            Some(crate::shards::witness(*rule).1.to_string())
        );
    }
}

/// The browser cannot load the WebAssembly text format, so it uses a compiled copy. `BLESS=1` regenerates the copy.
#[test]
#[expect(clippy::disallowed_methods, reason = "no run reads this file")]
fn bundled_counter_wasm_matches_source() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let source = root.join("extras/federation/core/agents/counter.wat");
    let copy = root.join("extras/federation/map/static/map/counter.wasm");
    let program = wat::parse_file(source).unwrap();
    if std::env::var_os("BLESS").is_some() {
        std::fs::write(&copy, &program).unwrap();
    }
    assert!(std::fs::read(copy).unwrap() == program, "run this test with BLESS=1");
}
