//! Tracks the processes and threads of one node, and schedules the threads.
//!
//! Threads run in the order in which they stopped, so the schedule depends only on the program and its input.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::Time;
use quorumscope_maelstrom::NodeFailure;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::Disk;
use super::memory::Memory;
use super::sync::SyncWrite;
use super::syscalls::{Scheduling, Timer};
use super::wait::{Thread, Wait, is_any_ready};
use super::watchdog::Heartbeat;
use crate::runner::Environment;

/// The maximum number of ptrace stops per step. Starting an interpreter takes a few thousand.
const MAX_STOPS: u64 = 500_000;

/// The earliest start of a node's wall clock, in November 2023.
const EARLIEST_WALL_NS: u64 = 1_700_000_000_000_000_000;

/// The kernel's `PID_MAX_LIMIT`. All real process ids are below it.
const PID_LIMIT: i32 = 1 << 22;

const WORD_BYTES: u64 = 8;

/// The number of random bytes to which `AT_RANDOM` points.
const AT_RANDOM_BYTES: u64 = 16;

/// The process tree of one node.
pub struct ProcessTree {
    /// The first process. Its id is also that of the process group.
    root: Pid,
    pub threads: VecDeque<Thread>,
    pub processes: BTreeMap<Pid, Process>,
    /// Exited processes, as (child, parent) pairs.
    exited: Vec<(Pid, Pid)>,
    /// New threads whose first stop was reported before their parent's clone event.
    unannounced_threads: Vec<Pid>,
    pub timers: Vec<Timer>,
    /// The virtual time since the start of the run. Each clock read advances it slightly.
    pub now_ns: u64,
    /// The initial wall-clock time. It is randomized, or nodes that seed their RNG from the time would split every
    /// vote.
    pub wall_ns: u64,
    pub rng: Rng,
    pub heartbeat: Arc<Heartbeat>,
    stop_count: u64,
    pub disk: Rc<RefCell<Disk>>,
    /// Whether a sync has begun in the current step.
    pub began_sync: bool,
    /// The files that the current step has created outside the node's directory.
    pub new_outside_files: BTreeSet<PathBuf>,
    /// The write that the running thread executes before its next stop.
    sync_write: Option<SyncWrite>,
    /// The real time at which the run is aborted.
    run_deadline: Instant,
}

/// One process of a node.
pub struct Process {
    parent: Option<Pid>,
    /// The deterministic value that `getpid` returns. Programs often seed their RNG with it.
    pub virtual_pid: i32,
    pidfd: Option<OwnedFd>,
}

impl ProcessTree {
    pub fn new(root: Pid, environment: Environment) -> Self {
        let Environment { rng, clock_offset_ns, disk, run_deadline } = environment;
        let mut tree = Self {
            root,
            threads: VecDeque::new(),
            processes: BTreeMap::new(),
            exited: Vec::new(),
            unannounced_threads: Vec::new(),
            timers: Vec::new(),
            now_ns: 0,
            wall_ns: EARLIEST_WALL_NS + clock_offset_ns,
            rng,
            heartbeat: Arc::default(),
            stop_count: 0,
            disk,
            began_sync: false,
            new_outside_files: BTreeSet::new(),
            sync_write: None,
            run_deadline,
        };
        tree.add_process(root, None);
        tree
    }

    /// Runs the launcher until it execs the program. Returns `false` if it exited instead.
    pub fn run_to_exec(&mut self) -> bool {
        loop {
            let signal = match waitpid(self.root, Some(WaitPidFlag::__WALL)) {
                Ok(WaitStatus::PtraceEvent(_, _, libc::PTRACE_EVENT_EXEC)) => break,
                Ok(WaitStatus::PtraceEvent(..)) => None,
                Ok(WaitStatus::Stopped(_, Signal::SIGSEGV)) if self.emulate_rdtsc(self.root) == Ok(true) => None,
                Ok(WaitStatus::Stopped(_, signal)) => Some(signal),
                _ => return false,
            };
            let _ = ptrace::cont(self.root, signal);
        }
        self.now_ns = 0;
        let _ = self.prepare_program(self.root);
        self.add_thread(self.root, self.root);
        true
    }

