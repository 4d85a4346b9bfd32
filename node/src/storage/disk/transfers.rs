//! The files in which a state on disk travels between nodes: see [`Exporter`].
//!
//! An outgoing export has no name, so its space is freed with its last transfer, or with the process. An incoming one is
//! named after its index and its CRC32C, which is the digest in its metadata.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Seek as _, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use quorumscope_core::machine::user::{Imports, PinnedState};
use quorumscope_core::snapshot::{Blob, Exporter, Snapshot, SnapshotMeta, Spool, SpoolFile, SpoolStatus};
use quorumscope_core::types::{Digest, LogIndex};
use tempfile::NamedTempFile;

use super::directory::{Directory as _, RealDirectory};
use super::spool::IncomingFile;
use super::stored::{PartChecksums, StoredSnapshot};
use super::{Disk, IoContext as _};
use crate::os::lock;
use crate::storage::store::StoreError;

/// Files are read, written and synced in pieces of this size, so that a sync of the log never waits for more.
const PIECE_BYTES: usize = 1 << 20;

/// An export is abandoned before it takes the space that the log and the database need.
const MIN_FREE_BYTES: u64 = 128 << 20;

/// The number of received chunks that may wait for the disk.
const MAX_QUEUED_CHUNKS: usize = 8;

/// The subdirectories of a data directory whose state is on disk.
#[derive(Clone, Debug)]
pub struct StateDirs {
    /// The directory for the application's database.
    pub database: PathBuf,
    transfers: PathBuf,
}

impl StateDirs {
    /// Creates the directories, and deletes all transfers but that of `marker`. The node must not be running.
    pub fn prepare(data: &Path, marker: Option<&SnapshotMeta>) -> Result<Self, StoreError> {
        let dirs = Self { database: data.join("state"), transfers: data.join("transfers") };
        for dir in [&dirs.database, &dirs.transfers] {
            let directory = RealDirectory { path: dir.clone() };
            directory.create().context("creating", &dir.to_string_lossy())?;
        }
        let needed_file = marker.map(transfer_file_name);
        dirs.remove_transfers(|name| Some(name) != needed_file.as_deref())
            .context("removing", "unfinished transfers")?;
        Ok(dirs)
    }

    fn remove_transfers(&self, is_obsolete: impl Fn(&str) -> bool) -> io::Result<()> {
        for file in fs::read_dir(&self.transfers)? {
            let file = file?;
            if is_obsolete(&file.file_name().to_string_lossy())
                && let Err(error) = fs::remove_file(file.path())
                && error.kind() != ErrorKind::NotFound
            {
                return Err(error);
            }
        }
        File::open(&self.transfers)?.sync_all()
    }

    /// Stores `total_bytes` from `chunks` durably. Leaves no file if the transfer is abandoned.
    fn receive(&self, meta: &SnapshotMeta, total_bytes: u64, chunks: &Receiver<Bytes>) -> io::Result<SpoolStatus> {
        let free_bytes = RealDirectory { path: self.transfers.clone() }.space()?.free;
        if free_bytes < total_bytes {
            return Err(io::Error::other(format!(
                "it has {total_bytes} bytes, but only {free_bytes} are free; free up disk space and restart the node"
            )));
        }

        let mut file = NamedTempFile::new_in(&self.transfers)?;
        let mut written_bytes = 0;
        let mut checksum = 0;
        while written_bytes < total_bytes {
            let Ok(chunk) = chunks.recv() else { return Ok(SpoolStatus::Writing) };
            file.write_all(&chunk)?;
            file.as_file().sync_data()?;
            written_bytes += chunk.len() as u64;
            checksum = crc32c::crc32c_append(checksum, &chunk);
        }
        if Digest(checksum.into()) != meta.digest {
            return Err(io::Error::other("it does not match its checksum"));
        }

        file.persist(self.transfers.join(transfer_file_name(meta)))?;
        File::open(&self.transfers)?.sync_all()?;
        Ok(SpoolStatus::Complete(Blob::default()))
    }
}

impl Imports for StateDirs {
    fn open(&self, marker: &SnapshotMeta) -> io::Result<Option<Box<dyn BufRead>>> {
        let path = self.transfers.join(transfer_file_name(marker));
        let mut file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => BufReader::with_capacity(PIECE_BYTES, file?),
        };
        let mut checksum = crc32c::Crc32cWriter::new(io::sink());
        io::copy(&mut file, &mut checksum)?;
        if Digest(checksum.crc32c().into()) != marker.digest {
            return Err(io::Error::other(format!("{} is corrupt, so the node must be replaced", path.display())));
        }
        file.rewind()?;
        Ok(Some(Box::new(file)))
    }

    fn remove_through(&self, index: LogIndex) -> io::Result<()> {
        self.remove_transfers(|name| index_in_name(name).is_some_and(|file_index| file_index <= index))
    }
}

fn transfer_file_name(meta: &SnapshotMeta) -> String {
    format!("{}-{:08x}", meta.index.0, meta.digest.0)
}

/// The index in a name from [`transfer_file_name`].
fn index_in_name(name: &str) -> Option<LogIndex> {
    let (index, _digest) = name.split_once('-')?;
    index.parse().ok().map(LogIndex)
}

/// The spool of a replica whose state is on disk.
#[derive(Debug)]
pub(crate) struct Transfers {
    dirs: StateDirs,
    disk: Disk,
    pub(crate) offer: Mutex<Offer>,
    /// Held during an incoming transfer, so that an abandoned one frees its space before the next begins.
    receive_lock: Arc<Mutex<()>>,
    /// The error that ended an incoming transfer. It stops the node.
    pub(crate) failure: Arc<OnceLock<StoreError>>,
}

