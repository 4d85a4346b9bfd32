//! Tells every sweep how many seeds it runs.
//!
//! `./test` sets `QUORUMSCOPE_QUICK`, and a sweep then runs a twentieth of its seeds. Without it, a sweep runs all.

#![allow(clippy::disallowed_methods, reason = "the tier selects runs, and changes none")]

use std::ops::Range;

/// The quick tier runs one of this many seeds.
const SHARE: u32 = 20;

/// Whether sweeps run all their seeds. A check of coverage counters needs that.
pub fn is_whole() -> bool {
    std::env::var_os("QUORUMSCOPE_QUICK").is_none()
}

/// All seeds, or in the quick tier the first twentieth, rounded up.
pub fn seeds(all: Range<u64>) -> Range<u64> {
    if is_whole() { all } else { all.start..all.start + (all.end - all.start).div_ceil(SHARE.into()) }
}

/// The number of cases for a property test.
pub fn cases(all: u32) -> u32 {
    if is_whole() { all } else { all.div_ceil(SHARE) }
}

/// The step between the cases of a sweep that has no seeds, such as all cuts of a file.
pub fn stride() -> usize {
    if is_whole() { 1 } else { SHARE as usize }
}
