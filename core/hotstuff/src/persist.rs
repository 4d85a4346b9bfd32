//! Persistence of HotStuff's hard state. See [`quorumscope_base::internal::Persist`] for the protocol-independent part.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{Now, Term, WriteId};
use quorumscope_bft::StableCheckpoint;

use super::block::Block;
use super::hard::HardState;
use super::votes::VoteSource;
use super::{Effects, HotStuff, OwnMessage};

pub(super) type Persist = quorumscope_base::internal::Persist<HardState>;

/// Adds HotStuff's hard state to the pending write.
pub(super) trait PersistExt {
    /// Schedules a write of the voting state and the certificates. Returns the write's ID.
    fn mark_changed(&mut self) -> WriteId;

    /// Adds a new block to the pending write.
    fn add_block(&mut self, block: &Arc<Block>);

    /// Records that these blocks were dropped.
    fn drop_blocks(&mut self, blocks: Vec<Hash256>);

    /// Adds a checkpoint certificate to the pending write.
    fn set_stable_checkpoint(&mut self, proof: &Arc<StableCheckpoint>);
}

impl PersistExt for Persist {
    fn mark_changed(&mut self) -> WriteId {
        self.hard_state_mut();
        self.current_write().write_id
    }

    fn add_block(&mut self, block: &Arc<Block>) {
        let hard = self.hard_state_mut();
        // A write applies its drops last, so an earlier drop in this step would remove the block again.
        hard.dropped.retain(|dropped| *dropped != block.hash());
        hard.blocks.push(Arc::clone(block));
    }

    fn drop_blocks(&mut self, blocks: Vec<Hash256>) {
        self.hard_state_mut().dropped.extend(blocks);
    }

    fn set_stable_checkpoint(&mut self, proof: &Arc<StableCheckpoint>) {
        self.hard_state_mut().stable = Some(Arc::clone(proof));
    }
}

impl<R: Rules> HotStuff<R> {
    /// The fields included in every write of the hard state.
    pub(super) fn hard_state(&self) -> HardState {
        HardState {
            promises: self.voting,
            committed: self.committed,
            root: self.root,
            high: Some(Arc::clone(&self.high_qc)),
            entered_by: self.last_tc.clone(),
            ..HardState::default()
        }
    }

    /// Issues the step's pending write, if any. Omits the QC and the TC if they have already been written.
    pub(super) fn flush(&mut self, out: &mut Effects) {
        if !self.kernel.persist.has_current_write() {
            return;
        }
        let mut state = self.hard_state();
        if self.high_qc.view == self.written_qc_view {
            state.high = None;
        }
        self.written_qc_view = self.high_qc.view;

        let tc_view = self.last_tc.as_ref().map_or(Term(0), |tc| tc.view);
        if tc_view == self.written_tc_view {
            state.entered_by = None;
        }
        self.written_tc_view = tc_view;

        // The pending write already holds this step's blocks and checkpoint. Add the remaining fields.
        let complete_write = |hard: &mut HardState| {
            let blocks = std::mem::take(&mut hard.blocks);
            let dropped = std::mem::take(&mut hard.dropped);
            *hard = HardState { blocks, dropped, stable: hard.stable.take(), ..state };
        };
        let last_index = self.kernel.log.last_index();
        self.kernel.persist.flush(complete_write, last_index, out);
    }

    /// Counts this replica's own votes and timeouts once they are durable.
    pub(super) fn count_own_messages(&mut self, now: Now, out: &mut Effects) {
        while let Some((write_id, _)) = self.own_messages.front() {
            if !self.kernel.persist.is_durable(*write_id) && self.on(Rule::HotStuffPersistBeforeVote) {
                return;
            }
            let Some((_, message)) = self.own_messages.pop_front() else { return };
            match message {
                OwnMessage::Vote(vote) => self.count_vote(now, self.kernel.id, vote, VoteSource::Direct, out),
                OwnMessage::Timeout(timeout) => self.count_timeout(now, self.kernel.id, *timeout, out),
            }
        }
    }
}
