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

use super::directory::{BLOCK_BYTES, Directory, File, aligned_slice};
use super::files::{NumberedFile, SEGMENT_PREFIX, SNAPSHOT_PREFIX, Segment, file_name, numbered_files};
use super::frame::{ChecksumSeed, Frame, Position, SegmentFile, SnapshotFile};
use super::log::LogEnd;
use super::payloads::{RecoveredPayloads, Reference};
use super::repair::{Damage, as_raft};
use super::slots::Superblock;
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
    pub(super) depends_on: u64,
    /// The file that backs the image's snapshot, if the snapshot is too large to load.
    pub(super) stored_snapshot: Option<Arc<StoredSnapshot>>,
}

/// A snapshot's data, and its file if the data was not loaded.
type SnapshotData = (Blob, Option<Arc<StoredSnapshot>>);

#[derive(Clone, Copy)]
struct FrameEnd {
    segment_number: u64,
    offset: u64,
}

/// The state after the frames read so far.
#[derive(Default)]
struct Replay<H> {
    position: Position,
    /// `None` between a hole and the next full hard state.
    hard: Option<H>,
    /// Consecutive entries up to `position.last`.
    log: VecDeque<Arc<Entry>>,
    /// The last frame's `depends_on`.
    depends_on: u64,
    /// The lowest index of the last frame's entries.
    lowest_index: Option<LogIndex>,
    /// Where the last frame ends.
    end: Option<FrameEnd>,
    /// A description of the last hole.
    hole: Option<String>,
    /// A read error with no valid frame after it.
    read_error: Option<StoreError>,
}

/// Replays all segments and verifies the snapshot. An uncompressed snapshot of at least `large_snapshot_bytes` stays on
/// disk.
pub(super) fn recover<H: StorableState>(
    dir: &dyn Directory,
    listing: &[(String, u64)],
    superblock: &Superblock,
    large_snapshot_bytes: u64,
) -> Result<Recovered<H>, StoreError> {
    let mut replay = Replay::<H>::default();
    let mut segments = Vec::new();
    let mut buffer = Vec::new();
    for NumberedFile { number, length } in numbered_files(listing, SEGMENT_PREFIX) {
        let highest_index = replay.replay_segment(dir, superblock.secret, number, length, &mut buffer)?;
        segments.push(Segment { number, length, highest_index });
    }
    drop(buffer);
    if let Some(error) = replay.read_error {
        return Err(error);
    }

    let synced_frame = superblock.synced_frame.max(Watermark::read(dir, superblock.secret).unwrap_or(0));
    let lost_tail = StoreError::LostTail { found: replay.position.frame_number, synced: synced_frame };
    let FrameEnd { segment_number: last_segment_number, offset } = match replay.end {
        Some(end) if replay.position.frame_number >= synced_frame => end,
        _ => return Err(lost_tail),
    };

    let next_segment = find_intact_segment(&segments, replay.position.next_segment)?;
    let successor = if next_segment.number == last_segment_number { None } else { Some(next_segment) };
    let first_spare = segments.partition_point(|segment| segment.number <= last_segment_number);
    let mut spares = VecDeque::from(segments.split_off(first_spare));
    spares.retain(|spare| spare.number != next_segment.number);
    let segment = segments.pop().ok_or(lost_tail)?;

    // After a kill or a failed sync, the last frame may exist only in the page cache. Syncing again
    // may not persist it, so rewrite it.
    let (rewrite_from, depends_on) = if replay.position.frame_number > synced_frame {
        (replay.lowest_index.unwrap_or(LogIndex::MAX), replay.depends_on)
    } else {
        (LogIndex::MAX, replay.position.frame_number)
    };
    let end = LogEnd { earlier_segments: segments, segment, offset, successor, position: replay.position.clone() };
    let mut stored_snapshot = None;
    let image = replay.finish(dir, superblock, large_snapshot_bytes, &mut stored_snapshot);
    Ok(Recovered { image, end, spares, rewrite_from, depends_on, stored_snapshot })
}

