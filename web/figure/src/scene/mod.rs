//! The layout of one instant of a run.
//!
//! Pure functions of a view, a time and a size, shared by the page and by figures. `geometry` has the curves, `glyph`
//! the outlines, and `layout` places nodes and clients. `sides` judges a partition, and `floor` finds room for words.
//! `ring` says what rests, and `motion` what moves.
//! `table` lays out the logs, `board` the votes, `lanes` the space-time diagram and `steps` one round of it. `ruler`
//! maps time to pixels.

pub mod board;
pub mod floor;
pub mod geometry;
pub mod glyph;
pub mod lanes;
pub mod layout;
pub mod motion;
pub mod ring;
pub mod ruler;
pub mod seating;
pub mod sides;
pub mod steps;
pub mod table;
