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
use super::directory::{BLOCK, File};
use super::files::{Files, LOG, name};
use super::{IoContext, is_full};
use crate::os::lock;
use crate::storage::store::StoreError;

pub(super) const RESERVE: &str = "reserve";

/// The last part of a reserve, usable only at startup. A restart needs one block if the slots record the last frame.
const START_BYTES: u64 = 16 * BLOCK as u64;

/// One file system.
#[derive(Debug, Default)]
pub(super) struct Volume {
    pub(super) account: Mutex<SpaceAccount>,
    stores: Mutex<Vec<Weak<Files>>>,
    last_store: AtomicU64,
    /// Held during renames, deletes and allocations, so that a measurement counts each file exactly once.
    space_lock: Mutex<()>,
}

impl Volume {
    /// Returns the volume for a device. A process uses few volumes, so they are never freed.
    pub(super) fn of(device: u64) -> Arc<Self> {
        static VOLUMES: Mutex<BTreeMap<u64, Arc<Volume>>> = Mutex::new(BTreeMap::new());
        lock(&VOLUMES).entry(device).or_default().clone()
    }

    /// Creates and registers a store, passing its new ID to `make`.
    pub(super) fn join(&self, make: impl FnOnce(u64) -> Files) -> Arc<Files> {
        let files = Arc::new(make(self.last_store.fetch_add(1, Relaxed)));
        let mut stores = lock(&self.stores);
        stores.retain(|store| store.strong_count() > 0);
        stores.push(Arc::downgrade(&files));
        files
    }

    pub(super) fn with_space_lock<T>(&self, change: impl FnOnce() -> T) -> T {
        let _guard = lock(&self.space_lock);
        change()
    }

    fn stores(&self) -> Vec<Arc<Files>> {
        lock(&self.stores).iter().filter_map(Weak::upgrade).filter(|store| !store.closed.load(Relaxed)).collect()
    }
}

impl Files {
    pub(super) fn account<T>(&self, access: impl FnOnce(&mut SpaceAccount) -> T) -> T {
        access(&mut lock(&self.volume.account))
    }

    pub(super) fn set_reservation(&self, change: impl FnOnce(&mut Reservation)) {
        self.account(|account| account.set_reservation(self.number, change));
    }

    /// The space reserved for the next startup.
    pub(super) fn start_bytes(&self) -> u64 {
        START_BYTES.min(self.segment_bytes)
    }

    /// Measures the file system and the directories of all stores on it.
    pub(super) fn measure(&self) -> io::Result<()> {
        let stores = self.volume.stores();
        self.volume.with_space_lock(|| {
            // A directory that cannot be listed counts as another program's.
            let files = stores.iter().flat_map(|store| store.dir.list().unwrap_or_default());
            let store_bytes = files.map(|(_, length)| length).sum();
            let space = self.dir.space()?;
            self.account(|account| account.on_measured(space, store_bytes));
            Ok(())
        })
    }

    /// Whether this store's keeper is the one that measures the volume for all stores.
    pub(super) fn is_measurer(&self) -> bool {
        self.volume.stores().first().is_none_or(|first| first.number == self.number)
    }

    /// Resizes the reserve file to track the next snapshot's size, so that other programs cannot take that space.
    pub(super) fn hold_reserve(&self) -> io::Result<()> {
        let staged_bytes = lock(&self.inventory).staged_bytes();
        let (next_snapshot, share, allowance, margin) =
            self.account(|account| (account.next(self.number), account.share(), account.allowance(), account.margin()));
        let minimum = self.start_bytes();
        let target = minimum + share.min(self.segment_bytes) + next_snapshot.saturating_sub(staged_bytes);

        let mut reserved = lock(&self.reserve);
        if *reserved > target.saturating_add(allowance) {
            return self.resize_reserve(&mut reserved, target);
        }
        if *reserved >= target {
            return Ok(());
        }

        // Leave half of the margin free, except to reach the minimum.
        let free = self.dir.space()?.free;
        let affordable = *reserved + free.saturating_sub(margin / 2);
        let attainable_minimum = minimum.min(*reserved + free);
        let length = target.min(affordable).max(attainable_minimum);
        // If the file system cannot preallocate, the reserve exists only in the accounting.
        if length > *reserved && self.resize_reserve(&mut reserved, length).is_err() {
            let old_length = *reserved;
            let _ = self.resize_reserve(&mut reserved, old_length);
        }
        Ok(())
    }

