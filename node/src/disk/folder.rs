//! The file operations that the store needs, and their real implementation.
//!
//! The power-cut test runs the same store on a simulated folder.

use std::fs::{self, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::PathBuf;

/// The unit of a write. A power cut may keep, lose or spoil each unsynced block.
pub(super) const BLOCK: usize = 4096;

/// Held while a process uses the folder.
pub(super) type Lock = Box<dyn Send>;

/// One flat folder. A new, changed or removed name is durable after [`Folder::sync`].
pub(super) trait Folder: Send + Sync {
    /// Creates the folder durably, unless it exists.
    fn make(&self) -> io::Result<()>;
    /// Returns `None` if another store holds the lock.
    fn lock(&self) -> io::Result<Option<Lock>>;
    /// The name and the length of each file.
    fn list(&self) -> io::Result<Vec<(String, u64)>>;
    /// Opens a file, and creates it if asked to. It keeps the content.
    fn open(&self, name: &str, create: bool) -> io::Result<Box<dyn File>>;
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
    fn free_bytes(&self) -> io::Result<u64>;
}

/// One file. Its content and its length are durable after [`File::sync`].
pub(super) trait File: Send {
    /// Fills the whole buffer.
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Takes space for `length` bytes without writing them.
    fn allocate(&self, length: u64) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
}

/// A folder of the operating system.
pub(super) struct RealFolder(pub(super) PathBuf);

impl Folder for RealFolder {
    fn make(&self) -> io::Result<()> {
        let path = std::path::absolute(&self.0)?;
        let missing = path.ancestors().take_while(|folder| !folder.exists()).count();
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
        path.ancestors().skip(1).take(missing.max(1)).try_for_each(|parent| fs::File::open(parent)?.sync_all())
    }

    fn lock(&self) -> io::Result<Option<Lock>> {
        let folder = fs::File::open(&self.0)?;
        match folder.try_lock() {
            Ok(()) => Ok(Some(Box::new(Locked(folder)))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let describe = |file: fs::DirEntry| Ok((file.file_name().to_string_lossy().into(), file.metadata()?.len()));
        fs::read_dir(&self.0)?.map(|file| describe(file?)).collect()
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Box<dyn File>> {
        let mut options = fs::File::options();
        Ok(Box::new(options.read(true).write(true).create(create).mode(0o600).open(self.0.join(name))?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.0.join(from), self.0.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.0.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        fs::File::open(&self.0)?.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let space = rustix::fs::statvfs(&self.0)?;
        Ok(space.f_bavail.saturating_mul(space.f_frsize))
    }
}

/// Unlocks explicitly: a child process shares the descriptor between its fork and its exec.
struct Locked(fs::File);

impl Drop for Locked {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

impl File for fs::File {
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(buffer, offset)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        Ok(rustix::fs::fallocate(self, rustix::fs::FallocateFlags::empty(), 0, length)?)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}
