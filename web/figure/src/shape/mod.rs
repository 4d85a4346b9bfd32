//! The renderer-independent drawing primitives.
//!
//! A picture is a list of [`Shape`]s in paint order, produced by `draw`. Two renderers consume the list: one writes SVG
//! text for figures and animations, and the web app builds DOM elements. Both get the geometry from [`Shape::element`],
//! so they cannot disagree. [`legibility_faults`] checks the same list for illegible labels.

mod audit;
pub mod colour;
mod hooks;
mod paint;

pub use audit::{Bounds, bounding_box, legibility_faults, overlap};
pub use colour::Colour;
pub use hooks::{Interaction, Selection};
pub use paint::{Font, Paint, fill, font, stroke, tint};

use crate::scene::geometry::{FixedDecimal, Point};

/// One element of a picture, or a group of them.
#[derive(Clone, Debug, PartialEq)]
pub struct Shape {
    /// The geometry.
    pub geometry: Geometry,
    /// The fill and stroke. An unpainted shape is only a click target or is styled by CSS, and figures omit it.
    pub paint: Paint,
    /// The one property that changes between frames. Animations interpolate it for top-level shapes.
    pub motion: Motion,
    /// The z-order of a top-level shape in SVG output. Animations need it, because shapes appear and disappear.
    pub layer: Layer,
    /// How [`legibility_faults`] treats this shape or, for a group, all of its children.
    pub footprint: Footprint,
    /// Interactive properties for the web app.
    pub interaction: Option<Box<Interaction>>,
}

/// The geometry of a shape.
#[derive(Clone, Debug, PartialEq)]
pub enum Geometry {
    /// Child shapes that are scaled, rotated, and then translated to `at`.
    Group {
        /// The origin.
        at: Point,
        /// The scale factor.
        scale: f64,
        /// The clockwise rotation, in degrees.
        degrees: f64,
        /// The children, in paint order.
        shapes: Vec<Shape>,
    },
    /// A circle: its centre and radius.
    Circle(Point, f64),
    /// A rectangle: its upper left corner, its width and height, and its corner radius.
    Rect(Point, (f64, f64), f64),
    /// An SVG path.
    Path(String),
    /// A single line of text with its baseline at the given point.
    Text(Point, String, Font),
}

/// The animated property of a shape.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Motion {
    /// The shape is static.
    Rest,
    /// A translation.
    At(Point),
    /// The opacity, from 0 to 1.
    Opacity(f64),
    /// The `stroke-dashoffset`, in pixels.
    DashOffset(f64),
}

/// The z-order of a shape, from back to front.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layer {
    /// Backgrounds and links.
    Background,
    /// Most shapes.
    Nodes,
    /// Moving shapes, drawn on top.
    Moving,
}

/// How the label overlap check treats a shape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Footprint {
    /// No constraint of its own. The shape inherits the footprint of its parent group.
    Free,
    /// The shape's text must lie within the picture and must not overlap other text or solid shapes.
    Label,
    /// The shape's circles and rectangles cover any label that they overlap.
    Solid,
    /// The shape moves beneath labels. It only covers labels that are painted before it.
    Beneath,
}

impl Motion {
    /// Returns the name and value of the SVG attribute that this motion sets.
    #[must_use]
    pub fn attribute(self) -> Option<(&'static str, String)> {
        match self {
            Self::Rest => None,
            Self::At(at) => Some(("transform", format!("translate({at})"))),
            Self::Opacity(opacity) => Some(("opacity", FixedDecimal(opacity, 2).to_string())),
            Self::DashOffset(offset) => Some(("stroke-dashoffset", FixedDecimal(offset, 1).to_string())),
        }
    }
}

impl Shape {
    fn new(geometry: Geometry, paint: Paint) -> Self {
        Self {
            geometry,
            paint,
            motion: Motion::Rest,
            layer: Layer::Nodes,
            footprint: Footprint::Free,
            interaction: None,
        }
    }

    /// A group in the coordinates of its parent.
    #[must_use]
    pub fn group(shapes: Vec<Self>) -> Self {
        Self::placed(Point::default(), 1.0, shapes)
    }

    /// A group with its own origin and scale.
    #[must_use]
    pub fn placed(origin: Point, scale: f64, shapes: Vec<Self>) -> Self {
        Self::new(Geometry::Group { at: origin, scale, degrees: 0.0, shapes }, Paint::default())
    }

    /// A group with its own origin, rotated clockwise by `degrees`.
    #[must_use]
    pub fn rotated(origin: Point, degrees: f64, shapes: Vec<Self>) -> Self {
        Self::new(Geometry::Group { at: origin, scale: 1.0, degrees, shapes }, Paint::default())
    }

