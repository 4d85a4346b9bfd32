//! Takes, stores and installs checkpoint snapshots.
//!
//! The replica stops applying entries at each checkpoint until it has requested a snapshot from the executor (PBFT
//! §4.3). Once a quorum has signed the checkpoint, the snapshot replaces the log up to it. Signing and counting the
//! votes is left to the protocol. See `fetch` for state transfer.

use std::collections::VecDeque;
use std::sync::Arc;

use super::{Execution, Kernel};
use crate::crypto::Hash256;
use crate::membership::Membership;
use crate::protocol::Effects;
use crate::replica::{Checkpoint, CheckpointVotes, SnapshotTransfer};
use crate::snapshot::{Snapshot, SnapshotMeta, TakenSnapshot};
use crate::types::{LogIndex, Sequence, WallTime, WriteId};

/// The number of stable snapshots that a replica serves. A peer may still be fetching one when the next becomes stable.
const MAX_SERVED: usize = 2;

/// A snapshot with its checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct Checkpointed {
    pub(crate) checkpoint: Checkpoint,
    /// The hash of the history up to the checkpoint. Only a protocol that chains its batches reads it.
    pub(crate) chain: Hash256,
    pub(crate) snapshot: Arc<Snapshot>,
}

/// A fetched snapshot that the state machine has not restored yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Installing {
    write_id: WriteId,
    index: LogIndex,
    restore_requested: bool,
}

/// The checkpoints of one replica.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshots {
    interval: u64,
    /// The log time of the last compacted entry.
    base_time: Option<WallTime>,
    /// Batches that are not applied yet, in order.
    unapplied: VecDeque<Execution>,
    /// The batch whose snapshot the executor is taking.
    taking: Option<Execution>,
    pub(crate) votes: CheckpointVotes,
    /// Snapshots whose checkpoints are not stable yet.
    pub(crate) pending: Vec<Checkpointed>,
    /// Stable snapshots that peers can fetch, oldest first.
    pub(super) served: Vec<Checkpointed>,
    /// The state at the end of the epoch.
    pub(crate) end: Option<Checkpointed>,
    /// The snapshot that is being fetched, and its chain hash.
    pub(super) transfer: Option<(SnapshotTransfer, Hash256)>,
    pub(super) arrived: Option<Checkpointed>,
    pub(crate) installing: Option<Installing>,
}

impl Snapshots {
    pub(crate) fn new(interval: u32, stored: Option<&Snapshot>) -> Self {
        let base_time = stored.map(|snapshot| snapshot.meta.log_time);
        Self { interval: u64::from(interval), base_time, ..Self::default() }
    }

    pub(crate) fn is_checkpoint(&self, sequence: Sequence) -> bool {
        sequence.0.is_multiple_of(self.interval)
    }

    /// Returns the sequence number one checkpoint interval before `sequence`. Later batches stay in memory for slightly
    /// lagging peers.
    pub(crate) fn retained_after(&self, sequence: Sequence) -> Sequence {
        Sequence(sequence.0.saturating_sub(self.interval))
    }

    /// The newest stable snapshot, and the hash of its bytes.
    pub(crate) fn newest(&self) -> Option<(Hash256, &Arc<Snapshot>)> {
        self.served.last().map(|state| (state.checkpoint.snapshot, &state.snapshot))
    }

    /// The snapshot at `sequence`, stable or not.
    pub(crate) fn get(&self, sequence: Sequence) -> Option<&Checkpointed> {
        self.pending.iter().chain(&self.served).chain(&self.end).find(|state| state.checkpoint.sequence == sequence)
    }

    /// Whether no snapshot is being taken or installed.
    pub(crate) fn is_idle(&self) -> bool {
        self.taking.is_none() && self.arrived.is_none() && self.installing.is_none()
    }

    /// Queues an executed batch to be applied. Replies are sent for its entries after `replies_after`.
    pub(crate) fn executed<H>(
        &mut self,
        kernel: &mut Kernel<H>,
        execution: Execution,
        replies_after: Option<LogIndex>,
    ) {
        self.unapplied.push_back(execution);
        kernel.awaiting_reply.extend(replies_after.map(|after| (after, execution)));
    }

    /// Applies durable entries up to the next checkpoint, and requests a snapshot there. `low` is the stable
    /// checkpoint. A snapshot is also taken at `end`, the last sequence number of the instance.
    pub(crate) fn apply_ready<M, H: Default, E>(
        &mut self,
        kernel: &mut Kernel<H>,
        low: Sequence,
        end: Option<Sequence>,
        out: &mut Effects<M, H, E>,
    ) {
        if self.installing.is_some() {
            return;
        }
        while let Some(first) = self.unapplied.front().copied()
            && first.last <= kernel.applied
        {
            if self.wants(first.sequence, low, end) {
                match self.taking {
                    Some(other) if other.sequence != first.sequence => return,
                    Some(_) => {}
                    None => self.take(first, out),
                }
            }
            self.unapplied.pop_front();
        }
        let checkpoint = self.unapplied.iter().find(|execution| self.wants(execution.sequence, low, end));
        let durable = kernel.persist.durable();
        kernel.apply_through(checkpoint.map_or(durable, |execution| execution.last.min(durable)), out);
    }

    /// Asks the executor for a snapshot of the state after this batch.
    pub(crate) fn take<M, H, E>(&mut self, after: Execution, out: &mut Effects<M, H, E>) {
        out.snapshot(self.taking.insert(after).last);
    }

