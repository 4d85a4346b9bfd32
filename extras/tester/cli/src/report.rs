//! The summary that `quorumscope test` prints after any failure. The JSON shape is stable: fields are never renamed.

use std::borrow::Cow;
use std::path::Path;

use quorumscope_analysis::journal::{Coverage, Failure as Finding};
use quorumscope_cli_common::report::millis;
use quorumscope_lab::text::pluralize;
use quorumscope_maelstrom::Scenario;
use serde::Serialize;

use super::runner::CheckedRun;
use super::sweep::SweepResult;
use super::symptoms::{self, Traceback};

#[derive(Serialize)]
pub struct Report {
    /// `virtual` or `real`.
    time: &'static str,
    runs: u64,
    seeds_failed: u64,
    /// The number of runs without a violation that were aborted, or whose linearizability check was undecided.
    seeds_undecided: u64,
    /// The seed and the reason of the first such run, if no run failed.
    undecided: Option<String>,
    /// The cluster sizes that were run.
    nodes: Vec<u32>,
    /// The checks that compared something in a run without a failure.
    checks: Vec<&'static str>,
    coverage: Vec<CheckReport>,
    requests: usize,
    requests_served: usize,
    cas_requests: usize,
    cas_succeeded: usize,
    seeds_with_traceback: u64,
    traceback: Option<Traceback>,
    #[serde(skip)]
    failed_at_start: bool,
    /// The total duration of all runs.
    simulated_ms: f64,
    /// The digest of the first failing run, or of the only run. `None` in real time.
    digest: Option<String>,
    /// The path of that run's journal.
    pub journal: Option<String>,
    pub first_failure: Option<FailureReport>,
}

#[derive(Serialize)]
struct CheckReport {
    check: &'static str,
    compared: usize,
    /// The amount with its unit, or why nothing was compared.
    detail: String,
}

#[derive(Serialize)]
pub struct FailureReport {
    seed: u64,
    check: String,
    at_ms: f64,
    report: String,
    #[serde(flatten)]
    size: ScenarioSize,
    /// Whether a second run had the same digest.
    repeats: bool,
    command: String,
    shrunk: Option<ShrinkReport>,
}

#[derive(Serialize)]
pub struct ShrinkReport {
    file: String,
    #[serde(flatten)]
    size: ScenarioSize,
    command: String,
}

#[derive(Serialize)]
struct ScenarioSize {
    requests: usize,
    faults: usize,
}

impl Report {
    pub fn new(sweep: &SweepResult, is_virtual: bool) -> Self {
        let reported = sweep.reported.as_ref();
        let undecided =
            reported.and_then(|checked| Some((checked.run.scenario.seed, checked.verdict.undecided.as_ref()?)));
        let check_report = |coverage: &Coverage| CheckReport {
            check: coverage.check,
            compared: coverage.compared,
            detail: coverage.describe(),
        };
        Self {
            time: if is_virtual { "virtual" } else { "real" },
            runs: sweep.runs,
            seeds_failed: sweep.seeds_failed,
            seeds_undecided: sweep.seeds_undecided,
            undecided: undecided.map(|(seed, reason)| format!("Seed {seed}: {reason}")),
            nodes: sweep.cluster_sizes.iter().copied().collect(),
            checks: sweep
                .coverage
                .iter()
                .filter(|coverage| coverage.compared > 0)
                .map(|coverage| coverage.check)
                .collect(),
            coverage: sweep.coverage.iter().map(check_report).collect(),
            requests: sweep.requests,
            requests_served: sweep.served,
            cas_requests: sweep.cas_requests,
            cas_succeeded: sweep.cas_succeeded,
            seeds_with_traceback: sweep.seeds_with_traceback,
            traceback: sweep.traceback.clone(),
            failed_at_start: reported.is_some_and(|checked| symptoms::failed_at_start(&checked.run.journal)),
            simulated_ms: millis(sweep.simulated),
            digest: match reported {
                Some(checked) if is_virtual => Some(checked.run.digest().to_string()),
                _ => None,
            },
            journal: None,
            first_failure: None,
        }
    }

    pub fn to_text(&self) -> String {
        let mut lines = self.summary_lines();
        if self.first_failure.is_none() {
            lines.extend(self.coverage_table());
        }
        if let Some(traceback) = self.quoted_traceback() {
            lines.push(traceback);
        }
        if let Some(failure) = &self.first_failure {
            lines.push(self.describe_reproducibility(failure));
        }
        if let Some(file) = &self.journal {
            lines.push(format!("to see:  quorumscope analyze {} --web", shell_quote(file)));
        }
        if let Some(failure) = &self.first_failure {
            if let Some(shrunk) = &failure.shrunk {
                lines.push(format!("shrunk:  {}", shrunk.command));
            }
            lines.push(format!("again:   {}", failure.command));
        }
        lines.join("\n") + "\n"
    }

