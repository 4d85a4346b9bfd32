//! What other threads see of a store: its numbers, its injected faults and its snapshot files.

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError, Weak};
use std::time::{Duration, Instant};

use quorumscope_core::machine::stream::{Sink, collect};
use quorumscope_core::snapshot::Blob;
use quorumscope_core::types::{Digest, LogIndex};

use super::files::Files;
use super::shared::Mark;
use crate::os::lock;
use crate::storage::store::StoreError;

/// A handle to a store's disk, for any thread. The default has no files and always has room.
#[derive(Clone, Debug, Default)]
pub struct Disk(pub(super) Arc<Gauges>);

/// The numbers of a store. The first store of a [`SharedLog`](crate::SharedLog) counts that log too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Free space on the file system, at most a second old.
    pub free_bytes: u64,
    /// What the stores on the file system may still take before the node refuses data.
    pub room_bytes: u64,
    /// The used part of the segments that the log needs.
    pub log_bytes: u64,
    /// The file of the current snapshot.
    pub snapshot_bytes: u64,
    /// Batches that became durable.
    pub syncs: u64,
    /// The time that these batches took, injected faults included.
    pub sync_micros: u64,
    /// The format that the store writes; 0 if it has no files.
    pub format: u8,
}

/// Injected faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// Each write waits this long.
    pub delay: Duration,
    /// Each write waits until this is switched off.
    pub hangs: bool,
    /// The disk reports that it has no room.
    pub full: bool,
}

#[derive(Debug, Default)]
pub(super) struct Gauges {
    pub(super) log_bytes: AtomicU64,
    pub(super) snapshot_bytes: AtomicU64,
    pub(super) format: AtomicU8,
    /// Whether a write waits for room.
    pub(super) stalled: AtomicBool,
    /// Whether the node has ended, so that nothing may wait for room.
    pub(super) abandoned: AtomicBool,
    /// `None` until a store opens a folder.
    pub(super) files: Mutex<Option<Weak<Files>>>,
    /// The shared log, if this store counts its bytes and syncs as its own.
    counted: OnceLock<Disk>,
    syncs: AtomicU64,
    sync_micros: AtomicU64,
    full: AtomicBool,
    faults: Mutex<DiskFaults>,
    faults_changed: Condvar,
}

impl Disk {
    /// Writes a snapshot's file and blocks until it is durable. The write that names the snapshot then costs one frame.
    /// `write` must write the same bytes each time.
    ///
    /// # Errors
    /// [`StoreError::Full`] if the file finds no room. The file cannot be written, or the store is closed. The log is
    /// unchanged.
    pub fn stage_snapshot(
        &self,
        index: LogIndex,
        digest: Digest,
        write: &dyn Fn(Sink<'_>),
    ) -> Result<Blob, StoreError> {
        let Some(files) = lock(&self.0.files).clone() else { return Ok(collect(write).into()) };
        files.upgrade().ok_or_else(super::closed)?.stage(index, digest, write)
    }

    /// Whether the node may accept commands that add data.
    #[must_use]
    pub fn has_room(&self) -> bool {
        !self.is_blocked() && self.files().is_none_or(|files| !files.account(|account| account.is_low()))
    }

    /// Says whether the node may order a command that adds this many bytes. If so, they count until they are written.
    #[must_use]
    pub fn admit(&self, bytes: usize) -> bool {
        let admits = |files: Arc<Files>| files.account(|account| account.admit(files.number, bytes as u64));
        !self.is_blocked() && self.files().is_none_or(admits)
    }

    /// Whether a write has found no space and waits for it.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        self.0.stalled.load(Relaxed)
    }

    /// Whether room is so scarce that a snapshot should free the log now.
    #[must_use]
    pub fn is_tight(&self) -> bool {
        self.0.full.load(Relaxed) || self.files().is_some_and(|files| files.account(|account| account.is_tight()))
    }

    /// Ends each wait for room, because the node has ended.
    pub(crate) fn abandon(&self) {
        self.0.abandoned.store(true, Relaxed);
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.abandoned.load(Relaxed)
    }

    /// The store's last frame, if its appends may go to a shared log. They must not pass an injected fault.
    pub(crate) fn mark(&self) -> Option<Mark> {
        let files = self.files().filter(|_| !self.is_stalled() && *lock(&self.0.faults) == DiskFaults::default())?;
        Some(Mark { store: files.shares_as?, frame: files.synced.load(Relaxed) })
    }

    /// Adds the numbers of a shared log to this store's, so that the sums over a node's groups are right.
    pub(super) fn count_too(&self, log: &Self) {
        self.0.counted.get_or_init(|| log.clone());
    }

    fn is_blocked(&self) -> bool {
        self.is_stalled() || self.0.full.load(Relaxed)
    }

    fn files(&self) -> Option<Arc<Files>> {
        lock(&self.0.files).as_ref()?.upgrade()
    }

    /// The current numbers.
    #[must_use]
    pub fn usage(&self) -> Usage {
        let space = self.files().map(|files| files.account(|account| (account.free(), account.slack())));
        let (free_bytes, slack) = space.unwrap_or_default();
        let shared = self.0.counted.get().map(Self::usage).unwrap_or_default();
        Usage {
            free_bytes,
            room_bytes: if self.has_room() { slack } else { 0 },
            log_bytes: self.0.log_bytes.load(Relaxed) + shared.log_bytes,
            snapshot_bytes: self.0.snapshot_bytes.load(Relaxed),
            syncs: self.0.syncs.load(Relaxed) + shared.syncs,
            sync_micros: self.0.sync_micros.load(Relaxed) + shared.sync_micros,
            format: self.0.format.load(Relaxed),
        }
    }

    /// Replaces all faults. A waiting write follows the new ones.
    pub fn set_faults(&self, faults: DiskFaults) {
        *lock(&self.0.faults) = faults;
        self.0.full.store(faults.full, Relaxed);
        self.0.faults_changed.notify_all();
    }

    /// Waits as the faults say, then runs and counts one write.
    pub(crate) fn write(&self, write: impl FnOnce() -> Result<(), StoreError>) -> Result<(), StoreError> {
        let began = Instant::now();
        let mut faults = lock(&self.0.faults);
        while faults.hangs || began.elapsed() < faults.delay {
            let wait =
                if faults.hangs { Duration::from_secs(60) } else { faults.delay.saturating_sub(began.elapsed()) };
            faults = self.0.faults_changed.wait_timeout(faults, wait).unwrap_or_else(PoisonError::into_inner).0;
        }
        drop(faults);
        write()?;
        self.0.syncs.fetch_add(1, Relaxed);
        self.0.sync_micros.fetch_add(began.elapsed().as_micros() as u64, Relaxed);
        Ok(())
    }
}
