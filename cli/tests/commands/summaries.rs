//! Tests of what `run` and `explore` print first, and of the tutorial that shows it.

use std::fs;
use std::process::Command;

use quorumscope_harness::command::binary;

use super::{expect_error, lossy_text, quorumscope, test_dir};

/// Returns the output of `run`, after checking its exit code and its length.
#[track_caller]
fn run_summary(arguments: &[&str], expected_code: i32) -> String {
    let output = quorumscope(&[&["run"], arguments].concat());
    let printed = lossy_text(&output.stdout);
    assert_eq!(output.status.code(), Some(expected_code), "{printed}{}", lossy_text(&output.stderr));
    assert!(printed.lines().count() <= 15, "{printed}");
    printed
}

fn write_scenario(name: &str, toml: &str) -> String {
    let path = test_dir(name).join("scenario.toml");
    fs::write(&path, toml).expect("the file is writable");
    path.display().to_string()
}

#[test]
fn summary_names_the_successor_under_every_protocol() {
    for protocol in ["raft", "paxos", "pbft", "hotstuff", "hybrid"] {
        let printed = run_summary(&["leader-crash", "--protocol", protocol, "--nodes", "4"], 0);
        assert!(printed.contains(&format!("{protocol}, 4 nodes")), "{printed}");
        let (before_crash, after_crash) = printed.split_once(" crashed\n").expect(&printed);
        for part in [before_crash, after_crash] {
            assert!(
                [" leads ", " became leader ", " became primary "].iter().any(|verb| part.contains(verb)),
                "{printed}"
            );
        }
    }
}

#[test]
fn many_requests_and_failures_do_not_hide_a_crash() {
    let head = "protocol = 'raft'\nnodes = 3\nuntil = '3s'\n[[client]]\noperations = 40\n\
                [[step]]\nat = '2900ms'\ncrash = 'n2'\n";
    let path = write_scenario("busy", &(head.to_owned() + &"[[expect]]\nat = '1s'\nleaders = 2\n".repeat(20)));
    let printed = run_summary(&[&path, "--nodes", "5"], 1);
    assert!(printed.lines().nth(1).is_some_and(|line| line.starts_with("FAILED")), "{printed}");
    for part in ["and 16 more", "2900 ms  n2 crashed", "more not shown", " --nodes 5\n"] {
        assert!(printed.contains(part), "{part}: {printed}");
    }
}

#[test]
fn overrides_report_what_does_not_fit() {
    let printed = run_summary(&["leader-election", "--protocol", "paxos"], 0);
    assert!(printed.contains("without 1 expectation and the protocol settings"), "{printed}");
    assert!(expect_error(&["run", "snapshot", "--nodes", "1"]).contains("it needs at least 3 nodes"));
    assert!(expect_error(&["run", "pbft-two-liars", "--protocol", "raft"]).contains("cannot run under Raft"));
}

#[test]
fn dropped_expectation_is_undecided() {
    let kept = "{ always = true, invariant = 'any' }";
    for (rest, code) in [
        (format!("expect = [{kept}]"), 0),
        (format!("expect = [{kept}, {{ at = '1s', term = 99 }}]"), 4),
        ("step = [{ at = '1s', expect = { term = 99 } }]".into(), 4),
        ("expect = [{ at = '1s', term = 99 }, { at = '1s', state = { key = 'x', value = '1' } }]".into(), 1),
    ] {
        let path = write_scenario("dropped", &format!("protocol = 'raft'\nnodes = 4\nuntil = '1s'\n{rest}"));
        for protocol in ["paxos", "pbft", "hotstuff", "hybrid"] {
            let printed = run_summary(&[&path, "--protocol", protocol], code);
            let is_reported = |line: &str| line.starts_with("undecided") && line.contains("written for raft");
            assert_eq!(printed.lines().any(is_reported), code != 0, "{printed}");
        }
    }
}

#[test]
fn live_is_undecided_if_links_can_be_overloaded() {
    let scenario = "protocol = 'raft'\nnodes = 3\nuntil = '20s'\nprotocol-config.pipelining = false
        client = [{ operations = 4, value_bytes = 10000 }]\nexpect = [{ at = '20s', live = true }]";
    for (bandwidth, code) in [(125_000, 4), (12_500_000, 0)] {
        let path = write_scenario("overloaded", &format!("{scenario}\nnetwork.bandwidth = {bandwidth}"));
        assert_eq!(run_summary(&[&path], code).contains("can exceed the bandwidth"), code == 4);
    }
}

