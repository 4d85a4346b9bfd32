//! The geometry of the log table.

use core::ops::RangeInclusive;

use quorumscope_core::entry::EntryKind;
use quorumscope_core::types::LogIndex;
use quorumscope_view::{View, view_model};

use crate::draw::cell::{self, CellStyle};
use crate::draw::text_fit::{LEADING, MARGIN, SMALL};
use crate::scene::columns::{Divergence, Extent, MIN_FOLDED_COLUMNS, unfolded_count};
use crate::scene::geometry::Point;
use crate::scene::layout::Size;
use crate::scene::names::widest_node_name;
use crate::scene::table::{self, Table};
use crate::scene::zones::title_column_width;
use crate::shape::colour::FOREGROUND;
use crate::shape::font;

/// The height of the header row of log indices, for small and for large cells.
const SMALL_HEADER_HEIGHT: f64 = 22.0;
const LARGE_HEADER_HEIGHT: f64 = 30.0;
/// The row height of a table below the cluster.
const SMALL_PITCH: f64 = 25.0;
/// From this row height on, a cell shows its term above its command.
const LARGE_PITCH: f64 = 44.0;
/// The maximum row height.
const MAX_PITCH: f64 = 112.0;
/// The minimum height of the strip below a row, which holds the row's annotation.
pub(super) const MIN_STRIP: f64 = 15.0;
/// The maximum height of that strip.
const MAX_STRIP: f64 = 24.0;
/// The share of a row's space that its tallies take, within those limits.
const STRIP_SHARE: f64 = 0.25;
/// The minimum column width, and that of large cells in a narrow panel.
const MIN_COLUMN: f64 = 68.0;
const MIN_NARROW_COLUMN: f64 = 42.0;
/// The minimum column width of small and of large cells, if that avoids folding.
const TIGHT_SMALL_COLUMN: f64 = 58.0;
const TIGHT_LARGE_COLUMN: f64 = 42.0;
/// The minimum column width if the logs hold only no-ops, so that the terms suffice, as in Figure 7 of the Raft paper.
const TERM_COLUMN: f64 = 22.0;
/// The space for the icon after a name.
pub(super) const ICON_WIDTH: f64 = 14.0;
/// The space to the right of the last column.
const RIGHT_MARGIN: f64 = 6.0;
/// Below this width a panel is narrow.
const NARROW_WIDTH: f64 = 520.0;
/// The column counts that a growing log passes through, so that the cells do not shrink with every new entry.
const COLUMN_STEPS: [u64; 6] = [4, 5, 7, 10, 14, 20];
/// The maximum number of columns.
const MAX_COLUMNS: u64 = 60;

/// The preferred height of the log table at the given width, in pixels.
#[must_use]
pub fn height(view: &View, width: f64) -> f64 {
    height_with_pitch(view, width, SMALL_PITCH)
}

/// The height of a table of one-line cells whose rows are `pitch` pixels apart.
#[must_use]
pub fn height_with_pitch(view: &View, width: f64, pitch: f64) -> f64 {
    let strip = if view_model::log_note_legend(view).is_some() { MIN_STRIP } else { 0.0 };
    let legend_lines = if width < NARROW_WIDTH { 2 } else { 1 };
    SMALL_HEADER_HEIGHT + view.nodes.len() as f64 * (pitch + strip) + footer_height(legend_lines)
}

fn footer_height(lines: usize) -> f64 {
    lines as f64 * LEADING + 6.0
}

/// The height that each row gives up for its tallies; 0 if there are none, or if its cells would become too low.
fn tally_strip_height(view: &View, size: Size) -> f64 {
    let row_height = (size.height - SMALL_HEADER_HEIGHT - footer_height(1)) / view.nodes.len().max(1) as f64;
    if row_height < 2.0 * MIN_STRIP || view_model::log_note_legend(view).is_none() {
        return 0.0;
    }
    (row_height * STRIP_SHARE).clamp(MIN_STRIP, MAX_STRIP)
}

fn large_row_pitch(view: &View, size: Size) -> f64 {
    let rows = view.nodes.len().max(1) as f64;
    let row_height = (size.height - LARGE_HEADER_HEIGHT - footer_height(2)) / rows;
    let pitch = row_height - tally_strip_height(view, size);
    pitch.min(size.width / 6.0).min(MAX_PITCH)
}

