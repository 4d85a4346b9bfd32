//! Identities and credentials: keys, rooms, invitations and grants.
//!
//! A room's ID is derived from its host's key, so the invitation is the root of trust. The host signs a [`Grant`] for
//! each node. The relay and the peers verify a [`Credential`] in the same way, without keeping a list of members.

use core::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ed25519_dalek::{Signer as _, SigningKey, VerifyingKey};
use quorumscope_core::crypto::{PublicKey, Signature};
use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;

use crate::message::RoomProtocol;

/// Returns the first `N` bytes of the SHA-256 hash of `value`, domain-separated by `purpose`.
pub(crate) fn digest<const N: usize>(purpose: &str, value: &impl Serialize) -> [u8; N] {
    let hash = Sha256::digest(encode_statement(purpose, value));
    core::array::from_fn(|index| hash[index])
}

/// Encodes a value for signing. The prefix separates it from other statements that a native node signs with its key.
fn encode_statement(purpose: &str, value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(&(purpose, value), b"quorumscope live\0".to_vec()).expect("encoding into a Vec cannot fail")
}

/// A deterministic random byte generator. The caller obtains its seed from the system.
#[derive(Clone)]
pub struct Entropy {
    seed: [u8; 32],
    counter: u64,
}

impl Entropy {
    /// Creates a generator whose output is as secret as `seed`. Never reuse a seed.
    #[must_use]
    pub fn new(seed: [u8; 32]) -> Self {
        Self { seed, counter: 0 }
    }

    /// Returns the next `N` random bytes. `N` must be at most 32.
    pub fn bytes<const N: usize>(&mut self) -> [u8; N] {
        self.counter += 1;
        digest("entropy", &(self.seed, self.counter))
    }

    /// Returns a random `u64`.
    pub fn number(&mut self) -> u64 {
        u64::from_le_bytes(self.bytes())
    }
}

/// A secret Ed25519 key.
#[derive(Clone)]
pub struct Key(SigningKey);

impl Key {
    /// Creates a key from its secret bytes.
    #[must_use]
    pub fn new(secret: [u8; 32]) -> Self {
        Self(SigningKey::from_bytes(&secret))
    }

    /// Returns the public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    pub(crate) fn secret(&self) -> [u8; 32] {
        self.0.to_bytes()
    }

    pub(crate) fn sign(&self, purpose: &str, value: &impl Serialize) -> Signature {
        Signature(self.0.sign(&encode_statement(purpose, value)).to_bytes())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.public())
    }
}

/// Whether the owner of `key` signed the value for this purpose.
pub(crate) fn verify(key: &PublicKey, purpose: &str, value: &impl Serialize, signature: &Signature) -> bool {
    let signature = ed25519_dalek::Signature::from_bytes(&signature.0);
    let Ok(key) = VerifyingKey::from_bytes(&key.0) else { return false };
    key.verify_strict(&encode_statement(purpose, value), &signature).is_ok()
}

/// A room's ID. It also proves to any relay with the same token that the host knows that token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Room {
    /// The hash of the relay's token and `host`.
    token_hash: [u8; 8],
    /// The hash of the host's key.
    host: [u8; 16],
}

impl Room {
    /// Derives the room ID from the relay token and the host's key.
    #[must_use]
    pub fn new(token: &str, host: &PublicKey) -> Self {
        let host = digest("host", host);
        Self { token_hash: digest("pass", &(token, host)), host }
    }

    /// Whether the room was made with this token.
    #[must_use]
    pub fn has_token(&self, token: &str) -> bool {
        digest::<8>("pass", &(token, self.host)).ct_eq(&self.token_hash).into()
    }

    pub(crate) fn has_host(&self, key: &PublicKey) -> bool {
        digest("host", key) == self.host
    }
}

/// Formats the host key's hash as 32 hexadecimal digits, which are not sufficient to join the room.
impl fmt::Display for Room {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for byte in self.host {
            write!(f, "{byte:02x}")?;
        }
        Ok(())
    }
}

