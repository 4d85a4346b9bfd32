//! The older records of a timeline, in compressed blocks.
//!
//! A block holds consecutive records in the wire format (postcard), compressed with LZ4. Its uncompressed summary has
//! the range of each kind of [`Key`] in it, so a search decodes only the blocks that may match. A cache holds the decoded
//! blocks that are in use. All positions here count from the start of the run, and include dropped records.

use core::cell::RefCell;
use core::fmt::Debug;
use core::ops::Range;
use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::event::Event;
use quorumscope_core::protocols::hybrid::rounds;
use quorumscope_core::protocols::{hotstuff, paxos, pbft, raft};
use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{LogIndex, NodeId, RecordId, Time};

use super::encoded::{EncodedRecords, encode_onto};

/// The maximum number of records in a block. Decoding one takes a small part of an animation frame.
const BLOCK_RECORDS: usize = 256;

/// A block ends early once its records take this many bytes before compression.
const BLOCK_BYTES: usize = 64 << 10;

/// The maximum number of decoded blocks.
const MAX_DECODED_BLOCKS: usize = 128;

/// A decoded block survives this many calls of [`Archive::release_unused`] without being read.
const MAX_IDLE_ROUNDS: u64 = 2;

/// A property by which a record can be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    /// The record has this ID.
    Id(RecordId),
    /// The record is the departure of the message that this record has sent. Duplicates do not count.
    Departure(RecordId),
    /// The record decides this entry.
    Decision(LogIndex),
    /// This node has emitted the record.
    Emitter(NodeId),
    /// The record reports that a node has rejected a candidate or a proposal.
    Rejection,
}

impl Key {
    fn all_of(record: &Record) -> impl Iterator<Item = Self> {
        [Some(Self::Id(record.id)), Self::of_body(&record.body), Self::of_emitter(record)].into_iter().flatten()
    }

    fn of_body(body: &Body) -> Option<Self> {
        match *body {
            Body::Departed { message, duplicate: false, .. } => Some(Self::Departure(message)),
            Body::Decided { index, .. } => Some(Self::Decision(index)),
            Body::Event(ref event) if is_rejection(event) => Some(Self::Rejection),
            _ => None,
        }
    }

    fn of_emitter(record: &Record) -> Option<Self> {
        // The sender emits a `Dropped` record, but with the receiver's node ID.
        if matches!(record.body, Body::Dropped { .. }) { None } else { record.node.map(Self::Emitter) }
    }

    pub(super) fn matches(self, record: &Record) -> bool {
        match self {
            Self::Id(id) => record.id == id,
            Self::Departure(_) | Self::Decision(_) | Self::Rejection => Self::of_body(&record.body) == Some(self),
            Self::Emitter(_) => Self::of_emitter(record) == Some(self),
        }
    }

    /// Splits the key into its series and its number in that series. The numbers in a block lie close together.
    fn split(self) -> (Series, u64) {
        match self {
            Self::Id(id) => (Series::Ids(id.origin), id.sequence),
            Self::Departure(id) => (Series::Departures(id.origin), id.sequence),
            Self::Decision(index) => (Series::Decisions, index.0),
            Self::Emitter(node) => (Series::Emitter(node), 0),
            Self::Rejection => (Series::Rejections, 0),
        }
    }
}

