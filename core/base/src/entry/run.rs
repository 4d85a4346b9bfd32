//! Runs: consecutive entries that share one reference count.
//!
//! A run packs consecutive small commands. It stores their common fields once and their payloads contiguously. Any
//! other entry forms a run of its own, and its payload is never copied. See `entries` for lists of runs.

use std::ops::Range;
use std::sync::Arc;

use super::{DurabilityClass, Entry, EntryKind, EntryRef};
use crate::types::{ClientId, LogIndex, RequestNumber, Term, WallTime};

/// Limits on a run's entry count and payload size. They bound the memory that one entry can keep alive.
const MAX_ENTRIES: usize = 1_024;
const MAX_BYTES: usize = 64 << 10;
/// Above this size in bytes, copying a payload costs more than reference-counting it.
const MAX_PACKED_PAYLOAD: usize = 1_024;

/// One or more consecutive entries with the same term, kind, log time and class. Cloning or slicing a run only
/// increments a reference count.
///
/// Only commands share a run, so a configuration is always the [first](Self::first) of its run.
#[derive(Clone, Debug)]
pub struct EntryRun(Repr);

#[derive(Clone, Debug)]
enum Repr {
    Single(Arc<Entry>),
    /// The commands `start..end` of `pack`. The range is never empty.
    PackSlice {
        start: u16,
        end: u16,
        pack: Arc<Pack>,
    },
}

/// Consecutive untagged commands whose payloads share one buffer.
#[derive(Debug)]
struct Pack {
    first_index: LogIndex,
    term: Term,
    log_time: WallTime,
    class: DurabilityClass,
    commands: Vec<PackedCommand>,
    payloads: Vec<u8>,
}

#[derive(Debug)]
struct PackedCommand {
    client: ClientId,
    number: RequestNumber,
    /// The command's byte range in `Pack::payloads`.
    payload: Range<u32>,
}

impl From<Arc<Entry>> for EntryRun {
    #[inline]
    fn from(entry: Arc<Entry>) -> Self {
        Self(Repr::Single(entry))
    }
}

impl EntryRun {
    /// The first entry.
    #[inline]
    #[must_use]
    pub fn first(&self) -> EntryRef<'_> {
        self.entry_at(0)
    }

    /// The number of entries.
    #[inline]
    #[must_use]
    pub fn count(&self) -> usize {
        match &self.0 {
            Repr::Single(_) => 1,
            Repr::PackSlice { start, end, .. } => usize::from(end - start),
        }
    }

    /// The index of the first entry.
    #[inline]
    #[must_use]
    pub fn index(&self) -> LogIndex {
        match &self.0 {
            Repr::Single(entry) => entry.index,
            Repr::PackSlice { start, pack, .. } => LogIndex(pack.first_index.0 + u64::from(*start)),
        }
    }

    /// The term of all entries.
    #[inline]
    #[must_use]
    pub fn term(&self) -> Term {
        match &self.0 {
            Repr::Single(entry) => entry.term,
            Repr::PackSlice { pack, .. } => pack.term,
        }
    }

    /// Returns the entry at `position`, which must be less than [`Self::count`].
    #[inline]
    pub(crate) fn entry_at(&self, position: usize) -> EntryRef<'_> {
        match &self.0 {
            Repr::Single(entry) => entry.borrowed(),
            Repr::PackSlice { start, pack, .. } => pack.entry_at(usize::from(*start) + position),
        }
    }

    /// Returns the entry at `position` as an owned value. A packed entry is copied, so that it does not keep its pack
    /// alive.
    pub(crate) fn shared(&self, position: usize) -> Arc<Entry> {
        match &self.0 {
            Repr::Single(entry) => Arc::clone(entry),
            Repr::PackSlice { .. } => Arc::new(self.entry_at(position).into()),
        }
    }

    /// The total payload size in bytes.
    #[inline]
    pub(crate) fn total_bytes(&self) -> u64 {
        match &self.0 {
            Repr::Single(entry) => entry.payload.len() as u64,
            Repr::PackSlice { .. } => self.bytes_in(0..self.count()),
        }
    }

    /// Calls `visit` for each entry in `positions`. Matches on the run's form once instead of once per entry.
    #[inline]
    #[doc(hidden)]
    pub fn visit(&self, positions: Range<usize>, mut visit: impl FnMut(EntryRef<'_>)) {
        match &self.0 {
            Repr::Single(entry) => {
                for _ in positions {
                    visit(entry.borrowed());
                }
            }
            Repr::PackSlice { start, pack, .. } => {
                for position in positions {
                    visit(pack.entry_at(usize::from(*start) + position));
                }
            }
        }
    }

    /// The total payload size of the entries in `positions`, in bytes.
    #[inline]
    pub(crate) fn bytes_in(&self, positions: Range<usize>) -> u64 {
        if positions.is_empty() {
            return 0;
        }
        match &self.0 {
            Repr::Single(entry) => entry.payload.len() as u64,
            Repr::PackSlice { start, pack, .. } => {
                let payload = |position: usize| &pack.commands[usize::from(*start) + position].payload;
                let first_byte = payload(positions.start).start;
                let end_byte = payload(positions.end - 1).end;
                u64::from(end_byte - first_byte)
            }
        }
    }

    /// Shrinks the run to `positions`, which must not be empty.
    #[inline]
    pub(crate) fn shrink_to(&mut self, positions: Range<usize>) {
        if let Repr::PackSlice { start, end, .. } = &mut self.0 {
            *end = *start + narrow::<u16>(positions.end);
            *start += narrow::<u16>(positions.start);
        }
    }

    /// Extends the run with `next` if that is the adjacent slice of the same pack. Returns whether it did.
    #[inline]
    pub(crate) fn try_join(&mut self, next: &Self) -> bool {
        let Repr::PackSlice { end, pack, .. } = &mut self.0 else { return false };
        let Repr::PackSlice { start: next_start, end: next_end, pack: next_pack } = &next.0 else { return false };
        let is_adjacent = *end == *next_start && Arc::ptr_eq(pack, next_pack);
        if is_adjacent {
            *end = *next_end;
        }
        is_adjacent
    }

    /// Copies the entries out of their pack if they use less than half of it, so that the pack can be freed.
    #[inline]
    pub(crate) fn release_sparse_pack(&mut self) {
        let Repr::PackSlice { start, end, pack } = &self.0 else { return };
        let is_sparse = 2 * self.count() < pack.commands.len() || 2 * self.total_bytes() < pack.payloads.len() as u64;
        if is_sparse {
            *self = pack.copy_range(usize::from(*start)..usize::from(*end));
        }
    }

    /// Packs `first`, `second` and as much of `remaining` as possible into a run. Also returns the first entry that did
    /// not fit.
    #[inline]
    pub(crate) fn pack(
        first: Entry,
        second: Option<Entry>,
        remaining: &mut impl Iterator<Item = Entry>,
    ) -> (Self, Option<Entry>) {
        let second = match second {
            Some(second) if is_packable(first.borrowed()) && can_follow(first.borrowed(), second.borrowed()) => second,
            next => return (Arc::new(first).into(), next),
        };
        let entry_capacity = remaining.size_hint().0.saturating_add(2).min(MAX_ENTRIES);
        let byte_capacity = (entry_capacity * first.payload.len()).min(MAX_BYTES);
        let mut pack = Pack::with_capacity(first.borrowed(), entry_capacity, byte_capacity);
        pack.push(first.borrowed());
        pack.push(second.borrowed());

        for entry in remaining {
            if !pack.try_push(entry.borrowed()) {
                return (pack.into_run(), Some(entry));
            }
        }
        (pack.into_run(), None)
    }

    /// The payload memory that the run keeps alive, in bytes.
    #[cfg(test)]
    pub(crate) fn retained_bytes(&self) -> usize {
        match &self.0 {
            Repr::Single(entry) => entry.payload.len(),
            Repr::PackSlice { pack, .. } => pack.payloads.capacity(),
        }
    }
}

