//! Draws a log entry and a snapshot. The table and the messages share these drawings.
//!
//! An entry has the colour of its term, and fills as it becomes safer: it is dotted in memory, dashed on disk, outlined
//! once it is prepared, and solid once it is committed. A cell that is high enough has two lines.

use quorumscope_core::record::Endpoint;
use quorumscope_view::View;
use quorumscope_view::snapshots::SnapshotContents;
use quorumscope_view::view_model::{MessageDisplay, ShownValue};

use super::text_fit::{first_fit, shrink_to_fit};
use super::{lanes, wording};
use crate::scene::geometry::Point;
use crate::scene::layout::Space;
use crate::shape::colour::{BACKGROUND, SOFT};
use crate::shape::{Colour, Font, Paint, Shape, fill, font, stroke, tint};

/// The height of a cell with one line, in multiples of its font size.
pub(super) const CELL_HEIGHT: f64 = 1.8;
/// From this height on, in multiples of its font size, a cell has two lines.
pub(super) const TWO_LINE_HEIGHT: f64 = 2.8;
/// The size of the term relative to the value, on one line.
const TERM_SCALE: f64 = 0.8;
/// The space around and between the texts, in multiples of the font size.
const PADDING: f64 = 0.28;

/// A cell's upper left corner, and its width and height in pixels.
pub(super) type CellRect = (Point, (f64, f64));

/// How safe an entry is, as far as its holder knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryStage {
    InMemory,
    Uncommitted,
    /// A quorum has voted for it.
    Prepared,
    /// A HotStuff replica is locked on it.
    Locked,
    Committed,
}

impl EntryStage {
    /// The paint of a cell whose outline is `outline_scale` times the usual one.
    pub fn paint(self, hue: Colour, outline_scale: f64) -> Paint {
        match self {
            Self::InMemory => stroke(hue, 1.3 * outline_scale).dashed(0.1, 3.4 * outline_scale),
            Self::Uncommitted => {
                tint(hue, 0.14).stroke(hue, 1.4 * outline_scale).dashed(3.5 * outline_scale, 3.5 * outline_scale)
            }
            Self::Prepared => tint(hue, 0.14).stroke(hue, 2.0 * outline_scale),
            Self::Locked => tint(hue, 0.22).stroke(hue, 3.6 * outline_scale),
            Self::Committed => fill(hue).stroke(hue, 1.0),
        }
    }
}

/// The text style of cells.
#[derive(Clone, Copy)]
pub(super) struct CellStyle {
    /// The protocol's word for a term. `None` omits the terms, for a lesson that has not introduced them.
    pub term_word: Option<&'static str>,
    /// The font size in pixels. A text shrinks if its cell is too narrow.
    pub font_size: f64,
    /// The size below which no text shrinks, in pixels.
    pub min_font_size: f64,
}

impl CellStyle {
    /// The style for a picture in `space`.
    pub fn new(term_word: Option<&'static str>, font_size: f64, space: Space) -> Self {
        Self { term_word, font_size, min_font_size: space.min_font_size.min(font_size) }
    }

    fn shrunk(self, text: &str, font: Font, max_width: f64) -> Font {
        Font { size: shrink_to_fit(text, font, max_width).size.max(self.min_font_size), ..font }
    }

    fn term_font_size(self) -> f64 {
        (self.font_size * TERM_SCALE).max(self.min_font_size)
    }

    fn fitted_text(self, middle: Point, text: &str, font: Font, max_width: f64) -> Shape {
        let font = self.shrunk(text, font, max_width);
        centred_text(middle, font.fit(text, max_width), font)
    }

    /// The width in pixels that `value` needs on one line.
    pub fn width(self, value: &ShownValue) -> f64 {
        let [_, term] = self.term_labels(value);
        let text = self.value_font(value, SOFT).width(wording::cell_text(value));
        self.term_width(&term) + text + 2.0 * PADDING * self.font_size
    }

