//! Runs steps in parallel lanes, and ends a run early after a fatal failure or at its time limit.

use super::report::{Outcome, Run, StepLog, StepResult};
use anyhow::{Context as _, Result};
use rustix::process::{self, Pid, Signal};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

/// The interval at which the steps' processes and logs are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long an interrupted test runner may take to name its running tests and to end them.
const GRACE_PERIOD: Duration = Duration::from_secs(15);

/// A sequence of steps. The lanes run in parallel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// The lints, the native builds, and the tests with real timeouts, which must not compete with each other.
    Main,
    /// The optimised wasm builds, which often use only one core.
    Wasm,
    /// Steps without short timeouts. They mostly run on the cores that the other lanes leave idle.
    Background,
}

impl Lane {
    /// The nice value of the lane's steps.
    pub fn nice(self) -> u8 {
        match self {
            Self::Main => 0,
            // A third of the main lane's share, so that the lints end early.
            Self::Wasm => 5,
            // A tenth. With less, a simulation could starve until its time limit.
            Self::Background => 10,
        }
    }
}

/// One check of the test suite.
pub struct Step {
    pub name: &'static str,
    /// States what holds if the step passes.
    description: &'static str,
    pub check: fn() -> Result<()>,
    pub lane: Lane,
    /// The steps of other lanes that must end first, if they are part of the run.
    pub after: &'static [&'static str],
    /// Whether a failure ends the run. After any other failure, the remaining steps still run.
    is_fatal: bool,
}

impl Step {
    pub const fn new(name: &'static str, description: &'static str, check: fn() -> Result<()>) -> Self {
        Self { name, description, check, lane: Lane::Main, after: &[], is_fatal: false }
    }

    pub const fn on(self, lane: Lane) -> Self {
        Self { lane, ..self }
    }

    pub const fn after(self, names: &'static [&'static str]) -> Self {
        Self { after: names, ..self }
    }

    pub const fn fatal(self) -> Self {
        Self { is_fatal: true, ..self }
    }
}

struct RunningStep<'a> {
    step: &'a Step,
    child: Child,
    log: StepLog,
}

/// Runs `steps`, each lane in the given order. The command of a step must become the leader of a process group.
pub fn run(
    steps: &[&Step],
    command_of: impl Fn(&Step) -> Command,
    log_dir: &Path,
    time_limit: Option<Duration>,
) -> Result<Run> {
    fs::create_dir_all(log_dir)?;
    let start = Instant::now();
    let mut waiting = steps.to_vec();
    let mut running: Vec<RunningStep> = Vec::new();
    let mut results = Vec::new();
    let mut early_end = None;
    while early_end.is_none() && !(waiting.is_empty() && running.is_empty()) {
        while let Some(index) = next_to_start(&waiting, &running) {
            let step = waiting.remove(index);
            println!("\n== {}: {}", step.name, step.description);
            let mut command = command_of(step);
            let log = StepLog::attach(step.name, command.stdin(Stdio::null()), log_dir)?;
            let child = command.spawn().with_context(|| format!("cannot start `{}`", step.name))?;
            running.push(RunningStep { step, child, log });
        }
        thread::sleep(POLL_INTERVAL);

        for mut current in std::mem::take(&mut running) {
            let Some(status) = current.child.try_wait()? else {
                current.log.echo()?;
                running.push(current);
                continue;
            };
            if !status.success() && current.step.is_fatal {
                early_end = Some(format!("the step {} failed", current.step.name));
            }
            results.push(current.log.finish(if status.success() {
                Outcome::Passed
            } else {
                Outcome::Failed(status)
            })?);
        }
        if let Some(limit) = time_limit
            && start.elapsed() > limit
            && !running.is_empty()
        {
            early_end = Some(format!("it reached its limit of {} minutes", limit.as_secs() / 60));
        }
    }
    results.extend(interrupt(running)?);
    Ok(Run { results, early_end, not_started: waiting.iter().map(|step| step.name).collect() })
}

/// The index of a step that is first in an idle lane, and that waits for no unfinished step.
fn next_to_start(waiting: &[&Step], running: &[RunningStep]) -> Option<usize> {
    (0..waiting.len()).find(|&index| {
        let step = waiting[index];
        let mut ahead = running.iter().map(|current| current.step).chain(waiting[..index].iter().copied());
        !ahead.any(|other| other.lane == step.lane || step.after.contains(&other.name))
    })
}

