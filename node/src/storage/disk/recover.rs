//! Recovers a store from its directory, distinguishing torn writes from corruption. Never writes.
//!
//! A frame is written only after the previous one is synced. A missing frame followed by a valid one is therefore a
//! hole. A log has lost its tail if it ends before the frame recorded in the watermark or the slots. It may also have
//! if the segment that its last frame names is missing or too short, which no power loss causes. Any other invalid
//! tail is a torn write.
//!
//! A hole may have contained a truncation, so it invalidates all earlier entries. This is harmless if a snapshot covers
//! them. Deleted segments leave such holes too.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;

use quorumscope_core::entry::{Entries, Entry};
use quorumscope_core::snapshot::{Blob, Snapshot};
use quorumscope_core::storage::{DiskImage, StoreIdentity};
use quorumscope_core::types::LogIndex;

use super::directory::{BLOCK, Directory, aligned};
use super::files::{LOG, SNAPSHOT, Segment, name, numbered};
use super::frame::{Frame, Position, Seed, SegmentFile, SnapshotFile};
use super::log::LogEnd;
use super::payloads::{RecoveredPayloads, Reference};
use super::repair::{Damage, as_raft};
use super::slots::SlotData;
use super::stored::StoredSnapshot;
use super::watermark::Watermark;
use super::{IoContext, StorableState, io_error};
use crate::storage::store::StoreError;

/// The result of recovery.
pub(super) struct Recovered<H> {
    /// The recovered contents, or the reason that they are incomplete.
    pub(super) image: Result<DiskImage<H>, StoreError>,
    pub(super) end: LogEnd,
    /// The segments after the last frame, except for the successor.
    pub(super) spares: VecDeque<Segment>,
    /// For the start frame: the first index to rewrite, and the last frame that it depends on.
    pub(super) repeat: (LogIndex, u64),
    /// The file that backs the image's snapshot, if the snapshot is too large to load.
    pub(super) stored: Option<Arc<StoredSnapshot>>,
}

/// A snapshot's data, and its file if the data was not loaded.
type SnapshotData = (Blob, Option<Arc<StoredSnapshot>>);

/// The state after the frames read so far.
#[derive(Default)]
struct Replay<H> {
    position: Position,
    /// `None` between a hole and the next full hard state.
    hard: Option<H>,
    /// Consecutive entries up to `position.last`.
    log: VecDeque<Arc<Entry>>,
    /// The last frame's `follows`, and the lowest index of its entries.
    follows: u64,
    lowest: Option<LogIndex>,
    /// The last frame's segment number and end offset.
    end: Option<(u64, u64)>,
    /// A description of the last hole.
    hole: Option<String>,
    /// A read error with no valid frame after it.
    unreadable: Option<StoreError>,
}

/// Replays all segments and verifies the snapshot. An uncompressed snapshot of at least `large_bytes` stays on disk.
pub(super) fn recover<H: StorableState>(
    dir: &dyn Directory,
    listing: &[(String, u64)],
    label: &SlotData,
    large_bytes: u64,
) -> Result<Recovered<H>, StoreError> {
    let (mut replay, mut segments, mut buffer) = (Replay::<H>::default(), Vec::new(), Vec::new());
    for (number, length) in numbered(listing, LOG) {
        let highest = replay.segment(dir, label.secret, number, length, &mut buffer)?;
        segments.push(Segment { number, length, highest });
    }
    drop(buffer);
    if let Some(error) = replay.unreadable {
        return Err(error);
    }
    let synced = label.synced.max(Watermark::read(dir, label.secret).unwrap_or(0));
    let lost = StoreError::LostTail { found: replay.position.number, synced };
    let Some((current, offset)) = replay.end.filter(|_| replay.position.number >= synced) else {
        return Err(lost);
    };
    let next = find_intact(&segments, replay.position.next)?;
    let successor = (next.number != current).then_some(next);
    let mut spares = VecDeque::from(segments.split_off(segments.partition_point(|segment| segment.number <= current)));
    spares.retain(|spare| spare.number != next.number);
    let segment = segments.pop().ok_or(lost)?;
    // After a kill or a failed sync, the last frame may exist only in the page cache. Syncing again
    // may not persist it, so rewrite it.
    let repeat = if replay.position.number > synced {
        (replay.lowest.unwrap_or(LogIndex::MAX), replay.follows)
    } else {
        (LogIndex::MAX, replay.position.number)
    };
    let end = LogEnd { earlier: segments, segment, offset, successor, position: replay.position.clone() };
    let mut stored = None;
    let image = replay.finish(dir, label, large_bytes, &mut stored);
    Ok(Recovered { image, end, spares, repeat, stored })
}

