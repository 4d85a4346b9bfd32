//! A room's stream of records.
//!
//! All observers share one ring buffer of encoded records, and each has a cursor. Memory is therefore bounded for any
//! number of observers. An observer that lags too far loses its backlog and resumes after a gap.
//!
//! Records are only meaningful relative to earlier state, so the relay requests the full state of all nodes in *resync
//! rounds*. Once all have responded, the position at which the round began becomes a *sync point*, from which the
//! stream can be read. An observer that joins late reads the `archive` and then the ring buffer from its
//! oldest sync point. A slow observer skips to the newest sync point.

use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

use quorumscope_core::record::Record;
use quorumscope_core::types::Time;
use quorumscope_core::wire::{RecordBatch, Role};

use crate::archive::{Archive, ArchiveRead, Entry, Retention};
use crate::limits::ROUND_TIMEOUT;

/// Ring buffer capacity in records: about a minute for an idle three-node cluster.
const MAX_RECORDS: usize = 32_768;

/// Ring buffer capacity in bytes: enough for several state dumps of nodes with full logs.
const MAX_BYTES: usize = 48 << 20;

/// An observer that lags by more than this many records skips ahead, since it is unlikely to catch up.
const MAX_LAG: u64 = 8_192;

/// The records of a room.
#[derive(Debug)]
pub(crate) struct Stream {
    records: VecDeque<Entry>,
    total_bytes: usize,
    /// Position of the oldest record in the ring buffer.
    first_position: u64,
    /// Sync points, oldest first. Position 0 is a sync point, because nothing precedes it.
    sync_points: VecDeque<u64>,
    round: Option<Round>,
    round_count: u64,
    /// Position where the last round began.
    last_round_position: u64,
    archive: Archive,
}

/// A resync round in progress: a request for every member's state.
#[derive(Debug)]
struct Round {
    number: u64,
    position: u64,
    started_at: Instant,
    pending_members: BTreeSet<Role>,
}

/// An observer's read position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cursor {
    /// The observer has just joined.
    New,
    /// Reading the archive from this position.
    InArchive(u64),
    /// Catching up from this position. `MAX_LAG` does not apply while the ring buffer still holds the position.
    CatchingUp(u64),
    /// Following the live stream from this position.
    Live(u64),
    /// Waiting for a recent sync point to skip to.
    AwaitingSyncPoint {
        /// Position at which the observer stopped reading.
        from: u64,
        /// Lowest acceptable sync point.
        min_sync_point: u64,
    },
}

/// Result of reading the stream for an observer.
#[derive(Debug)]
pub(crate) enum StreamRead {
    /// There are no new records.
    Nothing,
    /// A resync round must complete before the observer can continue.
    NeedsRound,
    /// The observer has skipped ahead to a sync point.
    Skipped {
        /// Global time of the first record.
        at: Time,
        /// Number of records skipped.
        missing: u64,
    },
    /// Records from the archive, preceded by a gap if any were omitted.
    Archived(ArchiveRead),
    /// The next batch of records.
    Records(RecordBatch),
}

impl Stream {
    pub(crate) fn new() -> Self {
        Self {
            records: VecDeque::new(),
            total_bytes: 0,
            first_position: 0,
            sync_points: VecDeque::from([0]),
            round: None,
            round_count: 0,
            last_round_position: 0,
            archive: Archive::default(),
        }
    }

    /// The time of the newest record; 0 if there is none.
    pub(crate) fn last_time(&self) -> Time {
        self.records.back().map_or(Time(0), |last| last.at)
    }

    /// Appends a record, evicting the oldest records if the ring buffer is full.
    pub(crate) fn push(&mut self, record: &Record) {
        let bytes = RecordBatch::encode(record);
        let retention = self.archive.classify(record);
        self.total_bytes += bytes.len();
        self.records.push_back(Entry { position: self.end_position(), at: record.at, retention, bytes });
        while self.records.len() > MAX_RECORDS || self.total_bytes > MAX_BYTES {
            if self.sync_points.front() == Some(&self.first_position) {
                self.archive_segment();
            }
            let Some(oldest) = self.records.pop_front() else { break };
            self.total_bytes -= oldest.bytes.len();
            self.first_position += 1;
        }
    }

