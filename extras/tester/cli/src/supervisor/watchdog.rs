//! Monitors a node while the supervisor waits for its running thread.
//!
//! The watchdog drains the node's pipes, so that large writes complete. It kills a node that floods its output, loops
//! forever, or blocks in a call that the filter does not trap. Loops are measured in CPU time, so a busy machine does
//! not cause false failures.

use std::fs;
use std::io::{self, PipeReader, Read as _};
use std::os::fd::OwnedFd;
use std::process::{ChildStderr, ChildStdout};
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use quorumscope_maelstrom::{FLOOD_BYTES, NodeFailure};

const TICKS_PER_SECOND: u64 = 100;

/// The CPU time that a thread may use between two stops.
const MAX_LOOP_SECONDS: u64 = 5;

/// How long a thread may sleep in the kernel.
const MAX_BLOCKED_SECONDS: u64 = 10;

/// The pipe capacity. A writer that fills the pipe blocks until the next tick.
const PIPE_BYTES: usize = 256 << 10;

/// The heartbeat that the supervisor sends to its watchdog.
#[derive(Default)]
pub struct Heartbeat {
    beats: AtomicU64,
    /// The running thread, or 0.
    running: AtomicI32,
}

impl Heartbeat {
    /// Records that `thread` is about to run.
    pub fn beat(&self, thread: Pid) {
        self.beats.fetch_add(1, Relaxed);
        self.running.store(thread.as_raw(), Relaxed);
    }

    /// Records that no thread is running.
    pub fn idle(&self) {
        self.running.store(0, Relaxed);
    }
}

/// A handle to the watchdog thread, which exits when the handle is dropped.
pub struct Watchdog {
    shared: Arc<Mutex<SharedState>>,
    _alive: mpsc::Sender<()>,
}

struct SharedState {
    /// The stdout and stderr pipes, each with the bytes read so far.
    pipes: [(PipeReader, Vec<u8>); 2],
    verdict: Option<NodeFailure>,
}

impl Watchdog {
    pub fn start(group: Pid, heartbeat: Arc<Heartbeat>, stdout: ChildStdout, stderr: ChildStderr) -> io::Result<Self> {
        let pipes = [OwnedFd::from(stdout), OwnedFd::from(stderr)].map(|pipe| (PipeReader::from(pipe), Vec::new()));
        for (pipe, _) in &pipes {
            rustix::io::ioctl_fionbio(pipe, true)?;
            // Ignore errors: a smaller pipe is only slower.
            let _ = rustix::pipe::fcntl_setpipe_size(pipe, PIPE_BYTES);
        }

        let shared = Arc::new(Mutex::new(SharedState { pipes, verdict: None }));
        let (alive, handle_dropped) = mpsc::channel();
        let thread_state = shared.clone();
        thread::Builder::new().spawn(move || {
            let mut stall_detector = StallDetector::default();
            while handle_dropped.recv_timeout(Duration::from_millis(1_000 / TICKS_PER_SECOND))
                == Err(RecvTimeoutError::Timeout)
            {
                let mut shared = lock(&thread_state);
                shared.drain();
                if shared.verdict.is_none() {
                    shared.verdict = stall_detector.tick(&heartbeat);
                }
                if shared.verdict.is_some() {
                    let _ = killpg(group, Signal::SIGKILL);
                    return;
                }
            }
        })?;
        Ok(Self { shared, _alive: alive })
    }

    /// Returns the node's stdout and stderr output since the last call.
    pub fn take_output(&self) -> (Vec<u8>, Vec<u8>) {
        let mut shared = lock(&self.shared);
        shared.drain();
        shared.pipes.each_mut().map(|(_, bytes)| std::mem::take(bytes)).into()
    }

    /// Why the watchdog has killed the node, if it has.
    pub fn verdict(&self) -> Option<NodeFailure> {
        lock(&self.shared).verdict.clone()
    }
}

impl SharedState {
    fn drain(&mut self) {
        for (pipe, bytes) in &mut self.pipes {
            // The read ends with `WouldBlock` once the pipe is empty; the bytes read so far are kept.
            let _ = pipe.take((FLOOD_BYTES + 1 - bytes.len()) as u64).read_to_end(bytes);
            if bytes.len() > FLOOD_BYTES {
                self.verdict = Some(NodeFailure::OutputFlood);
            }
        }
    }
}

fn lock(shared: &Mutex<SharedState>) -> MutexGuard<'_, SharedState> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Tracks how long the current thread has run without a ptrace stop.
#[derive(Default)]
struct StallDetector {
    beats: u64,
    ticks: u64,
    /// The thread's CPU time after the first second, in hundredths of a second.
    first_cpu_centiseconds: Option<u64>,
    seconds_asleep: u64,
}

impl StallDetector {
    fn tick(&mut self, heartbeat: &Heartbeat) -> Option<NodeFailure> {
        let beats = heartbeat.beats.load(Relaxed);
        let thread = heartbeat.running.load(Relaxed);
        if beats != self.beats || thread == 0 {
            *self = Self { beats, ..Self::default() };
        }
        self.ticks += 1;
        if !self.ticks.is_multiple_of(TICKS_PER_SECOND) {
            return None;
        }

        // After the name come the state and, as the 12th and 13th field, the CPU time. See proc_pid_stat(5).
        let stat = fs::read_to_string(format!("/proc/{thread}/task/{thread}/stat")).ok()?;
        let (_, after_name) = stat.rsplit_once(')')?;
        let fields: Vec<&str> = after_name.split_whitespace().collect();
        let cpu_centiseconds: u64 = fields.get(11..13)?.iter().filter_map(|field| field.parse::<u64>().ok()).sum();
        let first_cpu_centiseconds = *self.first_cpu_centiseconds.get_or_insert(cpu_centiseconds);
        if cpu_centiseconds.saturating_sub(first_cpu_centiseconds) >= MAX_LOOP_SECONDS * 100 {
            return Some(NodeFailure::BusyLoop(MAX_LOOP_SECONDS));
        }

        let is_asleep = fields.first() == Some(&"S");
        if is_asleep {
            self.seconds_asleep += 1;
        }
        if self.seconds_asleep < MAX_BLOCKED_SECONDS {
            return None;
        }
        let call = fs::read_to_string(format!("/proc/{thread}/syscall")).unwrap_or_default();
        let number = call.split_whitespace().next().unwrap_or("?");
        Some(NodeFailure::Unsupported(format!("blocked for {MAX_BLOCKED_SECONDS} s in system call {number}")))
    }
}
