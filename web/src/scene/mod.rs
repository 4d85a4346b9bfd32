//! The layout of the page.
//!
//! Pure geometry, which the components under `parts` draw. Most of it is shared with figures.

#[cfg(test)]
pub mod geometry_tests;
pub mod glide;
pub mod menu;
pub mod step_lane;
pub mod viewport;

pub use quorumscope_figure::scene::{geometry, glyph, lanes, layout, motion, ring, ruler, sides, steps, table};
