//! The timeline, which supports seeking within a recorded run.
//!
//! A timeline holds records and periodic copies of the whole view (keyframes). The view at any position is computed by
//! folding records onto the previous keyframe. Memory is bounded: beyond [`MAX_RECORDS`] the oldest segment is dropped,
//! and the remainder starts with a gap that counts the missing records.
//!
//! Positions count from the oldest retained record: the view at position `p` has the first `p` records folded. Read
//! `explanation` next.

use std::collections::{BTreeMap, VecDeque};

use quorumscope_core::event::Event;
use quorumscope_core::record::{Body, Detail, Names, Record, Role};
use quorumscope_core::replica::epoch;
use quorumscope_core::types::{NodeId, RecordId, Term, Time};

use super::describe::{Description, Succession};
use super::record::is_restatement;
use crate::protocols::ProtocolName;
use crate::view::{Liveness, View};

/// The maximum number of retained records. A record takes about 200 bytes, plus its message, and
/// about 100 bytes for each evaluation.
pub const MAX_RECORDS: usize = 1_000_000;

/// The number of records dropped at once when there are too many.
const SEGMENT_RECORDS: usize = 65_536;

/// The minimum number of records between two keyframes.
const MIN_KEYFRAME_SPACING: usize = 256;

/// Keyframes are at least `clone_cost(view) / CLONE_COST_PER_RECORD` records apart, which amortizes the cost of cloning
/// a view.
const CLONE_COST_PER_RECORD: usize = 4;

/// The cost of cloning a message in flight, relative to a shared log entry.
const MESSAGE_COST: usize = 4;

/// The cost of cloning a PBFT slot or a client's operation, relative to a shared log entry.
const LARGE_ITEM_COST: usize = 16;

/// The number of records before the last requested view that [`Timeline::find`] searches first.
const NEARBY_RECORDS: usize = 2_048;

/// The maximum number of marks. Further marks are discarded.
const MAX_MARKS: usize = 65_536;

/// The kind of event that a mark shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

/// The records of a run, with keyframes for seeking.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// Boxed, because a growing queue briefly needs three times its size, and wasm never returns memory.
    records: VecDeque<Box<Record>>,
    /// Views at ascending positions, starting at 0.
    keyframes: Vec<(usize, View)>,
    /// The view at the end.
    end_view: View,
    /// The marks, in order.
    marks: Vec<Mark>,
    terms: Vec<TermBand>,
    /// For each copy of a message, the position of its departure and its arrival time, for [`Timeline::arrival`].
    departures: BTreeMap<(RecordId, u32), (u64, Option<Time>)>,
    /// The last requested position and its view. Seeking forward continues from there.
    cursor: Option<(usize, View)>,
    dropped: u64,
}

impl Timeline {
    /// A timeline without records.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The protocol of the recorded run.
    #[must_use]
    pub fn protocol(&self) -> ProtocolName {
        self.end_view.protocol_name()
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
        self.records.len() as u64
    }

    /// Whether the timeline has no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The number of old records dropped to stay within `MAX_RECORDS`.
    #[must_use]
    pub fn dropped(&self) -> u64 {
        self.dropped
    }

    /// Adds records at the end.
    pub fn push(&mut self, records: Vec<Record>) {
        self.push_observed(records, &mut |_, _, _| {});
    }

    /// Like [`Self::push`], and shows each record to `observe` with the view before it. The first argument is the
    /// record's position in the whole run, which includes the dropped records.
    pub fn push_observed(&mut self, records: Vec<Record>, observe: &mut dyn FnMut(u64, &Record, &View)) {
        for record in records {
            observe(self.dropped + self.len(), &record, &self.end_view);
            self.add_record(record);
        }
        while self.records.len() > MAX_RECORDS {
            self.drop_oldest(SEGMENT_RECORDS);
        }
    }

