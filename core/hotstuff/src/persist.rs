//! Persistence of HotStuff's hard state. See [`quorumscope_base::internal::Persist`] for the protocol-independent part.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{Now, Term, WriteId};
use quorumscope_bft::StableCheckpoint;

use super::block::Block;
use super::hard::HardState;
use super::{Effects, HotStuff, OwnMessage};

pub(super) type Persist = quorumscope_base::internal::Persist<HardState>;

/// Adds HotStuff's hard state to the pending write.
pub(super) trait PersistExt {
    /// Schedules a write of the voting state and the certificates. Returns the write's ID.
    fn changed(&mut self) -> WriteId;

    /// Adds a new block to the pending write.
    fn block(&mut self, block: &Arc<Block>);

    /// Records that these blocks were dropped.
    fn dropped(&mut self, blocks: Vec<Hash256>);

    /// Adds a checkpoint certificate to the pending write.
    fn stable(&mut self, proof: &Arc<StableCheckpoint>);
}

impl PersistExt for Persist {
    fn changed(&mut self) -> WriteId {
        self.hard();
        self.open().write_id
    }

    fn block(&mut self, block: &Arc<Block>) {
        let hard = self.hard();
        // A write applies its drops last, so an earlier drop in this step would remove the block again.
        hard.dropped.retain(|dropped| *dropped != block.hash());
        hard.blocks.push(Arc::clone(block));
    }

    fn dropped(&mut self, blocks: Vec<Hash256>) {
        self.hard().dropped.extend(blocks);
    }

    fn stable(&mut self, proof: &Arc<StableCheckpoint>) {
        self.hard().stable = Some(Arc::clone(proof));
    }
}

impl<R: Rules> HotStuff<R> {
    /// The fields included in every write of the hard state.
    pub(super) fn hard_state(&self) -> HardState {
        HardState {
            promises: self.voting,
            committed: self.committed,
            root: self.root,
            high: Some(Arc::clone(&self.high)),
            entered_by: self.entered_by.clone(),
            ..HardState::default()
        }
    }

    /// Issues the step's pending write, if any. Omits the QC and the TC if they have already been written.
    pub(super) fn flush(&mut self, out: &mut Effects) {
        if !self.kernel.persist.is_open() {
            return;
        }
        let mut state = self.hard_state();
        let entered = self.entered_by.as_ref().map_or(Term(0), |proof| proof.view);
        let known = std::mem::replace(&mut self.written, (self.high.view, entered));
        state.high = state.high.filter(|high| high.view != known.0);
        state.entered_by = state.entered_by.filter(|proof| proof.view != known.1);
        let last = self.kernel.log.last_index();
        let whole = |hard: &mut HardState| {
            let (blocks, dropped) = (std::mem::take(&mut hard.blocks), std::mem::take(&mut hard.dropped));
            *hard = HardState { blocks, dropped, stable: hard.stable.take(), ..state };
        };
        self.kernel.persist.flush(whole, last, out);
    }

    /// Counts this replica's own votes and timeouts once they are durable.
    pub(super) fn count_own(&mut self, now: Now, out: &mut Effects) {
        while let Some((write_id, _)) = self.own.front()
            && (self.kernel.persist.is_complete(*write_id) || !self.on(Rule::HotStuffPersistBeforeVote))
            && let Some((_, own)) = self.own.pop_front()
        {
            match own {
                OwnMessage::Vote(vote) => self.count_vote(now, self.kernel.id, vote, false, out),
                OwnMessage::Timeout(timeout) => self.count_timeout(now, self.kernel.id, *timeout, out),
            }
        }
    }
}
