//! The limit in bytes on pre-prepares that are not executed yet.
//!
//! The watermarks limit only their number (PBFT §4.2), and a Byzantine primary could fill each slot with a batch of
//! the largest size. A replica always takes the pre-prepares within one pipeline of its own progress, and limits the
//! later ones. A dropped pre-prepare is retransmitted like a lost one.

use quorumscope_base::rules::Rules;
use quorumscope_base::types::Sequence;
use quorumscope_base::usage::BufferUsage;

use super::Pbft;
use super::message::PrePrepare;

impl<R: Rules> Pbft<R> {
    /// The last sequence number that an honest primary proposes unless it is ahead of this replica.
    fn pipeline_end(&self) -> Sequence {
        let progress = self.executed.max(self.low());
        Sequence(progress.0.saturating_add(self.config.settings.pipeline.into()))
    }

    /// Whether the replica can hold `pre_prepare`. Those of later views do not count against one of the current view,
    /// so that a future primary cannot displace the current one's.
    pub(super) fn has_space_for(&self, pre_prepare: &PrePrepare) -> bool {
        if pre_prepare.sequence <= self.pipeline_end() {
            return true;
        }
        let mut bytes = pre_prepare.value.batch().bytes();
        for (_, slot) in self.slots.following(self.pipeline_end()) {
            bytes += slot.value_bytes();
            let is_of_later_view = slot.early.as_ref().is_some_and(|early| early.view > self.view);
            if pre_prepare.view > self.view || !is_of_later_view {
                bytes += slot.early_bytes();
            }
        }
        bytes <= self.snapshots.window_bytes()
    }

    /// The size of the buffered pre-prepares beyond the pipeline. The current view and the later ones can each use the
    /// limit once.
    pub(super) fn early_usage(&self) -> BufferUsage {
        let bytes = self.slots.following(self.pipeline_end()).map(|(_, slot)| slot.early_bytes()).sum();
        BufferUsage { name: "buffered pre-prepares", bytes, limit_bytes: 2 * self.snapshots.window_bytes() }
    }
}
