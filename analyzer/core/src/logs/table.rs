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
    pub format: &'static str,
    pub layouts: &'static [Layout],
    /// The message patterns. The first matching row wins.
    pub patterns: &'static [PatternRow],
    /// Parses a reference to one member.
    pub member: fn(&str) -> Member<'_>,
    /// Reads a list of members.
    pub members: fn(&str) -> Vec<Member<'_>>,
    /// With default settings, the maximum time from a follower's timeout until a running but partitioned leader steps
    /// down.
    pub steps_down_within_us: i64,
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
    pub without_votes: &'static str,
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
    pub learner: bool,
}

impl<'a> Member<'a> {
    fn add(&mut self, other: Member<'a>) {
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
pub(super) struct Matched<'a> {
    pub event: Event,
    pub me: Member<'a>,
    pub peer: Member<'a>,
    pub leader: Member<'a>,
    pub voters: Vec<Member<'a>>,
    pub roster: Vec<Member<'a>>,
    pub cluster: &'a str,
}

impl Matched<'_> {
    fn new(event: Event) -> Self {
        Self {
            event,
            me: Member::default(),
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
    pub reader: &'static LogFormat,
    /// Each row's key and index, grouped by [`bucket`]. The [`key`] is computed from the start of the pattern, or from
    /// its second word if it starts with a hole.
    buckets: Vec<Vec<(u32, usize)>>,
    rows: Vec<Row>,
}

struct Row {
    what: EventKind,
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
    pub fn new(reader: &'static LogFormat) -> Self {
        let words = |text: &'static str| if text.starts_with('<') { second_word(text) } else { text };
        let row = |&(kind, message, fields): &PatternRow| Row {
            what: kind,
            message: Pattern::new(message),
            fields: fields.iter().map(|&(key, value)| (key, Pattern::new(value))).collect(),
        };
        let mut buckets = vec![Vec::new(); 1 << BUCKET_BITS];
        for (place, key) in reader.patterns.iter().map(|sentence| key(words(sentence.1))).enumerate() {
            buckets[bucket(key)].push((key, place));
        }
        Self { reader, buckets, rows: reader.patterns.iter().map(row).collect() }
    }

    pub fn read<'a>(&self, record: &Record<'a>) -> Option<Matched<'a>> {
        let (mut found, mut before) = (None, self.rows.len());
        // The first matching row wins, regardless of which word supplied its key.
        for key in [key(record.message), key(second_word(record.message))] {
            let mut rows = self.buckets[bucket(key)].iter().filter(|&&(known, place)| known == key && place < before);
            let fits = |&(_, place): &(u32, usize)| Some((place, self.rows[place].message.split(record.message)?));
            if let Some((place, texts)) = rows.find_map(fits) {
                (found, before) = (Some(texts), place);
            }
        }
        let (texts, row) = found.zip(self.rows.get(before))?;
        let mut matched = Matched::new(Event::new(row.what, record.stamp.at));
        matched.event.detail = Detail::of(row.what, record.message);
        self.fill(&mut matched, &row.message, texts);
        let (mut fields, mut wanted) = (record.fields, row.fields.len());
        while wanted > 0
            && let Some((key, value)) = fields.next()
        {
            if let Some((_, pattern)) = row.fields.iter().find(|(name, _)| *name == key) {
                wanted -= 1;
                // A log viewer may drop the quotes around an error.
                let unquoted =
                    || record.text.split_once(" error=").map(|(_, rest)| rest).filter(|rest| rest.starts_with(value));
                let value = if key == "error" && !value.contains(' ') { unquoted().unwrap_or(value) } else { value };
                if let Some(texts) = pattern.split(value) {
                    self.fill(&mut matched, pattern, texts);
                }
            }
        }
        servers::attribute_writer(record, &mut matched);
        Some(matched)
    }

