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
    unfinished: Vec<u8>,
    /// The start of the current second, and the lines and bytes on stdout since then.
    second: (Time, usize, usize),
    /// The bytes after the last line feed of stderr.
    unfinished_log: Vec<u8>,
    log_bytes: usize,
    last_log: Option<String>,
}

impl Streams {
    /// Appends bytes from stdout and returns the completed lines, or `None` if the node exceeded its output limit.
    pub(super) fn lines(&mut self, now: Time, bytes: &[u8]) -> Option<Vec<String>> {
        if now - self.second.0 >= TimeDelta::from_secs(1) {
            self.second = (now, 0, self.unfinished.len());
        }
        let mut lines = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.unfinished.extend_from_slice(piece);
            self.second.2 += piece.len();
            if self.second.1 >= FLOOD_LINES || self.second.2 > FLOOD_BYTES {
                return None;
            }
            if piece.ends_with(b"\n") {
                self.second.1 += 1;
                lines.push(take_line(&mut self.unfinished));
            }
        }
        Some(lines)
    }

    /// Appends bytes from stderr and returns the completed lines. If `is_last`, a partial line is returned too.
    pub(super) fn log(&mut self, bytes: &[u8], is_last: bool) -> Vec<String> {
        let mut lines = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let room = LOG_LINE_BYTES - self.unfinished_log.len();
            self.unfinished_log.extend_from_slice(&piece[..piece.len().min(room)]);
            if piece.ends_with(b"\n") {
                self.end_log_line(&mut lines);
            }
        }
        if is_last && !self.unfinished_log.is_empty() {
            self.end_log_line(&mut lines);
        }
        lines
    }

    /// Forgets the incomplete lines of a process that has crashed.
    pub(super) fn discard_partial_lines(&mut self) {
        self.unfinished.clear();
        self.unfinished_log.clear();
        self.last_log = None;
    }

    fn end_log_line(&mut self, lines: &mut Vec<String>) {
        let line = take_line(&mut self.unfinished_log);
        if self.log_bytes <= LOG_BYTES {
            self.log_bytes += line.len() + ENTRY_BYTES;
            let is_full = self.log_bytes > LOG_BYTES;
            lines.push(if is_full { "(Further stderr output of this node is omitted.)".into() } else { line.clone() });
        }
        if !line.is_empty() {
            self.last_log = Some(line);
        }
    }

    /// Describes the failure that stopped a node.
    pub(super) fn describe_failure(&self, node: NodeIndex, trouble: &NodeFailure) -> String {
        let what = match trouble {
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
            NodeFailure::Unjudgeable(what) => return format!("{node} {what}."),
            NodeFailure::Unsupported(what) => format!("{what}. Virtual time does not support this: add --real-time"),
        };
        format!("{node} {what}.{}", self.stderr_tail())
    }

    /// Describes why a node did not respond to `init`. `at_exit` is its output after stdin was closed.
    pub(super) fn describe_silence(&self, node: NodeIndex, seconds: u64, at_exit: &[u8]) -> String {
        let first_line = |bytes| shortened(String::from_utf8_lossy(bytes).lines().next().unwrap_or_default());
        if !self.unfinished.is_empty() {
            let line = first_line(&self.unfinished);
            format!("{node} wrote an unterminated line. End each message with a newline. The line: {line}")
        } else if !at_exit.is_empty() {
            let line = first_line(at_exit);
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
        self.last_log.as_ref().map(|line| format!(" Its last line on stderr: {}", shortened(line))).unwrap_or_default()
    }
}

fn take_line(bytes: &mut Vec<u8>) -> String {
    String::from_utf8_lossy(&core::mem::take(bytes)).trim_end().to_owned()
}
