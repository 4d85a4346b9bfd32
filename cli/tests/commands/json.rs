//! Tests of `--json` for the commands that need no cluster. `clients` covers `kv` and `admin`.

use std::fs;

use serde_json::Value;

use super::{lossy_text, quorumscope, shipped_scenario, test_dir};

/// Runs a command with `--json`, checks its exit code, and parses each line of its output.
#[track_caller]
fn json_lines(arguments: &[&str], expected_code: i32) -> Vec<Value> {
    let output = quorumscope(&[arguments, &["--json"]].concat());
    assert_eq!(output.status.code(), Some(expected_code), "{arguments:?}: {}", lossy_text(&output.stderr));
    lossy_text(&output.stdout).lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// Runs a command that must succeed and print exactly one JSON value.
#[track_caller]
fn single_json_value(arguments: &[&str]) -> Value {
    let mut lines = json_lines(arguments, 0);
    assert_eq!(lines.len(), 1, "{arguments:?}");
    lines.remove(0)
}

#[test]
fn lists_and_lookups_print_json() {
    assert!(single_json_value(&["run", "--list"]).as_array().unwrap().contains(&"leader-crash".into()));
    assert!(json_lines(&["federation", "rules"], 0).iter().any(|rule| rule["name"] == "fence-records"));
    let slot = lossy_text(&quorumscope(&["shards", "slot", "x"]).stdout);
    assert_eq!(single_json_value(&["shards", "slot", "x"])["slot"].to_string(), slot.trim());
}

#[test]
fn trace_commands_print_json() {
    let trace = test_dir("json-trace").join("run.qs-trace").display().to_string();
    single_json_value(&["run", &shipped_scenario("first-election.toml"), "--trace", &trace]);
    assert_eq!(single_json_value(&["trace", "verify", &trace])["valid"], true);
    let events = json_lines(&["trace", "show", &trace], 0);
    assert_eq!(events.len(), lossy_text(&quorumscope(&["trace", "show", &trace]).stdout).lines().count());
    assert!(events.iter().all(|event| event["at_ms"].is_number() && event["text"].is_string()));
    assert!(json_lines(&["trace", "show", &trace, "--reasons"], 0).iter().any(|event| event["reasons"].is_string()));
}

#[test]
fn lesson_json_has_answers_and_link() {
    let file = format!("{}/../web/figure/lessons/first-election.toml", env!("CARGO_MANIFEST_DIR"));
    let lesson = single_json_value(&["lesson", &file, "--base-url", "https://example.org/"]);
    assert!(lesson["pages"][0]["answer"].is_string(), "{lesson}");
    assert!(lesson["link"].as_str().unwrap().starts_with("https://example.org/#"), "{lesson}");
}

#[test]
fn config_commands_print_json() {
    let dir = test_dir("json-config").display().to_string();
    assert_eq!(single_json_value(&["config", "generate", "--dir", &dir])["configs"].as_array().unwrap().len(), 3);
    let added_node = single_json_value(&["config", "add-node", "--dir", &dir]);
    assert!(fs::exists(added_node["config"].as_str().unwrap()).unwrap(), "{added_node}");
    let issued_token = single_json_value(&["config", "token", "--dir", &dir, "--subject", "alice", "--allow", "get"]);
    assert_eq!(issued_token["token"].as_str().unwrap().split('.').count(), 3);
}

#[test]
fn federation_run_json_reports_violation() {
    assert!(single_json_value(&["federation", "run", "zone-first"])["violation"].is_null());
    let failed_run = json_lines(&["federation", "run", "zone-first", "--rule-off", "zone-first"], 1);
    assert!(failed_run[0]["violation"].is_string(), "{failed_run:?}");
    assert!(failed_run[0]["timeline"][0]["text"].is_string(), "{failed_run:?}");
}

#[test]
fn seeds_accept_count_or_range() {
    let explore = ["explore", "--protocol", "raft", "--nodes", "1", "--faults", "none", "--seeds"];
    let events = |seeds| single_json_value(&[&explore[..], &[seeds]].concat())["events"].as_u64().unwrap();
    assert_eq!(events("1"), events("0..1"));

    let sharded = ["federation", "explore", "--sharded", "--seeds"];
    let events =
        |seeds: &[&str]| single_json_value(&[&sharded, seeds].concat())["coverage"]["events"].as_u64().unwrap();
    let second_seed = events(&["1..2"]);
    assert_eq!(events(&["2"]), events(&["0..1"]) + second_seed);
    assert_eq!(events(&["1", "--first", "1"]), second_seed);
}
