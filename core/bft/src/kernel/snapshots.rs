//! Takes and installs checkpoint snapshots.
//!
//! The replica stops applying entries at each checkpoint until it has requested a snapshot from the executor (PBFT
//! §4.3). Signing and counting the votes is left to the protocol. See `store` for how a stable checkpoint replaces the
//! log, and `fetch` for state transfer.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::Effects;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::snapshot::{Snapshot, SnapshotMeta, TakenSnapshot};
use quorumscope_base::types::{LogIndex, Sequence, WallTime, WriteId};

use super::fetch::Pin;
use super::schedule::Schedule;
use super::store::DeferredStore;
use super::{Execution, Kernel};
use crate::transfer::{SnapshotTransfer, TransferSettings};
use crate::{Checkpoint, CheckpointVotes, StableCheckpoint};

/// The part of a protocol's settings that concerns checkpoints.
#[derive(Clone, Copy, Debug, Default)]
pub struct CheckpointSettings {
    /// The number of batches between checkpoints.
    pub interval: u32,
    /// The payload bytes after which a checkpoint is due before the end of `interval`.
    pub interval_bytes: u32,
    /// The size of the largest state that the replica fetches, in bytes.
    pub max_bytes: u32,
    /// The log size below which no stable checkpoint is stored, in bytes. With 0, each is stored at once.
    pub log_bytes: u32,
    pub transfer: TransferSettings,
}

/// A snapshot with its checkpoint.
#[derive(Clone, Debug)]
pub struct CheckpointState {
    pub checkpoint: Checkpoint,
    /// The hash of the history up to the checkpoint. Only a protocol that chains its batches reads it.
    pub chain: Hash256,
    pub snapshot: Arc<Snapshot>,
}

/// A fetched snapshot that the state machine has not restored yet.
#[derive(Clone, Copy, Debug)]
pub struct PendingInstall {
    write_id: WriteId,
    index: LogIndex,
    restore_requested: bool,
}

/// An executed batch whose entries are not applied yet.
#[derive(Clone, Copy, Debug)]
struct UnappliedBatch {
    execution: Execution,
    /// The write that records the execution.
    write: Option<WriteId>,
}

/// The checkpoints of one replica.
#[derive(Clone, Debug, Default)]
pub struct Snapshots {
    pub(super) settings: CheckpointSettings,
    pub(super) schedule: Schedule,
    /// The log time of the last compacted entry.
    pub(super) base_time: Option<WallTime>,
    /// Batches that are not applied yet, in order.
    unapplied: VecDeque<UnappliedBatch>,
    /// The batch whose snapshot the executor is taking.
    pub(super) taking: Option<Execution>,
    /// The latest stable checkpoint, or an earlier one while its snapshot is still being taken.
    pub(super) certified: Option<Checkpoint>,
    /// Whether the last snapshot has outlasted the next checkpoint.
    pub(super) was_late: bool,
    pub votes: CheckpointVotes,
    /// Snapshots whose checkpoints are not stable yet.
    pub pending: Vec<CheckpointState>,
    /// Stable snapshots that peers can fetch, oldest first.
    pub(super) served: Vec<CheckpointState>,
    /// The state at the end of the epoch.
    pub end: Option<CheckpointState>,
    pub(super) pins: Vec<Pin>,
    pub(super) deferred: DeferredStore,
    pub(super) transfer: Option<SnapshotTransfer>,
    /// Whether the executor was asked for the state that `transfer` starts from.
    pub(super) has_requested_local_tree: bool,
    /// A fetched snapshot that is not installed yet, and its certificate.
    pub arrived: Option<(CheckpointState, Arc<StableCheckpoint>)>,
    pub installing: Option<PendingInstall>,
}

impl Snapshots {
    /// Also converts the `stored` snapshot to a tree, whose values the state machine then shares.
    pub fn new(settings: CheckpointSettings, stored: Option<&Snapshot>) -> Self {
        if let Some(snapshot) = stored {
            // If the data cannot be read, the executor fails to restore it and stops the node.
            drop(snapshot.data.tree());
        }
        let base_time = stored.map(|snapshot| snapshot.meta.log_time);
        Self { settings, base_time, ..Self::default() }
    }

