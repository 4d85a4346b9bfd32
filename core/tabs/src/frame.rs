//! The WebSocket protocol between a room's participants and the relay.
//!
//! Each frame is one binary message: a version byte followed by postcard data. The relay sends
//! [`DownFrame::Challenge`], the participant responds with [`UpFrame::Enter`], and the relay confirms with
//! [`DownFrame::Entered`]. A participant enters again when its credential changes. The relay may drop any other frame.

use bytes::Bytes;
use quorumscope_core::crypto::Signature;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::trust::{self, Address, Credential, Key, Room};

/// The URL path at which the relay serves this protocol.
pub const PATH: &str = "/tab";

/// The first byte of every frame. Incremented whenever the format of a frame or encrypted message changes.
pub const VERSION: u8 = 12;

/// The fragment size of encrypted messages, so that a relay needs only small buffers for untrusted clients.
pub const FRAGMENT_BYTES: usize = 32 << 10;

/// The maximum size of a frame: one fragment and its headers.
pub const MAX_FRAME_BYTES: usize = FRAGMENT_BYTES + 256;

/// A traffic class. Frames are ordered only within a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lane {
    /// Latency-sensitive traffic, such as RequestVote, AppendEntries and the host's commands.
    Control,
    /// Records and snapshots, which must not delay a heartbeat.
    Bulk,
}

/// A frame from a participant to the relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpFrame {
    /// Registers the sender under its credential's address.
    Enter(Box<Registration>),
    /// Sends a packet to one participant.
    Send {
        /// The receiver.
        to: Address,
        /// The traffic class.
        lane: Lane,
        /// A packet of an encrypted channel.
        packet: Bytes,
    },
    /// Sends a payload to all participants. Only the host may broadcast.
    Broadcast(Bytes),
    /// An application-level keepalive. Browsers respond to WebSocket pings even if the page is frozen.
    Ping,
}

/// A frame from the relay to a participant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DownFrame {
    /// A random nonce for this connection, which the participant must sign.
    Challenge([u8; 32]),
    /// Confirms that the participant is registered under this address.
    Entered(Address),
    /// A packet from another participant.
    Deliver {
        /// The sender according to the relay, which is not trusted.
        from: Address,
        /// A packet of an encrypted channel.
        packet: Bytes,
    },
    /// A broadcast that, according to the relay, comes from the host.
    Broadcast(Bytes),
    /// Notifies the host that this node has disconnected.
    Gone(Address),
    /// The response to a ping.
    Pong,
    /// The relay closes the connection after this frame.
    Rejected(RelayRejection),
}

/// The reason a relay closes a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RelayRejection {
    /// The frame is malformed, has another version, or is not allowed from this sender.
    #[error("the relay uses a different protocol version; run the same release on both ends")]
    Malformed,
    /// The room was created with a different token, or a signature is invalid.
    #[error("the relay does not know this room; use the same token for the relay and the host")]
    NotAdmitted,
    /// The relay has reached its connection limit.
    #[error("the relay has reached its connection limit; raise --max-connections")]
    Full,
    /// A newer instance of this node has taken over its address.
    #[error("a newer instance of this node is connected; run each node only once")]
    Replaced,
    /// The participant exceeded the rate limit.
    #[error("the relay's frame rate limit was exceeded")]
    TooFast,
    /// The participant stopped reading or pinging.
    #[error("the connection was unresponsive for too long")]
    TooSlow,
    /// The relay is stopping.
    #[error("the relay is shutting down")]
    Stopping,
}

/// A signed request to register an address, valid for one connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The room to enter.
    pub room: Room,
    /// The participant's identity.
    pub credential: Credential,
    /// Increases with each restart of the participant. A connection replaces one with the same or a lower value.
    pub start: u64,
    signature: Signature,
}

impl Registration {
    /// Creates the signed response to a relay's challenge.
    #[must_use]
    pub fn new(challenge: &[u8; 32], room: Room, credential: Credential, start: u64, key: &Key) -> Self {
        Self { room, credential, start, signature: key.sign("enter", &(challenge, room, credential, start)) }
    }

    /// Verifies the room against the relay's `token`, the credential, and the signature over `challenge`.
    #[must_use]
    pub fn is_valid(&self, challenge: &[u8; 32], token: &str) -> bool {
        let Self { room, credential, start, signature } = self;
        room.has_token(token)
            && credential.is_valid_in(room)
            && trust::verify(credential.key(), "enter", &(challenge, room, credential, start), signature)
    }
}

/// Encodes a frame as one binary message.
#[must_use]
pub fn encode(frame: &impl Serialize) -> Bytes {
    postcard::to_extend(frame, vec![VERSION]).expect("encoding into a Vec cannot fail").into()
}

/// Decodes a frame. Returns `None` if it is malformed or has another version.
#[must_use]
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    deserialize(bytes.strip_prefix(&[VERSION])?)
}

/// Like [`encode`], without the version byte.
pub(crate) fn serialize(value: &impl Serialize) -> Bytes {
    postcard::to_allocvec(value).expect("encoding into a Vec cannot fail").into()
}

/// Like [`decode`], without the version byte.
pub(crate) fn deserialize<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (value, trailing_bytes) = postcard::take_from_bytes(bytes).ok()?;
    if trailing_bytes.is_empty() { Some(value) } else { None }
}
