//! The durable store: a log of checksummed frames in recycled segments, and snapshots in plain files.
//!
//! `docs/storage.md` describes the layout and the recovery.
//!
//! - `frame` encodes a batch, `log` appends it, and `recover` reads it back.
//! - `slots` holds the store's identity and the last frame that is known to be synced.
//! - `files` prepares segments and writes snapshots.
//! - `account` decides whether the disk has room, and `volume` holds the reserve and waits for room.
//! - `gauges` is the handle for other threads.
//! - `repair` decides whether a peer's image may replace a damaged log.
//! - `shared` opens the stores of many groups with the log that they share.
//! - `folder` is the only module that calls the file system.

mod account;
mod ahead;
mod files;
mod folder;
mod frame;
mod gauges;
mod log;
mod recover;
mod repair;
mod shared;
mod slots;
mod stored;
#[cfg(test)]
mod tests;
mod volume;

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use quorumscope_core::crypto::Hash256;
use quorumscope_core::protocols::raft;
use quorumscope_core::storage::{DiskImage, Hard, Write};
use quorumscope_core::types::{LogIndex, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use gauges::{Disk, DiskFaults, Usage};
pub use repair::{Damage, Refusal, repair};
pub(crate) use shared::{Mark, Record, append};
pub use shared::{Opened, SharedLog};

use crate::os::lock;
use crate::storage::store::{Store, StoreError};
use files::{Files, LOG, SNAPSHOT, name, numbered};
use folder::{Folder, Lock, RealFolder};
use log::{End, Log};
use recover::Recovered;
use slots::{Label, SLOTS, Slots, UNFINISHED};

/// The newest format that this release reads and writes. Format 2 compresses snapshots. Format 3 has revisions.
pub const NEWEST_FORMAT: u8 = 3;

const SYNCING: &str = "syncing";

/// The keeper updates the slots and measures free space this often.
const KEEPER_PERIOD: Duration = Duration::from_secs(1);

/// A hard state that a [`DiskStore`] can hold. The hard state of every protocol is one.
pub trait Durable: Hard + Serialize + DeserializeOwned + Send + 'static {}

impl<H: Hard + Serialize + DeserializeOwned + Send + 'static> Durable for H {}

/// Whose store it is. A store opens only for the identity that formatted it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster's id.
    pub cluster: u64,
    /// The node.
    pub node: NodeId,
    /// The node's public key.
    pub key: [u8; 32],
    /// The protocol's name.
    pub protocol: String,
}

impl Identity {
    /// Describes this identity by what differs from the expected one.
    fn unlike(&self, expected: &Self) -> String {
        let describe = |it: &Self| format!("{} of the {} cluster {:016x}", it.node, it.protocol, it.cluster);
        match (describe(self), describe(expected)) {
            (found, expected) if found == expected => format!("{found} with another key"),
            (found, expected) => format!("{found}, not to {expected}"),
        }
    }
}

/// Where and how a store keeps its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskSettings {
    /// The data folder.
    pub folder: PathBuf,
    /// Whose store it is.
    pub identity: Identity,
    /// The size of a segment of the log.
    pub segment_bytes: u64,
    /// A snapshot of this size stays only in its file, uncompressed, if the disk has ample room.
    pub large_snapshot_bytes: u64,
    /// The store acts like the release whose newest format this is.
    pub max_format: u8,
}

impl DiskSettings {
    /// Segments of 64 MiB, large snapshots from 16 MiB on, and the newest format.
    #[must_use]
    pub fn new(folder: impl Into<PathBuf>, identity: Identity) -> Self {
        let (segment_bytes, large_snapshot_bytes) = (64 << 20, 16 << 20);
        Self { folder: folder.into(), identity, segment_bytes, large_snapshot_bytes, max_format: NEWEST_FORMAT }
    }

    fn newest(&self) -> u8 {
        self.max_format.clamp(1, NEWEST_FORMAT)
    }
}

