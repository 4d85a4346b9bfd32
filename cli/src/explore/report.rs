//! The output of `explore`, as text and as JSON.
//!
//! The JSON shape is a contract: fields are added, never renamed.

use std::fmt::Write as _;
use std::time::Duration;

use quorumscope_lab::scenario::{UNDECIDED, slug};
use quorumscope_lab::sim::Coverage;
use serde::Serialize;

use super::search::{ENGINE, SearchOptions, SearchPlan};
use super::shard::Shard;
use super::tally::{Tally, UncheckedCount, ViolationCount};
use crate::report::{self as output, ViolationReport};

/// A sweep with at least this many runs must hit every coverage counter that its profile requires.
const COVERAGE_MIN_RUNS: u64 = 100;

/// The minimum cluster size for the coverage check. Some counted events cannot occur with fewer nodes.
const COVERAGE_MIN_NODES: u32 = 3;

/// The maximum number of violations that the text lists for the first failure.
const MAX_LISTED_VIOLATIONS: usize = 5;

#[derive(Serialize)]
pub(super) struct Report {
    engine: &'static str,
    /// The options of the whole sweep.
    options: SearchOptions,
    /// The part of the sweep that this report covers; `None` for all of it.
    shard: Option<Shard>,
    protocol: &'static str,
    nodes: u32,
    /// The name of the nodes' settings profile.
    profile: &'static str,
    #[serde(rename = "runs_asked")]
    requested_runs: u64,
    /// The rules that the user disabled.
    rules_off: Vec<&'static str>,
    /// Additional rules that the targeted search disabled because they would mask the failure.
    #[serde(rename = "also_off")]
    also_disabled_rules: Vec<&'static str>,
    /// The property given with `--property`, if any.
    property: Option<String>,
    #[serde(flatten)]
    pub(super) tally: Tally,
    first_failure: Option<FailureReport>,
    events_per_second: u64,
    pub(super) not_covered: Vec<&'static str>,
}

impl Report {
    /// Whether no run checked the requested property (by default, progress). A sweep with disabled rules need not
    /// check progress.
    pub(super) fn is_unchecked(&self) -> bool {
        let is_required = self.property.is_some() || self.rules_off.is_empty();
        is_required && self.tally.runs > 0 && self.tally.property_unchecked == self.tally.runs
    }
}

#[derive(Serialize)]
pub(super) struct FailureReport {
    pub(super) seed: u64,
    /// The number of spare (initially non-voting) nodes, in addition to `--nodes`.
    pub(super) spares: usize,
    pub(super) violations: Vec<ViolationReport>,
    pub(super) undecided: bool,
    pub(super) command: String,
    pub(super) replay: String,
    /// The shrunk scenario as TOML, if shrinking was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shrunk: Option<String>,
}

/// The report of a sweep, or of one shard of it.
pub(super) fn make_report(
    search_plan: &SearchPlan,
    shard: Option<Shard>,
    tally: Tally,
    elapsed: Duration,
    first_failure: Option<FailureReport>,
) -> Report {
    let seeds = shard.unwrap_or_default().part_of(&search_plan.seeds);
    // Check coverage only for a whole sweep, because another shard may cover what this one misses.
    let is_whole_sweep = seeds == search_plan.seeds;
    let is_large_enough = tally.runs >= COVERAGE_MIN_RUNS && search_plan.search.nodes >= COVERAGE_MIN_NODES;
    // With a fixed number of Byzantine nodes, runs may fail before they cover every fault.
    let is_targeted =
        !search_plan.rules_off.is_empty() || search_plan.search.liars.is_some() || search_plan.property.is_some();
    let required_counters = match search_plan.profile {
        Some(profile) if is_whole_sweep && is_large_enough && !is_targeted => {
            profile.required_counters(search_plan.protocol)
        }
        _ => Vec::new(),
    };

    Report {
        engine: ENGINE,
        options: search_plan.search.clone(),
        shard,
        protocol: search_plan.protocol.name(),
        nodes: search_plan.search.nodes,
        profile: search_plan.settings.name(),
        requested_runs: seeds.end - seeds.start,
        rules_off: search_plan.rules_off.iter().map(|rule| rule.name()).collect(),
        also_disabled_rules: search_plan.plan.rules_off.iter().map(|rule| rule.name()).collect(),
        property: search_plan.property.map(slug),
        first_failure,
        events_per_second: (tally.events as f64 / elapsed.as_secs_f64().max(1e-6)) as u64,
        not_covered: required_counters.iter().copied().filter(|name| counter_value(&tally, name) == 0).collect(),
        tally,
    }
}

fn counter_value(tally: &Tally, counter: &str) -> u64 {
    tally.coverage.get(counter).copied().unwrap_or(0)
}

/// Formats the report as human-readable text, beginning with its failures.
pub(super) fn to_text(report: &Report, elapsed: Duration) -> String {
    format_failures(report) + &format_statistics(report, elapsed)
}

