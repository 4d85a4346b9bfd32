//! Temporary notices, such as an error or an offer to undo.

pub mod app;
pub mod text;
