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
        let mut ranges: Vec<_> = self.0.iter().flat_map(|store| store.served()).collect();
        ranges.sort_unstable_by_key(|range| range.start);
        let covered = ranges.iter().try_fold(Slot(0), |end, range| (range.start <= end).then_some(end.max(range.end)));
        if covered != Some(Slot(SLOTS)) {
            return None;
        }
        let most = list.limit.clamp(1, MAX_PAGE_KEYS) as usize + 1;
        let mut items: Vec<_> = self.0.iter().flat_map(|store| store.sorted(list).take(most)).collect();
        // A lagging source may still serve keys that have moved to the target. Keep the newer revision.
        items.sort_unstable_by(|(a, first), (b, second)| a.cmp(b).then(second.revision.cmp(&first.revision)));
        items.dedup_by_key(|(key, _)| *key);
        Some(list.fill(items.into_iter(), PAGE_BYTES))
    }

    /// Returns the cursor after all changes applied by these replicas. Returns `None` if a move's source lags behind
    /// its target, because older changes would then follow newer ones; the caller should retry.
    #[must_use]
    pub fn cursor(&self) -> Option<Cursor> {
        let cursor = Cursor(self.0.iter().map(|store| store.revision).collect());
        let mut sources = self.0.iter().flat_map(|store| store.sources());
        sources.all(|(from, through)| has_heard(&cursor, *from, *through)).then_some(cursor)
    }

    /// Returns the next changes to keys with `prefix`, from each group in turn. Repeat until the cursor stops moving.
    ///
    /// # Errors
    /// Returns `Gone` if the cursor predates a group's history, and `Foreign` if it has the wrong number of groups.
    pub fn changes(&self, prefix: &str, after: &Cursor) -> Result<ChangeBatch, WatchError> {
        if after.0.len() != self.0.len() {
            return Err(WatchError::Foreign);
        }
        let oldest = Cursor(self.0.iter().map(|store| store.history().oldest()).collect());
        if after.0.iter().zip(&oldest.0).any(|(heard, oldest)| heard < oldest) {
            return Err(WatchError::Gone { oldest });
        }
        let mut run = ChangeBatch { changes: Vec::new(), next: after.clone() };
        // Only groups with unread changes share the budget, or a watcher could not keep up with a single busy group.
        let busy = self.0.iter().zip(&after.0).filter(|(store, heard)| store.history().last() > **heard).count();
        for (index, store) in self.0.iter().enumerate() {
            read(store, index, prefix, BATCH_BYTES / busy.max(1), &mut run);
        }
        Ok(run)
    }

    /// Keeps the changes after `cursor` in the histories of these replicas until the hold is dropped.
    #[must_use]
    pub fn hold(&self, cursor: &Cursor) -> HistoryHold {
        self.0.iter().zip(&cursor.0).map(|(store, heard)| store.history().hold(*heard)).collect()
    }

    /// Revokes the largest hold if the holds on all these replicas together retain more than [`MAX_HELD_BYTES`].
    pub fn limit_holds(&self) {
        let histories = || self.0.iter().map(|store| store.history());
        if histories().map(|history| history.held_bytes()).sum::<usize>() > MAX_HELD_BYTES
            && let Some(largest) = histories().max_by_key(|history| history.held_bytes())
        {
            largest.revoke_oldest_hold();
        }
    }
}

/// Appends one group's changes to the batch, until they cost `budget` bytes or it must wait for another group.
fn read(store: &Store, index: usize, prefix: &str, budget: usize, ChangeBatch { changes, next }: &mut ChangeBatch) {
    let (heard, mut bytes) = (next.0[index], 0);
    for note in store.history().since(heard) {
        let waits = matches!(note.kind, HistoryEventKind::Arrived { from, through } if !has_heard(next, from, through));
        if waits || bytes >= budget {
            // Advance to just before this note: another group may be waiting for a revision between two notes.
            next.0[index] = note.revision - 1;
            return;
        }
        next.0[index] = note.revision;
        changes.extend(note.change(prefix).map(|change| (change, next.clone())));
        bytes += note.cost(prefix);
    }
    next.0[index] = heard.max(store.revision);
}

fn has_heard(cursor: &Cursor, group: u16, through: u64) -> bool {
    usize::from(group).checked_sub(1).and_then(|index| cursor.0.get(index)).is_none_or(|heard| *heard >= through)
}
