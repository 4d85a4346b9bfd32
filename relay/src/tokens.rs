//! Room names and access tokens.

use quorumscope_core::wire::Role;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;

/// A room's name and access tokens.
#[derive(Clone, Debug)]
pub struct RoomSettings {
    /// The room's name in the page's URL.
    pub name: String,
    /// The access token for each role.
    pub tokens: Tokens,
}

/// Access tokens, one per role. They are a room's only access control, so they must be long and random.
#[derive(Clone)]
pub struct Tokens {
    /// Token for nodes.
    pub node: String,
    /// Token for observers, which have read-only access.
    pub observer: String,
    /// Token for controllers, which may also send commands.
    pub controller: String,
    /// Token for the host, which runs the cluster.
    pub host: String,
}

/// Omits all fields, to keep the tokens out of logs.
impl core::fmt::Debug for Tokens {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Tokens(…)")
    }
}

impl Tokens {
    /// Derives the other tokens from the nodes' token, so that a link lasts as long as that token. None of them reveals
    /// another.
    #[must_use]
    pub fn derived_from(node: String) -> Self {
        let derive = |role: &str| {
            let digest = Sha256::digest(format!("quorumscope relay {role} {node}"));
            digest.iter().take(16).map(|byte| format!("{byte:02x}")).collect()
        };
        Self { observer: derive("observer"), controller: derive("controller"), host: derive("host"), node }
    }

    /// Returns whether `token` is the token for `role`, using a constant-time comparison.
    pub(crate) fn verify(&self, role: Role, token: &str) -> bool {
        let secret = match role {
            Role::Node(_) => &self.node,
            Role::Observer => &self.observer,
            Role::Controller => &self.controller,
            Role::Host => &self.host,
        };
        !secret.is_empty() && bool::from(secret.as_bytes().ct_eq(token.as_bytes()))
    }
}
