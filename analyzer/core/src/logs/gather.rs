//! Collects the events of all files in bounded memory.
//!
//! Similar lines are merged as they arrive. If there are still too many events, the oldest low-priority ones are
//! dropped.

use std::collections::{BTreeMap, BTreeSet};

use super::event::{Event, EventKind, Failure, MemberIndex, Priority, UNKNOWN_WRITER, is_unroutable};
use super::record::Record;
use super::stamp::SECOND;
use super::table::{Matched, Member};
use super::warnings::Warnings;
use crate::Timestamp;

/// The maximum number of stored events: a few thousand elections, in about 40 MB.
const MAX_EVENTS: usize = 60_000;
/// The maximum quoted length of a line, in bytes. The longest line that serves as evidence fits.
pub(super) const MAX_QUOTE: usize = 420;
/// The maximum number of ids, addresses and names. Enough for a cluster that replaces a member daily for a year.
const MAX_NAMES: usize = 2000;
/// The maximum length of a name, which fits a Kubernetes host name with its port.
const MAX_NAME: usize = 200;
/// The maximum number of sources. There is one per file, or one per process start in a systemd journal.
const MAX_SOURCES: usize = 4000;
/// The maximum number of members per source or line. Real clusters have at most seven voters.
pub(super) const MAX_MEMBERS: usize = 64;
/// The maximum number of events per source that can still absorb similar lines: a few event types per peer.
const MAX_OPEN: usize = 32;
/// The tolerated backward step in time, due to threads and coarse timestamps. A larger step starts a new source.
pub(super) const MAX_DISORDER: i64 = 2 * SECOND;
/// A run of lines in one file, with one tag and one reader, whose time does not jump back.
#[derive(Default)]
pub(super) struct Source {
    pub file: usize,
    pub tag: String,
    /// The index of its section, in a file that concatenates several members' logs.
    pub section: usize,
    pub reader: usize,
    pub first: Timestamp,
    pub last: Timestamp,
    pub lines: u64,
    /// Whether the consensus library is seen to log at level INFO.
    pub has_info: bool,
    /// Whether any line lacks a time zone.
    pub zoneless: bool,
    /// The writers named by the lines, in order of first appearance.
    pub writers: Vec<MemberIndex>,
    /// The writer of the latest line that names one.
    pub writer: Option<MemberIndex>,
    /// The members that this source refers to as peers, which therefore cannot be its writer.
    pub peers: BTreeSet<MemberIndex>,
    /// Every id and address that the lines mention.
    pub mentions: BTreeSet<MemberIndex>,
    /// The writer's display name.
    pub name: Option<MemberIndex>,
    pub cluster: Option<MemberIndex>,
    /// The preceding source, if this one was started by a backward jump in time.
    pub continues: Option<usize>,
    /// The number of lines that are older than the end of the `continues` source.
    pub behind: u64,
    /// The first member that joined after a start.
    pub first_joined: Option<MemberIndex>,
    started: bool,
    /// Indexes of the events that can still absorb similar lines.
    open: Vec<usize>,
}

/// The interned ids, addresses and names of members, and the associations between them.
#[derive(Default)]
pub(super) struct Names {
    pub texts: Vec<String>,
    indexes: BTreeMap<String, MemberIndex>,
    /// When an address was first seen with an id.
    pub addresses: BTreeMap<(MemberIndex, MemberIndex), Timestamp>,
    /// The display name of each id or address.
    pub labels: BTreeMap<MemberIndex, MemberIndex>,
}

impl Names {
    fn index(&mut self, text: &str) -> Option<MemberIndex> {
        if text.is_empty() || text.len() > MAX_NAME {
            return None;
        }
        self.indexes.get(text).copied().or_else(|| {
            (self.texts.len() < MAX_NAMES).then(|| {
                self.indexes.insert(text.to_owned(), self.texts.len());
                self.texts.push(text.to_owned());
                self.texts.len() - 1
            })
        })
    }

    /// Records a member's id, address and name. Returns the index of its id, or else of its address.
    fn learn(&mut self, member: &Member, at: Timestamp, source: &mut Source) -> Option<MemberIndex> {
        let (id, address) = (self.index(&member.id), self.index(&member.address));
        let who = id.or(address)?;
        if let (Some(id), Some(address)) = (id, address)
            && self.addresses.len() < MAX_NAMES
        {
            let first = self.addresses.entry((address, id)).or_insert(at);
            *first = at.min(*first);
        }
        if let Some(name) = self.index(member.name) {
            self.labels.insert(who, name);
        }
        if source.mentions.len() < 2 * MAX_MEMBERS {
            source.mentions.extend(id.into_iter().chain(address));
        }
        Some(who)
    }
}

