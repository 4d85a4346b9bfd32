//! A log shared by all groups of a node, so that one sync covers them all.
//!
//! The *shared log* is an ordinary store next to the groups' stores. Each of its entries holds *records*. A record
//! contains new entries of one group and the number of the last frame in that group's own store. The group's next frame
//! includes all those entries, so a record is live exactly as long as the frame that it names is the last one.
//!
//! On startup, live records are copied into the group's start frame. `router` decides which writes use the shared log.

use quorumscope_core::entry::Entries;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::{self, DiskImage, Write};
use quorumscope_core::types::{Incarnation, LogIndex, WriteId};
use serde::{Deserialize, Serialize};

use super::recover::Recovered;
use super::{DiskSettings, DiskStore, Identity};
use crate::storage::store::StoreError;

/// The shared log's directory, a sibling of the groups' directories.
const SHARED_DIR: &str = "shared";

/// Groups copy their entries out of the shared log after each segment. Small segments keep that pause short.
const MAX_SEGMENT_BYTES: u64 = 4 << 20;

/// The last frame of a group's own store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FrameMark {
    /// The store's secret. It changes with each formatting, which invalidates the records of a previous store.
    pub(crate) store_secret: u64,
    pub(crate) frame: u64,
}

/// Entries that continue a group's log after frame `after` and after any earlier records for the same frame.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) after: FrameMark,
    pub(crate) entries: Entries,
}

/// An open store and its recovered contents.
pub type OpenedStore = (DiskStore<HardState>, DiskImage<HardState>);

/// An error opening the stores of a node's groups.
#[derive(Debug)]
pub struct OpenError {
    /// The position of the group whose store could not be recovered. `None` for all other errors.
    pub group: Option<usize>,
    /// The cause.
    pub error: StoreError,
}

impl From<StoreError> for OpenError {
    fn from(error: StoreError) -> Self {
        Self { group: None, error }
    }
}

/// The log shared by all groups of a node.
pub struct SharedLog {
    pub(crate) store: DiskStore<HardState>,
    /// The last index at startup. No group needs any entry up to this index.
    pub(crate) last_index: LogIndex,
}

impl SharedLog {
    /// Opens the stores of all of a node's groups and their shared log, which is created on first use.
    ///
    /// The stores must be subdirectories of one directory. From then on they can only be opened
    /// together, with this function.
    ///
    /// # Errors
    /// As for [`Store::open`](crate::storage::store::Store::open), for any of the stores.
    /// [`StoreError::NotFormatted`] if `groups` is empty.
    pub fn open(groups: &[DiskSettings]) -> Result<(Self, Vec<OpenedStore>), OpenError> {
        let stores = groups.iter().cloned().map(DiskStore::new).collect();
        let (mut log, mut groups) = Self::start(new_log_store(groups)?, stores, super::generate_secret()?)?;
        log.store.start_maintenance()?;
        for (store, _) in &mut groups {
            store.start_maintenance()?;
        }
        if let Some((first, _)) = groups.first() {
            first.disk.include_stats(&log.store.disk);
        }
        Ok((log, groups))
    }

    /// Repairs the corrupt store of the group at `position` from a peer's image, as [`DiskStore::repair`] does.
    ///
    /// # Errors
    /// [`StoreError::RepairRejected`] if the image is not safe to use. Otherwise as for [`Self::open`].
    pub fn repair(groups: &[DiskSettings], position: usize, peer: DiskImage<HardState>) -> Result<(), StoreError> {
        let store = DiskStore::new(groups.get(position).ok_or(StoreError::NotFormatted)?.clone());
        Self::repair_store(new_log_store(groups)?, store, peer)
    }

    /// Like [`Self::repair`], for an intact store that has lost part of the log that ended at `acknowledged`.
    pub(crate) fn refill(
        groups: &[DiskSettings],
        position: usize,
        acknowledged: LogBase,
        peer: DiskImage<HardState>,
    ) -> Result<(), StoreError> {
        let settings = groups.get(position).ok_or(StoreError::NotFormatted)?;
        let mut store = DiskStore::new(settings.clone());
        let mut log = new_log_store(groups)?;
        let records = records_of(&mut store, &mut log)?;
        store.start(|recovered| {
            merge_records(recovered, records.iter())?;
            recovered.refill_from(&settings.identity, acknowledged, peer)
        })?;
        Ok(())
    }

    /// The group may have acknowledged entries that are only in the shared log, so the image must cover those too.
    pub(super) fn repair_store(
        mut log: DiskStore<HardState>,
        mut store: DiskStore<HardState>,
        peer: DiskImage<HardState>,
    ) -> Result<(), StoreError> {
        let group_records = records_of(&mut store, &mut log)?;
        store.start(|recovered| {
            let Err(StoreError::Damaged(damage)) = &mut recovered.image else {
                return merge_records(recovered, group_records.iter());
            };
            let last_frame = recovered.end.position.frame_number;
            for Record { after, entries } in &group_records {
                if after.frame > last_frame {
                    return Err(StoreError::LostTail { found: last_frame, synced: after.frame });
                }
                if after.frame == last_frame
                    && let Some(last) = entries.iter().last()
                {
                    damage.last = LogBase { index: last.index, term: last.term };
                }
            }
            recovered.repair_from(peer)
        })?;
        Ok(())
    }

