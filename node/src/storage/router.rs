//! Does a group's write go to the shared log, or to the group's own store? This file decides, without I/O.
//!
//! Small appends go to the shared log, where one sync covers all groups. Votes, truncations, snapshots and large appends
//! go to the group's own store. So do the appends of a group that writes alone, which would gain nothing.
//!
//! Three rules keep the two paths in order:
//!
//! 1. A write to the own store begins with all entries that the group has in the shared log. One frame holds them.
//! 2. A group appends to the shared log only while its own store has no write under way.
//! 3. The shared log drops an entry only after each group has its part in its own store.
//!
//! The shared log grows in *rounds*. After each round all groups copy their entries, also the idle ones, and the log
//! drops the round. It takes no third round before that, which bounds its size and the memory of its entries.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_core::entry::{Class, Entries, Entry, EntryKind, Tags};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::storage::Write;
use quorumscope_core::types::{ClientId, Digest, Incarnation, LogIndex, RequestNumber, Term, Ticket, Wall};

use super::disk::{Mark, Record, append};

/// A group writes alone after this many turns in which no other group wrote.
const ALONE_AFTER: u32 = 32;

/// The shared log writes each entry a second time. Beyond this size, that costs more than a sync.
const SHARED_BYTES: usize = 128 << 10;

/// A group holds back at most this many writes while its own store is busy. Its writer bounds the rest.
const HELD_WRITES: usize = 1_024;

/// A frame fills at least one block.
const FRAME_BYTES: u64 = 4_096;

/// No election makes the entries of the shared log, so all have one term.
const TERM: Term = Term(1);

/// The state of the shared log.
#[derive(Debug)]
pub(crate) struct Router {
    /// The last entry that was handed to the shared log.
    last: LogIndex,
    /// The last durable one.
    written: LogIndex,
    /// What the next entry will hold.
    records: Vec<Record>,
    /// The size of the current round, and the size at which it ends.
    bytes: u64,
    round_bytes: u64,
    /// The end of the previous round, until the log has dropped it.
    ended: Option<LogIndex>,
    /// The store of the group that wrote last, and for how many turns it has been the only one.
    streak: (u64, u32),
}

/// The writes of one group that are on their way.
#[derive(Debug, Default)]
pub(crate) struct Lane {
    /// Writes that have no path yet.
    held: Vec<Write<HardState>>,
    /// The entries that went to the shared log and not yet to the own store, under the last of their tickets.
    copies: Option<Write<HardState>>,
    /// The first entry of the shared log that a start would need.
    needs: Option<LogIndex>,
    /// The write that takes those copies to the own store, until it is durable.
    copying: Option<Ticket>,
    /// The unfinished entries of the shared log, each with the last ticket that it holds.
    shared: VecDeque<(LogIndex, Ticket)>,
    /// The last write to the own store, until it is durable.
    own: Option<Ticket>,
    durable: Option<Ticket>,
}

impl Lane {
    /// Takes the last durable tickets of the own store and of the shared log. Returns the group's last durable ticket.
    pub(crate) fn on_written(&mut self, own: Option<Ticket>, shared: Option<Ticket>) -> Option<Ticket> {
        self.own.take_if(|last| own >= Some(*last));
        if self.copying.take_if(|copying| own >= Some(*copying)).is_some() {
            self.needs = None;
        }
        let through = index_of(shared);
        while let Some((_, ticket)) = self.shared.pop_front_if(|(index, _)| *index <= through) {
            self.durable = self.durable.max(Some(ticket));
        }
        self.durable = self.durable.max(own);
        self.durable
    }

    /// The first entry of the shared log that this group needs.
    pub(crate) fn needs(&self) -> Option<LogIndex> {
        self.needs
    }

    fn holds_small_appends(&self) -> bool {
        let only_appends = |write: &Write<HardState>| {
            let Write { ticket: _, hard, truncate, append, snapshot, compact } = write;
            hard.is_none() && truncate.is_none() && snapshot.is_none() && compact.is_none() && !append.is_empty()
        };
        let bytes = self.held.iter().flat_map(|write| write.append.iter()).map(|entry| entry.payload.len());
        self.held.len() <= HELD_WRITES && self.held.iter().all(only_appends) && bytes.sum::<usize>() <= SHARED_BYTES
    }
}

impl Router {
    /// A shared log that ends at `last`. No group needs its entries.
    pub(crate) fn new(last: LogIndex, round_bytes: u64) -> Self {
        let ended = (last > LogIndex::ZERO).then_some(last);
        Self { last, written: last, records: Vec::new(), bytes: 0, round_bytes, ended, streak: (0, 0) }
    }

