//! A size-bounded history of recent changes, for watchers.
//!
//! Changes are stored encoded in blocks, so a write needs no allocation of its own. Block boundaries are the same on
//! every replica. All replicas therefore put the same blocks into a snapshot, even though one that has run for longer
//! keeps more in memory.
//!
//! A snapshot already holds each key's current value, so its events omit such a value if it is large. Restoring puts
//! the values back, which yields the original blocks.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::hold::Holders;
use super::{ChangeKind, HistoryHold, KeyChange, MAX_HELD_BYTES};
use crate::machine::InvalidSnapshot;

/// The size of the history that a running store retains, in bytes.
pub const HISTORY_BYTES: usize = 16 << 20;

/// The size of the history in a snapshot, in bytes, including the omitted values. Every snapshot rewrites it.
pub const SAVED_HISTORY_BYTES: usize = 1 << 20;

/// A block is closed once it reaches this size. A watcher must decode its block from the start.
const BLOCK_BYTES: usize = 4 << 10;

/// The size of the smallest value that a snapshot's events omit. A smaller one is not worth a lookup of its key.
const MIN_OMITTED_VALUE_BYTES: usize = 256;

/// The size that each event counts for in a watcher's batch, in addition to its key and value.
const EVENT_OVERHEAD_BYTES: usize = 128;

/// Looks up a key's value in the store that a history belongs to.
type CurrentValue<'a> = &'a dyn Fn(&str) -> Option<&'a [u8]>;

/// A store's recent events, oldest first.
#[derive(Clone, Debug, Default)]
pub struct History {
    blocks: VecDeque<Block>,
    /// The number of the first block. Blocks are numbered in order, and a state tree stores them by number.
    first_block_number: u64,
    bytes: usize,
    /// The revision of the last event, or the starting revision if there is none.
    last_revision: u64,
    /// The bytes above the limit, which only holds retain.
    excess_bytes: usize,
    /// The holds that were taken while there was no block. The first block inherits them.
    early_holders: Holders,
}

#[derive(Clone, Debug)]
struct Block {
    /// The revision that precedes the block's first event.
    base_revision: u64,
    events: Vec<u8>,
    holders: Holders,
}

/// The part of a [`History`] that a snapshot holds.
#[derive(Debug, Serialize, Deserialize)]
pub struct SavedHistory {
    /// The base revision and the encoded events of each block.
    blocks: Vec<(u64, Bytes)>,
    last_revision: u64,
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
    /// A `Set` that omits its value, which is the key's value in the same snapshot. Only in a [`SavedHistory`].
    SetToCurrent,
}

impl History {
    /// An empty history that will hold the changes after `revision`.
    #[must_use]
    pub fn starting_after(revision: u64) -> Self {
        Self { last_revision: revision, ..Self::default() }
    }

    /// The revision after which the history is complete.
    #[must_use]
    pub fn oldest_revision(&self) -> u64 {
        self.blocks.front().map_or(self.last_revision, |block| block.base_revision)
    }

    /// The revision of the last event, or the starting revision if there is none.
    #[must_use]
    pub fn last_revision(&self) -> u64 {
        self.last_revision
    }

    /// Appends an event, and discards the oldest blocks while the history exceeds `limit_bytes`, unless they are held.
    pub fn push(&mut self, event: HistoryEvent<'_>, limit_bytes: usize) {
        let mut block = match self.blocks.pop_back_if(|block| block.events.len() < BLOCK_BYTES) {
            Some(open_block) => open_block,
            None => Block {
                base_revision: self.last_revision,
                events: Vec::new(),
                holders: core::mem::take(&mut self.early_holders),
            },
        };

        let previous_len = block.events.len();
        block.append(event);
        if block.events.len() >= BLOCK_BYTES {
            block.events.shrink_to_fit();
        }

        self.bytes += block.events.len() - previous_len;
        self.last_revision = event.revision;
        self.blocks.push_back(block);
        self.excess_bytes = self.bytes.saturating_sub(limit_bytes);
        self.trim();
    }

    /// Discards the blocks above the limit that are no longer held. The newest block always stays.
    pub fn trim(&mut self) {
        while self.excess_bytes > 0
            && self.blocks.len() > 1
            && !self.is_oldest_block_retained()
            && let Some(oldest_block) = self.blocks.pop_front()
        {
            self.bytes -= oldest_block.events.len();
            self.first_block_number += 1;
            self.excess_bytes = self.excess_bytes.saturating_sub(oldest_block.events.len());
        }
    }

