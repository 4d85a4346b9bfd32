//! Golden digests that detect changes in simulated runs.
//!
//! The end-to-end tests compare each run with its line in `golden/`. A behaviour change alters these lines:
//! review the change, then run the tests with `BLESS=1`.

use std::fs;
use std::ops::Range;

use crate::sim::Report;
use crate::sweep::is_complete;

const SHORT_SWEEP_SEEDS: u64 = 8;

/// Returns the seeds to run: `0..count`, or only the first few in a shortened sweep.
pub fn seeds(count: u64) -> Range<u64> {
    0..if is_complete() { count } else { count.min(SHORT_SWEEP_SEEDS) }
}

/// Formats the golden line of one run.
pub fn format_line<I, C, L>(name: &str, report: &Report<I, C, L>) -> String {
    format!("{name} {} {} {}\n", report.digest, report.events, report.ended_at.0)
}

/// Compares `lines` with `digests-<kind>.txt`. A shortened sweep may omit lines.
#[expect(clippy::disallowed_methods, reason = "the golden files do not affect any run")]
pub fn assert_matches_file(kind: &str, lines: &str) {
    let path = format!("{}/golden/digests-{kind}.txt", env!("CARGO_MANIFEST_DIR"));
    let text = format!("# run, digest, events, end in microseconds\n{lines}");
    if is_complete() && std::env::var_os("BLESS").is_some() {
        fs::write(&path, &text).unwrap();
    }

    let golden_text = fs::read_to_string(&path).unwrap();
    let changed_line = text.lines().find(|line| !golden_text.lines().any(|golden_line| golden_line == *line));
    assert_eq!(changed_line, None, "a run differs from {path}; if this is intended, rerun the test with BLESS=1");
    assert!(
        !is_complete() || golden_text == text,
        "{path} lists different runs; if this is intended, rerun the test with BLESS=1"
    );
}
