//! Workers behind a real `nats-server`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Command;

use quorumscope_harness::command::binary;
use quorumscope_harness::process::PipedProcess;
use quorumscope_harness::{TIMEOUT, wait_until};

use super::{BYZANTINE_SWEEP, FAULT_FREE_SWEEP, exit_code_and_report, lossy_text, quorumscope, split_words, test_dir};

/// The port argument that makes `nats-server` choose a free port.
const ANY_PORT: &str = "-1";

/// A connection that speaks the NATS text protocol.
struct RawClient(BufReader<TcpStream>);

impl RawClient {
    fn connect(address: &str) -> Self {
        let socket = TcpStream::connect(address).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut client = Self(BufReader::new(socket));
        client.send("CONNECT {}");
        client
    }

    fn send(&mut self, text: &str) {
        write!(self.0.get_mut(), "{text}\r\n").unwrap();
    }

    /// `subjects` is the subject, optionally followed by a reply subject.
    fn publish(&mut self, subjects: &str, body: &str) {
        self.send(&format!("PUB {subjects} {}\r\n{body}", body.len()));
    }

    /// Returns the next line that starts with `prefix`.
    fn read_line_starting_with(&mut self, prefix: &str) -> String {
        let mut lines = (&mut self.0).lines().map(|line| line.expect("the server sends a line in time"));
        lines.find(|line| line.starts_with(prefix)).expect("the server keeps the connection")
    }
}

/// Starts a server and returns its address.
fn start_server(port: &str, options: &[&str]) -> (PipedProcess, String) {
    // Debian installs it outside an ordinary user's PATH.
    let is_installed = |program: &&str| Command::new(program).arg("--version").output().is_ok();
    let program = ["nats-server", "/usr/sbin/nats-server"].into_iter().find(is_installed);
    let program = program.expect("nats-server is installed; `./test all` installs it");
    let server = PipedProcess::start(Command::new(program).args(["-a", "127.0.0.1", "-p", port]).args(options));
    let address = server.stderr.wait_for("Listening for client connections on ");
    server.stderr.wait_for("Server is ready");
    (server, address)
}

fn start_jetstream_server(name: &str, port: &str) -> (PipedProcess, String) {
    start_server(port, &["-js", "-sd", &test_dir(name).display().to_string()])
}

fn start_quorumscope(command: &str) -> PipedProcess {
    PipedProcess::start(Command::new(binary()).args(split_words(command)))
}

fn start_worker(address: &str) -> PipedProcess {
    start_quorumscope(&format!("explore --worker --jobs 1 --nats {address}"))
}

/// With one of three workers killed, the report equals that of a single machine.
#[test]
#[ignore = "needs nats-server"]
fn sweep_survives_killed_worker() {
    let (_server, address) = start_jetstream_server("nats-killed", ANY_PORT);
    let sweep = format!("{BYZANTINE_SWEEP} --seeds 0..20 --keep-going --json");
    let coordinator = start_quorumscope(&format!("{sweep} --nats {address}"));
    let victim = start_worker(&address);
    assert_eq!(victim.stdout.wait_for("running seeds "), "0..8");
    drop(victim);
    let _workers = [start_worker(&address), start_worker(&address)];
    let (code, expected) = exit_code_and_report(&quorumscope(&split_words(&sweep)));
    assert_eq!(exit_code_and_report(&coordinator.wait_for_output()), (code, expected.clone()));
    assert_eq!((code, &expected["runs"]), (Some(1), &20.into()));
}

/// A distributed sweep stops at its first failure, and its worker then serves another sweep.
#[test]
#[ignore = "needs nats-server"]
fn worker_serves_next_sweep_after_failure() {
    let (_server, address) = start_jetstream_server("nats-first", ANY_PORT);
    let _worker = start_worker(&address);
    let sweep = format!("{BYZANTINE_SWEEP} --seeds 0..1000000 --json");
    let (code, report) =
        exit_code_and_report(&start_quorumscope(&format!("{sweep} --nats {address}")).wait_for_output());
    assert_eq!(
        (code, &report["first_failure"]),
        (Some(1), &exit_code_and_report(&quorumscope(&split_words(&sweep))).1["first_failure"])
    );
    assert_eq!(
        start_quorumscope(&format!("{FAULT_FREE_SWEEP} --seeds 0..2 --nats {address}")).wait_for_output().status.code(),
        Some(0)
    );
}

