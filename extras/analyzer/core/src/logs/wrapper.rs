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
use super::table::{MatchedLine, Table};
use super::{FORMATS, frame};
use crate::{Axis, Timestamp, time};

/// The layouts of the embeddable libraries, etcd-io/raft and hashicorp/raft.
const LIBRARIES: [Layout; 2] = [Layout::Zap, Layout::Hclog];
/// The maximum number of tokens skipped before a message. A container's journal with klog has ten.
const MAX_SKIPPED_TOKENS: usize = 16;
const TIME_KEYS: [&str; 6] = ["time", "ts", "timestamp", "@timestamp", "t", "date"];

/// A line with a timestamp.
pub(super) struct ParsedLine<'a> {
    /// `None` if neither the layout nor the message identifies the server.
    pub format: Option<usize>,
    pub record: Record<'a>,
    pub matched: Option<MatchedLine<'a>>,
    /// Whether the line needed this module, because `record` alone does not parse it this way.
    pub is_wrapped: bool,
}

/// The cleaned text of one record.
pub(super) struct RecordText {
    pub text: String,
    /// The text with its quoted message taken out of the wrapper, if it has one.
    unwrapped: OnceCell<Option<String>>,
    /// The text as JSON, if it is in MongoDB's old format.
    mongodb_json: OnceCell<Option<String>>,
}

/// Reads a line in the layout of a known server.
pub(super) fn parse_known_layout<'a>(
    tables: &[Table],
    line: &'a str,
    reference_time: Option<Timestamp>,
) -> Option<ParsedLine<'a>> {
    let record = record::parse_record(line, reference_time)?;
    let format = tables.iter().position(|table| table.format.layouts.contains(&record.layout))?;
    Some(ParsedLine { format: Some(format), matched: tables[format].match_record(&record), record, is_wrapped: false })
}

impl RecordText {
    pub fn new(text: &str) -> Self {
        Self { text: text.to_owned(), unwrapped: OnceCell::new(), mongodb_json: OnceCell::new() }
    }

    /// Parses the record, removing any wrapper.
    pub fn parse(&self, tables: &[Table], reference_time: Option<Timestamp>) -> Option<ParsedLine<'_>> {
        let plain_parse = parse_known_layout(tables, &self.text, reference_time);
        if plain_parse.as_ref().is_some_and(|parsed| !may_wrap_library(parsed)) {
            return plain_parse;
        }
        if let Some(json) = self.mongodb_json.get_or_init(|| mongodb_text::convert_to_json(&self.text)) {
            let parsed = parse_known_layout(tables, json, reference_time)?;
            return Some(ParsedLine { record: Record { text: &self.text, ..parsed.record }, ..parsed });
        }

        let wrapped_parse = match &plain_parse {
            Some(ParsedLine { record, .. }) if record.text.starts_with('{') => {
                match_message(tables, record, record.message, Some(record.fields))
            }
            _ => {
                let text = self.unwrapped.get_or_init(|| unwrap_message(&self.text)).as_deref().unwrap_or(&self.text);
                search_message(tables, text, &self.text, reference_time)
            }
        };

        let mut parsed = match wrapped_parse {
            Some(parsed) if parsed.format.is_some() || plain_parse.is_none() => {
                ParsedLine { is_wrapped: true, ..parsed }
            }
            _ => plain_parse?,
        };
        if parsed.matched.is_none() && parsed.format.is_some() {
            parsed.matched = Table::no_leader_error(&parsed.record);
        }
        Some(parsed)
    }
}

/// Whether a line in a known layout matched no pattern, but may contain the message of an embedded library.
fn may_wrap_library(parsed: &ParsedLine) -> bool {
    if parsed.matched.is_some() {
        return false;
    }
    let has_library_layout = library_formats().any(|library| parsed.format == Some(library));
    // NATS Streaming writes the messages of hashicorp/raft in the layout of NATS.
    has_library_layout || parsed.record.message.starts_with("STREAM: raft: ")
}

/// Returns the indexes of the libraries' formats.
fn library_formats() -> impl Iterator<Item = usize> {
    LIBRARIES.iter().filter_map(|layout| FORMATS.iter().position(|format| format.layouts.contains(layout)))
}

