//! Prepares a live stream's records for the timeline, and bounds their memory.

use std::collections::VecDeque;

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{Time, TimeDelta};

/// The maximum estimated size of the retained records.
pub(super) const MAX_BYTES: u64 = 384 << 20;
/// Records are dropped in segments of this size, because each drop takes time in proportion to the whole timeline.
const SEGMENT_BYTES: u64 = MAX_BYTES / 16;
/// The estimated fixed size of a record, including its share of the keyframes.
const RECORD_BYTES: u64 = 400;
/// The estimated ratio of the size of a record's contents to their size on the wire.
const WIRE_TO_MEMORY_RATIO: u64 = 4;

/// The count and estimated size of consecutive records that are dropped together.
#[derive(Default)]
struct Segment {
    records: usize,
    bytes: u64,
}

/// Tracks the size and the latest time of the retained records.
#[derive(Default)]
pub(super) struct History {
    /// The full segments, oldest first.
    segments: VecDeque<Segment>,
    open_segment: Segment,
    latest_time: Time,
    last_departure: Option<Time>,
}

impl History {
    /// Accounts for the next records, whose frames had `wire_bytes` in total.
    pub(super) fn push(&mut self, records: &mut [Record], wire_bytes: usize) {
        self.open_segment.records += records.len();
        self.open_segment.bytes += RECORD_BYTES * records.len() as u64 + WIRE_TO_MEMORY_RATIO * wire_bytes as u64;
        // Evaluations expand far more than other contents.
        for evaluation in records.iter().flat_map(|record| &record.evaluations) {
            let operand_bytes = size_of_val(evaluation.operands.as_slice());
            self.open_segment.bytes += (size_of_val(evaluation) + operand_bytes) as u64;
        }

        if self.open_segment.bytes >= SEGMENT_BYTES {
            self.segments.push_back(core::mem::take(&mut self.open_segment));
        }
        for record in records {
            self.adjust_time(record);
        }
    }

    /// Delays a record by a microsecond if it would end a flight of no duration, which could not be drawn. The relay
    /// causes such flights, because it gives a late record the time of its predecessor.
    fn adjust_time(&mut self, record: &mut Record) {
        self.latest_time = self.latest_time.max(record.at);
        if matches!(record.body, Body::Departed { .. } | Body::RequestSent { .. }) {
            self.last_departure = Some(self.latest_time);
        } else if matches!(record.body, Body::Delivered { .. }) && self.last_departure == Some(self.latest_time) {
            self.latest_time = self.latest_time + TimeDelta(1);
        }
        record.at = self.latest_time;
    }

    /// The time of the latest record.
    pub(super) fn latest_time(&self) -> Time {
        self.latest_time
    }

    /// Forgets the oldest records beyond `MAX_BYTES`, and returns their number.
    pub(super) fn evict(&mut self) -> usize {
        let full_segment_bytes: u64 = self.segments.iter().map(|segment| segment.bytes).sum();
        let mut retained_bytes = full_segment_bytes + self.open_segment.bytes;
        let mut evicted_records = 0;
        while retained_bytes > MAX_BYTES
            && let Some(oldest) = self.segments.pop_front()
        {
            retained_bytes -= oldest.bytes;
            evicted_records += oldest.records;
        }
        evicted_records
    }
}
