//! The tree of blocks in memory, and its bounds.
//!
//! Each block names its parent by hash (§4.2). The tree holds the blocks that may still commit. For lagging replicas,
//! it also holds those committed since the last stable checkpoint. A block joins only if its parent is in the tree. It
//! is either a proposal that this replica accepted (one per view) or a certified block that it fetched. The tree never
//! drops the last committed block.
//!
//! `max_blocks` bounds the tree. Beyond it, the tree drops the oldest committed blocks first, then branches that
//! compete with the highest certificate. A chain that cannot commit keeps growing by empty blocks (`proposals`).

use std::sync::Arc;

use litemap::LiteMap;

use super::block::Block;
use crate::crypto::Hash256;
use crate::types::Term;

/// Blocks above a root.
#[derive(Clone, Debug)]
pub(super) struct BlockTree {
    /// The ancestor of all blocks: the genesis block or a checkpoint's block. The tree need not hold it.
    root: Root,
    blocks: LiteMap<Hash256, Arc<Block>>,
    /// A proposal has shown all replicas that blocks up to this view are committed.
    told: Term,
    /// The views of later blocks that hold requests.
    untold: Vec<Term>,
}

/// The root of a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Root {
    pub(super) view: Term,
    /// `None` after a snapshot was installed, until a block names it.
    pub(super) block: Option<Hash256>,
}

impl BlockTree {
    pub(super) fn new(root: Root) -> Self {
        Self { root, blocks: LiteMap::new(), told: root.view, untold: Vec::new() }
    }

    /// Records that a proposal has announced the commits up to this view.
    pub(super) fn tell(&mut self, committed: Term) {
        self.told = self.told.max(committed);
        self.untold.retain(|view| *view > committed);
    }

    /// The view up to which proposals have announced the commits.
    pub(super) fn told(&self) -> Term {
        self.told
    }

    /// Whether a block with requests still waits for a proposal to announce its commit.
    pub(super) fn has_untold(&self) -> bool {
        !self.untold.is_empty()
    }

    pub(super) fn root(&self) -> Root {
        self.root
    }

    /// Sets the root's hash from a certificate, unless it is known. Returns whether the root has this hash.
    pub(super) fn name_root(&mut self, block: Hash256) -> bool {
        *self.root.block.get_or_insert(block) == block
    }

    pub(super) fn get(&self, hash: &Hash256) -> Option<&Arc<Block>> {
        self.blocks.get(hash)
    }

    /// Whether this block is in the tree, or is the root.
    pub(super) fn knows(&self, hash: &Hash256) -> bool {
        self.root.block == Some(*hash) || self.blocks.contains_key(hash)
    }

    pub(super) fn parent(&self, block: &Block) -> Option<&Arc<Block>> {
        self.blocks.get(&block.parent())
    }

    /// Whether a block's parent is in the tree, or is the root.
    pub(super) fn connects(&self, block: &Block) -> bool {
        self.knows(&block.parent()) || (self.root.block.is_none() && block.justify().view == self.root.view)
    }

    /// Adds a block that connects. Returns whether it is new.
    pub(super) fn insert(&mut self, block: &Arc<Block>) -> bool {
        if block.justify().view == self.root.view {
            self.name_root(block.parent());
        }
        let is_new = self.connects(block) && self.blocks.insert(block.hash(), Arc::clone(block)).is_none();
        if is_new && block.view() > self.told && !block.batch().is_null() {
            self.untold.push(block.view());
        }
        is_new
    }

    /// The block with this hash and its ancestors in the tree.
    pub(super) fn chain(&self, from: Hash256) -> impl Iterator<Item = &Arc<Block>> {
        core::iter::successors(self.blocks.get(&from), |block| self.blocks.get(&block.parent()))
    }

    /// Whether `block` is `ancestor`, or follows it.
    pub(super) fn extends(&self, block: Hash256, ancestor: Hash256) -> bool {
        block == ancestor || self.chain(block).any(|block| block.hash() == ancestor || block.parent() == ancestor)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Block>> {
        self.blocks.iter().map(|(_, block)| block)
    }

    pub(super) fn len(&self) -> usize {
        self.blocks.len()
    }

    /// Keeps only the wanted blocks.
    pub(super) fn retain(&mut self, wanted: impl Fn(&Block) -> bool) {
        self.blocks.retain(|_, block| wanted(block));
    }

    /// Moves the root, and drops the blocks that are not above it.
    pub(super) fn move_root(&mut self, root: Root) {
        self.root = root;
        self.blocks.retain(|_, block| block.view() > root.view);
    }
}