    fn resize_reserve(&self, reserved: &mut u64, length: u64) -> io::Result<()> {
        self.volume.with_space_lock(|| {
            let file = self.dir.open(RESERVE, true)?;
            if length > *reserved { file.allocate(length) } else { file.truncate(length) }
        })?;
        *reserved = length;
        Ok(())
    }

    /// Frees up to `bytes` of the reserve. Returns whether it freed any.
    pub(super) fn release(&self, bytes: u64) -> io::Result<bool> {
        let minimum = if self.is_started.load(Relaxed) { self.start_bytes() } else { 0 };
        let mut reserved = lock(&self.reserve);
        let length = reserved.saturating_sub(bytes.next_multiple_of(BLOCK as u64)).max(minimum);
        if length >= *reserved {
            return Ok(false);
        }
        self.resize_reserve(&mut reserved, length)?;
        Ok(true)
    }

    /// Deletes the files that the store does not need. Returns whether there were any.
    fn delete_spares(&self) -> io::Result<bool> {
        let mut inventory = lock(&self.inventory);
        let mut names = std::mem::take(&mut inventory.trash);
        let obsolete = std::mem::take(&mut inventory.obsolete);
        names.extend(obsolete.into_iter().chain(inventory.spares.drain(..)).map(|segment| name(LOG, segment.number)));
        drop(inventory);
        for name in &names {
            self.remove(name)?;
        }
        Ok(!names.is_empty())
    }

    /// Frees some space on the file system, trying this store before the others. Returns whether it freed any.
    fn free_space(&self, bytes: u64) -> io::Result<bool> {
        self.measure()?;
        let mut stores = self.volume.stores();
        stores.sort_by_key(|store| store.number != self.number);
        for store in &stores {
            if store.delete_spares()? {
                return Ok(true);
            }
        }
        for store in &stores {
            if store.release(bytes)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes to a file, reclaiming spare files and reserves if the disk is full.
    pub(super) fn write(&self, file: &dyn File, offset: u64, bytes: &[u8]) -> io::Result<()> {
        // Terminates, because each iteration deletes files or shrinks a reserve.
        loop {
            match file.write(offset, bytes) {
                Err(error) if is_full(&error) && self.free_space(bytes.len() as u64)? => {}
                // Retry once: a keeper may have been deleting a file concurrently.
                Err(error) if is_full(&error) => return self.volume.with_space_lock(|| file.write(offset, bytes)),
                result => return result,
            }
        }
    }

    /// Retries `work` while the disk is full. Does not retry during startup or after the node has stopped.
    pub(super) fn retry_while_full<T>(&self, mut work: impl FnMut() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let stalled = &self.gauges.stalled;
        let mut result = work();
        while let Err(StoreError::Full(reason)) = &result
            && self.is_started.load(Relaxed)
            && !self.gauges.abandoned.load(Relaxed)
        {
            if !stalled.swap(true, Relaxed) {
                tracing::error!(error = reason, "the disk is full; writes are not acknowledged until space is freed");
            }
            self.dir.pause().context("waiting for", "room")?;
            self.measure().context("waiting for", "room")?;
            result = work();
        }
        if result.is_ok() && stalled.swap(false, Relaxed) {
            tracing::info!("the disk is writable again");
        }
        result
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        self.account(|account| account.close(self.number));
    }
}
