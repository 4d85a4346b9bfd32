//! The on-disk format of the log.
//!
//! A frame holds one batch of writes and is atomic. It starts on a block boundary and is padded to a whole number of
//! blocks, so a torn write cannot corrupt an earlier frame.
//!
//! ```text
//! length of the body (8) | CRC32C of the body (4) | CRC32C of these 12 bytes (4) | body (postcard) | zeros
//! ```

use std::sync::Arc;

use quorumscope_core::entry::Entries;
use quorumscope_core::snapshot::{LogBase, SnapshotMeta};
use quorumscope_core::types::Incarnation;
use serde::{Deserialize, Serialize};

use super::directory::BLOCK_BYTES;
use crate::storage::store::StoreError;

const HEADER_BYTES: usize = 16;

/// The offsets of the checksums in the header, which starts with the length of the body.
const BODY_CHECKSUM_OFFSET: usize = 8;
const HEADER_CHECKSUM_OFFSET: usize = 12;

/// One batch of writes and the resulting log position.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Frame<H> {
    /// The last frame that this one depends on. A start frame (the first after a restart) names an earlier one if it
    /// rewrites the frames in between.
    pub(super) depends_on: u64,
    pub(super) position: Position,
    /// The full hard state after this frame. Present in a segment's first frame, in every Raft frame, and in a start
    /// frame that rewrites earlier data.
    pub(super) hard: Option<H>,
    /// Incremental hard state updates, used if `hard` is `None`.
    pub(super) changes: Vec<H>,
    /// Each entry overwrites the log from its index onward.
    pub(super) entries: Entries,
}

/// Log metadata repeated in every frame. `last` is the end of the log, which is how truncations are recorded.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Position {
    /// The frame number, starting at 1 and strictly increasing.
    pub(super) frame_number: u64,
    pub(super) incarnation: Incarnation,
    pub(super) base: LogBase,
    pub(super) last: LogBase,
    pub(super) snapshot: Option<Arc<(SnapshotMeta, SnapshotFile)>>,
    /// The segment that takes the next frame. If that file is missing or shorter, later frames may be lost.
    pub(super) next_segment: SegmentFile,
    /// Whether the latest Raft membership has another node, which could repair the store.
    pub(super) has_peers: bool,
}

impl Position {
    /// The number of the current snapshot's file.
    pub(super) fn snapshot_number(&self) -> Option<u64> {
        self.snapshot.as_deref().map(|(_, file)| file.number)
    }
}

/// A segment whose name and length were durable before the frame that names it was written.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct SegmentFile {
    pub(super) number: u64,
    /// The minimum file size in bytes.
    pub(super) length: u64,
}

/// Identifies and describes a snapshot file.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct SnapshotFile {
    pub(super) number: u64,
    /// The file size in bytes.
    pub(super) stored_bytes: u64,
    /// The uncompressed size in bytes.
    pub(super) length: u64,
    /// CRC32C of the file.
    pub(super) checksum: u32,
    /// Whether the file is LZ4-compressed, which the oldest format does not allow.
    pub(super) is_compressed: bool,
}

/// The initial value of both checksums in a frame.
#[derive(Clone, Copy, Debug)]
pub(super) struct ChecksumSeed(u32);

impl ChecksumSeed {
    /// The fixed seed for the slots. They store the secret, so their checksums cannot depend on it.
    pub(super) const FOR_SLOTS: Self = Self(0x5153_4C54);

    /// The segment number invalidates stale frames in a recycled file. The secret prevents a client's value from being
    /// mistaken for a frame.
    pub(super) fn new(secret: u64, segment: u64) -> Self {
        let secret_checksum = crc32c::crc32c(&secret.to_le_bytes());
        Self(crc32c::crc32c_append(secret_checksum, &segment.to_le_bytes()))
    }

    fn checksum(self, bytes: &[u8]) -> [u8; 4] {
        crc32c::crc32c_append(self.0, bytes).to_le_bytes()
    }

    /// Encodes `body` as a frame padded to whole blocks, reusing the allocation of `buffer`.
    pub(super) fn encode_frame(self, body: &impl Serialize, mut buffer: Vec<u8>) -> Result<Vec<u8>, StoreError> {
        buffer.clear();
        buffer.resize(HEADER_BYTES, 0);
        let mut buffer =
            postcard::to_io(body, buffer).map_err(|error| StoreError::Io(format!("encoding a write: {error}")))?;

        let (header, body) = buffer.split_at_mut(HEADER_BYTES);
        header[..BODY_CHECKSUM_OFFSET].copy_from_slice(&(body.len() as u64).to_le_bytes());
        header[BODY_CHECKSUM_OFFSET..HEADER_CHECKSUM_OFFSET].copy_from_slice(&self.checksum(body));
        let header_checksum = self.checksum(&header[..HEADER_CHECKSUM_OFFSET]);
        header[HEADER_CHECKSUM_OFFSET..].copy_from_slice(&header_checksum);

        let padding = buffer.len().next_multiple_of(BLOCK_BYTES) - buffer.len();
        buffer.extend_from_slice(&[0; BLOCK_BYTES][..padding]);
        Ok(buffer)
    }

    /// Returns the body and padded length of the frame at the start of `bytes`, if both checksums match.
    pub(super) fn decode_frame(self, bytes: &[u8]) -> Option<(&[u8], usize)> {
        let (header, after_header) = bytes.split_first_chunk::<HEADER_BYTES>()?;
        let body_length = usize::try_from(u64::from_le_bytes(*header.first_chunk()?)).ok()?;
        if body_length == 0 || header[HEADER_CHECKSUM_OFFSET..] != self.checksum(&header[..HEADER_CHECKSUM_OFFSET]) {
            return None;
        }
        let body = after_header.get(..body_length)?;
        if header[BODY_CHECKSUM_OFFSET..HEADER_CHECKSUM_OFFSET] != self.checksum(body) {
            return None;
        }
        Some((body, (HEADER_BYTES + body_length).next_multiple_of(BLOCK_BYTES)))
    }
}
