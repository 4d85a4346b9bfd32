//! The colour palette.
//!
//! Each colour is a design token of the web app. Figures are standalone, so the light and dark values of each token are
//! duplicated here, and a test keeps them in sync.

/// A colour: its name in a figure's CSS, its light value, its dark value, and the web app's design token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Colour(pub &'static [&'static str; 4]);

/// The background.
pub const BACKGROUND: Colour = Colour(&["background", "#ffffff", "#10141b", "var(--stage)"]);
/// A raised surface on the background.
pub const SURFACE: Colour = Colour(&["surface", "#f2f4f7", "#181e27", "var(--raise)"]);
/// Primary text.
pub const FOREGROUND: Colour = Colour(&["ink", "#141923", "#e9edf4", "var(--ink)"]);
/// Secondary text.
pub const SOFT: Colour = Colour(&["soft", "#414b5c", "#aab4c4", "var(--soft)"]);
/// The least prominent text.
pub const MUTED: Colour = Colour(&["muted", "#596476", "#8792a4", "var(--mute)"]);
/// Outlines of absent or inactive items. The contrast is too low for text.
pub const FAINT: Colour = Colour(&["faint", "#9aa4b2", "#4a5567", "var(--faint)"]);
/// Lines and borders.
pub const LINE: Colour = Colour(&["line", "#c2c9d4", "#364152", "var(--line-strong)"]);
/// The selection and the cursor.
pub const ACCENT: Colour = Colour(&["accent", "#2f5fd0", "#9db8ff", "var(--ring)"]);
/// Success.
pub const GOOD: Colour = Colour(&["good", "#14774a", "#62c99a", "var(--ok)"]);
/// A warning.
pub const WARN: Colour = Colour(&["warn", "#855800", "#e7b752", "var(--warn)"]);
/// A fault.
pub const BAD: Colour = Colour(&["bad", "#c22a35", "#ff7b76", "var(--bad)"]);
/// Two values that are committed at one index in the same term, whose colour cannot tell them apart.
pub const CONFLICT: [Colour; 2] = [FOREGROUND, BAD];
/// The colours of terms, indexed by hue. Index 0 is grey. None is red or green, which mean failure and success.
/// The last one is also that of view 0, in which a healthy Byzantine cluster stays.
pub const TERMS: [Colour; 7] = [
    Colour(&["term-0", "#596476", "#8792a4", "var(--hue-0)"]),
    Colour(&["term-1", "#1a6ac0", "#58a8f5", "var(--hue-1)"]),
    Colour(&["term-2", "#a05d00", "#f2ae45", "var(--hue-2)"]),
    Colour(&["term-3", "#8639ad", "#c78ee8", "var(--hue-3)"]),
    Colour(&["term-4", "#6b6400", "#c9c24e", "var(--hue-4)"]),
    Colour(&["term-5", "#9c2f7c", "#ec93d0", "var(--hue-5)"]),
    Colour(&["term-6", "#0a7080", "#4cc6d6", "var(--hue-6)"]),
];

impl Colour {
    /// The CSS value that the web app uses, such as `var(--ink)`.
    #[must_use]
    pub fn token(self) -> &'static str {
        let Self([_name, _light, _dark, token]) = self;
        token
    }
}

/// Iterates over all colours.
pub fn palette() -> impl Iterator<Item = Colour> {
    [BACKGROUND, SURFACE, FOREGROUND, SOFT, MUTED, FAINT, LINE, ACCENT, GOOD, WARN, BAD].into_iter().chain(TERMS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn palette_matches_css_design_tokens() {
        let css = include_str!("../../../static/shell/style.css");
        let (dark_tokens, light_tokens) = css.split_once("[data-theme=\"light\"]").expect("two themes");
        for colour @ Colour([name, light, dark, token]) in palette() {
            // A standalone figure uses the panel colour as its background.
            let token = if colour == BACKGROUND { "--panel" } else { &token[4..token.len() - 1] };
            assert!(light_tokens.contains(&format!("{token}: {light};")), "{name}");
            assert!(dark_tokens.contains(&format!("{token}: {dark};")), "{name}");
        }
    }
}
