//! The Events panel: a searchable list of the run's events.

pub mod app;
pub mod index;
pub mod model;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
