//! Conditional writes, key expiry and the change history of a store.
//!
//! Each change gets the group's next revision. A move's target continues above the source's revision, so a key's
//! revisions increase across moves. Only the group that serves a key expires it: a frozen range must not change, so its
//! deadlines are transferred with it.

use core::hash::{Hash, Hasher};
use core::ops::Bound;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use quorumscope_core::internal::paged::PagedMap;
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::machine::kv::{
    Action, HISTORY_BYTES, History, HistoryEvent, HistoryEventKind, Item, ListRequest, RESTORE_REVISION_GAP,
    SAVED_HISTORY_BYTES, SavedHistory, Update,
};
use quorumscope_core::types::{TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

use super::{SlotKey, Store, entries_in, entry_bytes};
use crate::shard::{Chunk, Range, Settings, ShardResponse, Slot, Value, WriteResult};

/// The groups split the history budget of an unsharded store, but into at most this many shares, so that each history
/// can still hold several large values.
const MAX_HISTORY_SHARES: u16 = 8;

/// A store's history and deadlines, with their indexes.
#[derive(Clone, Debug, Default)]
pub(super) struct Recent {
    history: History,
    deadlines: PagedMap<SlotKey, WallTime>,
    /// For each group from which a range was received, that group's revision at the latest such move.
    sources: BTreeMap<u16, u64>,
    /// The deadlines of the served keys, earliest first.
    due: BTreeSet<(WallTime, SlotKey)>,
    /// An index in key order. Built lazily by the first list request.
    sorted: OnceLock<BTreeSet<(String, Slot)>>,
    /// The log time of the entry that is being applied.
    now: WallTime,
}

/// The part of [`Recent`] that a snapshot holds.
#[derive(Serialize, Deserialize)]
pub(in crate::shard) struct Trailer {
    history: SavedHistory,
    deadlines: Vec<(SlotKey, WallTime)>,
    sources: BTreeMap<u16, u64>,
}

/// The history is excluded, because replicas may retain different amounts of it.
impl Hash for Recent {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.deadlines, &self.sources).hash(state);
    }
}

impl Recent {
    pub(super) fn for_snapshot(&self, settings: &Settings) -> Self {
        let history = self.history.copy_newest(history_share(SAVED_HISTORY_BYTES, settings));
        Self { history, deadlines: self.deadlines.clone(), sources: self.sources.clone(), ..Self::default() }
    }
}

impl Store {
    /// The part of the store that is equal on all replicas.
    pub(in crate::shard) fn without_history(&self) -> impl Serialize {
        (self, &self.recent.deadlines, &self.recent.sources)
    }

    /// Returns the item for a key, whether or not the group serves its slot.
    pub fn item(&self, slot_key: &(Slot, String)) -> Option<Item> {
        let Value { bytes, revision } = self.keys.get(slot_key)?.clone();
        Some(Item { value: bytes, revision, expires: self.deadline(slot_key) })
    }

    /// After a restore, raises the revision above any that the old cluster may have issued, and clears the history.
    /// `highest` is the highest revision of any group in the backup. For `floor`, see
    /// [`snapshot_from_backup`](quorumscope_core::machine::kv::snapshot_from_backup).
    pub fn restart_revisions(&mut self, highest: u64, floor: u64) {
        self.revision = highest.max(self.revision).saturating_add(RESTORE_REVISION_GAP).max(floor);
        self.recent.history = History::starting_after(self.revision);
        self.recent.sources = BTreeMap::new();
    }

    /// Moves all deadlines back, for a restored cluster whose log time starts before its backup's.
    pub fn rewind_deadlines(&mut self, offset: TimeDelta) {
        for (slot_key, deadline) in self.recent.deadlines.clone().iter() {
            self.set_deadline(slot_key, Some(WallTime(deadline.0.saturating_sub(offset.0))));
        }
    }

    pub(in crate::shard) fn read(&self, key: String) -> ShardResponse {
        let slot = Slot::of_key(&key);
        if self.serves(slot) { ShardResponse::Item(self.item(&(slot, key))) } else { ShardResponse::NotHere }
    }

