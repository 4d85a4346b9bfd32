//! Tests that a distributed sweep produces the same report as a single machine.

#[cfg(feature = "nats")]
mod nats;

use std::fs;
use std::path::Path;
use std::process::Output;

use serde_json::Value;

use super::{expect_error, lossy_text, quorumscope, test_dir};

/// Seed 0 violates a property other than the requested one, so the first failure is at a later seed.
const BYZANTINE_SWEEP: &str = "explore --protocol hotstuff --nodes 4 --faults byzantine --liars 2 --property agreement";

const FAULT_FREE_SWEEP: &str = "explore --protocol raft --nodes 1 --faults none";

fn split_words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

/// The exit code and the report, without the speed.
fn exit_code_and_report(output: &Output) -> (Option<i32>, Value) {
    let mut report: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", lossy_text(&output.stderr)));
    report["events_per_second"].take();
    (output.status.code(), report)
}

/// Runs one shard, and returns the path of its report.
fn run_shard(dir: &Path, name: &str, command: &str) -> String {
    let path = dir.join(name);
    fs::write(&path, quorumscope(&split_words(&format!("{command} --json"))).stdout).unwrap();
    path.display().to_string()
}

#[test]
#[ignore = "slow without optimisation"]
fn merged_shards_match_single_run() {
    let dir = test_dir("shards");
    let sweep = format!("{BYZANTINE_SWEEP} --seeds 0..9 --keep-going");
    let parts = [3, 1, 4, 2].map(|shard_number| {
        run_shard(&dir, &format!("{shard_number}.json"), &format!("{sweep} --shard {shard_number}/4"))
    });
    let merge_arguments = [&["explore", "--merge"][..], &parts.each_ref().map(String::as_str)].concat();
    let (code, expected) = exit_code_and_report(&quorumscope(&split_words(&format!("{sweep} --json"))));
    assert_eq!(
        exit_code_and_report(&quorumscope(&[&merge_arguments[..], &["--json"]].concat())),
        (code, expected.clone())
    );
    assert_eq!((code, &expected["runs"]), (Some(1), &9.into()));

    let report_text = lossy_text(&quorumscope(&merge_arguments).stdout);
    assert!(report_text.contains("9 runs of hotstuff"), "{report_text}");
    assert!(report_text.starts_with(&format!("FAILED  seed {} ", expected["first_failure"]["seed"])), "{report_text}");
}

#[test]
fn merge_accepts_concatenated_reports_and_empty_shards() {
    let combined_file = test_dir("shards-in-one").join("all.json");
    // Spelling out the default faults or using another time unit must count as the same options.
    let command = "explore --protocol raft --nodes 1 --seeds 0..2 --json --shard";
    let parts = ["1/3", "2/3 --faults swarm", "3/3 --until 30000ms"];
    fs::write(
        &combined_file,
        parts.map(|part| quorumscope(&split_words(&format!("{command} {part}"))).stdout).concat(),
    )
    .unwrap();
    let (code, report) =
        exit_code_and_report(&quorumscope(&["explore", "--json", "--merge", &combined_file.display().to_string()]));
    assert_eq!((code, &report["runs"]), (Some(0), &2.into()));
}

#[test]
fn merge_rejects_inconsistent_reports() {
    let dir = test_dir("shards-rejected");
    let shard_report = |name: &str, options: &str| run_shard(&dir, name, &format!("{FAULT_FREE_SWEEP} {options}"));
    let first_part = shard_report("one", "--seeds 0..4 --shard 1/4");
    let second_part = shard_report("two", "--seeds 0..4 --shard 2/4");
    let report = fs::read_to_string(&second_part).unwrap();
    let write_file = |name: &str, content: &str| {
        fs::write(dir.join(name), content).unwrap();
        dir.join(name).display().to_string()
    };
    for (second_report, expected) in [
        (second_part.clone(), "shards 3/4, 4/4 are missing"),
        (first_part.clone(), "shard 1/4 appears twice"),
        (shard_report("seeds", "--seeds 0..5 --shard 2/4"), "has --seeds 0..5, but "),
        (shard_report("going", "--seeds 0..4 --shard 2/4 --keep-going"), "has no --keep-going"),
        (shard_report("count", "--seeds 0..4 --shard 2/3"), "the same N"),
        (write_file("engine", &report.replace(r#""engine":""#, r#""engine":"9"#)), "comes from engine 9"),
        (write_file("runs", &report.replace(r#""runs":1"#, r#""runs":0"#)), "do not match its seeds 1..2"),
        (write_file("nodes", &report.replace(r#""nodes":1"#, r#""nodes":0"#)), "--nodes 0"),
        (write_file("cut", &report[..report.len() / 2]), "is truncated"),
        (write_file("empty", ""), "is empty"),
        (write_file("words", "shard 2/4: 1 run of raft"), "with --json"),
        (write_file("other", "[1]"), "is not a report"),
        ("nowhere.json".into(), "no such file"),
    ] {
        let line = expect_error(&["explore", "--merge", &first_part, &second_report]);
        assert!(line.contains(expected), "{expected}: {line}");
    }
}

#[test]
fn explore_rejects_invalid_option_combinations() {
    for (command, expected) in [
        ("explore --merge a.json --seeds 0..5", "--seeds"),
        ("explore --merge a.json --jobs 2", "--jobs"),
        ("explore --worker", "--nats"),
        ("explore --worker --nats host --protocol raft", "--protocol"),
        ("explore --protocol raft --idle 1s", "--worker"),
        ("explore --protocol raft --nats host --jobs 2", "--worker"),
        ("explore --protocol raft --nats host --shard 1/2", "--shard"),
        ("explore --protocol raft --nats http://host", "--nats"),
        ("explore --protocol raft --shard 0/4", "I from 1 to N"),
        ("explore --protocol raft --shard 5/4", "I from 1 to N"),
        ("explore --shard 1/4", "--protocol"),
    ] {
        let line = expect_error(&split_words(command));
        assert!(line.contains(expected), "{command}: {line}");
    }
}
