//! The switches for Pre-Vote and CheckQuorum.

pub mod model;
pub mod view;
