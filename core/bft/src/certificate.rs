//! Quorum certificates.
//!
//! A certificate contains signatures from distinct voters over one statement. The statement is not included: the
//! receiver derives it from the enclosing message, so a certificate cannot be reused for anything else. The executor
//! verifies the signatures, and [`Certificate::is_quorum`] checks that they form a quorum.

use quorumscope_base::crypto::{Identity, Signature, SignatureCheck, Statement};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::NodeId;
use serde::{Deserialize, Serialize};

/// Signatures over one statement, sorted by voter and without duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Certificate(Vec<(NodeId, Signature)>);

impl Certificate {
    /// Keeps the first `needed` signatures in voter order, so that messages carry no more than necessary.
    #[must_use]
    pub fn from_signatures(signatures: impl Iterator<Item = (NodeId, Signature)>, needed: u32) -> Self {
        let mut sorted: Vec<(NodeId, Signature)> = Vec::with_capacity(needed as usize);
        for (voter, signature) in signatures {
            if let Err(position) = sorted.binary_search_by_key(&voter, |(signer, _)| *signer) {
                sorted.insert(position, (voter, signature));
            }
        }
        sorted.truncate(needed as usize);
        Self(sorted)
    }

    /// The signers.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.0.iter().map(|(voter, _)| *voter)
    }

    /// The signatures, sorted by voter.
    #[must_use]
    pub fn signatures(&self) -> &[(NodeId, Signature)] {
        &self.0
    }

    /// Whether the signers form a quorum, are all voters, and are sorted without repeats. This makes the form
    /// canonical.
    #[must_use]
    pub fn is_quorum(&self, quorum: &ByzantineQuorum) -> bool {
        let is_sorted = self.voters().is_sorted_by(|voter, next| voter < next);
        is_sorted && self.voters().all(|voter| quorum.is_voter(voter)) && quorum.is_quorum(self.voters())
    }

    /// Appends the signatures to verify to `claims`. `statement` returns the statement that a given voter signed.
    pub fn claims(&self, statement: impl Fn(NodeId) -> Statement, claims: &mut Vec<SignatureCheck>) {
        claims.extend(self.0.iter().map(|(voter, signature)| SignatureCheck {
            by: Identity::Node(*voter),
            statement: statement(*voter),
            signature: *signature,
        }));
    }
}
