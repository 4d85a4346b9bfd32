//! The agent execution model.
//!
//! An agent is a program plus a key-value [`State`]. A [`Runtime`] runs the program once per request. The program reads
//! the state and returns a response, a [`WriteSet`] and outgoing messages ([`AgentMessage`]s). It has no other state
//! between requests.
//!
//! As a result, a failed request has no side effects, and a migration only copies plain data. Programs need not be
//! deterministic: the history stores their changes, so hosts never re-execute requests to rebuild the state.

#[cfg(test)]
mod tests;
#[cfg(not(target_family = "wasm"))]
mod wasm;

use core::fmt::Debug;
use core::ops::Bound;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::types::Digest;
use serde::{Deserialize, Serialize};

#[cfg(not(target_family = "wasm"))]
pub use wasm::{MAX_MEMORY_BYTES, MAX_PROGRAM_BYTES, ProgramError, Wasm};

/// The fuel limit per request. An instruction costs about one unit, as does each byte that an import copies.
pub const FUEL: u64 = 2_000_000;
/// The maximum size of a request, response or message. A session caches its client's last response.
pub const MAX_MESSAGE_BYTES: usize = 64 << 10;
/// The maximum size of a change, including outgoing messages. Together with the request and response, it fits in a log
/// entry of 1 MiB.
pub const MAX_CHANGE_BYTES: u64 = 512 << 10;
/// The maximum size of an agent's state. Each voter of the data group keeps the state in memory.
pub const MAX_STATE_BYTES: u64 = 64 << 20;
/// The fixed overhead charged per key, so that the size limits also bound the number of keys.
const KEY_OVERHEAD_BYTES: u64 = 64;
/// The fixed overhead charged per message, which covers the receiver's name.
const MESSAGE_OVERHEAD_BYTES: u64 = 256;
/// The maximum length of an agent or device name.
pub const MAX_NAME_BYTES: usize = 64;

/// Runs the programs of agents.
pub trait Runtime: Debug + Send + Sync {
    /// Runs `program` on one request against `state`.
    fn call(&self, program: &str, state: &State, request: &Bytes) -> RunResult;

    /// Returns whether this host is still fetching the program. Requests are held until it arrives.
    fn is_fetching(&self, _program: &str) -> bool {
        false
    }
}

/// The result of running one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunResult {
    /// The program's response.
    pub response: AgentResponse,
    /// The program's writes to the state.
    pub change: WriteSet,
    /// The messages that the program sent, in order.
    pub messages: Vec<AgentMessage>,
    /// The fuel consumed, including the cost of instantiation. Zero if the runtime does not meter fuel.
    pub fuel: u64,
}

impl RunResult {
    /// Creates a result with the given response and no writes or messages.
    #[must_use]
    pub fn with_response(response: AgentResponse) -> Self {
        Self { response, change: WriteSet::default(), messages: Vec::new(), fuel: 0 }
    }
}

/// A message sent by a program. A receiving agent runs it as a request; a device reads it from its mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentMessage {
    /// The receiver's name.
    pub to: String,
    /// The payload.
    pub bytes: Bytes,
}

/// Returns the size that a message with this payload counts towards the limits.
#[must_use]
pub fn message_bytes(bytes: &[u8]) -> u64 {
    MESSAGE_OVERHEAD_BYTES + bytes.len() as u64
}

/// Returns whether `name` is a valid receiver name: 1 to 64 ASCII letters, digits, `-` or `_`.
#[must_use]
pub fn is_valid_name(name: &str) -> bool {
    let has_valid_length = (1..=MAX_NAME_BYTES).contains(&name.len());
    has_valid_length && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// A program's response to a request.
pub type AgentResponse = Result<Bytes, Fault>;

/// The reason a request failed. A failed request does not modify the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum Fault {
    /// The program is not installed in the runtime.
    #[error("the agent's program is not installed on this host: install it on every host")]
    NoProgram,
    /// The program used up its fuel.
    #[error("the program ran out of fuel: do less work per request")]
    OutOfFuel,
    /// The program trapped.
    #[error("the program trapped: check the request and the program")]
    Trap,
    /// A size limit was exceeded.
    #[error("the request, response, outgoing message, state change or state is too large: reduce its size")]
    TooLarge,
    /// A message has an invalid receiver name.
    #[error("the program sent a message to an invalid name: use 1 to 64 letters, digits, - and _")]
    NoName,
    /// A receiver's mailbox is full.
    #[error("a receiver's mailbox is full: find it with `agent mailboxes` and start that receiver, or wait")]
    Full,
    /// A global agent sent a message, but the global data group has no receivers.
    #[error("a global agent cannot send messages: run the program in one region")]
    Global,
}