/// Ends the steps as Ctrl-C would, to which nextest and Playwright respond with the names of their running tests.
fn interrupt(running: Vec<RunningStep>) -> Result<Vec<StepResult>> {
    // A signal fails only if its group has ended, or if the step has not created it yet.
    for current in &running {
        let _ = process::kill_process_group(Pid::from_child(&current.child), Signal::INT);
    }
    let deadline = Instant::now() + GRACE_PERIOD;
    let mut results = Vec::new();
    for RunningStep { mut child, log, .. } in running {
        let group = Pid::from_child(&child);
        while Instant::now() < deadline
            && (child.try_wait()?.is_none() || process::test_kill_process_group(group).is_ok())
        {
            thread::sleep(POLL_INTERVAL);
        }
        let _ = process::kill_process_group(group, Signal::KILL);
        child.kill()?;
        child.wait()?;
        results.push(log.finish(Outcome::Interrupted)?);
    }
    Ok(results)
}

#[cfg(test)]
mod tests {
    use super::super::report::summary;
    use super::*;
    use std::os::unix::process::CommandExt as _;

    /// A step whose description is its shell script.
    const fn script(name: &'static str, script: &'static str) -> Step {
        Step::new(name, script, || Ok(()))
    }

    fn run_scripts(steps: &[Step], time_limit: Option<Duration>) -> (bool, String) {
        let dir = tempfile::tempdir().unwrap();
        let command_of = |step: &Step| {
            let mut command = Command::new("sh");
            command.args(["-c", step.description]).current_dir(dir.path()).process_group(0);
            command
        };
        let run = run(&steps.iter().collect::<Vec<_>>(), command_of, dir.path(), time_limit).unwrap();
        (run.has_passed(), summary(&run, Duration::ZERO))
    }

    #[track_caller]
    fn assert_mentions(summary: &str, texts: &[&str]) {
        for text in texts {
            assert!(summary.contains(text), "no `{text}` in {summary}");
        }
    }

    #[test]
    fn summary_repeats_every_failure() {
        let steps = [
            script("bad", "echo first message; seq 5000; echo '  Compiling x'; printf 'last message' >&2; exit 1"),
            script("killed", "kill -9 $$"),
            script("good", "echo harmless; echo 'CPU seconds: 12.5'"),
        ];
        let (has_passed, summary) = run_scripts(&steps, None);
        assert_mentions(&summary, &["first message", "last message", "SIGKILL", "12.5  passed", "1 passed, 2 failed"]);
        assert!(!has_passed && !summary.contains("harmless") && !summary.contains("Compiling"), "{summary}");
    }

    #[test]
    fn lanes_overlap_and_steps_wait() {
        let steps = [
            script("build", "until [ -e page ]; do sleep 0.1; done; sleep 0.3; touch build"),
            script("page", "touch page").on(Lane::Wasm).after(&["absent"]),
            script("tests", "[ -e build ]").on(Lane::Background).after(&["build"]),
            script("nodes", "[ -e build ]"),
        ];
        let (has_passed, summary) = run_scripts(&steps, Some(Duration::from_mins(1)));
        assert!(has_passed, "{summary}");
    }

    #[test]
    fn fatal_failure_ends_other_lanes() {
        let steps = [
            script("lint", "echo a warning; exit 1").fatal(),
            script("page", "exec sleep 600").on(Lane::Wasm),
            script("build", "true"),
        ];
        let (has_passed, summary) = run_scripts(&steps, None);
        assert_mentions(&summary, &["a warning", "interrupted", "because the step lint failed", "not started: build"]);
        assert!(!has_passed);
    }

    #[test]
    fn time_limit_shows_running_steps() {
        let steps = [script("endless", "echo 'running a_test'; exec sleep 600"), script("later", "true")];
        let (has_passed, summary) = run_scripts(&steps, Some(Duration::from_secs(5)));
        assert_mentions(&summary, &["running a_test", "reached its limit", "not started: later"]);
        assert!(!has_passed);
    }
}
