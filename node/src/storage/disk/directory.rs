//! The file system interface of the store, and its real implementation.
//!
//! The power loss test runs the same store on a simulated directory.

use std::cell::RefCell;
use std::fs::{self, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::account::Space;
use super::volume::Volume;

/// Retry interval for a write that is waiting for disk space.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The unit of writing, in bytes. A power loss may keep, lose or corrupt each unsynced block.
pub(super) const BLOCK_BYTES: usize = 4096;

/// A guard for the exclusive lock on a directory.
pub(super) type Lock = Box<dyn Send>;

/// A flat directory. Creating, renaming or removing a file is durable only after [`Directory::sync`].
pub(super) trait Directory: Send + Sync {
    /// Durably creates the directory if it does not exist.
    fn create(&self) -> io::Result<()>;
    /// Returns `None` if another store holds the lock.
    fn lock(&self) -> io::Result<Option<Lock>>;
    /// Returns the name and length of each file.
    fn list(&self) -> io::Result<Vec<(String, u64)>>;
    /// Opens a file without truncating it. If `create` is set, creates a missing file.
    fn open(&self, name: &str, create: bool) -> io::Result<Box<dyn File>>;
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
    fn space(&self) -> io::Result<Space>;
    /// The directory's file system. Directories on the same file system return the same `Volume`.
    fn volume(&self) -> io::Result<Arc<Volume>>;
    /// Sleeps briefly while waiting for disk space.
    fn wait_for_space(&self) -> io::Result<()>;
}

/// An open file. Its contents and length are durable only after [`File::sync`].
pub(super) trait File: Send {
    /// Fills the whole buffer. Reads are faster with a buffer from [`aligned_slice`].
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Allocates space for `length` bytes without writing them.
    fn allocate(&self, length: u64) -> io::Result<()>;
    /// Truncates the file to `length` bytes.
    fn truncate(&self, length: u64) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
}

/// A directory on the real file system.
pub(super) struct RealDirectory {
    pub(super) path: PathBuf,
}

impl Directory for RealDirectory {
    fn create(&self) -> io::Result<()> {
        let path = std::path::absolute(&self.path)?;
        let missing_dirs = path.ancestors().take_while(|dir| !dir.exists()).count();
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
        for parent in path.ancestors().skip(1).take(missing_dirs.max(1)) {
            fs::File::open(parent)?.sync_all()?;
        }
        Ok(())
    }

    fn lock(&self) -> io::Result<Option<Lock>> {
        let dir = fs::File::open(&self.path)?;
        match dir.try_lock() {
            Ok(()) => Ok(Some(Box::new(LockGuard { locked_dir: dir }))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        for file in fs::read_dir(&self.path)? {
            let file = file?;
            match file.metadata() {
                // A snapshot thread may have removed its temporary file.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                metadata => files.push((file.file_name().to_string_lossy().into(), metadata?.len())),
            }
        }
        Ok(files)
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Box<dyn File>> {
        let mut options = fs::File::options();
        let path = self.path.join(name);
        let file = options.read(true).write(true).create(create).mode(0o600).open(&path)?;
        let direct = if name.starts_with(super::SEGMENT_PREFIX) { open_direct(&path) } else { None };
        Ok(Box::new(RealFile { file, direct, buffer: RefCell::default() }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        fs::File::open(&self.path)?.sync_all()
    }

    fn space(&self) -> io::Result<Space> {
        let space = rustix::fs::statvfs(&self.path)?;
        let to_bytes = |blocks: u64| blocks.saturating_mul(space.f_frsize);
        Ok(Space { size: to_bytes(space.f_blocks), free: to_bytes(space.f_bavail) })
    }

    fn volume(&self) -> io::Result<Arc<Volume>> {
        Ok(Volume::for_device(fs::metadata(&self.path)?.dev()))
    }

    fn wait_for_space(&self) -> io::Result<()> {
        std::thread::sleep(RETRY_INTERVAL);
        Ok(())
    }
}

/// Unlocks explicitly on drop, because a child process shares the descriptor between fork and exec.
struct LockGuard {
    locked_dir: fs::File,
}

impl Drop for LockGuard {
    fn drop(&mut self) {
        let _ = self.locked_dir.unlock();
    }
}

/// Returns a block-aligned slice of `length` bytes from `buffer`, for direct I/O. Reallocates
/// `buffer` if it is too short.
pub(super) fn aligned_slice(buffer: &mut Vec<u8>, length: usize) -> &mut [u8] {
    if buffer.len() < length + BLOCK_BYTES {
        *buffer = vec![0; length + BLOCK_BYTES];
    }
    let start = buffer.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
    &mut buffer[start..start + length]
}

/// Maximum size of a single direct write, which bounds the copy buffer.
const MAX_DIRECT_WRITE_BYTES: usize = 1 << 20;

struct RealFile {
    file: fs::File,
    /// The same file, opened for direct I/O. The log is only read at startup, so caching it would
    /// waste memory and time.
    direct: Option<fs::File>,
    buffer: RefCell<Vec<u8>>,
}

#[cfg(target_os = "linux")]
fn open_direct(path: &Path) -> Option<fs::File> {
    let direct_flag = rustix::fs::OFlags::DIRECT.bits().cast_signed();
    fs::File::options().read(true).write(true).custom_flags(direct_flag).open(path).ok()
}

#[cfg(not(target_os = "linux"))]
fn open_direct(_: &Path) -> Option<fs::File> {
    None
}

impl RealFile {
    fn write_direct(&self, direct: &fs::File, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut buffer = self.buffer.borrow_mut();
        for (chunk, offset) in bytes.chunks(MAX_DIRECT_WRITE_BYTES).zip((offset..).step_by(MAX_DIRECT_WRITE_BYTES)) {
            let copy = aligned_slice(&mut buffer, chunk.len());
            copy.copy_from_slice(chunk);
            direct.write_all_at(copy, offset)?;
        }
        Ok(())
    }
}

impl File for RealFile {
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let Some(direct) = &self.direct else { return self.file.read_exact_at(buffer, offset) };
        match direct.read_exact_at(buffer, offset) {
            // The buffer or the offset is not aligned for this file system.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => self.file.read_exact_at(buffer, offset),
            result => result,
        }
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let Some(direct) = &self.direct else { return self.file.write_all_at(bytes, offset) };
        match self.write_direct(direct, offset, bytes) {
            // This file system needs a different alignment. Fall back to buffered I/O.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => self.file.write_all_at(bytes, offset),
            result => result,
        }
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        Ok(rustix::fs::fallocate(&self.file, rustix::fs::FallocateFlags::empty(), 0, length)?)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}
