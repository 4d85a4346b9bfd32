//! Archive of old records that have been evicted from a room's ring buffer.
//!
//! A *key event* (`Retention::KeyEvent`) is a fault or a change of term or leader. The archive keeps every record close
//! in time to a key event, so an observer who joins late can still trace its cause. Of the other records, it keeps only
//! those needed to reconstruct the cluster's state at that time.
//!
//! Records are archived one *segment* at a time. A segment runs from one resync round to the next and
//! starts with the state of every node, so it can be read on its own. Segments with no record near a key event are
//! dropped, and the oldest segment is evicted when the archive is full.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use quorumscope_core::record::{Body, Record, Role, StatusChange};
use quorumscope_core::types::{NodeId, Term, Time, TimeDelta};
use quorumscope_core::wire::{MAX_MEMBERS, RecordBatch};

/// Maximum number of archived records: about thirty key events in an idle three-node cluster.
const MAX_RECORDS: usize = 32_768;

/// Maximum total size of the archived records.
const MAX_BYTES: usize = 16 << 20;

/// All records are kept for this long before a key event, which covers the last heartbeats.
const KEEP_BEFORE: TimeDelta = TimeDelta::from_secs(1);

/// All records are kept for this long after a key event, which covers a new leader's first commit.
const KEEP_AFTER: TimeDelta = TimeDelta::from_millis(500);

/// Retention class of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retention {
    /// A key event: a fault, or a change of term or leader.
    KeyEvent,
    /// A lasting state change, needed to reconstruct later state.
    StateChange,
    /// A change of a node's status. It can be merged into the next one of the same node.
    Status(NodeId),
    /// A transient record, such as a message, timer or note.
    Transient,
}

/// An encoded record with its position in the stream.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) position: u64,
    pub(crate) at: Time,
    pub(crate) retention: Retention,
    pub(crate) bytes: Bytes,
}

/// One read from the archive: a gap, the state-changing records retained within it, and the contiguous records around
/// the following key events.
#[derive(Debug)]
pub(crate) struct ArchiveRead {
    /// Start time of the gap.
    pub(crate) gap_start: Time,
    /// Number of records omitted in the gap.
    pub(crate) missing: u64,
    pub(crate) records: Vec<Entry>,
    /// Stream position at which the next read starts.
    pub(crate) next_position: u64,
}

#[derive(Debug)]
struct ArchivedEntry {
    entry: Entry,
    is_near_key_event: bool,
}

/// An entry of a segment that is being archived.
struct Candidate<'a> {
    entry: &'a Entry,
    is_near_key_event: bool,
}

/// The part of a node's status whose change is a key event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LeadershipState {
    term: Term,
    is_leader: bool,
}

/// The archive: a bounded sequence of retained segments.
#[derive(Debug, Default)]
pub(crate) struct Archive {
    records: VecDeque<ArchivedEntry>,
    /// Number of records in each segment, oldest first.
    segment_lengths: VecDeque<usize>,
    /// Total size of `records`.
    total_bytes: usize,
    last_key_event: Option<Time>,
    /// The state that each node last reported.
    last_states: BTreeMap<NodeId, LeadershipState>,
}

impl Archive {
    /// Classifies a record. Must be called in stream order, because it tracks each node's term and role.
    pub(crate) fn classify(&mut self, record: &Record) -> Retention {
        match (&record.body, record.node) {
            (Body::Status(StatusChange { status, .. }), Some(node)) => {
                if self.last_states.len() > MAX_MEMBERS {
                    self.last_states.clear();
                }
                let state = LeadershipState { term: status.term, is_leader: status.role == Role::Leader };
                let previous_state = self.last_states.insert(node, state);
                if previous_state == Some(state) { Retention::Status(node) } else { Retention::KeyEvent }
            }
            // If these have a cause, they only restate an existing condition at the start of a segment.
            (Body::LinksCut { .. } | Body::Paused, _) if record.cause.is_some() => Retention::StateChange,
            (
                Body::LinksCut { .. }
                | Body::Paused
                | Body::Resumed
                | Body::Crashed { .. }
                | Body::Halted { .. }
                | Body::Started { .. }
                | Body::ConditionChanged { .. },
                _,
            ) => Retention::KeyEvent,
            (
                Body::Began(_)
                | Body::NodeState(_)
                | Body::WriteBegan(_)
                | Body::Written { .. }
                | Body::AppliedThrough { .. }
                | Body::ClockChanged { .. }
                | Body::RequestCompleted { .. }
                | Body::Roster(_)
                | Body::BecameByzantine { .. }
                | Body::Violated { .. }
                | Body::Gap { .. },
                _,
            ) => Retention::StateChange,
            _ => Retention::Transient,
        }
    }

