//! The in-memory log.
//!
//! The log is a sequence of [runs](EntryRun). An append is O(runs), a search by index O(log runs), a truncation
//! O(removed runs), and a compaction O(runs). The log starts after its *base*, the last entry that a snapshot replaced
//! (Raft paper §7). It keeps only the index and term of the base. Without a snapshot the base is index 0, with term 0.
//!
//! Only the first and the last run may keep alive a pack of more than twice their own size.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use crate::entry::{Entries, Entry, EntryRef, EntryRun};
use crate::snapshot::LogBase;
use crate::types::{LogIndex, Term};

/// The size that [`Log::compaction_point`] charges for an entry besides its payload, in bytes.
const ENTRY_OVERHEAD_BYTES: u64 = 64;

/// The log entries that have not been compacted.
#[derive(Clone, Debug, Default)]
pub struct Log {
    base: LogBase,
    /// The index and term of the last entry, or the base if the log is empty.
    last: LogBase,
    runs: VecDeque<EntryRun>,
    /// The total payload size in bytes.
    bytes: u64,
}

impl PartialEq for Log {
    fn eq(&self, other: &Self) -> bool {
        self.base == other.base && self.iter().eq(other.iter())
    }
}

impl Eq for Log {}

impl Log {
    /// Creates a log from entries that start at index 1.
    #[must_use]
    pub fn new(entries: &[Arc<Entry>]) -> Self {
        Self::with_base(LogBase::NONE, entries)
    }

    /// Creates a log that starts after `base`. Entries that would leave a gap are ignored.
    #[must_use]
    pub fn with_base(base: LogBase, entries: &[Arc<Entry>]) -> Self {
        let mut log = Self { base, last: base, runs: VecDeque::with_capacity(entries.len()), bytes: 0 };
        for entry in entries {
            log.append(Arc::clone(entry));
        }
        log
    }

    /// The index and term of the last compacted entry.
    #[must_use]
    pub fn base(&self) -> LogBase {
        self.base
    }

