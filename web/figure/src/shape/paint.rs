//! Fill, stroke and font styles, and text width estimation.

use quorumscope_view::view_model;

use super::Colour;
use crate::scene::geometry::{FixedDecimal, Point};
use crate::scene::layout::Anchor;

/// How a shape is filled and stroked. The default paints nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Paint {
    /// The fill colour and opacity.
    pub fill: Option<(Colour, f64)>,
    /// The stroke colour and width.
    pub stroke: Option<(Colour, f64)>,
    /// The lengths of a dash and of a gap.
    pub dashes: Option<(f64, f64)>,
    /// The transparency of the whole shape, from 0 (opaque) to 1 (invisible).
    pub transparency: f64,
}

/// An opaque fill.
#[must_use]
pub fn fill(colour: Colour) -> Paint {
    tint(colour, 1.0)
}

/// A fill with the given opacity.
#[must_use]
pub fn tint(colour: Colour, opacity: f64) -> Paint {
    Paint { fill: Some((colour, opacity)), ..Paint::default() }
}

/// A stroke of the given width, with no fill.
#[must_use]
pub fn stroke(colour: Colour, width: f64) -> Paint {
    Paint::default().stroke(colour, width)
}

impl Paint {
    /// Sets the stroke colour and width.
    #[must_use]
    pub fn stroke(self, colour: Colour, width: f64) -> Self {
        Self { stroke: Some((colour, width)), ..self }
    }

    /// Makes the stroke dashed. The lengths are in pixels.
    #[must_use]
    pub fn dashed(self, dash: f64, gap: f64) -> Self {
        Self { dashes: Some((dash, gap)), ..self }
    }

    /// Sets the opacity of both fill and stroke.
    #[must_use]
    pub fn opacity(self, opacity: f64) -> Self {
        Self { transparency: 1.0 - opacity, ..self }
    }

    /// Calls `set_attribute` for each non-default SVG attribute except colours.
    pub(super) fn attributes(self, set_attribute: &mut dyn FnMut(&'static str, String)) {
        let amount_or_default = |setting: Option<(Colour, f64)>| setting.map_or(1.0, |(_, amount)| amount);
        let numeric_attributes = [
            ("fill-opacity", amount_or_default(self.fill)),
            ("stroke-width", amount_or_default(self.stroke)),
            ("opacity", 1.0 - self.transparency),
        ];
        for (name, value) in numeric_attributes.into_iter().filter(|(_, value)| *value != 1.0) {
            set_attribute(name, FixedDecimal(value, 2).to_string());
        }
        if let Some((dash, gap)) = self.dashes {
            set_attribute("stroke-dasharray", Point::new(dash, gap).to_string());
        }
    }
}

/// A text style.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Font {
    /// The text colour.
    pub colour: Colour,
    /// The font size in pixels.
    pub size: f64,
    /// Whether the text is bold.
    pub bold: bool,
    /// Whether the font is monospaced.
    pub mono: bool,
    /// Whether the web app draws a halo that hides lines behind the text.
    pub halo: bool,
    /// The horizontal alignment.
    pub anchor: Anchor,
}

/// A regular, centred font of `size` pixels.
#[must_use]
pub fn font(colour: Colour, size: f64) -> Font {
    Font { colour, size, bold: false, mono: false, halo: false, anchor: Anchor::Middle }
}

impl Font {
    /// Makes the font bold.
    #[must_use]
    pub fn bold(self) -> Self {
        Self { bold: true, ..self }
    }

    /// Makes the font monospaced.
    #[must_use]
    pub fn mono(self) -> Self {
        Self { mono: true, ..self }
    }

    /// Adds a halo that hides lines behind the text.
    #[must_use]
    pub fn halo(self) -> Self {
        Self { halo: true, ..self }
    }

    /// Sets the horizontal alignment.
    #[must_use]
    pub fn anchor(self, anchor: Anchor) -> Self {
        Self { anchor, ..self }
    }

    /// Estimates the width of `text` in pixels. The viewer's font is unknown, so this assumes DejaVu Sans, the widest
    /// of the likely fonts.
    #[must_use]
    pub fn width(self, text: &str) -> f64 {
        text.chars().map(|character| self.character_width(character)).sum()
    }

    fn character_width(self, character: char) -> f64 {
        let width_em = match character {
            _ if self.mono => return self.size * 0.61,
            // Emoji and East Asian scripts have the same width in bold.
            '\u{1f000}'..='\u{1faff}' => return self.size * 1.3,
            '\u{2e80}'.. => return self.size,
            'Æ' | 'æ' | 'Œ' | 'œ' | 'Ж' | 'Ш' | 'Щ' | 'Ю' | 'Ы' | 'ж' | 'ш' | 'щ' | 'ю' => 1.08,
            'i' | 'j' | 'l' | 'I' | ' ' | '.' | ',' | ':' | ';' | '\'' | '·' => 0.31,
            'f' | 'r' | 't' | '-' | '(' | ')' => 0.4,
            'c' | 'k' | 's' | 'v' | 'x' | 'y' | 'z' => 0.57,
            'm' | 'M' | 'W' | '…' => 0.98,
            'a'..='v' | '0'..='9' => 0.63,
            _ => 0.8,
        };
        let weight_factor = if self.bold { 1.13 } else { 1.0 };
        self.size * width_em * weight_factor
    }

    /// Abbreviates a client's data to `max_width` pixels, so that different data still looks different. Returns an
    /// empty string if no abbreviation fits.
    #[must_use]
    pub fn fit_value(self, text: &str, max_width: f64) -> String {
        view_model::abbreviate(text, &|candidate| self.width(candidate) <= max_width)
    }

    /// Truncates `text` with an ellipsis if it is wider than `max_width` pixels. Returns an empty string if fewer than
    /// two characters would remain.
    #[must_use]
    pub fn fit(self, text: &str, max_width: f64) -> String {
        if self.width(text) <= max_width {
            return text.into();
        }
        let mut remaining_width = max_width - self.character_width('…');
        let mut prefix = String::new();
        for character in text.chars() {
            remaining_width -= self.character_width(character);
            if remaining_width >= 0.0 {
                prefix.push(character);
            } else {
                break;
            }
        }
        if prefix.chars().count() < 2 { String::new() } else { prefix + "…" }
    }
}
