//! The list of entries that messages and writes carry.
//!
//! The list is stored as runs. It compares, hashes and serializes like a plain list of entries, so the run boundaries
//! do not affect the result.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use serde::ser::SerializeSeq as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;

use super::{Entry, EntryRef, EntryRun};

/// A list of entries. Cloning increments one reference count per run. A list with a single run is stored inline.
///
/// Collecting [`Entry`] values packs them into runs, as does deserializing. Collecting `Arc<Entry>` values copies
/// nothing.
#[derive(Clone, Default)]
pub struct Entries(SmallVec<EntryRun, 1>);

impl Entries {
    /// Creates an empty list.
    #[inline]
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of entries.
    #[inline]
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.iter().map(EntryRun::count).sum()
    }

    /// Whether the list is empty.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The total size of the payloads, in bytes.
    #[inline]
    #[must_use]
    pub fn payload_bytes(&self) -> u64 {
        self.runs().iter().map(EntryRun::total_bytes).sum()
    }

    /// The first entry.
    #[inline]
    #[must_use]
    pub fn first(&self) -> Option<EntryRef<'_>> {
        self.0.first().map(EntryRun::first)
    }

    /// The last entry.
    #[must_use]
    pub fn last(&self) -> Option<EntryRef<'_>> {
        self.0.last().map(|run| run.entry_at(run.count() - 1))
    }

    /// The runs, in order.
    #[inline]
    #[must_use]
    pub fn runs(&self) -> &[EntryRun] {
        &self.0
    }

    /// The entries, in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = EntryRef<'_>> + Clone {
        self.0.iter().flat_map(|run| (0..run.count()).map(|position| run.entry_at(position)))
    }

    /// Iterates over the entries as owned values. Packed entries are copied.
    pub fn shared(&self) -> impl Iterator<Item = Arc<Entry>> {
        self.0.iter().flat_map(|run| (0..run.count()).map(|position| run.shared(position)))
    }

    /// Adds a run or an entry at the end.
    #[inline]
    pub fn push(&mut self, run: impl Into<EntryRun>) {
        self.0.push(run.into());
    }

    /// Adds entries at the end.
    #[inline(always)]
    pub fn append(&mut self, other: Self) {
        if self.is_empty() {
            *self = other;
        } else {
            self.0.extend(other.0);
        }
    }

    /// Removes the first `count` entries, or all if there are fewer.
    pub fn skip(&mut self, mut count: usize) {
        self.0.retain_mut(|run| {
            let length = run.count();
            if count >= length {
                count -= length;
                return false;
            }
            run.shrink_to(count..length);
            count = 0;
            true
        });
    }

    /// Packs two or more entries into as few runs as possible.
    #[inline(never)]
    fn pack_into_runs(mut first: Entry, second: Entry, mut remaining: impl Iterator<Item = Entry>) -> Self {
        let mut list = Self::new();
        let mut second = Some(second);
        loop {
            let (run, leftover) = EntryRun::pack(first, second, &mut remaining);
            list.push(run);
            let Some(leftover) = leftover else { return list };
            first = leftover;
            second = remaining.next();
        }
    }
}

impl From<EntryRun> for Entries {
    #[inline]
    fn from(run: EntryRun) -> Self {
        Self(SmallVec::inline([run]))
    }
}

impl From<Arc<Entry>> for Entries {
    #[inline]
    fn from(entry: Arc<Entry>) -> Self {
        EntryRun::from(entry).into()
    }
}

impl FromIterator<Arc<Entry>> for Entries {
    fn from_iter<I: IntoIterator<Item = Arc<Entry>>>(entries: I) -> Self {
        let mut list = Self::new();
        for entry in entries {
            list.push(entry);
        }
        list
    }
}

impl FromIterator<Entry> for Entries {
    #[inline]
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let mut entries = entries.into_iter();
        let Some(first) = entries.next() else { return Self::new() };
        match entries.next() {
            None => Arc::new(first).into(),
            Some(second) => Self::pack_into_runs(first, second, entries),
        }
    }
}

impl PartialEq for Entries {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Entries {}

impl Hash for Entries {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len().hash(state);
        for run in self.runs() {
            run.visit(0..run.count(), |entry| entry.hash(state));
        }
    }
}

impl fmt::Debug for Entries {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.iter()).finish()
    }
}

impl Serialize for Entries {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.len()))?;
        for entry in self.iter() {
            list.serialize_element(&entry)?;
        }
        list.end()
    }
}

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::<Entry>::deserialize(deserializer).map(Self::from_iter)
    }
}
