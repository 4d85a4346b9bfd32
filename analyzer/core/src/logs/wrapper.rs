//! Finds a Raft library's message in the log line of a program that embeds the library and has its own log format.
//!
//! `record` is the fast path for the layouts of known servers. This module handles the rest: `msg="…"`, brackets, klog,
//! source locations and collectors' JSON. It skips all tokens that are not part of a message.

use std::cell::OnceCell;

use super::event::EventKind;
use super::fields::Fields;
use super::paste::{LINE_KEYS, WRITER_KEYS};
use super::record::{self, Layout, Record};
use super::servers::mongodb_text;
use super::stamp::{self, MS, SECOND, Stamp};
use super::table::{Matched, Table};
use super::{READERS, frame};
use crate::{Axis, Timestamp, time};

/// The layouts of the embeddable libraries, etcd-io/raft and hashicorp/raft.
const LIBRARIES: [Layout; 2] = [Layout::Zap, Layout::Hclog];
/// The maximum number of tokens skipped before a message. A container's journal with klog has ten.
const MAX_SKIPPED: usize = 16;
const TIME_KEYS: [&str; 6] = ["time", "ts", "timestamp", "@timestamp", "t", "date"];

/// A line with a timestamp.
pub(super) struct Parsed<'a> {
    /// `None` if neither the layout nor the message identifies the server.
    pub reader: Option<usize>,
    pub record: Record<'a>,
    pub matched: Option<Matched<'a>>,
    /// Whether the line needed this module, because `record` alone does not parse it this way.
    pub wrapped: bool,
}

/// The cleaned text of one record.
pub(super) struct Piece {
    pub text: String,
    opened: OnceCell<Option<String>>,
    mongodb: OnceCell<Option<String>>,
}

/// Reads a line in the layout of a known server.
pub(super) fn plain<'a>(tables: &[Table], line: &'a str, near: Option<Timestamp>) -> Option<Parsed<'a>> {
    let record = record::read(line, near)?;
    let reader = tables.iter().position(|table| table.reader.layouts.contains(&record.layout))?;
    Some(Parsed { reader: Some(reader), matched: tables[reader].read(&record), record, wrapped: false })
}

impl Piece {
    pub fn new(text: &str) -> Self {
        Self { text: text.to_owned(), opened: OnceCell::new(), mongodb: OnceCell::new() }
    }

    /// Parses the record, removing any wrapper.
    pub fn parse(&self, tables: &[Table], near: Option<Timestamp>) -> Option<Parsed<'_>> {
        let first = plain(tables, &self.text, near);
        let is_library = |parsed: &Parsed| parsed.reader.is_some_and(|n| libraries().any(|library| library == n));
        // NATS Streaming writes the messages of hashicorp/raft in the layout of NATS.
        let is_embedded = |parsed: &Parsed| parsed.record.message.starts_with("STREAM: raft: ");
        if first.as_ref().is_some_and(|parsed| parsed.matched.is_some() || !(is_library(parsed) || is_embedded(parsed)))
        {
            return first;
        }
        if let Some(json) = self.mongodb.get_or_init(|| mongodb_text::as_json(&self.text)) {
            let parsed = plain(tables, json, near)?;
            return Some(Parsed { record: Record { text: &self.text, ..parsed.record }, ..parsed });
        }
        let found = match &first {
            Some(Parsed { record, .. }) if record.text.starts_with('{') => {
                match_message(tables, record, record.message, Some(record.fields))
            }
            _ => {
                let text = self.opened.get_or_init(|| open(&self.text)).as_deref().unwrap_or(&self.text);
                search(tables, text, &self.text, near)
            }
        };
        let tells = |parsed: &Parsed| parsed.reader.is_some() || first.is_none();
        let mut parsed = found.filter(tells).map(|parsed| Parsed { wrapped: true, ..parsed }).or(first)?;
        if parsed.matched.is_none() && parsed.reader.is_some() {
            parsed.matched = Table::no_leader_error(&parsed.record);
        }
        Some(parsed)
    }
}

fn libraries() -> impl Iterator<Item = usize> {
    LIBRARIES.iter().filter_map(|layout| READERS.iter().position(|reader| reader.layouts.contains(layout)))
}

