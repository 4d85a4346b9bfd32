//! Draws the logs, with a row for each node and a column for each index.
//!
//! An entry has a dashed outline until its node knows that it is committed, and is filled afterwards. A snapshot is a
//! hatched block in place of the entries that it replaced. During a snapshot transfer, the block fills the receiver's
//! row chunk by chunk.

use quorumscope_core::entry::EntryKind;
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{LogIndex, RecordId};
use quorumscope_lab::trace::members::MemberStatus;
use quorumscope_lab::trace::view_model::{self, EntryClass};
use quorumscope_lab::view::{MessageView, View};

use super::board::described;
use super::text_fit::{LEADING, MARGIN, first_fit, label, legend, small, swatch};
use super::{lanes, wording};
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::glyph;
use crate::scene::layout::{Anchor, Size};
use crate::scene::motion::{Micros, Pace};
use crate::scene::table::{self, Cell, IncomingSnapshot, Row, Table};
use crate::shape::colour::{ACCENT, BACKGROUND, BAD, FOREGROUND, GOOD, LINE, MUTED, SOFT, SURFACE};
use crate::shape::{Colour, Layer, Motion, Paint, Selection, Shape, fill, font, stroke, tint};

/// The height of the header row of log indices.
const HEAD: f64 = 22.0;
/// The minimum column width.
const COLUMN: f64 = 64.0;
/// The maximum width of a snapshot chunk in flight, so that it does not hide much of the table.
const MAX_CHUNK_WIDTH: f64 = 26.0;
/// The row height in the web app, and the maximum row height in a figure.
const PITCH: (f64, f64) = (25.0, 32.0);

/// The preferred height of the log table at the given width, in pixels.
#[must_use]
pub fn height(view: &View, width: f64) -> f64 {
    HEAD + view.nodes.len() as f64 * PITCH.0 + footer_height(width)
}

fn footer_height(width: f64) -> f64 {
    legend_lines(width) as f64 * LEADING + 6.0
}

fn legend_lines(width: f64) -> usize {
    if width < 520.0 { 2 } else { 1 }
}

/// A log table and its pixel dimensions.
struct TableLayout {
    table: Table,
    gutter: f64,
    width: f64,
    pitch: f64,
}

impl TableLayout {
    fn new(view: &View, size: Size) -> Self {
        let gutter = if size.width < 420.0 { 52.0 } else { 92.0 };
        let max_width = size.width - gutter - 6.0;
        let table = table::table(view, ((max_width / COLUMN) as u64).clamp(3, 60));
        let pitch =
            ((size.height - HEAD - footer_height(size.width)) / table.rows.len().max(1) as f64).clamp(2.0, PITCH.1);
        Self { gutter, width: max_width / table.columns.len() as f64, pitch, table }
    }

    fn corner(&self, row: usize, column: usize) -> Point {
        Point::new(self.gutter + self.width * column as f64, HEAD + self.pitch * row as f64)
    }

    /// The width and height of `count` adjacent cells.
    fn cells(&self, count: usize) -> (f64, f64) {
        (self.width * count as f64 - 5.0, self.pitch * 0.82)
    }

    fn font_size(&self) -> f64 {
        (self.pitch * 0.68).min(10.5)
    }
}

/// Draws the logs of all nodes.
#[must_use]
pub fn draw(view: &View, size: Size, selection: Option<Selection>) -> Vec<Shape> {
    let sheet = TableLayout::new(view, size);
    let mut shapes = vec![indices(&sheet)];
    for (number, row) in sheet.table.rows.iter().enumerate() {
        let mut parts = row_header(row, &sheet, number);
        let compacted = row.compacted.0 as usize;
        if compacted > 0 {
            parts.push(folded(row.compacted.1, sheet.corner(number, 0), sheet.cells(compacted), sheet.font_size()));
        }
        let coming = row.arriving.map_or(0..0, |arriving| arriving.after..arriving.after + arriving.cells);
        for (place, content) in row.cells.iter().enumerate().filter(|(place, _)| !coming.contains(place)) {
            parts.push(cell(content, row, &sheet, (number, compacted + place), selection));
        }
        parts.extend(row.arriving.map(|of| arriving(of, sheet.corner(number, compacted + of.after), &sheet)));
        shapes.push(Shape::group(parts).class("row").with("data-of", row.node.to_string()));
    }
    shapes.extend(key(&sheet, size));
    shapes
}

