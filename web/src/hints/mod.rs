//! The hint below the picture that suggests what to try next.

pub mod model;
pub mod text;