    /// Archives a segment. `key_event_times` holds the sorted times of the key events in this segment and after it.
    pub(crate) fn add_segment<'a>(&mut self, segment: impl Iterator<Item = &'a Entry>, key_event_times: &[Time]) {
        let mut entries = Vec::new();
        for entry in segment {
            if entry.retention == Retention::KeyEvent {
                self.last_key_event = Some(entry.at);
            }
            let is_near_key_event = self.is_near_key_event(entry.at, key_event_times);
            entries.push(Candidate { entry, is_near_key_event });
        }
        if !entries.iter().any(|candidate| candidate.is_near_key_event) {
            return;
        }

        let keep_flags = select_entries(&entries);
        let mut omitted_statuses: BTreeMap<NodeId, Vec<&Entry>> = BTreeMap::new();
        let previous_len = self.records.len();
        for (Candidate { entry, is_near_key_event }, is_kept) in entries.into_iter().zip(keep_flags) {
            if is_kept {
                let mut entry = entry.clone();
                if let Retention::Status(node) = entry.retention
                    && let Some(earlier) = omitted_statuses.remove(&node)
                    && let Some(merged) = merge_statuses(&earlier, &entry)
                {
                    entry.bytes = merged;
                }
                self.total_bytes += entry.bytes.len();
                self.records.push_back(ArchivedEntry { entry, is_near_key_event });
            } else if let Retention::Status(node) = entry.retention {
                omitted_statuses.entry(node).or_default().push(entry);
            }
        }
        self.segment_lengths.push_back(self.records.len() - previous_len);
        self.evict_while_full();
    }

    /// Whether `time` is shortly after the last key event, or shortly before the next one in `key_event_times`.
    fn is_near_key_event(&self, time: Time, key_event_times: &[Time]) -> bool {
        if self.last_key_event.is_some_and(|key_event| time - key_event <= KEEP_AFTER) {
            return true;
        }
        let next_index = key_event_times.partition_point(|key_event| *key_event < time);
        key_event_times.get(next_index).is_some_and(|key_event| *key_event - time <= KEEP_BEFORE)
    }

    /// Evicts the oldest segments until the archive is within its limits.
    fn evict_while_full(&mut self) {
        while (self.records.len() > MAX_RECORDS || self.total_bytes > MAX_BYTES)
            && let Some(oldest_len) = self.segment_lengths.pop_front()
        {
            for evicted in self.records.drain(..oldest_len) {
                self.total_bytes -= evicted.entry.bytes.len();
            }
        }
    }

    /// Reads the part that starts at position `from`. `ring_start` and `ring_start_time` are the position and time at
    /// which the ring buffer takes over.
    pub(crate) fn read(&self, from: u64, ring_start: u64, ring_start_time: Time) -> ArchiveRead {
        let first_index = self.records.partition_point(|archived| archived.entry.position < from);
        let mut remaining = self.records.range(first_index..).peekable();

        // Read the state changes within the gap.
        let mut records = Vec::new();
        while let Some(archived) = remaining.next_if(|archived| !archived.is_near_key_event) {
            records.push(archived.entry.clone());
        }
        let mut next_position = remaining.peek().map_or(ring_start.max(from), |archived| archived.entry.position);
        let missing = (next_position - from).saturating_sub(records.len() as u64);

        // Read the contiguous records around the following key events.
        while let Some(archived) =
            remaining.next_if(|archived| archived.is_near_key_event && archived.entry.position == next_position)
        {
            records.push(archived.entry.clone());
            next_position += 1;
        }

        let gap_start =
            self.records.get(first_index.saturating_sub(1)).map_or(ring_start_time, |archived| archived.entry.at);
        ArchiveRead { gap_start, missing, records, next_position }
    }
}