/// Rewrites a line with a quoted message as `writer | time message`, followed by a tab and the fields.
fn unwrap_message(text: &str) -> Option<String> {
    let is_word_start = |offset: &usize| *offset == 0 || text.as_bytes()[offset - 1] == b' ';
    let line = if let Some((line, _)) = frame::unwrap_json_envelope(text) {
        line
    } else if let Some(message_start) =
        ["msg=\"", "message=\""].iter().find_map(|key| text.find(key).filter(is_word_start))
    {
        // logfmt: the fields start at the first word with an equals sign.
        let first_equals = text[..message_start].find('=').unwrap_or(message_start);
        let fields_start = text[..first_equals].rfind(' ').map_or(0, |space| space + 1);
        let (prefix, fields) = text.split_at(fields_start);
        line_from_fields(prefix, Fields::Text(fields), fields)?
    } else if let Some((head, rest)) = text.split_once("] [\"") {
        // TiKV's layout: `[time] ["message"] [key=value]`.
        let (message, fields) = rest.split_once("\"]")?;
        format!("{head}] {}\t{}", unescape(message), fields.replace("] [", " ").trim_matches([' ', '[', ']']))
    } else {
        let (prefix, object) = text.split_at(text.find("{\"")?);
        line_from_fields(prefix, Fields::Json(object), object)?
    };
    Some(line.trim().to_owned())
}

/// Assembles a line from the writer, the time and the message among `fields`, whose source is `fields_text`.
fn line_from_fields(prefix: &str, fields: Fields, fields_text: &str) -> Option<String> {
    let message = first_value(fields, &LINE_KEYS)?;

    let is_bare_object = prefix.is_empty() && fields_text.starts_with('{');
    let writer = match first_value(fields, &WRITER_KEYS) {
        Some(name) if is_bare_object => name + " | ",
        _ => String::new(),
    };

    let mut time = first_value(fields, &TIME_KEYS).unwrap_or_default();
    if !time.contains(':')
        && let Some(stamp) = stamp::parse_field(&time)
    {
        time = format_utc(stamp.at);
    }

    let has_own_fields = record::parse_record(&message, None).is_some() || message.contains('=');
    let tail = if has_own_fields { "" } else { fields_text };
    Some(format!("{prefix}{writer}{time} {}\t{tail}", message.trim()))
}

/// Returns the unescaped value of the first of `keys` that is present, in either case.
fn first_value(fields: Fields, keys: &[&str]) -> Option<String> {
    for key in keys {
        let mut remaining_fields = fields;
        if let Some((_, value)) = remaining_fields.find(|(name, _)| name.eq_ignore_ascii_case(key)) {
            return Some(unescape(value));
        }
    }
    None
}

fn unescape(value: &str) -> String {
    serde_json::from_str(&format!("\"{value}\"")).unwrap_or_else(|_| value.to_owned())
}

fn format_utc(at: Timestamp) -> String {
    time::format(Axis::Wall, at) + "Z"
}

