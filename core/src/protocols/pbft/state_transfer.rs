//! State transfer.
//!
//! A replica needs a snapshot when its peers have discarded the batches that it lacks (PBFT §5.3.2). It fetches the
//! snapshot of a stable checkpoint, stores it, and replaces its log and state. [`transfer`](crate::replica::transfer)
//! handles the chunks.

use std::sync::Arc;

use super::event::{Event, IgnoreReason};
use super::message::{Message, Stable};
use super::{Effects, Pbft};
use crate::crypto::Hash256;
use crate::replica::transfer::ChunkOutcome;
use crate::replica::{Checkpoint, Chunk, FetchChunk, SnapshotTransfer, StableCheckpoint};
use crate::rules::{Rule, Rules};
use crate::types::{NodeId, Now};

impl<R: Rules> Pbft<R> {
    pub(super) fn on_stable(&mut self, now: Now, from: NodeId, stable: &Stable, out: &mut Effects) {
        let root = self.config.root().map(|root| &**root);
        if !stable.proof.is_proven_after(root, &self.quorum) {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.adopt_stable(now, &stable.proof, out);
        let proof = &stable.proof;
        if stable.gone && proof.checkpoint.sequence > self.executed && self.snapshots.installing.is_none() {
            self.begin_transfer(from, proof, out);
        }
    }

    /// Retries the chunk request, switching to the next peer if the current one has not responded.
    pub(super) fn continue_transfer(&mut self, out: &mut Effects) {
        self.fetch_root(out);
        self.request_chunk(self.timers.rounds > 0, out);
    }

    fn request_chunk(&mut self, rotate: bool, out: &mut Effects) {
        let voters = self.quorum.voters();
        if let Some((to, request)) = self.snapshots.request(rotate, self.config.root(), voters, self.kernel.id) {
            out.send(to, Message::FetchChunk(request), None);
        }
    }

    /// Fetches the epoch's root from a signer of the epoch proof, if this replica lacks that state.
    fn fetch_root(&mut self, out: &mut Effects) {
        let Some(root) = self.config.root().cloned() else { return };
        let lacks = self.suspended && self.stable.as_ref() == Some(&root.stable);
        if let Some(source) = self.snapshots.root_source(&root, self.kernel.id).filter(|_| lacks) {
            self.begin_transfer(source, &root.stable, out);
        }
    }

    /// Whether `node` signed the epoch's root. It may serve that state even if it no longer votes.
    pub(super) fn is_source(&self, node: NodeId) -> bool {
        self.config.root().is_some_and(|root| root.sources.contains(&node))
    }

    /// Starts a transfer, unless this snapshot or a newer one is already being fetched.
    fn begin_transfer(&mut self, from: NodeId, proof: &Arc<StableCheckpoint>, out: &mut Effects) {
        let Checkpoint { sequence, bytes, .. } = proof.checkpoint;
        if self.snapshots.fetching() >= Some(sequence) {
            return;
        }
        let limit = self.config.settings.max_snapshot_bytes;
        let Some(transfer) = SnapshotTransfer::new((**proof).clone(), self.kernel.members.clone(), from, limit) else {
            return;
        };
        let transfer = if self.on(Rule::PbftSnapshotMatchesProof) { transfer } else { transfer.without_hash_check() };
        out.note(|| Event::TransferBegan { sequence, from, bytes }.into());
        out.send(from, Message::FetchChunk(transfer.request()), None);
        self.snapshots.fetch(transfer, Hash256::ZERO);
    }

    pub(super) fn on_fetch_chunk(&self, from: NodeId, fetch: &FetchChunk, out: &mut Effects) {
        if let Some(chunk) = self.snapshots.chunk(fetch, self.config.settings.chunk_bytes) {
            out.send(from, Message::Chunk(Box::new(chunk)), None);
        }
    }

    pub(super) fn on_chunk(&mut self, from: NodeId, chunk: &Chunk, out: &mut Effects) {
        match self.snapshots.on_chunk(from, chunk) {
            ChunkOutcome::Ignored => self.ignore(from, IgnoreReason::NotNeeded, out),
            ChunkOutcome::More(_) => self.request_chunk(false, out),
            ChunkOutcome::Forged { by } => {
                let sequence = self.snapshots.fetching().unwrap_or_default();
                out.note(|| Event::TransferSpoilt { sequence, by }.into());
                self.request_chunk(true, out);
            }
            ChunkOutcome::Complete(_) => {}
        }
    }

    /// Continues from a fetched snapshot, once the kernel has installed it.
    pub(super) fn install_ready(&mut self, out: &mut Effects) {
        let installed = self.snapshots.install_ready(&mut self.kernel, self.executed);
        let Some((Checkpoint { sequence, index, .. }, _)) = installed else { return };
        out.note(|| Event::Transferred { sequence, index }.into());
        (self.executed, self.suspended) = (sequence, false);
        self.slots.drop_through(self.snapshots.retained_after(sequence));
    }
}
