//! Draws a snapshot in a log (Raft paper, §7).
//!
//! The snapshot is a block at the end of the columns that it has replaced, and a dotted line spans the rest of them.
//! Entries that the snapshot covers but the log retains keep their cells, inside the snapshot's outline.

use core::ops::Range;

use quorumscope_core::types::LogIndex;

use super::sheet::Sheet;
use crate::draw::board::described;
use crate::draw::cell::Block;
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
fn place(sheet: &Sheet, number: usize, columns: Range<usize>) -> Block {
    let (span, height) = sheet.cells(columns.len());
    let text = sheet.style().letters * if sheet.is_large { 11.0 } else { 19.0 };
    let width = sheet.cells(2).0.max(text).min(span);
    (sheet.corner(number, columns.start).moved(span - width, 0.0), (width, height))
}

/// The block of the node's own snapshot, if that has replaced a visible column.
pub(super) fn stored_block(sheet: &Sheet, row: &Row, number: usize) -> Option<Block> {
    let has_block = row.snapshot.max(row.compacted.1) > LogIndex::ZERO;
    (has_block && row.compacted.0 > 0).then(|| place(sheet, number, 0..row.compacted.0 as usize))
}

/// The block that a snapshot in transit will fill.
pub(super) fn arriving_block(sheet: &Sheet, row: &Row, number: usize) -> Option<Block> {
    let arriving = row.arriving?;
    let first = row.compacted.0 as usize + arriving.after;
    Some(place(sheet, number, first..first + arriving.cells))
}

/// Draws the node's snapshot, if it covers a visible column.
pub(super) fn stored(sheet: &Sheet, row: &Row, number: usize) -> Option<Shape> {
    let (start, place) = (sheet.corner(number, 0), stored_block(sheet, row, number));
    let mut shapes = Vec::new();
    if let Some(place) = place {
        // A live node reports only the end of a long log.
        if row.snapshot < row.compacted.1 {
            return Some(sheet.style().snapshot(&wording::unrecorded(row.compacted.1), None, place).label());
        }
        shapes.extend(discarded(sheet, start, place, row.compacted.1));
        shapes.push(sheet.style().snapshot(&wording::covers(row.snapshot), row.contents.as_ref(), place).label());
    }
    if row.retained > 0 {
        let left = place.map_or(start, |(corner, _)| corner);
        let (span, height) = sheet.cells((row.compacted.0 + row.retained) as usize);
        let size = (start.x + span - left.x + 4.0, height + 4.0);
        shapes.push(Shape::rect(left.moved(-2.0, -2.0), size, 4.0 * sheet.weight() + 1.5, outline()));
    }
    let text = wording::snapshot(row.snapshot, row.compacted.1, row.contents.as_ref());
    (!shapes.is_empty()).then(|| described(Shape::group(shapes).class("compacted"), text))
}

/// Draws the span of the discarded entries to the left of the block.
fn discarded(sheet: &Sheet, start: Point, (corner, (_, height)): Block, base: LogIndex) -> Vec<Shape> {
    let (left, right) = (start.moved(1.0, height / 2.0), corner.moved(-5.0, height / 2.0));
    if right.x - left.x < 12.0 {
        return Vec::new();
    }
    let font = font(MUTED, sheet.font_size().min(14.0));
    let text = first_fit([wording::discarded(base)], font, right.x - left.x - 24.0);
    let (middle, gap) = (left.towards(right, 0.5), if text.is_empty() { 0.0 } else { font.width(&text) / 2.0 + 4.0 });
    let path = format!("M{left}L{}M{}L{right}", middle.moved(-gap, 0.0), middle.moved(gap, 0.0));
    vec![
        Shape::line(left.moved(0.0, -height * 0.2), left.moved(0.0, height * 0.2), stroke(FAINT, 1.5)),
        Shape::path(path, stroke(FAINT, 1.5).dashed(1.0, 4.0)),
        label(middle, text, font),
    ]
}

/// Draws a snapshot transfer as a progress bar in the place of the coming block.
pub(super) fn arriving(sheet: &Sheet, row: &Row, number: usize) -> Option<Shape> {
    let ((corner, size), transfer) = (arriving_block(sheet, row, number)?, row.arriving?.transfer);
    let received = (size.0 * (transfer.offset as f64 / transfer.total.max(1) as f64).min(1.0), size.1);
    let (round, font) = (4.0 * sheet.weight(), font(FOREGROUND, sheet.font_size().min(14.0)));
    let text = first_fit(wording::arriving(transfer.offset, transfer.total), font, size.0 - 6.0);
    let shapes = vec![
        Shape::rect(corner, received, round, tint(SOFT, 0.35)),
        Shape::rect(corner, size, round, stroke(SOFT, 1.3 * sheet.weight()).dashed(4.0, 5.0)),
        label(corner.moved(size.0 / 2.0, size.1 / 2.0), text, font),
    ];
    Some(described(Shape::group(shapes).class("compacted arriving").test("arriving"), wording::ARRIVING.into()))
}