    /// The size of one round: groups copy their entries out each time the shared log has grown by this much.
    pub(crate) fn round_bytes(&self) -> u64 {
        self.store.settings.segment_bytes
    }

    /// Starts the shared log first, so that its last frame is durable before any group relies on it.
    pub(super) fn start(
        mut log: DiskStore<HardState>,
        mut stores: Vec<DiskStore<HardState>>,
        secret: u64,
    ) -> Result<(Self, Vec<OpenedStore>), OpenError> {
        let mut secrets = Vec::new();
        let mut must_exist = false;
        for store in &mut stores {
            store.is_shared = true;
            let (_lock, listing) = store.lock_and_list()?;
            let superblock = store.read_slots(&listing)?.superblock;
            must_exist |= superblock.uses_shared_log;
            secrets.push(superblock.secret);
        }

        let image = match log.start(|_| Ok(())) {
            Err(StoreError::NotFormatted) if must_exist => {
                return Err(StoreError::Unusable(format!("the directory `{SHARED_DIR}` is missing or empty")).into());
            }
            Err(StoreError::NotFormatted) => {
                let Identity { cluster, node, .. } = log.settings.identity;
                log.format(&DiskImage::formatted(cluster, node, Membership::from_voters(vec![node])), secret)?;
                log.start(|_| Ok(()))?
            }
            image => image?,
        };

        let records = decode_records(&image)?;
        let mut groups = Vec::new();
        for (position, (mut store, secret)) in stores.into_iter().zip(secrets).enumerate() {
            let group_records = records.iter().filter(|record| record.after.store_secret == secret);
            match store.start(|recovered| merge_records(recovered, group_records)) {
                Ok(group_image) => groups.push((store, group_image)),
                Err(error) => return Err(OpenError { group: Some(position), error }),
            }
        }
        Ok((Self { store: log, last_index: image.last_index() }, groups))
    }
}

/// Creates the shared log's store, beside the first group's.
fn new_log_store(groups: &[DiskSettings]) -> Result<DiskStore<HardState>, StoreError> {
    let first = groups.first().ok_or(StoreError::NotFormatted)?;
    Ok(DiskStore::new(DiskSettings {
        dir: first.dir.with_file_name(SHARED_DIR),
        identity: Identity { protocol: "shared log".into(), ..first.identity.clone() },
        segment_bytes: first.segment_bytes.min(MAX_SEGMENT_BYTES),
        // The shared log needs no newer format, so it opens under any `max_format`.
        max_format: super::OLDEST_FORMAT,
        ..*first
    }))
}

/// Starts the shared log, and returns the records of `store`, which is not open yet.
fn records_of(store: &mut DiskStore<HardState>, log: &mut DiskStore<HardState>) -> Result<Vec<Record>, StoreError> {
    store.is_shared = true;
    let secret = {
        let (_lock, listing) = store.lock_and_list()?;
        store.read_slots(&listing)?.superblock.secret
    };
    let mut records = decode_records(&log.start(|_| Ok(()))?)?;
    records.retain(|record| record.after.store_secret == secret);
    Ok(records)
}

fn decode_records(image: &DiskImage<HardState>) -> Result<Vec<Record>, StoreError> {
    let mut records = Vec::new();
    for entry in &image.log {
        let Ok(entry_records) = postcard::from_bytes::<Vec<Record>>(&entry.payload) else {
            return Err(StoreError::Unusable(format!(
                "the directory `{SHARED_DIR}` contains a record of an unknown kind"
            )));
        };
        records.extend(entry_records);
    }
    Ok(records)
}

/// Appends the live records to the recovered log, so that the start frame includes their entries.
fn merge_records<'a>(
    recovered: &mut Recovered<HardState>,
    records: impl Iterator<Item = &'a Record>,
) -> Result<(), StoreError> {
    let Ok(image) = &mut recovered.image else { return Ok(()) };
    let last_frame = recovered.end.position.frame_number;
    for Record { after, entries } in records {
        if after.frame > last_frame {
            return Err(StoreError::LostTail { found: last_frame, synced: after.frame });
        }
        if after.frame == last_frame
            && let Some(first) = entries.first()
        {
            recovered.rewrite_from = recovered.rewrite_from.min(first.index);
            let write_id = WriteId { incarnation: Incarnation(0), sequence: 0 };
            storage::apply_to_log(&mut image.base, &mut image.log, &append_only_write(write_id, entries.clone()))?;
        }
    }
    Ok(())
}

/// Builds a write that only appends entries.
pub(crate) fn append_only_write(write_id: WriteId, entries: Entries) -> Write<HardState> {
    Write { write_id, hard: None, truncate: None, append: entries, snapshot: None, compact: None }
}
