//! Checkpoints and pruning of blocks.
//!
//! After every `checkpoint_interval` non-empty blocks, each replica snapshots its state and broadcasts a signed
//! checkpoint (PBFT §4.3; the HotStuff paper does not specify checkpoints). A quorum of signatures makes the checkpoint
//! stable. The replica then drops the blocks up to the checkpoint, and may replace the log with the snapshot.
//!
//! A checkpoint is also due after `checkpoint_bytes` of payloads (`kernel::schedule`).
//!
//! A replica retransmits its latest vote until the checkpoint is stable, and keeps all committed blocks after the
//! stable checkpoint: the next one may need the vote of a replica that lacks them. `max_blocks` therefore acts like
//! PBFT's window. Beyond it, leaders propose no requests until a checkpoint is stable. If none is in progress, because
//! most blocks are empty, they propose ticks to reach one.
//!
//! Memory bounds: one snapshot in progress, two snapshots that are not yet stable, and peers' votes from the older of
//! these to [`MAX_CHECKPOINTS_AHEAD`] checkpoints ahead.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::Rules;
use quorumscope_base::snapshot::{Snapshot, TakenSnapshot};
use quorumscope_base::types::{MonoTime, NodeId, Now, Sequence};
use quorumscope_bft::internal::{CheckpointState, Execution};
use quorumscope_bft::{Checkpoint, StableCheckpoint};

use super::message::{Message, SignedCheckpoint};
use super::persist::PersistExt as _;
use super::{CommitPoint, Effects, Event, HotStuff, Root};

/// A replica keeps votes for this many checkpoints beyond its last committed block or the latest certificate. If it
/// lags further, it catches up from a checkpoint certificate.
const MAX_CHECKPOINTS_AHEAD: u64 = 4;

/// The maximum number of snapshots kept while their checkpoints are not yet stable.
const MAX_PENDING_SNAPSHOTS: usize = 2;

impl<R: Rules> HotStuff<R> {
    /// The sequence number of the stable checkpoint.
    pub(super) fn stable_sequence(&self) -> Sequence {
        self.stable_proof.as_ref().map_or(Sequence(0), |stable| stable.checkpoint.sequence)
    }

    /// The sequence number of the latest checkpoint that is known to be stable, even if this replica lacks its state.
    fn newest_stable_sequence(&self) -> Sequence {
        self.newest_stable_proof.as_ref().map_or(Sequence(0), |proof| proof.checkpoint.sequence)
    }

    fn is_checkpoint_in_progress(&self) -> bool {
        !self.due_checkpoints.is_empty() || !self.snapshots.is_idle() || !self.snapshots.pending.is_empty()
    }

    /// Whether the tree exceeds `max_blocks` or the window in bytes, and only a stable checkpoint can shrink it.
    fn is_window_full(&self) -> bool {
        let settings = &self.config.settings;
        let has_too_many_blocks = settings.checkpoint_interval > 0 && self.tree.len() > settings.max_blocks as usize;
        has_too_many_blocks || self.snapshots.is_window_full()
    }

    /// Whether requests must wait until a checkpoint is stable. A replica that is behind a stable checkpoint does not
    /// wait, because it needs its view timeouts to learn the latest QC.
    pub(super) fn awaits_checkpoint(&self) -> bool {
        let is_behind = self.newest_stable_sequence() > self.committed.sequence;
        self.is_window_full() && self.is_checkpoint_in_progress() && !is_behind && !self.have_peers_advanced()
    }

    /// Whether a certificate has made space in the peers' windows, while this replica still waits for its own snapshot.
    /// They then expect it to propose in its views.
    fn have_peers_advanced(&self) -> bool {
        let Some(proof) = &self.newest_stable_proof else { return false };
        let Checkpoint { sequence, index, term, .. } = proof.checkpoint;
        let awaits_state_machine = !self.snapshots.is_idle() && index <= self.kernel.persist.durable();
        if sequence <= self.stable_sequence() || !awaits_state_machine || self.snapshots.is_window_full_after(sequence)
        {
            return false;
        }
        let checkpoint_view = self.view_of(term);
        let later_blocks = self.tree.iter().filter(|block| block.view() > checkpoint_view).count();
        later_blocks <= self.config.settings.max_blocks as usize
    }

