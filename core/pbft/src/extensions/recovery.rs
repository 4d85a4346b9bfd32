//! Recovery after a restart.
//!
//! The store contains the state behind every vote that the replica has sent. The replica signs its own votes again,
//! which yields the same signatures, and requests the other votes from its peers. It reapplies the entries after its
//! snapshot and recomputes any checkpoints among them. A batch whose entries were lost commits again.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, Sequence, WriteId};
use quorumscope_bft::internal::{CheckpointState, Execution};

use crate::hard::HardState;
use crate::persist::PersistExt as _;
use crate::{Effects, Pbft, Value};

impl<R: Rules> Pbft<R> {
    /// Restores slots, votes and checkpoints from the store.
    pub(crate) fn restore_hard_state(&mut self, image: &DiskImage<HardState>) {
        let HardState { slots, stable, executed, .. } = &image.hard;
        let low = self.low_watermark();
        if let Some(snapshot) = &image.snapshot
            && let Some(stable) = stable
            && stable.checkpoint.index == snapshot.meta.index
        {
            let snapshot = Arc::clone(snapshot);
            self.snapshots.offer_to_peers(CheckpointState {
                checkpoint: stable.checkpoint,
                chain: Hash256::ZERO,
                snapshot,
            });
        } else if let Some(stable) = stable.as_ref().filter(|stable| stable.checkpoint.sequence <= *executed) {
            // The replica takes the snapshot again once it has applied the log up to the checkpoint.
            let last = stable.checkpoint.index;
            let hash = stable.checkpoint.snapshot;
            self.snapshots.on_executed(&mut self.kernel, Execution { sequence: low, last, hash }, None);
        }
        for (sequence, hard) in slots.iter().filter(|(sequence, _)| *sequence > low) {
            if let Some(last) = hard.last
                && let Some(proof) = &hard.committed
                && sequence <= executed
            {
                // The log may begin with entries from an earlier instance, so derive the batch's first index from its
                // length.
                let hash = proof.subject.hash;
                let bytes = hard.value(hash).map_or(0, |value| value.batch().bytes());
                let before = hard.value(hash).map(|value| LogIndex(last.0.saturating_sub(value.batch().len() as u64)));
                self.snapshots.on_executed(&mut self.kernel, Execution { sequence: *sequence, last, hash }, before);
                self.snapshots.count_batch(*sequence, bytes, low);
            }
            if let Some(slot) = self.slots.at(*sequence) {
                slot.hard = hard.clone();
            }
            if hard.prepared.is_some() {
                self.recovered_through = *sequence;
            }
            self.recover_votes(*sequence);
        }
        if self.changing
            && let Some(own) = self.own_view_change()
            && let Some(index) = self.index_of(self.kernel.id)
        {
            self.view_changes.add(index, self.quorum.voters().len(), own);
        }
    }

    /// Restores this replica's votes after a restart by signing them again. Signatures are deterministic.
    fn recover_votes(&mut self, sequence: Sequence) {
        let Some(signer) = self.kernel.signer.clone() else { return };
        let Some(index) = self.index_of(self.kernel.id) else { return };
        let voters = self.quorum.voters().len();
        let is_backup = !self.is_primary();
        let Some(slot) = self.slots.get_mut(sequence) else { return };
        if is_backup && let Some((subject, _)) = slot.pre_prepare_in(self.view) {
            slot.prepares.add(index, voters, &subject, signer.sign(&subject.prepare(&self.kernel.domain)));
        }
        if let Some(subject) = slot.hard.prepared.as_ref().map(|prepared| prepared.subject) {
            slot.commits.add(index, voters, &subject, signer.sign(&subject.commit(&self.kernel.domain)));
        }
    }

    /// Commits the recovered batches if this replica alone is a quorum, because no peer's commit will trigger that.
    pub(crate) fn commit_recovered_alone(&mut self, out: &mut Effects) {
        if self.quorum.needed() == 1 {
            for sequence in self.executed.0..self.recovered_through.0 {
                self.advance(Sequence(sequence).next(), out);
            }
        }
    }

    /// The write that a message must wait for, unless `rule` is switched off.
    pub(crate) fn barrier(&self, rule: Rule) -> Option<WriteId> {
        if self.on(rule) { self.kernel.persist.barrier() } else { None }
    }

    /// Counts this replica's own commits once their prepare certificates are durable, which is also when peers receive
    /// them. Otherwise the replica could execute the batch, lose the certificate in a crash, and help a new view commit
    /// a different value at the same sequence number.
    pub(crate) fn count_own_commits(&mut self, out: &mut Effects) {
        let Some(index) = self.index_of(self.kernel.id) else { return };
        let voters = self.quorum.voters().len();
        while let Some((_, vote)) =
            self.own_commits.pop_front_if(|(write_id, _)| self.kernel.persist.is_durable(*write_id))
        {
            let sequence = vote.subject.sequence;
            let Some(slot) = self.slots.get_mut(sequence) else { continue };
            if slot.commits.add(index, voters, &vote.subject, vote.signature) {
                self.advance(sequence, out);
            }
        }
    }

    /// Persists the commit certificate and the new last log index in the same write as the entries.
    pub(crate) fn persist_executed(&mut self, sequence: Sequence, last: LogIndex, value: &Arc<Value>) {
        let low = self.low_watermark();
        let Some(slot) = self.slots.get_mut(sequence) else { return };
        slot.hard.last = Some(last);
        slot.early = None;
        if sequence <= low {
            return;
        }
        let known = slot.hard.accepted.is_some_and(|(subject, _)| subject.hash == value.hash());
        let hard = self.kernel.persist.slot(sequence);
        hard.committed = slot.hard.committed.clone();
        hard.last = Some(last);
        if !known {
            hard.add_body(Arc::clone(value));
        }
    }
}
