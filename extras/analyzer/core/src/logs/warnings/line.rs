//! Reads the level and the message of a line without knowing its format.

use crate::Level;
use crate::logs::fields::Fields;

/// The number of bytes searched for a level, which fits a collector's prefix, two timestamps and a thread name.
const MAX_HEAD: usize = 200;
/// An upper bound on the length of the timestamp and the thread id that precede Ceph's level.
const MAX_CEPH_HEAD: usize = 48;

/// The spellings of each level. The numbers are those of pino and bunyan. Levels below INFO count as INFO.
const LEVELS: [(Level, &[&str]); 4] = [
    (
        Level::Info,
        &["info", "inf", "i", "debug", "debu", "dbg", "d", "trace", "trc", "notice", "n", "information", "30"],
    ),
    (Level::Warning, &["warn", "warning", "wrn", "w", "40"]),
    // Erlang and syslog continue after a critical line. capnslog's `C` ends the process.
    (Level::Error, &["error", "erro", "err", "e", "severe", "crit", "critical", "dpanic", "50"]),
    (Level::Fatal, &["fatal", "fata", "ftl", "f", "c", "panic", "emer", "60"]),
];

const LEVEL_KEYS: [&str; 8] = ["level", "levelname", "loglevel", "@level", "s", "severity", "lvl", "log.level"];
const MESSAGE_KEYS: [&str; 4] = ["msg", "@message", "message", "log"];
const ERROR_KEYS: [&str; 6] = ["error", "err", "alarm", "reason", "exception", "attr"];

/// Returns the level that `line` states, and the text that holds its message.
pub(in crate::logs) fn find_level(line: &str) -> Option<(Level, &str)> {
    // This is most of a large etcd log.
    if line.starts_with("{\"level\":\"info\"") {
        return Some((Level::Info, line));
    }
    let bytes = line.as_bytes();
    let mut offset = 0;
    while offset < bytes.len().min(MAX_HEAD) {
        if bytes[offset..].starts_with(b"{\"") {
            let (_, name) = Fields::Json(&line[offset..]).find(|(key, _)| LEVEL_KEYS.contains(key))?;
            return Some((parse_level(name)?, &line[offset..]));
        }
        let length = bytes[offset..].iter().take_while(|byte| byte.is_ascii_alphabetic()).count();
        if length > 0 {
            let (before, rest) = line.split_at(offset);
            let (word, after) = rest.split_at(length);
            if is_delimited(before, word, after)
                && let Some(level) = parse_level(word)
            {
                return Some((level, after));
            }
        }
        offset += length.max(1);
    }

    // Ceph's levels are numbers, and a Rust panic has none.
    if let Some((head, message)) = line.split_once(" -1 ")
        && head.starts_with("20")
        && head.len() < MAX_CEPH_HEAD
    {
        return Some((Level::Error, message));
    }
    let panic_start = line.find("panicked at ")?;
    Some((Level::Error, &line[panic_start..]))
}

/// Returns the level that `word` spells, in either case.
pub(in crate::logs) fn parse_level(word: &str) -> Option<Level> {
    LEVELS.iter().find(|(_, names)| names.iter().any(|name| name.eq_ignore_ascii_case(word))).map(|&(level, _)| level)
}

/// Whether `word` is set off as a level is, rather than being part of a sentence or a name.
fn is_delimited(before: &str, word: &str, after: &str) -> bool {
    let is_upper = word.bytes().all(|byte| byte.is_ascii_uppercase());
    let starts_word = before.is_empty() || before.ends_with([' ', '\t']);
    let follows_time = || {
        let previous = before.split_whitespace().next_back().unwrap_or_default();
        starts_word && previous.starts_with(|c: char| c.is_ascii_digit()) && previous.matches(':').count() >= 2
    };
    let is_enclosed = before.ends_with(['[', '<', '|', '\t']) && after.starts_with([']', '>', '|', '\t']);
    if word.len() == 1 {
        let rest = after.trim_start_matches(|c: char| c.is_ascii_digit());
        let is_klog = starts_word && after.len() - rest.len() >= 4 && rest.as_bytes().get(3) == Some(&b':');
        let is_capnslog = starts_word && after.starts_with(" | ");
        let is_after_timestamp = after.starts_with(' ') && follows_time();
        return is_upper && (is_klog || is_capnslog || is_after_timestamp);
    }

    let is_name = before.ends_with(['_', '.', '/']) || after.starts_with(['_', '=', '.', '/']);
    let is_first = || before.is_empty() || before.trim_end().ends_with([':', '|']) || follows_time();
    let is_label = (after.starts_with([':', '\t']) || after.starts_with(" error:")) && starts_word && is_first();
    let is_prose = || before.contains(char::is_alphabetic) && !before.contains([':', '[', '|', '=', '\t']);
    let is_value = || ["level=", "level=\"", "lvl="].iter().any(|key| before.ends_with(key));
    if is_name {
        return false;
    }
    let is_upper_case_level = is_upper && !is_prose();
    is_upper_case_level || is_enclosed || is_label || is_value() || (after.starts_with(' ') && follows_time())
}

/// The message of a line.
#[derive(Clone, Copy)]
pub(super) struct Message<'a> {
    pub text: &'a str,
    /// The error, if that is a separate field. Otherwise empty.
    pub error: &'a str,
}

impl<'a> Message<'a> {
    pub fn new(text: &'a str) -> Self {
        Self { text, error: "" }
    }

