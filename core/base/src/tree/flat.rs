//! The tree of a flat state: one that a state machine provides only as a byte string.
//!
//! The bytes are cut into chunks at positions that depend on the content (content-defined chunking). An insertion then
//! changes only the chunks around it, so a state transfer can keep the others. Each chunk is an item under its hash.
//! The item with the empty key lists the hashes in order.

use bytes::Bytes;

use super::{StateTree, TreeItem};
use crate::crypto::Hash256;

/// The key of the list of chunks.
const LIST_KEY: &[u8] = b"";

/// The minimum keeps the list of a 2 GiB state within 4 MiB, so that it fits in one message.
const MIN_CHUNK_BYTES: usize = 16 << 10;
const MAX_CHUNK_BYTES: usize = 256 << 10;

/// A chunk ends where the rolling hash has this many leading zeros, on average 32 KiB after the minimum.
const BOUNDARY_BITS: u32 = 15;

/// 2⁶⁴ divided by the golden ratio. Multiplying by it spreads a byte over all bits of the rolling hash.
const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;

impl StateTree {
    /// Builds the tree of a flat state, in time proportional to its size. The tree shares `bytes`.
    #[must_use]
    pub fn from_flat(bytes: &Bytes) -> Self {
        let mut tree = Self::default();
        let mut chunk_keys = Vec::new();
        let mut remaining = bytes.clone();
        while !remaining.is_empty() {
            let chunk = remaining.split_to(chunk_length(&remaining));
            let key = Hash256::of(&chunk).0;
            chunk_keys.extend_from_slice(&key);
            tree.insert(TreeItem::new(&key, &[], chunk));
        }
        tree.insert(TreeItem::new(LIST_KEY, &[], chunk_keys.into()));
        tree
    }

    /// Whether this is the tree of a [flat](Self::from_flat) state.
    #[must_use]
    pub fn is_flat(&self) -> bool {
        self.get(LIST_KEY).is_some()
    }

    pub(super) fn write_flat(&self, out: &mut dyn FnMut(&[u8])) {
        let Some(list) = self.get(LIST_KEY) else { return };
        for chunk in list.value().chunks(size_of::<Hash256>()).filter_map(|key| self.get(key)) {
            out(chunk.value());
        }
    }
}

/// The length of the first chunk of `bytes`. The shift makes the hash depend on the last 64 bytes only.
fn chunk_length(bytes: &[u8]) -> usize {
    let limit = bytes.len().min(MAX_CHUNK_BYTES);
    let candidates = bytes.get(MIN_CHUNK_BYTES..limit).unwrap_or_default();
    let mut rolling_hash = 0u64;
    for (position, byte) in candidates.iter().enumerate() {
        let byte_hash = (u64::from(*byte) + 1).wrapping_mul(GOLDEN_RATIO);
        rolling_hash = (rolling_hash << 1).wrapping_add(byte_hash);
        if rolling_hash.leading_zeros() >= BOUNDARY_BITS {
            return MIN_CHUNK_BYTES + position + 1;
        }
    }
    limit
}
