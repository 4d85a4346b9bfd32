//! The signing keys of a hosted cluster.
//!
//! The native nodes, the host's client and the operator run in one process, so their keys derive from one secret.

use std::sync::Arc;

use quorumscope_core::crypto::{Ed25519Signer, Hasher256, Identity, PublicKey, Signer};
use quorumscope_core::types::{ClientId, NodeId};
use quorumscope_node::runtime::signatures::{Keys, MemberKeys};

use super::CLIENT;

pub(super) struct ClusterKeys {
    root_secret: [u8; 32],
    /// The public keys, shared by all nodes of this process and by the host's client.
    pub(super) members: Arc<MemberKeys>,
}

impl ClusterKeys {
    pub(super) fn new(root_secret: [u8; 32], nodes: &[NodeId]) -> Self {
        let keys = Self { root_secret, members: Arc::default() };
        let clients = [CLIENT, ClientId::OPERATOR].map(Identity::Client);
        for identity in nodes.iter().copied().map(Identity::Node).chain(clients) {
            keys.members.register(identity, keys.public_key(identity)).expect("derived keys are valid and distinct");
        }
        keys
    }

    pub(super) fn secret(&self, identity: Identity) -> [u8; 32] {
        Hasher256::new().update(&self.root_secret).update(&identity.bytes()).finish().0
    }

    pub(super) fn public_key(&self, identity: Identity) -> PublicKey {
        Ed25519Signer::new(identity, self.secret(identity)).public_key()
    }

    pub(super) fn signer(&self, identity: Identity) -> Arc<dyn Signer> {
        Arc::new(Ed25519Signer::new(identity, self.secret(identity)))
    }

    pub(super) fn keys_for_node(&self, node: NodeId) -> Keys {
        Keys { signer: self.signer(Identity::Node(node)), members: Arc::clone(&self.members) }
    }
}