/// Skips prefix tokens in `text` until a message matches. `original` is the line to quote.
fn search_message<'a>(
    tables: &[Table],
    text: &'a str,
    original: &'a str,
    reference_time: Option<Timestamp>,
) -> Option<ParsedLine<'a>> {
    let mut rest = text;
    let mut tag = "";
    let mut stamp: Option<Stamp> = None;
    let mut has_time = false;
    let new_record = |stamp, tag, message| Record {
        layout: Layout::Zap,
        stamp,
        message,
        fields: Fields::Text(""),
        tag,
        text: original,
    };

    let mut unmatched_record = None;
    for _ in 0..MAX_SKIPPED_TOKENS {
        rest = rest.trim_start();

        // The rest may be a whole record of a known server.
        let may_be_record = has_time && rest.starts_with(['{', '2', 'r']);
        if may_be_record && let Some(mut parsed) = parse_known_layout(tables, rest, reference_time) {
            parsed.record.tag = tag;
            parsed.record.stamp = parsed.record.stamp.refined_by(stamp);
            if parsed.matched.is_some() {
                return Some(parsed);
            }
            unmatched_record = Some(parsed);
        }

        // The first timestamp has the writer either before or after it.
        if let Some((new_stamp, after_time)) = parse_any_time(rest, reference_time) {
            if !has_time {
                tag = tag_of_prefix(&text[..text.len() - rest.len()]);
            }
            if let Some(new_stamp) = new_stamp {
                stamp = Some(new_stamp.refined_by(stamp));
            }
            rest = after_time;
            if !has_time
                && tag.is_empty()
                && let Some((writer, after_writer)) = parse_writer(rest)
            {
                tag = writer;
                rest = after_writer;
            }
            has_time = true;
            continue;
        }

        // The message may be the rest, or the text in brackets.
        let bracket = rest.strip_prefix('[').and_then(|inside| inside.split_once(']'));
        if let Some(stamp) = stamp {
            let bracketed_rest = rest.strip_prefix('[').and_then(|inside| inside.strip_suffix(']'));
            let mut messages = [Some(rest), bracket.map(|(inside, _)| inside), bracketed_rest].into_iter().flatten();
            if let Some(parsed) =
                messages.find_map(|message| match_message(tables, &new_record(stamp, tag, ""), message, None))
            {
                return Some(parsed);
            }
        }

        // Otherwise skip one token.
        let (word, after) = rest.split_at(rest.find([' ', '\t']).unwrap_or(rest.len()));
        let level = word.split_once('[').filter(|(level, _)| is_level(level));
        rest = match (bracket, level) {
            // CockroachDB tags each of its many Raft groups like this. Their lines must not be merged into one
            // analysis.
            (Some((inside, _)), _) if inside.contains(",r") => break,
            (Some((_, after)), _) => after,
            (_, Some((level, _))) => &rest[level.len()..],
            _ if !word.is_empty() && (!has_time || after.starts_with('\t') || is_decoration(word)) => after,
            _ => break,
        };
    }

    if unmatched_record.is_some() {
        return unmatched_record;
    }
    Some(ParsedLine { format: None, record: new_record(stamp?, tag, rest), matched: None, is_wrapped: true })
}

/// Returns the text before a timestamp without its separator, unless it is only a level or the start of an object.
fn tag_of_prefix(prefix: &str) -> &str {
    let tag = prefix.trim_end_matches([' ', '\t', ':', '|']);
    if is_level(tag.trim_matches(['[', ']'])) || tag.starts_with("{\"") { "" } else { tag }
}

/// Matches `text` against the libraries' patterns, with or without trailing fields. `outer` supplies the time and tag.
fn match_message<'a>(
    tables: &[Table],
    outer: &Record<'a>,
    text: &'a str,
    fields: Option<Fields<'a>>,
) -> Option<ParsedLine<'a>> {
    // Try each offset at which the fields may start.
    let equals = text.find('=').filter(|&offset| !text[..offset].ends_with(']'));
    let first_field = equals.and_then(|equals| text[..equals].rfind(' '));
    let colon = equals.and_then(|equals| text[..equals].rfind(':'));
    for offset in [text.find('\t'), text.find(" {\""), colon, first_field].into_iter().flatten() {
        let message = text[..offset].trim_end();
        let tail = text[offset..].trim_start_matches([' ', '\t', ':']);
        let fields = if tail.starts_with('{') { Fields::Json(tail) } else { Fields::Text(tail) };
        if let Some(parsed) = match_libraries(tables, Record { message, fields, ..*outer }) {
            return Some(parsed);
        }
    }
    match_libraries(tables, Record { message: text, fields: fields.unwrap_or(Fields::Text("")), ..*outer })
}

fn match_libraries<'a>(tables: &[Table], record: Record<'a>) -> Option<ParsedLine<'a>> {
    for format in library_formats() {
        let Some(matched) = tables[format].match_record(&record) else { continue };
        // Every etcd-io/raft message starts with a node id. Without one, the message comes from another library.
        let kind = matched.event.kind;
        let lacks_id = matched.writer.id.is_empty() && kind.sets_role() && kind != EventKind::Stopping;
        if lacks_id && FORMATS[format].layouts.contains(&Layout::Zap) {
            continue;
        }
        return Some(ParsedLine { format: Some(format), record, matched: Some(matched), is_wrapped: true });
    }
    None
}