/// The exchange between a protocol that needs an export and the event loop that makes it.
#[derive(Debug, Default)]
pub(crate) struct Offer {
    pub(crate) is_requested: bool,
    /// See [`Exporter::has_failed`].
    pub(crate) has_failed: bool,
    pub(crate) export: Option<Arc<Snapshot>>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ExportError {
    #[error(transparent)]
    File(#[from] io::Error),
    #[error("{0}")]
    Application(String),
}

impl Transfers {
    pub(crate) fn new(dirs: StateDirs, disk: Disk) -> Self {
        Self { dirs, disk, offer: Mutex::default(), receive_lock: Arc::default(), failure: Arc::default() }
    }

    /// Writes `state` to a file, and returns it as a snapshot. Blocks for a time proportional to its size.
    pub(crate) fn write_export(&self, meta: SnapshotMeta, state: PinnedState) -> Result<Snapshot, ExportError> {
        let dir = RealDirectory { path: self.dirs.transfers.clone() };
        let temporary = NamedTempFile::new_in(&dir.path)?;
        let temporary_name = temporary.path().file_name().unwrap_or_default().to_string_lossy().into_owned();
        let reader = dir.open(&temporary_name, false)?;

        let checksums = PartChecksums::default();
        let mut export_file = ExportFile { file: temporary.into_file(), dir, disk: &self.disk, checksums, error: None };
        let exported = state.export(&mut BufWriter::with_capacity(PIECE_BYTES, &mut export_file));
        if let Some(error) = export_file.error {
            return Err(error.into());
        }
        exported.map_err(ExportError::Application)?;

        let meta = SnapshotMeta { digest: Digest(export_file.checksums.checksum.into()), ..meta };
        let length = export_file.checksums.length;
        let stored = StoredSnapshot::new(reader, "an exported snapshot".into(), export_file.checksums);
        if let Some(files) = self.disk.files() {
            stored.attach(&files);
        }
        Ok(Snapshot { meta, data: Blob::from_source(length, stored) })
    }
}

impl Spool for Transfers {
    /// The file never reports [`SpoolStatus::Failed`], because the protocol would then receive the state in memory.
    fn create(&self, meta: &SnapshotMeta, total_bytes: u64) -> Option<Arc<dyn SpoolFile>> {
        let (chunks, queue) = sync_channel(MAX_QUEUED_CHUNKS);
        let status = Arc::new(Mutex::new(SpoolStatus::Writing));
        let file = IncomingFile { chunks, status: Arc::clone(&status) };
        let dirs = self.dirs.clone();
        let meta = meta.clone();
        let failure = Arc::clone(&self.failure);
        let receive_lock = Arc::clone(&self.receive_lock);
        let receive = move || {
            let _guard = lock(&receive_lock);
            match dirs.receive(&meta, total_bytes, &queue).context("writing", "a received snapshot") {
                Ok(received) => *lock(&status) = received,
                Err(error) => drop(failure.set(error)),
            }
        };
        let spawned = std::thread::Builder::new().name("spool".into()).spawn(receive);
        if let Err(error) = spawned.context("starting", "a thread") {
            self.failure.get_or_init(|| error);
        }
        Some(Arc::new(file))
    }

    fn exporter(&self) -> Option<&dyn Exporter> {
        Some(self)
    }
}

impl Exporter for Transfers {
    fn export(&self, index: LogIndex) -> Option<Arc<Snapshot>> {
        let mut offer = lock(&self.offer);
        let export = offer.export.clone().filter(|export| export.meta.index >= index);
        offer.is_requested = export.is_none();
        export
    }

    fn has_failed(&self) -> bool {
        lock(&self.offer).has_failed
    }
}

struct ExportFile<'a> {
    file: File,
    dir: RealDirectory,
    disk: &'a Disk,
    checksums: PartChecksums,
    /// Kept here, because the application may wrap or ignore it.
    error: Option<io::Error>,
}

impl ExportFile<'_> {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.disk.is_abandoned() {
            return Err(io::Error::other("the node has stopped"));
        }
        if self.dir.space()?.free < MIN_FREE_BYTES {
            return Err(ErrorKind::StorageFull.into());
        }
        self.checksums.add(bytes);
        self.file.write_all(bytes)?;
        self.file.sync_data()
    }
}

impl Write for ExportFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = &bytes[..bytes.len().min(PIECE_BYTES)];
        match self.append(piece) {
            Ok(()) => Ok(piece.len()),
            Err(error) => Err(self.error.get_or_insert(error).kind().into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::membership::Membership;
    use quorumscope_core::types::{Term, WallTime};

    use super::*;

    #[test]
    fn failed_transfer_leaves_no_file() {
        let data = tempfile::tempdir().unwrap();
        let dirs = StateDirs::prepare(data.path(), None).unwrap();
        let meta = SnapshotMeta {
            index: LogIndex(9),
            term: Term(1),
            log_time: WallTime(0),
            membership: Membership::default(),
            digest: Digest(0),
            subscription: None,
        };
        for (total_bytes, expected) in [(u64::MAX, "free up disk space"), (3, "checksum"), (4, "Ok(Writing)")] {
            let (sender, chunks) = sync_channel(1);
            sender.send(Bytes::from_static(b"abc")).unwrap();
            drop(sender);
            let result = format!("{:?}", dirs.receive(&meta, total_bytes, &chunks));
            assert!(result.contains(expected), "{result}");
            assert_eq!(fs::read_dir(&dirs.transfers).unwrap().count(), 0);
        }
    }
}
