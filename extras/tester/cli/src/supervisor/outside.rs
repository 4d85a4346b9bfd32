//! Stops a run with power losses if a node writes a file outside its directory.
//!
//! A power loss does not affect such a file, so a node that never syncs it would pass. Other runs would also read it.
//! Opening the file is detected rather than writing it, which also covers mapped files and redirected output.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc;
use quorumscope_maelstrom::NodeFailure;

use super::syscalls::Reply;
use super::tree::ProcessTree;
use super::wait::Thread;

/// The calls that are trapped only if they open a file for writing, each with the position of its flags.
pub const OPEN_SYSCALLS: [(i64, u8); 2] = [(libc::SYS_open, 1), (libc::SYS_openat, 2)];

/// The other calls that can put data at a path. Like `OPEN_SYSCALLS`, they are trapped only for power losses.
#[rustfmt::skip]
pub const PATH_SYSCALLS: [i64; 7] = [
    libc::SYS_creat, libc::SYS_openat2, libc::SYS_link, libc::SYS_linkat,
    libc::SYS_rename, libc::SYS_renameat, libc::SYS_renameat2,
];

/// The start of the names of the directories that Python and the JVM write on their own, for bytecode and counters.
const RUNTIME_DIRS: [&str; 2] = ["__pycache__", "hsperfdata_"];

/// The kernel's limit for the symbolic links in one path.
const MAX_SYMLINKS: usize = 40;

impl ProcessTree {
    /// Handles one of `OPEN_SYSCALLS` or `PATH_SYSCALLS`.
    pub fn on_path_syscall(&mut self, thread: &Thread) -> nix::Result<Reply> {
        let registers = thread.registers;
        let [arg0, arg1, arg2, arg3] = [registers.rdi, registers.rsi, registers.rdx, registers.r10];
        let current_dir = libc::AT_FDCWD;
        // A link creates a new name, as `O_EXCL` does. A rename replaces a symbolic link instead of following it.
        let (dir, address, flags) = match registers.orig_rax.cast_signed() {
            libc::SYS_open => (current_dir, arg0, arg1 as i32),
            libc::SYS_openat => (arg0 as i32, arg1, arg2 as i32),
            // The flags are the first field of `open_how`.
            libc::SYS_openat2 => (arg0 as i32, arg1, thread.memory().read_word(arg2)? as i32),
            libc::SYS_creat => (current_dir, arg0, libc::O_WRONLY | libc::O_CREAT),
            libc::SYS_link => (current_dir, arg1, libc::O_WRONLY | libc::O_CREAT | libc::O_EXCL),
            libc::SYS_linkat => (arg2 as i32, arg3, libc::O_WRONLY | libc::O_CREAT | libc::O_EXCL),
            libc::SYS_rename => (current_dir, arg1, libc::O_WRONLY | libc::O_CREAT | libc::O_NOFOLLOW),
            _ => (arg2 as i32, arg3, libc::O_WRONLY | libc::O_CREAT | libc::O_NOFOLLOW),
        };
        if flags & libc::O_ACCMODE == libc::O_RDONLY {
            return Ok(Reply::Pass);
        }

        let name = read_path(thread, address)?;
        let follows_links = flags & (libc::O_NOFOLLOW | libc::O_EXCL) == 0;
        let Some(path) = resolve(thread, dir, &name, follows_links) else { return Ok(Reply::Pass) };
        let is_written = if path.exists() { path.is_file() } else { flags & libc::O_CREAT != 0 };
        if !is_written || path.starts_with(&self.disk.borrow().dir) || is_runtime_file(&path) {
            return Ok(Reply::Pass);
        }

        // Temporary files are created exclusively. They do no harm if they are gone when the step ends.
        if flags & libc::O_EXCL != 0 || self.new_outside_files.contains(&path) {
            self.new_outside_files.insert(path);
            return Ok(Reply::Pass);
        }
        Ok(Reply::Fail(outside_failure("writes", &path)))
    }

    /// Fails if a file that the node created outside its directory during this step still exists.
    pub fn check_new_outside_files(&mut self) -> Result<(), NodeFailure> {
        match std::mem::take(&mut self.new_outside_files).into_iter().find(|path| path.is_file()) {
            Some(path) => Err(outside_failure("writes", &path)),
            None => Ok(()),
        }
    }
}

/// Returns the failure of a node that `verb`, such as "syncs", a file outside its directory.
pub fn outside_failure(verb: &str, path: &Path) -> NodeFailure {
    NodeFailure::Inconclusive(format!(
        "{verb} {}, which is outside its working directory. Crashes do not affect that file, and other runs share it. \
         Store all files under relative paths, and log to stderr",
        path.display()
    ))
}

fn read_path(thread: &Thread, address: u64) -> nix::Result<PathBuf> {
    const WORD_BYTES: u64 = 8;

    // An aligned word never reaches into an unmapped page.
    let offset = address % WORD_BYTES;
    let mut bytes = Vec::new();
    for word_address in (address - offset..=u64::MAX).step_by(WORD_BYTES as usize) {
        let word = thread.memory().read_word(word_address)?.to_ne_bytes();
        let start = if word_address < address { offset as usize } else { 0 };
        for &byte in &word[start..] {
            if byte == 0 {
                return Ok(OsStr::from_bytes(&bytes).into());
            }
            bytes.push(byte);
        }
        if bytes.len() >= libc::PATH_MAX as usize {
            break;
        }
    }
    Err(Errno::ENAMETOOLONG)
}

/// Returns the canonical path that `name` has for `thread`, relative to its descriptor `dir`. The file need not exist.
/// Returns `None` if its directory does not, or if it belongs to the kernel.
fn resolve(thread: &Thread, dir: i32, name: &Path, follows_links: bool) -> Option<PathBuf> {
    let base = if dir == libc::AT_FDCWD { "cwd".to_owned() } else { format!("fd/{dir}") };
    let mut path = Path::new(&format!("/proc/{}/{base}", thread.id)).join(name);
    for _ in 0..MAX_SYMLINKS {
        let parent = path.parent()?.canonicalize().ok()?;
        path = parent.join(path.file_name()?);
        // Here, a link such as `/dev/stdout` would lead to a file of the supervisor.
        if ["/dev", "/proc", "/sys"].iter().any(|root| path.starts_with(root)) && !path.starts_with("/dev/shm") {
            return None;
        }
        match fs::read_link(&path) {
            Ok(target) if follows_links => path = parent.join(target),
            _ => return Some(path),
        }
    }
    None
}

fn is_runtime_file(path: &Path) -> bool {
    let dir_name = path.parent().and_then(Path::file_name).unwrap_or_default();
    RUNTIME_DIRS.iter().any(|start| dir_name.as_bytes().starts_with(start.as_bytes()))
}
