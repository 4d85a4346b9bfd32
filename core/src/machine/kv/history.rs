//! A size-bounded history of recent changes, for watchers.
//!
//! Changes are stored encoded in blocks, so a write needs no allocation of its own and a snapshot copies the blocks
//! verbatim. Block boundaries are the same on every replica. All replicas therefore put the same blocks into a
//! snapshot, even though one that has run for longer keeps more in memory.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ChangeKind, KeyChange};

/// The size of the history that a running store retains, in bytes.
pub const HISTORY_BYTES: usize = 16 << 20;

/// The size of the history in a snapshot, in bytes. Every snapshot rewrites it.
pub const SAVED_HISTORY_BYTES: usize = 1 << 20;

/// A block is closed once it reaches this size. A watcher must decode its block from the start.
const BLOCK_BYTES: usize = 4 << 10;

/// A store's recent events, oldest first.
#[derive(Clone, Debug, Default)]
pub struct History {
    blocks: VecDeque<Block>,
    bytes: usize,
    /// The revision of the last event, or the starting revision if there is none.
    last: u64,
}

#[derive(Clone, Debug)]
struct Block {
    /// The revision that precedes the block's first event.
    after: u64,
    events: Vec<u8>,
}

/// The part of a [`History`] that a snapshot holds.
#[derive(Debug, Serialize, Deserialize)]
pub struct SavedHistory {
    blocks: Vec<(u64, Bytes)>,
    last: u64,
}

/// One event of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryEvent<'a> {
    /// The event's revision. Revisions never decrease along the history.
    pub revision: u64,
    /// The kind of event.
    pub kind: HistoryEventKind,
    /// The key that changed.
    pub key: &'a str,
    /// The new value for `HistoryEventKind::Set`.
    pub value: &'a [u8],
}

/// The kind of a [`HistoryEvent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HistoryEventKind {
    /// A client set the key.
    Set,
    /// A client deleted the key.
    Deleted,
    /// The key's TTL expired.
    Expired,
    /// A range migrated to this shard from another.
    Arrived {
        /// The number of the source shard.
        from: u16,
        /// An upper bound on the revisions of the source shard's changes to the range.
        through: u64,
    },
}

impl History {
    /// An empty history that will hold the changes after `revision`.
    #[must_use]
    pub fn after(revision: u64) -> Self {
        Self { blocks: VecDeque::new(), bytes: 0, last: revision }
    }

    /// The revision after which the history is complete.
    #[must_use]
    pub fn oldest(&self) -> u64 {
        self.blocks.front().map_or(self.last, |block| block.after)
    }

    /// The revision of the last event, or the starting revision if there is none.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.last
    }

    /// Appends an event, and discards the oldest blocks while the history exceeds `limit` bytes.
    pub fn push(&mut self, HistoryEvent { revision, kind, key, value }: HistoryEvent<'_>, limit: usize) {
        let open = self.blocks.pop_back_if(|block| block.events.len() < BLOCK_BYTES);
        let Block { after, events: notes } = open.unwrap_or(Block { after: self.last, events: Vec::new() });
        let (before, head) = (notes.len(), (revision.saturating_sub(after), kind, key, value.len() as u64));
        let mut notes = postcard::to_extend(&head, notes).expect("numbers and strings always encode");
        notes.extend_from_slice(value);
        if notes.len() >= BLOCK_BYTES {
            notes.shrink_to_fit();
        }
        (self.bytes, self.last) = (self.bytes + notes.len() - before, revision);
        while self.bytes > limit
            && let Some(oldest) = self.blocks.pop_front()
        {
            self.bytes -= oldest.events.len();
        }
        self.blocks.push_back(Block { after, events: notes });
    }

    /// Iterates over the retained events after `revision`. Some may be missing if `revision` precedes
    /// [`History::oldest`].
    pub fn since(&self, revision: u64) -> impl Iterator<Item = HistoryEvent<'_>> {
        let first = self.blocks.partition_point(|block| block.after <= revision).saturating_sub(1);
        self.blocks.range(first..).flat_map(Block::read).skip_while(move |note| note.revision <= revision)
    }

    /// Copies the newest blocks that fit in `limit` bytes. The newest block is always included.
    #[must_use]
    pub fn save(&self, limit: usize) -> SavedHistory {
        let (mut blocks, mut bytes) = (Vec::new(), 0);
        for block in self.blocks.iter().rev() {
            bytes += block.events.len();
            if bytes > limit && !blocks.is_empty() {
                break;
            }
            blocks.push((block.after, Bytes::copy_from_slice(&block.events)));
        }
        blocks.reverse();
        SavedHistory { blocks, last: self.last }
    }
}

impl From<SavedHistory> for History {
    fn from(SavedHistory { blocks, last }: SavedHistory) -> Self {
        let bytes = blocks.iter().map(|(_, notes)| notes.len()).sum();
        let blocks: Vec<_> = blocks.into_iter().map(|(after, notes)| Block { after, events: notes.into() }).collect();
        Self { blocks: blocks.into(), bytes, last }
    }
}

impl Block {
    fn read(&self) -> impl Iterator<Item = HistoryEvent<'_>> {
        let mut rest = self.events.as_slice();
        core::iter::from_fn(move || {
            let (step, kind, key, value);
            ((step, kind, key, value), rest) = postcard::take_from_bytes(rest).ok()?;
            Some(HistoryEvent { revision: self.after.saturating_add(step), kind, key, value })
        })
    }
}

impl HistoryEvent<'_> {
    /// Returns the change to deliver to a watcher of `prefix`, if any.
    #[must_use]
    pub fn change(&self, prefix: &str) -> Option<KeyChange> {
        if !self.key.starts_with(prefix) {
            return None;
        }
        let effect = match self.kind {
            HistoryEventKind::Set => ChangeKind::Set(Bytes::copy_from_slice(self.value)),
            HistoryEventKind::Deleted => ChangeKind::Deleted,
            HistoryEventKind::Expired => ChangeKind::Expired,
            HistoryEventKind::Arrived { .. } => return None,
        };
        Some(KeyChange { revision: self.revision, key: self.key.into(), kind: effect })
    }

    /// The number of bytes that this event counts against [`BATCH_BYTES`](super::BATCH_BYTES).
    #[must_use]
    pub fn cost(&self, prefix: &str) -> usize {
        128 + if self.key.starts_with(prefix) { self.key.len() + self.value.len() } else { 0 }
    }
}