    /// Whether a hold on the oldest block retains bytes above the limit, and is within [`MAX_HELD_BYTES`].
    fn is_oldest_block_retained(&self) -> bool {
        (1..=MAX_HELD_BYTES).contains(&self.held_bytes())
    }

    /// Retains the events after `revision` until the hold is dropped, or needs more than [`MAX_HELD_BYTES`].
    #[must_use]
    pub fn hold(&self, revision: u64) -> HistoryHold {
        match self.blocks.get(self.first_block_after(revision)) {
            Some(block) => block.holders.hold(),
            None => self.early_holders.hold(),
        }
    }

    /// The number of bytes above the limit that the oldest hold retains.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        if self.blocks.front().is_some_and(|oldest_block| oldest_block.holders.is_held()) {
            self.excess_bytes
        } else {
            0
        }
    }

    /// Ends the holds on the oldest block, so that the next [`History::trim`] may discard it.
    pub fn revoke_oldest_hold(&self) {
        if let Some(oldest_block) = self.blocks.front() {
            oldest_block.holders.revoke();
        }
    }

    /// Iterates over the retained events after `revision`. Some may be missing if `revision` precedes
    /// [`History::oldest_revision`].
    pub fn events_after(&self, revision: u64) -> impl Iterator<Item = HistoryEvent<'_>> {
        let blocks = self.blocks.range(self.first_block_after(revision)..);
        blocks.flat_map(Block::decode_events).skip_while(move |event| event.revision <= revision)
    }

    /// The position of the first block that may contain events after `revision`.
    fn first_block_after(&self, revision: u64) -> usize {
        self.blocks.partition_point(|block| block.base_revision <= revision).saturating_sub(1)
    }

    /// Copies the newest blocks that fit in `limit_bytes`. The newest block is always included.
    #[must_use]
    pub fn copy_newest(&self, limit_bytes: usize) -> Self {
        let mut copy = Self::starting_after(self.last_revision);
        for block in self.newest_blocks(limit_bytes) {
            copy.push_block(Block::new(block.base_revision, block.events.clone()));
        }
        copy
    }

    /// Saves the blocks that [`History::copy_newest`] copies, without the large values that `current_value` returns.
    /// `limit_bytes` must not exceed [`SAVED_HISTORY_BYTES`].
    #[must_use]
    pub fn save(&self, limit_bytes: usize, current_value: CurrentValue<'_>) -> SavedHistory {
        let mut blocks = Vec::new();
        for block in self.newest_blocks(limit_bytes) {
            blocks.push((block.base_revision, block.encode_without_current_values(current_value).into()));
        }
        SavedHistory { blocks, last_revision: self.last_revision }
    }

    /// Rebuilds the blocks that [`History::save`] saved. `current_value` must return the same values as it did then.
    ///
    /// # Errors
    /// Fails if an omitted value is missing, or if the blocks grow larger than any that `save` selects.
    pub fn restore(saved: SavedHistory, current_value: CurrentValue<'_>) -> Result<Self, InvalidSnapshot> {
        let mut history = Self::starting_after(saved.last_revision);
        for (base_revision, events) in saved.blocks {
            history.push_block(Block::new(base_revision, events.into()).with_current_values(current_value)?);
            if history.blocks.len() > 1 && history.bytes > SAVED_HISTORY_BYTES {
                return Err(InvalidSnapshot);
            }
        }
        Ok(history)
    }

    fn push_block(&mut self, block: Block) {
        self.bytes += block.events.len();
        self.blocks.push_back(block);
    }

    fn newest_blocks(&self, limit_bytes: usize) -> impl Iterator<Item = &Block> {
        let first_position = self.newest_block_numbers(limit_bytes).start - self.first_block_number;
        self.blocks.range(first_position as usize..)
    }

    /// The numbers of the blocks that [`History::copy_newest`] copies.
    pub(super) fn newest_block_numbers(&self, limit_bytes: usize) -> Range<u64> {
        let mut bytes = 0;
        let mut count = 0_u64;
        for block in self.blocks.iter().rev() {
            bytes += block.events.len();
            if count > 0 && bytes > limit_bytes {
                break;
            }
            count += 1;
        }

        let end = self.first_block_number + self.blocks.len() as u64;
        end - count..end
    }

    /// The revision that precedes a block, and the block's encoded events.
    pub(super) fn block(&self, number: u64) -> Option<(u64, &[u8])> {
        let position = number.checked_sub(self.first_block_number)?;
        let block = self.blocks.get(usize::try_from(position).ok()?)?;
        Some((block.base_revision, &block.events))
    }

    /// The history with these blocks, which are numbered from `first_block_number`.
    pub(super) fn from_blocks(first_block_number: u64, blocks: Vec<(u64, Bytes)>, last_revision: u64) -> Self {
        let mut history = Self { first_block_number, ..Self::starting_after(last_revision) };
        for (base_revision, events) in blocks {
            history.push_block(Block::new(base_revision, events.into()));
        }
        history
    }
}

