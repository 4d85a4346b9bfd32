//! Manages spare segments and snapshot files.
//!
//! The writer, the snapshot thread and the maintenance thread share this state. The maintenance thread does all slow
//! work so that writes never wait for it: it zeroes and recycles segments, deletes files, maintains the reserve file
//! and updates the slots.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use quorumscope_core::machine::stream::{Sink, collect_bytes, count_bytes};
use quorumscope_core::snapshot::{Blob, Snapshot};
use quorumscope_core::types::{Digest, LogIndex};

use super::directory::{BLOCK_BYTES, Directory};
use super::frame::{SegmentFile, SnapshotFile};
use super::gauges::Gauges;
use super::slots::Slots;
use super::stored::{PartChecksums, StoredSnapshot};
use super::volume::{RESERVE_FILE, Volume};
use super::{DiskSettings, IoContext, io_error, is_disk_full};
use crate::os::lock;
use crate::storage::store::StoreError;

/// The first format whose snapshots may be compressed.
const COMPRESSED_FORMAT: u8 = 17;

pub(super) const SEGMENT_PREFIX: &str = "log-";
pub(super) const SNAPSHOT_PREFIX: &str = "snapshot-";

/// Large files are synced after each piece of this size, so a log sync waits for at most one piece.
const SYNC_CHUNK_BYTES: usize = 512 << 10;
/// Maximum number of segments kept for reuse. The maintenance thread deletes the rest.
const MAX_SPARES: usize = 4;
/// Initial segment size on a disk without slack. These segments grow as they are written.
const SMALL_SEGMENT_BYTES: u64 = 64 << 10;
/// Maximum number of staged snapshot files, which no log frame references yet.
const MAX_STAGED: usize = 4;
/// A large snapshot is left uncompressed if the slack is at least this multiple of its size.
const AMPLE_SLACK_FACTOR: u64 = 4;

/// The file name of a segment or snapshot.
pub(super) fn file_name(prefix: &str, number: u64) -> String {
    format!("{prefix}{number:010}")
}

/// A segment or snapshot file in a directory listing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NumberedFile {
    pub(super) number: u64,
    pub(super) length: u64,
}

/// Returns the files whose names are `prefix` and a number, sorted by that number.
pub(super) fn numbered_files(listing: &[(String, u64)], prefix: &str) -> Vec<NumberedFile> {
    let mut files = Vec::new();
    for (name, length) in listing {
        if let Some(digits) = name.strip_prefix(prefix)
            && let Ok(number) = digits.parse()
        {
            files.push(NumberedFile { number, length: *length });
        }
    }
    files.sort_unstable();
    files
}

/// A callback that receives the pieces of a file in order.
type ChunkSink<'a> = &'a mut dyn FnMut(&[u8]) -> io::Result<()>;

/// Forwards the output of `write` to `out` in pieces of [`SYNC_CHUNK_BYTES`] bytes, stopping at the first error.
fn write_in_chunks(write: &dyn Fn(Sink<'_>), out: ChunkSink<'_>) -> io::Result<()> {
    let mut chunk = Vec::new();
    let mut result = Ok(());
    write(&mut |mut bytes| {
        while result.is_ok() && chunk.len() + bytes.len() > SYNC_CHUNK_BYTES {
            let (head, tail) = bytes.split_at(SYNC_CHUNK_BYTES - chunk.len());
            bytes = tail;
            chunk.extend_from_slice(head);
            result = out(&chunk);
            chunk.clear();
        }
        if result.is_ok() {
            chunk.extend_from_slice(bytes);
        }
    });
    result?;
    if chunk.is_empty() { Ok(()) } else { out(&chunk) }
}

/// A log segment file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    pub(super) number: u64,
    pub(super) length: u64,
    /// The highest entry index in the segment. The segment is obsolete once the log's base reaches it.
    pub(super) highest_index: LogIndex,
}

impl Segment {
    pub(super) fn file(self) -> SegmentFile {
        SegmentFile { number: self.number, length: self.length }
    }
}

