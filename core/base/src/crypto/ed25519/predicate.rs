//! Signature verification by the rules of ZIP 215.
//!
//! Given a key `A`, a signature `(R, s)` and a message `M`, with `k = SHA-512(R ‖ A ‖ M)`: `A` and `R` decode, in any
//! encoding; `s` is below the order of the group, which prevents malleability; and `[8][s]B = [8]R + [8][k]A`.
//!
//! A batch checks a random combination of all equations: `[8]([Σzs]B − Σ[z]R − Σ[zk]A) = 0`. If each equation holds, so
//! does the sum. If one does not, the sum holds with probability 2⁻¹²⁸ per guess. The coefficients `z` come from a hash
//! of the whole batch, so an attacker who adapts the batch to them changes them all. No entropy is needed, and every
//! machine gets the same result. Nothing here is secret, so nothing runs in constant time.

#[cfg(test)]
mod tests;

use core::iter::once;

use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::{IsIdentity as _, VartimeMultiscalarMul as _};
use sha2::{Digest as _, Sha512};

use super::super::{Hash256, Hasher256, PublicKey, Signature};

/// A public key, decoded once.
#[derive(Clone, Copy, Debug)]
pub(super) struct Key {
    bytes: PublicKey,
    minus: EdwardsPoint,
}

impl Key {
    /// Accepts any point of the curve in any encoding.
    pub(super) fn new(bytes: PublicKey) -> Option<Self> {
        Some(Self { bytes, minus: -CompressedEdwardsY(bytes.0).decompress()? })
    }

    pub(super) fn bytes(&self) -> PublicKey {
        self.bytes
    }

    pub(super) fn is_canonical(&self) -> bool {
        (-self.minus).compress().0 == self.bytes.0
    }

    pub(super) fn is_small_order(&self) -> bool {
        self.minus.is_small_order()
    }
}

/// A signature with its key and message.
#[derive(Clone, Copy, Debug)]
pub(super) struct SignedMessage<'a> {
    pub(super) key: &'a Key,
    pub(super) message: &'a [u8],
    pub(super) signature: &'a Signature,
}

/// The decoded terms of one verification equation.
struct Equation {
    r: EdwardsPoint,
    s: Scalar,
    k: Scalar,
}

impl SignedMessage<'_> {
    /// Verifies this signature alone.
    pub(super) fn verify(&self) -> bool {
        self.equation().is_some_and(|Equation { r, s, k }| {
            let expected = EdwardsPoint::vartime_double_scalar_mul_basepoint(&k, &self.key.minus, &s);
            (expected - r).mul_by_cofactor().is_identity()
        })
    }

    fn equation(&self) -> Option<Equation> {
        let [r, s] = self.signature.0.as_chunks::<32>().0 else { return None };
        let k = Sha512::new().chain_update(r).chain_update(self.key.bytes.0).chain_update(self.message);
        Some(Equation {
            r: CompressedEdwardsY(*r).decompress()?,
            s: Option::from(Scalar::from_canonical_bytes(*s))?,
            k: Scalar::from_bytes_mod_order_wide(&k.finalize().into()),
        })
    }
}

/// Verifies a batch. The result is the same as that of verifying each signature alone.
pub(super) fn verify_batch(batch: &[SignedMessage<'_>]) -> bool {
    let Some(parts) = batch.iter().map(SignedMessage::equation).collect::<Option<Vec<_>>>() else { return false };
    let seed = seed(batch, &parts);
    let mut base = Scalar::ZERO;
    // A key that signed several times is multiplied once.
    let mut keys: Vec<(&Key, Scalar)> = Vec::with_capacity(batch.len());
    let mut coefficients = Vec::with_capacity(batch.len());
    for ((signed, parts), number) in batch.iter().zip(&parts).zip(0..) {
        let z = coefficient(&seed, number);
        base += z * parts.s;
        coefficients.push(-z);
        match keys.binary_search_by(|(key, _)| key.bytes.cmp(&signed.key.bytes)) {
            Ok(at) => keys[at].1 += z * parts.k,
            Err(at) => keys.insert(at, (signed.key, z * parts.k)),
        }
    }
    let scalars = once(&base).chain(&coefficients).chain(keys.iter().map(|(_, scalar)| scalar));
    let points = once(&ED25519_BASEPOINT_POINT).chain(parts.iter().map(|parts| &parts.r));
    let points = points.chain(keys.iter().map(|(key, _)| &key.minus));
    EdwardsPoint::vartime_multiscalar_mul(scalars, points).mul_by_cofactor().is_identity()
}

/// Derives the seed of the coefficients from the keys, the signatures and (through `k`) the messages.
fn seed(batch: &[SignedMessage<'_>], parts: &[Equation]) -> Hash256 {
    let mut hasher = Hasher256::new();
    hasher.update(b"quorumscope batch 1");
    for (signed, parts) in batch.iter().zip(parts) {
        hasher.update(&signed.key.bytes.0).update(&signed.signature.0).update(parts.k.as_bytes());
    }
    hasher.finish()
}

/// A 128-bit pseudorandom coefficient that depends on the whole batch.
fn coefficient(seed: &Hash256, number: u64) -> Scalar {
    let hash = Hasher256::new().update(&seed.0).number(number).finish();
    let (low, _) = hash.0.split_first_chunk::<16>().expect("the array has at least 16 bytes");
    Scalar::from(u128::from_le_bytes(*low))
}
