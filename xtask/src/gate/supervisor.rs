//! The parent process of one step. It gives the step a session, and measures the CPU time of all its descendants.
//!
//! A process's CPU time counts only for the ancestor that waits for it, and a browser exits without waiting for its
//! helpers. On Linux the supervisor adopts such orphans. It is a process of its own, because waiting for any child would
//! take the exit statuses that the step's code waits for.

use anyhow::{Context as _, Result};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use rustix::process::{self, Pid, Signal, WaitOptions};
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;
use std::{fs, thread};

/// Starts the line with a step's CPU time.
pub const CPU_PREFIX: &str = "CPU seconds: ";

/// Runs `command`, prints its CPU time, and returns its exit code.
pub fn supervise(command: &[OsString], nice: u8) -> Result<ExitCode> {
    let (program, arguments) = command.split_first().context("there is no command")?;
    start_session()?;
    if nice > 0 {
        lower_priority(nice)?;
    }
    #[cfg(target_os = "linux")]
    process::set_child_subreaper(Some(process::getpid()))?;

    let step = Pid::from_child(&Command::new(program).args(arguments).spawn()?);
    let status = loop {
        if let Some((pid, status)) = process::wait(WaitOptions::empty())?
            && pid == step
        {
            break status;
        }
    };
    while let Ok(Some(_)) = process::wait(WaitOptions::NOHANG) {}

    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    println!("{CPU_PREFIX}{:.1}", (usage.user_time() + usage.system_time()).num_milliseconds() as f64 / 1_000.0);
    // A shell reports a signal in the same way.
    let code = status.exit_status().or(status.terminating_signal().map(|signal| 128 + signal));
    Ok(code.map_or(ExitCode::FAILURE, |code| ExitCode::from(code as u8)))
}

/// Starts a session, and with it the process group through which the gate can end the step.
fn start_session() -> Result<()> {
    let parent = process::getppid();
    process::setsid()?;
    // Ctrl-C does not reach the new session, so the step ends with its parent.
    thread::spawn(move || {
        while process::getppid() == parent {
            thread::sleep(Duration::from_millis(200));
        }
        process::kill_current_process_group(Signal::TERM)
    });
    Ok(())
}

/// Lowers the scheduling priority of this process and its future children.
fn lower_priority(nice: u8) -> Result<()> {
    const AUTOGROUP: &str = "/proc/self/autogroup";
    // Only root may raise its priority, and the user may have started the gate with `nice`.
    process::setpriority_process(None, process::getpriority_process(None)?.max(nice.into()))?;
    // With autogroups, Linux compares nice values only within a session.
    if Path::new(AUTOGROUP).exists()
        && let Err(error) = fs::write(AUTOGROUP, nice.to_string())
    {
        eprintln!("note: this step competes with the tests in real time; cannot write {AUTOGROUP}: {error}");
    }
    Ok(())
}
