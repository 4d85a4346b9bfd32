//! Processes, directories and ports that a test owns and releases on drop.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use rustix::process::Pid;
pub use rustix::process::Signal;

use crate::eventually;

/// How long a process may take for the output that a test waits for. An unoptimised sweep prints only at its end, but
/// the gate ends a test after three minutes.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(160);

/// How many lines of each log a failure prints.
const LOG_LINES: usize = 25;

/// Runs a command to its end, without input.
///
/// # Panics
/// Kills the process and panics if it does not end in time.
#[track_caller]
pub fn run(command: &mut Command) -> Output {
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let child = child.unwrap_or_else(|error| panic!("cannot start {:?}: {error}", command.get_program()));
    let pid = Pid::from_child(&child);
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || sender.send(child.wait_with_output()));
    let Ok(output) = receiver.recv_timeout(OUTPUT_TIMEOUT) else {
        let _ = rustix::process::kill_process(pid, Signal::KILL);
        panic!("timed out after {OUTPUT_TIMEOUT:?} waiting until {command:?} ends");
    };
    output.expect("the output can be read")
}

/// A child process that is killed and reaped on drop.
#[derive(Debug)]
pub struct Process {
    child: Child,
}

impl Process {
    /// Starts a command and appends its output to `log`.
    pub fn start(command: &mut Command, log: &Path) -> Self {
        let open_log = || File::options().create(true).append(true).open(log).expect("the log can be written");
        Self::spawn(command.stdin(Stdio::null()).stdout(open_log()).stderr(open_log()))
    }

    /// Starts a command, with the standard streams that the caller has chosen.
    pub fn spawn(command: &mut Command) -> Self {
        let child = command.spawn().unwrap_or_else(|error| panic!("cannot start {:?}: {error}", command.get_program()));
        Self { child }
    }

    /// Takes the standard output, which must be piped.
    pub fn take_stdout(&mut self) -> ChildStdout {
        self.child.stdout.take().expect("the standard output is piped")
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal, unless the process has ended.
    pub fn signal(&mut self, signal: Signal) {
        if self.exit_status().is_none() {
            rustix::process::kill_process(Pid::from_child(&self.child), signal).expect("the child can be signalled");
        }
    }

    /// Sends SIGSTOP and waits until the process has stopped.
    pub fn pause(&mut self) {
        self.signal(Signal::STOP);
        let outcome =
            rustix::process::waitpid(Some(Pid::from_child(&self.child)), rustix::process::WaitOptions::UNTRACED);
        assert!(matches!(outcome, Ok(Some((_, status))) if status.stopped()), "the process did not pause: {outcome:?}");
    }

    /// The exit status, if the process has ended.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child has a status")
    }

