//! Serves large snapshots from disk instead of memory.
//!
//! The file stays open, with a checksum for each part. A background thread reads a few parts ahead of each transfer, so
//! the event loop never waits for the disk. A corrupt part fails the store and is never sent to a peer.

use std::io;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Instant;

use bytes::Bytes;
use quorumscope_core::snapshot::Source;
use quorumscope_core::types::Digest;

use super::IoContext;
use super::directory::File;
use super::files::StoreFiles;
use super::read_ahead::ReadAhead;
use crate::os::lock;
use crate::storage::store::StoreError;

/// The unit of reading, a multiple of the protocols' snapshot chunk size.
const PART_BYTES: usize = 1 << 20;

/// A file of this size is closed on another thread.
const SLOW_CLOSE_BYTES: usize = 32 << 20;

/// Computes the checksums of a file and its parts incrementally, from input of any size.
#[derive(Default)]
pub(super) struct PartChecksums {
    pub(super) length: usize,
    /// CRC32C of the file.
    pub(super) checksum: u32,
    part_checksums: Vec<u32>,
    /// The first part, kept in memory so that a transfer can start immediately.
    first_part: Vec<u8>,
}

impl PartChecksums {
    pub(super) fn add(&mut self, mut bytes: &[u8]) {
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        while !bytes.is_empty() {
            let part_number = self.length / PART_BYTES;
            let remaining_in_part = PART_BYTES - self.length % PART_BYTES;
            let (piece, remaining) = bytes.split_at(bytes.len().min(remaining_in_part));
            bytes = remaining;
            self.part_checksums.resize(part_number + 1, 0);
            self.part_checksums[part_number] = crc32c::crc32c_append(self.part_checksums[part_number], piece);
            if part_number == 0 {
                self.first_part.extend_from_slice(piece);
            }
            self.length += piece.len();
        }
    }
}

/// An uncompressed snapshot file. Stays readable after the maintenance thread has unlinked it.
pub(super) struct StoredSnapshot {
    name: String,
    /// `None` only during the drop.
    file: Mutex<Option<Box<dyn File>>>,
    length: usize,
    /// CRC32C of the file.
    checksum: u32,
    part_checksums: Vec<u32>,
    first_part: Bytes,
    cache: Mutex<PartCache>,
    /// The store to fail if a part is corrupt. Unset while the store is being recovered.
    files: OnceLock<Weak<StoreFiles>>,
}

#[derive(Default)]
struct PartCache {
    parts: ReadAhead,
    /// Whether a reader thread is running.
    is_reading: bool,
}

impl StoredSnapshot {
    pub(super) fn open(
        files: &Arc<StoreFiles>,
        name: String,
        checksums: PartChecksums,
    ) -> Result<Arc<Self>, StoreError> {
        let file = files.dir.open(&name, false).context("opening", &name)?;
        let stored = Self::new(file, name, checksums);
        stored.attach(files);
        Ok(stored)
    }

    /// Reads a file of `length` bytes part by part. Returns `None` if its CRC32C is not `checksum`.
    pub(super) fn verify(
        file: Box<dyn File>,
        name: String,
        length: usize,
        checksum: u32,
    ) -> io::Result<Option<Arc<Self>>> {
        let mut checksums = PartChecksums::default();
        let mut buffer = vec![0; PART_BYTES.min(length)];
        while checksums.length < length {
            let part = &mut buffer[..PART_BYTES.min(length - checksums.length)];
            file.read(checksums.length as u64, part)?;
            checksums.add(part);
        }
        if checksums.checksum != checksum {
            return Ok(None);
        }
        Ok(Some(Self::new(file, name, checksums)))
    }

    pub(super) fn new(file: Box<dyn File>, name: String, checksums: PartChecksums) -> Arc<Self> {
        let PartChecksums { length, checksum, part_checksums, first_part } = checksums;
        let file = Mutex::new(Some(file));
        let first_part = first_part.into();
        Arc::new(Self {
            name,
            file,
            length,
            checksum,
            part_checksums,
            first_part,
            cache: Mutex::default(),
            files: OnceLock::new(),
        })
    }

    /// Sets the store that fails if a part is corrupt.
    pub(super) fn attach(&self, files: &Arc<StoreFiles>) {
        self.files.get_or_init(|| Arc::downgrade(files));
    }

    fn read_part(&self, part_number: usize) -> Option<Bytes> {
        let checksum = *self.part_checksums.get(part_number)?;
        let start = part_number * PART_BYTES;
        let mut bytes = vec![0; PART_BYTES.min(self.length - start)];
        let read_result = lock(&self.file).as_ref()?.read(start as u64, &mut bytes);
        let error = match read_result.context("reading", &self.name) {
            Ok(()) if crc32c::crc32c(&bytes) == checksum => return Some(bytes.into()),
            Ok(()) => StoreError::Io(format!("{} does not match its checksum", self.name)),
            Err(error) => error,
        };

        // Fail the store, so that the node stops.
        let files = self.files.get()?.upgrade()?;
        let _ = files.run_unless_failed::<()>(|| Err(error));
        None
    }

    fn read_ahead(&self) {
        let mut last_read = None;
        loop {
            let mut cache = lock(&self.cache);
            if let Some((part_number, bytes)) = last_read {
                cache.parts.on_read(part_number, bytes);
            }
            let Some(part_number) = cache.parts.next_unread() else {
                cache.is_reading = false;
                return;
            };
            drop(cache);
            last_read = Some((part_number, self.read_part(part_number)));
        }
    }
}

/// After a transfer, the event loop may hold the last reference to an unlinked file. Closing it frees all its blocks.
impl Drop for StoredSnapshot {
    fn drop(&mut self) {
        if self.length >= SLOW_CLOSE_BYTES {
            let file = lock(&self.file).take();
            // If the thread cannot be spawned, the file is closed here.
            drop(std::thread::Builder::new().name("closer".into()).spawn(move || drop(file)));
        }
    }
}

impl Source for StoredSnapshot {
    fn read(&self, offset: usize) -> Option<Bytes> {
        Some(self.read_part(offset / PART_BYTES)?.slice(offset % PART_BYTES..))
    }

    fn try_read(self: Arc<Self>, offset: usize) -> Option<Bytes> {
        let part_number = offset / PART_BYTES;
        let mut cache = lock(&self.cache);
        let cached_part = cache.parts.request(Instant::now(), part_number, self.part_checksums.len());
        if !cache.is_reading && cache.parts.next_unread().is_some() {
            let reader = Arc::clone(&self);
            let thread = std::thread::Builder::new().name("reader".into());
            // If the thread cannot be spawned, the next call retries.
            cache.is_reading = thread.spawn(move || reader.read_ahead()).is_ok();
        }

        let part = match cached_part {
            Some(part) => part,
            None if part_number == 0 => self.first_part.clone(),
            None => return None,
        };
        Some(part.slice(offset % PART_BYTES..))
    }

    fn checksum(&self) -> Option<Digest> {
        Some(Digest(self.checksum.into()))
    }
}