/// Rewrites a line with a quoted message as `writer | time message`, followed by a tab and the fields.
fn open(text: &str) -> Option<String> {
    let unescaped = |value: &str| serde_json::from_str(&format!("\"{value}\"")).unwrap_or_else(|_| value.to_owned());
    let pick = |fields: Fields, keys: &[&str]| {
        let value = |key: &&str| { fields }.find(|(name, _)| name.eq_ignore_ascii_case(key)).map(|(_, value)| value);
        keys.iter().find_map(value).map(unescaped)
    };
    let join = |prefix: &str, fields: Fields, tail: &str| {
        let message = pick(fields, &LINE_KEYS)?;
        let writer = pick(fields, &WRITER_KEYS).filter(|_| prefix.is_empty() && tail.starts_with('{'));
        let writer = writer.map(|name| name + " | ").unwrap_or_default();
        let time = pick(fields, &TIME_KEYS).unwrap_or_default();
        let time = stamp::field(&time).filter(|_| !time.contains(':')).map_or(time, |at| format_utc(at.at));
        let whole = record::read(&message, None).is_some() || message.contains('=');
        Some(format!("{prefix}{writer}{time} {}\t{}", message.trim(), if whole { "" } else { tail }))
    };
    let is_key = |at: &usize| *at == 0 || text.as_bytes()[at - 1] == b' ';
    let opened = if let Some((opened, ..)) = frame::open_json(text) {
        opened
    } else if let Some(message) = ["msg=\"", "message=\""].iter().find_map(|key| text.find(key).filter(is_key)) {
        let equals = text[..message].find('=').unwrap_or(message);
        let (prefix, fields) = text.split_at(text[..equals].rfind(' ').map_or(0, |space| space + 1));
        join(prefix, Fields::Text(fields), fields)?
    } else if let Some((head, rest)) = text.split_once("] [\"") {
        let (message, fields) = rest.split_once("\"]")?;
        format!("{head}] {}\t{}", unescaped(message), fields.replace("] [", " ").trim_matches([' ', '[', ']']))
    } else {
        let (prefix, object) = text.split_at(text.find("{\"")?);
        join(prefix, Fields::Json(object), object)?
    };
    Some(opened.trim().to_owned())
}

fn format_utc(at: Timestamp) -> String {
    time::format(Axis::Wall, at) + "Z"
}

/// Skips prefix tokens in `text` until a message matches. `shown` is the line to quote.
fn search<'a>(tables: &[Table], text: &'a str, shown: &'a str, near: Option<Timestamp>) -> Option<Parsed<'a>> {
    let (mut rest, mut tag, mut stamp, mut timed) = (text, "", None::<Stamp>, false);
    let record = |stamp, tag, message| Record {
        layout: Layout::Zap,
        stamp,
        message,
        fields: Fields::Text(""),
        tag,
        text: shown,
    };
    let mut inner = None;
    for _ in 0..MAX_SKIPPED {
        rest = rest.trim_start();
        let whole = timed && rest.starts_with(['{', '2', 'r']);
        if let Some(mut found) = whole.then(|| plain(tables, rest, near)).flatten() {
            (found.record.tag, found.record.stamp) = (tag, found.record.stamp.refined(stamp));
            if found.matched.is_some() {
                return Some(found);
            }
            inner = Some(found);
        }
        if let Some((found, after)) = any_time(rest, near) {
            if !timed {
                tag = text[..text.len() - rest.len()].trim_end_matches([' ', '\t', ':', '|']);
                tag = if is_level(tag.trim_matches(['[', ']'])) || tag.starts_with("{\"") { "" } else { tag };
            }
            (stamp, rest) = (found.map(|found| found.refined(stamp)).or(stamp), after);
            if let Some((writer, after)) = writer(rest).filter(|_| !timed && tag.is_empty()) {
                (tag, rest) = (writer, after);
            }
            timed = true;
            continue;
        }
        let bracket = rest.strip_prefix('[').and_then(|inside| inside.split_once(']'));
        if let Some(stamp) = stamp {
            let whole = rest.strip_prefix('[').and_then(|inside| inside.strip_suffix(']'));
            let mut messages = [Some(rest), bracket.map(|(inside, _)| inside), whole].into_iter().flatten();
            if let Some(found) = messages.find_map(|said| match_message(tables, &record(stamp, tag, ""), said, None)) {
                return Some(found);
            }
        }
        let (word, after) = rest.split_at(rest.find([' ', '\t']).unwrap_or(rest.len()));
        let level = word.split_once('[').filter(|(level, _)| is_level(level));
        rest = match (bracket, level) {
            // CockroachDB tags each of its many Raft groups like this. Their lines must not be merged into one
            // analysis.
            (Some((inside, _)), _) if inside.contains(",r") => break,
            (Some((_, after)), _) => after,
            (_, Some((level, _))) => &rest[level.len()..],
            _ if !word.is_empty() && (!timed || after.starts_with('\t') || is_decoration(word)) => after,
            _ => break,
        };
    }
    inner.or_else(|| Some(Parsed { reader: None, record: record(stamp?, tag, rest), matched: None, wrapped: true }))
}

