//! Matches a record against a server's table of sentences.
//!
//! A pattern is a whole message with holes. A hole takes the text up to the words that follow it.
//!
//! | hole | takes |
//! | --- | --- |
//! | `<me>`, `<peer>`, `<leader>` | a member's id or address; two holes of one name give both |
//! | `<my_name>`, `<peer_name>` | the name that people know |
//! | `<voters>`, `<roster>` | a list of members; a roster only tells who is who |
//! | `<term>`, `<was>`, `<index>`, `<commit>`, `<got>`, `<needed>` | a number |
//! | `<took>`, `<error>`, `<cluster>` | a duration, a network error, the cluster's id |
//! | `<_>` | anything |

use std::borrow::Cow;

use memchr::memmem::Finder;

use super::detail::Detail;
use super::event::{Event, Failure, What};
use super::record::{Layout, Record};
use super::servers::{self, Server};
use super::stamp;

/// The description of one kind of server.
pub(super) struct Reader {
    /// The format's name for people.
    pub format: &'static str,
    pub layouts: &'static [Layout],
    /// The first row that matches counts.
    pub sentences: &'static [Sentence],
    /// Reads the text that stands for one member.
    pub member: fn(&str) -> Member<'_>,
    /// Reads a list of members.
    pub members: fn(&str) -> Vec<Member<'_>>,
    /// By default, a leader that runs and is cut off steps down at most this long after a follower's timeout.
    pub steps_down_within_us: i64,
    /// A leader that runs logs which follower it has not heard just before it steps down.
    pub logs_silence: bool,
    /// With default settings, a shorter stall of the leader causes no election.
    pub shortest_stall_us: i64,
    /// Followers log each change of leader.
    pub followers_name_leaders: bool,
    /// A leader logs its handovers, and hands over when it is stopped.
    pub logs_handovers: bool,
    /// The sentence for logs that hold no vote.
    pub without_votes: &'static str,
    /// The place where the server shows the latency of its disk.
    pub disk_metric: &'static str,
    /// The rules of a server that has its own implementation of consensus.
    pub server: Option<&'static Server>,
}

/// A meaning, the pattern of the message, and patterns of fields by key. A field may be absent.
pub(super) type Sentence = (What, &'static str, &'static [(&'static str, &'static str)]);

/// A line's facts about one member. Each part may be empty.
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

/// A record with a meaning. Its members are still texts.
pub(super) struct Said<'a> {
    pub event: Event,
    pub me: Member<'a>,
    pub peer: Member<'a>,
    pub leader: Member<'a>,
    pub voters: Vec<Member<'a>>,
    pub roster: Vec<Member<'a>>,
    pub cluster: &'a str,
}

impl Said<'_> {
    fn new(event: Event) -> Self {
        let nobody = Member::default;
        Self {
            event,
            me: nobody(),
            peer: nobody(),
            leader: nobody(),
            voters: Vec::new(),
            roster: Vec::new(),
            cluster: "",
        }
    }
}

/// A table has two to the power of this many buckets, so that most routine lines meet an empty one.
const BUCKET_BITS: u32 = 8;

/// A reader with its patterns ready to match.
pub(super) struct Table {
    pub reader: &'static Reader,
    /// The rows' keys and places, by [`bucket`]. A row has the [`key`] of its first words, or of those after the first
    /// space if it begins with a hole.
    buckets: Vec<Vec<(u32, usize)>>,
    rows: Vec<Row>,
}

struct Row {
    what: What,
    message: Pattern,
    fields: Vec<(&'static str, Pattern)>,
}

struct Pattern {
    start: &'static str,
    /// Each hole, and the words after it.
    holes: Vec<(&'static str, Finder<'static>)>,
}

/// The holes of one pattern. The longest sentence has fewer.
const MAX_HOLES: usize = 8;

impl Table {
    pub fn new(reader: &'static Reader) -> Self {
        let words = |text: &'static str| if text.starts_with('<') { second_word(text) } else { text };
        let row = |&(what, message, fields): &Sentence| Row {
            what,
            message: Pattern::new(message),
            fields: fields.iter().map(|&(key, value)| (key, Pattern::new(value))).collect(),
        };
        let mut buckets = vec![Vec::new(); 1 << BUCKET_BITS];
        for (place, key) in reader.sentences.iter().map(|sentence| key(words(sentence.1))).enumerate() {
            buckets[bucket(key)].push((key, place));
        }
        Self { reader, buckets, rows: reader.sentences.iter().map(row).collect() }
    }

