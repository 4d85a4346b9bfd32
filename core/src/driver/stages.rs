//! Tells what a pending write waits for, from its place in the local log.

use core::cell::LazyCell;
use std::collections::BTreeMap;

use super::Driver;
use super::gateway::RequestName;
use super::interface::{Context, Settings};
use crate::record::Stage;
use crate::types::LogIndex;

impl Driver {
    /// The stage of the oldest write whose caller still waits, for a caller that has its own timeout. Takes time
    /// proportional to the number of pending requests.
    #[must_use]
    pub fn oldest_stage(&self, cx: &Context<'_>) -> Option<Stage> {
        self.gateway.oldest_stage(&|request| cx.host.is_abandoned(request), &locator(&self.settings, cx))
    }
}

/// Returns a function that locates a submitted write. Its first call reads the entries that are not applied yet.
pub(super) fn locator<'a>(settings: &'a Settings, cx: &'a Context<'_>) -> impl Fn(RequestName) -> Stage + 'a {
    let unapplied = LazyCell::new(|| {
        let mut indexes = BTreeMap::<RequestName, LogIndex>::new();
        let first = LogIndex(cx.applied.0.max(cx.log.base().index.0) + 1);
        for entry in cx.log.between(first, cx.log.last_index()) {
            indexes.entry((entry.client, entry.number)).or_insert(entry.index);
        }
        indexes
    });
    move |name| match (unapplied.get(&name), cx.status.leader) {
        (Some(index), _) if *index <= cx.status.commit => Stage::Queue,
        // Its log has only committed entries, and a missing leader may be the effect of a missing quorum.
        _ if settings.family.is_byzantine() => Stage::Agreement,
        (Some(index), _) if *index > cx.status.durable => Stage::Disk,
        (Some(_), _) => Stage::Quorum,
        (None, None) => Stage::Election,
        (None, Some(leader)) if leader == settings.node => Stage::Admission,
        (None, Some(_)) => Stage::Forwarding,
    }
}