    /// Tries to read the program's memory and to copy one of its descriptors.
    pub fn probe(&self) -> io::Result<()> {
        let forbidden = |call| move |error| io::Error::other(format!("{call} is forbidden ({error})"));
        Memory(self.root).read_word(ptrace::getregs(self.root)?.rsp).map_err(forbidden("process_vm_readv"))?;
        self.copy_descriptor(self.root, 0).map(drop).map_err(forbidden("pidfd_getfd"))
    }

    /// Runs threads until all are blocked. Returns the earliest deadline.
    pub fn run_until_idle(&mut self, now: Time) -> Result<Option<Time>, NodeFailure> {
        self.now_ns = self.now_ns.max(now.0 * 1_000);
        self.stop_count = 0;
        while let Some(thread) = self.next_thread() {
            let result = self.run_thread(thread);
            self.heartbeat.idle();
            result?;
            if Instant::now() > self.run_deadline {
                let text = "was still running when the run reached its time limit. Wait for input instead of polling, \
                            shorten --until, or raise --run-timeout";
                return Err(NodeFailure::Inconclusive(text.into()));
            }
        }
        let deadlines = self.threads.iter().filter_map(|thread| thread.deadline_ns);
        let earliest = deadlines.chain(self.timers.iter().map(|timer| timer.deadline_ns)).min();
        Ok(earliest.map(|deadline_ns| Time(deadline_ns.div_ceil(1_000))))
    }

    /// Dequeues the next runnable thread. The caller must run it immediately, before another consumes what it waited
    /// for.
    fn next_thread(&mut self) -> Option<Thread> {
        if let Some(index) = self.threads.iter().position(|thread| matches!(thread.wait, Wait::Runnable)) {
            return self.threads.remove(index);
        }

        self.fire_timers();
        let is_expired = |thread: &Thread| thread.deadline_ns.is_some_and(|deadline| deadline <= self.now_ns);
        let (index, is_ready) = self.threads.iter().enumerate().find_map(|(index, thread)| {
            let is_ready = self.is_ready(thread.process, &thread.wait);
            (is_ready || is_expired(thread)).then_some((index, is_ready))
        })?;

        let mut thread = self.threads.remove(index)?;
        match thread.wait {
            Wait::Sync => {
                self.disk.borrow_mut().complete_syncs(self.now_ns);
                thread.time_out();
            }
            Wait::SyncWrite => {
                self.sync_write = self.prepare_sync_write(&thread);
                thread.wake();
            }
            _ if is_ready => thread.wake(),
            _ => thread.time_out(),
        }
        Some(thread)
    }

    /// Whether the kernel would complete this wait immediately.
    pub fn is_ready(&self, process: Pid, wait: &Wait) -> bool {
        match wait {
            Wait::Runnable => true,
            Wait::Sleep | Wait::Sync | Wait::SyncWrite | Wait::Futex { .. } | Wait::Vfork(_) => false,
            Wait::Descriptors { copies, .. } => is_any_ready(copies),
            Wait::Child(awaited_child) => {
                let is_awaited =
                    |child: &Pid, parent| parent == Some(process) && awaited_child.is_none_or(|id| id == *child);
                // An exited child remains a zombie until its parent reaps it.
                let has_zombie = self
                    .exited
                    .iter()
                    .any(|(child, parent)| is_awaited(child, Some(*parent)) && kill(*child, None).is_ok());
                has_zombie || !self.processes.iter().any(|(child, state)| is_awaited(child, state.parent))
            }
        }
    }

