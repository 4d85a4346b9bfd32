//! The file `slots`: whose store this is, and how far its log is known to be synced.
//!
//! The file has two blocks with the same kind of content. A write goes to one block while the other is durable, so a
//! power cut leaves at least one. The file proves a log's length from outside the log: one bad region cannot take both.

use quorumscope_core::membership::Membership;
use serde::{Deserialize, Serialize};

use super::folder::{BLOCK, File, Folder};
use super::frame::Seed;
use super::{DiskSettings, Doing, Identity, SYNCING};
use crate::storage::store::StoreError;

pub(super) const SLOTS: &str = "slots";
/// The name of the file until `init` has finished.
pub(super) const UNFINISHED: &str = "slots.tmp";

/// The first byte has this bit if the store has a shared log. A release that would not read that log refuses the byte.
const SHARES: u8 = 0x80;

/// The content of one slot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Label {
    /// The first byte in every format, so that an old release can refuse a new folder.
    pub(super) format: u8,
    /// The slot with the higher count is the newer one.
    pub(super) count: u64,
    /// The number of a frame that was synced.
    pub(super) synced: u64,
    pub(super) retired: bool,
    pub(super) secret: u64,
    pub(super) identity: Identity,
    /// The members that the cluster began with.
    pub(super) members: Membership,
    /// Whether a shared log may hold the end of this store's log. On disk it is a bit of `format`.
    #[serde(skip)]
    pub(super) shares: bool,
}

/// The open file.
pub(super) struct Slots {
    file: Box<dyn File>,
    pub(super) label: Label,
    /// The slot of the next write.
    next: usize,
}

impl Slots {
    /// Writes both slots under the name [`UNFINISHED`].
    pub(super) fn create(folder: &dyn Folder, label: Label) -> Result<Self, StoreError> {
        let mut slots = Self { file: folder.open(UNFINISHED, true).doing("creating", UNFINISHED)?, label, next: 0 };
        slots.write_both()?;
        Ok(slots)
    }

    /// Reads the newer slot, and checks that the store belongs to this node and release.
    pub(super) fn read(folder: &dyn Folder, settings: &DiskSettings) -> Result<Self, StoreError> {
        let file = folder.open(SLOTS, false).doing("opening", SLOTS)?;
        let (mut labels, mut unreadable) = (Vec::new(), Ok(()));
        for slot in 0..2 {
            let mut block = [0; BLOCK];
            if let Err(error) = file.read((slot * BLOCK) as u64, &mut block) {
                unreadable = Err(error);
            } else if let Some((body @ [first, ..], _)) = Seed::SLOTS.unseal(&block) {
                let (format, shares) = (first & !SHARES, first & SHARES != 0);
                if format > settings.newest() {
                    return Err(StoreError::NewerFormat { found: format, known: settings.newest() });
                }
                labels
                    .extend(postcard::from_bytes::<Label>(body).map(|label| (slot, Label { format, shares, ..label })));
            }
        }
        let both = labels.len() == 2;
        let Some((slot, label)) = labels.into_iter().max_by_key(|(_, label)| label.count) else {
            unreadable.doing("reading", SLOTS)?;
            return Err(StoreError::Unusable("both slots are damaged".into()));
        };
        if label.identity != settings.identity {
            return Err(StoreError::Foreign(label.identity.unlike(&settings.identity)));
        }
        // The newer of two good slots may be in the page cache only. The older one is durable, so it is written last.
        Ok(Self { file, label, next: if both { slot } else { 1 - slot } })
    }

    /// Makes the label durable in one slot.
    pub(super) fn write(&mut self) -> Result<(), StoreError> {
        self.label.count += 1;
        let format = self.label.format | if self.label.shares { SHARES } else { 0 };
        let block = Seed::SLOTS.seal(&Label { format, ..self.label.clone() }, Vec::new())?;
        if block.len() > BLOCK {
            return Err(StoreError::Io("the first members do not fit into a slot; begin with fewer members".into()));
        }
        self.file.write((self.next * BLOCK) as u64, &block).doing("writing", SLOTS)?;
        self.file.sync().doing(SYNCING, SLOTS)?;
        self.next = 1 - self.next;
        Ok(())
    }

    /// Makes the label durable in both slots, so that damage to one cannot take it back.
    pub(super) fn write_both(&mut self) -> Result<(), StoreError> {
        self.write()?;
        self.write()
    }
}
