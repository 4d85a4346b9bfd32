//! The geometry that several features share.
//!
//! These are pure functions, and most of them are shared with figures.

pub mod viewport;

pub use quorumscope_figure::scene::{
    bundle, geometry, glyph, lanes, layout, motion, ring, ruler, sides, step, steps, table,
};
