//! Draws the logs, with a row for each node and a column for each index or folded range.
//!
//! The cells grow to fill the panel, so a short log looks like Figure 8 of the Raft paper. `sheet` computes that
//! geometry, `slot` draws an entry, `snapshot` a snapshot, `notes` the annotation of a row, and `motion` everything that
//! moves between two events. This module draws the headers and the legend.

mod compared;
#[cfg(test)]
mod content_tests;
#[cfg(test)]
mod folding_tests;
mod motion;
mod notes;
mod sheet;
mod slot;
mod snapshot;
#[cfg(test)]
mod tests;

use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::presentation::members::MemberStatus;
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::view::{NodeView, View};

pub use compared::frames;
pub use motion::moving;
pub use sheet::{height, height_with_pitch, scroll_range, scrolled};

use super::cell::Stage;
use super::text_fit::{LEADING, MARGIN, SMALL, first_fit, label, legend, shrunk, small, swatch};
use super::{failure, wording};
use crate::scene::columns::Column;
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Anchor, Size};
use crate::scene::table::{Cell, Row, Table};
use crate::shape::colour::{BAD, FOREGROUND, GOOD, MUTED, SOFT};
use crate::shape::{Layer, Paint, Selection, Shape, fill, font, stroke, tint};
use sheet::Sheet;

/// The share of a folded table's width that the legend leaves to the page's scroll bar, `.log-scroll`.
const SCROLL_BAR: f64 = 0.3;

/// Draws the logs of all nodes, centred vertically in `size`. [`moving`] adds the parts that change between events.
///
/// If the logs do not fit, the table shows the indexes up to `scroll`, or else the latest.
#[must_use]
pub fn draw(view: &View, size: Size, scroll: Option<LogIndex>, selection: Option<Selection>) -> Vec<Shape> {
    let sheet = Sheet::new(view, size, scroll);
    let mut shapes = vec![indices(&sheet)];
    for (number, row) in sheet.table.rows.iter().enumerate() {
        shapes.extend(notes::band(&sheet, number));
        let mut parts = row_header(view, row, &sheet, number, selection);
        parts.extend(snapshot::stored(&sheet, row, number));
        let coming = row.arriving.map_or(0..0, |arriving| arriving.after..arriving.after + arriving.cells);
        for (place, content) in row.cells.iter().enumerate().filter(|(place, _)| !coming.contains(place)) {
            parts.push(slot::draw(content, row, &sheet, (number, row.compacted.0 as usize + place), selection));
        }
        parts.extend(snapshot::arriving(&sheet, row, number));
        parts.extend(notes::draw(view, &sheet, row, number));
        if let Some(index) = failure::decisive_entry(view, row.node)
            && let Some(column) = sheet.table.columns.iter().position(|column| *column == Column::Index(index))
        {
            parts.push(failure::highlight((sheet.corner(number, column), sheet.cells(1))));
        }
        shapes.push(Shape::group(parts).class("row").with("data-of", row.node.to_string()));
    }
    shapes.extend(key(&sheet, size));
    shapes
}

fn indices(sheet: &Sheet) -> Shape {
    let Table { columns, decided, divergence, unknown, .. } = &sheet.table;
    let middle = sheet.top + sheet.head / 2.0;
    let mut shapes = vec![label(Point::new(MARGIN, middle), wording::INDEX, small(MUTED))];
    for (column, (content, decided)) in columns.iter().zip(decided).enumerate() {
        let at = Point::new(sheet.corner(0, column).x + sheet.cells(1).0 / 2.0, middle);
        let index = match content {
            Column::Snapshot => continue,
            Column::Index(index) => index,
            Column::Fold(first, last) => {
                let font = font(MUTED, SMALL);
                shapes.push(label(at, first_fit(wording::range(*first, *last), font, sheet.column - 2.0), font));
                continue;
            }
        };
        let is_conflict = divergence.conflict == Some(*index);
        let (sign, colour) = match decided {
            _ if is_conflict => (" ≠", BAD),
            true => (" ✓", GOOD),
            false if divergence.mismatch == Some(*index) => (" ≠", FOREGROUND),
            false => ("", MUTED),
        };
        if is_conflict || unknown.is_some_and(|(first, last)| (first..=last).contains(index)) {
            let size = (sheet.column, sheet.corner(sheet.table.rows.len(), 0).y - sheet.top - 3.0);
            let paint = if is_conflict { tint(BAD, 0.22) } else { tint(GOOD, 0.13) };
            shapes.push(Shape::rect(Point::new(at.x - size.0 / 2.0, sheet.top + 2.0), size, 5.0, paint));
        }
        let text = first_fit([format!("{}{sign}", index.0), index.0.to_string()], small(colour), sheet.column);
        let large = font(colour, (sheet.head * 0.5).min(sheet.column * 0.45)).bold();
        let fits = sheet.is_large && large.width(&text) < sheet.column;
        shapes.push(label(at, text, if fits { large } else { font(colour, SMALL) }));
    }
    Shape::group(shapes).on(Layer::Background)
}

