//! The results of signed requests, and the response that carries them with their receipt.

use bytes::Bytes;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::driver::ProposeError;
use quorumscope_core::machine::kv::{Item, PAGE_BYTES, Page, WriteResult};
use quorumscope_core::replica::receipt;
use quorumscope_core::types::{LogIndex, Term, WallTime};
use quorumscope_node::setup::token::Operation;
use serde::{Deserialize, Serialize};

use super::{Receipt, encode};
use crate::api::{MAX_KEY_BYTES, MAX_PAGE_KEYS, MAX_TTL_MS, MAX_VALUE_BYTES};

/// The maximum size of an encoded [`Receipt`]. It fits over a thousand membership changes of four voters.
const MAX_RECEIPT_BYTES: usize = 2 << 20;

/// The result of a signed request. All honest replicas compute the same one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestResult {
    /// The session is open, and has this ID.
    Opened(LogIndex),
    /// The session is closed.
    Closed,
    /// The result of an update, which is the same for every retry except for `term`.
    Written {
        /// The view of the entry.
        term: Term,
        /// Whether the update took effect.
        written: WriteResult,
        /// The replaced value, if the client may read the key. The retry of a one-off write has none.
        previous: Option<Bytes>,
    },
    /// The result of a read.
    Item {
        /// The key's value, or `None` if the key does not exist.
        item: Option<Item>,
        /// The log time of the read.
        now: WallTime,
    },
    /// The result of a list.
    Page {
        /// The keys that the client may read.
        page: Page,
        /// The store's revision at the time of the list.
        revision: u64,
        /// The log time of the list.
        now: WallTime,
    },
    /// This entry had no effect.
    Rejected(Rejection),
}

/// Why the replicas did not execute a correctly signed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The request is not one that a client sends.
    #[error("the request is malformed; use the same release for the client and the nodes")]
    Malformed,
    /// The key is empty or reserved.
    #[error("a key must not be empty or start with NUL")]
    InvalidKey,
    /// The time to live is out of range.
    #[error("the time to live must be from 1 to {MAX_TTL_MS} ms")]
    InvalidTtl,
    /// The page size is out of range.
    #[error("limit must be a whole number from 1 to {MAX_PAGE_KEYS}")]
    InvalidLimit,
    /// The key or prefix is too long.
    #[error("a key may have at most {MAX_KEY_BYTES} bytes")]
    KeyTooLarge,
    /// The value is too long.
    #[error("a value may have at most {MAX_VALUE_BYTES} bytes")]
    ValueTooLarge,
    /// The certificate does not allow this operation on the key.
    #[error("this client may not use {} on this key", .0.name())]
    Forbidden(Operation),
    /// The certificate had expired at the entry's log time. An earlier copy of the request may have been executed.
    #[error("the credential has expired; issue another with `quorumscope config credential`")]
    Expired,
    /// The session cannot execute this request number. An earlier copy of the request may have been executed.
    #[error("the cluster has closed the client's session")]
    NoSession,
    /// The cluster cannot store the result of this one-off write. No copy of the write is ever executed.
    #[error("{}", ProposeError::Declined)]
    Declined,
    /// A one-off write's deadline is out of range, or its result was not stored. Another copy may take effect.
    #[error("{}", ProposeError::Expired)]
    OneOffExpired,
}

/// Where a request was executed, and with which result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Execution {
    /// The index of the log entry.
    pub index: LogIndex,
    /// The encoded [`RequestResult`].
    pub result: Bytes,
}

/// The response to `POST /bft/requests`.
#[derive(Clone, Debug, Serialize)]
pub struct BatchResponse {
    /// One execution for each request, in the batch's order.
    pub executions: Vec<Execution>,
    /// The signatures over the [digest](Self::digest).
    pub receipt: Receipt,
}

impl RequestResult {
    /// Encodes the result with postcard.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encode(self).into()
    }

    /// Decodes a result. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

impl BatchResponse {
    /// Encodes the response with postcard.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encode(self).into()
    }

    /// Decodes the response to a batch with `request_count` requests. Returns `None` if it is malformed. Lengths are
    /// checked before anything is allocated for them, because the sender is not trusted.
    #[must_use]
    pub fn decode(bytes: &[u8], request_count: usize) -> Option<Self> {
        // The encoding starts with the length of `executions`, so decode only that number first.
        let execution_count: u64 = postcard::from_bytes(bytes).ok()?;
        if execution_count != request_count as u64 {
            return None;
        }

        let (executions, encoded_receipt) = postcard::take_from_bytes(bytes).ok()?;
        if encoded_receipt.len() > MAX_RECEIPT_BYTES {
            return None;
        }
        let receipt = postcard::from_bytes(encoded_receipt).ok()?;
        Some(Self { executions, receipt })
    }

    /// The digest that the receipt must be for. `request_hashes` are the batch's [hashes](super::SignedBatch::hashes).
    #[must_use]
    pub fn digest(&self, request_hashes: &[Hash256]) -> Hash256 {
        let mut hashes = Vec::new();
        for (request_hash, execution) in request_hashes.iter().zip(&self.executions) {
            hashes.push(receipt::execution_hash(request_hash, execution.index, &execution.result));
        }
        receipt::digest(&hashes)
    }

    /// An upper bound on the size of an honest response to `request_count` requests.
    pub(crate) fn max_bytes(request_count: usize) -> usize {
        request_count * MAX_VALUE_BYTES + 2 * PAGE_BYTES + MAX_RECEIPT_BYTES
    }
}
