//! The laboratory's only access to the real clock and to files. Neither influences a simulated run.
//!
//! WebAssembly has no clock and no files, and the standard library panics there on any use of them.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "used only between and after runs")]

use std::fs::File;
use std::io::{self, ErrorKind, Write as _};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::TestFailure;

const IS_NATIVE: bool = cfg!(not(target_family = "wasm"));

/// Slightly more than a second, so that the system clock shows another second even if it runs slow.
const CLOCK_CHANGE_DELAY: Duration = Duration::from_millis(1_050);

/// The number of file names to try. Earlier failures and other tests may have taken some.
const MAX_FILE_NAMES: u32 = 10_000;

/// The moment from which the system clock reads differently, even in whole seconds. `None` without a clock.
pub(super) struct ClockChange(Option<Instant>);

impl ClockChange {
    pub(super) fn from_now() -> Self {
        if IS_NATIVE { Self(Some(Instant::now() + CLOCK_CHANGE_DELAY)) } else { Self(None) }
    }

    /// Sleeps until that moment, unless it has passed.
    pub(super) fn wait(self) {
        if let Some(moment) = self.0 {
            std::thread::sleep(moment.saturating_duration_since(Instant::now()));
        }
    }
}

/// Writes the failure's trace, if it has one. Returns the lines to append to its message.
pub(super) fn save_trace(failure: &TestFailure) -> String {
    let Some(seed) = failure.seed() else { return String::new() };
    if !IS_NATIVE {
        return "\ntrace:  WebAssembly has no files. Run this test with `cargo test` to write the trace.".into();
    }
    let Some(trace) = failure.trace() else { return String::new() };
    match write_new_trace_file(seed, &trace) {
        Ok(path) => format!(
            "\ntrace:  {}\n        Drop the file on the Quorumscope page, or run `quorumscope trace show` on it.",
            path.display()
        ),
        Err(error) => format!("\ntrace:  cannot write to {}: {error}", std::env::temp_dir().display()),
    }
}

/// Writes to a new file in the temporary directory. Never overwrites a file, and never follows a link.
fn write_new_trace_file(seed: u64, trace: &str) -> io::Result<PathBuf> {
    for number in 1..=MAX_FILE_NAMES {
        let path = std::env::temp_dir().join(format!("quorumscope-seed-{seed}-{number}.qs-trace"));
        match File::create_new(&path) {
            Ok(mut file) => return file.write_all(trace.as_bytes()).map(|()| path),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
    }
    Err(ErrorKind::AlreadyExists.into())
}
