//! Durable state: disk images and writes.
//!
//! A disk image is the synced content of one node's store: hard state, snapshot and log. Executors apply completed
//! writes to it. A restart calls `recover(config, image)` and restores the state machine from the image's snapshot; no
//! other state survives. Bootstrap formats the store with the initial membership before the first step, so an empty
//! store always indicates data loss.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::entry::{Entries, Entry};
use crate::membership::Membership;
use crate::snapshot::{Blob, LogBase, Snapshot};
use crate::types::{Incarnation, LogIndex, NodeId, WriteId};

/// A protocol's durable state apart from its log.
///
/// A write may carry only the changed part. The store holds the complete state.
pub trait Hard: Clone + Default {
    /// Merges a later write. By default it replaces the state.
    fn merge(&mut self, later: Self) {
        *self = later;
    }

    /// Calls `visit` with the payloads that may become log entries, preferably in log order. A store can then write an
    /// entry as a reference to its payload. Equal states must yield equal sequences.
    fn visit_payloads(&self, visit: PayloadVisitor<'_>) {
        let _ = visit;
    }

    /// The size of the client payloads that this state contains, in bytes.
    fn payload_bytes(&self) -> u64 {
        let mut bytes = 0;
        self.visit_payloads(&mut |payload| bytes += payload.len() as u64);
        bytes
    }
}

/// The callback of [`Hard::visit_payloads`].
pub type PayloadVisitor<'a> = &'a mut dyn FnMut(&bytes::Bytes);

/// An atomic write to a node's store. Its parts apply in this order: hard state, snapshot, compaction, truncation,
/// append.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Write<H> {
    /// The write's id. Writes complete in ID order.
    pub write_id: WriteId,
    /// The protocol's hard state, if it changed.
    pub hard: Option<H>,
    /// Remove all entries from this index on.
    pub truncate: Option<LogIndex>,
    /// Entries to append after the truncation. They must continue the log without a gap.
    pub append: Entries,
    /// A snapshot that replaces the previous one.
    pub snapshot: Option<Arc<Snapshot>>,
    /// Remove all entries up to this one, or the whole log if it lacks this entry.
    pub compact: Option<LogBase>,
}

impl<H: Clone> Write<H> {
    /// Returns a copy of the write for a record, without the snapshot data.
    #[must_use]
    pub fn without_snapshot_data<A>(&self) -> Write<A>
    where
        H: Into<A>,
    {
        let without_data =
            |snapshot: &Arc<Snapshot>| Arc::new(Snapshot { meta: snapshot.meta.clone(), data: Blob::default() });
        Write {
            write_id: self.write_id,
            hard: self.hard.clone().map(Into::into),
            truncate: self.truncate,
            append: self.append.clone(),
            snapshot: self.snapshot.as_ref().map(without_data),
            compact: self.compact,
        }
    }
}

/// The store's identity, which bootstrap writes and syncs before the first step.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoreIdentity {
    /// The cluster id, which prevents using a store in another cluster.
    pub cluster: u64,
    /// The node that owns the store.
    pub node: NodeId,
    /// The initial members. They apply until a snapshot or a log entry replaces them. The store holds them so that
    /// changed settings cannot alter the membership after a restart.
    pub members: Membership,
}

/// The synced content of one node's store.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DiskImage<H> {
    /// The store's identity, or `None` if it was never formatted or was lost. A node with such a store does not vote.
    pub format: Option<Arc<StoreIdentity>>,
    /// The number of starts. It is incremented and synced before each start.
    pub incarnation: Incarnation,
    /// The state that the protocol must not forget, such as term and vote.
    pub hard: H,
    /// The synced log, after `base`.
    pub log: Vec<Arc<Entry>>,
    /// The last compacted entry.
    pub base: LogBase,
    /// The newest synced snapshot.
    pub snapshot: Option<Arc<Snapshot>>,
}

impl<H: Hard> DiskImage<H> {
    /// Creates a freshly formatted store for `node`, with the cluster's initial `members`.
    #[must_use]
    pub fn formatted(cluster: u64, node: NodeId, members: Membership) -> Self {
        Self { format: Some(Arc::new(StoreIdentity { cluster, node, members })), ..Self::empty() }
    }

    /// A store that was never formatted, or was lost.
    #[must_use]
    pub fn empty() -> Self {
        Self {
            format: None,
            incarnation: Incarnation(0),
            hard: H::default(),
            log: Vec::new(),
            base: LogBase::NONE,
            snapshot: None,
        }
    }
}

