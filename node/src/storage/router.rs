//! Routes each group's writes to the shared log or to the group's own store. Does no I/O.
//!
//! Small appends go to the shared log, where one sync covers all groups. Votes, truncations, snapshots and large
//! appends go to the group's own store. So do the appends of a group that is the only writer, since sharing would gain
//! nothing.
//!
//! Three rules keep the two paths ordered:
//!
//! 1. A write to a group's store begins with all entries that the group has in the shared log, in the same frame.
//! 2. A group appends to the shared log only while its own store has no write in flight.
//! 3. The shared log drops an entry only after every group has its part in its own store.
//!
//! The shared log grows in *rounds*. After each round, all groups (even idle ones) copy their entries to their own
//! stores, and the log drops the round. A third round cannot start before that, which bounds the log's disk and memory
//! use.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::entry::{DurabilityClass, Entries, Entry, EntryKind, Tags};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::storage::Write;
use quorumscope_core::types::{ClientId, Digest, Incarnation, LogIndex, RequestNumber, Term, WallTime, WriteId};

use super::disk::{FrameMark, Record, append_only_write};

/// A group counts as the only writer after this many event loop iterations without a write from another group.
const SOLE_WRITER_TURNS: u32 = 32;

/// Maximum append size for the shared log. It writes each entry twice, which beyond this size costs more than a sync.
const MAX_SHARED_APPEND_BYTES: usize = 128 << 10;

/// Maximum number of writes that a group holds back while its own store is busy. Its writer's queue bounds the rest.
const MAX_HELD_WRITES: usize = 1_024;

/// The minimum size of a frame: one block.
const MIN_FRAME_BYTES: u64 = 4_096;

/// The shared log has no elections, so all its entries have the same term.
const SHARED_LOG_TERM: Term = Term(1);

/// The state of the shared log.
#[derive(Debug)]
pub(crate) struct Router {
    /// The index of the last entry submitted to the shared log.
    last_index: LogIndex,
    /// The index of the last durable entry.
    durable_index: LogIndex,
    /// The records for the next entry.
    records: Vec<Record>,
    /// The size of the current round.
    current_round_bytes: u64,
    /// The size at which a round ends.
    round_bytes: u64,
    /// The last index of the previous round, until the log has dropped that round.
    previous_round_end: Option<LogIndex>,
    /// The store that wrote last.
    last_writer: u64,
    /// The number of consecutive iterations in which `last_writer` was the only writer.
    solo_turns: u32,
}

/// One group's in-flight writes.
#[derive(Debug, Default)]
pub(crate) struct Lane {
    /// Writes that have not been routed yet.
    held_writes: Vec<Write<HardState>>,
    /// Entries that are in the shared log but not yet in the group's store, merged into one write with the last write
    /// ID.
    pending_copy: Option<Write<HardState>>,
    /// The first shared log entry that recovery would need.
    first_needed_index: Option<LogIndex>,
    /// The in-flight write that moves `pending_copy` to the group's store.
    copy_in_flight: Option<WriteId>,
    /// In-flight shared log entries, each with the last write ID that it contains.
    shared_in_flight: VecDeque<(LogIndex, WriteId)>,
    /// The last in-flight write to the group's store.
    last_direct_write: Option<WriteId>,
    last_durable: Option<WriteId>,
}

impl Lane {
    /// Records the last durable writes of the group's store and the shared log. Returns the
    /// group's last durable write.
    pub(crate) fn on_written(
        &mut self,
        durable_in_store: Option<WriteId>,
        durable_in_shared_log: Option<WriteId>,
    ) -> Option<WriteId> {
        if durable_in_store >= self.last_direct_write {
            self.last_direct_write = None;
        }
        if self.copy_in_flight.is_some() && durable_in_store >= self.copy_in_flight {
            self.copy_in_flight = None;
            self.first_needed_index = None;
        }
        let durable_index = shared_log_index(durable_in_shared_log);
        while let Some((_, write_id)) = self.shared_in_flight.pop_front_if(|(index, _)| *index <= durable_index) {
            self.last_durable = self.last_durable.max(Some(write_id));
        }
        self.last_durable = self.last_durable.max(durable_in_store);
        self.last_durable
    }

    /// The first entry of the shared log that this group needs.
    pub(crate) fn first_needed_index(&self) -> Option<LogIndex> {
        self.first_needed_index
    }

    fn holds_small_appends(&self) -> bool {
        if self.held_writes.len() > MAX_HELD_WRITES || !self.held_writes.iter().all(is_append_only) {
            return false;
        }
        let entries = self.held_writes.iter().flat_map(|write| write.append.iter());
        let bytes: usize = entries.map(|entry| entry.payload.len()).sum();
        bytes <= MAX_SHARED_APPEND_BYTES
    }

    /// Returns the writes for the group's own store: its entries in the shared log, then the held writes.
    fn take_direct_writes(&mut self) -> Vec<Write<HardState>> {
        let mut writes = Vec::new();
        if let Some(pending_copy) = self.pending_copy.take() {
            self.copy_in_flight = Some(pending_copy.write_id);
            writes.push(pending_copy);
        }
        writes.append(&mut self.held_writes);
        if let Some(last) = writes.last() {
            self.last_direct_write = Some(last.write_id);
        }
        writes
    }
}

impl Router {
    /// Creates a router for a shared log that ends at `last_index` and whose entries no group needs.
    pub(crate) fn new(last_index: LogIndex, round_bytes: u64) -> Self {
        let previous_round_end = if last_index > LogIndex::ZERO { Some(last_index) } else { None };
        Self {
            last_index,
            durable_index: last_index,
            records: Vec::new(),
            current_round_bytes: 0,
            round_bytes,
            previous_round_end,
            last_writer: 0,
            solo_turns: 0,
        }
    }

