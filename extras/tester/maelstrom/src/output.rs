//! Splits a node's output into lines, enforces size limits, and formats messages for node failures.

use quorumscope_core::types::{Time, TimeDelta};

use super::journal::NodeIndex;
use super::wire::sanitize_for_quote;
use super::{FLOOD_BYTES, NodeFailure};

/// The maximum number of stdout lines per node and second. A leader with eight followers needs a few hundred.
const MAX_LINES_PER_SECOND: usize = 20_000;

/// The maximum length of a stderr line in the journal.
const MAX_STDERR_LINE_BYTES: usize = 4_096;

/// The maximum size of one node's stderr in the journal. Each line is also charged [`ENTRY_BYTES`].
const MAX_STDERR_BYTES: usize = 16 << 20;

/// The approximate size of a journal entry, excluding its text.
pub(super) const ENTRY_BYTES: usize = 100;

/// The stdout and stderr of one node.
#[derive(Default)]
pub(super) struct OutputStreams {
    /// The bytes after the last line feed of stdout.
    partial_stdout_line: Vec<u8>,
    window: RateWindow,
    /// The bytes after the last line feed of stderr.
    partial_stderr_line: Vec<u8>,
    stderr_bytes: usize,
    last_stderr_line: Option<String>,
}

/// The output on stdout within the current second.
#[derive(Default)]
struct RateWindow {
    start: Time,
    lines: usize,
    bytes: usize,
}

impl OutputStreams {
    /// Appends bytes from stdout and returns the completed lines, or `None` if the node exceeded its output limit.
    pub(super) fn push_stdout(&mut self, now: Time, bytes: &[u8]) -> Option<Vec<String>> {
        if now - self.window.start >= TimeDelta::from_secs(1) {
            self.window = RateWindow { start: now, lines: 0, bytes: self.partial_stdout_line.len() };
        }
        let mut lines = Vec::new();
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.partial_stdout_line.extend_from_slice(chunk);
            self.window.bytes += chunk.len();
            if self.window.lines >= MAX_LINES_PER_SECOND || self.window.bytes > FLOOD_BYTES {
                return None;
            }
            if chunk.ends_with(b"\n") {
                self.window.lines += 1;
                lines.push(take_line(&mut self.partial_stdout_line));
            }
        }
        Some(lines)
    }

    /// Appends bytes from stderr and returns the completed lines. If `is_last`, a partial line is returned too.
    pub(super) fn push_stderr(&mut self, bytes: &[u8], is_last: bool) -> Vec<String> {
        let mut lines = Vec::new();
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            let free_bytes = MAX_STDERR_LINE_BYTES - self.partial_stderr_line.len();
            self.partial_stderr_line.extend_from_slice(&chunk[..chunk.len().min(free_bytes)]);
            if chunk.ends_with(b"\n") {
                self.end_stderr_line(&mut lines);
            }
        }
        if is_last && !self.partial_stderr_line.is_empty() {
            self.end_stderr_line(&mut lines);
        }
        lines
    }

    /// Forgets the incomplete lines of a process that has crashed.
    pub(super) fn discard_partial_lines(&mut self) {
        self.partial_stdout_line.clear();
        self.partial_stderr_line.clear();
        self.last_stderr_line = None;
    }

    fn end_stderr_line(&mut self, lines: &mut Vec<String>) {
        let line = take_line(&mut self.partial_stderr_line);
        if self.stderr_bytes <= MAX_STDERR_BYTES {
            self.stderr_bytes += line.len() + ENTRY_BYTES;
            let is_full = self.stderr_bytes > MAX_STDERR_BYTES;
            lines.push(if is_full { "(Further stderr output of this node is omitted.)".into() } else { line.clone() });
        }
        if !line.is_empty() {
            self.last_stderr_line = Some(line);
        }
    }

    /// Describes the failure that stopped a node.
    pub(super) fn describe_failure(&self, node: NodeIndex, failure: &NodeFailure) -> String {
        let description = match failure {
            NodeFailure::Exited(code) => format!("exited with code {code}. A node must run until its stdin is closed"),
            NodeFailure::Killed(signal) => {
                format!("was killed by signal {signal}. A node must run until its stdin is closed")
            }
            NodeFailure::BusyLoop(seconds) => {
                format!("ran for {seconds} s without blocking. Look for an infinite loop")
            }
            NodeFailure::NeverBlocks(calls) => {
                format!("made {calls} system calls without blocking. Look for an infinite loop")
            }
            NodeFailure::OutputFlood => format!(
                "wrote more than {MAX_LINES_PER_SECOND} messages or {} MiB in one second. \
                 Look for an infinite loop that writes",
                FLOOD_BYTES >> 20
            ),
            NodeFailure::Inconclusive(description) => return format!("{node} {description}."),
            NodeFailure::Unsupported(description) => {
                format!("{description}. Virtual time does not support this: add --real-time")
            }
        };
        format!("{node} {description}.{}", self.stderr_tail())
    }

    /// Describes why a node did not respond to `init`. `output_at_exit` is its output after stdin was closed.
    pub(super) fn describe_init_timeout(&self, node: NodeIndex, seconds: u64, output_at_exit: &[u8]) -> String {
        let first_line = |bytes| sanitize_for_quote(String::from_utf8_lossy(bytes).lines().next().unwrap_or_default());
        if !self.partial_stdout_line.is_empty() {
            let line = first_line(&self.partial_stdout_line);
            format!("{node} wrote an unterminated line. End each message with a newline. The line: {line}")
        } else if !output_at_exit.is_empty() {
            let line = first_line(output_at_exit);
            format!(
                "{node} wrote its output only after its stdin was closed. Flush stdout after each line. The line: \
                 {line}"
            )
        } else {
            let advice = "Read stdin line by line, reply, and flush stdout";
            format!("{node} did not reply to init with init_ok within {seconds} s. {advice}.{}", self.stderr_tail())
        }
    }

    fn stderr_tail(&self) -> String {
        match &self.last_stderr_line {
            Some(line) => format!(" Its last line on stderr: {}", sanitize_for_quote(line)),
            None => String::new(),
        }
    }
}

fn take_line(bytes: &mut Vec<u8>) -> String {
    String::from_utf8_lossy(&core::mem::take(bytes)).trim_end().to_owned()
}
