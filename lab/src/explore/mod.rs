//! Random exploration and shrinking of failed runs.
//!
//! These are pure functions of a scenario. The command line owns the threads and the loop over seeds. Read `one_seed`,
//! then `shrink`. `hunt` chooses faults that are likely to expose a disabled rule.

pub mod hunt;
mod one_seed;
mod shrink;

pub use one_seed::{Finding, Outcome, explore};
pub use shrink::{Shrunk, shrink};
