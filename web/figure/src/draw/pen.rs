//! How do shapes become SVG text?
//!
//! A picture is a list of sprites. A sprite is fixed markup and at most one value that changes smoothly, so that
//! `film` can merge the sprites of many frames. All text passes through [`escape`].

use core::fmt::{Arguments, Write as _};

use super::theme::{Ink, Theme};
use crate::scene::geometry::{Fixed, Point};
use crate::scene::layout::Anchor;

/// The order in which sprites are painted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layer {
    Ground,
    Nodes,
    Moving,
}

pub(super) const LAYERS: [Layer; 3] = [Layer::Ground, Layer::Nodes, Layer::Moving];

/// The property of a sprite that changes smoothly.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Motion {
    Rest,
    At(Point),
    Opacity(f64),
    DashOffset(f64),
}

impl Motion {
    /// The attribute that it sets, and its value as SMIL writes it.
    pub fn parts(self) -> Option<(&'static str, String)> {
        match self {
            Self::Rest => None,
            Self::At(at) => Some(("transform", at.to_string())),
            Self::Opacity(opacity) => Some(("opacity", Fixed(opacity, 2).to_string())),
            Self::DashOffset(offset) => Some(("stroke-dashoffset", Fixed(offset, 1).to_string())),
        }
    }

    /// The attribute as markup, with a space before it.
    pub fn attribute(self) -> String {
        match (self, self.parts()) {
            (Self::At(at), _) => format!(" transform=\"translate({at})\""),
            (_, Some((name, value))) => format!(" {name}=\"{value}\""),
            (_, None) => String::new(),
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Sprite {
    pub layer: Layer,
    /// Tells sprites with the same markup apart.
    pub key: (u64, u32),
    pub markup: String,
    pub motion: Motion,
}

/// How a shape is filled and stroked.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Paint {
    fill: Option<(Ink, f64)>,
    stroke: Option<(Ink, f64)>,
    dashes: Option<(f64, f64)>,
}

pub(super) fn fill(ink: Ink) -> Paint {
    tint(ink, 1.0)
}

pub(super) fn tint(ink: Ink, opacity: f64) -> Paint {
    Paint { fill: Some((ink, opacity)), ..Paint::default() }
}

pub(super) fn stroke(ink: Ink, width: f64) -> Paint {
    Paint::default().stroke(ink, width)
}

impl Paint {
    pub fn stroke(self, ink: Ink, width: f64) -> Self {
        Self { stroke: Some((ink, width)), ..self }
    }

    pub fn dashed(self, dash: f64, gap: f64) -> Self {
        Self { dashes: Some((dash, gap)), ..self }
    }
}

/// How text is set.
#[derive(Clone, Copy, Debug)]
pub(super) struct Font {
    ink: Ink,
    size: f64,
    bold: bool,
    anchor: Anchor,
}

/// Centred text of this size in pixels.
pub(super) fn font(ink: Ink, size: f64) -> Font {
    Font { ink, size, bold: false, anchor: Anchor::Middle }
}

impl Font {
    pub fn bold(self) -> Self {
        Self { bold: true, ..self }
    }

    pub fn anchor(self, anchor: Anchor) -> Self {
        Self { anchor, ..self }
    }

    /// An estimate on the wide side: the reader's font is unknown.
    pub fn width(self, text: &str) -> f64 {
        text.chars().count() as f64 * self.size * if self.bold { 0.62 } else { 0.55 }
    }

    /// The text, cut with an ellipsis if it is wider than `room`.
    pub fn fit(self, text: &str, room: f64) -> String {
        let letters = (room / self.width("n")) as usize;
        match letters {
            _ if text.chars().count() <= letters => text.into(),
            0..3 => String::new(),
            _ => text.chars().take(letters - 1).chain(['…']).collect(),
        }
    }
}

/// Collects sprites.
pub(super) struct Pen {
    theme: Theme,
    markup: String,
    /// The upper edge of the panel that is being drawn.
    pub top: f64,
    pub sprites: Vec<Sprite>,
}

impl Pen {
    pub fn new(theme: Theme) -> Self {
        Self { theme, markup: String::new(), top: 0.0, sprites: Vec::new() }
    }

    /// Ends a sprite that does not move.
    pub fn rest(&mut self, layer: Layer) {
        self.sprite(layer, (0, 0), Motion::Rest);
    }

    /// Makes a sprite of all that was drawn since the last one.
    pub fn sprite(&mut self, layer: Layer, key: (u64, u32), motion: Motion) {
        let mut markup = core::mem::take(&mut self.markup);
        if markup.is_empty() {
            return;
        }
        if self.top > 0.0 {
            markup = format!("<g transform=\"translate(0 {})\">{markup}</g>", Fixed(self.top, 0));
        }
        self.sprites.push(Sprite { layer, key, markup, motion });
    }

    /// Opens a group with these attributes.
    pub fn open(&mut self, attributes: Arguments<'_>) {
        self.write(format_args!("<g {attributes}>"));
    }

    /// Opens a group with its own origin and scale.
    pub fn open_at(&mut self, at: Point, scale: f64) {
        self.open(format_args!("transform=\"translate({at}) scale({})\"", Fixed(scale, 2)));
    }

    pub fn close(&mut self) {
        self.markup += "</g>";
    }

    pub fn circle(&mut self, at: Point, radius: f64, paint: Paint) {
        self.element("circle", &[("cx", at.x), ("cy", at.y), ("r", radius)], paint);
        self.markup += "/>";
    }

    pub fn rect(&mut self, corner: Point, (width, height): (f64, f64), round: f64, paint: Paint) {
        let (width, height) = (width.max(0.0), height.max(0.0));
        let numbers = [("x", corner.x), ("y", corner.y), ("width", width), ("height", height), ("rx", round)];
        self.element("rect", &numbers, paint);
        self.markup += "/>";
    }

    pub fn path(&mut self, path: &str, paint: Paint) {
        self.element("path", &[], paint);
        self.write(format_args!(" d=\"{path}\"/>"));
    }

    pub fn line(&mut self, from: Point, to: Point, paint: Paint) {
        self.path(&format!("M{from}L{to}"), paint);
    }

    /// A path that is centred on the origin, drawn at a place.
    pub fn glyph(&mut self, path: &str, at: Point, scale: f64, paint: Paint) {
        self.open_at(at, scale);
        self.path(path, paint);
        self.close();
    }

    /// Text with its baseline at a point.
    pub fn text(&mut self, at: Point, text: &str, font: Font) {
        if text.is_empty() {
            return;
        }
        self.element("text", &[("x", at.x), ("y", at.y), ("font-size", font.size)], fill(font.ink));
        let weight = if font.bold { " font-weight=\"600\"" } else { "" };
        self.write(format_args!(" text-anchor=\"{}\"{weight}>{}</text>", font.anchor.name(), escape(text)));
    }

    fn element(&mut self, name: &str, numbers: &[(&str, f64)], paint: Paint) {
        self.write(format_args!("<{name}"));
        for (name, value) in numbers.iter().filter(|(_, value)| *value != 0.0) {
            self.write(format_args!(" {name}=\"{}\"", Fixed(*value, 1)));
        }
        let mut classes = String::new();
        for (property, measure, part) in [("fill", "opacity", paint.fill), ("stroke", "width", paint.stroke)] {
            let Some((Ink([name, light, dark]), amount)) = part else { continue };
            let colour = if self.theme == Theme::Dark { dark } else { light };
            self.write(format_args!(" {property}=\"{colour}\""));
            if amount != 1.0 {
                self.write(format_args!(" {property}-{measure}=\"{}\"", Fixed(amount, 2)));
            }
            classes.extend([" ", property, "-", name]);
        }
        if let Some((dash, gap)) = paint.dashes {
            self.write(format_args!(" stroke-dasharray=\"{}\"", Point::new(dash, gap)));
        }
        if matches!(self.theme, Theme::Auto | Theme::Page) {
            self.write(format_args!(" class=\"{}\"", classes.trim_ascii()));
        }
    }

    fn write(&mut self, text: Arguments<'_>) {
        // Writing to a string cannot fail.
        let _ = self.markup.write_fmt(text);
    }
}

/// Text as the content of an element or a quoted attribute. Characters that XML forbids become spaces.
pub(super) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => escaped.push(' '),
            other => escaped.push(other),
        }
    }
    escaped
}
