//! The durable store: a log of checksummed frames in recycled segments, and snapshots in plain files.
//!
//! `docs/explanation/storage.md` describes the layout and recovery.
//!
//! - `frame` encodes a batch, `log` appends it, and `recover` reads it back.
//! - `payloads` avoids writing a command both in the hard state and in its entry.
//! - `slots` holds the store's identity and the last frame known to be synced.
//! - `watermark` records each synced frame at once, but not durably.
//! - `files` prepares segments and writes snapshots. It has a background thread for maintenance.
//! - `spool` writes a snapshot that a peer is sending, and `stored` reads a large snapshot in parts.
//! - `account` tracks free space. `volume` maintains the reserve and waits for space.
//! - `gauges` is the handle for other threads.
//! - `repair` decides whether a peer's image may replace a corrupt log.
//! - `shared` opens the stores of several groups together with their shared log.
//! - `directory` makes all of the store's calls to the file system.
//! - `transfers` keeps the exports of a state on disk, next to the store.

mod account;
mod directory;
mod files;
mod frame;
mod gauges;
mod log;
mod payloads;
mod read_ahead;
mod recover;
mod repair;
mod shared;
mod slots;
mod spool;
mod stored;
#[cfg(test)]
mod tests;
mod transfers;
mod volume;
mod watermark;

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use quorumscope_core::crypto::Hash256;
use quorumscope_core::protocols::raft;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::{DiskImage, Hard, Write};
use quorumscope_core::types::{LogIndex, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use gauges::{Disk, DiskFaults, DiskUsage};
pub use repair::{Damage, RepairRejection, repair};
pub(crate) use shared::{FrameMark, Record, append_only_write};
pub use shared::{OpenError, OpenedStore, SharedLog};
pub use transfers::StateDirs;
pub(crate) use transfers::{ExportError, Transfers};

use crate::os::lock;
use crate::storage::store::{Store, StoreError};
use directory::{Directory, Lock, RealDirectory};
use files::{SEGMENT_PREFIX, SNAPSHOT_PREFIX, StoreFiles, file_name, numbered_files};
use log::{Log, LogEnd};
use recover::Recovered;
use slots::{SLOTS_FILE, Slots, Superblock, UNFINISHED_SLOTS_FILE};

/// The oldest on-disk format that this release reads. Formats 1 to 15 were used only before the first release.
pub const OLDEST_FORMAT: u8 = 16;

/// The newest on-disk format that this release supports. It adds snapshot compression and references to payloads.
pub const NEWEST_FORMAT: u8 = 17;

const SYNCING: &str = "syncing";

/// Interval at which the maintenance thread updates the slots and measures free space.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// A hard state that a [`DiskStore`] can persist. Implemented by the hard state of every protocol.
pub trait StorableState: Hard + Serialize + DeserializeOwned + Send + 'static {}

impl<H: Hard + Serialize + DeserializeOwned + Send + 'static> StorableState for H {}

/// The owner of a store. A store can only be opened with the identity that it was formatted with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster ID.
    pub cluster: u64,
    /// The node ID.
    pub node: NodeId,
    /// The node's public key.
    pub key: [u8; 32],
    /// The protocol's name.
    pub protocol: String,
}

impl Identity {
    /// Describes how this identity differs from `expected`, for an error message.
    fn describe_mismatch(&self, expected: &Self) -> String {
        let describe = |identity: &Self| {
            format!("{} of the {} cluster {:016x}", identity.node, identity.protocol, identity.cluster)
        };
        let found = describe(self);
        let expected = describe(expected);
        if found == expected { format!("{found} with another key") } else { format!("{found}, not to {expected}") }
    }
}

/// Settings for a disk store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskSettings {
    /// The data directory.
    pub dir: PathBuf,
    /// The store's owner.
    pub identity: Identity,
    /// The size of a log segment in bytes.
    pub segment_bytes: u64,
    /// Snapshots of at least this many bytes are kept only on disk, uncompressed, if there is ample free space.
    pub large_snapshot_bytes: u64,
    /// The newest format to use. A value outside the supported formats counts as the nearest one.
    pub max_format: u8,
}