fn indices(sheet: &TableLayout) -> Shape {
    let Table { columns, decided, differs, unknown, .. } = &sheet.table;
    let earlier = columns.first().filter(|first| first.0 > 1).map(|first| wording::earlier(first.previous()));
    let corner = first_fit(earlier.into_iter().chain([wording::INDEX.into()]), small(MUTED), sheet.gutter - MARGIN);
    let mut shapes = vec![label(Point::new(MARGIN, 12.0), corner, small(MUTED))];
    for (column, (index, decided)) in columns.iter().zip(decided).enumerate() {
        let (sign, colour) = match decided {
            _ if *differs == Some(*index) => (" ≠", BAD),
            true => (" ✓", GOOD),
            false => ("", MUTED),
        };
        let at = Point::new(sheet.corner(0, column).x + sheet.cells(1).0 / 2.0, 12.0);
        if unknown.is_some_and(|(first, last)| (first..=last).contains(index)) {
            let size = (sheet.width - 1.0, sheet.corner(sheet.table.rows.len(), 0).y - 4.0);
            shapes.push(Shape::rect(Point::new(at.x - size.0 / 2.0, 3.0), size, 5.0, tint(GOOD, 0.13)));
        }
        shapes.push(label(at, format!("{}{sign}", index.0), font(colour, 10.5)));
    }
    Shape::group(shapes).on(Layer::Background)
}

