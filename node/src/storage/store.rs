//! Storage for hard state, snapshot and log.
//!
//! A store takes writes in batches, in ticket order. A batch is durable when the call returns. If a write fails, the
//! node stops and does not retry, because the disk's content is unknown after a failed sync.
//!
//! [`MemoryStore`] outlives its node, not its process. [`DiskStore`](crate::DiskStore) survives a power cut.

use std::sync::{Arc, Mutex};

use quorumscope_core::membership::Membership;
use quorumscope_core::storage::{DiskImage, Foreign, Gap, Hard, Write};
use quorumscope_core::types::{Incarnation, NodeId, Ticket};

use crate::os::lock;
use crate::storage::disk::{Damage, Disk, Refusal};

/// The store of one node. All calls block.
pub trait Store<H>: Send + 'static {
    /// Reads the store and counts this start: the incarnation in the image is new and durable.
    ///
    /// # Errors
    /// The node must not start. The error says what the operator does.
    fn open(&mut self) -> Result<DiskImage<H>, StoreError>;

    /// Makes a batch durable, whole or not at all. On a full disk it waits for room.
    ///
    /// # Errors
    /// Nothing is known about the batch; the node stops.
    fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError>;

    /// Records how far the log is synced. Call it 100 ms after the last write, and before a stop.
    ///
    /// # Errors
    /// The node stops.
    fn idle(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Raises the format durably. The same or a lower level changes nothing.
    ///
    /// # Errors
    /// This release does not know the level, or the write failed. The node stops.
    fn set_format(&mut self, level: u8) -> Result<(), StoreError> {
        let _ = level;
        Ok(())
    }

    /// The handle for other threads.
    fn disk(&self) -> Disk;
}

/// Why a store failed, and what the operator does. The remedy for a [loss](Self::is_loss) depends on the cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// A write does not continue the log.
    #[error(transparent)]
    Gap(#[from] Gap),
    /// The folder is missing or empty.
    #[error("the data folder holds no store; check that its disk is mounted")]
    NotFormatted,
    /// `init` found a store.
    #[error("the data folder already holds a store; start the node on it, or choose an empty folder")]
    Formatted,
    /// The store is open elsewhere.
    #[error("another process uses the data folder; stop it, or give this node its own folder")]
    Locked,
    /// The store belongs to another cluster, node, key or protocol.
    #[error("the store belongs to {0}; check the data folder and the configuration")]
    Foreign(String),
    /// A new cluster has replaced this store's cluster.
    #[error("the store was retired when its cluster was replaced; start the new cluster's node instead")]
    Retired,
    /// A newer release has raised the format.
    #[error("the store needs format {found}, and this node knows formats up to {known}; run the newer release")]
    NewerFormat {
        /// The store's format.
        found: u8,
        /// The newest format of this release.
        known: u8,
    },
    /// The log ends before a frame that was synced.
    #[error("the log ends at frame {found}, but frame {synced} was synced")]
    LostTail {
        /// The last good frame.
        found: u64,
        /// The frame that the slots name.
        synced: u64,
    },
    /// A Raft log or snapshot is damaged. A peer can repair it.
    #[error("the store is damaged: {}", .0.what)]
    Damaged(Damage),
    /// The store is damaged, and no peer can repair it.
    #[error("the store is damaged beyond repair: {0}")]
    Unusable(String),
    /// A peer's image cannot repair the store.
    #[error("{0}; try another peer, or try again later")]
    Refused(#[from] Refusal),
    /// The operating system reported an error.
    #[error("{0}; check the disk and the data folder, then start the node again")]
    Io(String),
    /// The file system has no room. A running store waits instead.
    #[error("{0}; free space on the data folder's disk, then try again")]
    Full(String),
}

impl StoreError {
    /// Whether the store is missing or damaged.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        matches!(self, Self::NotFormatted | Self::LostTail { .. } | Self::Damaged(_) | Self::Unusable(_))
    }
}

