//! Merges a live stream's batches, and holds them back while the page is behind the stream.
//!
//! Each delivery redraws the page. If that takes longer than the interval between batches, the page falls further and
//! further behind, until the relay closes the connection. So a late page reads on without drawing.

use quorumscope_core::record::{Body, Record};
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::types::Time;

/// A batch that arrives later than this is held back, in milliseconds.
const MAX_LAG_MS: f64 = 500.0;

/// How long a punctual batch waits for others, in milliseconds. A busy cluster sends thousands per second.
const MERGE_MS: i32 = 40;

/// The longest time without a delivery, in milliseconds.
const MAX_HOLD_MS: f64 = 5_000.0;

/// The most records that are held back.
const MAX_RECORDS: usize = 16_384;

/// The most bytes that are held back, as sent on the wire.
const MAX_BYTES: usize = 8 << 20;

/// The number of committed entries that are kept of a log which a node restates.
const MAX_RESTATED_ENTRIES: usize = 5_000;

/// Older entries are also discarded once the payloads of the newer ones take this many bytes.
const MAX_RESTATED_BYTES: usize = 512 << 10;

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
    records: Vec<Record>,
    wire_bytes: usize,
    /// The smallest difference so far between the page's clock and the stream's, in milliseconds.
    min_offset_ms: Option<f64>,
    /// Whether the previous batch was late.
    was_late: bool,
}

impl Backlog {
    /// Adds a batch that the relay sent at `sent_at` on the stream's clock, and that arrives at `now_ms` on the page's.
    pub(super) fn push(&mut self, mut records: Vec<Record>, wire_bytes: usize, sent_at: Time, now_ms: f64) -> Delivery {
        let offset_ms = now_ms - sent_at.0 as f64 / 1_000.0;
        let min_offset_ms = self.min_offset_ms.map_or(offset_ms, |min_offset_ms| min_offset_ms.min(offset_ms));
        self.min_offset_ms = Some(min_offset_ms);
        let lag_ms = offset_ms - min_offset_ms;

        let is_first = self.records.is_empty();
        for record in &mut records {
            trim_restated_log(record);
        }
        self.records.extend(records);
        self.wire_bytes += wire_bytes;

        let is_late = lag_ms > MAX_LAG_MS;
        let has_caught_up = self.was_late && !is_late;
        self.was_late = is_late;
        let is_full = self.records.len() >= MAX_RECORDS || self.wire_bytes >= MAX_BYTES;
        if has_caught_up || is_full {
            Delivery::Now
        } else if is_first {
            let delay_ms = if is_late { lag_ms.min(MAX_HOLD_MS) as i32 } else { MERGE_MS };
            Delivery::After(delay_ms)
        } else {
            Delivery::Scheduled
        }
    }

    /// Returns the records, and their size on the wire in bytes.
    pub(super) fn take(&mut self) -> (Vec<Record>, usize) {
        (core::mem::take(&mut self.records), core::mem::take(&mut self.wire_bytes))
    }
}

/// Under load, each node restates megabytes of its log every second, which would soon displace the history.
fn trim_restated_log(record: &mut Record) {
    let Body::NodeState(state) = &mut record.body else { return };
    let committed_count = state.log.partition_point(|entry| entry.index <= state.status.commit);
    let mut trimmed_count = committed_count;
    let mut kept_bytes = 0;
    for entry in state.log.iter().take(committed_count).rev().take(MAX_RESTATED_ENTRIES) {
        if kept_bytes >= MAX_RESTATED_BYTES {
            break;
        }
        kept_bytes += entry.payload.len();
        trimmed_count -= 1;
    }
    if let Some(last_trimmed) = trimmed_count.checked_sub(1).and_then(|last| state.log.get(last)) {
        state.base = LogBase { index: last_trimmed.index, term: last_trimmed.term };
        state.log = state.log.split_off(trimmed_count);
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
            backlog.push(vec![record], 10, at, now_ms)
        };
        assert_eq!(push(&mut backlog, 60, 0.0), Delivery::After(MERGE_MS));
        assert_eq!(push(&mut backlog, 60, 1.0), Delivery::Scheduled);
        backlog.take();
        let deliveries = [61, 62, 63].map(|seconds| push(&mut backlog, seconds, 3_000.0));
        assert_eq!(deliveries, [Delivery::After(2_000), Delivery::Scheduled, Delivery::Now]);
        assert_eq!(backlog.take().0.len(), 3);
    }

    #[test]
    fn trimmed_log_survives_an_earlier_compaction() {
        use quorumscope_core::entry::Entry;
        use quorumscope_core::record::{AnyHard, NodeState, NodeStatus};
        use quorumscope_core::storage::Write;
        use quorumscope_core::types::{Incarnation, LogIndex, Term};
        use quorumscope_lab::scenario::{Run, Scenario};
        use quorumscope_view::View;

        let mut run = Run::new(&Scenario::from_toml("protocol = 'raft'\nnodes = 1\nuntil = '1s'").unwrap()).unwrap();
        run.run_to_end();
        let mut view = View::default();
        let mut template = None;
        for record in run.take_records() {
            view.fold(&record);
            if matches!(&record.body, Body::WriteBegan(write) if !write.append.is_empty()) {
                template = Some(record);
            }
        }
        let template = template.expect("the leader has appended an entry");
        let Body::WriteBegan(write) = &template.body else { unreachable!() };
        let first_entry = write.append.shared().next().unwrap();
        let entry = |index| std::sync::Arc::new(Entry { index: LogIndex(index), ..Entry::clone(&first_entry) });

        let state = NodeState {
            incarnation: Incarnation(1),
            up: true,
            status: NodeStatus { commit: LogIndex(7_000), ..NodeStatus::default() },
            hard: AnyHard::Raft(Default::default()),
            log: (1..=9_000).map(entry).collect(),
            base: LogBase::NONE,
            snapshot: None,
            new_disk: false,
        };
        let with_large_value = |index| Entry { payload: vec![0; 1_024].into(), ..Entry::clone(&entry(index)) }.into();
        let large_state = NodeState { log: (1..=7_010).map(with_large_value).collect(), ..state.clone() };
        let mut large_record = Record { body: Body::NodeState(Box::new(large_state)), ..template.clone() };
        trim_restated_log(&mut large_record);
        assert!(matches!(large_record.body, Body::NodeState(state) if state.log.len() == 512 + 10));

        let compact = Some(LogBase { index: LogIndex(100), term: Term(1) });
        let write = Write { truncate: None, append: entry(9_001).into(), compact, ..write.clone() };
        let bodies = [Body::NodeState(Box::new(state)), Body::WriteBegan(write)];
        let mut backlog = Backlog::default();
        backlog.push(bodies.map(|body| Record { body, ..template.clone() }).into(), 0, Time(0), 0.0);
        for record in backlog.take().0 {
            view.fold(&record);
        }
        let node = view.nodes.values().next().unwrap();
        assert_eq!((node.base.index, node.last_index()), (LogIndex(2_000), LogIndex(9_001)));
    }
}
