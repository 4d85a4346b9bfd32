//! Matches a record against a server's table of message patterns.
//!
//! A pattern is a whole message with placeholders ("holes"). A hole captures the text up to the literal that follows
//! it.
//!
//! | hole | captures |
//! | --- | --- |
//! | `<me>`, `<peer>`, `<leader>` | a member's id or address; two holes of one name give both |
//! | `<my_name>`, `<peer_name>` | a display name |
//! | `<voters>`, `<roster>` | a list of members; a roster only associates ids, addresses and names |
//! | `<term>`, `<was>`, `<index>`, `<commit>`, `<got>`, `<needed>` | a number |
//! | `<took>`, `<error>`, `<cluster>` | a duration, a network error, the cluster's id |
//! | `<_>` | anything |

use std::borrow::Cow;

use memchr::memmem::Finder;

use super::detail::Detail;
use super::event::{Event, EventKind, Failure};
use super::record::{Layout, Record};
use super::servers::{self, Server};
use super::stamp;

/// The description of one kind of server.
pub(super) struct LogFormat {
    /// The format's display name.
    pub name: &'static str,
    pub layouts: &'static [Layout],
    /// The message patterns. The first matching row wins.
    pub patterns: &'static [PatternRow],
    /// Parses a reference to one member.
    pub parse_member: fn(&str) -> Member<'_>,
    /// Reads a list of members.
    pub parse_members: fn(&str) -> Vec<Member<'_>>,
    /// With default settings, the maximum time from a follower's timeout until a running but partitioned leader steps
    /// down.
    pub steps_down_within_us: i64,
    /// With default settings, the maximum time between the timeouts of two followers that lose their leader together.
    pub timeout_spread_us: i64,
    /// Whether a running leader logs the unresponsive followers just before it steps down.
    pub logs_silence: bool,
    /// The shortest leader stall that can cause an election with default settings.
    pub shortest_stall_us: i64,
    /// Whether a member logs every vote request that it receives.
    pub logs_vote_requests: bool,
    /// Whether followers log every leader change.
    pub followers_name_leaders: bool,
    /// Whether a leader logs leadership transfers, and transfers leadership on shutdown.
    pub logs_transfers: bool,
    /// The message to show if the logs contain no votes.
    pub no_votes_note: &'static str,
    /// The metric that shows the server's disk latency.
    pub disk_metric: &'static str,
    /// The additional rules for a server with its own consensus implementation.
    pub server: Option<&'static Server>,
}

/// A table row: the event type, the message pattern, and patterns for optional fields by key.
pub(super) type PatternRow = (EventKind, &'static str, &'static [(&'static str, &'static str)]);

/// The information that a line gives about one member. Any field may be empty.
#[derive(Default)]
pub(super) struct Member<'a> {
    pub id: Cow<'a, str>,
    pub address: Cow<'a, str>,
    pub name: &'a str,
    pub is_learner: bool,
}

impl<'a> Member<'a> {
    fn merge(&mut self, other: Member<'a>) {
        if !other.id.is_empty() {
            self.id = other.id;
        }
        if !other.address.is_empty() {
            self.address = other.address;
        }
        if !other.name.is_empty() {
            self.name = other.name;
        }
    }
}

/// A record that matched a pattern. Its member names are not interned yet.
pub(super) struct MatchedLine<'a> {
    pub event: Event,
    pub writer: Member<'a>,
    pub peer: Member<'a>,
    pub leader: Member<'a>,
    pub voters: Vec<Member<'a>>,
    pub roster: Vec<Member<'a>>,
    pub cluster: &'a str,
}

impl MatchedLine<'_> {
    fn new(event: Event) -> Self {
        Self {
            event,
            writer: Member::default(),
            peer: Member::default(),
            leader: Member::default(),
            voters: Vec::new(),
            roster: Vec::new(),
            cluster: "",
        }
    }
}

/// Log2 of the bucket count, chosen so that most irrelevant lines hash to an empty bucket.
const BUCKET_BITS: u32 = 8;

