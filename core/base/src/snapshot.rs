//! Snapshots and their transfer in chunks.
//!
//! A snapshot is the state at one index, with sessions and membership (Raft paper §7; thesis §5.1): a node that has it
//! needs no entry up to that index. [`SnapshotAssembler`] reassembles the chunks within a memory limit. It tolerates
//! loss, duplication and reordering. `window` and `receiver` pipeline the chunks for Raft and Multi-Paxos.
//! `raft/snapshot` decides when to make and install a snapshot.

mod blob;
mod reader;
#[allow(missing_docs, reason = "exported only as part of `internal`")]
pub(crate) mod receiver;
pub(crate) mod window;

use serde::{Deserialize, Serialize};

pub use self::blob::{Blob, Sink, Source};
pub use self::reader::SnapshotReader;
pub use self::receiver::{Exporter, Spool, SpoolFile, SpoolStatus};
use crate::membership::Membership;
use crate::tree::StateTree;
use crate::types::{Digest, LogIndex, Term, WallTime};

/// The last compacted entry, after which the log starts. Index and term are 0 if nothing has been compacted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogBase {
    /// The entry's index.
    pub index: LogIndex,
    /// The entry's term.
    pub term: Term,
}

impl LogBase {
    /// The base of a log that has never been compacted.
    pub const NONE: Self = Self { index: LogIndex::ZERO, term: Term(0) };
}

/// The state that an executor has serialized for a protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TakenSnapshot {
    /// The last entry applied to the state.
    pub index: LogIndex,
    /// Digest of that state.
    pub digest: Digest,
    /// The serialized state, including sessions.
    pub data: Blob,
}

impl TakenSnapshot {
    /// The checkpoint whose state at `index` is `tree`. Hashes the parts of the tree that have changed.
    #[must_use]
    pub fn of_tree(index: LogIndex, tree: StateTree) -> Self {
        Self { index, digest: tree.digest(), data: tree.into() }
    }

    /// Reports that the state of the checkpoint at `index` could not be saved. A Byzantine replica then does not vote
    /// for that checkpoint. The final checkpoint of an epoch must not be skipped.
    #[must_use]
    pub fn skipped(index: LogIndex) -> Self {
        Self { index, digest: Digest(0), data: Blob::default() }
    }

    /// Whether this is the result of [`Self::skipped`]. The data of a state is never empty, because it has the sessions.
    #[must_use]
    pub fn is_skipped(&self) -> bool {
        self.data.is_empty()
    }
}

/// A snapshot's metadata.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// The last entry that the snapshot covers (Raft paper §7, "last included index").
    pub index: LogIndex,
    /// That entry's term (§7, "last included term").
    pub term: Term,
    /// That entry's log time, a lower bound for the timestamps of later entries.
    pub log_time: WallTime,
    /// The members at that index (§7: "the latest configuration in the log as of last included index").
    pub membership: Membership,
    /// The digest of the state, including sessions. A restored state machine has the same digest. If the state is a
    /// tree of items, this is the [tree's digest](StateTree::digest) instead.
    pub digest: Digest,
    /// The edge subscription that a partial snapshot was made for, or `None` for a full snapshot.
    pub subscription: Option<Digest>,
}

impl SnapshotMeta {
    /// The base of a log that starts from this snapshot.
    #[must_use]
    pub fn base(&self) -> LogBase {
        LogBase { index: self.index, term: self.term }
    }
}

/// The state at one index.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Snapshot {
    /// The snapshot's metadata.
    pub meta: SnapshotMeta,
    /// The serialized state, including sessions.
    pub data: Blob,
}

/// The error for a snapshot that the state machine cannot decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode the snapshot: it was written by a different version of the state machine")]
pub struct InvalidSnapshot;

/// A [`SnapshotAssembler`] reserves at most this multiple of the bytes received so far.
const MAX_GROWTH_FACTOR: usize = 8;

/// A snapshot that is being reassembled from chunks.
#[derive(Clone, Debug)]
pub struct SnapshotAssembler {
    meta: SnapshotMeta,
    total: u64,
    data: Vec<u8>,
}

impl SnapshotAssembler {
    /// Starts to assemble a snapshot of `total` bytes. Returns `None` if `total` exceeds `limit`. Memory is allocated
    /// as chunks arrive, so a peer cannot force a large allocation just by announcing a large size.
    #[must_use]
    pub fn new(meta: SnapshotMeta, total: u64, limit: u32) -> Option<Self> {
        if total > u64::from(limit) {
            return None;
        }
        Some(Self { meta, total, data: Vec::new() })
    }

    /// The metadata of the snapshot being assembled.
    #[must_use]
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Whether a chunk with this metadata and total size belongs to this snapshot.
    #[must_use]
    pub fn is_same_snapshot(&self, meta: &SnapshotMeta, total: u64) -> bool {
        self.total == total && self.meta == *meta
    }

    /// The number of contiguous bytes received, which is the offset at which the sender should continue.
    #[must_use]
    pub fn offset(&self) -> u64 {
        self.data.len() as u64
    }

