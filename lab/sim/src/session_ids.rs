//! The client IDs of a simulated client's sessions.
//!
//! Like a native node, the simulator uses a fresh client ID after it has closed a session: `c2` continues as `c1002`,
//! then as `c2002`. Replicas, the history and the checkers see these IDs. Links, keys, attacks and the records of
//! requests belong to their *owner*, `c2`. Request numbers keep increasing, so they are unique for the owner too.

use std::sync::Arc;

use quorumscope_core::crypto::{Identity, InvalidSignature, SignatureCheck, Verifier};
use quorumscope_core::types::ClientId;

/// The difference between the IDs of consecutive sessions. The ID of every owner is below it.
pub(crate) const STRIDE: u64 = 1_000;

/// The IDs of sessions wrap around here, below those of tabs, the operator and the nodes.
const SESSION_ID_LIMIT: u64 = 1_000 * STRIDE;

/// Returns the client ID of the session after that of `client`.
pub(crate) fn next_session_id(client: ClientId) -> ClientId {
    ClientId((client.0 + STRIDE) % SESSION_ID_LIMIT)
}

/// Returns the simulated client that uses this ID. Any other client owns its ID.
#[must_use]
pub fn owner(client: ClientId) -> ClientId {
    if client.0 < SESSION_ID_LIMIT { ClientId(client.0 % STRIDE) } else { client }
}

/// Verifies the requests of each session with the key of its owner.
#[derive(Debug)]
pub(crate) struct OwnerVerifier(pub(crate) Arc<dyn Verifier>);

impl Verifier for OwnerVerifier {
    fn verify(&self, checks: &[SignatureCheck]) -> Result<(), InvalidSignature> {
        for check in checks {
            let signer = match check.by {
                Identity::Client(client) => Identity::Client(owner(client)),
                Identity::Node(_) => check.by,
            };
            let owner_check = SignatureCheck { by: signer, ..check.clone() };
            self.0.verify(&[owner_check]).map_err(|_| InvalidSignature { by: check.by })?;
        }
        Ok(())
    }
}
