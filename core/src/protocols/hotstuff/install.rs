//! State transfer for a replica whose missing blocks have been pruned by its peers.
//!
//! A peer that has pruned the requested blocks responds with its checkpoint certificate. The replica fetches the
//! snapshot in chunks (`replica::transfer`), persists it and restores the state machine from it. Then it fetches later
//! blocks as usual. It also clears its request pool, because the snapshot may already include those requests; clients
//! retry. If the snapshot is the instance's initial state (see `instance`), the replica keeps its blocks and requests.

use std::sync::Arc;

use super::message::Message;
use super::{BlockTree, CommitPoint, Effects, Event, HotStuff, IgnoreReason, Root};
use crate::crypto::Hash256;
use crate::log::Log;
use crate::replica::kernel::{Checkpointed, Snapshots};
use crate::replica::transfer::ChunkOutcome;
use crate::replica::{Chunk, FetchChunk, SnapshotTransfer, StableCheckpoint};
use crate::rules::Rules;
use crate::snapshot::Snapshot;
use crate::types::{MonoTime, NodeId, Now};

/// A snapshot transfer in progress.
#[derive(Clone, Debug)]
pub(super) struct IncomingSnapshot {
    transfer: SnapshotTransfer,
    pub(super) deadline: MonoTime,
}

impl<R: Rules> HotStuff<R> {
    /// Handles a checkpoint certificate, which a peer sends in response to a request for pruned blocks or to a stale
    /// checkpoint vote.
    pub(super) fn on_stable(&mut self, now: Now, from: NodeId, proof: StableCheckpoint, out: &mut Effects) {
        if !proof.is_proven_after(self.config.root.as_deref(), &self.quorum) {
            return Self::ignore(from, IgnoreReason::Malformed, out);
        }
        self.learn_stable(proof.clone(), out);
        let is_ahead = proof.checkpoint.sequence > self.committed.sequence;
        let is_later = self
            .sync
            .incoming
            .as_ref()
            .is_none_or(|incoming| incoming.transfer.proof().checkpoint.sequence < proof.checkpoint.sequence);
        if is_ahead && is_later && self.sync.has_requested(from) && self.sync.installing.is_none() {
            self.begin_transfer(now, from, proof, out);
        }
    }

    pub(super) fn begin_transfer(&mut self, now: Now, from: NodeId, proof: StableCheckpoint, out: &mut Effects) {
        let (index, bytes) = (proof.checkpoint.index, proof.checkpoint.bytes);
        let limit = self.config.settings.max_snapshot_bytes;
        let Some(transfer) = SnapshotTransfer::new(proof, self.kernel.members.clone(), from, limit) else { return };
        out.note(|| Event::TransferBegan { index, from, bytes }.into());
        self.sync.incoming = Some(IncomingSnapshot { transfer, deadline: now.mono });
        self.request_chunk(now, out);
    }

    fn request_chunk(&mut self, now: Now, out: &mut Effects) {
        let retry = self.config.settings.fetch_retry;
        let Some(incoming) = &mut self.sync.incoming else { return };
        incoming.deadline = now.mono + retry;
        out.send(incoming.transfer.source(), Message::FetchChunk(incoming.transfer.request()), None);
    }

    /// Retries the chunk request with the next peer if it has timed out.
    pub(super) fn retry_transfer(&mut self, now: Now, out: &mut Effects) {
        let Some(incoming) = &self.sync.incoming else { return };
        if incoming.transfer.proof().checkpoint.sequence <= self.committed.sequence && !self.held {
            // The missing blocks have arrived in the meantime, so the snapshot is no longer needed.
            self.sync.incoming = None;
            return;
        }
        if now.mono < incoming.deadline {
            return;
        }
        let (proof, source) = (incoming.transfer.proof(), incoming.transfer.source());
        if let Some(next) = self.next_source(proof, source)
            && let Some(incoming) = &mut self.sync.incoming
        {
            incoming.transfer.switch_source(next);
        }
        self.request_chunk(now, out);
    }