    /// A circle.
    #[must_use]
    pub fn circle(center: Point, radius: f64, paint: Paint) -> Self {
        Self::new(Geometry::Circle(center, radius.max(0.0)), paint)
    }

    /// A rectangle with rounded corners.
    #[must_use]
    pub fn rect(corner: Point, (width, height): (f64, f64), corner_radius: f64, paint: Paint) -> Self {
        Self::new(Geometry::Rect(corner, (width.max(0.0), height.max(0.0)), corner_radius), paint)
    }

    /// An SVG path.
    #[must_use]
    pub fn path(path: impl Into<String>, paint: Paint) -> Self {
        Self::new(Geometry::Path(path.into()), paint)
    }

    /// A straight line.
    #[must_use]
    pub fn line(from: Point, to: Point, paint: Paint) -> Self {
        Self::path(format!("M{from}L{to}"), paint)
    }

    /// An icon: a path centred on the origin, scaled and translated to `center`.
    #[must_use]
    pub fn glyph(path: &str, center: Point, scale: f64, paint: Paint) -> Self {
        Self::placed(center, scale, vec![Self::path(path, paint)])
    }

    /// A line of text that is anchored at the point `baseline`.
    #[must_use]
    pub fn text(baseline: Point, text: impl Into<String>, font: Font) -> Self {
        Self::new(Geometry::Text(baseline, text.into(), font), fill(font.colour))
    }

    /// Sets the animated property. A group with its own origin cannot use [`Motion::At`]; wrap it in another group.
    #[must_use]
    pub fn with_motion(self, motion: Motion) -> Self {
        Self { motion, ..self }
    }

    /// Sets the layer.
    #[must_use]
    pub fn on_layer(self, layer: Layer) -> Self {
        Self { layer, ..self }
    }

    /// Marks the shape as a label that must stay legible. See [`Footprint::Label`].
    #[must_use]
    pub fn label(self) -> Self {
        Self { footprint: Footprint::Label, ..self }
    }

    /// Marks the shape as opaque, so that it must not overlap labels. See [`Footprint::Solid`].
    #[must_use]
    pub fn solid(self) -> Self {
        Self { footprint: Footprint::Solid, ..self }
    }

    /// Marks the shape as one that labels may be painted over. See [`Footprint::Beneath`].
    #[must_use]
    pub fn beneath(self) -> Self {
        Self { footprint: Footprint::Beneath, ..self }
    }

    /// The children of a group, or an empty slice for other shapes.
    #[must_use]
    pub fn children(&self) -> &[Self] {
        if let Geometry::Group { shapes, .. } = &self.geometry { shapes } else { &[] }
    }

    /// Returns the SVG element name, and calls `set_attribute` for each attribute except colours, motion and
    /// interaction.
    pub fn element(&self, set_attribute: &mut dyn FnMut(&'static str, String)) -> &'static str {
        let mut set_numbers = |numbers: &[(&'static str, f64)]| {
            for (name, value) in numbers.iter().filter(|(_, value)| *value != 0.0) {
                set_attribute(name, FixedDecimal(*value, 1).to_string());
            }
        };
        let name = match &self.geometry {
            Geometry::Group { at, scale, degrees, .. } => {
                match (*scale == 1.0, *degrees == 0.0) {
                    (true, true) if *at == Point::default() => {}
                    (true, true) => set_attribute("transform", format!("translate({at})")),
                    (true, false) => {
                        set_attribute("transform", format!("translate({at}) rotate({})", FixedDecimal(*degrees, 0)))
                    }
                    (false, _) => {
                        set_attribute("transform", format!("translate({at}) scale({})", FixedDecimal(*scale, 2)))
                    }
                }
                "g"
            }
            Geometry::Circle(at, radius) => {
                set_numbers(&[("cx", at.x), ("cy", at.y), ("r", *radius)]);
                "circle"
            }
            Geometry::Rect(at, (width, height), corner_radius) => {
                set_numbers(&[
                    ("x", at.x),
                    ("y", at.y),
                    ("width", *width),
                    ("height", *height),
                    ("rx", *corner_radius),
                ]);
                "rect"
            }
            Geometry::Path(path) => {
                set_attribute("d", path.clone());
                "path"
            }
            Geometry::Text(at, _, font) => {
                set_numbers(&[("x", at.x), ("y", at.y), ("font-size", font.size)]);
                set_attribute("text-anchor", font.anchor.name().into());
                if font.bold {
                    set_attribute("font-weight", "600".into());
                }
                "text"
            }
        };
        self.paint.attributes(set_attribute);
        name
    }
}
