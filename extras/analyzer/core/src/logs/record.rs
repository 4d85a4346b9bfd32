//! Parses a line into the collector's prefix, the timestamp, the message and the fields.
//!
//! This module handles logging libraries and collectors. Each server's pattern table interprets the messages.

use memchr::{memchr, memmem};

use super::fields::{Fields, split_at_byte};
use super::servers;
use super::stamp::{self, Stamp};
use crate::Timestamp;

/// The maximum length of a collector's prefix, which fits a namespace, a pod and a container.
pub(super) const MAX_PREFIX: usize = 200;
/// The maximum number of nested prefixes. `kubectl logs --prefix --timestamps` has two; a container's journal has
/// three.
const MAX_NESTED_PREFIXES: usize = 4;
/// The maximum length of a month and a day, such as `févr. 17 `.
const MAX_DATE_LENGTH: usize = 12;
/// The length of a time of day and the space after it.
const CLOCK_LENGTH: usize = "hh:mm:ss ".len();

/// The logging library that wrote a line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// zap, as JSON or for the console.
    Zap,
    /// capnslog, and the accompanying `raft2026/12/18 22:53:38 INFO:` lines.
    Capnslog,
    /// go-hclog, as JSON or as text, and the `[INFO]` lines of its predecessor.
    Hclog,
    /// The JSON of a Quorumscope node, or the default text of `tracing_subscriber::fmt`.
    Tracing,
    /// MongoDB's JSON.
    Mongo,
    /// Open vSwitch's `vlog`.
    Vlog,
    /// log4j and logback, with the patterns that ZooKeeper and Kafka ship.
    Log4j,
    /// Ceph's own log, and its cluster log.
    Ceph,
    /// The logger of NATS.
    Nats,
    /// Erlang's logger, as RabbitMQ sets it up.
    Erlang,
}

/// One parsed line of a server's log.
pub(super) struct Record<'a> {
    pub layout: Layout,
    pub stamp: Stamp,
    pub message: &'a str,
    pub fields: Fields<'a>,
    /// The collector's name for the writer: `host etcd[123]`, `[pod/etcd-0/etcd]`. Often empty.
    pub tag: &'a str,
    /// The line without the collector's prefix.
    pub text: &'a str,
}

/// Parses a line. `reference_time` is the timestamp of an earlier line and supplies the year that journald omits.
pub(super) fn parse_record(line: &str, reference_time: Option<Timestamp>) -> Option<Record<'_>> {
    let mut rest = line;
    let mut tag = "";
    let mut collector_stamp = None;

    // Each iteration either finds the server's record or strips one prefix.
    for _ in 0..=MAX_NESTED_PREFIXES {
        rest = rest.trim_ascii_start();
        if rest.starts_with('{') {
            let record = parse_json(rest)?;
            return Some(Record { tag, stamp: record.stamp.refined_by(collector_stamp), ..record });
        }

        if let Some((stamp, after_stamp)) = stamp::parse_leading(rest.strip_prefix("raft").unwrap_or(rest)) {
            if let Some(record) = servers::parse_text_record(stamp, after_stamp, rest, tag) {
                return Some(Record { stamp: record.stamp.refined_by(collector_stamp), ..record });
            }
            if let Some((layout, message, fields)) = parse_text(after_stamp) {
                return Some(Record {
                    layout,
                    stamp: stamp.refined_by(collector_stamp),
                    message,
                    fields,
                    tag,
                    text: rest,
                });
            }
            if let Some(after_zone) = strip_zone_name(after_stamp) {
                // Zone names are ambiguous, so only the server's own timestamp counts.
                rest = after_zone;
            } else {
                collector_stamp = Some(stamp);
                rest = strip_stream_name(after_stamp).unwrap_or(after_stamp);
            }
        } else if let Some(record) = servers::parse_bracketed_record(rest, tag) {
            return Some(Record { stamp: record.stamp.refined_by(collector_stamp), ..record });
        } else if let Some((stamp, after_stamp)) = stamp::parse_syslog(rest, reference_time) {
            collector_stamp = stamp;
            rest = after_stamp;
        } else if let Some(start) = start_of_record(rest) {
            tag = tag_of_prefix(&rest[..start]);
            rest = &rest[start..];
        } else {
            return parse_journal_message(rest, collector_stamp?);
        }
    }
    None
}

