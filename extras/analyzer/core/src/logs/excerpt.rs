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
use super::wrapper::ParsedLine;
use crate::Timestamp;

/// The maximum number of concatenated logs in a file that never names its writer. More backward jumps mean disorder.
const MAX_CONCATENATED_LOGS: usize = 7;
/// Concatenated logs have more than this many lines per backward jump.
const MIN_LINES_PER_LOG: usize = 4;
/// The number of backdated lines that indicates a clock jump. Fewer are treated as merely out of order.
const MIN_BACKDATED_LINES: usize = 3;

/// One record of the file.
pub(super) struct Entry<'a> {
    pub parsed: ParsedLine<'a>,
    pub line_number: u64,
    /// The number of preceding lines that are not records.
    pub non_record_count: usize,
    /// The number of preceding headings. [`reorder_and_split`] replaces it with the section number.
    pub section: usize,
}

/// The stages of a term, in the order in which a member logs them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Begun,
    Voting,
    Won,
    LeaderKnown,
    Ended,
}

/// The repairs applied to one file.
#[derive(Default)]
pub(super) struct Repairs {
    pub was_reversed: bool,
    pub was_sorted: bool,
}

impl<'a> Entry<'a> {
    fn at(&self) -> Timestamp {
        self.parsed.record.stamp.at
    }

    fn kind(&self) -> Option<EventKind> {
        self.parsed.matched.as_ref().map(|matched| matched.event.kind)
    }

    /// Compares timestamps. A timestamp with one-second resolution equals every time within that second.
    fn compare_times(&self, other: &Self) -> Ordering {
        let unit = if self.parsed.record.stamp.is_coarse || other.parsed.record.stamp.is_coarse { SECOND } else { 1 };
        self.at().div_euclid(unit).cmp(&other.at().div_euclid(unit))
    }

    fn is_clearly_older_than(&self, previous: &Self) -> bool {
        self.at() < previous.at() - MAX_DISORDER
    }

    /// Returns the line's term and its phase within that term. These pairs never decrease for one member.
    fn term_and_phase(&self) -> Option<(u64, Phase)> {
        let event = &self.parsed.matched.as_ref()?.event;
        match event.kind {
            EventKind::Follower | EventKind::Candidate | EventKind::Campaign => Some((event.term?, Phase::Begun)),
            EventKind::RequestedVote | EventKind::Voted | EventKind::GotVote => Some((event.term?, Phase::Voting)),
            EventKind::WonElection => Some((event.term?, Phase::Won)),
            EventKind::FollowsLeader => Some((event.term?, Phase::LeaderKnown)),
            EventKind::ElectionTimeout
            | EventKind::AskedToTakeOver
            | EventKind::Transferring
            | EventKind::HigherTerm => Some((event.old_term?, Phase::Ended)),
            _ => None,
        }
    }

    /// Returns the order in which one member would log the two lines, if their event types determine it.
    fn compare_phases(&self, other: &Self) -> Option<Ordering> {
        if let Some(position) = self.term_and_phase()
            && let Some(other_position) = other.term_and_phase()
        {
            Some(position.cmp(&other_position))
        } else if self.directly_causes(other) {
            Some(Ordering::Less)
        } else if other.directly_causes(self) {
            Some(Ordering::Greater)
        } else {
            None
        }
    }

    /// Whether a member logs a line like `other` as the direct result of this one.
    fn directly_causes(&self, other: &Self) -> bool {
        let (Some(cause), Some(effect)) = (self.kind(), other.kind()) else { return false };
        match cause {
            EventKind::ElectionTimeout => effect == EventKind::Campaign,
            EventKind::WonElection => effect == EventKind::ActsAsLeader,
            EventKind::PeerSilent => effect == EventKind::SteppedDown,
            EventKind::SteppedDown | EventKind::HigherTerm => effect == EventKind::Follower,
            _ => false,
        }
    }
}

/// Whether a file identifies its writers by address rather than by id. hashicorp/raft uses both for the same writer.
#[derive(Clone, Copy)]
enum WriterNaming {
    ByAddress,
    ById,
}

impl WriterNaming {
    fn name_of<'e>(self, member: &'e Member) -> Option<&'e str> {
        let name: &str = match self {
            Self::ByAddress => &member.address,
            Self::ById => &member.id,
        };
        if name.is_empty() { None } else { Some(name) }
    }

    fn writer_name<'e>(self, entry: &'e Entry) -> Option<&'e str> {
        self.name_of(&entry.parsed.matched.as_ref()?.writer)
    }

    /// Whether the line refers to `name` as a peer.
    fn mentions_as_peer(self, entry: &Entry, name: &str) -> bool {
        let Some(matched) = &entry.parsed.matched else { return false };
        let is_about_connection = matches!(
            matched.event.kind,
            EventKind::PeerUnreachable
                | EventKind::PeerSilent
                | EventKind::StoppedReplicating
                | EventKind::PeerConnected
        );
        is_about_connection && self.name_of(&matched.peer) == Some(name)
    }
}

