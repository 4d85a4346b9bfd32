//! How do a list and a watch span all groups?
//!
//! A prefix has keys in every group. One node has a replica of each, and these functions read them. The replicas lag
//! behind their logs by different amounts, so a list is no snapshot, and changes are ordered for each key only.
//!
//! A watcher's cursor holds one revision for each group. The target of a move notes in its history how far the source had
//! come. A watcher passes that note only after it has heard the source that far. So it hears each key's changes once and
//! in order, at any node.

use quorumscope_core::machine::kv::{
    Changes, Cursor, List, MAX_PAGE_KEYS, NoteKind, PAGE_BYTES, Page, RUN_BYTES, WatchError,
};

use super::{SLOTS, Slot, Store};

/// One node's replicas of the groups that hold one kind of keys: g1, g2 and so on, or the global or local group alone.
#[derive(Clone, Debug)]
pub struct Across<'a>(pub Vec<&'a Store>);

impl Across<'_> {
    /// One page of keys. `None`: a range is on its way between two of these replicas; ask again.
    #[must_use]
    pub fn list(&self, list: &List) -> Option<Page> {
        let mut ranges: Vec<_> = self.0.iter().flat_map(|store| store.served()).collect();
        ranges.sort_unstable_by_key(|range| range.start);
        let covered = ranges.iter().try_fold(Slot(0), |end, range| (range.start <= end).then_some(end.max(range.end)));
        if covered != Some(Slot(SLOTS)) {
            return None;
        }
        let most = list.limit.clamp(1, MAX_PAGE_KEYS) as usize + 1;
        let mut items: Vec<_> = self.0.iter().flat_map(|store| store.sorted(list).take(most)).collect();
        // A source that lags still serves what its target has. The later value counts.
        items.sort_unstable_by(|(a, first), (b, second)| a.cmp(b).then(second.revision.cmp(&first.revision)));
        items.dedup_by_key(|(key, _)| *key);
        Some(list.fill(items.into_iter(), PAGE_BYTES))
    }

    /// The cursor after all changes that these replicas have. `None`: a source lags behind its target, so that its older
    /// changes would follow the target's newer ones; ask again.
    #[must_use]
    pub fn cursor(&self) -> Option<Cursor> {
        let cursor = Cursor(self.0.iter().map(|store| store.revision).collect());
        let mut sources = self.0.iter().flat_map(|store| store.sources());
        sources.all(|(from, through)| has_heard(&cursor, *from, *through)).then_some(cursor)
    }

    /// The next changes of the keys with this prefix. Each group gets its turn. Ask again until the cursor stays.
    ///
    /// # Errors
    /// The cursor precedes a group's history, or is none of these groups.
    pub fn changes(&self, prefix: &str, after: &Cursor) -> Result<Changes, WatchError> {
        if after.0.len() != self.0.len() {
            return Err(WatchError::Foreign);
        }
        let oldest = |store: &&Store| store.history().map_or(store.revision, |history| history.oldest());
        let oldest = Cursor(self.0.iter().map(oldest).collect());
        if after.0.iter().zip(&oldest.0).any(|(heard, oldest)| heard < oldest) {
            return Err(WatchError::Gone { oldest });
        }
        let mut run = Changes { changes: Vec::new(), next: after.clone() };
        for (place, store) in self.0.iter().enumerate() {
            read(store, place, prefix, &mut run);
        }
        Ok(run)
    }
}

/// Adds one group's changes to a run, until its share is used or it must wait for another group.
fn read(store: &Store, place: usize, prefix: &str, Changes { changes, next }: &mut Changes) {
    let (heard, mut bytes) = (next.0[place], 0);
    for note in store.history().into_iter().flat_map(|history| history.since(heard)) {
        let waits = matches!(note.kind, NoteKind::Arrived { from, through } if !has_heard(next, from, through));
        if waits || bytes >= RUN_BYTES / next.0.len() {
            // A source's revision may lie between two notes, and another group may wait for it.
            next.0[place] = note.revision - 1;
            return;
        }
        next.0[place] = note.revision;
        changes.extend(note.change(prefix).map(|change| (change, next.clone())));
        bytes += note.cost(prefix);
    }
    next.0[place] = heard.max(store.revision);
}

fn has_heard(cursor: &Cursor, group: u16, through: u64) -> bool {
    usize::from(group).checked_sub(1).and_then(|place| cursor.0.get(place)).is_none_or(|heard| *heard >= through)
}
