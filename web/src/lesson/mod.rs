//! Lessons: pages with a question beside a run. Their files are in `web/figure/lessons`.

pub mod app;
pub mod model;
pub mod progress;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
