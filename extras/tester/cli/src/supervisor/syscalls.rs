//! The system calls that the supervisor emulates, or delays until they would not block.

use std::os::fd::OwnedFd;

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use quorumscope_maelstrom::NodeFailure;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{FileType, OFlags, fcntl_getfl, fstat, major, minor};
use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_settime};

use super::memory::Memory;
use super::outside::PATH_SYSCALLS;
use super::sync::WRITE_SYSCALLS;
use super::tree::ProcessTree;
use super::wait::{Thread, Wait};

/// The system calls that the seccomp filter traps.
#[rustfmt::skip]
pub const TRAPPED_SYSCALLS: &[i64] = &[
    libc::SYS_clock_gettime, libc::SYS_gettimeofday, libc::SYS_time,
    libc::SYS_nanosleep, libc::SYS_clock_nanosleep, libc::SYS_pause, libc::SYS_sched_yield, libc::SYS_futex,
    libc::SYS_timerfd_settime, libc::SYS_alarm, libc::SYS_setitimer,
    libc::SYS_read, libc::SYS_readv, libc::SYS_poll, libc::SYS_ppoll, libc::SYS_select, libc::SYS_pselect6,
    libc::SYS_epoll_wait, libc::SYS_epoll_pwait, libc::SYS_epoll_pwait2,
    libc::SYS_getrandom, libc::SYS_getpid, libc::SYS_kill, libc::SYS_tgkill, libc::SYS_setsid, libc::SYS_setpgid,
    libc::SYS_wait4, libc::SYS_waitid, libc::SYS_rt_sigsuspend, libc::SYS_exit,
    libc::SYS_fsync, libc::SYS_fdatasync, libc::SYS_msync, libc::SYS_sync, libc::SYS_syncfs,
    libc::SYS_io_uring_setup, libc::SYS_io_setup,
];

/// The monotonic clock at the start of a run.
const MONOTONIC_NS: u64 = 1_000_000_000_000;

/// How far each clock read advances the clock, so that no two reads return the same value.
const CLOCK_READ_NS: u64 = 100;

/// Deadlines are rounded up to a multiple of this, so that a loop of very short sleeps does not cost a step each.
const GRANULARITY_NS: u64 = 100_000;

/// After this many clock reads without blocking, a thread is considered spinning and sleeps for [`SPIN_NS`].
const SPIN_READS: u32 = 300;

/// After this many unsuccessful polls, a thread is considered spinning.
const SPIN_POLLS: u32 = 4;

/// After this many yields, a thread is considered spinning.
const SPIN_YIELDS: u32 = 50;

/// How long a spinning thread is put to sleep.
const SPIN_NS: u64 = 5_000_000;

/// The maximum number of descriptors watched in one `poll` or `select`.
const MAX_DESCRIPTORS: u64 = 1_024;

/// The maximum number of random bytes per call. Callers must handle short reads anyway.
const MAX_RANDOM_BYTES: u64 = 1 << 20;

/// The offset of `it_value`, which follows `it_interval` in both `itimerval` and `itimerspec`.
const TIMER_VALUE_OFFSET: u64 = 16;

// The size of a `pollfd`, and the position of its field `revents`.
const POLLFD_BYTES: usize = 8;
const REVENTS_OFFSET: u64 = 6;
const REVENTS_BYTES: usize = 2;

/// Whether a thread keeps running after a ptrace stop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scheduling {
    Continue,
    Switch,
}

/// An armed `timerfd`.
pub struct Timer {
    /// The owning process and its descriptor number.
    owner: (nix::unistd::Pid, u64),
    copy: OwnedFd,
    pub deadline_ns: u64,
    interval_ns: u64,
}

/// How the supervisor handles a trapped system call.
pub enum Reply {
    /// Let the kernel execute the call.
    Pass,
    /// Skip the call and return this value immediately.
    Return(i64),
    /// Return 0 and let other threads run first.
    Yield,
    /// Block the thread, with an optional timeout in nanoseconds.
    Wait(Wait, Option<u64>),
    /// Virtual time cannot emulate the call. The string describes what the node did.
    Unsupported(String),
    /// Stop the run.
    Fail(NodeFailure),
}

