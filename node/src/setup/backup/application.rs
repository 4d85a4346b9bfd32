//! The backup file of an application's state machine, which is written and read as a stream.
//!
//! ```text
//! MAGIC | LAYOUT | postcard header | state | SHA-256 of all preceding bytes
//! ```
//!
//! The file is not signed, even under a Byzantine protocol: an application trusts the node that it runs in.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quorumscope_core::snapshot::{Blob, Sink, Snapshot, SnapshotMeta, Source};
use quorumscope_core::types::LogIndex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tempfile::NamedTempFile;

use super::{BackupError, CHECKSUM_BYTES, MAGIC};
use crate::os::lock;

/// The byte in place of a server's [`Layout`](super::Layout).
pub(super) const LAYOUT: u8 = 12;

/// The unit of reading and writing. The header fits into the first part.
const PART_BYTES: usize = 1 << 20;

/// The description of a backup file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backup {
    /// Identifies the file's content. A cluster that is restored from the file needs it as `cluster.backup`.
    pub name: String,
    /// The index of the last entry that the state includes.
    pub index: LogIndex,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Header {
    /// The state machine's name.
    pub(crate) machine: String,
    pub(crate) cluster: u64,
    pub(crate) meta: SnapshotMeta,
}

/// A backup file whose checksum has been verified.
pub(crate) struct OpenBackup {
    pub(crate) backup: Backup,
    pub(crate) machine: String,
    pub(crate) cluster: u64,
    /// The data stays in the file.
    pub(crate) snapshot: Snapshot,
}

/// A backup in a temporary file, which only its owner can read. Dropping it deletes the file.
pub(crate) struct BackupWriter {
    file: NamedTempFile,
    path: PathBuf,
}

/// A range of a file.
struct FileSource {
    file: Mutex<File>,
    start: usize,
    end: usize,
}

impl Backup {
    /// Verifies the checksum of a backup file, and describes the file. Blocks while it reads the whole file.
    ///
    /// # Errors
    /// Fails if the file is unreadable, damaged, or not an application's backup.
    pub fn verify(path: impl AsRef<Path>) -> io::Result<Self> {
        Ok(OpenBackup::open(path.as_ref())?.backup)
    }

    fn new(checksum: &[u8], index: LogIndex) -> Self {
        Self { name: checksum.iter().map(|byte| format!("{byte:02x}")).collect(), index }
    }
}

/// Syncs each part. One sync of a large backup would delay the log's syncs on the same disk, and could cause an election.
struct SyncingWriter<'a>(&'a File);

impl io::Write for SyncingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.0.write(&bytes[..bytes.len().min(PART_BYTES)])?;
        self.0.sync_data()?;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl BackupWriter {
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        let path = std::path::absolute(path)?;
        if path.try_exists()? {
            return Err(io::Error::new(ErrorKind::AlreadyExists, "the file exists; choose a new name"));
        }
        Ok(Self { file: NamedTempFile::with_prefix_in(".backup-", path.parent().unwrap_or(&path))?, path })
    }

    /// Writes the content, calling `write_state` once.
    pub(crate) fn write(&self, header: &Header, write_state: &dyn Fn(Sink<'_>)) -> io::Result<Backup> {
        let encoded_header = postcard::to_allocvec(header).map_err(io::Error::other)?;
        let mut file = BufWriter::with_capacity(PART_BYTES, SyncingWriter(self.file.as_file()));
        let mut hasher = Sha256::new();
        let mut result = Ok(());
        let mut append = |bytes: &[u8]| {
            if result.is_ok() {
                hasher.update(bytes);
                result = file.write_all(bytes);
            }
        };
        append(MAGIC);
        append(&[LAYOUT]);
        append(&encoded_header);
        write_state(&mut append);
        result?;

        let checksum = hasher.finalize();
        file.write_all(&checksum)?;
        file.flush()?;
        Ok(Backup::new(&checksum, header.meta.index))
    }

    /// Gives the file its name, atomically and durably.
    pub(crate) fn commit(self) -> io::Result<()> {
        self.file.as_file().sync_all()?;
        self.file.persist_noclobber(&self.path)?;
        if cfg!(unix)
            && let Some(dir) = self.path.parent()
        {
            File::open(dir)?.sync_all()?;
        }
        Ok(())
    }
}

impl OpenBackup {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        let content = FileSource { file: Mutex::new(file), start: 0, end: length.saturating_sub(CHECKSUM_BYTES) };
        let first_part = content.read_part(0)?;
        let Some(body) = first_part.strip_prefix(MAGIC).and_then(|bytes| bytes.strip_prefix(&[LAYOUT])) else {
            if let Err(error @ BackupError::Version(_)) = super::unseal(&first_part) {
                return Err(io::Error::new(ErrorKind::InvalidData, error));
            }
            let reason = "this is not an application's backup; create one with `Handle::backup` or `Node::retire`";
            return Err(io::Error::new(ErrorKind::InvalidData, reason));
        };

        let mut hasher = Sha256::new();
        for offset in (0..content.end).step_by(PART_BYTES) {
            hasher.update(content.read_part(offset)?);
        }
        let mut checksum = [0; CHECKSUM_BYTES];
        lock(&content.file).read_exact(&mut checksum)?;
        let corrupt = || io::Error::new(ErrorKind::InvalidData, BackupError::Corrupt);
        if hasher.finalize()[..] != checksum {
            return Err(corrupt());
        }

        let (Header { machine, cluster, meta }, state) = postcard::take_from_bytes(body).map_err(|_| corrupt())?;
        let state = FileSource { start: first_part.len() - state.len(), ..content };
        let backup = Backup::new(&checksum, meta.index);
        let data = Blob::from_source(state.end - state.start, Arc::new(state));
        Ok(Self { backup, machine, cluster, snapshot: Snapshot { meta, data } })
    }
}

impl FileSource {
    fn read_part(&self, offset: usize) -> io::Result<Bytes> {
        let position = self.start + offset;
        let mut part = vec![0; PART_BYTES.min(self.end.saturating_sub(position))];
        let mut file = lock(&self.file);
        file.seek(SeekFrom::Start(position as u64))?;
        file.read_exact(&mut part)?;
        Ok(part.into())
    }
}

impl Source for FileSource {
    fn read(&self, offset: usize) -> Option<Bytes> {
        self.read_part(offset).ok().filter(|part| !part.is_empty())
    }

    /// No protocol reads a backup file.
    fn try_read(self: Arc<Self>, _: usize) -> Option<Bytes> {
        None
    }
}
