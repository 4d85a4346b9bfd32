//! A thread-safe handle to a store, for statistics, fault injection and staging snapshots.

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError, Weak};
use std::time::{Duration, Instant};

use quorumscope_core::machine::stream::{Sink, collect_bytes};
use quorumscope_core::snapshot::Blob;
use quorumscope_core::types::{Digest, LogIndex};

use super::files::StoreFiles;
use super::shared::FrameMark;
use crate::os::lock;
use crate::storage::store::StoreError;

/// How long a write that an injected fault has hung sleeps before it checks the faults again.
const HANG_POLL_INTERVAL: Duration = Duration::from_secs(60);

/// A thread-safe handle to a store's disk. The default value has no files and never runs out of space.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    pub(super) gauges: Arc<Gauges>,
}

/// Disk statistics of a store. The first store of a shared log also counts that log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// Free space on the file system, measured at most a second ago.
    pub free_bytes: u64,
    /// How many more bytes the stores on this file system may use before the node rejects new data.
    pub available_bytes: u64,
    /// Bytes used in the live log segments.
    pub log_bytes: u64,
    /// The size of the current snapshot file.
    pub snapshot_bytes: u64,
    /// The number of batches written and synced.
    pub syncs: u64,
    /// The total time spent on those batches, including injected delays.
    pub sync_micros: u64,
    /// The on-disk format version, or 0 if the store has no files.
    pub format: u8,
}

/// Disk faults to inject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// Extra latency for each write.
    pub delay: Duration,
    /// Blocks all writes until this is cleared.
    pub hangs: bool,
    /// Makes the disk report that it is full.
    pub full: bool,
}

#[derive(Debug, Default)]
pub(super) struct Gauges {
    pub(super) log_bytes: AtomicU64,
    pub(super) snapshot_bytes: AtomicU64,
    /// The uncompressed size of a Byzantine replica's latest checkpoint.
    pub(super) checkpoint_bytes: AtomicU64,
    pub(super) format: AtomicU8,
    /// Whether a write is blocked on disk space.
    pub(super) is_stalled: AtomicBool,
    /// Set when the node stops, to cancel waits for disk space.
    pub(super) is_abandoned: AtomicBool,
    /// `None` until a store opens a directory.
    pub(super) files: Mutex<Option<Weak<StoreFiles>>>,
    /// The shared log, if this store includes its bytes and syncs in its own statistics.
    shared_log: OnceLock<Disk>,
    syncs: AtomicU64,
    sync_micros: AtomicU64,
    /// Whether an injected fault makes the disk appear full.
    is_forced_full: AtomicBool,
    faults: Mutex<DiskFaults>,
    faults_changed: Condvar,
}

impl Disk {
    /// Writes a snapshot file and blocks until it is durable, so that the write that references the snapshot costs only
    /// one frame. `write` must produce the same bytes on every call.
    ///
    /// # Errors
    /// [`StoreError::Full`] if the file does not fit. Also fails on an I/O error or if the store is closed. The log is
    /// unchanged in all cases.
    pub fn stage_snapshot(
        &self,
        index: LogIndex,
        digest: Digest,
        write: &dyn Fn(Sink<'_>),
    ) -> Result<Blob, StoreError> {
        let Some(files) = lock(&self.gauges.files).clone() else { return Ok(collect_bytes(write).into()) };
        files.upgrade().ok_or_else(super::not_open_error)?.stage(index, digest, write)
    }

    /// Reports the size of a checkpoint that may be stored later. The next write reserves space for it, even if the
    /// state has grown by more than its commands.
    pub(crate) fn set_checkpoint_bytes(&self, bytes: u64) {
        self.gauges.checkpoint_bytes.store(bytes, Relaxed);
    }

    /// Whether the node may accept commands that add data.
    #[must_use]
    pub fn has_free_space(&self) -> bool {
        if self.is_blocked() {
            return false;
        }
        let Some(files) = self.files() else { return true };
        !files.with_account(|account| account.is_low())
    }

    /// Returns whether the node may propose a command that adds `bytes`. If so, reserves the space until it is written.
    #[must_use]
    pub fn admit(&self, bytes: usize) -> bool {
        if self.is_blocked() {
            return false;
        }
        let Some(files) = self.files() else { return true };
        files.with_account(|account| account.admit(files.store_id, bytes as u64))
    }

    /// Whether a write is blocked on disk space.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        self.gauges.is_stalled.load(Relaxed)
    }

