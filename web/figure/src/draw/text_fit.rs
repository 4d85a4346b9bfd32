//! Text fitting and wrapping helpers for the labels and legends of lanes, logs and boards.

use crate::scene::geometry::Point;
use crate::scene::layout::Anchor;
pub(super) use crate::scene::names::MIN_FONT_SIZE;
use crate::shape::colour::MUTED;
use crate::shape::{Colour, Font, Paint, Shape, font};

/// The smallest regular font size, in pixels.
pub(super) const SMALL: f64 = 10.5;
/// The height of a line of small text.
pub(super) const LEADING: f64 = 15.0;
/// The left and right margin of a picture, in pixels.
pub(super) const MARGIN: f64 = 12.0;

/// The height of a line of a legend in this font size, in pixels.
pub(super) fn leading(font_size: f64) -> f64 {
    font_size * LEADING / SMALL
}

/// A small, left-aligned font.
pub(super) fn small(colour: Colour) -> Font {
    font(colour, SMALL).anchor(Anchor::Start)
}

/// A label that is vertically centred on `position`.
pub(super) fn label(position: Point, text: impl Into<String>, font: Font) -> Shape {
    Shape::text(position.moved(0.0, font.size * 0.35), text, font).label()
}

/// Returns the first of `texts` that fits into `max_width` pixels, or an empty string.
pub(super) fn first_fit(texts: impl IntoIterator<Item = String>, font: Font, max_width: f64) -> String {
    texts.into_iter().find(|text| font.width(text) <= max_width).unwrap_or_default()
}

/// Shrinks `font` so that `text` fits into `max_width` pixels. The size stops at `MIN_FONT_SIZE`, so the text may still
/// overflow.
pub(super) fn shrink_to_fit(text: &str, font: Font, max_width: f64) -> Font {
    let fitting_size = font.size * (max_width - 0.01) / font.width(text).max(1.0);
    Font { size: fitting_size.max(MIN_FONT_SIZE).min(font.size), ..font }
}

/// Wraps `text` to lines of `max_width` pixels. Each line but the last keeps its trailing space.
pub(super) fn wrap(text: &str, font: Font, max_width: f64) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_inclusive([' ', '-']) {
        match lines.last_mut() {
            Some(line) if font.width(line) + font.width(word.trim_end()) <= max_width => *line += word,
            Some(_) | None => lines.push(word.into()),
        }
    }
    lines
}

/// Draws `text` wrapped to at most `max_lines` lines, starting at `position`. The last line is truncated if necessary.
pub(super) fn lines(position: Point, text: &str, font: Font, max_width: f64, max_lines: usize) -> Vec<Shape> {
    let mut lines = wrap(text, font, max_width);
    let last_line = lines.len().min(max_lines.max(1)).saturating_sub(1);
    let remaining_text = lines.split_off(last_line).concat();
    lines.push(font.fit(&remaining_text, max_width));

    let line_height = font.size + 2.0;
    let mut shapes = Vec::new();
    for (index, line) in lines.into_iter().enumerate() {
        shapes.push(label(position.moved(0.0, index as f64 * line_height), line, font));
    }
    shapes
}

/// A legend swatch, centred on the origin.
pub(super) fn swatch(paint: Paint) -> Option<Shape> {
    Some(Shape::rect(Point::new(-6.0, -5.0), (12.0, 10.0), 2.5, paint))
}

/// Draws a legend of symbols and their descriptions below `top`. Items beyond `max_lines` lines are omitted.
pub(super) fn legend(
    items: Vec<(Option<Shape>, &str)>,
    (left, top): (f64, f64),
    (width, max_lines): (f64, usize),
    font_size: f64,
) -> Shape {
    let scale = font_size / SMALL;
    let font = Font { size: font_size, ..small(MUTED) };
    let mut shapes = Vec::new();
    let mut x = left;
    let mut line = 0;
    for (sample, text) in items {
        let indent = if sample.is_some() { 17.0 * scale } else { 0.0 };
        let item_width = indent + font.width(text);
        if x + item_width > width - MARGIN / 2.0 {
            if line + 1 >= max_lines || MARGIN + item_width > width {
                continue;
            }
            x = MARGIN;
            line += 1;
        }
        let position = Point::new(x, top + (line as f64 + 0.5) * leading(font_size));
        if let Some(sample) = sample {
            shapes.push(Shape::placed(position.moved(6.0 * scale, 0.0), scale, vec![sample]));
        }
        shapes.push(label(position.moved(indent, 0.0), text, font));
        x += item_width + 14.0;
    }
    Shape::group(shapes).class("key")
}

/// Scales a picture and moves its upper left corner to `position`. Wraps each shape separately to keep its layer.
pub(super) fn scaled(shapes: Vec<Shape>, position: Point, scale: f64) -> Vec<Shape> {
    let transform = |shape: Shape| {
        let layer = shape.layer;
        Shape::placed(position, scale, vec![shape]).on_layer(layer)
    };
    shapes.into_iter().map(transform).collect()
}
