//! Frames the log entries and the votes that a rule reads.

use quorumscope_core::types::LogIndex;
use quorumscope_view::View;
use quorumscope_view::step::Compared;

use super::sheet::{Sheet, TableOptions};
use super::votes;
use crate::draw::cell::cell_box;
use crate::draw::compared::mark_colour;
use crate::scene::columns::Column;
use crate::shape::{Shape, stroke};

/// The distance between a cell and its frame.
const FRAME_MARGIN: f64 = 2.5;

/// Draws a frame around each compared range and seat, for the table that [`draw`](super::draw) makes from the same arguments.
#[must_use]
pub fn compared_frames(
    view: &View,
    options: &TableOptions,
    scroll: Option<LogIndex>,
    compared: &Compared,
) -> Vec<Shape> {
    let sheet = Sheet::new(view, options, scroll);
    let mut frames = votes::compared_seats(&sheet, compared).unwrap_or_default();
    for entries in &compared.entries {
        let overlaps = |column: &Column| column.first() <= entries.last && entries.first <= column.last();
        if let Some(row) = sheet.table.rows.iter().position(|row| row.node == entries.node)
            && let Some(first_column) = sheet.table.columns.iter().position(overlaps)
            && let Some(last_column) = sheet.table.columns.iter().rposition(overlaps)
        {
            let corner = sheet.corner(row, first_column).moved(-FRAME_MARGIN, -FRAME_MARGIN);
            let (width, height) = sheet.cell_size(last_column + 1 - first_column);
            let rect = (corner, (width + 2.0 * FRAME_MARGIN, height + 2.0 * FRAME_MARGIN));
            frames.push(
                cell_box(rect, stroke(mark_colour(compared, entries.node), 2.5)).class("tag").test("compared-entry"),
            );
        }
    }
    frames
}
