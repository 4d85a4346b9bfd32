//! The summary that `quorumscope test` prints after any failure. The JSON shape is stable: fields are never renamed.

use std::borrow::Cow;
use std::path::Path;

use quorumscope_analysis::journal::Failure as Finding;
use quorumscope_lab::maelstrom::Scenario;
use serde::Serialize;

use super::runner::CheckedRun;
use super::sweep::SweepResult;
use crate::report::millis;

#[derive(Serialize)]
pub struct Report {
    /// `virtual` or `real`.
    time: &'static str,
    runs: u64,
    seeds_failed: u64,
    /// The number of runs with no violation but an undecided linearizability check.
    seeds_undecided: u64,
    /// The checks that passed in at least one successful run.
    checks: Vec<String>,
    /// The total duration of all runs.
    simulated_ms: f64,
    /// The digest of the first failing run, or of the only run. `None` in real time.
    digest: Option<String>,
    /// The path of that run's journal.
    pub journal: Option<String>,
    pub first_failure: Option<FailureReport>,
}

#[derive(Serialize)]
pub struct FailureReport {
    seed: u64,
    check: String,
    at_ms: f64,
    report: String,
    #[serde(flatten)]
    size: Size,
    /// Whether a second run had the same digest.
    repeats: bool,
    command: String,
    shrunk: Option<ShrinkReport>,
}

#[derive(Serialize)]
pub struct ShrinkReport {
    file: String,
    #[serde(flatten)]
    size: Size,
    command: String,
}

#[derive(Serialize)]
struct Size {
    requests: usize,
    faults: usize,
}

impl Report {
    pub fn new(swept: &SweepResult, is_virtual: bool) -> Self {
        Self {
            time: if is_virtual { "virtual" } else { "real" },
            runs: swept.runs,
            seeds_failed: swept.seeds_failed,
            seeds_undecided: swept.seeds_undecided,
            checks: swept.passed.iter().cloned().collect(),
            simulated_ms: millis(swept.simulated),
            digest: swept.reported.as_ref().filter(|_| is_virtual).map(|kept| kept.run.digest().to_string()),
            journal: None,
            first_failure: None,
        }
    }

    pub fn to_text(&self) -> String {
        let Self { time, runs, seeds_failed, seeds_undecided, .. } = self;
        let (runs, seconds) = (pluralize(*runs, "run"), self.simulated_ms / 1_000.0);
        let mut lines = vec![match &self.first_failure {
            Some(failed) => format!("\n{seeds_failed} of {runs} failed. The report above is for seed {}.", failed.seed),
            None => format!("No check failed in {runs} ({seconds:.0} s of {time} time)."),
        }];
        if self.first_failure.is_none() && !self.checks.is_empty() {
            lines.push(format!("Checked: {}.", self.checks.join(", ")));
        }
        if *seeds_undecided > 0 {
            lines.push(format!(
                "The linearizability check ran out of budget in {}.",
                pluralize(*seeds_undecided, "run")
            ));
        }
        lines.extend(self.first_failure.iter().map(|failed| self.repetition(failed)));
        lines.extend(self.journal.iter().map(|file| format!("to see:  quorumscope analyze {} --web", quoted(file))));
        if let Some(failed) = &self.first_failure {
            lines.extend(failed.shrunk.iter().map(|shrunk| format!("shrunk:  {}", shrunk.command)));
            lines.push(format!("again:   {}", failed.command));
        }
        lines.join("\n") + "\n"
    }

    fn repetition(&self, failed: &FailureReport) -> String {
        let Some(digest) = &self.digest else {
            return "This run used real time, so the same command will not reproduce it.".into();
        };
        if !failed.repeats {
            return "A second run differed from the first, so the same command may not reproduce it. The program \
                    depends on something besides its input, such as a file."
                .into();
        }
        let shrunk = failed.shrunk.as_ref().map(|shrunk| {
            let (before, after) = (failed.size.describe(), shrunk.size.describe());
            let rest =
                if shrunk.size.requests == 0 { ", besides the write and the reads that end each run" } else { "" };
            format!("\nIt had {before}. The same check fails with {after}{rest}.")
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
        let (scenario, report) = (&checked.run.scenario, finding.to_string());
        let Finding { check, at, .. } = finding.clone();
        Self {
            seed: scenario.seed,
            check,
            at_ms: millis(at),
            report,
            size: Size::of(scenario),
            repeats,
            command,
            shrunk,
        }
    }
}

impl ShrinkReport {
    pub fn new(scenario: &Scenario, file: &Path, command: String) -> Self {
        Self { file: file.display().to_string(), size: Size::of(scenario), command }
    }
}

impl Size {
    fn of(scenario: &Scenario) -> Self {
        Self { requests: scenario.requests(), faults: scenario.faults() }
    }

    fn describe(&self) -> String {
        format!("{} and {}", pluralize(self.requests as u64, "request"), pluralize(self.faults as u64, "fault"))
    }
}

fn pluralize(count: u64, one: &str) -> String {
    format!("{count} {one}{}", if count == 1 { "" } else { "s" })
}

/// Quotes `word` for a POSIX shell.
pub fn quoted(word: &str) -> Cow<'_, str> {
    // Quoting only fails for NUL, which cannot occur in an argument.
    shlex::try_quote(word).unwrap_or(Cow::Borrowed(word))
}
