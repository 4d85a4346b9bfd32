//! Draws one column of one log: an entry with its markers and click target, or a folded range.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::record::Names;
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_view::View;
use quorumscope_view::equivocation::Equivocation;
use quorumscope_view::view_model::{self, ConflictSide, RequestIdentity};

use super::sheet::Sheet;
use super::snapshot;
use crate::draw::board::described;
use crate::draw::cell::{CellRect, EntryStage, cell_box, term_colour};
use crate::draw::text_fit::{first_fit, label};
use crate::draw::{lanes, wording};
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::ring::find_conflict;
use crate::scene::table::{Cell, Row};
use crate::shape::colour::{ACCENT, BACKGROUND, BAD, CONFLICT, FAINT, FOREGROUND, LINE, MUTED, SOFT};
use crate::shape::{Colour, Selection, Shape, fill, font, stroke, tint};

pub(super) fn stage(cell: &Cell) -> EntryStage {
    match (cell.durable || cell.hides_durability, cell.committed) {
        (false, _) => EntryStage::InMemory,
        (true, false) if cell.is_prepared => EntryStage::Prepared,
        (true, false) => EntryStage::Uncommitted,
        (true, true) => EntryStage::Committed,
    }
}

/// The values that have rivals of the same term, and so need a colour of their own.
pub(super) struct RivalColours {
    /// The nodes that a Byzantine node has told another request than most, with that request.
    deceived: Vec<(NodeId, RequestIdentity)>,
    /// The index at which honest nodes have committed two values of one term, and these values.
    conflict: Option<(LogIndex, [RequestIdentity; 2])>,
}

impl RivalColours {
    pub fn new(view: &View) -> Self {
        let mut deceived = Vec::new();
        for Equivocation { faces: [first, second], .. } in view.nodes.keys().filter_map(|id| view.equivocation(*id)) {
            if let Some(request) = second.request.filter(|request| first.request != Some(*request)) {
                let recipients = second.recipients.iter().filter(|node| !first.recipients.contains(node));
                deceived.extend(recipients.map(|node| (*node, request)));
            }
        }
        let conflict = find_conflict(view).and_then(|conflict| {
            let [first, second] = &conflict.sides[..] else { return None };
            let term = |side: &ConflictSide| view.nodes.get(side.nodes.first()?)?.term_at(conflict.index);
            (term(first) == term(second)).then_some((conflict.index, [first.identity, second.identity]))
        });
        Self { deceived, conflict }
    }

    /// The colour of the entry in a cell of `node`.
    pub fn of(&self, node: NodeId, cell: &Cell) -> Colour {
        let Some((entry, value)) = &cell.entry else { return SOFT };
        if let Some((index, identities)) = self.conflict
            && index == entry.index
            && let Some(side) = identities.iter().position(|identity| *identity == value.identity)
        {
            return CONFLICT[side];
        }
        if cell.is_accepted && self.deceived.contains(&(node, value.identity)) { BAD } else { term_colour(value) }
    }
}

/// Says which entries a log lacks, if it ends before the table's columns.
pub(super) fn draw_missing(sheet: &Sheet, row: &Row, row_index: usize) -> Option<Shape> {
    let (first, last) = row.missing?;
    let first_free = if snapshot::stored_block(sheet, row, row_index).is_some() { row.compacted_columns } else { 0 };
    let after_transfer = row.incoming_snapshot.map_or(0, |incoming| incoming.first_column + incoming.column_count);
    let first_column = after_transfer.max(first_free as usize);
    let count = sheet.table.columns.len().checked_sub(first_column).filter(|count| *count > 0)?;
    let rect @ (corner, (width, height)) = (sheet.corner(row_index, first_column), sheet.cell_size(count));
    let font = font(MUTED, sheet.font_size());
    let text = first_fit(wording::missing(first, last), font, width - 4.0);
    let shapes = vec![
        cell_box(rect, stroke(FAINT, 1.2).dashed(4.0, 5.0)),
        label(corner.moved(width / 2.0, height / 2.0), text, font),
    ];
    Some(Shape::group(shapes).test("missing"))
}

/// Draws the cell at `row_index` and `column` in the colour `hue`, with the leader's nextIndex and matchIndex markers.
pub(super) fn draw(
    (cell, hue): (&Cell, Colour),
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
            shapes.push(draw_fold(cell.count, is_agreed, (corner, size), sheet.em()));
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
    let [background, texts] = sheet.style().entry_parts(hue, value, stage(cell), (corner, size));
    // The inspector explains only the entries of a log.
    if cell.is_accepted {
        let stage = if cell.is_prepared { wording::PREPARED } else { wording::ACCEPTED };
        let description = format!("{node_name}, index {}: {}, {stage}", index.0, display.label);
        return described(Shape::group(vec![background, texts.label()]).class("accepted"), description);
    }
    let is_conflict = sheet.table.divergence.conflict == Some(index) && cell.committed;
    let term = wording::term(sheet.term_word, entry.term);
    let state = wording::entry_state(cell.committed, cell.durable);
    let remark = if is_conflict {
        wording::CONFLICT_REMARK
    } else if value.is_retry {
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
fn draw_fold(count: u64, is_agreed: bool, rect: CellRect, font_size: f64) -> Shape {
    let (corner, (width, height)) = rect;
    let font = font(SOFT, font_size.min(height * 0.82));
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