/// A snapshot file that no log frame references yet.
struct StagedSnapshot {
    index: LogIndex,
    digest: Digest,
    file: SnapshotFile,
}

/// File bookkeeping shared between threads. Its lock is never held during I/O.
#[derive(Default)]
pub(super) struct Inventory {
    /// Empty segments whose directory entries are durable, in order.
    pub(super) spares: VecDeque<Segment>,
    /// Segments that the log no longer needs.
    pub(super) obsolete: Vec<Segment>,
    /// Files to delete.
    pub(super) trash: Vec<String>,
    pub(super) last_segment: u64,
    pub(super) last_snapshot: u64,
    staged: Vec<StagedSnapshot>,
    /// Total size of the snapshots currently being written.
    staging_bytes: u64,
    /// The first error. The store rejects all writes after it.
    failure: Option<StoreError>,
}

impl Inventory {
    /// Total size of the snapshots that occupy disk space but that the log does not reference yet.
    pub(super) fn staged_bytes(&self) -> u64 {
        self.staging_bytes + self.staged.iter().map(|staged| staged.file.stored_bytes).sum::<u64>()
    }

    /// Takes the first spare after segment `current`, once the spares are limited to twice the `allowance`.
    pub(super) fn take_spare(&mut self, current: u64, allowance: u64) -> Option<Segment> {
        self.limit_spares(allowance.saturating_mul(2));
        // The maintenance thread may have finished preparing a segment after the log moved past its number.
        while let Some(stale) = self.spares.pop_front_if(|spare| spare.number < current) {
            self.trash.push(file_name(SEGMENT_PREFIX, stale.number));
        }
        self.spares.pop_front()
    }

    /// Moves spare segments to the trash until their total size is at most `bytes`, or `SMALL_SEGMENT_BYTES` if larger.
    fn limit_spares(&mut self, bytes: u64) {
        while self.spares.iter().map(|spare| spare.length).sum::<u64>() > bytes.max(SMALL_SEGMENT_BYTES) {
            if let Some(spare) = self.spares.pop_back() {
                self.trash.push(file_name(SEGMENT_PREFIX, spare.number));
            }
        }
    }
}

/// An open data directory.
pub(super) struct StoreFiles {
    pub(super) dir: Arc<dyn Directory>,
    pub(super) volume: Arc<Volume>,
    /// The store's ID in the volume's account.
    pub(super) store_id: u64,
    pub(super) gauges: Arc<Gauges>,
    pub(super) segment_bytes: u64,
    /// Snapshots of at least this size are kept only on disk, not in memory.
    large_snapshot_bytes: u64,
    pub(super) inventory: Mutex<Inventory>,
    pub(super) slots: Mutex<Slots>,
    /// The number of the last synced frame.
    pub(super) synced_frame: AtomicU64,
    /// The store's secret, which identifies it in the shared log. `None` if it does not use a shared log.
    pub(super) shared_id: Option<u64>,
    pub(super) is_closed: AtomicBool,
    /// Whether startup has completed.
    pub(super) is_started: AtomicBool,
    /// The size of the reserve file.
    pub(super) reserve_bytes: Mutex<u64>,
}

impl StoreFiles {
    pub(super) fn new(
        dir: Arc<dyn Directory>,
        volume: Arc<Volume>,
        store_id: u64,
        gauges: Arc<Gauges>,
        slots: Slots,
        settings: &DiskSettings,
    ) -> Self {
        gauges.format.store(slots.superblock.format, Relaxed);
        let listing = dir.list().unwrap_or_default();
        let reserve_bytes = listing.iter().find(|(name, _)| name == RESERVE_FILE).map_or(0, |(_, length)| *length);
        Self {
            dir,
            volume,
            store_id,
            gauges,
            segment_bytes: settings.segment_bytes.max(1).next_multiple_of(BLOCK_BYTES as u64),
            large_snapshot_bytes: settings.large_snapshot_bytes,
            inventory: Mutex::default(),
            synced_frame: AtomicU64::new(slots.superblock.synced_frame),
            shared_id: slots.superblock.uses_shared_log.then_some(slots.superblock.secret),
            slots: Mutex::new(slots),
            is_closed: AtomicBool::new(false),
            is_started: AtomicBool::new(false),
            reserve_bytes: Mutex::new(reserve_bytes),
        }
    }

