//! A room's stream of records, as compressed blocks that all viewers share.
//!
//! Records are only meaningful relative to earlier state. So the relay regularly requests the state of all nodes in a
//! *resync round*, and the first response begins a new segment, at which a viewer can start. The stream keeps the newest
//! segments, and the older ones that [`Segments`] considers important. Read `viewer` next.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use quorumscope_core::record::{Body, Importance, Record, Segments};
use quorumscope_core::types::{MonoTime, RecordId, Time, TimeDelta};
use quorumscope_core::wire::{BlockWriter, RELAY};

/// A block ends once its records take this many bytes before compression.
const BLOCK_BYTES: usize = 64 << 10;

/// A round is due after this many records, or after this many compressed bytes.
const SEGMENT_RECORDS: u64 = 16_384;
const SEGMENT_BYTES: usize = 2 << 20;

/// The most compressed bytes of all segments.
const MAX_BYTES: usize = 24 << 20;

/// A routine segment is evicted once this many records follow it: about two minutes of an idle three-node cluster.
const UNBROKEN_RECORDS: u64 = 4 * SEGMENT_RECORDS;

/// A viewer may start this many bytes before the present, apart from the nodes' states.
const ENTRY_BYTES: usize = 128 << 10;

/// The least time between two rounds that viewers cause, and the time after which an unanswered round is repeated.
const ROUND_INTERVAL: TimeDelta = TimeDelta::from_secs(1);
const ROUND_TIMEOUT: TimeDelta = TimeDelta::from_secs(5);

/// The records of the relay that can belong to one position, in their order.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place {
    /// The `Began` record with which one viewer starts.
    Header,
    /// The symptoms that one viewer may lack.
    Symptoms,
    /// One viewer's `Gap`, which starts at the position.
    Gap,
    /// The stream's own record.
    Stream,
}

const PLACE_COUNT: u64 = Place::Stream as u64 + 1;

/// Creates a record of the relay. Its ID follows from its position, so IDs increase in every viewer's history.
pub(crate) fn relay_record(position: u64, place: Place, at: Time, body: Body) -> Record {
    let id = RecordId { origin: RELAY, sequence: PLACE_COUNT * position + place as u64 };
    Record { id, cause: None, at, node: None, mono: MonoTime(0), body, evaluations: Vec::new() }
}

/// The position to which the relay's record `id` belongs.
pub(crate) fn position_of(id: RecordId) -> u64 {
    id.sequence / PLACE_COUNT
}

/// Consecutive records of one segment.
#[derive(Clone, Debug)]
pub(crate) struct Block {
    pub(crate) positions: Range<u64>,
    /// The time of the first record.
    pub(crate) start: Time,
    /// The relay's time when the block became available.
    pub(crate) sealed_at: Time,
    pub(crate) segment: RecordId,
    pub(crate) begins_segment: bool,
    /// Whether a node restates its state in this block.
    pub(crate) has_state: bool,
    pub(crate) bytes: Bytes,
}

#[derive(Debug)]
pub(crate) struct Stream {
    /// The retained blocks, oldest first.
    blocks: VecDeque<Block>,
    total_bytes: usize,
    /// The block that is being written, without its bytes.
    open_block: Option<Block>,
    writer: BlockWriter,
    segments: Segments,
    /// The compressed bytes of the newest segment.
    segment_bytes: usize,
    /// The positions of all records so far, including the evicted ones.
    positions: Range<u64>,
    last_time: Time,
    /// The number and the start of the latest round.
    round: (u64, Time),
    /// The latest round that has a response.
    answered_round: u64,
}

impl Stream {
    /// Creates a stream whose positions are not those of any earlier stream, if `first_position` is large enough.
    pub(crate) fn new(first_position: u64) -> Self {
        Self {
            blocks: VecDeque::new(),
            total_bytes: 0,
            open_block: None,
            writer: BlockWriter::default(),
            segments: Segments::default(),
            segment_bytes: 0,
            positions: first_position..first_position,
            last_time: Time(0),
            round: (0, Time(0)),
            answered_round: 0,
        }
    }

    /// The positions of all records so far, including the evicted ones.
    pub(crate) fn positions(&self) -> Range<u64> {
        self.positions.clone()
    }

    /// The time of the newest record; 0 if there is none.
    pub(crate) fn last_time(&self) -> Time {
        self.last_time
    }

