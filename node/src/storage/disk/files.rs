//! The files beside the current segment: spare segments and snapshots.
//!
//! The writer, the snapshot thread and the keeper thread share them. The keeper does all slow work, so that a write
//! never waits for it: it zeroes and recycles segments, deletes files, holds the reserve and updates the slots.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use quorumscope_core::machine::stream::{Sink, collect, length_of};
use quorumscope_core::snapshot::{Blob, Snapshot};
use quorumscope_core::types::{Digest, LogIndex};

use super::folder::{BLOCK, Folder};
use super::frame::SnapshotFile;
use super::gauges::Gauges;
use super::slots::Slots;
use super::stored::{Outline, Stored};
use super::volume::{RESERVE, Volume};
use super::{DiskSettings, Doing, io_error, is_full};
use crate::os::lock;
use crate::storage::store::StoreError;

pub(super) const LOG: &str = "log-";
pub(super) const SNAPSHOT: &str = "snapshot-";

/// A large file is synced after each piece of this size. A sync of the log waits for at most one piece.
const PIECE: usize = 512 << 10;
/// Most segments that wait for reuse. The keeper deletes the others.
const SPARES: usize = 4;
/// A disk without slack gets segments of this size. They grow as they are written.
const SMALL_SEGMENT: u64 = 64 << 10;
/// Most snapshot files that wait for a write to name them.
const STAGED: usize = 4;
/// A large snapshot is not compressed if the disk has room for this many of its size.
const AMPLE: u64 = 4;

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

/// Takes the pieces of a file in order.
type Pieces<'a> = &'a mut dyn FnMut(&[u8]) -> io::Result<()>;