impl ProcessTree {
    /// Handles a thread that is stopped at a trapped system call.
    pub fn on_syscall(&mut self, thread: &mut Thread) -> Result<Scheduling, NodeFailure> {
        let Ok(registers) = ptrace::getregs(thread.id) else { return Ok(Scheduling::Continue) };
        thread.registers = registers;
        match self.emulate_syscall(thread).unwrap_or_else(|error| Reply::Return(-(error as i64))) {
            Reply::Pass => {}
            Reply::Fail(failure) => return Err(failure),
            Reply::Return(result) => thread.set_result(result),
            Reply::Yield => {
                thread.set_result(0);
                return Ok(Scheduling::Switch);
            }
            Reply::Wait(wait, timeout_ns) => return Ok(self.block_thread(thread, wait, timeout_ns)),
            Reply::Unsupported(description) => return Err(NodeFailure::Unsupported(description)),
        }
        Ok(Scheduling::Continue)
    }

    fn block_thread(&self, thread: &mut Thread, wait: Wait, mut timeout_ns: Option<u64>) -> Scheduling {
        if self.is_ready(thread.process, &wait) {
            thread.empty_polls = 0;
            return Scheduling::Continue;
        }
        thread.wait = wait;
        if timeout_ns == Some(0) {
            thread.empty_polls += 1;
            if thread.empty_polls < SPIN_POLLS {
                thread.time_out();
                return Scheduling::Continue;
            }
            timeout_ns = Some(SPIN_NS);
        }
        thread.empty_polls = 0;
        thread.clock_reads = 0;
        let deadline_ns = timeout_ns.and_then(|timeout_ns| self.now_ns.checked_add(timeout_ns));
        thread.deadline_ns = deadline_ns.and_then(|deadline_ns| deadline_ns.checked_next_multiple_of(GRANULARITY_NS));
        Scheduling::Switch
    }

