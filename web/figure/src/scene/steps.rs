//! The layout of a round: lanes, one equal-width column per phase, and space for each node's vote tally.
//!
//! A chart with too many columns is split into pages, and the page with the latest phase is shown.

use core::ops::Range;

use quorumscope_view::View;
use quorumscope_view::chart::{Chart, PhaseColumn};
use quorumscope_view::view_model::{self, Board};

use super::geometry::Point;
use super::lanes::{LanesLayout, gutter_width};
use super::layout::{NARROW, Size};
use super::motion::Micros;
use crate::shape::{colour, font};

/// The minimum column width of a paginated chart, in pixels.
const MIN_COLUMN: f64 = 60.0;
/// The maximum column width, in pixels.
const MAX_COLUMN: f64 = 250.0;
/// The height of one row of tallies below the lanes.
pub const TALLY_ROW: f64 = 40.0;
/// The minimum lane spacing for showing tallies beside the lanes.
const TALLY_PITCH: f64 = 20.5;
/// The font size of a tally, in pixels.
pub const TALLY_FONT_SIZE: f64 = 11.3;
/// The widths that a tally needs for its labels, for each seat, and at least and at most, in pixels.
const TALLY_LABEL_WIDTH: f64 = 62.0;
const TALLY_SEAT_WIDTH: f64 = 17.0;
const MIN_TALLY_WIDTH: f64 = 158.0;
const MAX_TALLY_WIDTH: f64 = 220.0;
/// The height of the chain of blocks below the lanes.
const CHAIN_HEIGHT: f64 = 104.0;
/// The minimum lane spacing for showing tallies or blocks below the lanes.
const MIN_PITCH: f64 = 26.0;
/// The range of font sizes for the phase names.
const MIN_FONT_SIZE: f64 = 10.5;
const MAX_FONT_SIZE: f64 = 13.5;

/// The geometry of a round.
#[derive(Clone, Debug, PartialEq)]
pub struct RoundLayout {
    /// The lane geometry. Its `header_top` is the y coordinate of the title.
    pub frame: LanesLayout,
    /// The columns of the chart that are shown.
    pub shown: Range<usize>,
    /// The index of the latest column that has started, or 0 if none has.
    pub current_column: usize,
    /// Whether any column has begun.
    pub begun: bool,
    /// The width of a column.
    pub width: f64,
    /// The upper edge of the columns.
    pub top: f64,
    /// The font size of the phase names.
    pub font_size: f64,
    /// Whether the phase names fit in bold.
    pub is_bold: bool,
    /// Whether the phase names are wider than their columns and therefore alternate between two rows.
    pub is_staggered: bool,
    /// The maximum width of the title.
    pub title_width: f64,
    /// The position of the vote tallies.
    pub aside: TallyPosition,
}

/// The position of the vote tallies relative to the lanes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum TallyPosition {
    /// Not shown, because the protocol has no tallies or there is no space.
    Nowhere,
    /// Beside each lane: the left edge and the width.
    Beside(f64, f64),
    /// Below the lanes in two columns, starting at this y coordinate.
    Below(f64),
    /// One chain of blocks below the lanes, with this corner and size.
    Chain(Point, Size),
}

impl RoundLayout {
    /// Lays out `chart` at `time`, leaving `reserved` pixels free to the right of the title.
    #[must_use]
    pub fn new(size: Size, reserved: f64, view: &View, chart: &Chart, time: Micros) -> Self {
        let mut frame = LanesLayout::compact(size, view, (Micros::ZERO, Micros::ZERO));
        let top = if reserved > 0.0 { 35.0 } else { 30.0 };
        let lane_gaps = frame.lanes().len() as f64 - 1.0;
        let spare_height = size.height - top - 62.0 - lane_gaps * MIN_PITCH;
        let lane_pitch = (size.height - top - 76.0) / lane_gaps.max(1.0);
        let aside = tally_position(size, view, spare_height, lane_pitch);
        let (right, bottom) = match aside {
            TallyPosition::Nowhere => (size.width - 8.0, size.height),
            TallyPosition::Beside(left, _) => (left - 8.0, size.height),
            TallyPosition::Below(top) | TallyPosition::Chain(Point { y: top, .. }, _) => (size.width - 8.0, top - 2.0),
        };
        frame.gutter = gutter_width(view, size.width, if frame.is_narrow() { 32.0 } else { 72.0 });
        let available_width = right - frame.gutter;

        // Choose the page with the latest column that has begun.
        let column_count = chart.columns.len();
        let has_begun =
            |column: &PhaseColumn| column.flights.first().is_some_and(|first| Micros::from(first.departed) <= time);
        let latest_begun = chart.columns.iter().rposition(has_begun);
        let current_column = latest_begun.unwrap_or(0);
        let rounds: Vec<&str> = chart.columns.iter().map(|column| &*column.round).collect();
        let is_chain = rounds.iter().any(|round| !round.is_empty());
        let plain_font = font(colour::FOREGROUND, MIN_FONT_SIZE);
        let shown = if is_chain {
            let name_widths = chart.columns.iter().map(|column| plain_font.width(column.phase) + 4.0);
            let min_width = name_widths.fold(MIN_COLUMN, f64::max);
            let page_length = ((available_width / min_width) as usize).max(2);
            page_containing(&rounds, page_length, current_column)
        } else {
            0..column_count
        };
        let width =
            if column_count == 0 { available_width } else { (available_width / shown.len() as f64).min(MAX_COLUMN) };

        // Choose the font of the phase names.
        let columns = &chart.columns[shown.clone()];
        let is_bold = widest_name(columns, true) * MIN_FONT_SIZE <= width - 4.0;
        let name_width = widest_name(columns, is_bold);
        let font_size = if is_bold { ((width - 4.0) / name_width).min(MAX_FONT_SIZE) } else { MIN_FONT_SIZE };
        let mut words = columns.iter().flat_map(|column| column.phase.split_inclusive([' ', '-']));
        let is_staggered = !is_chain && words.any(|word| plain_font.width(word) > width - 2.0);

        let has_two_header_lines = is_chain || name_width * font_size > width - 2.0;
        let lanes_top = top + if has_two_header_lines { 46.0 } else { 36.0 };
        frame.header_top = 15.0;
        frame.top = lanes_top;
        frame.bottom = (bottom - 16.0).max(lanes_top + 20.0);
        let title_width = size.width - 18.0 - reserved;
        Self {
            frame,
            shown,
            current_column,
            begun: latest_begun.is_some(),
            width,
            top,
            font_size,
            is_bold,
            is_staggered,
            title_width,
            aside,
        }
    }