/// A set of writes, as the new value for each key. `None` deletes the key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WriteSet(pub BTreeMap<Bytes, Option<Bytes>>);

impl WriteSet {
    /// Returns the size that the change counts towards the limits.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.iter().map(|(key, value)| entry_bytes(key, value.as_deref().unwrap_or_default())).sum()
    }
}

/// An agent's key-value state. Cloning is cheap (copy-on-write).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct State {
    values: Arc<BTreeMap<Bytes, Bytes>>,
    bytes: u64,
    /// The sum of the digests of all key-value pairs, so that it can be updated incrementally.
    digest: Digest,
}

impl State {
    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&Bytes> {
        self.values.get(key)
    }

    /// Returns the size that the state counts towards the limits.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Iterates in key order over the entries after `last` (all if `None`), yielding key, value and entry size.
    pub fn entries_after(&self, last: Option<&Bytes>) -> impl Iterator<Item = (&Bytes, &Bytes, u64)> + use<'_> {
        let start = last.map_or(Bound::Unbounded, Bound::Excluded);
        let range = self.values.range::<Bytes, _>((start, Bound::Unbounded));
        range.map(|(key, value)| (key, value, entry_bytes(key, value)))
    }

    /// Returns a digest that depends only on the keys and values.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// Applies a change.
    pub fn apply(&mut self, change: &WriteSet) {
        (self.bytes, self.digest) = self.size_and_digest_after(change);
        for (key, value) in &change.0 {
            let values = Arc::make_mut(&mut self.values);
            match value {
                Some(value) => values.insert(key.clone(), value.clone()),
                None => values.remove(key),
            };
        }
    }

    /// Runs a request and enforces the size limits. On a fault, the writes and messages are discarded.
    pub fn run(&self, runtime: &dyn Runtime, program: &str, request: &Bytes) -> RunResult {
        let result = runtime.call(program, self, request);
        let fault = match &result.response {
            Ok(response) if !self.is_within_limits(response, &result) => Fault::TooLarge,
            Ok(_) if !result.messages.iter().all(|message| is_valid_name(&message.to)) => Fault::NoName,
            Ok(_) => return result,
            Err(fault) => *fault,
        };
        RunResult { fuel: result.fuel, ..RunResult::with_response(Err(fault)) }
    }

    /// Returns whether the response, the messages, the change and the resulting state are within their size limits.
    fn is_within_limits(&self, response: &Bytes, result: &RunResult) -> bool {
        let has_oversized_message = result.messages.iter().any(|message| message.bytes.len() > MAX_MESSAGE_BYTES);
        if has_oversized_message || response.len() > MAX_MESSAGE_BYTES {
            return false;
        }
        let sent_bytes: u64 = result.messages.iter().map(|message| message_bytes(&message.bytes)).sum();
        if result.change.bytes() + sent_bytes > MAX_CHANGE_BYTES {
            return false;
        }
        let (state_bytes, _) = self.size_and_digest_after(&result.change);
        state_bytes <= MAX_STATE_BYTES
    }

    /// The size and the digest that the state would have after a change.
    fn size_and_digest_after(&self, change: &WriteSet) -> (u64, Digest) {
        let mut bytes = self.bytes;
        let mut digest_sum = self.digest.0;
        for (key, value) in &change.0 {
            if let Some(old_value) = self.values.get(key) {
                bytes = bytes.saturating_sub(entry_bytes(key, old_value));
                digest_sum = digest_sum.wrapping_sub(Digest::of(&(key, old_value)).0);
            }
            if let Some(new_value) = value {
                bytes = bytes.saturating_add(entry_bytes(key, new_value));
                digest_sum = digest_sum.wrapping_add(Digest::of(&(key, new_value)).0);
            }
        }
        (bytes, Digest(digest_sum))
    }
}

fn entry_bytes(key: &[u8], value: &[u8]) -> u64 {
    KEY_OVERHEAD_BYTES + key.len() as u64 + value.len() as u64
}