    /// Waits until the process ends.
    #[track_caller]
    pub fn await_exit(&mut self) -> ExitStatus {
        eventually("the process exits", || self.exit_status())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A [`Process`] whose output the test reads while it runs.
#[derive(Debug)]
pub struct PipedProcess {
    /// The process.
    pub process: Process,
    /// Its standard output.
    pub stdout: Lines,
    /// Its standard error.
    pub stderr: Lines,
}

impl PipedProcess {
    /// Starts a command.
    pub fn start(command: &mut Command) -> Self {
        let mut process = Process::spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
        let stdout = Lines::read_from(process.take_stdout());
        let stderr = Lines::read_from(process.child.stderr.take().expect("the standard error is piped"));
        Self { process, stdout, stderr }
    }

    /// Waits until the process ends by itself. Returns the output that the test has not read yet.
    pub fn wait_for_output(mut self) -> Output {
        let stdout = self.stdout.read_to_end();
        let stderr = self.stderr.read_to_end();
        Output { status: self.process.await_exit(), stdout, stderr }
    }
}

/// The lines of a pipe. A thread reads them, so that a full pipe never blocks the process.
#[derive(Debug)]
pub struct Lines(Receiver<String>);

impl Lines {
    fn read_from(pipe: impl Read + Send + 'static) -> Self {
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || {
            for line in BufReader::new(pipe).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Self(receiver)
    }

    /// Waits for a line that contains `needle`. Returns all lines up to and including that one.
    #[track_caller]
    pub fn read_until(&self, needle: &str) -> Vec<String> {
        let deadline = Instant::now() + OUTPUT_TIMEOUT;
        let mut lines = Vec::new();
        loop {
            let line = match self.next_before(deadline) {
                Ok(line) => line,
                Err(error) => panic!("no line contains {needle:?} ({error}): {lines:#?}"),
            };
            let is_found = line.contains(needle);
            lines.push(line);
            if is_found {
                return lines;
            }
        }
    }

    /// Waits for a line that contains `needle`, and returns the text after it.
    #[track_caller]
    pub fn wait_for(&self, needle: &str) -> String {
        let line = self.read_until(needle).pop().unwrap_or_default();
        line.split_once(needle).unwrap_or_default().1.to_owned()
    }

    fn read_to_end(&self) -> Vec<u8> {
        let deadline = Instant::now() + OUTPUT_TIMEOUT;
        let lines: Vec<_> = std::iter::from_fn(|| self.next_before(deadline).ok()).collect();
        assert!(Instant::now() < deadline, "timed out waiting until the output ends: {lines:#?}");
        lines.join("\n").into_bytes()
    }

    fn next_before(&self, deadline: Instant) -> Result<String, RecvTimeoutError> {
        self.0.recv_timeout(deadline.checked_duration_since(Instant::now()).ok_or(RecvTimeoutError::Timeout)?)
    }
}

/// A temporary directory and a block of free loopback ports. On panic, the directory is kept and the tail of each log
/// is printed.
#[derive(Debug)]
pub struct Sandbox {
    /// The temporary directory.
    pub dir: PathBuf,
    /// The base port. The ports at offsets 1 to 9 and 101 to 109 are free.
    pub port: u16,
    /// Listening on `port` reserves the block against other tests, also in other processes.
    _reservation: TcpListener,
}

impl Sandbox {
    /// Creates the directory in `parent`. Ports are below the ephemeral range, so no client takes a stopped node's
    /// port.
    pub fn new(parent: &Path) -> Self {
        let (port, _reservation) = reserve_ports().expect("a block of ports between 20000 and 32000 is free");
        let dir = parent.join(format!("quorumscope-{}-{port}", std::process::id()));
        // Remove leftovers from a failed run with the same process id.
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir_all(&dir).unwrap_or_else(|error| panic!("cannot create {}: {error}", dir.display()));
        Self { dir, port, _reservation }
    }

    /// The log file of node `node`.
    pub fn log_path(&self, node: u16) -> PathBuf {
        self.dir.join(format!("n{node}.log"))
    }
}

/// Finds a free block of ports. Returns its base port, and the listener that reserves the block.
fn reserve_ports() -> Option<(u16, TcpListener)> {
    let bind = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok();
    for first_port in (20_000..32_000).step_by(200) {
        for port in (first_port..first_port + 100).step_by(10) {
            let Some(reservation) = bind(port) else { continue };
            if (1..10).chain(101..110).all(|offset| bind(port + offset).is_some()) {
                return Some((port, reservation));
            }
        }
    }
    None
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let _ = fs::remove_dir_all(&self.dir);
            return;
        }
        for path in (1..10).map(|node| self.log_path(node)) {
            let Ok(text) = fs::read_to_string(&path) else { continue };
            let lines: Vec<_> = text.lines().collect();
            let tail = &lines[lines.len().saturating_sub(LOG_LINES)..];
            eprintln!("--- {}\n{}", path.display(), tail.join("\n"));
        }
        eprintln!("logs and data are kept in {}", self.dir.display());
    }
}