    /// Whether a leader proposes ticks in place of empty blocks, which do not count towards the next checkpoint.
    pub(super) fn needs_checkpoint(&self) -> bool {
        self.is_window_full() && !self.is_checkpoint_in_progress()
    }

    /// The number of blocks after the stable checkpoint beyond which a replica votes only for empty ones. The margin
    /// over `max_blocks` allows for a leader that sees a checkpoint become stable first.
    pub(super) fn voting_window_blocks(&self) -> usize {
        (self.config.settings.max_blocks as usize).saturating_mul(2)
    }

    /// After a restart, serves the stable checkpoint if it matches `stored_snapshot`. Otherwise takes the snapshot
    /// again while the log is applied.
    pub(super) fn recover_stable_checkpoint(&mut self, stored_snapshot: Option<&Arc<Snapshot>>) {
        let Some(checkpoint) = self.stable_proof.as_ref().map(|stable| stable.checkpoint) else { return };
        match stored_snapshot.filter(|snapshot| snapshot.meta.index == checkpoint.index).cloned() {
            Some(snapshot) => {
                self.snapshots.offer_to_peers(CheckpointState { checkpoint, chain: Hash256::ZERO, snapshot })
            }
            None => {
                let Checkpoint { sequence, index, .. } = checkpoint;
                self.due_checkpoints.push_back(Execution { sequence, last: index, hash: Hash256::ZERO });
            }
        }
    }

    /// Requests a snapshot at the checkpoint that the state machine has just reached, before further entries are
    /// applied. Skips the checkpoint if another snapshot is still in progress.
    pub(super) fn request_checkpoint_snapshot(&mut self, execution: Execution, out: &mut Effects) {
        if self.snapshots.is_idle() && execution.sequence >= self.stable_sequence() {
            self.snapshots.request_snapshot(execution, self.is_final_sequence(execution.sequence), out);
        }
    }

    /// Signs and broadcasts the checkpoint of a finished snapshot.
    pub(super) fn on_snapshot_taken(&mut self, now: Now, taken: TakenSnapshot, out: &mut Effects) {
        let stable_sequence = self.stable_sequence();
        let end = self.instance_end.as_ref().map(|end| (end.final_block.sequence, &end.members));
        let Some(state) = self.snapshots.finish_snapshot(&self.kernel, stable_sequence, end, taken) else { return };
        let checkpoint = state.checkpoint;

        // After a restart, the snapshot of the stable checkpoint is taken again.
        if checkpoint.sequence == stable_sequence {
            let stable_checkpoint = self.stable_proof.as_ref().map(|stable| stable.checkpoint);
            return self.snapshots.keep_local_state(&mut self.kernel, state, stable_checkpoint, out);
        }

        // The final state is not a checkpoint of this instance (see `instance`).
        if self.is_final_sequence(checkpoint.sequence) {
            self.snapshots.end = Some(state);
            return;
        }

        if self.snapshots.pending.len() >= MAX_PENDING_SNAPSHOTS {
            let abandoned = self.snapshots.pending.remove(0);
            self.snapshots.votes.drop_through(abandoned.checkpoint.sequence);
        }
        self.snapshots.pending.push(state);

        if let Some(signer) = &self.kernel.signer {
            let signature = signer.sign(&checkpoint.statement(&self.config.domain()));
            let vote = SignedCheckpoint { checkpoint, signature };
            self.broadcast(&Message::Checkpoint(Box::new(vote)), None, out);
            self.checkpoint_sent_at = now.mono;
            self.count_checkpoint_vote(self.kernel.id, &vote, out);
        }

        // The certificate may have arrived before the snapshot was finished.
        if let Some(proof) = self.newest_stable_proof.clone() {
            self.stabilize_checkpoint(proof, out);
        }
    }

    /// This replica's latest vote, if its checkpoint is not stable yet.
    fn pending_checkpoint_vote(&self) -> Option<SignedCheckpoint> {
        let sequence = self.snapshots.pending.last()?.checkpoint.sequence;
        let (checkpoint, signature) = self.snapshots.votes.vote_of(self.kernel.id, sequence)?;
        Some(SignedCheckpoint { checkpoint, signature })
    }

    /// When the pending vote is due for retransmission. The interval is long unless requests wait for the vote.
    pub(super) fn checkpoint_deadline(&self) -> Option<MonoTime> {
        self.pending_checkpoint_vote()?;
        let settings = &self.config.settings;
        let interval = if self.awaits_checkpoint() { settings.view_timeout } else { settings.max_view_timeout };
        Some(self.checkpoint_sent_at + interval)
    }

