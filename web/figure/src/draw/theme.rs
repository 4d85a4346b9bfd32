//! How does a figure get its colours?
//!
//! Every shape carries its colours as plain attributes, which any SVG renderer reads. Where a figure follows its
//! surroundings, shapes also carry classes, and a style sheet overrides the attributes.

use crate::shape::ink::{Ink, palette};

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

pub(super) const FONT: &str = "Inter, 'Segoe UI', Roboto, Helvetica, Arial, sans-serif";
pub(super) const MONO: &str = "'JetBrains Mono', Menlo, Consolas, monospace";

/// CSS that makes figures follow `color-scheme` and the custom properties `--qs-*`.
#[must_use]
pub fn stylesheet() -> String {
    // Renderers that know neither `var()` nor `light-dark()` skip the whole block.
    let mut css = format!("@supports (color:light-dark(red,red)){{.qs{{font-family:var(--qs-font,{FONT})}}");
    for Ink([name, light, dark, _]) in palette() {
        let colour = format!("var(--qs-{name},light-dark({light},{dark}))");
        css += &format!(".qs .fill-{name}{{fill:{colour}}}.qs .stroke-{name}{{stroke:{colour}}}");
    }
    css + ".qs:root{color-scheme:light dark}}"
}
