//! Emulates the system calls that make data durable.
//!
//! A sync within the node's directory never reaches the kernel, because the directory is temporary. In a run with
//! crashes it takes `SYNC_TIME`, during which other threads run. It covers only what was written before it began.

use std::fs;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::libc;
use quorumscope_maelstrom::{CrashMode, NodeFailure, SYNC_TIME};
use rustix::fs::{OFlags, fcntl_getfl, fstat, tell};

use super::outside::outside_failure;
use super::syscalls::Reply;
use super::tree::ProcessTree;
use super::wait::{Thread, Wait};

/// The calls that sync if their descriptor has `O_DSYNC` or `O_SYNC`. They are trapped only for power losses.
pub const WRITE_SYSCALLS: [i64; 5] =
    [libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64, libc::SYS_pwritev, libc::SYS_pwritev2];

const SYNC_NS: u64 = SYNC_TIME.0 * 1_000;

const IOVEC_BYTES: u64 = 16;
const IOVEC_LENGTH_OFFSET: u64 = 8;

/// A synchronous write that the kernel is about to execute.
pub struct SyncWrite {
    /// A copy of the descriptor, because the thread may close its own before it stops again.
    file: OwnedFd,
    range: Range<u64>,
}

impl ProcessTree {
    /// Handles `fsync` and `fdatasync`.
    pub fn on_fsync(&mut self, thread: &Thread) -> Reply {
        self.sync_file(descriptor_path(thread))
    }

    /// Handles `msync`. The whole file becomes durable, which can hide a bug but cannot fail a correct program.
    pub fn on_msync(&mut self, thread: &Thread, address: u64, flags: i32) -> Reply {
        if flags & libc::MS_SYNC == 0 {
            return Reply::Pass;
        }
        match mapped_file(thread, address) {
            Some(path) => self.sync_file(path),
            None => Reply::Pass,
        }
    }

    /// Handles `sync` and `syncfs`.
    pub fn on_sync_all(&mut self) -> Reply {
        let paths = self.disk.borrow().regular_files();
        self.sync_files(paths)
    }

    /// Handles one of `WRITE_SYSCALLS`. A synchronous write waits, and is then executed and made durable in one step.
    pub fn on_write(&mut self, thread: &Thread) -> nix::Result<Reply> {
        let file = self.copy_descriptor(thread.process, thread.registers.rdi as i32)?;
        let is_sync_descriptor = fcntl_getfl(&file).is_ok_and(|flags| flags.bits().cast_signed() & libc::O_DSYNC != 0);
        if !is_sync_descriptor && write_flags(thread) & (libc::RWF_DSYNC | libc::RWF_SYNC) == 0 {
            return Ok(Reply::Pass);
        }
        Ok(match self.reply_if_untracked(&descriptor_path(thread)) {
            Some(failure @ Reply::Fail(_)) => failure,
            Some(_) => Reply::Pass,
            None => {
                self.began_sync = true;
                Reply::Wait(Wait::SyncWrite, Some(SYNC_NS))
            }
        })
    }

    /// Determines what the pending write of `thread` covers. Returns `None` if the kernel will reject its arguments.
    pub fn prepare_sync_write(&self, thread: &Thread) -> Option<SyncWrite> {
        let registers = thread.registers;
        let call = registers.orig_rax.cast_signed();
        let file = self.copy_descriptor(thread.process, registers.rdi as i32).ok()?;
        let length = if matches!(call, libc::SYS_write | libc::SYS_pwrite64) {
            registers.rdx
        } else {
            // An `iovec` is an address followed by a length.
            let length_of = |index: u64| {
                thread.memory().read_word(registers.rsi.wrapping_add(IOVEC_BYTES * index + IOVEC_LENGTH_OFFSET)).ok()
            };
            (0..registers.rdx).try_fold(0_u64, |sum, index| sum.checked_add(length_of(index)?))?
        };

        let appends = fcntl_getfl(&file).ok()?.contains(OFlags::APPEND) || write_flags(thread) & libc::RWF_APPEND != 0;
        let start = if appends {
            fstat(&file).ok()?.st_size.cast_unsigned()
        } else if matches!(call, libc::SYS_write | libc::SYS_writev) || registers.r10 == u64::MAX {
            tell(&file).ok()?
        } else {
            registers.r10
        };
        Some(SyncWrite { file, range: start..start.checked_add(length)? })
    }

    /// Makes a write durable after the kernel has executed it.
    pub fn complete_sync_write(&self, write: SyncWrite) -> Result<(), NodeFailure> {
        let path = format!("/proc/self/fd/{}", write.file.as_raw_fd());
        self.disk.borrow_mut().sync_range(Path::new(&path), write.range).map_err(|error| copy_failure(&error))
    }

    /// Returns the reply to a sync of anything but a regular file in the node's directory.
    fn reply_if_untracked(&self, path: &Path) -> Option<Reply> {
        let disk = self.disk.borrow();
        let Ok(metadata) = fs::metadata(path) else { return Some(Reply::Pass) };
        let target = fs::read_link(path).unwrap_or_else(|_| path.to_owned());
        let is_inside = target.starts_with(&disk.dir);
        if is_inside && metadata.is_dir() {
            Some(Reply::Return(0))
        } else if is_inside && metadata.is_file() {
            None
        } else if !metadata.is_file() || metadata.nlink() == 0 || disk.mode == CrashMode::None {
            Some(Reply::Pass)
        } else {
            Some(Reply::Fail(outside_failure("syncs", &target)))
        }
    }

    fn sync_file(&mut self, path: PathBuf) -> Reply {
        match self.reply_if_untracked(&path) {
            Some(reply) => reply,
            None => self.sync_files(Ok(vec![path])),
        }
    }

    fn sync_files(&mut self, paths: io::Result<Vec<PathBuf>>) -> Reply {
        let mut disk = self.disk.borrow_mut();
        let copied = match disk.mode {
            CrashMode::None => return Reply::Return(0),
            CrashMode::Kill => Ok(()),
            CrashMode::Power => {
                paths.and_then(|paths| paths.iter().try_for_each(|path| disk.begin_sync(path, self.now_ns + SYNC_NS)))
            }
        };
        self.began_sync = true;
        match copied {
            Ok(()) => Reply::Wait(Wait::Sync, Some(SYNC_NS)),
            Err(error) => Reply::Fail(copy_failure(&error)),
        }
    }
}

/// Returns a path to the file whose descriptor is the first argument of the thread's system call.
fn descriptor_path(thread: &Thread) -> PathBuf {
    format!("/proc/{}/fd/{}", thread.id, thread.registers.rdi as i32).into()
}

/// Returns the flags of `pwritev2`, or 0 for another call.
fn write_flags(thread: &Thread) -> i32 {
    if thread.registers.orig_rax.cast_signed() == libc::SYS_pwritev2 { thread.registers.r9 as i32 } else { 0 }
}

/// Returns the file that is mapped at `address`. See proc_pid_maps(5).
fn mapped_file(thread: &Thread, address: u64) -> Option<PathBuf> {
    let maps = fs::read(format!("/proc/{}/maps", thread.id)).ok()?;
    String::from_utf8_lossy(&maps).lines().find_map(|line| {
        let (addresses, _) = line.split_once(' ')?;
        let (start, end) = addresses.split_once('-')?;
        let range = u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?;
        let path = &line[line.find('/')?..];
        if range.contains(&address) { Some(path.into()) } else { None }
    })
}

fn copy_failure(error: &io::Error) -> NodeFailure {
    NodeFailure::Inconclusive(format!("syncs data that cannot be copied: {error}. Store less, or use --crashes kill"))
}