#[test]
fn summary_tells_the_point_of_a_scenario() {
    for (scenario, part) in [
        ("stale-read", "x is “old” on n4."),
        ("transfer", "to n5, but the transfer failed: n1 leads"),
        ("unknown-outcome", "“set x = lost” has an unknown outcome"),
        ("pbft-checkpoint", "“set x = 5” succeeded; x was 4 before"),
        ("raft-figure-10", "n5 became leader in term 2"),
        ("pbft-two-liars", "“Agreement” was violated"),
        ("pbft-two-liars", "The lie works"),
        ("pbft-two-faced-primary", "n4 got seat=Bob"),
        ("hybrid-convicted", "is back in two-round mode"),
    ] {
        let printed = run_summary(&[scenario], 0);
        assert_eq!(printed.matches(part).count(), 1, "{part}: {printed}");
    }
}

/// The client's only attempt goes to the crashed leader.
#[test]
fn client_that_gives_up_is_not_a_liveness_failure() {
    let printed = run_summary(&["paxos-chosen-unknown", "--protocol", "raft", "--verbose"], 0);
    assert!(printed.contains("progress not checked: every client has a limit"), "{printed}");
}

#[test]
fn unchecked_property_is_omitted_unless_requested() {
    let printed = run_summary(&["paxos-chosen-unknown", "--protocol", "raft"], 0);
    assert!(!printed.contains("not checked"), "{printed}");
}

/// The first request succeeds, so the expectation itself holds. The elections begin later.
#[test]
fn expecting_liveness_requires_recovery() {
    let toml = r#"
        protocol = "raft"
        nodes = 4
        voters = ["n1", "n2", "n3"]
        until = "30s"
        protocol-config = { leader_zones = [["n4"]] }
        rules = { "raft.hand-over-in-calm" = false }
        step = [
          { at = "0s", disk = { node = "n4", latency = "400ms" } },
          { at = "1s", propose = { command = "set x = 1" } },
          { at = "4s", members = { add = "n4" } },
          { at = "8s", members = { promote = "n4" } },
        ]
        expect = [{ at = "4s", live = true }]
    "#;
    let output = quorumscope(&["run", &write_scenario("expects-live", toml)]);
    let printed = lossy_text(&output.stdout);
    assert!(printed.contains("FAILED  The property “Terms settle”"), "{printed}");
    assert_eq!(output.status.code(), Some(1), "{printed}");
}

#[test]
fn trace_with_a_skipped_step_replays() {
    let trace = test_dir("skipped").join("run.qs-trace").display().to_string();
    let printed = run_summary(&["quorum-loss", "--nodes", "1", "--trace", &trace], 0);
    assert!(printed.contains("skipped step "), "{printed}");
    assert!(quorumscope(&["trace", "verify", &trace]).status.success());
}

/// Each command runs in an empty directory, and prints the lines of the block that follows it.
#[test]
fn tutorial_works_in_an_empty_directory() {
    let dir = test_dir("tutorial");
    let mut printed = String::new();
    for block in include_str!("../../../docs/tutorials/command-line.md").split("```").skip(1).step_by(2) {
        let (language, expected_code) = block.split_once('\n').expect("a code block");
        if language != "sh" {
            assert!(printed.contains(expected_code), "{expected_code}\nis not in\n{printed}");
            continue;
        }
        for line in expected_code.lines() {
            let arguments = line.strip_prefix("quorumscope ").expect("an installed command").split(' ');
            let output = Command::new(binary()).args(arguments).current_dir(&dir).output();
            let output = output.expect("the binary starts");
            printed = lossy_text(&output.stdout);
            let finds_failure = line.contains(" explore ");
            assert_eq!(output.status.code(), Some(finds_failure.into()), "{line}: {output:?}");
            assert_eq!(printed.starts_with("FAILED"), finds_failure, "{printed}");
        }
    }
    assert!(fs::metadata(dir.join("crash.qs-trace")).expect("the trace exists").len() < 2_000_000);
}
