//! The Ed25519 signer and key ring.
//!
//! This module registers keys and chooses between single and batch verification. Read next: `batch`.

mod batch;
#[cfg(test)]
mod tests;

use core::fmt;

use ed25519_dalek::{Signer as _, SigningKey, VerifyingKey};
use ed25519_zebra::VerificationKey;
use litemap::LiteMap;

use super::{Identity, InvalidSignature, PublicKey, Signature, SignatureCheck, Signer, Statement, Verifier};
use batch::{SignedMessage, verify_batch};

/// The minimum number of claims for batch verification. Compared with individual verification, a batch from 2 signers
/// takes the same time, and a batch from 64 signers takes half (see the `crypto` benchmark).
pub const MIN_BATCH_SIZE: usize = 2;

/// Signs for one identity (RFC 8032). Signing needs no entropy, so a statement has one signature.
pub struct Ed25519Signer {
    identity: Identity,
    key: SigningKey,
}

impl Ed25519Signer {
    /// A signer with this secret key. The caller generates and stores the key.
    #[must_use]
    pub fn new(identity: Identity, secret: [u8; 32]) -> Self {
        Self { identity, key: SigningKey::from_bytes(&secret) }
    }

    /// The key that peers register to verify this signer's signatures.
    #[must_use]
    pub fn public_key(&self) -> PublicKey {
        PublicKey(self.key.verifying_key().to_bytes())
    }

    fn sign_bytes(&self, message: &[u8]) -> Signature {
        Signature(self.key.sign(message).to_bytes())
    }
}

impl fmt::Debug for Ed25519Signer {
    /// Omits the secret key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ed25519Signer({}, {})", self.identity, self.public_key())
    }
}

impl Signer for Ed25519Signer {
    fn identity(&self) -> Identity {
        self.identity
    }

    fn sign(&self, statement: &Statement) -> Signature {
        self.sign_bytes(statement.bytes())
    }
}

/// The public keys of a cluster and its clients.
#[derive(Clone, Debug, Default)]
pub struct Ed25519Ring {
    keys: LiteMap<Identity, VerificationKey>,
}

/// Why a public key is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The key is not a point of the curve, or its encoding is not canonical.
    #[error("the public key of {0} is not a canonical curve point: check that it was copied correctly")]
    Malformed(Identity),
    /// The key is one of the eight small-order points, for which signatures can be forged.
    #[error("the public key of {0} has small order, so anyone could forge its signatures: generate a new key")]
    SmallOrder(Identity),
    /// The identity has another key already.
    #[error("{0} is already registered with a different public key, and keys cannot be changed")]
    Changed(Identity),
    /// Another identity has this key.
    #[error("the public key of {0} is already registered for {1}: generate a separate key for each identity")]
    Shared(Identity, Identity),
}

impl Ed25519Ring {
    /// Registers an identity's key. Repeating a registration is allowed.
    ///
    /// # Errors
    /// The key is malformed or of small order, the identity already has a different key, or another identity has this
    /// key (one signature would count as two votes).
    pub fn register(&mut self, identity: Identity, key: PublicKey) -> Result<(), KeyError> {
        // ZIP 215 accepts non-canonical and small-order keys, so `ed25519-zebra` has no checks for them.
        let point = VerifyingKey::from_bytes(&key.0).map_err(|_| KeyError::Malformed(identity))?.to_edwards();
        if point.compress().0 != key.0 {
            return Err(KeyError::Malformed(identity));
        }
        if point.is_small_order() {
            return Err(KeyError::SmallOrder(identity));
        }

        if let Some((owner, _)) = self.keys.iter().find(|(_, registered)| registered.as_ref() == key.0) {
            return if *owner == identity { Ok(()) } else { Err(KeyError::Shared(identity, *owner)) };
        }
        if self.keys.contains_key(&identity) {
            return Err(KeyError::Changed(identity));
        }

        let decoded = VerificationKey::try_from(key.0).map_err(|_| KeyError::Malformed(identity))?;
        self.keys.insert(identity, decoded);
        Ok(())
    }

    /// Whether a key is registered for `identity`.
    #[must_use]
    pub fn contains(&self, identity: Identity) -> bool {
        self.keys.contains_key(&identity)
    }

    /// Pairs a claim with its signer's key. Returns `None` if the signer is not registered.
    fn signed_message<'a>(&'a self, claim: &'a SignatureCheck) -> Option<SignedMessage<'a>> {
        let key = self.keys.get(&claim.by)?;
        Some(SignedMessage { key, message: claim.statement.bytes(), signature: &claim.signature })
    }
}

impl Verifier for Ed25519Ring {
    fn verify(&self, claims: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        if claims.len() >= MIN_BATCH_SIZE {
            let batch: Option<Vec<_>> = claims.iter().map(|claim| self.signed_message(claim)).collect();
            if batch.is_some_and(|batch| verify_batch(&batch)) {
                return Ok(());
            }
        }
        // A failed batch does not name the invalid claim, so verify each claim in order. A forged claim thus costs one
        // batch more than single verification would.
        for claim in claims {
            let is_valid = self.signed_message(claim).is_some_and(|message| message.verify());
            if !is_valid {
                return Err(InvalidSignature { by: claim.by });
            }
        }
        Ok(())
    }
}