impl From<Foreign> for StoreError {
    fn from(Foreign { found, expected }: Foreign) -> Self {
        let describe = |(cluster, node): (u64, NodeId)| format!("{node} of cluster {cluster:016x}");
        Self::Foreign(format!("{}, not to {}", describe(found), describe(expected)))
    }
}

/// A store in memory that several starts of one node share.
#[derive(Clone, Debug)]
pub struct MemoryStore<H> {
    contents: Arc<Mutex<Contents<H>>>,
    disk: Disk,
}

#[derive(Debug)]
struct Contents<H> {
    image: DiskImage<H>,
    last: Option<Ticket>,
}

impl<H: Hard> MemoryStore<H> {
    /// A store that holds `image`.
    #[must_use]
    pub fn new(image: DiskImage<H>) -> Self {
        Self { contents: Arc::new(Mutex::new(Contents { image, last: None })), disk: Disk::default() }
    }

    /// A store that bootstrap has formatted for `node`, in a cluster that begins with these voters.
    #[must_use]
    pub fn formatted(cluster: u64, node: NodeId, voters: &[NodeId]) -> Self {
        Self::new(DiskImage::formatted(cluster, node, Membership::of(voters.to_vec())))
    }

    /// What the store holds now.
    #[must_use]
    pub fn image(&self) -> DiskImage<H> {
        lock(&self.contents).image.clone()
    }

    /// The last write that it holds.
    #[must_use]
    pub fn last_ticket(&self) -> Option<Ticket> {
        lock(&self.contents).last
    }
}

impl<H: Hard + Send + 'static> Store<H> for MemoryStore<H> {
    fn open(&mut self) -> Result<DiskImage<H>, StoreError> {
        let mut kept = lock(&self.contents);
        kept.image.incarnation = Incarnation(kept.image.incarnation.0.saturating_add(1));
        Ok(kept.image.clone())
    }

    fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError> {
        self.disk.write(|| {
            let mut kept = lock(&self.contents);
            for write in batch {
                kept.image.apply(write)?;
                kept.last = Some(write.ticket);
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
    use crate::DiskFaults;
    use quorumscope_core::protocols::raft::HardState;
    use quorumscope_core::types::Term;

    fn write(sequence: u64, term: u64) -> Write<HardState> {
        Write {
            ticket: Ticket { incarnation: Incarnation(1), sequence },
            hard: Some(HardState { current_term: Term(term), voted_for: None }),
            truncate: None,
            append: Default::default(),
            snapshot: None,
            compact: None,
        }
    }

    #[test]
    fn a_second_start_finds_what_the_first_wrote_and_counts_itself() {
        let mut store = MemoryStore::formatted(9, NodeId(1), &[NodeId(1), NodeId(2)]);
        assert_eq!(store.open().unwrap().incarnation, Incarnation(1));
        store.write(&[write(1, 4), write(2, 5)]).unwrap();
        let image = store.clone().open().unwrap();
        assert_eq!((image.incarnation, image.hard.current_term), (Incarnation(2), Term(5)));
        assert_eq!(store.last_ticket().map(|ticket| ticket.sequence), Some(2));
    }

    #[test]
    fn a_hanging_write_ends_when_the_fault_is_switched_off() {
        let store = MemoryStore::formatted(9, NodeId(1), &[NodeId(1)]);
        let (disk, mut writer) = (store.disk(), store.clone());
        disk.set_faults(DiskFaults { hangs: true, full: true, ..DiskFaults::default() });
        let writer = std::thread::spawn(move || writer.write(&[write(1, 4)]));
        std::thread::sleep(std::time::Duration::from_millis(50));
        assert_eq!((store.last_ticket(), disk.has_room()), (None, false));
        disk.set_faults(DiskFaults::default());
        assert_eq!(writer.join().unwrap(), Ok(()));
        assert_eq!((disk.usage().syncs, disk.has_room()), (1, true));
    }
}
