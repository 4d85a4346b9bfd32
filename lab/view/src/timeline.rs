//! The timeline, which supports seeking within a recorded run.
//!
//! A timeline holds records and periodic copies of the whole view (keyframes). The view at any position is computed by
//! folding records onto the previous keyframe. A [compressed](Timeline::compressed) timeline holds only its newest
//! records as they are, and the others in an `archive`. Memory is bounded: beyond [`MAX_RECORDS`] the oldest records are
//! dropped, and the remainder starts with a gap that counts the missing records.
//!
//! A live stream consists of segments, which restate the nodes. An older segment has only one small keyframe, and the
//! timeline's owner can [replace it with a gap](Timeline::replace_with_gap).
//!
//! Positions count from the oldest retained record: the view at position `p` has the first `p` records folded. Read
//! `causes` next.

mod archive;
mod encoded;
mod reader;
mod segments;
#[cfg(test)]
mod tests;

use core::ops::Range;
use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::event::Event;
use quorumscope_core::record::{Body, Detail, Names, Record, Reporting, Role};
use quorumscope_core::replica::epoch;
use quorumscope_core::types::{LogIndex, NodeId, RecordId, Term, Time, TimeDelta};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::Liveness;
use strum::EnumCount;

use archive::{Archive, CompressedBlocks, Key};
pub use encoded::EncodedRecords;
pub use reader::Reader;

use crate::View;
use crate::event_text::{Description, Succession};

/// The maximum number of retained records. A compressed record takes about 50 bytes with its share of the keyframes.
pub const MAX_RECORDS: u64 = 4_000_000;

/// The number of records dropped at once when there are too many.
const DROPPED_RECORDS: usize = 262_144;

/// The minimum number of records between two keyframes.
const MIN_KEYFRAME_SPACING: usize = 256;

/// The same for a compressed timeline, whose keyframes would otherwise take more memory than its records.
const MIN_COMPRESSED_KEYFRAME_SPACING: usize = 4_096;

/// The newest segments of a live stream keep all their keyframes, so that playback near the present stays smooth.
const RECENT_SEGMENTS: usize = 2;

/// Keyframes are at least `clone_cost(view) / CLONE_COST_PER_RECORD` records apart, which amortizes the cost of cloning
/// a view.
const CLONE_COST_PER_RECORD: usize = 8;

/// The cost of cloning a message in flight, relative to a shared log entry.
const MESSAGE_COST: usize = 4;

/// The cost of cloning a PBFT slot, relative to a shared log entry.
const SLOT_COST: usize = 16;

/// The number of requested views that are kept. The picture and the lanes advance at different positions.
const CACHED_VIEWS: usize = 2;

/// The maximum number of marks. At this number, every other mark of the most frequent kind is discarded.
const MAX_MARKS: usize = 16_384;

/// The period that one [`Latency`] covers, and their maximum number. At this number, neighbours are merged.
const LATENCY_PERIOD: TimeDelta = TimeDelta::from_millis(100);
const MAX_LATENCIES: usize = 2_048;

/// The kind of event that a mark shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumCount)]
pub enum MarkKind {
    /// A node became a candidate. With rotating leaders: a node was the first to abandon a view.
    Election,
    /// A node became leader. Not used with rotating leaders.
    Leader,
    /// The oracle reported a commit.
    Commit,
    /// A node crashed.
    Crash,
    /// A node restarted.
    Restart,
    /// A node took a snapshot of its own state.
    SnapshotTaken,
    /// A snapshot transfer to a lagging node began.
    SnapshotSent,
    /// A node installed another node's snapshot.
    SnapshotInstalled,
    /// A replica switched to another protocol.
    Switch,
    /// A replica returned to its initial protocol.
    Return,
    /// A new epoch began with a different set of voters.
    Epoch,
    /// A node became Byzantine or changed its attacks.
    Byzantine,
    /// Any other fault.
    Fault,
    /// A property was violated.
    Violation,
    /// Records are missing.
    Gap,
}

/// A notable event on the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The event's time.
    pub at: Time,
    /// The position right after its record.
    pub position: u64,
    /// The node, if the event has one.
    pub node: Option<NodeId>,
    /// The kind of event.
    pub kind: MarkKind,
}

