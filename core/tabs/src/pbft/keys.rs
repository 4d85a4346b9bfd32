//! The public keys of a PBFT room.
//!
//! The host keeps an append-only list, and sends each node the part that it lacks. A key outlives its tab, because
//! certificates and epoch proofs contain its signatures.

use std::sync::Arc;

use quorumscope_core::crypto::{Ed25519Ring, Identity, InvalidSignature, PublicKey, SignatureCheck, Signer, Verifier};
use quorumscope_core::replica::Signers;
use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};

use crate::member::tab_of;

/// The maximum number of keys in one cluster, which keeps the whole list below 150 KB.
const MAX_KEYS: usize = 4_096;

/// The end of the host's list.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeyUpdate {
    /// The position of the first of `keys` in the list.
    start: usize,
    keys: Vec<(Identity, PublicKey)>,
}

/// A prefix of the host's list.
#[derive(Debug, Default)]
pub(crate) struct KeyList {
    keys: Vec<(Identity, PublicKey)>,
    ring: Arc<Ed25519Ring>,
}

impl KeyList {
    pub(crate) fn as_slice(&self) -> &[(Identity, PublicKey)] {
        &self.keys
    }

    pub(crate) fn contains(&self, identity: Identity) -> bool {
        self.keys.iter().any(|(known, _)| *known == identity)
    }

    /// Appends a key. Returns `false` if the list is full, the identity is listed, or the key is invalid or in use.
    pub(crate) fn push(&mut self, identity: Identity, key: PublicKey) -> bool {
        if self.keys.len() >= MAX_KEYS || self.contains(identity) {
            return false;
        }
        if Arc::make_mut(&mut self.ring).register(identity, key).is_err() {
            return false;
        }
        self.keys.push((identity, key));
        true
    }

    /// Returns the update for a node that knows `known_count` keys.
    pub(crate) fn update_from(&self, known_count: usize) -> KeyUpdate {
        KeyUpdate { start: known_count, keys: self.keys.iter().skip(known_count).copied().collect() }
    }

    /// Applies an update. Returns `false` if it would leave a gap.
    pub(crate) fn apply(&mut self, update: KeyUpdate) -> bool {
        let Some(overlap) = self.keys.len().checked_sub(update.start) else { return false };
        for (identity, key) in update.keys.into_iter().skip(overlap) {
            if !self.push(identity, key) {
                return false;
            }
        }
        true
    }

    pub(crate) fn verifier(&self) -> Arc<dyn Verifier> {
        Arc::new(RoomVerifier(Arc::clone(&self.ring) as _))
    }
}

/// Verifies the requests of a tab's client with the tab's own key.
#[derive(Debug)]
pub(super) struct RoomVerifier(pub(super) Arc<dyn Verifier>);

impl Verifier for RoomVerifier {
    fn verify(&self, claims: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        let mut claims = claims.to_vec();
        for claim in &mut claims {
            if let Identity::Client(client) = claim.by
                && let Some(tab) = tab_of(client)
            {
                claim.by = Identity::Node(tab);
            }
        }
        self.0.verify(&claims)
    }
}

/// The only signing key that a replica holds.
#[derive(Debug)]
pub(crate) struct OwnSigner(pub(crate) Arc<dyn Signer>);

impl Signers for OwnSigner {
    fn signer(&self, node: NodeId) -> Option<Arc<dyn Signer>> {
        let Self(signer) = self;
        if signer.identity() == Identity::Node(node) { Some(Arc::clone(signer)) } else { None }
    }
}
