//! Prepares a live stream's records for the timeline, and bounds their memory.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{Time, TimeDelta};

use crate::source::DeliverySizes;

/// The maximum growth of the page's heap since the stream began. It includes keyframes, captions and the nodes' logs.
pub(crate) const MAX_BYTES: usize = 64 << 20;
/// The heap must stay above `MAX_BYTES` while the stream delivers this many bytes. A seek or a search also allocates, and
/// must not evict the records that the user is reading.
pub(crate) const GRACE_WIRE_BYTES: usize = 1 << 20;
/// At least this share of the records is dropped at once, because each drop takes time in proportion to all of them.
const MIN_DROPPED_SHARE: f64 = 1.0 / 8.0;
/// The history keeps this many records even beyond `MAX_BYTES`, in case the nodes' logs take that much by themselves.
const MIN_RECORDS: u64 = 256;

/// Tracks the size and the latest time of the retained records.
#[derive(Default)]
pub(super) struct History {
    /// The smallest size of the heap so far. `None` before the first records.
    other_bytes: Option<usize>,
    /// The bytes that the stream has delivered since the heap was last within the budget, or records were dropped.
    excess_wire_bytes: usize,
    latest_time: Time,
    last_departure: Option<Time>,
}

impl History {
    /// Makes the times of the next records fit for drawing.
    pub(super) fn adjust_times(&mut self, records: &mut [Record]) {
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

    /// How many of the `record_count` retained records to drop after a delivery.
    pub(super) fn records_to_drop(&mut self, record_count: u64, sizes: DeliverySizes) -> usize {
        let DeliverySizes { wire_bytes, heap_bytes } = sizes;
        let other_bytes = self.other_bytes.map_or(heap_bytes, |other_bytes| other_bytes.min(heap_bytes));
        self.other_bytes = Some(other_bytes);
        let history_bytes = heap_bytes - other_bytes;
        self.excess_wire_bytes = if history_bytes > MAX_BYTES { self.excess_wire_bytes + wire_bytes } else { 0 };
        if self.excess_wire_bytes < GRACE_WIRE_BYTES {
            return 0;
        }
        self.excess_wire_bytes = 0;

        let excess_share = (history_bytes - MAX_BYTES) as f64 / history_bytes as f64;
        let count = (record_count as f64 * excess_share.max(MIN_DROPPED_SHARE)) as u64;
        count.min(record_count.saturating_sub(MIN_RECORDS)) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_stays_within_budget_beside_other_data() {
        const RECORD_BYTES: usize = 1_000;
        let mut history = History::default();
        let mut record_count = 0;
        let mut stream_beside = |other_bytes: usize| {
            for _ in 0..1_000 {
                record_count += 500;
                let sizes =
                    DeliverySizes { wire_bytes: 200_000, heap_bytes: other_bytes + record_count * RECORD_BYTES };
                record_count -= history.records_to_drop(record_count as u64, sizes);
            }
            record_count
        };
        let bytes = stream_beside(100 << 20) * RECORD_BYTES;
        assert!((MAX_BYTES * 3 / 4..MAX_BYTES * 9 / 8).contains(&bytes), "{bytes}");
        assert!(stream_beside(400 << 20) < 4_000);
    }

    #[test]
    fn reading_the_history_of_an_idle_cluster_does_not_evict_it() {
        let mut history = History::default();
        let mut heartbeat = |heap_bytes| history.records_to_drop(50_000, DeliverySizes { wire_bytes: 500, heap_bytes });
        heartbeat(0);
        for _ in 0..10 {
            for _ in 0..1_000 {
                assert_eq!(heartbeat(MAX_BYTES * 3 / 2), 0);
            }
            heartbeat(MAX_BYTES);
        }
    }
}
