//! What is an agent?
//!
//! An agent is a program and a [`State`] of keys and values. A [`Runtime`] runs the program once for each request. The
//! program reads the state and returns an answer and a [`Change`], and it keeps nothing between two requests.
//!
//! So a failed request leaves no trace, a move copies plain data, and a program need not be deterministic: the history
//! holds its changes, and no host runs a request again to rebuild the state.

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
pub use wasm::{FUEL, MAX_MEMORY_BYTES, MAX_PROGRAM_BYTES, ProgramError, Wasm};

use crate::types::digest;

/// The longest request or answer. A session keeps its client's last answer.
pub const MAX_MESSAGE_BYTES: usize = 64 << 10;
/// The largest change. With its request and answer it fits one log entry of 1 MiB.
pub const MAX_CHANGE_BYTES: u64 = 512 << 10;
/// The largest state. Each voter of the data group keeps it in memory.
pub const MAX_STATE_BYTES: u64 = 64 << 20;
/// What a key costs beside its bytes, so that the limits also bound the number of keys.
const KEY_BYTES: u64 = 64;

/// Runs the programs of agents.
pub trait Runtime: Debug + Send + Sync {
    /// Runs one request on this state.
    ///
    /// # Errors
    /// The program did not finish.
    fn call(&self, program: &str, state: &State, request: &Bytes) -> Result<(Bytes, Change), Fault>;
}

/// A program's answer to a request.
pub type Answer = Result<Bytes, Fault>;

/// Why a request has changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum Fault {
    /// The runtime does not know the program.
    #[error("this host does not have the agent's program: install it on every host")]
    NoProgram,
    /// The program used up its fuel.
    #[error("the program ran out of fuel: do less in one request")]
    OutOfFuel,
    /// The program trapped.
    #[error("the program stopped with a trap: check the request and the program")]
    Trap,
    /// A limit on bytes does not hold.
    #[error("the request, the answer, the change or the state is too large: store less")]
    TooLarge,
}

/// New values of keys. `None` deletes the key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Change(pub BTreeMap<Bytes, Option<Bytes>>);

impl Change {
    /// Its size, as the limits count it.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.iter().map(|(key, value)| size(key, value.as_deref().unwrap_or_default())).sum()
    }
}

/// An agent's keys and values. A clone is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct State {
    values: Arc<BTreeMap<Bytes, Bytes>>,
    bytes: u64,
    /// The sum of the digests of all pairs. A change updates it without reading the other keys.
    digest: Digest,
}

impl State {
    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&Bytes> {
        self.values.get(key)
    }

    /// Its size, as the limits count it.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The keys after `last` in their order, each with its value and the size of both. `None` gives all keys.
    pub fn keys_after(&self, last: Option<&Bytes>) -> impl Iterator<Item = (&Bytes, &Bytes, u64)> + use<'_> {
        let range = self.values.range::<Bytes, _>((last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        range.map(|(key, value)| (key, value, size(key, value)))
    }

    /// Equal states have equal digests.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// Applies a change.
    pub fn apply(&mut self, change: &Change) {
        (self.bytes, self.digest) = self.after(change);
        for (key, value) in &change.0 {
            let values = Arc::make_mut(&mut self.values);
            match value {
                Some(value) => values.insert(key.clone(), value.clone()),
                None => values.remove(key),
            };
        }
    }

    /// Runs a request within the limits. A fault comes with an empty change.
    pub fn run(&self, runtime: &dyn Runtime, program: &str, request: &Bytes) -> (Answer, Change) {
        let fits = |answer: &Bytes, change: &Change| {
            answer.len() <= MAX_MESSAGE_BYTES
                && change.bytes() <= MAX_CHANGE_BYTES
                && self.after(change).0 <= MAX_STATE_BYTES
        };
        match runtime.call(program, self, request) {
            Ok((answer, change)) if fits(&answer, &change) => (Ok(answer), change),
            Ok(_) => (Err(Fault::TooLarge), Change::default()),
            Err(fault) => (Err(fault), Change::default()),
        }
    }

    /// The size and the digest that the state would have after a change.
    fn after(&self, change: &Change) -> (u64, Digest) {
        let (mut bytes, mut sum) = (self.bytes, self.digest.0);
        for (key, value) in &change.0 {
            if let Some(old) = self.values.get(key) {
                (bytes, sum) = (bytes.saturating_sub(size(key, old)), sum.wrapping_sub(digest(&(key, old)).0));
            }
            if let Some(new) = value {
                (bytes, sum) = (bytes.saturating_add(size(key, new)), sum.wrapping_add(digest(&(key, new)).0));
            }
        }
        (bytes, Digest(sum))
    }
}

fn size(key: &[u8], value: &[u8]) -> u64 {
    KEY_BYTES + key.len() as u64 + value.len() as u64
}
