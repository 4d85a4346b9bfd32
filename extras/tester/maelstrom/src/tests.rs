//! Tests that a run records all its random faults, and that shrinking keeps the steps that a failure needs.

use quorumscope_core::types::{Time, TimeDelta};
use serde_json::{Value, json};

use super::journal::{DeliveryStatus, Event, Header, NodeIndex};
use super::{
    Action, CrashMode, FaultLevel, FaultSource, FieldMap, FinishedRun, HostError, Hosts, Input, NodeUnderTest, Output,
    PowerLoss, RunOptions, Scenario, TrialOutcome, run, shrink,
};

const HEAVY_FAULTS: FaultSource = FaultSource::Generate(FaultLevel::Heavy);

const SCENARIO_HEADER: &str = "workload = \"lin-kv\"\nnodes = 3\nseed = 1\nuntil = \"1s\"\nlatency = \"1ms\"\n";

/// A node that acknowledges every request and sends three messages to `n0` for each.
struct EchoNode;

impl NodeUnderTest for EchoNode {
    fn step(&mut self, _: Time, input: Input<'_>) -> Output {
        let Input::Line(line) = input else { return Output::default() };
        let Ok(Value::Object(line)) = serde_json::from_str(line) else { panic!("not a message: {line}") };
        let node = &line["dest"];
        let body = &line["body"];
        let Some(kind) = body["type"].as_str() else { return Output::default() };
        let response = json!({ "type": format!("{kind}_ok"), "in_reply_to": body["msg_id"] });
        let response = json!({ "src": node, "dest": line["src"], "body": response });
        let messages = format!("{}\n", json!({ "src": node, "dest": "n0", "body": {} })).repeat(3);
        Output { stdout: format!("{response}\n{messages}").into(), began_sync: kind == "write", ..Output::default() }
    }
}

impl Hosts for EchoNode {
    fn start(&mut self, _: NodeIndex, _: u32) -> Result<Box<dyn NodeUnderTest>, HostError> {
        Ok(Box::new(Self))
    }

    fn lose_power(&mut self, _: NodeIndex, _: PowerLoss) -> Result<Vec<(String, u64)>, HostError> {
        Ok(Vec::new())
    }
}

fn run_on_echo_nodes(scenario: &Scenario, faults: FaultSource) -> FinishedRun {
    let options = RunOptions { faults, max_messages: None, recognize: &|_| None };
    run(Header::default(), scenario, options, &mut EchoNode).expect("the nodes start")
}

#[test]
fn recorded_scenario_replays_run_exactly() {
    let mut files = String::new();
    for nodes in 1..=9 {
        let load = Scenario { crashes: CrashMode::Power, ..Scenario::generate(nodes, nodes.into(), Time(25_000_000)) };
        let generated = run_on_echo_nodes(&load, HEAVY_FAULTS);
        let file = generated.scenario.to_toml();
        assert!(generated.journal.entries.iter().any(|entry| entry.event == Event::Heal));
        let parsed = Scenario::from_toml(&file).expect("a scenario");
        assert_eq!(run_on_echo_nodes(&parsed, FaultSource::Replay).journal, generated.journal);
        assert_ne!(run_on_echo_nodes(&load, FaultSource::Replay).digest(), generated.digest());
        files += &file;
    }

    // Together, the scenarios use every kind of fault.
    for key in ["cut", "pause", "lose", "delay", "skip", "hold", "window", "crash", "at_sync", "outage"] {
        assert!(files.contains(&format!("{key} = ")), "{key}");
    }
}

#[test]
fn hold_and_crash_set_delivery_status() {
    let steps = r#"crashes = "kill"
        step = [
            { at = "10ms", hold = { links = [["n1", "n0"]], window = "10ms", for = "90ms" } },
            { at = "15ms", read = { node = "n1", key = 0 } },
            { at = "25ms", read = { node = "n1", key = 0 } },
            { at = "200ms", crash = { nodes = ["n0"], for = "100ms" } },
            { at = "250ms", crash = { nodes = ["n0"], for = "100ms" } },
            { at = "320ms", read = { node = "n1", key = 0 } },
            { at = "360ms", read = { node = "n1", key = 0 } },
        ]"#;

    let run = run_on_echo_nodes(
        &Scenario::from_toml(&format!("{SCENARIO_HEADER}{steps}")).expect("a scenario"),
        FaultSource::Replay,
    );
    let status_of_message_sent_at = |sent_ms: u64| {
        run.journal.entries.iter().find_map(|entry| match &entry.event {
            Event::Message(message) if entry.at == Time(sent_ms * 1_000) => Some(message.status),
            _ => None,
        })
    };
    let delivered_at_ms = |ms: u64| Some(DeliveryStatus::Delivered(Time(ms * 1_000)));
    assert_eq!(
        [15, 25, 320, 360].map(status_of_message_sent_at),
        [delivered_at_ms(100), delivered_at_ms(26), Some(DeliveryStatus::Down), delivered_at_ms(361)]
    );
}

#[test]
fn shrink_keeps_only_required_steps() {
    let scenario = run_on_echo_nodes(&Scenario::generate(3, 1, Time(10_000_000)), HEAVY_FAULTS).scenario;
    let cut = scenario.steps.iter().rfind(|step| matches!(step.action, Action::Cut(..))).expect("a cut");
    let required_steps = [scenario.steps[3].clone(), cut.clone()];

    let shrunk = shrink(&scenario, cut.at, |candidate| {
        if required_steps.iter().all(|step| candidate.steps.contains(step)) {
            TrialOutcome::Fails(cut.at)
        } else {
            TrialOutcome::Passes
        }
    });
    assert_eq!((shrunk.steps, shrunk.until), (required_steps.to_vec(), cut.at + TimeDelta(1)));
}

#[test]
fn invalid_step_is_rejected_with_line_number() {
    for (step, error) in [
        ("read = { node = \"n3\", key = 1 }", "the nodes are n0 to n2"),
        ("lose = { link = [\"n1\", \"n1\"] }", "two different nodes"),
        ("lose = { link = [\"n1\", \"n2\"], by = \"1s\" }", "unknown key"),
        ("crash = { nodes = [\"n1\"], for = \"1s\" }", "needs crashes = "),
    ] {
        let rejection = Scenario::from_toml(&format!("{SCENARIO_HEADER}[[step]]\nat = \"0s\"\n{step}"))
            .expect_err("the step is invalid");
        assert!(rejection.line == Some(8) && rejection.message.contains(error), "{rejection}");
    }
}

#[test]
fn outage_must_leave_a_majority() {
    let error = Scenario::from_toml(&format!("{SCENARIO_HEADER}outage = [\"n0\", \"n1\"]")).expect_err("two of three");
    assert!(error.message.contains("fewer than half"), "{error}");
}

#[test]
fn invalid_field_mapping_is_rejected() {
    for (file, expected) in
        [("trem = \"t\"", "unknown key"), ("term = \"a..b\"", "field name"), ("term = 1", "found integer")]
    {
        let error = FieldMap::from_toml(file).expect_err(file);
        assert!(error.message.contains(expected), "{error}");
    }
}