/// Returns the segment that the last frame names, unless it was deleted or truncated. The lost frames may have held
/// votes, which no peer can restore.
fn find_intact_segment(segments: &[Segment], expected: SegmentFile) -> Result<Segment, StoreError> {
    let problem = match segments.iter().find(|segment| segment.number == expected.number) {
        Some(segment) if segment.length >= expected.length => return Ok(*segment),
        Some(segment) => format!("was truncated from {} to {} bytes", expected.length, segment.length),
        None => "is missing".into(),
    };
    Err(StoreError::Unusable(format!(
        "{} {problem}, so the end of the log may be lost",
        file_name(SEGMENT_PREFIX, expected.number)
    )))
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
        let name = file_name(SEGMENT_PREFIX, number);
        let seed = ChecksumSeed::new(secret, number);
        let file = dir.open(&name, false).context("opening", &name)?;
        let bytes = aligned_slice(buffer, length as usize);
        let mut read_error = None;

        // If the segment cannot be read at once, read it block by block, with zeros for the bad blocks.
        if file.read(0, bytes).is_err() {
            for (block, offset) in bytes.chunks_mut(BLOCK_BYTES).zip((0..).step_by(BLOCK_BYTES)) {
                if let Err(error) = file.read(offset as u64, block) {
                    block.fill(0);
                    read_error = Some((offset, io_error("reading", &name, &error)));
                }
            }
        }

        let mut offset = 0;
        let mut last_frame_end = 0;
        let mut highest_index = LogIndex::ZERO;
        let mut payloads = RecoveredPayloads::default();
        while offset < bytes.len() {
            let Some((body, frame_bytes)) = seed.decode_frame(&bytes[offset..]) else {
                offset += BLOCK_BYTES;
                continue;
            };
            let (mut frame, references) = decode_body::<H>(body).map_err(|_| {
                StoreError::Unusable(format!("{name} contains a frame of an unknown kind at byte {offset}"))
            })?;
            if frame.depends_on > self.position.frame_number {
                self.hole = Some(format!("frames are missing or damaged before byte {offset} of {name}"));
                self.hard = None;
                self.log.clear();
            }
            highest_index = frame.entries.iter().map(|entry| entry.index).fold(highest_index, Ord::max);
            if !payloads.resolve(&mut frame, &references) {
                // A payload was in a hole, so these entries are lost too.
                frame.entries = Entries::new();
                self.log.clear();
            }
            self.apply(frame);
            offset += frame_bytes;
            last_frame_end = offset;
            self.end = Some(FrameEnd { segment_number: number, offset: offset as u64 });
            self.read_error = None;
        }

        // An unreadable block before a valid frame is just a bad block. At the tail it may hide an acknowledged frame.
        if let Some((block_offset, error)) = read_error
            && block_offset >= last_frame_end
        {
            self.read_error = Some(error);
        }
        Ok(highest_index)
    }

    fn apply(&mut self, frame: Frame<H>) {
        self.depends_on = frame.depends_on;
        self.lowest_index = frame.entries.iter().map(|entry| entry.index).min();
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
        superblock: &Superblock,
        large_snapshot_bytes: u64,
        stored_snapshot: &mut Option<Arc<StoredSnapshot>>,
    ) -> Result<DiskImage<H>, StoreError> {
        let Position { incarnation, mut base, last, snapshot: snapshot_file, has_peers, .. } = self.position.clone();
        let cluster = superblock.identity.cluster;
        let node = superblock.identity.node;
        let raft_state = self.hard.as_ref().and_then(as_raft).cloned();
        let damage_error = |detail: String| match &raft_state {
            Some(raft_state) => StoreError::Damaged(Damage {
                detail,
                cluster,
                node,
                term: raft_state.current_term,
                vote: raft_state.voted_for,
                promise: raft_state.promise,
                last,
                has_peers,
            }),
            None => StoreError::Unusable(detail),
        };

        let snapshot = match snapshot_file.as_deref() {
            Some((meta, file)) => {
                let (data, backing_file) = read_snapshot(dir, file, large_snapshot_bytes)?.map_err(damage_error)?;
                *stored_snapshot = backing_file;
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
            _ => return Err(damage_error(self.hole.unwrap_or_else(|| "entries are missing".into()))),
        };
        let format = Some(Arc::new(StoreIdentity { cluster, node, members: superblock.members.clone() }));
        Ok(DiskImage { format, incarnation, hard, log: self.log.into(), base, snapshot })
    }
}

/// Decodes a frame, and the references after it if there are any.
fn decode_body<H: StorableState>(body: &[u8]) -> postcard::Result<(Frame<H>, Vec<Reference>)> {
    let (frame, after_frame) = postcard::take_from_bytes(body)?;
    let references = if after_frame.is_empty() { Vec::new() } else { postcard::from_bytes(after_frame)? };
    Ok((frame, references))
}

/// Loads a snapshot. The inner error describes a missing or corrupt file.
fn read_snapshot(
    dir: &dyn Directory,
    expected: &SnapshotFile,
    large_snapshot_bytes: u64,
) -> Result<Result<SnapshotData, String>, StoreError> {
    let name = file_name(SNAPSHOT_PREFIX, expected.number);
    let file = match dir.open(&name, false) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Err(format!("{name} is missing"))),
        file => file.context("opening", &name)?,
    };
    Ok(match verify_snapshot(file, &name, expected, large_snapshot_bytes) {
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
    large_snapshot_bytes: u64,
) -> io::Result<Option<SnapshotData>> {
    let length = expected.stored_bytes as usize;
    if !expected.is_compressed && expected.stored_bytes >= large_snapshot_bytes {
        let Some(stored_snapshot) = StoredSnapshot::verify(file, name.to_owned(), length, expected.checksum)? else {
            return Ok(None);
        };
        return Ok(Some((Blob::from_source(length, stored_snapshot.clone()), Some(stored_snapshot))));
    }
    let mut bytes = vec![0; length];
    file.read(0, &mut bytes)?;
    Ok(verify_and_decompress(bytes, expected).map(|data| (data.into(), None)))
}

/// Verifies a file's bytes, and decompresses them if necessary.
fn verify_and_decompress(bytes: Vec<u8>, expected: &SnapshotFile) -> Option<Vec<u8>> {
    if crc32c::crc32c(&bytes) != expected.checksum {
        return None;
    }
    if expected.is_compressed {
        lz4_flex::block::decompress(&bytes, expected.length as usize).ok()
    } else {
        Some(bytes)
    }
}