/// The position and the section of an entry after reordering.
struct Placement {
    new_index: usize,
    section: usize,
}

/// Puts the entries in chronological order, and numbers the sections of their writers.
pub(super) fn reorder_and_split(entries: &mut Vec<Entry>) -> Repairs {
    drop_remark_tags(entries);
    let has_addresses = entries.iter().any(|entry| WriterNaming::ByAddress.writer_name(entry).is_some());
    let naming = if has_addresses { WriterNaming::ByAddress } else { WriterNaming::ById };

    let mut repairs = Repairs::default();
    for block in entries.chunk_by_mut(|a, b| a.section == b.section) {
        if is_reversed(block, naming) {
            block.reverse();
            repairs.was_reversed = true;
        }
    }

    // Reorder each writer's lines only among themselves, so that lines of two writers with equal times keep their
    // order. A tag identifies a writer; without one, a heading does.
    let mut groups = BTreeMap::<_, Vec<usize>>::new();
    for (index, entry) in entries.iter().enumerate() {
        let tag = entry.parsed.record.tag;
        let heading = if tag.is_empty() { entry.section } else { 0 };
        groups.entry((tag, heading)).or_default().push(index);
    }

    let mut placements: Vec<Placement> =
        (0..entries.len()).map(|new_index| Placement { new_index, section: 0 }).collect();
    let mut section = 0;
    for (&(tag, _), group) in &groups {
        if !tag.is_empty() {
            section = 0;
        }
        let lines: Vec<&Entry> = group.iter().map(|&index| &entries[index]).collect();
        let mut boundaries = section_starts(&lines, naming);
        boundaries.push(lines.len());

        for (&start, &end) in boundaries.iter().zip(&boundaries[1..]) {
            let section_lines = &lines[start..end];
            let order = if must_keep_order(section_lines, naming) {
                (0..section_lines.len()).collect()
            } else {
                // Do not report the slight disorder that a server's threads cause.
                repairs.was_sorted |= !backward_jumps(section_lines).is_empty();
                chronological_order(section_lines)
            };
            for (new_offset, old_offset) in order.into_iter().enumerate() {
                let old_index = group[start + old_offset];
                placements[old_index] = Placement { new_index: group[start + new_offset], section };
            }
            section += 1;
        }
    }

    let mut moves: Vec<_> = placements.into_iter().zip(entries.drain(..)).collect();
    moves.sort_by_key(|(placement, _)| placement.new_index);
    for (placement, entry) in moves {
        entries.push(Entry { section: placement.section, ..entry });
    }
    repairs
}

/// Discards a multi-word tag that precedes only one record: it is a remark. The record takes the next record's tag.
fn drop_remark_tags(entries: &mut [Entry]) {
    let mut counts = BTreeMap::<&str, usize>::new();
    for entry in entries.iter() {
        *counts.entry(entry.parsed.record.tag).or_default() += 1;
    }
    for index in (0..entries.len()).rev() {
        let tag = entries[index].parsed.record.tag;
        if counts[tag] == 1 && tag.split_whitespace().count() > 2 {
            entries[index].parsed.record.tag = entries.get(index + 1).map_or("", |next| next.parsed.record.tag);
        }
    }
}

/// Whether a block is in reverse order, by majority over each writer's adjacent lines. Equal timestamps are compared by
/// their term and phase.
fn is_reversed(block: &[Entry], naming: WriterNaming) -> bool {
    // Each pair in descending order adds one to a score, and each pair in ascending order subtracts one.
    let mut time_score = 0;
    let mut phase_score = 0;
    let mut writers = BTreeSet::new();
    let mut previous_entries = BTreeMap::<&str, &Entry>::new();
    let mut previous_events = BTreeMap::<&str, &Entry>::new();

    for entry in block {
        let tag = entry.parsed.record.tag;
        if let Some(writer) = naming.writer_name(entry) {
            writers.insert(writer);
        }
        if let Some(previous) = previous_entries.insert(tag, entry)
            && are_adjacent(previous, entry, naming)
        {
            time_score += previous.compare_times(entry) as i64;
        }

        let has_known_order = entry.kind().is_some_and(|kind| kind != EventKind::LostLeader);
        if has_known_order
            && let Some(previous) = previous_events.insert(tag, entry)
            && are_adjacent(previous, entry, naming)
            && previous.compare_times(entry).is_eq()
            && let Some(order) = previous.compare_phases(entry)
        {
            phase_score += order as i64;
        }
    }

    if phase_score != 0 {
        return phase_score > 0 && time_score >= 0;
    }
    // The logs of several writers may have one backward jump between them.
    let tolerated_score = if writers.len() > 1 { 1 } else { 0 };
    time_score > tolerated_score
}

/// Whether two entries may be neighbours in one member's log.
fn are_adjacent(previous: &Entry, entry: &Entry, naming: WriterNaming) -> bool {
    let writers_differ = match (naming.writer_name(previous), naming.writer_name(entry)) {
        (Some(previous_writer), Some(writer)) => previous_writer != writer,
        _ => false,
    };
    previous.non_record_count == entry.non_record_count && !writers_differ
}

