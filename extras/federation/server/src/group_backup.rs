//! Copies a group's state from a backup into a new store.

use quorumscope_core::executor::LogApplier;
use quorumscope_core::membership::Membership;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::types::{LogIndex, NodeId, Term, TimeDelta, WallTime};

use quorumscope_node::runtime::NodeError;
use quorumscope_node::setup::backup::{BackupError, RESTORE_INDEX_GAP};
use quorumscope_node::setup::config::NodeConfig;

/// Restores a backup's snapshot into an empty state machine.
pub(crate) fn restore_machine<M: LogApplier>(mut machine: M, backup_snapshot: &Snapshot) -> Result<M, NodeError> {
    machine.restore(backup_snapshot).map_err(|_| corrupt_backup_error())?;
    Ok(machine)
}

pub(crate) fn corrupt_backup_error() -> NodeError {
    NodeError::input(BackupError::Corrupt)
}

/// How far a restore moves log time back. A node's groups share one clock, so they all move by the same amount.
pub(crate) fn log_time_rewind(config: &NodeConfig, backup_snapshots: &[Snapshot]) -> TimeDelta {
    let latest_log_time = backup_snapshots.iter().map(|group| group.meta.log_time).max().unwrap_or_default();
    config.cluster.restore_rewind(latest_log_time)
}

/// Builds the initial snapshot of a restored group from `machine`, at an index above that of the backup's snapshot.
/// The caller must have moved the machine's deadlines back by `rewind`.
pub(crate) fn initial_snapshot(
    backup_snapshot: &Snapshot,
    machine: &impl LogApplier,
    voters: Vec<NodeId>,
    rewind: TimeDelta,
) -> Snapshot {
    let index = LogIndex(backup_snapshot.meta.index.0.saturating_add(RESTORE_INDEX_GAP));
    let (digest, data) = machine.snapshot(None);
    let log_time = WallTime(backup_snapshot.meta.log_time.0.saturating_sub(rewind.0));
    let membership = Membership::from_voters(voters);
    let meta = SnapshotMeta { index, term: Term(0), log_time, membership, digest, ..backup_snapshot.meta.clone() };
    Snapshot { meta, data: data.into() }
}