/// Allows its holder to apply to join a room. The host tracks its expiry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Invitation {
    /// The room to join.
    pub room: Room,
    /// The shared secret. It is sent to the host over an encrypted channel, so a relay never sees it.
    pub secret: [u8; 16],
}

impl Invitation {
    /// Parses a link that ends in `#join=…`. Returns `None` if the link is invalid.
    #[must_use]
    pub fn from_link(link: &str) -> Option<Self> {
        let (_, encoded) = link.trim().split_once("#join=")?;
        let bytes = URL_SAFE_NO_PAD.decode(encoded).ok()?;
        let ((room, secret), trailing_bytes) = postcard::take_from_bytes(&bytes).ok()?;
        if trailing_bytes.is_empty() { Some(Self { room, secret }) } else { None }
    }

    /// Returns the invitation link, given a relay's base URL such as `http://192.168.1.7:8080`. Its query tells the
    /// page which wasm module to load.
    #[must_use]
    pub fn link(&self, relay: &str, protocol: RoomProtocol) -> String {
        let query = if protocol == RoomProtocol::Pbft { "?pbft" } else { "" };
        let bytes = [self.room.token_hash.as_slice(), &self.room.host, &self.secret].concat();
        format!("{relay}/tab.html{query}#join={}", URL_SAFE_NO_PAD.encode(bytes))
    }
}

/// The address of a participant within a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Address {
    /// The host.
    Host,
    /// A tab or a native node.
    Node(NodeId),
    /// An applicant or spectator, identified by the hash of its key.
    Guest(u64),
}

/// A node's identity and permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights {
    /// The cluster ID.
    pub cluster: u64,
    /// The node ID. The host never reuses a tab's ID.
    pub node: NodeId,
    /// The node's public key.
    pub key: PublicKey,
    /// Whether the node may campaign and lead. The cluster's log determines whether it is currently a voter.
    pub may_vote: bool,
    /// Whether the node may propose commands.
    pub may_write: bool,
}

/// A node's `Rights`, signed by the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The signed identity and permissions.
    pub rights: Rights,
    host: PublicKey,
    signature: Signature,
}

impl Grant {
    /// Signs the rights.
    #[must_use]
    pub fn new(host: &Key, rights: Rights) -> Self {
        Self { rights, host: host.public(), signature: host.sign("grant", &rights) }
    }
}

/// A participant's claimed identity. The participant must also prove possession of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credential {
    /// The room's host.
    Host(PublicKey),
    /// A node.
    Node(Grant),
    /// Any other participant. A guest can only communicate with the host.
    Guest(PublicKey),
}

impl Credential {
    /// Returns the participant's public key.
    #[must_use]
    pub fn key(&self) -> &PublicKey {
        match self {
            Self::Host(key) | Self::Guest(key) => key,
            Self::Node(grant) => &grant.rights.key,
        }
    }

    /// Returns the participant's address.
    #[must_use]
    pub fn address(&self) -> Address {
        match self {
            Self::Host(_) => Address::Host,
            Self::Node(grant) => Address::Node(grant.rights.node),
            Self::Guest(key) => Address::Guest(u64::from_le_bytes(digest("guest", key))),
        }
    }

    /// Returns whether the credential is valid in `room`.
    pub(crate) fn is_valid_in(&self, room: &Room) -> bool {
        match self {
            Self::Host(key) => room.has_host(key),
            Self::Node(Grant { rights, host, signature }) => {
                room.has_host(host) && verify(host, "grant", rights, signature)
            }
            Self::Guest(_) => true,
        }
    }

    /// Returns whether this is the host or a node that is allowed to vote.
    pub(crate) fn is_trusted(&self) -> bool {
        match self {
            Self::Host(_) => true,
            Self::Node(grant) => grant.rights.may_vote,
            Self::Guest(_) => false,
        }
    }
}