    fn add_record(&mut self, record: Record) {
        let last_keyframe = self.keyframes.last().map_or(0, |(position, _)| *position);
        let position = self.records.len();
        let distance = position - last_keyframe;
        let is_keyframe_due = distance.is_multiple_of(MIN_KEYFRAME_SPACING)
            && distance > clone_cost(&self.end_view) / CLONE_COST_PER_RECORD;
        if self.keyframes.is_empty() || is_keyframe_due {
            self.keyframes.push((position, self.end_view.clone()));
        }

        let event_mark = self.observe_before_fold(&record, position as u64 + 1);
        let node = record.node.and_then(|id| self.end_view.nodes.get(&id));
        let previous_role = node.map(|node| (node.status.role, node.status.term));
        self.end_view.fold(&record);
        let leadership_mark = self.update_terms(&record, previous_role);
        if let Some(kind) = event_mark.or(leadership_mark)
            && self.marks.len() < MAX_MARKS
        {
            self.marks.push(Mark { at: record.at, position: position as u64 + 1, node: record.node, kind });
        }
        self.records.push_back(Box::new(record));
    }

    /// Records the departures in a record before it is folded. Returns a mark kind if the record is notable.
    fn observe_before_fold(&mut self, record: &Record, position: u64) -> Option<MarkKind> {
        let node = record.node.and_then(|id| self.end_view.nodes.get(&id));
        let was_crashed = || node.is_some_and(|node| node.liveness == Liveness::Crashed);
        let was_byzantine = || node.is_some_and(|node| node.is_byzantine);
        match &record.body {
            _ if is_restatement(record) => None,
            Body::Crashed { .. } | Body::Halted { .. } => Some(MarkKind::Crash),
            Body::Started { .. } if was_crashed() => Some(MarkKind::Restart),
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
            Body::Gap { .. } => Some(MarkKind::Gap),
            Body::Departed { message, arrives, duplicate } => {
                // As in the fold, a duplicate gets the number after the copies in flight.
                let copy = match self.end_view.copies_in_flight(*message).last() {
                    Some((last_copy, _)) if *duplicate => last_copy.saturating_add(1),
                    Some(_) | None => 0,
                };
                self.departures.insert((*message, copy), (position, *arrives));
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
        for band in self.terms.iter_mut().filter(|band| band.to.is_none()) {
            let still_leads =
                |leader: &crate::view::NodeView| leader.status.term == band.term && self.end_view.is_leader(leader);
            if !self.end_view.nodes.get(&band.leader).is_some_and(still_leads) {
                band.to = Some(record.at);
            }
        }

        let leads = self.end_view.is_leader(node);
        let has_open_band = self.terms.iter().rev().any(|band| band.leader == id && band.to.is_none());
        if leads && !has_open_band {
            self.terms.push(TermBand { term, epoch: node.epoch(), leader: id, from: record.at, to: None });
            // With rotating leaders, a new leader is routine and gets no mark.
            return if self.end_view.presentation().rotates_leaders { None } else { Some(MarkKind::Leader) };
        }
        let was_candidate = previous_role.is_some_and(|(role, _)| role == Role::Candidate);
        if role == Role::Candidate && !was_candidate { Some(MarkKind::Election) } else { None }
    }

    /// The view with the first `position` records folded, or the last view if there are fewer records.
    pub fn view_at(&mut self, position: u64) -> &View {
        let position = usize::try_from(position).unwrap_or(usize::MAX).min(self.records.len());
        if position == self.records.len() {
            return &self.end_view;
        }
        let keyframe_index = self.keyframes.partition_point(|(keyframe_at, _)| *keyframe_at <= position).checked_sub(1);
        let keyframe = keyframe_index.and_then(|keyframe_index| self.keyframes.get(keyframe_index));
        let keyframe_position = keyframe.map_or(0, |(keyframe_at, _)| *keyframe_at);
        let (start, mut view) = match self.cursor.take() {
            Some((cursor, view)) if (keyframe_position..=position).contains(&cursor) => (cursor, view),
            Some(_) | None => keyframe.cloned().unwrap_or_default(),
        };
        for record in self.records.range(start..position) {
            view.fold(record);
        }
        let (_, view) = self.cursor.insert((position, view));
        view
    }

    /// The position after the last record at or before `time`.
    #[must_use]
    pub fn position_at(&self, time: Time) -> u64 {
        self.records.partition_point(|record| record.at <= time) as u64
    }

    /// The record at `position`, which transforms the view at that position into the next.
    #[must_use]
    pub fn record(&self, position: u64) -> Option<&Record> {
        self.records.get(usize::try_from(position).ok()?).map(Box::as_ref)
    }

    /// A record's position. The view at the next position includes it.
    #[must_use]
    pub fn find(&self, id: RecordId) -> Option<u64> {
        if let Ok(position) = self.records.binary_search_by(|record| record.id.cmp(&id))
            && self.records.get(position).is_some_and(|record| record.id == id)
        {
            return Some(position as u64);
        }

        // Records of several origins are ordered by arrival, not by id. Most searches are for one shortly before the
        // last requested view, or else for a recent one.
        let search_backwards = |from: usize, to: usize| {
            let offset = self.records.range(from..to).rposition(|record| record.id == id)?;
            Some((from + offset) as u64)
        };
        let cursor = self.cursor.as_ref().map_or(0, |(position, _)| *position);
        search_backwards(cursor.saturating_sub(NEARBY_RECORDS), cursor)
            .or_else(|| search_backwards(0, self.records.len()))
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
        self.departures.get(&(message, copy)).and_then(|(_, arrives)| *arrives)
    }

    /// The position right after the departure record of a copy of a message.
    #[must_use]
    pub fn departure(&self, message: RecordId, copy: u32) -> Option<u64> {
        self.departures.get(&(message, copy)).map(|(departure, _)| *departure)
    }

    /// Discards all records after `position`, so that an action in the past can start a new branch.
    pub fn truncate_after(&mut self, position: u64) {
        let kept_count = usize::try_from(position).unwrap_or(usize::MAX).min(self.records.len());
        self.records.truncate(kept_count);

        // Rebuild the final view from the last remaining keyframe.
        let keyframe_index =
            self.keyframes.partition_point(|(keyframe_at, _)| *keyframe_at <= kept_count).saturating_sub(1);
        let keyframe = self.keyframes.get(keyframe_index).cloned();
        self.keyframes.truncate(keyframe_index + 1);
        self.cursor = None;
        let (keyframe_position, view) = keyframe.unwrap_or_default();
        self.end_view = view;
        for record in self.records.range(keyframe_position..kept_count) {
            self.end_view.fold(record);
        }

        // Forget what the discarded records have added.
        let last_time = self.records.back().map_or(Time(0), |record| record.at);
        self.marks.retain(|mark| mark.position <= position);
        self.terms.retain(|band| band.from <= last_time);
        for band in &mut self.terms {
            band.to = band.to.filter(|to| *to <= last_time);
        }
        self.departures.retain(|_, (departure, _)| *departure <= position);
    }

    /// Drops the oldest records. The first remaining view includes their effects and counts them as a gap.
    pub fn drop_oldest(&mut self, count: usize) {
        let count = count.min(self.records.len());
        let mut first_view = self.view_at(count as u64).clone();
        self.cursor = None;
        first_view.gaps = first_view.gaps.saturating_add(count as u64);
        self.end_view.gaps = self.end_view.gaps.saturating_add(count as u64);
        self.dropped += count as u64;
        self.records.drain(..count);

        // Shift all positions down by `count`.
        self.keyframes.retain(|(keyframe_at, _)| *keyframe_at > count);
        for (keyframe_at, view) in &mut self.keyframes {
            *keyframe_at -= count;
            view.gaps = view.gaps.saturating_add(count as u64);
        }
        self.keyframes.insert(0, (0, first_view));

        let count = count as u64;
        self.marks.retain(|mark| mark.position > count);
        for mark in &mut self.marks {
            mark.position -= count;
        }
        let start_time = self.records.front().map_or(Time(0), |record| record.at);
        self.marks.insert(0, Mark { at: start_time, position: 0, node: None, kind: MarkKind::Gap });
        self.terms.retain(|band| band.to.is_none_or(|to| to >= start_time));
        self.departures.retain(|_, (departure, arrives)| {
            *departure > count || arrives.is_some_and(|arrives| arrives >= start_time)
        });
        for (departure, _) in self.departures.values_mut() {
            *departure = departure.saturating_sub(count);
        }
    }
}

/// Estimates the cost of cloning a view, in units of one shared log entry.
fn clone_cost(view: &View) -> usize {
    let node_cost = |node: &crate::view::NodeView| {
        let slots = node.status.detail.as_deref().and_then(Detail::pbft).map_or(0, |replica| replica.slots.len());
        node.log.len() + node.stored.len() + node.writing.len() + slots * LARGE_ITEM_COST
    };
    let nodes: usize = view.nodes.values().map(node_cost).sum();
    let operations: usize = view.clients.values().map(|client| client.operations.len() * LARGE_ITEM_COST).sum();
    nodes + operations + view.messages.len() * MESSAGE_COST + view.decided.len()
}