/// Everything collected from the input.
#[derive(Default)]
pub(super) struct Collector {
    pub sources: Vec<Source>,
    pub events: Vec<Event>,
    pub names: Names,
    pub warnings: Warnings,
    /// For each [`Priority`], the time up to which its events were dropped.
    pub horizons: [Option<Timestamp>; 3],
    /// Whether lines were dropped because there were too many sources.
    pub crowded: bool,
    /// The section of the next record.
    pub section: usize,
    /// The latest source of each tag in the current file.
    tags: Vec<usize>,
}

impl Collector {
    pub fn begin_file(&mut self) {
        self.tags.clear();
    }

    /// Adds one record, and its event if it matched a pattern. Returns the index of its source.
    pub fn add(
        &mut self,
        file: usize,
        number: u64,
        reader: usize,
        record: &Record,
        matched: Option<Matched>,
    ) -> Option<usize> {
        let known = self.sources.len();
        let Some(index) = self.source(file, reader, record) else {
            self.crowded = true;
            return None;
        };
        if let Some(before) = self.sources[index].continues.filter(|_| index == known) {
            let took = self.sources[before].last - record.stamp.at;
            self.keep(
                Event { duration: took, source: index, number, ..Event::new(EventKind::ClockJump, record.stamp.at) },
                record,
            );
        }
        let behind =
            self.sources[index].continues.is_some_and(|n| record.stamp.at < self.sources[n].last - MAX_DISORDER);
        let source = &mut self.sources[index];
        source.behind += u64::from(behind);
        // A line with one-second resolution must not sort before the preceding line of the same second.
        let at = if record.stamp.coarse {
            source.last.clamp(record.stamp.at, record.stamp.at + SECOND - 1)
        } else {
            record.stamp.at
        };
        (source.first, source.last) = (source.first.min(at), source.last.max(at));
        source.lines += 1;
        source.zoneless |= !record.stamp.zoned;
        if let Some(matched) = matched {
            let event =
                Event { at, last: at, coarse: record.stamp.coarse, source: index, number, ..self.name(index, matched) };
            if !matches!(event.kind, EventKind::Names | EventKind::Joined) && !self.merge(&event, record.text) {
                self.keep(event, record);
            }
        }
        Some(index)
    }

    fn source(&mut self, file: usize, reader: usize, record: &Record) -> Option<usize> {
        let (at, tag) = (record.stamp.at, record.tag);
        // Most tags are empty, and `memcmp` is slow on empty strings.
        let same = |other: &str| if tag.is_empty() { other.is_empty() } else { other == tag };
        let section = self.section;
        let fits = |source: &Source| (source.reader, source.section) == (reader, section) && same(&source.tag);
        let found = self.tags.iter().rposition(|&n| fits(&self.sources[n]));
        let current = found.map(|position| self.tags[position]);
        if current.is_some_and(|n| at >= self.sources[n].last - MAX_DISORDER) {
            return current;
        }
        if self.sources.len() == MAX_SOURCES {
            return None;
        }
        // Bound the list to keep the search short. An evicted tag starts a new source when it reappears.
        if let Some(position) = found.or((self.tags.len() == MAX_MEMBERS).then_some(0)) {
            self.tags.remove(position);
        }
        self.tags.push(self.sources.len());
        let tag = tag[..tag.floor_char_boundary(MAX_NAME)].to_owned();
        self.sources.push(Source {
            file,
            tag,
            section,
            reader,
            first: at,
            last: at,
            continues: current,
            ..Source::default()
        });
        Some(self.sources.len() - 1)
    }

