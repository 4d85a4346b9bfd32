//! Tests that a run records all its random faults, and that shrinking keeps the steps that a failure needs.

use quorumscope_core::types::{Time, TimeDelta};
use serde_json::{Value, json};

use super::journal::{Event, Header};
use super::{Action, FaultLevel, FinishedRun, Input, NodeUnderTest, Output, Scenario, Trial, run, shrink};

/// A node that acknowledges every request and sends three messages to `n0` for each.
struct Chatty;

impl NodeUnderTest for Chatty {
    fn step(&mut self, _: Time, input: Input<'_>) -> Output {
        let Input::Line(line) = input else { return Output::default() };
        let Ok(Value::Object(line)) = serde_json::from_str(line) else { panic!("not a message: {line}") };
        let (me, body) = (&line["dest"], &line["body"]);
        let Some(kind) = body["type"].as_str() else { return Output::default() };
        let response = json!({ "type": format!("{kind}_ok"), "in_reply_to": body["msg_id"] });
        let response = json!({ "src": me, "dest": line["src"], "body": response });
        let news = format!("{}\n", json!({ "src": me, "dest": "n0", "body": {} })).repeat(3);
        Output { stdout: format!("{response}\n{news}").into(), ..Output::default() }
    }
}

fn play(scenario: &Scenario, faults: FaultLevel) -> FinishedRun {
    run(Header::default(), scenario, faults, vec![Chatty, Chatty, Chatty]).expect("the run can be checked")
}

#[test]
fn recorded_scenario_replays_run_exactly() {
    for seed in 0..5 {
        let requests = Scenario::generate(3, seed, Time(10_000_000));
        let drawn = play(&requests, FaultLevel::Heavy);
        let text = drawn.scenario.to_toml();
        assert!(["cut =", "pause =", "lose =", "delay =", "skip ="].iter().all(|key| text.contains(key)));
        assert!(drawn.journal.entries.iter().any(|entry| entry.event == Event::Heal));
        assert_eq!(play(&Scenario::from_toml(&text).expect("a scenario"), FaultLevel::None).journal, drawn.journal);
        assert_ne!(play(&requests, FaultLevel::None).digest(), drawn.digest());
    }
}

#[test]
fn shrink_keeps_only_required_steps() {
    let scenario = play(&Scenario::generate(3, 1, Time(10_000_000)), FaultLevel::Heavy).scenario;
    let cut = scenario.steps.iter().rfind(|step| matches!(step.action, Action::Cut(..))).expect("a cut");
    let needed = [scenario.steps[3].clone(), cut.clone()];
    let shrunk = shrink(&scenario, cut.at, |candidate| {
        if needed.iter().all(|step| candidate.steps.contains(step)) { Trial::Fails(cut.at) } else { Trial::Passes }
    });
    assert_eq!((shrunk.steps, shrunk.until), (needed.to_vec(), cut.at + TimeDelta(1)));
}

#[test]
fn invalid_step_is_rejected_with_line_number() {
    let head = "workload = \"lin-kv\"\nnodes = 3\nseed = 1\nuntil = \"1s\"\nlatency = \"1ms\"\n[[step]]\nat = \"0s\"\n";
    for (step, error) in [
        ("read = { node = \"n3\", key = 1 }", "the nodes are n0 to n2"),
        ("lose = { link = [\"n1\", \"n1\"] }", "two different nodes"),
        ("lose = { link = [\"n1\", \"n2\"], by = \"1s\" }", "unknown key"),
    ] {
        let rejection = Scenario::from_toml(&format!("{head}{step}")).expect_err("the step is invalid");
        assert!(rejection.line == Some(8) && rejection.message.contains(error), "{rejection}");
    }
}
