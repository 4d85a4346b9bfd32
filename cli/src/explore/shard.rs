//! Splits a sweep into shards and merges their reports. This module does no I/O.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::search::{ENGINE, SearchOptions, SearchPlan, validate};
use super::sweep::SweepResult;
use super::tally::Tally;

/// The upper bound for the shard count, above what a batch system would start at once.
const MAX_SHARDS: u64 = 1_000_000;

/// The maximum number of missing shards that an error message lists.
const MAX_LISTED: usize = 20;

/// Shard `index` of `count`. `index` starts at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) struct Shard {
    index: u64,
    count: u64,
}

impl Shard {
    /// Returns this shard's part of `seeds`. Shards are contiguous, and their sizes differ by at most one.
    pub(super) fn part_of(self, seeds: &Range<u64>) -> Range<u64> {
        let seed_count = u128::from(seeds.end - seeds.start);
        let boundary = |index: u64| seeds.start + (seed_count * u128::from(index)).div_ceil(self.count.into()) as u64;
        boundary(self.index - 1)..boundary(self.index)
    }
}

/// The default shard, 1/1, covers the whole sweep.
impl Default for Shard {
    fn default() -> Self {
        Self { index: 1, count: 1 }
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some((index, count)) = text.split_once('/')
            && let (Ok(index), Ok(count)) = (index.parse::<u64>(), count.parse::<u64>())
            && (1..=count).contains(&index)
            && count <= MAX_SHARDS
        {
            return Ok(Self { index, count });
        }
        Err(format!("expected I/N, such as 2/4, with I from 1 to N and N at most {MAX_SHARDS}"))
    }
}

impl TryFrom<String> for Shard {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.index, self.count)
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> Self {
        shard.to_string()
    }
}

/// The fields of a report that a merge reads.
#[derive(Deserialize)]
struct ShardReport {
    options: SearchOptions,
    shard: Option<Shard>,
    #[serde(flatten)]
    tally: Tally,
    events_per_second: u64,
}

/// The reports that have been read so far.
#[derive(Default)]
pub(super) struct Merge {
    /// The first report's file, options and shard. All others must agree with it.
    first: Option<(String, SearchPlan, Shard)>,
    /// The name of the report file for each shard index.
    files: BTreeMap<u64, String>,
    result: SweepResult,
    was_shrunk: bool,
}

impl Merge {
    /// Reads a file with one report or with several.
    pub(super) fn add(&mut self, file: &str, bytes: &[u8]) -> Result<(), String> {
        if bytes.trim_ascii().is_empty() {
            return Err(format!("{file} is empty; run its shard again"));
        }
        for report in serde_json::Deserializer::from_slice(bytes).into_iter() {
            let report = report.map_err(|error| {
                if error.is_eof() {
                    format!("{file} is truncated; run its shard again")
                } else {
                    format!("{file} is not JSON ({error}); run the shards with --json")
                }
            })?;
            self.add_report(file, &report)?;
        }
        Ok(())
    }

    fn add_report(&mut self, file: &str, report: &Value) -> Result<(), String> {
        let invalid_report =
            |reason: &str| format!("{file} is not a report from `explore --shard I/N --json`: {reason}");
        let engine = report["engine"].as_str().ok_or_else(|| invalid_report("the engine field is missing"))?;
        if engine != ENGINE {
            return Err(format!(
                "{file} comes from engine {}, but this binary has {ENGINE}; \
                 build all shards and the merge from one commit",
                engine.escape_debug()
            ));
        }

        let shard_report = ShardReport::deserialize(report).map_err(|error| invalid_report(&error.to_string()))?;
        let search_plan = validate(&shard_report.options).map_err(|error| invalid_report(&error))?;
        let shard = shard_report.shard.unwrap_or_default();

        let (first_file, first_plan, first_shard) = match &self.first {
            Some((file, search_plan, shard)) => (file.as_str(), search_plan, *shard),
            None => (file, &search_plan, shard),
        };
        if let Some((option, earlier)) = search_plan.first_difference(first_plan) {
            return Err(format!(
                "{file} has {option}, but {first_file} has {earlier}; run all shards with the same options"
            ));
        }
        if shard.count != first_shard.count {
            return Err(format!(
                "{file} is shard {shard}, but {first_file} is shard {first_shard}; run all shards with the same N"
            ));
        }
        if let Some(earlier) = self.files.insert(shard.index, file.to_owned()) {
            return Err(format!("shard {shard} appears twice, in {earlier} and in {file}; pass each shard once"));
        }

        let seeds = shard.part_of(&search_plan.seeds);
        if !shard_report.tally.is_consistent(&seeds, search_plan.search.keep_going) {
            return Err(format!("the counts in {file} do not match its seeds {seeds:?}; run shard {shard} again"));
        }

        // Shards run in parallel, so the sweep takes as long as the slowest one.
        let seconds = shard_report.tally.events as f64 / shard_report.events_per_second.max(1) as f64;
        self.result.elapsed = self.result.elapsed.max(Duration::try_from_secs_f64(seconds).unwrap_or_default());
        self.result.tally.add(shard_report.tally);
        self.was_shrunk |= report["first_failure"]["shrunk"].is_string();
        self.first.get_or_insert((file.to_owned(), search_plan, shard));
        Ok(())
    }

    /// Whether any shard's report contains a shrunk scenario.
    pub(super) fn was_shrunk(&self) -> bool {
        self.was_shrunk
    }

    /// Returns the merged sweep, or an error if a shard is missing.
    pub(super) fn finish(self) -> Result<(SearchPlan, SweepResult), String> {
        let (_, search_plan, Shard { count, .. }) = self.first.ok_or("pass the report of each shard")?;
        let missing_count = count - self.files.len() as u64;
        let missing_indexes = (1..=count).filter(|index| !self.files.contains_key(index));
        let listed: Vec<String> = missing_indexes.take(MAX_LISTED).map(|index| Shard { index, count }.into()).collect();
        let list = listed.join(", ");
        let unlisted_count = missing_count - listed.len() as u64;
        match (missing_count, unlisted_count) {
            (0, _) => Ok((search_plan, self.result)),
            (1, _) => Err(format!("shard {list} is missing; run it, and pass its report too")),
            (_, 0) => Err(format!("shards {list} are missing; run them, and pass their reports too")),
            _ => Err(format!(
                "shards {list} and {unlisted_count} more are missing; run them, and pass their reports too"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_partition_seeds_evenly() {
        for seeds in [0..1, 7..10, 5..105, 3..1 << 53] {
            for count in [1, 2, 3, 7, 1_000] {
                let mut next_seed = seeds.start;
                let min_size = (seeds.end - seeds.start) / count;
                for index in 1..=count {
                    let part = Shard { index, count }.part_of(&seeds);
                    assert_eq!(part.start, next_seed);
                    assert!(
                        (min_size..=min_size + 1).contains(&(part.end - part.start)),
                        "{index}/{count} of {seeds:?}"
                    );
                    next_seed = part.end;
                }
                assert_eq!(next_seed, seeds.end);
            }
        }
    }
}