    /// Retransmits the pending vote if it is due. A peer that has the certificate responds with it.
    pub(super) fn resend_checkpoint_vote(&mut self, now: Now, out: &mut Effects) {
        let is_due = self.checkpoint_deadline().is_some_and(|deadline| deadline <= now.mono);
        if is_due && let Some(vote) = self.pending_checkpoint_vote() {
            self.broadcast(&Message::Checkpoint(Box::new(vote)), None, out);
            if self.awaits_checkpoint() {
                // No proposal tells a lagging peer that it must catch up and vote.
                self.broadcast(&Message::Certificate(Arc::clone(&self.high_qc)), None, out);
            }
            self.checkpoint_sent_at = now.mono;
        }
    }

    /// Handles a peer's signed checkpoint.
    pub(super) fn on_checkpoint_vote(&mut self, from: NodeId, vote: &SignedCheckpoint, out: &mut Effects) {
        let sequence = vote.checkpoint.sequence;
        if sequence <= self.stable_sequence() {
            // The peer does not know that this checkpoint is stable.
            if let Some(proof) = self.stable_proof.clone() {
                out.send(from, Message::Stable(Box::new((*proof).clone())), None);
            }
            return;
        }

        // The range moves with the commits. Otherwise no vote would count again after a few checkpoints had failed.
        let interval = u64::from(self.config.settings.checkpoint_interval);
        let latest_sequence = self.newest_stable_sequence().max(self.committed.sequence);
        let is_in_range = sequence.0 <= latest_sequence.0 + MAX_CHECKPOINTS_AHEAD * interval;
        let newer_snapshots = self.snapshots.pending.iter().filter(|state| state.checkpoint.sequence > sequence);
        let is_abandoned = newer_snapshots.count() >= MAX_PENDING_SNAPSHOTS;
        // Only a replica that has committed a block knows whether a checkpoint is due by bytes.
        let may_be_due = sequence > self.committed.sequence || self.snapshots.is_checkpoint(sequence);
        if may_be_due && is_in_range && !is_abandoned {
            self.count_checkpoint_vote(from, vote, out);
        }
    }

    fn count_checkpoint_vote(&mut self, from: NodeId, vote: &SignedCheckpoint, out: &mut Effects) {
        let SignedCheckpoint { checkpoint, signature } = *vote;
        if let Some(proof) = self.snapshots.votes.add(from, checkpoint, signature, &self.quorum) {
            self.learn_checkpoint_certificate(proof, out);
        }
    }

    /// Records a checkpoint certificate.
    pub(super) fn learn_checkpoint_certificate(&mut self, proof: StableCheckpoint, out: &mut Effects) {
        let is_newest = proof.checkpoint.sequence > self.newest_stable_sequence();
        let proof = Arc::new(proof);
        if is_newest {
            self.newest_stable_proof = Some(Arc::clone(&proof));
        }
        // Under constant load, a slow state machine never has the snapshot for the newest certificate.
        if is_newest || self.is_window_full() {
            self.stabilize_checkpoint(proof, out);
        }
    }

    /// Prunes the log and the block tree if this replica has the snapshot for `proof`.
    fn stabilize_checkpoint(&mut self, proof: Arc<StableCheckpoint>, out: &mut Effects) {
        let Checkpoint { sequence, index, term, log_time, .. } = proof.checkpoint;
        if self.snapshots.pending.iter().all(|state| state.checkpoint.sequence != sequence) {
            return;
        }
        let Some(local_state) = self.snapshots.stabilize(sequence) else { return };
        if local_state.checkpoint != proof.checkpoint {
            return out.diverged(index);
        }
        out.note(|| Event::CheckpointStable { index, signers: proof.certificate.voters().collect() }.into());

        let view = self.view_of(term);
        let block = Some(local_state.chain);
        self.kernel.persist.invalidate_after(self.kernel.log.last_index());
        self.snapshots.keep_local_state(&mut self.kernel, local_state, None, out);
        self.kernel.persist.set_stable_checkpoint(&proof);
        self.stable_proof = Some(proof);

        if view > self.root.view {
            self.root = CommitPoint { view, block, sequence, index, log_time: Some(log_time) };
            self.tree.move_root(Root { view, block });
        }
    }
}