/// Returns the segment that the last frame names, unless it was deleted or truncated. The lost frames may have held
/// votes, which no peer can restore.
fn find_intact(segments: &[Segment], named: SegmentFile) -> Result<Segment, StoreError> {
    let problem = match segments.iter().find(|segment| segment.number == named.number) {
        Some(segment) if segment.length >= named.length => return Ok(*segment),
        Some(segment) => format!("was truncated from {} to {} bytes", named.length, segment.length),
        None => "is missing".into(),
    };
    Err(StoreError::Unusable(format!("{} {problem}, so the end of the log may be lost", name(LOG, named.number))))
}

impl<H: StorableState> Replay<H> {
    /// Replays one segment. Returns the highest index of its entries.
    fn segment(
        &mut self,
        dir: &dyn Directory,
        secret: u64,
        number: u64,
        length: u64,
        buffer: &mut Vec<u8>,
    ) -> Result<LogIndex, StoreError> {
        let (name, seed) = (name(LOG, number), Seed::new(secret, number));
        let file = dir.open(&name, false).context("opening", &name)?;
        let bytes = aligned(buffer, length as usize);
        let mut unreadable = None;
        if file.read(0, bytes).is_err() {
            for (block, offset) in bytes.chunks_mut(BLOCK).zip((0..).step_by(BLOCK)) {
                if let Err(error) = file.read(offset as u64, block) {
                    block.fill(0);
                    unreadable = Some((offset, io_error("reading", &name, &error)));
                }
            }
        }
        let (mut offset, mut behind_last, mut highest) = (0, 0, LogIndex::ZERO);
        let mut payloads = RecoveredPayloads::default();
        while let Some(rest) = bytes.get(offset..).filter(|rest| !rest.is_empty()) {
            let Some((body, blocks)) = seed.unseal(rest) else {
                offset += BLOCK;
                continue;
            };
            let (mut frame, references) = decode::<H>(body).map_err(|_| {
                StoreError::Unusable(format!("{name} contains a frame of an unknown kind at byte {offset}"))
            })?;
            if frame.follows > self.position.number {
                self.hole = Some(format!("frames are missing or damaged before byte {offset} of {name}"));
                self.hard = None;
                self.log.clear();
            }
            highest = frame.entries.iter().map(|entry| entry.index).fold(highest, Ord::max);
            if !payloads.resolve(&mut frame, &references) {
                // A payload was in a hole, so these entries are lost too.
                frame.entries = Entries::new();
                self.log.clear();
            }
            self.apply(frame);
            offset += blocks;
            (behind_last, self.end, self.unreadable) = (offset, Some((number, offset as u64)), None);
        }
        // An unreadable block before a valid frame is just a bad block. At the tail it may hide an acknowledged frame.
        if let Some((_, error)) = unreadable.filter(|(offset, _)| *offset >= behind_last) {
            self.unreadable = Some(error);
        }
        Ok(highest)
    }

    fn apply(&mut self, frame: Frame<H>) {
        (self.follows, self.lowest) = (frame.follows, frame.entries.iter().map(|entry| entry.index).min());
        self.position = frame.position;
        self.hard = frame.hard.or(self.hard.take());
        if let Some(hard) = &mut self.hard {
            frame.changes.into_iter().for_each(|change| hard.merge(change));
        }
        for entry in frame.entries.shared() {
            self.end_at(entry.index.previous());
            self.log.push_back(entry);
        }
        self.end_at(self.position.last.index);
        self.begin_after(self.position.base.index);
    }

