//! Tracking of pending and durable writes.
//!
//! Each step issues at most one write, identified by a `WriteId` that is allocated on first use. A completed write
//! advances the durable index only if the log still contains the entries written. After a truncation and a new append
//! at the same index, an old completion refers to an entry that no longer exists.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_base::entry::Entries;
use quorumscope_base::log::Log;
use quorumscope_base::snapshot::{LogBase, Snapshot};
use quorumscope_base::storage::Write;
use quorumscope_base::types::{Incarnation, LogIndex, MonoTime, Term, TimeDelta, WriteId};

use crate::{Effects, HardState};

/// Tracks a node's pending and completed writes.
#[derive(Clone, Debug)]
pub(crate) struct Persist {
    incarnation: Incarnation,
    issued: u64,
    completed: u64,
    /// Sequence number of the write that contains the latest hard state.
    hard: u64,
    outstanding: VecDeque<PendingWrite>,
    /// The time of the last write completion, or the time that the queue became non-empty if that is later.
    since: MonoTime,
    /// Whether the current step has anything to write.
    is_open: bool,
    /// Whether the current step's write includes the hard state.
    with_hard: bool,
    /// The write that the current step is building.
    open: Write<HardState>,
    /// The highest index up to which the current log is durable.
    durable: LogIndex,
    /// A compaction that has been applied in memory but not on disk. It is included in the next write.
    deferred_compaction: Option<LogBase>,
}

/// A pending write: the node's term and last entry when the write began.
#[derive(Clone, Copy, Debug)]
struct PendingWrite {
    sequence: u64,
    node_term: Term,
    last_index: LogIndex,
    last_term: Term,
}

impl Persist {
    pub(crate) fn new(incarnation: Incarnation, durable: LogIndex) -> Self {
        let outstanding = VecDeque::new();
        let open = empty_write(incarnation);
        Self {
            incarnation,
            issued: 0,
            completed: 0,
            hard: 0,
            outstanding,
            since: MonoTime(0),
            is_open: false,
            with_hard: false,
            open,
            durable,
            deferred_compaction: None,
        }
    }

    /// Schedules a compaction to `base` for the next write, so that the on-disk log starts at the same index as the
    /// in-memory log.
    pub(crate) fn defer_compaction(&mut self, base: LogBase) {
        self.deferred_compaction = Some(base);
    }

    pub(crate) fn durable(&self) -> LogIndex {
        self.durable
    }

    fn open(&mut self) -> &mut Write<HardState> {
        if !self.is_open {
            self.is_open = true;
            self.issued += 1;
            self.open.write_id.sequence = self.issued;
            self.open.compact = self.deferred_compaction.take();
        }
        &mut self.open
    }

    /// Adds `snapshot` and a compaction to `base` to this step's write. Entries after `known` no longer count as
    /// durable.
    pub(crate) fn compacted(&mut self, snapshot: Arc<Snapshot>, base: LogBase, known: LogIndex) -> WriteId {
        let open = self.open();
        open.snapshot = Some(snapshot);
        open.compact = Some(base);
        self.durable = self.durable.min(known);
        self.write_id(self.issued)
    }

    /// Adds the hard state to this step's write.
    pub(crate) fn hard_changed(&mut self) -> WriteId {
        self.open();
        self.with_hard = true;
        self.hard = self.issued;
        self.write_id(self.issued)
    }

    /// Adds a truncation to this step's write. Entries at or after `from` no longer count as durable.
    pub(crate) fn truncated(&mut self, from: LogIndex) {
        self.open().truncate = Some(from);
        self.durable = self.durable.min(from.previous());
    }

    /// Adds `entries` to this step's write.
    #[inline(always)]
    pub(crate) fn appended(&mut self, entries: Entries) {
        if !entries.is_empty() {
            self.open().append.append(entries);
        }
    }

    /// The write whose completion makes the hard state and the log up to `index` durable. `None` if they already are.
    pub(crate) fn barrier(&self, index: LogIndex) -> Option<WriteId> {
        let needed = if index > self.durable { self.issued } else { self.hard };
        (needed > self.completed).then(|| self.write_id(needed))
    }

    fn write_id(&self, sequence: u64) -> WriteId {
        WriteId { incarnation: self.incarnation, sequence }
    }

    /// Whether the write with this ID is durable.
    pub(crate) fn is_complete(&self, write_id: WriteId) -> bool {
        write_id.incarnation == self.incarnation && write_id.sequence <= self.completed
    }

    /// Returns how long pending writes have gone without any completion, or zero if none is pending.
    pub(crate) fn stall_time(&self, now: MonoTime) -> TimeDelta {
        if self.outstanding.is_empty() { TimeDelta(0) } else { now - self.since }
    }

    /// Excludes a clock jump of `time` from the measured wait.
    pub(crate) fn clock_skipped(&mut self, time: TimeDelta) {
        self.since = self.since + time;
    }

    /// Issues this step's write, if there is one.
    #[inline]
    pub(crate) fn flush(&mut self, now: MonoTime, hard: &HardState, log: &Log, out: &mut Effects) {
        if self.is_open {
            self.write_out(now, hard, log, out);
        }
    }

