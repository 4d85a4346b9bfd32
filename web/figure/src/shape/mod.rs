//! What is a picture made of?
//!
//! A picture is a list of [`Shape`]s in the order of painting. `draw` makes the lists. Two renderers read them: one
//! writes SVG text for figures and films, and the page builds its elements. Both ask [`Shape::element`] for the
//! geometry, so they cannot disagree. [`faults`] measures the same list.

mod audit;
mod hooks;
pub mod ink;
mod paint;

pub use audit::{Bounds, faults};
pub use hooks::{Hooks, Selection};
pub use ink::Ink;
pub use paint::{Font, Paint, fill, font, stroke, tint};

use crate::scene::geometry::{Fixed, Point};

/// One element of a picture, or a group of them.
#[derive(Clone, Debug, PartialEq)]
pub struct Shape {
    /// Its geometry.
    pub form: Form,
    /// Its colours. A shape without any only takes clicks or waits for a style sheet, and figures leave it out.
    pub paint: Paint,
    /// The one property that changes from frame to frame. A film interpolates it for the shapes of the top level.
    pub motion: Motion,
    /// Where SVG text paints a shape of the top level. A film needs it, because its shapes come and go.
    pub layer: Layer,
    /// What [`faults`] demands of it, or of all shapes in the group.
    pub claim: Claim,
    /// What the page adds.
    pub hooks: Option<Box<Hooks>>,
}

/// The geometry of a shape.
#[derive(Clone, Debug, PartialEq)]
pub enum Form {
    /// Shapes that are scaled, turned by so many degrees, and then moved to an origin.
    Group {
        /// The origin.
        at: Point,
        /// The scale.
        scale: f64,
        /// The angle, clockwise.
        turn: f64,
        /// The members.
        shapes: Vec<Shape>,
    },
    /// A centre and a radius.
    Circle(Point, f64),
    /// The upper left corner, the width and height, and the radius of the corners.
    Rect(Point, (f64, f64), f64),
    /// An SVG path.
    Path(String),
    /// One line of text with its baseline at a point.
    Text(Point, String, Font),
}

/// The property of a shape that changes smoothly.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Motion {
    /// None.
    Rest,
    /// Its offset.
    At(Point),
    /// Its opacity.
    Opacity(f64),
    /// The start of its dashes.
    DashOffset(f64),
}

/// The order of painting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layer {
    /// Backgrounds and links.
    Ground,
    /// Most shapes.
    Nodes,
    /// What travels over them.
    Moving,
}

/// A shape's claim to its room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// None of its own.
    Free,
    /// Its text must lie within the picture, clear of all other text and of all solid shapes.
    Label,
    /// Its circles and rectangles hide what they touch.
    Solid,
    /// It travels beneath the labels. Like a solid shape, it hides those that are painted before it.
    Beneath,
}

impl Motion {
    /// The attribute that it sets, with its value.
    #[must_use]
    pub fn attribute(self) -> Option<(&'static str, String)> {
        match self {
            Self::Rest => None,
            Self::At(at) => Some(("transform", format!("translate({at})"))),
            Self::Opacity(opacity) => Some(("opacity", Fixed(opacity, 2).to_string())),
            Self::DashOffset(offset) => Some(("stroke-dashoffset", Fixed(offset, 1).to_string())),
        }
    }
}

impl Shape {
    fn new(form: Form, paint: Paint) -> Self {
        Self { form, paint, motion: Motion::Rest, layer: Layer::Nodes, claim: Claim::Free, hooks: None }
    }

    /// A group in the coordinates of its parent.
    #[must_use]
    pub fn group(shapes: Vec<Self>) -> Self {
        Self::placed(Point::default(), 1.0, shapes)
    }

    /// A group with its own origin and scale.
    #[must_use]
    pub fn placed(at: Point, scale: f64, shapes: Vec<Self>) -> Self {
        Self::new(Form::Group { at, scale, turn: 0.0, shapes }, Paint::default())
    }

    /// A group with its own origin, turned clockwise by so many degrees.
    #[must_use]
    pub fn turned(at: Point, turn: f64, shapes: Vec<Self>) -> Self {
        Self::new(Form::Group { at, scale: 1.0, turn, shapes }, Paint::default())
    }

