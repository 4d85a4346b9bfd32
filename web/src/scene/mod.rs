//! The layout of the page.
//!
//! Pure geometry, which the components under `parts` draw. Most of it is shared with figures.

#[cfg(test)]
mod geometry_tests;
pub mod glide;
#[cfg(test)]
mod label_tests;
pub mod menu;
pub mod step_lane;
pub mod viewport;

pub use quorumscope_figure::scene::{bundle, geometry, glyph, lanes, layout, motion, ring, ruler, sides, steps, table};
