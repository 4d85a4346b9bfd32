//! The layout of the page.
//!
//! Pure geometry, which the components under `parts` draw. Most of it is shared with figures.

pub mod room;

pub use quorumscope_figure::scene::{geometry, glyph, lanes, layout, motion, ring, ruler, steps, table};
