//! The interface between an executor and its state machine.

use bytes::Bytes;
use quorumscope_base::conviction::Conviction;
use quorumscope_base::crypto::Hash256;
use quorumscope_base::entry::{EntryRef, Proposal};
use quorumscope_base::protocol::ApplyResult;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::tree::StateTree;
use quorumscope_base::types::{Digest, LogIndex, WallTime};

use crate::machine::session::Sessions;
use crate::machine::stream::Stream;
use crate::machine::{InvalidSnapshot, RawStateMachine};

/// Does what [`LogApplier::apply`] does, within an open transaction.
pub type ApplyEntry<'a> = &'a mut dyn FnMut(EntryRef<'_>) -> Option<ApplyResult>;

/// Applies committed log entries. [`Sessions`] implements this trait for every [`RawStateMachine`] and deduplicates
/// commands.
pub trait LogApplier {
    /// Applies the next entry, of any kind. Returns the result if the entry is a client command.
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult>;

    /// Called after a batch of entries, before their results are reported and before the state is read, captured or
    /// replaced. A machine can report an error through [`LogApplier::failure`].
    fn end_batch(&mut self) {}

    /// Lets a machine with transactions apply a whole batch in one, in place of [`LogApplier::apply`] and
    /// [`LogApplier::end_batch`]. It calls `apply_entries` once, unless it [fails](LogApplier::failure) first.
    ///
    /// Any other machine does nothing, and returns `false`.
    fn apply_in_transaction(&mut self, _apply_entries: &mut dyn FnMut(ApplyEntry<'_>)) -> bool {
        false
    }

    /// Called before the state is captured for a snapshot that will compact the log.
    fn before_snapshot(&mut self) {}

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

    /// The state as a tree of items, for a Byzantine replica's checkpoint. This must be quick: the node waits for it.
    /// [`LogApplier::restore`] then receives snapshots whose data [is such a
    /// tree](quorumscope_base::snapshot::Blob::as_tree). With `None`, each checkpoint serializes the whole state like a
    /// snapshot.
    fn checkpoint(&mut self) -> Option<StateTree> {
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
    fn convictions(&self) -> &[Conviction] {
        &[]
    }

    /// Why the state machine cannot continue, if it has failed. A [`DurableExecutor`](super::DurableExecutor) then
    /// stops before it reports a result or uses a snapshot.
    fn failure(&self) -> Option<&str> {
        None
    }

    /// The disk format that the log has requested, or 0 if it has requested none.
    fn format(&self) -> u8 {
        0
    }

    /// The digest to publish in records, or 0 if it would be too expensive to compute after every batch of entries.
    fn recorded_digest(&self) -> Digest {
        Digest(0)
    }

    /// Like [`LogApplier::restore`], for a live node that stops on an error. It may free the old state first, and check
    /// the new one against the snapshot's digest.
    ///
    /// # Errors
    /// Fails if the snapshot cannot be decoded or fails the check. The state is then unspecified.
    fn install(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.restore(snapshot)
    }

    /// The [hash for a receipt](quorumscope_bft::receipt::execution_hash) of the request at this index. `None` if the
    /// entry is not a signed request, or if this instance has not executed it recently.
    fn execution_hash(&self, _index: LogIndex) -> Option<Hash256> {
        None
    }

    /// Tags a proposal with the ranges that it touches. An untagged proposal goes to every edge.
    fn tag(&self, _proposal: &mut Proposal) {}
}

impl<S: RawStateMachine> LogApplier for Sessions<S> {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        self.apply_entry(entry)
    }

    fn end_batch(&mut self) {
        self.machine_mut().end_batch();
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.read(query).encode()
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        let projection = ranges.map(|ranges| self.project(ranges));
        let state = projection.as_ref().unwrap_or(self);
        (state.snapshot_digest(), state.snapshot())
    }

    fn stream(&self) -> (Digest, Stream<'_>) {
        self.machine().prepare_stream();
        (self.snapshot_digest(), Box::new(|out| self.write_snapshot(out)))
    }

    fn freeze(&self) -> Option<Self> {
        self.freeze()
    }

    fn checkpoint(&mut self) -> Option<StateTree> {
        self.checkpoint()
    }

    fn allows_replay(&self) -> bool {
        self.machine().allows_replay()
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        if let Some(tree) = checkpoint_tree(snapshot) {
            return self.restore_tree(&tree, snapshot.meta.digest);
        }
        self.restore(&snapshot.data.load()?)
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.next_expiry()
    }

    fn convictions(&self) -> &[Conviction] {
        self.convictions()
    }

    fn failure(&self) -> Option<&str> {
        Sessions::failure(self)
    }

    fn format(&self) -> u8 {
        self.format()
    }

    fn recorded_digest(&self) -> Digest {
        if self.machine().has_cheap_digest() { self.digest() } else { Digest(0) }
    }

    fn install(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.machine_mut().release();
        if let Some(tree) = checkpoint_tree(snapshot) {
            return self.restore_tree(&tree, snapshot.meta.digest);
        }

        match snapshot.data.reader() {
            Some(reader) => self.restore_from(reader)?,
            None => self.restore(&snapshot.data.load()?)?,
        }
        if self.digest() == snapshot.meta.digest { Ok(()) } else { Err(InvalidSnapshot) }
    }

    fn tag(&self, proposal: &mut Proposal) {
        crate::edge::tag_proposal::<S>(proposal);
    }
}

/// The tree of a snapshot that [`Sessions::checkpoint`] has made. A Byzantine protocol converts its stored snapshot to
/// a tree when it recovers.
fn checkpoint_tree(snapshot: &Snapshot) -> Option<StateTree> {
    snapshot.data.as_tree().filter(|tree| !tree.is_flat())
}
