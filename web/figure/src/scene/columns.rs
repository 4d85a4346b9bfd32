//! Chooses the columns of the log table.
//!
//! If the logs fit, each index has a column. Otherwise the table shows a window of indexes and those at which the logs
//! diverge, and folds each range in between into one column. A table that has no space for folds has only the window.
//! Sessions and other internal entries are the first to lose their columns.

use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::types::LogIndex;
use quorumscope_lab::state::NodeView;
use quorumscope_view::View;
use quorumscope_view::members::MemberStatus;
use quorumscope_view::view_model::{self, NodeLog};

use super::ring::find_conflict;

/// The fewest columns of a folded table: the snapshots, the window, the first divergence, and three folds around them.
pub const MIN_FOLDED_COLUMNS: u64 = 6;
/// From this number of columns on, a folded table has two for the snapshots, and one for the next entry.
const MIN_WIDE_COLUMNS: u64 = 8;

/// A column of the log table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Column {
    /// Space for the snapshots, before the first index.
    Snapshot,
    /// One index.
    Index(LogIndex),
    /// The first and the last of at least two indexes.
    Fold(LogIndex, LogIndex),
}

impl Column {
    /// The column's first index; 0 for the snapshots.
    #[must_use]
    pub fn first(self) -> LogIndex {
        match self {
            Self::Snapshot => LogIndex::ZERO,
            Self::Index(first) | Self::Fold(first, _) => first,
        }
    }

    /// The column's last index; 0 for the snapshots.
    #[must_use]
    pub fn last(self) -> LogIndex {
        if let Self::Fold(_, last) = self { last } else { self.first() }
    }
}

/// The indexes at which the logs diverge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The first index at which a member lacks another node's entry, or holds a different one.
    pub first: Option<LogIndex>,
    /// The first index at which two nodes hold different entries.
    pub mismatch: Option<LogIndex>,
    /// The first index at which honest nodes have committed different entries.
    pub conflict: Option<LogIndex>,
}

impl Divergence {
    /// Compares the logs, in time proportional to their length.
    #[must_use]
    pub fn find(view: &View) -> Self {
        // Payloads may be large, and only a fault makes them differ under the same header.
        let has_fault = !view.violations.is_empty() || view.nodes.values().any(|node| node.is_byzantine);
        let header = |entry: &Entry| (entry.term, entry.client, entry.number, entry.log_time);
        let differs = |entry: &Entry| {
            let Some(reference_entry) = view.nodes.values().find_map(|node| node.entry(entry.index)) else {
                return false;
            };
            let has_payloads = entry.kind != EntryKind::Elided && reference_entry.kind != EntryKind::Elided;
            header(entry) != header(reference_entry)
                || (has_fault && has_payloads && entry.payload != reference_entry.payload)
        };
        let first_mismatch = |node: &NodeView| node.log.iter().find(|entry| differs(entry)).map(|entry| entry.index);
        let mismatch = view.nodes.values().skip(1).filter_map(first_mismatch).min();

        let members = view.members();
        let last = view.nodes.values().map(|node| node.last_index().0).max().unwrap_or(0);
        let mut first = mismatch;
        for (id, node) in view.nodes.iter() {
            let status = view.member_status_in(*id, &members);
            let is_idle = matches!(status, MemberStatus::Spare | MemberStatus::Standby | MemberStatus::Retired);
            let first_missing = node.last_index().next();
            if !is_idle && first_missing.0 <= last && first.is_none_or(|first| first_missing < first) {
                first = Some(first_missing);
            }
        }
        Self { first, mismatch, conflict: find_conflict(view).map(|conflict| conflict.index) }
    }
}

/// The indexes that a table has to cover, and the columns that it has for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The first index. All nodes have discarded the earlier ones.
    pub first: u64,
    /// The last index of the longest log.
    pub last: u64,
    snapshot_columns: u64,
    index_columns: u64,
    /// Whether the indexes without a column of their own are left out, instead of folded.
    is_window: bool,
}

impl Extent {
    /// The extent of a table of `max_columns` columns, or of [`MIN_FOLDED_COLUMNS`] if that is more and the logs do not
    /// fit.
    #[must_use]
    pub fn new(view: &View, max_columns: u64) -> Self {
        let last = longest_log_length(view);
        let needed = unfolded_count(view);
        if needed <= max_columns {
            let snapshot_columns = needed - last;
            return Self {
                first: 1,
                last,
                snapshot_columns,
                index_columns: max_columns - snapshot_columns,
                is_window: false,
            };
        }
        let has_snapshot = view.nodes.values().any(|node| node.snapshot.is_some() || node.base.index.0 > 0);
        let snapshot_columns = if !has_snapshot {
            0
        } else if max_columns >= MIN_WIDE_COLUMNS {
            2
        } else {
            1
        };
        let first = view.nodes.values().map(|node| node.base.index.0).min().unwrap_or(0) + 1;
        Self {
            first,
            last,
            snapshot_columns,
            index_columns: max_columns.max(MIN_FOLDED_COLUMNS) - snapshot_columns,
            is_window: false,
        }
    }

