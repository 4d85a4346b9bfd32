//! The statements that a HotStuff replica signs.
//!
//! Proposals, votes and timeouts. The first two name a block by the hash of its [`Header`].

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::crypto::{Domain, Hash256, Hasher256, Statement};
use crate::replica::Certificate;
use crate::types::Term;

/// Kinds of statements.
const PROPOSAL: u8 = 1;
const VOTE: u8 = 2;
const TIMEOUT: u8 = 3;

/// A block by view and hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BlockId {
    /// Its view.
    pub view: Term,
    /// Its hash.
    pub block: Hash256,
}

/// A quorum has voted for one block (§4.2, "QC").
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct QuorumCertificate {
    /// The block's view.
    pub view: Term,
    /// The block's hash.
    pub block: Hash256,
    /// The votes.
    pub certificate: Certificate,
}

/// A block with its batch replaced by the batch's hash. It proves the block's parent to a node that knows the block's
/// hash.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Header {
    /// The view that it was proposed in.
    pub view: Term,
    /// The certificate of its parent.
    pub justify: Arc<QuorumCertificate>,
    /// The hash of its batch.
    pub batch: Hash256,
}

impl Header {
    /// The hash of the block.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        hash(self.view, &self.justify, &self.batch)
    }
}

pub(crate) fn hash(view: Term, justify: &QuorumCertificate, batch: &Hash256) -> Hash256 {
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

/// The statement that a voter signs. `names_view` is the rule `hotstuff.certificate-names-view`.
#[must_use]
pub fn vote_statement(domain: &Domain, view: Term, block: &Hash256, names_view: bool) -> Statement {
    let view = if names_view { view } else { Term(0) };
    Statement::new(domain, VOTE).number(view.0).hash(block)
}

/// The statement that a replica signs on a timeout. `high` is the view of its highest certificate.
#[must_use]
pub fn timeout_statement(domain: &Domain, view: Term, high: Term) -> Statement {
    Statement::new(domain, TIMEOUT).number(view.0).number(high.0)
}
