//! Records the output and the time of each step, and formats the final report.

use anyhow::{Context as _, Result};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

/// The interval at which a step's new output is printed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Starts the line on which a step prints its CPU time.
const CPU_PREFIX: &str = "CPU seconds: ";

/// Prefixes of the lines that only show progress. The report does not repeat them.
const PROGRESS_PREFIXES: [&str; 7] =
    ["Blocking waiting ", "Checking ", "Compiling ", "Documenting ", "Downloaded ", "✔ ", CPU_PREFIX];

/// The result of one step.
#[derive(Debug)]
pub struct StepResult {
    name: &'static str,
    pub has_passed: bool,
    wall_time: Duration,
    /// Standard output and standard error, interleaved.
    output: String,
}

/// Runs the process of the step `name`. Its output goes to a file in `dir`, and from there to standard output.
///
/// A pipe would block the run for as long as a leaked server or browser holds it open.
pub fn run_and_record(name: &'static str, command: &mut Command, dir: &Path) -> Result<StepResult> {
    let path = dir.join(name).with_extension("log");
    let log = File::create(&path).with_context(|| format!("cannot create {}", path.display()))?;
    let mut reader = File::open(&path)?;
    let start = Instant::now();
    let mut child =
        command.stdout(log.try_clone()?).stderr(log).spawn().with_context(|| format!("cannot start `{name}`"))?;

    let mut unprinted = Vec::new();
    let status = loop {
        let status = child.try_wait()?;
        reader.read_to_end(&mut unprinted)?;
        let complete_bytes = unprinted.iter().rposition(|byte| *byte == b'\n').map_or(0, |newline| newline + 1);
        print!("{}", String::from_utf8_lossy(unprinted.drain(..complete_bytes).as_slice()));
        match status {
            Some(status) => break status,
            None => thread::sleep(POLL_INTERVAL),
        }
    };

    let wall_time = start.elapsed();
    let verdict = if status.success() { "passed".to_owned() } else { format!("FAILED with {status}") };
    let last_line = format!("== {name}: {verdict} in {:.1} s", wall_time.as_secs_f64());
    println!("{last_line}");
    let output = String::from_utf8_lossy(&fs::read(path)?).into_owned() + &last_line;
    Ok(StepResult { name, has_passed: status.success(), wall_time, output })
}

/// Prints the CPU time of this process and of all descendants that were waited for.
pub fn print_cpu_time() -> Result<()> {
    let mut millis = 0;
    for scope in [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN] {
        let usage = getrusage(scope)?;
        millis += (usage.user_time() + usage.system_time()).num_milliseconds();
    }
    println!("{CPU_PREFIX}{:.1}", millis as f64 / 1_000.0);
    Ok(())
}

/// Returns the output of each failed step, followed by a table of all steps. `wall_time` is that of the whole run.
pub fn summary(results: &[StepResult], wall_time: Duration) -> String {
    let mut lines = Vec::new();
    let failed: Vec<_> = results.iter().filter(|result| !result.has_passed).collect();
    for StepResult { name, output, .. } in &failed {
        lines.push(format!("\n== The output of the failed step {name}. `./test {name}` repeats it."));
        let is_progress = |line: &str| PROGRESS_PREFIXES.iter().any(|prefix| line.trim_start().starts_with(prefix));
        lines.extend(output.lines().filter(|line| !is_progress(line)).map(String::from));
    }

    lines.push(format!("\n{:<16} {:>8} {:>8}", "step", "wall s", "CPU s"));
    for StepResult { name, has_passed, wall_time, output } in results {
        let cpu = output.lines().rev().find_map(|line| line.strip_prefix(CPU_PREFIX)).unwrap_or("?");
        let verdict = if *has_passed { "passed" } else { "FAILED" };
        lines.push(format!("{name:<16} {:>8.1} {cpu:>8}  {verdict}", wall_time.as_secs_f64()));
    }
    lines.push(format!("{:<16} {:>8.1}", "all", wall_time.as_secs_f64()));
    lines.push(format!("steps: {} passed, {} failed", results.len() - failed.len(), failed.len()));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_repeats_every_failure() {
        let dir = tempfile::tempdir().unwrap();
        let step = |name, script| run_and_record(name, Command::new("sh").args(["-c", script]), dir.path()).unwrap();
        let results = [
            step("good", "echo harmless; echo 'CPU seconds: 12.5'"),
            step("bad", "echo first message; seq 5000; echo '  Compiling x'; printf 'last message' >&2; exit 1"),
            step("killed", "kill -9 $$"),
        ];
        let summary = summary(&results, Duration::ZERO);
        for expected in ["first message", "last message", "SIGKILL", "12.5  passed", "steps: 1 passed, 2 failed"] {
            assert!(summary.contains(expected), "no `{expected}` in {summary}");
        }
        assert!(!summary.contains("harmless") && !summary.contains("Compiling"), "{summary}");
    }
}