    /// The extent of a table of `count` columns without folds. If `shows_snapshots` is true and a node has one, the
    /// first columns are theirs.
    #[must_use]
    pub fn window(view: &View, count: u64, shows_snapshots: bool) -> Self {
        let has_snapshot = view.nodes.values().any(|node| node.snapshot.is_some());
        let snapshot_columns = if shows_snapshots && has_snapshot { count.min(2) } else { 0 };
        let index_columns = count - snapshot_columns;
        Self { first: 1, last: longest_log_length(view), snapshot_columns, index_columns, is_window: true }
    }

    /// Whether there are more indexes than columns.
    #[must_use]
    pub fn is_folded(self) -> bool {
        self.index_columns > 0 && self.last + 1 - self.first > self.index_columns
    }

    /// Chooses the columns. The window ends at `scroll`, or else follows the end of the longest log.
    #[must_use]
    pub fn columns(self, view: &View, divergence: Divergence, scroll: Option<LogIndex>) -> Vec<Column> {
        let mut columns = vec![Column::Snapshot; self.snapshot_columns as usize];
        if !self.is_folded() {
            columns.extend((0..self.index_columns).map(|offset| Column::Index(LogIndex(self.first + offset))));
            return columns;
        }
        if self.is_window {
            let end = scroll.or(divergence.conflict).map_or(self.last, |index| index.0.clamp(self.first, self.last));
            columns.extend(self.window_ending_at(view, end).into_iter().map(Column::Index));
            return columns;
        }

        let max_columns = self.snapshot_columns + self.index_columns;
        let last_shown = if max_columns >= MIN_WIDE_COLUMNS { self.last + 1 } else { self.last };
        if let Some(column) = column_for_range(self.first, last_shown) {
            columns.push(column);
        }
        let anchor = scroll.map_or(self.last, |index| index.0.clamp(self.first, self.last));
        let mut show_index = |index: u64| unfold(&mut columns, index, max_columns as usize);

        // The most important indexes come first, because later ones may find no space.
        show_index(anchor);
        for index in [divergence.first, divergence.conflict, divergence.mismatch].into_iter().flatten() {
            show_index(index.0);
        }
        // The last entry that all nodes share.
        if let Some(first) = divergence.first
            && max_columns >= MIN_WIDE_COLUMNS
        {
            show_index(first.previous().0);
        }
        for index in preceding_requests(view, anchor).take(max_columns as usize) {
            show_index(index);
        }
        for distance in 1..max_columns {
            show_index(anchor.saturating_sub(distance));
        }
        for distance in 1..max_columns {
            show_index(anchor + distance);
        }
        columns
    }

    /// The indexes of a window that includes `end`. Later ones fill it if the earlier ones are too few.
    fn window_ending_at(self, view: &View, end: u64) -> Vec<LogIndex> {
        let count = self.index_columns as usize;
        let mut indexes: Vec<u64> = [end].into_iter().chain(preceding_requests(view, end)).take(count).collect();
        indexes.reverse();
        indexes.extend((end + 1..).take(count - indexes.len()));
        indexes.into_iter().map(LogIndex).collect()
    }
}

/// The indexes shortly before `index` that do not hold only internal entries, newest first.
fn preceding_requests(view: &View, index: u64) -> impl Iterator<Item = u64> {
    /// A class of 100 phones adds about 200 internal entries while it joins.
    const SEARCH_DEPTH: usize = 256;
    (1..index).rev().take(SEARCH_DEPTH).filter(|index| {
        let mut entries = view.nodes.values().filter_map(|node| node.entry(LogIndex(*index))).peekable();
        entries.peek().is_none() || entries.any(|entry| !view_model::is_internal(entry.borrowed()))
    })
}

/// The number of columns that show every index. A snapshot needs two of its own if it has not replaced as many entries.
#[must_use]
pub fn unfolded_count(view: &View) -> u64 {
    let lacks_space = view.nodes.values().any(|node| node.snapshot.is_some() && node.base.index.0 < 2);
    longest_log_length(view) + if lacks_space { 2 } else { 0 }
}

/// The length of the longest log, with the values that its node has only accepted.
fn longest_log_length(view: &View) -> u64 {
    view.nodes.values().map(|node| NodeLog::new(view, node).last_index().0).max().unwrap_or(0)
}

/// The column for the indexes from `first` to `last`, if there are any.
fn column_for_range(first: u64, last: u64) -> Option<Column> {
    match last.checked_sub(first)? {
        0 => Some(Column::Index(LogIndex(first))),
        _ => Some(Column::Fold(LogIndex(first), LogIndex(last))),
    }
}

/// Gives `index` its own column, unless that makes more than `max_columns` columns.
fn unfold(columns: &mut Vec<Column>, index: u64, max_columns: usize) {
    let contains = |column: &Column| (column.first().0..=column.last().0).contains(&index);
    let Some(position) = columns.iter().position(contains) else { return };
    let Column::Fold(first, last) = columns[position] else { return };
    let parts =
        [column_for_range(index + 1, last.0), column_for_range(index, index), column_for_range(first.0, index - 1)];
    if columns.len() - 1 + parts.iter().flatten().count() <= max_columns {
        columns.remove(position);
        for part in parts.into_iter().flatten() {
            columns.insert(position, part);
        }
    }
}
