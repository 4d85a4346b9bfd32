//! Tests of the JavaScript API and its argument validation.

use js_sys::{Array, Error, JSON, Reflect};
use quorumscope_wasm::Simulation;
use wasm_bindgen::{JsCast as _, JsValue};
use wasm_bindgen_test::wasm_bindgen_test;

fn parse_json(json: &str) -> JsValue {
    JSON::parse(json).expect("the test's own JSON")
}

fn property(value: &JsValue, path: &str) -> JsValue {
    path.split('.').fold(value.clone(), |value, name| Reflect::get(&value, &name.into()).expect("an object"))
}

fn text_property(value: &JsValue, path: &str) -> String {
    property(value, path).as_string().unwrap_or_default()
}

fn new_simulation(options: &str) -> Simulation {
    Simulation::new(&parse_json(options)).unwrap()
}

fn run_until(simulation: &mut Simulation, ms: f64) {
    simulation.run_until(&ms.into()).unwrap();
}

fn find_leader(simulation: &Simulation) -> Option<String> {
    let nodes: Array = property(&simulation.view(), "nodes").unchecked_into();
    let is_running_leader =
        |node: &JsValue| text_property(node, "role") == "leader" && text_property(node, "liveness") == "up";
    nodes.iter().find(is_running_leader).map(|node| text_property(&node, "id"))
}

/// Returns the `code` and `message` of the error that JavaScript would catch.
fn thrown_code_and_message(error: Option<quorumscope_wasm::Error>) -> (String, String) {
    let value = JsValue::from(error.expect("this must be rejected"));
    let error: &Error = value.dyn_ref().expect("what is thrown is an Error");
    (text_property(&value, "code"), error.message().into())
}

fn thrown_code(error: Option<quorumscope_wasm::Error>) -> String {
    let (code, _) = thrown_code_and_message(error);
    code
}

