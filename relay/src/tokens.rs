//! The names and secrets of rooms.

use quorumscope_core::wire::Role;
use subtle::ConstantTimeEq as _;

/// What a room is called and who may join it.
#[derive(Clone, Debug)]
pub struct RoomSettings {
    /// The room's name in the page's URL.
    pub name: String,
    /// The secrets of its roles.
    pub tokens: Tokens,
}

/// The secret of each role. Long and random: nothing else keeps strangers out.
#[derive(Clone)]
pub struct Tokens {
    /// For nodes.
    pub node: String,
    /// For those who only look.
    pub observer: String,
    /// For those who may command.
    pub controller: String,
    /// For the one that owns the cluster.
    pub host: String,
}

/// Says nothing: secrets do not belong in logs.
impl core::fmt::Debug for Tokens {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Tokens(…)")
    }
}

impl Tokens {
    /// Whether `token` is the secret of `role`, in a time that does not depend on where they differ.
    pub(crate) fn admit(&self, role: Role, token: &str) -> bool {
        let secret = match role {
            Role::Node(_) => &self.node,
            Role::Observer => &self.observer,
            Role::Controller => &self.controller,
            Role::Host => &self.host,
        };
        !secret.is_empty() && bool::from(secret.as_bytes().ct_eq(token.as_bytes()))
    }
}
