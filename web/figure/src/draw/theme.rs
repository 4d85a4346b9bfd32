//! Which colours does a figure have?
//!
//! Every shape carries its colours as plain attributes, which any SVG renderer reads. Where a figure follows its
//! surroundings, shapes also carry classes, and a style sheet overrides the attributes.

use quorumscope_core::types::Term;

use crate::scene::ring::hue;

/// How a figure gets its colours.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Theme {
    /// Light or dark, as the browser prefers. Other renderers draw it light.
    Auto,
    /// Light, without CSS.
    Light,
    /// Dark, without CSS.
    Dark,
    /// For a document that has the [`stylesheet`] already.
    Page,
}

/// A colour: its name in CSS, then its light and its dark value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ink(pub &'static [&'static str; 3]);

pub(super) const BACKGROUND: Ink = Ink(&["background", "#ffffff", "#10141b"]);
pub(super) const SURFACE: Ink = Ink(&["surface", "#f2f4f7", "#181e27"]);
pub(super) const INK: Ink = Ink(&["ink", "#141923", "#e9edf4"]);
pub(super) const MUTED: Ink = Ink(&["muted", "#596476", "#8792a4"]);
pub(super) const LINE: Ink = Ink(&["line", "#c2c9d4", "#364152"]);
pub(super) const ACCENT: Ink = Ink(&["accent", "#2f5fd0", "#9db8ff"]);
pub(super) const GOOD: Ink = Ink(&["good", "#14774a", "#62c99a"]);
pub(super) const BAD: Ink = Ink(&["bad", "#c22a35", "#ff7b76"]);
pub(super) const SIDES: [Ink; 2] = [Ink(&["side-1", "#0e7a8b", "#5cc7d6"]), Ink(&["side-2", "#b4501e", "#e08f66"])];
const TERMS: [Ink; 7] = [
    Ink(&["term-0", "#596476", "#8792a4"]),
    Ink(&["term-1", "#1a6ac0", "#58a8f5"]),
    Ink(&["term-2", "#a05d00", "#f2ae45"]),
    Ink(&["term-3", "#19784c", "#5dc796"]),
    Ink(&["term-4", "#8639ad", "#c78ee8"]),
    Ink(&["term-5", "#bb3349", "#f28394"]),
    Ink(&["term-6", "#6b6400", "#c9c24e"]),
];

pub(super) const FONT: &str = "Inter, 'Segoe UI', Roboto, Helvetica, Arial, sans-serif";

impl Ink {
    pub fn of(term: Term) -> Self {
        TERMS[hue(term) as usize]
    }
}

fn palette() -> impl Iterator<Item = Ink> {
    [BACKGROUND, SURFACE, INK, MUTED, LINE, ACCENT, GOOD, BAD].into_iter().chain(SIDES).chain(TERMS)
}

/// CSS that makes figures follow `color-scheme` and the custom properties `--qs-*`.
#[must_use]
pub fn stylesheet() -> String {
    // Renderers that know neither `var()` nor `light-dark()` skip the whole block.
    let mut css = format!("@supports (color:light-dark(red,red)){{.qs{{font-family:var(--qs-font,{FONT})}}");
    for Ink([name, light, dark]) in palette() {
        let colour = format!("var(--qs-{name},light-dark({light},{dark}))");
        css += &format!(".qs .fill-{name}{{fill:{colour}}}.qs .stroke-{name}{{stroke:{colour}}}");
    }
    css + ".qs:root{color-scheme:light dark}}"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_colour_is_a_token_of_the_page() {
        let css = include_str!("../../../static/style.css");
        let (dark_tokens, light_tokens) = css.split_once("[data-theme=\"light\"]").expect("two themes");
        for Ink([name, light, dark]) in palette() {
            assert!(light_tokens.contains(light) && dark_tokens.contains(dark), "{name}");
        }
    }
}