    /// Runs one thread until it blocks or exits.
    fn run_thread(&mut self, mut thread: Thread) -> Result<(), NodeFailure> {
        let mut signal = None;
        loop {
            self.stop_count += 1;
            if self.stop_count > MAX_STOPS {
                return Err(NodeFailure::NeverBlocks(MAX_STOPS));
            }
            self.heartbeat.beat(thread.id);
            // This fails only for a thread that was killed, and the wait reports that.
            let _ = ptrace::cont(thread.id, signal.take());
            let stop = self.next_stop(&thread)?;
            if let Some(write) = self.sync_write.take() {
                self.complete_sync_write(write)?;
            }

            let scheduling = match stop {
                None => return Ok(()),
                Some(WaitStatus::PtraceEvent(_, _, event)) => self.on_event(&mut thread, event)?,
                Some(WaitStatus::Stopped(_, received)) => {
                    let is_handled = received == Signal::SIGSEGV && self.emulate_rdtsc(thread.id).unwrap_or(false);
                    signal = if is_handled { None } else { Some(received) };
                    Scheduling::Continue
                }
                Some(_) => Scheduling::Continue,
            };
            if scheduling == Scheduling::Switch {
                self.threads.push_back(thread);
                return Ok(());
            }
        }
    }

    /// Waits until the running thread stops, or returns `None` when it has ended.
    fn next_stop(&mut self, thread: &Thread) -> Result<Option<WaitStatus>, NodeFailure> {
        loop {
            let status = self
                .wait_for_any_thread()
                .map_err(|error| NodeFailure::Unsupported(format!("cannot be traced ({error})")))?;
            let (id, failure) = match status {
                WaitStatus::Exited(id, code) => (id, NodeFailure::Exited(code)),
                WaitStatus::Signaled(id, signal, _) => (id, NodeFailure::Killed(signal as i32)),
                // After an exec, the thread has the id of its process.
                WaitStatus::PtraceEvent(_, _, libc::PTRACE_EVENT_EXEC) => return Ok(Some(status)),
                _ if status.pid() == Some(thread.id) => return Ok(Some(status)),
                _ => {
                    if let Some(id) = status.pid() {
                        self.unannounced_threads.push(id);
                    }
                    continue;
                }
            };
            if id == self.root {
                return Err(failure);
            }
            self.on_exit(id);
            if id == thread.process || (id == thread.id && thread.is_exiting) {
                return Ok(None);
            }
        }
    }

    fn wait_for_any_thread(&self) -> nix::Result<WaitStatus> {
        waitpid(Pid::from_raw(-self.root.as_raw()), Some(WaitPidFlag::__WALL))
    }

    fn on_event(&mut self, thread: &mut Thread, event: i32) -> Result<Scheduling, NodeFailure> {
        match event {
            libc::PTRACE_EVENT_SECCOMP => return self.on_syscall(thread),
            libc::PTRACE_EVENT_EXEC => {
                thread.id = thread.process;
                self.threads.retain(|other| other.process != thread.process);
                self.end_vfork(thread.process);
                // This only fails if the process was killed.
                let _ = self.prepare_program(thread.id);
            }
            libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK => {
                let Ok(child) = ptrace::getevent(thread.id) else { return Ok(Scheduling::Continue) };
                let child = Pid::from_raw(child as i32);
                let has_stopped = self.unannounced_threads.contains(&child);
                self.unannounced_threads.retain(|id| *id != child);
                if !has_stopped {
                    let _ = waitpid(child, Some(WaitPidFlag::__WALL));
                }

                let is_thread = event == libc::PTRACE_EVENT_CLONE;
                if !is_thread {
                    self.add_process(child, Some(thread.process));
                }
                self.add_thread(child, if is_thread { thread.process } else { child });
                if event == libc::PTRACE_EVENT_VFORK {
                    thread.wait = Wait::Vfork(child);
                    return Ok(Scheduling::Switch);
                }
            }
            _ => {}
        }
        Ok(Scheduling::Continue)
    }

    fn add_thread(&mut self, id: Pid, process: Pid) {
        if let Ok(registers) = ptrace::getregs(id) {
            self.threads.push_back(Thread::new(id, process, registers));
        }
    }

