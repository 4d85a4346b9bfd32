//! Aggregated statistics for a set of runs. Tallies of disjoint seeds can be merged in any order.

use std::collections::BTreeMap;

use quorumscope_lab::explore::Outcome;
use quorumscope_lab::scenario::slug;
use serde::{Deserialize, Serialize};

/// Aggregated statistics. These fields are part of the JSON report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tally {
    pub(super) runs: u64,
    /// The number of runs that had a spare (initially non-voting) node.
    pub(super) with_spare: u64,
    /// The number of runs that end with a cut link, a node that is away, or a slow or hung disk.
    pub(super) with_lasting_faults: u64,
    pub(super) seeds_failed: u64,
    /// The lowest seed that failed.
    pub(super) first_failed: Option<u64>,
    /// The violated properties, sorted by name. Includes properties other than the one given with `--property`.
    #[serde(rename = "broken")]
    pub(super) violations: Vec<ViolationCount>,
    /// The number of runs that did not check the property given with `--property`, or else progress.
    pub(super) property_unchecked: u64,
    pub(super) events: u64,
    pub(super) committed: u64,
    pub(super) undecided: u64,
    /// The lowest seed of a run whose linearizability is undecided.
    pub(super) first_undecided: Option<u64>,
    /// The runs whose progress could not be checked, by reason.
    pub(super) progress_unchecked: BTreeMap<String, UncheckedCount>,
    pub(super) coverage: BTreeMap<String, u64>,
}

/// The number of runs whose progress could not be checked for one reason, and the lowest such seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UncheckedCount {
    pub(super) runs: u64,
    pub(super) first_seed: u64,
}

/// The number of runs that violated a property, and the lowest such seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ViolationCount {
    pub(super) property: String,
    pub(super) runs: u64,
    pub(super) first_seed: u64,
}

impl Tally {
    /// The tally of one run.
    pub(super) fn from_run(seed: u64, outcome: &Outcome, has_spare: bool, has_failed: bool) -> Self {
        let mut properties: Vec<String> =
            outcome.violations.iter().map(|violation| slug(&violation.property)).collect();
        properties.sort_unstable();
        properties.dedup();
        let unchecked =
            outcome.unchecked.map(|reason| (reason.to_string(), UncheckedCount { runs: 1, first_seed: seed }));
        Self {
            runs: 1,
            with_spare: has_spare.into(),
            with_lasting_faults: outcome.has_lasting_faults.into(),
            seeds_failed: has_failed.into(),
            first_failed: has_failed.then_some(seed),
            violations: properties
                .into_iter()
                .map(|property| ViolationCount { property, runs: 1, first_seed: seed })
                .collect(),
            property_unchecked: 0,
            events: outcome.events,
            committed: outcome.committed,
            undecided: outcome.undecided.into(),
            first_undecided: outcome.undecided.then_some(seed),
            progress_unchecked: unchecked.into_iter().collect(),
            coverage: outcome.coverage.iter().map(|(name, count)| (name.to_owned(), count)).collect(),
        }
    }

    /// Merges the tally of other seeds. Sums saturate, because the numbers may come from an untrusted file.
    pub(super) fn add(&mut self, other: Self) {
        let add_to = |sum: &mut u64, amount: u64| *sum = sum.saturating_add(amount);
        let lowest = |left: Option<u64>, right: Option<u64>| left.into_iter().chain(right).min();
        add_to(&mut self.runs, other.runs);
        add_to(&mut self.with_spare, other.with_spare);
        add_to(&mut self.with_lasting_faults, other.with_lasting_faults);
        add_to(&mut self.seeds_failed, other.seeds_failed);
        add_to(&mut self.property_unchecked, other.property_unchecked);
        add_to(&mut self.events, other.events);
        add_to(&mut self.committed, other.committed);
        add_to(&mut self.undecided, other.undecided);
        self.first_failed = lowest(self.first_failed, other.first_failed);
        self.first_undecided = lowest(self.first_undecided, other.first_undecided);

        for (name, count) in other.coverage {
            add_to(self.coverage.entry(name).or_default(), count);
        }
        for (reason, count) in other.progress_unchecked {
            let total = self.progress_unchecked.entry(reason).or_insert(UncheckedCount { runs: 0, ..count });
            add_to(&mut total.runs, count.runs);
            total.first_seed = total.first_seed.min(count.first_seed);
        }
        for violation in other.violations {
            match self.violations.binary_search_by(|total| total.property.cmp(&violation.property)) {
                Ok(index) => {
                    let total = &mut self.violations[index];
                    add_to(&mut total.runs, violation.runs);
                    total.first_seed = total.first_seed.min(violation.first_seed);
                }
                Err(index) => self.violations.insert(index, violation),
            }
        }
    }

    /// Whether this tally is consistent with a finished sweep of `seeds`.
    pub(super) fn is_consistent(&self, seeds: &std::ops::Range<u64>, keep_going: bool) -> bool {
        let seed_count = seeds.end - seeds.start;
        match self.first_failed {
            None => self.seeds_failed == 0 && self.runs == seed_count,
            Some(seed) if !seeds.contains(&seed) => false,
            Some(seed) => {
                let min_runs = if keep_going { seed_count } else { seed - seeds.start + 1 };
                (min_runs..=seed_count).contains(&self.runs) && (1..=self.runs).contains(&self.seeds_failed)
            }
        }
    }
}
