//! How is a shape painted, and how wide is a text?

use super::Ink;
use crate::scene::geometry::{Fixed, Point};
use crate::scene::layout::Anchor;

/// How a shape is filled and stroked. The default paints nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Paint {
    /// The colour of its inside, with the opacity.
    pub fill: Option<(Ink, f64)>,
    /// The colour of its outline, with the width.
    pub stroke: Option<(Ink, f64)>,
    /// The lengths of a dash and of a gap.
    pub dashes: Option<(f64, f64)>,
    /// How much of the whole shape is taken away, from 0 to 1.
    pub fade: f64,
}

/// An opaque inside.
#[must_use]
pub fn fill(ink: Ink) -> Paint {
    tint(ink, 1.0)
}

/// An inside of this opacity.
#[must_use]
pub fn tint(ink: Ink, opacity: f64) -> Paint {
    Paint { fill: Some((ink, opacity)), ..Paint::default() }
}

/// An outline of this width.
#[must_use]
pub fn stroke(ink: Ink, width: f64) -> Paint {
    Paint::default().stroke(ink, width)
}

impl Paint {
    /// Adds an outline of this width.
    #[must_use]
    pub fn stroke(self, ink: Ink, width: f64) -> Self {
        Self { stroke: Some((ink, width)), ..self }
    }

    /// Dashes the outline.
    #[must_use]
    pub fn dashed(self, dash: f64, gap: f64) -> Self {
        Self { dashes: Some((dash, gap)), ..self }
    }

    /// Gives inside and outline this opacity.
    #[must_use]
    pub fn opacity(self, opacity: f64) -> Self {
        Self { fade: 1.0 - opacity, ..self }
    }

    /// Passes on its attributes other than colours.
    pub(super) fn measures(self, set: &mut dyn FnMut(&'static str, String)) {
        let amount = |part: Option<(Ink, f64)>| part.map_or(1.0, |(_, amount)| amount);
        let measures =
            [("fill-opacity", amount(self.fill)), ("stroke-width", amount(self.stroke)), ("opacity", 1.0 - self.fade)];
        for (name, value) in measures.into_iter().filter(|(_, value)| *value != 1.0) {
            set(name, Fixed(value, 2).to_string());
        }
        if let Some((dash, gap)) = self.dashes {
            set("stroke-dasharray", Point::new(dash, gap).to_string());
        }
    }
}

/// How text is set.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Font {
    /// Its colour.
    pub ink: Ink,
    /// Its size in pixels.
    pub size: f64,
    /// Whether it is bold.
    pub bold: bool,
    /// Whether all letters have one width.
    pub mono: bool,
    /// Whether the page clears the lines behind it.
    pub halo: bool,
    /// Its alignment.
    pub anchor: Anchor,
}

/// Centred text of this size in pixels.
#[must_use]
pub fn font(ink: Ink, size: f64) -> Font {
    Font { ink, size, bold: false, mono: false, halo: false, anchor: Anchor::Middle }
}

impl Font {
    /// Makes it bold.
    #[must_use]
    pub fn bold(self) -> Self {
        Self { bold: true, ..self }
    }

    /// Gives all letters one width.
    #[must_use]
    pub fn mono(self) -> Self {
        Self { mono: true, ..self }
    }

    /// Clears the lines behind it.
    #[must_use]
    pub fn halo(self) -> Self {
        Self { halo: true, ..self }
    }

    /// Aligns it.
    #[must_use]
    pub fn anchor(self, anchor: Anchor) -> Self {
        Self { anchor, ..self }
    }

    /// An estimate on the wide side: the reader's font is unknown, and DejaVu Sans is the widest of the likely ones.
    #[must_use]
    pub fn width(self, text: &str) -> f64 {
        text.chars().map(|letter| self.advance(letter)).sum()
    }

    fn advance(self, letter: char) -> f64 {
        let share = match letter {
            _ if self.mono => return self.size * 0.61,
            'i' | 'j' | 'l' | 'I' | ' ' | '.' | ',' | ':' | ';' | '\'' | '·' => 0.31,
            'f' | 'r' | 't' | '-' | '(' | ')' => 0.4,
            'c' | 'k' | 's' | 'v' | 'x' | 'y' | 'z' => 0.57,
            'm' | 'M' | 'W' | '…' => 0.98,
            'a'..='v' | '0'..='9' => 0.63,
            _ => 0.8,
        };
        self.size * share * if self.bold { 1.13 } else { 1.0 }
    }

    /// The text, cut with an ellipsis if it is wider than `room`. Empty if not even two letters fit.
    #[must_use]
    pub fn fit(self, text: &str, room: f64) -> String {
        if self.width(text) <= room {
            return text.into();
        }
        let mut left = room - self.advance('…');
        let fits = |letter: &char| {
            left -= self.advance(*letter);
            left >= 0.0
        };
        let start: String = text.chars().take_while(fits).collect();
        if start.chars().count() < 2 { String::new() } else { start + "…" }
    }
}