impl DiskSettings {
    /// Creates default settings: 64 MiB segments, a large-snapshot threshold of 16 MiB and the newest format.
    #[must_use]
    pub fn new(dir: impl Into<PathBuf>, identity: Identity) -> Self {
        Self {
            dir: dir.into(),
            identity,
            segment_bytes: 64 << 20,
            large_snapshot_bytes: 16 << 20,
            max_format: NEWEST_FORMAT,
        }
    }

    fn newest_format(&self) -> u8 {
        self.max_format.clamp(OLDEST_FORMAT, NEWEST_FORMAT)
    }
}

/// A store backed by a directory. Holds the directory's lock from [`Store::open`] until it is dropped.
pub struct DiskStore<H> {
    settings: DiskSettings,
    dir: Arc<dyn Directory>,
    disk: Disk,
    open: Option<OpenLog<H>>,
    /// Whether the store is opened through a [`SharedLog`].
    is_shared: bool,
}

struct OpenLog<H> {
    log: Log<H>,
    maintenance: Option<JoinHandle<()>>,
    _lock: Lock,
}

impl<H: StorableState> DiskStore<H> {
    /// Creates a store. Does not access the directory until [`Store::open`].
    #[must_use]
    pub fn new(settings: DiskSettings) -> Self {
        let dir = Arc::new(RealDirectory { path: settings.dir.clone() });
        Self { dir, settings, disk: Disk::default(), open: None, is_shared: false }
    }

    /// Atomically initializes a directory with `image`, in format `max_format`. A crash leaves a
    /// complete store or none.
    ///
    /// # Errors
    /// Fails if the directory already contains a store or is not writable, or if the image belongs to another node.
    pub fn init(settings: &DiskSettings, image: &DiskImage<H>) -> Result<(), StoreError> {
        Self::new(settings.clone()).format(image, generate_secret()?)
    }

    /// Marks a store as retired, so that it can never start again, and returns its contents. Idempotent.
    ///
    /// # Errors
    /// As for [`Store::open`]. A corrupt store is still marked as retired.
    pub fn retire(settings: &DiskSettings) -> Result<DiskImage<H>, StoreError> {
        Self::new(settings.clone()).mark_retired()
    }

    /// Returns the contents of a store that is not open, and changes nothing.
    ///
    /// # Errors
    /// As for [`Store::open`], except that a retired store can be read.
    pub fn inspect(settings: &DiskSettings) -> Result<DiskImage<H>, StoreError> {
        let store = Self::new(settings.clone());
        let (_lock, listing) = store.lock_and_list()?;
        let slots = store.read_slots(&listing)?;
        recover::recover(&*store.dir, &listing, &slots.superblock, settings.large_snapshot_bytes)?.image
    }

    /// A random ID that changes each time the store is formatted. Zero until the store is open.
    #[must_use]
    pub fn id(&self) -> u32 {
        let Some(open) = &self.open else { return 0 };
        let secret = lock(&open.log.files.slots).superblock.secret;
        let Hash256(digest) = Hash256::of(&secret.to_le_bytes());
        u32::from_le_bytes([digest[0], digest[1], digest[2], digest[3]])
    }