    fn wants(&self, sequence: Sequence, low: Sequence, end: Option<Sequence>) -> bool {
        (self.is_checkpoint(sequence) || end == Some(sequence)) && sequence >= low && self.get(sequence).is_none()
    }

    /// Builds a checkpoint from the executor's snapshot, unless the snapshot is obsolete. The checkpoint at the `end`
    /// of an epoch contains the next epoch's membership.
    pub(crate) fn taken<H>(
        &mut self,
        kernel: &Kernel<H>,
        low: Sequence,
        end: Option<(Sequence, &Membership)>,
        TakenSnapshot { index, digest, data, hash: known }: TakenSnapshot,
    ) -> Option<Checkpointed> {
        let Execution { sequence, hash, .. } = self.taking.take_if(|taking| taking.last == index)?;
        if sequence < low || self.get(sequence).is_some() {
            return None;
        }
        let term = kernel.log.term_at(index)?;
        let log_time = kernel.log.get(index).map(|entry| entry.log_time).or(self.base_time).unwrap_or_default();
        let membership = end.filter(|(end, _)| *end == sequence).map_or(&kernel.members, |(_, next)| next).clone();
        let meta = SnapshotMeta { index, term, log_time, membership, digest, subscription: None };
        let snapshot = Arc::new(Snapshot { meta, data });
        let checkpoint = Checkpoint::with_hash(sequence, &snapshot, known.unwrap_or_else(|| snapshot.data.sha256()));
        Some(Checkpointed { checkpoint, chain: hash, snapshot })
    }

    /// Drops the votes and pending snapshots that a stable checkpoint covers. Returns its snapshot, if it was among
    /// them.
    pub(crate) fn stabilize(&mut self, sequence: Sequence) -> Option<Checkpointed> {
        self.votes.drop_through(sequence);
        let own = self.pending.iter().find(|state| state.checkpoint.sequence == sequence).cloned();
        self.pending.retain(|state| state.checkpoint.sequence > sequence);
        own
    }

    /// Stores the replica's own snapshot of the `proven` checkpoint.
    pub(crate) fn store_own<M, H: Default, E>(
        &mut self,
        kernel: &mut Kernel<H>,
        state: Checkpointed,
        proven: Option<Checkpoint>,
        out: &mut Effects<M, H, E>,
    ) {
        let matches = proven.is_none_or(|proven| proven == state.checkpoint);
        if out.check(matches, "the local state matches the checkpoint that a quorum signed") {
            self.store(kernel, state);
        }
    }

    /// Writes a stable snapshot and drops the log before it.
    pub(crate) fn store<H: Default>(&mut self, kernel: &mut Kernel<H>, state: Checkpointed) -> WriteId {
        let base = state.snapshot.meta.base();
        kernel.log.compact(base);
        let write_id = kernel.persist.snapshot(Arc::clone(&state.snapshot), base);
        self.base_time = Some(state.checkpoint.log_time);
        self.serve(state);
        write_id
    }

    /// Offers a stable snapshot to peers.
    pub(crate) fn serve(&mut self, state: Checkpointed) {
        self.served.push(state);
        if self.served.len() > MAX_SERVED {
            self.served.remove(0);
        }
    }

    /// Replaces the log with a fetched snapshot once no entries are being applied. Discards a snapshot that is not
    /// ahead of `executed`. Returns the installed checkpoint and its chain hash.
    pub(crate) fn install_ready<H: Default>(
        &mut self,
        kernel: &mut Kernel<H>,
        executed: Sequence,
    ) -> Option<(Checkpoint, Hash256)> {
        self.transfer.take_if(|(transfer, _)| transfer.proof().checkpoint.sequence <= executed);
        let idle = kernel.apply_requested == kernel.applied && self.installing.is_none();
        let state = self.arrived.take_if(|_| idle).filter(|state| state.checkpoint.sequence > executed)?;
        let Checkpointed { checkpoint, chain, .. } = state;
        self.unapplied.clear();
        kernel.awaiting_reply.clear();
        kernel.log_time = Some(checkpoint.log_time);
        self.installing =
            Some(Installing { write_id: self.store(kernel, state), index: checkpoint.index, restore_requested: false });
        Some((checkpoint, chain))
    }

    /// Restores the state machine from the installed snapshot, once that is durable.
    pub(crate) fn restore_ready<M, H: Default, E>(&mut self, kernel: &mut Kernel<H>, out: &mut Effects<M, H, E>) {
        if let Some(installing) = &mut self.installing
            && !installing.restore_requested
            && kernel.persist.is_complete(installing.write_id)
        {
            installing.restore_requested = true;
            kernel.apply_requested = installing.index;
            out.restore(installing.index);
        }
    }

    /// Ends the installation if the state machine has reached the snapshot.
    pub(crate) fn restored(&mut self, through: LogIndex) {
        self.installing.take_if(|installing| installing.restore_requested && through >= installing.index);
    }

    /// Marks the step's write, apply and restore as complete, for use with an immediate executor. Returns whether that
    /// may have enabled more work.
    pub(crate) fn mark_complete<H: Default>(&mut self, kernel: &mut Kernel<H>, written: Option<WriteId>) -> bool {
        if let Some(write_id) = written {
            kernel.persist.complete(write_id);
        }
        let before = kernel.applied;
        self.restored(kernel.apply_requested);
        if self.installing.is_none() {
            kernel.applied = kernel.applied.max(kernel.apply_requested);
        }
        written.is_some() || kernel.applied > before
    }
}
