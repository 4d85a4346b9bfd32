//! Replicated state machines.
//!
//! A state machine applies committed payloads in order; equal payloads in equal
//! order give equal states and equal results on every replica. It never reads a
//! clock: time is the entry's log time. Protocols never see this module.
//!
//! Commands over several ranges are not supported. Read `kv` next, the smallest machine. `session` deduplicates
//! commands for all machines.

use bytes::Bytes;

use crate::conviction::Conviction;
use crate::entry::Tags;
use crate::types::{Digest, LogIndex, Wall};

pub mod any;
pub mod cluster;
mod expiry;
pub mod kv;
pub mod look;
mod refusal;
pub(crate) mod rules;
pub mod session;
#[cfg(test)]
mod session_tests;
pub mod stream;
mod table;
#[cfg(test)]
mod tests;
pub mod workflow;

pub use refusal::Refusal;

pub use crate::snapshot::NotAState;

/// A deterministic state machine.
pub trait StateMachine: Clone + Default {
    /// Applies one command and answers. Any bytes give an answer: what cannot be read is answered as malformed.
    fn apply(&mut self, index: LogIndex, log_time: Wall, command: &[u8]) -> Bytes;

    /// A digest of the whole state; equal states have equal digests natively and in wasm.
    fn digest(&self) -> Digest;

    /// The whole state as bytes; equal states give equal bytes natively and in wasm.
    fn snapshot(&self) -> Bytes;

    /// Takes the place of the state with what [`StateMachine::snapshot`] wrote.
    ///
    /// # Errors
    /// The bytes are not a state of this machine. The state stays unchanged.
    fn restore(&mut self, bytes: &[u8]) -> Result<(), NotAState>;

    /// Writes the length of [`StateMachine::snapshot`], and then its bytes. A large machine does so piece by piece.
    fn write_snapshot(&self, out: stream::Sink<'_>) {
        stream::put(out, &self.snapshot());
    }

    /// A copy that has this state's digest and snapshot, and serves nothing else. `None` if it would take long.
    fn freeze(&self) -> Option<Self> {
        None
    }

    /// Whether the log may be replayed on a second instance to make a snapshot. See
    /// [`Machine::allows_replay`](crate::executor::Machine::allows_replay) for the conditions.
    fn allows_replay(&self) -> bool {
        false
    }

    /// The cluster has convicted one of its nodes of a lie. A machine that knows nodes records it; to the others it is
    /// nothing.
    fn convicted(&mut self, _log_time: Wall, _conviction: &Conviction) {}

    /// The entry at this index comes next, with or without a command. A machine may number its changes by it.
    fn reach(&mut self, _index: LogIndex) {}

    /// Log time passes without a command: what expires by then is gone. [`StateMachine::apply`] begins with it, so
    /// that no command meets anything that expired before it.
    fn advance(&mut self, log_time: Wall);

    /// Nothing expires before this log time; `None` where nothing will expire. A leader whose clock has reached it
    /// lets log time pass.
    fn next_expiry(&self) -> Option<Wall>;

    /// Answers a command that reads, from the state as it is, at the log time of the last applied entry. A caller that
    /// calls it decides how fresh the state is. A command that would change something is answered as malformed.
    fn query(&self, command: &[u8]) -> Bytes;

    /// The value of a name, for display and expectations.
    fn look(&self, name: &str) -> Option<String>;

    /// Which ranges of the state a command touches; none where it may touch all of it.
    fn ranges(command: &[u8]) -> Tags;

    /// The part of the state within these ranges. It commutes with applying: a replica that got the projection and
    /// then only the commands that touch its ranges holds the projection of the whole.
    #[must_use]
    fn project(&self, ranges: &[u64]) -> Self;
}

/// The range that a name belongs to: all names with the same text before their first `/` share one.
#[must_use]
pub fn range_of(name: &str) -> u64 {
    use core::hash::Hasher as _;
    let mut chain = crate::digest::Chain::new();
    chain.write(name.split('/').next().unwrap_or_default().as_bytes());
    chain.finish()
}

/// Encodes a value whose length is mostly known: a buffer that is filled to its last byte becomes `Bytes` without another
/// allocation.
fn encode(value: &impl serde::Serialize, bytes: usize) -> Bytes {
    postcard::to_extend(value, Vec::with_capacity(bytes)).expect("bytes and strings always encode").into()
}

/// Reads a snapshot to its last byte.
fn read_state<T: for<'de> serde::Deserialize<'de>>(bytes: &[u8]) -> Result<T, NotAState> {
    match postcard::take_from_bytes(bytes) {
        Ok((state, [])) => Ok(state),
        Ok(_) | Err(_) => Err(NotAState),
    }
}

/// Whether a name is non-empty and has no whitespace. Machines accept only such names, so every command has a text
/// form.
fn is_word(name: &str) -> bool {
    !name.is_empty() && !name.contains(char::is_whitespace)
}
