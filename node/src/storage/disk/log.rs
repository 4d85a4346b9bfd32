//! Appends frames to the current segment.
//!
//! Only the hard state and the term of each index are kept in memory, not the entries or the snapshot data.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quorumscope_core::entry::{Entries, EntryKind};
use quorumscope_core::membership::Membership;
use quorumscope_core::snapshot::{LogBase, Snapshot};
use quorumscope_core::storage::{DiskImage, LogGap, Write};
use quorumscope_core::types::{LogIndex, NodeId, Term};

use super::directory::File;
use super::files::{SEGMENT_PREFIX, SNAPSHOT_PREFIX, Segment, StoreFiles, file_name};
use super::frame::{ChecksumSeed, Frame, Position};
use super::payloads::{REFERENCES_FORMAT, WrittenPayloads};
use super::repair::as_raft;
use super::watermark::{WATERMARK_FILE, Watermark};
use super::{IoContext, SYNCING, StorableState, is_disk_full};
use crate::os::lock;
use crate::storage::store::StoreError;

/// Write buffers larger than this are freed after use.
const MAX_BUFFER_BYTES: usize = 4 << 20;

/// The estimated state size that an entry adds on top of its payload.
const ENTRY_OVERHEAD_BYTES: u64 = 64;

/// The state may hold a second copy of this many bytes of recent changes, for watchers.
const HISTORY_BYTES: u64 = 4 << 20;

/// The number of hard state copies to reserve space for, if the protocol writes its hard state incrementally. A
/// Byzantine hard state contains the commands since the stable checkpoint, and both a view change and crash recovery
/// rewrite them.
const HARD_STATE_COPIES: u64 = 3;

/// The end of the log, where the next frame is written.
pub(super) struct LogEnd {
    /// Earlier segments that may still be needed, in order.
    pub(super) earlier_segments: Vec<Segment>,
    pub(super) segment: Segment,
    pub(super) offset: u64,
    /// The empty segment that the last frame names for the next one. Unlike a spare, it must not be deleted.
    pub(super) successor: Option<Segment>,
    /// The position recorded in the last frame.
    pub(super) position: Position,
}

pub(super) struct Log<H> {
    pub(super) files: Arc<StoreFiles>,
    /// Whether the maintenance thread has new work.
    pub(super) needs_maintenance: bool,
    file: Box<dyn File>,
    watermark: Watermark,
    secret: u64,
    node: NodeId,
    initial_members: Membership,
    /// The Raft memberships in the entries after the base, in order.
    memberships: Vec<(LogIndex, Membership)>,
    end: LogEnd,
    hard: H,
    /// The first entry of each term after the base.
    term_starts: Vec<LogBase>,
    buffer: Vec<u8>,
    /// For each frame since the snapshot, its last index and entry bytes.
    unsaved_frames: VecDeque<(LogIndex, u64)>,
    /// The sum of the bytes in `unsaved_frames`.
    unsaved_bytes: u64,
    /// The size of the full hard state in the segment's first frame.
    first_hard_state_bytes: u64,
    payloads: WrittenPayloads,
}

impl<H: StorableState> Log<H> {
    /// Writes a start frame, after which the log equals `image`. The frame contains the entries from index
    /// `rewrite_from` onward and depends on the frames up to `depends_on`.
    pub(super) fn start(
        files: Arc<StoreFiles>,
        end: LogEnd,
        image: &DiskImage<H>,
        rewrite_from: LogIndex,
        depends_on: u64,
    ) -> Result<Self, StoreError> {
        let superblock = lock(&files.slots).superblock.clone();
        let watermark = Watermark::open(&*files.dir, superblock.secret).context("opening", WATERMARK_FILE)?;
        let name = file_name(SEGMENT_PREFIX, end.segment.number);
        let file = files.dir.open(&name, false).context("opening", &name)?;
        let mut log = Self {
            files,
            needs_maintenance: false,
            file,
            watermark,
            secret: superblock.secret,
            node: superblock.identity.node,
            initial_members: superblock.members,
            memberships: Vec::new(),
            end,
            hard: image.hard.clone(),
            term_starts: Vec::new(),
            buffer: Vec::new(),
            unsaved_frames: VecDeque::new(),
            unsaved_bytes: 0,
            first_hard_state_bytes: 0,
            payloads: WrittenPayloads::default(),
        };

        let position = &mut log.end.position;
        position.incarnation = image.incarnation;
        position.base = image.base;
        position.last = image.base;
        log.track_entries(&image.log.iter().cloned().collect())?;
        if let Some(snapshot) = &image.snapshot {
            if let Some((_, file)) = log.end.position.snapshot.as_deref() {
                log.files.back_with_file(file, &snapshot.data)?;
            } else {
                log.set_snapshot(snapshot)?;
            }
        }
        for entry in &image.log {
            log.count_unsaved(&Arc::clone(entry).into());
        }

        // A Byzantine hard state contains whole batches. Avoid rewriting it, or a restart could fail on a full disk.
        let rewrites_frames = rewrite_from < LogIndex::MAX || depends_on < log.end.position.frame_number;
        let needs_full_hard_state = rewrites_frames || as_raft(&log.hard).is_some();
        let changes = if needs_full_hard_state { None } else { Some(Vec::new()) };
        let entries = image.log.iter().filter(|entry| entry.index >= rewrite_from).cloned().collect();
        log.roll_segment(false)?;
        log.append(depends_on, changes, entries)?;
        Ok(log)
    }