    /// Locks the directory, and lists the name and length of each file.
    fn lock_and_list(&self) -> Result<(Lock, Vec<(String, u64)>), StoreError> {
        let lock = match self.dir.lock() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Err(StoreError::NotFormatted),
            lock => lock.context("locking", "the data directory")?.ok_or(StoreError::Locked)?,
        };
        // The previous process may have crashed between a rename and the directory sync.
        self.dir.sync().context(SYNCING, "the data directory")?;
        Ok((lock, self.dir.list().context("listing", "the data directory")?))
    }

    fn register_files(&self, slots: Slots) -> Result<Arc<StoreFiles>, StoreError> {
        let volume = self.dir.volume().context("finding", "the data directory's file system")?;
        let dir = self.dir.clone();
        let gauges = self.disk.gauges.clone();
        Ok(volume.register(|store_id| StoreFiles::new(dir, volume.clone(), store_id, gauges, slots, &self.settings)))
    }

    fn format(&self, image: &DiskImage<H>, secret: u64) -> Result<(), StoreError> {
        let identity = self.settings.identity.clone();
        image.belongs_to(identity.cluster, identity.node)?;
        let members = image.initial_members().ok_or(StoreError::NotFormatted)?.clone();
        self.dir.create().context("creating", "the data directory")?;
        let (_lock, listing) = self.lock_and_list()?;
        if contains_store(&listing) {
            return Err(StoreError::Formatted);
        }
        for (name, _) in listing.iter().filter(|(name, _)| is_data_file(name)) {
            self.dir.remove(name).context("removing", name)?;
        }

        let format = self.settings.newest_format();
        let superblock = Superblock {
            format,
            generation: 0,
            synced_frame: 1,
            is_retired: false,
            secret,
            identity,
            members,
            uses_shared_log: false,
        };
        let files = self.register_files(Slots::create(&*self.dir, superblock)?)?;
        self.dir.sync().context(SYNCING, "the data directory")?;
        files.ensure_spare().context("writing", "the first segment")?;
        let segment = lock(&files.inventory).spares.pop_front().ok_or_else(not_open_error)?;
        let end = LogEnd {
            earlier_segments: Vec::new(),
            segment,
            offset: 0,
            successor: None,
            position: frame::Position::default(),
        };
        Log::start(files, end, image, LogIndex::ZERO, 0)?;

        // The rename commits the new store.
        self.dir.rename(UNFINISHED_SLOTS_FILE, SLOTS_FILE).context("naming", SLOTS_FILE)?;
        self.dir.sync().context("naming", SLOTS_FILE)
    }

    fn read_slots(&self, listing: &[(String, u64)]) -> Result<Slots, StoreError> {
        if listing.iter().any(|(name, _)| name == SLOTS_FILE) {
            let slots = Slots::read(&*self.dir, &self.settings)?;
            // Writing a frame without first replaying the shared log would invalidate the entries there.
            if slots.superblock.uses_shared_log && !self.is_shared {
                return Err(StoreError::Foreign("a node of many groups".into()));
            }
            Ok(slots)
        } else if contains_store(listing) {
            Err(StoreError::Unusable(format!("the file `{SLOTS_FILE}` is missing")))
        } else {
            Err(StoreError::NotFormatted)
        }
    }

    fn mark_retired(&self) -> Result<DiskImage<H>, StoreError> {
        let (_lock, listing) = self.lock_and_list()?;
        let mut slots = self.read_slots(&listing)?;
        slots.superblock.is_retired = true;
        slots.write_both()?;
        recover::recover(&*self.dir, &listing, &slots.superblock, self.settings.large_snapshot_bytes)?.image
    }

    /// Recovers the store, lets `amend` modify the result, and persists it under the next incarnation.
    fn start(
        &mut self,
        amend: impl FnOnce(&mut Recovered<H>) -> Result<(), StoreError>,
    ) -> Result<DiskImage<H>, StoreError> {
        self.open = None;
        let (dir_lock, listing) = self.lock_and_list()?;
        let mut slots = self.read_slots(&listing)?;
        if slots.superblock.is_retired {
            return Err(StoreError::Retired);
        }
        slots.superblock.uses_shared_log = self.is_shared;
        let mut recovered =
            recover::recover(&*self.dir, &listing, &slots.superblock, self.settings.large_snapshot_bytes)?;
        let last_referenced = recovered.end.position.snapshot_number().unwrap_or(0);
        amend(&mut recovered)?;
        let Recovered { image, end, spares, rewrite_from, depends_on, stored_snapshot } = recovered;
        let mut image = image?;
        image.incarnation.0 = end.position.incarnation.0.saturating_add(1);

        // Remove the files that a crash left unfinished.
        for (name, _) in listing.iter().filter(|(name, _)| is_data_file(name) && name.ends_with(".tmp")) {
            match self.dir.remove(name) {
                // After a restart within one process, the previous snapshot thread may remove its own file first.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed.context("removing", name)?,
            }
        }
        // Frames will record the lengths of these segments, and a killed process may have left a length unsynced.
        for segment in spares.iter().chain(&end.successor).chain([&end.segment]) {
            let name = file_name(SEGMENT_PREFIX, segment.number);
            self.dir.open(&name, false).and_then(|file| file.sync()).context(SYNCING, &name)?;
        }

        let files = self.register_files(slots)?;
        if let Some(stored_snapshot) = stored_snapshot {
            stored_snapshot.attach(&files);
        }

        // Continue the numbering of files, and discard the snapshots that the log does not reference.
        let snapshots = numbered_files(&listing, SNAPSHOT_PREFIX);
        let current_snapshot = end.position.snapshot_number();
        let mut inventory = lock(&files.inventory);
        inventory.last_segment = numbered_files(&listing, SEGMENT_PREFIX).last().map_or(0, |file| file.number);
        inventory.last_snapshot = snapshots.last().map_or(0, |file| file.number).max(last_referenced);
        inventory.spares = spares;
        for snapshot in &snapshots {
            if Some(snapshot.number) != current_snapshot {
                inventory.trash.push(file_name(SNAPSHOT_PREFIX, snapshot.number));
            }
        }
        drop(inventory);

        // Persist the new incarnation.
        files.measure().context("measuring", "free space")?;
        let log = Log::start(files.clone(), end, &image, rewrite_from, depends_on)?;
        let mut slots = lock(&files.slots);
        slots.superblock.synced_frame = files.synced_frame.load(Relaxed);
        slots.write_both()?;

        files.is_started.store(true, Relaxed);
        self.disk.gauges.is_abandoned.store(false, Relaxed);
        files.maintain_reserve().context("holding", "the reserve")?;
        *lock(&self.disk.gauges.files) = Some(Arc::downgrade(&files));
        self.open = Some(OpenLog { log, maintenance: None, _lock: dir_lock });
        Ok(image)
    }

    fn start_maintenance(&mut self) -> Result<(), StoreError> {
        let open = self.open_log()?;
        let files = open.log.files.clone();
        // If the maintenance thread fails, the next write reports the error.
        let maintain = move || {
            while !files.is_closed.load(Relaxed) && files.maintain().is_ok() {
                thread::park_timeout(MAINTENANCE_INTERVAL);
            }
        };
        open.maintenance =
            Some(thread::Builder::new().name("keeper".into()).spawn(maintain).context("starting", "a thread")?);
        Ok(())
    }

    fn open_log(&mut self) -> Result<&mut OpenLog<H>, StoreError> {
        self.open.as_mut().ok_or_else(not_open_error)
    }
}