    /// Draws an entry that hides whatever lies behind it.
    pub fn draw_entry(self, value: &ShownValue, stage: EntryStage, rect: CellRect) -> Shape {
        self.draw_coloured_entry(term_colour(value), value, stage, rect)
    }

    /// Like [`draw_entry`](Self::draw_entry), in the colour `hue`.
    pub fn draw_coloured_entry(self, hue: Colour, value: &ShownValue, stage: EntryStage, rect: CellRect) -> Shape {
        let mut shapes = vec![cell_box(rect, fill(BACKGROUND))];
        shapes.extend(self.entry_parts(hue, value, stage, rect));
        Shape::group(shapes).class("value").class_if(stage == EntryStage::Committed, "committed")
    }

    /// Draws an entry's box in the colour `hue`, and its texts.
    pub fn entry_parts(self, hue: Colour, value: &ShownValue, stage: EntryStage, rect: CellRect) -> [Shape; 2] {
        let (corner, (width, height)) = rect;
        let colour = if stage == EntryStage::Committed { BACKGROUND } else { hue };
        let padding = PADDING * self.font_size;
        let [long_term, mut term] = self.term_labels(value);
        let has_two_lines = height >= TWO_LINE_HEIGHT * self.font_size;
        // The colour also shows the term, so a command takes its space before it is abbreviated.
        let smallest_font = Font { size: self.min_font_size, ..self.value_font(value, colour) };
        let command_width = smallest_font.width(&value.label) + padding * 1.5;
        if shows_command(value) && !has_two_lines && command_width + self.term_width(&term) > width {
            term.clear();
        }
        let indent = if has_two_lines { 0.0 } else { self.term_width(&term) };
        let max_width = width - indent - padding * 1.5;
        let value_font = self.shrunk(wording::cell_text(value), self.value_font(value, colour), max_width);
        let text = if shows_command(value) {
            value_font.fit_value(&value.label, max_width)
        } else {
            value_font.fit(wording::cell_text(value), max_width)
        };

        let middle = corner.moved(width / 2.0, height / 2.0);
        let term_font = font(colour, self.font_size);
        let term = if text.is_empty() {
            self.fitted_text(middle, &term, term_font.bold(), width - 2.0)
        } else if has_two_lines {
            let term = if term_font.width(&long_term) <= width * 0.75 { long_term } else { term };
            self.fitted_text(middle.moved(0.0, -height * 0.19), &term, term_font, max_width)
        } else {
            let size = self.term_font_size();
            centred_text(corner.moved(f64::midpoint(indent, padding), height / 2.0), term, font(colour, size))
        };
        let value_position = middle.moved(indent / 2.0, if has_two_lines { height * 0.19 } else { 0.0 });
        let texts = vec![term.class("entry-term"), centred_text(value_position, text, value_font).class("what")];
        [cell_box(rect, stage.paint(hue, outline_scale((width, height)))), Shape::group(texts)]
    }

    /// The font of a snapshot's title.
    pub fn snapshot_title_font(self) -> Font {
        font(BACKGROUND, self.term_font_size().max(self.font_size.min(10.0)))
    }