    fn add_process(&mut self, id: Pid, parent: Option<Pid>) {
        let virtual_pid = PID_LIMIT + self.rng.below(1 << 28) as i32;
        let pidfd = rustix::process::Pid::from_raw(id.as_raw()).and_then(|id| pidfd_open(id, PidfdFlags::empty()).ok());
        self.processes.insert(id, Process { parent, virtual_pid, pidfd });
    }

    fn on_exit(&mut self, id: Pid) {
        self.threads.retain(|thread| thread.id != id);
        if let Some(process) = self.processes.remove(&id) {
            self.exited.retain(|(child, _)| kill(*child, None).is_ok());
            if let Some(parent) = process.parent {
                self.exited.push((id, parent));
            }
            self.end_vfork(id);
        }
        // When a thread exits, the kernel clears its TID word and wakes its joiners. Do the same for our emulated
        // waiters.
        for thread in &mut self.threads {
            if matches!(thread.wait, Wait::Futex { address, value } if thread.memory().read(address) != Ok(value)) {
                thread.set_result(0);
                thread.wake();
            }
        }
    }

    fn end_vfork(&mut self, child: Pid) {
        for thread in &mut self.threads {
            if matches!(thread.wait, Wait::Vfork(id) if id == child) {
                thread.wake();
            }
        }
    }

    /// Duplicates one of `process`'s file descriptors into the supervisor.
    pub fn copy_descriptor(&self, process: Pid, descriptor: i32) -> nix::Result<OwnedFd> {
        let pidfd = self.processes.get(&process).and_then(|process| process.pidfd.as_ref()).ok_or(Errno::ENOSYS)?;
        pidfd_getfd(pidfd, descriptor, PidfdGetfdFlags::empty()).map_err(|error| Errno::from_raw(error.raw_os_error()))
    }

    /// Patches a new program's auxiliary vector: hides the vDSO, so that clock reads are system calls, and seeds
    /// `AT_RANDOM`.
    fn prepare_program(&mut self, id: Pid) -> nix::Result<()> {
        let memory = Memory(id);
        let stack = ptrace::getregs(id)?.rsp;
        // The stack holds `argc`, `argv`, `envp` and the auxiliary vector. Each list is null-terminated.
        let argument_count = memory.read_word(stack)?;
        let mut address = stack + WORD_BYTES * (argument_count + 2);
        while memory.read_word(address)? != 0 {
            address += WORD_BYTES;
        }

        // Each entry of the auxiliary vector is a type followed by a value.
        for entry in (address + WORD_BYTES..).step_by(2 * WORD_BYTES as usize) {
            match memory.read_word(entry)? {
                libc::AT_NULL => break,
                libc::AT_SYSINFO_EHDR => memory.write(entry, &libc::AT_IGNORE.to_ne_bytes())?,
                libc::AT_RANDOM => {
                    _ = self.fill_random(memory, memory.read_word(entry + WORD_BYTES)?, AT_RANDOM_BYTES)?
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Emulates `rdtsc` or `rdtscp` if the thread faulted on one, and returns whether it did. The counter runs at 1
    /// GHz.
    fn emulate_rdtsc(&mut self, id: Pid) -> nix::Result<bool> {
        let mut registers = ptrace::getregs(id)?;
        match Memory(id).read(registers.rip)? {
            // `rdtsc`
            [0x0F, 0x31, _] => registers.rip += 2,
            // `rdtscp`, which also returns the processor's id in `rcx`
            [0x0F, 0x01, 0xF9] => {
                registers.rip += 3;
                registers.rcx = 0;
            }
            _ => return Ok(false),
        }
        self.now_ns += 1;
        let counter = self.now_ns + self.wall_ns - EARLIEST_WALL_NS;
        registers.rax = counter & 0xFFFF_FFFF;
        registers.rdx = counter >> 32;
        ptrace::setregs(id, registers).map(|()| true)
    }
}

impl Drop for ProcessTree {
    fn drop(&mut self) {
        let _ = killpg(self.root, Signal::SIGKILL);
        while self.wait_for_any_thread() != Err(Errno::ECHILD) {}
    }
}
