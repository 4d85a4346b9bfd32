//! Draws one entry of a log.
//!
//! The colour is the entry's term. The cell fills as the entry becomes safer: it is hollow in memory, tinted on disk,
//! and solid once its node knows that it is committed.

use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_lab::trace::view_model::{self, EntryClass, EntryDisplay};

use super::sheet::Sheet;
use crate::draw::text_fit::label;
use crate::draw::{lanes, wording};
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::layout::Anchor;
use crate::scene::table::{Cell, Row};
use crate::shape::colour::{ACCENT, BACKGROUND, BAD, FOREGROUND, LINE, MUTED, SOFT};
use crate::shape::{Colour, Font, Paint, Selection, Shape, fill, font, stroke, tint};

/// The smallest font size of a command in a large cell.
const MIN_COMMAND: f64 = 9.5;
/// The smallest font size at which a large cell spells out "term".
const MIN_TERM_WORD: f64 = 13.0;

/// How safe an entry is, as far as its node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    InMemory,
    OnDisk,
    Committed,
}

impl Stage {
    pub fn of(cell: &Cell) -> Self {
        match (cell.durable, cell.committed) {
            (false, _) => Self::InMemory,
            (true, false) => Self::OnDisk,
            (true, true) => Self::Committed,
        }
    }

    /// The paint of a cell whose outline is `weight` times the usual one, and the colour of its text.
    pub fn paint(self, hue: Colour, weight: f64) -> (Paint, Colour) {
        match self {
            Self::InMemory => (stroke(MUTED, 1.3 * weight).dashed(0.1, 3.4 * weight), MUTED),
            Self::OnDisk => (tint(hue, 0.26).stroke(hue, 1.5 * weight).dashed(4.0 * weight, 3.5 * weight), FOREGROUND),
            Self::Committed => (fill(hue).stroke(hue, 1.3), BACKGROUND),
        }
    }
}

/// Draws the cell in row `number` and `column`, with the leader's nextIndex and matchIndex markers.
pub(super) fn draw(
    cell: &Cell,
    row: &Row,
    sheet: &Sheet,
    (number, column): (usize, usize),
    selection: Option<Selection>,
) -> Shape {
    let (corner, size) = (sheet.corner(number, column), sheet.cells(1));
    let (width, height) = size;
    let mut shapes = Vec::new();
    if cell.next {
        let top = corner.moved(-sheet.gap() / 2.0, height * 0.1);
        shapes.push(Shape::line(top, top.moved(0.0, height * 0.8), stroke(FOREGROUND, 2.0)));
    }
    let (Some(entry), Some(&index)) = (&cell.entry, sheet.table.columns.get(column)) else {
        shapes.push(Shape::circle(corner.moved(width / 2.0, height / 2.0), 1.2 * sheet.weight(), fill(LINE)));
        return Shape::group(shapes);
    };
    if cell.matched {
        let below = corner.moved(4.0, height + sheet.pitch * 0.07 + 0.5);
        shapes.push(Shape::path(format!("M{below}h{}", FixedDecimal(width - 8.0, 1)), stroke(SOFT, 1.8)));
    }
    let (display, this) = (view_model::entry(entry.borrowed()), Selection::Entry(row.node, index));
    let (hue, is_elided) = (lanes::colour(entry.term), entry.kind == EntryKind::Elided);
    let (paint, colour) = match Stage::of(cell) {
        Stage::Committed if is_elided => (tint(hue, 0.16).stroke(hue, 1.0), FOREGROUND),
        stage => stage.paint(hue, sheet.weight()),
    };
    let differs = sheet.table.differs == Some(index) && cell.committed;
    let (term, state) = (wording::term(sheet.era, entry.term), wording::state(cell.committed, cell.durable));
    let other = if differs { wording::DIFFERS } else { "" };
    let name = format!("{}, index {}, {term}: {}, {state}{other}", row.node, index.0, display.label);
    let round = 4.0 * sheet.weight();
    let back = Shape::rect(corner, size, round, paint).class("back").button(this, name, selection == Some(this));
    shapes.push(back.with("data-stop", index.0.to_string()));
    shapes.extend(is_elided.then(|| hatch(corner, size, hue)));
    let ring = |colour| {
        let paint = stroke(colour, 2.0 * sheet.weight());
        Shape::rect(corner.moved(-2.0, -2.0), (width + 4.0, height + 4.0), round + 1.5, paint)
    };
    shapes.extend((selection == Some(this)).then(|| ring(ACCENT)).or_else(|| differs.then(|| ring(BAD))));
    shapes.push(Shape::group(face(entry.borrowed(), &display, sheet, corner, colour)).aria_hidden());
    let shape = Shape::group(shapes).class("entry").class(if cell.committed { "committed" } else { "open" });
    let shape = shape.class_if(!cell.durable, "in-memory").class_if(differs, "differs");
    shape.selects(this).title(format!("{} · {term} · {state}{other}", display.text))
}

