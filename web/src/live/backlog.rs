//! Merges a live stream's batches, and holds them back while the page is behind the stream.
//!
//! Each delivery redraws the page. If that takes longer than the interval between batches, the page falls further and
//! further behind. So a late page reads on without drawing.

use quorumscope_core::record::Record;
use quorumscope_core::types::{RecordId, Time};

use crate::source::{DeliverySizes, Response, StreamedRecords};

/// A batch that arrives later than this is held back, in milliseconds.
const MAX_LAG_MS: f64 = 500.0;

/// How long a punctual batch waits for others, in milliseconds.
const MERGE_MS: i32 = 40;

/// The longest time without a delivery, in milliseconds.
const MAX_HOLD_MS: f64 = 5_000.0;

/// The most records that are held back.
const MAX_RECORDS: usize = 16_384;

/// The most bytes that are held back, as sent on the wire.
const MAX_BYTES: usize = 2 << 20;

/// When to deliver the backlog.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Delivery {
    Now,
    /// After at most this many milliseconds.
    After(i32),
    /// An earlier batch has set the time.
    Scheduled,
}

#[derive(Default)]
pub(super) struct Backlog {
    /// The records of the present.
    records: StreamedRecords,
    /// The records that fill gaps, with the ID of each gap and whether it is complete.
    fills: Vec<(RecordId, StreamedRecords, bool)>,
    record_count: usize,
    wire_bytes: usize,
    /// The size of the heap without these records, which take ten times the memory until the timeline compresses them.
    heap_bytes: usize,
    /// The smallest difference so far between the page's clock and the stream's, in milliseconds.
    min_offset_ms: Option<f64>,
    /// How much later than that the latest batch has arrived, in milliseconds.
    pub(super) lag_ms: f64,
}

impl Backlog {
    /// Adds a batch that the relay sent at `sent_at` on the stream's clock, and that arrives at `now_ms` on the page's.
    /// `gap` is the gap that it helps to fill, if any.
    pub(super) fn push(
        &mut self,
        gap: Option<RecordId>,
        records: Vec<Record>,
        wire_bytes: usize,
        sent_at: Time,
        now_ms: f64,
    ) -> Delivery {
        let offset_ms = now_ms - sent_at.0 as f64 / 1_000.0;
        let min_offset_ms = self.min_offset_ms.map_or(offset_ms, |min_offset_ms| min_offset_ms.min(offset_ms));
        self.min_offset_ms = Some(min_offset_ms);
        let was_late = self.lag_ms > MAX_LAG_MS;
        self.lag_ms = offset_ms - min_offset_ms;

        let is_first = self.wire_bytes == 0;
        self.record_count += records.len();
        match (gap, self.fills.last_mut()) {
            (None, _) => self.records.extend(records),
            (Some(gap), Some((last_gap, earlier, _))) if *last_gap == gap => earlier.extend(records),
            (Some(gap), _) => self.fills.push((gap, records.into(), false)),
        }
        self.wire_bytes += wire_bytes;

        let is_late = self.lag_ms > MAX_LAG_MS;
        if (was_late && !is_late) || self.record_count >= MAX_RECORDS || self.wire_bytes >= MAX_BYTES {
            Delivery::Now
        } else if is_first {
            let delay_ms = if is_late { self.lag_ms.min(MAX_HOLD_MS) as i32 } else { MERGE_MS };
            Delivery::After(delay_ms)
        } else {
            Delivery::Scheduled
        }
    }

    /// Notes the size of the heap before a batch is decoded.
    pub(super) fn note_heap(&mut self, heap_bytes: usize) {
        if self.wire_bytes == 0 {
            self.heap_bytes = heap_bytes;
        }
    }

    /// Notes that all records of `gap` have arrived.
    pub(super) fn complete(&mut self, gap: RecordId) {
        match self.fills.last_mut() {
            Some((last_gap, _, is_complete)) if *last_gap == gap => *is_complete = true,
            Some(_) | None => self.fills.push((gap, StreamedRecords::default(), true)),
        }
    }

    /// Forgets how the clocks compare, because the relay may have restarted on another machine.
    pub(super) fn on_connected(&mut self) {
        self.min_offset_ms = None;
        self.lag_ms = 0.0;
    }

    /// Empties the backlog. The present comes first, because it has the gaps.
    pub(super) fn take(&mut self, known_until: Time) -> Vec<Response> {
        self.record_count = 0;
        let sizes = DeliverySizes { wire_bytes: core::mem::take(&mut self.wire_bytes), heap_bytes: self.heap_bytes };
        let mut responses = Vec::new();
        if !self.records.0.is_empty() {
            responses.push(Response::Streamed { records: core::mem::take(&mut self.records), known_until, sizes });
        }
        let fills = self.fills.drain(..);
        responses.extend(fills.map(|(gap, records, is_complete)| Response::Backfilled { gap, records, is_complete }));
        responses
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::Body;
    use quorumscope_core::types::{MonoTime, RecordId};

    use super::*;

    #[test]
    fn late_batches_wait_until_the_page_catches_up() {
        let mut backlog = Backlog::default();
        let push = |backlog: &mut Backlog, seconds: u64, now_ms| {
            let at = Time(seconds * 1_000_000);
            let record = Record {
                id: RecordId::default(),
                cause: None,
                at,
                node: None,
                mono: MonoTime(0),
                body: Body::Paused,
                evaluations: Vec::new(),
            };
            backlog.push(None, vec![record], 10, at, now_ms)
        };
        backlog.note_heap(1_000);
        assert_eq!(push(&mut backlog, 60, 0.0), Delivery::After(MERGE_MS));
        assert_eq!(push(&mut backlog, 60, 1.0), Delivery::Scheduled);
        backlog.note_heap(9_000_000);
        let responses = backlog.take(Time(0));
        assert!(matches!(&responses[..], [Response::Streamed { sizes, .. }] if sizes.heap_bytes == 1_000));
        let deliveries = [61, 62, 63].map(|seconds| push(&mut backlog, seconds, 3_000.0));
        assert_eq!(deliveries, [Delivery::After(2_000), Delivery::Scheduled, Delivery::Now]);
        assert!(matches!(&backlog.take(Time(0))[..], [Response::Streamed { records, .. }] if records.0.len() == 3));
    }
}
