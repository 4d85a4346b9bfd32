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
/// The background of what a sentence is about.
pub const HIGHLIGHT: Colour = Colour(&["highlight", "#ffc933", "#c9a23f", "var(--highlight)"]);
/// A fault.
pub const BAD: Colour = Colour(&["bad", "#c22a35", "#ff7b76", "var(--bad)"]);
/// Two values that are committed at one index in the same term, whose colour cannot tell them apart.
pub const CONFLICT: [Colour; 2] = [FOREGROUND, BAD];
/// The colours of terms, indexed by hue. Index 0 is grey. None is red or green, which mean failure and success.
/// They differ in lightness too, because the eight terms of the Raft paper's Figure 7 meet in one table.
/// The last one is also that of view 0, in which a healthy Byzantine cluster stays.
pub const TERMS: [Colour; 9] = [
    Colour(&["term-0", "#596476", "#8792a4", "var(--hue-0)"]),
    Colour(&["term-1", "#1560d0", "#4a9df8", "var(--hue-1)"]),
    Colour(&["term-2", "#a05500", "#f29d38", "var(--hue-2)"]),
    Colour(&["term-3", "#8a2bd0", "#b884f5", "var(--hue-3)"]),
    Colour(&["term-4", "#434000", "#e6e04e", "var(--hue-4)"]),
    Colour(&["term-5", "#b8127f", "#f56fc0", "var(--hue-5)"]),
    Colour(&["term-6", "#1d2482", "#bcc8ff", "var(--hue-6)"]),
    Colour(&["term-7", "#6b1040", "#ffcdb2", "var(--hue-7)"]),
    Colour(&["term-8", "#0a7080", "#3fd0d8", "var(--hue-8)"]),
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
    [BACKGROUND, SURFACE, FOREGROUND, SOFT, MUTED, FAINT, LINE, ACCENT, GOOD, WARN, HIGHLIGHT, BAD]
        .into_iter()
        .chain(TERMS)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::Term;

    use super::*;
    use crate::scene::ring::hue;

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

    /// Converts a colour such as `#1560d0` to Oklab, in which distances follow perceived differences.
    fn to_oklab(hex: &str) -> [f64; 3] {
        const LINEAR_RGB_TO_CONES: [[f64; 3]; 3] =
            [[0.4122, 0.5363, 0.0514], [0.2119, 0.6807, 0.1074], [0.0883, 0.2817, 0.6300]];
        const CONES_TO_OKLAB: [[f64; 3]; 3] =
            [[0.2105, 0.7936, -0.0041], [1.9780, -2.4286, 0.4506], [0.0259, 0.7828, -0.8087]];
        const GAMMA: f64 = 2.2;

        let dot = |row: [f64; 3], vector: [f64; 3]| (0..3).map(|axis| row[axis] * vector[axis]).sum::<f64>();
        let channel = |start: usize| f64::from(u8::from_str_radix(&hex[start..start + 2], 16).unwrap()) / 255.0;
        let linear_rgb = [1, 3, 5].map(|start| channel(start).powf(GAMMA));
        let cones = LINEAR_RGB_TO_CONES.map(|row| dot(row, linear_rgb).cbrt());
        CONES_TO_OKLAB.map(|row| dot(row, cones))
    }

    #[test]
    fn figure_7_terms_differ_clearly_in_both_themes() {
        /// Brown and olive of equal lightness, which readers confuse, are 0.095 apart.
        const MIN_DISTANCE: f64 = 0.12;
        let distance = |first: &str, second: &str| {
            let axes = to_oklab(first).into_iter().zip(to_oklab(second));
            axes.map(|(first, second)| (first - second).powi(2)).sum::<f64>().sqrt()
        };
        for term in 1..=8 {
            for earlier_term in 1..term {
                let Colour([_, light, dark, _]) = TERMS[hue(Term(term)) as usize];
                let Colour([_, earlier_light, earlier_dark, _]) = TERMS[hue(Term(earlier_term)) as usize];
                let smallest = distance(light, earlier_light).min(distance(dark, earlier_dark));
                assert!(smallest >= MIN_DISTANCE, "terms {earlier_term} and {term}: {smallest}");
            }
        }
    }
}
