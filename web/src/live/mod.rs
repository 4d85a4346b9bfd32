//! The view of a live cluster, whose records arrive through the relay.

pub mod app;
pub mod backlog;
pub mod model;
pub mod source;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