    /// Whether space is low enough that a snapshot should compact the log now.
    #[must_use]
    pub fn is_space_tight(&self) -> bool {
        if self.gauges.is_forced_full.load(Relaxed) {
            return true;
        }
        let Some(files) = self.files() else { return false };
        files.with_account(|account| account.is_space_tight())
    }

    /// Cancels all waits for disk space. Called when the node stops.
    pub(crate) fn abandon(&self) {
        self.gauges.is_abandoned.store(true, Relaxed);
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.gauges.is_abandoned.load(Relaxed)
    }

    /// The store's last frame, or `None` if its appends may not use a shared log. They must not
    /// bypass an injected fault.
    pub(crate) fn last_frame_mark(&self) -> Option<FrameMark> {
        let files = self.files()?;
        if self.is_stalled() || *lock(&self.gauges.faults) != DiskFaults::default() {
            return None;
        }
        Some(FrameMark { store_secret: files.shared_id?, frame: files.synced_frame.load(Relaxed) })
    }

    /// Adds a shared log's statistics to this store's, so that totals over a node's groups are correct.
    pub(super) fn include_stats(&self, log: &Self) {
        self.gauges.shared_log.get_or_init(|| log.clone());
    }

    fn is_blocked(&self) -> bool {
        self.is_stalled() || self.gauges.is_forced_full.load(Relaxed)
    }

    pub(super) fn files(&self) -> Option<Arc<StoreFiles>> {
        lock(&self.gauges.files).as_ref()?.upgrade()
    }

    /// Returns the current statistics.
    #[must_use]
    pub fn usage(&self) -> DiskUsage {
        let (free_bytes, slack) = match self.files() {
            Some(files) => files.with_account(|account| (account.free_bytes(), account.slack())),
            None => (0, 0),
        };
        let shared = self.gauges.shared_log.get().map(Self::usage).unwrap_or_default();
        DiskUsage {
            free_bytes,
            available_bytes: if self.has_free_space() { slack } else { 0 },
            log_bytes: self.gauges.log_bytes.load(Relaxed) + shared.log_bytes,
            snapshot_bytes: self.gauges.snapshot_bytes.load(Relaxed),
            syncs: self.gauges.syncs.load(Relaxed) + shared.syncs,
            sync_micros: self.gauges.sync_micros.load(Relaxed) + shared.sync_micros,
            format: self.gauges.format.load(Relaxed),
        }
    }

    /// Replaces the injected faults. Also affects a write that is already waiting.
    pub fn set_faults(&self, faults: DiskFaults) {
        *lock(&self.gauges.faults) = faults;
        self.gauges.is_forced_full.store(faults.full, Relaxed);
        self.gauges.faults_changed.notify_all();
    }

    /// Applies the injected faults, then runs one write and records its duration.
    pub(crate) fn write_with_faults(&self, write: impl FnOnce() -> Result<(), StoreError>) -> Result<(), StoreError> {
        let start = Instant::now();
        let mut faults = lock(&self.gauges.faults);
        while faults.hangs || start.elapsed() < faults.delay {
            let timeout = if faults.hangs { HANG_POLL_INTERVAL } else { faults.delay.saturating_sub(start.elapsed()) };
            (faults, _) =
                self.gauges.faults_changed.wait_timeout(faults, timeout).unwrap_or_else(PoisonError::into_inner);
        }
        drop(faults);

        write()?;
        self.gauges.syncs.fetch_add(1, Relaxed);
        self.gauges.sync_micros.fetch_add(start.elapsed().as_micros() as u64, Relaxed);
        Ok(())
    }
}
