//! The items, pages and forks of a state tree, and their hashes.
//!
//! Each kind hashes under its own tag, so that none can be passed off as another:
//!
//! | kind | hashed bytes |
//! | --- | --- |
//! | item | 0, the item's encoding |
//! | page | 1, for each item in order its path, hash and size |
//! | fork | 2, the hashes of the two children |
//!
//! A page covers the paths of its items. The page and the siblings of its ancestors therefore show that a key is
//! present or absent, without the values of other keys.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::crypto::{Hash256, Hasher256};

/// The largest number of items in a page.
pub const PAGE_ITEMS: usize = 16;

const ITEM_TAG: u8 = 0;
const PAGE_TAG: u8 = 1;
const FORK_TAG: u8 = 2;

/// One part of a state: a key, a small header, and a value that the state machine shares with the tree.
///
/// A state transfer sends an item in one message, so an item must not be larger than a few MiB.
#[derive(Debug)]
pub struct TreeItem {
    /// The hash of the key. Its bits lead from the root to the item's page.
    pub(super) path: Hash256,
    key_and_header: Box<[u8]>,
    key_length: usize,
    value: Bytes,
    hash: OnceLock<Hash256>,
}

impl TreeItem {
    /// Creates an item. The empty key is reserved for [flat](super::StateTree::from_flat) states.
    #[must_use]
    pub fn new(key: &[u8], header: &[u8], value: Bytes) -> Self {
        let key_and_header = [key, header].concat().into();
        Self { path: Hash256::of(key), key_and_header, key_length: key.len(), value, hash: OnceLock::new() }
    }

    /// The key.
    #[must_use]
    pub fn key(&self) -> &[u8] {
        &self.key_and_header[..self.key_length]
    }

    /// The header.
    #[must_use]
    pub fn header(&self) -> &[u8] {
        &self.key_and_header[self.key_length..]
    }

    /// The value.
    #[must_use]
    pub fn value(&self) -> &Bytes {
        &self.value
    }

    pub(super) fn hash(&self) -> Hash256 {
        *self.hash.get_or_init(|| {
            let mut hasher = Hasher256::new();
            hasher.update(&[ITEM_TAG]);
            self.write_to(&mut |piece| _ = hasher.update(piece));
            hasher.finish()
        })
    }
}

/// The hash of a page with this [listing](Node::write_listing).
pub(super) fn page_hash(listing: &[u8]) -> Hash256 {
    Hasher256::new().update(&[PAGE_TAG]).update(listing).finish()
}

pub(super) fn fork_hash(left: &Hash256, right: &Hash256) -> Hash256 {
    Hasher256::new().update(&[FORK_TAG]).update(&left.0).update(&right.0).finish()
}

/// The child, 0 or 1, that `path` leads to from a fork at `depth`.
pub(super) fn child_side(path: &Hash256, depth: u16) -> usize {
    let Some(byte) = path.0.get(usize::from(depth / 8)) else { return 0 };
    usize::from((byte >> (7 - depth % 8)) & 1)
}

/// A subtree. Paths are distinct and have 256 bits, which bounds the depth of all recursion.
#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    pub(super) content: Content,
    item_count: usize,
    /// The total size of the encoded items.
    pub(super) bytes: u64,
    hash: OnceLock<Hash256>,
}

#[derive(Clone, Debug)]
pub(super) enum Content {
    /// At most `PAGE_ITEMS` items, sorted by path.
    Page(Vec<Arc<TreeItem>>),
    /// More than `PAGE_ITEMS` items. One child may be an empty page.
    Fork([Arc<Node>; 2]),
}

impl Default for Content {
    fn default() -> Self {
        Self::Page(Vec::new())
    }
}

