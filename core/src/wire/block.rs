//! The blocks in which a relay stores records, and sends them to viewers.
//!
//! A block holds consecutive records in postcard encoding, compressed with LZ4. The relay compresses it once for all
//! viewers, and sends it in pieces, so that a large record enlarges no viewer's buffer.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{MAX_FRAME_BYTES, WireError};
use crate::record::Record;
use crate::types::{RecordId, Time};

/// The largest block that a reader accepts, before and after compression. A relay ends a block long before this size,
/// but its last record may fill a frame.
const MAX_BLOCK_BYTES: usize = 2 * MAX_FRAME_BYTES;

/// A part of a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockPiece {
    /// The `Gap` record that this block helps to fill, or `None` if the block continues the present. The pieces of these
    /// two kinds may alternate.
    pub gap: Option<RecordId>,
    /// In a block's last piece, the position in the relay's stream that follows the block.
    pub next_position: Option<u64>,
    /// The relay's time.
    pub sent: Time,
    /// The next bytes of the block.
    pub bytes: Bytes,
}

/// Collects the records of a block.
#[derive(Debug, Default)]
pub struct BlockWriter {
    encoded: Vec<u8>,
}

impl BlockWriter {
    /// Appends a record.
    pub fn push(&mut self, record: &Record) {
        let encoded = core::mem::take(&mut self.encoded);
        self.encoded = postcard::to_extend(record, encoded).expect("encoding into a Vec cannot fail");
    }

    /// The size of the records so far, before compression.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.encoded.len()
    }

    /// Returns the block, and begins the next one.
    pub fn finish(&mut self) -> Bytes {
        // The copy drops the spare capacity, which is larger than the block.
        let block = Bytes::copy_from_slice(&lz4_flex::block::compress_prepend_size(&self.encoded));
        self.encoded.clear();
        block
    }
}

/// Joins the pieces that arrive on one connection.
#[derive(Debug, Default)]
pub struct BlockReader {
    present: Vec<u8>,
    past: Vec<u8>,
}

impl BlockReader {
    /// Adds a piece. Returns the block's records if it is the last one, and else none.
    ///
    /// # Errors
    /// Fails if the block is malformed or too large.
    pub fn read(&mut self, piece: &BlockPiece) -> Result<Vec<Record>, WireError> {
        const TOO_LARGE: WireError = WireError::PartTooLarge { part: "a block" };
        let compressed = if piece.gap.is_some() { &mut self.past } else { &mut self.present };
        if compressed.len() + piece.bytes.len() > MAX_BLOCK_BYTES {
            return Err(TOO_LARGE);
        }
        compressed.extend_from_slice(&piece.bytes);
        if piece.next_position.is_none() {
            return Ok(Vec::new());
        }

        let compressed = core::mem::take(compressed);
        let (size, _) = lz4_flex::block::uncompressed_size(&compressed).map_err(|_| WireError::Malformed)?;
        if size > MAX_BLOCK_BYTES {
            return Err(TOO_LARGE);
        }
        let encoded = lz4_flex::block::decompress_size_prepended(&compressed).map_err(|_| WireError::Malformed)?;
        let mut remaining = &encoded[..];
        let mut records = Vec::new();
        while !remaining.is_empty() {
            let (record, after_record) = postcard::take_from_bytes(remaining).map_err(|_| WireError::Malformed)?;
            records.push(record);
            remaining = after_record;
        }
        Ok(records)
    }
}