    fn write_out(&mut self, now: MonoTime, hard: &HardState, log: &Log, out: &mut Effects) {
        self.is_open = false;
        if self.outstanding.is_empty() {
            self.since = now;
        }
        if std::mem::take(&mut self.with_hard) {
            self.open.hard = Some(hard.clone());
        }
        self.outstanding.push_back(PendingWrite {
            sequence: self.issued,
            node_term: hard.current_term,
            last_index: log.last_index(),
            last_term: log.last_term(),
        });
        // Take the fields one by one: building a replacement `Write` to swap in costs more than moving them.
        let Write { write_id, hard, truncate, append, snapshot, compact } = &mut self.open;
        let write_id = *write_id;
        out.write(|| Write {
            write_id,
            hard: hard.take(),
            truncate: truncate.take(),
            append: std::mem::take(append),
            snapshot: snapshot.take(),
            compact: compact.take(),
        });
    }

    /// Marks all writes up to `write_id` as durable. `names_entry` is whether `raft.written-names-entry` is enabled.
    pub(crate) fn complete(
        &mut self,
        now: MonoTime,
        write_id: WriteId,
        current_term: Term,
        log: &Log,
        names_entry: bool,
    ) {
        if write_id.incarnation != self.incarnation {
            return;
        }
        while let Some(write) = self.outstanding.front().copied()
            && write.sequence <= write_id.sequence
        {
            self.outstanding.pop_front();
            self.completed = write.sequence;
            self.since = now;
            let still_holds = write.node_term == current_term && log.term_at(write.last_index) == Some(write.last_term);
            if still_holds || !names_entry {
                self.durable = self.durable.max(write.last_index.min(log.last_index()));
            }
        }
    }
}

/// An empty write with no sequence number assigned.
fn empty_write(incarnation: Incarnation) -> Write<HardState> {
    let write_id = WriteId { incarnation, sequence: 0 };
    Write { write_id, hard: None, truncate: None, append: Entries::new(), snapshot: None, compact: None }
}

#[cfg(test)]
mod tests {
    use quorumscope_base::protocol::Effect;
    use quorumscope_testing::entries::entry;

    use super::*;

    fn term(value: u64) -> HardState {
        HardState { current_term: Term(value), voted_for: None, ..HardState::default() }
    }

    fn flush(persist: &mut Persist, hard: &HardState, log: &Log) -> WriteId {
        let mut out = Effects::new();
        persist.flush(MonoTime(0), hard, log, &mut out);
        match out.drain().next() {
            Some(Effect::Write(write)) => write.write_id,
            other => panic!("expected a pending write, got {other:?}"),
        }
    }

    fn append(persist: &mut Persist, log: &mut Log, index: u64, in_term: u64) -> WriteId {
        let entry = Arc::new(entry(index, in_term));
        assert!(log.append(Arc::clone(&entry)));
        persist.appended([entry].into_iter().collect());
        flush(persist, &term(in_term), log)
    }

    /// Known pitfall: an asynchronous write completes after its index has been truncated and appended again.
    #[test]
    fn completed_write_of_replaced_entry_is_ignored() {
        for names_entry in [true, false] {
            let mut persist = Persist::new(Incarnation(1), LogIndex::ZERO);
            let mut log = Log::default();
            let old = append(&mut persist, &mut log, 1, 1);
            log.truncate(LogIndex(1));
            persist.truncated(LogIndex(1));
            let new = append(&mut persist, &mut log, 1, 2);
            persist.complete(MonoTime(0), old, Term(2), &log, names_entry);
            assert_eq!(persist.durable() == LogIndex::ZERO, names_entry, "only the rule holds it back");
            persist.complete(MonoTime(0), new, Term(2), &log, names_entry);
            assert_eq!(persist.durable(), LogIndex(1));
        }
    }

    #[test]
    fn write_id_of_older_incarnation_is_ignored() {
        let mut persist = Persist::new(Incarnation(2), LogIndex::ZERO);
        let mut log = Log::default();
        let write_id = append(&mut persist, &mut log, 1, 1);
        persist.complete(MonoTime(0), WriteId { incarnation: Incarnation(1), ..write_id }, Term(1), &log, true);
        assert_eq!(persist.durable(), LogIndex::ZERO);
    }

    #[test]
    fn promise_waits_for_hard_state_despite_durable_log() {
        let mut persist = Persist::new(Incarnation(1), LogIndex::ZERO);
        let log = Log::default();
        assert_eq!(persist.barrier(LogIndex::ZERO), None);
        let write_id = persist.hard_changed();
        assert_eq!(flush(&mut persist, &term(1), &log), write_id);
        assert_eq!(persist.barrier(LogIndex::ZERO), Some(write_id));
        persist.complete(MonoTime(0), write_id, Term(1), &log, true);
        assert_eq!(persist.barrier(LogIndex::ZERO), None);
    }

    #[test]
    fn disk_stall_is_measured_from_last_completed_write() {
        let mut persist = Persist::new(Incarnation(1), LogIndex::ZERO);
        let mut log = Log::default();
        let first = append(&mut persist, &mut log, 1, 1);
        let last = append(&mut persist, &mut log, 2, 1);
        assert_eq!(persist.stall_time(MonoTime(70)), TimeDelta(70));
        persist.complete(MonoTime(80), first, Term(1), &log, true);
        assert_eq!(persist.stall_time(MonoTime(100)), TimeDelta(20), "a slow disk still makes progress");
        persist.complete(MonoTime(110), last, Term(1), &log, true);
        assert_eq!(persist.stall_time(MonoTime(900)), TimeDelta(0), "no write is pending");
    }
}
