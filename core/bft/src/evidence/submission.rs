//! Encoding of evidence as a request that the cluster orders.
//!
//! A replica submits evidence like a client, in a request signed with its own key. A node verifies the signatures
//! inside the evidence before it accepts the request in any message ([`bundle_claims`]). The attestations are checked
//! again when the request is applied. Invalid evidence has no effect, and neither does evidence against a node that is
//! already convicted.

use bytes::Bytes;
use quorumscope_base::crypto::{SignatureCheck, Signer};
use quorumscope_base::entry::{DurabilityClass, Proposal, Tags};
use quorumscope_base::types::{ClientId, NodeId, RequestNumber};

use super::Evidence;
use crate::{Bundle, request};

/// The payload's prefix. No session payload and no other request of a replica starts with it.
pub const PREFIX: [u8; 8] = *b"evidence";

/// The base of the request numbers for evidence, one per culprit. A replica's other requests have lower numbers.
const REQUEST_NUMBER_BASE: u64 = 1 << 40;

/// Encodes `evidence` as a request payload.
#[must_use]
pub fn payload(evidence: &Evidence) -> Bytes {
    [&PREFIX[..], &evidence.encode()].concat().into()
}

/// The evidence in an entry's payload, if any.
#[must_use]
pub fn in_payload(client: ClientId, payload: &[u8]) -> Option<Evidence> {
    let bytes = payload.strip_prefix(&PREFIX)?;
    if !request::is_node(client) {
        return None;
    }
    Evidence::decode(bytes).ok()
}

/// Whether a payload is marked as evidence.
#[must_use]
pub fn is_evidence(payload: &[u8]) -> bool {
    payload.starts_with(&PREFIX)
}

/// The evidence in a bundle, if the bundle consists of exactly one such request.
#[must_use]
pub fn in_bundle(bundle: &Bundle) -> Option<Evidence> {
    let [proposal] = bundle.proposals() else { return None };
    in_payload(proposal.client, &proposal.payload)
}

/// Builds the request that submits `evidence`, signed by the node `by`.
#[must_use]
pub fn request(cluster: u64, by: NodeId, evidence: &Evidence, signer: &dyn Signer) -> Bundle {
    let number = RequestNumber(REQUEST_NUMBER_BASE | u64::from(evidence.culprit().0));
    let client = request::client_of(by);
    let payload = payload(evidence);
    let proposal = Proposal { client, number, class: DurabilityClass::Critical, tags: Tags::new(), payload };
    Bundle::signed(cluster, core::iter::once(proposal).collect(), signer)
}

/// The signatures to verify before a replica accepts `bundle`: the client's, and those of any evidence in it.
pub fn bundle_claims(bundle: &Bundle, cluster: u64, claims: &mut Vec<SignatureCheck>) {
    claims.push(bundle.claim(cluster));
    if let Some(evidence) = in_bundle(bundle) {
        claims.extend(evidence.claims(cluster));
    }
}
