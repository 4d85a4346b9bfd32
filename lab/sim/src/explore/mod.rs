//! Random exploration and shrinking of failed runs.
//!
//! These are pure functions of a scenario. The CLI and the web UI each have their own loop over seeds. Read `one_seed`,
//! then `shrink`. `targeted_search` chooses faults that are likely to expose a disabled rule.

mod halves;
mod one_seed;
mod progress;
#[cfg(test)]
mod progress_tests;
mod reduce;
mod shrink;
pub mod targeted_search;

pub use halves::Bisection;
pub use one_seed::{Finding, Outcome, UNPLAYABLE, explore, explore_property, violation_of};
pub use progress::{ProgressMonitor, ProgressResult};
pub use shrink::{ShrinkResult, Shrinker, shrink};
