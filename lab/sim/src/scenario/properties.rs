//! The properties that an expectation can name.
//!
//! They are the checkers' properties, and the contracts that the simulator enforces on its nodes. Scenarios write them
//! in lower case with hyphens.

use crate::check::property;

/// Matches any property.
pub const ANY: &str = "any";

/// The simulator's own checks.
const SIMULATOR_CONTRACTS: [&str; 7] = [
    "writes continue the log",
    "a promise waits for its write",
    property::BROKEN_INVARIANT,
    property::BOUNDED_MEMORY,
    property::REJECTION_IS_FINAL,
    property::RESUBMISSION,
    property::READINESS,
];

/// All properties, as violations name them.
pub fn all() -> impl Iterator<Item = &'static str> {
    property::ALL.into_iter().chain(SIMULATOR_CONTRACTS)
}

/// A property's name in scenario files.
#[must_use]
pub fn slug(property: &str) -> String {
    property.to_lowercase().replace(' ', "-")
}

/// The property with this name.
#[must_use]
pub fn named(word: &str) -> Option<&'static str> {
    property::find_by_name(word)
        .or_else(|| SIMULATOR_CONTRACTS.into_iter().find(|contract| slug(contract) == slug(word)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_are_found_by_slug() {
        for property in all() {
            assert_eq!(named(&slug(property)), Some(property));
        }
        assert_eq!(named("election-safty"), None);
    }
}
