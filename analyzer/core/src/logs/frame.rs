//! Splits chunks into lines, and reassembles lines that a container runtime has split or wrapped in JSON.

use std::borrow::Cow;

use memchr::memchr;
use serde::Deserialize;

use crate::{Axis, time};

/// The number of bytes read per line. Servers log the relevant part first; a line with a large value can be megabytes
/// long.
pub(super) const MAX_LINE: usize = 16 * 1024;

/// One line that a server wrote, with the collector's prefix.
pub(super) struct Framed<'a> {
    pub text: &'a str,
    pub number: u64,
    pub end: End,
}

/// How a line ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    LineFeed,
    /// The line was truncated to `MAX_LINE` bytes.
    Cut,
    /// The file ends without a line feed.
    File,
}

/// The line-splitting state of one file.
#[derive(Default)]
pub(super) struct Frame {
    /// The start of a line whose end is in a later chunk.
    open: Vec<u8>,
    /// The fragments received so far of a line that the container runtime has split.
    parts: String,
    pub lines: u64,
    /// Whether any line contained binary data.
    pub binary: bool,
}

impl Frame {
    pub fn push(&mut self, mut bytes: &[u8], each: &mut impl FnMut(Framed)) {
        while let Some(end) = memchr(b'\n', bytes) {
            if self.open.is_empty() {
                self.line(&bytes[..end.min(MAX_LINE)], End::LineFeed, each);
            } else {
                self.keep(&bytes[..end]);
                let open = std::mem::take(&mut self.open);
                self.line(&open, End::LineFeed, each);
            }
            bytes = &bytes[end + 1..];
        }
        self.keep(bytes);
    }

    pub fn finish(&mut self, each: &mut impl FnMut(Framed)) {
        let open = std::mem::take(&mut self.open);
        if !open.is_empty() {
            self.line(&open, End::File, each);
        }
        if !self.parts.is_empty() {
            each(Framed { text: &self.parts, number: self.lines, end: End::File });
        }
    }

    fn keep(&mut self, bytes: &[u8]) {
        self.open.extend_from_slice(&bytes[..bytes.len().min(MAX_LINE - self.open.len())]);
    }

    fn line(&mut self, bytes: &[u8], end: End, each: &mut impl FnMut(Framed)) {
        self.lines += 1;
        let mut end = if bytes.len() == MAX_LINE { End::Cut } else { end };
        let text = std::str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
        self.binary |= matches!(text, Cow::Owned(_)) || (self.lines == 1 && bytes.contains(&0));
        // A file that was truncated while its writer had it open starts with NUL bytes.
        let text = text.trim_end_matches('\r').trim_start_matches(['\0', '\u{feff}']);
        let opened = open_json(text);
        let (text, payload, more) = match &opened {
            Some((text, payload, more)) => (text.as_str(), *payload, *more),
            None => cri(text).map_or((text, 0, false), |(payload, more)| (text, payload, more)),
        };
        if opened.is_some() {
            end = End::LineFeed;
        }
        if self.parts.is_empty() && !more {
            return each(Framed { text, number: self.lines, end });
        }
        if self.parts.len() < MAX_LINE {
            self.parts += if self.parts.is_empty() { text } else { &text[payload..] };
        }
        if !more {
            let end = if self.parts.len() >= MAX_LINE { End::Cut } else { end };
            each(Framed { text: &std::mem::take(&mut self.parts), number: self.lines, end });
        }
    }
}

/// Parses a CRI line, `TIME stderr F text`. Returns the offset of the text and whether more fragments follow (`P`).
fn cri(text: &str) -> Option<(usize, bool)> {
    let bytes = text.as_bytes();
    if bytes.get(10) != Some(&b'T') {
        return None;
    }
    let space = memchr(b' ', bytes)?;
    match bytes.get(space..space + 10)? {
        b" stderr F " | b" stdout F " => Some((space + 10, false)),
        b" stderr P " | b" stdout P " => Some((space + 10, true)),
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

/// Converts a JSON envelope to the same collector's text format. The other two values are as in [`cri`].
pub(super) fn open_json(text: &str) -> Option<(String, usize, bool)> {
    let key = text.strip_prefix('{')?.trim_ascii_start().strip_prefix('"')?;
    // journald's keys come in any order, and none starts with a lower-case letter.
    if !key.starts_with("log\"") && !key.starts_with(|c: char| c == '_' || c.is_ascii_uppercase()) {
        return None;
    }
    let Envelope { log, time, message, microseconds, host, program, pid } = serde_json::from_str(text).ok()?;
    if let Some(log) = log {
        return Some(([time, " ", log.trim_end_matches(['\n', '\r'])].concat(), time.len() + 1, !log.ends_with('\n')));
    }
    let time = time::format(Axis::Wall, microseconds.parse().ok()?);
    Some((format!("{time}Z {host} {program}[{pid}]: {}", message?), 0, false))
}