/// The signs that another member's log starts between two lines, the strongest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Boundary {
    jumps_back: bool,
    has_text_between: bool,
    /// The absolute time between the lines, in microseconds.
    gap: i64,
}

impl Boundary {
    fn before(lines: &[&Entry], index: usize) -> Self {
        let previous = lines[index - 1];
        let entry = lines[index];
        Self {
            jumps_back: previous.compare_times(entry).is_gt(),
            has_text_between: previous.non_record_count != entry.non_record_count,
            gap: (entry.at() - previous.at()).abs(),
        }
    }
}

/// Returns the first line of each member's section. Members with interleaved lines share one section.
fn section_starts(lines: &[&Entry], naming: WriterNaming) -> Vec<usize> {
    let named_lines: Vec<(usize, &str)> =
        lines.iter().enumerate().filter_map(|(index, entry)| Some((index, naming.writer_name(entry)?))).collect();
    let Some(&(_, first_writer)) = named_lines.first() else { return vec![0] };

    let mut starts = vec![0];
    let mut writers = vec![first_writer];
    for (&(previous_index, previous_writer), &(index, writer)) in named_lines.iter().zip(&named_lines[1..]) {
        if writer == previous_writer {
            continue;
        }
        // The reason for a role change precedes the line that names the writer, so the earlier position wins a tie.
        let start =
            (previous_index + 1..=index).rev().max_by_key(|&start| Boundary::before(lines, start)).unwrap_or(index);
        let boundary = Boundary::before(lines, start);

        // A replacement member continues in the same file.
        let has_restart = lines[previous_index..=index].iter().any(|entry| entry.kind() == Some(EventKind::Started));
        if has_restart && !boundary.jumps_back && !boundary.has_text_between {
            continue;
        }

        let is_interleaved = !boundary.has_text_between && writers.contains(&writer);
        if is_interleaved || writers.len() == MAX_MEMBERS {
            return vec![0];
        }
        starts.push(start);
        writers.push(writer);
    }

    // A member is never its own peer, so such a line shows that the sections are wrong.
    for (section, writer) in writers.iter().enumerate() {
        let end = starts.get(section + 1).copied().unwrap_or(lines.len());
        if lines[starts[section]..end].iter().any(|entry| naming.mentions_as_peer(entry, writer)) {
            return vec![0];
        }
    }
    starts
}

/// Returns the indexes of the lines that are clearly older than their predecessors.
fn backward_jumps(lines: &[&Entry]) -> Vec<usize> {
    (1..lines.len()).filter(|&index| lines[index].is_clearly_older_than(lines[index - 1])).collect()
}

/// Whether a section must not be sorted, because it has concatenated logs, duplicated lines or a clock jump.
fn must_keep_order(lines: &[&Entry], naming: WriterNaming) -> bool {
    let jumps = backward_jumps(lines);
    let writers: BTreeSet<&str> = lines.iter().filter_map(|entry| naming.writer_name(entry)).collect();
    let Some(&jump) = jumps.first() else { return writers.len() > 1 };
    let (lines_before, lines_after) = lines.split_at(jump);

    let is_concatenation = match writers.first() {
        Some(writer) => writers.len() > 1 || lines.iter().any(|entry| naming.mentions_as_peer(entry, writer)),
        None => jumps.len() < MAX_CONCATENATED_LOGS && lines.len() > MIN_LINES_PER_LOG * jumps.len(),
    };

    let record = &lines[jump].parsed.record;
    let is_duplicate =
        !record.stamp.is_coarse && lines_before.iter().any(|entry| entry.parsed.record.text == record.text);

    let repeats_period = lines_after.iter().any(|entry| entry.at() > lines[0].at());
    let backdated_lines = lines_after.iter().filter(|entry| entry.is_clearly_older_than(lines[jump - 1])).count();
    let terms = lines.iter().filter_map(|entry| entry.term_and_phase()).map(|(term, _)| term);
    let is_clock_jump =
        jumps.len() == 1 && repeats_period && backdated_lines >= MIN_BACKDATED_LINES && terms.is_sorted();

    is_concatenation || is_duplicate || is_clock_jump
}

/// Returns the indexes of `lines`, sorted by time.
fn chronological_order(lines: &[&Entry]) -> Vec<usize> {
    let mut times = Vec::new();
    let mut time = Timestamp::MIN;
    for (index, entry) in lines.iter().enumerate() {
        // A line with one-second resolution must not sort before the preceding line of the same second.
        let uncertainty = if entry.parsed.record.stamp.is_coarse { SECOND - 1 } else { 0 };
        if !(entry.at()..=entry.at() + uncertainty).contains(&time) {
            time = entry.at();
        }
        times.push((time, index));
    }
    times.sort_unstable();
    times.into_iter().map(|(_, index)| index).collect()
}
