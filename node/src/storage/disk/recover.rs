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
use std::io::{self, ErrorKind};
use std::sync::Arc;

use quorumscope_core::entry::{Entries, Entry};
use quorumscope_core::snapshot::{Blob, Snapshot};
use quorumscope_core::storage::{DiskImage, StoreIdentity};
use quorumscope_core::types::LogIndex;

use super::directory::{BLOCK, Directory, File, aligned};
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
    /// The first index that the start frame rewrites, or [`LogIndex::MAX`] if there is none.
    pub(super) rewrite_from: LogIndex,
    /// The last frame that the start frame depends on.
    pub(super) follows: u64,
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
    /// The last frame's `follows`.
    follows: u64,
    /// The lowest index of the last frame's entries.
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
    let mut replay = Replay::<H>::default();
    let mut segments = Vec::new();
    let mut buffer = Vec::new();
    for (number, length) in numbered(listing, LOG) {
        let highest = replay.replay_segment(dir, label.secret, number, length, &mut buffer)?;
        segments.push(Segment { number, length, highest });
    }
    drop(buffer);
    if let Some(error) = replay.unreadable {
        return Err(error);
    }

    let synced = label.synced.max(Watermark::read(dir, label.secret).unwrap_or(0));
    let lost_tail = StoreError::LostTail { found: replay.position.number, synced };
    let (current, offset) = match replay.end {
        Some(end) if replay.position.number >= synced => end,
        _ => return Err(lost_tail),
    };

    let next = find_intact(&segments, replay.position.next)?;
    let successor = if next.number == current { None } else { Some(next) };
    let first_spare = segments.partition_point(|segment| segment.number <= current);
    let mut spares = VecDeque::from(segments.split_off(first_spare));
    spares.retain(|spare| spare.number != next.number);
    let segment = segments.pop().ok_or(lost_tail)?;

    // After a kill or a failed sync, the last frame may exist only in the page cache. Syncing again
    // may not persist it, so rewrite it.
    let (rewrite_from, follows) = if replay.position.number > synced {
        (replay.lowest.unwrap_or(LogIndex::MAX), replay.follows)
    } else {
        (LogIndex::MAX, replay.position.number)
    };
    let end = LogEnd { earlier: segments, segment, offset, successor, position: replay.position.clone() };
    let mut stored = None;
    let image = replay.finish(dir, label, large_bytes, &mut stored);
    Ok(Recovered { image, end, spares, rewrite_from, follows, stored })
}

/// Returns the segment that the last frame names, unless it was deleted or truncated. The lost frames may have held
/// votes, which no peer can restore.
fn find_intact(segments: &[Segment], expected: SegmentFile) -> Result<Segment, StoreError> {
    let problem = match segments.iter().find(|segment| segment.number == expected.number) {
        Some(segment) if segment.length >= expected.length => return Ok(*segment),
        Some(segment) => format!("was truncated from {} to {} bytes", expected.length, segment.length),
        None => "is missing".into(),
    };
    Err(StoreError::Unusable(format!("{} {problem}, so the end of the log may be lost", name(LOG, expected.number))))
}