/// Whether a panel of this size has space for cells with two lines.
pub(super) fn is_large(view: &View, size: Size) -> bool {
    large_row_pitch(view, size) >= LARGE_PITCH
}

fn row_header_width(view: &View, size: Size) -> f64 {
    const MAX_SHARE: f64 = 0.29;
    const MAX_WIDTH: f64 = 200.0;
    let id_width = if is_large(view, size) {
        (large_row_pitch(view, size) * 1.05).max(84.0)
    } else if size.width < 420.0 {
        52.0
    } else {
        92.0
    };
    let name_width = widest_node_name(view, font(FOREGROUND, 13.5).bold());
    // A chosen name takes the place of the ID, which is about one icon wide.
    let wanted_width =
        name_width + if is_large(view, size) { MARGIN + 2.0 * ICON_WIDTH } else { id_width - ICON_WIDTH };
    wanted_width.min(size.width * MAX_SHARE).min(MAX_WIDTH).max(id_width) + title_column_width(&view.names, size.width)
}

/// Decides how many columns a panel of this size has.
fn column_extent(view: &View, size: Size) -> Extent {
    let is_large = is_large(view, size);
    let width = size.width - row_header_width(view, size) - RIGHT_MARGIN;
    let needed_columns = unfolded_count(view);
    let min_column_width = if is_large && size.width < NARROW_WIDTH { MIN_NARROW_COLUMN } else { MIN_COLUMN };
    let max_columns = (width / min_column_width) as u64;

    // Prefer tighter columns to folding.
    let has_only_no_ops = view.nodes.values().flat_map(|node| &node.log).all(|entry| entry.kind == EntryKind::NoOp);
    let has_snapshot = view.nodes.values().any(|node| node.snapshot.is_some());
    let tight_width = if has_only_no_ops && !has_snapshot {
        TERM_COLUMN
    } else if is_large {
        TIGHT_LARGE_COLUMN
    } else {
        TIGHT_SMALL_COLUMN
    };
    let max_tight_columns = ((width / tight_width) as u64).clamp(MIN_FOLDED_COLUMNS, MAX_COLUMNS);
    if needed_columns > max_columns && needed_columns <= max_tight_columns {
        return Extent::new(view, needed_columns);
    }

    let max_column_width = if is_large { large_row_pitch(view, size) * 2.0 } else { SMALL_PITCH * 5.0 };
    // One column after the longest log stays empty for the next entry.
    let wanted_columns = (needed_columns + 1).max((width / max_column_width).ceil() as u64);
    let columns = COLUMN_STEPS.into_iter().find(|step| *step >= wanted_columns).unwrap_or(MAX_COLUMNS);
    Extent::new(view, columns.min(max_columns).max(3))
}

/// The indexes to which a table of this size can scroll; `None` if it shows them all.
#[must_use]
pub fn scroll_range(view: &View, size: Size) -> Option<RangeInclusive<u64>> {
    let extent = column_extent(view, size);
    if extent.is_folded() { Some(extent.first..=extent.last) } else { None }
}

/// Moves a scroll position by `steps` indexes, and further until the table changes. Negative steps lead to older
/// entries. The position `None` follows the end of the longest log.
#[must_use]
pub fn scrolled(view: &View, size: Size, scroll: Option<LogIndex>, steps: i64) -> Option<LogIndex> {
    let extent = column_extent(view, size);
    if steps == 0 || !extent.is_folded() {
        return scroll;
    }
    let divergence = Divergence::find(view);
    let old_columns = extent.columns(divergence, scroll);
    let start = scroll.map_or(extent.last, |index| index.0.clamp(extent.first, extent.last));
    let mut index = start.saturating_add_signed(steps).max(extent.first);
    while extent.first < index
        && index < extent.last
        && extent.columns(divergence, Some(LogIndex(index))) == old_columns
    {
        index = index.saturating_add_signed(steps.signum());
    }
    if index < extent.last { Some(LogIndex(index)) } else { None }
}