    /// Archives the records between the oldest sync point and the next one, before the first of them is evicted.
    fn archive_segment(&mut self) {
        self.sync_points.retain(|sync_point| *sync_point > self.first_position);
        let segment_end = match (self.sync_points.front(), &self.round) {
            (Some(sync_point), _) => *sync_point,
            (None, Some(round)) if round.position > self.first_position => round.position,
            (None, _) => self.end_position(),
        };
        let key_event_times: Vec<Time> =
            self.records.iter().filter(|entry| entry.retention == Retention::KeyEvent).map(|entry| entry.at).collect();
        self.archive
            .add_segment(self.records.iter().take_while(|entry| entry.position < segment_end), &key_event_times);
    }

    /// The position of the next record to be appended.
    fn end_position(&self) -> u64 {
        self.first_position + self.records.len() as u64
    }

    /// Returns whether a resync round is due: the newest sync point is getting old and no round is in progress.
    pub(crate) fn is_round_due(&self) -> bool {
        if self.round.is_some() {
            return false;
        }
        let records_since_round = self.end_position() - self.last_round_position;
        if records_since_round > MAX_RECORDS as u64 / 2 {
            return true;
        }
        // A few large records can fill the ring buffer too.
        let has_later_sync_point = self.sync_points.back().is_some_and(|sync_point| *sync_point > self.first_position);
        self.total_bytes > MAX_BYTES / 2 && !has_later_sync_point && records_since_round > 0
    }

    /// Starts a resync round with `members` and returns its number, or `None` if one is already in progress.
    pub(crate) fn begin_round(&mut self, members: BTreeSet<Role>, now: Instant) -> Option<u64> {
        if self.round.is_some() {
            return None;
        }
        self.round_count += 1;
        self.last_round_position = self.end_position();
        self.round = Some(Round {
            number: self.round_count,
            position: self.end_position(),
            started_at: now,
            pending_members: members,
        });
        self.try_finish_round(now);
        Some(self.round_count)
    }

    /// Records that `member` has responded to round `number`, so its state is in the stream.
    pub(crate) fn on_response(&mut self, member: Role, number: u64, now: Instant) {
        if let Some(round) = &mut self.round
            && round.number == number
        {
            round.pending_members.remove(&member);
        }
        self.try_finish_round(now);
    }

    /// Stops waiting for a member that has disconnected.
    pub(crate) fn on_left(&mut self, member: Role, now: Instant) {
        if let Some(round) = &mut self.round {
            round.pending_members.remove(&member);
        }
        self.try_finish_round(now);
    }

    /// Completes the round if all members have responded or the round has timed out.
    fn try_finish_round(&mut self, now: Instant) {
        if let Some(round) = &self.round
            && (round.pending_members.is_empty() || now.saturating_duration_since(round.started_at) > ROUND_TIMEOUT)
        {
            if round.position >= self.first_position {
                self.sync_points.push_back(round.position);
            }
            self.round = None;
        }
    }

    /// Returns the next output for an observer and advances its cursor.
    pub(crate) fn read_next(&mut self, cursor: &mut Cursor, now: Instant) -> StreamRead {
        self.try_finish_round(now);
        match *cursor {
            Cursor::New => self.read_archive(cursor, 0),
            Cursor::InArchive(from) => self.read_archive(cursor, from),
            Cursor::CatchingUp(position)
                if position >= self.first_position && self.end_position() - position > MAX_LAG / 2 =>
            {
                let (output, position) = self.read_batch(position);
                *cursor = Cursor::CatchingUp(position);
                output
            }
            Cursor::CatchingUp(position) => {
                *cursor = Cursor::Live(position);
                self.read_next(cursor, now)
            }
            Cursor::AwaitingSyncPoint { from, min_sync_point } => match self.sync_points.back().copied() {
                Some(sync_point) if sync_point >= min_sync_point => self.skip_to(cursor, from, sync_point),
                Some(_) | None => StreamRead::NeedsRound,
            },
            Cursor::Live(position) if position < self.first_position || self.end_position() - position > MAX_LAG => {
                // Require a recent sync point, or the observer would exceed `MAX_LAG` again right away.
                let min_sync_point = self.end_position().saturating_sub(MAX_LAG / 2).max(position + 1);
                *cursor = Cursor::AwaitingSyncPoint { from: position, min_sync_point };
                self.read_next(cursor, now)
            }
            Cursor::Live(position) => {
                let (output, position) = self.read_batch(position);
                *cursor = Cursor::Live(position);
                output
            }
        }
    }

