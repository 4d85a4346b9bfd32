//! Receipts: proof for a client that the cluster executed its requests.
//!
//! A replica signs one [`digest`] over the executions of many requests. The signatures of f+1 voters form a receipt,
//! because at least one of these voters is honest (PBFT §4.1). Any node may collect them, so the client needs only one
//! connection. A client that hears from each replica directly uses [`reply`](quorumscope_base::client::reply) instead.
//!
//! A client starts from [`TrustedVoters`] that it got from the operator, and follows the epoch proofs from there. The
//! statement names no epoch: an execution stays true, and only voters of the client's latest epoch are counted.
//!
//! Caveat: a client cannot notice a membership change that nobody shows it. The keys of f+1 voters of the epoch that
//! it trusts can forge a receipt, even after these voters were removed (a long-range attack).

use quorumscope_base::crypto::{
    Domain, Family, Hash256, Hasher256, Identity, InvalidSignature, Signature, SignatureCheck, Statement, Verifier,
};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::types::{LogIndex, NodeId};

use super::epoch::EpochProof;
use super::{Certificate, session};

/// The statement tag of a receipt in the session domain.
const RECEIPT_TAG: u8 = 3;

/// Hashes the fact that a request was executed at `index` and returned `result`.
///
/// `request` must cover the request's content and a value that the client never reuses. Otherwise the receipt of an
/// earlier request could be replayed.
#[must_use]
pub fn execution_hash(request: &Hash256, index: LogIndex, result: &[u8]) -> Hash256 {
    Hasher256::new().update(&request.0).number(index.0).update(result).finish()
}

/// Combines the [`execution_hash`] of each request, in the client's order.
#[must_use]
pub fn digest(executions: &[Hash256]) -> Hash256 {
    let mut hasher = Hasher256::new();
    for execution in executions {
        hasher.update(&execution.0);
    }
    hasher.finish()
}

/// The statement that a replica signs once it has performed all executions in `digest` itself.
#[must_use]
pub fn statement(cluster: u64, digest: &Hash256) -> Statement {
    Statement::new(&session(cluster), RECEIPT_TAG).hash(digest)
}

/// Why a receipt or an epoch proof was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// Fewer than f+1 distinct voters have signed.
    #[error("the receipt is signed by {found} of the current voters, but needs {needed}")]
    TooFewSigners {
        /// The number of distinct voters among the signers.
        found: u32,
        /// f+1.
        needed: u32,
    },
    /// A signature is forged, or is for another request or result. Its alleged signer need not be at fault.
    #[error("the receipt's signatures do not match this request and result")]
    InvalidSignature,
    /// The proof of this epoch is not signed by a quorum of the epoch before it.
    #[error("the proof of epoch {0} is invalid")]
    InvalidEpochProof(u64),
}

/// Collects signatures over one digest until they form a receipt.
#[derive(Clone, Debug)]
pub struct ReceiptCollector {
    statement: Statement,
    signatures: Vec<(NodeId, Signature)>,
}

impl ReceiptCollector {
    /// Starts with the collecting replica's own signature, which is not verified.
    #[must_use]
    pub fn new(statement: Statement, node: NodeId, signature: Signature) -> Self {
        Self { statement, signatures: vec![(node, signature)] }
    }

    /// Adds the signature of `by`, unless that node has already signed.
    ///
    /// # Errors
    /// Fails if the signature is invalid. It is then dropped, so that a Byzantine peer cannot corrupt the receipt.
    pub fn add(&mut self, by: NodeId, signature: Signature, keys: &dyn Verifier) -> Result<(), InvalidSignature> {
        if self.signatures.iter().all(|(signer, _)| *signer != by) {
            keys.verify(&[SignatureCheck { by: Identity::Node(by), statement: self.statement.clone(), signature }])?;
            self.signatures.push((by, signature));
        }
        Ok(())
    }

    /// Returns the receipt if f+1 of `voters` have signed.
    #[must_use]
    pub fn receipt(&self, voters: &ByzantineQuorum) -> Option<Certificate> {
        let voter_signatures = self.signatures.iter().copied().filter(|(signer, _)| voters.is_voter(*signer));
        let receipt = Certificate::from_signatures(voter_signatures, voters.one_honest());
        let has_enough_signers = voters.count_distinct_voters(receipt.voters()) == voters.one_honest();
        if has_enough_signers { Some(receipt) } else { None }
    }
}

/// The latest epoch that a client has verified, and its voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedVoters {
    cluster: u64,
    family: Family,
    epoch: u64,
    quorum: ByzantineQuorum,
}

impl TrustedVoters {
    /// Trusts that `voters`, which must be distinct, are those of `epoch`. `family` is the cluster's protocol.
    #[must_use]
    pub fn new(cluster: u64, family: Family, epoch: u64, voters: &[NodeId]) -> Self {
        Self { cluster, family, epoch, quorum: ByzantineQuorum::new(voters, false) }
    }

    /// The number of the epoch.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The voters of the epoch.
    #[must_use]
    pub fn quorum(&self) -> &ByzantineQuorum {
        &self.quorum
    }

    /// Moves on to the epoch that `proof` begins. The proof of the current or an earlier epoch changes nothing.
    ///
    /// # Errors
    /// Fails if the proof skips an epoch, or is not signed by a quorum of the current voters.
    pub fn follow(&mut self, proof: &EpochProof, keys: &dyn Verifier) -> Result<(), ReceiptError> {
        let epoch = proof.epoch;
        if epoch <= self.epoch {
            return Ok(());
        }
        if !proof.follows(self.epoch, &self.quorum, true) {
            return Err(ReceiptError::InvalidEpochProof(epoch));
        }
        let domain = Domain { cluster: self.cluster, configuration: epoch, instance: epoch, family: self.family };
        let mut claims = Vec::new();
        proof.claims(&domain, &mut claims);
        keys.verify(&claims).map_err(|_| ReceiptError::InvalidEpochProof(epoch))?;
        *self = Self::new(self.cluster, self.family, epoch, &proof.members.voters);
        Ok(())
    }

    /// Checks that f+1 voters have signed `digest`, which the client must compute from its own requests. At most f+1
    /// signatures are verified, however many the receipt holds.
    ///
    /// # Errors
    /// Fails if too few voters have signed, or if a signature is invalid.
    pub fn verify(&self, digest: &Hash256, receipt: &Certificate, keys: &dyn Verifier) -> Result<(), ReceiptError> {
        let needed = self.quorum.one_honest();
        let voter_signatures = receipt.signatures().iter().copied().filter(|(signer, _)| self.quorum.is_voter(*signer));
        let certificate = Certificate::from_signatures(voter_signatures, needed);
        let signer_count = self.quorum.count_distinct_voters(certificate.voters());
        if signer_count < needed {
            return Err(ReceiptError::TooFewSigners { found: signer_count, needed });
        }
        let mut claims = Vec::new();
        certificate.claims(|_| statement(self.cluster, digest), &mut claims);
        keys.verify(&claims).map_err(|_| ReceiptError::InvalidSignature)
    }
}

#[cfg(test)]
mod tests;
