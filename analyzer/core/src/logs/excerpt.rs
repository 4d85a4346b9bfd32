//! Reorders the lines of a short file and splits it into one section per member.
//!
//! Pasted logs may be in reverse order, have shuffled blocks, or concatenate several members. Detecting this requires
//! the whole file, so long files are read in their original order.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::event::EventKind;
use super::gather::{MAX_DISORDER, MAX_MEMBERS};
use super::stamp::SECOND;
use super::table::Member;
use super::wrapper::Parsed;
use crate::Timestamp;

/// The maximum number of concatenated logs in a file that never names its writer. More backward jumps mean disorder.
const MAX_JOINED: usize = 7;
/// The number of backdated lines that indicates a clock jump. Fewer are treated as merely out of order.
const MIN_REPEATED: usize = 3;

/// One record of the file.
pub(super) struct Entry<'a> {
    pub parsed: Parsed<'a>,
    pub number: u64,
    /// The number of preceding lines that are not records.
    pub breaks: usize,
    /// The number of preceding headings. [`arrange`] replaces it with the section number.
    pub section: usize,
}

/// The repairs applied to one file.
#[derive(Default)]
pub(super) struct Repairs {
    pub reversed: bool,
    pub sorted: bool,
}

impl<'a> Entry<'a> {
    fn at(&self) -> Timestamp {
        self.parsed.record.stamp.at
    }

    fn kind(&self) -> Option<EventKind> {
        self.parsed.matched.as_ref().map(|matched| matched.event.kind)
    }

    /// Compares timestamps. A timestamp with one-second resolution equals every time within that second.
    fn compare(&self, other: &Self) -> Ordering {
        let unit = if self.parsed.record.stamp.coarse || other.parsed.record.stamp.coarse { SECOND } else { 1 };
        self.at().div_euclid(unit).cmp(&other.at().div_euclid(unit))
    }

    fn is_behind(&self, before: &Self) -> bool {
        self.at() < before.at() - MAX_DISORDER
    }

    /// Returns the line's term and its phase within that term. These pairs never decrease for one member.
    fn step(&self) -> Option<(u64, u8)> {
        let event = &self.parsed.matched.as_ref()?.event;
        match event.kind {
            EventKind::Follower | EventKind::Candidate | EventKind::Campaign => Some((event.term?, 0)),
            EventKind::RequestedVote | EventKind::Voted | EventKind::GotVote => Some((event.term?, 1)),
            EventKind::Won => Some((event.term?, 2)),
            EventKind::Follows => Some((event.term?, 3)),
            EventKind::TimedOut | EventKind::TakesOver | EventKind::Transferring | EventKind::HigherTerm => {
                Some((event.old_term?, 4))
            }
            _ => None,
        }
    }

    /// Returns the order in which one member would log the two lines, if their event types determine it.
    fn compare_steps(&self, other: &Self) -> Option<Ordering> {
        use EventKind::{Campaign, Follower, HigherTerm, Leads, Silent, SteppedDown, TimedOut, Won};
        let leads_to = |a: &Self, b: &Self| {
            matches!(
                a.kind().zip(b.kind()),
                Some(
                    (TimedOut, Campaign) | (Won, Leads) | (Silent, SteppedDown) | (SteppedDown | HigherTerm, Follower)
                )
            )
        };
        match (self.step().zip(other.step()), leads_to(self, other), leads_to(other, self)) {
            (Some((a, b)), ..) => Some(a.cmp(&b)),
            (None, true, _) => Some(Ordering::Less),
            (None, _, true) => Some(Ordering::Greater),
            _ => None,
        }
    }
}

/// Whether a file identifies its writers by address rather than by id. hashicorp/raft uses both for the same writer.
#[derive(Clone, Copy)]
struct Naming(bool);

