//! End-to-end tests of the binary: exit codes, one-line errors for invalid input, and JSON output.

use std::fs;
use std::path::{Path, PathBuf};

use quorumscope_core::rng::Rng;
use quorumscope_harness::command::{expect_error, lossy_text, quorumscope, test_dir};
use serde_json::Value;

mod challenges;
mod clients;
mod cluster;
mod distributed;
mod embed;
#[cfg(not(all(feature = "analyzer", feature = "federation", feature = "tester", feature = "nats")))]
mod extras;
mod figures;
mod install;
mod json;
mod judge_logs;
mod npm_package;
mod properties;
mod retire;
use quorumscope_testing::sweep;
mod summaries;
mod traces;
mod verdicts;

fn scenarios_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios")
}

fn shipped_scenario(name: &str) -> String {
    scenarios_dir().join(name).display().to_string()
}

#[test]
fn shipped_scenarios_pass() {
    let entries = fs::read_dir(scenarios_dir()).expect("the directory of scenarios");
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
    paths.sort();
    assert!(paths.len() >= 10);
    for path in paths.iter().step_by(sweep::stride()) {
        let output = quorumscope(&["run", &path.display().to_string()]);
        assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stdout));
    }
}

#[test]
fn explore_and_serve_share_network_profiles() {
    let explore = ["explore", "--protocol", "raft", "--nodes", "3", "--seeds", "0..3", "--faults", "light", "--json"];
    for profile in ["lan", "wan", "throughput"] {
        let output = quorumscope(&[&explore[..], &["--profile", profile]].concat());
        assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stdout));
        let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(report["profile"], profile);
    }
    let line = expect_error(&[&explore[..], &["--profile", "wam"]].concat());
    assert!(line.contains("unknown profile \"wam\"; did you mean \"wan\"?"), "{line}");
    let line = expect_error(&["serve", "--profile", "wam"]);
    assert!(line.contains("a similar value exists: 'wan'"), "{line}");
    assert!(expect_error(&["serve", "--spares", "17"]).contains("--spares"));
    let targeted_search = ["explore", "--protocol", "raft", "--rule-off", "raft.majority-quorum", "--profile", "wan"];
    assert!(expect_error(&targeted_search).contains("also pass --faults"));
}

#[test]
fn unverified_request_rejects_a_credential() {
    let kv = ["kv", "--endpoint", "http://127.0.0.1:1", "--credential-file", "alice.credential"];
    for command in
        [&["watch", "x"][..], &["get", "x", "--consistency", "stale"], &["list", "x", "--consistency", "stale"]]
    {
        let line = expect_error(&[&kv[..], command].concat());
        assert!(line.contains("use --token-file instead"), "{line}");
    }
}

#[test]
fn run_json_has_documented_fields() {
    let output = quorumscope(&["run", &shipped_scenario("first-election.toml"), "--json", "--seed", "5"]);
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    for key in [
        "protocol",
        "nodes",
        "seed",
        "virtual_ms",
        "events",
        "committed",
        "digest",
        "violations",
        "expectations",
        "accepted",
        "rejected",
        "voters",
        "coverage",
        "replay",
    ] {
        assert!(report.get(key).is_some(), "{key}");
    }
    assert_eq!(report["seed"], 5);
    assert_eq!(report["expectations"][0]["held"], true);
    assert!(report["replay"].as_str().is_some_and(|link| link.starts_with("http://127.0.0.1:8080/#v1.")));
}

#[test]
fn run_reports_profile_only_for_raft() {
    for (scenario, profile) in [("first-election.toml", "lan".into()), ("pbft-too-few.toml", Value::Null)] {
        let path = shipped_scenario(scenario);
        let report: Value = serde_json::from_slice(&quorumscope(&["run", &path, "--json"]).stdout).expect("JSON");
        assert_eq!(report["profile"], profile);
        assert_eq!(lossy_text(&quorumscope(&["run", &path]).stdout).contains(", profile "), !profile.is_null());
    }
}

