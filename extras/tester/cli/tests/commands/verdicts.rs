//! Tests that the default runs find planted bugs, and that a report claims no more than was checked.

use std::fs;
use std::process::Command;

use quorumscope_harness::command::{binary, expect_error, lossy_text, quorumscope, test_dir};
use serde_json::{Value, json};

use super::{PYTHON, failure_text, has_virtual_time, node_script, run_test_command};

/// Runs `variants.py` with these space-separated arguments.
fn test_variant(options: &str, arguments: &str) -> (Option<i32>, Value) {
    let script = node_script("variants.py");
    let command: Vec<_> = [PYTHON.as_str(), &script].into_iter().chain(arguments.split(' ')).collect();
    run_test_command(
        &format!("own-{}", arguments.replace(' ', "-")),
        &format!("--jobs 1 --shrink-timeout 0s {options}"),
        &command,
    )
}

fn coverage_detail<'a>(report: &'a Value, check: &str) -> &'a str {
    let mut rows = report["coverage"].as_array().into_iter().flatten();
    rows.find(|row| row["check"] == check).and_then(|row| row["detail"].as_str()).unwrap_or_default()
}

#[test]
#[ignore = "needs Python or Go"]
fn default_runs_find_all_planted_bugs() {
    if !has_virtual_time() {
        return;
    }
    for bug in [
        "commit-old-term",
        "forget-vote",
        "commit-unverified",
        "truncate-always",
        "local-read",
        "vote-twice",
        "vote-any-log",
        "skip-prev-term",
        "obey-old-leader",
        "answer-early",
    ] {
        let (code, report) =
            run_test_command("own-planted", "--jobs 1 --shrink-timeout 0s", &[&PYTHON, &node_script("raft.py"), bug]);
        assert_eq!(code, Some(1), "{bug}: {report}");
        assert_ne!(report["first_failure"]["check"], "node protocol", "{bug}: {report}");
    }
}

#[test]
#[ignore = "needs Python or Go"]
fn renamed_and_nested_fields_are_checked() {
    if !has_virtual_time() {
        return;
    }
    for (change, seed) in [("commit-index", 2), ("prev-idx", 1), ("nested", 0)] {
        let (_, report) = test_variant(&format!("--seed {seed}"), &format!("{change} truncate-always"));
        assert_eq!(report["first_failure"]["check"], "leader completeness", "{change}: {report}");
    }
}

#[test]
#[ignore = "needs Python or Go"]
fn unknown_field_is_named_and_can_be_mapped() {
    if !has_virtual_time() {
        return;
    }
    let (code, report) = test_variant("--seed 0 --until 5s", "private-names");
    assert_eq!(code, Some(0), "{report}");
    assert!(coverage_detail(&report, "leader completeness").starts_with("found no prev_log_index;"), "{report}");
    assert!(!report["checks"].to_string().contains("leader completeness"), "{report}");

    let file = test_dir("own-fields").join("fields.toml");
    fs::write(&file, "prev_log_index = \"after.slot\"\nleader_commit = \"decided\"").expect("the file is written");
    let (_, report) = test_variant(&format!("--fields {}", file.display()), "private-names truncate-always");
    assert_eq!(report["first_failure"]["check"], "leader completeness", "{report}");
    let analysis = quorumscope(&["analyze", report["journal"].as_str().expect("a journal")]);
    assert!(
        lossy_text(&analysis.stdout).replace('\n', " ").contains("as committed"),
        "{}",
        lossy_text(&analysis.stdout)
    );
}

#[test]
#[ignore = "needs Python or Go"]
fn each_node_gets_an_empty_temporary_directory() {
    let temporary_dir = test_dir("own-directories");
    let mut command = Command::new(binary());
    command.args(["test", "--seeds", "0..3", "--until", "5s", "--", &PYTHON, "durable.py", "file"]);
    let output =
        command.current_dir(node_script("")).env("TMPDIR", &temporary_dir).output().expect("the binary starts");
    assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stdout));
    assert_eq!(fs::read_dir(temporary_dir).expect("the directory remains").count(), 0);
}

#[test]
#[ignore = "needs Python or Go"]
fn vote_counts_in_the_term_of_its_request() {
    let (code, report) = test_variant("--seed 0 --until 15s", "old-term-in-vote");
    assert!(code == Some(0) && coverage_detail(&report, "vote uniqueness").ends_with(" votes"), "{report}");
}

#[test]
#[ignore = "needs Python or Go"]
fn connected_majority_must_make_progress() {
    if !has_virtual_time() {
        return;
    }
    let (_, report) = test_variant("--seeds 0..3", "needs-all");
    assert_eq!(report["first_failure"]["check"], "majority progress", "{report}");
    let served = report["requests_served"].as_u64();
    assert!(Some(0) < served && served < report["requests"].as_u64(), "{report}");
}

#[test]
#[ignore = "needs Python or Go"]
fn linearizability_report_includes_the_rejected_write() {
    if !has_virtual_time() {
        return;
    }
    let (_, report) = test_variant("--seed 0 --until 5s", "false-rejection");
    let failure = failure_text(&report);
    assert!(failure.contains("reported to have no effect") && failure.contains("  error 11"), "{report}");
}

#[test]
#[ignore = "needs Python or Go"]
fn traceback_is_quoted() {
    if !has_virtual_time() {
        return;
    }
    let (code, report) = test_variant("--seed 0 --until 5s", "thread-dies");
    assert!(code == Some(0) && report["traceback"]["lines"].to_string().contains("IndexError"), "{report}");
}

#[test]
#[ignore = "needs Python or Go"]
fn default_seeds_include_an_even_cluster() {
    if !has_virtual_time() {
        return;
    }
    let (_, report) = test_variant("--seeds 0..2", "half-is-enough");
    assert_eq!(report["nodes"], json!([3, 4]));
    assert_eq!(report["first_failure"]["check"], "election safety", "{report}");
}

#[test]
#[ignore = "needs Python or Go"]
fn other_workload_is_rejected() {
    if !has_virtual_time() {
        return;
    }
    for kind in ["echo", "broadcast", "no-handler"] {
        let error = expect_error(&["test", "--until", "3s", "--", &PYTHON, &node_script("variants.py"), kind]);
        assert!(error.contains("does not serve lin-kv"), "{error}");
    }
}

#[test]
#[ignore = "needs Python or Go"]
fn exhausted_budget_prevents_a_pass() {
    if !has_virtual_time() {
        return;
    }
    for (options, reason) in [("--faults none", "type \"again\""), ("--run-timeout 0s", "time limit")] {
        let (code, report) = test_variant(&format!("--seed 0 --until 1s {options}"), "storm");
        assert!(code == Some(4) && report["undecided"].as_str().is_some_and(|text| text.contains(reason)), "{report}");
    }
}

#[test]
#[ignore = "needs Python or Go"]
fn shared_state_file_is_rejected() {
    let dir = test_dir("own-shared");
    let file = fs::File::create(dir.join("state")).expect("the file is created");
    file.set_modified(std::time::UNIX_EPOCH).expect("the time is set");
    let mut command = Command::new(binary());
    let output = command
        .args(["test", "--seed", "0", "--", "touch", "state"])
        .current_dir(dir)
        .output()
        .expect("the binary starts");
    assert!(lossy_text(&output.stderr).contains("state changed during the run"), "{}", lossy_text(&output.stderr));
}
