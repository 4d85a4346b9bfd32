//! Collects the events of all files in bounded memory.
//!
//! Similar lines are merged as they arrive. If there are still too many events, the oldest low-priority ones are
//! dropped.

use std::collections::{BTreeMap, BTreeSet};

use super::event::{Event, EventKind, Failure, MemberIndex, Priority, UNKNOWN_WRITER, is_unroutable};
use super::record::Record;
use super::stamp::SECOND;
use super::table::{MatchedLine, Member};
use super::warnings::Warnings;
use crate::Timestamp;

/// The maximum number of stored events: a few thousand elections, in about 40 MB.
const MAX_EVENTS: usize = 60_000;
/// The maximum quoted length of a line, in bytes. The longest line that serves as evidence fits.
pub(super) const MAX_QUOTE_BYTES: usize = 420;
/// The maximum number of ids, addresses and names. Enough for a cluster that replaces a member daily for a year.
const MAX_NAMES: usize = 2000;
/// The maximum length of a name, which fits a Kubernetes host name with its port.
const MAX_NAME_BYTES: usize = 200;
/// The maximum number of sources. There is one per file, or one per process start in a systemd journal.
const MAX_SOURCES: usize = 4000;
/// The maximum number of members per source or line. Real clusters have at most seven voters.
pub(super) const MAX_MEMBERS: usize = 64;
/// The maximum number of events per source that can still absorb similar lines: a few event types per peer.
const MAX_MERGEABLE: usize = 32;
/// The tolerated backward step in time, due to threads and coarse timestamps. A larger step starts a new source.
pub(super) const MAX_DISORDER: i64 = 2 * SECOND;

/// A run of lines in one file, with one tag and one reader, whose time does not jump back.
#[derive(Default)]
pub(super) struct Source {
    pub file: usize,
    pub tag: String,
    /// The index of its section, in a file that concatenates several members' logs.
    pub section: usize,
    pub format: usize,
    pub first_at: Timestamp,
    pub last_at: Timestamp,
    pub line_count: u64,
    /// Whether the consensus library is seen to log at level INFO.
    pub has_info_lines: bool,
    /// Whether any line lacks a time zone.
    pub lacks_zone: bool,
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
    pub predecessor: Option<usize>,
    /// The number of lines that are older than the end of the `predecessor`.
    pub backdated_lines: u64,
    /// The first member that joined after a start.
    pub first_joined: Option<MemberIndex>,
    has_started: bool,
    /// Indexes of the events that can still absorb similar lines.
    mergeable_events: Vec<usize>,
}

impl Source {
    fn set_writer(&mut self, writer: MemberIndex) {
        if self.writer == Some(writer) {
            return;
        }
        self.writer = Some(writer);
        self.mergeable_events.clear();
        if !self.writers.contains(&writer) && self.writers.len() < MAX_MEMBERS {
            self.writers.push(writer);
        }
    }

    /// Records what `event` reveals about who is, and who is not, the writer.
    fn record_peers(&mut self, event: &Event) {
        if event.kind == EventKind::Started {
            self.has_started = true;
        }
        if event.kind == EventKind::JoinedGossip && self.has_started {
            self.first_joined = self.first_joined.or(event.peer);
        }

        // A member votes for itself and appears in member lists.
        let peer_may_be_writer = matches!(
            event.kind,
            EventKind::GotVote
                | EventKind::GotPreVote
                | EventKind::MemberAdded
                | EventKind::MemberRemoved
                | EventKind::FollowsLeader
                | EventKind::JoinedGossip
        );

        if peer_may_be_writer || self.peers.len() >= 2 * MAX_MEMBERS {
            return;
        }
        if let Some(peer) = event.peer {
            self.peers.insert(peer);
        }

        if event.kind == EventKind::ElectionTimeout
            && let Some(leader) = event.leader
        {
            self.peers.insert(leader);
        }
    }
}

