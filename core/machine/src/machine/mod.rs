//! Replicated state machines.
//!
//! A state machine applies committed payloads in order. The same sequence of payloads produces the same state and
//! results on every replica. A state machine never reads a clock; it uses each entry's log time. Protocols do not
//! depend on this module.
//!
//! An application implements [`StateMachine`]. Executors run the byte-level [`RawStateMachine`], which the built-in
//! machines implement directly and [`user`] implements for applications. `session` deduplicates commands for all of
//! them. Commands over several ranges are not supported.

use bytes::Bytes;
use quorumscope_base::conviction::Conviction;
use quorumscope_base::entry::{EntryRef, Tags};
use quorumscope_base::snapshot::SnapshotReader;
use quorumscope_base::tree::StateTree;
use quorumscope_base::types::{Digest, LogIndex, WallTime};

pub mod any;
pub mod cluster;
pub mod encoding;
mod expiry;
mod fingerprint;
pub mod kv;
pub mod lookup;
mod name_map;
mod rejection;
pub mod session;
#[cfg(test)]
mod session_tests;
pub mod stream;
#[cfg(test)]
mod tests;
mod typed;
pub mod user;
pub mod workflow;

pub use encoding::EncodingError;
pub use fingerprint::Fingerprint;
pub use quorumscope_base::snapshot::InvalidSnapshot;
pub use rejection::CommandRejection;
pub use typed::{
    Batch, Context, DiskResult, DiskStateMachine, OnDisk, Position, Previous, SnapshotError, Snapshotter, StateMachine,
};

/// A deterministic state machine whose commands and results are bytes.
pub trait RawStateMachine: Sized {
    /// Applies one command and returns its encoded result. An undecodable command must yield a result that reports it
    /// as malformed.
    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes;

    /// A digest of the whole state; equal states have equal digests natively and in wasm.
    fn digest(&self) -> Digest;

    /// Serializes the whole state. Equal states produce equal bytes, both natively and in wasm.
    fn snapshot(&self) -> Bytes;

    /// Replaces the state with the output of [`RawStateMachine::snapshot`].
    ///
    /// # Errors
    /// Fails if `bytes` is not a snapshot of this state machine. The state is then unchanged.
    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot>;

    /// Replaces the state with the output of [`RawStateMachine::write_snapshot`]. A large state machine should decode
    /// it straight from `reader`, instead of loading it first.
    ///
    /// # Errors
    /// Fails if a read fails, or as [`RawStateMachine::restore`] does.
    fn restore_from(&mut self, reader: &mut SnapshotReader) -> Result<(), InvalidSnapshot> {
        let length = reader.take()?;
        self.restore(&reader.take_bytes(length)?)
    }

    /// Writes the output of [`RawStateMachine::snapshot`] with a length prefix. A large state machine should write it in
    /// chunks.
    fn write_snapshot(&self, out: stream::Sink<'_>) {
        stream::put(out, &self.snapshot());
    }

    /// Does the part of [`RawStateMachine::write_snapshot`] that may [fail](RawStateMachine::failure), so that no file
    /// receives an incomplete snapshot.
    fn prepare_stream(&self) {}

    /// Returns a copy that is used only to compute the digest and the snapshot, or `None` if copying is expensive.
    fn freeze(&self) -> Option<Self> {
        None
    }

    /// The state as a tree of items, for a Byzantine replica's checkpoints. Equal states have equal trees. With `None`,
    /// each checkpoint serializes the whole state.
    ///
    /// The machine keeps the tree up to date from the first call on. The session layer adds items whose keys start with
    /// an ASCII capital, which the machine must leave alone.
    fn tree(&mut self) -> Option<&mut StateTree> {
        None
    }

    /// Replaces the state with a clone of [`RawStateMachine::tree`].
    ///
    /// # Errors
    /// Fails if `tree` is not a state of this state machine. The state is then unchanged.
    fn restore_tree(&mut self, _tree: &StateTree) -> Result<(), InvalidSnapshot> {
        Err(InvalidSnapshot)
    }