/// The period in which one node is the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermBand {
    /// The term.
    pub term: Term,
    /// The term's epoch.
    pub epoch: u64,
    /// The leader.
    pub leader: NodeId,
    /// When the node became leader.
    pub from: Time,
    /// When the node stopped being leader; `None` if it still is.
    pub to: Option<Time>,
}

/// The slowest write that native nodes have answered within a short period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Latency {
    /// The time of the response.
    pub at: Time,
    /// The write's duration.
    pub duration: TimeDelta,
}

/// The departure of a message's duplicate.
#[derive(Clone, Copy, Debug)]
struct Duplicate {
    message: RecordId,
    copy: u32,
    /// The position of the record in the whole run.
    run_position: u64,
}

/// A copy of the view, from which a seek can fold.
#[derive(Clone, Debug, Default)]
struct Keyframe {
    position: usize,
    view: View,
    /// The first position for which this keyframe yields the right view. Until then, it may lack the nodes' states.
    valid_from: usize,
    /// `Some` at the start of a live stream's segment, until the keyframe has been stripped.
    segment: Option<segments::Restatements>,
    /// Whether a segment of a live stream starts here.
    begins_segment: bool,
}

impl Keyframe {
    fn new(position: usize, view: View) -> Self {
        Self { position, view, valid_from: position, segment: None, begins_segment: false }
    }

    fn move_back(&mut self, count: usize) {
        self.position -= count;
        self.valid_from -= count;
    }
}

/// Receives a new record's position in the whole run, which includes the dropped records, the record, and the view
/// before it.
pub type Observer<'a> = dyn FnMut(u64, &Record, &View) + 'a;

/// The records of a run, with keyframes for seeking.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// The records before `recent`, if the timeline is compressed.
    archive: Option<Box<dyn Archive>>,
    /// The records of the archive's open block, or all records if there is no archive.
    recent: VecDeque<Arc<Record>>,
    /// The number of retained records before `recent`.
    archived_count: u64,
    /// The time of the first retained record.
    start_time: Time,
    /// Views at ascending positions, starting at 0.
    keyframes: Vec<Keyframe>,
    /// The view at the end.
    end_view: View,
    /// The marks, in order.
    marks: Vec<Mark>,
    terms: Vec<TermBand>,
    /// The latencies, in order. They outlast the segments of their records.
    latencies: Vec<Latency>,
    /// The bands before this index have ended.
    first_open_band: usize,
    /// The duplicates, in order. Their records do not state the number of the copy.
    duplicates: Vec<Duplicate>,
    /// The last requested positions and their views, the latest one last. Seeking forward continues from them.
    cached_views: Vec<(usize, View)>,
    dropped: u64,
}

impl Timeline {
    /// A timeline that holds its records as they are, in about 400 bytes each.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// A timeline that compresses its older records. Its owner should call [`Self::release_unused`] regularly.
    #[must_use]
    pub fn compressed() -> Self {
        Self { archive: Some(Box::new(CompressedBlocks::default())), ..Self::default() }
    }

    /// The protocol of the recorded run.
    #[must_use]
    pub fn protocol(&self) -> ProtocolName {
        self.end_view.protocol_name()
    }

    /// The view before the first retained record.
    #[must_use]
    pub fn start_view(&self) -> &View {
        self.keyframes.first().map_or(&self.end_view, |keyframe| &keyframe.view)
    }

    /// The view after the last record.
    #[must_use]
    pub fn end_view(&self) -> &View {
        &self.end_view
    }

    /// The names of the nodes and clients, as of the last record.
    #[must_use]
    pub fn names(&self) -> &Names {
        &self.end_view.names
    }