    /// Advances log time and deletes the keys that have expired.
    pub(in crate::shard) fn advance_time(&mut self, log_time: WallTime, settings: &Settings) {
        self.recent.now = log_time;
        self.recent.history.trim();
        while self.next_expiry().is_some_and(|deadline| deadline <= log_time)
            && let Some((_, slot_key)) = self.recent.due.pop_first()
        {
            self.remove(&slot_key, HistoryEventKind::Expired, settings);
        }
    }

    pub(in crate::shard) fn next_expiry(&self) -> Option<WallTime> {
        self.recent.due.first().map(|(deadline, _)| *deadline)
    }

    pub(in crate::shard) fn history(&self) -> &History {
        &self.recent.history
    }

    pub(in crate::shard) fn source_revisions(&self) -> &BTreeMap<u16, u64> {
        &self.recent.sources
    }

    /// Iterates in key order over the served keys that match the list's prefix, from its start position.
    pub(in crate::shard) fn items_in_key_order(&self, list: &ListRequest) -> impl Iterator<Item = (&str, Item)> {
        let index =
            self.recent.sorted.get_or_init(|| self.keys.keys().map(|(slot, key)| (key.clone(), *slot)).collect());
        let start = match list.start_bound() {
            Bound::Excluded(key) => Bound::Excluded((key.to_owned(), Slot(u32::MAX))),
            bound => bound.map(|key| (key.to_owned(), Slot(0))),
        };
        let keys = index.range((start, Bound::Unbounded)).take_while(|(key, _)| key.starts_with(&list.prefix));
        let served_keys = keys.filter(|(_, slot)| self.serves(*slot));
        served_keys.filter_map(|(key, slot)| Some((key.as_str(), self.item(&(*slot, key.clone()))?)))
    }

    pub(in crate::shard) fn snapshot_trailer(&self, settings: &Settings) -> Trailer {
        Trailer {
            history: self.history().save(history_share(SAVED_HISTORY_BYTES, settings), &|key| self.stored_bytes(key)),
            deadlines: self.recent.deadlines.iter().map(|(slot_key, deadline)| (slot_key.clone(), *deadline)).collect(),
            sources: self.recent.sources.clone(),
        }
    }

    pub(in crate::shard) fn apply_trailer(&mut self, trailer: Trailer) -> Result<(), InvalidSnapshot> {
        let Trailer { history, deadlines, sources } = trailer;
        let history = History::restore(history, &|key| self.stored_bytes(key))?;
        self.recent.history = history;
        self.recent.sources = sources;
        for (slot_key, deadline) in deadlines {
            self.set_deadline(&slot_key, Some(deadline));
        }
        Ok(())
    }

    /// The value that a snapshot holds for a key, whether or not the group serves its slot.
    fn stored_bytes(&self, key: &str) -> Option<&[u8]> {
        Some(&self.keys.get(&(Slot::of_key(key), key.to_owned()))?.bytes)
    }

    pub(super) fn deadline(&self, slot_key: &SlotKey) -> Option<WallTime> {
        self.recent.deadlines.get(slot_key).copied()
    }

    /// Imports a chunk's deadlines. After the last chunk, records the move in the history, so that watchers see the
    /// source's changes to the range before the target's.
    pub(super) fn import_deadlines(&mut self, chunk: &Chunk, settings: &Settings) {
        self.recent.sorted.take();
        for ((slot_key, _), deadline) in chunk.keys.iter().zip(&chunk.deadlines) {
            self.set_deadline(slot_key, *deadline);
        }
        if chunk.next.is_none() {
            self.revision = self.revision.max(chunk.revision) + 1;
            self.recent.sources.insert(chunk.source, chunk.revision);
            self.record_event(
                HistoryEventKind::Arrived { from: chunk.source, through: chunk.revision },
                "",
                &[],
                settings,
            );
        }
    }

