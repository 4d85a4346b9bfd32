//! Tracking of pending and durable writes.
//!
//! Each step issues at most one write, identified by a `WriteId` that is allocated on first use. The disk acknowledges
//! writes in order. The log contains only committed entries and its tail is never truncated, so an acknowledgement
//! stays valid. Each protocol adds its own hard state to the write.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::entry::Entries;
use crate::protocol::Effects;
use crate::snapshot::{LogBase, Snapshot};
use crate::storage::Write;
use crate::types::{Incarnation, LogIndex, WriteId};

/// Tracks a replica's writes. `H` is the protocol's hard state.
#[derive(Clone, Debug)]
pub struct Persist<H> {
    incarnation: Incarnation,
    issued: u64,
    completed: u64,
    /// The current step's write.
    open: Option<Box<Write<H>>>,
    /// Pending writes, each with the log's last index when it was issued.
    outstanding: VecDeque<(u64, LogIndex)>,
    /// The last durable log index.
    durable: LogIndex,
}

impl<H: Default> Persist<H> {
    /// Starts with no pending write and a log that is durable through `durable`.
    pub fn new(incarnation: Incarnation, durable: LogIndex) -> Self {
        Self { incarnation, issued: 0, completed: 0, open: None, outstanding: VecDeque::new(), durable }
    }

    pub fn durable(&self) -> LogIndex {
        self.durable
    }

    fn write_id(&self, sequence: u64) -> WriteId {
        WriteId { incarnation: self.incarnation, sequence }
    }

    pub fn open(&mut self) -> &mut Write<H> {
        if self.open.is_none() {
            self.issued += 1;
        }
        let write_id = self.write_id(self.issued);
        self.open.get_or_insert_with(|| {
            let (append, hard) = (Entries::new(), None);
            Box::new(Write { write_id, hard, truncate: None, append, snapshot: None, compact: None })
        })
    }

    /// The part of the hard state that this step writes.
    pub fn hard(&mut self) -> &mut H {
        self.open().hard.get_or_insert_default()
    }

    /// Adds entries to this step's write.
    pub fn append(&mut self, entries: Entries) {
        self.open().append.append(entries);
    }

    /// Adds a snapshot to this step's write. The log continues after `base`.
    pub fn snapshot(&mut self, snapshot: Arc<Snapshot>, base: LogBase) -> WriteId {
        let open = self.open();
        (open.snapshot, open.compact) = (Some(snapshot), Some(base));
        open.write_id
    }

    /// Marks the entries after `known` as not durable, because a snapshot replaces them.
    pub fn invalidate_after(&mut self, known: LogIndex) {
        self.durable = self.durable.min(known);
    }

    /// Whether the current step writes something.
    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// The write whose completion makes all writes so far durable. `None` if they already are.
    pub fn barrier(&self) -> Option<WriteId> {
        (self.issued > self.completed).then(|| self.write_id(self.issued))
    }

    pub fn is_complete(&self, write_id: WriteId) -> bool {
        write_id.incarnation == self.incarnation && write_id.sequence <= self.completed
    }

    /// Issues the current step's write, if any. The `numbers` callback sets the hard state
    /// fields that every write includes.
    pub fn flush<M, E>(&mut self, numbers: impl FnOnce(&mut H), last: LogIndex, out: &mut Effects<M, H, E>) {
        let Some(mut write) = self.open.take() else { return };
        numbers(write.hard.get_or_insert_default());
        let write_id = write.write_id;
        self.outstanding.push_back((write_id.sequence, last));
        out.write(|| *write);
    }

    /// Allocates an ID for a write without entries that the caller issues itself.
    pub fn issue(&mut self) -> WriteId {
        self.issued += 1;
        self.outstanding.push_back((self.issued, LogIndex::ZERO));
        self.write_id(self.issued)
    }

    /// Marks all writes up to and including `write_id` as durable.
    pub fn complete(&mut self, write_id: WriteId) {
        if write_id.incarnation != self.incarnation {
            return;
        }
        while let Some((sequence, last)) = self.outstanding.front().copied()
            && sequence <= write_id.sequence
        {
            self.outstanding.pop_front();
            self.completed = sequence;
            self.durable = self.durable.max(last);
        }
    }
}
