//! Space management for all of this process's stores on one file system.
//!
//! If a write runs out of space, it first deletes the stores' spare files, then shrinks their reserve files, and then
//! waits. Retrying is safe: the file system rejected the write, so the same bytes can be written to the same offset
//! again. A failed log sync is never retried.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};

use super::account::{Reservation, SpaceAccount};
use super::directory::{BLOCK_BYTES, File};
use super::files::{SEGMENT_PREFIX, StoreFiles, file_name};
use super::{IoContext, is_disk_full};
use crate::os::lock;
use crate::storage::store::StoreError;

pub(super) const RESERVE_FILE: &str = "reserve";

/// The last part of a reserve, usable only at startup. A restart needs one block if the slots record the last frame.
const STARTUP_RESERVE_BYTES: u64 = 16 * BLOCK_BYTES as u64;

/// One file system.
#[derive(Debug, Default)]
pub(super) struct Volume {
    pub(super) account: Mutex<SpaceAccount>,
    stores: Mutex<Vec<Weak<StoreFiles>>>,
    next_store_id: AtomicU64,
    /// Held during renames, deletes and allocations, so that a measurement counts each file exactly once.
    space_lock: Mutex<()>,
}

impl Volume {
    /// Returns the volume for a device. A process uses few volumes, so they are never freed.
    pub(super) fn for_device(device: u64) -> Arc<Self> {
        static VOLUMES: Mutex<BTreeMap<u64, Arc<Volume>>> = Mutex::new(BTreeMap::new());
        lock(&VOLUMES).entry(device).or_default().clone()
    }

    /// Creates and registers a store, passing its new ID to `new_store`.
    pub(super) fn register(&self, new_store: impl FnOnce(u64) -> StoreFiles) -> Arc<StoreFiles> {
        let files = Arc::new(new_store(self.next_store_id.fetch_add(1, Relaxed)));
        let mut stores = lock(&self.stores);
        stores.retain(|store| store.strong_count() > 0);
        stores.push(Arc::downgrade(&files));
        files
    }

    pub(super) fn with_space_lock<T>(&self, change: impl FnOnce() -> T) -> T {
        let _guard = lock(&self.space_lock);
        change()
    }

    fn open_stores(&self) -> Vec<Arc<StoreFiles>> {
        let stores = lock(&self.stores);
        stores.iter().filter_map(Weak::upgrade).filter(|store| !store.is_closed.load(Relaxed)).collect()
    }
}

impl StoreFiles {
    pub(super) fn with_account<T>(&self, access: impl FnOnce(&mut SpaceAccount) -> T) -> T {
        access(&mut lock(&self.volume.account))
    }

    pub(super) fn set_reservation(&self, change: impl FnOnce(&mut Reservation)) {
        self.with_account(|account| account.set_reservation(self.store_id, change));
    }

    /// The space reserved for the next startup.
    pub(super) fn startup_reserve_bytes(&self) -> u64 {
        STARTUP_RESERVE_BYTES.min(self.segment_bytes)
    }

    /// Measures the file system and the directories of all stores on it.
    pub(super) fn measure(&self) -> io::Result<()> {
        let stores = self.volume.open_stores();
        self.volume.with_space_lock(|| {
            // A directory that cannot be listed counts as another program's.
            let files = stores.iter().flat_map(|store| store.dir.list().unwrap_or_default());
            let store_bytes = files.map(|(_, length)| length).sum();
            let space = self.dir.space()?;
            self.with_account(|account| account.on_measured(space, store_bytes));
            Ok(())
        })
    }

    /// Whether this store is the one that measures the volume for all stores.
    pub(super) fn measures_volume(&self) -> bool {
        self.volume.open_stores().first().is_none_or(|first| first.store_id == self.store_id)
    }

