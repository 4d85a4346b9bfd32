//! The `slots` file: the store's identity and the last frame known to be synced.
//!
//! The file has two blocks, or slots, with the same layout. Only one is written at a time, so at least one survives a
//! power loss. Recording the log's length outside the log means that one bad disk region cannot destroy both.

use std::io::ErrorKind;

use quorumscope_core::membership::Membership;
use serde::{Deserialize, Serialize};

use super::directory::{BLOCK, Directory, File};
use super::frame::Seed;
use super::{DiskSettings, Identity, IoContext, OLDEST_FORMAT, SYNCING};
use crate::storage::store::StoreError;

pub(super) const SLOTS: &str = "slots";
/// The file's name until `init` has finished.
pub(super) const UNFINISHED: &str = "slots.tmp";

/// Set in the format byte if the store uses a shared log.
const SHARED_FLAG: u8 = 0x80;

/// The contents of one slot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SlotData {
    /// The format version. It is the first byte in every format, so that any release can reject a store that it
    /// cannot read.
    pub(super) format: u8,
    /// The slot with the higher count is the newer one.
    pub(super) count: u64,
    /// The number of a frame that was synced.
    pub(super) synced: u64,
    pub(super) retired: bool,
    pub(super) secret: u64,
    pub(super) identity: Identity,
    /// The cluster's initial membership.
    pub(super) members: Membership,
    /// Whether a shared log may hold the tail of this store's log. Stored on disk as a bit of `format`.
    #[serde(skip)]
    pub(super) shares: bool,
}

/// The open `slots` file.
pub(super) struct Slots {
    file: Box<dyn File>,
    pub(super) label: SlotData,
    /// The slot to write next.
    next: usize,
}

impl Slots {
    /// Writes both slots under the name [`UNFINISHED`].
    pub(super) fn create(dir: &dyn Directory, label: SlotData) -> Result<Self, StoreError> {
        let mut slots = Self { file: dir.open(UNFINISHED, true).context("creating", UNFINISHED)?, label, next: 0 };
        slots.write_both()?;
        Ok(slots)
    }

    /// Reads the newer slot and checks that the store belongs to this node and has a supported format.
    pub(super) fn read(dir: &dyn Directory, settings: &DiskSettings) -> Result<Self, StoreError> {
        let file = dir.open(SLOTS, false).context("opening", SLOTS)?;
        let mut labels = Vec::new();
        let mut read_error = None;
        for slot in 0..2 {
            let mut block = [0; BLOCK];
            if let Err(error) = file.read((slot * BLOCK) as u64, &mut block) {
                // A truncated file is damaged, and another attempt would not help.
                if error.kind() != ErrorKind::UnexpectedEof {
                    read_error = Some(error);
                }
            } else if let Some((body @ [first, ..], _)) = Seed::SLOTS.unseal(&block) {
                let format = first & !SHARED_FLAG;
                let shares = first & SHARED_FLAG != 0;
                if format < OLDEST_FORMAT {
                    return Err(StoreError::OlderFormat { found: format, oldest: OLDEST_FORMAT });
                }
                if format > settings.newest() {
                    return Err(StoreError::NewerFormat { found: format, known: settings.newest() });
                }
                if let Ok(label) = postcard::from_bytes::<SlotData>(body) {
                    labels.push((slot, SlotData { format, shares, ..label }));
                }
            }
        }

        let are_both_valid = labels.len() == 2;
        let Some((slot, label)) = labels.into_iter().max_by_key(|(_, label)| label.count) else {
            if let Some(error) = read_error {
                return Err(error).context("reading", SLOTS);
            }
            return Err(StoreError::Unusable("both slots are damaged".into()));
        };
        if label.identity != settings.identity {
            return Err(StoreError::Foreign(label.identity.mismatch(&settings.identity)));
        }
        // If both slots are valid, the newer one may be only in the page cache. The older is
        // durable, so overwrite it last.
        Ok(Self { file, label, next: if are_both_valid { slot } else { 1 - slot } })
    }

    /// Makes the label durable in one slot.
    pub(super) fn write(&mut self) -> Result<(), StoreError> {
        self.label.count += 1;
        let format = if self.label.shares { self.label.format | SHARED_FLAG } else { self.label.format };
        let block = Seed::SLOTS.seal(&SlotData { format, ..self.label.clone() }, Vec::new())?;
        if block.len() > BLOCK {
            return Err(StoreError::Io(
                "the initial membership does not fit in a slot; start with fewer members".into(),
            ));
        }
        self.file.write((self.next * BLOCK) as u64, &block).context("writing", SLOTS)?;
        self.file.sync().context(SYNCING, SLOTS)?;
        self.next = 1 - self.next;
        Ok(())
    }

    /// Makes the label durable in both slots, so that corruption of one cannot roll it back.
    pub(super) fn write_both(&mut self) -> Result<(), StoreError> {
        self.write()?;
        self.write()
    }
}