    fn emulate_syscall(&mut self, thread: &mut Thread) -> nix::Result<Reply> {
        let memory = thread.memory();
        let process = thread.process;
        let registers = thread.registers;
        // The arguments of the call, in the order of the x86-64 system call ABI.
        let [arg0, arg1, arg2, arg3, arg4] = [registers.rdi, registers.rsi, registers.rdx, registers.r10, registers.r8];
        let timeout = |address, unit_ns| read_timeout_ns(memory, address, unit_ns);

        Ok(match registers.orig_rax.cast_signed() {
            libc::SYS_clock_gettime => self.read_clock(thread, self.clock_start_ns(arg0), arg1, 1)?,
            libc::SYS_gettimeofday => self.read_clock(thread, self.wall_ns, arg0, 1_000)?,
            libc::SYS_time => {
                let seconds = (self.wall_ns + self.now_ns) / 1_000_000_000;
                if arg0 != 0 {
                    memory.write(arg0, &seconds.to_ne_bytes())?;
                }
                Reply::Return(seconds.cast_signed())
            }
            libc::SYS_nanosleep => Reply::Wait(Wait::Sleep, Some(memory.read_time_ns(arg0, 1)?.max(1))),
            libc::SYS_clock_nanosleep => {
                let is_absolute = arg1 as i32 & libc::TIMER_ABSTIME != 0;
                let start_ns = if is_absolute { Some(self.clock_start_ns(arg0)) } else { None };
                Reply::Wait(Wait::Sleep, Some(self.to_timeout_ns(memory.read_time_ns(arg2, 1)?, start_ns).max(1)))
            }
            libc::SYS_pause => Reply::Wait(Wait::Sleep, None),
            libc::SYS_sched_yield => {
                thread.empty_polls += 1;
                if thread.empty_polls < SPIN_YIELDS { Reply::Yield } else { Reply::Wait(Wait::Sleep, Some(SPIN_NS)) }
            }
            libc::SYS_futex => self.on_futex(thread, arg0, arg1 as i32, arg2 as u32, arg3)?,
            libc::SYS_timerfd_settime => self.on_timerfd_settime(thread, arg0, arg1, arg2)?,
            libc::SYS_alarm if arg0 as u32 == 0 => Reply::Pass,
            libc::SYS_setitimer
                if arg1 == 0 || memory.read_time_ns(arg1.wrapping_add(TIMER_VALUE_OFFSET), 1_000)? == 0 =>
            {
                Reply::Pass
            }
            libc::SYS_alarm | libc::SYS_setitimer => Reply::Unsupported("sets a timer that sends a signal".into()),
            libc::SYS_read => self.on_read(thread, arg0, Some((arg1, arg2)))?,
            libc::SYS_readv => self.on_read(thread, arg0, None)?,
            libc::SYS_poll => self.on_poll(thread, arg0, arg1, millis_to_timeout_ns(arg2))?,
            libc::SYS_ppoll => self.on_poll(thread, arg0, arg1, timeout(arg2, 1)?)?,
            libc::SYS_select => self.on_select(thread, arg0, [arg1, arg2, arg3], timeout(arg4, 1_000)?)?,
            libc::SYS_pselect6 => self.on_select(thread, arg0, [arg1, arg2, arg3], timeout(arg4, 1)?)?,
            libc::SYS_epoll_wait | libc::SYS_epoll_pwait => {
                wait_until_readable(self.copy_descriptor(process, arg0 as i32)?, millis_to_timeout_ns(arg3))
            }
            libc::SYS_epoll_pwait2 => {
                wait_until_readable(self.copy_descriptor(process, arg0 as i32)?, timeout(arg3, 1)?)
            }
            libc::SYS_fsync | libc::SYS_fdatasync => self.on_fsync(thread),
            libc::SYS_msync => self.on_msync(thread, arg0, arg2 as i32),
            libc::SYS_sync | libc::SYS_syncfs => self.on_sync_all(),
            call if WRITE_SYSCALLS.contains(&call) => self.on_write(thread)?,
            libc::SYS_open | libc::SYS_openat => self.on_path_syscall(thread)?,
            call if PATH_SYSCALLS.contains(&call) => self.on_path_syscall(thread)?,
            // Asynchronous I/O would bypass the supervisor. Runtimes such as libuv fall back to threads.
            libc::SYS_io_uring_setup | libc::SYS_io_setup => return Err(Errno::ENOSYS),
            libc::SYS_getrandom => Reply::Return(self.fill_random(memory, arg0, arg1)?),
            libc::SYS_getpid => Reply::Return(self.processes.get(&process).ok_or(Errno::ESRCH)?.virtual_pid.into()),
            libc::SYS_kill | libc::SYS_tgkill => {
                if let Some((id, _)) = self.processes.iter().find(|(_, target)| target.virtual_pid == arg0 as i32) {
                    thread.registers.rdi = id.as_raw() as u64;
                    thread.store_registers();
                }
                Reply::Pass
            }
            // Keep all of a node's processes in one process group, which the supervisor waits on and kills.
            libc::SYS_setsid | libc::SYS_setpgid => Reply::Return(0),
            libc::SYS_wait4 if is_blocking_wait(arg2) => Reply::Wait(child_wait(arg0), None),
            libc::SYS_waitid if is_blocking_wait(arg3) => {
                Reply::Wait(child_wait(if arg0 as u32 == libc::P_PID { arg1 } else { 0 }), None)
            }
            // Shells use this call to wait for SIGCHLD.
            libc::SYS_rt_sigsuspend => Reply::Wait(Wait::Child(None), None),
            // Park an exiting main thread, because the kernel would report its exit only after all other threads.
            libc::SYS_exit if thread.id == process && self.threads.iter().any(|other| other.process == process) => {
                Reply::Wait(Wait::Sleep, None)
            }
            libc::SYS_exit => {
                thread.is_exiting = true;
                Reply::Pass
            }
            _ => Reply::Pass,
        })
    }

    /// Returns the value of `clock` at the start of the run, in nanoseconds.
    fn clock_start_ns(&self, clock: u64) -> u64 {
        match clock as i32 {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => self.wall_ns,
            _ => MONOTONIC_NS,
        }
    }

    /// Converts `time_ns` to a timeout. If `start_ns` is given, `time_ns` is an absolute time on the clock with that
    /// start.
    fn to_timeout_ns(&self, time_ns: u64, start_ns: Option<u64>) -> u64 {
        start_ns.map_or(time_ns, |start_ns| time_ns.saturating_sub(start_ns + self.now_ns))
    }

    fn read_clock(&mut self, thread: &mut Thread, start_ns: u64, address: u64, unit_ns: u64) -> nix::Result<Reply> {
        self.now_ns += CLOCK_READ_NS;
        if address != 0 {
            thread.memory().write_time(address, start_ns + self.now_ns, unit_ns)?;
        }
        thread.clock_reads += 1;
        Ok(if thread.clock_reads < SPIN_READS { Reply::Return(0) } else { Reply::Wait(Wait::Sleep, Some(SPIN_NS)) })
    }

