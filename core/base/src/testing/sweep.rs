//! The number of seeds and cases that randomized tests run.
//!
//! `./test` sets `QUORUMSCOPE_QUICK`, and a sweep then runs a twentieth of its seeds. Without it, a sweep runs all.

#![allow(clippy::disallowed_methods, reason = "the tier selects runs, and changes none")]

use std::ops::Range;

/// The quick tier runs one of this many seeds.
const QUICK_DIVISOR: u32 = 20;

/// Whether sweeps run all their seeds. Only then may a test check its coverage counters.
pub fn is_full_tier() -> bool {
    std::env::var_os("QUORUMSCOPE_QUICK").is_none()
}

/// All seeds, or in the quick tier the first twentieth, rounded up.
pub fn seeds(all_seeds: Range<u64>) -> Range<u64> {
    if is_full_tier() {
        return all_seeds;
    }
    let count = (all_seeds.end - all_seeds.start).div_ceil(QUICK_DIVISOR.into());
    all_seeds.start..all_seeds.start + count
}

/// The number of cases for a property test.
pub fn cases(all_cases: u32) -> u32 {
    if is_full_tier() { all_cases } else { all_cases.div_ceil(QUICK_DIVISOR) }
}

/// The step between the cases of a sweep that has no seeds, such as all cuts of a file.
pub fn stride() -> usize {
    if is_full_tier() { 1 } else { QUICK_DIVISOR as usize }
}

/// The number of cases that a property test may reject: as many as it must pass, which `PROPTEST_CASES` overrides.
pub fn max_rejects(cases: u32) -> u32 {
    match std::env::var("PROPTEST_CASES") {
        Ok(text) => text.parse().unwrap_or(cases),
        Err(_) => cases,
    }
}

/// The settings of every property test, given its number of cases. The test fails if `prop_assume!` rejects more than
/// half of the generated cases. This is a macro so that the library does not depend on proptest.
#[macro_export]
macro_rules! property_config {
    ($cases:expr) => {{
        let mut config = ::proptest::test_runner::Config::with_cases($cases);
        config.max_global_rejects = $crate::testing::sweep::max_rejects(config.cases);
        config
    }};
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{TestRunner, contextualize_config};

    #[test]
    fn property_fails_if_most_cases_are_rejected() {
        for (valid_percent, passes) in [(30, false), (70, true)] {
            let config = contextualize_config(property_config!(400));
            let result = TestRunner::new(config).run(&(0..100), |percent| {
                prop_assume!(percent < valid_percent);
                Ok(())
            });
            assert_eq!(result.is_ok(), passes, "{result:?}");
        }
    }
}
