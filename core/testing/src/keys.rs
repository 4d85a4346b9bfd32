//! Real keys, for the tests that need more than hashes as signatures.

use std::sync::Arc;

use quorumscope_base::crypto::{Ed25519Ring, Ed25519Signer, Hash256, Identity, Signer};
use quorumscope_base::types::{ClientId, NodeId};
use quorumscope_bft::Signers;

/// Ed25519 keys, derived from the identities.
#[derive(Debug)]
pub struct RealKeys;

impl RealKeys {
    pub(crate) fn secret(identity: Identity) -> Ed25519Signer {
        Ed25519Signer::new(identity, Hash256::of(&identity.bytes()).0)
    }

    /// The public keys of the first seven nodes and clients.
    pub(crate) fn ring() -> Ed25519Ring {
        let mut ring = Ed25519Ring::default();
        for id in 1..=7 {
            for identity in [Identity::Node(NodeId(id)), Identity::Client(ClientId(id.into()))] {
                ring.register(identity, Self::secret(identity).public_key()).expect("a fresh key");
            }
        }
        ring
    }
}

impl Signers for RealKeys {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        Some(Arc::new(Self::secret(Identity::Node(node))))
    }
}