fn is_rejection(event: &Event) -> bool {
    match event {
        Event::Raft(event) => matches!(event, raft::Event::VoteDecided { rejection: Some(_), .. }),
        Event::Paxos(event) => matches!(event, paxos::Event::Rejected(..)),
        Event::Pbft(event) | Event::Opening(event) => {
            matches!(event, pbft::Event::NewViewRejected { .. } | pbft::Event::PrePrepareRejected { .. })
        }
        Event::HotStuff(event) => matches!(event, hotstuff::Event::VoteRejected { .. }),
        Event::Rounds(event) => matches!(event, rounds::Event::LinkRejected { .. }),
        Event::Hybrid(_) | Event::Evidence(_) | Event::Epoch(_) => false,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Series {
    Ids(NodeId),
    Departures(NodeId),
    Decisions,
    Emitter(NodeId),
    Rejections,
}

/// The lowest and the highest number of one series in a block.
#[derive(Clone, Copy, Debug)]
struct KeyRange {
    series: Series,
    min: u64,
    max: u64,
}

/// Storage for older records. [`CompressedBlocks`] is the only implementation. The trait keeps it, and the codecs of all
/// records, out of a wasm module that does not compress its timeline.
pub(super) trait Archive: Debug {
    /// Adds the record at `position` to the open block. `encoding` saves encoding the record, if the caller has it.
    /// Returns whether the block is complete. Only then do the other methods find its records.
    fn append(&mut self, position: u64, record: &Record, encoding: Option<&[u8]>) -> bool;

    /// Empties the open block.
    fn discard_open_block(&mut self);

    fn record(&self, position: u64) -> Option<Arc<Record>>;

    /// Calls `visit` with the records at `positions`, in order. Blocks that it reads in full do not enter the cache.
    fn scan(&self, positions: Range<u64>, visit: &mut dyn FnMut(&Record));

    /// The position of the first record after `time`, if there is one.
    fn first_after(&self, time: Time) -> Option<u64>;

    /// The position of the record with this ID.
    fn find(&self, id: RecordId, positions: Range<u64>) -> Option<u64>;

    /// The last of `positions` whose record has `key`.
    fn find_last(&self, key: Key, positions: Range<u64>) -> Option<u64>;

    /// The blocks that begin at or after `position`, and the positions that they cover. `None` if there is none.
    fn blocks_from(&self, position: u64) -> Option<(Range<u64>, Vec<CompressedRecords>)>;

    /// Removes the blocks that reach beyond `position`. Returns their records before it.
    fn truncate(&mut self, position: u64) -> Vec<Arc<Record>>;

    /// Removes the blocks that end at or before `position`.
    fn drop_before(&mut self, position: u64);

    /// Replaces the records at `positions` by `record`, which takes the last of these positions. The earlier records move
    /// up to it.
    fn replace(&mut self, positions: Range<u64>, record: &Record);

    /// A copy that shares the blocks.
    fn share(&self) -> Box<dyn Archive>;

    /// Exempts these positions from [`Self::release_unused`], until the next call.
    fn keep_decoded(&self, positions: Range<u64>);

    /// Frees the decoded blocks that have not been read recently.
    fn release_unused(&self);
}

impl Clone for Box<dyn Archive> {
    fn clone(&self) -> Self {
        self.share()
    }
}

#[derive(Debug, Default)]
pub(super) struct CompressedBlocks {
    /// Consecutive blocks, oldest first.
    blocks: VecDeque<Block>,
    open_block: OpenBlock,
    cache: RefCell<Cache>,
}

/// The records after the last block.
#[derive(Clone, Debug, Default)]
struct OpenBlock {
    record_count: usize,
    key_ranges: Vec<KeyRange>,
    bytes: Vec<u8>,
    /// The output buffer of the compression.
    compressed: Vec<u8>,
}

#[derive(Clone, Debug)]
struct Block {
    positions: Range<u64>,
    /// The time of the last record.
    end_time: Time,
    key_ranges: Box<[KeyRange]>,
    compressed: CompressedRecords,
}

#[derive(Debug, Default)]
struct Cache {
    /// The least recently used block comes first.
    blocks: Vec<DecodedBlock>,
    /// The number of calls of `release_unused`.
    round: u64,
    kept_positions: Range<u64>,
}

#[derive(Debug)]
struct DecodedBlock {
    positions: Range<u64>,
    records: Vec<Arc<Record>>,
    last_used_round: u64,
}

/// The contents of a block. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct CompressedRecords(Arc<[u8]>);

impl CompressedRecords {
    /// This cannot fail, because `append` has written the bytes. If it did, the records would merely be missing.
    pub(super) fn decompress(&self) -> EncodedRecords {
        EncodedRecords(lz4_flex::block::decompress_size_prepended(&self.0).unwrap_or_default().into())
    }
}

impl OpenBlock {
    fn push(&mut self, record: &Record, encoding: Option<&[u8]>) {
        match encoding {
            Some(encoding) => self.bytes.extend_from_slice(encoding),
            None => self.bytes = encode_onto(core::mem::take(&mut self.bytes), record),
        }
        for key in Key::all_of(record) {
            add_key(&mut self.key_ranges, key);
        }
        self.record_count += 1;
    }

    /// Compresses the records, which end at the position `end` and at the time `end_time`, and begins the next block.
    ///
    /// The buffers are reused. If they grew anew for each block, the blocks would lie between the holes that they leave.
    fn seal(&mut self, end: u64, end_time: Time) -> Block {
        let size_prefix = (self.bytes.len() as u32).to_le_bytes();
        self.compressed.resize(lz4_flex::block::get_maximum_output_size(self.bytes.len()), 0);
        let length =
            lz4_flex::block::compress_into(&self.bytes, &mut self.compressed).expect("the buffer has the maximum size");
        let block = Block {
            positions: end - self.record_count as u64..end,
            end_time,
            key_ranges: self.key_ranges.as_slice().into(),
            compressed: CompressedRecords(size_prefix.iter().chain(&self.compressed[..length]).copied().collect()),
        };
        self.record_count = 0;
        self.key_ranges.clear();
        self.bytes.clear();
        block
    }
}

impl Block {
    fn may_contain(&self, key: Key) -> bool {
        let (series, number) = key.split();
        self.key_ranges.iter().any(|range| range.series == series && (range.min..=range.max).contains(&number))
    }

    fn decode(&self) -> Vec<Arc<Record>> {
        self.compressed.decompress().iter().map(Arc::new).collect()
    }
}

impl DecodedBlock {
    fn find_last(&self, key: Key, positions: &Range<u64>) -> Option<u64> {
        let mut newest_first = self.records.iter().enumerate().rev();
        newest_first.find_map(|(offset, record)| {
            let position = self.positions.start + offset as u64;
            if key.matches(record) && positions.contains(&position) { Some(position) } else { None }
        })
    }
}

impl CompressedBlocks {
    fn block_at(&self, position: u64) -> Option<&Block> {
        let block = self.blocks.get(self.blocks.partition_point(|block| block.positions.end <= position))?;
        if block.positions.contains(&position) { Some(block) } else { None }
    }

    /// Calls `read` with the records of `block`, which it decodes if they are not cached.
    fn with_decoded<T>(&self, block: &Block, read: impl FnOnce(&DecodedBlock) -> T) -> T {
        let cache = &mut *self.cache.borrow_mut();
        let mut decoded = match cache.blocks.iter().rposition(|cached| cached.positions == block.positions) {
            Some(index) => cache.blocks.remove(index),
            None => {
                if cache.blocks.len() == MAX_DECODED_BLOCKS {
                    cache.blocks.remove(0);
                }
                DecodedBlock { positions: block.positions.clone(), records: block.decode(), last_used_round: 0 }
            }
        };
        decoded.last_used_round = cache.round;
        let result = read(&decoded);
        cache.blocks.push(decoded);
        result
    }
}

impl Archive for CompressedBlocks {
    fn append(&mut self, position: u64, record: &Record, encoding: Option<&[u8]>) -> bool {
        let open = &mut self.open_block;
        open.push(record, encoding);
        if open.record_count < BLOCK_RECORDS && open.bytes.len() < BLOCK_BYTES {
            return false;
        }
        self.blocks.push_back(open.seal(position + 1, record.at));
        true
    }

    fn discard_open_block(&mut self) {
        self.open_block = OpenBlock::default();
    }

    fn record(&self, position: u64) -> Option<Arc<Record>> {
        let block = self.block_at(position)?;
        let offset = (position - block.positions.start) as usize;
        self.with_decoded(block, |decoded| decoded.records.get(offset).cloned())
    }

    fn scan(&self, positions: Range<u64>, visit: &mut dyn FnMut(&Record)) {
        let mut position = positions.start;
        while position < positions.end
            && let Some(block) = self.block_at(position)
        {
            let part = position..positions.end.min(block.positions.end);
            position = part.end;
            let is_cached = self.cache.borrow().blocks.iter().any(|cached| cached.positions == block.positions);
            if part == block.positions && !is_cached {
                block.compressed.decompress().iter().for_each(|record| visit(&record));
            } else {
                part.filter_map(|position| self.record(position)).for_each(|record| visit(&record));
            }
        }
    }

    fn first_after(&self, time: Time) -> Option<u64> {
        let block = self.blocks.get(self.blocks.partition_point(|block| block.end_time <= time))?;
        let offset = self.with_decoded(block, |decoded| decoded.records.partition_point(|record| record.at <= time));
        Some(block.positions.start + offset as u64)
    }

    fn find(&self, id: RecordId, positions: Range<u64>) -> Option<u64> {
        // Most searches are for the cause of a record that has just been read, and need not pass all summaries.
        let key = Key::Id(id);
        let cached_block = self.cache.borrow().blocks.iter().rev().find_map(|cached| {
            let block = self.block_at(cached.positions.start)?;
            if block.may_contain(key) { Some(block) } else { None }
        });
        if let Some(block) = cached_block
            && let Some(position) = self.with_decoded(block, |decoded| decoded.find_last(key, &positions))
        {
            return Some(position);
        }
        self.find_last(key, positions)
    }

    fn find_last(&self, key: Key, positions: Range<u64>) -> Option<u64> {
        let block_count = self.blocks.partition_point(|block| block.positions.start < positions.end);
        let blocks = self.blocks.range(..block_count).rev().take_while(|block| block.positions.end > positions.start);
        let mut candidates = blocks.filter(|block| block.may_contain(key));
        candidates.find_map(|block| self.with_decoded(block, |decoded| decoded.find_last(key, &positions)))
    }

    fn blocks_from(&self, position: u64) -> Option<(Range<u64>, Vec<CompressedRecords>)> {
        let first = self.blocks.partition_point(|block| block.positions.start < position);
        let positions = self.blocks.get(first)?.positions.start..self.blocks.back()?.positions.end;
        Some((positions, self.blocks.range(first..).map(|block| block.compressed.clone()).collect()))
    }

    fn truncate(&mut self, position: u64) -> Vec<Arc<Record>> {
        let mut kept_records = Vec::new();
        if let Some(block) = self.block_at(position) {
            kept_records = block.decode();
            kept_records.truncate((position - block.positions.start) as usize);
        }
        self.blocks.truncate(self.blocks.partition_point(|block| block.positions.end <= position));
        self.cache.get_mut().blocks.retain(|cached| cached.positions.end <= position);
        kept_records
    }

    fn drop_before(&mut self, position: u64) {
        self.blocks.drain(..self.blocks.partition_point(|block| block.positions.end <= position));
        self.cache.get_mut().blocks.retain(|cached| cached.positions.end > position);
    }

    fn replace(&mut self, positions: Range<u64>, record: &Record) {
        let first = self.blocks.partition_point(|block| block.positions.end <= positions.start);
        let end = self.blocks.partition_point(|block| block.positions.start < positions.end);
        let Some((first_block, last_block)) = self.blocks.get(first).zip(self.blocks.get(end.wrapping_sub(1))) else {
            return;
        };

        // The blocks at both ends keep some of their records, and become one.
        let mut joined = OpenBlock::default();
        let mut end_time = record.at;
        self.scan(first_block.positions.start..positions.start, &mut |earlier| joined.push(earlier, None));
        joined.push(record, None);
        self.scan(positions.end..last_block.positions.end, &mut |later| {
            joined.push(later, None);
            end_time = later.at;
        });
        let joined = joined.seal(last_block.positions.end, end_time);

        self.blocks.drain(first..end);
        let shift = positions.end - positions.start - 1;
        for block in self.blocks.range_mut(..first) {
            block.positions = block.positions.start + shift..block.positions.end + shift;
        }
        self.blocks.insert(first, joined);
        self.cache.get_mut().blocks.clear();
    }

    fn share(&self) -> Box<dyn Archive> {
        Box::new(Self { blocks: self.blocks.clone(), open_block: self.open_block.clone(), cache: RefCell::default() })
    }

    fn keep_decoded(&self, positions: Range<u64>) {
        self.cache.borrow_mut().kept_positions = positions;
    }

    fn release_unused(&self) {
        let Cache { blocks, round, kept_positions } = &mut *self.cache.borrow_mut();
        *round += 1;
        blocks.retain(|cached| {
            let is_kept = cached.positions.start < kept_positions.end && kept_positions.start < cached.positions.end;
            is_kept || *round - cached.last_used_round <= MAX_IDLE_ROUNDS
        });
    }
}

fn add_key(ranges: &mut Vec<KeyRange>, key: Key) {
    let (series, number) = key.split();
    match ranges.iter_mut().find(|range| range.series == series) {
        Some(range) => {
            range.min = range.min.min(number);
            range.max = range.max.max(number);
        }
        None => ranges.push(KeyRange { series, min: number, max: number }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timeline::tests::record;

    /// An archive of `count` records, each with a text of `text_bytes`.
    fn archive_of(count: u64, text_bytes: usize) -> CompressedBlocks {
        let mut archive = CompressedBlocks::default();
        for position in 0..count {
            archive.append(position, &record(position, Body::Halted { fault: "x".repeat(text_bytes) }), None);
        }
        archive
    }

    #[test]
    fn cache_is_bounded_and_keeps_only_blocks_in_use() {
        let count = (2 * MAX_DECODED_BLOCKS * BLOCK_RECORDS) as u64;
        let archive = archive_of(count, 0);
        for position in 0..count {
            assert_eq!(archive.record(position).unwrap().id.sequence, position);
        }
        assert_eq!(archive.cache.borrow().blocks.len(), MAX_DECODED_BLOCKS);

        archive.keep_decoded(count - 1..count);
        for _ in 0..=MAX_IDLE_ROUNDS {
            archive.record(0);
            archive.release_unused();
        }
        let ends: Vec<_> = archive.cache.borrow().blocks.iter().map(|cached| cached.positions.end).collect();
        assert_eq!(ends, [count, BLOCK_RECORDS as u64]);
    }

    #[test]
    fn scan_caches_only_blocks_that_it_reads_in_part() {
        let count = 10 * BLOCK_RECORDS as u64;
        let archive = archive_of(count, 0);
        let mut visited = Vec::new();
        archive.scan(1..count - 1, &mut |record| visited.push(record.id.sequence));
        assert_eq!(visited, Vec::from_iter(1..count - 1));
        assert_eq!(archive.cache.borrow().blocks.len(), 2);
    }

    #[test]
    fn large_records_get_small_blocks() {
        let archive = archive_of(10, BLOCK_BYTES / 2);
        assert_eq!(archive.blocks.len(), 5);
        assert_eq!(archive.find(RecordId { origin: NodeId(0), sequence: 7 }, 0..10), Some(7));
        assert_eq!(archive.cache.borrow().blocks.len(), 1, "a search decodes no other block");
    }
}
