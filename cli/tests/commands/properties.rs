//! Tests of how `run` reports rejected requests, and of how `explore` searches for a property.

use std::fs;

use quorumscope_lab::scenario::{Run, share};
use quorumscope_view::{View, view_model};
use serde_json::Value;

use super::{expect_error, lossy_text, quorumscope, test_dir};

/// Under a Byzantine protocol, each replica that executes an invalid membership change reports why it has no effect.
#[test]
fn run_explains_rejected_bft_membership_changes() {
    let step = |time: &str, fields: &str| format!("[[step]]\nat = \"{time}\"\nmembers = {{ {fields} }}\n");
    let steps = [
        step("1s", "to = \"n2\", promote = \"n4\""),
        step("2s", "to = \"n5\", promote = \"n5\""),
        step("3s", "to = \"n2\", remove = [\"n1\", \"n2\", \"n3\", \"n4\"]"),
        step("4s", "to = \"n2\", promote = \"n5\", remove = \"n4\""),
        step("4s", "to = \"n2\", promote = \"n5\", remove = \"n4\""),
        step("6s", "to = \"n4\", promote = \"n4\""),
    ];
    let dir = test_dir("changes");
    for protocol in ["pbft", "hotstuff", "hybrid"] {
        let path = dir.join(format!("{protocol}.toml"));
        let head = format!("protocol = \"{protocol}\"\nsigner = \"cheap\"\nnodes = 5\nvoters = 4\nuntil = \"8s\"\n");
        fs::write(&path, head + &steps.concat()).expect("the file is writable");
        let path = path.display().to_string();
        let output = quorumscope(&["run", &path]);
        let report_text = lossy_text(&output.stdout);
        assert_eq!(output.status.code(), Some(0), "{report_text}");
        assert!(report_text.contains("4 nodes and 1 spare"), "{report_text}");
        for reason in [
            "n4 is already a voter; the same at ",
            "2000 ms  n5 ignores a membership change: it is not a voter",
            "no voters would remain",
            "the change is for epoch 0, but the current epoch is 1",
            "6000 ms  n4 ignores a membership change: it is not a voter",
        ] {
            assert!(report_text.contains(reason), "{protocol}: {reason}\n{report_text}");
        }
        let report: Value = serde_json::from_slice(&quorumscope(&["run", &path, "--json"]).stdout).expect("JSON");
        assert_eq!(report["rejected"].as_array().map(Vec::len), Some(5), "{report}");
        assert_eq!((&report["nodes"], &report["spares"]), (&Value::from(5), &Value::from(1)));
    }
}

/// With two Byzantine replicas among four, seed 64 of HotStuff violates only liveness.
#[test]
#[ignore = "slow without optimisation"]
fn explore_targets_one_property_and_counts_others() {
    let byzantine_sweep =
        ["explore", "--protocol", "hotstuff", "--nodes", "4", "--faults", "byzantine", "--liars", "2"];
    let explore_with =
        |options: &[&str]| quorumscope(&[&byzantine_sweep[..], &["--seeds", "64..72"], options].concat());
    let report: Value = serde_json::from_slice(&explore_with(&["--json"]).stdout).expect("JSON");
    assert_eq!(report["first_failure"]["violations"][0]["property"], "Liveness after calm");

    // With `--property`, the search continues until that property is violated.
    let output = explore_with(&["--json", "--property", "agreement"]);
    assert_eq!(output.status.code(), Some(1));
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let failure = &report["first_failure"];
    assert_eq!(failure["violations"][0]["property"], "Agreement", "{report}");
    let command = failure["command"].as_str().expect("a command");
    assert!(command.ends_with(" --property agreement"), "{command}");
    let arguments: Vec<&str> = command.split(' ').skip(1).collect();
    assert!(lossy_text(&quorumscope(&arguments).stdout).contains("“Agreement” was violated at"));

    // Violations of other properties are counted, but do not fail the search.
    let output = explore_with(&["--property", "validity"]);
    assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stdout));
    assert!(lossy_text(&output.stdout).contains("broken  liveness-after-calm in "), "{}", lossy_text(&output.stdout));

    // The first name is misspelt, and only Raft has the second property.
    for word in ["agreemnt", "election-safety"] {
        let line = expect_error(&[&byzantine_sweep[..], &["--property", word]].concat());
        let expected = format!("--property {word}: hotstuff has no such property; available: ");
        assert!(line.contains(&expected) && line.contains("agreement, ") && !line.contains("leader-"), "{line}");
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn keep_going_counts_violations_per_property() {
    let sweep = ["explore", "--protocol", "hotstuff", "--nodes", "4", "--faults", "byzantine", "--liars", "2"];
    let output = quorumscope(&[&sweep[..], &["--seeds", "0..8", "--keep-going", "--json"]].concat());
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    for violation_count in report["broken"].as_array().expect("a list") {
        let name = &violation_count["property"];
        let runs = violation_count["runs"].as_u64();
        let first_seed = violation_count["first_seed"].as_u64();
        let violates = |seed: u64| {
            let seeds = format!("{seed}..{}", seed + 1);
            let single_run = quorumscope(&[&sweep[..], &["--seeds", &seeds, "--json"]].concat());
            let single_run: Value = serde_json::from_slice(&single_run.stdout).expect("JSON");
            single_run["broken"].as_array().is_some_and(|list| list.iter().any(|other| other["property"] == *name))
        };
        let seeds: Vec<u64> = (0..8).filter(|seed| violates(*seed)).collect();
        assert_eq!((runs, first_seed), (Some(seeds.len() as u64), seeds.first().copied()), "{name}");
    }
    assert!(report["broken"].as_array().is_some_and(|list| list.len() >= 2), "{report}");
}

/// The tutorial's example makes two honest nodes decide different requests at the same index.
#[test]
#[ignore = "slow without optimisation"]
fn documented_byzantine_example_violates_agreement() {
    let manual = include_str!("../../../docs/tutorials/command-line.md");
    let line = manual.lines().find(|line| line.contains("--liars 2")).expect("the example");
    let (_, arguments) = line.split_once("quorumscope ").expect("the example has arguments");
    let output = quorumscope(&[&arguments.split(' ').collect::<Vec<_>>()[..], &["--json"]].concat());
    assert_eq!(output.status.code(), Some(1));
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let detail = report["first_failure"]["violations"][0]["detail"].as_str().expect("the violation has a detail");
    let decided: Vec<&str> = detail.split(" decided ").skip(1).filter_map(|rest| rest.split(" (").next()).collect();
    let [first_request, second_request] = decided[..] else { panic!("{detail}") };
    assert!(first_request != second_request && first_request.starts_with('c'), "{detail}");

    // At the link's cursor, the page shows the conflicting entries of two honest nodes.
    let (_, link) = report["first_failure"]["replay"].as_str().and_then(|link| link.split_once('#')).expect("a link");
    let link = share::decode(link).expect("the input is readable");
    let mut run = Run::new(&link.scenario).expect("valid scenario");
    run.run_until(link.cursor);
    let conflict = view_model::first_conflict(&View::of(run.simulation())).expect("the logs conflict");
    assert!(conflict.sides.len() > 1, "{}", conflict.text);
}
