//! The layout of one instant of a run.
//!
//! These are pure functions of a view, a time and a size, shared by the web app and figures. `geometry` defines curves,
//! `glyph` defines icons, and `layout` places nodes and clients. `sides` checks each side of a partition for a quorum,
//! and `occupancy` places labels. `ring` computes the static shapes and `motion` the moving ones. `bundle` groups
//! the messages that travel as one. `names` fits the names that an author has chosen, and `zones` groups the nodes.
//!
//! `table` lays out the logs, `board` the blocks, `lanes` the space-time diagram and `steps` a single round. `ruler`
//! maps time to pixels.

pub mod arrange;
pub mod board;
pub mod bundle;
mod cells;
pub mod columns;
pub mod geometry;
pub mod glyph;
pub mod lanes;
pub mod layout;
mod micros;
pub mod motion;
pub mod names;
pub mod occupancy;
pub mod ring;
pub mod route;
pub mod ruler;
pub mod sides;
pub mod stale_read;
pub mod step;
pub mod steps;
pub mod table;
pub mod zones;
