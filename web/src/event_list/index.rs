//! The index behind the event list.
//!
//! The list indexes matching records in chunks, so that a long run never blocks the page, and formats only the rows
//! near the scroll position. Positions here count dropped records too, so they stay valid in an endless stream.

use quorumscope_core::record::Body;
use quorumscope_core::types::{RecordId, Time};
use quorumscope_view::search::Query;
use quorumscope_view::timeline::Timeline;
use quorumscope_view::view_model;

use super::text;
use crate::inspector::model::event_row;
use crate::shared::Shared;

/// The number of formatted rows: enough for a tall screen, and a margin for scrolling.
pub const RENDERED_ROWS: usize = 64;
/// The most rows in the list. Browsers limit the height of an element.
const MAX_ROWS: usize = 100_000;
/// The most records that one update examines.
const CHUNK_RECORDS: u64 = 4_096;

/// The records that match the search.
#[derive(Default)]
pub struct EventList {
    /// The state that the component renders.
    pub view: ListView,
    /// The times of the matches, if there is a query.
    pub(super) hits: Option<Shared<Vec<Time>>>,
    /// The matches, by ascending position.
    matches: Vec<Match>,
    /// The position of the next record to examine.
    indexed_until: u64,
    /// The selected record and its position.
    selected: Option<(RecordId, Option<u64>)>,
}

/// A record that matches the search.
struct Match {
    position: u64,
    at: Time,
}

/// The rendered part of the list. Rows count from 0.
#[derive(Clone, Default, PartialEq)]
pub struct ListView {
    /// The formatted rows.
    pub rows: Shared<Vec<ListedEvent>>,
    /// The row at which `rows` starts.
    pub first: usize,
    /// The number of rows.
    pub total: usize,
    /// The number of rows before the cursor.
    pub passed: usize,
    /// The number of rows that have been removed from the top.
    pub removed: usize,
    /// The selected row.
    pub selected: Option<usize>,
    /// The row to keep in view: the selected one or the last before the cursor, whichever changed last.
    pub current: usize,
    /// The number of records that have yet to be examined.
    pub unindexed: u64,
    /// Whether older events are missing.
    pub is_truncated: bool,
    /// The time at which a search stops, if the run goes on but has not been simulated further.
    pub searched_until: Option<Time>,
}

/// One row of the event list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedEvent {
    /// The record's position.
    pub position: u64,
    /// The record's time.
    pub at: Time,
    /// A short description.
    pub text: String,
    /// Whether the event is a major one, such as a crash or an election.
    pub is_headline: bool,
}

impl EventList {
    /// Indexes the next chunk of records, and forgets those that were dropped or replaced.
    pub(super) fn index_next_chunk(&mut self, timeline: &Timeline, filter: &str, has_messages: bool) {
        let dropped = timeline.dropped();
        let end = dropped + timeline.len();
        if end < self.indexed_until {
            self.matches.truncate(self.rows_before(end));
            if end == 0 {
                self.view.is_truncated = false;
            }
            self.selected = None;
        }

        let chunk_start = self.indexed_until.max(dropped);
        if chunk_start > self.indexed_until {
            self.view.is_truncated = true;
        }
        self.indexed_until = end.min(chunk_start + CHUNK_RECORDS);
        self.view.unindexed = end - self.indexed_until;

        let query = Query::parse(filter);
        let reader = timeline.reader();
        let lookup = |id| reader.record_by_id(id);
        for position in chunk_start..self.indexed_until {
            let Some(record) = reader.record(position - dropped) else { break };
            let is_message = matches!(record.body, Body::Sent { .. });
            let is_listed = match &query {
                _ if is_message && !has_messages => false,
                Some(query) => query.matches(record, timeline.protocol(), lookup, timeline.names()),
                None => is_message || event_row(timeline, record).is_some(),
            };
            if is_listed {
                self.matches.push(Match { position, at: record.at });
            }
        }

        if chunk_start < self.indexed_until {
            timeline.release_unused();
        }

        // Forget the matches that the timeline has dropped, and those beyond `MAX_ROWS`.
        let removed_rows = self.rows_before(dropped).max(self.matches.len().saturating_sub(MAX_ROWS));
        self.matches.drain(..removed_rows);
        if query.is_some() && (removed_rows > 0 || self.matches.len() != self.view.total) {
            self.hits = Some(Shared::new(self.matches.iter().map(|hit| hit.at).collect()));
        }

        let view = &mut self.view;
        for row in [&mut view.first, &mut view.passed, &mut view.current] {
            *row = row.saturating_sub(removed_rows);
        }
        view.removed += removed_rows;
        if removed_rows > 0 {
            view.is_truncated = true;
        }
        view.total = self.matches.len();
    }