    /// The number of retained records.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.archived_count + self.recent.len() as u64
    }

    /// Whether the timeline has no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The time of the first retained record, or zero.
    #[must_use]
    pub fn start_time(&self) -> Time {
        self.start_time
    }

    /// The number of old records that have been dropped. A record's *position in the run* adds it to its position.
    #[must_use]
    pub fn dropped(&self) -> u64 {
        self.dropped
    }

    /// Adds records at the end.
    pub fn push(&mut self, records: Vec<Record>) {
        self.push_observed(records, &mut |_, _, _| {});
    }

    /// Like [`Self::push`], and calls `observe` for each record.
    pub fn push_observed(&mut self, records: impl IntoIterator<Item = Record>, observe: &mut Observer<'_>) {
        for record in records {
            observe(self.dropped + self.len(), &record, &self.end_view);
            self.add_record(record, None);
        }
        self.limit_memory();
    }

    /// Like [`Self::push_observed`], but decodes one record at a time.
    pub fn push_encoded(&mut self, records: &EncodedRecords, observe: &mut Observer<'_>) {
        for (record, encoding) in encoded::decode(&records.0) {
            observe(self.dropped + self.len(), &record, &self.end_view);
            self.add_record(record, Some(encoding));
        }
        self.limit_memory();
    }

    fn limit_memory(&mut self) {
        while self.len() > MAX_RECORDS {
            self.drop_oldest(DROPPED_RECORDS);
        }
        self.release_unused();
    }

    fn add_record(&mut self, record: Record, encoding: Option<&[u8]>) {
        let last_keyframe = self.keyframes.last().map_or(0, |keyframe| keyframe.position);
        let position = self.len() as usize;
        let distance = position - last_keyframe;
        let min_spacing = if self.archive.is_some() { MIN_COMPRESSED_KEYFRAME_SPACING } else { MIN_KEYFRAME_SPACING };
        let is_keyframe_due =
            distance.is_multiple_of(min_spacing) && distance > clone_cost(&self.end_view) / CLONE_COST_PER_RECORD;
        if matches!(record.body, Body::SegmentBegan { .. }) {
            self.begin_segment(position);
        } else if self.keyframes.is_empty() || is_keyframe_due {
            self.keyframes.push(Keyframe::new(position, self.end_view.clone()));
        }
        if let (Body::NodeState(_), Some(node)) = (&record.body, record.node) {
            self.note_restatement(node, position);
        }
        if position == 0 {
            self.start_time = record.at;
        }

        if let Body::RequestTimed(timing) = &record.body {
            self.add_latency(Latency { at: record.at, duration: timing.duration });
        }
        let event_mark = self.observe_before_fold(&record);
        let node = record.node.and_then(|id| self.end_view.nodes.get(&id));
        let known_node = node.filter(|node| node.liveness != Liveness::Unknown);
        let previous_role = known_node.map(|node| (node.status.role, node.status.term));
        self.end_view.fold(&record);
        let leadership_mark = self.update_terms(&record, previous_role);
        if let Some(kind) = event_mark.or(leadership_mark) {
            if self.marks.len() >= MAX_MARKS {
                thin_out_marks(&mut self.marks);
            }
            self.marks.push(Mark { at: record.at, position: position as u64 + 1, node: record.node, kind });
        }

        self.store(Arc::new(record), encoding);
    }

    fn add_latency(&mut self, latency: Latency) {
        let slower = |a: Latency, b: Latency| if b.duration > a.duration { b } else { a };
        if let Some(last) = self.latencies.last_mut()
            && last.at.0 / LATENCY_PERIOD.0 == latency.at.0 / LATENCY_PERIOD.0
        {
            *last = slower(*last, latency);
            return;
        }
        if self.latencies.len() == MAX_LATENCIES {
            self.latencies = self.latencies.chunks(2).map(|pair| slower(pair[0], pair[1])).collect();
        }
        self.latencies.push(latency);
    }

    /// The latencies of the writes that native nodes have recorded, in order.
    #[must_use]
    pub fn latencies(&self) -> &[Latency] {
        &self.latencies
    }

    fn store(&mut self, record: Arc<Record>, encoding: Option<&[u8]>) {
        let run_position = self.dropped + self.len();
        let is_block_complete =
            self.archive.as_mut().is_some_and(|archive| archive.append(run_position, &record, encoding));
        self.recent.push_back(record);
        if is_block_complete {
            self.archived_count = self.len();
            self.recent.clear();
        }
    }

    /// Makes the archive's open block hold the records in `recent` again, after some have been removed.
    fn rebuild_open_block(&mut self) {
        let Some(archive) = &mut self.archive else { return };
        archive.discard_open_block();
        for record in core::mem::take(&mut self.recent) {
            self.store(record, None);
        }
    }

    /// Numbers a duplicate before its record is folded. Returns a mark kind if the record is notable.
    fn observe_before_fold(&mut self, record: &Record) -> Option<MarkKind> {
        let node = record.node.and_then(|id| self.end_view.nodes.get(&id));
        let was_crashed = || node.is_some_and(|node| node.liveness == Liveness::Crashed);
        let was_byzantine = || node.is_some_and(|node| node.is_byzantine);
        match &record.body {
            _ if record.is_restatement() => None,
            Body::Crashed { .. } | Body::Halted { .. } => Some(MarkKind::Crash),
            Body::Started { .. } if was_crashed() => Some(MarkKind::Restart),
            Body::NodeState(_) if self.end_view.reveals_restart(record) => Some(MarkKind::Restart),
            Body::Paused
            | Body::Resumed
            | Body::LinksCut { .. }
            | Body::Held { .. }
            | Body::ConditionChanged { .. } => Some(MarkKind::Fault),
            // The host of browser tabs repeats this record, and also uses it to end an attack.
            Body::BecameByzantine { .. } if was_byzantine() && !self.end_view.tabs.roster.tabs.is_empty() => None,
            Body::BecameByzantine { .. } => Some(MarkKind::Byzantine),
            Body::Decided { .. } => Some(MarkKind::Commit),
            Body::Event(Event::Epoch(epoch::Event::Begun { epoch, .. })) => {
                let is_new = *epoch > self.end_view.epoch;
                if is_new && !was_byzantine() { Some(MarkKind::Epoch) } else { None }
            }
            Body::Event(_) => {
                let facts = Description::facts(record)?;
                let has_abandoned_view = matches!(facts.succession, Some(Succession::GaveUp))
                    && self.end_view.presentation().rotates_leaders;
                if facts.mark.is_none() && has_abandoned_view && self.is_first_to_abandon_view() {
                    return Some(MarkKind::Election);
                }
                facts.mark
            }
            Body::Violated { .. } => Some(MarkKind::Violation),
            // A node's first report begins with a gap, because it has run before.
            Body::Gap { .. } if node.is_some_and(|node| node.hard.is_none()) => None,
            Body::Gap { .. } | Body::Reporting(Reporting::Disconnected) => Some(MarkKind::Gap),
            Body::Departed { message, duplicate: true, .. } => {
                // As in the fold, a duplicate gets the number after the copies in flight.
                let (last_copy, _) = self.end_view.copies_in_flight(*message).last()?;
                let copy = last_copy.saturating_add(1);
                self.duplicates.push(Duplicate { message: *message, copy, run_position: self.dropped + self.len() });
                None
            }
            _ => None,
        }
    }

    /// Whether no view has been abandoned since the latest leader took over.
    fn is_first_to_abandon_view(&self) -> bool {
        let since = self.terms.last().map_or(Time(0), |band| band.from);
        let mut marks = self.marks.iter().rev().take_while(|mark| mark.at >= since);
        !marks.any(|mark| mark.kind == MarkKind::Election)
    }

    /// Opens and closes bands as nodes gain and lose leadership. Returns a mark kind if the change is notable.
    /// `previous_role` is the previous role and term of the record's node. A viewer that attaches later learns the
    /// leader from the state.
    fn update_terms(&mut self, record: &Record, previous_role: Option<(Role, Term)>) -> Option<MarkKind> {
        let id = record.node?;
        let node = self.end_view.nodes.get(&id)?;
        let role = node.status.role;
        let term = node.status.term;
        if previous_role == Some((role, term)) && node.liveness == Liveness::Up {
            return None;
        }
        while self.terms.get(self.first_open_band).is_some_and(|band| band.to.is_some()) {
            self.first_open_band += 1;
        }
        for band in self.terms.iter_mut().skip(self.first_open_band).filter(|band| band.to.is_none()) {
            let still_leads = |leader: &quorumscope_lab::state::NodeView| {
                leader.status.term == band.term && self.end_view.is_leader(leader)
            };
            if !self.end_view.nodes.get(&band.leader).is_some_and(still_leads) {
                band.to = Some(record.at);
            }
        }

        let leads = self.end_view.is_leader(node);
        let has_open_band =
            self.terms.iter().skip(self.first_open_band).any(|band| band.leader == id && band.to.is_none());
        if leads && !has_open_band {
            let band = TermBand { term, epoch: node.epoch(), leader: id, from: record.at, to: None };
            let has_only_reconnected = matches!(record.body, Body::NodeState(_))
                && self.terms.last().is_some_and(|last| (last.term, last.epoch, last.leader) == (term, band.epoch, id));
            self.terms.push(band);
            // With rotating leaders, a new leader is routine and gets no mark.
            return if self.end_view.presentation().rotates_leaders || has_only_reconnected {
                None
            } else {
                Some(MarkKind::Leader)
            };
        }
        let was_candidate = previous_role.is_some_and(|(role, _)| role == Role::Candidate);
        if role == Role::Candidate && !was_candidate { Some(MarkKind::Election) } else { None }
    }

    /// The view with the first `position` records folded, or the last view if there are fewer records.
    pub fn view_at(&mut self, position: u64) -> &View {
        if position >= self.len() {
            return &self.end_view;
        }
        let view = self.fold_to(position as usize);
        if self.cached_views.len() == CACHED_VIEWS {
            self.cached_views.remove(0);
        }
        &self.cached_views.push_mut((position as usize, view)).1
    }

    /// Computes the view at `position` from the nearest earlier keyframe or cached view.
    fn fold_to(&mut self, position: usize) -> View {
        let mut start = self.keyframe(position).map_or(0, |keyframe| keyframe.position);
        let mut nearest_cached = None;
        for (index, (cached_at, _)) in self.cached_views.iter().enumerate() {
            if (start..=position).contains(cached_at) {
                start = *cached_at;
                nearest_cached = Some(index);
            }
        }

        let mut view = match nearest_cached {
            Some(index) => self.cached_views.remove(index).1,
            None => self.keyframe(position).map(|keyframe| keyframe.view.clone()).unwrap_or_default(),
        };
        let archived_count = self.archived_count as usize;
        if let Some(archive) = &self.archive {
            let run_positions = self.dropped + start as u64..self.dropped + position.min(archived_count) as u64;
            archive.scan(run_positions, &mut |record| view.fold(record));
        }
        for record in self.recent.range(start.saturating_sub(archived_count)..position.saturating_sub(archived_count)) {
            view.fold(record);
        }
        view
    }

    /// The last keyframe that is valid at `position`.
    fn keyframe(&self, position: usize) -> Option<&Keyframe> {
        let count = self.keyframes.partition_point(|keyframe| keyframe.position <= position);
        self.keyframes[..count].iter().rfind(|keyframe| keyframe.valid_from <= position)
    }

    /// The position at the end of the event that contains the record before `position`. The notes of a node's step
    /// precede the resulting state record.
    #[must_use]
    pub fn event_end(&self, mut position: u64) -> u64 {
        while self.record(position).is_some_and(|record| !record.body.begins_an_event()) {
            position += 1;
        }
        position
    }

    /// The position after the last record at or before `time`.
    #[must_use]
    pub fn position_at(&self, time: Time) -> u64 {
        let recent_count = self.recent.partition_point(|record| record.at <= time) as u64;
        if recent_count == 0
            && let Some(archive) = &self.archive
            && let Some(run_position) = archive.first_after(time)
        {
            return run_position.saturating_sub(self.dropped);
        }
        self.archived_count + recent_count
    }

    /// The record at `position`, which transforms the view at that position into the next.
    #[must_use]
    pub fn record(&self, position: u64) -> Option<Arc<Record>> {
        match position.checked_sub(self.archived_count) {
            Some(offset) => self.recent.get(usize::try_from(offset).ok()?).cloned(),
            None => self.archive.as_ref()?.record(self.dropped + position),
        }
    }

    /// Returns the records in pieces. Later changes to the timeline do not affect them, and most stay compressed until
    /// the iterator reaches them.
    pub fn export(&self) -> impl Iterator<Item = EncodedRecords> + use<> {
        let end = self.dropped + self.len();
        let archived = self.archive.as_ref().and_then(|archive| archive.blocks_from(self.dropped));
        let (run_positions, blocks) = archived.unwrap_or((end..end, Vec::new()));
        let encode = |positions: Range<u64>| {
            let records = positions.filter_map(|position| self.record(position));
            EncodedRecords::new(&Vec::from_iter(records.map(Arc::unwrap_or_clone)))
        };
        let before_blocks = encode(0..run_positions.start - self.dropped);
        let after_blocks = encode(run_positions.end - self.dropped..self.len());
        [before_blocks].into_iter().chain(blocks.into_iter().map(|block| block.decompress())).chain([after_blocks])
    }

    /// Returns a reader, which provides references to records.
    #[must_use]
    pub fn reader(&self) -> Reader<'_> {
        Reader::new(self)
    }

    /// A record's position. The view at the next position includes it.
    #[must_use]
    pub fn find(&self, id: RecordId) -> Option<u64> {
        // Records of several origins are ordered by arrival, not by ID, so the binary search may miss.
        let offset = match self.recent.binary_search_by(|record| record.id.cmp(&id)) {
            Ok(offset) => Some(offset),
            Err(_) => self.recent.iter().rposition(|record| record.id == id),
        };
        if let Some(offset) = offset {
            return Some(self.archived_count + offset as u64);
        }
        let run_position = self.archive.as_ref()?.find(id, self.dropped..self.dropped + self.archived_count)?;
        Some(run_position - self.dropped)
    }

    /// The position of the record that decides the entry at `index`.
    #[must_use]
    pub fn decision(&self, index: LogIndex) -> Option<u64> {
        self.find_last(Key::Decision(index), 0..self.len())
    }

    /// The position of the last record before `end` that `node` has emitted.
    #[must_use]
    pub fn last_record_of(&self, node: NodeId, end: u64) -> Option<u64> {
        self.find_last(Key::Emitter(node), 0..end)
    }

    /// The last of `positions` at which a node rejects a candidate or a proposal.
    #[must_use]
    pub fn last_rejection(&self, positions: Range<u64>) -> Option<u64> {
        self.find_last(Key::Rejection, positions)
    }

    /// The last of `positions` whose record has `key`.
    fn find_last(&self, key: Key, positions: Range<u64>) -> Option<u64> {
        let end = positions.end.min(self.len());
        let mut recent_positions = positions.start.max(self.archived_count)..end;
        let has_key = |position: &u64| key.matches(&self.recent[(position - self.archived_count) as usize]);
        if let Some(position) = recent_positions.rfind(has_key) {
            return Some(position);
        }
        let run_position = self.archive.as_ref()?.find_last(key, self.dropped + positions.start..self.dropped + end)?;
        Some(run_position - self.dropped)
    }

    /// Frees the decoded records that the last few rounds of work have not read. Call it once for each such round, such
    /// as a frame. Without it, up to 32,768 records stay decoded.
    pub fn release_unused(&self) {
        if let Some(archive) = &self.archive {
            archive.release_unused();
        }
    }

    /// Exempts the records at `positions` from [`Self::release_unused`], until the next call.
    pub(crate) fn keep_decoded(&self, positions: Range<u64>) {
        if let Some(archive) = &self.archive {
            archive.keep_decoded(self.dropped + positions.start..self.dropped + positions.end);
        }
    }

    /// The marks, in order.
    #[must_use]
    pub fn marks(&self) -> &[Mark] {
        &self.marks
    }

    /// The periods of all leaders.
    #[must_use]
    pub fn terms(&self) -> &[TermBand] {
        &self.terms
    }

    /// The arrival time of a copy of a message, if its departure record has one.
    #[must_use]
    pub fn arrival(&self, message: RecordId, copy: u32) -> Option<Time> {
        let record = self.record(self.departure(message, copy)? - 1)?;
        if let Body::Departed { arrives, .. } = record.body { arrives } else { None }
    }

    /// The position right after the departure record of a copy of a message.
    #[must_use]
    pub fn departure(&self, message: RecordId, copy: u32) -> Option<u64> {
        if copy == 0 {
            return Some(self.find_last(Key::Departure(message), 0..self.len())? + 1);
        }
        let duplicate =
            self.duplicates.iter().rfind(|duplicate| (duplicate.message, duplicate.copy) == (message, copy))?;
        Some(duplicate.run_position - self.dropped + 1)
    }

    /// Discards all records after `position`, so that an action in the past can start a new branch.
    pub fn truncate_after(&mut self, position: u64) {
        let position = position.min(self.len());
        self.end_view = self.fold_to(position as usize);
        self.cached_views.clear();
        self.keyframes.retain(|keyframe| keyframe.valid_from as u64 <= position);
        if let Some(archive) = &mut self.archive
            && position < self.archived_count
        {
            // The remainder of the last block may begin with records that have been dropped.
            self.recent = archive.truncate(self.dropped + position).into();
            self.recent.drain(..self.recent.len().saturating_sub(position as usize));
            self.archived_count = position - self.recent.len() as u64;
        }
        self.recent.truncate((position - self.archived_count) as usize);
        self.rebuild_open_block();

        // Forget what the discarded records have added.
        let last_time = position.checked_sub(1).and_then(|last| self.record(last)).map_or(Time(0), |record| record.at);
        self.marks.retain(|mark| mark.position <= position);
        self.terms.retain(|band| band.from <= last_time);
        self.latencies.retain(|latency| latency.at <= last_time);
        for band in &mut self.terms {
            band.to = band.to.filter(|to| *to <= last_time);
        }
        self.first_open_band = 0;
        self.duplicates.retain(|duplicate| duplicate.run_position < self.dropped + position);
    }

    /// Drops the oldest records. The first remaining view includes their effects and counts them as a gap.
    pub fn drop_oldest(&mut self, count: usize) {
        let count = count.min(self.len() as usize);
        let mut first_view = self.fold_to(count);
        self.cached_views.clear();
        first_view.gaps = first_view.gaps.saturating_add(count as u64);
        self.end_view.gaps = self.end_view.gaps.saturating_add(count as u64);
        self.dropped += count as u64;
        self.recent.drain(..count.saturating_sub(self.archived_count as usize));
        self.archived_count = self.archived_count.saturating_sub(count as u64);
        if let Some(archive) = &mut self.archive {
            archive.drop_before(self.dropped);
        }
        self.rebuild_open_block();

        // Shift all positions down by `count`.
        self.keyframes.retain(|keyframe| keyframe.position > count);
        for keyframe in &mut self.keyframes {
            keyframe.move_back(count);
            keyframe.view.gaps = keyframe.view.gaps.saturating_add(count as u64);
        }
        self.keyframes.insert(0, Keyframe::new(0, first_view));

        let count = count as u64;
        self.marks.retain(|mark| mark.position > count);
        for mark in &mut self.marks {
            mark.position -= count;
        }
        self.start_time = self.record(0).map_or(Time(0), |record| record.at);
        self.marks.insert(0, Mark { at: self.start_time, position: 0, node: None, kind: MarkKind::Gap });
        self.terms.retain(|band| band.to.is_none_or(|to| to >= self.start_time));
        self.first_open_band = 0;
        self.duplicates.retain(|duplicate| duplicate.run_position >= self.dropped);
    }
}

