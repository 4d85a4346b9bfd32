//! The handlers of checkpoints and state transfer that PBFT and the hybrid's two-round protocol share.
//!
//! The protocols keep what differs: the signed statement, the stored certificate, and the batches to discard.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::Effects;
use quorumscope_base::snapshot::TakenSnapshot;
use quorumscope_base::types::{NodeId, Now, Sequence};

use super::{CheckpointState, Kernel, Snapshots};
use crate::transfer::{ChunkOutcome, Target};
use crate::{Checkpoint, Chunk, FetchChunk, KernelEvent, StableCheckpoint};

impl Snapshots {
    /// Handles the executor's snapshot. Returns its checkpoint if that is after the `stable` one, and so needs votes.
    /// `epoch_end` is the last sequence number of the epoch, with the next members.
    pub fn on_taken<M, H: Default, E: From<KernelEvent>>(
        &mut self,
        kernel: &mut Kernel<H>,
        stable: Option<Checkpoint>,
        epoch_end: Option<(Sequence, &Membership)>,
        taken: TakenSnapshot,
        out: &mut Effects<M, H, E>,
    ) -> Option<CheckpointState> {
        let stable = self.checkpoint_to_compare(stable);
        let stable_sequence = stable.map_or(Sequence(0), |stable| stable.sequence);
        let state = self.finish_snapshot(kernel, stable_sequence, epoch_end, taken)?;
        let Checkpoint { sequence, index, snapshot, .. } = state.checkpoint;
        out.note(|| KernelEvent::CheckpointTaken { sequence, index, snapshot }.into());
        if sequence == stable_sequence {
            self.keep_local_state(kernel, state, stable, out);
            return None;
        }
        Some(state)
    }

    /// Chooses the checkpoint for a finished snapshot. One that has outlasted the next `stable` checkpoint is normally
    /// obsolete. But if that happens repeatedly, it is compared and stored: the slowest replica would otherwise never
    /// compact its log under constant load.
    fn checkpoint_to_compare(&mut self, stable: Option<Checkpoint>) -> Option<Checkpoint> {
        let certified = self.certified_in_progress().or(stable);
        let was_previous_late = self.was_late;
        self.was_late = certified != stable;
        self.certified = stable;
        if was_previous_late { certified } else { stable }
    }

    /// The stable checkpoint whose snapshot the executor is taking.
    fn certified_in_progress(&self) -> Option<Checkpoint> {
        let batch = self.taking?;
        self.certified.filter(|certified| certified.sequence == batch.sequence)
    }

    /// Handles a newer stable checkpoint, and keeps the replica's own state at it if there is one (PBFT §4.3).
    pub fn on_stable<M, H: Default, E: From<KernelEvent>>(
        &mut self,
        kernel: &mut Kernel<H>,
        proof: &StableCheckpoint,
        out: &mut Effects<M, H, E>,
    ) {
        let sequence = proof.checkpoint.sequence;
        self.certified = self.certified_in_progress().or(Some(proof.checkpoint));
        let local_state = self.stabilize(sequence);
        let signers = || proof.certificate.voters().collect();
        out.note(|| KernelEvent::CheckpointStable { sequence, by: signers(), held: local_state.is_some() }.into());
        if let Some(local_state) = local_state {
            self.keep_local_state(kernel, local_state, Some(proof.checkpoint), out);
        }
    }

    /// Starts a transfer of the checkpoint that `from` has announced, or tells the current transfer about it.
    pub fn begin_transfer<M, H, E: From<KernelEvent>>(
        &mut self,
        kernel: &Kernel<H>,
        from: NodeId,
        target: Target,
        out: &mut Effects<M, H, E>,
    ) {
        let Checkpoint { sequence, bytes, .. } = target.proof.checkpoint;
        if self.fetch(target, &kernel.members) {
            out.note(|| KernelEvent::TransferBegan { sequence, from, bytes }.into());
        }
    }

    /// Handles a chunk. Returns false if it responds to no request.
    pub fn receive_chunk<M, H, E: From<KernelEvent>>(
        &mut self,
        now: Now,
        from: NodeId,
        chunk: &Chunk,
        out: &mut Effects<M, H, E>,
    ) -> bool {
        let outcome = self.on_chunk(now, from, chunk);
        if outcome == ChunkOutcome::Forged {
            let sequence = self.fetch_target_sequence().unwrap_or_default();
            out.note(|| KernelEvent::InvalidChunk { sequence, by: from }.into());
        }
        outcome != ChunkOutcome::Ignored
    }

    /// Sends the transfer's next requests, or installs its result if that is ahead of `executed`. Returns the sequence
    /// number and the chain hash of an installed checkpoint.
    pub fn continue_transfer<M, H: Default, E: From<KernelEvent>>(
        &mut self,
        now: Now,
        kernel: &mut Kernel<H>,
        executed: Sequence,
        to_message: fn(FetchChunk) -> M,
        out: &mut Effects<M, H, E>,
    ) -> Option<(Sequence, Hash256)> {
        self.cancel_transfer_through(executed);
        self.poll_transfer(now, kernel, to_message, out);
        let (Checkpoint { sequence, index, .. }, chain) = self.install_if_ready(kernel, executed)?;
        out.note(|| KernelEvent::Transferred { sequence, index }.into());
        Some((sequence, chain))
    }
}
