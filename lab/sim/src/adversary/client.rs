//! The catalogue of attacks by Byzantine clients.
//!
//! A Byzantine client has a valid key and session. `sim::byzantine_client` sends its requests.

use strum::IntoStaticStr;

/// An attack by a Byzantine client. Each attempt of a generated operation uses one of the client's attacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum ClientAttack {
    /// Signs two operations with one request number, and sends each to half of the replicas.
    Equivocate,
    /// Sends its request only to the backups, whose timers then run against an honest primary.
    BypassPrimary,
    /// Sends its request to all replicas, but with an invalid signature to half of them.
    BadSignature,
    /// Signs random bytes instead of an operation.
    Malformed,
}

impl ClientAttack {
    /// All attacks of clients.
    pub const ALL: [Self; 4] = [Self::Equivocate, Self::BypassPrimary, Self::BadSignature, Self::Malformed];

    /// The name in scenario files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}
