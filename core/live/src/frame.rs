//! The WebSocket protocol between the parties of a room and a relay.
//!
//! One frame is one binary message: a version byte, then postcard. The relay sends [`Down::Challenge`], the party
//! answers [`Up::Enter`], and the relay answers [`Down::Entered`]. A party enters again when it has a new credential.
//! The relay may lose any other frame.

use bytes::Bytes;
use quorumscope_core::crypto::Signature;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::trust::{self, Address, Credential, Key, Room};

/// The relay's path for this protocol.
pub const PATH: &str = "/tab";

/// The first byte of every frame. It rises when a frame or a sealed message changes.
pub const VERSION: u8 = 1;

/// A sealed message travels in parts of this size, so a relay needs no large buffer for a stranger.
pub const PART_BYTES: usize = 32 << 10;

/// The largest frame.
pub const MAX_FRAME_BYTES: usize = PART_BYTES + 256;

/// The order of a frame. Frames keep their order only within a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lane {
    /// Votes, appends and orders.
    Control,
    /// Records and snapshots, which must not delay a heartbeat.
    Bulk,
}

/// From a party to the relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Up {
    /// Takes an address.
    Enter(Box<Entrance>),
    /// For one party.
    Send {
        /// The receiver.
        to: Address,
        /// The lane.
        lane: Lane,
        /// A packet of a sealed channel.
        packet: Bytes,
    },
    /// From the host, for all parties.
    Broadcast(Bytes),
    /// Shows that the party's script runs. A browser answers the WebSocket's own pings for a frozen page too.
    Ping,
}

/// From the relay to a party.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Down {
    /// Random bytes for this connection.
    Challenge([u8; 32]),
    /// The party has this address now.
    Entered(Address),
    /// From one party, as the relay says.
    Deliver {
        /// The sender.
        from: Address,
        /// A packet of a sealed channel.
        packet: Bytes,
    },
    /// From the host, as the relay says.
    Broadcast(Bytes),
    /// For the host: this node's connection has ended.
    Gone(Address),
    /// Answers a ping.
    Pong,
    /// The relay closes the connection after this frame.
    Refused(Refusal),
}

/// Why a relay ends a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The bytes are no frame of this version, or the sender may not send this frame.
    #[error("the relay speaks another version; use the same release on both ends")]
    Malformed,
    /// The room has another token, or a signature does not hold.
    #[error("the relay does not know this room; give it and the host the same token")]
    NotAdmitted,
    /// The relay has no room for another connection.
    #[error("the relay has as many connections as it takes; raise --max-connections")]
    Full,
    /// A later start of this node has its address.
    #[error("a later start of this node is connected; run each node once")]
    Replaced,
    /// The party exceeded its rate.
    #[error("frames came faster than the relay takes them")]
    TooFast,
    /// The party did not read, or did not ping.
    #[error("the connection was silent for too long")]
    TooSlow,
    /// The relay is stopping.
    #[error("the relay is stopping")]
    Stopping,
}

/// A party's claim to an address, for one connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entrance {
    /// The room.
    pub room: Room,
    /// Who enters.
    pub credential: Credential,
    /// Rises with each start of the party. A connection replaces that of an earlier or the same start.
    pub start: u64,
    signature: Signature,
}

impl Entrance {
    /// Answers a challenge.
    #[must_use]
    pub fn new(challenge: &[u8; 32], room: Room, credential: Credential, start: u64, key: &Key) -> Self {
        Self { room, credential, start, signature: key.sign("enter", &(challenge, room, credential, start)) }
    }

    /// Whether a relay with this token admits it, on the connection with this challenge.
    #[must_use]
    pub fn holds(&self, challenge: &[u8; 32], token: &str) -> bool {
        let Self { room, credential, start, signature } = self;
        room.has_token(token)
            && credential.holds_in(room)
            && trust::verify(credential.key(), "enter", &(challenge, room, credential, start), signature)
    }
}

/// A frame as one binary message.
#[must_use]
pub fn encode(frame: &impl Serialize) -> Bytes {
    postcard::to_extend(frame, vec![VERSION]).expect("a growing list takes any frame").into()
}

/// Reads one frame of this version. Returns `None` for all other bytes.
#[must_use]
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    read(bytes.strip_prefix(&[VERSION])?)
}

pub(crate) fn write(value: &impl Serialize) -> Bytes {
    postcard::to_allocvec(value).expect("a growing list takes any value").into()
}

pub(crate) fn read<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(value)
}