impl Node {
    /// Builds the subtree at `depth`. The items are sorted by path, and share its first `depth` bits.
    pub(super) fn build(items: &[Arc<TreeItem>], depth: u16) -> Self {
        let (content, bytes) = if items.len() <= PAGE_ITEMS {
            (Content::Page(items.to_vec()), items.iter().map(|item| item.bytes()).sum())
        } else {
            let left_count = items.partition_point(|item| child_side(&item.path, depth) == 0);
            let (left, right) = items.split_at(left_count);
            let left = Self::build(left, depth + 1);
            let right = Self::build(right, depth + 1);
            let bytes = left.bytes + right.bytes;
            (Content::Fork([Arc::new(left), Arc::new(right)]), bytes)
        };
        Self { content, item_count: items.len(), bytes, hash: OnceLock::new() }
    }

    pub(super) fn hash(&self) -> Hash256 {
        *self.hash.get_or_init(|| match &self.content {
            Content::Page(items) => {
                let mut listing = Vec::with_capacity(items.len() * LISTING_ENTRY_BYTES);
                Self::write_listing(items, &mut listing);
                page_hash(&listing)
            }
            Content::Fork([left, right]) => fork_hash(&left.hash(), &right.hash()),
        })
    }

    /// Appends the path, the hash and the size of each item.
    pub(super) fn write_listing(items: &[Arc<TreeItem>], out: &mut Vec<u8>) {
        for item in items {
            out.extend_from_slice(&item.path.0);
            out.extend_from_slice(&item.hash().0);
            out.extend_from_slice(&(item.bytes() as u32).to_le_bytes());
        }
    }

    /// Follows `path` from the root for at most `depth` levels. Returns the node reached and its depth.
    pub(super) fn descend(&self, path: &Hash256, depth: u16) -> (&Self, u16) {
        let mut node = self;
        let mut node_depth = 0;
        while node_depth < depth
            && let Content::Fork(children) = &node.content
        {
            node = &children[child_side(path, node_depth)];
            node_depth += 1;
        }
        (node, node_depth)
    }

    /// Looks up an item from the root.
    pub(super) fn get(&self, path: &Hash256) -> Option<&TreeItem> {
        let (page, _) = self.descend(path, u16::MAX);
        let Content::Page(items) = &page.content else { return None };
        let position = items.binary_search_by(|item| item.path.cmp(path)).ok()?;
        Some(&*items[position])
    }

    /// Sets or removes the item at `path`, and returns the previous one. Copies the shared nodes on the way.
    pub(super) fn set(
        node: &mut Arc<Self>,
        depth: u16,
        path: &Hash256,
        new_item: Option<Arc<TreeItem>>,
    ) -> Option<Arc<TreeItem>> {
        let node = Arc::make_mut(node);
        node.hash.take();
        if let Some(item) = &new_item {
            node.item_count += 1;
            node.bytes += item.bytes();
        }

        let old_item = match &mut node.content {
            Content::Fork(children) => Self::set(&mut children[child_side(path, depth)], depth + 1, path, new_item),
            Content::Page(items) => {
                let (position, old_item) = match items.binary_search_by(|item| item.path.cmp(path)) {
                    Ok(position) => (position, Some(items.remove(position))),
                    Err(position) => (position, None),
                };
                if let Some(item) = new_item {
                    items.insert(position, item);
                }
                old_item
            }
        };
        if let Some(item) = &old_item {
            node.item_count -= 1;
            node.bytes -= item.bytes();
        }

        // Split a page that has overflowed, or merge a fork that now fits in a page.
        let is_page = matches!(node.content, Content::Page(_));
        let fits_in_page = node.item_count <= PAGE_ITEMS;
        if is_page != fits_in_page {
            let items: Vec<_> = node.items().cloned().collect();
            *node = Self::build(&items, depth);
        }
        old_item
    }

    /// Iterates over the items, sorted by path.
    pub(super) fn items(&self) -> impl Iterator<Item = &Arc<TreeItem>> {
        let mut unvisited = vec![self];
        let pages = core::iter::from_fn(move || {
            loop {
                match &unvisited.pop()?.content {
                    Content::Page(items) => return Some(items),
                    Content::Fork([left, right]) => unvisited.extend([&**right, &**left]),
                }
            }
        });
        pages.flatten()
    }
}

/// The size of one item in a page's listing.
pub(super) const LISTING_ENTRY_BYTES: usize = 32 + 32 + 4;
