//! Recovery after a restart.
//!
//! The store contains the state behind every vote that the replica has sent. The replica signs its own votes again,
//! which yields the same signatures, and requests the other votes from its peers. It reapplies the entries after its
//! snapshot and recomputes any checkpoints among them.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::internal::{Checkpointed, Execution};
use quorumscope_base::rules::Rules;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::LogIndex;

use super::Pbft;
use super::hard::HardState;

impl<R: Rules> Pbft<R> {
    /// Restores slots, votes and checkpoints from the store.
    pub(super) fn restore_hard_state(&mut self, image: &DiskImage<HardState>) {
        let HardState { slots, stable, executed, .. } = &image.hard;
        let low = self.low();
        if let (Some(snapshot), Some(stable)) = (&image.snapshot, stable)
            && stable.checkpoint.index == snapshot.meta.index
        {
            let snapshot = Arc::clone(snapshot);
            self.snapshots.serve(Checkpointed { checkpoint: stable.checkpoint, chain: Hash256::ZERO, snapshot });
        } else if let Some(stable) = stable.as_ref().filter(|stable| stable.checkpoint.sequence <= *executed) {
            // The replica takes the snapshot again once it has applied the log up to the checkpoint.
            let (last, hash) = (stable.checkpoint.index, stable.checkpoint.snapshot);
            self.snapshots.executed(&mut self.kernel, Execution { sequence: low, last, hash }, None);
        }
        for (sequence, hard) in slots.iter().filter(|(sequence, _)| *sequence > low) {
            if let (Some(last), Some(decided)) = (hard.last, &hard.decided)
                && sequence <= executed
            {
                // The log may begin with entries from an earlier instance, so derive the batch's first index from its
                // length.
                let hash = decided.subject.hash;
                let bytes = hard.value(hash).map_or(0, |value| value.batch().bytes());
                let before = hard.value(hash).map(|value| LogIndex(last.0.saturating_sub(value.batch().len() as u64)));
                self.snapshots.executed(&mut self.kernel, Execution { sequence: *sequence, last, hash }, before);
                self.snapshots.count_batch(*sequence, bytes, low);
            }
            if let Some(slot) = self.slots.at(*sequence) {
                slot.hard = hard.clone();
            }
            self.recover_votes(*sequence);
        }
        if self.changing
            && let Some(own) = self.own_view_change()
        {
            self.view_changes.put(self.index_of(self.kernel.id), self.quorum.voters().len(), own);
        }
    }
}