/// Draws a row header: the node's name, its status icon and, if it fits, its commit index.
fn row_header(row: &Row, sheet: &TableLayout, number: usize) -> Vec<Shape> {
    let at = Point::new(MARGIN, sheet.corner(number, 0).y + sheet.cells(1).1 / 2.0);
    let idle = !row.up || matches!(row.part, MemberStatus::Spare | MemberStatus::Standby);
    let name = font(if idle { MUTED } else { FOREGROUND }, sheet.font_size() * 1.17).bold().anchor(Anchor::Start);
    let sign = at.moved(name.width(&row.node.to_string()) + 8.0, 0.0);
    let mut shapes = vec![label(at, row.node.to_string(), name)];
    if row.leads {
        shapes.push(Shape::glyph(glyph::CROWN, sign, sheet.font_size() / 22.0, fill(SOFT)).title(wording::LEADS));
    } else if !row.up {
        shapes.push(Shape::path(glyph::cross(sign, sheet.font_size() * 0.3), stroke(BAD, 1.8)));
    } else if let Some(part) = wording::part(row.part) {
        shapes.push(label(sign, part, font(SOFT, sheet.font_size())).title(view_model::member_status_label(row.part)));
    }
    let (right, font) = (sheet.gutter - 8.0, font(MUTED, sheet.font_size()).anchor(Anchor::End));
    let commit = first_fit([format!("✓{}", row.commit.0)], font, right - sign.x - 7.0);
    if !commit.is_empty() {
        shapes.push(label(Point::new(right, at.y), commit, font).title(wording::COMMIT_INDEX));
    }
    shapes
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

/// Draws the first of `texts` that fits, on an opaque background centred in a rectangle.
fn plate(
    texts: impl IntoIterator<Item = String>,
    corner: Point,
    (width, height): (f64, f64),
    letters: f64,
) -> [Shape; 2] {
    let font = font(SOFT, letters);
    let (text, middle) = (first_fit(texts, font, width - 6.0), corner.moved(width / 2.0, height / 2.0));
    let size = (if text.is_empty() { 0.0 } else { font.width(&text) + 4.0 }, letters + 3.0);
    [Shape::rect(middle.moved(-size.0 / 2.0, -size.1 / 2.0), size, 3.0, fill(BACKGROUND)), label(middle, text, font)]
}

fn folded(through: LogIndex, corner: Point, size: (f64, f64), letters: f64) -> Shape {
    let mut shapes = vec![Shape::rect(corner, size, 4.0, fill(SURFACE).stroke(MUTED, 1.4)), hatch(corner, size, MUTED)];
    shapes.extend(plate([wording::folded(through), wording::SNAPSHOT.into()], corner, size, letters));
    Shape::group(shapes).class("compacted").title(wording::COMPACTED)
}

/// Draws a snapshot transfer as a progress bar.
fn arriving(IncomingSnapshot { cells, transfer, .. }: IncomingSnapshot, corner: Point, sheet: &TableLayout) -> Shape {
    let size = sheet.cells(cells);
    let come = (size.0 * (transfer.offset as f64 / transfer.total.max(1) as f64).min(1.0), size.1);
    let mut shapes = vec![Shape::rect(corner, size, 4.0, stroke(MUTED, 1.3).dashed(3.0, 4.0))];
    if transfer.offset > 0 {
        shapes.extend([Shape::rect(corner, come, 4.0, fill(SURFACE).stroke(MUTED, 1.4)), hatch(corner, come, MUTED)]);
    }
    shapes.extend(plate(wording::arriving(transfer.offset, transfer.total), corner, size, sheet.font_size()));
    described(Shape::group(shapes).class("compacted arriving").test("arriving"), wording::ARRIVING.into())
}

/// Draws the snapshot chunks in flight at `time`. Each moves from the sender's snapshot to its offset in the receiver's
/// row.
#[must_use]
pub fn chunks(view: &View, size: Size, time: Micros, pace: Pace) -> Vec<Shape> {
    if !view.nodes.values().flat_map(|node| &node.status.progress).any(|progress| progress.snapshot.is_some()) {
        return Vec::new();
    }
    let sheet = TableLayout::new(view, size);
    let row = |of: Endpoint| sheet.table.rows.iter().enumerate().find(|(_, row)| Endpoint::Node(row.node) == of);
    let draw = |(key, message, chunk): (&(RecordId, u32), &MessageView, view_model::ChunkRange)| {
        let ((above, sender), (below, receiver)) = (row(message.from)?, row(message.to)?);
        let (arriving, total) = (receiver.arriving?, chunk.total.max(1) as f64);
        let (start, share) = (chunk.offset as f64 / total, chunk.bytes as f64 / total);
        let (whole, source) = (sheet.cells(arriving.cells), sheet.cells((sender.compacted.0 as usize).max(1)).0);
        let slice = ((whole.0 * share).clamp(6.0, MAX_CHUNK_WIDTH), whole.1);
        let from = sheet.corner(above, 0).moved((source * start).min(source - slice.0).max(0.0), 0.0);
        let to =
            sheet.corner(below, receiver.compacted.0 as usize + arriving.after).moved(whole.0 * start.min(1.0), 0.0);
        let (left, arrives) = (message.departed.0 as f64, message.arrives.filter(|_| pace == Pace::Smooth));
        let gone = arrives.map_or(0.5, |at| ((time - left) / (at.0 as f64 - left).max(1.0)).clamp(0.0, 1.0));
        let origin = Point::default();
        let shapes = vec![
            Shape::rect(origin, slice, 4.0, tint(SURFACE, 0.85).stroke(ACCENT, 2.0)),
            hatch(origin, slice, ACCENT),
        ];
        let shape = Shape::group(shapes).class("future").test("chunk").key(format!("{}/{}", key.0, key.1));
        Some(shape.on(Layer::Moving).moving(Motion::At(from.towards(to, gone))))
    };
    let travelling =
        view.messages.iter().filter_map(|(key, of)| Some((key, of, view_model::message(&of.content).chunk?)));
    travelling.filter_map(draw).collect()
}

fn cell(
    cell: &Cell,
    row: &Row,
    sheet: &TableLayout,
    (number, column): (usize, usize),
    selection: Option<Selection>,
) -> Shape {
    let (corner, size, letters) = (sheet.corner(number, column), sheet.cells(1), sheet.font_size());
    let (width, height) = size;
    let mut bars = Vec::new();
    if cell.next {
        bars.push(Shape::line(corner.moved(-2.5, 1.0), corner.moved(-2.5, height - 1.0), stroke(ACCENT, 2.0)));
    }
    let (Some(entry), Some(&index)) = (&cell.entry, sheet.table.columns.get(column)) else {
        bars.push(Shape::circle(corner.moved(width / 2.0, height / 2.0), 1.2, fill(LINE)));
        return Shape::group(bars);
    };
    if cell.matched {
        let below = corner.moved(2.0, height + 2.2);
        bars.push(Shape::path(format!("M{below}h{}", FixedDecimal(width - 4.0, 1)), stroke(SOFT, 1.8)));
    }
    let (look, hue, this) =
        (view_model::entry(entry.borrowed()), lanes::colour(entry.term), Selection::Entry(row.node, index));
    let (faint, elided) = (!row.up || !cell.durable, entry.kind == EntryKind::Elided);
    let (paint, colour) = match (cell.committed, faint || elided) {
        (true, false) => (fill(hue).stroke(hue, 1.3), BACKGROUND),
        (true, true) => (tint(hue, 0.16).stroke(hue, 1.0), FOREGROUND),
        (false, false) => (stroke(hue, 1.4).dashed(3.0, 3.5), hue),
        (false, true) => (stroke(hue, 1.4).dashed(3.0, 3.5).opacity(0.5), hue),
    };
    let differs = sheet.table.differs == Some(index) && cell.committed;
    let (term, state) = (entry.term.within_instance().0, wording::state(cell.committed, cell.durable));
    let other = if differs { wording::DIFFERS } else { "" };
    let name = format!("{}, index {}, term {term}: {}, {state}{other}", row.node, index.0, look.label);
    let back = Shape::rect(corner, size, 4.0, paint).class("back").button(this, name, selection == Some(this));
    bars.push(back.with("data-stop", index.0.to_string()));
    bars.extend(elided.then(|| hatch(corner, size, hue)));
    if look.class == EntryClass::Configuration {
        bars.push(Shape::line(corner.moved(2.5, 2.0), corner.moved(2.5, height - 2.0), stroke(colour, 1.2)));
    }
    let ring = |colour| Shape::rect(corner.moved(-2.0, -2.0), (width + 4.0, height + 4.0), 5.5, stroke(colour, 2.0));
    bars.extend((selection == Some(this)).then(|| ring(ACCENT)).or_else(|| differs.then(|| ring(BAD))));
    let (at, what) =
        (corner.moved(0.0, height / 2.0), font(colour, letters * 0.95).bold().mono().anchor(Anchor::Start));
    let of = font(colour, letters * 0.86).mono().anchor(Anchor::End);
    let texts = vec![
        label(at.moved(5.0, 0.0), what.fit(&look.label, width - 9.0 - of.width(&term.to_string())), what).class("what"),
        label(at.moved(width - 3.0, height * 0.12), term.to_string(), of),
    ];
    bars.push(Shape::group(texts).aria_hidden());
    let shape = Shape::group(bars).class("entry").class(if cell.committed { "committed" } else { "open" });
    shape.class_if(differs, "differs").selects(this).title(format!("{} · term {term} · {state}{other}", look.text))
}

/// Draws the legend for the styles in use, preceded by a notice if entries are committed without any node knowing yet.
fn key(sheet: &TableLayout, size: Size) -> Vec<Shape> {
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
    let has = |holds: fn(&Cell) -> bool| sheet.table.rows.iter().flat_map(|row| &row.cells).any(holds);
    let bar = |path: &str, paint: Paint| Some(Shape::path(path, paint));
    let items = [
        (
            has(|cell| cell.entry.is_some() && !cell.committed),
            swatch(stroke(SOFT, 1.2).dashed(2.0, 2.8)),
            wording::NOT_KNOWN,
        ),
        (has(|cell| cell.entry.is_some() && cell.committed), swatch(fill(SOFT)), wording::COMMITTED),
        (has(|cell| cell.entry.is_some() && cell.matched), bar("M-6 4h12", stroke(SOFT, 1.8)), wording::MATCHED),
        (has(|cell| cell.next), bar("M3-5v10", stroke(ACCENT, 2.0)), wording::NEXT),
    ];
    let shown = items.into_iter().filter(|(shown, ..)| *shown).map(|(_, sample, text)| (sample, text));
    shapes.push(legend(shown.collect(), (left, top), size.width, legend_lines(size.width)));
    shapes
}
