//! Tests of `run --trace`, `trace show` and `trace verify`.

use std::fs;

use quorumscope_core::record::{Body, Command, Record};
use quorumscope_core::types::{NodeId, Time};
use quorumscope_harness::command::binary;
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::trace::{self, Header};

use super::{expect_error, lossy_text, quorumscope, shipped_scenario, test_dir};

#[test]
fn trace_is_written_shown_and_verified() {
    let dir = test_dir("trace");
    let trace = dir.join("run.jsonl").display().to_string();
    let output = quorumscope(&["run", &shipped_scenario("leader-lost.toml"), "--trace", &trace]);
    assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stderr));
    assert_eq!(fs::read_dir(&dir).expect("the directory").count(), 1, "no temporary file remains");
    let verified = quorumscope(&["trace", "verify", &trace]);
    assert_eq!(verified.status.code(), Some(0), "{}", lossy_text(&verified.stderr));
    assert!(lossy_text(&verified.stdout).contains("replays with the same digest"));

    // Without the seal in its header, a changed record is still found by the replay.
    let sealed_text = fs::read_to_string(&trace).expect("the trace");
    let unsealed_file = dir.join("unsealed.jsonl");
    let (header_line, records) = sealed_text.split_once('\n').expect("records");
    let (header, _seal) = header_line.split_once(",\"records\"").expect("a seal");
    let altered_records = records.replacen("\"mono\":1", "\"mono\":2", 1);
    fs::write(&unsealed_file, format!("{header}}}\n{altered_records}")).expect("the file is writable");
    let verified = quorumscope(&["trace", "verify", &unsealed_file.display().to_string()]);
    assert_eq!(verified.status.code(), Some(1), "a changed record: {}", lossy_text(&verified.stdout));
    let shown = quorumscope(&["trace", "show", &trace]);
    assert_eq!(shown.status.code(), Some(0));
    assert!(lossy_text(&shown.stdout).lines().count() > 10);

    // A truncated line, a truncated file, an empty file and a missing file are invalid input.
    let intact_text = fs::read_to_string(&trace).expect("the trace");
    let corrupt_file = dir.join("broken.jsonl");
    let mut lines: Vec<&str> = intact_text.lines().collect();
    let half_line = &lines[6][..lines[6].len() / 2];
    lines[6] = half_line;
    fs::write(&corrupt_file, lines.join("\n")).expect("the file is writable");
    let line = expect_error(&["trace", "verify", &corrupt_file.display().to_string()]);
    assert!(line.contains("line 7"), "{line}");
    fs::write(&corrupt_file, &intact_text[..intact_text.len() / 2]).expect("the file is writable");
    expect_error(&["trace", "show", &corrupt_file.display().to_string()]);
    fs::write(&corrupt_file, "").expect("the file is writable");
    expect_error(&["trace", "verify", &corrupt_file.display().to_string()]);
    expect_error(&["trace", "verify", "/nonexistent/trace.jsonl"]);
}

/// A trace that the page saves has no digest, and covers only the part of the run that it has computed.
#[test]
fn verify_compares_records_without_digest() {
    let scenario = fs::read_to_string(shipped_scenario("leader-lost.toml")).expect("the scenario");
    let mut run = Run::new(&Scenario::from_toml(&scenario).expect("the input is readable")).expect("valid scenario");
    run.run_until(Time(1_000_000));
    run.command(Command::Crash(NodeId(1))).expect("the node can crash");
    run.run_until(Time(1_400_000));
    let records = run.take_records();
    let mut after_gap = records[200..].to_vec();
    after_gap[0].cause = None;
    after_gap[0].body = Body::Gap { missing: Some(200) };
    let path = test_dir("saved").join("saved.qs-trace");
    let verify = |scenario: String, records: &[Record]| {
        let header = Header { scenario: Some(scenario), ..Header::recording("raft", "A run") };
        fs::write(&path, trace::write(header, records)).expect("the file is writable");
        let output = quorumscope(&["trace", "verify", &path.display().to_string()]);
        (output.status.code(), lossy_text(&output.stdout))
    };
    for records in [&records, &after_gap] {
        let (code, report_text) = verify(run.scenario().to_toml(), records);
        assert!(code == Some(0) && report_text.contains("its run replays with the same records"), "{report_text}");
    }
    let (code, report_text) = verify(scenario, &records);
    assert!(code == Some(1) && report_text.contains("its run diverges on replay at line "), "{report_text}");
}

