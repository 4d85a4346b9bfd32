//! Geometry, pace and named scenarios for pictures of a run. No DOM and no I/O.

pub mod lessons;
pub mod scenarios;
pub mod scene;
pub mod speed;