    fn summary_lines(&self) -> Vec<String> {
        let Self { time, seeds_failed, seeds_undecided, requests, requests_served, .. } = self;
        let runs = pluralize(self.runs as usize, "run");
        let seconds = self.simulated_ms / 1_000.0;
        let sizes = self.nodes.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
        let mut lines = vec![match (&self.first_failure, &self.undecided) {
            (Some(failure), _) => {
                format!("\n{seeds_failed} of {runs} failed. The report above is for seed {}.", failure.seed)
            }
            (None, Some(reason)) => format!("{seeds_undecided} of {runs} cannot be judged.\n{reason}"),
            (None, None) => format!("No check failed in {runs} ({seconds:.0} s of {time} time; cluster size {sizes})."),
        }];
        if let Some(percent) = (100 * requests_served).checked_div(*requests) {
            let requests = pluralize(*requests, "request");
            let caveat = if self.cas_requests > 0 && self.cas_succeeded == 0 { " No cas succeeded." } else { "" };
            lines.push(format!("The nodes served {requests_served} of {requests} ({percent} %).{caveat}"));
        }
        if self.failed_at_start {
            lines.push(
                "Each node starts in an empty directory. If it cannot find its code, use an absolute path, or \
                 -cp . for Java."
                    .into(),
            );
        }
        lines
    }

    fn coverage_table(&self) -> Vec<String> {
        let (checked, unchecked): (Vec<_>, Vec<_>) = self.coverage.iter().partition(|row| row.compared > 0);
        let mut lines = Vec::new();
        for (heading, rows) in [("Checked:", checked), ("Not checked:", unchecked)] {
            if !rows.is_empty() {
                lines.push(heading.to_owned());
                lines.extend(rows.iter().map(|row| format!("  {:<21}{}", row.check, row.detail)));
            }
        }
        lines
    }

    fn quoted_traceback(&self) -> Option<String> {
        let Traceback { seed, node, at_ms, lines } = self.traceback.as_ref()?;
        Some(format!(
            "A node printed a traceback in {}. The first is from {node} in seed {seed}, at {:.3} s:\n    {}",
            pluralize(self.seeds_with_traceback as usize, "run"),
            at_ms / 1_000.0,
            lines.join("\n    ")
        ))
    }

    fn describe_reproducibility(&self, failure: &FailureReport) -> String {
        let Some(digest) = &self.digest else {
            return "This run used real time, so the same command will not reproduce it.".into();
        };
        if !failure.repeats {
            return "A second run differed from the first, so the same command may not reproduce it. The program \
                    depends on something besides its input, such as a file outside its directory."
                .into();
        }
        let shrunk = failure.shrunk.as_ref().map(|shrunk| {
            let before = failure.size.describe();
            let after = shrunk.size.describe();
            let caveat =
                if shrunk.size.requests == 0 { ", besides the write and the reads that end each run" } else { "" };
            format!("\nIt had {before}. The same check fails with {after}{caveat}.")
        });
        format!("A second run had the same digest, {digest}.{}", shrunk.unwrap_or_default())
    }
}

impl FailureReport {
    pub fn new(
        checked: &CheckedRun,
        finding: &Finding,
        repeats: bool,
        command: String,
        shrunk: Option<ShrinkReport>,
    ) -> Self {
        let scenario = &checked.run.scenario;
        let report = finding.to_string();
        let Finding { check, at, .. } = finding.clone();
        Self {
            seed: scenario.seed,
            check,
            at_ms: millis(at),
            report,
            size: ScenarioSize::new(scenario),
            repeats,
            command,
            shrunk,
        }
    }
}

impl ShrinkReport {
    pub fn new(scenario: &Scenario, file: &Path, command: String) -> Self {
        Self { file: file.display().to_string(), size: ScenarioSize::new(scenario), command }
    }
}

impl ScenarioSize {
    fn new(scenario: &Scenario) -> Self {
        Self { requests: scenario.request_count(), faults: scenario.fault_count() }
    }

    fn describe(&self) -> String {
        format!("{} and {}", pluralize(self.requests, "request"), pluralize(self.faults, "fault"))
    }
}

/// Quotes `word` for a POSIX shell.
pub fn shell_quote(word: &str) -> Cow<'_, str> {
    // Quoting only fails for NUL, which cannot occur in an argument.
    shlex::try_quote(word).unwrap_or(Cow::Borrowed(word))
}
