//! Helpers that add PBFT's hard state to the current write. See [`crate::replica::persist`] for the shared part.
//!
//! A message that depends on persistent state is held back until the replica's latest write is durable.

use std::sync::Arc;

use super::NewView;
use super::hard::{HardSlot, HardState};
use crate::replica::{StableCheckpoint, persist};
use crate::types::Sequence;

pub(super) type Persist = persist::Persist<HardState>;

impl Persist {
    /// Forces a write. Every write includes the current view and the `changing` flag.
    pub(super) fn view_changed(&mut self) {
        self.hard();
    }

    /// Writes the new-view message that started the view.
    pub(super) fn began(&mut self, new_view: Arc<NewView>) {
        self.hard().new_view = Some(new_view);
    }

    /// Writes a newer stable checkpoint.
    pub(super) fn stable(&mut self, stable: Arc<StableCheckpoint>) {
        let hard = self.hard();
        let low = stable.checkpoint.sequence;
        hard.slots.retain(|(sequence, _)| *sequence > low);
        hard.stable = Some(stable);
    }

    /// This step's changes to the slot at a sequence number.
    pub(super) fn slot(&mut self, at: Sequence) -> &mut HardSlot {
        let slots = &mut self.hard().slots;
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