#[test]
fn failed_expectation_exits_with_1() {
    let path = test_dir("fails").join("fails.toml");
    fs::write(&path, "protocol = \"raft\"\nnodes = 3\nuntil = \"1s\"\n[[expect]]\nat = \"900ms\"\nleaders = 2\n")
        .expect("the file is writable");
    let output = quorumscope(&["run", &path.display().to_string()]);
    assert_eq!(output.status.code(), Some(1));
    assert!(lossy_text(&output.stdout).contains("FAILED  at 900ms: leaders = 2"), "{}", lossy_text(&output.stdout));
    assert!(lossy_text(&output.stdout).contains("again:   quorumscope run "));
}

/// Hundreds of concurrent writes of a few values allow more orders than the linearizability search can try.
#[test]
#[ignore = "slow without optimisation"]
fn undecided_run_exits_with_4() {
    let mut rng = Rng::new(1, 1);
    let step = |time_ms: u32| {
        let value = rng.below(20);
        format!("[[step]]\nat = \"{time_ms}ms\"\npropose = {{ set = {{ key = \"x\", value = \"{value}\" }} }}\n")
    };
    let steps: String = (5_000..8_000).map(step).collect();
    let path = test_dir("undecided").join("undecided.toml");
    let network_and_expectation = "[network]\nlatency = \"200ms\"\n[[expect]]\nat = \"10s\"\nlinearizable = true\n";
    fs::write(&path, format!("protocol = \"raft\"\nnodes = 1\nuntil = \"10s\"\n{network_and_expectation}{steps}"))
        .expect("the file is writable");
    let path = path.display().to_string();
    let output = quorumscope(&["run", &path]);
    let report_text = lossy_text(&output.stdout);
    assert_eq!(output.status.code(), Some(4), "{report_text}");
    assert!(report_text.contains("undecided  at 10s: linearizable = true (inconclusive: "), "{report_text}");
    assert!(!report_text.contains("FAILED") && report_text.contains("again:   quorumscope run "), "{report_text}");

    // The JSON report says the same.
    let output = quorumscope(&["run", &path, "--json"]);
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(output.status.code(), Some(4), "{report}");
    let expectation = &report["expectations"][0];
    assert_eq!(
        (&report["undecided"], &expectation["undecided"], &expectation["held"]),
        (&true.into(), &true.into(), &false.into())
    );
}

/// Without a size limit, an endless file would exhaust the memory.
#[test]
fn oversized_input_files_are_rejected() {
    let dir = test_dir("endless");
    let path = dir.join("endless.toml").display().to_string();
    fs::write(&path, " ".repeat(5 << 20)).expect("the file is writable");
    assert!(expect_error(&["run", &path]).contains("a scenario must not exceed"));
    let trace = dir.join("endless.qs-trace").display().to_string();
    fs::write(&trace, " ".repeat(65 << 20)).expect("the file is writable");
    assert!(expect_error(&["trace", "show", &trace]).contains("line 1: the line has "));
}

