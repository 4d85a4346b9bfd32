//! Draws a log entry and a snapshot. The log table, the tails beside the nodes and the messages share these drawings.
//!
//! An entry has the colour of its term, and fills as it becomes safer: it is dotted in memory, dashed until it is
//! committed, and then solid. A cell that is high enough has two lines.

use quorumscope_core::record::Endpoint;
use quorumscope_lab::presentation::snapshots::SnapshotContents;
use quorumscope_lab::presentation::view_model::{MessageDisplay, ShownValue};
use quorumscope_lab::view::{MessageView, View};

use super::text_fit::{TINY, first_fit, shrunk};
use super::{lanes, wording};
use crate::scene::geometry::Point;
use crate::shape::colour::{BACKGROUND, SOFT};
use crate::shape::{Colour, Font, Paint, Shape, fill, font, stroke, tint};

/// The height of a cell with one line, in multiples of its font size.
pub(super) const CELL_HEIGHT: f64 = 1.8;
/// From this height on, in multiples of its font size, a cell has two lines.
pub(super) const TWO_LINES: f64 = 2.8;
/// The size of the term relative to the value, on one line.
const TERM_SIZE: f64 = 0.8;
/// The space around and between the texts, in multiples of the font size.
const PADDING: f64 = 0.28;

/// A cell's upper left corner, and its width and height in pixels.
pub(super) type Block = (Point, (f64, f64));

/// How safe an entry is, as far as its holder knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    InMemory,
    Uncommitted,
    Committed,
}

impl Stage {
    /// The paint of a cell whose outline is `weight` times the usual one.
    pub fn paint(self, hue: Colour, weight: f64) -> Paint {
        match self {
            Self::InMemory => stroke(hue, 1.3 * weight).dashed(0.1, 3.4 * weight),
            Self::Uncommitted => tint(hue, 0.14).stroke(hue, 1.4 * weight).dashed(3.5 * weight, 3.5 * weight),
            Self::Committed => fill(hue).stroke(hue, 1.0),
        }
    }
}

/// The text style of cells.
#[derive(Clone, Copy)]
pub(super) struct CellStyle {
    /// The protocol's word for a term. `None` omits the terms, for a lesson that has not introduced them.
    pub era: Option<&'static str>,
    /// The font size in pixels. A text shrinks if its cell is too narrow.
    pub letters: f64,
}

impl CellStyle {
    /// The width in pixels that `value` needs on one line.
    pub fn width(self, value: &ShownValue) -> f64 {
        let [_, term] = self.term(value);
        let text = self.value_font(value, SOFT).width(wording::value(value));
        self.indent(&term) + text + 2.0 * PADDING * self.letters
    }

    /// Draws an entry that hides whatever lies behind it.
    pub fn entry(self, value: &ShownValue, stage: Stage, block: Block) -> Shape {
        self.entry_in(term_colour(value), value, stage, block)
    }

    /// Like [`entry`](Self::entry), in the colour `hue`.
    pub fn entry_in(self, hue: Colour, value: &ShownValue, stage: Stage, block: Block) -> Shape {
        let mut shapes = vec![plate(block, fill(BACKGROUND))];
        shapes.extend(self.parts_in(hue, value, stage, block));
        Shape::group(shapes).class("value").class_if(stage == Stage::Committed, "committed")
    }

    /// Draws an entry's box, and its texts.
    pub fn parts(self, value: &ShownValue, stage: Stage, block: Block) -> [Shape; 2] {
        self.parts_in(term_colour(value), value, stage, block)
    }

    fn parts_in(self, hue: Colour, value: &ShownValue, stage: Stage, block: Block) -> [Shape; 2] {
        let (corner, (width, height)) = block;
        let colour = if stage == Stage::Committed { BACKGROUND } else { hue };
        let padding = PADDING * self.letters;
        let [long_term, term] = self.term(value);
        let has_two_lines = height >= TWO_LINES * self.letters;
        let indent = if has_two_lines { 0.0 } else { self.indent(&term) };
        let max_width = width - indent - padding * 1.5;
        let value_font = shrunk(wording::value(value), self.value_font(value, colour), max_width);
        let text = value_font.fit(wording::value(value), max_width);

        let middle = corner.moved(width / 2.0, height / 2.0);
        let term_font = font(colour, self.letters);
        let term = if text.is_empty() {
            fitted(middle, &term, term_font.bold(), width - 2.0)
        } else if has_two_lines {
            let term = if term_font.width(&long_term) <= width * 0.75 { long_term } else { term };
            fitted(middle.moved(0.0, -height * 0.19), &term, term_font, max_width)
        } else {
            let size = (self.letters * TERM_SIZE).max(self.letters.min(TINY));
            line(corner.moved(f64::midpoint(indent, padding), height / 2.0), term, font(colour, size))
        };
        let value_position = middle.moved(indent / 2.0, if has_two_lines { height * 0.19 } else { 0.0 });
        let texts = vec![term.class("entry-term"), line(value_position, text, value_font).class("what")];
        [plate(block, stage.paint(hue, weight((width, height)))), Shape::group(texts)]
    }