/// A reader with its compiled patterns.
pub(super) struct Table {
    pub format: &'static LogFormat,
    /// Each row's key and index, grouped by [`bucket_index`]. The [`lookup_key`] is computed from the start of the
    /// pattern, or from its second word if it starts with a hole.
    buckets: Vec<Vec<(u32, usize)>>,
    rows: Vec<Row>,
}

struct Row {
    kind: EventKind,
    message: Pattern,
    fields: Vec<(&'static str, Pattern)>,
}

struct Pattern {
    start: &'static str,
    /// Each hole's name and the literal that follows it.
    holes: Vec<(&'static str, Finder<'static>)>,
}

/// An upper bound on the number of holes in one pattern.
const MAX_HOLES: usize = 8;

impl Table {
    pub fn new(format: &'static LogFormat) -> Self {
        let mut buckets = vec![Vec::new(); 1 << BUCKET_BITS];
        let mut rows = Vec::new();
        for (index, &(kind, message, fields)) in format.patterns.iter().enumerate() {
            let first_literal = if message.starts_with('<') { after_first_word(message) } else { message };
            let key = lookup_key(first_literal);
            buckets[bucket_index(key)].push((key, index));

            let fields = fields.iter().map(|&(name, value)| (name, Pattern::new(value))).collect();
            rows.push(Row { kind, message: Pattern::new(message), fields });
        }
        Self { format, buckets, rows }
    }

    /// Matches `record` against the patterns, and extracts the values in its message and its fields.
    pub fn match_record<'a>(&self, record: &Record<'a>) -> Option<MatchedLine<'a>> {
        let (row, captures) = self.find_row(record.message)?;
        let mut matched = MatchedLine::new(Event::new(row.kind, record.stamp.at));
        matched.event.detail = Detail::from_message(row.kind, record.message);
        self.apply_captures(&mut matched, &row.message, captures);

        let mut fields = record.fields;
        let mut missing_fields = row.fields.len();
        while missing_fields > 0
            && let Some((name, value)) = fields.next()
        {
            let Some((_, pattern)) = row.fields.iter().find(|(wanted_name, _)| *wanted_name == name) else { continue };
            missing_fields -= 1;
            let value = if name == "error" { full_error_text(record.text, value) } else { value };
            if let Some(captures) = pattern.capture(value) {
                self.apply_captures(&mut matched, pattern, captures);
            }
        }
        servers::attribute_writer(record, &mut matched);
        Some(matched)
    }

    /// Returns the first row that matches `message`, and the text that each of its holes captures.
    fn find_row<'a>(&self, message: &'a str) -> Option<(&Row, [&'a str; MAX_HOLES])> {
        let mut best_match = None;
        let mut best_index = self.rows.len();
        // The first matching row wins, regardless of which word supplied its key.
        for key in [lookup_key(message), lookup_key(after_first_word(message))] {
            for &(row_key, index) in &self.buckets[bucket_index(key)] {
                if row_key == key
                    && index < best_index
                    && let Some(captures) = self.rows[index].message.capture(message)
                {
                    best_match = Some((&self.rows[index], captures));
                    best_index = index;
                    break;
                }
            }
        }
        best_match
    }

    /// Recognizes the "no leader" error that Consul, Nomad and etcd append to many different messages.
    pub fn no_leader_error<'a>(record: &Record<'a>) -> Option<MatchedLine<'a>> {
        let errors = ["No cluster leader", "etcdserver: no leader", "; no leader", "RAFT NO LEADER"];
        // Consul passes on the error of another datacenter.
        let reports_no_leader =
            !record.text.contains(" in DC") && errors.iter().any(|error| record.text.contains(error));
        if !reports_no_leader {
            return None;
        }
        Some(MatchedLine::new(Event::new(EventKind::NoLeader, record.stamp.at)))
    }

    fn apply_captures<'a>(&self, matched: &mut MatchedLine<'a>, pattern: &Pattern, captures: [&'a str; MAX_HOLES]) {
        let LogFormat { parse_member, parse_members, .. } = self.format;
        for (&(hole, _), text) in pattern.holes.iter().zip(captures) {
            match hole {
                "me" => matched.writer.merge(parse_member(text)),
                "peer" => matched.peer.merge(parse_member(text)),
                "leader" => matched.leader.merge(parse_member(text)),
                "my_name" => matched.writer.name = text,
                "peer_name" => matched.peer.name = text,
                "voters" => matched.voters = parse_members(text),
                "roster" => matched.roster = parse_members(text),
                "term" => matched.event.term = text.parse().ok(),
                "was" => matched.event.old_term = text.parse().ok(),
                "index" => matched.event.index = text.parse().ok(),
                "commit" => matched.event.commit = text.parse().ok(),
                "took" => matched.event.duration = stamp::parse_duration(text).unwrap_or(0),
                "got" => matched.event.votes_received = text.parse().unwrap_or(0),
                "needed" => matched.event.votes_needed = text.parse().unwrap_or(0),
                "error" if matched.event.failure == Failure::Other => {
                    matched.event.failure = Failure::classify(text);
                    matched.event.is_refused = matched.event.failure == Failure::Closed && text.contains("refused");
                }
                "error" => {}
                "cluster" => matched.cluster = text,
                other => debug_assert_eq!(other, "_", "a log pattern has an unknown placeholder"),
            }
        }
    }
}