#[wasm_bindgen_test]
fn crashed_leader_is_replaced_and_rejoins() {
    let mut simulation = new_simulation(r#"{"protocol": "raft", "nodes": 5, "seed": 7}"#);
    run_until(&mut simulation, 2_000.0);
    let old_leader = find_leader(&simulation).expect("a leader within two seconds");

    simulation.crash(&old_leader.as_str().into()).unwrap();
    run_until(&mut simulation, 5_000.0);
    let new_leader = find_leader(&simulation).expect("another within three more");
    assert_ne!(old_leader, new_leader);

    simulation.restart(&old_leader.as_str().into()).unwrap();
    run_until(&mut simulation, 6_000.0);
    assert_eq!(find_leader(&simulation), Some(new_leader));
    assert_eq!(Array::from(&simulation.violations()).length(), 0);
}

#[wasm_bindgen_test]
fn majority_partition_commits_proposal() {
    let mut simulation = new_simulation(r#"{"nodes": 3, "seed": 1}"#);
    run_until(&mut simulation, 2_000.0);
    let isolated_leader = find_leader(&simulation).expect("a leader");
    let others: Vec<_> = ["n1", "n2", "n3"].into_iter().filter(|node| *node != isolated_leader).collect();
    let groups = parse_json(&format!(r#"[["{isolated_leader}"], ["{}", "{}"]]"#, others[0], others[1]));
    simulation.partition(&groups).unwrap();
    run_until(&mut simulation, 5_000.0);

    // Write during the partition, and let the isolated node catch up afterwards.
    let set = parse_json(r#"{"set": {"key": "x", "value": "1"}}"#);
    simulation.propose(&set, &JsValue::UNDEFINED).unwrap();
    run_until(&mut simulation, 10_000.0);
    simulation.heal().unwrap();
    run_until(&mut simulation, 15_000.0);

    let view = simulation.view();
    assert_eq!(text_property(&view, "clients.0.operations.0.verdict"), "ok");
    let nodes: Array = property(&view, "nodes").unchecked_into();
    for node in nodes.iter() {
        let log: Array = property(&node, "log").unchecked_into();
        let has_committed_write = log
            .iter()
            .any(|entry| text_property(&entry, "text").contains('x') && property(&entry, "committed").is_truthy());
        assert!(has_committed_write, "{} has not got it: {:?}", text_property(&node, "id"), log);
    }
}

#[wasm_bindgen_test]
fn invalid_arguments_throw_without_side_effects() {
    for (json, code, expected_text) in [
        (r#"{"sed": 1}"#, "bad-options", "did you mean \"seed\"?"),
        (r#"{"seed": -1}"#, "bad-options", "2^53"),
        (r#"{"seed": 0.5}"#, "bad-options", "0.5"),
        (r#"{"until": 0}"#, "bad-options", "positive"),
        (r#"{"nodes": 0}"#, "bad-options", "1 to 99"),
        (r#"{"nodes": 100}"#, "bad-options", "1 to 99"),
        (r#"{"nodes": "five"}"#, "bad-options", "five"),
        (r#"{"protocol": "raff"}"#, "bad-options", "did you mean \"raft\"?"),
        (r#"{"until": -5}"#, "bad-time", "-5"),
        (r#"{"scenario": "protocol = \"raft\"\nnods = 3"}"#, "bad-scenario", "line 2"),
        (r#"{"scenario": "protocol = \"raft\"\nnodes = 3", "nodes": 5}"#, "bad-options", "omit"),
        (r#"["raft"]"#, "bad-options", ""),
        ("5", "bad-options", ""),
    ] {
        let error = Simulation::new(&parse_json(json)).err();
        assert!(error.is_some(), "{json} is not rejected");
        let (actual_code, message) = thrown_code_and_message(error);
        assert!(actual_code == code && message.contains(expected_text), "{json}: {actual_code}: {message}");
    }

    // Invalid arguments of methods leave the digest unchanged.
    let mut simulation = new_simulation(r#"{"nodes": 3}"#);
    run_until(&mut simulation, 100.0);
    let digest = simulation.digest();
    let deeply_nested = parse_json(&format!("[{}[]{}]", "[".repeat(500), "]".repeat(500)));
    for value in [
        JsValue::UNDEFINED,
        JsValue::NULL,
        5.into(),
        "x".into(),
        JsValue::symbol(None),
        parse_json("{}"),
        deeply_nested,
    ] {
        assert_eq!(thrown_code(simulation.crash(&value).err()), "bad-node");
        assert_eq!(thrown_code(simulation.propose(&value, &JsValue::UNDEFINED).err()), "bad-operation");
        assert!(["bad-options", "bad-node"].contains(&thrown_code(simulation.partition(&value).err()).as_str()));
        if value.as_f64().is_none() {
            assert_eq!(thrown_code(simulation.run_until(&value).err()), "bad-time");
        }
    }
    for time in [f64::NAN, f64::INFINITY, -1.0, 1e300] {
        assert_eq!(thrown_code(simulation.seek(&time.into()).err()), "bad-time");
    }
    assert_eq!(thrown_code(simulation.crash(&"n9".into()).err()), "bad-node");
    let (code, message) = thrown_code_and_message(simulation.restart(&"n1".into()).err());
    assert!(code == "bad-command" && message.contains("n1 is running"), "{code}: {message}");
    assert_eq!(thrown_code(simulation.records(&parse_json(r#"{"since": "first"}"#)).err()), "bad-options");
    assert_eq!(simulation.digest(), digest);
}

#[wasm_bindgen_test]
fn seek_back_replays_and_drops_later_commands() {
    let mut simulation = new_simulation(r#"{"nodes": 3, "seed": 3}"#);
    run_until(&mut simulation, 1_000.0);
    simulation.crash(&"n1".into()).unwrap();
    run_until(&mut simulation, 2_000.0);
    let digest = simulation.digest();
    let events = simulation.events();
    let records = JSON::stringify(&simulation.records(&JsValue::UNDEFINED).unwrap());
    let fork = simulation.fork();
    run_until(&mut simulation, 3_000.0);
    simulation.restart(&"n1".into()).unwrap();
    run_until(&mut simulation, 4_000.0);
    assert!(simulation.scenario().contains("restart"));

    simulation.seek(&2_000.0.into()).unwrap();
    assert_eq!((simulation.digest(), simulation.events(), simulation.now()), (digest.clone(), events, 2_000.0));
    assert_eq!((fork.digest(), fork.now()), (digest, 2_000.0));
    assert!(simulation.scenario().contains("crash") && !simulation.scenario().contains("restart"));
    let replayed_records = simulation.records(&JsValue::UNDEFINED).unwrap();
    assert_eq!(JSON::stringify(&replayed_records).ok(), records.ok());
}

#[wasm_bindgen_test]
fn exported_scenario_reproduces_digest() {
    let mut original = new_simulation(r#"{"nodes": 3, "seed": 11, "until": 3000}"#);
    run_until(&mut original, 1_500.0);
    original.pause(&"n2".into()).unwrap();
    while original.step() {}
    assert!(original.finished() && !original.step());
    assert_eq!(thrown_code(original.resume(&"n2".into()).err()), "bad-command");

    let link = quorumscope_lab::scenario::share::decode(&original.share_link()).expect("a link");
    assert_eq!(link.digest.map(|digest| digest.to_string()), Some(original.digest()));
    let options = parse_json("{\"records\": false}");
    Reflect::set(&options, &"scenario".into(), &original.scenario().into()).expect("an object");
    let mut replay = Simulation::new(&options).unwrap();
    run_until(&mut replay, 3_000.0);
    assert_eq!((replay.digest(), replay.events()), (original.digest(), original.events()));
    assert_eq!(Array::from(&replay.records(&JsValue::UNDEFINED).unwrap_or_default()).length(), 0);
}

#[wasm_bindgen_test]
fn records_resume_after_given_id() {
    let mut simulation = new_simulation(r#"{"nodes": 3}"#);
    run_until(&mut simulation, 500.0);
    let all_records = Array::from(&simulation.records(&JsValue::UNDEFINED).unwrap_or_default());
    let middle = all_records.get(all_records.length() / 2);
    let options = parse_json(&format!(r#"{{"since": "{}", "lines": true}}"#, text_property(&middle, "id")));
    let later_records = Array::from(&simulation.records(&options).unwrap_or_default());
    assert_eq!(later_records.length(), all_records.length() - all_records.length() / 2 - 1);
    let line = parse_json(&text_property(&later_records.get(0), "line"));
    assert_eq!(
        property(&line, "id.sequence").as_f64().map(|id| id.to_string()),
        Some(text_property(&later_records.get(0), "id"))
    );
    assert!(
        all_records
            .iter()
            .any(|record| property(&record, "headline").is_truthy() && !text_property(&record, "text").is_empty())
    );
}

#[wasm_bindgen_test]
fn expectations_after_until_are_undecided() {
    let document = "protocol = 'raft'\\nnodes = 3\\nuntil = '3s'\\nexpect = [{ at = '2s', leaders = 2 }]";
    let mut simulation = new_simulation(&format!(r#"{{"scenario": "{document}", "until": 1000}}"#));
    while simulation.step() {}
    let expectations = simulation.expectations();
    assert!(!property(&expectations, "0.held").is_truthy());
    assert!(text_property(&expectations, "0.detail").contains("`until` ends the run earlier"));
}

#[wasm_bindgen_test]
fn expectations_report_failed_step() {
    let document =
        "protocol = \\\"raft\\\"\\nnodes = 3\\nuntil = \\\"3s\\\"\\n[[step]]\\nat = \\\"1s\\\"\\nrestart = \\\"n1\\\"";
    let mut simulation = new_simulation(&format!(r#"{{"scenario": "{document}"}}"#));
    while simulation.step() {}
    let expectations = simulation.expectations();
    assert_eq!(property(&expectations, "0.held"), JsValue::FALSE);
    assert!(
        text_property(&expectations, "0.detail").contains("n1 is running"),
        "{}",
        text_property(&expectations, "0.detail")
    );
}