/// Passes on what `write` writes, in pieces of [`PIECE`] bytes, until one of them fails.
fn in_pieces(write: &dyn Fn(Sink<'_>), out: Pieces<'_>) -> io::Result<()> {
    let (mut piece, mut result) = (Vec::new(), Ok(()));
    write(&mut |mut bytes| {
        while result.is_ok() && piece.len() + bytes.len() > PIECE {
            let rest;
            (rest, bytes) = bytes.split_at(PIECE - piece.len());
            piece.extend_from_slice(rest);
            result = out(&piece);
            piece.clear();
        }
        if result.is_ok() {
            piece.extend_from_slice(bytes);
        }
    });
    result.and_then(|()| if piece.is_empty() { Ok(()) } else { out(&piece) })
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
    /// The bytes of the snapshots that are being written.
    staging: u64,
    /// The first failure. The store accepts no write after it.
    failure: Option<StoreError>,
}

impl Shelf {
    /// The bytes of the snapshots that have taken their room and have no name in the log yet.
    pub(super) fn placed_bytes(&self) -> u64 {
        self.staging + self.staged.iter().map(|(.., file)| file.stored).sum::<u64>()
    }

    /// Moves the spare segments beyond this many bytes to the trash.
    pub(super) fn limit_spares(&mut self, bytes: u64) {
        while self.spares.iter().map(|spare| spare.length).sum::<u64>() > bytes.max(SMALL_SEGMENT) {
            self.trash.extend(self.spares.pop_back().map(|spare| name(LOG, spare.number)));
        }
    }
}

/// An open folder.
pub(super) struct Files {
    pub(super) folder: Arc<dyn Folder>,
    pub(super) volume: Arc<Volume>,
    /// The store's number in the volume's account.
    pub(super) number: u64,
    pub(super) gauges: Arc<Gauges>,
    pub(super) segment_bytes: u64,
    /// A snapshot of this size stays only in its file.
    large_bytes: u64,
    pub(super) shelf: Mutex<Shelf>,
    pub(super) slots: Mutex<Slots>,
    /// The number of the last synced frame.
    pub(super) synced: AtomicU64,
    /// The secret, by which a shared log names this store. `None` if it has no such log.
    pub(super) shares_as: Option<u64>,
    pub(super) closed: AtomicBool,
    /// Whether the start is over.
    pub(super) runs: AtomicBool,
    /// The length of the reserve's file.
    pub(super) reserve: Mutex<u64>,
}

impl Files {
    pub(super) fn new(
        folder: Arc<dyn Folder>,
        (volume, number): (Arc<Volume>, u64),
        gauges: Arc<Gauges>,
        slots: Slots,
        settings: &DiskSettings,
    ) -> Self {
        gauges.format.store(slots.label.format, Relaxed);
        let listing = folder.list().unwrap_or_default();
        let reserve = listing.iter().find(|(name, _)| name == RESERVE).map_or(0, |(_, length)| *length);
        Self {
            folder,
            volume,
            number,
            gauges,
            segment_bytes: settings.segment_bytes.max(1).next_multiple_of(BLOCK as u64),
            large_bytes: settings.large_snapshot_bytes,
            shelf: Mutex::default(),
            synced: AtomicU64::new(slots.label.synced),
            shares_as: slots.label.shares.then_some(slots.label.secret),
            slots: Mutex::new(slots),
            closed: AtomicBool::new(false),
            runs: AtomicBool::new(false),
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

    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        self.volume.steadily(|| self.folder.remove(name))
    }

    /// Makes a file durable under a temporary name, then renames it and syncs the folder. Only a `needed` file may take
    /// the reserves.
    fn put(&self, name: &str, needed: bool, fill: impl FnOnce(Pieces<'_>) -> io::Result<()>) -> io::Result<()> {
        let temporary = format!("{name}.tmp");
        let file = self.folder.open(&temporary, true)?;
        let mut offset = 0;
        let written = fill(&mut |piece| {
            if self.closed.load(Relaxed) {
                return Err(io::Error::other("the store is closed"));
            }
            if needed { self.write(&*file, offset, piece) } else { file.write(offset, piece) }?;
            offset += piece.len() as u64;
            file.sync()
        });
        drop(file);
        let renamed = written.and_then(|()| self.volume.steadily(|| self.folder.rename(&temporary, name)));
        renamed.inspect_err(|_| drop(self.remove(&temporary)))?;
        self.folder.sync().inspect_err(|_| drop(self.remove(name)))
    }

    /// Writes a snapshot's file. A later write names it.
    pub(super) fn stage(
        self: &Arc<Self>,
        index: LogIndex,
        digest: Digest,
        write: &dyn Fn(Sink<'_>),
    ) -> Result<Blob, StoreError> {
        let length = length_of(write);
        let (file, data) = if self.streams(length) {
            let (file, outline) = self.write_snapshot(length, write, false)?;
            let stored = Stored::open(self, name(SNAPSHOT, file.number), outline);
            (file, stored.map(|stored| Blob::of(length as usize, stored)))
        } else {
            let data = collect(write);
            (self.write_small_snapshot(&data, false)?, Ok(data.into()))
        };
        let mut shelf = lock(&self.shelf);
        shelf.staged.push((index, digest, file));
        if shelf.staged.len() > STAGED {
            let (_, _, oldest) = shelf.staged.remove(0);
            shelf.trash.push(name(SNAPSHOT, oldest.number));
        }
        data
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
        let (data, length) = (&snapshot.data, snapshot.data.len() as u64);
        found.map(Ok).unwrap_or_else(|| match data.in_memory().filter(|_| !self.streams(length)) {
            Some(bytes) => self.write_small_snapshot(&bytes, true),
            None => self.write_snapshot(length, &|out| data.write_to(out), true).map(|(file, _)| file),
        })
    }

    /// Lets the file stand in for the memory of a large snapshot that has the same bytes.
    pub(super) fn stand_in(self: &Arc<Self>, file: &SnapshotFile, data: &Blob) -> Result<(), StoreError> {
        let is_large = !file.compressed && file.length >= self.large_bytes;
        let Some(bytes) = data.in_memory().filter(|_| is_large) else { return Ok(()) };
        let mut outline = Outline::default();
        outline.add(&bytes);
        if outline.checksum == file.checksum {
            data.keep_in(Stored::open(self, name(SNAPSHOT, file.number), outline)?);
        }
        Ok(())
    }

    /// Whether a snapshot goes to its file piece by piece. Compression needs all of it in memory, but saves scarce room.
    fn streams(&self, length: u64) -> bool {
        length >= self.large_bytes && self.account(|account| account.slack()) / AMPLE >= length
    }

    /// Writes a snapshot from memory, compressed if the format allows it.
    fn write_small_snapshot(&self, data: &[u8], waits: bool) -> Result<SnapshotFile, StoreError> {
        let packed = (self.gauges.format.load(Relaxed) >= 2).then(|| lz4_flex::block::compress(data));
        let bytes = packed.as_deref().unwrap_or(data);
        let (file, _) = self.write_snapshot(bytes.len() as u64, &|out| out(bytes), waits)?;
        Ok(SnapshotFile { length: data.len() as u64, compressed: packed.is_some(), ..file })
    }

    /// The log cannot go on without a snapshot that a write names, so that one `waits` for room.
    fn write_snapshot(
        &self,
        length: u64,
        write: &dyn Fn(Sink<'_>),
        waits: bool,
    ) -> Result<(SnapshotFile, Outline), StoreError> {
        let number = {
            let mut shelf = lock(&self.shelf);
            shelf.last_snapshot += 1;
            shelf.last_snapshot
        };
        let name = name(SNAPSHOT, number);
        let place = || self.place(&name, length, write).doing("writing", &name);
        let outline = if waits { self.patiently(place) } else { place() }?;
        Ok((SnapshotFile { number, stored: length, length, checksum: outline.checksum, compressed: false }, outline))
    }

    /// Writes a snapshot into the room of the reserve. A file that cannot fit is not begun, because it would stop the log.
    fn place(&self, file: &str, length: u64, write: &dyn Fn(Sink<'_>)) -> io::Result<Outline> {
        let fits = || self.account(|account| account.fits(length));
        lock(&self.shelf).staging += length;
        let put = || {
            if !fits() && !self.measure().map(|()| fits())? {
                return Err(io::ErrorKind::StorageFull.into());
            }
            if self.folder.space()?.free < length + self.account(|account| account.margin()) {
                self.release(length)?;
            }
            let mut outline = Outline::default();
            self.put(file, true, |store| {
                in_pieces(write, &mut |piece| {
                    outline.add(piece);
                    store(piece)
                })?;
                let is_whole = outline.length as u64 == length;
                if is_whole { Ok(()) } else { Err(io::Error::other("its source cannot be read")) }
            })?;
            Ok(outline)
        };
        let result = put();
        let refused = result.as_ref().is_err_and(is_full);
        self.claim(|claim| claim.refused = if refused { length } else { 0 });
        let mut shelf = lock(&self.shelf);
        shelf.staging -= length;
        if refused {
            // An earlier snapshot may never get its name. A write that does name it makes its file again.
            let staged = std::mem::take(&mut shelf.staged);
            shelf.trash.extend(staged.iter().map(|(.., file)| name(SNAPSHOT, file.number)));
        }
        result
    }

    /// Records the last synced frame in the slots, if it is news.
    pub(super) fn prove(&self) -> Result<(), StoreError> {
        let mut slots = lock(&self.slots);
        self.guarded(|| {
            let synced = self.synced.load(Relaxed);
            let proven = std::mem::replace(&mut slots.label.synced, synced);
            match if proven == synced { Ok(()) } else { slots.write() } {
                // A file system that copies on write needs room even here. The next round tries again.
                Err(StoreError::Full(_)) => slots.label.synced = proven,
                written => written?,
            }
            Ok(())
        })
    }

    /// One round of the keeper. A full disk delays the work; any other error stops the store.
    pub(super) fn tend(&self) -> Result<(), StoreError> {
        self.prove()?;
        let measure = || if self.measures() { self.measure() } else { Ok(()) };
        let chores = || self.tidy().and_then(|()| measure()).and_then(|()| self.hold_reserve());
        self.guarded(|| match chores().and_then(|()| self.keep_a_spare()) {
            Err(error) if !is_full(&error) => Err(io_error("preparing", "the next segment", &error)),
            Ok(()) | Err(_) => Ok(()),
        })
    }

    /// Deletes the trash, and recycles or deletes obsolete segments.
    pub(super) fn tidy(&self) -> io::Result<()> {
        let allowance = self.account(|account| account.allowance());
        lock(&self.shelf).limit_spares(allowance.saturating_mul(2));
        let trash = std::mem::take(&mut lock(&self.shelf).trash);
        trash.iter().try_for_each(|name| self.remove(name))?;
        let obsolete = std::mem::take(&mut lock(&self.shelf).obsolete);
        for segment in obsolete {
            let (old, spares) = (name(LOG, segment.number), lock(&self.shelf).spares.len());
            let is_affordable = segment.length.saturating_mul(spares as u64 + 1) <= allowance;
            if spares >= SPARES || segment.length < self.segment_bytes || !is_affordable {
                self.remove(&old)?;
                continue;
            }
            let number = self.next_segment();
            match self.volume.steadily(|| self.folder.rename(&old, &name(LOG, number))) {
                Err(error) if is_full(&error) => self.remove(&old)?,
                renamed => {
                    renamed.and_then(|()| self.folder.sync())?;
                    lock(&self.shelf).spares.push_back(Segment { number, highest: LogIndex::ZERO, ..segment });
                }
            }
        }
        Ok(())
    }

    /// Zeroes a segment unless one is spare. The first segments are small, so a new store starts at once.
    pub(super) fn keep_a_spare(&self) -> io::Result<()> {
        let shelf = lock(&self.shelf);
        let (has_one, last) = (!shelf.spares.is_empty(), shelf.last_segment);
        drop(shelf);
        // Zeroing must not take the space of the snapshot that would free the log. Meanwhile the current segment grows.
        let (allowance, margin) = self.account(|account| (account.allowance(), account.margin()));
        let affordable = if last == 0 { u64::MAX } else { SMALL_SEGMENT.max(allowance - allowance % SMALL_SEGMENT) };
        let length = self.segment_bytes.min(SMALL_SEGMENT << (2 * (last + 1).min(16))).min(affordable);
        if has_one || last > 0 && self.folder.space()?.free < length + margin / 2 {
            return Ok(());
        }
        let (number, zeros) = (self.next_segment(), vec![0; PIECE.min(length as usize)]);
        let pieces = (0..length).step_by(PIECE).map(|offset| &zeros[..PIECE.min((length - offset) as usize)]);
        self.put(&name(LOG, number), false, |store| pieces.into_iter().try_for_each(store))?;
        lock(&self.shelf).spares.push_back(Segment { number, length, highest: LogIndex::ZERO });
        Ok(())
    }

    /// Makes a segment without bytes, for a log that must leave its segment and has no spare one.
    pub(super) fn empty_segment(&self) -> io::Result<Segment> {
        let number = self.next_segment();
        self.folder.open(&name(LOG, number), true)?.sync()?;
        self.folder.sync()?;
        Ok(Segment { number, length: 0, highest: LogIndex::ZERO })
    }

    fn next_segment(&self) -> u64 {
        let mut shelf = lock(&self.shelf);
        shelf.last_segment += 1;
        shelf.last_segment
    }
}