#[test]
fn trace_show_applies_filters_and_options() {
    let trace = test_dir("shown").join("run.jsonl").display().to_string();
    assert!(quorumscope(&["run", &shipped_scenario("leader-lost.toml"), "--trace", &trace]).status.success());
    let show = |options: &[&str]| {
        let output = quorumscope(&[&["trace", "show", &trace], options].concat());
        assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stderr));
        lossy_text(&output.stdout)
    };
    let default_output = show(&[]);
    assert!(!default_output.contains("reached") && !default_output.contains("[Raft"));
    let votes = show(&["--kind", "request-vote", "--node", "n2", "--reasons"]);
    assert!(votes.contains("RequestVote") && votes.contains(" reached n"), "{votes}");
    assert!(votes.contains("voted for") && votes.contains("[Raft §5.2"), "the votes and their reasons: {votes}");
    assert!(!votes.contains("AppendEntries"), "{votes}");
    let arrivals = show(&["--arrivals", "--until", "500ms"]);
    assert!(arrivals.contains(" reached n") && arrivals.contains(" reached c1") && !arrivals.contains(" n0"));
    let is_late = |line: &str| {
        line.split_whitespace()
            .next()
            .and_then(|time_ms| time_ms.parse().ok())
            .is_none_or(|time_ms: f64| time_ms > 500.0)
    };
    assert!(!arrivals.lines().any(is_late), "{arrivals}");

    // Invalid filters are errors.
    let line = expect_error(&["trace", "show", &trace, "--kind", "hartbeat"]);
    assert!(line.contains("--kind") && line.contains("did you mean \"heartbeat\"?"), "{line}");
    assert!(expect_error(&["trace", "show", &trace, "--node", "two"]).contains("--node"));
    let line = expect_error(&["trace", "show", &trace, "--node", "n1", "--node", "n9"]);
    assert!(line.contains("--node n9: ") && line.contains("no such node; its nodes: n1, n2, n3, n4, n5"), "{line}");

    // A filter that matches nothing describes what the trace contains.
    for empty_filter in [&["--kind", "prepare"][..], &["--from", "9s"], &["--from", "2s", "--until", "1s"]] {
        let output = quorumscope(&[&["trace", "show", &trace], empty_filter].concat());
        let report_text = lossy_text(&output.stdout);
        let printed = lossy_text(&output.stderr);
        assert!(output.status.success() && report_text.is_empty(), "{report_text}");
        assert!(printed.contains("nothing to show: ") && printed.contains(" covers 0 to 39"), "{printed}");
        assert!(printed.contains("message kinds: pre-vote, ") && !printed.contains("prepare"), "{printed}");
    }
}

#[test]
fn reasons_do_not_repeat_the_event() {
    let trace = test_dir("reasons").join("run.jsonl").display().to_string();
    assert!(quorumscope(&["run", &shipped_scenario("leader-lost.toml"), "--trace", &trace]).status.success());
    let shown = lossy_text(&quorumscope(&["trace", "show", &trace, "--reasons"]).stdout);
    let vote = shown.lines().find(|line| line.contains(" voted for ")).expect("a node votes");
    assert!(vote.contains(": both logs are empty, so "), "the line gives the deciding values: {vote}");
    let lines: Vec<&str> = shown.lines().collect();
    for pair in lines.windows(2).filter(|pair| pair[1].starts_with(&" ".repeat(17))) {
        let event = pair[0].split_whitespace().skip(2).take(4).collect::<Vec<_>>().join(" ");
        assert!(!pair[1].contains(&event), "{pair:?}");
    }
}

#[test]
fn stalled_cluster_and_lost_disk_are_explained() {
    let trace = test_dir("new-disk").join("run.jsonl").display().to_string();
    let output = quorumscope(&["run", &shipped_scenario("new-disk.toml"), "--trace", &trace, "--verbose"]);
    let printed = lossy_text(&output.stdout);
    assert!(printed.contains("stalled at the end: A decision needs 2 of 3 voters, and 1 can take part."), "{printed}");
    assert!(printed.contains("progress not checked: "), "{printed}");
    assert!(printed.contains("New disk, so no vote: n"), "{printed}");
    let shown = lossy_text(&quorumscope(&["trace", "show", &trace, "--reasons"]).stdout);
    assert_eq!(shown.matches("started with a new disk. It has lost its earlier votes").count(), 2, "{shown}");
    assert!(shown.contains("add a new node in its place"), "{shown}");
    assert!(!shown.contains("restarted from its store"), "{shown}");
}

#[test]
fn failed_trace_write_leaves_no_file() {
    let missing = test_dir("missing").join("no/such/dir/run.jsonl").display().to_string();
    let line = expect_error(&["run", &shipped_scenario("first-election.toml"), "--trace", &missing]);
    assert!(line.contains("parent directory does not exist"), "{line}");
}

#[test]
fn trace_and_scenario_files_are_distinguished() {
    let trace = test_dir("apart").join("run.qs-trace").display().to_string();
    assert!(quorumscope(&["run", &shipped_scenario("first-election.toml"), "--trace", &trace]).status.success());
    assert!(expect_error(&["run", &trace]).contains("is a trace: print it with quorumscope trace show "));
    let line = expect_error(&["trace", "show", &shipped_scenario("first-election.toml")]);
    assert!(line.contains("is a scenario: quorumscope run "), "{line}");
}

/// Writing a trace must not replace a symbolic link, or a device, with a regular file.
#[cfg(unix)]
#[test]
fn trace_write_follows_symlink() {
    let dir = test_dir("link");
    let link = dir.join("link");
    let target = dir.join("there");
    std::os::unix::fs::symlink(&target, &link).expect("a link");
    let name = link.display().to_string();
    assert!(quorumscope(&["run", &shipped_scenario("first-election.toml"), "--trace", &name]).status.success());
    assert!(fs::symlink_metadata(&link).expect("the link").is_symlink());
    assert!(fs::read_to_string(&target).expect("the trace").starts_with("{\"quorumscope_trace\""));
    let line = expect_error(&["run", &shipped_scenario("first-election.toml"), "--trace", &dir.display().to_string()]);
    assert!(line.contains("is a directory; expected a file"), "{line}");
}

#[cfg(unix)]
#[test]
fn trace_to_device_names_unusable_temporary_directory() {
    let missing = test_dir("no-temporary").join("missing").display().to_string();
    let output = std::process::Command::new(binary())
        .args(["run", &shipped_scenario("first-election.toml"), "--trace", "/dev/null"])
        .env("TMPDIR", &missing)
        .output()
        .expect("the binary starts");
    let line = lossy_text(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{line}");
    assert!(line.contains(&format!("cannot buffer the trace in {missing}")), "{line}");
}