/// Draws a row header: the node's name and status icon. A large row adds its role and term, and a small row its commit
/// index.
fn row_header(view: &View, row: &Row, sheet: &Sheet, number: usize, selection: Option<Selection>) -> Vec<Shape> {
    let status = view.nodes.get(&row.node).filter(|_| sheet.is_large).map(|node| status(view, row, node));
    let status = status.unwrap_or_default();
    let letters = if sheet.is_large { (sheet.pitch * 0.2).clamp(12.5, 18.0) } else { sheet.font_size().min(11.5) };
    let detail = font(MUTED, (letters * 0.74).max(SMALL)).anchor(Anchor::Start);
    let lines = status.len().min(if sheet.pitch < 52.0 { 1 } else { 2 });
    let leading = detail.size + 2.5;
    let middle = sheet.corner(number, 0).y + sheet.cells(1).1 / 2.0;
    let at = Point::new(MARGIN, middle - lines as f64 * leading / 2.0);
    let idle = !row.up || matches!(row.part, MemberStatus::Spare | MemberStatus::Standby);
    let name = font(if idle { MUTED } else { FOREGROUND }, letters * 1.17).bold().anchor(Anchor::Start);
    let sign = at.moved(name.width(&row.node.to_string()) + letters * 0.75, 0.0);
    let this = Selection::Node(row.node);
    let back = Shape::rect(
        Point::new(2.0, sheet.corner(number, 0).y),
        (sheet.gutter - 6.0, sheet.cells(1).1),
        5.0,
        Paint::default(),
    );
    let back = back.class("row-name").selects(this).button(this, row.node.to_string(), selection == Some(this));
    let mut shapes = vec![back.with("data-stop", "names"), label(at, row.node.to_string(), name)];
    if row.leads {
        shapes.push(Shape::glyph(glyph::CROWN, sign, letters / 20.0, fill(FOREGROUND)).title(wording::LEADS));
    } else if !row.up {
        shapes.push(Shape::path(glyph::cross(sign, letters * 0.3), stroke(BAD, 1.8)));
    } else if let Some(part) = wording::part(row.part) {
        shapes.push(label(sign, part, font(SOFT, letters)).title(view_model::member_status_label(row.part)));
    }
    for (line, text) in status.iter().take(lines).enumerate() {
        let below = at.moved(0.0, letters * 0.25 + (line + 1) as f64 * leading);
        let space = sheet.gutter - MARGIN - 3.0;
        // A role loses its remark, as in `follower, joining`, before it shrinks.
        let text = if detail.width(text) > space { text.split(',').next().unwrap_or_default() } else { text.as_str() };
        let font = shrunk(text, detail, space);
        shapes.push(label(below, font.fit(text, space), font));
    }
    let (right, font) = (sheet.gutter - 8.0, font(MUTED, letters.min(SMALL)).anchor(Anchor::End));
    let commit = first_fit([format!("✓{}", row.commit.0)], font, right - sign.x - 7.0);
    if !sheet.is_large && !commit.is_empty() {
        shapes.push(label(Point::new(right, at.y), commit, font).title(wording::COMMIT_INDEX));
    }
    shapes
}

/// A node's role and term. While the node knows no leader, its vote replaces the role.
fn status(view: &View, row: &Row, node: &NodeView) -> Vec<String> {
    if !row.up {
        return vec![wording::DOWN.into()];
    }
    let is_other = |candidate: &NodeId| *candidate != row.node && node.status.leader.is_none();
    let role = match node.status.voted_for.filter(is_other) {
        _ if node.is_byzantine => wording::BYZANTINE.into(),
        Some(candidate) => wording::voted(candidate),
        None => view_model::short_role(view, row.node, node),
    };
    vec![role, wording::term(view.era(), node.status.term)]
}

/// Draws the legend for the styles in use, preceded by a notice if entries are committed without any node knowing yet.
fn key(sheet: &Sheet, size: Size) -> Vec<Shape> {
    let top = sheet.corner(sheet.table.rows.len(), 0).y + 1.0;
    let (mut shapes, mut left) = (Vec::new(), MARGIN);
    if let Some((first, last)) = sheet.table.unknown {
        let font = small(GOOD).bold();
        let text = wording::unknown(first, last);
        let font = if font.width(&text) > size.width - MARGIN { small(GOOD) } else { font };
        left += font.width(&text) + 14.0;
        shapes.push(
            label(Point::new(MARGIN, top + LEADING / 2.0), font.fit(&text, size.width - MARGIN), font).test("unknown"),
        );
    }
    let has = |holds: &dyn Fn(&Cell) -> bool| sheet.table.rows.iter().flat_map(|row| &row.cells).any(holds);
    let stage = |stage: Stage, text| {
        (has(&|cell| cell.entry.is_some() && slot::stage(cell) == stage), swatch(stage.paint(SOFT, 0.8)), text)
    };
    let bar = |path: &str, paint: Paint| Some(Shape::path(path, paint));
    let cell_key = wording::cell_key(sheet.era);
    let items = [
        stage(Stage::InMemory, wording::NOT_ON_DISK),
        stage(Stage::Uncommitted, wording::NOT_KNOWN),
        stage(Stage::Committed, wording::COMMITTED),
        (sheet.tally_legend.is_some(), swatch(fill(FOREGROUND)), sheet.tally_legend.unwrap_or_default()),
        (sheet.table.rows.iter().any(|row| row.retained > 0), swatch(snapshot::outline()), wording::RETAINED),
        (has(&|cell| cell.entry.is_some() && cell.matched), bar("M-6 4h12", stroke(SOFT, 1.8)), wording::MATCHED),
        (has(&|cell| cell.next), bar("M3-5v10", stroke(FOREGROUND, 2.0)), wording::NEXT),
        (has(&|cell| cell.entry.is_some()), None, cell_key.as_str()),
    ];
    let shown = items.into_iter().filter(|(shown, ..)| *shown).map(|(_, sample, text)| (sample, text));
    let is_folded = sheet.table.columns.iter().any(|column| matches!(column, Column::Fold(..)));
    let width = if is_folded { size.width * (1.0 - SCROLL_BAR) } else { size.width };
    shapes.push(legend(shown.collect(), (left, top), width, sheet.legend_lines));
    shapes
}
