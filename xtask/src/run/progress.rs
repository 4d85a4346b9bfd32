//! Reads the output of a stage: cargo's progress bar, and the error if the stage fails.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, PipeReader, Write as _};

use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;

/// Makes cargo print its progress bar into a pipe, as plain text.
pub const CARGO_ENVIRONMENT: [(&str, &str); 4] = [
    ("CARGO_TERM_COLOR", "never"),
    ("CARGO_TERM_PROGRESS_WHEN", "always"),
    ("CARGO_TERM_PROGRESS_WIDTH", "120"),
    ("CARGO_TERM_PROGRESS_TERM_INTEGRATION", "false"),
];

/// The limits of an error's excerpt. The log has the whole output.
const EXCERPT_LINES: usize = 30;
const LINE_BYTES: usize = 4_096;

/// The current activity of a stage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Cargo's finished and total compilation units. Both are zero outside a compilation.
    pub done: u64,
    pub total: u64,
    pub activity: String,
}

impl Progress {
    /// Parses a line such as `Building [===>   ] 45/120: serde, yew`.
    fn parse_bar(line: &str) -> Option<Self> {
        let (_, rest) = line.trim().strip_prefix("Building [")?.split_once("] ")?;
        let (counts, crates) = rest.split_once(": ").unwrap_or((rest, ""));
        let (done, total) = counts.split_once('/')?;
        let activity = format!("compiling {crates}");
        Some(Self { done: done.parse().ok()?, total: total.parse().ok()?, activity })
    }

    /// Recognizes the lines that start an activity other than compiling.
    fn parse_activity(line: &str) -> Option<Self> {
        let activities = [
            ("Download", "downloading crates"),
            ("Blocking", "waiting for another cargo process"),
            ("Finished", "packaging"),
            ("$ npm", "installing npm packages"),
            ("$ node", "packaging"),
        ];
        let (_, activity) = activities.into_iter().find(|(start, _)| line.trim_start().starts_with(start))?;
        Some(Self { activity: activity.into(), ..Self::default() })
    }
}

/// The lines from the first error on, or else the last lines.
#[derive(Default)]
struct Excerpt {
    lines: VecDeque<String>,
    has_error: bool,
}

impl Excerpt {
    fn push(&mut self, line: &str) {
        if !self.has_error && (line.starts_with("error:") || line.starts_with("error[")) {
            self.has_error = true;
            // The recipe's own error names only the command that failed. The lines before it give the cause.
            if !line.contains("` ended with ") {
                self.lines.clear();
            }
        } else if self.lines.len() >= EXCERPT_LINES {
            if self.has_error {
                return;
            }
            self.lines.pop_front();
        }
        self.lines.push_back(line.into());
    }
}

/// Reads `output` to its end, reports progress, and appends the other lines to `log`. Returns an excerpt for errors.
pub async fn follow(output: PipeReader, mut log: File, report: impl Fn(Progress)) -> io::Result<String> {
    let mut output = Receiver::from_owned_fd(output.into())?;
    let mut excerpt = Excerpt::default();
    let mut pending = Vec::new();
    loop {
        pending.reserve(LINE_BYTES);
        let at_end = output.read_buf(&mut pending).await? == 0;
        let line_end = pending.iter().rposition(|byte| matches!(byte, b'\n' | b'\r'));
        let complete = match line_end {
            Some(index) => index + 1,
            None if at_end || pending.len() > LINE_BYTES => pending.len(),
            None => continue,
        };
        // Cargo erases its progress bar with this escape sequence.
        let text = String::from_utf8_lossy(&pending[..complete]).replace("\x1b[K", "");
        pending.drain(..complete);
        for line in text.split(['\n', '\r']).filter(|line| !line.trim().is_empty()) {
            if let Some(progress) = Progress::parse_bar(line) {
                report(progress);
                continue;
            }
            if let Some(progress) = Progress::parse_activity(line) {
                report(progress);
            }
            writeln!(log, "{line}")?;
            excerpt.push(line);
        }
        if at_end {
            return Ok(Vec::from(excerpt.lines).join("\n"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use std::fs;
    use std::process::Command;

    #[tokio::test]
    async fn cargo_output_yields_progress_and_compiler_error() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("src")).unwrap();
        fs::write(dir.path().join("Cargo.toml"), "[package]\nname = 'broken'\nedition = '2024'\n[workspace]").unwrap();
        // Cargo draws its bar only if the build takes a while.
        fs::write(dir.path().join("build.rs"), "fn main() { std::thread::sleep(std::time::Duration::from_secs(2)) }")
            .unwrap();
        fs::write(dir.path().join("src/lib.rs"), "pub const A: u8 = missing;").unwrap();
        let (reader, writer) = io::pipe().unwrap();
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["build", "--target-dir", "target"]).current_dir(&dir).envs(CARGO_ENVIRONMENT).stderr(writer);
        let mut child = cargo.spawn().unwrap();
        drop(cargo);

        let reports = RefCell::new(Vec::new());
        let log = tempfile::tempfile().unwrap();
        let excerpt = follow(reader, log, |progress| reports.borrow_mut().push(progress)).await.unwrap();
        assert!(!child.wait().unwrap().success());
        assert!(excerpt.starts_with("error[E0425]") && !excerpt.contains(['\x1b', '\r']), "{excerpt}");
        let is_compiling = |progress: &Progress| progress.total == 3 && progress.activity.contains("broken");
        assert!(reports.borrow().iter().any(is_compiling), "{reports:?}");
    }

    #[test]
    fn excerpt_keeps_script_failure_cause() {
        let mut excerpt = Excerpt::default();
        for _ in 0..1_000 {
            excerpt.push("noise");
        }
        excerpt.push("npm error network");
        excerpt.push("error: `npm ci` ended with exit status: 1");
        assert!(excerpt.lines.contains(&"npm error network".into()));
        assert!(excerpt.lines.len() <= EXCERPT_LINES + 1);
    }
}
