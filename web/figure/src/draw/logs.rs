//! How are the logs drawn? A row for each node. An entry is filled once its node knows that it is committed.

use quorumscope_lab::trace::face;
use quorumscope_lab::view::View;

use super::pen::{Layer, Pen, fill, font, stroke, tint};
use super::theme::{BACKGROUND, BAD, GOOD, INK, Ink, LINE, MUTED, SURFACE};
use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::{Anchor, Size};
use crate::scene::table::{self, Cell};

/// Pixels for the names at the left, and for the indices above.
const GUTTER: f64 = 48.0;
const HEAD: f64 = 22.0;
/// The least width of a column.
const COLUMN: f64 = 71.0;

pub(super) fn draw(pen: &mut Pen, view: &View, size: Size) {
    let room = size.width - GUTTER - 6.0;
    let table = table::table(view, (room / COLUMN) as u64);
    let width = room / table.columns.len() as f64;
    let pitch = ((size.height - HEAD - 4.0) / table.rows.len().max(1) as f64).min(32.0);
    let (height, letters) = (pitch * 0.84, (pitch * 0.7).min(11.0));
    let left = |column: usize| GUTTER + width * column as f64;
    pen.text(Point::new(10.0, 16.0), "index", font(MUTED, 10.5).anchor(Anchor::Start));
    for (column, (index, decided)) in table.columns.iter().zip(&table.decided).enumerate() {
        let (sign, ink) = match decided {
            _ if table.differs == Some(*index) => (" ≠", BAD),
            true => (" ✓", GOOD),
            false => ("", MUTED),
        };
        pen.text(Point::new(left(column) + width / 2.0 - 2.0, 16.0), &format!("{}{sign}", index.0), font(ink, 10.5));
    }
    pen.rest(Layer::Nodes);
    for (number, row) in table.rows.iter().enumerate() {
        let top = HEAD + pitch * number as f64;
        let sign = Point::new(GUTTER - 11.0, top + height / 2.0);
        let baseline = sign.y + letters * 0.35;
        pen.text(
            Point::new(10.0, baseline),
            &row.node.to_string(),
            font(INK, letters + 1.0).bold().anchor(Anchor::Start),
        );
        if row.leads {
            pen.glyph(glyph::CROWN, sign, letters / 22.0, fill(MUTED));
        } else if !row.up {
            pen.path(&glyph::cross(sign, letters * 0.3), stroke(BAD, 1.8));
        }
        let compacted = row.compacted.0 as usize;
        if compacted > 0 {
            let width = width * compacted as f64 - 4.0;
            pen.rect(Point::new(GUTTER, top), (width, height), 4.0, fill(SURFACE).stroke(LINE, 1.2));
            pen.text(Point::new(GUTTER + width / 2.0, baseline), "snapshot", font(MUTED, letters));
        }
        pen.rest(Layer::Nodes);
        for (column, content) in (compacted..).zip(&row.cells) {
            cell(pen, content, Point::new(left(column), top), (width - 4.0, height), letters);
            pen.rest(Layer::Nodes);
        }
    }
}

fn cell(pen: &mut Pen, cell: &Cell, corner: Point, (width, height): (f64, f64), letters: f64) {
    let Some(entry) = &cell.entry else { return pen.rect(corner, (width, height), 4.0, tint(SURFACE, 0.7)) };
    let hue = Ink::of(entry.term);
    let (paint, ink) = if cell.committed { (fill(hue), BACKGROUND) } else { (stroke(hue, 1.2).dashed(3.0, 3.0), hue) };
    pen.rect(corner, (width, height), 4.0, paint);
    let at = corner.moved(5.0, height / 2.0 + letters * 0.35);
    let (term, bold) = (entry.term.within_instance().0.to_string(), font(ink, letters).bold().anchor(Anchor::Start));
    pen.text(at, &term, bold);
    let plain = font(ink, letters * 0.93).anchor(Anchor::End);
    let label = plain.fit(&face::entry(entry).label, width - 17.0 - bold.width(&term));
    pen.text(at.moved(width - 10.0, 0.0), &label, plain);
}