/// The interned ids, addresses and names of members, and the associations between them.
#[derive(Default)]
pub(super) struct NameTable {
    pub texts: Vec<String>,
    indexes: BTreeMap<String, MemberIndex>,
    /// When an address was first seen with an id.
    pub addresses: BTreeMap<(MemberIndex, MemberIndex), Timestamp>,
    /// The display name of each id or address.
    pub labels: BTreeMap<MemberIndex, MemberIndex>,
}

impl NameTable {
    fn intern(&mut self, text: &str) -> Option<MemberIndex> {
        if text.is_empty() || text.len() > MAX_NAME_BYTES {
            return None;
        }
        if let Some(&index) = self.indexes.get(text) {
            return Some(index);
        }
        if self.texts.len() >= MAX_NAMES {
            return None;
        }

        let index = self.texts.len();
        self.indexes.insert(text.to_owned(), index);
        self.texts.push(text.to_owned());
        Some(index)
    }

    /// Records a member's id, address and name. Returns the index of its id, or else of its address.
    fn register_member(&mut self, member: &Member, at: Timestamp, source: &mut Source) -> Option<MemberIndex> {
        let id = self.intern(&member.id);
        let address = self.intern(&member.address);
        let identity = id.or(address)?;
        if let (Some(id), Some(address)) = (id, address)
            && self.addresses.len() < MAX_NAMES
        {
            let first_seen = self.addresses.entry((address, id)).or_insert(at);
            *first_seen = at.min(*first_seen);
        }

        if let Some(name) = self.intern(member.name) {
            self.labels.insert(identity, name);
        }
        if source.mentions.len() < 2 * MAX_MEMBERS {
            source.mentions.extend(id.into_iter().chain(address));
        }
        Some(identity)
    }

    /// Associates `address` with `id`, if they have those forms and the address has no id yet.
    fn pair_if_unpaired(&mut self, address: MemberIndex, id: MemberIndex, at: Timestamp) {
        let are_address_and_id = self.texts[address].contains(':') && !self.texts[id].contains(':');
        if !are_address_and_id || self.addresses.len() >= MAX_NAMES {
            return;
        }
        let is_paired = self.addresses.range((address, 0)..=(address, MemberIndex::MAX)).next().is_some();
        if !is_paired {
            self.addresses.insert((address, id), at);
        }
    }
}

/// Everything collected from the input.
#[derive(Default)]
pub(super) struct Collector {
    pub sources: Vec<Source>,
    pub events: Vec<Event>,
    pub names: NameTable,
    pub warnings: Warnings,
    /// For each [`Priority`], the time up to which its events were dropped.
    pub evicted_until: [Option<Timestamp>; 3],
    /// Whether lines were dropped because there were too many sources.
    pub has_overflowed: bool,
    /// The section of the next record.
    pub section: usize,
    /// The latest source of each tag in the current file.
    current_sources: Vec<usize>,
}

impl Collector {
    pub fn begin_file(&mut self) {
        self.current_sources.clear();
    }

    /// Adds one record, and its event if it matched a pattern. Returns the index of its source.
    pub fn add_record(
        &mut self,
        file: usize,
        line_number: u64,
        format: usize,
        record: &Record,
        matched: Option<MatchedLine>,
    ) -> Option<usize> {
        let source_count = self.sources.len();
        let Some(index) = self.source_for(file, format, record) else {
            self.has_overflowed = true;
            return None;
        };

        if let Some(previous) = self.sources[index].predecessor {
            let previous_end = self.sources[previous].last_at;
            let is_new_source = index == source_count;
            if is_new_source {
                let jump = Event::new(EventKind::ClockJump, record.stamp.at);
                self.store_event(
                    Event { duration: previous_end - record.stamp.at, source: index, line_number, ..jump },
                    record,
                );
            }
            if record.stamp.at < previous_end - MAX_DISORDER {
                self.sources[index].backdated_lines += 1;
            }
        }

        let source = &mut self.sources[index];
        // A line with one-second resolution must not sort before the preceding line of the same second.
        let at = if record.stamp.is_coarse {
            source.last_at.clamp(record.stamp.at, record.stamp.at + SECOND - 1)
        } else {
            record.stamp.at
        };
        source.first_at = source.first_at.min(at);
        source.last_at = source.last_at.max(at);
        source.line_count += 1;
        source.lacks_zone |= !record.stamp.has_zone;

        if let Some(matched) = matched {
            let event = self.intern_members(index, matched);
            let event =
                Event { at, last_at: at, is_coarse: record.stamp.is_coarse, source: index, line_number, ..event };
            let only_names_members = matches!(event.kind, EventKind::Identity | EventKind::JoinedGossip);
            if !only_names_members && !self.merge_into_similar(&event, record.text) {
                self.store_event(event, record);
            }
        }
        Some(index)
    }

