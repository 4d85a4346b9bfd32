//! Workers behind a real `nats-server`. The quick tier leaves these tests out.

use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use super::{BYZANTINE, QUIET, quorumscope, result, test_dir, text, words};

/// A generous timeout that only expires if a test hangs.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A process that is killed when the test ends.
struct Process {
    child: Child,
    stdout: Receiver<String>,
    stderr: Receiver<String>,
}

impl Process {
    fn start(program: &str, arguments: &[&str]) -> std::io::Result<Self> {
        fn lines(pipe: impl Read + Send + 'static) -> Receiver<String> {
            let (sender, receiver) = channel();
            thread::spawn(move || {
                for line in BufReader::new(pipe).lines().map_while(Result::ok) {
                    if sender.send(line).is_err() {
                        return;
                    }
                }
            });
            receiver
        }
        let mut child = Command::new(program).args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        Ok(Self { stdout: lines(child.stdout.take().unwrap()), stderr: lines(child.stderr.take().unwrap()), child })
    }

    /// Waits until the process ends by itself.
    fn output(mut self) -> Output {
        let read_to_end = |lines: &Receiver<String>| {
            std::iter::from_fn(|| lines.recv_timeout(TIMEOUT).ok()).collect::<Vec<_>>().join("\n").into_bytes()
        };
        let stdout = read_to_end(&self.stdout);
        let stderr = read_to_end(&self.stderr);
        for _ in 0..TIMEOUT.as_millis() / 10 {
            thread::sleep(Duration::from_millis(10));
            if let Some(status) = self.child.try_wait().unwrap() {
                return Output { status, stdout, stderr };
            }
        }
        panic!("the process did not end");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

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
    fn line(&mut self, prefix: &str) -> String {
        (&mut self.0).lines().map(Result::unwrap).find(|line| line.starts_with(prefix)).unwrap()
    }
}

/// Waits for a line that contains `words`, and returns the text after them.
#[track_caller]
fn wait_for_line(lines: &Receiver<String>, words: &str) -> String {
    loop {
        if let Some((_, rest)) = lines.recv_timeout(TIMEOUT).expect(words).split_once(words) {
            return rest.to_owned();
        }
    }
}

/// Starts a server and returns its address. Port -1 selects a free port.
fn server(port: &str, options: &[&str]) -> (Process, String) {
    let arguments = [&["-a", "127.0.0.1", "-p", port], options].concat();
    // Debian installs it outside an ordinary user's PATH.
    let server =
        ["nats-server", "/usr/sbin/nats-server"].iter().find_map(|program| Process::start(program, &arguments).ok());
    let server = server.expect("nats-server is installed; `./test all` installs it");
    let address = wait_for_line(&server.stderr, "Listening for client connections on ");
    wait_for_line(&server.stderr, "Server is ready");
    (server, address)
}

fn jetstream(name: &str, port: &str) -> (Process, String) {
    server(port, &["-js", "-sd", &test_dir(name).display().to_string()])
}

fn start(command: &str) -> Process {
    Process::start(env!("CARGO_BIN_EXE_quorumscope"), &words(command)).unwrap()
}

fn worker(address: &str) -> Process {
    start(&format!("explore --worker --jobs 1 --nats {address}"))
}

/// With one of three workers killed, the report equals that of a single machine.
#[test]
fn sweep_survives_killed_worker() {
    let (_server, address) = jetstream("nats-killed", "-1");
    let sweep = format!("{BYZANTINE} --seeds 0..20 --keep-going --json");
    let coordinator = start(&format!("{sweep} --nats {address}"));
    let victim = worker(&address);
    assert_eq!(wait_for_line(&victim.stdout, "running seeds "), "0..8");
    drop(victim);
    let _workers = [worker(&address), worker(&address)];
    let (code, expected) = result(&quorumscope(&words(&sweep)));
    assert_eq!(result(&coordinator.output()), (code, expected.clone()));
    assert_eq!((code, &expected["runs"]), (Some(1), &20.into()));
}

/// A distributed sweep stops at its first failure, and its worker then serves another sweep.
#[test]
fn worker_serves_next_sweep_after_failure() {
    let (_server, address) = jetstream("nats-first", "-1");
    let _worker = worker(&address);
    let sweep = format!("{BYZANTINE} --seeds 0..1000000 --json");
    let (code, report) = result(&start(&format!("{sweep} --nats {address}")).output());
    assert_eq!((code, &report["first_failure"]), (Some(1), &result(&quorumscope(&words(&sweep))).1["first_failure"]));
    assert_eq!(start(&format!("{QUIET} --seeds 0..2 --nats {address}")).output().status.code(), Some(0));
}

#[test]
fn sweep_survives_server_data_loss() {
    let (first, address) = jetstream("nats-store-1", "-1");
    let sweep = format!("{QUIET} --seeds 0..20 --json");
    let coordinator = start(&format!("{sweep} --nats {address}"));
    wait_for_line(&coordinator.stderr, "waiting for workers");
    let worker = worker(&address);
    wait_for_line(&worker.stdout, "running seeds ");
    drop(first);
    let _second = jetstream("nats-store-2", address.rsplit(':').next().unwrap());
    assert_eq!(result(&coordinator.output()), result(&quorumscope(&words(&sweep))));
}

#[test]
fn worker_drops_orphaned_jobs_and_exits_when_idle() {
    let (_server, address) = jetstream("nats-orphans", "-1");
    let coordinator = start(&format!("{QUIET} --nats {address}"));
    wait_for_line(&coordinator.stderr, "waiting for workers");
    drop(coordinator);
    let output = start(&format!("explore --worker --idle 1s --nats {address}")).output();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert!(!text(&output.stdout).contains("running"), "{}", text(&output.stdout));
}

/// If two processes create the queue at once, the server may tell one of them that its subjects overlap with an
/// existing stream. That race is rare, so the test provokes the same error with a stream that it then deletes.
#[test]
fn worker_retries_rejected_queue_creation() {
    let (_server, address) = jetstream("nats-overlap", "-1");
    let mut client = RawClient::connect(&address);
    client.send("SUB _INBOX.> 1");
    client.publish("$JS.API.STREAM.CREATE.X _INBOX.test", r#"{"name":"X","subjects":["quorumscope.explore.jobs.*"]}"#);
    client.line("{");

    let worker = worker(&address);
    while !client.line("{").contains("overlap") {}
    client.publish("$JS.API.STREAM.DELETE.X _INBOX.test", "");
    wait_for_line(&worker.stdout, "waiting for jobs");
}

/// The test speaks the NATS protocol directly, first as a worker and then as a coordinator with a different engine.
#[test]
fn engine_mismatch_is_rejected_by_both_sides() {
    let (_server, address) = jetstream("nats-engine", "-1");
    let mut client = RawClient::connect(&address);
    let job = r#"{"engine":"other","seeds":{"start":0,"end":8}}"#;
    client.send("SUB quorumscope.explore.jobs.* 1\r\nSUB answer 2\r\nPING");
    client.line("PONG");

    let coordinator = start(&format!("{QUIET} --nats {address}"));
    let subject = words(&client.line("MSG quorumscope.explore.jobs."))[1].replace(".jobs.", ".coordinators.");
    client.publish(&format!("{subject} answer"), &format!(r#"{{"claim":{job}}}"#));
    let response = client.line("\"");
    assert_eq!(response, r#""other_engine""#);
    wait_for_line(&coordinator.stderr, "rejected a worker with engine other");
    drop(coordinator);

    client.send("SUB quorumscope.explore.coordinators.other 3");
    client.publish("quorumscope.explore.jobs.other", job);
    let worker = worker(&address);
    let claim = client.line("MSG quorumscope.explore.coordinators.other");
    client.publish(words(&claim)[3], &response);
    let output = worker.output();
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("the sweep needs engine other"), "{}", text(&output.stderr));
}

#[test]
fn connection_errors_omit_password() {
    let (_server, plain) = server("-1", &["--user", "ann", "--pass", "se/cret"]);
    for (url, advice) in [
        (format!("nats://ann:se%2Fcret@{plain}"), "JetStream is unavailable"),
        (format!("nats://ann:secret@{plain}"), "USER:PASSWORD"),
        ("nats://ann:secret@127.0.0.1:1".into(), "cannot connect to nats://127.0.0.1:1 "),
    ] {
        for role in [QUIET, "explore --worker"] {
            let output = start(&format!("{role} --nats {url}")).output();
            let line = text(&output.stderr);
            assert_eq!((output.status.code(), line.lines().count()), (Some(3), 1), "{line}");
            assert!(line.contains(advice) && !line.contains("cret"), "{line}");
        }
    }
}
