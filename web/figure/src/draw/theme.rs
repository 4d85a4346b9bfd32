//! Colour themes for figures.
//!
//! Every shape carries its colours as plain attributes, which any SVG renderer supports. If a figure adapts to its host
//! page, shapes also carry classes, and a style sheet overrides the attributes.

use strum::EnumString;

use crate::shape::colour::{Colour, palette};

/// The colour theme of a figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum Theme {
    /// Follows the browser's light or dark preference. Other renderers use the light theme.
    Auto,
    /// Light, without CSS.
    Light,
    /// Dark, without CSS.
    Dark,
    /// Like `Auto`, but for a document that already includes the [`stylesheet`].
    Page,
    /// Uses the design tokens of the web app's style sheet.
    #[strum(disabled)]
    App,
}

pub(super) const FONT: &str = "Inter, 'Segoe UI', Roboto, Helvetica, Arial, sans-serif";
pub(super) const MONO: &str = "'JetBrains Mono', Menlo, Consolas, monospace";

/// CSS that makes figures follow `color-scheme` and the custom properties `--qs-*`.
#[must_use]
pub fn stylesheet() -> String {
    // Renderers without `var()` and `light-dark()` support skip the whole block.
    let mut css = format!("@supports (color:light-dark(red,red)){{.qs{{font-family:var(--qs-font,{FONT})}}");
    for Colour([name, light, dark, _]) in palette() {
        let colour = format!("var(--qs-{name},light-dark({light},{dark}))");
        css += &format!(".qs .fill-{name}{{fill:{colour}}}.qs .stroke-{name}{{stroke:{colour}}}");
    }
    css + ".qs:root{color-scheme:light dark}}"
}
