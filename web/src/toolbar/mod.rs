//! The Laboratory's tool bar.

pub mod text;
pub mod view;