    /// Returns the text, followed by any error.
    pub fn with_error(self) -> String {
        if self.error.is_empty() { self.text.to_owned() } else { [self.text, ": ", self.error].concat() }
    }
}

/// Returns the message in `text`.
pub(super) fn extract_message(text: &str) -> Message<'_> {
    let fields = if text.starts_with("{\"") {
        Fields::Json(text)
    } else if let Some(start) = text.find(" msg=") {
        Fields::Text(&text[start..])
    } else {
        return Message::new(without_decoration(text));
    };

    let mut message = Message::new(text);
    for (key, value) in fields {
        if MESSAGE_KEYS.contains(&key) {
            message.text = value;
        } else if ERROR_KEYS.contains(&key) {
            message.error = value;
        }
    }
    message
}

/// Skips timestamps, thread names, source locations and separators.
fn without_decoration(text: &str) -> &str {
    if let Some((_, rest)) = text.strip_prefix(" REPORT====").and_then(|time| time.split_once("===")) {
        return rest.trim_start();
    }

    let mut rest = text;
    if let Some((thread, after)) = rest.split_once("] - ")
        && thread.contains('@')
    {
        rest = after;
    }

    if let Some((journal_prefix, after)) = rest.split_once("]: ")
        && has_time_of_day(journal_prefix)
        && journal_prefix.split_whitespace().count() <= 5
    {
        rest = after;
    }

    loop {
        rest = rest.trim_start_matches([' ', '\t', ']', '>', '|', ':', '-']);
        let Some((word, after)) = rest.split_once([' ', '\t']) else { return rest };
        let is_location = [".go:", ".rs:", ".cc:", ".cpp:", ".h:"].iter().any(|suffix| word.contains(suffix));
        let is_number = !word.contains(|c: char| c.is_alphabetic() && c != 'T' && c != 'Z');
        let is_bracketed = word.starts_with('[') && word.ends_with(']');
        if !(is_location || is_number || is_bracketed) {
            return rest;
        }
        rest = after;
    }
}

/// Whether a line without a warning level still reports a failure.
pub(super) fn reports_failure(line: &str) -> bool {
    const WORDS: &[&str] = &[
        "fail",
        "error",
        "exception",
        "timed out",
        "cannot ",
        "can't ",
        "unable to",
        "could not",
        "couldn't",
        "refus",
        "rejected",
        "rejecting",
        "invalid",
        "mismatch",
        "not ready",
    ];
    contains_any(line, WORDS) || super::condition::find_in_message(line).is_some()
}

/// Whether a message is about replication or membership, rather than about a client or another subsystem.
pub(super) fn is_about_consensus(message: &str) -> bool {
    contains_any(
        message,
        &["raft", "peer", "leader", "quorum", "vote", "election", "member ", "snapshot", "heartbeat", "replic"],
    )
}

fn contains_any(text: &str, words: &[&str]) -> bool {
    let text = text.to_ascii_lowercase();
    words.iter().any(|word| text.contains(word))
}

/// Whether a line has a time of day near its start, as a log line in an unknown format does.
pub(super) fn has_time_of_day(line: &str) -> bool {
    line.as_bytes()
        .windows(8)
        .take(MAX_HEAD / 4)
        .any(|bytes| matches!(bytes, [_, b'0'..=b'9', b':', _, _, b':', b'0'..=b'5', b'0'..=b'9']))
}

/// Whether a line starts with the qualified name of a Java exception, or states why an Erlang process ended.
pub(super) fn is_exception(line: &str) -> bool {
    let name = line.trim_start_matches("Caused by: ").split(':').next().unwrap_or_default();
    let is_java = name.contains('.') && !name.contains(' ') && (name.ends_with("Exception") || name.ends_with("Error"));
    is_java || line.starts_with("** Reason for termination")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_and_message_are_read_in_any_layout() {
        for (line, expected) in [
            (r#"{"t":{"$date":"2031-01-02T03:04:05Z"},"s":"F","msg":"it broke"}"#, Level::Fatal),
            (r#"pod-1 | {"msg":"it broke","severity":"ERROR"}"#, Level::Error),
            (r#"time="2031-01-02T03:04:05Z" level=warning msg="it broke" id=4"#, Level::Warning),
            ("E0102 03:04:05.000006     931 server.go:61] it broke", Level::Error),
            ("2031-01-02 03:04:05.000006 C | it broke", Level::Fatal),
            ("2031-01-02T03:04:05Z|00012|raft|WARN|it broke", Level::Warning),
            ("2031.01.02 03:04:05.6 [ 47 ] {} <Error> it broke", Level::Error),
            ("2031-01-02 03:04:05.6 [warning] <0.51.0> it broke", Level::Warning),
            ("[INFO] it broke", Level::Info),
            ("Jan 02 03:04:05 oak etcd[7]: panic: it broke", Level::Fatal),
        ] {
            let (parsed_level, rest) = find_level(line).expect(line);
            assert_eq!((parsed_level, extract_message(rest).text), (expected, "it broke"), "{line}");
        }
    }

    #[test]
    fn words_in_prose_and_names_are_not_levels() {
        for line in [
            "I get this error:",
            "then a panic: why?",
            "ON_FATAL=1",
            "runtime/panic.go:12",
            "node C is down",
            "DO NOT PANIC yet",
        ] {
            assert_eq!(find_level(line), None, "{line}");
        }
    }
}