    /// Recognizes the "no leader" error that Consul, Nomad and etcd append to many different messages.
    pub fn no_leader_error<'a>(record: &Record<'a>) -> Option<Matched<'a>> {
        let errors = ["No cluster leader", "etcdserver: no leader", "; no leader", "RAFT NO LEADER"];
        // Consul passes on the error of another datacenter.
        let complains = !record.text.contains(" in DC") && errors.iter().any(|error| record.text.contains(error));
        complains.then(|| Matched::new(Event::new(EventKind::NoLeader, record.stamp.at)))
    }

    fn fill<'a>(&self, matched: &mut Matched<'a>, pattern: &Pattern, texts: [&'a str; MAX_HOLES]) {
        let LogFormat { member, members, .. } = self.reader;
        for (&(hole, _), text) in pattern.holes.iter().zip(texts) {
            match hole {
                "me" => matched.me.add(member(text)),
                "peer" => matched.peer.add(member(text)),
                "leader" => matched.leader.add(member(text)),
                "my_name" => matched.me.name = text,
                "peer_name" => matched.peer.name = text,
                "voters" => matched.voters = members(text),
                "roster" => matched.roster = members(text),
                "term" => matched.event.term = text.parse().ok(),
                "was" => matched.event.old_term = text.parse().ok(),
                "index" => matched.event.index = text.parse().ok(),
                "commit" => matched.event.commit = text.parse().ok(),
                "took" => matched.event.duration = stamp::duration(text).unwrap_or(0),
                "got" => matched.event.votes.0 = text.parse().unwrap_or(0),
                "needed" => matched.event.votes.1 = text.parse().unwrap_or(0),
                "error" if matched.event.failure == Failure::Other => {
                    matched.event.failure = Failure::of(text);
                    matched.event.refused = matched.event.failure == Failure::Closed && text.contains("refused");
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
        let holes = parts.filter_map(|part| part.split_once('>')).map(|(hole, words)| (hole, Finder::new(words)));
        Self { start, holes: holes.collect() }
    }

    /// Returns the text captured by each hole, if all of `text` matches.
    fn split<'a>(&self, text: &'a str) -> Option<[&'a str; MAX_HOLES]> {
        let mut rest = if self.start.is_empty() { text } else { text.strip_prefix(self.start)? };
        let mut texts = [""; MAX_HOLES];
        for ((_, words), taken) in self.holes.iter().zip(&mut texts) {
            let end = if words.needle().is_empty() { rest.len() } else { words.find(rest.as_bytes())? };
            (*taken, rest) = (&rest[..end], &rest[end + words.needle().len()..]);
        }
        rest.is_empty().then_some(texts)
    }
}

fn second_word(text: &str) -> &str {
    text.bytes().take(24).position(|byte| byte == b' ').map_or("", |space| &text[space + 1..])
}

/// Returns the first four bytes, which rule out nearly every row in one comparison.
fn key(text: &str) -> u32 {
    text.as_bytes().first_chunk().map_or(0, |&bytes| u32::from_le_bytes(bytes))
}

/// Fibonacci hashing (Knuth, volume 3, §6.4).
fn bucket(key: u32) -> usize {
    (key.wrapping_mul(0x9e37_79b9) >> (u32::BITS - BUCKET_BITS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logs::READERS;
    use crate::logs::fields::Fields;

    #[test]
    fn no_pattern_is_shadowed_by_another() {
        for reader in READERS {
            let table = Table::new(reader);
            for (row, sentence) in table.rows.iter().zip(reader.patterns) {
                let words = row.message.holes.iter().map(|(_, words)| String::from_utf8_lossy(words.needle()));
                let message = words.fold(row.message.start.to_owned(), |text, words| format!("{text}7{words}"));
                let fields: String = row.fields.iter().map(|(key, _)| format!("{key}=7 ")).collect();
                let stamp = stamp::field("2026-12-18T23:29:33Z").unwrap();
                let (layout, fields) = (reader.layouts[0], Fields::Text(&fields));
                let matched = table.read(&Record { layout, stamp, message: &message, fields, tag: "", text: "" });
                assert_eq!(matched.map(|matched| matched.event.kind), Some(row.what), "{}", sentence.1);
            }
        }
    }
}
