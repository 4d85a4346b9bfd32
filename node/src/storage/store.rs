//! Storage for the hard state, snapshot and log.
//!
//! A store accepts batches of writes in ID order. A batch is durable when the call returns. If a write fails, the
//! node stops instead of retrying, because the disk's contents are unknown after a failed sync.
//!
//! [`MemoryStore`] survives a node restart but not a process exit. [`DiskStore`](super::disk::DiskStore)
//! survives a power loss.

use std::sync::{Arc, Mutex};

use quorumscope_core::membership::Membership;
use quorumscope_core::storage::{DiskImage, ForeignStore, Hard, LogGap, Write};
use quorumscope_core::types::{Incarnation, NodeId, WriteId};

use crate::os::lock;
use crate::storage::disk::{Damage, Disk, RepairRejection};

/// The store of one node. All calls block.
pub trait Store<H>: Send + 'static {
    /// Opens the store, durably increments its incarnation and returns its contents.
    ///
    /// # Errors
    /// On an error the node must not start. The message tells the operator what to do.
    fn open(&mut self) -> Result<DiskImage<H>, StoreError>;

    /// Writes a batch atomically and durably. If the disk is full, blocks until there is space.
    ///
    /// # Errors
    /// On an error the batch may or may not be durable, and the node must stop.
    fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError>;

    /// Records how far the log is synced. Call it 100 ms after the last write, and before shutdown.
    ///
    /// # Errors
    /// On an error the node must stop.
    fn idle(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Durably upgrades the on-disk format. Does nothing if the format is already at least `level`.
    ///
    /// # Errors
    /// Fails if this release does not support `level` or the write fails. The node must then stop.
    fn set_format(&mut self, level: u8) -> Result<(), StoreError> {
        let _ = level;
        Ok(())
    }

    /// Returns a handle for use by other threads.
    fn disk(&self) -> Disk;
}

impl<H: 'static> Store<H> for Box<dyn Store<H>> {
    fn open(&mut self) -> Result<DiskImage<H>, StoreError> {
        (**self).open()
    }

    fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError> {
        (**self).write(batch)
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        (**self).idle()
    }

    fn set_format(&mut self, level: u8) -> Result<(), StoreError> {
        (**self).set_format(level)
    }

    fn disk(&self) -> Disk {
        (**self).disk()
    }
}

/// A storage error. How to recover from [data loss](Self::is_loss) depends on the kind of cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// A write would leave a gap in the log.
    #[error(transparent)]
    Gap(#[from] LogGap),
    /// The data directory is missing or empty.
    #[error("the data directory contains no store; check that its disk is mounted")]
    NotFormatted,
    /// `init` found an existing store.
    #[error("the data directory already contains a store; start the node on it, or choose an empty directory")]
    Formatted,
    /// The store is already open elsewhere.
    #[error("a running node is using the data directory; stop it, or give this node its own directory")]
    Locked,
    /// The store belongs to another cluster, node, key or protocol.
    #[error("the store belongs to {0}; check the data directory and the configuration")]
    Foreign(String),
    /// The store's cluster was replaced by a new cluster.
    #[error("the store was retired when its cluster was replaced; start the new cluster's node instead")]
    Retired,
    /// A newer release has upgraded the on-disk format.
    #[error("the store needs format {found}, but this node supports formats up to {known}; run the newer release")]
    NewerFormat {
        /// The store's format.
        found: u8,
        /// The newest format that this release supports.
        known: u8,
    },
    /// The store was written in a format that this release no longer reads. The store is left unchanged.
    #[error(
        "the store has format {found}, but this node supports formats from {oldest}; read its data with the release \
         that wrote it, and write the data to a new cluster"
    )]
    OlderFormat {
        /// The store's format.
        found: u8,
        /// The oldest format that this release supports.
        oldest: u8,
    },
    /// The log ends before a frame that was synced.
    #[error("the log ends at frame {found}, but frame {synced} was synced")]
    LostTail {
        /// The number of the last valid frame.
        found: u64,
        /// The number of the last synced frame, according to the `slots` file.
        synced: u64,
    },
    /// A Raft log or snapshot is corrupt. It can be repaired from a peer.
    #[error("the store is damaged: {}", .0.detail)]
    Damaged(Damage),
    /// The store is corrupt and cannot be repaired from a peer.
    #[error("the store is damaged beyond repair: {0}")]
    Unusable(String),
    /// Peers have reported that the store has lost data, which no peer can restore.
    #[error("{0}")]
    ReportedLoss(String),
    /// A peer's image cannot repair the store.
    #[error("{0}; try another peer, or try again later")]
    RepairRejected(#[from] RepairRejection),
    /// The operating system reported an error.
    #[error("{0}; check the disk and the data directory, then start the node again")]
    Io(String),
    /// The file system is full. A running store waits for space instead of returning this error.
    #[error("{0}; free up space on the data directory's disk, then try again")]
    Full(String),
}