impl Naming {
    fn of<'e>(self, member: &'e Member) -> Option<&'e str> {
        Some(if self.0 { &*member.address } else { &*member.id }).filter(|name| !name.is_empty())
    }

    fn writer<'e>(self, entry: &'e Entry) -> Option<&'e str> {
        self.of(&entry.parsed.matched.as_ref()?.me)
    }

    /// Whether the line refers to `name` as a peer.
    fn calls_peer(self, entry: &Entry, name: &str) -> bool {
        let other = |kind| {
            matches!(kind, EventKind::Unreachable | EventKind::Silent | EventKind::StopsSending | EventKind::Reached)
        };
        let matched = entry.parsed.matched.as_ref().filter(|matched| other(matched.event.kind));
        matched.is_some_and(|matched| self.of(&matched.peer) == Some(name))
    }
}

pub(super) fn arrange(entries: &mut Vec<Entry>) -> Repairs {
    drop_prose(entries);
    let naming = Naming(entries.iter().any(|entry| Naming(true).writer(entry).is_some()));
    let mut arranged = Repairs::default();
    for block in entries.chunk_by_mut(|a, b| a.section == b.section) {
        if is_reversed(block, naming) {
            block.reverse();
            arranged.reversed = true;
        }
    }
    // Reorder each writer's lines only among themselves, so that lines of two writers with equal times keep their
    // order.
    let mut groups = BTreeMap::<_, Vec<usize>>::new();
    for (n, entry) in entries.iter().enumerate() {
        let tag = entry.parsed.record.tag;
        groups.entry((tag, if tag.is_empty() { entry.section } else { 0 })).or_default().push(n);
    }
    let mut places: Vec<(usize, usize)> = (0..entries.len()).map(|n| (n, 0)).collect();
    let mut sections = 0;
    for (&(tag, _), group) in &groups {
        let lines: Vec<&Entry> = group.iter().map(|&n| &entries[n]).collect();
        let starts = starts(&lines, naming);
        sections = if tag.is_empty() { sections } else { 0 };
        for (&from, &to) in starts.iter().zip(starts.iter().skip(1).chain([&lines.len()])) {
            let order = order(&lines[from..to], naming);
            // Do not report the slight disorder that a server's threads cause.
            arranged.sorted |= order.is_some() && (from + 1..to).any(|n| lines[n].is_behind(lines[n - 1]));
            for (slot, n) in order.unwrap_or_else(|| (0..to - from).collect()).into_iter().enumerate() {
                places[group[from + n]] = (group[from + slot], sections);
            }
            sections += 1;
        }
    }
    let mut placed: Vec<_> = places.into_iter().zip(entries.drain(..)).collect();
    placed.sort_by_key(|&((place, _), _)| place);
    entries.extend(placed.into_iter().map(|((_, section), entry)| Entry { section, ..entry }));
    arranged
}

/// Discards a multi-word tag that precedes only one record: it is a remark. The record takes the next record's tag.
fn drop_prose(entries: &mut [Entry]) {
    let mut counts = BTreeMap::<&str, usize>::new();
    entries.iter().for_each(|entry| *counts.entry(entry.parsed.record.tag).or_default() += 1);
    for n in (0..entries.len()).rev() {
        let tag = entries[n].parsed.record.tag;
        if counts[tag] == 1 && tag.split_whitespace().count() > 2 {
            entries[n].parsed.record.tag = entries.get(n + 1).map_or("", |next| next.parsed.record.tag);
        }
    }
}

/// Whether a block is in reverse order, by majority over each writer's adjacent lines. Equal timestamps are compared by
/// `step`.
fn is_reversed(block: &[Entry], naming: Naming) -> bool {
    let (mut by_time, mut by_step, mut writers) = (0, 0, BTreeSet::new());
    let (mut latest, mut telling) = (BTreeMap::new(), BTreeMap::new());
    for entry in block {
        let (tag, writer) = (entry.parsed.record.tag, naming.writer(entry));
        writers.extend(writer);
        let is_same = |before: &&Entry| {
            before.breaks == entry.breaks && naming.writer(before).zip(writer).is_none_or(|(a, b)| a == b)
        };
        by_time += latest.insert(tag, entry).filter(is_same).map_or(0, |before| before.compare(entry) as i64);
        if entry.step().is_some() || entry.kind().is_some_and(|kind| kind != EventKind::LostLeader) {
            let before = telling.insert(tag, entry).filter(is_same).filter(|before| before.compare(entry).is_eq());
            by_step += before.and_then(|before| before.compare_steps(entry)).map_or(0, |order| order as i64);
        }
    }
    match by_step {
        0 => by_time > i64::from(writers.len() > 1),
        _ => by_step > 0 && by_time >= 0,
    }
}

