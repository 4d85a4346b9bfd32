//! Which colours does a picture have?
//!
//! Each is a design token of the page. A figure stands alone, so the token's two values are repeated here, and a test
//! compares them.

use quorumscope_core::types::Term;

use crate::scene::ring::hue;

/// A colour: its name in a figure's CSS, its light and its dark value, and the page's token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ink(pub &'static [&'static str; 4]);

/// The ground of a picture.
pub const BACKGROUND: Ink = Ink(&["background", "#ffffff", "#10141b", "var(--stage)"]);
/// A surface on that ground.
pub const SURFACE: Ink = Ink(&["surface", "#f2f4f7", "#181e27", "var(--raise)"]);
/// Text.
pub const INK: Ink = Ink(&["ink", "#141923", "#e9edf4", "var(--ink)"]);
/// Text of less weight.
pub const SOFT: Ink = Ink(&["soft", "#414b5c", "#aab4c4", "var(--soft)"]);
/// Text of least weight.
pub const MUTED: Ink = Ink(&["muted", "#596476", "#8792a4", "var(--mute)"]);
/// Outlines of what is absent. Too faint for text.
pub const FAINT: Ink = Ink(&["faint", "#9aa4b2", "#4a5567", "var(--faint)"]);
/// Lines.
pub const LINE: Ink = Ink(&["line", "#c2c9d4", "#364152", "var(--line-strong)"]);
/// The selection and the cursor.
pub const ACCENT: Ink = Ink(&["accent", "#2f5fd0", "#9db8ff", "var(--ring)"]);
/// Success.
pub const GOOD: Ink = Ink(&["good", "#14774a", "#62c99a", "var(--ok)"]);
/// A warning.
pub const WARN: Ink = Ink(&["warn", "#855800", "#e7b752", "var(--warn)"]);
/// A fault.
pub const BAD: Ink = Ink(&["bad", "#c22a35", "#ff7b76", "var(--bad)"]);
/// The first two sides of a partition.
pub const SIDES: [Ink; 2] =
    [Ink(&["side-1", "#0e7a8b", "#5cc7d6", "var(--side-1)"]), Ink(&["side-2", "#b4501e", "#e08f66", "var(--side-2)"])];
/// The hues of terms. The first is grey.
pub const TERMS: [Ink; 7] = [
    Ink(&["term-0", "#596476", "#8792a4", "var(--hue-0)"]),
    Ink(&["term-1", "#1a6ac0", "#58a8f5", "var(--hue-1)"]),
    Ink(&["term-2", "#a05d00", "#f2ae45", "var(--hue-2)"]),
    Ink(&["term-3", "#19784c", "#5dc796", "var(--hue-3)"]),
    Ink(&["term-4", "#8639ad", "#c78ee8", "var(--hue-4)"]),
    Ink(&["term-5", "#bb3349", "#f28394", "var(--hue-5)"]),
    Ink(&["term-6", "#6b6400", "#c9c24e", "var(--hue-6)"]),
];

impl Ink {
    /// The hue of a term.
    #[must_use]
    pub fn of(term: Term) -> Self {
        TERMS[hue(term) as usize]
    }

    /// Its value on the page.
    #[must_use]
    pub fn token(self) -> &'static str {
        self.0[3]
    }
}

/// All colours.
pub fn palette() -> impl Iterator<Item = Ink> {
    [BACKGROUND, SURFACE, INK, SOFT, MUTED, FAINT, LINE, ACCENT, GOOD, WARN, BAD].into_iter().chain(SIDES).chain(TERMS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_colour_is_a_token_of_the_page() {
        let css = include_str!("../../../static/style.css");
        let (dark_tokens, light_tokens) = css.split_once("[data-theme=\"light\"]").expect("two themes");
        for ink @ Ink([name, light, dark, token]) in palette() {
            // A figure lies on a panel of its host.
            let token = if ink == BACKGROUND { "--panel" } else { &token[4..token.len() - 1] };
            assert!(light_tokens.contains(&format!("{token}: {light};")), "{name}");
            assert!(dark_tokens.contains(&format!("{token}: {dark};")), "{name}");
        }
    }
}