    /// Makes a batch durable as one frame.
    pub(super) fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError> {
        let mut changes = Vec::new();
        let mut replaced_files = Vec::new();
        let mut entries = Entries::new();
        for write in batch {
            self.compact_and_truncate(write)?;
            self.track_entries(&write.append)?;
            entries.append(write.append.clone());
            if let Some(hard) = &write.hard {
                self.hard.merge(hard.clone());
                changes.push(hard.clone());
            }
            if let Some(snapshot) = &write.snapshot
                && let Some(replaced_file) = self.set_snapshot(snapshot)?
            {
                replaced_files.push(replaced_file);
            }
        }
        self.count_unsaved(&entries);
        self.roll_segment(batch.iter().any(|write| write.snapshot.is_some()))?;

        // Raft's term and vote are in every frame, so they can be recovered from the frames after a hole.
        let changes = if as_raft(&self.hard).is_some() { None } else { Some(changes) };
        self.append(self.end.position.frame_number, changes, entries)?;

        if !replaced_files.is_empty() {
            lock(&self.files.inventory).trash.extend(replaced_files);
            self.needs_maintenance = true;
        }
        Ok(())
    }

    /// Adds entries to the size estimate of the next snapshot. Truncated entries count until a snapshot covers them.
    fn count_unsaved(&mut self, entries: &Entries) {
        let bytes: u64 = entries.iter().map(|entry| entry.payload.len() as u64 + ENTRY_OVERHEAD_BYTES).sum();
        if let Some(last) = entries.last() {
            self.unsaved_frames.push_back((last.index, bytes));
        }
        self.unsaved_bytes += bytes;
    }

    /// Points the position at a durable file for the snapshot. Returns the name of the file that it replaces.
    fn set_snapshot(&mut self, snapshot: &Snapshot) -> Result<Option<String>, StoreError> {
        let current = &mut self.end.position.snapshot;
        if let Some((meta, file)) = current.as_deref()
            && *meta == snapshot.meta
            && file.length == snapshot.data.len() as u64
        {
            self.files.back_with_file(file, &snapshot.data)?;
            return Ok(None);
        }

        let file = self.files.durable_file_for(snapshot)?;
        self.files.back_with_file(&file, &snapshot.data)?;
        let replaced = current.replace(Arc::new((snapshot.meta.clone(), file)));
        Ok(replaced.as_deref().map(|(_, old_file)| file_name(SNAPSHOT_PREFIX, old_file.number)))
    }