impl Block {
    fn new(base_revision: u64, events: Vec<u8>) -> Self {
        Self { base_revision, events, holders: Holders::default() }
    }

    fn append(&mut self, HistoryEvent { revision, kind, key, value }: HistoryEvent<'_>) {
        let header = (revision.saturating_sub(self.base_revision), kind, key, value.len() as u64);
        let events = core::mem::take(&mut self.events);
        self.events = postcard::to_extend(&header, events).expect("numbers and strings always encode");
        self.events.extend_from_slice(value);
    }

    fn encode_without_current_values(&self, current_value: CurrentValue<'_>) -> Vec<u8> {
        // Only a `Set` has a value.
        let is_omitted = |event: HistoryEvent<'_>| {
            event.value.len() >= MIN_OMITTED_VALUE_BYTES && current_value(event.key) == Some(event.value)
        };
        if !self.decode_events().any(is_omitted) {
            return self.events.clone();
        }

        let mut saved = Self::new(self.base_revision, Vec::new());
        for mut event in self.decode_events() {
            if is_omitted(event) {
                event.kind = HistoryEventKind::SetToCurrent;
                event.value = &[];
            }
            saved.append(event);
        }
        saved.events
    }

    fn with_current_values(self, current_value: CurrentValue<'_>) -> Result<Self, InvalidSnapshot> {
        if !self.decode_events().any(|event| event.kind == HistoryEventKind::SetToCurrent) {
            return Ok(self);
        }

        let mut restored = Self::new(self.base_revision, Vec::new());
        for mut event in self.decode_events() {
            // No event follows the one that closes a block. Otherwise a few bytes could repeat a value without bound.
            if restored.events.len() >= BLOCK_BYTES {
                return Err(InvalidSnapshot);
            }
            if event.kind == HistoryEventKind::SetToCurrent {
                event.kind = HistoryEventKind::Set;
                event.value = current_value(event.key).ok_or(InvalidSnapshot)?;
            }
            restored.append(event);
        }
        restored.events.shrink_to_fit();
        Ok(restored)
    }

    fn decode_events(&self) -> impl Iterator<Item = HistoryEvent<'_>> {
        let mut undecoded = self.events.as_slice();
        core::iter::from_fn(move || {
            let ((revision_offset, kind, key, value), after_event) = postcard::take_from_bytes(undecoded).ok()?;
            undecoded = after_event;
            Some(HistoryEvent { revision: self.base_revision.saturating_add(revision_offset), kind, key, value })
        })
    }
}

impl HistoryEvent<'_> {
    /// Returns the change to deliver to a watcher of `prefix`, if any.
    #[must_use]
    pub fn change_for_prefix(&self, prefix: &str) -> Option<KeyChange> {
        if !self.key.starts_with(prefix) {
            return None;
        }
        let kind = match self.kind {
            HistoryEventKind::Set => ChangeKind::Set(Bytes::copy_from_slice(self.value)),
            HistoryEventKind::Deleted => ChangeKind::Deleted,
            HistoryEventKind::Expired => ChangeKind::Expired,
            HistoryEventKind::Arrived { .. } | HistoryEventKind::SetToCurrent => return None,
        };
        Some(KeyChange { revision: self.revision, key: self.key.into(), kind })
    }

    /// The number of bytes that this event counts against [`BATCH_BYTES`](super::BATCH_BYTES).
    #[must_use]
    pub fn batch_bytes(&self, prefix: &str) -> usize {
        let is_delivered = self.key.starts_with(prefix);
        let payload_bytes = if is_delivered { self.key.len() + self.value.len() } else { 0 };
        EVENT_OVERHEAD_BYTES + payload_bytes
    }
}