    /// Atomically evaluates the update's condition and applies its action.
    pub(super) fn apply_update(&mut self, slot: Slot, update: Update, settings: &Settings) -> WriteResult {
        let Update { key, action, condition } = update;
        let slot_key = (slot, key);
        let old_value = self.keys.get(&slot_key);
        let current_revision = old_value.map(|value| value.revision);
        let old_bytes = old_value.map_or(0, |value| entry_bytes(&slot_key, value));
        if let Some(rejection) = action.rejection(&condition, current_revision) {
            return rejection;
        }

        match action {
            Action::Delete => self.remove(&slot_key, HistoryEventKind::Deleted, settings),
            Action::Set { ttl: Some(TimeDelta(0)), .. } | Action::Renew { ttl: TimeDelta(0) } => {
                self.remove(&slot_key, HistoryEventKind::Expired, settings);
            }
            Action::Renew { ttl } => {
                self.set_deadline(&slot_key, Some(self.recent.now + ttl));
                return WriteResult::Done { revision: current_revision.unwrap_or_default(), existed: true };
            }
            Action::Set { value, ttl } => {
                let value = Value { bytes: value, revision: self.revision + 1 };
                let new_bytes = entry_bytes(&slot_key, &value);
                if new_bytes > old_bytes && self.bytes - old_bytes + new_bytes > settings.group_bytes {
                    return WriteResult::Full;
                }

                self.revision = value.revision;
                self.bytes = self.bytes - old_bytes + new_bytes;
                let (_, key) = &slot_key;
                self.record_event(HistoryEventKind::Set, key, &value.bytes, settings);
                self.set_deadline(&slot_key, ttl.map(|ttl| self.recent.now + ttl));
                if current_revision.is_none()
                    && let Some(sorted) = self.recent.sorted.get_mut()
                {
                    sorted.insert((key.clone(), slot));
                }
                self.keys.insert(slot_key, value);
            }
        }
        WriteResult::Done { revision: self.revision, existed: current_revision.is_some() }
    }

    /// Updates the expiry queue after the group has started or stopped serving `range`.
    pub(super) fn update_expiry_queue(&mut self, range: Range) {
        let is_served = self.serves(range.start);
        let Recent { deadlines, due, .. } = &mut self.recent;
        for (slot_key, deadline) in entries_in(deadlines, range) {
            let expiry = (*deadline, slot_key.clone());
            if is_served {
                due.insert(expiry);
            } else {
                due.remove(&expiry);
            }
        }
    }

    /// Removes the deadlines of a dropped range and invalidates the key index.
    pub(super) fn remove_deadlines(&mut self, range: Range) {
        self.recent.sorted.take();
        let slot_keys: Vec<_> =
            entries_in(&self.recent.deadlines, range).map(|(slot_key, _)| slot_key.clone()).collect();
        for slot_key in &slot_keys {
            self.recent.deadlines.remove(slot_key);
        }
    }

    /// Deletes a key. Consumes a revision even if the key is absent, because the response reports one.
    fn remove(&mut self, slot_key: &SlotKey, kind: HistoryEventKind, settings: &Settings) {
        self.revision += 1;
        let Some(value) = self.keys.remove(slot_key) else { return };
        self.bytes = self.bytes.saturating_sub(entry_bytes(slot_key, &value));
        self.set_deadline(slot_key, None);
        let (slot, key) = slot_key;
        self.record_event(kind, key, &[], settings);
        if let Some(sorted) = self.recent.sorted.get_mut() {
            sorted.remove(&(key.clone(), *slot));
        }
    }

    fn set_deadline(&mut self, slot_key: &SlotKey, deadline: Option<WallTime>) {
        if let Some(old_deadline) = self.recent.deadlines.remove(slot_key) {
            self.recent.due.remove(&(old_deadline, slot_key.clone()));
        }
        let Some(deadline) = deadline else { return };
        self.recent.deadlines.insert(slot_key.clone(), deadline);
        let (slot, _) = slot_key;
        if self.serves(*slot) {
            self.recent.due.insert((deadline, slot_key.clone()));
        }
    }

    fn record_event(&mut self, kind: HistoryEventKind, key: &str, value: &[u8], settings: &Settings) {
        self.recent
            .history
            .push(HistoryEvent { revision: self.revision, kind, key, value }, history_share(HISTORY_BYTES, settings));
    }
}

fn history_share(bytes: usize, settings: &Settings) -> usize {
    bytes / usize::from(settings.shards.clamp(1, MAX_HISTORY_SHARES))
}
