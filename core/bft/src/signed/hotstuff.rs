//! The statements that a HotStuff replica signs: proposals, votes and timeouts.
//!
//! Proposals and votes identify a block by the hash of its [`Header`].

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Hasher256, Statement};
use quorumscope_base::types::Term;
use serde::{Deserialize, Serialize};

use crate::Certificate;

/// Statement kinds.
const PROPOSAL: u8 = 1;
const VOTE: u8 = 2;
const TIMEOUT: u8 = 3;

/// Identifies a block by view and hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BlockId {
    /// The view in which the block was proposed.
    pub view: Term,
    /// The block's hash.
    pub block: Hash256,
}

/// A quorum certificate (QC): votes from a quorum for one block (HotStuff §4.2).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct QuorumCertificate {
    /// The block's view.
    pub view: Term,
    /// The block's hash.
    pub block: Hash256,
    /// The votes.
    pub certificate: Certificate,
}

/// A block header: the block with its batch replaced by the batch's hash. It proves the block's parent to a node that
/// knows the block's hash.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Header {
    /// The view in which the block was proposed.
    pub view: Term,
    /// The QC of the parent block.
    pub justify: Arc<QuorumCertificate>,
    /// The hash of the block's batch.
    pub batch: Hash256,
}

impl Header {
    /// The hash of the block.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        hash(self.view, &self.justify, &self.batch)
    }
}

/// Returns the hash of the block with this view, justifying QC and batch hash.
pub fn hash(view: Term, justify: &QuorumCertificate, batch: &Hash256) -> Hash256 {
    let mut hasher = Hasher256::new();
    hasher.number(view.0).number(justify.view.0).update(&justify.block.0);
    let signatures = justify.certificate.signatures();
    hasher.number(signatures.len() as u64);
    for (voter, signature) in signatures {
        hasher.number(u64::from(voter.0)).update(&signature.0);
    }
    hasher.update(&batch.0).finish()
}

/// The statement that a leader signs to propose a block.
#[must_use]
pub fn proposal_statement(domain: &Domain, view: Term, block: &Hash256) -> Statement {
    Statement::new(domain, PROPOSAL).number(view.0).hash(block)
}

/// The statement that a voter signs. It covers the view only if `names_view` is true (the rule
/// `hotstuff.certificate-names-view`).
#[must_use]
pub fn vote_statement(domain: &Domain, view: Term, block: &Hash256, names_view: bool) -> Statement {
    let view = if names_view { view } else { Term(0) };
    Statement::new(domain, VOTE).number(view.0).hash(block)
}

/// The statement that a replica signs on a timeout. `high_qc_view` is the view of its highest QC.
#[must_use]
pub fn timeout_statement(domain: &Domain, view: Term, high_qc_view: Term) -> Statement {
    Statement::new(domain, TIMEOUT).number(view.0).number(high_qc_view.0)
}

impl QuorumCertificate {
    /// Returns the QC for the genesis block, which needs no votes.
    #[must_use]
    pub fn genesis() -> Self {
        Self::default()
    }

    /// Returns the QC for an instance whose genesis block has the hash `block`. This QC needs no votes.
    #[must_use]
    pub fn for_genesis(block: Hash256) -> Self {
        Self { block, ..Self::default() }
    }
}
