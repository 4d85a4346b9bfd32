//! The slowest tests of the simulator and of the view.
//!
//! Unit tests compile their own copy of their crate, which CI does not optimise. These link the optimised libraries.

mod bandwidth;
mod model_check;
mod saturation;
mod shrink;
mod sustained;
mod timeline;
mod twins;
mod view;
