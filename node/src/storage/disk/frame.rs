//! The bytes of the log.
//!
//! A frame is one batch of writes. It starts on a block and is padded to the end of a block, so a torn write cannot
//! spoil an earlier frame. It counts whole or not at all.
//!
//! ```text
//! length of the body (8) | CRC32C of the body (4) | CRC32C of these 12 bytes (4) | body (postcard) | zeros
//! ```

use std::sync::Arc;

use quorumscope_core::entry::Entries;
use quorumscope_core::snapshot::{Base, SnapshotMeta};
use quorumscope_core::types::Incarnation;
use serde::{Deserialize, Serialize};

use super::folder::BLOCK;
use crate::storage::store::StoreError;

const HEADER: usize = 16;

/// One batch, and the state that it leads to.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Frame<H> {
    /// The last frame that this one needs. A start frame names an earlier one if it repeats the frames between.
    pub(super) follows: u64,
    pub(super) position: Position,
    /// The whole hard state after this frame. The first frame of a segment, a start frame and each frame of Raft hold it.
    pub(super) hard: Option<H>,
    /// The partial writes of the hard state, if the frame does not hold the whole.
    pub(super) changes: Vec<H>,
    /// Each entry replaces the log from its index on.
    pub(super) entries: Entries,
}

/// What every frame repeats. The log ends at `last`, which records a truncation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Position {
    /// The frame's number, from 1. It only rises.
    pub(super) number: u64,
    pub(super) incarnation: Incarnation,
    pub(super) base: Base,
    pub(super) last: Base,
    pub(super) snapshot: Option<Arc<(SnapshotMeta, SnapshotFile)>>,
}

/// Names and describes the file of a snapshot.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct SnapshotFile {
    pub(super) number: u64,
    /// The length of the file.
    pub(super) stored: u64,
    /// The length of the snapshot's data.
    pub(super) length: u64,
    /// CRC32C of the file.
    pub(super) checksum: u32,
    /// Format 2 compresses with LZ4.
    pub(super) compressed: bool,
}

/// The start value of both checksums.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seed(u32);

impl Seed {
    /// The slots hold the secret, so their checksums cannot depend on it.
    pub(super) const SLOTS: Self = Self(0x5153_4C54);

    /// The segment's number hides the old frames of a recycled file. The secret hides a frame inside a client's value.
    pub(super) fn new(secret: u64, segment: u64) -> Self {
        Self(crc32c::crc32c_append(crc32c::crc32c(&secret.to_le_bytes()), &segment.to_le_bytes()))
    }

    fn checksum(self, bytes: &[u8]) -> [u8; 4] {
        crc32c::crc32c_append(self.0, bytes).to_le_bytes()
    }

    /// Encodes `body` as whole blocks. It reuses the memory of `buffer`.
    pub(super) fn seal(self, body: &impl Serialize, mut buffer: Vec<u8>) -> Result<Vec<u8>, StoreError> {
        buffer.clear();
        buffer.resize(HEADER, 0);
        let mut buffer =
            postcard::to_io(body, buffer).map_err(|error| StoreError::Io(format!("encoding a write: {error}")))?;
        let (header, body) = buffer.split_at_mut(HEADER);
        header[..8].copy_from_slice(&(body.len() as u64).to_le_bytes());
        header[8..12].copy_from_slice(&self.checksum(body));
        let own = self.checksum(&header[..12]);
        header[12..].copy_from_slice(&own);
        buffer.extend_from_slice(&[0; BLOCK][..buffer.len().next_multiple_of(BLOCK) - buffer.len()]);
        Ok(buffer)
    }

    /// The body at the start of `bytes` and the length of its blocks, if both checksums hold.
    pub(super) fn unseal(self, bytes: &[u8]) -> Option<(&[u8], usize)> {
        let (header, rest) = bytes.split_first_chunk::<HEADER>()?;
        let length = usize::try_from(u64::from_le_bytes(*header.first_chunk()?)).ok()?;
        if length == 0 || header[12..] != self.checksum(&header[..12]) {
            return None;
        }
        let body = rest.get(..length).filter(|body| header[8..12] == self.checksum(body))?;
        Some((body, (HEADER + length).next_multiple_of(BLOCK)))
    }
}
