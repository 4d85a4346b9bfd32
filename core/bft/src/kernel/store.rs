//! Decides when a stable checkpoint is written to disk.
//!
//! In the paper, each stable checkpoint replaces the log before it (PBFT §4.3). That writes the whole state once per
//! interval, however little has changed. With `CheckpointSettings::log_bytes`, a stable checkpoint stays in memory and
//! the log keeps growing. Once the log is as large as the state, or on request, the executor stages a snapshot in the
//! background, and then a write replaces the log with it.
//!
//! After a restart, the replica applies the log up to the stable checkpoint, takes that checkpoint again, and compares
//! it with the certificate.

use std::sync::Arc;

use quorumscope_base::protocol::Effects;
use quorumscope_base::types::{LogIndex, WriteId};

use super::{CheckpointState, Kernel, Snapshots};
use crate::Checkpoint;

/// The number of stable checkpoints that a replica serves. A peer may not know of the newest yet.
const MAX_SERVED: usize = 2;

/// Estimates of the disk space that the log takes apart from payloads: per entry, and per batch for its certificates
/// and the padding of its writes.
const ENTRY_OVERHEAD_BYTES: u64 = 64;
const BATCH_OVERHEAD_BYTES: u64 = 4 << 10;

/// The progress of a deferred snapshot.
#[derive(Clone, Debug, Default)]
pub(super) struct DeferredStore {
    /// The checkpoint that the executor is staging.
    pub(super) staging: Option<CheckpointState>,
    /// Whether the next stable checkpoint is stored regardless of the log's size.
    is_requested: bool,
    /// The index of the last snapshot that did not fit on the disk.
    too_large_index: Option<LogIndex>,
    /// The number of batches since the last snapshot or restart.
    batch_count: u64,
}

impl Snapshots {
    /// Keeps the replica's own state at the `certified` checkpoint. Stops the replica if the two differ.
    pub fn keep_local_state<M, H: Default, E>(
        &mut self,
        kernel: &mut Kernel<H>,
        state: CheckpointState,
        certified: Option<Checkpoint>,
        out: &mut Effects<M, H, E>,
    ) {
        if certified.is_some_and(|certified| certified != state.checkpoint) {
            return out.diverged(state.checkpoint.index);
        }
        if self.settings.log_bytes == 0 {
            self.store(kernel, state);
        } else {
            self.deferred.batch_count += u64::from(self.settings.interval);
            self.offer_to_peers(state);
        }
    }

    /// Writes a stable snapshot at once, and offers it to peers.
    pub fn store<H: Default>(&mut self, kernel: &mut Kernel<H>, state: CheckpointState) -> WriteId {
        let write_id = self.replace_log(kernel, &state);
        self.offer_to_peers(state);
        write_id
    }

    fn replace_log<H: Default>(&mut self, kernel: &mut Kernel<H>, state: &CheckpointState) -> WriteId {
        let base = state.snapshot.meta.base();
        kernel.log.compact(base);
        self.base_time = Some(state.checkpoint.log_time);
        self.deferred.batch_count = 0;
        kernel.persist.snapshot(Arc::clone(&state.snapshot), base)
    }

    /// Offers a stable snapshot to peers.
    pub fn offer_to_peers(&mut self, state: CheckpointState) {
        self.served.push(state);
        if self.served.len() > MAX_SERVED {
            self.served.remove(0);
        }
        self.age_pins();
    }

    /// Stores the newest stable checkpoint, or the next one if the newest is already stored.
    pub fn request_store(&mut self) {
        self.deferred.is_requested = true;
    }

    /// Whether an attempt to stage the newest stable checkpoint has failed for lack of disk space.
    pub fn is_newest_too_large(&self) -> bool {
        self.served.last().is_some_and(|state| Some(state.checkpoint.index) == self.deferred.too_large_index)
    }

    /// Asks the executor to stage the newest stable checkpoint, if it is due to be stored.
    pub fn stage_if_due<M, H, E>(&mut self, kernel: &Kernel<H>, out: &mut Effects<M, H, E>) {
        let log = &kernel.log;
        let deferred = &mut self.deferred;
        let Some(state) = self.served.last() else { return };
        if state.checkpoint.index <= log.base().index {
            return;
        }

        // A payload may be written twice: in its batch, and in its entry.
        let entry_count = log.last_index().0 - log.base().index.0;
        let log_bytes =
            2 * log.bytes() + entry_count * ENTRY_OVERHEAD_BYTES + deferred.batch_count * BATCH_OVERHEAD_BYTES;
        let is_log_large = log_bytes >= state.checkpoint.bytes.max(self.settings.log_bytes.into());
        if deferred.staging.is_none() && (is_log_large || deferred.is_requested) {
            out.stage(Arc::clone(&state.snapshot));
            deferred.staging = Some(state.clone());
            deferred.is_requested = false;
        }
    }

    /// Replaces the log with the staged snapshot, unless a fetched one has already done so. If the snapshot did not fit
    /// on the disk, the newest stable checkpoint is staged next, which deletes may have made smaller.
    pub fn on_staged<H: Default>(&mut self, kernel: &mut Kernel<H>, index: LogIndex, fits: bool) {
        let Some(state) = self.deferred.staging.take_if(|state| state.checkpoint.index == index) else { return };
        if !fits {
            self.deferred.too_large_index = Some(index);
            self.request_store();
        } else if index > kernel.log.base().index {
            self.replace_log(kernel, &state);
        }
    }
}
