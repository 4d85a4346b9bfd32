//! The encoding of items and trees as bytes.
//!
//! ```text
//! item: key length (4) | header length (4) | value length (4) | key | header | value      lengths are little-endian
//! tree: MAGIC | all items, sorted by path
//! ```
//!
//! A `flat` tree is encoded as the bytes that it was made from.

use std::sync::Arc;

use bytes::Bytes;

use super::node::Node;
use super::{StateTree, TreeItem};

/// Distinguishes an encoded tree from a flat state. The first ten bytes are not a valid postcard number, so no snapshot
/// of sessions starts with them.
const MAGIC: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xfftree 1";

/// The size of an item's three lengths.
const LENGTHS_BYTES: usize = 12;

impl TreeItem {
    /// The size of the encoded item.
    pub(super) fn bytes(&self) -> u64 {
        (LENGTHS_BYTES + self.key().len() + self.header().len() + self.value().len()) as u64
    }

    pub(super) fn write_to(&self, out: &mut dyn FnMut(&[u8])) {
        let parts = [self.key(), self.header(), self.value()];
        let lengths = parts.map(|part| (part.len() as u32).to_le_bytes());
        out(lengths.as_flattened());
        for part in parts {
            out(part);
        }
    }

    /// Decodes an item from the start of `bytes`, and advances `bytes` past it. The value is copied, so that it does
    /// not keep the whole buffer alive.
    pub(super) fn read(bytes: &mut &[u8]) -> Option<Self> {
        let key_length = u32::from_le_bytes(take_array(bytes)?) as usize;
        let header_length = u32::from_le_bytes(take_array(bytes)?) as usize;
        let value_length = u32::from_le_bytes(take_array(bytes)?) as usize;

        let key = bytes.split_off(..key_length)?;
        let header = bytes.split_off(..header_length)?;
        let value = bytes.split_off(..value_length)?;
        Some(Self::new(key, header, Bytes::copy_from_slice(value)))
    }
}

/// Removes the first `N` bytes.
pub(super) fn take_array<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

impl StateTree {
    /// The inverse of [`Self::write_to`]. Bytes that are not an encoded tree are a [flat](Self::from_flat) state.
    #[must_use]
    pub fn from_bytes(bytes: &Bytes) -> Self {
        if let Some(encoded_items) = bytes.strip_prefix(MAGIC)
            && let Some(tree) = Self::read_items(encoded_items)
        {
            return tree;
        }
        Self::from_flat(bytes)
    }

    fn read_items(mut bytes: &[u8]) -> Option<Self> {
        let mut items: Vec<Arc<TreeItem>> = Vec::new();
        while !bytes.is_empty() {
            let item = TreeItem::read(&mut bytes)?;
            if item.key().is_empty() || items.last().is_some_and(|last| last.path >= item.path) {
                return None;
            }
            items.push(Arc::new(item));
        }
        Some(Self { root: Arc::new(Node::build(&items, 0)) })
    }

    /// Writes the state in pieces. Equal trees produce equal bytes.
    pub fn write_to(&self, out: &mut dyn FnMut(&[u8])) {
        if self.is_flat() {
            return self.write_flat(out);
        }
        out(MAGIC);
        for item in self.items() {
            item.write_to(out);
        }
    }

    /// The number of bytes that [`Self::write_to`] produces.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        if !self.is_flat() {
            return MAGIC.len() + self.bytes() as usize;
        }
        let mut length = 0;
        self.write_flat(&mut |chunk| length += chunk.len());
        length
    }
}
