//! A replica's observable status.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::protocol::{Role, Status, TransferProgress};
use quorumscope_base::rules::Rules;
use quorumscope_base::small_sort;
use quorumscope_base::types::Term;
use quorumscope_bft::evidence::Conviction;
use serde::{Deserialize, Serialize};

use super::{Block, BlockId, HotStuff};

/// The number of recent views whose blocks the status lists.
const RECENT_VIEWS: u64 = 16;

/// The HotStuff-specific part of a replica's status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// The current view.
    pub view: Term,
    /// The locked block.
    pub lock: BlockId,
    /// The block certified by the highest QC.
    pub high: BlockId,
    /// The highest view in which the replica has voted or timed out.
    pub voted: Term,
    /// The last view in which the replica has timed out since it started.
    pub timed_out: Option<Term>,
    /// The blocks from recent views, sorted by view.
    pub blocks: Vec<BlockStatus>,
    /// The state transfer in progress. Its offset counts the bytes that were fetched or found to be unchanged.
    pub transfer: Option<TransferProgress>,
    /// The convictions that the replica has applied.
    pub convictions: Vec<Conviction>,
}

/// The status of one block in the block tree.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BlockStatus {
    /// The block's hash.
    pub hash: Hash256,
    /// The parent block's hash.
    pub parent: Hash256,
    /// The view in which the block was proposed.
    pub view: Term,
    /// Whether the replica knows a QC for the block.
    pub certified: bool,
    /// Whether the block is committed.
    pub committed: bool,
    /// The number of requests in the block.
    pub requests: u64,
}

impl<R: Rules> HotStuff<R> {
    /// Returns the replica's role in the current view.
    #[must_use]
    pub fn role(&self) -> Role {
        if self.is_store_lost || !self.quorum.is_voter(self.kernel.id) {
            Role::Learner
        } else if self.is_leader_of(self.view) {
            Role::Leader
        } else {
            Role::Follower
        }
    }

    /// Returns the current view as a term, which increases monotonically across instances.
    #[must_use]
    pub fn term(&self) -> Term {
        self.term_of(self.view)
    }

    pub(super) fn node_status(&self, detail: ReplicaStatus) -> Status<ReplicaStatus> {
        Status {
            role: self.role(),
            term: self.term(),
            voted_for: None,
            leader: self.leader_of(self.view),
            commit: if self.awaits_initial_state { self.kernel.applied } else { self.committed.index },
            applied: self.kernel.applied,
            durable: self.kernel.persist.durable(),
            timer: self.pacemaker.timer,
            votes: self.voters_in_view(self.view).map(|voter| (voter, true)).collect(),
            progress: Vec::new(),
            detail: Some(Box::new(detail)),
        }
    }

    pub(super) fn block_statuses(&self) -> Vec<BlockStatus> {
        let recent_blocks = self.tree.iter().filter(|block| block.view().0 + RECENT_VIEWS > self.view.0);
        let mut recent_blocks: Vec<&Block> = recent_blocks.map(|block| &**block).collect();
        small_sort::sort(&mut recent_blocks, |a, b| (a.view(), a.hash()) < (b.view(), b.hash()));

        let committed_hashes: Vec<_> = match self.committed.block {
            Some(tip) => self.tree.chain_from(tip).map(|block| block.hash()).take(recent_blocks.len()).collect(),
            None => Vec::new(),
        };

        let mut statuses = Vec::with_capacity(recent_blocks.len());
        for block in &recent_blocks {
            let hash = block.hash();
            let has_child = recent_blocks.iter().any(|child| child.parent() == hash);
            statuses.push(BlockStatus {
                hash,
                parent: block.parent(),
                view: block.view(),
                certified: self.high_qc.block == hash || has_child,
                committed: committed_hashes.contains(&hash),
                requests: block.request_count(),
            });
        }
        statuses
    }

    /// The HotStuff-specific status without `blocks`.
    pub(super) fn summary(&self) -> ReplicaStatus {
        ReplicaStatus {
            view: self.view,
            lock: self.voting.lock,
            high: BlockId { view: self.high_qc.view, block: self.high_qc.block },
            voted: self.voting.voted,
            timed_out: self.pacemaker.last_timeout_view(),
            blocks: Vec::new(),
            transfer: self.snapshots.progress(),
            convictions: self.accuser.convictions().to_vec(),
        }
    }
}
