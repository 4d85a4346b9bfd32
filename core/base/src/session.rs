//! The payload of a command entry.
//!
//! A leader reads the session of a payload when it elides an entry for an [edge](crate::edge). The sessions themselves
//! are in `quorumscope-machine`.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::crypto::Hasher256;
use crate::entry::Proposal;
use crate::types::{ClientId, LogIndex, RequestNumber};

/// The content of a command entry's payload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    /// Opens the client's session. If it is already open, only refreshes it.
    Open,
    /// Ends the client's session.
    Close,
    /// A command of an open session, or a one-off write (`OneOff::payload`). The latter has its marked nonce in
    /// `session`, and its deadline in `acknowledged`.
    Command {
        /// The session id from `SessionResponse::Opened`: the index of the entry that opened the session.
        session: LogIndex,
        /// The client has received the responses up to this request number, so their cached results may be discarded.
        acknowledged: RequestNumber,
        /// The command for the state machine.
        command: Bytes,
    },
    /// Opens a session that counts against its owner's limit, and whose results are `SessionResponse::Bound`.
    OpenFor {
        /// The subject that the session belongs to.
        owner: Owner,
    },
    /// Upgrades the disk format of all nodes. Needs no session, and does nothing if the format is already this high.
    RaiseFormat {
        /// The new format.
        level: u8,
    },
}

/// A borrowed `Payload`, which decodes without copying the command.
#[derive(Serialize, Deserialize)]
#[allow(missing_docs, reason = "mirrors `Payload`")]
pub enum PayloadRef<'a> {
    Open,
    Close,
    Command { session: LogIndex, acknowledged: RequestNumber, command: &'a [u8] },
    OpenFor { owner: Owner },
    RaiseFormat { level: u8 },
}

impl<'a> PayloadRef<'a> {
    /// Decodes a payload. Returns `None` if it is malformed.
    #[must_use]
    pub fn read(payload: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(payload).ok()
    }
}

/// Returns a command's session id and acknowledged request number, or `None` if the payload is not a command.
#[must_use]
pub fn session_of(payload: &[u8]) -> Option<(LogIndex, RequestNumber)> {
    match PayloadRef::read(payload)? {
        PayloadRef::Command { session, acknowledged, .. } => Some((session, acknowledged)),
        PayloadRef::Open | PayloadRef::OpenFor { .. } | PayloadRef::Close | PayloadRef::RaiseFormat { .. } => None,
    }
}

impl Payload {
    /// Encodes the payload for a log entry.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_allocvec(self).expect("bytes always encode").into()
    }

    /// Decodes a payload. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

impl Proposal {
    /// Creates a proposal that opens a session. The response, `SessionResponse::Opened`, holds the session id for
    /// later operations.
    #[must_use]
    pub fn open_session(client: ClientId, number: RequestNumber) -> Self {
        Self::new(client, number, Payload::Open.encode())
    }

    /// Creates a proposal that executes `operation` in an open session. The response is a `SessionResponse`.
    ///
    /// `acknowledged` is the request number up to which the client has received all responses. The session discards
    /// their cached results.
    #[must_use]
    pub fn operation(
        client: ClientId,
        number: RequestNumber,
        session: LogIndex,
        acknowledged: RequestNumber,
        operation: impl Into<Bytes>,
    ) -> Self {
        let command = operation.into();
        Self::new(client, number, Payload::Command { session, acknowledged, command }.encode())
    }
}

/// The subject that a session belongs to, as a hash of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Owner(pub u64);

impl Owner {
    /// Derives the owner from the subject's name.
    #[must_use]
    pub fn named(subject: &str) -> Self {
        Self(u64::from_le_bytes(keyed_hash(0, subject.as_bytes())))
    }

    /// Hashes `number` with this owner, so that no other owner can choose a number with the same result.
    #[must_use]
    pub fn bind(self, number: u64) -> u64 {
        u64::from_le_bytes(keyed_hash(self.0, &number.to_le_bytes()))
    }
}

/// The first `N` bytes of the SHA-256 of `key` and `bytes`. `N` is at most 32.
#[must_use]
pub fn keyed_hash<const N: usize>(key: u64, bytes: &[u8]) -> [u8; N] {
    let hash = Hasher256::new().number(key).update(bytes).finish();
    core::array::from_fn(|index| hash.0[index])
}