impl Pack {
    /// Creates an empty pack with the given capacity and the index and common fields of the given entry.
    fn with_capacity(
        EntryRef { index, term, log_time, class, .. }: EntryRef<'_>,
        entries: usize,
        bytes: usize,
    ) -> Self {
        let commands = Vec::with_capacity(entries);
        let payloads = Vec::with_capacity(bytes);
        Self { first_index: index, term, log_time, class, commands, payloads }
    }

    /// Appends the entry if it fits and can follow the last one. Returns whether it was appended.
    #[inline]
    fn try_push(&mut self, entry: EntryRef<'_>) -> bool {
        let has_space = self.commands.len() < MAX_ENTRIES && self.payloads.len() + entry.payload.len() <= MAX_BYTES;
        let is_next = entry.index.0.checked_sub(self.first_index.0) == Some(self.commands.len() as u64);
        let shares_fields = self.term == entry.term && self.log_time == entry.log_time && self.class == entry.class;
        let fits = has_space && is_packable(entry) && is_next && shares_fields;
        if fits {
            self.push(entry);
        }
        fits
    }

    #[inline]
    fn push(&mut self, EntryRef { client, number, payload, .. }: EntryRef<'_>) {
        let start = narrow(self.payloads.len());
        self.payloads.extend_from_slice(payload);
        self.commands.push(PackedCommand { client, number, payload: start..narrow(self.payloads.len()) });
    }

    fn into_run(mut self) -> EntryRun {
        self.commands.shrink_to_fit();
        self.payloads.shrink_to_fit();
        EntryRun(Repr::PackSlice { start: 0, end: narrow(self.commands.len()), pack: Arc::new(self) })
    }

    #[cold]
    fn copy_range(&self, positions: Range<usize>) -> EntryRun {
        let mut copy = Self::with_capacity(self.entry_at(positions.start), positions.len(), 0);
        for position in positions {
            copy.push(self.entry_at(position));
        }
        copy.into_run()
    }

    #[inline]
    fn entry_at(&self, position: usize) -> EntryRef<'_> {
        let Self { first_index, term, log_time, class, .. } = *self;
        let PackedCommand { client, number, ref payload } = self.commands[position];
        let payload = &self.payloads[payload.start as usize..payload.end as usize];
        let index = LogIndex(first_index.0 + position as u64);
        EntryRef { index, term, kind: EntryKind::Command, log_time, client, number, class, tags: &[], payload }
    }
}

#[inline]
fn is_packable(entry: EntryRef<'_>) -> bool {
    entry.kind == EntryKind::Command && entry.tags.is_empty() && entry.payload.len() <= MAX_PACKED_PAYLOAD
}

/// Whether `next` can follow `last` in a pack.
#[inline]
fn can_follow(last: EntryRef<'_>, next: EntryRef<'_>) -> bool {
    let is_next = last.index.0.checked_add(1) == Some(next.index.0);
    let shares_fields = last.term == next.term && last.log_time == next.log_time && last.class == next.class;
    is_packable(next) && is_next && shares_fields
}

/// Converts an offset within a pack to a smaller integer type. The size limits of a pack guarantee that it fits.
#[inline]
fn narrow<T: TryFrom<usize> + Default>(position: usize) -> T {
    T::try_from(position).unwrap_or_default()
}
