//! Durable state.
//!
//! A replica persists its voting state, its highest QC, its commit point, and the blocks since the last stable
//! checkpoint. A quorum therefore has a durable copy of each certified block. A write carries only the changes, and
//! [`Hard::merge`] merges them.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256};
use quorumscope_base::storage::{Hard, PayloadVisitor};
use quorumscope_base::types::{LogIndex, Sequence, Term, WallTime};
use quorumscope_bft::{Checkpoint, StableCheckpoint, epoch};
use serde::{Deserialize, Serialize};

use super::block::Block;
use super::message::{QuorumCertificate, TimeoutCertificate};
use super::safety::VotingState;

/// A commit point: a committed block and the log position after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CommitPoint {
    /// The block's view.
    pub view: Term,
    /// The block's hash. `None` immediately after a snapshot was installed.
    pub block: Option<Hash256>,
    /// The number of non-empty committed blocks, up to and including this one.
    pub sequence: Sequence,
    /// The last log index after this block was committed.
    pub index: LogIndex,
    /// The timestamp of the entry at `index`.
    pub log_time: Option<WallTime>,
}

impl Default for CommitPoint {
    /// Returns the commit point of the genesis block.
    fn default() -> Self {
        Self { view: Term(0), block: Some(Hash256::ZERO), sequence: Sequence(0), index: LogIndex::ZERO, log_time: None }
    }
}

impl CommitPoint {
    /// Returns the genesis block of an instance that starts from `root`. The hash covers the state and the instance, so
    /// a block can never extend a block of another instance.
    #[must_use]
    pub fn genesis_from(root: &Checkpoint, domain: &Domain) -> Self {
        let Checkpoint { sequence, index, log_time, .. } = *root;
        let block = Hash256::of(root.statement(domain).bytes());
        Self { view: Term(0), block: Some(block), sequence, index, log_time: Some(log_time) }
    }

    /// Returns the commit point after committing `block`, which must be the next block in the chain.
    #[must_use]
    pub fn after_committing(self, block: &Block) -> Self {
        let batch = block.batch();
        // An empty block takes neither a log entry nor a sequence number. A tick has no requests, but takes one entry.
        let entry_count = if batch.is_null() { 0 } else { block.request_count().max(1) };
        let sequence = if batch.is_null() { self.sequence } else { Sequence(self.sequence.0 + 1) };
        Self {
            view: block.view(),
            block: Some(block.hash()),
            sequence,
            index: LogIndex(self.index.0 + entry_count),
            log_time: batch.log_time().or(self.log_time),
        }
    }
}

/// A replica's durable state, excluding the log. In a write, `Vec` and `Option` fields contain only changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The voting state: the last vote, proposal and timeout, and the locked block.
    pub promises: VotingState,
    /// The last committed block.
    pub committed: CommitPoint,
    /// The committed ancestor of all blocks in `blocks`.
    pub root: CommitPoint,
    /// The highest QC (§4.2, "prepareQC"; §5, "genericQC").
    pub high: Option<Arc<QuorumCertificate>>,
    /// The timeout certificate that ended the previous view.
    pub entered_by: Option<Arc<TimeoutCertificate>>,
    /// Blocks after `root`, committed or not.
    pub blocks: Vec<Arc<Block>>,
    /// The hashes of blocks after `root` that the replica has dropped.
    pub dropped: Vec<Hash256>,
    /// The latest stable checkpoint.
    pub stable: Option<Arc<StableCheckpoint>>,
    /// The durable epoch state. A write that starts a new epoch resets all other fields.
    pub epoch: epoch::HardState,
}

impl Hard for HardState {
    fn merge(&mut self, later: Self) {
        if self.epoch.is_superseded_by(&later.epoch) {
            *self = Self { epoch: std::mem::take(&mut self.epoch), ..Self::default() };
        }
        let Self { promises, committed, root, high, entered_by, blocks, dropped, stable, epoch } = later;
        self.epoch.merge(epoch);
        self.promises = promises;
        self.committed = committed;
        self.root = root;
        self.high = high.or(self.high.take());
        self.entered_by = entered_by.or(self.entered_by.take());
        self.stable = stable.or(self.stable.take());
        self.blocks.extend(blocks);
        self.blocks.retain(|block| block.view() > root.view && !dropped.contains(&block.hash()));
    }

    fn visit_payloads(&self, visit: PayloadVisitor<'_>) {
        for block in &self.blocks {
            block.batch().visit_payloads(visit);
        }
    }
}