/// Strips the name of a time zone, such as ` CEST`, which a log viewer may write after its timestamp.
fn strip_zone_name(text: &str) -> Option<&str> {
    let text = text.strip_prefix(' ')?;
    let length = text.bytes().take_while(u8::is_ascii_uppercase).count();
    let (name, rest) = text.split_at(length);
    let is_zone = (3..=4).contains(&length) && (name.ends_with('T') || name.starts_with("UTC"));
    is_zone.then_some(rest)
}

/// Strips the stream and the fragment flag of a container runtime's line, such as ` stderr F `.
fn strip_stream_name(text: &str) -> Option<&str> {
    let flag_and_line = text.strip_prefix(" stderr ").or_else(|| text.strip_prefix(" stdout "))?;
    flag_and_line.get("F ".len()..)
}

/// Whether a line that is truncated or that [`parse_record`] rejects starts like a server's JSON record.
pub(super) fn begins_as_json(line: &str) -> bool {
    const FIRST_KEYS: [&str; 6] = ["{\"level\":", "{\"@", "{\"time\":", "{\"log\":", "{\"_", "{\"t\":"];

    let Some(start) = memchr(b'{', line.as_bytes()) else { return false };
    let object = &line[start..];
    start < MAX_PREFIX && FIRST_KEYS.iter().any(|key| object.starts_with(key) || key.starts_with(object))
}

fn parse_json(line: &str) -> Option<Record<'_>> {
    let mut stamp = None;
    let mut layout_and_message = None;
    let mut rest = Fields::Json(line);
    let is_quorumscope = || line.contains("\"target\":\"quorumscope");
    while let Some((key, value)) = rest.next() {
        match key {
            "ts" | "@timestamp" => stamp = stamp::parse_field(value),
            "msg" => layout_and_message = Some((Layout::Zap, value)),
            "@message" => layout_and_message = Some((Layout::Hclog, value)),
            "time" if is_quorumscope() => stamp = stamp::parse_field(value),
            "message" if stamp.is_some() && is_quorumscope() => layout_and_message = Some((Layout::Tracing, value)),
            "t" if value.contains("\"$date\"") => return servers::mongodb_record(line, value),
            _ => continue,
        }
        if let (Some(stamp), Some((layout, message))) = (stamp, layout_and_message) {
            // zap writes the fields last. A tool that sorts keys may put them anywhere.
            let fields =
                if line.starts_with("{\"level\"") && layout == Layout::Zap { rest } else { Fields::Json(line) };
            return Some(Record { layout, stamp, message, fields, tag: "", text: line });
        }
    }
    None
}

/// Parses the part of a text line that follows the timestamp.
fn parse_text(after_stamp: &str) -> Option<(Layout, &str, Fields<'_>)> {
    match after_stamp.as_bytes() {
        [b'\t', ..] => {
            let (head, fields) = match memchr::memrchr(b'\t', after_stamp.as_bytes())? {
                tab if after_stamp[tab..].starts_with("\t{") => after_stamp.split_at(tab),
                _ => (after_stamp, ""),
            };
            Some((Layout::Zap, head.rsplit('\t').next()?, Fields::Json(fields)))
        }
        [b' ', _, b' ', b'|', b' ', ..] => {
            Some((Layout::Capnslog, without_module(&after_stamp[5..]), Fields::Text("")))
        }
        [b' ', b'I', b'N', b'F', b'O', b':', b' ', message @ ..]
        | [b' ', b'W', b'A', b'R', b'N', b':', b' ', message @ ..] => {
            Some((Layout::Capnslog, &after_stamp[after_stamp.len() - message.len()..], Fields::Text("")))
        }
        [b' ', b'[', b'T' | b'D' | b'I' | b'W' | b'E', b'A'..=b'Z', ..] => {
            let (_, after_level) = split_at_byte(after_stamp, b']')?;
            let body = without_module(after_level.trim_ascii_start());

            // The message ends at the last colon before the first field.
            let colon = memchr(b'=', body.as_bytes()).and_then(|equals| body[..equals].rfind(':'));
            let (message, fields) = match colon {
                Some(colon) => (&body[..colon], &body[colon + 1..]),
                None => (body, ""),
            };
            Some((Layout::Hclog, message, Fields::Text(fields)))
        }
        [b' ', b' ', b'I' | b'W', ..] | [b' ', b'E' | b'D', ..] => parse_tracing_text(after_stamp),
        _ => None,
    }
}

