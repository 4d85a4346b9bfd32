//! The scenario's steps above the timeline, while the editor is open.

pub mod layout;
pub mod view;