/// Returns the first line of each member's section. Members with interleaved lines share one section.
fn starts(lines: &[&Entry], naming: Naming) -> Vec<usize> {
    let signed: Vec<(usize, &str)> =
        lines.iter().enumerate().filter_map(|(n, entry)| Some((n, naming.writer(entry)?))).collect();
    let (mut starts, mut writers) = (vec![0], Vec::from_iter(signed.first().map(|&(_, writer)| writer)));
    let mut parted = true;
    for (&(last, _), &(first, writer)) in signed.iter().zip(signed.iter().skip(1)).filter(|(a, b)| a.1 != b.1) {
        let signs = |&n: &usize| {
            let (before, entry) = (lines[n - 1], lines[n]);
            (before.compare(entry).is_gt(), before.breaks != entry.breaks, (entry.at() - before.at()).abs())
        };
        // The reason for a role change precedes the line that names the writer, so the earlier position wins a tie.
        let start = (last + 1..=first).rev().max_by_key(signs).unwrap_or(first);
        let (back, broken, _) = signs(&start);
        // A replacement member continues in the same file.
        if !back && !broken && lines[last..=first].iter().any(|entry| entry.kind() == Some(EventKind::Started)) {
            continue;
        }
        parted &= broken || !writers.contains(&writer);
        if !parted || writers.len() == MAX_MEMBERS {
            return vec![0];
        }
        starts.push(start);
        writers.push(writer);
    }
    let ends = starts.iter().skip(1).copied().chain([lines.len()]);
    let mut sections = starts.iter().zip(ends).zip(&writers);
    if sections.any(|((&from, to), writer)| lines[from..to].iter().any(|entry| naming.calls_peer(entry, writer))) {
        return vec![0];
    }
    starts
}

/// Returns the chronological order of a section's lines, or `None` if they must keep their order: for concatenated
/// logs, duplicated lines or a clock jump.
fn order(lines: &[&Entry], naming: Naming) -> Option<Vec<usize>> {
    let jumps: Vec<usize> = (1..lines.len()).filter(|&n| lines[n].is_behind(lines[n - 1])).collect();
    let writers: BTreeSet<&str> = lines.iter().filter_map(|entry| naming.writer(entry)).collect();
    let Some(&jump) = jumps.first() else { return (writers.len() <= 1).then(|| by_time(lines)) };
    let joined = match writers.first() {
        Some(writer) => writers.len() > 1 || lines.iter().any(|entry| naming.calls_peer(entry, writer)),
        None => jumps.len() < MAX_JOINED && lines.len() > 4 * jumps.len(),
    };
    let earlier: BTreeSet<&str> = lines[..jump].iter().map(|entry| entry.parsed.record.text).collect();
    let twice = earlier.contains(lines[jump].parsed.record.text) && !lines[jump].parsed.record.stamp.coarse;
    let repeated = lines[jump..].iter().any(|entry| entry.at() > lines[0].at());
    let behind = lines[jump..].iter().filter(|entry| entry.is_behind(lines[jump - 1])).count();
    let terms = lines.iter().filter_map(|entry| entry.step()).map(|(term, _)| term);
    let clock = jumps.len() == 1 && repeated && behind >= MIN_REPEATED && terms.is_sorted();
    (!joined && !twice && !clock).then(|| by_time(lines))
}

fn by_time(lines: &[&Entry]) -> Vec<usize> {
    // A line with one-second resolution must not sort before the preceding line of the same second.
    let times = lines.iter().scan(Timestamp::MIN, |last, entry| {
        let late = if entry.parsed.record.stamp.coarse { SECOND - 1 } else { 0 };
        *last = if (entry.at()..=entry.at() + late).contains(last) { *last } else { entry.at() };
        Some(*last)
    });
    let mut order: Vec<(Timestamp, usize)> = times.zip(0..).collect();
    order.sort_unstable();
    order.into_iter().map(|(_, n)| n).collect()
}