    /// Removes the entries after `index`. If the log does not reach `index`, a snapshot has replaced it.
    fn end_at(&mut self, index: LogIndex) {
        while self.log.back().is_some_and(|entry| entry.index != index) {
            self.log.pop_back();
        }
    }

    fn begin_after(&mut self, index: LogIndex) {
        while self.log.front().is_some_and(|entry| entry.index <= index) {
            self.log.pop_front();
        }
    }

    fn finish(
        mut self,
        dir: &dyn Directory,
        label: &SlotData,
        large_bytes: u64,
        stored: &mut Option<Arc<StoredSnapshot>>,
    ) -> Result<DiskImage<H>, StoreError> {
        let Position { incarnation, mut base, last, snapshot: named, has_peers, .. } = self.position.clone();
        let (cluster, node) = (label.identity.cluster, label.identity.node);
        let raft = self.hard.as_ref().and_then(as_raft).cloned();
        let damaged = |what: String| match &raft {
            Some(raft) => StoreError::Damaged(Damage {
                detail: what,
                cluster,
                node,
                term: raft.current_term,
                vote: raft.voted_for,
                promise: raft.promise,
                last,
                has_peers,
            }),
            None => StoreError::Unusable(what),
        };
        let snapshot = match named.as_deref() {
            Some((meta, file)) => {
                let data;
                (data, *stored) = read_snapshot(dir, file, large_bytes)?.map_err(damaged)?;
                Some(Arc::new(Snapshot { meta: meta.clone(), data }))
            }
            None => None,
        };
        // Raft and Paxos retain some entries covered by the snapshot, for slow followers. Losing those is harmless.
        let missing = LogIndex(last.index.0.saturating_sub(self.log.len() as u64));
        if let Some(snapshot) = snapshot.as_ref().filter(|_| missing > base.index)
            && (missing..=last.index).contains(&snapshot.meta.index)
        {
            base = snapshot.meta.base();
            self.begin_after(base.index);
        }
        let Some(hard) = self.hard.filter(|_| missing <= base.index) else {
            return Err(damaged(self.hole.unwrap_or_else(|| "entries are missing".into())));
        };
        let format = Some(Arc::new(StoreIdentity { cluster, node, members: label.members.clone() }));
        Ok(DiskImage { format, incarnation, hard, log: self.log.into(), base, snapshot })
    }
}

/// Decodes a frame, and the references after it if there are any.
fn decode<H: StorableState>(body: &[u8]) -> postcard::Result<(Frame<H>, Vec<Reference>)> {
    let (frame, rest) = postcard::take_from_bytes(body)?;
    let references = if rest.is_empty() { Vec::new() } else { postcard::from_bytes(rest)? };
    Ok((frame, references))
}

/// Loads a snapshot. The inner error describes a missing or corrupt file.
fn read_snapshot(
    dir: &dyn Directory,
    described: &SnapshotFile,
    large_bytes: u64,
) -> Result<Result<SnapshotData, String>, StoreError> {
    let name = name(SNAPSHOT, described.number);
    let file = match dir.open(&name, false) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Err(format!("{name} is missing"))),
        file => file.context("opening", &name)?,
    };
    let length = described.stored as usize;
    let read = if !described.compressed && described.stored >= large_bytes {
        let stored = StoredSnapshot::verify(file, name.clone(), length, described.checksum);
        stored.map(|stored| stored.map(|stored| (Blob::of(length, stored.clone()), Some(stored))))
    } else {
        let mut bytes = vec![0; length];
        file.read(0, &mut bytes).map(|()| unpack(bytes, described).map(|data| (data.into(), None)))
    };
    Ok(match read {
        Ok(data) => data.ok_or_else(|| format!("{name} does not match its checksum")),
        Err(error) => Err(format!("{name} cannot be read ({error})")),
    })
}

/// Verifies a file's bytes, and decompresses them if necessary.
fn unpack(bytes: Vec<u8>, described: &SnapshotFile) -> Option<Vec<u8>> {
    match (crc32c::crc32c(&bytes) == described.checksum, described.compressed) {
        (true, true) => lz4_flex::block::decompress(&bytes, described.length as usize).ok(),
        (true, false) => Some(bytes),
        (false, _) => None,
    }
}
