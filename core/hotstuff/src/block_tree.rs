//! The bounded in-memory block tree.
//!
//! Each block references its parent by hash (§4.2). The tree holds the blocks that may still commit. To serve lagging
//! replicas, it also holds the blocks committed since the last stable checkpoint. A block is inserted only if its
//! parent is in the tree. Each block is either an accepted proposal (one per view) or a fetched certified block. The
//! last committed block is never dropped.
//!
//! Above `max_blocks`, branches that conflict with the highest QC are dropped, and requests wait for a stable
//! checkpoint (see `checkpoints`). A chain that cannot commit keeps growing, but only by empty blocks (see
//! `proposals`). It has no hard limit, because only three further blocks can commit it. Each view that fails after its
//! proposal also leaves one block until the next QC. Beyond a byte limit, these blocks are empty too (see `buffers`).

use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_base::crypto::Hash256;
use quorumscope_base::types::Term;

use super::block::Block;

/// The known descendants of a root block, indexed by hash.
#[derive(Clone, Debug)]
pub(super) struct BlockTree {
    /// The ancestor of all blocks: the genesis block or a checkpointed block. Not necessarily stored in `blocks`.
    root: Root,
    blocks: LiteMap<Hash256, Arc<Block>>,
    /// The highest view whose commit a proposal has announced to all replicas.
    announced_view: Term,
    /// The views above `announced_view` whose blocks contain requests.
    unannounced_views: Vec<Term>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Root {
    pub(super) view: Term,
    /// The root block's hash. `None` after a snapshot was installed, until a QC supplies the hash.
    pub(super) block: Option<Hash256>,
}

impl BlockTree {
    pub(super) fn new(root: Root) -> Self {
        Self { root, blocks: LiteMap::new(), announced_view: root.view, unannounced_views: Vec::new() }
    }

    /// Records that a proposal has announced all commits up to view `committed`.
    pub(super) fn mark_announced(&mut self, committed: Term) {
        self.announced_view = self.announced_view.max(committed);
        self.unannounced_views.retain(|view| *view > committed);
    }

    /// The highest view whose commit a proposal has announced.
    pub(super) fn announced_view(&self) -> Term {
        self.announced_view
    }

    /// Whether a block with requests still waits for a proposal to announce its commit.
    pub(super) fn has_unannounced_commit(&self) -> bool {
        !self.unannounced_views.is_empty()
    }

    pub(super) fn root(&self) -> Root {
        self.root
    }

    /// Sets the root's hash to `block` if it is still unknown. Returns whether the root's hash equals `block`.
    pub(super) fn set_root_hash(&mut self, block: Hash256) -> bool {
        *self.root.block.get_or_insert(block) == block
    }

    pub(super) fn get(&self, hash: &Hash256) -> Option<&Arc<Block>> {
        self.blocks.get(hash)
    }

    /// Whether this block is in the tree, or is the root.
    pub(super) fn contains(&self, hash: &Hash256) -> bool {
        self.root.block == Some(*hash) || self.blocks.contains_key(hash)
    }

    pub(super) fn parent(&self, block: &Block) -> Option<&Arc<Block>> {
        self.blocks.get(&block.parent())
    }

    /// Whether a block's parent is in the tree, or is the root.
    pub(super) fn contains_parent_of(&self, block: &Block) -> bool {
        let may_be_child_of_root = self.root.block.is_none() && block.justify().view == self.root.view;
        self.contains(&block.parent()) || may_be_child_of_root
    }

    /// Inserts a block if its parent is known. Returns whether the block was newly inserted.
    pub(super) fn insert(&mut self, block: &Arc<Block>) -> bool {
        if block.justify().view == self.root.view {
            self.set_root_hash(block.parent());
        }
        if !self.contains_parent_of(block) {
            return false;
        }
        let is_new = self.blocks.insert(block.hash(), Arc::clone(block)).is_none();
        if is_new && block.view() > self.announced_view && !block.batch().is_null() {
            self.unannounced_views.push(block.view());
        }
        is_new
    }

    /// Iterates over the block with hash `tip` and its ancestors in the tree, newest first.
    pub(super) fn chain_from(&self, tip: Hash256) -> impl Iterator<Item = &Arc<Block>> {
        core::iter::successors(self.blocks.get(&tip), |block| self.blocks.get(&block.parent()))
    }

    /// Whether `block` is `ancestor` or one of its descendants.
    pub(super) fn extends(&self, block: Hash256, ancestor: Hash256) -> bool {
        block == ancestor || self.chain_from(block).any(|block| block.hash() == ancestor || block.parent() == ancestor)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Block>> {
        self.blocks.iter().map(|(_, block)| block)
    }

    pub(super) fn len(&self) -> usize {
        self.blocks.len()
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&Block) -> bool) {
        self.blocks.retain(|_, block| keep(block));
    }

    /// Sets a new root and drops all blocks at or below its view.
    pub(super) fn move_root(&mut self, root: Root) {
        self.root = root;
        self.blocks.retain(|_, block| block.view() > root.view);
    }
}
