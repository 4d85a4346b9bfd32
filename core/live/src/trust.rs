//! Who is who: keys, rooms, invitations and grants.
//!
//! A room is named after its host's key, so all trust follows from the invitation. The host signs a [`Grant`] for each
//! node. The relay and the peers check a [`Credential`] in the same way, and neither keeps a list.

use core::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ed25519_dalek::{Signer as _, SigningKey, VerifyingKey};
use quorumscope_core::crypto::{PublicKey, Signature};
use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;

/// The first bytes of a hash over a purpose and a value. No two purposes share a hash.
pub(crate) fn digest<const N: usize>(purpose: &str, value: &impl Serialize) -> [u8; N] {
    let hash = Sha256::digest(statement(purpose, value));
    core::array::from_fn(|at| hash[at])
}

/// A native node signs other statements with the same key. None of them begins with these bytes.
fn statement(purpose: &str, value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(&(purpose, value), b"quorumscope live\0".to_vec()).expect("a growing list takes any value")
}

/// Random bytes from one seed, which the owner takes from its system.
#[derive(Clone)]
pub struct Entropy {
    seed: [u8; 32],
    drawn: u64,
}

impl Entropy {
    /// A source that is as secret as its seed. Never use a seed twice.
    #[must_use]
    pub fn new(seed: [u8; 32]) -> Self {
        Self { seed, drawn: 0 }
    }

    /// The next bytes, 32 at most.
    pub fn bytes<const N: usize>(&mut self) -> [u8; N] {
        self.drawn += 1;
        digest("entropy", &(self.seed, self.drawn))
    }

    /// The next number.
    pub fn number(&mut self) -> u64 {
        u64::from_le_bytes(self.bytes())
    }
}

/// A secret Ed25519 key.
#[derive(Clone)]
pub struct Key(SigningKey);

impl Key {
    /// The key of these secret bytes.
    #[must_use]
    pub fn new(secret: [u8; 32]) -> Self {
        Self(SigningKey::from_bytes(&secret))
    }

    /// Its public half.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    pub(crate) fn secret(&self) -> [u8; 32] {
        self.0.to_bytes()
    }

    pub(crate) fn sign(&self, purpose: &str, value: &impl Serialize) -> Signature {
        Signature(self.0.sign(&statement(purpose, value)).to_bytes())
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
    VerifyingKey::from_bytes(&key.0).is_ok_and(|key| key.verify_strict(&statement(purpose, value), &signature).is_ok())
}

/// The name of a room. It proves to each relay with the same token that the host knows the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Room {
    pass: [u8; 8],
    /// The hash of the host's key.
    host: [u8; 16],
}

impl Room {
    /// The room of this host on relays with this token.
    #[must_use]
    pub fn new(token: &str, host: &PublicKey) -> Self {
        let host = digest("host", host);
        Self { pass: digest("pass", &(token, host)), host }
    }

    /// Whether the room was made with this token.
    #[must_use]
    pub fn has_token(&self, token: &str) -> bool {
        digest::<8>("pass", &(token, self.host)).ct_eq(&self.pass).into()
    }

    pub(crate) fn has_host(&self, key: &PublicKey) -> bool {
        digest("host", key) == self.host
    }
}

/// 32 hexadecimal digits. They do not admit anyone to the room.
impl fmt::Display for Room {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.host.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The right to apply for a place. The host knows when it expires.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Invitation {
    /// The room.
    pub room: Room,
    /// The host learns it through a sealed channel, so a relay never sees it.
    pub secret: [u8; 16],
}

impl Invitation {
    /// Reads a link that ends in `#join=…`. Returns `None` for any other text.
    #[must_use]
    pub fn from_link(link: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(link.trim().split_once("#join=")?.1).ok()?;
        let ((room, secret), rest) = postcard::take_from_bytes(&bytes).ok()?;
        rest.is_empty().then_some(Self { room, secret })
    }

    /// The link to the tab's page on a relay, such as `http://192.168.1.7:8080`.
    #[must_use]
    pub fn link(&self, relay: &str) -> String {
        let bytes = [self.room.pass.as_slice(), &self.room.host, &self.secret].concat();
        format!("{relay}/tab.html#join={}", URL_SAFE_NO_PAD.encode(bytes))
    }
}

/// Whom a frame is from or for, within a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Address {
    /// The host.
    Host,
    /// A tab or a native node.
    Node(NodeId),
    /// An applicant or a follower, by the hash of its key.
    Guest(u64),
}

/// What a node is and may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights {
    /// Its cluster.
    pub cluster: u64,
    /// Its id. The host never gives a tab's id twice.
    pub node: NodeId,
    /// Its key.
    pub key: PublicKey,
    /// Whether it may campaign and lead. The cluster's log says whether it has a vote now.
    pub may_vote: bool,
    /// Whether it may propose commands.
    pub may_write: bool,
}

/// Rights with the host's signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The rights.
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

/// Who a party says that it is. It must also prove that it has the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credential {
    /// The room's host.
    Host(PublicKey),
    /// A node.
    Node(Grant),
    /// Any other party. It can reach only the host.
    Guest(PublicKey),
}

impl Credential {
    /// Its key.
    #[must_use]
    pub fn key(&self) -> &PublicKey {
        match self {
            Self::Host(key) | Self::Guest(key) => key,
            Self::Node(grant) => &grant.rights.key,
        }
    }

    /// Its address.
    #[must_use]
    pub fn address(&self) -> Address {
        match self {
            Self::Host(_) => Address::Host,
            Self::Node(grant) => Address::Node(grant.rights.node),
            Self::Guest(key) => Address::Guest(u64::from_le_bytes(digest("guest", key))),
        }
    }

    /// Whether it holds in this room.
    pub(crate) fn holds_in(&self, room: &Room) -> bool {
        match self {
            Self::Host(key) => room.has_host(key),
            Self::Node(Grant { rights, host, signature }) => {
                room.has_host(host) && verify(host, "grant", rights, signature)
            }
            Self::Guest(_) => true,
        }
    }

    /// Whether it is the host or a node that may vote.
    pub(crate) fn is_trusted(&self) -> bool {
        match self {
            Self::Host(_) => true,
            Self::Node(grant) => grant.rights.may_vote,
            Self::Guest(_) => false,
        }
    }
}
