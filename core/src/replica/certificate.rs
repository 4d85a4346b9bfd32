//! Quorum certificates.
//!
//! A certificate holds signatures of enough distinct voters over one statement. The receiver computes that statement
//! itself, so a certificate proves only what its position in the message implies. The executor verifies the signatures.
//! [`Certificate::is_enough`] counts them.

use serde::{Deserialize, Serialize};

use crate::crypto::{Claim, Identity, Signature, Statement};
use crate::quorum::Byzantine;
use crate::types::NodeId;

/// Signatures over one statement, sorted by voter, each voter once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Certificate(Vec<(NodeId, Signature)>);

impl Certificate {
    /// Keeps the first `needed` signatures in voter order, so that messages carry no more than necessary.
    #[must_use]
    pub fn of(signatures: impl Iterator<Item = (NodeId, Signature)>, needed: u32) -> Self {
        let mut list: Vec<(NodeId, Signature)> = Vec::with_capacity(needed as usize);
        for (voter, signature) in signatures {
            if let Err(at) = list.binary_search_by_key(&voter, |(known, _)| *known) {
                list.insert(at, (voter, signature));
            }
        }
        list.truncate(needed as usize);
        Self(list)
    }

    /// The signers.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.0.iter().map(|(voter, _)| *voter)
    }

    /// The signatures by voter.
    #[must_use]
    pub fn signatures(&self) -> &[(NodeId, Signature)] {
        &self.0
    }

    /// Whether the signers form a quorum, are all voters, and are sorted without repeats. This makes the form
    /// canonical.
    #[must_use]
    pub fn is_enough(&self, quorum: &Byzantine) -> bool {
        let in_order = self.0.windows(2).all(|pair| pair[0].0 < pair[1].0);
        in_order && self.voters().all(|voter| quorum.is_voter(voter)) && quorum.is_quorum(self.voters())
    }

    /// Lists the signatures to verify. `statement` returns what each voter signed.
    pub fn claims(&self, statement: impl Fn(NodeId) -> Statement, claims: &mut Vec<Claim>) {
        claims.extend(self.0.iter().map(|(voter, signature)| Claim {
            by: Identity::Node(*voter),
            statement: statement(*voter),
            signature: *signature,
        }));
    }
}