    /// Resizes the reserve file to track the next snapshot's size, so that other programs cannot take that space.
    pub(super) fn maintain_reserve(&self) -> io::Result<()> {
        let staged_bytes = lock(&self.inventory).staged_bytes();
        let (next_snapshot, margin_share, allowance, margin) = self.with_account(|account| {
            (
                account.next_snapshot_bytes(self.store_id),
                account.margin_share(),
                account.spare_allowance(),
                account.margin(),
            )
        });
        let minimum = self.startup_reserve_bytes();
        let target = minimum + margin_share.min(self.segment_bytes) + next_snapshot.saturating_sub(staged_bytes);

        let mut reserve_bytes = lock(&self.reserve_bytes);
        if *reserve_bytes > target.saturating_add(allowance) {
            return self.resize_reserve(&mut reserve_bytes, target);
        }
        if *reserve_bytes >= target {
            return Ok(());
        }

        // Leave half of the margin free, except to reach the minimum.
        let free = self.dir.space()?.free;
        let affordable = *reserve_bytes + free.saturating_sub(margin / 2);
        let attainable_minimum = minimum.min(*reserve_bytes + free);
        let length = target.min(affordable).max(attainable_minimum);
        // If the file system cannot preallocate, the reserve exists only in the accounting.
        if length > *reserve_bytes && self.resize_reserve(&mut reserve_bytes, length).is_err() {
            let old_length = *reserve_bytes;
            let _ = self.resize_reserve(&mut reserve_bytes, old_length);
        }
        Ok(())
    }

    fn resize_reserve(&self, reserve_bytes: &mut u64, length: u64) -> io::Result<()> {
        self.volume.with_space_lock(|| {
            let file = self.dir.open(RESERVE_FILE, true)?;
            if length > *reserve_bytes { file.allocate(length) } else { file.truncate(length) }
        })?;
        *reserve_bytes = length;
        Ok(())
    }

    /// Frees up to `bytes` of the reserve. Returns whether it freed any.
    pub(super) fn shrink_reserve(&self, bytes: u64) -> io::Result<bool> {
        let minimum = if self.is_started.load(Relaxed) { self.startup_reserve_bytes() } else { 0 };
        let mut reserve_bytes = lock(&self.reserve_bytes);
        let length = reserve_bytes.saturating_sub(bytes.next_multiple_of(BLOCK_BYTES as u64)).max(minimum);
        if length >= *reserve_bytes {
            return Ok(false);
        }
        self.resize_reserve(&mut reserve_bytes, length)?;
        Ok(true)
    }

    /// Deletes the files that the store does not need. Returns whether there were any.
    fn delete_spares(&self) -> io::Result<bool> {
        let mut inventory = lock(&self.inventory);
        let mut names = std::mem::take(&mut inventory.trash);
        let obsolete = std::mem::take(&mut inventory.obsolete);
        for segment in obsolete.into_iter().chain(inventory.spares.drain(..)) {
            names.push(file_name(SEGMENT_PREFIX, segment.number));
        }
        drop(inventory);

        for name in &names {
            self.remove(name)?;
        }
        Ok(!names.is_empty())
    }

    /// Frees some space on the file system, trying this store before the others. Returns whether it freed any.
    fn reclaim_space(&self, bytes: u64) -> io::Result<bool> {
        self.measure()?;
        let mut stores = self.volume.open_stores();
        stores.sort_by_key(|store| store.store_id != self.store_id);
        for store in &stores {
            if store.delete_spares()? {
                return Ok(true);
            }
        }
        for store in &stores {
            if store.shrink_reserve(bytes)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes to a file, reclaiming spare files and reserves if the disk is full.
    pub(super) fn write_reclaiming(&self, file: &dyn File, offset: u64, bytes: &[u8]) -> io::Result<()> {
        // Terminates, because each iteration deletes files or shrinks a reserve.
        loop {
            match file.write(offset, bytes) {
                Err(error) if is_disk_full(&error) && self.reclaim_space(bytes.len() as u64)? => {}
                // Retry once: a maintenance thread may have been deleting a file concurrently.
                Err(error) if is_disk_full(&error) => return self.volume.with_space_lock(|| file.write(offset, bytes)),
                result => return result,
            }
        }
    }

    /// Retries `work` while the disk is full. Does not retry during startup or after the node has stopped.
    pub(super) fn retry_while_full<T>(&self, mut work: impl FnMut() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let is_stalled = &self.gauges.is_stalled;
        let mut result = work();
        while let Err(StoreError::Full(reason)) = &result
            && self.is_started.load(Relaxed)
            && !self.gauges.is_abandoned.load(Relaxed)
        {
            if !is_stalled.swap(true, Relaxed) {
                tracing::error!(error = reason, "the disk is full; writes are not acknowledged until space is freed");
            }
            self.dir.wait_for_space().context("waiting for", "room")?;
            self.measure().context("waiting for", "room")?;
            result = work();
        }
        if result.is_ok() && is_stalled.swap(false, Relaxed) {
            tracing::info!("the disk is writable again");
        }
        result
    }
}

impl Drop for StoreFiles {
    fn drop(&mut self) {
        self.with_account(|account| account.close(self.store_id));
    }
}
