//! Evidence that a node has lied.
//!
//! Evidence is two contradictory attestations of one signer, or one that contradicts itself ([`offence`]).
//! [`Evidence::judge`] is a pure function of the attestations and the keys. Every node reaches the same verdict, even
//! when it replays the log years later. Forged signatures, corrupted messages and slowness never convict, because they
//! prove nothing about the alleged sender.
//!
//! **Cost.** Judging verifies two signatures, or one for an unfounded new view. For a new view it also recomputes the
//! proposals, over at most [`MAX_WINDOW`] numbers per view change. Evidence has a canonical encoding of at most
//! [`MAX_BYTES`]. Two votes take about 300 bytes, and a new view about 40 bytes for each proof in its view changes.
//!
//! Read `attestation` and `offence` next. Then `watch` finds evidence, `accuser` spreads and submits it, and `decided`
//! turns it into a conviction.

mod accuser;
pub mod attestation;
pub mod decided;
pub mod event;
pub mod offence;
#[cfg(test)]
pub(crate) mod tests;
pub mod watch;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub(crate) use accuser::Accuser;
pub use attestation::{Attestation, NewViewSummary, PreparedState, Signed, ViewChangeSummary};
pub use event::Event;
pub use offence::MAX_WINDOW;
pub use watch::Watch;

pub use crate::conviction::{Conviction, Offence};
use crate::crypto::{Claim, Domain, Forged, Hash256, Identity, Verifier};
use crate::types::NodeId;

/// The size limit of evidence. A new view of a hundred replicas with full windows takes about 1.5 MB.
pub const MAX_BYTES: usize = 4 << 20;

/// Attestations that accuse their signer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Evidence {
    culprit: NodeId,
    configuration: u64,
    instance: u64,
    first: Signed,
    second: Option<Signed>,
}

/// Why evidence proves no offence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoProof {
    /// The evidence is not in canonical form.
    #[error("this is not evidence in its one form")]
    Malformed,
    /// An honest node could have signed the attestations.
    #[error("an honest node may have said this")]
    NoContradiction,
    /// A signature is invalid: another node frames the accused.
    #[error(transparent)]
    Forged(#[from] Forged),
}

impl Evidence {
    /// Builds evidence from attestations that `culprit` signed in this domain. `None` if an honest node could have
    /// signed them. Does not verify signatures.
    #[must_use]
    pub fn of(culprit: NodeId, domain: &Domain, one: Signed, other: Option<Signed>) -> Option<Self> {
        let Domain { configuration, instance, .. } = *domain;
        let (first, second) = match other {
            Some(other) if encoded(&one) > encoded(&other) => (other, Some(one)),
            other => (one, other),
        };
        let evidence = Self { culprit, configuration, instance, first, second };
        evidence.offence().is_ok().then_some(evidence)
    }

    /// The accused node.
    #[must_use]
    pub fn culprit(&self) -> NodeId {
        self.culprit
    }

    /// The offence that it proves if the signatures are valid.
    ///
    /// # Errors
    /// The evidence is malformed, or an honest node could have signed it.
    pub fn offence(&self) -> Result<Offence, NoProof> {
        let attestations = || [Some(&self.first), self.second.as_ref()].into_iter().flatten();
        let own =
            attestations().all(|signed| speaker(&signed.attestation).is_none_or(|speaker| speaker == self.culprit));
        let in_order = self.second.as_ref().is_none_or(|second| encoded(&self.first) < encoded(second));
        if !own || !in_order {
            return Err(NoProof::Malformed);
        }
        let offence = match &self.second {
            Some(second) => offence::together(&self.first.attestation, &second.attestation),
            None => offence::alone(&self.first.attestation),
        };
        offence.ok_or(NoProof::NoContradiction)
    }

    /// The one or two signatures to verify.
    #[must_use]
    pub fn claims(&self, cluster: u64) -> Vec<Claim> {
        let Self { culprit, configuration, instance, first, second } = self;
        let claim = |signed: &Signed| {
            let family = signed.attestation.family();
            let domain = Domain { cluster, configuration: *configuration, instance: *instance, family };
            let statement = signed.attestation.statement(&domain);
            Claim { by: Identity::Node(*culprit), statement, signature: signed.signature }
        };
        [Some(first), second.as_ref()].into_iter().flatten().map(claim).collect()
    }

    /// Judges the evidence for this cluster, and verifies its signatures with `keys`.
    ///
    /// # Errors
    /// The reason why it does not convict.
    pub fn judge(&self, cluster: u64, keys: &dyn Verifier) -> Result<Conviction, NoProof> {
        self.offence()?;
        keys.verify(&self.claims(cluster))?;
        self.verified()
    }

    /// The verdict for evidence whose signatures are already verified.
    ///
    /// # Errors
    /// The reason why it does not convict.
    pub fn verified(&self) -> Result<Conviction, NoProof> {
        let (culprit, instance, offence) = (self.culprit, self.instance, self.offence()?);
        Ok(Conviction { culprit, offence, evidence: self.hash(), instance })
    }

    /// The protocol instance of the attestations.
    #[must_use]
    pub fn instance(&self) -> u64 {
        self.instance
    }

    /// Its canonical encoding.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encoded(self).into()
    }

    /// Decodes evidence.
    ///
    /// # Errors
    /// The bytes are too long, are not evidence, or are not its canonical encoding.
    pub fn decode(bytes: &[u8]) -> Result<Self, NoProof> {
        if bytes.len() > MAX_BYTES {
            return Err(NoProof::Malformed);
        }
        let evidence: Self = postcard::from_bytes(bytes).map_err(|_| NoProof::Malformed)?;
        if encoded(&evidence) == bytes { Ok(evidence) } else { Err(NoProof::Malformed) }
    }

    /// The hash of its encoding.
    #[must_use]
    pub fn hash(&self) -> Hash256 {
        Hash256::of(&encoded(self))
    }
}

/// The signer that an attestation names. Most attestations name none.
fn speaker(attestation: &Attestation) -> Option<NodeId> {
    if let Attestation::ViewChange(left) = attestation {
        Some(left.replica)
    } else if let Attestation::Stopped { replica, .. } = attestation {
        Some(*replica)
    } else {
        None
    }
}

fn encoded<T: Serialize>(value: &T) -> Vec<u8> {
    postcard::to_allocvec(value).expect("numbers, hashes and lists always encode")
}
