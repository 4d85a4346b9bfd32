//! What does a thread wait for, and how does its system call end?

use std::os::fd::OwnedFd;

use nix::libc::user_regs_struct;
use nix::sys::ptrace;
use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::memory::Memory;

/// One thread of a node. It is stopped, unless the supervisor runs it right now.
pub struct Thread {
    pub id: Pid,
    pub process: Pid,
    pub wait: Wait,
    /// When its wait ends at the latest, in nanoseconds of the run.
    pub deadline_ns: Option<u64>,
    /// Its registers at its last system call.
    pub registers: user_regs_struct,
    /// How often it has found nothing to do since it last waited.
    pub empty_polls: u32,
    /// How often it has read a clock since it last waited.
    pub clock_reads: u32,
    /// Whether it ends alone, and its process goes on.
    pub is_leaving: bool,
}

/// Why a thread does not run.
pub enum Wait {
    /// It only waits for its turn.
    Nothing,
    /// For its deadline alone.
    Sleep,
    /// For a wake-up at this address, which held this value.
    Futex { address: u64, value: [u8; 4] },
    /// For one of these descriptors, which are copies of its own. A timeout clears the given ranges of its memory.
    Descriptors { copies: Vec<(OwnedFd, PollFlags)>, results: Vec<(u64, usize)> },
    /// For the end of this child, or of any child.
    Child(Option<Pid>),
    /// For the child of its `vfork` to exec or exit.
    Vfork(Pid),
}

impl Thread {
    pub fn new(id: Pid, process: Pid, registers: user_regs_struct) -> Self {
        let wait = Wait::Nothing;
        Self { id, process, wait, deadline_ns: None, registers, empty_polls: 0, clock_reads: 0, is_leaving: false }
    }

    pub fn memory(&self) -> Memory {
        Memory(self.id)
    }

    /// Skips the system call at which the thread stands, and gives it this result.
    pub fn answer(&mut self, result: i64) {
        self.registers.orig_rax = u64::MAX;
        self.registers.rax = result.cast_unsigned();
        self.store_registers();
    }

    pub fn store_registers(&self) {
        // This fails only for a thread that was killed, and the next wait reports that.
        let _ = ptrace::setregs(self.id, self.registers);
    }

    /// Ends the wait. The kernel carries out the system call, unless it has been answered.
    pub fn wake(&mut self) {
        (self.wait, self.deadline_ns) = (Wait::Nothing, None);
    }

    /// Ends the wait as its timeout does.
    pub fn time_out(&mut self) {
        if let Wait::Descriptors { results, .. } = &self.wait {
            for (address, length) in results {
                // The call has read these addresses.
                let _ = self.memory().write(*address, &vec![0; *length]);
            }
        }
        self.answer(if matches!(self.wait, Wait::Futex { .. }) { -i64::from(nix::libc::ETIMEDOUT) } else { 0 });
        self.wake();
    }
}

/// Whether a call that waits for these descriptors would return at once.
pub fn is_any_ready(copies: &[(OwnedFd, PollFlags)]) -> bool {
    let mut polled: Vec<_> = copies.iter().map(|(copy, events)| PollFd::new(copy, *events)).collect();
    rustix::io::retry_on_intr(|| poll(&mut polled, Some(&Timespec::default()))).is_ok_and(|ready| ready > 0)
}