    /// The newest stable snapshot. It may not be stored.
    pub fn newest_stable(&self) -> Option<&Arc<Snapshot>> {
        self.served.last().map(|state| &state.snapshot)
    }

    /// The snapshot at `sequence`, stable or not.
    pub fn get(&self, sequence: Sequence) -> Option<&CheckpointState> {
        self.pending.iter().chain(&self.served).chain(&self.end).find(|state| state.checkpoint.sequence == sequence)
    }

    /// The index of the oldest pending checkpoint that [is disputed](Checkpoint::is_disputed).
    pub fn disputed_index(&self, quorum: &ByzantineQuorum, is_blocking: bool) -> Option<LogIndex> {
        let mut pending = self.pending.iter().map(|state| state.checkpoint);
        let disputed =
            pending.find(|checkpoint| checkpoint.is_disputed(self.votes.checkpoints(), quorum, is_blocking))?;
        Some(disputed.index)
    }

    /// Whether no snapshot is being taken or installed.
    pub fn is_idle(&self) -> bool {
        self.taking.is_none() && self.arrived.is_none() && self.installing.is_none()
    }

    /// Whether the executor is staging a stable snapshot.
    pub fn is_staging(&self) -> bool {
        self.deferred.staging.is_some()
    }

    /// Queues an executed batch to be applied. Replies are sent for its entries after `replies_after`.
    pub fn on_executed<H: Default>(
        &mut self,
        kernel: &mut Kernel<H>,
        execution: Execution,
        replies_after: Option<LogIndex>,
    ) {
        self.unapplied.push_back(UnappliedBatch { execution, write: kernel.persist.barrier() });
        if let Some(index) = replies_after {
            kernel.awaiting_reply.push_back((index, execution));
        }
    }

    /// Applies the entries up to `limit`, but stops at the next checkpoint and requests a snapshot there.
    /// `stable_sequence` is the stable checkpoint. A snapshot is also taken at `end`, the last sequence number of the
    /// instance.
    ///
    /// A snapshot waits for its batch's write, because a vote for it lets the peers discard their certificates. The
    /// durable index would not do: a null request has no entries.
    pub fn apply_ready<M, H: Default, E>(
        &mut self,
        kernel: &mut Kernel<H>,
        limit: LogIndex,
        stable_sequence: Sequence,
        end: Option<Sequence>,
        out: &mut Effects<M, H, E>,
    ) {
        if self.installing.is_some() {
            return;
        }
        while let Some(UnappliedBatch { execution, write }) = self.unapplied.front().copied()
            && execution.last <= kernel.applied
        {
            if self.needs_snapshot(execution.sequence, stable_sequence, end) {
                if write.is_some_and(|write| !kernel.persist.is_durable(write)) {
                    return;
                }
                match self.taking {
                    Some(in_progress) if in_progress.sequence != execution.sequence => return,
                    Some(_) => {}
                    None => self.request_snapshot(execution, end == Some(execution.sequence), out),
                }
            }
            self.unapplied.pop_front();
        }

        let through = match self.next_snapshot(stable_sequence, end) {
            Some(index) => index.min(limit),
            None => limit,
        };
        kernel.apply_through(through, out);
    }

    /// The first executed index whose snapshot [`Self::apply_ready`] has yet to request.
    pub fn next_snapshot(&self, stable_sequence: Sequence, end: Option<Sequence>) -> Option<LogIndex> {
        let batch =
            self.unapplied.iter().find(|batch| self.needs_snapshot(batch.execution.sequence, stable_sequence, end))?;
        Some(batch.execution.last)
    }

    /// Asks the executor for the state after this batch. `is_final` is true if the instance ends with the batch.
    pub fn request_snapshot<M, H, E>(&mut self, batch: Execution, is_final: bool, out: &mut Effects<M, H, E>) {
        self.taking = Some(batch);
        out.checkpoint(batch.last, is_final);
    }