    /// Writes and syncs one frame. If `changes` is `None`, the frame contains the full hard state.
    fn append(&mut self, depends_on: u64, changes: Option<Vec<H>>, entries: Entries) -> Result<(), StoreError> {
        self.end.position.has_peers = self.membership().members().any(|member| member != self.node);
        let LogEnd { segment, offset, position, .. } = &mut self.end;
        position.frame_number += 1;
        position.next_segment = segment.file();
        segment.highest_index = entries.iter().map(|entry| entry.index).fold(segment.highest_index, Ord::max);

        // The first frame of a segment always has the full hard state.
        let (hard, changes) = match changes {
            Some(changes) if *offset > 0 => (None, changes),
            _ => (Some(self.hard.clone()), Vec::new()),
        };
        let payload_bytes = entries.iter().map(|entry| entry.payload.len() as u64).sum();
        let mut frame = Frame { depends_on, position: position.clone(), hard, changes, entries };
        let allows_references = self.files.gauges.format.load(Relaxed) >= REFERENCES_FORMAT;
        let references = if allows_references { self.payloads.deduplicate(&mut frame) } else { Vec::new() };

        let seed = ChecksumSeed::new(self.secret, segment.number);
        let encode = |frame: &Frame<H>, buffer| {
            if references.is_empty() {
                seed.encode_frame(frame, buffer)
            } else {
                seed.encode_frame(&(frame, &references), buffer)
            }
        };
        let mut bytes = encode(&frame, std::mem::take(&mut self.buffer))?;
        self.end.successor = self.choose_successor(self.end.offset + bytes.len() as u64)?;
        if let Some(successor) = self.end.successor {
            frame.position.next_segment = successor.file();
            bytes = encode(&frame, bytes)?;
        }

        let LogEnd { segment, offset, position, .. } = &mut self.end;
        let segment_error =
            |operation, error| super::io_error(operation, &file_name(SEGMENT_PREFIX, segment.number), &error);
        let write = || {
            self.files.write_reclaiming(&*self.file, *offset, &bytes).map_err(|error| segment_error("writing", error))
        };
        self.files.retry_while_full(write)?;
        self.file.sync().map_err(|error| segment_error(SYNCING, error))?;

        self.watermark.advance(position.frame_number)?;
        self.files.synced_frame.store(position.frame_number, Relaxed);
        *offset += bytes.len() as u64;
        if bytes.capacity() <= MAX_BUFFER_BYTES {
            self.buffer = bytes;
        }
        self.release_obsolete(payload_bytes);
        Ok(())
    }

    /// The latest Raft membership.
    fn membership(&self) -> &Membership {
        if let Some((_, members)) = self.memberships.last() {
            return members;
        }
        match self.end.position.snapshot.as_deref() {
            Some((meta, _)) => &meta.membership,
            None => &self.initial_members,
        }
    }

    /// Releases obsolete segments and updates the store's reservation. `payload_bytes` is the payload size of the last
    /// frame's entries.
    fn release_obsolete(&mut self, payload_bytes: u64) {
        let LogEnd { earlier_segments, segment, offset, successor, position } = &mut self.end;
        let files = &self.files;
        let (snapshot_index, snapshot_file_bytes, state_bytes) = match position.snapshot.as_deref() {
            Some((meta, file)) => (meta.index, file.stored_bytes, file.length),
            None => (LogIndex::ZERO, 0, 0),
        };

        // Entries covered by a snapshot are only kept for slow followers, and they are still in memory.
        let is_tight = files.with_account(|account| account.is_space_tight());
        let obsolete_through = if is_tight { snapshot_index.max(position.base.index) } else { position.base.index };
        let obsolete_count = earlier_segments.iter().take_while(|old| old.highest_index <= obsolete_through).count();
        if obsolete_count > 0 {
            lock(&files.inventory).obsolete.extend(earlier_segments.drain(..obsolete_count));
            self.needs_maintenance = true;
        }
        while let Some((_, bytes)) = self.unsaved_frames.pop_front_if(|(last, _)| *last <= snapshot_index) {
            self.unsaved_bytes -= bytes;
        }

        let earlier_bytes: u64 = earlier_segments.iter().map(|old| old.length).sum();
        let log_bytes = earlier_bytes + *offset;
        files.gauges.log_bytes.store(log_bytes, Relaxed);
        files.gauges.snapshot_bytes.store(snapshot_file_bytes, Relaxed);

        let successor_bytes = successor.map_or(0, |successor| successor.length);
        let all_segment_bytes = earlier_bytes + segment.length.max(*offset) + successor_bytes;
        let hard_state_bytes = if as_raft(&self.hard).is_some() { 0 } else { HARD_STATE_COPIES * self.unsaved_bytes };
        let measured_growth = files.gauges.checkpoint_bytes.load(Relaxed).saturating_sub(state_bytes);
        let estimated_growth = self.unsaved_bytes + self.unsaved_bytes.min(HISTORY_BYTES);
        files.set_reservation(|reservation| {
            reservation.live_bytes = all_segment_bytes + snapshot_file_bytes + files.startup_reserve_bytes();
            reservation.compactable_bytes = log_bytes + hard_state_bytes;
            reservation.next_snapshot_bytes =
                snapshot_file_bytes + measured_growth.max(estimated_growth) + hard_state_bytes;
            reservation.admitted_bytes = reservation.admitted_bytes.saturating_sub(payload_bytes);
        });
    }