    /// Takes a group's new writes, and returns the writes for its own store. Call it for each group in each turn.
    ///
    /// `mark` is the end of the own store, or `None` if the group must keep out of the shared log.
    pub(crate) fn route(
        &mut self,
        lane: &mut Lane,
        writes: &mut Vec<Write<HardState>>,
        mark: Option<Mark>,
    ) -> Vec<Write<HardState>> {
        let is_alone = mark.is_some_and(|mark| !writes.is_empty() && self.count_turn(mark) > ALONE_AFTER);
        lane.held.append(writes);
        let must_leave = lane.copies.is_some() && lane.needs <= self.ended;
        let is_full = self.ended.is_some() && self.bytes >= self.round_bytes;
        let Some(after) = mark.filter(|_| !is_alone && !must_leave && !is_full && lane.holds_small_appends()) else {
            lane.copying = lane.copies.as_ref().map(|copies| copies.ticket).or(lane.copying);
            let own: Vec<_> = lane.copies.take().into_iter().chain(lane.held.drain(..)).collect();
            lane.own = own.last().map(|last| last.ticket).or(lane.own);
            return own;
        };
        if let Some(ticket) = lane.held.last().map(|last| last.ticket).filter(|_| lane.own.is_none()) {
            let mut entries = Entries::new();
            lane.held.drain(..).for_each(|write| entries.append(write.append));
            let copies = lane.copies.get_or_insert_with(|| append(ticket, Entries::new()));
            copies.ticket = ticket;
            copies.append.append(entries.clone());
            lane.needs.get_or_insert(self.last.next());
            lane.shared.push_back((self.last.next(), ticket));
            self.records.push(Record { after, entries });
        }
        Vec::new()
    }

    /// Ends a turn, and returns its write to the shared log. `needed` is the first entry that any group needs, and
    /// `written` the last durable ticket of the shared log.
    ///
    /// A disk that `is_tight` ends the round at once, so that the shared log gives its space back.
    pub(crate) fn end_turn(
        &mut self,
        needed: Option<LogIndex>,
        written: Option<Ticket>,
        is_tight: bool,
    ) -> Option<Write<HardState>> {
        self.written = self.written.max(index_of(written));
        let dropped = self.ended.take_if(|ended| *ended <= self.written && needed.is_none_or(|needed| needed > *ended));
        let write = (dropped.is_some() || !self.records.is_empty()).then(|| self.next_write(dropped));
        if self.ended.is_none() && self.bytes >= if is_tight { 1 } else { self.round_bytes } {
            (self.ended, self.bytes) = (Some(self.last), 0);
        }
        write
    }

    fn count_turn(&mut self, mark: Mark) -> u32 {
        let (store, turns) = self.streak;
        self.streak = (mark.store, if store == mark.store { turns.saturating_add(1) } else { 1 });
        self.streak.1
    }

    fn next_write(&mut self, dropped: Option<LogIndex>) -> Write<HardState> {
        let payload = postcard::to_allocvec(&self.records).expect("numbers and bytes always encode");
        if !self.records.is_empty() {
            self.bytes += (payload.len() as u64).max(FRAME_BYTES);
        }
        self.records.clear();
        self.last = self.last.next();
        let entry = Entry {
            index: self.last,
            term: TERM,
            kind: EntryKind::Command,
            log_time: Wall(0),
            client: ClientId(0),
            number: RequestNumber(0),
            class: Class::Critical,
            tags: Tags::new(),
            payload: payload.into(),
        };
        let ticket = Ticket { incarnation: Incarnation(0), sequence: self.last.0 };
        let snapshot = dropped.map(empty_snapshot);
        let compact = snapshot.as_ref().map(|snapshot| snapshot.meta.base());
        Write { snapshot, compact, ..append(ticket, Arc::new(entry).into()) }
    }
}

/// A write to the shared log has one entry, whose index is the ticket's number.
fn index_of(ticket: Option<Ticket>) -> LogIndex {
    LogIndex(ticket.map_or(0, |ticket| ticket.sequence))
}

/// A store frees its log behind a snapshot. The state of the shared log is in the groups' stores.
fn empty_snapshot(index: LogIndex) -> Arc<Snapshot> {
    let (log_time, membership, digest) = (Wall(0), Membership::default(), Digest(0));
    let meta = SnapshotMeta { index, term: TERM, log_time, membership, digest, subscription: None };
    Arc::new(Snapshot { meta, data: Default::default() })
}
