//! Tests of `--json` for the commands that need no cluster. `clients` covers `kv` and `admin`.

use std::fs;

use serde_json::Value;

use super::{quorumscope, shipped, test_dir, text};

/// Runs a command with `--json`, checks its exit code, and parses each line of its output.
#[track_caller]
fn json_lines(arguments: &[&str], code: i32) -> Vec<Value> {
    let output = quorumscope(&[arguments, &["--json"]].concat());
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {}", text(&output.stderr));
    text(&output.stdout).lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// Runs a command that must succeed and print exactly one JSON value.
#[track_caller]
fn json(arguments: &[&str]) -> Value {
    let mut lines = json_lines(arguments, 0);
    assert_eq!(lines.len(), 1, "{arguments:?}");
    lines.remove(0)
}

#[test]
fn lists_and_lookups_print_json() {
    assert!(json(&["run", "--list"]).as_array().unwrap().contains(&"leader-crash".into()));
    assert!(json_lines(&["federation", "rules"], 0).iter().any(|rule| rule["name"] == "fence-records"));
    let slot = text(&quorumscope(&["shards", "slot", "x"]).stdout);
    assert_eq!(json(&["shards", "slot", "x"])["slot"].to_string(), slot.trim());
}

#[test]
fn trace_commands_print_json() {
    let trace = test_dir("json-trace").join("run.qs-trace").display().to_string();
    json(&["run", &shipped("first-election.toml"), "--trace", &trace]);
    assert_eq!(json(&["trace", "verify", &trace])["valid"], true);
    let events = json_lines(&["trace", "show", &trace], 0);
    assert_eq!(events.len(), text(&quorumscope(&["trace", "show", &trace]).stdout).lines().count());
    assert!(events.iter().all(|event| event["at_ms"].is_number() && event["text"].is_string()));
    assert!(json_lines(&["trace", "show", &trace, "--reasons"], 0).iter().any(|event| event["reasons"].is_string()));
}

#[test]
fn lesson_json_has_answers_and_link() {
    let file = format!("{}/../web/figure/lessons/first-election.toml", env!("CARGO_MANIFEST_DIR"));
    let lesson = json(&["lesson", &file, "--base-url", "https://example.org/"]);
    assert!(lesson["pages"][0]["answer"].is_string(), "{lesson}");
    assert!(lesson["link"].as_str().unwrap().starts_with("https://example.org/#"), "{lesson}");
}

#[test]
fn config_commands_print_json() {
    let dir = test_dir("json-config").display().to_string();
    assert_eq!(json(&["config", "generate", "--dir", &dir])["configs"].as_array().unwrap().len(), 3);
    let added = json(&["config", "add-node", "--dir", &dir]);
    assert!(fs::exists(added["config"].as_str().unwrap()).unwrap(), "{added}");
    let issued = json(&["config", "token", "--dir", &dir, "--subject", "alice", "--allow", "get"]);
    assert_eq!(issued["token"].as_str().unwrap().split('.').count(), 3);
}

#[test]
fn federation_run_json_reports_violation() {
    assert!(json(&["federation", "run", "zone-first"])["violation"].is_null());
    let failed = json_lines(&["federation", "run", "zone-first", "--rule-off", "zone-first"], 1);
    assert!(failed[0]["violation"].is_string(), "{failed:?}");
    assert!(failed[0]["timeline"][0]["text"].is_string(), "{failed:?}");
}

#[test]
fn seeds_accept_count_or_range() {
    let explore = ["explore", "--protocol", "raft", "--nodes", "1", "--faults", "none", "--seeds"];
    let events = |seeds| json(&[&explore[..], &[seeds]].concat())["events"].as_u64().unwrap();
    assert_eq!(events("1"), events("0..1"));

    let sharded = ["federation", "explore", "--sharded", "--seeds"];
    let events = |seeds: &[&str]| json(&[&sharded, seeds].concat())["coverage"]["events"].as_u64().unwrap();
    let second_seed = events(&["1..2"]);
    assert_eq!(events(&["2"]), events(&["0..1"]) + second_seed);
    assert_eq!(events(&["1", "--first", "1"]), second_seed);
}