#[test]
fn expectations_after_early_end_are_unchecked() {
    let path = test_dir("ended").join("ended.toml");
    let steps = "[[step]]\nat = \"1s\"\nrestart = \"n1\"\n[[expect]]\nat = \"2s\"\nleaders = 1\n";
    fs::write(&path, format!("protocol = \"raft\"\nnodes = 3\nuntil = \"3s\"\n{steps}")).expect("the file is writable");
    let output = quorumscope(&["run", &path.display().to_string()]);
    let report_text = lossy_text(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{report_text}");
    assert!(report_text.contains("at 2s: leaders = 1 (not checked: the run ended early)"), "{report_text}");
}

#[test]
fn run_reports_lost_disk_once_with_remedy() {
    let path = test_dir("wiped").join("wiped.toml");
    let steps = "[[step]]\nat = \"1s\"\ncrash = \"n2\"\n[[step]]\nat = \"1100ms\"\nlose-disk = \"n2\"\n\
                 [[step]]\nat = \"1200ms\"\nrestart = \"n2\"\n[[step]]\nat = \"2s\"\ncrash = \"n2\"\n\
                 [[step]]\nat = \"2100ms\"\nrestart = \"n2\"\n[[expect]]\nat = \"1900ms\"\nagree = true\n";
    fs::write(&path, format!("protocol = \"raft\"\nnodes = 3\nuntil = \"3s\"\n{steps}")).expect("the file is writable");
    let report_text = lossy_text(&quorumscope(&["run", &path.display().to_string()]).stdout);
    let line = "1200 ms  n2 started with a new disk. It has lost its earlier votes and promises";
    assert!(
        report_text.contains(line) && report_text.contains("Remove n2 from the cluster and add a new node"),
        "{report_text}"
    );
    assert_eq!(report_text.matches("started with a new disk").count(), 1, "{report_text}");
    assert!(
        report_text.contains("FAILED  at 1900ms: agree = true (") && report_text.contains("; n2 has lost its disk)"),
        "{report_text}"
    );
}

#[test]
fn run_warns_when_removal_exceeds_fault_bound() {
    let path = test_dir("fewer").join("fewer.toml");
    let steps = "[[step]]\nat = \"500ms\"\nbyzantine = { node = \"n2\", as = [\"repeat\"] }\n\
                 [[step]]\nat = \"1s\"\nmembers = { to = \"n1\", remove = \"n4\" }\n";
    fs::write(&path, format!("protocol = \"hybrid\"\nnodes = 4\nseed = 3\nuntil = \"4s\"\n{steps}"))
        .expect("the file is writable");
    let path = path.display().to_string();
    let report_text = lossy_text(&quorumscope(&["run", &path]).stdout);
    assert!(report_text.contains("epoch 1 with voters n1, n2, n3; no Byzantine fault is tolerated"), "{report_text}");
    assert!(
        report_text.contains(" ms  warning: ")
            && report_text.contains("n2 is Byzantine, but only 0 of 3 can be tolerated"),
        "{report_text}"
    );
    let report: Value = serde_json::from_slice(&quorumscope(&["run", &path, "--json"]).stdout).expect("JSON");
    let is_warning = |index: usize| report["voters"][index]["warning"].as_bool();
    assert_eq!((is_warning(0), is_warning(1), is_warning(2)), (Some(false), Some(true), None), "{report}");
}

#[test]
fn run_reports_rolled_back_membership_change() {
    let report_text = lossy_text(&quorumscope(&["run", &shipped_scenario("change-rolled-back.toml")]).stdout);
    let lines =
        ["1000 ms  n1 accepted the membership change at index ", "caught up", "2000 ms  3 links cut", "rolled back"];
    let mut remaining_text = report_text.as_str();
    for line in lines {
        remaining_text = remaining_text.split_once(line).unwrap_or_else(|| panic!("{line} in {report_text}")).1;
    }
    assert!(!remaining_text.contains("rejected"), "{report_text}");
}

#[test]
fn run_omits_automatic_leadership_transfer() {
    let output = quorumscope(&["run", &shipped_scenario("leaders-disk-hangs.toml"), "--json"]);
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(report["accepted"].as_array().map(Vec::len), Some(0), "{report}");
}

#[test]
fn run_reports_rejected_operator_requests() {
    let path = test_dir("asks").join("asks.toml");
    let steps =
        "[[step]]\nat = \"1s\"\nmembers = { add = \"n1\" }\n[[step]]\nat = \"2s\"\ntransfer = { to = \"n4\" }\n";
    fs::write(&path, format!("protocol = \"raft\"\nnodes = 4\nvoters = 3\nuntil = \"3s\"\n{steps}"))
        .expect("the file is writable");
    let path = path.display().to_string();
    let output = quorumscope(&["run", &path]);
    let report_text = lossy_text(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{report_text}");
    assert!(
        report_text.contains("1000 ms  ")
            && report_text.contains(" rejected the membership change: n1 is already a member"),
        "{report_text}"
    );
    assert!(
        report_text.contains("2000 ms  ") && report_text.contains(" does not transfer leadership to n4: "),
        "{report_text}"
    );
    let report: Value = serde_json::from_slice(&quorumscope(&["run", &path, "--json"]).stdout).expect("JSON");
    assert_eq!(report["rejected"].as_array().map(Vec::len), Some(2), "{report}");
}

#[test]
fn scenario_errors_give_location_and_suggestion() {
    let dir = test_dir("wrong");
    for (name, content, expected) in [
        ("key", "protocol = \"raft\"\nnods = 3\n", ":2: unknown key \"nods\"; did you mean \"nodes\"?"),
        ("protocol", "protocol = \"raff\"\nnodes = 3\n", ":1: unknown protocol \"raff\"; did you mean \"raft\"?"),
        (
            "rule",
            "protocol = \"raft\"\nnodes = 3\n[rules]\n\"raft.up-to-date\" = false\n",
            ":4: unknown rule \"raft.up-to-date\"; did you mean \"raft.up-to-date-check\"?",
        ),
        (
            "node",
            "protocol = \"raft\"\nnodes = 3\n[[step]]\nat = \"1s\"\ncrash = \"n9\"\n",
            ":5: crash: there is no node n9 in this scenario; valid nodes: n1, n2, n3",
        ),
        (
            "voters",
            "protocol = \"raft\"\nnodes = 3\nvoters = 5\n",
            ":3: voters: n4 is not one of the nodes: add it to \"nodes\"",
        ),
        (
            "drift",
            "protocol = \"raft\"\nnodes = 3\n[[step]]\nat = \"1s\"\ndrift = { node = \"n1\", rate = 0 }\n",
            ":5: rate: a clock rate must be positive, such as 1.0002; to stop a node, use pause",
        ),
        (
            "late",
            "protocol = \"raft\"\nnodes = 3\nuntil = \"3s\"\n[[expect]]\nat = \"9s\"\nleaders = 1\n",
            ":5: an expectation at 9s is after the end of the run: until = \"3s\"",
        ),
        ("syntax", "protocol = \"raft\nnodes = 3\n", ":1: "),
    ] {
        let path = dir.join(format!("{name}.toml"));
        fs::write(&path, content).expect("the file is writable");
        let path = path.display().to_string();
        let line = expect_error(&["run", &path]);
        assert!(line.contains(&format!("{path}{expected}")), "{line}");
    }
    let binary = dir.join("binary.toml");
    fs::write(&binary, [0xFF, 0xFE, 0x00]).expect("the file is writable");
    assert!(expect_error(&["run", &binary.display().to_string()]).contains("not valid UTF-8 text"));
}

#[test]
fn invalid_arguments_print_one_line_hint() {
    let explore_error = |options: &[&str]| expect_error(&[&["explore"], options].concat());
    for (line, expected) in [
        (expect_error(&["run", "/nonexistent/x.toml"]), "no such file"),
        (expect_error(&["run"]), "SCENARIO"),
        (expect_error(&["rum"]), "run"),
        (
            expect_error(&["run", &shipped_scenario("first-election.toml"), "--seed", "x"]),
            "for '--seed <N>': expected a non-negative",
        ),
        (
            expect_error(&["run", &shipped_scenario("first-election.toml"), "--seed", "-1"]),
            "expected a non-negative integer",
        ),
        (explore_error(&[]), "--protocol"),
        (explore_error(&["--protocol", "raft", "--seeds", "-1..5"]), "expected a range such as 0..100"),
        (explore_error(&["--protocol", "rafft"]), "did you mean \"raft\"?"),
        (explore_error(&["--protocol", "raft", "--seeds", "5..5"]), "is empty"),
        (explore_error(&["--protocol", "raft", "--seeds", "9..5"]), "is empty"),
        (explore_error(&["--protocol", "raft", "--seeds", "five"]), "expected a range such as 0..100"),
        (explore_error(&["--protocol", "raft", "--seeds", "0"]), "is empty"),
        (explore_error(&["--protocol", "raft", "--seeds", "0..99999999999999999999"]), "seeds must be below 2^53"),
        (explore_error(&["--protocol", "raft", "--nodes", "0"]), "--nodes <N>': expected an integer from 1 to 99"),
        (explore_error(&["--protocol", "raft", "--nodes", "-1"]), "expected an integer from 1 to 99"),
        (explore_error(&["--protocol", "raft", "--jobs", "100000"]), "expected an integer from 1 to 1024"),
        (explore_error(&["--protocol", "raft", "--until", "-1s"]), "is not a duration"),
        (expect_error(&["model-check", "--terms", "300"]), "expected an integer from 0 to 15"),
        (expect_error(&["model-check", "--max-seconds", "1.5"]), "expected an integer from 1 to"),
        (expect_error(&["trace", "show", "x", "--from", "-1s"]), "is not a duration"),
        (expect_error(&["serve", "--nodes", "x"]), "expected an integer from 1 to 16"),
        (
            expect_error(&["serve", "--listen", "localhost:8080"]),
            "expected an IP address and a port, such as 127.0.0.1:8080",
        ),
        (explore_error(&["--protocol", "raft", "--faults", "byzantine"]), "raft does not tolerate Byzantine nodes"),
        (explore_error(&["--protocol", "raft", "--faults", "sustained", "--profile", "wan"]), "remove --profile"),
        (explore_error(&["--protocol", "pbft", "--liars", "1"]), "--liars needs --faults byzantine"),
        (explore_error(&["--protocol", "raft", "--faults", "heavvy"]), "did you mean \"heavy\"?"),
        (explore_error(&["--protocol", "raft", "--until", "5s"]), "30s to 3600s"),
        (explore_error(&["--protocol", "raft", "--until", "soon"]), "is not a duration"),
        (
            explore_error(&["--protocol", "raft", "--rule-off", "raft.one-vote-per-trem"]),
            "did you mean \"raft.one-vote-per-term\"?",
        ),
        (explore_error(&["--protocol", "raft", "--jobs", "0"]), "--jobs"),
        (explore_error(&["--protocol", "raft", "--liars", "1"]), "--liars"),
    ] {
        assert!(line.contains(expected), "{line}");
    }
}

#[test]
fn explore_json_reports_success_and_coverage() {
    let runs = sweep::seeds(0..100).end;
    let seeds = format!("0..{runs}");
    let output = quorumscope(&["explore", "--protocol", "raft", "--seeds", &seeds, "--faults", "heavy", "--json"]);
    assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stdout));
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    for key in ["protocol", "nodes", "runs", "seeds_failed", "first_failure", "events", "events_per_second", "coverage"]
    {
        assert!(report.get(key).is_some(), "{key}");
    }
    assert_eq!(report["runs"], runs);
    assert!(report["first_failure"].is_null());
    let count = |name: &str| report["coverage"][name].as_u64().unwrap_or_default();
    for (name, min_per_run) in [
        ("crashes", 3),
        ("restarts", 3),
        ("lost unsynced writes", 3),
        ("partitions", 2),
        ("one-way cuts", 2),
        ("client operations ok", 200),
        ("clock faults", 1),
        ("disk faults", 1),
        ("messages duplicated", 1),
    ] {
        assert!(count(name) >= runs * min_per_run || !sweep::is_complete(), "{name}: {} in {runs} runs", count(name));
    }
}