    /// Whether the log may be replayed on a second instance to make a snapshot. See
    /// [`LogApplier::allows_replay`](crate::executor::LogApplier::allows_replay) for the conditions.
    fn allows_replay(&self) -> bool {
        false
    }

    /// Why the machine cannot continue, if it has failed. The executor then stops the node.
    fn failure(&self) -> Option<&str> {
        None
    }

    /// Whether [`RawStateMachine::digest`] is cheap enough to call after every batch of entries.
    fn has_cheap_digest(&self) -> bool {
        true
    }

    /// Frees the state's memory before a snapshot replaces it, so that the two are never in memory at once.
    fn release(&mut self) {}

    /// Called when the cluster has convicted a node of Byzantine behaviour. A machine that tracks nodes may record it.
    fn on_convicted(&mut self, _log_time: WallTime, _conviction: &Conviction) {}

    /// Called before the entry at this index is applied, whether or not it holds a command. A state machine may use the
    /// index to number its changes.
    fn begin_entry(&mut self, _index: LogIndex) {}

    /// Like [`RawStateMachine::begin_entry`], for a machine that needs the entry's client or the membership.
    fn observe_entry(&mut self, _entry: &EntryRef<'_>) {}

    /// See [`LogApplier::end_batch`](crate::executor::LogApplier::end_batch).
    fn end_batch(&mut self) {}

    /// Advances log time and removes everything that has expired. [`RawStateMachine::apply`] must call this first, so that
    /// a command never observes expired data.
    fn advance(&mut self, log_time: WallTime);

    /// A lower bound on the log time of the next expiry, or `None` if nothing expires. When the leader's clock reaches
    /// this time, it appends a tick to advance log time.
    fn next_expiry(&self) -> Option<WallTime>;

    /// Evaluates a read-only command at the log time of the last applied entry. The caller is responsible for the
    /// freshness of the state. A command that would modify the state is reported as malformed.
    fn query(&self, command: &[u8]) -> Bytes;

    /// Whether `command` never changes the state. A session does not store the result of such a command, and executes
    /// a retry again.
    fn is_read_only(_command: &[u8]) -> bool {
        false
    }

    /// The part of a command's `result` that tells a client what its write did, in the same encoding. A one-off write
    /// stores only this for its retries.
    fn retry_outcome(&self, result: &Bytes) -> Bytes {
        result.clone()
    }

    /// Looks up the value of a name, for display and for scenario expectations.
    fn lookup(&self, name: &str) -> Option<String>;

    /// Returns the key ranges that a command touches. An empty result means that it may touch the whole state.
    fn ranges(command: &[u8]) -> Tags;

    /// Returns the part of the state within `ranges`.
    ///
    /// Projection must commute with `apply`: applying only the commands that touch `ranges` to a projection gives the
    /// same state as applying all commands and then projecting.
    #[must_use]
    fn project(&self, ranges: &[u64]) -> Self;
}

/// Returns the range of a name. Names with the same prefix before the first `/` share a range.
#[must_use]
pub fn range_of(name: &str) -> u64 {
    use core::hash::Hasher as _;
    let mut chain = quorumscope_base::digest::DigestChain::new();
    let prefix = name.split('/').next().unwrap_or_default();
    chain.write(prefix.as_bytes());
    chain.finish()
}

/// Encodes a value. If `expected_bytes` is exact, the buffer converts to `Bytes` without another allocation.
fn encode(value: &impl serde::Serialize, expected_bytes: usize) -> Bytes {
    let buffer = Vec::with_capacity(expected_bytes);
    postcard::to_extend(value, buffer).expect("bytes and strings always encode").into()
}

/// Decodes a snapshot and rejects trailing bytes.
fn decode_state<'a, T: serde::Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, InvalidSnapshot> {
    match postcard::take_from_bytes(bytes) {
        Ok((state, [])) => Ok(state),
        Ok(_) | Err(_) => Err(InvalidSnapshot),
    }
}

/// Whether a name is non-empty and has no whitespace. Machines accept only such names, so every command has a text
/// form.
fn is_word(name: &str) -> bool {
    !name.is_empty() && !name.contains(char::is_whitespace)
}
