//! Persistence of the two-round protocol's hard state. See [`crate::replica::persist`] for the protocol-independent
//! part.
//!
//! As in PBFT, a message that makes a promise is sent only after the replica's latest write is durable.

use std::sync::Arc;

use super::hard::HardState;
use super::link::ChainLink;
use crate::replica::persist;
use crate::types::Sequence;

pub(super) type Persist = persist::Persist<HardState>;

impl Persist {
    /// Schedules a write of the fields that every write includes, such as the term.
    pub(super) fn number(&mut self) {
        self.hard();
    }

    /// Truncates the stored links after `after`, and persists the retained links `kept`.
    pub(super) fn cut(&mut self, after: Sequence, kept: Vec<Arc<ChainLink>>) {
        let hard = self.hard();
        hard.links.retain(|link| link.sequence() <= after);
        hard.cut = Some(hard.cut.map_or(after, |cut| cut.min(after)));
        hard.kept.extend(kept);
    }
}
