//! The hard state in the writes of the two rounds. [`crate::replica::persist`] has the shared part.
//!
//! A message that promises something waits for the newest write of its replica,
//! as in PBFT.

use std::sync::Arc;

use super::hard::HardState;
use super::link::ChainLink;
use crate::replica::persist;
use crate::types::Sequence;

pub(super) type Persist = persist::Persist<HardState>;

impl Persist {
    /// Forces a write of the fields that every write repeats.
    pub(super) fn number(&mut self) {
        self.hard();
    }

    /// Truncates the links after `after`, and stores those that are kept aside.
    pub(super) fn cut(&mut self, after: Sequence, kept: Vec<Arc<ChainLink>>) {
        let hard = self.hard();
        hard.links.retain(|link| link.sequence() <= after);
        hard.cut = Some(hard.cut.map_or(after, |cut| cut.min(after)));
        hard.kept.extend(kept);
    }
}