/// Returns whether to keep each entry of a segment.
fn select_entries(entries: &[Candidate<'_>]) -> Vec<bool> {
    // Iterate in reverse, so that only each node's last status before a key event is kept.
    let mut nodes_with_status = BTreeSet::new();
    let mut keep_flags = Vec::with_capacity(entries.len());
    for &Candidate { entry, is_near_key_event } in entries.iter().rev() {
        if is_near_key_event {
            nodes_with_status.clear();
            keep_flags.push(true);
            continue;
        }
        let is_kept = match entry.retention {
            Retention::KeyEvent | Retention::StateChange => true,
            Retention::Status(node) => nodes_with_status.insert(node),
            Retention::Transient => false,
        };
        keep_flags.push(is_kept);
    }
    keep_flags.reverse();
    keep_flags
}

/// Encodes the status record `last` with the changes of the `earlier` ones of its node.
fn merge_statuses(earlier: &[&Entry], last: &Entry) -> Option<Bytes> {
    let mut merged: Option<StatusChange> = None;
    for entry in earlier.iter().chain([&last]) {
        let Body::Status(change) = RecordBatch::decode(&entry.bytes)?.body else { return None };
        match &mut merged {
            Some(merged) => merged.merge(&change),
            None => merged = Some(change),
        }
    }
    let body = Body::Status(merged?);
    let last_record = RecordBatch::decode(&last.bytes)?;
    Some(RecordBatch::encode(&Record { body, ..last_record }))
}

impl ArchiveRead {
    /// Packs the records into frames.
    pub(crate) fn frames(&self) -> Vec<Bytes> {
        let mut frames = Vec::new();
        let mut batch = RecordBatch::default();
        let mut last_time = self.gap_start;
        for entry in &self.records {
            if !batch.push(&entry.bytes) {
                let full_batch = std::mem::take(&mut batch);
                frames.push(full_batch.finish(last_time));
                batch.push(&entry.bytes);
            }
            last_time = entry.at;
        }
        if !batch.is_empty() {
            frames.push(batch.finish(last_time));
        }
        frames
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::{NodeStatus, Progress};
    use quorumscope_core::types::{LogIndex, MonoTime, RecordId};

    use super::*;

    const N1: NodeId = NodeId(1);

    /// Builds records of the given kinds, one second apart, starting at position `first`.
    fn make_segment(first: u64, kinds: &[Retention], bytes: &Bytes) -> Vec<Entry> {
        let entry = |(position, retention): (u64, &Retention)| Entry {
            position,
            at: Time(position * 1_000_000),
            retention: *retention,
            bytes: bytes.clone(),
        };
        (first..).zip(kinds).map(entry).collect()
    }

    fn archive_segment(archive: &mut Archive, segment: &[Entry]) {
        let key_event_times: Vec<Time> =
            segment.iter().filter(|entry| entry.retention == Retention::KeyEvent).map(|entry| entry.at).collect();
        archive.add_segment(segment.iter(), &key_event_times);
    }

    fn status_record(change: StatusChange) -> Record {
        Record {
            id: RecordId { origin: N1, sequence: 1 },
            cause: None,
            at: Time(0),
            node: Some(N1),
            mono: MonoTime(0),
            body: Body::Status(change),
            evaluations: Vec::new(),
        }
    }

    #[test]
    fn kept_status_includes_omitted_changes() {
        use Retention::{KeyEvent, Status};
        let encode = |rows: &[(u32, u64)]| {
            let row = |&(node, index): &(u32, u64)| Progress {
                node: NodeId(node),
                next: LogIndex(index + 1),
                matched: LogIndex(index),
                probing: false,
                snapshot: None,
            };
            let status = NodeStatus { progress: rows.iter().map(row).collect(), ..NodeStatus::default() };
            RecordBatch::encode(&status_record(StatusChange { status, kept_from: Some(2) }))
        };
        let mut entries = make_segment(0, &[Status(N1), Status(N1), Status(N1), Status(N1), KeyEvent], &Bytes::new());
        for (entry, row) in entries.iter_mut().zip([(3, 1), (2, 1), (3, 2), (4, 2)]) {
            entry.bytes = encode(&[row]);
        }
        let mut archive = Archive::default();
        archive_segment(&mut archive, &entries);
        let kept: Vec<Bytes> = archive.read(0, 5, Time(0)).records.into_iter().map(|entry| entry.bytes).collect();
        assert_eq!(kept, [encode(&[(2, 1), (3, 2)]), encode(&[(4, 2)]), Bytes::new()]);
    }

    #[test]
    fn term_or_leader_change_is_key_event() {
        let mut archive = Archive::default();
        let mut classify = |term, role| {
            archive.classify(&status_record(NodeStatus { term: Term(term), role, ..NodeStatus::default() }.into()))
        };
        classify(1, Role::Follower);
        assert_eq!([classify(1, Role::PreCandidate), classify(1, Role::Follower)], [Retention::Status(N1); 2]);
        assert_eq!(
            [classify(2, Role::Candidate), classify(2, Role::Leader), classify(2, Role::Follower)],
            [Retention::KeyEvent; 3]
        );
    }

    /// The state leading up to a key event is kept, and a segment without one becomes a gap.
    #[test]
    fn archive_keeps_only_segments_near_key_events() {
        use Retention::{KeyEvent, StateChange, Status, Transient};
        let mut archive = Archive::default();
        let no_bytes = Bytes::new();
        archive_segment(&mut archive, &make_segment(0, &[StateChange, Transient, Status(N1)], &no_bytes));
        archive_segment(
            &mut archive,
            &make_segment(
                3,
                &[StateChange, Status(N1), Status(N1), Transient, Transient, KeyEvent, Transient],
                &no_bytes,
            ),
        );
        let read = archive.read(0, 10, Time(10_000_000));
        let positions: Vec<u64> = read.records.iter().map(|entry| entry.position).collect();
        assert_eq!(positions, [3, 5, 7, 8]);
        assert_eq!((read.missing, read.next_position), (5, 9));

        let second_read = archive.read(9, 10, Time(10_000_000));
        assert_eq!(second_read.gap_start, Time(8_000_000));
        assert!(second_read.records.is_empty());
        assert_eq!((second_read.missing, second_read.next_position), (1, 10));
    }

    /// Evicted records are reported as missing.
    #[test]
    fn full_archive_evicts_whole_segments() {
        let mut archive = Archive::default();
        let large = Bytes::from(vec![0; MAX_BYTES / 5]);
        for first in [0, 2, 4] {
            archive_segment(&mut archive, &make_segment(first, &[Retention::StateChange, Retention::KeyEvent], &large));
        }
        assert!(archive.total_bytes <= MAX_BYTES);
        let read = archive.read(0, 6, Time(6_000_000));
        assert_eq!((read.missing, read.records.len(), read.next_position), (2, 4, 6));
    }
}