fn format_failures(report: &Report) -> String {
    let mut text = String::new();
    let runs = report.tally.runs;
    // Writing to a string cannot fail.
    if let Some(failure) = &report.first_failure {
        let nodes = output::format_cluster_size(report.nodes as usize, failure.spares);
        let violations = output::first_of_each_property(&failure.violations);
        let mut findings: Vec<String> =
            violations.into_iter().take(MAX_LISTED_VIOLATIONS).map(ViolationReport::to_sentence).collect();
        if failure.undecided {
            findings.push(format!("undecided: {UNDECIDED}"));
        }
        let _ = writeln!(text, "FAILED  seed {} ({nodes}): {}", failure.seed, findings.join("\n  "));
        if let Some(shrunk) = &failure.shrunk {
            let _ = writeln!(text, "shrunk scenario with the same failure:\n\n{shrunk}");
        }
        let _ = writeln!(text, "again:   {}", failure.command);
        let _ = writeln!(text, "{}", output::format_view_hint(&failure.replay));
        if runs < report.requested_runs {
            let _ =
                writeln!(text, "stopped after {runs} of {} seeds; use --keep-going to continue", report.requested_runs);
        }
    }
    if report.first_failure.is_none() && report.is_unchecked() {
        let property = report.property.as_deref().unwrap_or("progress");
        let _ =
            writeln!(text, "undecided  no run checked {property}; try other --faults or --seeds, or a later --until");
    }
    for name in &report.not_covered {
        let _ = writeln!(text, "FAILED  never hit in {runs} runs: {name}; the sweep has not tested what it claims to");
    }
    text
}

fn format_statistics(report: &Report, elapsed: Duration) -> String {
    let tally = &report.tally;
    let mut text = report.shard.map(|shard| format!("shard {shard}: ")).unwrap_or_default();
    let spare = match tally.with_spare {
        0 => String::new(),
        count if count == tally.runs => " and 1 spare".into(),
        count => format!(", {count} of them with 1 spare"),
    };
    // Writing to a string cannot fail.
    let _ = writeln!(
        text,
        "{} run{} of {} with {}{spare}, profile {}: {} failed, {} undecided; \
         {} events in {:.1} s ({} per second), {} commits",
        tally.runs,
        if tally.runs == 1 { "" } else { "s" },
        report.protocol,
        output::format_cluster_size(report.nodes as usize, 0),
        report.profile,
        tally.seeds_failed,
        tally.undecided,
        tally.events,
        elapsed.as_secs_f64(),
        report.events_per_second,
        tally.committed
    );

    let runs = tally.runs.max(1);
    let width = Coverage::NAMES.iter().map(|name| name.len()).max().unwrap_or(0);
    if !report.also_disabled_rules.is_empty() {
        let _ = writeln!(
            text,
            "also disabled, because it masks the failure: {}; this may itself cause a failure",
            report.also_disabled_rules.join(", ")
        );
    }

    // The counters show what a sweep without a failure has tested. They would scroll a failure off the screen.
    if report.first_failure.is_none() {
        let coverage = || Coverage::NAMES.iter().map(|name| (name, counter_value(tally, name)));
        let unused_counters = coverage().filter(|(_, count)| *count == 0).count();
        for (name, count) in coverage().filter(|(_, count)| *count > 0) {
            let _ = writeln!(
                text,
                "  {name:width$} {count:>12}  {}.{} per run",
                count / runs,
                count.saturating_mul(10) / runs % 10
            );
        }
        let _ = writeln!(text, "  never hit: {unused_counters} other counters (--json lists them)");
        let _ = writeln!(text, "  runs with faults that last to the end: {}", tally.with_lasting_faults);
    }

    if tally.seeds_failed == 0 && !report.rules_off.is_empty() {
        let _ = writeln!(
            text,
            "no violation found; docs/reference/rules.md names a scenario or a test that shows what {} is for",
            report.rules_off.join(" and ")
        );
    }

    // Per-property counts are meaningless if the sweep stopped at its first failure.
    if tally.runs == report.requested_runs || report.property.is_some() {
        for ViolationCount { property, runs, first_seed } in &tally.violations {
            let unit = if *runs == 1 { "run" } else { "runs" };
            let _ = writeln!(text, "broken  {property} in {runs} {unit}, first with seed {first_seed}");
        }
    }
    for (reason, UncheckedCount { runs, first_seed }) in &tally.progress_unchecked {
        let unit = if *runs == 1 { "run" } else { "runs" };
        let _ = writeln!(text, "progress not checked in {runs} {unit}, first with seed {first_seed}: {reason}");
    }
    if let Some(seed) = tally.first_undecided {
        let _ = writeln!(text, "undecided, first with seed {seed}: {UNDECIDED}");
    }
    text
}
