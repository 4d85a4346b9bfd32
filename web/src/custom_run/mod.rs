//! The About panel's form for a custom run.

pub mod text;
pub mod view;