    /// Runs `work` unless the store has already failed, and records any error, so a failed sync is never retried.
    pub(super) fn run_unless_failed<T>(&self, work: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let failure = lock(&self.inventory).failure.clone();
        if let Some(error) = failure {
            return Err(error);
        }
        let result = work();
        if let Err(error) = &result {
            lock(&self.inventory).failure.get_or_insert_with(|| error.clone());
        }
        result
    }

    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        self.volume.with_space_lock(|| self.dir.remove(name))
    }

    /// Creates a file atomically: writes and syncs a temporary file, renames it and syncs the directory. The file may
    /// use reserved space only if it `is_essential`.
    fn write_atomic(
        &self,
        name: &str,
        is_essential: bool,
        fill: impl FnOnce(ChunkSink<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        let temporary_name = format!("{name}.tmp");
        let file = self.dir.open(&temporary_name, true)?;
        let mut offset = 0;
        let written = fill(&mut |piece| {
            if self.is_closed.load(Relaxed) {
                return Err(io::Error::other("the store is closed"));
            }
            if is_essential {
                self.write_reclaiming(&*file, offset, piece)?;
            } else {
                file.write(offset, piece)?;
            }
            offset += piece.len() as u64;
            file.sync()
        });
        drop(file);

        let renamed = written.and_then(|()| self.volume.with_space_lock(|| self.dir.rename(&temporary_name, name)));
        if let Err(error) = renamed {
            let _ = self.remove(&temporary_name);
            return Err(error);
        }
        if let Err(error) = self.dir.sync() {
            let _ = self.remove(name);
            return Err(error);
        }
        Ok(())
    }

    /// Writes a snapshot file for a later log write to reference.
    pub(super) fn stage(
        self: &Arc<Self>,
        index: LogIndex,
        digest: Digest,
        write: &dyn Fn(Sink<'_>),
    ) -> Result<Blob, StoreError> {
        let length = count_bytes(write);
        if self.should_stream(length) {
            return self.stage_stream(index, digest, length, write);
        }
        let data = collect_bytes(write);
        self.add_staged(index, digest, self.write_small_snapshot(&data, false)?);
        Ok(data.into())
    }

    /// Stages an uncompressed snapshot of `length` bytes without holding it in memory. Calls `write` at most once.
    pub(super) fn stage_stream(
        self: &Arc<Self>,
        index: LogIndex,
        digest: Digest,
        length: u64,
        write: &dyn Fn(Sink<'_>),
    ) -> Result<Blob, StoreError> {
        let (file, checksums) = self.write_snapshot(length, write, false)?;
        let stored = StoredSnapshot::open(self, file_name(SNAPSHOT_PREFIX, file.number), checksums);
        self.add_staged(index, digest, file);
        Ok(Blob::from_source(length as usize, stored?))
    }

    /// Stages a snapshot from memory, compressed if the format allows it. While the file does not fit, calls
    /// `keep_waiting`, and gives up if that returns `false`.
    pub(super) fn stage_when_fits(
        &self,
        index: LogIndex,
        digest: Digest,
        data: Vec<u8>,
        keep_waiting: &dyn Fn() -> bool,
    ) -> Result<Blob, StoreError> {
        let compressed = self.compress(&data);
        let stored_bytes = compressed.as_ref().map_or(data.len(), Vec::len) as u64;
        let try_write = || self.write_compressed(&data, compressed.as_deref(), false);
        let mut written = try_write();
        while matches!(written, Err(StoreError::Full(_))) && !self.is_closed.load(Relaxed) && keep_waiting() {
            // A failed attempt discards all staged snapshots, including one that would compact this node's log.
            if self.with_account(|account| account.fits(stored_bytes)) {
                written = try_write();
            }
        }
        self.add_staged(index, digest, written?);
        Ok(data.into())
    }

    fn add_staged(&self, index: LogIndex, digest: Digest, file: SnapshotFile) {
        let mut inventory = lock(&self.inventory);
        inventory.staged.push(StagedSnapshot { index, digest, file });
        if inventory.staged.len() > MAX_STAGED {
            let oldest = inventory.staged.remove(0);
            inventory.trash.push(file_name(SNAPSHOT_PREFIX, oldest.file.number));
        }
    }

    /// Returns a durable file for the snapshot: the staged one if it exists, otherwise a newly written one.
    pub(super) fn durable_file_for(&self, snapshot: &Snapshot) -> Result<SnapshotFile, StoreError> {
        if let Some(file) = self.take_staged(snapshot) {
            return Ok(file);
        }

        let data = &snapshot.data;
        let length = data.len() as u64;
        if !self.should_stream(length) {
            let mut bytes = data.in_memory();
            if bytes.is_none() && data.as_tree().is_some() {
                bytes = data.load().ok();
            }
            if let Some(bytes) = bytes {
                return self.write_small_snapshot(&bytes, true);
            }
        }
        let (file, _) = self.write_snapshot(length, &|out| data.write_to(out), true)?;
        Ok(file)
    }

    /// Takes the staged file of `snapshot`, if there is one, and discards the staged files that it supersedes.
    fn take_staged(&self, snapshot: &Snapshot) -> Option<SnapshotFile> {
        let meta = &snapshot.meta;
        let length = snapshot.data.len() as u64;
        let mut matching_file = None;
        let mut inventory = lock(&self.inventory);
        for staged in std::mem::take(&mut inventory.staged) {
            let matches = staged.index == meta.index && staged.digest == meta.digest && staged.file.length == length;
            if matches && matching_file.is_none() {
                matching_file = Some(staged.file);
            } else if staged.index <= meta.index {
                inventory.trash.push(file_name(SNAPSHOT_PREFIX, staged.file.number));
            } else {
                inventory.staged.push(staged);
            }
        }
        matching_file
    }

    /// Backs a large snapshot's data with its file instead of memory, if their checksums match.
    pub(super) fn back_with_file(self: &Arc<Self>, file: &SnapshotFile, data: &Blob) -> Result<(), StoreError> {
        let is_large = !file.is_compressed && file.length >= self.large_snapshot_bytes;
        if !is_large {
            return Ok(());
        }
        let Some(bytes) = data.in_memory() else { return Ok(()) };
        let mut checksums = PartChecksums::default();
        checksums.add(&bytes);
        if checksums.checksum == file.checksum {
            data.set_stored_copy(StoredSnapshot::open(self, file_name(SNAPSHOT_PREFIX, file.number), checksums)?);
        }
        Ok(())
    }

    /// Whether to stream a snapshot to disk uncompressed. Compression saves space but needs all data in memory.
    pub(super) fn should_stream(&self, length: u64) -> bool {
        length >= self.large_snapshot_bytes
            && self.with_account(|account| account.slack()) / AMPLE_SLACK_FACTOR >= length
    }

    /// Writes a snapshot from memory, compressed if the format allows it.
    fn write_small_snapshot(&self, data: &[u8], waits_for_space: bool) -> Result<SnapshotFile, StoreError> {
        self.write_compressed(data, self.compress(data).as_deref(), waits_for_space)
    }

    fn compress(&self, data: &[u8]) -> Option<Vec<u8>> {
        if self.gauges.format.load(Relaxed) < COMPRESSED_FORMAT {
            return None;
        }
        Some(lz4_flex::block::compress(data))
    }

    /// Writes the `compressed` form of `data`, or `data` itself if there is none.
    fn write_compressed(
        &self,
        data: &[u8],
        compressed: Option<&[u8]>,
        waits_for_space: bool,
    ) -> Result<SnapshotFile, StoreError> {
        let bytes = compressed.unwrap_or(data);
        let (file, _) = self.write_snapshot(bytes.len() as u64, &|out| out(bytes), waits_for_space)?;
        Ok(SnapshotFile { length: data.len() as u64, is_compressed: compressed.is_some(), ..file })
    }

    /// Writes a snapshot file. If `waits_for_space` is set, blocks until there is space: the log cannot proceed without
    /// a snapshot that a write references.
    fn write_snapshot(
        &self,
        length: u64,
        write: &dyn Fn(Sink<'_>),
        waits_for_space: bool,
    ) -> Result<(SnapshotFile, PartChecksums), StoreError> {
        let number = {
            let mut inventory = lock(&self.inventory);
            inventory.last_snapshot += 1;
            inventory.last_snapshot
        };
        let name = file_name(SNAPSHOT_PREFIX, number);
        let try_write = || self.write_into_reserve(&name, length, write).context("writing", &name);
        let checksums = if waits_for_space { self.retry_while_full(try_write)? } else { try_write()? };
        let file =
            SnapshotFile { number, stored_bytes: length, length, checksum: checksums.checksum, is_compressed: false };
        Ok((file, checksums))
    }

    /// Writes a snapshot using the reserved space. Fails up front if it cannot fit, because a full disk blocks the log.
    fn write_into_reserve(&self, name: &str, length: u64, write: &dyn Fn(Sink<'_>)) -> io::Result<PartChecksums> {
        lock(&self.inventory).staging_bytes += length;
        let result = self.write_if_fits(name, length, write);
        let is_rejected = result.as_ref().is_err_and(is_disk_full);
        let rejected_bytes = if is_rejected { length } else { 0 };
        self.set_reservation(|reservation| reservation.rejected_snapshot_bytes = rejected_bytes);

        let mut inventory = lock(&self.inventory);
        inventory.staging_bytes -= length;
        if is_rejected {
            // Staged snapshots may never be referenced, so free them. A write that needs one recreates its file.
            for staged in std::mem::take(&mut inventory.staged) {
                inventory.trash.push(file_name(SNAPSHOT_PREFIX, staged.file.number));
            }
        }
        result
    }

    fn write_if_fits(&self, name: &str, length: u64, write: &dyn Fn(Sink<'_>)) -> io::Result<PartChecksums> {
        let fits = || self.with_account(|account| account.fits(length));
        if !fits() {
            // The last measurement may be out of date.
            self.measure()?;
            if !fits() {
                return Err(io::ErrorKind::StorageFull.into());
            }
        }
        if self.dir.space()?.free < length + self.with_account(|account| account.margin()) {
            self.shrink_reserve(length)?;
        }

        let mut checksums = PartChecksums::default();
        self.write_atomic(name, true, |write_chunk| {
            write_in_chunks(write, &mut |chunk| {
                checksums.add(chunk);
                write_chunk(chunk)
            })?;
            let is_complete = checksums.length as u64 == length;
            if is_complete { Ok(()) } else { Err(io::Error::other("its source cannot be read")) }
        })?;
        Ok(checksums)
    }

    /// Records the last synced frame in the slots, if it has changed.
    pub(super) fn record_synced(&self) -> Result<(), StoreError> {
        let mut slots = lock(&self.slots);
        self.run_unless_failed(|| {
            let synced = self.synced_frame.load(Relaxed);
            let recorded = std::mem::replace(&mut slots.superblock.synced_frame, synced);
            if recorded == synced {
                return Ok(());
            }
            match slots.write() {
                // A copy-on-write file system needs free space even for an overwrite. The next round retries.
                Err(StoreError::Full(_)) => slots.superblock.synced_frame = recorded,
                result => result?,
            }
            Ok(())
        })
    }

    /// Runs one round of maintenance. A full disk postpones the work; any other error fails the store.
    pub(super) fn maintain(&self) -> Result<(), StoreError> {
        self.record_synced()?;
        self.run_unless_failed(|| match self.maintain_files() {
            Err(error) if !is_disk_full(&error) => Err(io_error("preparing", "the next segment", &error)),
            Ok(()) | Err(_) => Ok(()),
        })
    }

    fn maintain_files(&self) -> io::Result<()> {
        self.clean_up()?;
        if self.measures_volume() {
            self.measure()?;
        }
        self.maintain_reserve()?;
        self.ensure_spare()
    }

    /// Deletes the trash, and recycles or deletes obsolete segments.
    pub(super) fn clean_up(&self) -> io::Result<()> {
        let allowance = self.with_account(|account| account.spare_allowance());
        lock(&self.inventory).limit_spares(allowance.saturating_mul(2));
        let trash = std::mem::take(&mut lock(&self.inventory).trash);
        for file in &trash {
            self.remove(file)?;
        }

        let obsolete = std::mem::take(&mut lock(&self.inventory).obsolete);
        for segment in obsolete {
            let old_name = file_name(SEGMENT_PREFIX, segment.number);
            let spare_count = lock(&self.inventory).spares.len();
            let is_affordable = segment.length.saturating_mul(spare_count as u64 + 1) <= allowance;
            if spare_count >= MAX_SPARES || segment.length < self.segment_bytes || !is_affordable {
                self.remove(&old_name)?;
                continue;
            }
            let number = self.next_segment_number();
            match self.volume.with_space_lock(|| self.dir.rename(&old_name, &file_name(SEGMENT_PREFIX, number))) {
                Err(error) if is_disk_full(&error) => self.remove(&old_name)?,
                renamed => {
                    renamed?;
                    self.dir.sync()?;
                    lock(&self.inventory).spares.push_back(Segment {
                        number,
                        highest_index: LogIndex::ZERO,
                        ..segment
                    });
                }
            }
        }
        Ok(())
    }

    /// Preallocates a zeroed segment if there is no spare. The first segments are small, so a new store starts quickly.
    pub(super) fn ensure_spare(&self) -> io::Result<()> {
        let inventory = lock(&self.inventory);
        let has_spare = !inventory.spares.is_empty();
        let last_segment = inventory.last_segment;
        drop(inventory);
        if has_spare {
            return Ok(());
        }

        // Each segment is four times as large as the previous one, up to the configured size.
        let growth_limit = SMALL_SEGMENT_BYTES << (2 * (last_segment + 1).min(16));
        let mut length = self.segment_bytes.min(growth_limit);
        if last_segment > 0 {
            // Leave space for the snapshot that would compact the log. Without a spare, the current segment grows.
            let (allowance, margin) = self.with_account(|account| (account.spare_allowance(), account.margin()));
            let affordable = SMALL_SEGMENT_BYTES.max(allowance - allowance % SMALL_SEGMENT_BYTES);
            length = length.min(affordable);
            if self.dir.space()?.free < length + margin / 2 {
                return Ok(());
            }
        }

        let number = self.next_segment_number();
        let zeros = vec![0; SYNC_CHUNK_BYTES.min(length as usize)];
        self.write_atomic(&file_name(SEGMENT_PREFIX, number), false, |write_chunk| {
            for offset in (0..length).step_by(SYNC_CHUNK_BYTES) {
                let chunk_bytes = SYNC_CHUNK_BYTES.min((length - offset) as usize);
                write_chunk(&zeros[..chunk_bytes])?;
            }
            Ok(())
        })?;
        lock(&self.inventory).spares.push_back(Segment { number, length, highest_index: LogIndex::ZERO });
        Ok(())
    }

    /// Creates a zero-length segment, for when the log must switch segments and has no spare.
    pub(super) fn create_empty_segment(&self) -> io::Result<Segment> {
        let number = self.next_segment_number();
        self.dir.open(&file_name(SEGMENT_PREFIX, number), true)?.sync()?;
        self.dir.sync()?;
        Ok(Segment { number, length: 0, highest_index: LogIndex::ZERO })
    }

    fn next_segment_number(&self) -> u64 {
        let mut inventory = lock(&self.inventory);
        inventory.last_segment += 1;
        inventory.last_segment
    }
}