impl<H> DiskImage<H> {
    /// Checks that the store belongs to this cluster and node. An unformatted or lost store passes the check; its node
    /// starts but stays silent.
    ///
    /// # Errors
    /// Returns the actual and the expected owner if they differ.
    pub fn belongs_to(&self, cluster: u64, node: NodeId) -> Result<(), ForeignStore> {
        let Some(identity) = &self.format else { return Ok(()) };
        let found = (identity.cluster, identity.node);
        let expected = (cluster, node);
        if found == expected { Ok(()) } else { Err(ForeignStore { found, expected }) }
    }

    /// The cluster's initial members, or `None` if the store was never formatted or was lost.
    #[must_use]
    pub fn initial_members(&self) -> Option<&Membership> {
        self.format.as_ref().map(|format| &format.members)
    }
}

/// The error for a store that belongs to another cluster or node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the store belongs to {} of cluster {}, but was opened by {} of cluster {}",
    found.1,
    found.0,
    expected.1,
    expected.0
)]
pub struct ForeignStore {
    /// The cluster and node that the store belongs to.
    pub found: (u64, NodeId),
    /// The expected cluster and node.
    pub expected: (u64, NodeId),
}

impl<H: Hard> DiskImage<H> {
    /// Applies one completed write.
    ///
    /// # Errors
    /// Rejects a write that would leave a gap in the log. The image is then unchanged.
    pub fn apply(&mut self, write: &Write<H>) -> Result<(), LogGap> {
        apply_to_log(&mut self.base, &mut self.log, write)?;
        if let Some(hard) = &write.hard {
            self.hard.merge(hard.clone());
        }
        if write.snapshot.is_some() {
            self.snapshot.clone_from(&write.snapshot);
        }
        Ok(())
    }

    /// The index of the last synced entry, or of the base if the log is empty.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        LogIndex(self.base.index.0 + self.log.len() as u64)
    }

    /// Returns the synced entries in `from..=through`, or an empty slice unless the log contains all of them.
    #[must_use]
    pub fn entries(&self, from: LogIndex, through: LogIndex) -> &[Arc<Entry>] {
        let Some(start) = self.count_through(from.previous()) else { return &[] };
        let Some(end) = self.count_through(through) else { return &[] };
        self.log.get(start..end).unwrap_or_default()
    }

    /// The number of indexes after the base, up to and including `index`. `None` if `index` is before the base.
    fn count_through(&self, index: LogIndex) -> Option<usize> {
        let count = index.0.checked_sub(self.base.index.0)?;
        usize::try_from(count).ok()
    }
}

/// Applies a write's compaction, truncation and append to a log that starts after `base`.
///
/// # Errors
/// Rejects a write that would leave a gap. The log is then unchanged.
pub fn apply_to_log<H>(base: &mut LogBase, log: &mut Vec<Arc<Entry>>, write: &Write<H>) -> Result<(), LogGap> {
    compact_and_truncate(base, log, write)?;
    log.extend(write.append.shared());
    Ok(())
}

/// Checks that the write's entries continue the log, and then applies its compaction and truncation.
fn compact_and_truncate<H>(base: &mut LogBase, log: &mut Vec<Arc<Entry>>, write: &Write<H>) -> Result<(), LogGap> {
    if let Some(compact) = write.compact
        && compact.index >= LogIndex::MAX
    {
        return Err(LogGap { expected: LogIndex::MAX, found: compact.index });
    }

    // Find the range of entries that remains.
    let (new_base, compacted_count) = match write.compact {
        Some(compact) => (compact, count_compacted(*base, log, compact)),
        None => (*base, 0),
    };
    let mut last_kept =
        if compacted_count == log.len() { new_base.index } else { LogIndex(base.index.0 + log.len() as u64) };
    if let Some(from) = write.truncate {
        last_kept = from.previous().min(last_kept).max(new_base.index);
    }

    // Check that the new entries continue it.
    for (entry, expected) in write.append.iter().zip(last_kept.0 + 1..) {
        if entry.index.0 != expected {
            return Err(LogGap { expected: LogIndex(expected), found: entry.index });
        }
    }

    *base = new_base;
    log.drain(..compacted_count);
    log.truncate(usize::try_from(last_kept.0 - base.index.0).unwrap_or(usize::MAX));
    Ok(())
}