impl StoreError {
    /// Whether the store is missing or corrupt, or is known to have lost data.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        matches!(
            self,
            Self::NotFormatted | Self::LostTail { .. } | Self::Damaged(_) | Self::Unusable(_) | Self::ReportedLoss(_)
        )
    }
}

impl From<ForeignStore> for StoreError {
    fn from(ForeignStore { found, expected }: ForeignStore) -> Self {
        let describe = |(cluster, node): (u64, NodeId)| format!("{node} of cluster {cluster:016x}");
        Self::Foreign(format!("{}, not to {}", describe(found), describe(expected)))
    }
}

/// An in-memory store. Clones share their contents, so a node can restart from it.
#[derive(Clone, Debug)]
pub struct MemoryStore<H> {
    contents: Arc<Mutex<Contents<H>>>,
    disk: Disk,
}

#[derive(Debug)]
struct Contents<H> {
    image: DiskImage<H>,
    last_write_id: Option<WriteId>,
}

impl<H: Hard> MemoryStore<H> {
    /// A store that holds `image`.
    #[must_use]
    pub fn new(image: DiskImage<H>) -> Self {
        Self { contents: Arc::new(Mutex::new(Contents { image, last_write_id: None })), disk: Disk::default() }
    }

    /// Creates a freshly bootstrapped store for `node`, with these initial voters.
    #[must_use]
    pub fn formatted(cluster: u64, node: NodeId, voters: &[NodeId]) -> Self {
        Self::new(DiskImage::formatted(cluster, node, Membership::from_voters(voters.to_vec())))
    }

    /// Returns a copy of the current contents.
    #[must_use]
    pub fn image(&self) -> DiskImage<H> {
        lock(&self.contents).image.clone()
    }

    /// The ID of the last write.
    #[must_use]
    pub fn last_write_id(&self) -> Option<WriteId> {
        lock(&self.contents).last_write_id
    }
}

impl<H: Hard + Send + 'static> Store<H> for MemoryStore<H> {
    fn open(&mut self) -> Result<DiskImage<H>, StoreError> {
        let mut contents = lock(&self.contents);
        contents.image.incarnation = Incarnation(contents.image.incarnation.0.saturating_add(1));
        Ok(contents.image.clone())
    }

    fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError> {
        self.disk.write_with_faults(|| {
            let mut contents = lock(&self.contents);
            for write in batch {
                contents.image.apply(write)?;
                contents.last_write_id = Some(write.write_id);
            }
            Ok(())
        })
    }

    fn disk(&self) -> Disk {
        self.disk.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::disk::DiskFaults;
    use quorumscope_core::protocols::raft::HardState;
    use quorumscope_core::types::Term;

    const CLUSTER: u64 = 9;

    /// A write that only stores `term` in the hard state.
    fn term_write(sequence: u64, term: u64) -> Write<HardState> {
        Write {
            write_id: WriteId { incarnation: Incarnation(1), sequence },
            hard: Some(HardState { current_term: Term(term), voted_for: None, ..HardState::default() }),
            truncate: None,
            append: Default::default(),
            snapshot: None,
            compact: None,
        }
    }

    #[test]
    fn reopen_keeps_writes_and_increments_incarnation() {
        let mut store = MemoryStore::formatted(CLUSTER, NodeId(1), &[NodeId(1), NodeId(2)]);
        assert_eq!(store.open().unwrap().incarnation, Incarnation(1));
        store.write(&[term_write(1, 4), term_write(2, 5)]).unwrap();
        let image = store.clone().open().unwrap();
        assert_eq!((image.incarnation, image.hard.current_term), (Incarnation(2), Term(5)));
        assert_eq!(store.last_write_id().map(|write_id| write_id.sequence), Some(2));
    }

    #[test]
    fn hung_write_completes_when_fault_is_cleared() {
        let store = MemoryStore::formatted(CLUSTER, NodeId(1), &[NodeId(1)]);
        let disk = store.disk();
        let mut writer = store.clone();
        disk.set_faults(DiskFaults { hangs: true, full: true, ..DiskFaults::default() });
        let writer = std::thread::spawn(move || writer.write(&[term_write(1, 4)]));
        std::thread::sleep(std::time::Duration::from_millis(50));
        assert_eq!((store.last_write_id(), disk.has_free_space()), (None, false));

        disk.set_faults(DiskFaults::default());
        assert_eq!(writer.join().unwrap(), Ok(()));
        assert_eq!((disk.usage().syncs, disk.has_free_space()), (1, true));
    }
}
