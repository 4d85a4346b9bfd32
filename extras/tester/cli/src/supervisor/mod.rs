//! Virtual time for an unmodified program, on Linux x86-64.
//!
//! The program runs under ptrace. A seccomp filter traps each system call that reads a clock, blocks or requests random
//! bytes, and `syscalls` emulates it. Only one thread runs at a time, until it would block. A step ends when all
//! threads of all the node's processes are blocked. Read `launch` for how a node starts, then `tree` for scheduling.
//! `sync` and `disk` emulate the loss of unsynced data, and `outside` detects the files that they cannot cover.
//!
//! This is not a sandbox: every other system call reaches the kernel. Threads are never preempted, so races between
//! them are not detected.

mod disk;
mod launch;
mod memory;
mod outside;
mod sync;
mod syscalls;
mod tree;
mod wait;
mod watchdog;

use std::collections::VecDeque;
use std::io::{self, Write as _};
use std::process::ChildStdin;

use quorumscope_core::types::Time;
use quorumscope_maelstrom::{Input, NodeFailure, NodeUnderTest, Output};

use super::runner::Environment;
pub use disk::Disk;
pub use launch::{become_node, pin_to_core, probe};
use tree::ProcessTree;
use watchdog::Watchdog;

/// One node in virtual time. Only the thread that started it may use it: ptrace binds a tracee to a thread.
pub struct SupervisedNode {
    tree: ProcessTree,
    watchdog: Watchdog,
    stdin: Option<ChildStdin>,
    /// Input that did not fit into the pipe yet.
    pending_input: VecDeque<u8>,
}

impl SupervisedNode {
    /// Starts the program and stops it before its first instruction.
    pub fn start(command: &[String], environment: Environment) -> io::Result<Self> {
        let launch::Launcher { root, stdin, stdout, stderr } = launch::launch(command, &environment.disk.borrow())?;
        let mut tree = ProcessTree::new(root, environment);
        let watchdog = Watchdog::start(root, tree.heartbeat.clone(), stdout, stderr)?;
        if !tree.run_to_exec() {
            let (_, reason) = watchdog.take_output();
            return Err(io::Error::other(String::from_utf8_lossy(&reason).trim()));
        }
        Ok(Self { tree, watchdog, stdin: Some(stdin), pending_input: VecDeque::new() })
    }

    /// Writes pending input to the pipe. Returns whether any bytes were written.
    fn write_pending_input(&mut self) -> bool {
        if self.pending_input.is_empty() {
            return false;
        }
        let Some(stdin) = &mut self.stdin else { return false };
        let written = stdin.write(self.pending_input.make_contiguous()).unwrap_or(0);
        self.pending_input.drain(..written);
        written > 0
    }

    fn run_until_idle(&mut self, now: Time) -> Result<Option<Time>, NodeFailure> {
        self.write_pending_input();
        loop {
            let next_deadline = self.tree.run_until_idle(now)?;
            if !self.write_pending_input() {
                self.tree.check_new_outside_files()?;
                return Ok(next_deadline);
            }
        }
    }
}

impl NodeUnderTest for SupervisedNode {
    fn step(&mut self, now: Time, input: Input<'_>) -> Output {
        match input {
            Input::Nothing => {}
            Input::Line(line) => {
                self.pending_input.extend(line.as_bytes());
                self.pending_input.push_back(b'\n');
            }
            Input::End => self.stdin = None,
        }
        let (next_deadline, failure) = match self.run_until_idle(now) {
            Ok(next_deadline) => (next_deadline, None),
            Err(failure) => (None, Some(failure)),
        };
        let (stdout, stderr) = self.watchdog.take_output();
        let began_sync = std::mem::take(&mut self.tree.began_sync);
        Output { stdout, stderr, next_wakeup: next_deadline, began_sync, failure: self.watchdog.verdict().or(failure) }
    }
}
