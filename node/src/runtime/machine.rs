//! A state machine with its type erased, so that the runtime is compiled once for all state machines.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::conviction::Conviction;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::entry::{EntryRef, Proposal};
use quorumscope_core::executor::{ApplyEntry, FrozenState, LogApplier, StopReason};
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::machine::stream::Stream;
use quorumscope_core::machine::user::{DiskMachine, Rehearsal, UserMachine};
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::tree::StateTree;
use quorumscope_core::types::{Digest, LogIndex, WallTime};
use tokio::task::JoinError;

/// Any [`LogApplier`], behind one dynamic call per entry.
pub struct Machine {
    state: Box<dyn DynApplier>,
    /// Creates the state before the first entry.
    new_blank: Arc<dyn Fn() -> Box<dyn DynApplier> + Send + Sync>,
}

/// A [`LogApplier`] that can be frozen and downcast as a trait object.
trait DynApplier: LogApplier + Any + Send {
    fn freeze_boxed(&self) -> Option<Box<dyn DynApplier>>;
}

impl<M: LogApplier + Any + Send> DynApplier for M {
    fn freeze_boxed(&self) -> Option<Box<dyn DynApplier>> {
        Some(Box::new(self.freeze()?))
    }
}

impl Machine {
    /// Wraps `state`. `blank` creates the state before the first entry, for a machine that
    /// [allows replay](LogApplier::allows_replay).
    pub fn new<M: LogApplier + Any + Send>(state: M, blank: impl Fn() -> M + Send + Sync + 'static) -> Self {
        Self { state: Box::new(state), new_blank: Arc::new(move || Box::new(blank())) }
    }

    /// Wraps a state machine whose clones share no state.
    pub fn from_cloneable<M: LogApplier + Any + Clone + Send + Sync>(blank: M) -> Self {
        Self::new(blank.clone(), move || blank.clone())
    }

    /// Returns the state machine if it has type `M`. For a state on disk, `M` may also be the type of its sessions.
    #[must_use]
    pub fn get<M: Any>(&self) -> Option<&M> {
        let state: &dyn Any = &*self.state;
        if let Some(machine) = state.downcast_ref::<M>() {
            return Some(machine);
        }
        let sessions = state.downcast_ref::<DiskMachine>()?.sessions() as &dyn Any;
        sessions.downcast_ref()
    }

    /// Rehearses an application's migration. Returns `None` for any other state machine.
    pub(crate) fn rehearse(&mut self, now: WallTime) -> Option<Rehearsal> {
        let state: &mut dyn Any = &mut *self.state;
        if let Some(machine) = state.downcast_mut::<DiskMachine>() {
            return Some(machine.rehearse(now));
        }
        Some(state.downcast_ref::<Sessions<UserMachine>>()?.machine().rehearse(now))
    }

    /// Wraps another state, which stands for the same state machine.
    pub(crate) fn with_state(&self, state: impl LogApplier + Any + Send) -> Self {
        Self { state: Box::new(state), new_blank: Arc::clone(&self.new_blank) }
    }

    /// Creates a machine of the same type, in the state before the first entry.
    pub(super) fn blank(&self) -> Self {
        Self { state: (self.new_blank)(), new_blank: Arc::clone(&self.new_blank) }
    }
}

impl LogApplier for Machine {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        self.state.apply(entry)
    }

    fn end_batch(&mut self) {
        self.state.end_batch();
    }

    fn apply_in_transaction(&mut self, apply_entries: &mut dyn FnMut(ApplyEntry<'_>)) -> bool {
        self.state.apply_in_transaction(apply_entries)
    }

    fn before_snapshot(&mut self) {
        self.state.before_snapshot();
    }

    fn read(&self, query: &[u8]) -> Bytes {
        self.state.read(query)
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        self.state.snapshot(ranges)
    }

    fn stream(&self) -> (Digest, Stream<'_>) {
        self.state.stream()
    }

    fn freeze(&self) -> Option<Self> {
        Some(Self { state: self.state.freeze_boxed()?, new_blank: Arc::clone(&self.new_blank) })
    }

    fn checkpoint(&mut self) -> Option<StateTree> {
        self.state.checkpoint()
    }

    fn allows_replay(&self) -> bool {
        self.state.allows_replay()
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.state.restore(snapshot)
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.state.next_expiry()
    }

    fn convictions(&self) -> &[Conviction] {
        self.state.convictions()
    }

    fn failure(&self) -> Option<&str> {
        self.state.failure()
    }

    fn format(&self) -> u8 {
        self.state.format()
    }

    fn recorded_digest(&self) -> Digest {
        self.state.recorded_digest()
    }

    fn install(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.state.install(snapshot)
    }

    fn execution_hash(&self, index: LogIndex) -> Option<Hash256> {
        self.state.execution_hash(index)
    }

    fn tag(&self, proposal: &mut Proposal) {
        self.state.tag(proposal);
    }
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machine").finish_non_exhaustive()
    }
}

/// The applied state of a replica, captured for a backup.
#[derive(Debug)]
pub struct StateCopy {
    pub(super) meta: SnapshotMeta,
    pub(super) state: FrozenState<Machine>,
    pub(super) blank: Machine,
}

/// A captured state that has not been written yet. Its replica starts no other backup meanwhile.
pub(crate) struct PendingBackup {
    pub(super) copy: StateCopy,
    /// A clone of the replica's guard, whose reference count shows that a backup is in progress.
    pub(super) backup_guard: Arc<()>,
}

impl PendingBackup {
    /// Calls `write` on a blocking thread.
    pub(crate) async fn write<T: Send + 'static>(
        self,
        write: impl FnOnce(StateCopy) -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let task = tokio::task::spawn_blocking(move || {
            let written = write(self.copy);
            drop(self.backup_guard);
            written
        });
        task.await
    }
}

impl StateCopy {
    /// Like [`Self::build_snapshot`], but streams the data. After an error, discard what was written.
    pub(crate) fn stream<T>(self, write: impl FnOnce(SnapshotMeta, Stream<'_>) -> T) -> Result<T, StopReason> {
        self.state.stream(self.blank, |_, digest, data| write(SnapshotMeta { digest, ..self.meta }, data))
    }

    /// Builds the snapshot, blocking for a time proportional to the state size. Returns `None` if the state machine
    /// fails, or cannot decode its own last snapshot.
    #[must_use]
    pub fn build_snapshot(self) -> Option<Snapshot> {
        let snapshot = self.state.into_snapshot(self.blank).ok()?;
        Some(Snapshot { meta: SnapshotMeta { digest: snapshot.digest, ..self.meta }, data: snapshot.data })
    }
}
