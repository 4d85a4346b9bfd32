//! Persistence of the two-round protocol's hard state. See [`quorumscope_base::internal::Persist`] for the
//! protocol-independent part.
//!
//! As in PBFT, a message that makes a promise is sent only after the replica's latest write is durable.

use std::sync::Arc;

use quorumscope_base::types::Sequence;

use super::hard::HardState;
use super::link::ChainLink;

pub(super) type Persist = quorumscope_base::internal::Persist<HardState>;

/// Adds the two-round protocol's hard state to the pending write.
pub(super) trait PersistExt {
    /// Schedules a write of the fields that every write includes, such as the term.
    fn mark_changed(&mut self);

    /// Truncates the stored links after `after`, and persists `retained_links`.
    fn truncate_links(&mut self, after: Sequence, retained_links: Vec<Arc<ChainLink>>);
}

impl PersistExt for Persist {
    fn mark_changed(&mut self) {
        self.hard_state_mut();
    }

    fn truncate_links(&mut self, after: Sequence, retained_links: Vec<Arc<ChainLink>>) {
        let hard = self.hard_state_mut();
        hard.links.retain(|link| link.sequence() <= after);
        hard.cut = Some(hard.cut.map_or(after, |cut| cut.min(after)));
        hard.kept.extend(retained_links);
    }
}
