//! Tests of `analyze`, `watch` and `trace convert`. They need an executable with the feature `analyzer`.

mod logs;
mod outages;
mod verdicts;

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use quorumscope_harness::command::{binary, expect_error, lossy_text, quorumscope, test_dir};
use quorumscope_harness::process::PipedProcess;
use serde_json::Value;

fn sample_path(name: &str) -> String {
    format!("{}/../samples/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn analyze_command() -> Command {
    let mut command = Command::new(binary());
    command.arg("analyze");
    command
}

fn run_for_json(command: &mut Command) -> Value {
    let output = command.arg("--json").output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
#[ignore = "starts the executable"]
fn analyze_reads_directories_recursively() {
    let root = test_dir("analyze-dir");
    let logs = ["e1", "e2", "e3"].map(|name| format!("etcd-server-{name}.log"));
    for (log, subdir) in logs.iter().zip(["a", "b/c", "d"]) {
        fs::create_dir_all(root.join(subdir)).unwrap();
        fs::copy(sample_path(log), root.join(subdir).join(log)).unwrap();
    }
    let from_files = run_for_json(analyze_command().args(logs.map(|log| sample_path(&log))));
    let from_dir = run_for_json(analyze_command().arg(&root));
    assert!(from_files["leaders"].as_array().unwrap().len() > 1);
    assert_eq!(from_dir["leaders"], from_files["leaders"]);
}

#[test]
#[ignore = "starts the executable"]
fn analyze_reads_stdin_and_saved_json() {
    let from_stdin = run_for_json(analyze_command().stdin(File::open(sample_path("etcd-server-e1.log")).unwrap()));
    assert_eq!(from_stdin["files"][0], "standard input");
    let saved_file = test_dir("open-saved").join("analysis.json");
    fs::write(&saved_file, from_stdin.to_string()).unwrap();
    assert_eq!(run_for_json(analyze_command().arg(saved_file))["leaders"], from_stdin["leaders"]);
}

#[test]
#[ignore = "starts the executable"]
fn analyze_exits_with_1_on_violation() {
    assert_eq!(quorumscope(&["analyze", &sample_path("tlc-two-leaders.json")]).status.code(), Some(1));
}

#[test]
#[ignore = "starts the executable"]
fn analyze_rejects_invalid_input() {
    assert!(expect_error(&["analyze", "nowhere.log"]).contains("no such file"));
    assert!(expect_error(&["analyze", &test_dir("open-empty").display().to_string()]).contains("contains no files"));
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../scenarios/first-election.toml");
    assert!(expect_error(&["analyze", scenario]).contains("quorumscope run"));
    assert!(
        expect_error(&["analyze", &sample_path("etcd-server-e1.log"), "--what-if", "soon"]).contains("is not a time")
    );
    assert!(expect_error(&["analyze", "-", "--web", "--web-dir", "nowhere"]).contains("cargo xtask page"));
}

#[test]
#[ignore = "starts the executable"]
fn analyze_suggests_sample_for_near_miss() {
    for typo in ["etcd-slow", "etcd-slow-dsik"] {
        assert!(
            expect_error(&["analyze", typo]).contains("did you mean the built-in sample \"etcd-slow-disk\"?"),
            "{typo}"
        );
    }
    for unrelated in ["logs", "etcd-slow.log"] {
        assert!(!expect_error(&["analyze", unrelated]).contains("did you mean"), "{unrelated}");
    }
}

#[test]
#[ignore = "starts the executable"]
fn file_takes_precedence_over_sample() {
    let dir = test_dir("shadowed-sample");
    fs::write(dir.join("etcd-slow-disk"), "neither a scenario nor a log").unwrap();
    let output = analyze_command().arg("etcd-slow-disk").current_dir(&dir).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
}

#[test]
#[ignore = "starts the executable"]
fn what_if_prints_runnable_scenario() {
    let scenario = test_dir("what-if").join("scenario.toml");
    fs::write(&scenario, quorumscope(&["analyze", &sample_path("etcd-server-e1.log"), "--what-if", "end"]).stdout)
        .unwrap();
    let output = quorumscope(&["run", &scenario.display().to_string()]);
    assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stderr));
}

#[test]
#[ignore = "starts the executable"]
fn converted_file_can_be_analyzed() {
    let out = test_dir("convert").join("analysis.json").display().to_string();
    let log = sample_path("etcd-server-e1.log");
    assert_eq!(quorumscope(&["trace", "convert", &log, "--format", "analysis", "--out", &out]).status.code(), Some(0));
    assert_eq!(
        run_for_json(analyze_command().arg(out))["leaders"],
        run_for_json(analyze_command().arg(&log))["leaders"]
    );
    assert!(expect_error(&["trace", "convert", &log, "--format", "itf"]).contains("cannot represent"));
}

#[test]
#[ignore = "starts the executable"]
fn web_server_rejects_foreign_host_header() {
    let page_dir = test_dir("open-page");
    fs::write(page_dir.join("analysis.html"), "").unwrap();
    let mut server = analyze_command();
    server.args([&sample_path("etcd-server-e1.log"), "--web", "--web-dir"]).arg(page_dir);
    let server = PipedProcess::start(&mut server);
    let page_url = server.stdout.wait_for("page  http://");
    let address = page_url.trim_end_matches("/analysis.html#analysis.json");

    let get_analysis = |host: &str| -> std::io::Result<String> {
        let mut stream = TcpStream::connect(address)?;
        let mut response = String::new();
        write!(stream, "GET /analysis.json HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")?;
        stream.read_to_string(&mut response).map(|_| response)
    };

    let local_response = get_analysis(address);
    let foreign_response = get_analysis("rebound.example");
    assert!(local_response.unwrap().contains("\"leaders\""));
    assert!(foreign_response.unwrap().starts_with("HTTP/1.1 403"));
}

#[test]
#[ignore = "starts the executable"]
fn unreachable_watch_fails_without_leaking_password() {
    let output = quorumscope(&["watch", "etcd", "http://root:secret@127.0.0.1:1", "http://127.0.0.1:2"]);
    let line = lossy_text(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{line}");
    assert!(line.contains("http://127.0.0.1:1 never returned a status") && !line.contains("secret"), "{line}");
    assert_eq!(line.matches("never returned a status").count(), 1, "{line}");
    assert!(expect_error(&["watch", "etcd", "https://127.0.0.1:1"]).contains("--cacert"));
}
