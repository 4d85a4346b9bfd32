//! Checkpoints and state transfer.
//!
//! Every `checkpoint_interval` links, a replica signs the hash of its state *together with the chain hash*, so that a
//! node that installs the state can continue the history. A quorum of matching votes makes the checkpoint stable, and
//! the replica discards the links and the log before it. A lagging node fetches the parts of the state that
//! differ (`replica::transfer`).

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Signature};
use quorumscope_base::rules::Rules;
use quorumscope_base::snapshot::TakenSnapshot;
use quorumscope_base::types::{LogIndex, NodeId, Now, Sequence};
use quorumscope_bft::internal::CheckpointState;
use quorumscope_bft::{Chunk, FetchChunk};

use super::event::IgnoreReason;
use super::message::{ChainCheckpoint, Message, Stable};
use super::{Effects, Rounds};

/// A replica's signature on a checkpoint and its chain hash.
#[derive(Clone, Copy, Debug)]
pub(super) struct CheckpointVote {
    pub(super) voter: NodeId,
    pub(super) state: ChainCheckpoint,
    pub(super) signature: Signature,
}

impl CheckpointVote {
    fn sequence(&self) -> Sequence {
        self.state.checkpoint.sequence
    }
}

impl<R: Rules> Rounds<R> {
    /// Returns the latest stable checkpoint, with its certificate.
    #[must_use]
    pub fn stable_checkpoint(&self) -> Option<&Arc<Stable>> {
        self.stable.as_ref()
    }

    /// Whether the whole window is executed, so that no leader could order a request until a checkpoint is stable.
    pub(super) fn awaits_checkpoint(&self) -> bool {
        self.committed >= self.watermarks().high || self.snapshots.is_window_full()
    }

    pub(crate) fn disputed_checkpoint(&self) -> Option<LogIndex> {
        self.snapshots.disputed_index(&self.quorum, self.awaits_checkpoint())
    }

    /// Signs and broadcasts the checkpoint of a finished snapshot.
    pub(super) fn on_snapshot_taken(&mut self, now: Now, taken: TakenSnapshot, out: &mut Effects) {
        let stable = self.stable.as_ref().map(|stable| stable.proof.checkpoint);
        let end = self.epoch_end.as_ref().map(|(sequence, next_members)| (*sequence, next_members));
        let Some(snapshot) = self.snapshots.on_taken(&mut self.kernel, stable, end, taken, out) else { return };
        let state = with_chain_hash(&snapshot);
        let sequence = snapshot.checkpoint.sequence;
        if self.is_final_sequence(sequence) {
            // The final state is not a checkpoint: a node that installed it would not know that the epoch has ended.
            self.snapshots.end = Some(snapshot);
            return;
        }

        let Some(signer) = &self.kernel.signer else { return };
        let signature = signer.sign(&state.statement(&self.kernel.domain));
        self.snapshots.pending.push(snapshot);
        self.broadcast(&Message::Checkpoint(Box::new((state, signature))), None, out);
        self.count_checkpoint_vote(now, CheckpointVote { voter: self.kernel.id, state, signature }, out);
        self.count_early_checkpoint_votes(now, sequence, out);
    }

    /// At the end of the window, counts the peers' votes without waiting for this replica's own snapshot. A slow state
    /// machine would otherwise keep it from proposing or accepting links.
    pub(super) fn advance_window(&mut self, now: Now, out: &mut Effects) {
        let is_full = self.chain.last_sequence() >= self.watermarks().high || self.snapshots.is_window_full();
        let awaits_state_machine = self.kernel.applied < self.kernel.persist.durable() || !self.snapshots.is_idle();
        if is_full && awaits_state_machine {
            self.count_early_checkpoint_votes(now, self.committed, out);
        }
    }

    fn count_early_checkpoint_votes(&mut self, now: Now, through: Sequence, out: &mut Effects) {
        while let Some(index) = self.early_checkpoint_votes.iter().position(|vote| vote.sequence() <= through) {
            let vote = self.early_checkpoint_votes.remove(index);
            self.count_checkpoint_vote(now, vote, out);
        }
    }

    /// Retransmits this replica's vote for its latest pending checkpoint.
    pub(super) fn resend_checkpoint_vote(&self, out: &mut Effects) {
        if let Some(snapshot) = self.snapshots.pending.last()
            && let Some((_, signature)) = self.snapshots.votes.vote_of(self.kernel.id, snapshot.checkpoint.sequence)
        {
            self.broadcast(&Message::Checkpoint(Box::new((with_chain_hash(snapshot), signature))), None, out);
        }
    }

    /// Counts a peer's vote, or buffers it until this replica has the snapshot.
    pub(super) fn on_checkpoint_vote(&mut self, now: Now, vote: CheckpointVote, out: &mut Effects) {
        let sequence = vote.sequence();
        // Only a replica that has executed a link knows whether a checkpoint is due by bytes.
        let may_be_due = sequence > self.committed || self.snapshots.is_checkpoint(sequence);
        if sequence <= self.stable_sequence() || !may_be_due {
            return self.ignore(vote.voter, IgnoreReason::NotNeeded, out);
        }
        if sequence > self.committed {
            self.timers.poll_soon(now);
        }
        if self.snapshots.get(sequence).is_some() {
            return self.count_checkpoint_vote(now, vote, out);
        }

        if let Some(index) = self.early_checkpoint_votes.iter().position(|early| early.voter == vote.voter) {
            // The peer retransmits only its latest vote, but a slower peer may complete a quorum with the previous one.
            let previous = self.early_checkpoint_votes.remove(index);
            let awaits_state_machine = previous.state.checkpoint.index <= self.kernel.persist.durable();
            if awaits_state_machine && previous.sequence() < sequence {
                self.count_checkpoint_vote(now, previous, out);
            }
        }
        self.early_checkpoint_votes.push(vote);
    }