    /// Draws a snapshot with as much of its state as fits. `titles` are its names, longest first.
    pub fn draw_snapshot(self, titles: &[String], contents: Option<&SnapshotContents>, rect: CellRect) -> Shape {
        let (corner, (width, height)) = rect;
        let middle = corner.moved(width / 2.0, height / 2.0);
        let max_width = width - 6.0;
        let title_font = self.snapshot_title_font();
        let title = |max_width: f64| first_fit(titles.iter().cloned(), title_font, max_width);
        let bold_font = font(BACKGROUND, self.font_size).bold();
        let smallest_font = Font { size: title_font.size, ..bold_font };
        let has_two_lines = height >= TWO_LINE_HEIGHT * self.font_size;
        let max_state_width = if has_two_lines {
            max_width
        } else {
            let shortest_title = titles.iter().map(|title| title_font.width(title)).fold(max_width, f64::min);
            max_width - shortest_title - self.font_size / 2.0
        };
        let state = match contents {
            Some(contents) => first_fit(wording::snapshot_states(contents), smallest_font, max_state_width),
            None => String::new(),
        };
        let state_font = self.shrunk(&state, bold_font, max_state_width);

        let mut shapes = vec![cell_box(rect, fill(SOFT).stroke(BACKGROUND, 1.0))];
        if state.is_empty() {
            shapes.push(centred_text(middle, title(max_width), title_font));
        } else if has_two_lines {
            shapes.push(centred_text(middle.moved(0.0, -height * 0.21), title(max_width), title_font));
            shapes.push(centred_text(middle.moved(0.0, height * 0.18), state, state_font));
        } else {
            let state_width = state_font.width(&state) + self.font_size / 2.0;
            let title = title(max_width - state_width);
            let indent = if title.is_empty() { 0.0 } else { title_font.width(&title) + self.font_size / 2.0 };
            shapes.push(centred_text(middle.moved(-state_width / 2.0, 0.0), title, title_font));
            shapes.push(centred_text(middle.moved(indent / 2.0, 0.0), state, state_font));
        }
        Shape::group(shapes).test("snapshot-block")
    }

    /// The term in a long and a short form: `term 3` and `t3`.
    fn term_labels(self, value: &ShownValue) -> [String; 2] {
        match (self.term_word, value.term) {
            (Some(term_word), Some(term)) => [wording::term(term_word, term), wording::short_term(term_word, term)],
            (None, _) | (_, None) => Default::default(),
        }
    }

    /// The width in pixels that `term` takes from a cell with one line.
    fn term_width(self, term: &str) -> f64 {
        if term.is_empty() { 0.0 } else { font(SOFT, self.term_font_size()).width(term) + PADDING * self.font_size }
    }

    /// Only the first copy of a client's command is bold.
    fn value_font(self, value: &ShownValue, colour: Colour) -> Font {
        Font { bold: shows_command(value), ..font(colour, self.font_size) }
    }
}

fn shows_command(value: &ShownValue) -> bool {
    value.client.is_some() && !value.is_retry
}

/// The name and the state of the snapshot in a message. A Byzantine sender may have sent any data under the digest.
pub(super) fn carried_snapshot<'a>(
    view: &'a View,
    sender: Endpoint,
    display: &MessageDisplay,
) -> (&'static str, Option<&'a SnapshotContents>) {
    let is_whole = display.chunk.is_some_and(|chunk| chunk.bytes >= chunk.total);
    let title = if is_whole { wording::SNAPSHOT } else { wording::SNAPSHOT_PART };
    if is_byzantine(view, sender) {
        return (title, None);
    }
    (title, display.snapshot.and_then(|digest| view.snapshots.contents(digest)))
}

/// Whether `endpoint` is a Byzantine node.
pub(super) fn is_byzantine(view: &View, endpoint: Endpoint) -> bool {
    view.nodes.iter().any(|(id, node)| node.is_byzantine && Endpoint::Node(*id) == endpoint)
}

/// The colour of the value's term. A request that is in no entry yet is grey.
pub(super) fn term_colour(value: &ShownValue) -> Colour {
    value.term.map_or(SOFT, lanes::colour)
}

/// Draws the box of a cell.
pub(super) fn cell_box((corner, size): CellRect, paint: Paint) -> Shape {
    Shape::rect(corner, size, 4.0 * outline_scale(size), paint)
}

/// The factor by which the outline of a cell of this size, in pixels, is thicker than that of a small one.
pub(super) fn outline_scale((width, height): (f64, f64)) -> f64 {
    (height / 41.0).min(width / 70.0).clamp(1.0, 1.7)
}

fn centred_text(middle: Point, text: String, font: Font) -> Shape {
    Shape::text(middle.moved(0.0, font.size * 0.35), text, font)
}
