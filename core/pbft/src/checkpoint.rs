//! Checkpoints and garbage collection (PBFT §4.3).
//!
//! Every `checkpoint_interval` sequence numbers, a replica hashes its state and signs the hash. A quorum of matching
//! signatures makes the checkpoint *stable*. The replica then advances the window (h, h+L] of usable sequence numbers,
//! and may replace the log up to the checkpoint with the snapshot. The snapshot includes the client sessions and their
//! cached results.
//!
//! A checkpoint is also due after `checkpoint_bytes` of payloads, which extends the paper (`kernel::schedule`).
//!
//! Implementation choices that the paper leaves open: the checkpoint state is the executor's snapshot, and only one
//! snapshot is taken at a time. Committed batches from the last interval before the stable checkpoint stay in memory,
//! so that slightly lagging replicas can catch up without a state transfer.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::replica::{Checkpoint, StableCheckpoint};
use quorumscope_base::rules::Rules;
use quorumscope_base::snapshot::{Snapshot, TakenSnapshot};
use quorumscope_base::types::{NodeId, Now, Sequence};

use super::event::IgnoreReason;
use super::message::Message;
use super::persist::PersistExt as _;
use super::{Effects, Pbft};

impl<R: Rules> Pbft<R> {
    /// Returns the snapshot of the latest stable checkpoint that this replica holds. It may not be durable yet.
    #[must_use]
    pub fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.snapshots.newest()
    }

    /// Whether the whole window is executed, so that no primary could order a request until a checkpoint is stable.
    pub(super) fn awaits_checkpoint(&self) -> bool {
        self.executed >= self.watermarks().high || self.snapshots.is_window_full()
    }

    pub(super) fn on_snapshot_taken(&mut self, now: Now, taken: TakenSnapshot, out: &mut Effects) {
        let stable = self.stable.as_ref().map(|stable| stable.checkpoint);
        let end = self.ended.zip(self.successors.as_ref());
        let Some(made) = self.snapshots.on_taken(&mut self.kernel, stable, end, taken, out) else { return };
        let checkpoint = made.checkpoint;
        let sequence = checkpoint.sequence;
        self.snapshots.pending.push(made);
        // Do not sign a checkpoint at the last sequence number of the instance. A node that fetched this state without
        // the final value would not know that the instance has ended, and would execute batches ordered after the end.
        let is_last = self.ended == Some(sequence) && (self.is_over() || self.successors.is_some());
        let Some(signer) = self.kernel.signer.as_ref().filter(|_| self.snapshots.is_checkpoint(sequence) && !is_last)
        else {
            return;
        };
        let signature = signer.sign(&checkpoint.statement(&self.kernel.domain));
        self.broadcast(&Message::Checkpoint(Box::new((checkpoint, signature))), None, out);
        self.last_checkpoint_vote = Some((sequence, now.mono));
        self.count_checkpoint(now, self.kernel.id, checkpoint, signature, out);
    }

    /// Retransmits this replica's latest checkpoint vote to a peer whose `stable` checkpoint is older. Without this,
    /// lost votes would leave the window full forever.
    ///
    /// The latest vote suffices, because stalled replicas catch up to the same sequence number. Once the checkpoint is
    /// stable here, the peer gets the certificate instead.
    pub(super) fn resend_checkpoint_vote(&mut self, now: Now, to: NodeId, stable: Sequence, out: &mut Effects) {
        let Some((sequence, voted_at)) = self.last_checkpoint_vote else { return };
        let interval = self.config.settings.retransmit;
        let may_be_in_flight = now.mono - voted_at < interval;
        if sequence <= stable || may_be_in_flight {
            return;
        }
        if let Some(vote) = self.snapshots.votes.vote_of(self.kernel.id, sequence)
            && let Some(index) = self.index_of(to)
            && self.checkpoint_limiter.allow(index, self.quorum.voters().len(), now, interval)
        {
            out.send(to, Message::Checkpoint(Box::new(vote)), None);
        }
    }

    pub(super) fn on_checkpoint(
        &mut self,
        now: Now,
        from: NodeId,
        checkpoint: Checkpoint,
        signature: Signature,
        out: &mut Effects,
    ) {
        let sequence = checkpoint.sequence;
        if sequence <= self.low() {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        if !self.is_in_window(sequence) {
            // The sender is either far ahead or Byzantine. Poll the peers to find out.
            self.timers.poll_soon(now);
            return self.ignore(from, IgnoreReason::OutsideWindow, out);
        }
        // Only a replica that has executed a batch knows whether a checkpoint is due by bytes.
        if sequence <= self.executed && !self.snapshots.is_checkpoint(sequence) {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.count_checkpoint(now, from, checkpoint, signature, out);
    }

    fn count_checkpoint(
        &mut self,
        now: Now,
        by: NodeId,
        checkpoint: Checkpoint,
        signature: Signature,
        out: &mut Effects,
    ) {
        if let Some(proof) = self.snapshots.votes.add(by, checkpoint, signature, &self.quorum) {
            self.adopt_stable(now, &Arc::new(proof), out);
        }
    }

    /// Adopts a newer stable checkpoint: moves the window and discards what the checkpoint covers (§4.3).
    pub(super) fn adopt_stable(&mut self, now: Now, proof: &Arc<StableCheckpoint>, out: &mut Effects) {
        let sequence = proof.checkpoint.sequence;
        if sequence <= self.low() {
            return;
        }
        self.stable = Some(Arc::clone(proof));
        self.kernel.persist.stable(Arc::clone(proof));
        self.snapshots.on_stable(&mut self.kernel, proof, out);
        let batch_bytes = |at| self.slots.bytes_at(at);
        let unneeded = self.snapshots.unneeded_through(&proof.checkpoint, &batch_bytes);
        let retained_after = self.snapshots.retained_after(self.executed.min(sequence), &batch_bytes);
        self.slots.drop_through(retained_after.max(unneeded));
        if self.executed < sequence {
            self.timers.poll_soon(now);
        }
    }
}
