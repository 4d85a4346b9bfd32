//! Epoch proofs, and the root from which an epoch starts.
//!
//! A quorum of the old voters signs the final state and the new voters. The statement has its own kind and the *next*
//! epoch's domain, so it cannot be mistaken for a checkpoint. Consecutive proofs, each verified with the voters of the
//! one before, are an *epoch change proof* (LibraBFT): a node that knows the first members can follow it to the
//! present.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Identity, Signature, SignatureCheck, Statement};
use quorumscope_base::membership::Membership;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::small_sort;
use quorumscope_base::types::{LogIndex, NodeId, Sequence, Term};
use serde::{Deserialize, Serialize};

use crate::{Certificate, Checkpoint, StableCheckpoint};

/// The statement kind of an epoch proof within a protocol's domain.
pub const EPOCH_PROOF: u8 = 48;

/// The statement that voters of the previous epoch sign: all fields of the checkpoint, including the new members' hash.
#[must_use]
pub fn statement(checkpoint: &Checkpoint, domain: &Domain) -> Statement {
    checkpoint.statement_of(EPOCH_PROOF, domain)
}

/// One voter's vote for the end of its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EndVote {
    /// The new epoch.
    pub epoch: u64,
    /// The new epoch's initial state, including the hash of its membership.
    pub checkpoint: Checkpoint,
    /// The sender's signature.
    pub signature: Signature,
}

impl EndVote {
    /// The signature to verify.
    #[must_use]
    pub fn claim(&self, domain: &Domain, by: NodeId) -> SignatureCheck {
        SignatureCheck {
            by: Identity::Node(by),
            statement: statement(&self.checkpoint, domain),
            signature: self.signature,
        }
    }
}

/// The proof that one epoch has ended and the next begins.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EpochProof {
    /// The new epoch.
    pub epoch: u64,
    /// The new epoch's initial state.
    pub checkpoint: Checkpoint,
    /// The new epoch's membership.
    pub members: Membership,
    /// Signatures of the previous epoch's voters.
    pub certificate: Certificate,
}

impl EpochProof {
    /// Whether this is a valid proof for the epoch after `epoch`, whose voters are `quorum`. Does not verify
    /// signatures. If `requires_quorum` is false, a single signature suffices; the simulator uses this to disable
    /// the quorum check.
    #[must_use]
    pub fn follows(&self, epoch: u64, quorum: &ByzantineQuorum, requires_quorum: bool) -> bool {
        let Self { checkpoint: Checkpoint { sequence, index, term, membership, .. }, members, certificate, .. } = self;
        let is_in_range = *sequence > Sequence(0)
            && *sequence < Sequence::MAX
            && *index < LogIndex::MAX
            && *term <= Term::MAX
            && epoch < super::MAX_EPOCH;
        let is_signed = if requires_quorum {
            certificate.is_quorum(quorum)
        } else {
            certificate.voters().any(|voter| quorum.is_voter(voter))
        };
        let has_only_voters = members.is_well_formed() && *members == Membership::from_voters(members.voters.clone());
        let is_next_epoch = is_in_range && self.epoch == epoch + 1;
        is_next_epoch && is_signed && has_only_voters && *membership == Checkpoint::membership_hash(members)
    }

    /// Lists the signatures to verify. `domain` is that of the new epoch.
    pub fn claims(&self, domain: &Domain, claims: &mut Vec<SignatureCheck>) {
        let statement = statement(&self.checkpoint, domain);
        self.certificate.claims(|_| statement.clone(), claims);
    }

    /// The epoch's initial state.
    #[must_use]
    pub fn root(&self) -> Arc<Root> {
        let stable = StableCheckpoint { checkpoint: self.checkpoint, certificate: Certificate::default() };
        Arc::new(Root { stable: Arc::new(stable), sources: self.certificate.voters().collect() })
    }
}

/// An epoch's initial state: a stable checkpoint that needs no certificate, because the epoch proof was verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Root {
    /// The checkpoint, with an empty certificate so that it is identical on all replicas and has no signatures to
    /// verify. Only a node that knows this root accepts it as stable.
    pub stable: Arc<StableCheckpoint>,
    /// The signers of the epoch proof. They can serve the state even if they are not voters in this epoch.
    pub sources: Vec<NodeId>,
}

impl Root {
    /// The nodes that may have this checkpoint's state: the voters, and for the root also its signers.
    #[must_use]
    pub fn sources(root: Option<&Self>, checkpoint: Option<&Checkpoint>, voters: &[NodeId]) -> Vec<NodeId> {
        let signers: &[NodeId] = match root {
            Some(root) if checkpoint == Some(&root.stable.checkpoint) => &root.sources,
            Some(_) | None => &[],
        };
        small_sort::distinct(voters.iter().chain(signers).copied())
    }
}

impl StableCheckpoint {
    /// Whether a quorum has signed this checkpoint, or it is the current epoch's `root`.
    #[must_use]
    pub fn is_proven_after(&self, root: Option<&Root>, quorum: &ByzantineQuorum) -> bool {
        root.is_some_and(|root| *root.stable == *self) || self.is_proven(quorum)
    }
}