#[test]
fn explore_failure_replays_from_link_and_command() {
    let arguments = ["explore", "--protocol", "raft", "--rule-off", "raft.majority-quorum", "--seeds", "0..20"];
    let output = quorumscope(&[&arguments[..], &["--json", "--shrink"]].concat());
    assert_eq!(output.status.code(), Some(1));
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let failure = &report["first_failure"];
    let property = failure["violations"][0]["property"].as_str().expect("a property");

    let link = failure["replay"].as_str().expect("a link");
    let link = quorumscope_lab::scenario::share::decode(link).expect("the input is readable");
    let outcome = quorumscope_lab::explore::explore(&link.scenario).expect("valid scenario");
    assert!(outcome.violates(property));
    assert_eq!(Some(outcome.digest), link.digest);
    assert_eq!(Some(link.cursor), outcome.first_violation().map(|finding| finding.at));

    let command = failure["command"].as_str().expect("a command");
    let arguments: Vec<&str> = command.split(' ').skip(1).collect();
    let replay = quorumscope(&arguments);
    assert_eq!(replay.status.code(), Some(1));
    assert!(lossy_text(&replay.stdout).contains("FAILED  seed"));
}

#[test]
fn help_and_version_exit_successfully() {
    for arguments in [&["--help"][..], &["--version"], &["run", "--help"], &["explore", "--help"]] {
        let output = quorumscope(arguments);
        assert_eq!(output.status.code(), Some(0), "{arguments:?}");
        assert!(!output.stdout.is_empty());
    }
}

