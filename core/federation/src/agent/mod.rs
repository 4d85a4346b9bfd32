//! What is an agent?
//!
//! An agent is a program and a [`State`] of keys and values. A [`Runtime`] runs the program once for each request. The
//! program reads the state and returns an answer, a [`Change`] and [`Effect`]s. It keeps nothing between two requests.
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
pub use wasm::{MAX_MEMORY_BYTES, MAX_PROGRAM_BYTES, ProgramError, Wasm};

use crate::types::digest;

/// The fuel of one request. An instruction costs about one unit, and so does each byte that an import copies.
pub const FUEL: u64 = 2_000_000;
/// The longest request, answer or effect. A session keeps its client's last answer.
pub const MAX_MESSAGE_BYTES: usize = 64 << 10;
/// The largest change, its effects included. With its request and answer it fits one log entry of 1 MiB.
pub const MAX_CHANGE_BYTES: u64 = 512 << 10;
/// The largest state. Each voter of the data group keeps it in memory.
pub const MAX_STATE_BYTES: u64 = 64 << 20;
/// What a key costs beside its bytes, so that the limits also bound the number of keys.
const KEY_BYTES: u64 = 64;
/// What an effect costs beside its bytes. It covers the receiver's name.
const EFFECT_BYTES: u64 = 256;
/// The longest name of an agent or a device.
pub const MAX_NAME_BYTES: usize = 64;

/// Runs the programs of agents.
pub trait Runtime: Debug + Send + Sync {
    /// Runs one request on this state.
    fn call(&self, program: &str, state: &State, request: &Bytes) -> Ran;

    /// Whether the program is still on its way to this host. Requests wait until it has arrived.
    fn awaits(&self, _program: &str) -> bool {
        false
    }
}

/// What one request has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ran {
    /// The program's answer.
    pub answer: Answer,
    /// What it changed.
    pub change: Change,
    /// What it sent, in order.
    pub effects: Vec<Effect>,
    /// The fuel that it used, and the cost of its instance. Zero if the runtime does not count.
    pub fuel: u64,
}

impl Ran {
    /// A request that has only this answer.
    #[must_use]
    pub fn answering(answer: Answer) -> Self {
        Self { answer, change: Change::default(), effects: Vec::new(), fuel: 0 }
    }
}

/// Bytes that a program sends. An agent runs them as a request, and a device reads them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    /// The receiver's name.
    pub to: String,
    /// The bytes.
    pub bytes: Bytes,
}

/// The size of an effect with these bytes, as the limits count it.
#[must_use]
pub fn effect_bytes(bytes: &[u8]) -> u64 {
    EFFECT_BYTES + bytes.len() as u64
}

/// Whether an effect can go to this name.
#[must_use]
pub fn is_name(name: &str) -> bool {
    let plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    plain && (1..=MAX_NAME_BYTES).contains(&name.len())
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
    #[error("the request, the answer, an effect, the change or the state is too large: store less")]
    TooLarge,
    /// The receiver of an effect is no name.
    #[error("the program sent an effect to no name: use 1 to 64 letters, digits, - and _")]
    NoName,
    /// The data group has no room for an effect.
    #[error("the mailbox of a receiver is full: `agent mailboxes` names it; start that receiver, or wait")]
    Full,
    /// The global data group has no receivers.
    #[error("a global agent cannot send effects: run the program in one region")]
    Global,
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

    /// Runs a request within the limits. A fault comes without a change and without effects.
    pub fn run(&self, runtime: &dyn Runtime, program: &str, request: &Bytes) -> Ran {
        let ran = runtime.call(program, self, request);
        let fits = |answer: &Bytes| {
            let sent = ran.effects.iter().map(|effect| &effect.bytes);
            sent.clone().chain([answer]).all(|bytes| bytes.len() <= MAX_MESSAGE_BYTES)
                && ran.change.bytes() + sent.map(|bytes| effect_bytes(bytes)).sum::<u64>() <= MAX_CHANGE_BYTES
                && self.after(&ran.change).0 <= MAX_STATE_BYTES
        };
        let fault = match &ran.answer {
            Ok(answer) if !fits(answer) => Fault::TooLarge,
            Ok(_) if !ran.effects.iter().all(|effect| is_name(&effect.to)) => Fault::NoName,
            Ok(_) => return ran,
            Err(fault) => *fault,
        };
        Ran { fuel: ran.fuel, ..Ran::answering(Err(fault)) }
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