/// Returns the number of entries that a compaction removes: those up to `compact`, or all of them if the log does not
/// contain that entry (Raft paper §7).
fn count_compacted(base: LogBase, log: &[Arc<Entry>], compact: LogBase) -> usize {
    if compact == base {
        return 0;
    }
    if let Some(offset) = compact.index.0.checked_sub(base.index.0 + 1)
        && let Ok(position) = usize::try_from(offset)
        && let Some(entry) = log.get(position)
        && entry.term == compact.term
    {
        return position + 1;
    }
    log.len()
}

/// The error for a write that would leave a gap in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the write starts at index {found}, but the next log index is {expected}")]
pub struct LogGap {
    /// The next index of the log.
    pub expected: LogIndex,
    /// The index that the write has instead.
    pub found: LogIndex,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Term;

    impl Hard for u64 {}

    fn write_with(change: impl FnOnce(&mut Write<u64>)) -> Write<u64> {
        let write_id = WriteId { incarnation: Incarnation(1), sequence: 1 };
        let append = Entries::new();
        let mut write = Write { write_id, hard: None, truncate: None, append, snapshot: None, compact: None };
        change(&mut write);
        write
    }

    fn image_of_terms(terms: &[u64]) -> DiskImage<u64> {
        let mut image = DiskImage::formatted(1, NodeId(1), Membership::from_voters(vec![NodeId(1)]));
        let entries = terms.iter().zip(1..).map(|(term, index)| Arc::new(crate::testing::entries::entry(index, *term)));
        image.log = entries.collect();
        image
    }

    fn base(index: u64, term: u64) -> LogBase {
        LogBase { index: LogIndex(index), term: Term(term) }
    }

    fn indexes(image: &DiskImage<u64>) -> Vec<u64> {
        image.log.iter().map(|entry| entry.index.0).collect()
    }

    /// A node that starts from another node's store could violate that node's promises.
    #[test]
    fn store_of_other_cluster_or_node_is_rejected() {
        let store = DiskImage::<u64>::formatted(7, NodeId(1), Membership::from_voters(vec![NodeId(1)]));
        assert_eq!(store.belongs_to(7, NodeId(1)), Ok(()));
        assert!(store.belongs_to(8, NodeId(1)).is_err());
        let error = store.belongs_to(7, NodeId(2)).expect_err("the store belongs to another node");
        assert_eq!(error.to_string(), "the store belongs to n1 of cluster 7, but was opened by n2 of cluster 7");
        assert_eq!(DiskImage::<u64>::empty().belongs_to(7, NodeId(1)), Ok(()), "an empty store fits any node");
    }

    #[test]
    fn compaction_keeps_suffix_after_matching_entry() {
        let mut image = image_of_terms(&[1, 1, 2, 2]);
        assert_eq!(image.apply(&write_with(|write| write.compact = Some(base(3, 2)))), Ok(()));
        assert_eq!((image.base, indexes(&image), image.last_index()), (base(3, 2), vec![4], LogIndex(4)));
    }

    /// Raft paper §7: a log that lacks the snapshot's last entry is discarded entirely.
    #[test]
    fn compaction_through_unknown_entry_discards_log() {
        for compact in [base(3, 9), base(7, 2)] {
            let mut image = image_of_terms(&[1, 1, 2, 2]);
            assert_eq!(image.apply(&write_with(|write| write.compact = Some(compact))), Ok(()));
            assert_eq!((image.base, indexes(&image)), (compact, vec![]));
        }
    }

    #[test]
    fn append_must_directly_follow_base() {
        let mut image = image_of_terms(&[1, 1]);
        let entry_at = |index| [Arc::new(crate::testing::entries::entry(index, 3))].into_iter().collect::<Entries>();
        let compact_and_append =
            |index| Write { compact: Some(base(5, 2)), append: entry_at(index), ..write_with(|_| ()) };

        let gap = compact_and_append(7);
        assert_eq!(image.apply(&gap), Err(LogGap { expected: LogIndex(6), found: LogIndex(7) }));
        assert_eq!((image.base, indexes(&image)), (LogBase::NONE, vec![1, 2]));

        let contiguous = compact_and_append(6);
        assert_eq!(image.apply(&contiguous), Ok(()));
        assert_eq!(image.entries(LogIndex(6), LogIndex(6)).len(), 1);
        assert_eq!(image.entries(LogIndex(5), LogIndex(6)).len(), 0, "compacted entries are gone");
    }
}
