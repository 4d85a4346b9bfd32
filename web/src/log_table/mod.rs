//! The table of all nodes' logs.

pub mod view;
