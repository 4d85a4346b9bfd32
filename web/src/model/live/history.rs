//! Prepares a live stream's records for the timeline, and bounds their memory.

use std::collections::VecDeque;

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{Time, TimeDelta};

/// The maximum estimated size of the retained records.
pub(super) const MAX_BYTES: u64 = 384 << 20;
/// Records are dropped in segments of this size, because each drop takes time in proportion to the whole timeline.
const SEGMENT_BYTES: u64 = MAX_BYTES / 16;
/// The estimated size of a record without log entries, including its share of the keyframes.
const RECORD_BYTES: u64 = 640;
/// The estimated size of a log entry without its payload.
const ENTRY_BYTES: u64 = 128;

#[derive(Default)]
struct Segment {
    records: usize,
    bytes: u64,
}

#[derive(Default)]
pub(super) struct History {
    /// The full segments, oldest first.
    segments: VecDeque<Segment>,
    current: Segment,
    latest: Time,
    last_departure: Option<Time>,
}

impl History {
    /// Accounts for the next record, and delays it by a microsecond if it would end a flight of no duration. The relay
    /// gives a late record the time of its predecessor, and such a message could not be drawn.
    pub(super) fn push(&mut self, record: &mut Record) {
        self.latest = self.latest.max(record.at);
        if matches!(record.body, Body::Departed { .. } | Body::Asked { .. }) {
            self.last_departure = Some(self.latest);
        } else if matches!(record.body, Body::Delivered { .. }) && self.last_departure == Some(self.latest) {
            self.latest = self.latest + TimeDelta(1);
        }
        record.at = self.latest;

        self.current.records += 1;
        self.current.bytes += RECORD_BYTES + entry_bytes(record);
        if self.current.bytes >= SEGMENT_BYTES {
            self.segments.push_back(core::mem::take(&mut self.current));
        }
    }

    /// The time of the latest record.
    pub(super) fn latest(&self) -> Time {
        self.latest
    }

    /// Forgets the oldest records beyond `MAX_BYTES`, and returns their number.
    pub(super) fn evict(&mut self) -> usize {
        let mut bytes = self.segments.iter().map(|segment| segment.bytes).sum::<u64>() + self.current.bytes;
        let mut records = 0;
        while bytes > MAX_BYTES
            && let Some(oldest) = self.segments.pop_front()
        {
            bytes -= oldest.bytes;
            records += oldest.records;
        }
        records
    }
}

fn entry_bytes(record: &Record) -> u64 {
    /// A written entry is also held by the message that carried it, and by the views.
    const COPIES: u64 = 3;
    match &record.body {
        Body::WriteBegan(write) => {
            write.append.iter().map(|entry| COPIES * (ENTRY_BYTES + entry.payload.len() as u64)).sum()
        }
        Body::NodeState(state) => state.log.iter().map(|entry| ENTRY_BYTES + entry.payload.len() as u64).sum(),
        _ => 0,
    }
}
