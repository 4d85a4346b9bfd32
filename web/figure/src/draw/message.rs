//! Draws message symbols. The message kind determines the outline and letter, and the term determines the colour.

use quorumscope_lab::presentation::view_model::{self, MessageDisplay, MessageKind};

use crate::scene::geometry::Point;
use crate::scene::glyph;
use crate::scene::layout::Anchor;
use crate::shape::colour::{BACKGROUND, FOREGROUND, MUTED, SOFT};
use crate::shape::{Colour, Shape, fill, font};

/// The radius of a message symbol at full scale, in pixels.
pub const SYMBOL_RADIUS: f64 = 13.5;

/// Draws the symbol of a message in `colour`.
#[must_use]
pub fn symbol(display: &MessageDisplay, colour: Colour, position: Point, scale: f64) -> Shape {
    let letter = display.glyph.map_or(display.letter, |sign| sign.text());
    let shapes = if display.kind == MessageKind::Snapshot {
        draw_chunk(letter)
    } else {
        draw_outlined_letter(display.shape, letter, display.filled, colour)
    };
    Shape::placed(position, scale, shapes).class("glyph")
}

/// Draws a label with the subject of a vote, next to a symbol at the origin.
#[must_use]
pub fn tag(subject: impl Into<String>) -> Shape {
    Shape::text(Point::new(11.0, 14.0), subject, font(FOREGROUND, 10.5).bold().mono().halo().anchor(Anchor::Start))
        .class("tag")
}

/// Draws the legend symbol for a message kind, in grey.
#[must_use]
pub fn sample(kind: MessageKind, position: Point, scale: f64) -> Shape {
    let (shape, letter, is_filled) = kind.appearance();
    let letter = if kind.is_response() && !letter.is_empty() { "±" } else { letter };
    let shapes = if kind == MessageKind::Snapshot {
        draw_chunk(letter)
    } else {
        draw_outlined_letter(shape, letter, is_filled, MUTED)
    };
    Shape::placed(position, scale, shapes)
}

/// Draws a snapshot chunk, grey like a snapshot in a log.
fn draw_chunk(letter: &str) -> Vec<Shape> {
    vec![
        Shape::rect(Point::new(-14.0, -10.0), (28.0, 20.0), 4.0, fill(SOFT)),
        Shape::text(Point::new(0.0, 4.2), letter, font(BACKGROUND, 12.5).bold()),
    ]
}

fn draw_outlined_letter(shape: view_model::Shape, letter: &str, is_filled: bool, colour: Colour) -> Vec<Shape> {
    let (fill_colour, text_colour) = if is_filled { (colour, BACKGROUND) } else { (BACKGROUND, colour) };
    let paint = fill(fill_colour).stroke(colour, 1.9);
    let body = match shape {
        view_model::Shape::Square => Shape::rect(Point::new(-10.5, -10.5), (21.0, 21.0), 4.0, paint),
        view_model::Shape::Pill => Shape::rect(Point::new(-13.0, -8.5), (26.0, 17.0), 8.5, paint),
        view_model::Shape::Dot => Shape::circle(Point::default(), 4.2, paint),
        view_model::Shape::Diamond => Shape::path(glyph::DIAMOND, paint),
        view_model::Shape::Triangle => Shape::path(glyph::TRIANGLE, paint),
        view_model::Shape::Block => Shape::path(glyph::BLOCK, paint),
    };
    let mut shapes = vec![body];
    if !letter.is_empty() {
        let position = Point::new(0.0, if shape == view_model::Shape::Triangle { 6.5 } else { 4.2 });
        shapes.push(Shape::text(position, letter, font(text_colour, 12.5).bold()));
    }
    shapes
}