impl DiskStore<raft::HardState> {
    /// Repairs a corrupt store from a peer's image, if [`repair`] accepts it. The repair is a single frame, so a crash
    /// leaves the store either unchanged or repaired. An intact store keeps its contents.
    ///
    /// # Errors
    /// [`StoreError::RepairRejected`] if the image is not safe to use. Otherwise as for [`Store::open`].
    pub fn repair(settings: &DiskSettings, peer: DiskImage<raft::HardState>) -> Result<(), StoreError> {
        Self::new(settings.clone()).repair_from(peer)
    }

    /// Like [`Self::repair`], for an intact store that has lost part of the log that ended at `acknowledged`.
    pub(crate) fn refill(
        settings: &DiskSettings,
        acknowledged: LogBase,
        peer: DiskImage<raft::HardState>,
    ) -> Result<(), StoreError> {
        Self::new(settings.clone()).start(|recovered| recovered.refill_from(&settings.identity, acknowledged, peer))?;
        Ok(())
    }

    fn repair_from(mut self, peer: DiskImage<raft::HardState>) -> Result<(), StoreError> {
        self.start(|recovered| recovered.repair_from(peer)).map(drop)
    }
}

impl Recovered<raft::HardState> {
    /// Replaces an intact log that has lost entries with the peer's, if [`repair`] accepts it.
    fn refill_from(
        &mut self,
        identity: &Identity,
        acknowledged: LogBase,
        peer: DiskImage<raft::HardState>,
    ) -> Result<(), StoreError> {
        let own = self.image.as_ref().map_err(Clone::clone)?;
        self.image = Err(StoreError::Damaged(repair::after_lost_entries(identity, own, acknowledged, &peer.hard)));
        self.repair_from(peer)
    }