    /// Converts a matched line to an event by interning its member names.
    fn name(&mut self, index: usize, matched: Matched) -> Event {
        let (source, names, mut event) = (&mut self.sources[index], &mut self.names, matched.event);
        if let Some(me) = names.learn(&matched.me, event.at, source) {
            event.signed = true;
            // hashicorp/raft logs its address in one line and its id in the next, and possibly never both together.
            if let [address] = source.writers[..]
                && names.texts[address].contains(':')
                && !names.texts[me].contains(':')
                && names.addresses.len() < MAX_NAMES
                && names.addresses.range((address, 0)..=(address, MemberIndex::MAX)).next().is_none()
            {
                names.addresses.insert((address, me), event.at);
            }
            if source.writer.replace(me) != Some(me) {
                source.open.clear();
                if !source.writers.contains(&me) && source.writers.len() < MAX_MEMBERS {
                    source.writers.push(me);
                }
            }
        } else if let Some(name) = names.index(matched.me.name) {
            source.name = Some(name);
        }
        event.me = source.writer.unwrap_or(UNKNOWN_WRITER);
        event.peer = names.learn(&matched.peer, event.at, source);
        event.leader = names.learn(&matched.leader, event.at, source);
        source.started |= event.kind == EventKind::Started;
        if event.kind == EventKind::Joined && source.started {
            source.first_joined = source.first_joined.or(event.peer);
        }
        // For these events `peer` may be the writer: a member votes for itself and appears in member lists.
        let other = !matches!(
            event.kind,
            EventKind::GotVote | EventKind::Added | EventKind::Removed | EventKind::Follows | EventKind::Joined
        ) && event.kind != EventKind::GotPreVote;
        if other && source.peers.len() < 2 * MAX_MEMBERS {
            source
                .peers
                .extend(event.peer.into_iter().chain(event.leader.filter(|_| event.kind == EventKind::TimedOut)));
        }
        for member in matched.roster.iter().take(MAX_MEMBERS) {
            names.learn(member, event.at, source);
        }
        if !matched.voters.is_empty() {
            let members = matched.voters.iter().take(MAX_MEMBERS);
            event.voters = members.filter_map(|m| names.learn(m, event.at, source).filter(|_| !m.learner)).collect();
        }
        if matched.cluster != "0" {
            source.cluster = names.index(matched.cluster).or(source.cluster);
        }
        event
    }

    /// Merges the event into a similar open one. Returns whether it did.
    fn merge(&mut self, event: &Event, line: &str) -> bool {
        let Some(length) = event.kind.merge_window() else { return false };
        let kind = |event: &Event| (event.kind, event.peer, event.failure, event.refused, event.detail, event.group);
        let alike = |other: &Event| {
            kind(other) == kind(event)
                && (event.failure != Failure::TimedOut || other.is_unroutable() == is_unroutable(line))
        };
        let open = &mut self.sources[event.source].open;
        let Some(position) = open.iter().position(|&n| alike(&self.events[n])) else { return false };
        let first = &mut self.events[open[position]];
        // A silence shorter than the time since the first line must be a new silence.
        if event.at - first.at > length || (event.kind == EventKind::Silent && event.duration < event.at - first.at) {
            open.swap_remove(position);
            return false;
        }
        (first.count, first.last) = (first.count.saturating_add(1), first.last.max(event.at));
        first.longest_merged = first.longest_merged.max(event.duration);
        if event.kind == EventKind::SlowRequest {
            first.duration = first.duration.max(event.duration);
        }
        true
    }

    fn keep(&mut self, mut event: Event, record: &Record) {
        if self.events.len() >= MAX_EVENTS {
            self.evict();
        }
        if self.is_evicted(&event) {
            return;
        }
        let open = &mut self.sources[event.source].open;
        if event.kind.sets_role() {
            open.clear();
        } else if event.kind.merge_window().is_some() && open.len() < MAX_OPEN {
            open.push(self.events.len());
        }
        event.text = shorten(record.text, MAX_QUOTE).into();
        self.events.push(event);
    }

    fn is_evicted(&self, event: &Event) -> bool {
        Some(event.at) <= self.horizons[event.kind.priority() as usize]
    }

    /// Frees memory. Finds the lowest priority at or below which events fill a quarter of the capacity, and drops the
    /// older half of those events.
    fn evict(&mut self) {
        let up_to = |worth: Priority| self.events.iter().filter(move |event| event.kind.priority() <= worth);
        let many = |&worth: &Priority| up_to(worth).count() > MAX_EVENTS / 4;
        let worth = [Priority::Noise, Priority::Evidence].into_iter().find(many).unwrap_or(Priority::Essential);
        let mut times: Vec<Timestamp> = up_to(worth).map(|event| event.at).collect();
        let middle = times.len() / 2;
        let median = Some(*times.select_nth_unstable(middle).1);
        self.horizons[..=worth as usize].iter_mut().for_each(|horizon| *horizon = median.max(*horizon));
        let mut events = std::mem::take(&mut self.events);
        events.retain(|event| !self.is_evicted(event));
        self.events = events;
        self.sources.iter_mut().for_each(|source| source.open.clear());
    }
}

/// Truncates `text` to `length` bytes, and marks a truncation with an ellipsis.
pub(super) fn shorten(text: &str, length: usize) -> String {
    [&text[..text.floor_char_boundary(length)], if text.len() > length { "…" } else { "" }].concat()
}
