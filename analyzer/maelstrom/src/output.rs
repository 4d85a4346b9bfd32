//! Splits a node's output into lines, enforces size limits, and formats messages for node failures.

use quorumscope_core::types::{Time, TimeDelta};

use super::journal::NodeIndex;
use super::wire::shortened;
use super::{FLOOD_BYTES, NodeFailure};

/// The maximum number of stdout lines per node and second. A leader with eight followers needs a few hundred.
const FLOOD_LINES: usize = 20_000;

/// The maximum length of a stderr line in the journal.
const LOG_LINE_BYTES: usize = 4_096;

/// The maximum size of one node's stderr in the journal. Each line is also charged [`ENTRY_BYTES`].
const LOG_BYTES: usize = 16 << 20;

/// The approximate size of a journal entry, excluding its text.
pub(super) const ENTRY_BYTES: usize = 100;

/// The stdout and stderr of one node.
#[derive(Default)]
pub(super) struct Streams {
    /// The bytes after the last line feed of stdout.
    partial_line: Vec<u8>,
    window: RateWindow,
    /// The bytes after the last line feed of stderr.
    partial_log_line: Vec<u8>,
    log_bytes: usize,
    last_log_line: Option<String>,
}

/// The output on stdout within the current second.
#[derive(Default)]
struct RateWindow {
    start: Time,
    lines: usize,
    bytes: usize,
}

impl Streams {
    /// Appends bytes from stdout and returns the completed lines, or `None` if the node exceeded its output limit.
    pub(super) fn push_stdout(&mut self, now: Time, bytes: &[u8]) -> Option<Vec<String>> {
        if now - self.window.start >= TimeDelta::from_secs(1) {
            self.window = RateWindow { start: now, lines: 0, bytes: self.partial_line.len() };
        }
        let mut lines = Vec::new();
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.partial_line.extend_from_slice(chunk);
            self.window.bytes += chunk.len();
            if self.window.lines >= FLOOD_LINES || self.window.bytes > FLOOD_BYTES {
                return None;
            }
            if chunk.ends_with(b"\n") {
                self.window.lines += 1;
                lines.push(take_line(&mut self.partial_line));
            }
        }
        Some(lines)
    }

    /// Appends bytes from stderr and returns the completed lines. If `is_last`, a partial line is returned too.
    pub(super) fn push_stderr(&mut self, bytes: &[u8], is_last: bool) -> Vec<String> {
        let mut lines = Vec::new();
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            let free_bytes = LOG_LINE_BYTES - self.partial_log_line.len();
            self.partial_log_line.extend_from_slice(&chunk[..chunk.len().min(free_bytes)]);
            if chunk.ends_with(b"\n") {
                self.end_log_line(&mut lines);
            }
        }
        if is_last && !self.partial_log_line.is_empty() {
            self.end_log_line(&mut lines);
        }
        lines
    }

    /// Forgets the incomplete lines of a process that has crashed.
    pub(super) fn discard_partial_lines(&mut self) {
        self.partial_line.clear();
        self.partial_log_line.clear();
        self.last_log_line = None;
    }

    fn end_log_line(&mut self, lines: &mut Vec<String>) {
        let line = take_line(&mut self.partial_log_line);
        if self.log_bytes <= LOG_BYTES {
            self.log_bytes += line.len() + ENTRY_BYTES;
            let is_full = self.log_bytes > LOG_BYTES;
            lines.push(if is_full { "(Further stderr output of this node is omitted.)".into() } else { line.clone() });
        }
        if !line.is_empty() {
            self.last_log_line = Some(line);
        }
    }

    /// Describes the failure that stopped a node.
    pub(super) fn describe_failure(&self, node: NodeIndex, failure: &NodeFailure) -> String {
        let description = match failure {
            NodeFailure::Exited(code) => format!("exited with code {code}. A node must run until its stdin is closed"),
            NodeFailure::Killed(signal) => {
                format!("was killed by signal {signal}. A node must run until its stdin is closed")
            }
            NodeFailure::Loops(seconds) => {
                format!("ran for {seconds} s without blocking. Look for an infinite loop")
            }
            NodeFailure::NeverWaits(calls) => {
                format!("made {calls} system calls without blocking. Look for an infinite loop")
            }
            NodeFailure::Floods => format!(
                "wrote more than {FLOOD_LINES} messages or {} MiB in one second. Look for an infinite loop that writes",
                FLOOD_BYTES >> 20
            ),
            NodeFailure::Unjudgeable(description) => return format!("{node} {description}."),
            NodeFailure::Unsupported(description) => {
                format!("{description}. Virtual time does not support this: add --real-time")
            }
        };
        format!("{node} {description}.{}", self.stderr_tail())
    }

    /// Describes why a node did not respond to `init`. `output_at_exit` is its output after stdin was closed.
    pub(super) fn describe_silence(&self, node: NodeIndex, seconds: u64, output_at_exit: &[u8]) -> String {
        let first_line = |bytes| shortened(String::from_utf8_lossy(bytes).lines().next().unwrap_or_default());
        if !self.partial_line.is_empty() {
            let line = first_line(&self.partial_line);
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
        match &self.last_log_line {
            Some(line) => format!(" Its last line on stderr: {}", shortened(line)),
            None => String::new(),
        }
    }
}

fn take_line(bytes: &mut Vec<u8>) -> String {
    String::from_utf8_lossy(&core::mem::take(bytes)).trim_end().to_owned()
}
