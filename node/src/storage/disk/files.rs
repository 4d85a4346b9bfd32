//! The files beside the current segment: spare segments, snapshots and the reserve.
//!
//! The writer, the snapshot thread and the keeper thread share them. The keeper does all slow work, so that a write
//! never waits for it: it zeroes and recycles segments, deletes files, holds the reserve and updates the slots.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{Digest, LogIndex};

use super::folder::{BLOCK, File, Folder};
use super::frame::SnapshotFile;
use super::gauges::Gauges;
use super::slots::Slots;
use super::{Doing, io_error};
use crate::os::lock;
use crate::storage::store::StoreError;

pub(super) const LOG: &str = "log-";
pub(super) const SNAPSHOT: &str = "snapshot-";
const RESERVE: &str = "reserve";

/// A large file is synced after each piece of this size. A sync of the log waits for at most one piece.
const PIECE: usize = 512 << 10;
/// Most segments that wait for reuse. The keeper deletes the others.
const SPARES: usize = 4;
/// Most snapshot files that wait for a write to name them.
const STAGED: usize = 4;

/// The name of a segment or a snapshot.
pub(super) fn name(kind: &str, number: u64) -> String {
    format!("{kind}{number:010}")
}

/// The number and the length of each file of one kind, in order.
pub(super) fn numbered(listing: &[(String, u64)], kind: &str) -> Vec<(u64, u64)> {
    let parse = |(name, length): &(String, u64)| Some((name.strip_prefix(kind)?.parse().ok()?, *length));
    let mut files: Vec<_> = listing.iter().filter_map(parse).collect();
    files.sort_unstable();
    files
}

/// A segment's file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    pub(super) number: u64,
    pub(super) length: u64,
    /// The highest index of its entries. The segment is obsolete once the base reaches it.
    pub(super) highest: LogIndex,
}

/// What the threads hand to each other. No thread holds this lock during I/O.
#[derive(Default)]
pub(super) struct Shelf {
    /// Segments with a durable name and no frame, in order.
    pub(super) spares: VecDeque<Segment>,
    /// Segments that the log no longer needs.
    pub(super) obsolete: Vec<Segment>,
    /// Files to delete.
    pub(super) trash: Vec<String>,
    pub(super) last_segment: u64,
    pub(super) last_snapshot: u64,
    staged: Vec<(LogIndex, Digest, SnapshotFile)>,
    /// The first failure. The store accepts no write after it.
    failure: Option<StoreError>,
}

/// An open folder.
pub(super) struct Files {
    pub(super) folder: Arc<dyn Folder>,
    pub(super) gauges: Arc<Gauges>,
    pub(super) segment_bytes: u64,
    pub(super) shelf: Mutex<Shelf>,
    pub(super) slots: Mutex<Slots>,
    /// The number of the last synced frame.
    pub(super) synced: AtomicU64,
    pub(super) closed: AtomicBool,
    /// The length of the reserve's file.
    reserve: Mutex<u64>,
}

impl Files {
    pub(super) fn new(folder: Arc<dyn Folder>, gauges: Arc<Gauges>, slots: Slots, segment_bytes: u64) -> Self {
        gauges.format.store(slots.label.format, Relaxed);
        let listing = folder.list().unwrap_or_default();
        let reserve = listing.iter().find(|(name, _)| name == RESERVE).map_or(0, |(_, length)| *length);
        Self {
            folder,
            gauges,
            segment_bytes: segment_bytes.max(1).next_multiple_of(BLOCK as u64),
            shelf: Mutex::default(),
            synced: AtomicU64::new(slots.label.synced),
            slots: Mutex::new(slots),
            closed: AtomicBool::new(false),
            reserve: Mutex::new(reserve),
        }
    }

    /// Runs `work` unless the store has failed, and remembers a failure. A failed sync is never tried again.
    pub(super) fn guarded<T>(&self, work: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let failure = lock(&self.shelf).failure.clone();
        failure.map_or_else(work, Err).inspect_err(|error| {
            lock(&self.shelf).failure.get_or_insert_with(|| error.clone());
        })
    }

    /// Writes, and gives up the reserve if the disk is full.
    pub(super) fn write(&self, file: &dyn File, offset: u64, bytes: &[u8]) -> io::Result<()> {
        match file.write(offset, bytes) {
            Err(error) if is_full(&error) => {
                self.gauges.low.store(true, Relaxed);
                if std::mem::take(&mut *lock(&self.reserve)) > 0 {
                    self.folder.remove(RESERVE)?;
                }
                file.write(offset, bytes)
            }
            result => result,
        }
    }

