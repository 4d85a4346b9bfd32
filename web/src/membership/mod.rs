//! The controls for membership changes.

pub mod text;
pub mod view;