    /// Returns the source that `record` continues, or starts a new one. Returns `None` if there are too many sources.
    fn source_for(&mut self, file: usize, format: usize, record: &Record) -> Option<usize> {
        let at = record.stamp.at;
        let tag = record.tag;
        // Most tags are empty, and `memcmp` is slow on empty strings.
        let is_same_tag = |source_tag: &str| if tag.is_empty() { source_tag.is_empty() } else { source_tag == tag };
        let section = self.section;
        let is_same_stream =
            |source: &Source| (source.format, source.section) == (format, section) && is_same_tag(&source.tag);
        let tag_position = self.current_sources.iter().rposition(|&index| is_same_stream(&self.sources[index]));
        let current_source = tag_position.map(|position| self.current_sources[position]);
        if current_source.is_some_and(|index| at >= self.sources[index].last_at - MAX_DISORDER) {
            return current_source;
        }

        if self.sources.len() == MAX_SOURCES {
            return None;
        }
        // Bound the list to keep the search short. An evicted tag starts a new source when it reappears.
        if let Some(position) = tag_position {
            self.current_sources.remove(position);
        } else if self.current_sources.len() == MAX_MEMBERS {
            self.current_sources.remove(0);
        }

        self.current_sources.push(self.sources.len());
        let tag = tag[..tag.floor_char_boundary(MAX_NAME_BYTES)].to_owned();
        self.sources.push(Source {
            file,
            tag,
            section,
            format,
            first_at: at,
            last_at: at,
            predecessor: current_source,
            ..Source::default()
        });
        Some(self.sources.len() - 1)
    }

    /// Converts a matched line to an event by interning its member names.
    fn intern_members(&mut self, index: usize, matched: MatchedLine) -> Event {
        let source = &mut self.sources[index];
        let names = &mut self.names;
        let mut event = matched.event;

        if let Some(writer) = names.register_member(&matched.writer, event.at, source) {
            event.names_writer = true;
            // hashicorp/raft logs its address in one line and its id in the next, and possibly never both together.
            if let [address] = source.writers[..] {
                names.pair_if_unpaired(address, writer, event.at);
            }
            source.set_writer(writer);
        } else if let Some(name) = names.intern(matched.writer.name) {
            source.name = Some(name);
        }

        event.writer = source.writer.unwrap_or(UNKNOWN_WRITER);
        event.peer = names.register_member(&matched.peer, event.at, source);
        event.leader = names.register_member(&matched.leader, event.at, source);
        source.record_peers(&event);

        for member in matched.roster.iter().take(MAX_MEMBERS) {
            names.register_member(member, event.at, source);
        }
        if !matched.voters.is_empty() {
            let mut voters = Vec::new();
            for member in matched.voters.iter().take(MAX_MEMBERS) {
                if let Some(voter) = names.register_member(member, event.at, source)
                    && !member.is_learner
                {
                    voters.push(voter);
                }
            }
            event.voters = voters.into();
        }

        if matched.cluster != "0" {
            source.cluster = names.intern(matched.cluster).or(source.cluster);
        }
        event
    }

