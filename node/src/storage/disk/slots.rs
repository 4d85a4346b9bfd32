//! The `slots` file: the store's identity and the last frame known to be synced.
//!
//! The file has two blocks, or slots, with the same layout. Only one is written at a time, so at least one survives a
//! power loss. Recording the log's length outside the log means that one bad disk region cannot destroy both.

use std::io::ErrorKind;

use quorumscope_core::membership::Membership;
use serde::{Deserialize, Serialize};

use super::directory::{BLOCK_BYTES, Directory, File};
use super::frame::ChecksumSeed;
use super::{DiskSettings, Identity, IoContext, OLDEST_FORMAT, SYNCING};
use crate::storage::store::StoreError;

pub(super) const SLOTS_FILE: &str = "slots";
/// The file's name until `init` has finished.
pub(super) const UNFINISHED_SLOTS_FILE: &str = "slots.tmp";

const SLOT_COUNT: usize = 2;

/// Set in the format byte if the store uses a shared log.
const SHARED_FLAG: u8 = 0x80;

/// The contents of one slot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Superblock {
    /// The format version. It is the first byte in every format, so that any release can reject a store that it
    /// cannot read.
    pub(super) format: u8,
    /// The slot with the higher generation is the newer one.
    pub(super) generation: u64,
    /// The number of a frame that was synced.
    pub(super) synced_frame: u64,
    pub(super) is_retired: bool,
    pub(super) secret: u64,
    pub(super) identity: Identity,
    /// The cluster's initial membership.
    pub(super) members: Membership,
    /// Whether a shared log may hold the tail of this store's log. Stored on disk as a bit of `format`.
    #[serde(skip)]
    pub(super) uses_shared_log: bool,
}

/// The open `slots` file.
pub(super) struct Slots {
    file: Box<dyn File>,
    pub(super) superblock: Superblock,
    /// The slot to write next.
    next_slot: usize,
}

impl Slots {
    /// Writes both slots under the name [`UNFINISHED_SLOTS_FILE`].
    pub(super) fn create(dir: &dyn Directory, superblock: Superblock) -> Result<Self, StoreError> {
        let file = dir.open(UNFINISHED_SLOTS_FILE, true).context("creating", UNFINISHED_SLOTS_FILE)?;
        let mut slots = Self { file, superblock, next_slot: 0 };
        slots.write_both()?;
        Ok(slots)
    }

    /// Reads the newer slot and checks that the store belongs to this node and has a supported format.
    pub(super) fn read(dir: &dyn Directory, settings: &DiskSettings) -> Result<Self, StoreError> {
        let file = dir.open(SLOTS_FILE, false).context("opening", SLOTS_FILE)?;
        let mut valid_slots = Vec::new();
        let mut read_error = None;
        for slot in 0..SLOT_COUNT {
            let mut block = [0; BLOCK_BYTES];
            if let Err(error) = file.read((slot * BLOCK_BYTES) as u64, &mut block) {
                // A truncated file is damaged, and another attempt would not help.
                if error.kind() != ErrorKind::UnexpectedEof {
                    read_error = Some(error);
                }
            } else if let Some((body @ [format_byte, ..], _)) = ChecksumSeed::FOR_SLOTS.decode_frame(&block) {
                let format = format_byte & !SHARED_FLAG;
                let uses_shared_log = format_byte & SHARED_FLAG != 0;
                if format < OLDEST_FORMAT {
                    return Err(StoreError::OlderFormat { found: format, oldest: OLDEST_FORMAT });
                }
                if format > settings.newest_format() {
                    return Err(StoreError::NewerFormat { found: format, known: settings.newest_format() });
                }
                if let Ok(superblock) = postcard::from_bytes::<Superblock>(body) {
                    valid_slots.push((slot, Superblock { format, uses_shared_log, ..superblock }));
                }
            }
        }

        let are_both_valid = valid_slots.len() == SLOT_COUNT;
        let Some((slot, superblock)) = valid_slots.into_iter().max_by_key(|(_, superblock)| superblock.generation)
        else {
            if let Some(error) = read_error {
                return Err(error).context("reading", SLOTS_FILE);
            }
            return Err(StoreError::Unusable("both slots are damaged".into()));
        };
        if superblock.identity != settings.identity {
            return Err(StoreError::Foreign(superblock.identity.describe_mismatch(&settings.identity)));
        }

        // If both slots are valid, the newer one may be only in the page cache. The older is
        // durable, so overwrite it last.
        let next_slot = if are_both_valid { slot } else { 1 - slot };
        Ok(Self { file, superblock, next_slot })
    }

    /// Makes the superblock durable in one slot.
    pub(super) fn write(&mut self) -> Result<(), StoreError> {
        self.superblock.generation += 1;
        let format =
            if self.superblock.uses_shared_log { self.superblock.format | SHARED_FLAG } else { self.superblock.format };
        let block =
            ChecksumSeed::FOR_SLOTS.encode_frame(&Superblock { format, ..self.superblock.clone() }, Vec::new())?;
        if block.len() > BLOCK_BYTES {
            return Err(StoreError::Io(
                "the initial membership does not fit in a slot; start with fewer members".into(),
            ));
        }
        self.file.write((self.next_slot * BLOCK_BYTES) as u64, &block).context("writing", SLOTS_FILE)?;
        self.file.sync().context(SYNCING, SLOTS_FILE)?;
        self.next_slot = 1 - self.next_slot;
        Ok(())
    }

    /// Makes the superblock durable in both slots, so that corruption of one cannot roll it back.
    pub(super) fn write_both(&mut self) -> Result<(), StoreError> {
        self.write()?;
        self.write()
    }
}
