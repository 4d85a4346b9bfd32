//! Serialises shapes to SVG.
//!
//! Each top-level shape becomes a sprite: fixed markup and at most one animated value, so that `film` can merge the
//! sprites of many frames, and `patch` can keep their elements. All text passes through [`escape`].

use super::theme::{MONO, Theme};
use crate::scene::geometry::Point;
use crate::shape::{Colour, Geometry, Layer, Motion, Shape};

pub(super) const LAYERS: [Layer; 3] = [Layer::Background, Layer::Nodes, Layer::Moving];

#[derive(Clone, Debug)]
pub(super) struct Sprite {
    pub layer: Layer,
    /// Distinguishes sprites with identical markup.
    pub key: Option<String>,
    pub markup: String,
    pub motion: Motion,
}

/// The sprites of the visible `shapes`. Each shape comes with the upper left corner of its panel.
pub(super) fn sprites(shapes: Vec<(Point, Shape)>, theme: Theme) -> Vec<Sprite> {
    let mut sprites = Vec::new();
    for (origin, mut shape) in shapes {
        let motion = core::mem::replace(&mut shape.motion, Motion::Rest);
        let markup = sprite_markup(&shape, origin, theme);
        if !markup.is_empty() {
            let key = shape.interaction.and_then(|interaction| interaction.key);
            sprites.push(Sprite { layer: shape.layer, key, markup, motion });
        }
    }
    sprites
}

/// The markup of a top-level shape whose panel is at `origin`, or an empty string if the shape is invisible.
pub(super) fn sprite_markup(shape: &Shape, origin: Point, theme: Theme) -> String {
    let markup = markup(shape, theme);
    if markup.is_empty() || origin == Point::default() {
        return markup;
    }
    format!("<g transform=\"translate({origin})\">{markup}</g>")
}

/// The markup of one frame's sprites, from back to front.
pub(super) fn layered_markup(sprites: &[Sprite]) -> String {
    let mut body = String::new();
    for layer in LAYERS {
        for sprite in sprites.iter().filter(|sprite| sprite.layer == layer) {
            body.extend(["<g", &motion_attribute(sprite.motion), ">", &sprite.markup, "</g>"]);
        }
    }
    body
}

/// Formats `motion` as an SVG attribute with a leading space.
pub(super) fn motion_attribute(motion: Motion) -> String {
    match motion.attribute() {
        Some((name, value)) => format!(" {name}=\"{value}\""),
        None => String::new(),
    }
}

/// Returns the SVG markup of `shape`, or an empty string if the shape is invisible.
fn markup(shape: &Shape, theme: Theme) -> String {
    let mut attributes = motion_attribute(shape.motion);
    let mut classes = Vec::new();
    let mut set_attribute = |name: &str, value: &str| attributes.extend([" ", name, "=\"", value, "\""]);
    let name = shape.element(&mut |name, value| set_attribute(name, &value));

    for (property, setting) in [("fill", shape.paint.fill), ("stroke", shape.paint.stroke)] {
        if let Some((Colour([name, light, dark, token]), _)) = setting {
            let value = match theme {
                Theme::Auto | Theme::Light | Theme::Page => light,
                Theme::Dark => dark,
                Theme::App => token,
            };
            set_attribute(property, value);
            classes.push(format!("{property}-{name}"));
        }
    }
    if matches!(theme, Theme::Auto | Theme::Page) && !classes.is_empty() {
        set_attribute("class", &classes.join(" "));
    }
    // The page's style sheet has the same rule.
    if shape.interaction.as_ref().is_some_and(|hooks| hooks.class.split(' ').any(|class| class == "receded")) {
        set_attribute("opacity", ".45");
    }
    for (name, value) in shape.interaction.iter().flat_map(|interaction| &interaction.attributes) {
        if *name == "data-node" {
            set_attribute(name, &escape(value));
        }
    }

    let content = match &shape.geometry {
        Geometry::Group { shapes, .. } => shapes.iter().map(|shape| markup(shape, theme)).collect(),
        Geometry::Text(_, text, font) => {
            if font.mono {
                set_attribute("font-family", MONO);
            }
            escape(text)
        }
        Geometry::Circle(..) | Geometry::Rect(..) | Geometry::Path(_) if classes.is_empty() => String::new(),
        Geometry::Circle(..) | Geometry::Rect(..) | Geometry::Path(_) => return format!("<{name}{attributes}/>"),
    };
    if content.is_empty() || attributes.is_empty() {
        content
    } else {
        format!("<{name}{attributes}>{content}</{name}>")
    }
}

/// Escapes `text` for use as element content or a quoted attribute value. Characters that XML forbids become spaces.
pub(super) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => escaped.push(' '),
            plain => escaped.push(plain),
        }
    }
    escaped
}
