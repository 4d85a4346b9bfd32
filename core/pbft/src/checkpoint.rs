//! Garbage collection (PBFT §4.3): taking a checkpoint, proving it stable, discarding the log, and the watermarks.
//!
//! A replica may forget a request's messages only when it can prove the resulting state to others. The state is the
//! executor's snapshot, which includes the client sessions. Read `view_change` next.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::explain;
use quorumscope_base::protocol::RuleOutcome;
use quorumscope_base::rules::Rules;
use quorumscope_base::snapshot::TakenSnapshot;
use quorumscope_base::types::{NodeId, Now, Sequence};
use quorumscope_bft::internal::Watermarks;
use quorumscope_bft::{Checkpoint, StableCheckpoint};

use super::event::IgnoreReason;
use super::message::Message;
use super::persist::PersistExt as _;
use super::{Effects, ONLY_VOTERS, Pbft};

impl<R: Rules> Pbft<R> {
    /// Multicasts ⟨CHECKPOINT, n, d, i⟩, where d is the digest of the state after request n (§4.3).
    pub(super) fn on_snapshot_taken(&mut self, now: Now, taken: TakenSnapshot, out: &mut Effects) {
        // 1. Keep the state until its checkpoint is stable.
        let stable = self.stable.as_ref().map(|stable| stable.checkpoint);
        let end = self.ended.zip(self.successors.as_ref());
        let Some(state) = self.snapshots.on_taken(&mut self.kernel, stable, end, taken, out) else { return };
        let checkpoint = state.checkpoint;
        let sequence = checkpoint.sequence;
        self.snapshots.pending.push(state);

        // 2. A checkpoint is due if n is a multiple of `checkpoint_interval`, or after `checkpoint_bytes` of requests.
        if !self.snapshots.is_checkpoint(sequence) || self.ends_at(sequence) {
            return;
        }

        // 3. Sign the digest, and send it to all other replicas.
        let Some(signer) = &self.kernel.signer else { return out.fatal(ONLY_VOTERS) };
        let signature = signer.sign(&checkpoint.statement(&self.kernel.domain));
        explain!(out, "snapshot.send", true, [sequence, checkpoint.snapshot]);
        self.broadcast(&Message::Checkpoint(Box::new((checkpoint, signature))), None, out);
        self.last_checkpoint_vote = Some((sequence, now.mono));

        self.count_checkpoint(now, self.kernel.id, checkpoint, signature, out);
    }

    /// Handles ⟨CHECKPOINT, n, d, i⟩ (§4.3). A replica logs it under two conditions:
    ///
    /// 1. The signature is valid (`on_signatures_checked`).
    /// 2. n is after the stable checkpoint.
    pub(super) fn on_checkpoint(
        &mut self,
        now: Now,
        from: NodeId,
        checkpoint: Checkpoint,
        signature: Signature,
        out: &mut Effects,
    ) {
        let sequence = checkpoint.sequence;
        let Watermarks { low, high } = self.watermarks();

        // 2. The stable checkpoint replaces all earlier ones.
        let is_newer = sequence > low;
        explain!(out, "checkpoint.newer", is_newer, [sequence, low]);
        if !is_newer {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }

        // Extension: the sender is either far ahead or Byzantine. Poll the peers to find out.
        if sequence > high {
            explain!(out, "checkpoint.window", false, [sequence, high]);
            self.timers.poll_soon(now);
            return self.ignore(from, IgnoreReason::OutsideWindow, out);
        }

        // Extension: a replica that has executed n knows whether a checkpoint is due there.
        if sequence <= self.executed && !self.snapshots.is_checkpoint(sequence) {
            explain!(out, "checkpoint.due", false, [sequence]);
            return self.ignore(from, IgnoreReason::Malformed, out);
        }

        self.count_checkpoint(now, from, checkpoint, signature, out);
    }

    /// Logs a checkpoint message. The checkpoint is *stable* once 2f+1 replicas have signed the same n and d (§4.3).
    fn count_checkpoint(
        &mut self,
        now: Now,
        by: NodeId,
        checkpoint: Checkpoint,
        signature: Signature,
        out: &mut Effects,
    ) {
        let Checkpoint { sequence, snapshot: digest, .. } = checkpoint;
        self.snapshots.votes.insert(by, checkpoint, signature);

        // The quorum's messages are the checkpoint's proof. At least f+1 honest replicas have this state.
        let voters = || self.quorum.voters().iter().copied().filter(|voter| self.has_signed(*voter, &checkpoint));
        let count = self.quorum.count_distinct_voters(voters());
        let outcome = self.has_quorum(count);
        explain!(out, "stable.quorum", outcome, [sequence, digest, count, self.safe_quorum()], voters());
        if outcome != RuleOutcome::Failed {
            let proof = self.snapshots.votes.proof(checkpoint, &self.quorum);
            self.adopt_stable(now, &Arc::new(proof), out);
        }
    }

    fn has_signed(&self, voter: NodeId, checkpoint: &Checkpoint) -> bool {
        self.snapshots.votes.vote_of(voter, checkpoint.sequence).is_some_and(|(signed, _)| signed == *checkpoint)
    }

    /// Adopts a stable checkpoint if it is newer, and collects the garbage (§4.3).
    pub(super) fn adopt_stable(&mut self, now: Now, proof: &Arc<StableCheckpoint>, out: &mut Effects) {
        let sequence = proof.checkpoint.sequence;
        if sequence <= self.low_watermark() {
            return;
        }

        // The watermarks advance to h = n and H = h + k. Discard the pre-prepares, prepares and commits up to n, and
        // all earlier checkpoints with their messages. Unlike the paper, keep what lagging peers may need.
        self.stable = Some(Arc::clone(proof));
        self.kernel.persist.stable(Arc::clone(proof));
        explain!(out, "garbage.discard", true, [sequence, self.watermarks().high]);
        self.snapshots.on_stable(&mut self.kernel, proof, out);
        self.free_slots(&proof.checkpoint);

        // A replica that is behind the checkpoint fetches the missing requests or the state from its peers.
        if self.executed < sequence {
            self.timers.poll_soon(now);
        }
    }

    /// The low watermark h: the sequence number of the stable checkpoint (§4.3).
    pub(super) fn low_watermark(&self) -> Sequence {
        self.stable.as_ref().map_or(Sequence(0), |stable| stable.checkpoint.sequence)
    }

    /// The window size k: the distance between the low and high watermarks (§4.3).
    pub(super) fn window(&self) -> u64 {
        u64::from(self.config.settings.window)
    }

    /// The low watermark h and the high watermark H = h + k (§4.3).
    pub(super) fn watermarks(&self) -> Watermarks {
        let low = self.low_watermark();
        Watermarks { low, high: Sequence(low.0.saturating_add(self.window())) }
    }

    /// Whether the whole window is executed, so that no primary could order a request until a checkpoint is stable.
    pub(super) fn awaits_checkpoint(&self) -> bool {
        self.executed >= self.watermarks().high || self.snapshots.is_window_full()
    }
}