/// Parses the writer after a collector's timestamp: `host program[123]:`, `host program:`, or a separate column.
fn parse_writer(text: &str) -> Option<(&str, &str)> {
    let is_name = |word: &str| word.starts_with(char::is_alphanumeric) && !is_level(word) && !word.ends_with(':');
    if let Some((name, after)) = text.strip_prefix('\t').and_then(|rest| rest.split_once('\t')) {
        return (is_name(name) && !name.contains([' ', ':'])).then_some((name, after));
    }
    let (tag, after) = text.trim_start().split_once(": ")?;
    let is_writer = match tag.split_once(' ') {
        Some((host, program)) => is_name(host) && is_name(program) && !program.contains([' ', ':']),
        None => tag.ends_with(']') && is_name(tag),
    };
    is_writer.then_some((tag, after))
}

/// Parses a timestamp in any common format, optionally in brackets. `reference_time` supplies a missing year.
fn parse_any_time(text: &str, reference_time: Option<Timestamp>) -> Option<(Option<Stamp>, &str)> {
    let inside = text.strip_prefix('[').or(text.strip_prefix("raft")).unwrap_or(text);
    let (stamp, rest) = parse_iso_time(inside)
        .or_else(|| stamp::parse_syslog(inside, reference_time))
        .or_else(|| parse_klog_time(inside, reference_time))?;
    Some((stamp, rest.strip_prefix([']', ':']).unwrap_or(rest)))
}

/// Parses an ISO date and time, with Java's `,123` for milliseconds and a time zone after a space.
fn parse_iso_time(text: &str) -> Option<(Option<Stamp>, &str)> {
    let (mut stamp, mut rest) = stamp::parse_leading(text)?;
    let number = |digits: Option<&str>| digits?.parse::<u16>().ok().map(i64::from);
    if let Some(millis) = rest.strip_prefix(',').and_then(|rest| number(rest.get(..3))) {
        stamp.at += millis * MS;
        stamp.is_coarse = false;
        rest = &rest[",123".len()..];
    }

    if let Some(after_zone) = rest.strip_prefix(" UTC") {
        stamp.has_zone = true;
        rest = after_zone;
    } else if !stamp.has_zone
        && let Some(zone) = rest.strip_prefix(" +").or(rest.strip_prefix(" -"))
    {
        let length = if zone.as_bytes().get(2) == Some(&b':') { "hh:mm".len() } else { "hhmm".len() };
        if let Some(hours) = number(zone.get(..2))
            && let Some(minutes) = number(zone.get(length - 2..length))
        {
            let sign = if rest.starts_with(" +") { 1 } else { -1 };
            stamp.at -= sign * (hours * 60 + minutes) * 60 * SECOND;
            stamp.has_zone = true;
            rest = &zone[length..];
        }
    }
    Some((Some(stamp), rest))
}

/// Parses a klog timestamp such as `I0909 10:00:07.100123`.
pub(super) fn parse_klog_time(text: &str, reference_time: Option<Timestamp>) -> Option<(Option<Stamp>, &str)> {
    let (date, rest) = text.strip_prefix(['I', 'W', 'E', 'F'])?.split_at_checked("MMDD".len())?;
    let month = date.get(..2)?.parse().ok()?;
    let day = date.get(2..)?.parse().ok()?;
    stamp::parse_without_year(month, day, rest.strip_prefix(' ')?, reference_time)
}

pub(super) fn is_level(word: &str) -> bool {
    // A single letter or a number is a level only in certain positions.
    word.len() > 2 && super::warnings::line::parse_level(word).is_some()
}

/// Whether `word` is a log level, a module name, a process id, a source location or a separator.
fn is_decoration(word: &str) -> bool {
    let is_symbol_or_number = word.len() == 1 || word.bytes().all(|byte| byte.is_ascii_digit());
    is_symbol_or_number
        || is_level(word)
        || word.ends_with(':')
        || word.contains(".go:")
        || ["stderr", "stdout", "raft"].contains(&word)
}
