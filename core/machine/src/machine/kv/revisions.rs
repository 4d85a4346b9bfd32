//! Revision numbers for changes to the key-value store.
//!
//! The write in the entry at index `i` gets revision `origin + 2i`. Keys that expire just before that write get one
//! less. A key's revisions therefore increase even if it expires and is set again within one entry. A counter would not
//! work, because an edge skips the entries of other ranges but must evaluate conditions as the voters do. `origin` is 0
//! until the cluster is restored from a backup.

use bytes::Bytes;
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{Digest, LogIndex, TimeDelta, WallTime};

use super::{
    Action, CommandResult, HISTORY_BYTES, History, HistoryEvent, HistoryEventKind, Item, KeyValue, ListRequest,
    PAGE_BYTES, Page, SAVED_HISTORY_BYTES, SavedHistory, StoredValue, Update, WriteResult,
};
use crate::machine::InvalidSnapshot;
use crate::machine::expiry::ExpiryTime;
use crate::machine::session::Sessions;
use crate::machine::stream::{Sink, put};
use crate::paged::PagedMap;

/// The keys, the origin and the history in a snapshot.
type SavedState = (PagedMap<String, StoredValue>, u64, Option<SavedHistory>);

/// Each entry has one revision for its write, and one for the keys that expire before it.
const REVISIONS_PER_ENTRY: u64 = 2;

/// The minimum gap between a backup's revision and the revisions of the restored store, regardless of the clock.
pub const RESTORE_REVISION_GAP: u64 = 1 << 33;

/// Returns the digest and snapshot data for a new cluster that starts from `backup` at log index `index`.
///
/// The old cluster may have continued after the backup, and the backup may have been restored before. Revisions are
/// fencing tokens, so new ones must exceed all that those clusters issued. `revision_floor` is the time of this restore
/// in microseconds and must be the same on all nodes. It is high enough because no cluster issues a million revisions
/// per second. Keys keep their revisions, and the history is dropped.
///
/// The new cluster's log time starts `rewind` before the backup's. Keys and sessions keep their remaining lifetimes.
///
/// # Errors
/// Fails if the backup does not contain a key-value store.
pub fn snapshot_from_backup(
    backup: &Snapshot,
    index: LogIndex,
    revision_floor: u64,
    rewind: TimeDelta,
) -> Result<(Digest, Bytes), InvalidSnapshot> {
    let mut state = Sessions::<KeyValue>::default();
    state.restore(&backup.data.load()?)?;
    state.clear_convictions();
    state.rewind_sessions(rewind);
    let store = state.machine_mut();

    // The expiry queue is not part of a snapshot, so it needs no update.
    for stored in store.entries.values_mut() {
        if let Some(expires) = &mut stored.expires {
            expires.log_time = WallTime(expires.log_time.0.saturating_sub(rewind.0));
        }
    }

    let first_revision = store.revision_at(backup.meta.index).saturating_add(RESTORE_REVISION_GAP).max(revision_floor);
    store.origin = first_revision.saturating_sub(index.0.saturating_mul(REVISIONS_PER_ENTRY));
    store.history = Some(History::starting_after(store.revision_at(index)));
    Ok((state.snapshot_digest(), state.snapshot()))
}

impl KeyValue {
    /// The revision of a write at this index.
    #[must_use]
    pub fn revision_at(&self, index: LogIndex) -> u64 {
        self.origin.saturating_add(index.0.saturating_mul(REVISIONS_PER_ENTRY))
    }

    /// The value under `key`, with its revision.
    #[must_use]
    pub fn item(&self, key: &str) -> Option<Item> {
        self.entries.get(key).map(StoredValue::item)
    }

    /// One page of the clients' keys. Keys that start with NUL are reserved and never listed.
    #[must_use]
    pub fn list(&self, request: &ListRequest) -> Page {
        let keys = self.entries.iter_from::<str>(request.start_bound()).filter(|(key, _)| !key.starts_with('\0'));
        request.fill_page(keys.map(|(key, stored)| (key.as_str(), stored.item())), PAGE_BYTES)
    }

    /// Evaluates the condition and applies the change atomically.
    pub(super) fn apply_update(&mut self, update: Update, log_time: WallTime) -> CommandResult {
        let current_revision = self.entries.get(&update.key).map(|stored| stored.revision);
        if let Some(written) = update.action.rejection(&update.condition, current_revision) {
            return CommandResult::Written { written, previous: None };
        }

        let Update { key, action, .. } = update;
        let index = self.index;
        let expiry_after = |ttl| ExpiryTime { log_time: log_time + ttl, set_by: index };
        let mut revision = self.revision_at(index);
        let previous = match action {
            Action::Delete => self.remove(&key, HistoryEventKind::Deleted),
            Action::Set { ttl: Some(TimeDelta(0)), .. } | Action::Renew { ttl: TimeDelta(0) } => {
                self.remove(&key, HistoryEventKind::Expired)
            }
            Action::Set { value, ttl } => {
                self.store_value(key, StoredValue { value, expires: ttl.map(expiry_after), revision })
            }
            Action::Renew { ttl } => {
                if let Some(stored) = self.entries.get_mut(&key) {
                    self.expiry.cancel(stored.expires);
                    stored.expires = Some(expiry_after(ttl));
                    self.expiry.schedule(stored.expires, &key);
                    super::tree::update_item(&mut self.tree, &key, Some(stored));
                }
                revision = current_revision.unwrap_or_default();
                None
            }
        };
        CommandResult::Written {
            written: WriteResult::Done { revision, existed: current_revision.is_some() },
            previous,
        }
    }

    pub(super) fn record_event(&mut self, event: HistoryEvent<'_>) {
        if let Some(history) = &mut self.history {
            history.push(event, HISTORY_BYTES);
        }
    }

    /// Writes the snapshot: the keys, the origin and the newest part of the history.
    pub(super) fn write_state(&self, out: Sink<'_>) {
        let history = self.history.as_ref().map(|history| history.save(SAVED_HISTORY_BYTES, &|key| self.value(key)));
        put(out, &(&self.entries, self.origin, history));
    }

    /// The store that wrote this state with [`Self::write_state`].
    pub(super) fn from_saved((entries, origin, history): SavedState) -> Result<Self, InvalidSnapshot> {
        let mut store = Self { origin, ..Self::from_entries(entries) };
        if let Some(saved) = history {
            let history = History::restore(saved, &|key| store.value(key))?;
            store.history = Some(history);
        }
        Ok(store)
    }

    fn value(&self, key: &str) -> Option<&[u8]> {
        Some(&self.entries.get(key)?.value)
    }
}

impl StoredValue {
    fn item(&self) -> Item {
        Item {
            value: self.value.clone(),
            revision: self.revision,
            expires: self.expires.map(|expires| expires.log_time),
        }
    }
}
