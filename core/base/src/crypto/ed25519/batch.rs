//! Batch verification without entropy.
//!
//! `ed25519-zebra` checks a random linear combination of the verification equations, and takes the coefficients from
//! the caller's generator. This module seeds that generator with a hash of the whole batch, so an attacker who adapts
//! the batch to the coefficients changes them all.
//!
//! The library assigns the coefficients in hash map order, which may differ between runs. A valid batch passes in every
//! order, and an invalid batch passes with probability 2⁻¹²⁸ per attempt.

#[cfg(test)]
mod tests;

use ed25519_zebra::{VerificationKey, batch};
use rand_core::{Infallible, TryCryptoRng, TryRng, utils};

use crate::crypto::{Hash256, Hasher256, Signature};

/// A signature with its key and message.
#[derive(Clone, Copy, Debug)]
pub(super) struct SignedMessage<'a> {
    pub(super) key: &'a VerificationKey,
    pub(super) message: &'a [u8],
    pub(super) signature: &'a Signature,
}

impl SignedMessage<'_> {
    /// Verifies this signature alone.
    pub(super) fn verify(&self) -> bool {
        self.key.verify(&self.signature.0.into(), self.message).is_ok()
    }
}

/// Verifies a batch. The result is the same as that of verifying each signature alone.
pub(super) fn verify_batch(batch: &[SignedMessage<'_>]) -> bool {
    let mut verifier = batch::Verifier::new();
    for signed in batch {
        verifier.queue(((*signed.key).into(), signed.signature.0.into(), signed.message));
    }
    verifier.verify(CoefficientRng::new(batch)).is_ok()
}

/// SHA-256 in counter mode.
struct CoefficientRng {
    seed: Hash256,
    counter: u64,
}

impl CoefficientRng {
    fn new(batch: &[SignedMessage<'_>]) -> Self {
        let mut hasher = Hasher256::new();
        hasher.update(b"quorumscope batch 2");
        for signed in batch {
            hasher.update(signed.key.as_ref()).update(&signed.signature.0);
            hasher.number(signed.message.len() as u64).update(signed.message);
        }
        Self { seed: hasher.finish(), counter: 0 }
    }
}

impl TryCryptoRng for CoefficientRng {}

impl TryRng for CoefficientRng {
    type Error = Infallible;

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for chunk in bytes.chunks_mut(size_of::<Hash256>()) {
            let block = Hasher256::new().update(&self.seed.0).number(self.counter).finish();
            chunk.copy_from_slice(&block.0[..chunk.len()]);
            self.counter += 1;
        }
        Ok(())
    }

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        utils::next_word_via_fill(self)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        utils::next_word_via_fill(self)
    }
}