    /// Draws a snapshot with as much of its state as fits. `titles` are its names, longest first.
    pub fn snapshot(self, titles: &[String], contents: Option<&SnapshotContents>, block: Block) -> Shape {
        let (corner, (width, height)) = block;
        let middle = corner.moved(width / 2.0, height / 2.0);
        let max_width = width - 6.0;
        let title_font = font(BACKGROUND, (self.letters * TERM_SIZE).max(self.letters.min(10.0)));
        let title = |max_width: f64| first_fit(titles.iter().cloned(), title_font, max_width);
        let bold_font = font(BACKGROUND, self.letters).bold();
        let smallest_font = Font { size: title_font.size, ..bold_font };
        let has_two_lines = height >= TWO_LINES * self.letters;
        let max_state_width = if has_two_lines {
            max_width
        } else {
            max_width - title_font.width(&title(max_width / 2.0)) - self.letters / 2.0
        };
        let state = match contents {
            Some(contents) => first_fit(wording::contents(contents), smallest_font, max_state_width),
            None => String::new(),
        };
        let state_font = shrunk(&state, bold_font, max_state_width);

        let mut shapes = vec![plate(block, fill(SOFT).stroke(BACKGROUND, 1.0))];
        if state.is_empty() {
            shapes.push(line(middle, title(max_width), title_font));
        } else if has_two_lines {
            shapes.push(line(middle.moved(0.0, -height * 0.21), title(max_width), title_font));
            shapes.push(line(middle.moved(0.0, height * 0.18), state, state_font));
        } else {
            let state_width = state_font.width(&state) + self.letters / 2.0;
            let title = title(max_width - state_width);
            let indent = if title.is_empty() { 0.0 } else { title_font.width(&title) + self.letters / 2.0 };
            shapes.push(line(middle.moved(-state_width / 2.0, 0.0), title, title_font));
            shapes.push(line(middle.moved(indent / 2.0, 0.0), state, state_font));
        }
        Shape::group(shapes).test("snapshot-block")
    }

    /// The term in a long and a short form: `term 3` and `t3`.
    fn term(self, value: &ShownValue) -> [String; 2] {
        match (self.era, value.term) {
            (Some(era), Some(term)) => [wording::term(era, term), wording::short_term(era, term)],
            (None, _) | (_, None) => Default::default(),
        }
    }

    /// The width in pixels that `term` takes from a cell with one line.
    fn indent(self, term: &str) -> f64 {
        if term.is_empty() { 0.0 } else { (font(SOFT, TERM_SIZE).width(term) + PADDING) * self.letters }
    }

    /// Only the first copy of a client's command is bold.
    fn value_font(self, value: &ShownValue, colour: Colour) -> Font {
        Font { bold: value.client.is_some() && value.retries == 0, ..font(colour, self.letters) }
    }
}

/// The name and the state of the snapshot in a message. A Byzantine sender may have sent any data under the digest.
pub(super) fn carried_snapshot<'a>(
    view: &'a View,
    message: &MessageView,
    display: &MessageDisplay,
) -> (&'static str, Option<&'a SnapshotContents>) {
    let is_whole = display.chunk.is_some_and(|chunk| chunk.bytes >= chunk.total);
    let title = if is_whole { wording::SNAPSHOT } else { wording::SNAPSHOT_PART };
    let is_sender_byzantine =
        view.nodes.iter().any(|(id, node)| node.is_byzantine && Endpoint::Node(*id) == message.from);
    if is_sender_byzantine {
        return (title, None);
    }
    (title, display.snapshot.and_then(|digest| view.snapshots.contents(digest)))
}

/// The colour of the value's term. A request that is in no entry yet is grey.
pub(super) fn term_colour(value: &ShownValue) -> Colour {
    value.term.map_or(SOFT, lanes::colour)
}

/// Draws the box of a cell.
pub(super) fn plate((corner, size): Block, paint: Paint) -> Shape {
    Shape::rect(corner, size, 4.0 * weight(size), paint)
}

/// The factor by which the outline of a cell of this size, in pixels, is thicker than that of a small one.
pub(super) fn weight((width, height): (f64, f64)) -> f64 {
    (height / 41.0).min(width / 70.0).clamp(1.0, 1.7)
}

fn fitted(middle: Point, text: &str, font: Font, max_width: f64) -> Shape {
    let font = shrunk(text, font, max_width);
    line(middle, font.fit(text, max_width), font)
}

fn line(middle: Point, text: String, font: Font) -> Shape {
    Shape::text(middle.moved(0.0, font.size * 0.35), text, font)
}