    /// Appends a record. The first one must begin a segment.
    pub(crate) fn push(&mut self, record: &Record, now: Time) {
        let begins_segment = matches!(record.body, Body::SegmentBegan { .. });
        if begins_segment {
            self.seal_block(now);
            self.segment_bytes = 0;
        }
        self.segments.observe(record);
        let segment = self.segments.list().last().map(|segment| segment.id).unwrap_or_default();
        let position = self.positions.end;
        let block = self.open_block.get_or_insert(Block {
            positions: position..position,
            start: record.at,
            sealed_at: now,
            segment,
            begins_segment,
            has_state: false,
            bytes: Bytes::new(),
        });
        block.positions.end += 1;
        block.has_state |= matches!(record.body, Body::NodeState(_));
        self.writer.push(record);
        self.positions.end += 1;
        self.last_time = record.at;
        if self.writer.encoded_bytes() >= BLOCK_BYTES {
            self.seal_block(now);
        }
    }

    /// Makes the newest records available to viewers.
    pub(crate) fn seal_block(&mut self, now: Time) {
        let Some(block) = self.open_block.take() else { return };
        let bytes = self.writer.finish();
        self.total_bytes += bytes.len();
        if !block.has_state {
            self.segment_bytes += bytes.len();
        }
        self.blocks.push_back(Block { sealed_at: now, bytes, ..block });
        while let Some(index) = self.segment_to_evict() {
            let evicted = self.segments.remove(index).id;
            self.blocks.retain(|block| block.segment != evicted);
            self.total_bytes = self.blocks.iter().map(|block| block.bytes.len()).sum();
        }
    }

    fn segment_to_evict(&self) -> Option<usize> {
        if self.total_bytes > MAX_BYTES {
            return self.segments.next_to_evict();
        }
        // Each late viewer loads all segments, so routine ones go even if there is memory for them.
        let segments = self.segments.list();
        let oldest = segments.iter().position(|segment| segment.importance == Importance::Routine)?;
        let newer_count: u64 = segments[oldest + 1..].iter().map(|segment| segment.record_count).sum();
        if newer_count >= UNBROKEN_RECORDS { Some(oldest) } else { None }
    }

    /// Whether the newest segment is long enough.
    pub(crate) fn is_round_due(&self) -> bool {
        let is_long = self.segments.list().last().is_some_and(|segment| segment.record_count >= SEGMENT_RECORDS);
        is_long || self.segment_bytes >= SEGMENT_BYTES
    }

    /// Starts a round and returns its number, unless the last one is still open. A round that viewers have requested
    /// must also keep its distance from the last one.
    pub(crate) fn begin_round(&mut self, now: Time) -> Option<u64> {
        let (number, began) = self.round;
        let is_too_soon = number > 0 && now - began < ROUND_INTERVAL && !self.is_round_due();
        if is_too_soon || (self.answered_round < number && now - began < ROUND_TIMEOUT) {
            return None;
        }
        self.round = (number + 1, now);
        Some(number + 1)
    }

    /// Returns whether this is the first response to a round, which must begin a segment. On slow links, that round
    /// may have been repeated in the meantime.
    pub(crate) fn on_response(&mut self, round: u64) -> bool {
        let is_first = (self.answered_round + 1..=self.round.0).contains(&round);
        if is_first {
            self.answered_round = round;
        }
        is_first
    }

    /// The retained blocks that end after `position`, oldest first.
    pub(crate) fn blocks_from(&self, position: u64) -> impl DoubleEndedIterator<Item = &Block> {
        self.blocks.range(self.blocks.partition_point(|block| block.positions.end <= position)..)
    }

    /// Whether the segment of `block` is retained for an incident.
    pub(crate) fn is_important(&self, block: &Block) -> bool {
        let mut segments = self.segments.list().iter();
        segments.any(|segment| segment.id == block.segment && segment.importance > Importance::Routine)
    }

    /// The oldest block from which a viewer reaches the present quickly. It begins a segment, or it is at `position`.
    /// `None` means that the viewer needs a new segment.
    ///
    /// A segment stays eligible until it has more records than states. So however many viewers there are, the rounds
    /// that they cause at most double the stream.
    pub(crate) fn entry_point(&self, position: u64) -> Option<&Block> {
        let mut entry = None;
        let mut bytes = 0;
        let mut state_bytes = 0;
        let mut next_position = None;
        for block in self.blocks_from(position).rev() {
            if next_position.replace(block.positions.start).is_some_and(|next| next != block.positions.end) {
                break;
            }
            if block.has_state && entry.is_none() {
                state_bytes += block.bytes.len();
            } else {
                bytes += block.bytes.len();
            }
            let is_start = block.begins_segment || block.positions.start == position;
            let limit = if entry.is_none() { ENTRY_BYTES.max(state_bytes) } else { ENTRY_BYTES };
            if is_start && bytes > limit {
                break;
            }
            if is_start {
                entry = Some(block);
            }
        }
        entry
    }
}
