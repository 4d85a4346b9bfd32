//! The comparison of two runs side by side.

pub mod app;
pub mod metrics;
pub mod model;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
