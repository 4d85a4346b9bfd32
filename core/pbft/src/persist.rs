//! Helpers that add PBFT's hard state to the current write. See [`quorumscope_base::internal::Persist`] for the shared part.
//!
//! A message that depends on persistent state is held back until the replica's latest write is durable.

use std::sync::Arc;

use quorumscope_base::types::Sequence;
use quorumscope_bft::StableCheckpoint;

use super::NewView;
use super::hard::{HardSlot, HardState};

pub(super) type Persist = quorumscope_base::internal::Persist<HardState>;

/// Adds PBFT's hard state to the pending write.
pub(super) trait PersistExt {
    /// Forces a write. Every write includes the current view and the `changing` flag.
    fn view_changed(&mut self);

    /// Writes the new-view message that started the view.
    fn began(&mut self, new_view: Arc<NewView>);

    /// Writes a newer stable checkpoint.
    fn stable(&mut self, stable: Arc<StableCheckpoint>);

    /// This step's changes to the slot at a sequence number.
    fn slot(&mut self, at: Sequence) -> &mut HardSlot;
}

impl PersistExt for Persist {
    fn view_changed(&mut self) {
        self.hard_state_mut();
    }

    fn began(&mut self, new_view: Arc<NewView>) {
        self.hard_state_mut().new_view = Some(new_view);
    }

    fn stable(&mut self, stable: Arc<StableCheckpoint>) {
        let hard = self.hard_state_mut();
        let low = stable.checkpoint.sequence;
        hard.slots.retain(|(sequence, _)| *sequence > low);
        hard.stable = Some(stable);
    }

    fn slot(&mut self, at: Sequence) -> &mut HardSlot {
        let slots = &mut self.hard_state_mut().slots;
        let index = match slots.binary_search_by_key(&at, |(sequence, _)| *sequence) {
            Ok(index) => index,
            Err(index) => {
                slots.insert(index, (at, HardSlot::default()));
                index
            }
        };
        &mut slots[index].1
    }
}
