//! Forged evidence against honest nodes.
//!
//! A Byzantine node uses its own key to sign conflicting attestations in another node's name. They have the form of
//! evidence, but invalid signatures. It does this only if evidence collection is on.

use std::sync::Arc;

use quorumscope_core::crypto::Domain;
use quorumscope_core::protocol::Protocol;
use quorumscope_core::replica::evidence::{Attestation, Evidence, SignedAttestation};
use quorumscope_core::types::NodeId;

use super::{Attacker, pick};

/// Forges evidence from these attestations against a random honest voter; `None` if they do not conflict.
pub(crate) fn frame<P: Protocol>(
    domain: &Domain,
    attestations: [Attestation; 2],
    attacker: &mut Attacker<'_, P>,
) -> Option<Arc<Evidence>> {
    let is_honest = |voter: &&NodeId| !attacker.plan.byzantine.contains(voter);
    let honest: Vec<NodeId> = attacker.plan.quorum.voters().iter().filter(is_honest).copied().collect();
    let victim = *pick(attacker.rng, &honest)?;
    let [first, second] = attestations.map(|attestation| {
        let signature = attacker.sign(&attestation.statement(domain));
        SignedAttestation { attestation, signature }
    });
    Evidence::from_attestations(victim, domain, first, Some(second)).map(Arc::new)
}