/// Draws an opaque copy of an entry with its corner at the origin, to be moved over the table.
pub(super) fn copy(entry: EntryRef<'_>, stage: Stage, sheet: &Sheet) -> Vec<Shape> {
    let (origin, size, round) = (Point::default(), sheet.cells(1), 4.0 * sheet.weight());
    let (paint, colour) = stage.paint(lanes::colour(entry.term), sheet.weight());
    let mut shapes = vec![
        Shape::rect(origin, size, round, fill(BACKGROUND).stroke(BACKGROUND, 5.0)),
        Shape::rect(origin, size, round, Paint { dashes: None, ..paint }),
    ];
    shapes.extend(face(entry, &view_model::entry(entry), sheet, origin, colour));
    shapes
}

/// Draws the entry's term and command: one above the other in a large cell, and side by side in a small one.
fn face(entry: EntryRef<'_>, display: &EntryDisplay, sheet: &Sheet, corner: Point, colour: Colour) -> Vec<Shape> {
    let (width, height) = sheet.cells(1);
    let number = entry.term.within_instance().0.to_string();
    let command = if display.class == EntryClass::Session { wording::SESSION } else { &display.label };
    let fitted = |text: &str, font: Font| Font {
        size: font.size.min(font.size * (width * 0.88 - 2.0) / font.width(text)),
        ..font
    };
    if sheet.is_large {
        let large = font(colour, (height * 0.32).min(26.0)).bold();
        let word = wording::term(sheet.era, entry.term);
        let term = if fitted(&word, large).size >= MIN_TERM_WORD { word } else { number };
        let what = font(colour, (height * 0.22).clamp(11.0, 19.0)).mono();
        let what = Font { size: fitted(command, what).size.max(MIN_COMMAND), ..what };
        return vec![
            label(corner.moved(width / 2.0, height * 0.33), &term, fitted(&term, large)).class("term"),
            label(corner.moved(width / 2.0, height * 0.72), what.fit(command, width - 4.0), what).class("what"),
        ];
    }
    let letters = sheet.font_size();
    let term = font(colour, letters * 1.08).bold();
    let what = font(colour, letters * 0.95).mono().anchor(Anchor::Start);
    let badge = term.width(&number) + letters * 0.6;
    let indent = badge + letters * 0.3;
    vec![
        label(corner.moved(badge / 2.0 + 0.5, height / 2.0), number, term).class("term"),
        Shape::line(corner.moved(badge, 3.0), corner.moved(badge, height - 3.0), stroke(colour, 1.0).opacity(0.5)),
        label(corner.moved(indent, height / 2.0), what.fit(command, width - indent - 1.0), what).class("what"),
    ]
}

/// Draws diagonal hatching inside a rectangle.
fn hatch(corner: Point, (width, height): (f64, f64), colour: Colour) -> Shape {
    let mut path = String::new();
    for step in 1..((width + height) / 6.0) as u32 {
        let reach = f64::from(step) * 6.0;
        let (from, to) = ((reach - height).max(0.0), reach.min(width));
        path += &format!("M{}L{}", corner.moved(from, reach - from), corner.moved(to, reach - to));
    }
    Shape::path(path, stroke(colour, 1.0).opacity(0.45))
}
