//! Splits chunks into lines, and reassembles lines that a container runtime has split or wrapped in JSON.

use std::borrow::Cow;

use memchr::memchr;
use serde::Deserialize;

use crate::{Axis, time};

/// The number of bytes read per line. Servers log the relevant part first; a line with a large value can be megabytes
/// long.
pub(super) const MAX_LINE_BYTES: usize = 16 * 1024;

/// One line that a server wrote, with the collector's prefix.
pub(super) struct SplitLine<'a> {
    pub text: &'a str,
    pub line_number: u64,
    pub end: LineEnd,
}

/// How a line ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LineEnd {
    LineFeed,
    /// The line was truncated to `MAX_LINE_BYTES` bytes.
    Truncated,
    /// The file ends without a line feed.
    EndOfFile,
}

/// The line-splitting state of one file.
#[derive(Default)]
pub(super) struct LineSplitter {
    /// The start of a line whose end is in a later chunk.
    unfinished_line: Vec<u8>,
    /// The fragments received so far of a line that the container runtime has split.
    fragments: String,
    pub line_count: u64,
    /// Whether any line contained binary data.
    pub is_binary: bool,
}

impl LineSplitter {
    pub fn push(&mut self, mut bytes: &[u8], emit: &mut impl FnMut(SplitLine)) {
        while let Some(end) = memchr(b'\n', bytes) {
            if self.unfinished_line.is_empty() {
                self.on_line(&bytes[..end.min(MAX_LINE_BYTES)], LineEnd::LineFeed, emit);
            } else {
                self.buffer_unfinished_line(&bytes[..end]);
                let line = std::mem::take(&mut self.unfinished_line);
                self.on_line(&line, LineEnd::LineFeed, emit);
            }
            bytes = &bytes[end + 1..];
        }
        self.buffer_unfinished_line(bytes);
    }

    pub fn finish(&mut self, emit: &mut impl FnMut(SplitLine)) {
        let line = std::mem::take(&mut self.unfinished_line);
        if !line.is_empty() {
            self.on_line(&line, LineEnd::EndOfFile, emit);
        }
        if !self.fragments.is_empty() {
            emit(SplitLine { text: &self.fragments, line_number: self.line_count, end: LineEnd::EndOfFile });
        }
    }

    fn buffer_unfinished_line(&mut self, bytes: &[u8]) {
        self.unfinished_line.extend_from_slice(&bytes[..bytes.len().min(MAX_LINE_BYTES - self.unfinished_line.len())]);
    }

    /// Decodes one line, and emits it unless the container runtime has split it and more fragments follow.
    fn on_line(&mut self, bytes: &[u8], end: LineEnd, emit: &mut impl FnMut(SplitLine)) {
        self.line_count += 1;
        let text = match std::str::from_utf8(bytes) {
            Ok(text) => Cow::Borrowed(text),
            Err(_) => String::from_utf8_lossy(bytes),
        };
        let is_invalid_utf8 = matches!(text, Cow::Owned(_));
        if is_invalid_utf8 || (self.line_count == 1 && bytes.contains(&0)) {
            self.is_binary = true;
        }

        // A file that was truncated while its writer had it open starts with NUL bytes.
        let text = text.trim_end_matches('\r').trim_start_matches(['\0', '\u{feff}']);
        let envelope = unwrap_json_envelope(text);
        let (text, fragment, end) = match &envelope {
            Some((text, fragment)) => (text.as_str(), *fragment, LineEnd::LineFeed),
            None if bytes.len() == MAX_LINE_BYTES => {
                (text, parse_cri_prefix(text).unwrap_or_default(), LineEnd::Truncated)
            }
            None => (text, parse_cri_prefix(text).unwrap_or_default(), end),
        };
        if self.fragments.is_empty() && !fragment.is_partial {
            return emit(SplitLine { text, line_number: self.line_count, end });
        }

        // Only the first fragment keeps its prefix.
        if self.fragments.len() < MAX_LINE_BYTES {
            self.fragments += if self.fragments.is_empty() { text } else { &text[fragment.payload_start..] };
        }
        if !fragment.is_partial {
            let end = if self.fragments.len() >= MAX_LINE_BYTES { LineEnd::Truncated } else { end };
            emit(SplitLine { text: &std::mem::take(&mut self.fragments), line_number: self.line_count, end });
        }
    }
}

/// A container runtime's framing of one line.
#[derive(Clone, Copy, Default)]
pub(super) struct Fragment {
    /// The offset of the server's text, after the runtime's prefix.
    payload_start: usize,
    /// Whether the server's line continues in the next fragment.
    is_partial: bool,
}

/// Parses the prefix of a CRI line: `TIME stderr F text`, with `P` in place of `F` if more fragments follow.
fn parse_cri_prefix(text: &str) -> Option<Fragment> {
    let bytes = text.as_bytes();
    if bytes.get("YYYY-MM-DD".len()) != Some(&b'T') {
        return None;
    }

    let time_end = memchr(b' ', bytes)?;
    let payload_start = time_end + " stderr F ".len();
    match bytes.get(time_end..payload_start)? {
        b" stderr F " | b" stdout F " => Some(Fragment { payload_start, is_partial: false }),
        b" stderr P " | b" stdout P " => Some(Fragment { payload_start, is_partial: true }),
        _ => None,
    }
}

/// A line of Docker's `json-file` driver or of `journalctl -o json`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Envelope<'a> {
    log: Option<String>,
    time: &'a str,
    #[serde(rename = "MESSAGE")]
    message: Option<String>,
    #[serde(rename = "__REALTIME_TIMESTAMP")]
    microseconds: &'a str,
    #[serde(rename = "_HOSTNAME")]
    host: &'a str,
    #[serde(rename = "SYSLOG_IDENTIFIER")]
    program: &'a str,
    #[serde(rename = "_PID")]
    pid: &'a str,
}

/// Converts a JSON envelope to the same collector's text format.
pub(super) fn unwrap_json_envelope(text: &str) -> Option<(String, Fragment)> {
    let key = text.strip_prefix('{')?.trim_ascii_start().strip_prefix('"')?;
    // journald's keys come in any order, and none starts with a lower-case letter.
    if !key.starts_with("log\"") && !key.starts_with(|c: char| c == '_' || c.is_ascii_uppercase()) {
        return None;
    }
    let Envelope { log, time, message, microseconds, host, program, pid } = serde_json::from_str(text).ok()?;
    if let Some(log) = log {
        let line = [time, " ", log.trim_end_matches(['\n', '\r'])].concat();
        return Some((line, Fragment { payload_start: time.len() + 1, is_partial: !log.ends_with('\n') }));
    }
    let time = time::format(Axis::Wall, microseconds.parse().ok()?);
    Some((format!("{time}Z {host} {program}[{pid}]: {}", message?), Fragment::default()))
}
