//! Random exploration and shrinking of failed runs.
//!
//! These are pure functions of a scenario. The CLI and the web UI each have their own loop over seeds. Read `one_seed`,
//! then `shrink`. `hunt` chooses faults that are likely to expose a disabled rule.

mod halves;
pub mod hunt;
mod one_seed;
mod shrink;

pub(crate) use halves::Halves;
pub use one_seed::{Finding, Outcome, UNPLAYABLE, explore, violation_of};
pub use shrink::{Shrinking, Shrunk, shrink};