    /// Takes a spare if a frame that ends at `frame_end` fills the segment. Without one, the segment grows instead.
    fn choose_successor(&self, frame_end: u64) -> Result<Option<Segment>, StoreError> {
        let LogEnd { segment, offset, .. } = &self.end;
        let files = &self.files;
        // Each segment starts with the full hard state. Do not let a large one fill segment after segment by itself.
        let is_filled = frame_end >= segment.length.min(files.segment_bytes).max(2 * self.first_hard_state_bytes);
        if !is_filled || lock(&files.inventory).spares.is_empty() {
            return Ok(None);
        }
        let (is_tight, allowance) = files.with_account(|account| (account.is_space_tight(), account.spare_allowance()));
        if is_tight && as_raft(&self.hard).is_none() {
            return Ok(None);
        }
        // A successor must never be deleted, but this frame may need the space of the spares.
        let growth = frame_end.saturating_sub(segment.length.max(*offset));
        if growth > files.dir.space().context("measuring", "free space")?.free {
            return Ok(None);
        }
        Ok(lock(&files.inventory).take_spare(segment.number, allowance))
    }

    /// Switches to the successor, if the last frame has named one.
    ///
    /// If space is tight, a frame that references a new snapshot also starts a segment, because only whole segments can
    /// be freed. No earlier frame names that segment, so only the watermark and the slots reveal its loss.
    fn roll_segment(&mut self, names_snapshot: bool) -> Result<(), StoreError> {
        let LogEnd { earlier_segments, segment, offset, successor, .. } = &mut self.end;
        let files = &self.files;
        let new_segment = if let Some(successor) = successor.take() {
            successor
        } else if names_snapshot && files.with_account(|account| account.is_space_tight()) {
            let allowance = files.with_account(|account| account.spare_allowance());
            let spare = lock(&files.inventory).take_spare(segment.number, allowance);
            let next_segment = match spare {
                Some(spare) => Ok(spare),
                None => files.create_empty_segment(),
            };
            match next_segment {
                Err(error) if is_disk_full(&error) => return Ok(()),
                result => result.context("creating", "a segment")?,
            }
        } else {
            return Ok(());
        };

        let name = file_name(SEGMENT_PREFIX, new_segment.number);
        self.file = files.dir.open(&name, false).context("opening", &name)?;
        earlier_segments.push(Segment { length: segment.length.max(*offset), ..*segment });
        *segment = new_segment;
        *offset = 0;
        self.needs_maintenance = true;
        self.first_hard_state_bytes = postcard::experimental::serialized_size(&self.hard).unwrap_or_default() as u64;
        Ok(())
    }

    /// Compacts and truncates as [`DiskImage::apply`] does.
    fn compact_and_truncate(&mut self, write: &Write<H>) -> Result<(), LogGap> {
        let Position { base, last, .. } = &mut self.end.position;
        if let Some(compact) = write.compact
            && compact != *base
        {
            if compact.index >= LogIndex::MAX {
                return Err(LogGap { expected: LogIndex::MAX, found: compact.index });
            }
            let is_inside_log = base.index < compact.index && compact.index <= last.index;
            if is_inside_log && term_at(&self.term_starts, compact.index) == Some(compact.term) {
                let started_terms = self.term_starts.partition_point(|term_start| term_start.index <= compact.index);
                self.term_starts.drain(..started_terms - 1);
            } else {
                self.term_starts.clear();
                *last = compact;
            }
            *base = compact;
        }
        if let Some(from) = write.truncate {
            let index = from.previous().min(last.index).max(base.index);
            self.term_starts.truncate(self.term_starts.partition_point(|term_start| term_start.index <= index));
            *last = LogBase { index, term: term_at(&self.term_starts, index).unwrap_or(base.term) };
        }
        self.memberships.retain(|(index, _)| base.index < *index && *index <= last.index);
        Ok(())
    }

    /// Advances the end of the log over `entries`, and records their terms and memberships.
    fn track_entries(&mut self, entries: &Entries) -> Result<(), LogGap> {
        let last = &mut self.end.position.last;
        for entry in entries.iter() {
            if entry.index != last.index.next() {
                return Err(LogGap { expected: last.index.next(), found: entry.index });
            }
            *last = LogBase { index: entry.index, term: entry.term };
            if self.term_starts.last().is_none_or(|term_start| term_start.term != entry.term) {
                self.term_starts.push(*last);
            }
            if entry.kind == EntryKind::Configuration
                && as_raft(&self.hard).is_some()
                && let Some(members) = Membership::decode(entry.payload)
            {
                self.memberships.push((entry.index, members));
            }
        }
        Ok(())
    }
}

/// The term of the entry at `index`, given the first entry of each term.
fn term_at(term_starts: &[LogBase], index: LogIndex) -> Option<Term> {
    let term_start = term_starts.iter().rfind(|term_start| term_start.index <= index)?;
    Some(term_start.term)
}