    /// Responds with a chunk of the stable snapshot, or with its checkpoint certificate if another snapshot was
    /// requested.
    pub(super) fn on_fetch_chunk(&mut self, from: NodeId, fetch: &FetchChunk, out: &mut Effects) {
        let (Some(stable), Some((_, snapshot))) = (&self.stable, self.snapshots.newest()) else { return };
        let bytes = self.config.settings.chunk_bytes;
        match fetch.respond(stable.checkpoint.snapshot, &snapshot.data, bytes) {
            Some(chunk) => out.send(from, Message::Chunk(chunk), None),
            None if fetch.snapshot != stable.checkpoint.snapshot => {
                out.send(from, Message::Stable(Box::new((**stable).clone())), None);
            }
            None => {}
        }
    }

    pub(super) fn on_chunk(&mut self, now: Now, from: NodeId, chunk: &Chunk, out: &mut Effects) {
        let Some(incoming) = &mut self.sync.incoming else { return Self::ignore(from, IgnoreReason::NotAsked, out) };
        match incoming.transfer.on_chunk(from, chunk) {
            ChunkOutcome::Ignored => Self::ignore(from, IgnoreReason::NotAsked, out),
            ChunkOutcome::More(_) => self.request_chunk(now, out),
            ChunkOutcome::Forged { by } => {
                out.note(|| Event::TransferSpoilt { by }.into());
                incoming.deadline = now.mono;
                self.retry_transfer(now, out);
            }
            ChunkOutcome::Complete(snapshot) => {
                let proof = Arc::new(incoming.transfer.proof().clone());
                self.sync.incoming = None;
                if proof.checkpoint.sequence > self.committed.sequence || self.held {
                    self.install(&proof, snapshot, out);
                }
            }
        }
    }

    /// Replaces the log with a verified snapshot. The state machine is restored only after the snapshot is durable, so
    /// that a restart in between finds either the old log and state or the new ones.
    fn install(&mut self, proof: &Arc<StableCheckpoint>, snapshot: Snapshot, out: &mut Effects) {
        let (base, log_time) = (snapshot.meta.base(), Some(snapshot.meta.log_time));
        let (index, sequence) = (base.index, proof.checkpoint.sequence);
        let snapshot = Arc::new(snapshot);
        if self.kernel.log.last_index() > index {
            self.kernel.persist.open().truncate = Some(index.next());
        }
        self.kernel.log = Log::after(base, &[]);
        self.held = false;
        if !self.config.is_root(proof) {
            let view = self.view_of(base.term);
            self.committed = CommitPoint { view, block: None, sequence, index, log_time };
            self.root = self.committed;
            self.tree = BlockTree::new(Root { view, block: None });
            self.kernel.pool.clear();
        }
        self.kernel.awaiting_reply.clear();
        self.due.clear();
        // Reset the snapshot state, keeping only the votes for later checkpoints.
        let fresh = Snapshots::new(self.config.settings.checkpoint_interval, None);
        self.snapshots.votes = std::mem::replace(&mut self.snapshots, fresh).votes;
        self.snapshots.stabilize(sequence);
        let state = Checkpointed { checkpoint: proof.checkpoint, chain: Hash256::ZERO, snapshot };
        let write_id = self.snapshots.store(&mut self.kernel, state);
        self.kernel.persist.stable(proof);
        (self.stable, self.proven) = (Some(Arc::clone(proof)), Some(Arc::clone(proof)));
        self.sync.installing = Some((write_id, index));
        self.progress_made();
        out.note(|| Event::StateInstalled { index }.into());
        self.commit_certified(out);
    }

    /// Restores the state from a fetched snapshot once it is durable, then fetches the later blocks.
    pub(super) fn restore_if_durable(&mut self, now: Now, out: &mut Effects) {
        if let Some((write_id, index)) = self.sync.installing
            && self.kernel.persist.is_complete(write_id)
        {
            self.sync.installing = None;
            self.kernel.apply_requested = index;
            out.restore(index);
            self.resume_fetch(now, out);
        }
    }
}
