//! The state of a traced thread: its wait condition and the completion of its system call.

use std::os::fd::OwnedFd;

use nix::libc::user_regs_struct;
use nix::sys::ptrace;
use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::memory::Memory;

/// One thread of a node. The thread is stopped unless the supervisor is currently running it.
pub struct Thread {
    pub id: Pid,
    pub process: Pid,
    pub wait: Wait,
    /// The timeout of the current wait, in nanoseconds since the start of the run.
    pub deadline_ns: Option<u64>,
    /// The registers at the thread's last system call.
    pub registers: user_regs_struct,
    /// The number of unsuccessful polls and yields since the thread last blocked.
    pub empty_polls: u32,
    /// The number of clock reads since the thread last blocked.
    pub clock_reads: u32,
    /// Whether the thread is exiting while its process keeps running.
    pub is_exiting: bool,
}

/// The condition that a thread is blocked on.
pub enum Wait {
    /// The thread is runnable.
    Runnable,
    /// The thread waits only for its deadline.
    Sleep,
    /// The thread waits for an emulated sync, which completes at its deadline.
    Sync,
    /// The kernel executes the thread's synchronous write at its deadline.
    SyncWrite,
    /// The thread waits on the futex at `address`, which held `value`.
    Futex { address: u64, value: [u8; 4] },
    /// The thread waits for any descriptor in `copies`. A timeout zeroes the (address, length) ranges in `results`.
    Descriptors { copies: Vec<(OwnedFd, PollFlags)>, results: Vec<(u64, usize)> },
    /// The thread waits for the given child to exit, or for any child if `None`.
    Child(Option<Pid>),
    /// The thread waits for its `vfork` child to exec or exit.
    Vfork(Pid),
}

impl Thread {
    pub fn new(id: Pid, process: Pid, registers: user_regs_struct) -> Self {
        let wait = Wait::Runnable;
        Self { id, process, wait, deadline_ns: None, registers, empty_polls: 0, clock_reads: 0, is_exiting: false }
    }

    pub fn memory(&self) -> Memory {
        Memory(self.id)
    }

    /// Skips the thread's pending system call and sets its return value.
    pub fn set_result(&mut self, result: i64) {
        self.registers.orig_rax = u64::MAX;
        self.registers.rax = result.cast_unsigned();
        self.store_registers();
    }

    pub fn store_registers(&self) {
        // This fails only for a thread that was killed, and the next wait reports that.
        let _ = ptrace::setregs(self.id, self.registers);
    }

    /// Unblocks the thread. The kernel executes the system call unless `set_result` has skipped it.
    pub fn wake(&mut self) {
        self.wait = Wait::Runnable;
        self.deadline_ns = None;
    }

    /// Unblocks the thread and completes its system call as timed out.
    pub fn time_out(&mut self) {
        if let Wait::Descriptors { results, .. } = &self.wait {
            for (address, length) in results {
                // These addresses are valid, because they were read when the call was trapped.
                let _ = self.memory().write(*address, &vec![0; *length]);
            }
        }
        self.set_result(if matches!(self.wait, Wait::Futex { .. }) { -i64::from(nix::libc::ETIMEDOUT) } else { 0 });
        self.wake();
    }
}

/// Whether a call that waits for these descriptors would return at once.
pub fn is_any_ready(copies: &[(OwnedFd, PollFlags)]) -> bool {
    let mut polled: Vec<_> = copies.iter().map(|(copy, events)| PollFd::new(copy, *events)).collect();
    rustix::io::retry_on_intr(|| poll(&mut polled, Some(&Timespec::default()))).is_ok_and(|ready| ready > 0)
}