impl<H: StorableState> Replay<H> {
    /// Replays one segment. Returns the highest index of its entries.
    fn replay_segment(
        &mut self,
        dir: &dyn Directory,
        secret: u64,
        number: u64,
        length: u64,
        buffer: &mut Vec<u8>,
    ) -> Result<LogIndex, StoreError> {
        let name = name(LOG, number);
        let seed = Seed::new(secret, number);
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

        let mut offset = 0;
        let mut last_frame_end = 0;
        let mut highest = LogIndex::ZERO;
        let mut payloads = RecoveredPayloads::default();
        while offset < bytes.len() {
            let Some((body, frame_bytes)) = seed.unseal(&bytes[offset..]) else {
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
            offset += frame_bytes;
            last_frame_end = offset;
            self.end = Some((number, offset as u64));
            self.unreadable = None;
        }

        // An unreadable block before a valid frame is just a bad block. At the tail it may hide an acknowledged frame.
        if let Some((block_offset, error)) = unreadable
            && block_offset >= last_frame_end
        {
            self.unreadable = Some(error);
        }
        Ok(highest)
    }

    fn apply(&mut self, frame: Frame<H>) {
        self.follows = frame.follows;
        self.lowest = frame.entries.iter().map(|entry| entry.index).min();
        self.position = frame.position;
        if frame.hard.is_some() {
            self.hard = frame.hard;
        }
        if let Some(hard) = &mut self.hard {
            for change in frame.changes {
                hard.merge(change);
            }
        }
        for entry in frame.entries.shared() {
            self.truncate_after(entry.index.previous());
            self.log.push_back(entry);
        }
        self.truncate_after(self.position.last.index);
        self.compact_through(self.position.base.index);
    }

    /// Removes the entries after `index`. If the log does not reach `index`, a snapshot has replaced it.
    fn truncate_after(&mut self, index: LogIndex) {
        while self.log.back().is_some_and(|entry| entry.index != index) {
            self.log.pop_back();
        }
    }

    fn compact_through(&mut self, index: LogIndex) {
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
        let Position { incarnation, mut base, last, snapshot: snapshot_file, has_peers, .. } = self.position.clone();
        let cluster = label.identity.cluster;
        let node = label.identity.node;
        let raft = self.hard.as_ref().and_then(as_raft).cloned();
        let damaged = |detail: String| match &raft {
            Some(raft) => StoreError::Damaged(Damage {
                detail,
                cluster,
                node,
                term: raft.current_term,
                vote: raft.voted_for,
                promise: raft.promise,
                last,
                has_peers,
            }),
            None => StoreError::Unusable(detail),
        };

        let snapshot = match snapshot_file.as_deref() {
            Some((meta, file)) => {
                let (data, backing_file) = read_snapshot(dir, file, large_bytes)?.map_err(damaged)?;
                *stored = backing_file;
                Some(Arc::new(Snapshot { meta: meta.clone(), data }))
            }
            None => None,
        };

        // Raft and Paxos retain some entries covered by the snapshot, for slow followers. Losing those is harmless.
        let last_missing = LogIndex(last.index.0.saturating_sub(self.log.len() as u64));
        if last_missing > base.index
            && let Some(snapshot) = &snapshot
            && (last_missing..=last.index).contains(&snapshot.meta.index)
        {
            base = snapshot.meta.base();
            self.compact_through(base.index);
        }

        let hard = match self.hard {
            Some(hard) if last_missing <= base.index => hard,
            _ => return Err(damaged(self.hole.unwrap_or_else(|| "entries are missing".into()))),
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
    expected: &SnapshotFile,
    large_bytes: u64,
) -> Result<Result<SnapshotData, String>, StoreError> {
    let name = name(SNAPSHOT, expected.number);
    let file = match dir.open(&name, false) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Err(format!("{name} is missing"))),
        file => file.context("opening", &name)?,
    };
    Ok(match verify_snapshot(file, &name, expected, large_bytes) {
        Ok(Some(data)) => Ok(data),
        Ok(None) => Err(format!("{name} does not match its checksum")),
        Err(error) => Err(format!("{name} cannot be read ({error})")),
    })
}

/// Reads a snapshot file, and keeps its data in memory unless it is large. Returns `None` if the file is corrupt.
fn verify_snapshot(
    file: Box<dyn File>,
    name: &str,
    expected: &SnapshotFile,
    large_bytes: u64,
) -> io::Result<Option<SnapshotData>> {
    let length = expected.stored as usize;
    if !expected.compressed && expected.stored >= large_bytes {
        let Some(stored) = StoredSnapshot::verify(file, name.to_owned(), length, expected.checksum)? else {
            return Ok(None);
        };
        return Ok(Some((Blob::from_source(length, stored.clone()), Some(stored))));
    }
    let mut bytes = vec![0; length];
    file.read(0, &mut bytes)?;
    Ok(unpack(bytes, expected).map(|data| (data.into(), None)))
}

/// Verifies a file's bytes, and decompresses them if necessary.
fn unpack(bytes: Vec<u8>, expected: &SnapshotFile) -> Option<Vec<u8>> {
    if crc32c::crc32c(&bytes) != expected.checksum {
        return None;
    }
    if expected.compressed { lz4_flex::block::decompress(&bytes, expected.length as usize).ok() } else { Some(bytes) }
}
