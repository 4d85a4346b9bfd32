//! Collects shapes one call at a time.

use super::svg::{Sprite, sprites};
use super::theme::Theme;
use crate::scene::geometry::Point;
use crate::shape::Shape;
pub(super) use crate::shape::{Font, Layer, Motion, Paint, fill, font, stroke, tint};

pub(super) struct Pen {
    theme: Theme,
    drawn: Vec<Shape>,
    /// The upper edge of the panel that is being drawn.
    pub top: f64,
    pub sprites: Vec<Sprite>,
}

impl Pen {
    pub fn new(theme: Theme) -> Self {
        Self { theme, drawn: Vec::new(), top: 0.0, sprites: Vec::new() }
    }

    /// Adds the shapes of a panel.
    pub fn shapes(&mut self, shapes: Vec<Shape>) {
        self.sprites.extend(sprites(shapes, Point::new(0.0, self.top), self.theme));
    }

    pub fn rest(&mut self, layer: Layer) {
        self.sprite(layer, (0, 0), Motion::Rest);
    }

    pub fn sprite(&mut self, layer: Layer, key: (u64, u32), motion: Motion) {
        let group = Shape::group(core::mem::take(&mut self.drawn));
        self.shapes(vec![group.on(layer).moving(motion).key(format!("{}/{}", key.0, key.1))]);
    }

    pub fn add(&mut self, shape: Shape) {
        self.drawn.push(shape);
    }

    pub fn circle(&mut self, at: Point, radius: f64, paint: Paint) {
        self.add(Shape::circle(at, radius, paint));
    }

    pub fn rect(&mut self, corner: Point, size: (f64, f64), round: f64, paint: Paint) {
        self.add(Shape::rect(corner, size, round, paint));
    }

    pub fn path(&mut self, path: &str, paint: Paint) {
        self.add(Shape::path(path, paint));
    }

    pub fn line(&mut self, from: Point, to: Point, paint: Paint) {
        self.add(Shape::line(from, to, paint));
    }

    pub fn glyph(&mut self, path: &str, at: Point, scale: f64, paint: Paint) {
        self.add(Shape::glyph(path, at, scale, paint));
    }

    pub fn text(&mut self, at: Point, text: &str, font: Font) {
        self.add(Shape::text(at, text, font));
    }
}
