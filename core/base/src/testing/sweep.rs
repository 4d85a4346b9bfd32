//! The number of seeds and cases that sweeps run.
//!
//! | `QUORUMSCOPE_SEEDS` | set by | a sweep runs | a [`long`] sweep runs |
//! | --- | --- | --- | --- |
//! | `few`, the default | `cargo test` | a twentieth | a twentieth |
//! | `most` | `./test all` | everything | a twentieth |
//! | `all` | the nightly workflow | everything | everything |
//!
//! `BLESS` implies `all`, because a golden file lists every run.

#![allow(clippy::disallowed_methods, reason = "the variables select runs, and change none")]

use std::env;
use std::ops::Range;

/// A shortened sweep runs one of this many seeds.
const SHORT_DIVISOR: u32 = 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Seeds {
    Few,
    Most,
    All,
}

impl Seeds {
    fn from_environment() -> Self {
        if env::var_os("BLESS").is_some() {
            return Self::All;
        }
        match env::var("QUORUMSCOPE_SEEDS").unwrap_or_default().as_str() {
            "" | "few" => Self::Few,
            "most" => Self::Most,
            "all" => Self::All,
            other => panic!("QUORUMSCOPE_SEEDS is `{other}`; expected few, most or all"),
        }
    }
}

/// Whether a sweep runs all its seeds. Only then may it check its coverage counters.
///
/// # Panics
/// Panics if `QUORUMSCOPE_SEEDS` has an unknown value, as do the other functions that select seeds.
pub fn is_complete() -> bool {
    Seeds::from_environment() >= Seeds::Most
}

/// All seeds, or the first twentieth, rounded up.
pub fn seeds(all_seeds: Range<u64>) -> Range<u64> {
    first_seeds(all_seeds, divisor(is_complete()))
}

/// The number of cases for a property test.
pub fn cases(all_cases: u32) -> u32 {
    all_cases.div_ceil(divisor(is_complete()))
}

/// The step between the cases of a sweep that has no seeds, such as all cuts of a file.
pub fn stride() -> usize {
    divisor(is_complete()) as usize
}

/// The same functions for a sweep that takes many seconds even when optimised.
pub mod long {
    use super::{Range, Seeds, divisor, first_seeds};

    /// Whether a long sweep runs all its seeds. Only then may it check its coverage counters.
    pub fn is_complete() -> bool {
        Seeds::from_environment() == Seeds::All
    }

    /// All seeds, or the first twentieth, rounded up.
    pub fn seeds(all_seeds: Range<u64>) -> Range<u64> {
        first_seeds(all_seeds, divisor(is_complete()))
    }

    /// The number of cases for a property test.
    pub fn cases(all_cases: u32) -> u32 {
        all_cases.div_ceil(divisor(is_complete()))
    }

    /// The step between the cases of a sweep that has no seeds.
    pub fn stride() -> usize {
        divisor(is_complete()) as usize
    }
}

fn divisor(is_complete: bool) -> u32 {
    if is_complete { 1 } else { SHORT_DIVISOR }
}

fn first_seeds(all_seeds: Range<u64>, divisor: u32) -> Range<u64> {
    let count = (all_seeds.end - all_seeds.start).div_ceil(divisor.into());
    all_seeds.start..all_seeds.start + count
}

/// The number of cases that a property test may reject: as many as it must pass, which `PROPTEST_CASES` overrides.
pub fn max_rejects(cases: u32) -> u32 {
    match env::var("PROPTEST_CASES") {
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
