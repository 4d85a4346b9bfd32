//! The interface between an executor and its state machine.

use bytes::Bytes;

use crate::conviction::Conviction;
use crate::entry::EntryRef;
use crate::machine::session::Sessions;
use crate::machine::stream::Stream;
use crate::machine::{InvalidSnapshot, StateMachine};
use crate::protocol::ApplyResult;
use crate::snapshot::Snapshot;
use crate::types::{Digest, WallTime};

/// Applies committed log entries. [`Sessions`] implements this trait for every [`StateMachine`] and deduplicates
/// commands.
pub trait LogApplier {
    /// Applies the next entry, of any kind. Returns the result if the entry is a client command.
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult>;

    /// Evaluates a read-only query against the current state.
    fn read(&self, query: &[u8]) -> Bytes;

    /// Returns the digest and the serialized state, restricted to an edge's `ranges` if given.
    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes);

    /// Returns the digest and a writer for the serialized state. A large state machine should write it in chunks.
    fn stream(&self) -> (Digest, Stream<'_>) {
        let (digest, bytes) = self.snapshot(None);
        (digest, Box::new(move |out| out(&bytes)))
    }

    /// A copy that serves only to make a snapshot, and that later entries do not change. Return `None` unless the copy
    /// is quick: the node waits for it. With `None`, the node calls [`LogApplier::snapshot`] on the live state between
    /// two entries, unless the machine [allows replay](LogApplier::allows_replay).
    fn freeze(&self) -> Option<Self>
    where
        Self: Sized,
    {
        None
    }

    /// Whether another thread may rebuild the state on a second instance, from the last snapshot and the log. The node
    /// then does not wait while a large state is serialized.
    ///
    /// Return `true` only if instances and their clones share no mutable state, and if [`LogApplier::apply`] has no
    /// effect outside its instance. Otherwise the replayed entries take effect twice.
    fn allows_replay(&self) -> bool {
        false
    }

    /// Replaces the state.
    ///
    /// # Errors
    /// Fails if the snapshot cannot be decoded by this kind of state machine.
    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot>;

    /// A lower bound on the log time of the next expiry, or `None` if nothing expires.
    fn next_expiry(&self) -> Option<WallTime> {
        None
    }

    /// The convictions applied so far.
    fn convicted(&self) -> &[Conviction] {
        &[]
    }
}

impl<S: StateMachine> LogApplier for Sessions<S> {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        self.apply_entry(entry)
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.read(query).encode()
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        let part = ranges.map(|ranges| self.project(ranges));
        let state = part.as_ref().unwrap_or(self);
        (state.snapshot_digest(), state.snapshot())
    }

    fn stream(&self) -> (Digest, Stream<'_>) {
        (self.snapshot_digest(), Box::new(|out| self.write_snapshot(out)))
    }

    fn freeze(&self) -> Option<Self> {
        self.freeze()
    }

    fn allows_replay(&self) -> bool {
        self.machine().allows_replay()
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.restore(&snapshot.data.load()?)
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.next_expiry()
    }

    fn convicted(&self) -> &[Conviction] {
        self.convicted()
    }
}
