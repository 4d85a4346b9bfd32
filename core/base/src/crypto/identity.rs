//! Identities, public keys and signatures.

use core::fmt;

use serde::{Deserialize, Serialize};

use super::fixed::fixed;
use crate::types::{ClientId, NodeId};

/// A signer. Node 1 and client 1 are different signers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Identity {
    /// A member of the cluster.
    Node(NodeId),
    /// A client.
    Client(ClientId),
}

impl Identity {
    /// A unique encoding: one byte for the kind, then eight for the number.
    #[must_use]
    pub fn bytes(self) -> [u8; 9] {
        let (kind, number) = match self {
            Self::Node(node) => (0, u64::from(node.0)),
            Self::Client(client) => (1, client.0),
        };
        let mut bytes = [kind; 9];
        bytes[1..].copy_from_slice(&number.to_le_bytes());
        bytes
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => node.fmt(f),
            Self::Client(client) => client.fmt(f),
        }
    }
}

/// A signature: for Ed25519 the point `R`, then the scalar `s`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Signature(pub [u8; 64]);

fixed!(Signature);

/// An encoded Ed25519 public key. Registration validates it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey(pub [u8; 32]);

fixed!(PublicKey);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_and_client_with_same_number_differ() {
        let node = Identity::Node(NodeId(1));
        let client = Identity::Client(ClientId(1));
        assert_ne!(node, client);
        assert_ne!(node.bytes(), client.bytes());
        assert_eq!((node.to_string(), client.to_string()), ("n1".into(), "c1".into()));
    }

    #[test]
    fn signature_round_trips_as_bytes_and_hex() {
        let signature = Signature(core::array::from_fn(|index| u8::try_from(index).unwrap() ^ 0xA5));
        let raw = postcard::to_allocvec(&signature).unwrap();
        assert_eq!(raw, signature.0);
        assert_eq!(postcard::from_bytes::<Signature>(&raw).unwrap(), signature);
        let text = serde_json::to_string(&signature).unwrap();
        assert_eq!(text.len(), 2 + 128);
        assert_eq!(serde_json::from_str::<Signature>(&text).unwrap(), signature);
        assert_eq!(format!("{signature:?}"), "a5a4a7a6");
    }
}