    /// Replaces a corrupt log with the peer's, if [`repair`] accepts it.
    fn repair_from(&mut self, peer: DiskImage<raft::HardState>) -> Result<(), StoreError> {
        if let Err(StoreError::Damaged(damage)) = &self.image {
            self.image = Ok(repair(damage, peer)?);
            self.rewrite_from = LogIndex::ZERO;
            self.end.position.snapshot = None;
        }
        Ok(())
    }
}

impl<H: StorableState> Store<H> for DiskStore<H> {
    fn open(&mut self) -> Result<DiskImage<H>, StoreError> {
        let image = self.start(|_| Ok(()))?;
        self.start_maintenance()?;
        Ok(image)
    }

    fn write(&mut self, batch: &[Write<H>]) -> Result<(), StoreError> {
        let OpenLog { log, maintenance, .. } = self.open.as_mut().ok_or_else(not_open_error)?;
        let files = log.files.clone();
        self.disk.write_with_faults(|| files.run_unless_failed(|| log.write(batch)))?;
        if let Some(maintenance) = maintenance
            && log.needs_maintenance
        {
            log.needs_maintenance = false;
            maintenance.thread().unpark();
        }
        Ok(())
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        let files = &self.open_log()?.log.files;
        // Any admitted command that has not been written by now was rejected later on.
        files.set_reservation(|reservation| reservation.admitted_bytes = 0);
        files.record_synced()
    }

    fn set_format(&mut self, level: u8) -> Result<(), StoreError> {
        let known = self.settings.newest_format();
        if level > known {
            return Err(StoreError::NewerFormat { found: level, known });
        }
        let files = &self.open_log()?.log.files;
        let mut slots = lock(&files.slots);
        files.run_unless_failed(|| {
            if level > slots.superblock.format {
                slots.superblock.format = level;
                files.retry_while_full(|| slots.write_both())?;
                files.gauges.format.store(level, Relaxed);
            }
            Ok(())
        })
    }

    fn disk(&self) -> Disk {
        self.disk.clone()
    }
}

impl<H> Drop for OpenLog<H> {
    fn drop(&mut self) {
        self.log.files.is_closed.store(true, Relaxed);
        self.log.files.with_account(|account| account.close(self.log.files.store_id));
        if let Some(maintenance) = self.maintenance.take() {
            maintenance.thread().unpark();
            let _ = maintenance.join();
        }
    }
}

/// Whether `dir` exists and contains a store.
pub(crate) fn holds_store(dir: &std::path::Path) -> bool {
    let directory = RealDirectory { path: dir.into() };
    directory.list().is_ok_and(|listing| contains_store(&listing))
}

fn is_data_file(name: &str) -> bool {
    name.starts_with(SEGMENT_PREFIX) || name.starts_with(SNAPSHOT_PREFIX)
}

/// Whether the directory contains a store. Data files without slots count as a corrupt store, unless an interrupted
/// `init` left them.
fn contains_store(listing: &[(String, u64)]) -> bool {
    let has_slots = listing.iter().any(|(name, _)| name == SLOTS_FILE);
    let has_data = listing.iter().any(|(name, _)| is_data_file(name));
    let is_unfinished = listing.iter().any(|(name, _)| name == UNFINISHED_SLOTS_FILE);
    has_slots || (has_data && !is_unfinished)
}

fn generate_secret() -> Result<u64, StoreError> {
    getrandom::u64().map_err(|error| StoreError::Io(format!("generating a secret: {error}")))
}

fn not_open_error() -> StoreError {
    StoreError::Io("the store is not open".into())
}

/// Classifies an I/O error. A failed sync is never `Full`, because it leaves the file's contents unknown.
fn io_error(operation: &str, target: &str, error: &io::Error) -> StoreError {
    let text = format!("{operation} {target}: {error}");
    if is_disk_full(error) && operation != SYNCING { StoreError::Full(text) } else { StoreError::Io(text) }
}

fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Adds the failed operation and its target to an I/O error.
trait IoContext<T> {
    fn context(self, operation: &str, target: &str) -> Result<T, StoreError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn context(self, operation: &str, target: &str) -> Result<T, StoreError> {
        self.map_err(|error| io_error(operation, target, &error))
    }
}
