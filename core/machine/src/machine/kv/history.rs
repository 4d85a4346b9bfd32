//! A size-bounded history of recent changes, for watchers.
//!
//! Changes are stored encoded in blocks, so a write needs no allocation of its own and a snapshot copies the blocks
//! verbatim. Block boundaries are the same on every replica. All replicas therefore put the same blocks into a
//! snapshot, even though one that has run for longer keeps more in memory.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::hold::Holders;
use super::{ChangeKind, HistoryHold, KeyChange, MAX_HELD_BYTES};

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
    /// The number of the first block. Blocks are numbered in order, and a state tree stores them by number.
    first: u64,
    bytes: usize,
    /// The revision of the last event, or the starting revision if there is none.
    last: u64,
    /// The bytes above the limit, which only holds retain.
    excess: usize,
    /// The holds that were taken while there was no block. The first block inherits them.
    early_holders: Holders,
}

#[derive(Clone, Debug)]
struct Block {
    /// The revision that precedes the block's first event.
    after: u64,
    events: Vec<u8>,
    holders: Holders,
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
        Self { last: revision, ..Self::default() }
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

    /// Appends an event, and discards the oldest blocks while the history exceeds `limit` bytes, unless they are held.
    pub fn push(&mut self, HistoryEvent { revision, kind, key, value }: HistoryEvent<'_>, limit: usize) {
        let open = self.blocks.pop_back_if(|block| block.events.len() < BLOCK_BYTES);
        let Block { after, events: notes, holders } = open.unwrap_or_else(|| Block {
            after: self.last,
            events: Vec::new(),
            holders: core::mem::take(&mut self.early_holders),
        });
        let (before, head) = (notes.len(), (revision.saturating_sub(after), kind, key, value.len() as u64));
        let mut notes = postcard::to_extend(&head, notes).expect("numbers and strings always encode");
        notes.extend_from_slice(value);
        if notes.len() >= BLOCK_BYTES {
            notes.shrink_to_fit();
        }
        (self.bytes, self.last) = (self.bytes + notes.len() - before, revision);
        self.blocks.push_back(Block { after, events: notes, holders });
        self.excess = self.bytes.saturating_sub(limit);
        self.trim();
    }

    /// Discards the blocks above the limit that are no longer held. The newest block always stays.
    pub fn trim(&mut self) {
        while self.excess > 0
            && self.blocks.len() > 1
            && !(1..=MAX_HELD_BYTES).contains(&self.held_bytes())
            && let Some(oldest) = self.blocks.pop_front()
        {
            self.bytes -= oldest.events.len();
            self.first += 1;
            self.excess = self.excess.saturating_sub(oldest.events.len());
        }
    }

    /// Retains the events after `revision` until the hold is dropped, or needs more than [`MAX_HELD_BYTES`].
    #[must_use]
    pub fn hold(&self, revision: u64) -> HistoryHold {
        self.blocks.get(self.block_after(revision)).map_or(&self.early_holders, |block| &block.holders).hold()
    }

    /// The number of bytes above the limit that the oldest hold retains.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        if self.blocks.front().is_some_and(|oldest| oldest.holders.is_held()) { self.excess } else { 0 }
    }

    /// Ends the holds on the oldest block, so that the next [`History::trim`] may discard it.
    pub fn revoke_oldest_hold(&self) {
        if let Some(oldest) = self.blocks.front() {
            oldest.holders.revoke();
        }
    }

    /// Iterates over the retained events after `revision`. Some may be missing if `revision` precedes
    /// [`History::oldest`].
    pub fn since(&self, revision: u64) -> impl Iterator<Item = HistoryEvent<'_>> {
        let first = self.block_after(revision);
        self.blocks.range(first..).flat_map(Block::read).skip_while(move |note| note.revision <= revision)
    }

    /// The position of the first block that may contain events after `revision`.
    fn block_after(&self, revision: u64) -> usize {
        self.blocks.partition_point(|block| block.after <= revision).saturating_sub(1)
    }

    /// Copies the newest blocks that fit in `limit` bytes. The newest block is always included.
    #[must_use]
    pub fn save(&self, limit: usize) -> SavedHistory {
        let blocks = self.newest_blocks(limit).filter_map(|number| self.block(number));
        let blocks = blocks.map(|(after, events)| (after, Bytes::copy_from_slice(events))).collect();
        SavedHistory { blocks, last: self.last }
    }

    /// The numbers of the blocks that [`History::save`] copies.
    pub(super) fn newest_blocks(&self, limit: usize) -> Range<u64> {
        let mut bytes = 0;
        let fits = |block: &&Block| {
            bytes += block.events.len();
            bytes <= limit
        };
        let count = self.blocks.iter().rev().take_while(fits).count().max(1).min(self.blocks.len());
        let end = self.first + self.blocks.len() as u64;
        end - count as u64..end
    }

    /// The revision that precedes a block, and the block's encoded events.
    pub(super) fn block(&self, number: u64) -> Option<(u64, &[u8])> {
        let block = self.blocks.get(usize::try_from(number.checked_sub(self.first)?).ok()?)?;
        Some((block.after, &block.events))
    }

    /// The history with these blocks, which are numbered from `first`.
    pub(super) fn of_blocks(first: u64, blocks: Vec<(u64, Bytes)>, last: u64) -> Self {
        Self { first, ..SavedHistory { blocks, last }.into() }
    }
}

impl From<SavedHistory> for History {
    fn from(SavedHistory { blocks, last }: SavedHistory) -> Self {
        let bytes = blocks.iter().map(|(_, notes)| notes.len()).sum();
        let block = |(after, notes): (u64, Bytes)| Block { after, events: notes.into(), holders: Holders::default() };
        let blocks: Vec<_> = blocks.into_iter().map(block).collect();
        Self { blocks: blocks.into(), bytes, ..Self::after(last) }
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