    /// Makes a file durable under a temporary name, then renames it and syncs the folder.
    fn put<'a>(&self, name: &str, pieces: impl Iterator<Item = &'a [u8]>) -> io::Result<()> {
        let temporary = format!("{name}.tmp");
        let file = self.folder.open(&temporary, true)?;
        let written = pieces.zip((0..).step_by(PIECE)).try_for_each(|(piece, offset)| {
            if self.closed.load(Relaxed) {
                return Err(io::Error::other("the store is closed"));
            }
            self.write(&*file, offset, piece)?;
            file.sync()
        });
        if written.is_err() {
            let _ = self.folder.remove(&temporary);
        }
        written?;
        self.folder.rename(&temporary, name)?;
        self.folder.sync()
    }

    /// Writes a snapshot's file. A later write names it.
    pub(super) fn stage(&self, index: LogIndex, digest: Digest, data: &Bytes) -> Result<(), StoreError> {
        let file = self.write_snapshot(data)?;
        let mut shelf = lock(&self.shelf);
        shelf.staged.push((index, digest, file));
        if shelf.staged.len() > STAGED {
            let (_, _, oldest) = shelf.staged.remove(0);
            shelf.trash.push(name(SNAPSHOT, oldest.number));
        }
        Ok(())
    }

    /// The durable file of a snapshot: the staged one, or else a new one.
    pub(super) fn file_of(&self, snapshot: &Snapshot) -> Result<SnapshotFile, StoreError> {
        let (meta, mut found) = (&snapshot.meta, None);
        let mut shelf = lock(&self.shelf);
        for staged @ (index, digest, file) in std::mem::take(&mut shelf.staged) {
            if found.is_none() && (index, digest, file.length) == (meta.index, meta.digest, snapshot.data.len() as u64)
            {
                found = Some(file);
            } else if index <= meta.index {
                shelf.trash.push(name(SNAPSHOT, file.number));
            } else {
                shelf.staged.push(staged);
            }
        }
        drop(shelf);
        found.map_or_else(|| self.write_snapshot(&snapshot.data), Ok)
    }

    fn write_snapshot(&self, data: &[u8]) -> Result<SnapshotFile, StoreError> {
        let number = {
            let mut shelf = lock(&self.shelf);
            shelf.last_snapshot += 1;
            shelf.last_snapshot
        };
        let packed = (self.gauges.format.load(Relaxed) >= 2).then(|| lz4_flex::block::compress(data));
        let (bytes, name) = (packed.as_deref().unwrap_or(data), name(SNAPSHOT, number));
        self.put(&name, bytes.chunks(PIECE)).doing("writing", &name)?;
        let (stored, length) = (bytes.len() as u64, data.len() as u64);
        Ok(SnapshotFile { number, stored, length, checksum: crc32c::crc32c(bytes), compressed: packed.is_some() })
    }

    /// Records the last synced frame in the slots, if it is news.
    pub(super) fn prove(&self) -> Result<(), StoreError> {
        let mut slots = lock(&self.slots);
        self.guarded(|| {
            let synced = self.synced.load(Relaxed);
            if std::mem::replace(&mut slots.label.synced, synced) == synced { Ok(()) } else { slots.write() }
        })
    }

    /// One round of the keeper. A full disk delays the work; any other error stops the store.
    pub(super) fn tend(&self) -> Result<(), StoreError> {
        self.prove()?;
        self.guarded(|| match self.tidy().and_then(|()| self.hold_reserve()).and_then(|()| self.keep_a_spare()) {
            Err(error) if !is_full(&error) => Err(io_error("preparing", "the next segment", &error)),
            Ok(()) | Err(_) => Ok(()),
        })
    }

    /// Deletes the trash, and recycles or deletes obsolete segments.
    pub(super) fn tidy(&self) -> io::Result<()> {
        let trash = std::mem::take(&mut lock(&self.shelf).trash);
        trash.iter().try_for_each(|name| self.folder.remove(name))?;
        let obsolete = std::mem::take(&mut lock(&self.shelf).obsolete);
        for segment in obsolete {
            let (old, spares) = (name(LOG, segment.number), lock(&self.shelf).spares.len());
            if spares >= SPARES || segment.length < self.segment_bytes || self.gauges.low.load(Relaxed) && spares > 0 {
                self.folder.remove(&old)?;
                continue;
            }
            let number = self.next_segment();
            self.folder.rename(&old, &name(LOG, number))?;
            self.folder.sync()?;
            lock(&self.shelf).spares.push_back(Segment { number, highest: LogIndex::ZERO, ..segment });
        }
        Ok(())
    }

    /// Zeroes a segment unless one is spare. The first segments are small, so a new store starts at once.
    pub(super) fn keep_a_spare(&self) -> io::Result<()> {
        if !lock(&self.shelf).spares.is_empty() {
            return Ok(());
        }
        let number = self.next_segment();
        let length = self.segment_bytes.min(64 << 10 << (2 * number.min(16)));
        // Zeroing must not take the space of the snapshot that would free the log. Meanwhile the current segment grows.
        if number > 1 && self.folder.free_bytes()? < length {
            return Ok(());
        }
        let zeros = vec![0; PIECE.min(length as usize)];
        let pieces = (0..length).step_by(PIECE).map(|offset| &zeros[..PIECE.min((length - offset) as usize)]);
        self.put(&name(LOG, number), pieces)?;
        lock(&self.shelf).spares.push_back(Segment { number, length, highest: LogIndex::ZERO });
        Ok(())
    }

    fn next_segment(&self) -> u64 {
        let mut shelf = lock(&self.shelf);
        shelf.last_segment += 1;
        shelf.last_segment
    }

    /// Keeps room for two segments and a snapshot. A file holds one segment's and the snapshot's share against other
    /// programs.
    pub(super) fn hold_reserve(&self) -> io::Result<()> {
        let wanted = self.segment_bytes + self.gauges.snapshot_bytes.load(Relaxed);
        let mut held = lock(&self.reserve);
        let free = self.folder.free_bytes()?;
        let low = free < self.segment_bytes + wanted.saturating_sub(*held);
        self.gauges.free_bytes.store(free, Relaxed);
        self.gauges.low.store(low, Relaxed);
        // If the file system cannot allocate ahead, the reserve is only counted.
        if !low && *held < wanted && self.folder.open(RESERVE, true).and_then(|file| file.allocate(wanted)).is_ok() {
            *held = wanted;
        }
        Ok(())
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}