/// Discards every other mark of the most frequent kind. In a long run those are commits, and a late fault keeps its mark.
fn thin_out_marks(marks: &mut Vec<Mark>) {
    let mut counts = [0_usize; MarkKind::COUNT];
    for mark in marks.iter() {
        counts[mark.kind as usize] += 1;
    }
    let Some(most_frequent) = marks.iter().map(|mark| mark.kind).max_by_key(|kind| counts[*kind as usize]) else {
        return;
    };
    let mut is_kept = false;
    marks.retain(|mark| {
        if mark.kind != most_frequent {
            return true;
        }
        is_kept = !is_kept;
        is_kept
    });
}

/// Estimates the cost of cloning a view, in units of one shared log entry.
fn clone_cost(view: &View) -> usize {
    let node_cost = |node: &quorumscope_lab::state::NodeView| {
        let slots = node.status.detail.as_deref().and_then(Detail::pbft).map_or(0, |replica| replica.slots.len());
        node.log.len() + node.stored.len() + node.writing.len() + slots * SLOT_COST
    };
    let nodes: usize = view.nodes.values().map(node_cost).sum();
    let operations: usize = view.clients.values().map(|client| client.operations.len()).sum();
    nodes + operations + view.messages.len() * MESSAGE_COST + view.decided.len()
}
