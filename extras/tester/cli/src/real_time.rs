//! Runs a node in real time, using pipes and the wall clock. This is portable, but runs are not reproducible.

use std::io::{self, Read, Write as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_maelstrom::{Input, NodeFailure, NodeUnderTest, Output};
use rustix::process::{Pid, Signal, kill_process_group};

/// How often a node's output is polled.
const POLL_INTERVAL: TimeDelta = TimeDelta::from_millis(1);

/// How long to wait for remaining output after a node has exited or its stdin was closed.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of chunks that each output stream buffers. When the buffer is full, the node's writes block.
const MAX_CHUNKS: usize = 64;
const CHUNK_BYTES: usize = 64 << 10;

/// A shell script that leads the node's process group and kills the group when its stdin closes. The node therefore
/// dies with this command, even after SIGKILL. SIGHUP is ignored because the kernel sends it, with SIGCONT, to a
/// stopped group that has been orphaned.
const REAPER_SCRIPT: &str = "trap '' HUP; read -r line; kill -s KILL 0";

/// A node process that runs in real time.
pub struct RealTimeNode {
    reaper: Child,
    node: Child,
    /// The start of the run.
    started: Instant,
    stdin: Option<Sender<String>>,
    stdout: Receiver<Vec<u8>>,
    stderr: Receiver<Vec<u8>>,
}

impl RealTimeNode {
    /// Starts the program in `dir`.
    pub fn start(command: &[String], dir: &Path, started: Instant) -> io::Result<Self> {
        let (program, arguments) = command.split_first().ok_or(io::ErrorKind::NotFound)?;
        let mut reaper = Command::new("/bin/sh");
        reaper.args(["-c", REAPER_SCRIPT]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let reaper = reaper.process_group(0).spawn()?;

        let mut node = Command::new(program);
        node.args(arguments).current_dir(dir).env("PWD", dir).process_group(reaper.id().cast_signed());
        let mut node = node.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let (Some(mut pipe), Some(stdout), Some(stderr)) = (node.stdin.take(), node.stdout.take(), node.stderr.take())
        else {
            return Err(io::Error::other("the node has no pipes"));
        };

        let (stdin, lines) = mpsc::channel::<String>();
        thread::Builder::new().spawn(move || {
            for line in lines {
                if pipe.write_all(line.as_bytes()).is_err() {
                    return;
                }
            }
        })?;
        Ok(Self {
            reaper,
            node,
            started,
            stdin: Some(stdin),
            stdout: spawn_chunk_reader(stdout)?,
            stderr: spawn_chunk_reader(stderr)?,
        })
    }

    fn signal(&self, signal: Signal) {
        // Ignore the error if the process group has already exited.
        let _ = kill_process_group(Pid::from_child(&self.reaper), signal);
    }
}

impl NodeUnderTest for RealTimeNode {
    fn step(&mut self, now: Time, input: Input<'_>) -> Output {
        thread::sleep(Duration::from_micros(now.0).saturating_sub(self.started.elapsed()));
        match (input, &self.stdin) {
            (Input::Line(line), Some(stdin)) => _ = stdin.send(format!("{line}\n")),
            (Input::End, _) => self.stdin = None,
            (Input::Line(_) | Input::Nothing, _) => {}
        }

        let failure = self.node.try_wait().ok().flatten().map(|status| match status.code() {
            Some(code) => NodeFailure::Exited(code),
            None => NodeFailure::Killed(status.signal().unwrap_or(0)),
        });

        let timeout = if failure.is_some() || self.stdin.is_none() { DRAIN_TIMEOUT } else { Duration::ZERO };
        let drain_stream = |stream: &Receiver<Vec<u8>>| {
            std::iter::from_fn(|| stream.recv_timeout(timeout).ok()).take(MAX_CHUNKS).collect::<Vec<_>>().concat()
        };
        Output {
            stdout: drain_stream(&self.stdout),
            stderr: drain_stream(&self.stderr),
            next_wakeup: Some(now + POLL_INTERVAL),
            began_sync: false,
            failure,
        }
    }

    fn set_paused(&mut self, paused: bool) {
        self.signal(if paused { Signal::STOP } else { Signal::CONT });
    }
}

impl Drop for RealTimeNode {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        // Also kill the node directly, in case it left its process group.
        let _ = self.node.kill();
        let _ = self.node.wait();
        let _ = self.reaper.wait();
    }
}

/// Spawns a thread that reads `pipe` in chunks.
fn spawn_chunk_reader(mut pipe: impl Read + Send + 'static) -> io::Result<Receiver<Vec<u8>>> {
    let (sender, receiver) = mpsc::sync_channel(MAX_CHUNKS);
    thread::Builder::new().spawn(move || {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(length @ 1..) = pipe.read(&mut buffer) {
            if sender.send(buffer[..length].to_vec()).is_err() {
                return;
            }
        }
    })?;
    Ok(receiver)
}
