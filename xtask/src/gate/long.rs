//! Lists the long sweeps.
//!
//! `./test all` runs them with the seeds of the quick tier. `./test long` runs all their seeds and their coverage checks,
//! and so does the scheduled workflow.

use std::path::Path;

/// The directory of a crate, and a prefix of test names. Each must match a test.
pub const SWEEPS: &[(&str, &str)] = &[];

/// Whether a test of the crate in `dir` is a long sweep.
pub fn contains(dir: &Path, test: &str) -> bool {
    SWEEPS.iter().any(|(listed, prefix)| dir == Path::new(listed) && test.starts_with(prefix))
}