    /// A circle.
    #[must_use]
    pub fn circle(at: Point, radius: f64, paint: Paint) -> Self {
        Self::new(Form::Circle(at, radius.max(0.0)), paint)
    }

    /// A rectangle with round corners.
    #[must_use]
    pub fn rect(corner: Point, (width, height): (f64, f64), round: f64, paint: Paint) -> Self {
        Self::new(Form::Rect(corner, (width.max(0.0), height.max(0.0)), round), paint)
    }

    /// An SVG path.
    #[must_use]
    pub fn path(path: impl Into<String>, paint: Paint) -> Self {
        Self::new(Form::Path(path.into()), paint)
    }

    /// A straight line.
    #[must_use]
    pub fn line(from: Point, to: Point, paint: Paint) -> Self {
        Self::path(format!("M{from}L{to}"), paint)
    }

    /// A path that is centred on the origin, drawn at a place.
    #[must_use]
    pub fn glyph(path: &str, at: Point, scale: f64, paint: Paint) -> Self {
        Self::placed(at, scale, vec![Self::path(path, paint)])
    }

    /// Text with its baseline at a point.
    #[must_use]
    pub fn text(at: Point, text: impl Into<String>, font: Font) -> Self {
        Self::new(Form::Text(at, text.into(), font), fill(font.ink))
    }

    /// Gives it a motion. A group with an origin of its own cannot have [`Motion::At`]: put it into another.
    #[must_use]
    pub fn moving(self, motion: Motion) -> Self {
        Self { motion, ..self }
    }

    /// Puts it into a layer.
    #[must_use]
    pub fn on(self, layer: Layer) -> Self {
        Self { layer, ..self }
    }

    /// Claims that its text is legible: see [`Claim::Label`].
    #[must_use]
    pub fn label(self) -> Self {
        Self { claim: Claim::Label, ..self }
    }

    /// Declares that it hides labels: see [`Claim::Solid`].
    #[must_use]
    pub fn solid(self) -> Self {
        Self { claim: Claim::Solid, ..self }
    }

    /// Declares that labels are painted over it: see [`Claim::Beneath`].
    #[must_use]
    pub fn beneath(self) -> Self {
        Self { claim: Claim::Beneath, ..self }
    }

    /// The members of a group.
    #[must_use]
    pub fn children(&self) -> &[Self] {
        if let Form::Group { shapes, .. } = &self.form { shapes } else { &[] }
    }

    /// Returns the name of its SVG element, and passes on its attributes other than colours, motion and hooks.
    pub fn element(&self, set: &mut dyn FnMut(&'static str, String)) -> &'static str {
        let mut numbers = |numbers: &[(&'static str, f64)]| {
            for (name, value) in numbers.iter().filter(|(_, value)| *value != 0.0) {
                set(name, Fixed(*value, 1).to_string());
            }
        };
        let name = match &self.form {
            Form::Group { at, scale, turn, .. } => {
                match (*scale == 1.0, *turn == 0.0) {
                    (true, true) if *at == Point::default() => {}
                    (true, true) => set("transform", format!("translate({at})")),
                    (true, false) => set("transform", format!("translate({at}) rotate({})", Fixed(*turn, 0))),
                    (false, _) => set("transform", format!("translate({at}) scale({})", Fixed(*scale, 2))),
                }
                "g"
            }
            Form::Circle(at, radius) => {
                numbers(&[("cx", at.x), ("cy", at.y), ("r", *radius)]);
                "circle"
            }
            Form::Rect(at, (width, height), round) => {
                numbers(&[("x", at.x), ("y", at.y), ("width", *width), ("height", *height), ("rx", *round)]);
                "rect"
            }
            Form::Path(path) => {
                set("d", path.clone());
                "path"
            }
            Form::Text(at, _, font) => {
                numbers(&[("x", at.x), ("y", at.y), ("font-size", font.size)]);
                set("text-anchor", font.anchor.name().into());
                if font.bold {
                    set("font-weight", "600".into());
                }
                "text"
            }
        };
        self.paint.measures(set);
        name
    }
}