/// A store in a folder. It holds the folder's lock from [`Store::open`] until it is dropped.
pub struct DiskStore<H> {
    settings: DiskSettings,
    folder: Arc<dyn Folder>,
    disk: Disk,
    open: Option<Open<H>>,
    /// Whether a [`SharedLog`] opens it.
    shares: bool,
}

struct Open<H> {
    log: Log<H>,
    keeper: Option<JoinHandle<()>>,
    _lock: Lock,
}

impl<H: Durable> DiskStore<H> {
    /// A store that touches its folder only in [`Store::open`].
    #[must_use]
    pub fn new(settings: DiskSettings) -> Self {
        let folder = Arc::new(RealFolder(settings.folder.clone()));
        Self { folder, settings, disk: Disk::default(), open: None, shares: false }
    }

    /// Formats a folder with `image`, in the format `max_format`. After a crash the folder holds the whole store or none.
    ///
    /// # Errors
    /// The folder holds a store, the image is another node's, or the folder cannot be written.
    pub fn init(settings: &DiskSettings, image: &DiskImage<H>) -> Result<(), StoreError> {
        Self::new(settings.clone()).format(image, draw_secret()?)
    }

    /// Marks a store so that it never starts again, and returns its content. A second call returns the same content.
    ///
    /// # Errors
    /// As [`Store::open`]. A damaged store is retired too.
    pub fn retire(settings: &DiskSettings) -> Result<DiskImage<H>, StoreError> {
        Self::new(settings.clone()).mark_retired()
    }

    /// A number that each formatting draws anew. It is zero until the store is open.
    #[must_use]
    pub fn id(&self) -> u32 {
        let digest = |open: &Open<H>| Hash256::of(&lock(&open.log.files.slots).label.secret.to_le_bytes());
        self.open.as_ref().and_then(|open| digest(open).0.first_chunk().copied()).map_or(0, u32::from_le_bytes)
    }

