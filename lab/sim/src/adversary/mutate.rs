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

/// Returns a message that differs in one field and has only valid signatures, or `None` if all attempts fail.
/// `signature_checks` lists the signatures that the recipient verifies, and `signers` has the attackers' keys.
pub(super) fn mutate<M: Serialize + DeserializeOwned + PartialEq>(
    message: &M,
    signature_checks: &dyn Fn(&M) -> Vec<SignatureCheck>,
    signers: &[(NodeId, Arc<dyn Signer>)],
    rng: &mut Rng,
) -> Option<M> {
    let bytes = postcard::to_allocvec(message).ok()?;
    let original_checks = signature_checks(message);
    for _ in 0..MAX_ATTEMPTS {
        if let Some(changed_bytes) = change_byte(&bytes, rng)
            && let Some(mutant) = repair_signatures(changed_bytes, &original_checks, signature_checks, signers)
            && mutant != *message
        {
            return Some(mutant);
        }
    }
    None
}

/// Decodes a changed message, and signs everything in it again that is not among the `original_checks`. Returns `None`
/// if it does not decode or needs an honest node's key.
fn repair_signatures<M: DeserializeOwned>(
    mut bytes: Vec<u8>,
    original_checks: &[SignatureCheck],
    signature_checks: &dyn Fn(&M) -> Vec<SignatureCheck>,
    signers: &[(NodeId, Arc<dyn Signer>)],
) -> Option<M> {
    for _ in 0..MAX_PASSES {
        let mutant: M = postcard::from_bytes(&bytes).ok()?;
        let mut has_changed = false;
        for check in signature_checks(&mutant).iter().filter(|check| !original_checks.contains(check)) {
            has_changed |= sign_again(&mut bytes, check, signers)?;
        }
        if !has_changed {
            return Some(mutant);
        }
    }
    None
}

/// Changes one byte. The first byte is kept, because it selects the protocol.
fn change_byte(bytes: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
    let may_pick_any_byte = rng.below(2) == 0;
    let positions: Vec<usize> =
        (1..bytes.len()).filter(|position| may_pick_any_byte || bytes[*position] < SMALL_BYTE).collect();
    let mut changed_bytes = bytes.to_vec();
    let byte = changed_bytes.get_mut(*pick(rng, &positions)?)?;
    *byte = match rng.below(4) {
        0 => byte.wrapping_add(1),
        1 => byte.wrapping_sub(1),
        2 => 0,
        // The highest bit of a varint's byte marks a continuation, so changing it would shift the later fields.
        _ => *byte ^ (1 << rng.below(7)),
    };
    Some(changed_bytes)
}

/// Replaces the signature of `check` in `bytes` with a valid one. Returns whether that changed it, or `None` if the
/// attackers lack the key.
fn sign_again(bytes: &mut [u8], check: &SignatureCheck, signers: &[(NodeId, Arc<dyn Signer>)]) -> Option<bool> {
    let (_, signer) = signers.iter().find(|(node, _)| Identity::Node(*node) == check.by)?;
    let old_signature = check.signature.0;
    let new_signature = signer.sign(&check.statement).0;
    let position = bytes.windows(old_signature.len()).position(|window| window == old_signature)?;
    bytes.get_mut(position..position + new_signature.len())?.copy_from_slice(&new_signature);
    Some(new_signature != old_signature)
}
