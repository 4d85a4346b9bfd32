//! HotStuff blocks.
//!
//! A block holds a batch and the QC for its parent. The QC defines the parent, so the two cannot disagree (HotStuff §4,
//! Algorithm 1 "createLeaf"). The block's hash covers all fields, including the QC's signatures. A node that fetches a
//! certified block by hash therefore needs to verify no signatures in it.
//!
//! Read `message` next for certificates, `block_tree` for the storage of blocks.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::types::Term;
use quorumscope_bft::Batch;
use quorumscope_bft::signed::hotstuff::{Header, hash};
use serde::{Deserialize, Serialize};

use super::message::QuorumCertificate;

/// A batch of requests, together with the QC for the parent block. The hash is not transmitted; the receiver recomputes
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "BlockWire", into = "BlockWire")]
pub struct Block {
    view: Term,
    justify: Arc<QuorumCertificate>,
    batch: Batch,
    hash: Hash256,
}

/// The serialized form of a block, without the hash.
#[derive(Clone, Serialize, Deserialize)]
struct BlockWire {
    view: Term,
    justify: Arc<QuorumCertificate>,
    batch: Batch,
}

impl From<BlockWire> for Block {
    fn from(BlockWire { view, justify, batch }: BlockWire) -> Self {
        Self::new(view, justify, batch)
    }
}

impl From<Block> for BlockWire {
    fn from(Block { view, justify, batch, .. }: Block) -> Self {
        Self { view, justify, batch }
    }
}

impl Block {
    /// Creates a block in `view` whose parent is the block certified by `justify`.
    #[must_use]
    pub fn new(view: Term, justify: Arc<QuorumCertificate>, batch: Batch) -> Self {
        let hash = hash(view, &justify, &batch.hash());
        Self { view, justify, batch, hash }
    }

    /// Returns the fields that the block's hash covers.
    #[must_use]
    pub fn header(&self) -> Header {
        Header { view: self.view, justify: Arc::clone(&self.justify), batch: self.batch.hash() }
    }

    /// Returns the view in which the block was proposed.
    #[must_use]
    pub fn view(&self) -> Term {
        self.view
    }

    /// Returns the QC for the parent block.
    #[must_use]
    pub fn justify(&self) -> &Arc<QuorumCertificate> {
        &self.justify
    }

    /// Returns the hash of the parent block.
    #[must_use]
    pub fn parent(&self) -> Hash256 {
        self.justify.block
    }

    /// Returns the batch that replicas execute once the block is committed.
    #[must_use]
    pub fn batch(&self) -> &Batch {
        &self.batch
    }

    /// Returns the block's hash.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        self.hash
    }

    /// Returns the number of requests in the block.
    #[must_use]
    pub fn request_count(&self) -> u64 {
        self.batch.len() as u64
    }
}
