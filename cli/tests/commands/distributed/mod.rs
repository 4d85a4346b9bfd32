//! Tests that a distributed sweep produces the same report as a single machine.

#[cfg(feature = "nats")]
mod nats;

use std::fs;
use std::path::Path;
use std::process::Output;

use serde_json::Value;

use super::{expect_error, quorumscope, test_dir, text};

/// Seed 0 violates a property other than the requested one, so the first failure is at a later seed.
const BYZANTINE: &str = "explore --protocol hotstuff --nodes 4 --faults byzantine --liars 2 --property agreement";

const QUIET: &str = "explore --protocol raft --nodes 1 --faults none";

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

/// The exit code and the report, without the speed.
fn result(output: &Output) -> (Option<i32>, Value) {
    let mut report: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    report["events_per_second"].take();
    (output.status.code(), report)
}

/// Runs one shard, and returns the path of its report.
fn shard(dir: &Path, name: &str, command: &str) -> String {
    let path = dir.join(name);
    fs::write(&path, quorumscope(&words(&format!("{command} --json"))).stdout).unwrap();
    path.display().to_string()
}

#[test]
fn merged_shards_match_single_run() {
    let dir = test_dir("shards");
    let sweep = format!("{BYZANTINE} --seeds 0..9 --keep-going");
    let parts = [3, 1, 4, 2].map(|n| shard(&dir, &format!("{n}.json"), &format!("{sweep} --shard {n}/4")));
    let merge = [&["explore", "--merge"][..], &parts.each_ref().map(String::as_str)].concat();
    let (code, expected) = result(&quorumscope(&words(&format!("{sweep} --json"))));
    assert_eq!(result(&quorumscope(&[&merge[..], &["--json"]].concat())), (code, expected.clone()));
    assert_eq!((code, &expected["runs"]), (Some(1), &9.into()));

    let report_text = text(&quorumscope(&merge).stdout);
    assert!(report_text.contains("9 runs of hotstuff"), "{report_text}");
    assert!(report_text.starts_with(&format!("FAILED  seed {} ", expected["first_failure"]["seed"])), "{report_text}");
}

#[test]
fn merge_accepts_concatenated_reports_and_empty_shards() {
    let all = test_dir("shards-in-one").join("all.json");
    // Spelling out the default faults or using another time unit must count as the same options.
    let command = "explore --protocol raft --nodes 1 --seeds 0..2 --json --shard";
    let parts = ["1/3", "2/3 --faults swarm", "3/3 --until 30000ms"];
    fs::write(&all, parts.map(|part| quorumscope(&words(&format!("{command} {part}"))).stdout).concat()).unwrap();
    let (code, report) = result(&quorumscope(&["explore", "--json", "--merge", &all.display().to_string()]));
    assert_eq!((code, &report["runs"]), (Some(0), &2.into()));
}

#[test]
fn merge_rejects_inconsistent_reports() {
    let dir = test_dir("shards-rejected");
    let part = |name: &str, options: &str| shard(&dir, name, &format!("{QUIET} {options}"));
    let first_part = part("one", "--seeds 0..4 --shard 1/4");
    let second_part = part("two", "--seeds 0..4 --shard 2/4");
    let report = fs::read_to_string(&second_part).unwrap();
    let write_file = |name: &str, content: &str| {
        fs::write(dir.join(name), content).unwrap();
        dir.join(name).display().to_string()
    };
    for (other, words) in [
        (second_part.clone(), "shards 3/4, 4/4 are missing"),
        (first_part.clone(), "shard 1/4 appears twice"),
        (part("seeds", "--seeds 0..5 --shard 2/4"), "has --seeds 0..5, but "),
        (part("going", "--seeds 0..4 --shard 2/4 --keep-going"), "has no --keep-going"),
        (part("count", "--seeds 0..4 --shard 2/3"), "the same N"),
        (write_file("engine", &report.replace(r#""engine":""#, r#""engine":"9"#)), "comes from engine 9"),
        (write_file("runs", &report.replace(r#""runs":1"#, r#""runs":0"#)), "do not match its seeds 1..2"),
        (write_file("nodes", &report.replace(r#""nodes":1"#, r#""nodes":0"#)), "--nodes 0"),
        (write_file("cut", &report[..report.len() / 2]), "is truncated"),
        (write_file("empty", ""), "is empty"),
        (write_file("words", "shard 2/4: 1 run of raft"), "with --json"),
        (write_file("other", "[1]"), "is not a report"),
        ("nowhere.json".into(), "no such file"),
    ] {
        let line = expect_error(&["explore", "--merge", &first_part, &other]);
        assert!(line.contains(words), "{words}: {line}");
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
        let line = expect_error(&words(command));
        assert!(line.contains(expected), "{command}: {line}");
    }
}
