//! Copies a replica's state into a backup, and from a backup into a new store.

use quorumscope_core::executor::{FrozenState, LogApplier};
use quorumscope_core::membership::Membership;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::types::{LogIndex, NodeId, Term};

use super::Group;
use crate::node::DaemonError;
use crate::setup::backup::{BackupError, RESTORE_INDEX_GAP};

/// The applied state of a replica. Our machines opt into a cheap copy or into replay, so the event loop goes on at
/// once.
#[derive(Debug)]
pub(crate) struct StateCopy<M> {
    meta: SnapshotMeta,
    state: FrozenState<M>,
    blank: M,
}

impl<M: LogApplier + Clone> Group<M> {
    /// Returns `None` before the first entry is applied and while a snapshot is being installed.
    pub(super) fn copy(&self) -> Option<StateCopy<M>> {
        Some(StateCopy {
            meta: self.executor.applied_meta()?,
            state: self.executor.freeze(),
            blank: self.blank.clone(),
        })
    }
}

impl<M: LogApplier> StateCopy<M> {
    /// Builds the snapshot, blocking for a time proportional to the state size. Returns `None` if the state machine
    /// cannot decode its own last snapshot.
    pub(super) fn build_snapshot(self) -> Option<Snapshot> {
        let made = self.state.make(self.blank).ok()?;
        Some(Snapshot { meta: SnapshotMeta { digest: made.digest, ..self.meta }, data: made.data })
    }
}

/// Restores a backup's snapshot into an empty state machine.
pub(super) fn read<M: LogApplier>(mut blank: M, saved: &Snapshot) -> Result<M, DaemonError> {
    blank.restore(saved).map(|()| blank).map_err(|_| damaged())
}

pub(super) fn damaged() -> DaemonError {
    DaemonError::input(BackupError::Corrupt)
}

/// Builds the initial snapshot of a restored group from `machine`, at an index above that of the backup's snapshot.
pub(super) fn initial_snapshot(saved: &Snapshot, machine: &impl LogApplier, voters: Vec<NodeId>) -> Snapshot {
    let (index, (digest, data)) =
        (LogIndex(saved.meta.index.0.saturating_add(RESTORE_INDEX_GAP)), machine.snapshot(None));
    let meta = SnapshotMeta { index, term: Term(0), membership: Membership::of(voters), digest, ..saved.meta.clone() };
    Snapshot { meta, data: data.into() }
}