    /// Writes deterministic random bytes to `address` and returns their count.
    pub fn fill_random(&mut self, memory: Memory, address: u64, length: u64) -> nix::Result<i64> {
        let words = std::iter::repeat_with(|| self.rng.bits().to_le_bytes());
        let bytes: Vec<u8> = words.flatten().take(length.min(MAX_RANDOM_BYTES) as usize).collect();
        memory.write(address, &bytes).map(|()| bytes.len() as i64)
    }

    fn on_futex(&mut self, thread: &Thread, address: u64, flags: i32, number: u32, timeout: u64) -> nix::Result<Reply> {
        let operation = flags & libc::FUTEX_CMD_MASK;
        let memory = thread.memory();
        Ok(match operation {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
                let value = number.to_ne_bytes();
                if memory.read(address)? != value {
                    return Err(Errno::EAGAIN);
                }
                let clock_ns = if flags & libc::FUTEX_CLOCK_REALTIME == 0 { MONOTONIC_NS } else { self.wall_ns };
                let is_absolute = operation == libc::FUTEX_WAIT_BITSET;
                let start_ns = if is_absolute { Some(clock_ns) } else { None };
                let time_ns = read_timeout_ns(memory, timeout, 1)?;
                let timeout_ns = time_ns.map(|time_ns| self.to_timeout_ns(time_ns, start_ns).max(1));
                Reply::Wait(Wait::Futex { address, value }, timeout_ns)
            }
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => self.wake_futex(thread, address, number),
            // Waiters must tolerate spurious wake-ups, so waking all of them is a valid substitute for requeueing.
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => self.wake_futex(thread, address, u32::MAX),
            _ => Reply::Unsupported(format!("uses futex operation {operation}")),
        })
    }

    fn wake_futex(&mut self, waker: &Thread, futex_address: u64, max_waiters: u32) -> Reply {
        let waiters = self.threads.iter_mut().filter(|thread| {
            thread.process == waker.process
                && matches!(thread.wait, Wait::Futex { address, .. } if address == futex_address)
        });
        let mut woken = 0;
        for thread in waiters.take(max_waiters as usize) {
            thread.set_result(0);
            thread.wake();
            woken += 1;
        }
        Reply::Return(woken)
    }

    fn on_read(&mut self, thread: &Thread, descriptor: u64, buffer: Option<(u64, u64)>) -> nix::Result<Reply> {
        let copy = self.copy_descriptor(thread.process, descriptor as i32)?;
        let (Ok(status), Ok(flags)) = (fstat(&copy), fcntl_getfl(&copy)) else { return Ok(Reply::Pass) };
        // `/dev/random` and `/dev/urandom` have the major number 1 and the minor numbers 8 and 9.
        let is_random_device = FileType::from_raw_mode(status.st_mode) == FileType::CharacterDevice
            && matches!((major(status.st_rdev), minor(status.st_rdev)), (1, 8 | 9));
        Ok(match buffer {
            Some((address, length)) if is_random_device => {
                Reply::Return(self.fill_random(thread.memory(), address, length)?)
            }
            _ if flags.contains(OFlags::NONBLOCK) => Reply::Pass,
            _ => wait_until_readable(copy, None),
        })
    }

    fn on_poll(&self, thread: &Thread, array_address: u64, count: u64, timeout_ns: Option<u64>) -> nix::Result<Reply> {
        let mut copies = Vec::new();
        let mut results = Vec::new();
        for entry in (array_address..).step_by(POLLFD_BYTES).take(count.min(MAX_DESCRIPTORS) as usize) {
            // The layout of `pollfd`: `fd` (4 bytes), `events` (2) and `revents` (2).
            let word = thread.memory().read_word(entry)?;
            let descriptor = word as i32;
            let events = PollFlags::from_bits_truncate((word >> 32) as u16);
            results.push((entry + REVENTS_OFFSET, REVENTS_BYTES));
            if descriptor >= 0 {
                let Ok(copy) = self.copy_descriptor(thread.process, descriptor) else { return Ok(Reply::Pass) };
                copies.push((copy, events));
            }
        }
        Ok(Reply::Wait(Wait::Descriptors { copies, results }, timeout_ns))
    }

    fn on_select(&self, thread: &Thread, count: u64, sets: [u64; 3], timeout_ns: Option<u64>) -> nix::Result<Reply> {
        let mut copies = Vec::new();
        let mut results = Vec::new();
        let count = u64::from(count as u32).min(MAX_DESCRIPTORS);
        let sets = sets.into_iter().zip([PollFlags::IN, PollFlags::OUT, PollFlags::PRI]).filter(|(set, _)| *set != 0);
        for (set, events) in sets {
            for first_in_word in (0..count).step_by(64) {
                let address = set.wrapping_add(first_in_word / 8);
                let bits = thread.memory().read_word(address)?;
                results.push((address, 8));
                for descriptor in first_in_word..count.min(first_in_word + 64) {
                    let is_selected = (bits >> (descriptor - first_in_word)) & 1 == 1;
                    if is_selected {
                        copies.push((self.copy_descriptor(thread.process, descriptor as i32)?, events));
                    }
                }
            }
        }
        Ok(Reply::Wait(Wait::Descriptors { copies, results }, timeout_ns))
    }

    /// Records a `timerfd`'s virtual deadline and disarms the kernel timer. The clock of an absolute time is inferred
    /// from its magnitude.
    fn on_timerfd_settime(&mut self, thread: &Thread, descriptor: u64, flags: u64, setting: u64) -> nix::Result<Reply> {
        let memory = thread.memory();
        let owner = (thread.process, descriptor);
        let interval_ns = memory.read_time_ns(setting, 1)?;
        let time_ns = memory.read_time_ns(setting.wrapping_add(TIMER_VALUE_OFFSET), 1)?;
        let copy = self.copy_descriptor(thread.process, descriptor as i32)?;
        arm_kernel_timer(&copy, 0).map_err(|_| Errno::EINVAL)?;
        self.timers.retain(|timer| timer.owner != owner);
        if time_ns > 0 {
            let clock_ns = if time_ns >= self.wall_ns { self.wall_ns } else { MONOTONIC_NS };
            let is_absolute = flags as i32 & libc::TFD_TIMER_ABSTIME != 0;
            let start_ns = if is_absolute { Some(clock_ns) } else { None };
            let deadline_ns = self.now_ns.saturating_add(self.to_timeout_ns(time_ns, start_ns));
            self.timers.push(Timer { owner, copy, deadline_ns, interval_ns });
        }
        Ok(Reply::Return(0))
    }

    /// Makes every expired `timerfd` readable.
    pub fn fire_timers(&mut self) {
        let now_ns = self.now_ns;
        self.timers.retain_mut(|timer| {
            if timer.deadline_ns > now_ns {
                return true;
            }
            if arm_kernel_timer(&timer.copy, 1).is_ok() {
                let _ = poll(&mut [PollFd::new(&timer.copy, PollFlags::IN)], Some(&Timespec { tv_sec: 1, tv_nsec: 0 }));
            }
            timer.deadline_ns = now_ns.saturating_add(timer.interval_ns.max(GRANULARITY_NS));
            timer.interval_ns > 0
        });
    }
}