/// Parses `  INFO span{node=n1}: quorumscope_node::runtime::monitor: became leader term=2`. The spans are optional.
fn parse_tracing_text(after_stamp: &str) -> Option<(Layout, &str, Fields<'_>)> {
    let (level, _) = split_at_byte(after_stamp.trim_ascii_start(), b' ')?;
    if !matches!(level, "ERROR" | "WARN" | "INFO" | "DEBUG") {
        return None;
    }
    let target = memmem::find(after_stamp.as_bytes(), b" quorumscope_node::")?;
    let (_, body) = split_at_byte(&after_stamp[target + 1..], b' ')?;

    // The message ends at the last space before the first field.
    let space = memchr(b'=', body.as_bytes()).and_then(|equals| body[..equals].rfind(' '));
    let (message, fields) = body.split_at(space.unwrap_or(body.len()));
    Some((Layout::Tracing, message, Fields::Text(fields)))
}

fn without_module(text: &str) -> &str {
    match split_at_byte(text, b' ') {
        Some((module, message)) if module.ends_with(':') => message,
        _ => text,
    }
}

/// Parses `host etcd[123]: message`. Under systemd, capnslog leaves the timestamp to the journal.
fn parse_journal_message(rest: &str, stamp: Stamp) -> Option<Record<'_>> {
    let end = memmem::find(rest.as_bytes(), b"]: ")? + 1;
    let tag = &rest[..end];
    let message = &rest[end + 2..];
    // Open vSwitch also leaves the timestamp to the journal.
    if let Some(after) = message.strip_prefix("ovs")
        && tag.contains(" ovsdb-server[")
    {
        return servers::parse_text_record(stamp, after, message, tag);
    }
    let record = Record { layout: Layout::Capnslog, stamp, message, fields: Fields::Text(""), tag, text: message };
    tag.contains(" etcd[").then_some(record)
}

/// Returns the offset of the record after a prefix that names its writer.
fn start_of_record(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let breaks = memchr::memchr3_iter(b' ', b'\t', b':', &bytes[..bytes.len().min(MAX_PREFIX)]);
    breaks.map(|at| at + 1).find(|&at| match &bytes[at..] {
        [b'{', b'"', ..] => bytes[at.saturating_sub(2)] != b'"',
        [b'2', b'0', _, _, b'-' | b'/', ..] | [b'r', b'a', b'f', b't', b'2', b'0', ..] => true,
        _ => false,
    })
}

/// Strips the trailing separator from a prefix, and a leading time of day with its date in any language.
fn tag_of_prefix(prefix: &str) -> &str {
    let is_clock = |bytes: &[u8]| matches!(bytes, [b'0'..=b'2', _, b':', _, _, b':', _, _, b' ']);
    let start = match prefix.as_bytes().windows(CLOCK_LENGTH).take(MAX_DATE_LENGTH).position(is_clock) {
        Some(clock) => clock + CLOCK_LENGTH,
        None => 0,
    };
    let name = prefix[start..].trim_end_matches([' ', '\t', ':', '|']);

    // Ceph numbers the lines of a crash dump: `-7>`.
    let is_dump_counter = name.strip_suffix('>').is_some_and(|counter| counter.parse::<i32>().is_ok());
    if is_dump_counter { "" } else { name }
}