    fn needs_snapshot(&self, sequence: Sequence, stable_sequence: Sequence, end: Option<Sequence>) -> bool {
        let is_due = self.is_checkpoint(sequence) || sequence == stable_sequence || end == Some(sequence);
        is_due && sequence >= stable_sequence && self.get(sequence).is_none()
    }

    /// Builds a checkpoint from the executor's snapshot, unless the snapshot is skipped or obsolete. The checkpoint at the
    /// `end` of an epoch contains the next epoch's membership.
    pub fn finish_snapshot<H>(
        &mut self,
        kernel: &Kernel<H>,
        stable_sequence: Sequence,
        end: Option<(Sequence, &Membership)>,
        taken: TakenSnapshot,
    ) -> Option<CheckpointState> {
        let is_skipped = taken.is_skipped();
        let TakenSnapshot { index, digest, data } = taken;
        if let Some(transfer) = &mut self.transfer {
            transfer.set_local_tree(data.tree().unwrap_or_default());
        }
        let Execution { sequence, hash, .. } = self.taking.take_if(|taking| taking.last == index)?;
        if is_skipped || sequence < stable_sequence || self.get(sequence).is_some() {
            return None;
        }

        let term = kernel.log.term_at(index)?;
        let log_time = kernel.log.get(index).map(|entry| entry.log_time).or(self.base_time).unwrap_or_default();
        let membership = match end {
            Some((last_sequence, next_members)) if last_sequence == sequence => next_members.clone(),
            Some(_) | None => kernel.members.clone(),
        };
        let meta = SnapshotMeta { index, term, log_time, membership, digest, subscription: None };
        let snapshot = Arc::new(Snapshot { meta, data });
        let checkpoint = Checkpoint::of_snapshot(sequence, &snapshot);
        Some(CheckpointState { checkpoint, chain: hash, snapshot })
    }

    /// Drops the votes and pending snapshots that a stable checkpoint covers. Returns its snapshot, if it was among
    /// them.
    pub fn stabilize(&mut self, sequence: Sequence) -> Option<CheckpointState> {
        self.votes.drop_through(sequence);
        self.schedule.unstable.retain(|unstable| *unstable > sequence);
        let local_state = self.pending.iter().find(|state| state.checkpoint.sequence == sequence).cloned();
        self.pending.retain(|state| state.checkpoint.sequence > sequence);
        local_state
    }

    /// Replaces the log with a fetched snapshot once no entries are being applied. Discards a snapshot that is not
    /// ahead of `executed`. Returns the installed checkpoint and its chain hash.
    pub(super) fn install_if_ready<H: Default>(
        &mut self,
        kernel: &mut Kernel<H>,
        executed: Sequence,
    ) -> Option<(Checkpoint, Hash256)> {
        let is_idle = kernel.apply_requested == kernel.applied && self.installing.is_none();
        if !is_idle {
            return None;
        }
        let (state, _) = self.arrived.take()?;
        if state.checkpoint.sequence <= executed {
            return None;
        }

        let CheckpointState { checkpoint, chain, .. } = state;
        self.unapplied.clear();
        self.schedule = Schedule::default();
        kernel.awaiting_reply.clear();
        kernel.log_time = Some(checkpoint.log_time);
        let write_id = self.store(kernel, state);
        self.installing = Some(PendingInstall { write_id, index: checkpoint.index, restore_requested: false });
        Some((checkpoint, chain))
    }

    /// Restores the state machine from the installed snapshot, once that is durable.
    pub fn restore_ready<M, H: Default, E>(&mut self, kernel: &mut Kernel<H>, out: &mut Effects<M, H, E>) {
        if let Some(installing) = &mut self.installing
            && !installing.restore_requested
            && kernel.persist.is_durable(installing.write_id)
        {
            installing.restore_requested = true;
            kernel.apply_requested = installing.index;
            out.restore(installing.index);
        }
    }

    /// Ends the installation if the state machine has reached the snapshot.
    pub fn on_restored(&mut self, through: LogIndex) {
        if let Some(installing) = self.installing
            && installing.restore_requested
            && through >= installing.index
        {
            self.installing = None;
        }
    }
}
