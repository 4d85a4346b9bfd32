//! The encoding of session responses. The payloads of commands are in `quorumscope-base`.
//!
//! Leaders also use this module to inspect a payload without applying it. `session` applies payloads.

use bytes::Bytes;
use quorumscope_base::entry::Tags;
use quorumscope_base::session::PayloadRef;
use quorumscope_base::types::{ClientId, LogIndex, RequestNumber};
use serde::{Deserialize, Serialize};

use super::Fingerprint;
use crate::machine::{RawStateMachine, encode};

/// The bit that marks the client ID of a signed session. No node can sign a bundle under such an ID.
pub const SIGNED_SESSION: u64 = 1 << 63;

/// The session layer's response to a client request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionResponse {
    /// The session is open. Holds the session id, which is the index of the entry that opened it.
    Opened(LogIndex),
    /// The session was closed.
    Closed,
    /// The state machine's result, which is the same for every retry.
    Result(Bytes),
    /// The session was never opened, has expired or was evicted. The client may have opened another since. Nothing was
    /// executed.
    NoSession,
    /// The client has already acknowledged this request number, so its result was discarded. For a one-off write: its
    /// deadline is out of range, or its result was too large to store. This entry executed nothing.
    Forgotten,
    /// Too many unacknowledged results: nothing was executed. For a one-off write, this holds for all its copies.
    TooManyOutstanding,
    /// The payload could not be decoded. Nothing was executed.
    Malformed,
    /// The query is outside the ranges that this edge holds.
    NotHere,
    /// The state machine's result in a session with an owner.
    Bound {
        /// The fingerprint of the command that first used this request number. A different command with the same number
        /// is not executed.
        request: Fingerprint,
        /// The result of that command.
        result: Bytes,
    },
}

/// The client and the request number of a signed request, or `None` for any other payload. Nothing is verified.
///
/// A node proposes a verifying client's request under its own name. The client's name then follows the `Payload`,
/// with a signature that the server checks. The session layer ignores these bytes.
#[must_use]
pub fn signed_request_id(payload: &[u8]) -> Option<(ClientId, RequestNumber)> {
    let (_, client, number): (PayloadRef<'_>, ClientId, _) = postcard::from_bytes(payload).ok()?;
    let is_signed = client.0 & SIGNED_SESSION != 0;
    if is_signed { Some((client, number)) } else { None }
}

/// The ranges of a machine's state that a payload touches. Empty if every node needs the payload.
#[must_use]
pub fn ranges_of_payload<S: RawStateMachine>(payload: &[u8]) -> Tags {
    match PayloadRef::read(payload) {
        Some(PayloadRef::Command { command, .. }) => S::ranges(command),
        Some(PayloadRef::Open | PayloadRef::OpenFor { .. } | PayloadRef::Close | PayloadRef::RaiseFormat { .. })
        | None => Tags::new(),
    }
}

impl SessionResponse {
    /// Encodes the response.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        const VARIANT_BYTES: usize = 1;
        const VARINT_BITS_PER_BYTE: usize = 7;

        let Self::Result(result) = self else { return encode(self, VARIANT_BYTES) };
        let length_bytes = result.len().max(1).ilog2() as usize / VARINT_BITS_PER_BYTE + 1;
        encode(self, VARIANT_BYTES + length_bytes + result.len())
    }

    /// Like [`Self::decode`], but a [`Self::Result`] shares the memory of `bytes`.
    #[must_use]
    pub fn decode_shared(bytes: &Bytes) -> Option<Self> {
        const RESULT_VARIANT: u8 = 2;
        if let Some((&RESULT_VARIANT, encoded_result)) = bytes.split_first() {
            let result: &[u8] = postcard::from_bytes(encoded_result).ok()?;
            return Some(Self::Result(bytes.slice_ref(result)));
        }
        Self::decode(bytes)
    }

    /// Decodes a response. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}
