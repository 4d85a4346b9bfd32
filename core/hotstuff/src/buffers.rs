//! The limits in bytes on blocks that are not committed yet.
//!
//! `max_blocks` limits only their number. While nothing commits, leaders could add a block of the largest size in each
//! view.
//!
//! A replica cannot drop a block above its highest QC: a QC for that block may exist, and then no leader could propose
//! without it. So at the limit it accepts only empty blocks. The QC of one of those lets it drop the others.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::Rules;

use super::sync::CatchUpLimits;
use super::{Block, HotStuff};

/// The number of blocks in flight without faults: a three-chain and the next proposal.
const PIPELINE_BLOCKS: u64 = 4;

impl<R: Rules> HotStuff<R> {
    /// The limit on both the uncommitted payload bytes of a chain and the uncertified bytes in the tree. Above either
    /// limit, a replica votes only for empty blocks. An honest leader stops at half of the limit.
    pub(super) fn max_uncommitted_bytes(&self) -> u64 {
        let pipeline_bytes = PIPELINE_BLOCKS * u64::from(self.config.settings.max_batch_bytes);
        self.snapshots.window_bytes() + 2 * pipeline_bytes
    }

    /// The payload bytes of the uncommitted blocks in the chain that ends with `tip`.
    pub(super) fn uncommitted_bytes(&self, tip: Hash256) -> u64 {
        let uncommitted = self.tree.chain_from(tip).take_while(|block| block.view() > self.committed.view);
        uncommitted.map(|block| block.batch().bytes()).sum()
    }

    /// The size of the non-empty blocks above the highest QC, including signatures. Each failed view can add one.
    pub(super) fn uncertified_bytes(&self) -> u64 {
        let uncertified = self.tree.iter().filter(|block| block.view() > self.high_qc.view && !block.batch().is_null());
        uncertified.map(|block| block.batch().wire_bytes()).sum()
    }

    /// Whether the tree can take a proposed block.
    pub(super) fn has_space_for(&self, block: &Block) -> bool {
        if self.is_tree_full() {
            return false;
        }
        block.batch().is_null() || self.uncertified_bytes() <= self.max_uncommitted_bytes()
    }

    /// Whether the tree has too many blocks, or too many uncommitted bytes on all branches together.
    pub(super) fn is_tree_oversized(&self) -> bool {
        let uncommitted = self.tree.iter().filter(|block| block.view() > self.committed.view);
        let bytes: u64 = uncommitted.map(|block| block.batch().bytes()).sum();
        self.tree.len() > self.config.settings.max_blocks as usize || bytes > self.max_uncommitted_bytes()
    }

    pub(super) fn catch_up_limits(&self) -> CatchUpLimits {
        CatchUpLimits { blocks: self.config.settings.max_blocks, bytes: self.snapshots.catch_up_bytes() }
    }
}