    /// Merges the event into a similar open one. Returns whether it did.
    fn merge_into_similar(&mut self, event: &Event, line: &str) -> bool {
        let Some(window) = event.kind.merge_window() else { return false };
        let merge_key =
            |event: &Event| (event.kind, event.peer, event.failure, event.is_refused, event.detail, event.group);
        let is_similar = |stored_event: &Event| {
            merge_key(stored_event) == merge_key(event)
                && (event.failure != Failure::TimedOut || stored_event.is_unroutable() == is_unroutable(line))
        };
        let mergeable = &mut self.sources[event.source].mergeable_events;
        let Some(position) = mergeable.iter().position(|&index| is_similar(&self.events[index])) else { return false };
        let merged = &mut self.events[mergeable[position]];

        // A silence shorter than the time since the first line must be a new silence.
        let elapsed = event.at - merged.at;
        let is_new_silence = event.kind == EventKind::PeerSilent && event.duration < elapsed;
        if elapsed > window || is_new_silence {
            mergeable.swap_remove(position);
            return false;
        }

        merged.count = merged.count.saturating_add(1);
        merged.last_at = merged.last_at.max(event.at);
        merged.longest_merged = merged.longest_merged.max(event.duration);
        if event.kind == EventKind::SlowRequest {
            merged.duration = merged.duration.max(event.duration);
        }
        true
    }

    fn store_event(&mut self, mut event: Event, record: &Record) {
        if self.events.len() >= MAX_EVENTS {
            self.evict_old_events();
        }
        if self.is_evicted(&event) {
            return;
        }
        let mergeable = &mut self.sources[event.source].mergeable_events;
        // A connection that closes, opens and closes again may belong to two exits of the peer.
        let is_closure = |event: &Event| event.kind == EventKind::PeerUnreachable && event.failure == Failure::Closed;
        let is_reopened = |closed: &Event, opened: &Event| {
            is_closure(closed) && opened.kind == EventKind::PeerConnected && closed.peer == opened.peer
        };
        mergeable
            .retain(|&index| !is_reopened(&self.events[index], &event) && !is_reopened(&event, &self.events[index]));
        if event.kind.sets_role() {
            mergeable.clear();
        } else if event.kind.merge_window().is_some() && mergeable.len() < MAX_MERGEABLE {
            mergeable.push(self.events.len());
        }
        event.text = truncate_with_ellipsis(record.text, MAX_QUOTE_BYTES).into();
        self.events.push(event);
    }

    fn is_evicted(&self, event: &Event) -> bool {
        let horizon = self.evicted_until[event.kind.priority() as usize];
        horizon.is_some_and(|horizon| event.at <= horizon)
    }

    /// Frees memory. Finds the lowest priority at or below which events fill a quarter of the capacity, and drops the
    /// older half of those events.
    fn evict_old_events(&mut self) {
        let events_up_to =
            |priority: Priority| self.events.iter().filter(move |event| event.kind.priority() <= priority);
        let has_many_events = |&priority: &Priority| events_up_to(priority).count() > MAX_EVENTS / 4;
        let priority =
            [Priority::Noise, Priority::Evidence].into_iter().find(has_many_events).unwrap_or(Priority::Essential);

        let mut times: Vec<Timestamp> = events_up_to(priority).map(|event| event.at).collect();
        let middle = times.len() / 2;
        let (_, &mut median, _) = times.select_nth_unstable(middle);
        for horizon in &mut self.evicted_until[..=priority as usize] {
            *horizon = Some(median).max(*horizon);
        }

        let mut events = std::mem::take(&mut self.events);
        events.retain(|event| !self.is_evicted(event));
        self.events = events;
        for source in &mut self.sources {
            source.mergeable_events.clear();
        }
    }
}

/// Truncates `text` to `length` bytes, and marks a truncation with an ellipsis.
pub(super) fn truncate_with_ellipsis(text: &str, length: usize) -> String {
    let kept = &text[..text.floor_char_boundary(length)];
    let ellipsis = if text.len() > length { "…" } else { "" };
    [kept, ellipsis].concat()
}