    /// Routes a group's new writes and returns those for its own store. Call it for every group in every iteration.
    ///
    /// `mark` is the end of the group's store, or `None` if the group must not use the shared log.
    pub(crate) fn route(
        &mut self,
        lane: &mut Lane,
        writes: &mut Vec<Write<HardState>>,
        mark: Option<FrameMark>,
    ) -> Vec<Write<HardState>> {
        let mut is_sole_writer = false;
        if let Some(mark) = mark
            && !writes.is_empty()
        {
            self.count_turn(mark);
            is_sole_writer = self.solo_turns > SOLE_WRITER_TURNS;
        }
        lane.held_writes.append(writes);

        let Some(after) = mark else { return lane.take_direct_writes() };
        let must_copy_out = lane.pending_copy.is_some() && lane.first_needed_index <= self.previous_round_end;
        let is_full = self.previous_round_end.is_some() && self.current_round_bytes >= self.round_bytes;
        if is_sole_writer || must_copy_out || is_full || !lane.holds_small_appends() {
            return lane.take_direct_writes();
        }

        // Hold the writes back while the group's own store is busy (rule 2).
        if lane.last_direct_write.is_none()
            && let Some(last_held) = lane.held_writes.last()
        {
            let write_id = last_held.write_id;
            let mut entries = Entries::new();
            for write in lane.held_writes.drain(..) {
                entries.append(write.append);
            }
            let pending_copy = lane.pending_copy.get_or_insert_with(|| append_only_write(write_id, Entries::new()));
            pending_copy.write_id = write_id;
            pending_copy.append.append(entries.clone());
            lane.first_needed_index.get_or_insert(self.last_index.next());
            lane.shared_in_flight.push_back((self.last_index.next(), write_id));
            self.records.push(Record { after, entries });
        }
        Vec::new()
    }

    /// Ends an event loop iteration and returns its write to the shared log, if any. `first_needed_index` is the first
    /// entry that any group needs, and `written` is the shared log's last durable write.
    ///
    /// If `is_space_tight` (disk space is low), the round ends immediately so that the shared log releases its space.
    pub(crate) fn end_turn(
        &mut self,
        first_needed_index: Option<LogIndex>,
        written: Option<WriteId>,
        is_space_tight: bool,
    ) -> Option<Write<HardState>> {
        self.durable_index = self.durable_index.max(shared_log_index(written));

        // Drop the previous round once it is durable and no group needs it (rule 3).
        let mut dropped_through = None;
        if let Some(round_end) = self.previous_round_end
            && round_end <= self.durable_index
            && first_needed_index.is_none_or(|first_needed_index| first_needed_index > round_end)
        {
            dropped_through = self.previous_round_end.take();
        }
        let has_work = dropped_through.is_some() || !self.records.is_empty();
        let write = if has_work { Some(self.next_write(dropped_through)) } else { None };

        let round_limit = if is_space_tight { 1 } else { self.round_bytes };
        if self.previous_round_end.is_none() && self.current_round_bytes >= round_limit {
            self.previous_round_end = Some(self.last_index);
            self.current_round_bytes = 0;
        }
        write
    }

    fn count_turn(&mut self, mark: FrameMark) {
        if self.last_writer == mark.store_secret {
            self.solo_turns = self.solo_turns.saturating_add(1);
        } else {
            self.last_writer = mark.store_secret;
            self.solo_turns = 1;
        }
    }

    fn next_write(&mut self, dropped_through: Option<LogIndex>) -> Write<HardState> {
        let payload = postcard::to_allocvec(&self.records).expect("numbers and bytes always encode");
        if !self.records.is_empty() {
            self.current_round_bytes += (payload.len() as u64).max(MIN_FRAME_BYTES);
        }
        self.records.clear();
        self.last_index = self.last_index.next();
        let entry = Entry {
            index: self.last_index,
            term: SHARED_LOG_TERM,
            kind: EntryKind::Command,
            log_time: WallTime(0),
            client: ClientId(0),
            number: RequestNumber(0),
            class: DurabilityClass::Critical,
            tags: Tags::new(),
            payload: payload.into(),
        };
        let write_id = WriteId { incarnation: Incarnation(0), sequence: self.last_index.0 };
        let snapshot = dropped_through.map(empty_snapshot);
        let compact = snapshot.as_ref().map(|snapshot| snapshot.meta.base());
        Write { snapshot, compact, ..append_only_write(write_id, Arc::new(entry).into()) }
    }
}

fn is_append_only(write: &Write<HardState>) -> bool {
    let Write { write_id: _, hard, truncate, append, snapshot, compact } = write;
    hard.is_none() && truncate.is_none() && snapshot.is_none() && compact.is_none() && !append.is_empty()
}

/// Each write to the shared log has one entry, whose index is the write ID's sequence number.
fn shared_log_index(write_id: Option<WriteId>) -> LogIndex {
    LogIndex(write_id.map_or(0, |write_id| write_id.sequence))
}

/// A store only compacts its log up to a snapshot. This one is empty, because the data is in the groups' stores.
fn empty_snapshot(index: LogIndex) -> Arc<Snapshot> {
    let meta = SnapshotMeta {
        index,
        term: SHARED_LOG_TERM,
        log_time: WallTime(0),
        membership: Membership::default(),
        digest: Digest(0),
        subscription: None,
    };
    Arc::new(Snapshot { meta, data: Default::default() })
}
