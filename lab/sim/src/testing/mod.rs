//! Fixtures that the tests of this crate share with those of other crates. They are not a stable interface.

pub mod attacks;
pub mod random_faults;

pub use crate::scenario::generate::swarm::bandwidth::{Scale, generate_bulk};
