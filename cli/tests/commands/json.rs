//! Tests of `--json` for the commands that need no cluster. `clients` covers `kv` and `admin`.

use std::fs;

use quorumscope_harness::command::{json_lines, single_json_value};

use super::{lossy_text, quorumscope, shipped_scenario, test_dir};

#[test]
fn lists_and_lookups_print_json() {
    assert!(single_json_value(&["run", "--list"]).as_array().unwrap().contains(&"leader-crash".into()));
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
fn seeds_accept_count_or_range() {
    let explore = ["explore", "--protocol", "raft", "--nodes", "1", "--faults", "none", "--seeds"];
    let events = |seeds| single_json_value(&[&explore[..], &[seeds]].concat())["events"].as_u64().unwrap();
    assert_eq!(events("1"), events("0..1"));
}