    /// The total payload size in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the entry at `index`, or `None` if it was compacted or is past the end of the log.
    #[inline]
    #[must_use]
    pub fn get(&self, index: LogIndex) -> Option<EntryRef<'_>> {
        let (run, position) = self.locate(index)?;
        Some(self.runs[run].entry_at(position))
    }

    /// Returns the term at `index`, or `None` if `index` is before the base or past the end of the log.
    #[inline(always)]
    #[must_use]
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        if index == self.last.index { Some(self.last.term) } else { self.term_before_last(index) }
    }

    #[inline(never)]
    fn term_before_last(&self, index: LogIndex) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        let (run, _) = self.locate(index)?;
        Some(self.runs[run].term())
    }

    /// Index of the last entry, or of the base.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        self.last.index
    }

    /// Term of the last entry, or of the base.
    #[must_use]
    pub fn last_term(&self) -> Term {
        self.last.term
    }

    /// The last entry.
    #[inline]
    #[must_use]
    pub fn last(&self) -> Option<EntryRef<'_>> {
        self.runs.back().map(|run| run.entry_at(run.count() - 1))
    }

    /// Appends an entry or a run. Returns false and leaves the log unchanged unless it starts at the next index.
    #[inline(always)]
    pub fn append(&mut self, run: impl Into<EntryRun>) -> bool {
        let run: EntryRun = run.into();
        if run.index() != self.last.index.next() {
            return false;
        }
        self.last = LogBase { index: LogIndex(self.last.index.0 + run.count() as u64), term: run.term() };
        self.bytes += run.total_bytes();
        if let Some(last) = self.runs.back_mut() {
            if last.try_join(&run) {
                return true;
            }
            last.release_sparse_pack();
        }
        self.runs.push_back(run);
        true
    }

    /// Appends entries. Stops and returns false at the first entry that does not have the next index.
    #[inline(always)]
    pub fn extend(&mut self, entries: &Entries) -> bool {
        for run in entries.runs() {
            if !self.append(run.clone()) {
                return false;
            }
        }
        true
    }

    /// Removes all entries from `from` on.
    pub fn truncate(&mut self, from: LogIndex) {
        let Some((run, position)) = self.locate(from.max(self.base.index.next())) else { return };
        self.bytes -= self.bytes_after(from.previous());
        if position == 0 {
            self.runs.truncate(run);
        } else {
            self.runs.truncate(run + 1);
            self.runs[run].shrink_to(0..position);
        }
        self.last = match self.last() {
            Some(last) => LogBase { index: last.index, term: last.term },
            None => self.base,
        };
    }

    /// Removes all entries up to and including `through`, which becomes the new base. If the log does not contain that
    /// entry, discards the entire log (Raft paper §7). Returns the number of removed entries.
    pub fn compact(&mut self, through: LogBase) -> u64 {
        let has_entry = self.term_at(through.index) == Some(through.term);
        let last_removed = if has_entry { through.index } else { self.last.index };
        let removed_count = last_removed.0 - self.base.index.0;

        if has_entry && let Some((run, position)) = self.locate(through.index.next()) {
            self.bytes = self.bytes_after(through.index);
            self.runs.drain(..run);
            let first_run = &mut self.runs[0];
            first_run.shrink_to(position..first_run.count());
        } else {
            self.runs.clear();
            self.last = through;
            self.bytes = 0;
        }
        self.base = through;
        removed_count
    }

    /// Returns the new base for a snapshot at `index`. The log keeps `retained_entries` entries before `index`, and the
    /// entries after each of `positions`, from which peers are catching up.
    ///
    /// A position is ignored if the entries from there to `index` exceed `max_bytes` bytes. Callers pass the snapshot's
    /// size plus a configured allowance: a link that carries the write rate moves a snapshot before the log has grown
    /// by the snapshot's size.
    pub fn compaction_point(
        &self,
        index: LogIndex,
        retained_entries: u32,
        positions: &[LogIndex],
        max_bytes: u64,
    ) -> LogBase {
        let mut base = LogIndex(index.0.saturating_sub(retained_entries.into()));
        for &position in positions {
            if !(self.base.index..base).contains(&position) {
                continue;
            }
            let payload_bytes: u64 =
                self.overlapping_runs(position.next(), index).map(|(run, range)| run.bytes_in(range)).sum();
            let overhead_bytes = (index.0 - position.0) * ENTRY_OVERHEAD_BYTES;
            if payload_bytes + overhead_bytes <= max_bytes {
                base = position;
            }
        }
        match self.term_at(base) {
            Some(term) => LogBase { index: base, term },
            None => self.base,
        }
    }

    /// Returns up to `max_entries` entries starting at `from`, and their total payload size in bytes.
    ///
    /// The result is empty if `from` was compacted or the first payload exceeds `max_first_bytes`. Further entries are
    /// included while the total stays within `max_bytes`.
    #[inline(always)]
    #[must_use]
    pub fn slice(&self, from: LogIndex, max_entries: u32, max_first_bytes: u64, max_bytes: u64) -> (Entries, u64) {
        // Fast path: an up-to-date follower needs only the last run.
        if let Some(run) = self.runs.back()
            && run.index() == from
            && run.count() <= max_entries as usize
        {
            let run_bytes = run.total_bytes();
            if run_bytes <= max_first_bytes.min(max_bytes) {
                return (run.clone().into(), run_bytes);
            }
        }
        self.slice_across_runs(from, max_entries, max_first_bytes, max_bytes)
    }

    #[inline(never)]
    fn slice_across_runs(
        &self,
        from: LogIndex,
        max_entries: u32,
        max_first_bytes: u64,
        max_bytes: u64,
    ) -> (Entries, u64) {
        if self.get(from).is_none_or(|first| first.payload.len() as u64 > max_first_bytes) {
            return (Entries::new(), 0);
        }
        let through = LogIndex(from.previous().0.saturating_add(max_entries.into()));
        let mut entries = Entries::new();
        let mut total_bytes = 0;
        for (run, available) in self.overlapping_runs(from, through) {
            // Take as much of the run as fits. The first entry is exempt from `max_bytes`.
            let mut fitting = available.clone();
            let min_count = if entries.is_empty() { 1 } else { 0 };
            while fitting.len() > min_count && total_bytes + run.bytes_in(fitting.clone()) > max_bytes {
                fitting.end -= 1;
            }
            if !fitting.is_empty() {
                total_bytes += run.bytes_in(fitting.clone());
                entries.push(slice_run(run, fitting.clone()));
            }
            if fitting != available {
                break;
            }
        }
        (entries, total_bytes)
    }

    /// The total payload size of the entries after `index`, in bytes.
    #[must_use]
    pub fn bytes_after(&self, index: LogIndex) -> u64 {
        self.overlapping_runs(index.next(), self.last.index).map(|(run, positions)| run.bytes_in(positions)).sum()
    }

    /// Returns the first uncompacted index with the same term as the entry at `index`. Relies on terms never decreasing
    /// along the log (Raft paper §5.3).
    #[must_use]
    pub fn first_of_term_at(&self, index: LogIndex) -> LogIndex {
        let Some(term) = self.get(index).map(|entry| entry.term) else { return index };
        self.run_start_index(self.runs.partition_point(|run| run.term() < term))
    }

    /// Returns the last index at or before `limit` whose entry has this term, if any.
    #[must_use]
    pub fn last_of_term(&self, term: Term, limit: LogIndex) -> Option<LogIndex> {
        let next_term_start = self.run_start_index(self.runs.partition_point(|run| run.term() <= term));
        let last = next_term_start.previous().min(limit);
        if last > LogIndex::ZERO && self.term_at(last) == Some(term) { Some(last) } else { None }
    }

    /// Whether `from..=through` is non-empty and lies entirely within the log.
    #[inline]
    #[must_use]
    pub fn contains_range(&self, from: LogIndex, through: LogIndex) -> bool {
        self.base.index < from && from <= through && through <= self.last.index
    }

    /// Iterates over the entries in `from..=through` that the log contains.
    #[inline]
    pub fn between(&self, from: LogIndex, through: LogIndex) -> impl Iterator<Item = EntryRef<'_>> {
        self.overlapping_runs(from, through)
            .flat_map(|(run, positions)| positions.map(|position| run.entry_at(position)))
    }

    /// Calls `visit` for each entry that [`Self::between`] would yield. Faster than the iterator.
    #[inline]
    pub fn visit(&self, from: LogIndex, through: LogIndex, mut visit: impl FnMut(EntryRef<'_>)) {
        for (run, positions) in self.overlapping_runs(from, through) {
            run.visit(positions, &mut visit);
        }
    }

    /// Returns the entries that [`Self::between`] would yield as an owned list, which shares the log's runs.
    #[must_use]
    pub fn entries(&self, from: LogIndex, through: LogIndex) -> Entries {
        let mut entries = Entries::new();
        for (run, positions) in self.overlapping_runs(from, through) {
            entries.push(slice_run(run, positions));
        }
        entries
    }

    /// All entries, in order.
    pub fn iter(&self) -> impl Iterator<Item = EntryRef<'_>> {
        self.between(self.base.index, self.last.index)
    }

    /// Returns all entries as owned values, in the form that a [`DiskImage`](crate::storage::DiskImage) stores.
    #[must_use]
    pub fn shared(&self) -> Vec<Arc<Entry>> {
        self.entries(self.base.index, self.last.index).shared().collect()
    }

    /// Returns the position of the run that contains `index`, and the entry's offset in that run.
    #[inline(always)]
    fn locate(&self, index: LogIndex) -> Option<(usize, usize)> {
        if !self.contains_range(index, index) {
            return None;
        }
        // Most lookups hit one of the last two runs.
        let last = self.runs.len() - 1;
        if let Some(offset) = self.offset_in(last, index) {
            return Some((last, offset));
        }
        if let Some(offset) = self.offset_in(last - 1, index) {
            return Some((last - 1, offset));
        }
        let run = self.search_run(index);
        Some((run, self.offset_in(run, index)?))
    }

    /// The distance from the start of the run at position `run` to `index`, or `None` if the run starts later.
    #[inline(always)]
    fn offset_in(&self, run: usize, index: LogIndex) -> Option<usize> {
        let offset = index.0.checked_sub(self.runs[run].index().0)?;
        usize::try_from(offset).ok()
    }

    /// Returns the position of the run that contains `index`, which must be in the log.
    fn search_run(&self, index: LogIndex) -> usize {
        // The guess is exact if every earlier run has a single entry. Otherwise fall back to binary search.
        let guess = usize::try_from(index.0 - self.base.index.0 - 1).unwrap_or(usize::MAX);
        match self.runs.get(guess) {
            Some(run) if run.index() == index => guess,
            Some(_) | None => self.runs.partition_point(|run| run.index() <= index) - 1,
        }
    }

    /// The first index of the run at position `run`, or the last index plus one if there is no such run.
    fn run_start_index(&self, run: usize) -> LogIndex {
        self.runs.get(run).map_or(self.last.index.next(), EntryRun::index)
    }

    /// Iterates over the runs that overlap `from..=through`, each with the range of offsets that overlaps.
    #[inline]
    fn overlapping_runs(&self, from: LogIndex, through: LogIndex) -> impl Iterator<Item = (&EntryRun, Range<usize>)> {
        let from = from.max(self.base.index.next());
        let (mut next_run, mut start) = self.locate(from).unwrap_or((self.runs.len(), 0));
        let mut remaining = usize::try_from(through.0.saturating_sub(from.0 - 1)).unwrap_or(usize::MAX);
        std::iter::from_fn(move || {
            if remaining == 0 {
                return None;
            }
            let run = self.runs.get(next_run)?;
            let positions = start..start + remaining.min(run.count() - start);
            next_run += 1;
            start = 0;
            remaining -= positions.len();
            Some((run, positions))
        })
    }

    /// The payload memory that the log keeps alive, in bytes.
    #[cfg(test)]
    pub(crate) fn retained_bytes(&self) -> usize {
        self.runs.iter().map(EntryRun::retained_bytes).sum()
    }
}