    /// Makes the observer skip ahead to the next sync point at or after the current end of the stream.
    pub(crate) fn skip_ahead(&self, cursor: &mut Cursor) {
        if let Cursor::Live(from) | Cursor::CatchingUp(from) | Cursor::InArchive(from) = *cursor {
            *cursor = Cursor::AwaitingSyncPoint { from, min_sync_point: self.end_position() };
        }
    }

    /// Reads the archive from position `from`. The cursor moves on to the ring buffer at the oldest sync point.
    fn read_archive(&self, cursor: &mut Cursor, from: u64) -> StreamRead {
        let Some(&sync_point) = self.sync_points.front() else { return StreamRead::NeedsRound };
        let read = self.archive.read(from, sync_point, self.time_at(sync_point));
        *cursor = if read.next_position < sync_point {
            Cursor::InArchive(read.next_position)
        } else {
            Cursor::CatchingUp(read.next_position)
        };
        StreamRead::Archived(read)
    }

    fn skip_to(&self, cursor: &mut Cursor, from: u64, sync_point: u64) -> StreamRead {
        *cursor = Cursor::Live(sync_point);
        StreamRead::Skipped { at: self.time_at(sync_point), missing: sync_point.saturating_sub(from) }
    }

    fn time_at(&self, sync_point: u64) -> Time {
        self.record_at(sync_point).or_else(|| self.records.back()).map_or(Time(0), |entry| entry.at)
    }

    fn record_at(&self, position: u64) -> Option<&Entry> {
        let offset = position.checked_sub(self.first_position)?;
        self.records.get(usize::try_from(offset).ok()?)
    }