    /// The left edge of the column at `index` of the current page.
    #[must_use]
    pub fn x(&self, index: usize) -> f64 {
        self.frame.gutter + self.width * index as f64
    }

    /// Whether the column at `index` of the current page lies ahead of the cursor.
    #[must_use]
    pub fn is_ahead(&self, index: usize) -> bool {
        !self.begun || self.shown.start + index > self.current_column
    }

    /// Iterates over the visible columns and their indices within the page.
    pub fn columns<'a>(&self, chart: &'a Chart) -> impl Iterator<Item = (usize, &'a PhaseColumn)> + use<'a> {
        chart.columns.get(self.shown.clone()).unwrap_or_default().iter().enumerate()
    }
}

/// The width of the longest phase name, in multiples of the font size.
fn widest_name(columns: &[PhaseColumn], is_bold: bool) -> f64 {
    let regular = font(colour::FOREGROUND, 1.0);
    let unit_font = if is_bold { regular.bold() } else { regular };
    columns.iter().map(|column| unit_font.width(column.phase)).fold(1.0, f64::max)
}

fn tally_position(size: Size, view: &View, spare_height: f64, lane_pitch: f64) -> TallyPosition {
    let width = match view_model::board(view, 1) {
        Some(Board::Tallies(_)) => {
            (TALLY_LABEL_WIDTH + TALLY_SEAT_WIDTH * view.voters.len() as f64).clamp(MIN_TALLY_WIDTH, MAX_TALLY_WIDTH)
        }
        Some(Board::Table(_)) => 132.0,
        Some(Board::Tree(_)) if spare_height >= CHAIN_HEIGHT => {
            return TallyPosition::Chain(
                Point::new(0.0, size.height - CHAIN_HEIGHT),
                Size { height: CHAIN_HEIGHT, ..size },
            );
        }
        Some(Board::Tree(_)) | None => return TallyPosition::Nowhere,
    };
    let height_below = view.nodes.len().div_ceil(2) as f64 * TALLY_ROW + 14.0;
    let is_wide = size.width >= NARROW;
    if is_wide && lane_pitch >= TALLY_PITCH {
        TallyPosition::Beside(size.width - width - 6.0, width)
    } else if !is_wide && spare_height >= height_below {
        TallyPosition::Below(size.height - height_below)
    } else {
        TallyPosition::Nowhere
    }
}

/// Returns the page of at most `max_columns` columns that contains `column`. `rounds` names the round of each column.
/// Pages break at round boundaries if possible.
fn page_containing(rounds: &[&str], max_columns: usize, column: usize) -> Range<usize> {
    let starts_round = |index: &usize| !rounds[..*index].contains(&rounds[*index]);
    let mut first = 0;
    while first + max_columns < rounds.len() {
        let min_end = first + max_columns / 2 + 1;
        let max_end = first + max_columns;
        let end = (min_end..=max_end).rfind(starts_round).unwrap_or(max_end);
        if column < end {
            return first..end;
        }
        first = end;
    }
    // Extend the last page backwards, so that it does not show only one or two columns.
    let earliest_start = rounds.len().saturating_sub(max_columns);
    let start = (earliest_start..first).find(starts_round).unwrap_or(first);
    start..rounds.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_contain_column_and_start_at_round_boundaries() {
        let rounds = ["1", "2", "3", "4", "5", "6", "7"].map(|round| [round; 3]).concat();
        for (count, max_columns) in
            (1..=rounds.len()).flat_map(|count| (2..14).map(move |max_columns| (count, max_columns)))
        {
            for column in 0..count {
                let page = page_containing(&rounds[..count], max_columns, column);
                assert!(
                    page.contains(&column) && page.len() <= max_columns && page.end <= count,
                    "{count} {max_columns} {column}"
                );
                assert!(max_columns < 5 || page.start.is_multiple_of(3), "{count} {max_columns} {column}: {page:?}");
            }
        }
    }
}