/// Matches `said` against the libraries' patterns, with or without trailing fields.
fn match_message<'a>(
    tables: &[Table],
    of: &Record<'a>,
    said: &'a str,
    fields: Option<Fields<'a>>,
) -> Option<Parsed<'a>> {
    let behind = |at: usize| {
        let tail = said[at..].trim_start_matches([' ', '\t', ':']);
        (said[..at].trim_end(), if tail.starts_with('{') { Fields::Json(tail) } else { Fields::Text(tail) })
    };
    let equals = said.find('=').filter(|&at| !said[..at].ends_with(']'));
    let first_field = equals.and_then(|equals| said[..equals].rfind(' '));
    let colon = equals.and_then(|equals| said[..equals].rfind(':'));
    let cuts = [said.find('\t'), said.find(" {\""), colon, first_field].into_iter().flatten().map(behind);
    let mut cuts = cuts.chain([(said, fields.unwrap_or(Fields::Text("")))]);
    cuts.find_map(|(message, fields)| {
        libraries().find_map(|reader| {
            let record = Record { message, fields, ..*of };
            let said = tables[reader].read(&record)?;
            // Every etcd-io/raft message starts with a node id. Without one, the message comes from another library.
            let unsigned =
                said.me.id.is_empty() && said.event.kind.sets_role() && said.event.kind != EventKind::Stopping;
            let other = unsigned && READERS[reader].layouts.contains(&Layout::Zap);
            (!other).then_some(Parsed { reader: Some(reader), record, matched: Some(said), wrapped: true })
        })
    })
}

/// Parses the writer after a collector's timestamp: `host program[123]:`, `host program:`, or a separate column.
fn writer(text: &str) -> Option<(&str, &str)> {
    let is_name = |word: &str| word.starts_with(char::is_alphanumeric) && !is_level(word) && !word.ends_with(':');
    if let Some((name, after)) = text.strip_prefix('\t').and_then(|rest| rest.split_once('\t')) {
        return (is_name(name) && !name.contains([' ', ':'])).then_some((name, after));
    }
    let (tag, after) = text.trim_start().split_once(": ")?;
    let named = match tag.split_once(' ') {
        Some((host, program)) => is_name(host) && is_name(program) && !program.contains([' ', ':']),
        None => tag.ends_with(']') && is_name(tag),
    };
    named.then_some((tag, after))
}

/// Parses a timestamp in any common format, optionally in brackets. `near` supplies a missing year.
fn any_time(text: &str, near: Option<Timestamp>) -> Option<(Option<Stamp>, &str)> {
    let inside = text.strip_prefix('[').or(text.strip_prefix("raft")).unwrap_or(text);
    let (stamp, rest) = dated(inside).or_else(|| stamp::syslog(inside, near)).or_else(|| klog(inside, near))?;
    Some((stamp, rest.strip_prefix([']', ':']).unwrap_or(rest)))
}

fn dated(text: &str) -> Option<(Option<Stamp>, &str)> {
    let (mut stamp, mut rest) = stamp::leading(text)?;
    let number = |digits: Option<&str>| digits?.parse::<u16>().ok().map(i64::from);
    if let Some(ms) = rest.strip_prefix(',').and_then(|rest| number(rest.get(..3))) {
        (stamp.at, stamp.coarse, rest) = (stamp.at + ms * MS, false, &rest[4..]);
    }
    if let Some(after) = rest.strip_prefix(" UTC") {
        (stamp.zoned, rest) = (true, after);
    } else if let Some(zone) = rest.strip_prefix(" +").or(rest.strip_prefix(" -")).filter(|_| !stamp.zoned) {
        let end = if zone.as_bytes().get(2) == Some(&b':') { 5 } else { 4 };
        if let (Some(hours), Some(minutes)) = (number(zone.get(..2)), number(zone.get(end - 2..end))) {
            let sign = if rest.starts_with(" +") { 1 } else { -1 };
            (stamp.at, stamp.zoned, rest) =
                (stamp.at - sign * (hours * 60 + minutes) * 60 * SECOND, true, &zone[end..]);
        }
    }
    Some((Some(stamp), rest))
}

/// Parses a klog timestamp such as `I0909 10:00:07.100123`.
pub(super) fn klog(text: &str, near: Option<Timestamp>) -> Option<(Option<Stamp>, &str)> {
    let (day, rest) = text.strip_prefix(['I', 'W', 'E', 'F'])?.split_at_checked(4)?;
    stamp::without_year(day.get(..2)?.parse().ok()?, day.get(2..)?.parse().ok()?, rest.strip_prefix(' ')?, near)
}

pub(super) fn is_level(word: &str) -> bool {
    // A single letter or a number is a level only in certain positions.
    word.len() > 2 && super::warnings::line::named(word).is_some()
}

/// Whether `word` is a log level, a module name, a process id, a source location or a separator.
fn is_decoration(word: &str) -> bool {
    let is_sign = word.len() == 1 || word.bytes().all(|byte| byte.is_ascii_digit());
    is_sign
        || is_level(word)
        || word.ends_with(':')
        || word.contains(".go:")
        || ["stderr", "stdout", "raft"].contains(&word)
}
