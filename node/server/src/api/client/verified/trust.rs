//! Decides whether a response is valid, and follows the membership changes that it proves.

use std::collections::BTreeSet;
use std::path::Path;

use bytes::Bytes;
use quorumscope_core::crypto::{Ed25519Ring, Hash256, Identity};
use quorumscope_core::replica::receipt::{ReceiptError, TrustedVoters};
use quorumscope_core::types::NodeId;
use quorumscope_node::setup::config::Trust;
use quorumscope_node::setup::tls::Issuer;

use crate::signed::Receipt;

/// The voters and keys that the client has verified so far.
pub(super) struct TrustState {
    voters: TrustedVoters,
    keys: Ed25519Ring,
    /// The nodes in `keys`.
    known_nodes: BTreeSet<NodeId>,
    /// Verifies the certificates of new replicas. `None` if the client has no `ca.crt`.
    issuer: Option<Issuer>,
}

impl TrustState {
    pub(super) fn new(trust: &Trust, ca: Option<&Path>) -> Result<Self, String> {
        let (voters, keys) = trust.anchor()?;
        let issuer = ca.map(|ca| Issuer::new(ca, trust.cluster)).transpose().map_err(|error| error.to_string())?;
        Ok(Self { voters, keys, known_nodes: trust.replicas.iter().map(|replica| replica.id).collect(), issuer })
    }

    pub(super) fn voters(&self) -> &TrustedVoters {
        &self.voters
    }

    /// A current voter whose key is unknown. A Byzantine replica can prove an epoch and withhold its certificates.
    pub(super) fn voter_without_key(&self) -> Option<NodeId> {
        self.voters.quorum().voters().iter().copied().find(|voter| !self.known_nodes.contains(voter))
    }

    /// The epoch up to which the client needs neither proofs nor certificates.
    pub(super) fn known_epoch(&self) -> Option<u64> {
        if self.voter_without_key().is_some() {
            return None;
        }
        Some(self.voters.epoch())
    }

    /// Valid certificates and epoch proofs are kept even if the receipt is invalid.
    pub(super) fn verify(&mut self, digest: &Hash256, receipt: &Receipt) -> Result<(), ReceiptError> {
        self.learn_keys(&receipt.certificates);
        for proof in &receipt.proofs {
            self.voters.follow(proof, &self.keys)?;
        }
        self.voters.verify(digest, &receipt.signatures, &self.keys)
    }

    /// Stops at the first invalid certificate, so that a malicious response costs one failed verification.
    fn learn_keys(&mut self, certificates: &[(NodeId, Bytes)]) {
        for (node, certificate) in certificates {
            if self.known_nodes.contains(node) {
                continue;
            }
            let Some(issuer) = &self.issuer else { return };
            let Some(key) = issuer.verified_key(certificate, *node) else { return };
            if self.keys.register(Identity::Node(*node), key).is_err() {
                return;
            }
            self.known_nodes.insert(*node);
        }
    }
}