impl Pattern {
    fn new(text: &'static str) -> Self {
        let mut parts = text.split('<');
        let start = parts.next().unwrap_or_default();
        let holes = parts.filter_map(|part| part.split_once('>')).map(|(hole, literal)| (hole, Finder::new(literal)));
        Self { start, holes: holes.collect() }
    }

    /// Returns the text captured by each hole, if all of `text` matches.
    fn capture<'a>(&self, text: &'a str) -> Option<[&'a str; MAX_HOLES]> {
        let mut rest = if self.start.is_empty() { text } else { text.strip_prefix(self.start)? };
        let mut captures = [""; MAX_HOLES];
        for ((_, literal), capture) in self.holes.iter().zip(&mut captures) {
            let end = if literal.needle().is_empty() { rest.len() } else { literal.find(rest.as_bytes())? };
            *capture = &rest[..end];
            rest = &rest[end + literal.needle().len()..];
        }
        rest.is_empty().then_some(captures)
    }
}

/// Returns `value`, or the rest of the line if a log viewer has dropped the quotes around that error.
fn full_error_text<'a>(line: &'a str, value: &'a str) -> &'a str {
    if !value.contains(' ')
        && let Some((_, rest)) = line.split_once(" error=")
        && rest.starts_with(value)
    {
        return rest;
    }
    value
}

/// Returns the text after the first word, or an empty string if that word is too long to be an id.
fn after_first_word(text: &str) -> &str {
    const MAX_FIRST_WORD: usize = 24;

    let space = text.bytes().take(MAX_FIRST_WORD).position(|byte| byte == b' ');
    space.map_or("", |space| &text[space + 1..])
}

/// Returns the first four bytes, which rule out nearly every row in one comparison.
fn lookup_key(text: &str) -> u32 {
    text.as_bytes().first_chunk().map_or(0, |&bytes| u32::from_le_bytes(bytes))
}

/// Fibonacci hashing (Knuth, volume 3, §6.4).
fn bucket_index(key: u32) -> usize {
    (key.wrapping_mul(0x9e37_79b9) >> (u32::BITS - BUCKET_BITS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logs::FORMATS;
    use crate::logs::fields::Fields;

    #[test]
    fn no_pattern_is_shadowed_by_another() {
        for format in FORMATS {
            let table = Table::new(format);
            for (row, (_, pattern, _)) in table.rows.iter().zip(format.patterns) {
                let literal = row.message.holes.iter().map(|(_, literal)| String::from_utf8_lossy(literal.needle()));
                let message = literal.fold(row.message.start.to_owned(), |text, literal| format!("{text}7{literal}"));
                let fields: String = row.fields.iter().map(|(key, _)| format!("{key}=7 ")).collect();
                let stamp = stamp::parse_field("2026-12-18T23:29:33Z").unwrap();
                let layout = format.layouts[0];
                let fields = Fields::Text(&fields);
                let matched =
                    table.match_record(&Record { layout, stamp, message: &message, fields, tag: "", text: "" });
                assert_eq!(matched.map(|matched| matched.event.kind), Some(row.kind), "{pattern}");
            }
        }
    }
}
