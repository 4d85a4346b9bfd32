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

/// A write that has been issued but is not durable yet.
#[derive(Clone, Copy, Debug)]
struct OutstandingWrite {
    sequence: u64,
    /// The log's last index when the write was issued.
    last_index: LogIndex,
}

/// Tracks a replica's writes. `H` is the protocol's hard state.
#[derive(Clone, Debug)]
pub struct Persist<H> {
    incarnation: Incarnation,
    /// The sequence number of the last allocated write.
    last_issued: u64,
    /// The sequence number of the last durable write.
    last_completed: u64,
    /// The current step's write.
    current: Option<Box<Write<H>>>,
    outstanding: VecDeque<OutstandingWrite>,
    /// The last durable log index.
    durable_index: LogIndex,
}

impl<H: Default> Persist<H> {
    /// Starts with no pending write and a log that is durable through `durable_index`.
    pub fn new(incarnation: Incarnation, durable_index: LogIndex) -> Self {
        Self {
            incarnation,
            last_issued: 0,
            last_completed: 0,
            current: None,
            outstanding: VecDeque::new(),
            durable_index,
        }
    }

    /// The last durable log index.
    pub fn durable(&self) -> LogIndex {
        self.durable_index
    }

    fn write_id(&self, sequence: u64) -> WriteId {
        WriteId { incarnation: self.incarnation, sequence }
    }

    /// The current step's write. The first call in a step allocates it.
    pub fn current_write(&mut self) -> &mut Write<H> {
        if self.current.is_none() {
            self.last_issued += 1;
        }
        let write_id = self.write_id(self.last_issued);
        self.current.get_or_insert_with(|| {
            Box::new(Write {
                write_id,
                hard: None,
                truncate: None,
                append: Entries::new(),
                snapshot: None,
                compact: None,
            })
        })
    }

    /// The part of the hard state that this step writes.
    pub fn hard_state_mut(&mut self) -> &mut H {
        self.current_write().hard.get_or_insert_default()
    }

    /// Adds entries to this step's write.
    pub fn append(&mut self, entries: Entries) {
        self.current_write().append.append(entries);
    }

    /// Adds a snapshot to this step's write. The log continues after `base`.
    pub fn snapshot(&mut self, snapshot: Arc<Snapshot>, base: LogBase) -> WriteId {
        let write = self.current_write();
        write.snapshot = Some(snapshot);
        write.compact = Some(base);
        write.write_id
    }

    /// Marks the entries after `index` as not durable, because a snapshot replaces them.
    pub fn invalidate_after(&mut self, index: LogIndex) {
        self.durable_index = self.durable_index.min(index);
    }

    /// Whether the current step writes something.
    pub fn has_current_write(&self) -> bool {
        self.current.is_some()
    }

    /// The write whose completion makes all writes so far durable. `None` if they already are.
    pub fn barrier(&self) -> Option<WriteId> {
        if self.last_issued > self.last_completed { Some(self.write_id(self.last_issued)) } else { None }
    }

    /// Whether `write_id` is a durable write of this incarnation.
    pub fn is_durable(&self, write_id: WriteId) -> bool {
        write_id.incarnation == self.incarnation && write_id.sequence <= self.last_completed
    }

    /// Issues the current step's write, if any. The `fill_hard_state` callback sets the hard state
    /// fields that every write includes.
    pub fn flush<M, E>(
        &mut self,
        fill_hard_state: impl FnOnce(&mut H),
        last_index: LogIndex,
        out: &mut Effects<M, H, E>,
    ) {
        let Some(mut write) = self.current.take() else { return };
        fill_hard_state(write.hard.get_or_insert_default());
        self.outstanding.push_back(OutstandingWrite { sequence: write.write_id.sequence, last_index });
        out.write(|| *write);
    }

    /// Allocates an ID for a write without entries that the caller issues itself.
    pub fn allocate_write_id(&mut self) -> WriteId {
        self.last_issued += 1;
        self.outstanding.push_back(OutstandingWrite { sequence: self.last_issued, last_index: LogIndex::ZERO });
        self.write_id(self.last_issued)
    }

    /// Marks all writes up to and including `write_id` as durable.
    pub fn mark_durable(&mut self, write_id: WriteId) {
        if write_id.incarnation != self.incarnation {
            return;
        }
        while let Some(write) = self.outstanding.pop_front_if(|write| write.sequence <= write_id.sequence) {
            self.last_completed = write.sequence;
            self.durable_index = self.durable_index.max(write.last_index);
        }
    }
}