    /// Forgets the matches at these positions in the run, which a gap has replaced. The earlier ones move up to it.
    pub(crate) fn forget_range(&mut self, positions: core::ops::Range<u64>) {
        let shift = positions.end - positions.start - 1;
        self.matches.retain(|hit| !positions.contains(&hit.position));
        for hit in self.matches.iter_mut().filter(|hit| hit.position < positions.start) {
            hit.position += shift;
        }
        if self.indexed_until < positions.end {
            self.indexed_until = self.indexed_until.min(positions.start) + shift;
        }
        self.view.first = self.view.first.min(self.matches.len().saturating_sub(1));
        self.selected = None;
    }

    /// Finds the rows of the cursor and the selection, and formats the rendered rows if they have changed.
    pub(super) fn update_rows(&mut self, timeline: &Timeline, cursor_position: u64, selected: Option<RecordId>) {
        let passed = self.rows_before(timeline.dropped() + cursor_position);
        if passed != self.view.passed {
            self.view.passed = passed;
            self.view.current = passed.saturating_sub(1);
        }

        let is_new_selection = selected != self.selected.map(|(id, _)| id);
        if is_new_selection {
            let position_of = |id: RecordId| Some(timeline.find(id)? + timeline.dropped());
            self.selected = selected.map(|id| (id, position_of(id)));
        }
        self.view.selected = self.selected.and_then(|(_, position)| self.row_of(position?));
        if is_new_selection && let Some(row) = self.view.selected {
            self.view.current = row;
        }

        let positions = self.matches.iter().skip(self.view.first).take(RENDERED_ROWS).map(|hit| hit.position);
        if !positions.clone().eq(self.view.rows.iter().map(|row| row.position)) {
            self.view.rows = Shared::new(positions.filter_map(|position| format_row(timeline, position)).collect());
        }
    }

    /// Makes the selected row current at the next update, even if it was selected before.
    pub(super) fn reselect(&mut self) {
        self.selected = None;
    }

    /// The position of the match that is `row_offset` away from the selected row, or from the cursor if that has moved
    /// since.
    pub(super) fn neighbour_position(&self, row_offset: isize) -> Option<u64> {
        let ListView { selected, current, passed, total, .. } = self.view;
        let row = if selected == Some(current) {
            current.saturating_add_signed(row_offset)
        } else {
            // The cursor lies between two rows.
            passed.saturating_add_signed(if row_offset > 0 { row_offset - 1 } else { row_offset })
        };
        let last_row = total.checked_sub(1)?;
        self.matches.get(row.min(last_row)).map(|hit| hit.position)
    }

    fn rows_before(&self, position: u64) -> usize {
        self.matches.partition_point(|hit| hit.position < position)
    }

    fn row_of(&self, position: u64) -> Option<usize> {
        let row = self.rows_before(position);
        if self.matches.get(row)?.position == position { Some(row) } else { None }
    }
}

fn format_row(timeline: &Timeline, position: u64) -> Option<ListedEvent> {
    let record = timeline.record(position.checked_sub(timeline.dropped())?)?;
    if let Body::Sent { to, message, .. } = &record.body {
        let text = text::message_summary(
            record.node?,
            *to,
            &view_model::peer_message_display(message, timeline.names()).name,
            timeline.names(),
        );
        return Some(ListedEvent { position, at: record.at, text, is_headline: false });
    }
    let event = event_row(timeline, &record)?;
    Some(ListedEvent { position, at: record.at, text: event.text, is_headline: event.headline })
}
