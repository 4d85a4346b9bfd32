//! The laboratory's section of the help dialog.

pub mod text;
pub mod view;
