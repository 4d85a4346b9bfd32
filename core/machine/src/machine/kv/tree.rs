//! The key-value store as the items of a state tree.
//!
//! The store has no tree until the first checkpoint, so Raft and Paxos never maintain one. From then on each write also
//! updates its item. The history's items are updated at each checkpoint.
//!
//! | key | header | value |
//! | --- | --- | --- |
//! | `k`, the key | expiry time and revision | the value |
//! | `h`, the block's number | the revision before the block | the block's events |
//! | `m` | `Metadata` | |

use std::ops::Range;

use bytes::Bytes;
use quorumscope_base::tree::{StateTree, TreeItem};
use serde::{Deserialize, Serialize};

use super::{History, KeyValue, SAVED_HISTORY_BYTES, StoredValue};
use crate::machine::{InvalidSnapshot, decode_state, encode};
use crate::paged::PagedMap;

const KEY_PREFIX: &[u8] = b"k";
const BLOCK_PREFIX: &[u8] = b"h";
const METADATA_KEY: &[u8] = b"m";

/// The buffer size for an item's header, in bytes. It is enough for most headers.
const HEADER_CAPACITY: usize = 32;

/// The maximum size of an encoded `u64`, in bytes.
const MAX_VARINT_BYTES: usize = 10;

#[derive(Serialize, Deserialize)]
struct Metadata {
    /// The revision of index 0.
    origin: u64,
    history: Option<HistoryMetadata>,
}

#[derive(Serialize, Deserialize)]
struct HistoryMetadata {
    /// The numbers of the blocks in the tree.
    block_numbers: Range<u64>,
    last_revision: u64,
}

fn item_key(key: &str) -> Vec<u8> {
    [KEY_PREFIX, key.as_bytes()].concat()
}

fn block_key(number: u64) -> Vec<u8> {
    [BLOCK_PREFIX, &number.to_le_bytes()].concat()
}

fn read_metadata(tree: &StateTree) -> Result<Metadata, InvalidSnapshot> {
    decode_state(tree.get(METADATA_KEY).ok_or(InvalidSnapshot)?.header())
}

/// Sets or removes the item of `key`, if the store has a tree.
#[inline]
pub(super) fn update_item(tree: &mut Option<StateTree>, key: &str, stored: Option<&StoredValue>) {
    let Some(tree) = tree else { return };
    match stored {
        Some(StoredValue { value, expires, revision }) => {
            let header = encode(&(expires, revision), HEADER_CAPACITY);
            tree.insert(TreeItem::new(&item_key(key), &header, value.clone()));
        }
        None => {
            tree.remove(&item_key(key));
        }
    }
}

impl KeyValue {
    /// Returns the tree with all items up to date. The first call builds it.
    pub(super) fn current_tree(&mut self) -> Option<&mut StateTree> {
        if self.tree.is_none() {
            self.tree = Some(StateTree::default());
            for (key, stored) in self.entries.iter() {
                update_item(&mut self.tree, key, Some(stored));
            }
        }

        let tree = self.tree.as_mut()?;
        let mut metadata = Metadata { origin: self.origin, history: None };
        if let Some(history) = &self.history {
            let block_numbers = update_history(tree, history);
            metadata.history = Some(HistoryMetadata { block_numbers, last_revision: history.last_revision() });
        }
        tree.insert(TreeItem::new(METADATA_KEY, &encode(&metadata, HEADER_CAPACITY), Bytes::new()));
        Some(tree)
    }

    /// The store that `tree` describes. It shares the values with the tree.
    pub(super) fn from_tree(tree: &StateTree) -> Result<Self, InvalidSnapshot> {
        let mut entries = PagedMap::default();
        for item in tree.items() {
            let Some(key) = item.key().strip_prefix(KEY_PREFIX) else { continue };
            let key = str::from_utf8(key).map_err(|_| InvalidSnapshot)?;
            let (expires, revision) = decode_state(item.header())?;
            entries.insert(key.to_owned(), StoredValue { value: item.value().clone(), expires, revision });
        }

        let Metadata { origin, history } = read_metadata(tree)?;
        let history = history.map(|metadata| read_history(tree, metadata)).transpose()?;
        Ok(Self { origin, history, tree: Some(tree.clone()), ..Self::from_entries(entries) })
    }
}

/// Replaces the blocks in the tree with those that a snapshot holds. Returns their numbers.
fn update_history(tree: &mut StateTree, history: &History) -> Range<u64> {
    let block_numbers = history.newest_block_numbers(SAVED_HISTORY_BYTES);
    if let Ok(Metadata { history: Some(old_history), .. }) = read_metadata(tree) {
        for number in old_history.block_numbers.take_while(|number| *number < block_numbers.start) {
            tree.remove(&block_key(number));
        }
    }

    for number in block_numbers.clone() {
        let Some((base_revision, events)) = history.block(number) else { continue };
        let key = block_key(number);
        // A block changes only by growing.
        if tree.get(&key).is_none_or(|item| item.value().len() != events.len()) {
            let header = encode(&base_revision, MAX_VARINT_BYTES);
            tree.insert(TreeItem::new(&key, &header, Bytes::copy_from_slice(events)));
        }
    }
    block_numbers
}

fn read_history(tree: &StateTree, metadata: HistoryMetadata) -> Result<History, InvalidSnapshot> {
    let first_number = metadata.block_numbers.start;
    let mut blocks = Vec::new();
    for number in metadata.block_numbers {
        let item = tree.get(&block_key(number)).ok_or(InvalidSnapshot)?;
        blocks.push((decode_state(item.header())?, item.value().clone()));
    }
    Ok(History::from_blocks(first_number, blocks, metadata.last_revision))
}
