//! Tests of `quorumscope challenge`.

use std::fs;

use serde_json::Value;

use super::{expect_error, lossy_text, quorumscope, test_dir};

const SOLUTION_MOVES: &str = "/partition.n1/timeout.n2";
const CHALLENGE_TOML: &str = include_str!("../../../web/figure/challenges/two-leaders.toml");

/// Runs a subcommand with `--json`, checks its exit code, and parses its output.
#[track_caller]
fn challenge_json(arguments: &[&str], expected_code: i32) -> Value {
    let output = quorumscope(&[&["challenge"], arguments, &["--json"]].concat());
    assert_eq!(
        output.status.code(),
        Some(expected_code),
        "{arguments:?}: {}{}",
        lossy_text(&output.stdout),
        lossy_text(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).expect("the output is one JSON value")
}

#[track_caller]
fn verify_solution(arguments: &[&str], expected_code: i32) -> String {
    let result = challenge_json(&[&["verify"], arguments].concat(), expected_code);
    assert_eq!(result["solved"], expected_code == 0);
    result["verdict"].as_str().expect("there is a verdict").into()
}

#[test]
fn list_prints_one_challenge_per_line() {
    let lines = lossy_text(&quorumscope(&["challenge", "list", "--json"]).stdout);
    let list: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
    assert!(list.len() >= 12 && list.iter().any(|challenge| challenge["id"] == "figure-8"), "{lines}");
}

#[test]
fn verify_replays_the_moves() {
    let link = |moves: &str| format!("https://example.org/#challenge=two-leaders{moves}");
    assert_eq!(verify_solution(&[&link(SOLUTION_MOVES)], 0), "solved in 2 moves");
    assert!(verify_solution(&[&link("")], 1).contains("is not reached"));
    assert!(verify_solution(&[&link("/restart.n1")], 1).contains("\"restart\" is not allowed"));
    assert!(verify_solution(&[&link(SOLUTION_MOVES), "--challenge", "figure-8"], 1).contains("a different challenge"));
    assert!(expect_error(&["challenge", "verify", "https://example.org/#learn"]).contains("#challenge="));
}

#[test]
fn verify_rejects_an_altered_challenge() {
    let dir = test_dir("challenge-homework");
    let [original, easier] = ["original.toml", "easier.toml"].map(|name| dir.join(name).display().to_string());
    fs::write(&original, CHALLENGE_TOML).unwrap();
    fs::write(&easier, CHALLENGE_TOML.replace("any = [", "any = [{ leader = \"n3\" },")).unwrap();

    let honest_link =
        challenge_json(&["check", &original], 0)["homework_link"].as_str().unwrap().to_owned() + SOLUTION_MOVES;
    assert_eq!(verify_solution(&[&honest_link, "--challenge", &original], 0), "solved in 2 moves");

    let forged_link =
        challenge_json(&["check", &easier], 1)["homework_link"].as_str().unwrap().to_owned() + "/timeout.n3";
    assert_eq!(verify_solution(&[&forged_link, "--challenge", &easier], 0), "solved in 1 move");
    assert!(verify_solution(&[&forged_link, "--challenge", &original], 1).contains("a changed copy"));
    assert!(expect_error(&["challenge", "verify", &forged_link]).contains("--challenge FILE"));
}

#[test]
fn check_reports_errors_with_lines() {
    let file = test_dir("challenge-error").join("bad.toml").display().to_string();
    fs::write(&file, CHALLENGE_TOML.replace("limit = 3", "limit = \"many\"")).unwrap();
    assert!(expect_error(&["challenge", "check", &file]).contains("bad.toml:7: limit: expected a number"));
}