    pub fn read<'a>(&self, record: &Record<'a>) -> Option<Said<'a>> {
        let (mut found, mut before) = (None, self.rows.len());
        // The first row that fits counts, whichever word has its key.
        for key in [key(record.message), key(second_word(record.message))] {
            let mut rows = self.buckets[bucket(key)].iter().filter(|&&(known, place)| known == key && place < before);
            let fits = |&(_, place): &(u32, usize)| Some((place, self.rows[place].message.split(record.message)?));
            if let Some((place, texts)) = rows.find_map(fits) {
                (found, before) = (Some(texts), place);
            }
        }
        let (texts, row) = found.zip(self.rows.get(before))?;
        let mut said = Said::new(Event::new(row.what, record.stamp.at));
        said.event.detail = Detail::of(row.what, record.message);
        self.fill(&mut said, &row.message, texts);
        let (mut fields, mut wanted) = (record.fields, row.fields.len());
        while wanted > 0
            && let Some((key, value)) = fields.next()
        {
            if let Some((_, pattern)) = row.fields.iter().find(|(name, _)| *name == key) {
                wanted -= 1;
                if let Some(texts) = pattern.split(value) {
                    self.fill(&mut said, pattern, texts);
                }
            }
        }
        servers::sign(record, &mut said);
        Some(said)
    }

    /// Consul, Nomad and etcd add one error to many messages when they know no leader.
    pub fn complaint<'a>(record: &Record<'a>) -> Option<Said<'a>> {
        let errors = ["No cluster leader", "etcdserver: no leader", "; no leader", "RAFT NO LEADER"];
        let complains = errors.iter().any(|error| record.text.contains(error));
        complains.then(|| Said::new(Event::new(What::NoLeader, record.stamp.at)))
    }

    fn fill<'a>(&self, said: &mut Said<'a>, pattern: &Pattern, texts: [&'a str; MAX_HOLES]) {
        let Reader { member, members, .. } = self.reader;
        for (&(hole, _), text) in pattern.holes.iter().zip(texts) {
            match hole {
                "me" => said.me.add(member(text)),
                "peer" => said.peer.add(member(text)),
                "leader" => said.leader.add(member(text)),
                "my_name" => said.me.name = text,
                "peer_name" => said.peer.name = text,
                "voters" => said.voters = members(text),
                "roster" => said.roster = members(text),
                "term" => said.event.term = text.parse().ok(),
                "was" => said.event.was = text.parse().ok(),
                "index" => said.event.index = text.parse().ok(),
                "commit" => said.event.commit = text.parse().ok(),
                "took" => said.event.took = stamp::duration(text).unwrap_or(0),
                "got" => said.event.votes.0 = text.parse().unwrap_or(0),
                "needed" => said.event.votes.1 = text.parse().unwrap_or(0),
                "error" if said.event.failure == Failure::Other => {
                    said.event.failure = Failure::of(text);
                    said.event.refused = said.event.failure == Failure::Closed && text.contains("refused");
                }
                "error" => {}
                "cluster" => said.cluster = text,
                other => debug_assert_eq!(other, "_", "a table names an unknown hole"),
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

    /// The text in each hole, if all of `text` matches.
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

/// The first four bytes. They reject nearly every row with one comparison.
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
    fn every_row_matches_its_own_sentence_before_another_row_does() {
        for reader in READERS {
            let table = Table::new(reader);
            for (row, sentence) in table.rows.iter().zip(reader.sentences) {
                let words = row.message.holes.iter().map(|(_, words)| String::from_utf8_lossy(words.needle()));
                let message = words.fold(row.message.start.to_owned(), |text, words| format!("{text}7{words}"));
                let fields: String = row.fields.iter().map(|(key, _)| format!("{key}=7 ")).collect();
                let stamp = stamp::field("2026-12-18T23:29:33Z").unwrap();
                let (layout, fields) = (reader.layouts[0], Fields::Text(&fields));
                let said = table.read(&Record { layout, stamp, message: &message, fields, tag: "", text: "" });
                assert_eq!(said.map(|said| said.event.what), Some(row.what), "{}", sentence.1);
            }
        }
    }
}
