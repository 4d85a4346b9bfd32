//! Tests of verdicts and their exit codes, and of the errors of `analyze` for unsupported files.

use std::fs;

use quorumscope_harness::command::{expect_error, lossy_text, quorumscope, test_dir};

use super::sample_path;

fn write_file(name: &str, content: impl AsRef<[u8]>) -> String {
    let path = test_dir(&format!("verdict-{name}")).join(name);
    fs::write(&path, content).unwrap();
    path.display().to_string()
}

#[test]
#[ignore = "starts the executable"]
fn first_line_and_exit_code_give_verdict() {
    let itf = fs::read_to_string(sample_path("pasted/counterexample.itf.json")).unwrap();
    let itf_with_status = |name, meta| write_file(name, itf.replace(r#""status": "violation""#, meta));
    let apalache = r#""description": "Created by Apalache""#;
    let json = r#"[{"process": 0, "type": "invoke", "value": [["append", 1, 2], ["r", 1, null]]}]"#;
    let counterexample = "This is a counterexample: the model checker found a violation";
    let unchecked = "Undecided: linearizability. The history was not checked";
    for (path, expected_code, expected_start) in [
        (sample_path("pasted/unchecked.edn"), 4, unchecked),
        (sample_path("pasted/refused-txn.edn"), 4, unchecked),
        (write_file("txn.json", json), 4, unchecked),
        (sample_path("jepsen-etcd-register.edn"), 0, "Holds: linearizability."),
        (sample_path("porcupine-data.json"), 1, "Violated: linearizability."),
        (sample_path("pasted/counterexample.itf.json"), 1, counterexample),
        (sample_path("tlc-lasso.json"), 1, counterexample),
        (itf_with_status("violation1.itf.json", apalache), 1, counterexample),
        (
            itf_with_status("example1.itf.json", apalache),
            4,
            "Undecided: the model's property. The file does not say whether",
        ),
        (itf_with_status("ok.itf.json", r#""status": "ok""#), 0, "Holds: election safety, the model's property."),
        (itf_with_status("failed.itf.json", r#""status": "failed""#), 1, counterexample),
        (itf_with_status("passed.itf.json", r#""status": "passed""#), 0, "Holds: "),
        (itf_with_status("observed.itf.json", r#""status": "observed""#), 0, "Holds: "),
        (
            itf_with_status("odd.itf.json", r#""status": "odd""#),
            4,
            "Undecided: the model's property. The status \"odd\"",
        ),
        (sample_path("quint-two-leaders.itf.json"), 1, "This is a counterexample. Violated: election safety."),
        (sample_path("etcd-raft-state-trace.ndjson"), 0, "Holds: "),
        (sample_path("otlp-rust-http.json"), 0, "No check applies"),
    ] {
        let output = quorumscope(&["analyze", &path]);
        let report_text = lossy_text(&output.stdout);
        assert!(
            report_text.starts_with(expected_start) && output.status.code() == Some(expected_code),
            "{path}: {output:?}"
        );
    }
}

#[test]
#[ignore = "starts the executable"]
fn report_prints_violation_before_tables() {
    for name in ["tlc-two-leaders.json", "tlc-lasso.json", "porcupine-data.json"] {
        let report = lossy_text(&quorumscope(&["analyze", "--report", &sample_path(name)]).stdout);
        assert!(report.find(" failed").unwrap() < report.find("\n| ").unwrap_or(usize::MAX), "{report}");
    }
}

#[test]
#[ignore = "starts the executable"]
fn unsupported_file_error_gives_format_and_remedy() {
    for (path, format_name, remedy) in [
        (sample_path("pasted/refused-tlc.txt"), "TLC's text", "-dumpTrace json"),
        (sample_path("pasted/federation-leader.toml"), "a federation", "quorumscope federation run"),
        (write_file("quint", "An example execution:\n\n[State 0] { x: 1 }\n"), "Quint's text", "--out-itf"),
        (write_file("apalache", "---- MODULE counterexample ----\nState0 == x = 1\n"), "Apalache", ".itf.json"),
        (write_file("results", "{:perf {:valid? true},\n :valid? false}\n"), "result of a Jepsen test", "history.edn"),
        (write_file("no-f", "{:process 0, :type :invoke, :value 3}\n"), "Jepsen history", ":f is missing"),
        (write_file("no-process", "{:type :invoke, :f :read}\n"), "Jepsen history", ":process is missing"),
        (write_file("no-calls", "{:process 0, :type :ok, :f :read, :value 3}\n"), "no :invoke", "the complete history"),
        (write_file("status", "| ENDPOINT | ID | IS LEADER | RAFT TERM |\n"), "etcdctl", "quorumscope watch etcd"),
        (
            write_file("metrics", "# TYPE etcd_server_has_leader gauge\netcd_server_has_leader 0\n"),
            "metrics",
            "the log",
        ),
        (write_file("zip", b"PK\x03\x04\0\0"), "zip archive", "unpack"),
        (write_file("journal", b"LPKSHHRH\0\0"), "journal", "journalctl"),
    ] {
        let line = expect_error(&["analyze", &path]);
        assert!(line.contains(format_name) && line.contains(remedy), "{line}");
    }
}

#[test]
#[ignore = "starts the executable"]
fn ccf_script_with_default_pre_vote_passes() {
    let converted = quorumscope(&["trace", "convert", &sample_path("pasted/ccf-pre-vote"), "--format", "scenario"]);
    assert!(lossy_text(&converted.stderr).contains("it depends on pre-votes"), "{converted:?}");
    let output = quorumscope(&["run", &write_file("ccf.toml", converted.stdout)]);
    assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stdout));
}
