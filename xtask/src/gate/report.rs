//! Records the output and the time of each step, and formats the final report.

use super::supervisor::CPU_PREFIX;
use anyhow::{Context as _, Result};
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

/// Starts nextest's line for a test that has passed: `PASS [   0.004s] (12/300) crate test`.
const PASS_PREFIX: &str = "PASS [";

/// The number of tests in a step's list of its slowest ones.
const SLOWEST_TESTS: usize = 10;

/// Prefixes of the lines that only show progress. The report does not repeat them.
const PROGRESS_PREFIXES: [&str; 8] =
    ["Blocking waiting ", "Checking ", "Compiling ", "Documenting ", "Downloaded ", "✔ ", PASS_PREFIX, CPU_PREFIX];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Passed,
    Failed(ExitStatus),
    /// The run ended before the step did.
    Interrupted,
}

/// The result of one step.
#[derive(Debug)]
pub struct StepResult {
    name: &'static str,
    outcome: Outcome,
    wall_time: Duration,
    /// Standard output and standard error, interleaved.
    output: String,
}

/// The results of a run's steps, in the order in which they ended.
pub struct Run {
    pub results: Vec<StepResult>,
    /// The reason, if the run did not wait for all steps.
    pub early_end: Option<String>,
    pub not_started: Vec<&'static str>,
}

impl Run {
    pub fn has_passed(&self) -> bool {
        self.early_end.is_none() && self.results.iter().all(|result| result.outcome == Outcome::Passed)
    }
}

/// The file that takes a running step's output.
///
/// A pipe would block the run for as long as a leaked server or browser holds it open.
pub struct StepLog {
    name: &'static str,
    path: PathBuf,
    reader: File,
    /// The start of a line that is not complete yet.
    unprinted: Vec<u8>,
    start: Instant,
}

impl StepLog {
    /// Sends the output of `command` to a new file in `dir`, and starts the step's clock.
    pub fn attach(name: &'static str, command: &mut Command, dir: &Path) -> Result<Self> {
        let path = dir.join(name).with_extension("log");
        let file = File::create(&path).with_context(|| format!("cannot create {}", path.display()))?;
        command.stdout(file.try_clone()?).stderr(file);
        Ok(Self { name, reader: File::open(&path)?, path, unprinted: Vec::new(), start: Instant::now() })
    }

    /// Prints the new lines, except those for nextest's thousands of passed tests.
    pub fn echo(&mut self) -> Result<()> {
        self.reader.read_to_end(&mut self.unprinted)?;
        let complete_bytes = self.unprinted.iter().rposition(|byte| *byte == b'\n').map_or(0, |newline| newline + 1);
        for line in String::from_utf8_lossy(self.unprinted.drain(..complete_bytes).as_slice()).lines() {
            if !line.trim_start().starts_with(PASS_PREFIX) {
                println!("{line}");
            }
        }
        Ok(())
    }

    /// Prints the rest of the output, the slowest tests and the outcome.
    pub fn finish(mut self, outcome: Outcome) -> Result<StepResult> {
        self.echo()?;
        let wall_time = self.start.elapsed();
        let output = String::from_utf8_lossy(&fs::read(&self.path)?).into_owned();
        let slowest = slowest_tests(&output);
        if !slowest.is_empty() {
            println!("The slowest tests:");
        }
        for (seconds, name) in slowest {
            println!("{seconds:>8.1} s  {name}");
        }
        let verdict = match outcome {
            Outcome::Passed => "passed".to_owned(),
            Outcome::Failed(status) => format!("FAILED with {status}"),
            Outcome::Interrupted => "interrupted".to_owned(),
        };
        let last_line = format!("== {}: {verdict} in {:.1} s", self.name, wall_time.as_secs_f64());
        println!("{last_line}");
        Ok(StepResult { name: self.name, outcome, wall_time, output: output + &last_line })
    }
}

/// The seconds and the names of the slowest tests that nextest has passed. Playwright's reporter lists its own.
fn slowest_tests(output: &str) -> Vec<(f64, &str)> {
    let mut tests = Vec::new();
    for line in output.lines() {
        if let Some(rest) = line.trim_start().strip_prefix(PASS_PREFIX)
            && let Some((seconds, rest)) = rest.split_once("s]")
            && let Ok(seconds) = seconds.trim().parse::<f64>()
            && let Some((_counter, name)) = rest.split_once(") ")
        {
            tests.push((seconds, name));
        }
    }
    tests.sort_by(|(left, _), (right, _)| right.total_cmp(left));
    tests.truncate(SLOWEST_TESTS);
    tests
}

/// Returns the output of each step that has not passed, followed by a table of all steps. `wall_time` is the run's.
pub fn summary(run: &Run, wall_time: Duration) -> String {
    let mut lines = Vec::new();
    let count = |is_counted: fn(&Outcome) -> bool| run.results.iter().filter(|step| is_counted(&step.outcome)).count();
    // The failure that ended a run comes last, next to the table.
    for StepResult { name, output, .. } in run.results.iter().rev().filter(|step| step.outcome != Outcome::Passed) {
        lines.push(format!("\n== The output of the step {name}. `./test {name}` repeats it."));
        let is_progress = |line: &str| PROGRESS_PREFIXES.iter().any(|prefix| line.trim_start().starts_with(prefix));
        lines.extend(output.lines().filter(|line| !is_progress(line)).map(String::from));
    }

    lines.push(format!("\n{:<16} {:>8} {:>8}", "step", "wall s", "CPU s"));
    let mut total_cpu_seconds = 0.0;
    for StepResult { name, outcome, wall_time, output } in &run.results {
        let cpu = output.lines().rev().find_map(|line| line.strip_prefix(CPU_PREFIX)).unwrap_or("?");
        total_cpu_seconds += cpu.parse().unwrap_or(0.0);
        let verdict = match outcome {
            Outcome::Passed => "passed",
            Outcome::Failed(_) => "FAILED",
            Outcome::Interrupted => "interrupted",
        };
        lines.push(format!("{name:<16} {:>8.1} {cpu:>8}  {verdict}", wall_time.as_secs_f64()));
    }
    lines.push(format!("{:<16} {:>8.1} {total_cpu_seconds:>8.1}", "all", wall_time.as_secs_f64()));
    if let Some(reason) = &run.early_end {
        lines.push(format!("The run ended early, because {reason}."));
    }
    if !run.not_started.is_empty() {
        lines.push(format!("not started: {}", run.not_started.join(", ")));
    }
    let passed = count(|outcome| *outcome == Outcome::Passed);
    let failed = count(|outcome| matches!(outcome, Outcome::Failed(_)));
    lines.push(format!("steps: {passed} passed, {failed} failed"));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slowest_tests_come_first() {
        let lines =
            (1..=12).map(|n| format!("        PASS [{:>8.3}s] ({n:>2}/12) lab tests::t{n}\n", f64::from(n * 5 % 13)));
        let output = lines.collect::<String>() + "     Summary [  99.000s] 12 tests run: 12 passed (1 slow) \n";
        let slowest = slowest_tests(&output);
        assert_eq!(slowest.len(), SLOWEST_TESTS);
        assert_eq!(slowest[..2], [(12.0, "lab tests::t5"), (11.0, "lab tests::t10")]);
    }
}