    fn lock(&self) -> Result<(Lock, Vec<(String, u64)>), StoreError> {
        let lock = match self.folder.lock() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Err(StoreError::NotFormatted),
            lock => lock.doing("locking", "the data folder")?.ok_or(StoreError::Locked)?,
        };
        // The last process may have stopped between a rename and the folder's sync.
        self.folder.sync().doing(SYNCING, "the data folder")?;
        Ok((lock, self.folder.list().doing("listing", "the data folder")?))
    }

    fn files(&self, slots: Slots) -> Result<Arc<Files>, StoreError> {
        let volume = self.folder.volume().doing("finding", "the data folder's file system")?;
        let (folder, gauges) = (self.folder.clone(), self.disk.0.clone());
        Ok(volume.join(|number| Files::new(folder, (volume.clone(), number), gauges, slots, &self.settings)))
    }

    fn format(&self, image: &DiskImage<H>, secret: u64) -> Result<(), StoreError> {
        let identity = self.settings.identity.clone();
        image.belongs_to(identity.cluster, identity.node)?;
        let members = image.first_members().ok_or(StoreError::NotFormatted)?.clone();
        self.folder.make().doing("creating", "the data folder")?;
        let (_lock, listing) = self.lock()?;
        if holds_store(&listing) {
            return Err(StoreError::Formatted);
        }
        for (name, _) in listing.iter().filter(|(name, _)| is_data(name)) {
            self.folder.remove(name).doing("removing", name)?;
        }
        let format = self.settings.newest();
        let label = Label { format, count: 0, synced: 1, retired: false, secret, identity, members, shares: false };
        let files = self.files(Slots::create(&*self.folder, label)?)?;
        self.folder.sync().doing(SYNCING, "the data folder")?;
        files.keep_a_spare().doing("writing", "the first segment")?;
        let segment = lock(&files.shelf).spares.pop_front().ok_or_else(closed)?;
        let end = End { earlier: Vec::new(), segment, offset: 0, position: frame::Position::default() };
        Log::start(files, end, image, LogIndex::ZERO, 0)?;
        self.folder.rename(UNFINISHED, SLOTS).and_then(|()| self.folder.sync()).doing("naming", SLOTS)
    }

    fn slots(&self, listing: &[(String, u64)]) -> Result<Slots, StoreError> {
        if listing.iter().any(|(name, _)| name == SLOTS) {
            let slots = Slots::read(&*self.folder, &self.settings)?;
            // A frame without the entries of the shared log would void them.
            let is_whole = self.shares || !slots.label.shares;
            if is_whole { Ok(slots) } else { Err(StoreError::Foreign("a node of many groups".into())) }
        } else if holds_store(listing) {
            Err(StoreError::Unusable(format!("the file `{SLOTS}` is missing")))
        } else {
            Err(StoreError::NotFormatted)
        }
    }

    fn mark_retired(&self) -> Result<DiskImage<H>, StoreError> {
        let (_lock, listing) = self.lock()?;
        let mut slots = self.slots(&listing)?;
        slots.label.retired = true;
        slots.write_both()?;
        recover::recover(&*self.folder, &listing, &slots.label)?.image
    }

    /// Recovers, lets `decide` change the result, and makes it durable under the next incarnation.
    fn start(
        &mut self,
        decide: impl FnOnce(&mut Recovered<H>) -> Result<(), StoreError>,
    ) -> Result<DiskImage<H>, StoreError> {
        self.open = None;
        let (folder_lock, listing) = self.lock()?;
        let mut slots = self.slots(&listing)?;
        if slots.label.retired {
            return Err(StoreError::Retired);
        }
        slots.label.shares = self.shares;
        let mut recovered = recover::recover(&*self.folder, &listing, &slots.label)?;
        let last_named = recovered.end.position.snapshot.as_ref().map_or(0, |named| named.1.number);
        decide(&mut recovered)?;
        let Recovered { image, end, spares, repeat: (from, follows) } = recovered;
        let mut image = image?;
        image.incarnation.0 = end.position.incarnation.0.saturating_add(1);

        for (name, _) in listing.iter().filter(|(name, _)| is_data(name) && name.ends_with(".tmp")) {
            self.folder.remove(name).doing("removing", name)?;
        }
        let (files, snapshots) = (self.files(slots)?, numbered(&listing, SNAPSHOT));
        let named = end.position.snapshot.as_ref().map(|named| named.1.number);
        let mut shelf = lock(&files.shelf);
        shelf.last_segment = spares.back().unwrap_or(&end.segment).number;
        shelf.last_snapshot = snapshots.last().map_or(0, |(number, _)| *number).max(last_named);
        shelf.spares = spares;
        shelf.trash =
            snapshots.iter().filter(|file| Some(file.0) != named).map(|file| name(SNAPSHOT, file.0)).collect();
        drop(shelf);

        files.measure().doing("measuring", "free space")?;
        let log = Log::start(files.clone(), end, &image, from, follows)?;
        let mut slots = lock(&files.slots);
        slots.label.synced = files.synced.load(Relaxed);
        slots.write_both()?;
        files.runs.store(true, Relaxed);
        self.disk.0.abandoned.store(false, Relaxed);
        files.hold_reserve().doing("holding", "the reserve")?;
        *lock(&self.disk.0.files) = Some(Arc::downgrade(&files));
        self.open = Some(Open { log, keeper: None, _lock: folder_lock });
        Ok(image)
    }

    fn start_keeper(&mut self) -> Result<(), StoreError> {
        let open = self.opened()?;
        let files = open.log.files.clone();
        // The next write reports a failure of the keeper.
        let keep = move || {
            while !files.closed.load(Relaxed) && files.tend().is_ok() {
                thread::park_timeout(KEEPER_PERIOD);
            }
        };
        open.keeper = Some(thread::Builder::new().name("keeper".into()).spawn(keep).doing("starting", "a thread")?);
        Ok(())
    }

    fn opened(&mut self) -> Result<&mut Open<H>, StoreError> {
        self.open.as_mut().ok_or_else(closed)
    }
}

