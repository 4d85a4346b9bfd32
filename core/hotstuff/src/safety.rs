//! The voting rules.
//!
//! HotStuff's safety rules (§4, Algorithm 1 "safeNode"; §5, Algorithm 3) are pure functions. They take the replica's
//! voting state, a block and the tree, and may return a reason to reject the block. A replica votes at most once per
//! view, in increasing views. The block must extend the locked block, or carry a QC from a later view than the lock.
//! Such a QC shows that a quorum has seen no commit of the locked block.
//!
//! Deviation: a timeout counts as a vote in its view (DiemBFT v4, "Safety"). A replica never votes in a view after it
//! has timed out there.

use quorumscope_base::types::Term;
use serde::{Deserialize, Serialize};

use super::BlockId;
use super::block::Block;
use super::block_tree::BlockTree;
use super::event::VoteRejection;
use super::message::QuorumCertificate;

/// A replica's voting state. Persisted before the vote, proposal or timeout that changed it is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct VotingState {
    /// The replica no longer votes in views up to this one.
    pub voted: Term,
    /// The replica no longer proposes in views up to this one.
    pub proposed: Term,
    /// The block that the replica last voted for.
    pub vote: Option<BlockId>,
    /// The locked block (§4.2, "lockedQC").
    pub lock: BlockId,
}

/// The enabled voting rules.
#[derive(Clone, Copy, Debug)]
pub(super) struct VotingRules {
    /// `hotstuff.vote-once-per-view`.
    pub(super) once_per_view: bool,
    /// `hotstuff.safe-node`.
    pub(super) safe_node: bool,
}

impl VotingState {
    /// The reason not to vote for this block, if any.
    pub(super) fn vote_rejection(&self, block: &Block, tree: &BlockTree, rules: VotingRules) -> Option<VoteRejection> {
        if rules.once_per_view && block.view() <= self.voted {
            return Some(VoteRejection::Voted { voted: self.voted });
        }
        let justify = block.justify().view;
        // Algorithm 1, "safeNode": the block extends the locked block, or its QC is from a later view than the lock.
        let is_safe = justify > self.lock.view || tree.extends(block.parent(), self.lock.block);
        if rules.safe_node && !is_safe {
            return Some(VoteRejection::Unsafe { justify, lock: self.lock.view });
        }
        None
    }

    /// Locks the parent of `certified`, because both blocks have a QC (§5, "commit phase on b*'s grandparent"). Returns
    /// whether the lock changed.
    pub(super) fn lock_parent_of(&mut self, certified: &Block) -> bool {
        let QuorumCertificate { view, block, .. } = **certified.justify();
        let is_later = view > self.lock.view;
        if is_later {
            self.lock = BlockId { view, block };
        }
        is_later
    }
}
