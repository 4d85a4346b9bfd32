//! HotStuff's blocks.
//!
//! A block holds a batch and the certificate of its parent. The certificate defines the parent, so the two cannot
//! disagree (HotStuff §4, Algorithm 1 "createLeaf"). The block's hash covers everything, including the certificate's
//! signatures. A node that fetches a certified block by hash therefore verifies nothing in it.
//!
//! Read `message` next for certificates, `block_tree` for the storage of blocks.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::message::QuorumCertificate;
use crate::crypto::Hash256;
use crate::replica::Batch;
use crate::replica::signed::hotstuff::{Header, hash};
use crate::types::Term;

/// A block. The receiver computes its hash.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Parts", into = "Parts")]
pub struct Block {
    view: Term,
    justify: Arc<QuorumCertificate>,
    batch: Batch,
    hash: Hash256,
}

/// A block on the wire.
#[derive(Clone, Serialize, Deserialize)]
struct Parts {
    view: Term,
    justify: Arc<QuorumCertificate>,
    batch: Batch,
}

impl From<Parts> for Block {
    fn from(Parts { view, justify, batch }: Parts) -> Self {
        Self::new(view, justify, batch)
    }
}

impl From<Block> for Parts {
    fn from(Block { view, justify, batch, .. }: Block) -> Self {
        Self { view, justify, batch }
    }
}

impl Block {
    /// Creates a block of `view` that extends the block that `justify` certifies.
    #[must_use]
    pub fn new(view: Term, justify: Arc<QuorumCertificate>, batch: Batch) -> Self {
        let hash = hash(view, &justify, &batch.hash());
        Self { view, justify, batch, hash }
    }

    /// The fields that the block's hash covers.
    #[must_use]
    pub fn header(&self) -> Header {
        Header { view: self.view, justify: Arc::clone(&self.justify), batch: self.batch.hash() }
    }

    /// The view that it was proposed in.
    #[must_use]
    pub fn view(&self) -> Term {
        self.view
    }

    /// The certificate of its parent.
    #[must_use]
    pub fn justify(&self) -> &Arc<QuorumCertificate> {
        &self.justify
    }

    /// The hash of its parent.
    #[must_use]
    pub fn parent(&self) -> Hash256 {
        self.justify.block
    }

    /// The batch that replicas execute once the block is committed.
    #[must_use]
    pub fn batch(&self) -> &Batch {
        &self.batch
    }

    /// The block's hash.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        self.hash
    }

    /// How many requests it has.
    #[must_use]
    pub fn requests(&self) -> u64 {
        self.batch.len() as u64
    }
}