    /// Returns the records from position `from` that fit in one frame, and the position after them.
    fn read_batch(&self, from: u64) -> (StreamRead, u64) {
        let mut batch = RecordBatch::default();
        let mut position = from;
        while let Some(entry) = self.record_at(position) {
            if !batch.push(&entry.bytes) {
                if batch.is_empty() {
                    // Skip a record that is too large to fit in any batch.
                    position += 1;
                }
                break;
            }
            position += 1;
        }
        let output = if batch.is_empty() { StreamRead::Nothing } else { StreamRead::Records(batch) };
        (output, position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_core::record::Body;
    use quorumscope_core::types::{MonoTime, NodeId, RecordId};
    use quorumscope_core::wire::Frame;
    use std::time::Duration;

    fn push_record(stream: &mut Stream, at: Time, body: Body) {
        let id = RecordId { origin: NodeId(1), sequence: stream.end_position() + 1 };
        stream.push(&Record {
            id,
            cause: None,
            at,
            node: Some(NodeId(1)),
            mono: MonoTime(0),
            body,
            evaluations: Vec::new(),
        });
    }

    /// Appends routine records, a millisecond apart.
    fn push_routine_records(stream: &mut Stream, count: u64) {
        for _ in 0..count {
            push_record(stream, Time(stream.end_position() * 1_000), Body::DeadlineReached);
        }
    }

    fn sequence_numbers(output: StreamRead) -> Vec<u64> {
        let StreamRead::Records(batch) = output else { panic!("records, not {output:?}") };
        let Ok(Frame::Records(records)) = Frame::decode(&batch.finish(Time(0))) else { panic!("a batch") };
        records.records.iter().map(|record| record.id.sequence).collect()
    }

    fn members() -> BTreeSet<Role> {
        BTreeSet::from([Role::Node(NodeId(1)), Role::Host])
    }

    #[test]
    fn early_observer_gets_every_record_once() {
        let mut stream = Stream::new();
        let now = Instant::now();
        let mut cursor = Cursor::New;
        push_routine_records(&mut stream, 2);
        assert!(matches!(stream.read_next(&mut cursor, now), StreamRead::Archived(read) if read.missing == 0));
        assert_eq!(sequence_numbers(stream.read_next(&mut cursor, now)), [1, 2]);
        assert!(matches!(stream.read_next(&mut cursor, now), StreamRead::Nothing));
        push_routine_records(&mut stream, 1);
        assert_eq!(sequence_numbers(stream.read_next(&mut cursor, now)), [3]);
    }

    #[test]
    fn full_ring_evicts_oldest_after_resync() {
        let mut stream = Stream::new();
        let now = Instant::now();
        push_routine_records(&mut stream, MAX_RECORDS as u64 / 2 + 1);
        assert!(stream.is_round_due());
        let number = stream.begin_round(members(), now).expect("no round is in progress");
        assert!(!stream.is_round_due());
        stream.on_response(Role::Host, number, now);
        stream.on_response(Role::Node(NodeId(1)), number, now);
        push_routine_records(&mut stream, MAX_RECORDS as u64 - 1);
        assert_eq!(stream.records.len(), MAX_RECORDS);

        let mut late_cursor = Cursor::New;
        let StreamRead::Archived(read) = stream.read_next(&mut late_cursor, now) else {
            panic!("an archived segment remains")
        };
        assert_eq!(read.missing, MAX_RECORDS as u64 / 2 + 1);
        assert_eq!(
            sequence_numbers(stream.read_next(&mut late_cursor, now)).len(),
            MAX_RECORDS - 1,
            "a lagging viewer loses nothing"
        );
    }

    /// The fault keeps its timestamp, and every other record is either delivered or counted as missing.
    #[test]
    fn late_observer_gets_archived_fault() {
        let mut stream = Stream::new();
        let now = Instant::now();
        let fault_position = 20_000;
        while stream.end_position() < 3 * MAX_RECORDS as u64 {
            if stream.end_position() == fault_position {
                push_record(&mut stream, Time(fault_position * 1_000), Body::Paused);
            }
            push_routine_records(&mut stream, 1);
            if stream.is_round_due() {
                stream.begin_round(BTreeSet::new(), now);
            }
        }

        assert!(stream.first_position > fault_position);
        let mut late_cursor = Cursor::New;
        let mut archived = Vec::new();
        let mut record_count = 0;
        loop {
            match stream.read_next(&mut late_cursor, now) {
                StreamRead::Archived(read) => {
                    record_count += read.missing + read.records.len() as u64;
                    archived.extend(read.records);
                }
                StreamRead::Nothing => break,
                output => record_count += sequence_numbers(output).len() as u64,
            }
        }

        assert_eq!(record_count, stream.end_position());
        let key_event_times: Vec<Time> =
            archived.iter().filter(|entry| entry.retention == Retention::KeyEvent).map(|entry| entry.at).collect();
        assert_eq!(key_event_times, [Time(fault_position * 1_000)]);
        assert_eq!(archived.len(), 1_501, "1 s before and 0.5 s after");
    }

    #[test]
    fn slow_observer_skips_to_next_sync_point() {
        let mut stream = Stream::new();
        let now = Instant::now();
        let mut slow_cursor = Cursor::Live(0);
        push_routine_records(&mut stream, MAX_LAG + 5);
        assert!(matches!(stream.read_next(&mut slow_cursor, now), StreamRead::NeedsRound));
        let number = stream.begin_round(members(), now).expect("no round is in progress");
        stream.on_response(Role::Host, number, now);
        assert!(
            matches!(stream.read_next(&mut slow_cursor, now), StreamRead::NeedsRound),
            "one node has not responded"
        );
        push_routine_records(&mut stream, 1);
        stream.on_left(Role::Node(NodeId(1)), now);
        assert!(
            matches!(stream.read_next(&mut slow_cursor, now), StreamRead::Skipped { missing, .. } if missing == MAX_LAG + 5)
        );
        assert_eq!(sequence_numbers(stream.read_next(&mut slow_cursor, now)), [MAX_LAG + 6]);
    }

    #[test]
    fn observer_within_max_lag_never_skips() {
        let mut stream = Stream::new();
        let now = Instant::now();
        let mut cursor = Cursor::Live(0);
        for _ in 0..10 {
            push_routine_records(&mut stream, MAX_LAG);
            assert_eq!(sequence_numbers(stream.read_next(&mut cursor, now)).len() as u64, MAX_LAG);
        }
    }

    #[test]
    fn resync_times_out_on_silent_member() {
        let mut stream = Stream::new();
        let now = Instant::now();
        let mut slow_cursor = Cursor::Live(0);
        push_routine_records(&mut stream, MAX_LAG + 1);
        assert!(matches!(stream.read_next(&mut slow_cursor, now), StreamRead::NeedsRound));
        stream.begin_round(members(), now);
        let later = now + ROUND_TIMEOUT + Duration::from_millis(1);
        assert!(matches!(stream.read_next(&mut slow_cursor, later), StreamRead::Skipped { .. }));
    }
}
