//! The notes in the picture that explain a failure.

pub mod model;
pub mod text;