#[test]
#[ignore = "needs nats-server"]
fn sweep_survives_server_data_loss() {
    let (first_server, address) = start_jetstream_server("nats-store-1", ANY_PORT);
    let sweep = format!("{FAULT_FREE_SWEEP} --seeds 0..20 --json");
    let coordinator = start_quorumscope(&format!("{sweep} --nats {address}"));
    coordinator.stderr.wait_for("waiting for workers");
    let worker = start_worker(&address);
    worker.stdout.wait_for("running seeds ");
    drop(first_server);
    let _second_server = start_jetstream_server("nats-store-2", address.rsplit(':').next().unwrap());
    assert_eq!(
        exit_code_and_report(&coordinator.wait_for_output()),
        exit_code_and_report(&quorumscope(&split_words(&sweep)))
    );
}

#[test]
#[ignore = "needs nats-server"]
fn worker_drops_orphaned_jobs_and_exits_when_idle() {
    let (_server, address) = start_jetstream_server("nats-orphans", ANY_PORT);
    let coordinator = start_quorumscope(&format!("{FAULT_FREE_SWEEP} --nats {address}"));
    coordinator.stderr.wait_for("waiting for workers");
    drop(coordinator);
    let output = start_quorumscope(&format!("explore --worker --idle 1s --nats {address}")).wait_for_output();
    assert_eq!(output.status.code(), Some(0), "{}", lossy_text(&output.stderr));
    assert!(!lossy_text(&output.stdout).contains("running"), "{}", lossy_text(&output.stdout));
}

/// If two processes create the queue at once, the server may tell one of them that its subjects overlap with an
/// existing stream. That race is rare, so the test provokes the same error with a stream that it then deletes.
#[test]
#[ignore = "needs nats-server"]
fn worker_retries_rejected_queue_creation() {
    let (_server, address) = start_jetstream_server("nats-overlap", ANY_PORT);
    let mut client = RawClient::connect(&address);
    client.send("SUB _INBOX.> 1");
    client.publish("$JS.API.STREAM.CREATE.X _INBOX.test", r#"{"name":"X","subjects":["quorumscope.explore.jobs.*"]}"#);
    client.read_line_starting_with("{");

    let worker = start_worker(&address);
    wait_until("the worker's stream is rejected", || client.read_line_starting_with("{").contains("overlap"));
    client.publish("$JS.API.STREAM.DELETE.X _INBOX.test", "");
    worker.stdout.wait_for("waiting for jobs");
}

/// The test speaks the NATS protocol directly, first as a worker and then as a coordinator with a different engine.
#[test]
#[ignore = "needs nats-server"]
fn engine_mismatch_is_rejected_by_both_sides() {
    let (_server, address) = start_jetstream_server("nats-engine", ANY_PORT);
    let mut client = RawClient::connect(&address);
    let job = r#"{"engine":"other","seeds":{"start":0,"end":8}}"#;
    client.send("SUB quorumscope.explore.jobs.* 1\r\nSUB answer 2\r\nPING");
    client.read_line_starting_with("PONG");

    let coordinator = start_quorumscope(&format!("{FAULT_FREE_SWEEP} --nats {address}"));
    let subject = split_words(&client.read_line_starting_with("MSG quorumscope.explore.jobs."))[1]
        .replace(".jobs.", ".coordinators.");
    client.publish(&format!("{subject} answer"), &format!(r#"{{"claim":{job}}}"#));
    let response = client.read_line_starting_with("\"");
    assert_eq!(response, r#""other_engine""#);
    coordinator.stderr.wait_for("rejected a worker with engine other");
    drop(coordinator);

    client.send("SUB quorumscope.explore.coordinators.other 3");
    client.publish("quorumscope.explore.jobs.other", job);
    let worker = start_worker(&address);
    let claim = client.read_line_starting_with("MSG quorumscope.explore.coordinators.other");
    client.publish(split_words(&claim)[3], &response);
    let output = worker.wait_for_output();
    assert_eq!(output.status.code(), Some(2));
    assert!(lossy_text(&output.stderr).contains("the sweep needs engine other"), "{}", lossy_text(&output.stderr));
}

#[test]
#[ignore = "needs nats-server"]
fn connection_errors_omit_password() {
    let (_server, address) = start_server(ANY_PORT, &["--user", "ann", "--pass", "se/cret"]);
    for (url, advice) in [
        (format!("nats://ann:se%2Fcret@{address}"), "JetStream is unavailable"),
        (format!("nats://ann:secret@{address}"), "USER:PASSWORD"),
        ("nats://ann:secret@127.0.0.1:1".into(), "cannot connect to nats://127.0.0.1:1 "),
    ] {
        for role in [FAULT_FREE_SWEEP, "explore --worker"] {
            let output = start_quorumscope(&format!("{role} --nats {url}")).wait_for_output();
            let line = lossy_text(&output.stderr);
            assert_eq!((output.status.code(), line.lines().count()), (Some(3), 1), "{line}");
            assert!(line.contains(advice) && !line.contains("cret"), "{line}");
        }
    }
}
