//! Evidence of Byzantine behaviour.
//!
//! An *attestation* is a signed protocol statement. Evidence consists of two conflicting attestations from one signer,
//! or one that is inconsistent in itself ([`offence`]). [`Evidence::judge`] is a pure function of the attestations and
//! the public keys, so every node reaches the same verdict, even when it replays the log much later. Forged signatures,
//! corrupt messages and slowness never lead to a conviction, because they prove nothing about the alleged sender.
//!
//! **Cost.** Checking evidence verifies two signatures, or one for an invalid new-view message. For a new-view message
//! it also recomputes the proposals, over at most [`MAX_WINDOW`] sequence numbers per view change. Evidence has a
//! canonical encoding of at most [`MAX_BYTES`]. Two votes take about 300 bytes, and a new-view message about 40 bytes
//! per prepare certificate in its view changes.
//!
//! Start with `attestation` and `offence`. `watch` detects misbehaviour, `accuser` broadcasts and submits the evidence,
//! and `submission` encodes it as a request.

pub(crate) mod accuser;
pub mod attestation;
pub mod event;
pub mod offence;
pub mod submission;
#[cfg(test)]
mod tests;
pub mod watch;

pub use attestation::{Attestation, NewViewSummary, PreparedState, SignedAttestation, ViewChangeSummary};
use bytes::Bytes;
pub use event::Event;
pub use offence::MAX_WINDOW;
pub use quorumscope_base::conviction::{Conviction, Offence};
use quorumscope_base::crypto::{Domain, Hash256, Identity, InvalidSignature, SignatureCheck, Verifier};
use quorumscope_base::types::NodeId;
use serde::{Deserialize, Serialize};
pub use watch::Watch;

/// Maximum size of encoded evidence, in bytes. A new-view message from 100 replicas with full windows takes about 1.5
/// MB.
pub const MAX_BYTES: usize = 4 << 20;

/// One or two signed attestations that prove misbehaviour by their signer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Evidence {
    culprit: NodeId,
    configuration: u64,
    instance: u64,
    first: SignedAttestation,
    second: Option<SignedAttestation>,
}

/// The reason why evidence fails to prove an offence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEvidence {
    /// The evidence is not in canonical form.
    #[error("the evidence is not in canonical form")]
    Malformed,
    /// An honest node could have signed the attestations.
    #[error("an honest node could have signed these statements")]
    NoContradiction,
    /// A signature is invalid, so the evidence was fabricated by another node.
    #[error(transparent)]
    Forged(#[from] InvalidSignature),
}

impl Evidence {
    /// Builds evidence from attestations that `culprit` signed in this domain. `None` if an honest node could have
    /// signed them. Does not verify signatures.
    #[must_use]
    pub fn from_attestations(
        culprit: NodeId,
        domain: &Domain,
        attestation: SignedAttestation,
        second_attestation: Option<SignedAttestation>,
    ) -> Option<Self> {
        let Domain { configuration, instance, .. } = *domain;
        let (first, second) = match second_attestation {
            Some(second_attestation) if canonical_bytes(&attestation) > canonical_bytes(&second_attestation) => {
                (second_attestation, Some(attestation))
            }
            second_attestation => (attestation, second_attestation),
        };
        let evidence = Self { culprit, configuration, instance, first, second };
        if evidence.offence().is_ok() { Some(evidence) } else { None }
    }

    /// The accused node.
    #[must_use]
    pub fn culprit(&self) -> NodeId {
        self.culprit
    }

    /// Returns the offence that this evidence proves, assuming that its signatures are valid.
    ///
    /// # Errors
    /// Fails if the evidence is malformed, or if an honest node could have signed the attestations.
    pub fn offence(&self) -> Result<Offence, InvalidEvidence> {
        let names_other_signer = self
            .attestations()
            .filter_map(|signed| claimed_signer(&signed.attestation))
            .any(|signer| signer != self.culprit);
        let is_sorted =
            self.second.as_ref().is_none_or(|second| canonical_bytes(&self.first) < canonical_bytes(second));
        if names_other_signer || !is_sorted {
            return Err(InvalidEvidence::Malformed);
        }
        let offence = match &self.second {
            Some(second) => offence::proven_by_pair(&self.first.attestation, &second.attestation),
            None => offence::proven_by_one(&self.first.attestation),
        };
        offence.ok_or(InvalidEvidence::NoContradiction)
    }

    /// The one or two signatures to verify.
    #[must_use]
    pub fn claims(&self, cluster: u64) -> Vec<SignatureCheck> {
        let Self { culprit, configuration, instance, .. } = *self;
        let mut claims = Vec::new();
        for signed in self.attestations() {
            let domain = Domain { cluster, configuration, instance, family: signed.attestation.family() };
            let statement = signed.attestation.statement(&domain);
            claims.push(SignatureCheck { by: Identity::Node(culprit), statement, signature: signed.signature });
        }
        claims
    }

    fn attestations(&self) -> impl Iterator<Item = &SignedAttestation> {
        core::iter::once(&self.first).chain(&self.second)
    }

    /// Checks the evidence for `cluster`, including its signatures, and returns the resulting conviction.
    ///
    /// # Errors
    /// Fails if the evidence is malformed, proves no offence, or has an invalid signature.
    pub fn judge(&self, cluster: u64, keys: &dyn Verifier) -> Result<Conviction, InvalidEvidence> {
        self.offence()?;
        keys.verify(&self.claims(cluster))?;
        self.to_conviction()
    }

    /// Like `judge`, for evidence whose signatures have already been verified.
    ///
    /// # Errors
    /// Fails if the evidence is malformed or proves no offence.
    pub fn to_conviction(&self) -> Result<Conviction, InvalidEvidence> {
        let offence = self.offence()?;
        Ok(Conviction { culprit: self.culprit, offence, evidence: self.hash(), instance: self.instance })
    }

    /// The protocol instance of the attestations.
    #[must_use]
    pub fn instance(&self) -> u64 {
        self.instance
    }

    /// Returns the canonical encoding.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        canonical_bytes(self).into()
    }

    /// Decodes evidence.
    ///
    /// # Errors
    /// The bytes are too long, are not evidence, or are not its canonical encoding.
    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidEvidence> {
        if bytes.len() > MAX_BYTES {
            return Err(InvalidEvidence::Malformed);
        }
        let evidence: Self = postcard::from_bytes(bytes).map_err(|_| InvalidEvidence::Malformed)?;
        if canonical_bytes(&evidence) == bytes { Ok(evidence) } else { Err(InvalidEvidence::Malformed) }
    }

    /// The hash of the canonical encoding.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        Hash256::of(&canonical_bytes(self))
    }
}

/// The replica ID inside an attestation. Only view changes and stop statements contain one.
fn claimed_signer(attestation: &Attestation) -> Option<NodeId> {
    if let Attestation::ViewChange(change) = attestation {
        Some(change.replica)
    } else if let Attestation::Stopped { replica, .. } = attestation {
        Some(*replica)
    } else {
        None
    }
}

fn canonical_bytes<T: Serialize>(value: &T) -> Vec<u8> {
    postcard::to_allocvec(value).expect("numbers, hashes and lists always encode")
}