impl DiskStore<raft::HardState> {
    /// Repairs a damaged store from a peer's image, as [`repair`] decides. One frame makes the change, so a crash leaves
    /// the store damaged or repaired. A store that is not damaged keeps its content.
    ///
    /// # Errors
    /// [`StoreError::Refused`] if the image is not safe to take. Otherwise as [`Store::open`].
    pub fn repair(settings: &DiskSettings, peer: DiskImage<raft::HardState>) -> Result<(), StoreError> {
        Self::new(settings.clone()).take_over(peer)
    }

    fn take_over(mut self, peer: DiskImage<raft::HardState>) -> Result<(), StoreError> {
        let decide = |found: &mut Recovered<_>| {
            if let Err(StoreError::Damaged(damage)) = &found.image {
                found.image = Ok(repair(damage, peer)?);
                (found.repeat.0, found.end.position.snapshot) = (LogIndex::ZERO, None);
            }
            Ok(())
        };
        self.start(decide).map(drop)
    }
}

impl<H: Durable> Store<H> for DiskStore<H> {
    fn open(&mut self) -> Result<DiskImage<H>, StoreError> {
        let image = self.start(|_| Ok(()))?;
        self.start_keeper().map(|()| image)
    }

    fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError> {
        let Open { log, keeper, .. } = self.open.as_mut().ok_or_else(closed)?;
        let files = log.files.clone();
        self.disk.write(|| files.guarded(|| log.write(batch)))?;
        if let Some(keeper) = keeper.as_ref().filter(|_| std::mem::take(&mut log.chores)) {
            keeper.thread().unpark();
        }
        Ok(())
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        let files = &self.opened()?.log.files;
        // A command that was admitted and has not arrived by now was refused later.
        files.claim(|claim| claim.admitted = 0);
        files.prove()
    }

    fn set_format(&mut self, level: u8) -> Result<(), StoreError> {
        let known = self.settings.newest();
        if level > known {
            return Err(StoreError::NewerFormat { found: level, known });
        }
        let files = &self.opened()?.log.files;
        let mut slots = lock(&files.slots);
        files.guarded(|| {
            if level > slots.label.format {
                slots.label.format = level;
                files.patiently(|| slots.write_both())?;
                files.gauges.format.store(level, Relaxed);
            }
            Ok(())
        })
    }

    fn disk(&self) -> Disk {
        self.disk.clone()
    }
}

impl<H> Drop for Open<H> {
    fn drop(&mut self) {
        self.log.files.closed.store(true, Relaxed);
        self.log.files.account(|account| account.close(self.log.files.number));
        if let Some(keeper) = self.keeper.take() {
            keeper.thread().unpark();
            let _ = keeper.join();
        }
    }
}

fn is_data(name: &str) -> bool {
    name.starts_with(LOG) || name.starts_with(SNAPSHOT)
}

/// Data without slots is a damaged store, unless `init` left it unfinished.
fn holds_store(listing: &[(String, u64)]) -> bool {
    let has = |wanted: fn(&str) -> bool| listing.iter().any(|(name, _)| wanted(name));
    has(|name| name == SLOTS) || has(is_data) && !has(|name| name == UNFINISHED)
}

fn draw_secret() -> Result<u64, StoreError> {
    getrandom::u64().map_err(|error| StoreError::Io(format!("drawing a secret: {error}")))
}

fn closed() -> StoreError {
    StoreError::Io("the store is not open".into())
}

/// A failed sync leaves the content unknown, also if it names a lack of space.
fn io_error(doing: &str, what: &str, error: &io::Error) -> StoreError {
    let text = format!("{doing} {what}: {error}");
    if is_full(error) && doing != SYNCING { StoreError::Full(text) } else { StoreError::Io(text) }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Says which operation failed.
trait Doing<T> {
    fn doing(self, doing: &str, what: &str) -> Result<T, StoreError>;
}

impl<T> Doing<T> for io::Result<T> {
    fn doing(self, doing: &str, what: &str) -> Result<T, StoreError> {
        self.map_err(|error| io_error(doing, what, &error))
    }
}