#[test]
fn model_check_exhausts_small_state_space() {
    let output = quorumscope(&["model-check", "--terms", "1", "--commands", "0", "--max-crashes", "1", "--json"]);
    let report: Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    assert_eq!(output.status.code(), Some(0), "{report}");
    assert_eq!((&report["ended"], &report["waiting"]), (&Value::from("exhausted"), &Value::from(0)));
    assert!(report["states"].as_u64() > Some(10_000) && report["counterexample"].is_null(), "{report}");
}

#[test]
fn model_check_prints_shortest_counterexample() {
    let output = quorumscope(&["model-check", "--terms", "2", "--rule-off", "raft.up-to-date-check"]);
    let report_text = lossy_text(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{report_text}");
    assert!(
        report_text.starts_with("FAILED  The property “Leader completeness” was violated after 8 steps: "),
        "{report_text}"
    );
    assert_eq!(report_text.lines().filter(|line| line.starts_with("  ")).count(), 8, "{report_text}");
}

#[test]
fn model_check_reports_rules_without_effect() {
    let report_text = |rule| {
        let arguments = ["model-check", "--terms", "1", "--commands", "0", "--rule-off", rule];
        lossy_text(&quorumscope(&arguments).stdout)
    };
    let no_effect = "has no effect within these bounds";
    for rule in ["session.exactly-once", "raft.lease-from-send", "raft.check-quorum"] {
        assert!(report_text(rule).contains(&format!("{rule} {no_effect}")), "{rule}");
    }
    assert!(!report_text("raft.commit-own-term-only").contains(no_effect));
}

#[test]
fn model_check_stops_at_state_limit() {
    let output = quorumscope(&["model-check", "--terms", "3", "--max-states", "20000"]);
    let report_text = lossy_text(&output.stdout);
    assert_eq!(output.status.code(), Some(4), "{report_text}");
    assert!(report_text.contains("stopped early by max-states: all states less than "), "{report_text}");
}

#[test]
fn model_check_rejects_invalid_bounds() {
    assert!(expect_error(&["model-check", "--terms", "9"]).contains("--terms must be between 1 and 7, got 9"));
    assert!(expect_error(&["model-check", "--lost-stores", "1"]).contains("must not exceed --max-crashes, which is 0"));
    assert!(expect_error(&["model-check", "--rule-off", "raft.one-vote-per-trem"]).contains("raft.one-vote-per-term"));
    assert!(expect_error(&["model-check", "--max-seconds", "0"]).contains("from 1 to"));
}