/// Reads a timeout from `address`. A null pointer means no timeout.
fn read_timeout_ns(memory: Memory, address: u64, unit_ns: u64) -> nix::Result<Option<u64>> {
    if address == 0 {
        return Ok(None);
    }
    memory.read_time_ns(address, unit_ns).map(Some)
}

/// Converts a timeout argument in milliseconds. A negative value means no timeout.
fn millis_to_timeout_ns(argument: u64) -> Option<u64> {
    let millis = u64::try_from(argument as i32).ok()?;
    Some(millis * 1_000_000)
}

/// Converts the `pid` argument of a wait call. A value that is not positive selects any child.
fn child_wait(argument: u64) -> Wait {
    let id = argument as i32;
    Wait::Child(if id > 0 { Some(nix::unistd::Pid::from_raw(id)) } else { None })
}

fn is_blocking_wait(options: u64) -> bool {
    options as i32 & libc::WNOHANG == 0
}

fn wait_until_readable(copy: OwnedFd, timeout_ns: Option<u64>) -> Reply {
    Reply::Wait(Wait::Descriptors { copies: vec![(copy, PollFlags::IN)], results: Vec::new() }, timeout_ns)
}

/// Arms the kernel timer to fire once after `tv_nsec` nanoseconds, or disarms it if that is 0.
fn arm_kernel_timer(timer: &OwnedFd, tv_nsec: i64) -> rustix::io::Result<()> {
    let setting = Itimerspec { it_interval: Timespec::default(), it_value: Timespec { tv_sec: 0, tv_nsec } };
    timerfd_settime(timer, TimerfdTimerFlags::empty(), &setting).map(drop)
}
