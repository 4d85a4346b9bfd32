//! Changes one field of a message and signs the message again.
//!
//! Flipped bits rarely pass signature verification, so they leave the protocol's own validation untested. This attack
//! repairs the signatures. It works on the encoded message, in which each byte belongs to one field, so it covers every
//! message type of every protocol.

use std::sync::Arc;

use quorumscope_core::crypto::{Identity, SignatureCheck, Signer};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::pick;

/// The maximum number of changes to try. A change fails if it does not decode or needs an honest node's key.
const MAX_ATTEMPTS: u32 = 8;

/// The maximum number of signing passes. A signature may cover another one, as in a new-view message.
const MAX_PASSES: u32 = 4;

/// Most bytes below this value are tags, lengths or parts of numbers. Half of the changes go to such a byte, because
/// hashes and signatures would otherwise get nearly all of them.
const SMALL_BYTE: u8 = 16;

/// Returns a message that differs in one field and has only valid signatures, or `None` if all attempts fail. `claims`
/// lists the signatures that the recipient verifies, and `signers` has the attackers' keys.
pub(super) fn mutate<M: Serialize + DeserializeOwned + PartialEq>(
    message: &M,
    claims: &dyn Fn(&M) -> Vec<SignatureCheck>,
    signers: &[(NodeId, Arc<dyn Signer>)],
    rng: &mut Rng,
) -> Option<M> {
    let bytes = postcard::to_allocvec(message).ok()?;
    let genuine = claims(message);
    (0..MAX_ATTEMPTS).find_map(|_| {
        let mut changed = change_byte(&bytes, rng)?;
        for _ in 0..MAX_PASSES {
            let lie: M = postcard::from_bytes(&changed).ok()?;
            let mut is_valid = true;
            for claim in claims(&lie).iter().filter(|claim| !genuine.contains(claim)) {
                is_valid &= !sign_again(&mut changed, claim, signers)?;
            }
            if is_valid {
                return (lie != *message).then_some(lie);
            }
        }
        None
    })
}

/// Changes one byte. The first byte is kept, because it selects the protocol.
fn change_byte(bytes: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
    let any_byte = rng.below(2) == 0;
    let positions: Vec<usize> = (1..bytes.len()).filter(|at| any_byte || bytes[*at] < SMALL_BYTE).collect();
    let mut changed = bytes.to_vec();
    let byte = changed.get_mut(*pick(rng, &positions)?)?;
    *byte = match rng.below(4) {
        0 => byte.wrapping_add(1),
        1 => byte.wrapping_sub(1),
        2 => 0,
        // The highest bit of a varint's byte marks a continuation, so changing it would shift the later fields.
        _ => *byte ^ (1 << rng.below(7)),
    };
    Some(changed)
}

/// Replaces the claim's signature in `bytes` with a valid one. Returns whether that changed it, or `None` if the
/// attackers lack the key.
fn sign_again(bytes: &mut [u8], claim: &SignatureCheck, signers: &[(NodeId, Arc<dyn Signer>)]) -> Option<bool> {
    let (_, signer) = signers.iter().find(|(node, _)| Identity::Node(*node) == claim.by)?;
    let (stale, valid) = (claim.signature.0, signer.sign(&claim.statement).0);
    let at = bytes.windows(stale.len()).position(|window| window == stale)?;
    bytes.get_mut(at..at + valid.len())?.copy_from_slice(&valid);
    Some(valid != stale)
}
