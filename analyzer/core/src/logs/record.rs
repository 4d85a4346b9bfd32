//! Parses a line into the collector's prefix, the timestamp, the message and the fields.
//!
//! This module handles logging libraries and collectors. Each server's pattern table interprets the messages.

use memchr::{memchr, memmem};

use super::fields::{Fields, cut};
use super::servers;
use super::stamp::{self, Stamp};
use crate::Timestamp;

/// The maximum length of a collector's prefix, which fits a namespace, a pod and a container.
pub(super) const MAX_PREFIX: usize = 200;
/// The maximum number of nested prefixes. `kubectl logs --prefix --timestamps` has two; a container's journal has
/// three.
const MAX_WRAPPINGS: usize = 4;
/// The maximum length of a month and a day, such as `févr. 17 `.
const MAX_DATE: usize = 12;

/// The logging library that wrote a line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// zap, as JSON or for the console.
    Zap,
    /// capnslog, and the accompanying `raft2026/12/18 22:53:38 INFO:` lines.
    Capnslog,
    /// go-hclog, as JSON or as text, and the `[INFO]` lines of its predecessor.
    Hclog,
    /// The JSON of a Quorumscope node.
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

/// Parses a line. `near` is the timestamp of an earlier line and supplies the year that journald omits.
pub(super) fn read(line: &str, near: Option<Timestamp>) -> Option<Record<'_>> {
    let (mut rest, mut tag, mut outer) = (line, "", None);
    for _ in 0..=MAX_WRAPPINGS {
        rest = rest.trim_ascii_start();
        if rest.starts_with('{') {
            return json(rest).map(|record| Record { tag, stamp: record.stamp.refined(outer), ..record });
        } else if let Some((stamp, after)) = stamp::leading(rest.strip_prefix("raft").unwrap_or(rest)) {
            if let Some(record) = servers::record(stamp, after, rest, tag) {
                return Some(Record { stamp: record.stamp.refined(outer), ..record });
            } else if let Some((layout, message, fields)) = text(after) {
                return Some(Record { layout, stamp: stamp.refined(outer), message, fields, tag, text: rest });
            }
            let stream = after.strip_prefix(" stderr ").or_else(|| after.strip_prefix(" stdout "));
            // A viewer may name its time zone. Such names are ambiguous, so the server's own timestamp counts.
            let zone = after.bytes().skip(1).take_while(u8::is_ascii_uppercase).count();
            if after.starts_with(' ')
                && (3..=4).contains(&zone)
                && (after[..=zone].ends_with('T') || after.starts_with(" UTC"))
            {
                rest = &after[zone + 1..];
                continue;
            }
            (outer, rest) = (Some(stamp), stream.and_then(|flagged| flagged.get(2..)).unwrap_or(after));
        } else if let Some(record) = servers::bracketed(rest, tag) {
            return Some(Record { stamp: record.stamp.refined(outer), ..record });
        } else if let Some((stamp, after)) = stamp::syslog(rest, near) {
            (outer, rest) = (stamp, after);
        } else if let Some(start) = start_of_record(rest) {
            (tag, rest) = (name_in(&rest[..start]), &rest[start..]);
        } else {
            return bare(rest, outer?);
        }
    }
    None
}

/// Whether a line that is truncated or that [`read`] rejects starts like a server's JSON record.
pub(super) fn begins_as_json(line: &str) -> bool {
    let Some(start) = memchr(b'{', line.as_bytes()).filter(|&start| start < MAX_PREFIX) else { return false };
    let rest = &line[start..];
    ["{\"level\":", "{\"@", "{\"time\":", "{\"log\":", "{\"_", "{\"t\":"]
        .iter()
        .any(|key| rest.starts_with(key) || key.starts_with(rest))
}

fn json(line: &str) -> Option<Record<'_>> {
    let (mut stamp, mut said) = (None, None);
    let mut rest = Fields::Json(line);
    let is_ours = || line.contains("\"target\":\"quorumscope");
    while let Some((key, value)) = rest.next() {
        match key {
            "ts" | "@timestamp" => stamp = stamp::field(value),
            "msg" => said = Some((Layout::Zap, value)),
            "@message" => said = Some((Layout::Hclog, value)),
            "time" if is_ours() => stamp = stamp::field(value),
            "message" if stamp.is_some() && is_ours() => said = Some((Layout::Tracing, value)),
            "t" if value.contains("\"$date\"") => return servers::mongodb_record(line, value),
            _ => continue,
        }
        if let (Some(stamp), Some((layout, message))) = (stamp, said) {
            // zap writes the fields last. A tool that sorts keys may put them anywhere.
            let fields =
                if line.starts_with("{\"level\"") && layout == Layout::Zap { rest } else { Fields::Json(line) };
            return Some(Record { layout, stamp, message, fields, tag: "", text: line });
        }
    }
    None
}

/// Parses the part of a text line that follows the timestamp.
fn text(after: &str) -> Option<(Layout, &str, Fields<'_>)> {
    match after.as_bytes() {
        [b'\t', ..] => {
            let (head, fields) = match memchr::memrchr(b'\t', after.as_bytes())? {
                tab if after[tab..].starts_with("\t{") => after.split_at(tab),
                _ => (after, ""),
            };
            Some((Layout::Zap, head.rsplit('\t').next()?, Fields::Json(fields)))
        }
        [b' ', _, b' ', b'|', b' ', ..] => Some((Layout::Capnslog, without_module(&after[5..]), Fields::Text(""))),
        [b' ', b'I', b'N', b'F', b'O', b':', b' ', message @ ..]
        | [b' ', b'W', b'A', b'R', b'N', b':', b' ', message @ ..] => {
            Some((Layout::Capnslog, &after[after.len() - message.len()..], Fields::Text("")))
        }
        [b' ', b'[', b'T' | b'D' | b'I' | b'W' | b'E', b'A'..=b'Z', ..] => {
            let said = without_module(cut(after, b']')?.1.trim_ascii_start());
            let colon = memchr(b'=', said.as_bytes()).and_then(|equals| said[..equals].rfind(':'));
            let (message, fields) = colon.map_or((said, ""), |colon| (&said[..colon], &said[colon + 1..]));
            Some((Layout::Hclog, message, Fields::Text(fields)))
        }
        _ => None,
    }
}

fn without_module(text: &str) -> &str {
    cut(text, b' ').filter(|(module, _)| module.ends_with(':')).map_or(text, |(_, message)| message)
}

/// Parses `host etcd[123]: message`. Under systemd, capnslog leaves the timestamp to the journal.
fn bare(rest: &str, stamp: Stamp) -> Option<Record<'_>> {
    let end = memmem::find(rest.as_bytes(), b"]: ")? + 1;
    let (tag, message) = (&rest[..end], &rest[end + 2..]);
    // So does Open vSwitch.
    if let Some(after) = message.strip_prefix("ovs").filter(|_| tag.contains(" ovsdb-server[")) {
        return servers::record(stamp, after, message, tag);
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
fn name_in(prefix: &str) -> &str {
    let is_clock = |bytes: &[u8]| matches!(bytes, [b'0'..=b'2', _, b':', _, _, b':', _, _, b' ']);
    let clock = prefix.as_bytes().windows(9).take(MAX_DATE).position(is_clock);
    let name = prefix[clock.map_or(0, |at| at + 9)..].trim_end_matches([' ', '\t', ':', '|']);
    // Ceph numbers the lines of a crash dump: `-7>`.
    if name.strip_suffix('>').is_some_and(|count| count.parse::<i32>().is_ok()) { "" } else { name }
}