/// Returns the entries of `run` at `positions`, without copying them.
fn slice_run(run: &EntryRun, positions: Range<usize>) -> EntryRun {
    let mut slice = run.clone();
    slice.shrink_to(positions);
    slice
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::entries::log_of_terms;

    fn base(index: u64, term: u64) -> LogBase {
        LogBase { index: LogIndex(index), term: Term(term) }
    }

    #[test]
    fn term_at_handles_index_zero_and_past_end() {
        let log = log_of_terms(&[1, 1, 3]);
        assert_eq!(log.term_at(LogIndex(0)), Some(Term(0)));
        assert_eq!(log.term_at(LogIndex(3)), Some(Term(3)));
        assert_eq!(log.term_at(LogIndex(4)), None);
    }

    #[test]
    fn append_rejects_gap() {
        let mut log = log_of_terms(&[1]);
        assert!(!log.append(Arc::new(crate::testing::entries::entry(3, 1))));
        assert_eq!(log.last_index(), LogIndex(1));
    }

    #[test]
    fn finds_first_and_last_index_of_term() {
        let log = log_of_terms(&[1, 2, 2, 2, 5]);
        assert_eq!(log.first_of_term_at(LogIndex(4)), LogIndex(2));
        assert_eq!(log.last_of_term(Term(2), LogIndex(5)), Some(LogIndex(4)));
        assert_eq!(log.last_of_term(Term(2), LogIndex(3)), Some(LogIndex(3)));
        assert_eq!(log.last_of_term(Term(3), LogIndex(5)), None);
        assert_eq!(log.last_of_term(Term(5), LogIndex(4)), None);
    }

    #[test]
    fn truncate_removes_suffix_from_index() {
        let mut log = log_of_terms(&[1, 1, 2]);
        log.truncate(LogIndex(2));
        assert_eq!(log.last_index(), LogIndex(1));
        log.truncate(LogIndex(0));
        assert_eq!(log.last_index(), LogIndex(0));
    }

    #[test]
    fn compact_keeps_base_and_drops_prefix() {
        let mut log = log_of_terms(&[1, 2, 2, 3]);
        assert_eq!(log.compact(base(2, 2)), 2);
        let terms = [1, 2, 3, 4, 5].map(|index| log.term_at(LogIndex(index)));
        assert_eq!(terms, [None, Some(Term(2)), Some(Term(2)), Some(Term(3)), None]);
        assert_eq!((log.get(LogIndex(2)), log.last_index(), log.last_term()), (None, LogIndex(4), Term(3)));

        // Slices and searches do not reach before the base.
        let sliced = [2, 3, 5].map(|from| log.slice(LogIndex(from), 9, 0, 0).0.len());
        assert_eq!(sliced, [0, 2, 0]);
        assert_eq!(log.first_of_term_at(LogIndex(3)), LogIndex(3), "the search stops at the start of the log");
        assert_eq!(log.last_of_term(Term(2), LogIndex(4)), Some(LogIndex(3)));
        assert_eq!(log.last_of_term(Term(2), LogIndex(2)), Some(LogIndex(2)), "the log's base is included");
        assert_eq!(log.last_of_term(Term(1), LogIndex(4)), None);

        // An empty log still knows its last index and term.
        assert_eq!(log.compact(base(4, 3)), 2);
        assert_eq!((log.last_index(), log.last_term(), log.last()), (LogIndex(4), Term(3), None));
    }

    #[test]
    fn compaction_point_serves_positions_within_limit() {
        let mut log = log_of_terms(&[1; 10]);
        log.compact(base(2, 1));
        let entry_bytes = ENTRY_OVERHEAD_BYTES + log.bytes() / 8;
        let new_base_index = |retained_entries, positions: &[u64], limit| {
            let positions: Vec<_> = positions.iter().copied().map(LogIndex).collect();
            log.compaction_point(LogIndex(9), retained_entries, &positions, limit).index.0
        };
        assert_eq!(
            [new_base_index(1, &[], 0), new_base_index(20, &[], 0), new_base_index(1, &[9], u64::MAX)],
            [8, 2, 8]
        );
        assert_eq!([6 * entry_bytes, 6 * entry_bytes - 1, 0].map(|limit| new_base_index(1, &[3, 5], limit)), [3, 5, 8]);
        assert_eq!(new_base_index(1, &[1], u64::MAX), 8, "a peer behind the base needs a snapshot anyway");
    }

    #[test]
    fn slice_respects_byte_limit() {
        let entry_of_size = |(bytes, index): (&usize, u64)| {
            let payload = vec![0; *bytes].into();
            Arc::new(Entry { payload, ..crate::testing::entries::entry(index, 1) })
        };
        let log = Log::new(&[40, 0, 30, 0, 50].iter().zip(1..).map(entry_of_size).collect::<Vec<_>>());
        let count_and_bytes = |from, max_entries, max_first_bytes, max_bytes| {
            let (entries, total_bytes) = log.slice(LogIndex(from), max_entries, max_first_bytes, max_bytes);
            (entries.len(), total_bytes)
        };
        assert_eq!(count_and_bytes(1, 9, u64::MAX, 70), (4, 70));
        assert_eq!(count_and_bytes(1, 9, u64::MAX, 10), (1, 40), "an oversized first entry is sent alone");
        assert_eq!(count_and_bytes(1, 9, 39, 70), (0, 0), "the first entry has a limit too");
        assert_eq!(count_and_bytes(2, 2, 0, 70), (2, 30));
        assert_eq!([0, 1, 4, 5, 9].map(|index| log.bytes_after(LogIndex(index))), [120, 80, 50, 0, 0]);
    }

    #[test]
    fn compact_through_unknown_entry_discards_log() {
        for through in [base(3, 9), base(8, 2)] {
            let mut log = log_of_terms(&[1, 1, 2, 2]);
            assert_eq!(log.compact(through), 4);
            assert_eq!((log.base(), log.last_index()), (through, through.index));
            assert!(log.append(Arc::new(crate::testing::entries::entry(through.index.0 + 1, 9))));
        }
    }
}
