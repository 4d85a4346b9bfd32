//! Builds a Byzantine replica's checkpoints and stages their snapshots, on background threads.
//!
//! A checkpoint is hashed in memory and needs no disk space, so a full disk never keeps a replica from signing one. The
//! protocol decides when a stable checkpoint is stored.

use std::sync::Arc;

use quorumscope_core::executor::{FrozenState, StopReason};
use quorumscope_core::snapshot::{Snapshot, TakenSnapshot};
use quorumscope_core::types::{LogIndex, MonoTime};
use tokio::sync::mpsc;

use super::Machine;
use super::protocols::NativeProtocol;
use super::replica::Replica;
use crate::storage::disk::Disk;
use crate::storage::writer::stage_checkpoint;

/// The result of a background thread.
#[derive(Debug)]
enum CheckpointOutcome {
    Built(TakenSnapshot),
    Skipped { index: LogIndex, reason: String },
    Staged { started_at: MonoTime, snapshot: Arc<Snapshot>, fits_on_disk: bool },
}

/// A replica's checkpoint work. The channel is bounded in practice: a protocol takes one checkpoint, starts one
/// transfer and stages one snapshot at a time. An error is fatal to the node.
#[derive(Debug)]
pub(super) struct CheckpointState {
    sender: mpsc::UnboundedSender<Result<CheckpointOutcome, StopReason>>,
    receiver: mpsc::UnboundedReceiver<Result<CheckpointOutcome, StopReason>>,
    /// The size of the latest checkpoint in bytes, or 0 if there has been none since the start.
    pub(super) latest_bytes: u64,
    /// The index of the latest checkpoint, or 0 if there has been none since the start.
    pub(super) latest_index: LogIndex,
    /// Whether the last staged snapshot did not fit on the disk. The protocol then stages again without a pause.
    pub(super) is_too_large: bool,
}

impl Default for CheckpointState {
    fn default() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self { sender, receiver, latest_bytes: 0, latest_index: LogIndex::ZERO, is_too_large: false }
    }
}

impl<P: NativeProtocol> Replica<P> {
    /// Starts the checkpoints and the staging that the executor has requested.
    pub(super) fn start_checkpoints(&mut self, now: MonoTime) {
        for (state, is_final) in std::mem::take(&mut self.executor.outbox().checkpoints) {
            let blank = self.executor.machine().blank();
            let disk = if is_final { Some(self.disk.clone()) } else { None };
            let index = state.index();
            let work = move || match build_checkpoint(state, blank, disk.as_ref()) {
                // The next epoch starts from the final checkpoint, so the replica cannot continue without that one.
                Err(StopReason::StateMachine(reason)) if !is_final => Ok(CheckpointOutcome::Skipped { index, reason }),
                result => result.map(CheckpointOutcome::Built),
            };
            self.spawn_checkpoint_work(Box::new(work));
        }
        for snapshot in std::mem::take(&mut self.executor.outbox().staging) {
            self.state.is_snapshotting = true;
            let disk = self.disk.clone();
            self.spawn_checkpoint_work(Box::new(move || {
                let fits_on_disk = stage_checkpoint(snapshot.meta.index, snapshot.meta.digest, &snapshot.data, &disk)?;
                Ok(CheckpointOutcome::Staged { started_at: now, snapshot, fits_on_disk })
            }));
        }
    }

    fn spawn_checkpoint_work(&self, work: Box<dyn FnOnce() -> Result<CheckpointOutcome, StopReason> + Send>) {
        let sender = self.state.checkpoints.sender.clone();
        let wakeup = Arc::clone(&self.wakeup);
        tokio::task::spawn_blocking(move || {
            // The node may have stopped by now.
            drop(sender.send(work()));
            wakeup.notify_one();
        });
    }

    /// Reports the finished work to the executor.
    pub(super) fn poll_checkpoints(&mut self, now: MonoTime) {
        while let Ok(outcome) = self.state.checkpoints.receiver.try_recv() {
            self.has_input = true;
            match outcome {
                Ok(CheckpointOutcome::Built(checkpoint)) => {
                    self.state.checkpoints.latest_bytes = checkpoint.data.len() as u64;
                    self.state.checkpoints.latest_index = checkpoint.index;
                    self.disk.set_checkpoint_bytes(self.state.checkpoints.latest_bytes);
                    self.state.snapshot_failure = None;
                    self.count_checkpoint(None);
                    self.executor.on_snapshot_made(checkpoint);
                }
                Ok(CheckpointOutcome::Skipped { index, reason }) => {
                    self.count_checkpoint(Some(reason.clone()));
                    self.on_snapshot_failed(now, index, reason);
                    self.executor.on_snapshot_made(TakenSnapshot::skipped(index));
                }
                Ok(CheckpointOutcome::Staged { started_at, snapshot, fits_on_disk }) => {
                    self.state.is_snapshotting = false;
                    self.state.checkpoints.is_too_large = !fits_on_disk;
                    self.state.snapshot_finished_at = Some(now);
                    if fits_on_disk {
                        self.monitor.on_snapshot_created(
                            (started_at, now),
                            snapshot.meta.index,
                            snapshot.data.len() as u64,
                        );
                    }
                    self.executor.on_snapshot_staged(snapshot.meta.index, fits_on_disk);
                }
                Err(reason) => self.halt(reason),
            }
        }
    }
}

/// Hashes the state, which would otherwise block the event loop. Also stages it if `disk` is given. If it does not fit,
/// the write that stores it waits for space.
fn build_checkpoint(
    state: FrozenState<Machine>,
    blank: Machine,
    disk: Option<&Disk>,
) -> Result<TakenSnapshot, StopReason> {
    let checkpoint = state.into_snapshot(blank)?;
    let _ = checkpoint.data.tree()?.root();
    if let Some(disk) = disk {
        stage_checkpoint(checkpoint.index, checkpoint.digest, &checkpoint.data, disk)?;
    }
    Ok(checkpoint)
}