/// A log table and its dimensions in pixels.
pub(super) struct Sheet {
    pub table: Table,
    /// The protocol's word for a term.
    pub term_word: &'static str,
    /// Whether the cells have two lines.
    pub is_large: bool,
    /// The upper edge of the header row.
    pub top: f64,
    /// The height of the header row.
    pub header_height: f64,
    /// The width of the row headers.
    pub row_header_width: f64,
    /// The distance between two columns.
    pub column_pitch: f64,
    /// The distance between two rows, without `strip_height`.
    pub row_pitch: f64,
    /// The additional space below each row.
    pub strip_height: f64,
    /// The legend of the tallies, if the strips hold any.
    pub tally_legend: Option<&'static str>,
    pub is_narrow: bool,
    pub legend_lines: usize,
}

impl Sheet {
    pub fn new(view: &View, size: Size, scroll: Option<LogIndex>) -> Self {
        let row_count = view.nodes.len().max(1) as f64;
        let is_narrow = size.width < NARROW_WIDTH;
        let is_large = is_large(view, size);
        let header_height = if is_large { LARGE_HEADER_HEIGHT } else { SMALL_HEADER_HEIGHT };
        let legend_lines = if is_large || is_narrow { 2 } else { 1 };
        let body_height = size.height - header_height - footer_height(legend_lines);
        let tally_strip = tally_strip_height(view, size);
        let tally_legend = if tally_strip > 0.0 { view_model::log_note_legend(view) } else { None };
        let row_pitch = if is_large {
            large_row_pitch(view, size)
        } else {
            (body_height / row_count - tally_strip).clamp(2.0, LARGE_PITCH)
        };

        let row_header_width = row_header_width(view, size);
        let width = size.width - row_header_width - RIGHT_MARGIN;
        let table = table::table(view, column_extent(view, size), scroll);
        let column_pitch = width / table.columns.len() as f64;
        // Narrow cells stay roughly square.
        let row_pitch = row_pitch.min((column_pitch * 1.1).max(LARGE_PITCH * 1.2));

        // Unused height goes to the strips, so that the rows do not move when a leader starts to probe.
        let max_strip = if is_narrow { MIN_STRIP } else { MAX_STRIP };
        let strip_height = (body_height / row_count - row_pitch).min(max_strip).max(tally_strip);
        let top = ((body_height - (row_pitch + strip_height) * row_count) / 2.0).max(0.0);
        Self {
            table,
            term_word: view.term_noun(),
            is_large,
            top,
            header_height,
            row_header_width,
            column_pitch,
            row_pitch,
            strip_height,
            tally_legend,
            is_narrow,
            legend_lines,
        }
    }

    /// The upper left corner of a cell.
    pub fn corner(&self, row: usize, column: usize) -> Point {
        Point::new(
            self.row_header_width + self.column_pitch * column as f64,
            self.top + self.header_height + (self.row_pitch + self.strip_height) * row as f64,
        )
    }

    /// The right edge of the last column.
    pub fn right(&self) -> f64 {
        self.corner(0, self.table.columns.len()).x
    }

    /// The vertical centre of a row's annotation.
    pub fn strip_middle(&self, row: usize) -> f64 {
        self.corner(row, 0).y + self.row_pitch * 0.91 + self.strip_height / 2.0
    }

    /// The horizontal gap between two cells.
    pub fn gap(&self) -> f64 {
        (self.column_pitch * 0.07).clamp(4.0, 9.0)
    }

    /// The width and height of `count` adjacent cells.
    pub fn cell_size(&self, count: usize) -> (f64, f64) {
        (self.column_pitch * count as f64 - self.gap(), self.row_pitch * 0.82)
    }

    /// The font size of a single line in a cell.
    pub fn font_size(&self) -> f64 {
        let preferred = (self.row_pitch * 0.42).min(self.column_pitch / 7.0).clamp(SMALL, 16.0);
        (self.row_pitch * 0.68).min(preferred)
    }

    pub fn style(&self) -> CellStyle {
        let (width, height) = self.cell_size(1);
        let font_size =
            if self.is_large { (height * 0.3).min((width * 0.26).clamp(12.0, 24.0)) } else { self.font_size() };
        CellStyle { term_word: Some(self.term_word), font_size }
    }

    /// The factor by which outlines are thicker than those of a small cell.
    pub fn outline_scale(&self) -> f64 {
        cell::outline_scale(self.cell_size(1))
    }
}