    /// Appends the part of `chunk` that has not been received yet. Ignores a chunk that would leave a gap or exceed the
    /// total size.
    pub fn add(&mut self, offset: u64, chunk: &[u8]) {
        let Some(end) = offset.checked_add(chunk.len() as u64) else { return };
        if end > self.total || offset > self.offset() {
            return;
        }
        let overlap = usize::try_from(self.offset() - offset).unwrap_or(usize::MAX);
        let new_bytes = chunk.get(overlap..).unwrap_or_default();
        let new_length = self.data.len() + new_bytes.len();

        // Reallocation copies the data. The last step grows from an eighth to the full size, which keeps peak memory
        // low.
        let mut capacity = self.total as usize;
        while capacity / MAX_GROWTH_FACTOR >= new_length.max(1) {
            capacity /= MAX_GROWTH_FACTOR;
        }
        self.data.reserve_exact(capacity - self.data.len());
        self.data.extend_from_slice(new_bytes);
    }

    /// Whether all bytes have been received.
    #[must_use]
    pub fn has_all_bytes(&self) -> bool {
        self.offset() == self.total
    }

    /// Returns the snapshot, or `None` if it is incomplete.
    #[must_use]
    pub fn finish(self) -> Option<Snapshot> {
        if !self.has_all_bytes() {
            return None;
        }
        Some(Snapshot { meta: self.meta, data: self.data.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;

    fn meta(index: u64) -> SnapshotMeta {
        let membership = Membership::default();
        let digest = Digest(index);
        let index = LogIndex(index);
        SnapshotMeta { index, term: Term(1), log_time: WallTime(0), membership, digest, subscription: None }
    }

    fn assembler(total: usize) -> SnapshotAssembler {
        SnapshotAssembler::new(meta(9), total as u64, u32::MAX).expect("within the limit")
    }

    /// With random data and chunk sizes, and with loss, duplication and reordering, the assembly either yields the
    /// original bytes or stays incomplete.
    #[test]
    fn reordered_chunks_never_corrupt_snapshot() {
        let mut complete_runs = 0;
        let mut partial_runs = 0;
        for seed in crate::testing::sweep::seeds(0..3_000) {
            let mut rng = Rng::new(seed, 7);
            let data: Vec<u8> = (0..rng.below(400)).map(|_| rng.bits() as u8).collect();
            let chunk_bytes = 1 + rng.below(64) as usize;
            let mut assembler = assembler(data.len());
            for _ in 0..1 + rng.below(120) {
                // Usually send the next expected chunk, and sometimes an old or a premature one.
                let start = match rng.below(4) {
                    0 => rng.below(data.len() as u64 + 1) as usize,
                    _ => assembler.offset() as usize,
                };
                let chunk = &data[start..(start + chunk_bytes).min(data.len())];
                let offset_before = assembler.offset();
                assembler.add(start as u64, chunk);
                assert!(assembler.offset() >= offset_before, "seed {seed}: received bytes are kept");
            }

            let has_all_bytes = assembler.has_all_bytes();
            let snapshot = assembler.finish();
            assert_eq!(snapshot.is_some(), has_all_bytes, "seed {seed}");
            if let Some(snapshot) = snapshot {
                assert_eq!(snapshot.data, Blob::from(data), "seed {seed}");
                complete_runs += 1;
            } else {
                partial_runs += 1;
            }
        }
        if crate::testing::sweep::is_complete() {
            assert!(complete_runs > 200 && partial_runs > 200, "{complete_runs} whole, {partial_runs} partial");
        }
    }

    #[test]
    fn out_of_range_chunk_is_ignored() {
        let mut assembler = assembler(10);
        assembler.add(4, &[1; 4]);
        assembler.add(0, &[1; 11]);
        assembler.add(u64::MAX, &[1; 4]);
        assert_eq!(assembler.offset(), 0);
    }

    #[test]
    fn overlapping_chunk_appends_only_new_bytes() {
        let mut assembler = assembler(6);
        assembler.add(0, &[1, 2, 3, 4]);
        assembler.add(2, &[3, 4, 5, 6]);
        assert_eq!(assembler.finish().map(|snapshot| snapshot.data), Some(vec![1, 2, 3, 4, 5, 6].into()));
    }

    #[test]
    fn oversized_snapshot_is_rejected_up_front() {
        assert!(SnapshotAssembler::new(meta(1), 101, 100).is_none());
        assert!(SnapshotAssembler::new(meta(1), 100, 100).is_some());
    }

    #[test]
    fn buffer_grows_with_received_bytes_up_to_total() {
        let mut assembler = assembler(100_000);
        while !assembler.has_all_bytes() {
            assembler.add(assembler.offset(), &[1; 100]);
            assert!(assembler.data.capacity() < (MAX_GROWTH_FACTOR * assembler.data.len()).min(100_001));
        }
    }

    #[test]
    fn chunk_of_other_snapshot_does_not_match() {
        let assembler = assembler(6);
        assert!(assembler.is_same_snapshot(&meta(9), 6));
        assert!(!assembler.is_same_snapshot(&meta(10), 6));
        assert!(!assembler.is_same_snapshot(&meta(9), 7));
    }
}