    /// Counts a vote for a checkpoint in the committed history, even if this replica has another state there.
    fn count_checkpoint_vote(&mut self, now: Now, vote: CheckpointVote, out: &mut Effects) {
        let CheckpointVote { voter, state, signature } = vote;
        let sequence = vote.sequence();
        let is_unstable = self.stable_sequence() < sequence && sequence <= self.committed;
        if !is_unstable || self.chain.hash_at(sequence) != Some(state.chain) {
            return self.ignore(voter, IgnoreReason::NotNeeded, out);
        }
        if let Some(proof) = self.snapshots.votes.add(voter, state.checkpoint, signature, &self.quorum) {
            self.adopt_stable_checkpoint(now, &Arc::new(Stable { proof, chain: state.chain }), out);
        }
    }

    fn adopt_stable_checkpoint(&mut self, now: Now, stable: &Arc<Stable>, out: &mut Effects) {
        let sequence = stable.proof.checkpoint.sequence;
        if sequence <= self.stable_sequence() {
            return;
        }
        self.stable = Some(Arc::clone(stable));
        self.kernel.persist.hard_state_mut().stable = Some(Arc::clone(stable));
        self.snapshots.on_stable(&mut self.kernel, &stable.proof, out);
        self.early_checkpoint_votes.retain(|vote| vote.sequence() > sequence);
        self.prune_links();
        if self.committed < sequence {
            self.timers.poll_soon(now);
        }
    }

    /// Discards old links, but keeps one checkpoint interval before the stable checkpoint for slightly lagging
    /// replicas.
    fn prune_links(&mut self) {
        let batch_bytes = |sequence| self.chain.get(sequence).map_or(0, |link| link.batch().bytes());
        let through = self.snapshots.retained_after(self.committed.min(self.stable_sequence()), &batch_bytes);
        if let Some(hash) = self.chain.hash_at(through) {
            self.chain.drop_through(through, hash);
        }
        self.commit_certificates.retain(|committed| committed.mark.sequence > through);
    }

    pub(super) fn on_stable(&mut self, now: Now, from: NodeId, stable: &Stable, out: &mut Effects) {
        if !stable.is_proven_after(self.epoch_root(), &self.quorum) {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.adopt_stable_checkpoint(now, &Arc::new(stable.clone()), out);
        let sequence = stable.proof.checkpoint.sequence;
        if sequence > self.committed && sequence >= self.stable_sequence() {
            self.begin_transfer(from, stable, out);
        }
    }

    /// Stages the stable checkpoint if it is due. A stopped replica tries to store it: once PBFT has taken over the
    /// log, this instance could not compute the checkpoint again after a restart, and lagging peers still need it.
    ///
    /// If the snapshot does not fit, a stopped replica does not retry: PBFT waits for the staging to end, and only PBFT
    /// can order the deletes that free space. After a restart, such a replica serves only PBFT's checkpoints.
    pub(super) fn stage_if_due(&mut self, out: &mut Effects) {
        if self.is_stopped {
            if self.snapshots.is_newest_too_large() {
                return;
            }
            self.snapshots.request_store();
        }
        self.snapshots.stage_if_due(&self.kernel, out);
    }

    /// Sends the transfer's next requests, or installs its result.
    pub(super) fn continue_transfer(&mut self, now: Now, out: &mut Effects) {
        let installed =
            self.snapshots.continue_transfer(now, &mut self.kernel, self.committed, Message::FetchChunk, out);
        let Some((sequence, chain_hash)) = installed else { return };
        self.reset_chain(sequence, chain_hash);
        self.committed = sequence;
        self.align_history(now, out);
    }

    pub(super) fn on_fetch_chunk(&mut self, now: Now, from: NodeId, fetch: &FetchChunk, out: &mut Effects) {
        match self.snapshots.serve_chunk(now, from, fetch, &mut self.kernel.budget) {
            Some(chunk) => out.send(from, Message::Chunk(Box::new(chunk)), None),
            None => self.ignore(from, IgnoreReason::NotNeeded, out),
        }
    }

    pub(super) fn on_chunk(&mut self, now: Now, from: NodeId, chunk: &Chunk, out: &mut Effects) {
        if !self.snapshots.receive_chunk(now, from, chunk, out) {
            self.ignore(from, IgnoreReason::NotNeeded, out);
        }
    }

    /// Resets the chain to start at an installed checkpoint.
    fn reset_chain(&mut self, sequence: Sequence, chain_hash: Hash256) {
        if self.chain.hash_at(sequence) != Some(chain_hash) {
            self.truncate_after(self.committed);
        }
        self.chain.drop_through(sequence, chain_hash);
        self.commit_certificates.retain(|committed| committed.mark.sequence > sequence);
    }
}

fn with_chain_hash(state: &CheckpointState) -> ChainCheckpoint {
    ChainCheckpoint { checkpoint: state.checkpoint, chain: state.chain }
}
