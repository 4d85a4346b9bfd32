//! The limits in bytes on blocks that are not committed yet.
//!
//! `max_blocks` limits only their number. While nothing commits, leaders could add a block of the largest size in each
//! view.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::Rules;

use super::HotStuff;
use super::sync::KeepLimits;

/// The number of blocks in flight without faults: a three-chain and the next proposal.
const PIPELINE_BLOCKS: u64 = 4;

impl<R: Rules> HotStuff<R> {
    /// A replica votes only for empty blocks on a chain with more uncommitted payload bytes. An honest leader stops at
    /// half of this.
    pub(super) fn max_uncommitted_bytes(&self) -> u64 {
        self.snapshots.window_bytes() + 2 * PIPELINE_BLOCKS * u64::from(self.config.settings.max_batch_bytes)
    }

    /// The payload bytes of the uncommitted blocks in the chain that ends with `tip`.
    pub(super) fn uncommitted_bytes(&self, tip: Hash256) -> u64 {
        let uncommitted = self.tree.chain(tip).take_while(|block| block.view() > self.committed.view);
        uncommitted.map(|block| block.batch().bytes()).sum()
    }

    /// Whether the tree has too many blocks, or too many uncommitted bytes on all branches together.
    pub(super) fn is_tree_oversized(&self) -> bool {
        let uncommitted = self.tree.iter().filter(|block| block.view() > self.committed.view);
        let bytes: u64 = uncommitted.map(|block| block.batch().bytes()).sum();
        self.tree.len() > self.config.settings.max_blocks as usize || bytes > self.max_uncommitted_bytes()
    }

    pub(super) fn keep_limits(&self) -> KeepLimits {
        KeepLimits { blocks: self.config.settings.max_blocks, bytes: self.snapshots.catch_up_bytes() }
    }
}
