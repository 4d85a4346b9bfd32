//! State transfer for a replica whose missing blocks have been pruned by its peers.
//!
//! A peer that has pruned the requested blocks responds with its checkpoint certificate. The replica fetches the parts
//! of the state that differ (`replica::transfer`), persists the snapshot and restores the state machine from it. Then
//! it fetches later blocks as usual. It also clears its request pool, because the snapshot may already include those
//! requests; clients retry. If the snapshot is the instance's initial state (see `instance`), the replica keeps its
//! blocks and requests.

use std::sync::Arc;

use quorumscope_base::log::Log;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Now};
use quorumscope_bft::internal::{CheckpointState, ChunkOutcome, Snapshots, Target};
use quorumscope_bft::{Checkpoint, Chunk, FetchChunk, StableCheckpoint};

use super::message::Message;
use super::persist::PersistExt as _;
use super::{Block, BlockTree, CommitPoint, Effects, Event, HotStuff, IgnoreReason, Root};

impl<R: Rules> HotStuff<R> {
    /// Handles a checkpoint certificate, which a peer sends in response to a request for pruned blocks or to a stale
    /// checkpoint vote.
    pub(super) fn on_checkpoint_certificate(&mut self, from: NodeId, proof: StableCheckpoint, out: &mut Effects) {
        if !proof.is_proven_after(self.config.root.as_deref(), &self.quorum) {
            return Self::ignore(from, IgnoreReason::Malformed, out);
        }
        self.learn_checkpoint_certificate(proof.clone(), out);
        let is_ahead = proof.checkpoint.sequence > self.committed.sequence;
        let is_requested = self.snapshots.fetch_target_sequence().is_some() || self.sync.has_requested(from);
        if is_ahead && is_requested && self.sync.pending_install.is_none() {
            self.begin_transfer(from, Arc::new(proof), out);
        }
    }

    /// Starts a transfer, or tells the current one about a newer checkpoint.
    pub(super) fn begin_transfer(&mut self, from: NodeId, proof: Arc<StableCheckpoint>, out: &mut Effects) {
        let Checkpoint { index, bytes, .. } = proof.checkpoint;
        let target = Target::new(proof, self.config.root.as_ref(), self.quorum.voters(), self.kernel.id);
        if self.snapshots.fetch(target, &self.kernel.members) {
            out.note(|| Event::TransferBegan { index, from, bytes }.into());
        }
    }

    /// Sends the transfer's next requests, or installs its result.
    pub(super) fn continue_transfer(&mut self, now: Now, out: &mut Effects) {
        if !self.awaits_initial_state {
            // The missing blocks may have arrived in the meantime.
            self.snapshots.cancel_transfer_through(self.committed.sequence);
        }
        self.snapshots.poll_transfer(now, &self.kernel, Message::FetchChunk, out);
        if let Some((state, proof)) = self.snapshots.arrived.take() {
            self.install_snapshot(&proof, state, out);
        }
    }

    /// Responds with the requested parts. If this replica lacks that state, also sends its checkpoint certificate.
    pub(super) fn on_fetch_chunk(&mut self, now: Now, from: NodeId, fetch: &FetchChunk, out: &mut Effects) {
        let Some(chunk) = self.snapshots.serve_chunk(now, from, fetch, &mut self.kernel.budget) else { return };
        if chunk.data.is_empty()
            && let Some(stable) = &self.stable_proof
        {
            out.send(from, Message::Stable(Box::new((**stable).clone())), None);
        }
        out.send(from, Message::Chunk(chunk), None);
    }

    pub(super) fn on_chunk(&mut self, now: Now, from: NodeId, chunk: &Chunk, out: &mut Effects) {
        match self.snapshots.on_chunk(now, from, chunk) {
            ChunkOutcome::Ignored => Self::ignore(from, IgnoreReason::Unsolicited, out),
            ChunkOutcome::Accepted => {}
            ChunkOutcome::Forged => out.note(|| Event::InvalidChunk { by: from }.into()),
        }
    }

    /// Replaces the log with a verified snapshot. The state machine is restored only after the snapshot is durable, so
    /// that a restart in between finds either the old log and state or the new ones.
    fn install_snapshot(&mut self, proof: &Arc<StableCheckpoint>, state: CheckpointState, out: &mut Effects) {
        let base = state.snapshot.meta.base();
        let index = base.index;
        let sequence = proof.checkpoint.sequence;
        let log_time = Some(state.checkpoint.log_time);

        if self.kernel.log.last_index() > index {
            self.kernel.persist.current_write().truncate = Some(index.next());
        }
        self.kernel.log = Log::with_base(base, &[]);
        self.awaits_initial_state = false;
        if !self.config.is_initial_checkpoint(proof) {
            let view = self.view_of(base.term);
            self.committed = CommitPoint { view, block: None, sequence, index, log_time };
            self.root = self.committed;
            self.tree = BlockTree::new(Root { view, block: None });
            self.kernel.pool.clear();
        }
        self.kernel.awaiting_reply.clear();
        self.due_checkpoints.clear();

        // Reset the snapshot state, keeping only the votes for later checkpoints.
        let empty_snapshots = Snapshots::new(self.config.settings.checkpoint_settings(), None);
        let old_snapshots = std::mem::replace(&mut self.snapshots, empty_snapshots);
        self.snapshots.votes = old_snapshots.votes;
        self.snapshots.stabilize(sequence);

        let write_id = self.snapshots.store(&mut self.kernel, state);
        self.kernel.persist.set_stable_checkpoint(proof);
        self.stable_proof = Some(Arc::clone(proof));
        self.newest_stable_proof = Some(Arc::clone(proof));
        self.sync.pending_install = Some((write_id, index));
        self.reset_backoff();
        out.note(|| Event::StateInstalled { index }.into());
        self.commit_certified_blocks(out);
    }

    /// Keeps a proposed block while this replica catches up. Its peers prune the blocks after a fetched checkpoint as
    /// soon as the next one is stable, and a busy link cannot carry each new block twice.
    pub(super) fn keep_for_catch_up(&mut self, block: &Arc<Block>) {
        let is_transferring = self.snapshots.fetch_target_sequence().is_some() || self.sync.pending_install.is_some();
        let is_behind = is_transferring || self.sync.is_fetching();
        let kept_blocks = &mut self.sync.kept_blocks;
        if !is_behind && (kept_blocks.is_empty() || self.tree.contains_parent_of(block)) {
            return kept_blocks.clear();
        }
        self.sync.keep_block(block, self.catch_up_limits());
    }

    /// Restores the state from a fetched snapshot once it is durable, then fetches the later blocks.
    pub(super) fn restore_if_durable(&mut self, now: Now, out: &mut Effects) {
        if let Some((write_id, index)) = self.sync.pending_install
            && self.kernel.persist.is_durable(write_id)
        {
            self.sync.pending_install = None;
            self.kernel.apply_requested = index;
            out.restore(index);
            self.resume_fetch(now, out);
        }
    }
}
