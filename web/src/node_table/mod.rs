//! The table of all nodes' state in the Events panel.

pub mod model;
pub mod text;
pub mod view;
