//! The layout of one instant of a run.
//!
//! Pure functions of a view, a time and a size, shared by the page and by figures. `geometry` has the curves, `glyph`
//! the outlines, and `layout` places nodes and clients. `ring` returns the shapes that rest, `motion` those that move.
//! `table` lays out the logs, `lanes` the space-time diagram, and `ruler` maps time to pixels.

pub mod geometry;
pub mod glyph;
pub mod lanes;
pub mod layout;
pub mod motion;
pub mod ring;
pub mod ruler;
pub mod table;
