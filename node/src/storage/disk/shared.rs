//! How do the groups of a node share one sync?
//!
//! They append to one *shared log*, which is an ordinary store beside theirs. Each of its entries holds *records*: new
//! entries of one group, and the last frame of that group's own store. The group's next frame repeats all these
//! entries. So a record counts exactly while the frame that it names is the last one.
//!
//! A start puts the records that count into the group's start frame. `router` decides which writes come here.

use std::sync::Arc;

use quorumscope_core::entry::{Entries, Entry};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::storage::{self, DiskImage, Write};
use quorumscope_core::types::{Incarnation, LogIndex, Ticket};
use serde::{Deserialize, Serialize};

use super::recover::Recovered;
use super::{DiskSettings, DiskStore, Identity};
use crate::storage::store::StoreError;

/// The shared log's folder, beside those of the groups.
const FOLDER: &str = "shared";

/// The groups copy their entries out of the shared log after each segment. A small one keeps that pause short.
const SEGMENT_BYTES: u64 = 4 << 20;

/// The last frame of a group's own store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    /// The store's secret. Each formatting draws a new one, so no record of a former store counts.
    pub(crate) store: u64,
    pub(crate) frame: u64,
}

/// Entries that continue a group's log after this frame and after the earlier records that name it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) after: Mark,
    pub(crate) entries: Entries,
}

/// An open store, and what it holds.
pub type Opened = (DiskStore<HardState>, DiskImage<HardState>);

/// The log that all groups of a node append to. `Groups::new` takes it.
pub struct SharedLog {
    pub(crate) store: DiskStore<HardState>,
    /// Its last entry at this start. No group needs that one, or an earlier one.
    pub(crate) last: LogIndex,
}

impl SharedLog {
    /// Opens the stores of all groups of a node, and their shared log. The first start makes that log.
    ///
    /// The stores are subfolders of one folder. From now on they open only together, and only in this way.
    ///
    /// # Errors
    /// As [`Store::open`](crate::Store::open), for any of the stores. [`StoreError::NotFormatted`] without a store.
    pub fn open(groups: impl IntoIterator<Item = DiskSettings>) -> Result<(Self, Vec<Opened>), StoreError> {
        let stores: Vec<_> = groups.into_iter().map(DiskStore::new).collect();
        let first = &stores.first().ok_or(StoreError::NotFormatted)?.settings;
        let log = DiskStore::new(DiskSettings {
            folder: first.folder.with_file_name(FOLDER),
            identity: Identity { protocol: "shared log".into(), ..first.identity.clone() },
            segment_bytes: first.segment_bytes.min(SEGMENT_BYTES),
            // It needs no later format, so `max_format` never refuses it.
            max_format: 1,
            ..*first
        });
        let (mut log, mut groups) = Self::start(log, stores, super::draw_secret()?)?;
        log.store.start_keeper()?;
        groups.iter_mut().try_for_each(|(store, _)| store.start_keeper())?;
        if let Some((first, _)) = groups.first() {
            first.disk.count_too(&log.store.disk);
        }
        Ok((log, groups))
    }

    /// The groups leave the log after it has grown by this much.
    pub(crate) fn round_bytes(&self) -> u64 {
        self.store.settings.segment_bytes
    }

    /// The shared log starts first. So its last frame is durable before a group relies on it.
    pub(super) fn start(
        mut log: DiskStore<HardState>,
        mut stores: Vec<DiskStore<HardState>>,
        secret: u64,
    ) -> Result<(Self, Vec<Opened>), StoreError> {
        let (mut secrets, mut is_needed) = (Vec::new(), false);
        for store in &mut stores {
            store.shares = true;
            let (_lock, listing) = store.lock()?;
            let label = store.slots(&listing)?.label;
            is_needed |= label.shares;
            secrets.push(label.secret);
        }
        let image = match log.start(|_| Ok(())) {
            Err(StoreError::NotFormatted) if is_needed => {
                return Err(StoreError::Unusable(format!("the folder `{FOLDER}` is missing or empty")));
            }
            Err(StoreError::NotFormatted) => {
                let Identity { cluster, node, .. } = log.settings.identity;
                log.format(&DiskImage::formatted(cluster, node, Membership::of(vec![node])), secret)?;
                log.start(|_| Ok(()))?
            }
            image => image?,
        };
        let records = records(&image)?;
        let start = |(mut store, secret): (DiskStore<HardState>, u64)| {
            let own = records.iter().filter(|record| record.after.store == secret);
            store.start(|found| take_in(found, own)).map(|image| (store, image))
        };
        let groups = stores.into_iter().zip(secrets).map(start).collect::<Result<_, _>>()?;
        Ok((Self { store: log, last: image.last_index() }, groups))
    }
}

fn records(image: &DiskImage<HardState>) -> Result<Vec<Record>, StoreError> {
    let decode = |entry: &Arc<Entry>| postcard::from_bytes::<Vec<Record>>(&entry.payload);
    let decoded = image.log.iter().map(decode).collect::<Result<Vec<_>, _>>();
    let unknown = |_| StoreError::Unusable(format!("the folder `{FOLDER}` holds a record of an unknown kind"));
    Ok(decoded.map_err(unknown)?.into_iter().flatten().collect())
}

/// Appends the records that count, so that the start frame holds their entries.
fn take_in<'a>(found: &mut Recovered<HardState>, records: impl Iterator<Item = &'a Record>) -> Result<(), StoreError> {
    let Ok(image) = &mut found.image else { return Ok(()) };
    let last = found.end.position.number;
    for Record { after, entries } in records {
        if after.frame > last {
            return Err(StoreError::LostTail { found: last, synced: after.frame });
        }
        if let Some(first) = entries.first().filter(|_| after.frame == last) {
            found.repeat.0 = found.repeat.0.min(first.index);
            let ticket = Ticket { incarnation: Incarnation(0), sequence: 0 };
            storage::change_log(&mut image.base, &mut image.log, &append(ticket, entries.clone()))?;
        }
    }
    Ok(())
}

/// A write that only appends.
pub(crate) fn append(ticket: Ticket, append: Entries) -> Write<HardState> {
    Write { ticket, hard: None, truncate: None, append, snapshot: None, compact: None }
}
