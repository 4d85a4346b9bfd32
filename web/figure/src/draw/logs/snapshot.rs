//! Draws a snapshot in a log (Raft paper, §7).
//!
//! The snapshot is a block at the end of the columns that it has replaced, and a dotted line spans the rest of them.
//! Entries that the snapshot covers but the log retains keep their cells, inside the snapshot's outline.

use core::ops::Range;

use quorumscope_core::types::LogIndex;

use super::sheet::Sheet;
use crate::draw::board::described;
use crate::draw::cell::CellRect;
use crate::draw::text_fit::{first_fit, label};
use crate::draw::wording;
use crate::scene::geometry::Point;
use crate::scene::table::Row;
use crate::shape::colour::{FAINT, FOREGROUND, MUTED, SOFT};
use crate::shape::{Paint, Shape, font, stroke, tint};

/// The outline around a snapshot and the retained entries that it covers.
pub(super) fn outline() -> Paint {
    stroke(SOFT, 1.5)
}

/// Places a block at the end of `columns`. It is two columns wide, or wider if its text needs that.
fn block_at_end(sheet: &Sheet, row_index: usize, columns: Range<usize>) -> CellRect {
    let (span_width, height) = sheet.cell_size(columns.len());
    let text_width_em = if sheet.is_large { 11.0 } else { 19.0 };
    let text_width = sheet.style().font_size * text_width_em;
    let (two_columns_width, _) = sheet.cell_size(2);
    let width = two_columns_width.max(text_width).min(span_width);
    (sheet.corner(row_index, columns.start).moved(span_width - width, 0.0), (width, height))
}

/// The block of the node's own snapshot, if that has replaced a visible column.
pub(super) fn stored_block(sheet: &Sheet, row: &Row, row_index: usize) -> Option<CellRect> {
    let Row { compacted_columns, base_index, .. } = *row;
    let has_block = row.snapshot.max(base_index) > LogIndex::ZERO;
    if !has_block || compacted_columns == 0 || is_incoming(row, 0) {
        return None;
    }
    Some(block_at_end(sheet, row_index, 0..compacted_columns as usize))
}

/// The block that a snapshot in transit will fill.
pub(super) fn incoming_block(sheet: &Sheet, row: &Row, row_index: usize) -> Option<CellRect> {
    let incoming = row.incoming_snapshot?;
    Some(block_at_end(sheet, row_index, incoming.first_column..incoming.first_column + incoming.column_count))
}

/// Whether a snapshot in transit covers `column`.
pub(super) fn is_incoming(row: &Row, column: usize) -> bool {
    row.incoming_snapshot.is_some_and(|incoming| {
        (incoming.first_column..incoming.first_column + incoming.column_count).contains(&column)
    })
}

/// Draws the node's snapshot, if it covers a visible column.
pub(super) fn draw_stored(sheet: &Sheet, row: &Row, row_index: usize) -> Option<Shape> {
    let Row { compacted_columns, base_index, .. } = *row;
    let start = sheet.corner(row_index, 0);
    let block = stored_block(sheet, row, row_index);
    let mut shapes = Vec::new();
    if let Some(block) = block {
        // A live node reports only the end of a long log.
        if row.snapshot < base_index {
            return Some(sheet.style().draw_snapshot(&wording::unrecorded(base_index), None, block).label());
        }
        shapes.extend(draw_discarded_range(sheet, start, block, base_index));
        shapes.push(
            sheet.style().draw_snapshot(&wording::snapshot_titles(row.snapshot), row.contents.as_ref(), block).label(),
        );
    }
    if row.retained_columns > 0 {
        let left = block.map_or(start, |(corner, _)| corner);
        let (span_width, height) = sheet.cell_size((compacted_columns + row.retained_columns) as usize);
        let size = (start.x + span_width - left.x + 4.0, height + 4.0);
        shapes.push(Shape::rect(left.moved(-2.0, -2.0), size, 4.0 * sheet.outline_scale() + 1.5, outline()));
    }
    if shapes.is_empty() {
        return None;
    }
    let description = wording::describe_snapshot(row.snapshot, base_index, row.contents.as_ref());
    Some(described(Shape::group(shapes).class("compacted"), description))
}

/// Draws the span of the discarded entries to the left of the block.
fn draw_discarded_range(
    sheet: &Sheet,
    start: Point,
    (corner, (_, height)): CellRect,
    base_index: LogIndex,
) -> Vec<Shape> {
    let left = start.moved(1.0, height / 2.0);
    let right = corner.moved(-5.0, height / 2.0);
    if right.x - left.x < 12.0 {
        return Vec::new();
    }
    let font = font(MUTED, sheet.font_size().min(sheet.em().max(14.0)));
    let text = first_fit([wording::discarded(base_index)], font, right.x - left.x - 24.0);
    let middle = left.towards(right, 0.5);
    let gap = if text.is_empty() { 0.0 } else { font.width(&text) / 2.0 + 4.0 };
    let path = format!("M{left}L{}M{}L{right}", middle.moved(-gap, 0.0), middle.moved(gap, 0.0));
    vec![
        Shape::line(left.moved(0.0, -height * 0.2), left.moved(0.0, height * 0.2), stroke(FAINT, 1.5)),
        Shape::path(path, stroke(FAINT, 1.5).dashed(1.0, 4.0)),
        label(middle, text, font),
    ]
}

/// Draws a snapshot transfer as a progress bar in the place of the coming block.
pub(super) fn draw_incoming(sheet: &Sheet, row: &Row, row_index: usize) -> Option<Shape> {
    let (corner, (width, height)) = incoming_block(sheet, row, row_index)?;
    let transfer = row.incoming_snapshot?.transfer;
    let progress = (transfer.offset as f64 / transfer.total.max(1) as f64).min(1.0);
    let corner_radius = 4.0 * sheet.outline_scale();
    let font = font(FOREGROUND, sheet.font_size().min(sheet.em().max(14.0)));
    let text = first_fit(wording::transfer_progress(transfer.offset, transfer.total), font, width - 6.0);
    let shapes = vec![
        Shape::rect(corner, (width * progress, height), corner_radius, tint(SOFT, 0.35)),
        Shape::rect(corner, (width, height), corner_radius, stroke(SOFT, 1.3 * sheet.outline_scale()).dashed(4.0, 5.0)),
        label(corner.moved(width / 2.0, height / 2.0), text, font),
    ];
    Some(described(
        Shape::group(shapes).class("compacted arriving").test("arriving"),
        wording::RECEIVING_SNAPSHOT.into(),
    ))
}
