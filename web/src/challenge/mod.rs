//! Challenges: puzzles in which the user plays the network.
//!
//! Their files are in `web/figure/challenges`, and `quorumscope_figure::challenges` judges an attempt.

pub mod app;
pub mod menu;
pub mod model;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
