//! List and watch operations that span all shard groups.
//!
//! Keys with a given prefix can be in any group. These functions read one node's replicas of all groups. The replicas
//! lag by different amounts, so a list is not a consistent snapshot, and changes are ordered only per key.
//!
//! A watch cursor holds one revision per group. The target of a move records the source's revision in its history as a
//! barrier. A watcher passes the barrier only after it has read the source up to that revision. It therefore sees each
//! key's changes exactly once and in order, on any node.

use quorumscope_core::machine::kv::{
    BATCH_BYTES, ChangeBatch, Cursor, HistoryEventKind, HistoryHold, ListRequest, MAX_HELD_BYTES, MAX_PAGE_KEYS,
    PAGE_BYTES, Page, WatchError,
};

use super::{SLOTS, Slot, Store};

/// One node's replicas for one class of keys: either all shard groups in order, or just the global or local group.
#[derive(Clone, Debug)]
pub struct CrossShardView<'a>(pub Vec<&'a Store>);

impl CrossShardView<'_> {
    /// Returns one page of keys, or `None` if a range is in transit between two replicas and the caller should retry.
    #[must_use]
    pub fn list(&self, list: &ListRequest) -> Option<Page> {
        if !self.serves_all_slots() {
            return None;
        }

        // One more item than fits shows whether another page follows.
        let max_items = list.limit.clamp(1, MAX_PAGE_KEYS) as usize + 1;
        let mut items: Vec<_> =
            self.stores().iter().flat_map(|store| store.items_in_key_order(list).take(max_items)).collect();
        // A lagging source may still serve keys that have moved to the target. Keep the newer revision.
        items.sort_unstable_by(|(first_key, first), (second_key, second)| {
            first_key.cmp(second_key).then(second.revision.cmp(&first.revision))
        });
        items.dedup_by_key(|(key, _)| *key);
        Some(list.fill_page(items.into_iter(), PAGE_BYTES))
    }

    fn stores(&self) -> &[&Store] {
        &self.0
    }

    fn serves_all_slots(&self) -> bool {
        let mut ranges: Vec<_> = self.stores().iter().flat_map(|store| store.served_ranges()).collect();
        ranges.sort_unstable_by_key(|range| range.start);
        let mut covered_end = Slot(0);
        for range in ranges {
            if range.start > covered_end {
                return false;
            }
            covered_end = covered_end.max(range.end);
        }
        covered_end == Slot(SLOTS)
    }

    /// Returns the cursor after all changes applied by these replicas. Returns `None` if a move's source lags behind
    /// its target, because older changes would then follow newer ones; the caller should retry.
    #[must_use]
    pub fn cursor(&self) -> Option<Cursor> {
        let cursor = Cursor(self.stores().iter().map(|store| store.revision).collect());
        let mut sources = self.stores().iter().flat_map(|store| store.source_revisions());
        let has_lagging_source = sources.any(|(from, through)| !has_reached(&cursor, *from, *through));
        if has_lagging_source { None } else { Some(cursor) }
    }

    /// Returns the next changes to keys with `prefix`, from each group in turn. Repeat until the cursor stops moving.
    ///
    /// # Errors
    /// Returns `Gone` if the cursor predates a group's history, and `Foreign` if it has the wrong number of groups.
    pub fn changes(&self, prefix: &str, after: &Cursor) -> Result<ChangeBatch, WatchError> {
        if after.0.len() != self.stores().len() {
            return Err(WatchError::Foreign);
        }
        let oldest = Cursor(self.stores().iter().map(|store| store.history().oldest_revision()).collect());
        if after.0.iter().zip(&oldest.0).any(|(position, oldest)| position < oldest) {
            return Err(WatchError::Gone { oldest });
        }

        let mut batch = ChangeBatch { changes: Vec::new(), next: after.clone() };
        // Only groups with unread changes share the budget, or a watcher could not keep up with a single busy group.
        let busy_groups = self
            .stores()
            .iter()
            .zip(&after.0)
            .filter(|(store, position)| store.history().last_revision() > **position)
            .count();
        for (index, store) in self.stores().iter().enumerate() {
            read_changes(store, index, prefix, BATCH_BYTES / busy_groups.max(1), &mut batch);
        }
        Ok(batch)
    }

    /// Keeps the changes after `cursor` in the histories of these replicas until the hold is dropped.
    #[must_use]
    pub fn hold(&self, cursor: &Cursor) -> HistoryHold {
        self.stores().iter().zip(&cursor.0).map(|(store, position)| store.history().hold(*position)).collect()
    }

    /// Revokes the largest hold if the holds on all these replicas together retain more than [`MAX_HELD_BYTES`].
    pub fn limit_holds(&self) {
        let histories = || self.stores().iter().map(|store| store.history());
        if histories().map(|history| history.held_bytes()).sum::<usize>() > MAX_HELD_BYTES
            && let Some(largest) = histories().max_by_key(|history| history.held_bytes())
        {
            largest.revoke_oldest_hold();
        }
    }
}

/// Appends one group's changes to the batch, until they cost `budget` bytes or it must wait for another group.
fn read_changes(store: &Store, index: usize, prefix: &str, budget: usize, batch: &mut ChangeBatch) {
    let ChangeBatch { changes, next: cursor } = batch;
    let start_revision = cursor.0[index];
    let mut bytes = 0;
    for event in store.history().events_after(start_revision) {
        let waits_for_source =
            matches!(event.kind, HistoryEventKind::Arrived { from, through } if !has_reached(cursor, from, through));
        if waits_for_source || bytes >= budget {
            // Advance to just before this event: another group may be waiting for a revision between two events.
            cursor.0[index] = event.revision - 1;
            return;
        }
        cursor.0[index] = event.revision;
        if let Some(change) = event.change_for_prefix(prefix) {
            changes.push((change, cursor.clone()));
        }
        bytes += event.batch_bytes(prefix);
    }
    cursor.0[index] = start_revision.max(store.revision);
}

/// Returns whether `cursor` has reached `revision` in the shard group with this number, or does not cover that group.
fn has_reached(cursor: &Cursor, group: u16, revision: u64) -> bool {
    let Some(index) = usize::from(group).checked_sub(1) else { return true };
    cursor.0.get(index).is_none_or(|position| *position >= revision)
}
