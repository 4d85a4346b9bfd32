//! Draws one column of one log: an entry with its markers and click target, or a folded range.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::record::Names;
use quorumscope_view::view_model;

use super::sheet::Sheet;
use crate::draw::cell::{CellRect, EntryStage, cell_box};
use crate::draw::text_fit::{SMALL, first_fit, label};
use crate::draw::{lanes, wording};
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::table::{Cell, Row};
use crate::shape::colour::{ACCENT, BACKGROUND, BAD, FOREGROUND, LINE, SOFT};
use crate::shape::{Colour, Selection, Shape, fill, font, stroke, tint};

pub(super) fn stage(cell: &Cell) -> EntryStage {
    match (cell.durable, cell.committed) {
        (false, _) => EntryStage::InMemory,
        (true, false) => EntryStage::Uncommitted,
        (true, true) => EntryStage::Committed,
    }
}

/// Draws the cell at `row_index` and `column`, with the leader's nextIndex and matchIndex markers.
pub(super) fn draw(
    cell: &Cell,
    (row, node_name): (&Row, &str),
    sheet: &Sheet,
    (row_index, column): (usize, usize),
    selection: Option<Selection>,
    names: &Names,
) -> Shape {
    let corner = sheet.corner(row_index, column);
    let size = sheet.cell_size(1);
    let (width, height) = size;
    let mut shapes = Vec::new();
    if cell.is_next_index {
        let top = corner.moved(-sheet.gap() / 2.0, height * 0.1);
        shapes.push(Shape::line(top, top.moved(0.0, height * 0.8), stroke(FOREGROUND, 2.0)));
    }
    let Some((entry, value)) = &cell.entry else {
        if cell.count == 0 {
            shapes.push(Shape::circle(
                corner.moved(width / 2.0, height / 2.0),
                1.2 * sheet.outline_scale(),
                fill(LINE),
            ));
        } else {
            let range = &sheet.table.columns[column];
            let precedes_divergence = sheet.table.divergence.first.is_none_or(|first| range.last() < first);
            // A log that has discarded a part of the range cannot be compared.
            let is_comparable = sheet.table.rows.iter().all(|row| row.base_index < range.first());
            let is_agreed = precedes_divergence && is_comparable;
            shapes.push(draw_fold(cell.count, is_agreed, (corner, size)));
        }
        return Shape::group(shapes);
    };
    let index = entry.index;
    if cell.is_match_index {
        let below = corner.moved(4.0, height + sheet.row_pitch * 0.07 + 0.5);
        shapes.push(Shape::path(format!("M{below}h{}", FixedDecimal(width - 8.0, 1)), stroke(SOFT, 1.8)));
    }

    let display = view_model::entry_display(entry.borrowed(), names);
    let target = Selection::Entry(row.node, index);
    let [background, texts] = sheet.style().entry_parts(value, stage(cell), (corner, size));
    let is_conflict = sheet.table.divergence.conflict == Some(index) && cell.committed;
    let term = wording::term(sheet.term_word, entry.term);
    let state = wording::entry_state(cell.committed, cell.durable);
    let remark = if is_conflict {
        wording::CONFLICT_REMARK
    } else if value.retries > 0 {
        wording::RETRY_REMARK
    } else {
        ""
    };
    let name = format!("{node_name}, index {}, {term}: {}, {state}{remark}", index.0, display.label);

    let corner_radius = 4.0 * sheet.outline_scale();
    let background = background.class("back").button(target, name, selection == Some(target));
    shapes.push(background.with("data-stop", index.0.to_string()));
    if entry.kind == EntryKind::Elided {
        let colour = if stage(cell) == EntryStage::Committed { BACKGROUND } else { lanes::colour(entry.term) };
        shapes.push(draw_hatching(corner, size, colour));
    }

    let highlight_ring = |colour| {
        let paint = stroke(colour, 2.0 * sheet.outline_scale());
        Shape::rect(corner.moved(-2.0, -2.0), (width + 4.0, height + 4.0), corner_radius + 1.5, paint)
    };
    if selection == Some(target) {
        shapes.push(highlight_ring(ACCENT));
    } else if is_conflict {
        shapes.push(highlight_ring(BAD));
    }

    shapes.push(texts.label().aria_hidden());
    let shape = Shape::group(shapes).class("entry").class(if cell.committed { "committed" } else { "open" });
    let shape = shape.class_if(!cell.durable, "in-memory").class_if(is_conflict, "differs");
    shape.selects(target).title(format!("{} · {term} · {state}{remark}", display.text))
}

/// Draws the number of entries that a node holds in a folded range.
fn draw_fold(count: u64, is_agreed: bool, rect: CellRect) -> Shape {
    let (corner, (width, height)) = rect;
    let font = font(SOFT, SMALL.min(height * 0.8));
    let text = first_fit(wording::folded_count(count, is_agreed), font, width - 2.0);
    let paint = if is_agreed { tint(SOFT, 0.14) } else { stroke(LINE, 1.2) };
    Shape::group(vec![cell_box(rect, paint), label(corner.moved(width / 2.0, height / 2.0), text, font)]).test("fold")
}

/// Draws diagonal hatching inside a rectangle.
fn draw_hatching(corner: Point, (width, height): (f64, f64), colour: Colour) -> Shape {
    let mut path = String::new();
    for step in 1..((width + height) / 6.0) as u32 {
        let offset = f64::from(step) * 6.0;
        let from = (offset - height).max(0.0);
        let to = offset.min(width);
        path += &format!("M{}L{}", corner.moved(from, offset - from), corner.moved(to, offset - to));
    }
    Shape::path(path, stroke(colour, 1.0).opacity(0.45))
}
