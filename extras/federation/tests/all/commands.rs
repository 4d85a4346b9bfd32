//! Tests of the commands that need no running cluster.

use quorumscope_harness::command::{expect_error, json_lines, lossy_text, quorumscope, single_json_value, test_dir};

#[test]
#[ignore = "starts the executable"]
fn rules_and_slots_print_json() {
    assert!(json_lines(&["federation", "rules"], 0).iter().any(|rule| rule["name"] == "fence-records"));
    let slot = lossy_text(&quorumscope(&["shards", "slot", "x"]).stdout);
    assert_eq!(single_json_value(&["shards", "slot", "x"])["slot"].to_string(), slot.trim());
}

#[test]
#[ignore = "starts the executable"]
fn sharded_seeds_accept_count_or_range() {
    let sharded = ["federation", "explore", "--sharded", "--seeds"];
    let events =
        |seeds: &[&str]| single_json_value(&[&sharded, seeds].concat())["coverage"]["events"].as_u64().unwrap();
    let second_seed = events(&["1..2"]);
    assert_eq!(events(&["2"]), events(&["0..1"]) + second_seed);
}

#[test]
#[ignore = "starts the executable"]
fn federation_run_json_reports_violation() {
    assert!(single_json_value(&["federation", "run", "zone-first"])["violation"].is_null());
    let failed_run = json_lines(&["federation", "run", "zone-first", "--rule-off", "zone-first"], 1);
    assert!(failed_run[0]["violation"].is_string(), "{failed_run:?}");
    assert!(failed_run[0]["timeline"][0]["text"].is_string(), "{failed_run:?}");
}

#[test]
#[ignore = "starts the executable"]
fn join_without_config_suggests_add_node() {
    let config = test_dir("join").join("node.toml").display().to_string();
    let line = expect_error(&["federation", "join", "--config", &config, "--invitation", "invitation"]);
    assert!(line.contains(&config) && line.contains("config add-node"), "{line}");
}

#[test]
#[ignore = "starts the executable"]
fn federation_survives_leader_crash_during_migration() {
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/../../analyzer/samples/pasted/federation-leader.toml");
    let output = quorumscope(&["federation", "run", scenario]);
    let report_text = lossy_text(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!((1..=3).any(|voter| report_text.contains(&format!("script  n{voter} crashes for 1"))), "{report_text}");
}
