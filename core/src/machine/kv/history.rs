//! Which changes does a store remember for its watchers?
//!
//! The latest ones, up to a number of bytes. They lie encoded in blocks, so a write allocates nothing for them and a
//! snapshot copies them as they are. Blocks end at the same change on every replica. So every replica puts the same
//! blocks into a snapshot, although a replica that has run for longer keeps more in memory.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Change, Effect};

/// A running store keeps this many bytes of changes.
pub const HISTORY_BYTES: usize = 16 << 20;

/// A snapshot keeps this many. Each snapshot writes them again.
pub const SAVED_HISTORY_BYTES: usize = 1 << 20;

/// A block ends with the note that reaches this size. A watcher decodes its block from the start.
const BLOCK_BYTES: usize = 4 << 10;

/// The notes of a store, oldest first.
#[derive(Clone, Debug)]
pub struct History {
    blocks: VecDeque<Block>,
    bytes: usize,
    /// The revision of the last note, or the one after which the history began.
    last: u64,
}

#[derive(Clone, Debug)]
struct Block {
    /// The revision before its first note.
    after: u64,
    notes: Vec<u8>,
}

/// The part of a [`History`] that a snapshot holds.
#[derive(Debug, Serialize, Deserialize)]
pub struct SavedHistory {
    blocks: Vec<(u64, Bytes)>,
    last: u64,
}

/// One event of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note<'a> {
    /// It is not below that of the note before.
    pub revision: u64,
    /// The kind of event.
    pub kind: NoteKind,
    /// The key that changed.
    pub key: &'a str,
    /// The value of a set.
    pub value: &'a [u8],
}

/// The kind of a [`Note`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoteKind {
    /// A client set the key.
    Set,
    /// A client deleted the key.
    Deleted,
    /// The key's time to live ended.
    Expired,
    /// A shard took a range from another one.
    Arrived {
        /// The number of the source.
        from: u16,
        /// The source's changes of the range end at or before this revision.
        through: u64,
    },
}

impl History {
    /// An empty history that will hold the changes after `revision`.
    #[must_use]
    pub fn after(revision: u64) -> Self {
        Self { blocks: VecDeque::new(), bytes: 0, last: revision }
    }

    /// The history holds all notes after this revision.
    #[must_use]
    pub fn oldest(&self) -> u64 {
        self.blocks.front().map_or(self.last, |block| block.after)
    }

    /// The revision of its last note.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.last
    }

    /// Appends a note, and forgets the oldest blocks beyond `limit` bytes.
    pub fn push(&mut self, Note { revision, kind, key, value }: Note<'_>, limit: usize) {
        let open = self.blocks.pop_back_if(|block| block.notes.len() < BLOCK_BYTES);
        let Block { after, notes } = open.unwrap_or(Block { after: self.last, notes: Vec::new() });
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
            self.bytes -= oldest.notes.len();
        }
        self.blocks.push_back(Block { after, notes });
    }

    /// The kept notes after `revision`. They are all of them unless it precedes [`History::oldest`].
    pub fn since(&self, revision: u64) -> impl Iterator<Item = Note<'_>> {
        let first = self.blocks.partition_point(|block| block.after <= revision).saturating_sub(1);
        self.blocks.range(first..).flat_map(Block::read).skip_while(move |note| note.revision <= revision)
    }

    /// The newest blocks within `limit` bytes, and at least one.
    #[must_use]
    pub fn save(&self, limit: usize) -> SavedHistory {
        let (mut blocks, mut bytes) = (Vec::new(), 0);
        for block in self.blocks.iter().rev() {
            bytes += block.notes.len();
            if bytes > limit && !blocks.is_empty() {
                break;
            }
            blocks.push((block.after, Bytes::copy_from_slice(&block.notes)));
        }
        blocks.reverse();
        SavedHistory { blocks, last: self.last }
    }
}

impl From<SavedHistory> for History {
    fn from(SavedHistory { blocks, last }: SavedHistory) -> Self {
        let bytes = blocks.iter().map(|(_, notes)| notes.len()).sum();
        let blocks: Vec<_> = blocks.into_iter().map(|(after, notes)| Block { after, notes: notes.into() }).collect();
        Self { blocks: blocks.into(), bytes, last }
    }
}

impl Block {
    fn read(&self) -> impl Iterator<Item = Note<'_>> {
        let mut rest = self.notes.as_slice();
        core::iter::from_fn(move || {
            let (step, kind, key, value);
            ((step, kind, key, value), rest) = postcard::take_from_bytes(rest).ok()?;
            Some(Note { revision: self.after.saturating_add(step), kind, key, value })
        })
    }
}

impl Note<'_> {
    /// The change that a watcher of `prefix` hears, if any.
    #[must_use]
    pub fn change(&self, prefix: &str) -> Option<Change> {
        if !self.key.starts_with(prefix) {
            return None;
        }
        let effect = match self.kind {
            NoteKind::Set => Effect::Set(Bytes::copy_from_slice(self.value)),
            NoteKind::Deleted => Effect::Deleted,
            NoteKind::Expired => Effect::Expired,
            NoteKind::Arrived { .. } => return None,
        };
        Some(Change { revision: self.revision, key: self.key.into(), effect })
    }

    /// What reading it counts against [`RUN_BYTES`](super::RUN_BYTES).
    #[must_use]
    pub fn cost(&self, prefix: &str) -> usize {
        128 + if self.key.starts_with(prefix) { self.key.len() + self.value.len() } else { 0 }
    }
}
