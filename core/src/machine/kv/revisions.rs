//! Revision numbers for changes to the key-value store.
//!
//! The write in the entry at index `i` gets revision `origin + 2i`. Keys that expire just before that write get one
//! less. A key's revisions therefore increase even if it expires and is set again within one entry. A counter would not
//! work, because an edge skips the entries of other ranges but must evaluate conditions as the voters do. `origin` is 0
//! until the cluster is restored from a backup.
//!
//! Older releases had no revisions, and replicas load their snapshots at different indexes. Plain operations therefore
//! assign no revision until an entry raises [`FORMAT_KEY`] to [`REVISIONS_FORMAT`]. From that entry on, existing keys
//! have revision 1 and the store keeps a history. Until then, snapshots and digests match those of older releases.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    Action, Answer, HISTORY_BYTES, History, Item, KeyValue, List, Note, NoteKind, PAGE_BYTES, Page,
    SAVED_HISTORY_BYTES, SavedHistory, Stored, Update, Written,
};
use crate::machine::expiry::Due;
use crate::machine::session::Sessions;
use crate::machine::stream::{Sink, put};
use crate::machine::{InvalidSnapshot, read_state};
use crate::snapshot::Snapshot;
use crate::types::{Digest, LogIndex, TimeDelta, WallTime};

/// The key whose value is the cluster's disk format. Clients may not use keys that start with its first character.
pub const FORMAT_KEY: &str = "\0format";

/// The first format with revisions.
pub const REVISIONS_FORMAT: u8 = 3;

/// The minimum gap between a backup's revision and the revisions of the restored store, regardless of the clock.
pub const RESTORED_ABOVE: u64 = 1 << 33;

/// The end of a snapshot, after the keys. A store without revisions has none.
#[derive(Serialize, Deserialize)]
enum Trailer {
    First { origin: u64, revisions: Vec<u64>, history: Option<SavedHistory> },
}

/// Returns the digest and snapshot data for a new cluster that starts from `backup` at log index `index`.
///
/// The old cluster may have continued after the backup, and the backup may have been restored before. Revisions are
/// fencing tokens, so new ones must exceed all that those clusters issued. `floor` is the time of this restore in
/// microseconds and must be the same on all nodes. It is high enough because no cluster issues a million revisions per
/// second. Keys keep their revisions, and the history is dropped.
///
/// # Errors
/// Fails if the backup does not contain a key-value store.
pub fn restored(backup: &Snapshot, index: LogIndex, floor: u64) -> Result<(Digest, Bytes), InvalidSnapshot> {
    let mut state = Sessions::<KeyValue>::default();
    state.restore(&backup.data.load()?)?;
    state.forget_convictions();
    let store = state.machine_mut();
    let first = store.revision_at(backup.meta.index).saturating_add(RESTORED_ABOVE).max(floor);
    store.origin = first.saturating_sub(index.0.saturating_mul(2));
    let first = store.revision_at(index);
    if !store.has_revisions() {
        // The old cluster may have given revision 1 to a later value.
        store.entries.values_mut().for_each(|stored| stored.revision = first);
    }
    store.history = Some(History::after(first));
    Ok((state.snapshot_digest(), state.snapshot()))
}

impl KeyValue {
    /// Whether all keys have revisions, and the store keeps a history.
    #[must_use]
    pub fn has_revisions(&self) -> bool {
        self.history.is_some()
    }

    /// The revision of a write at this index.
    #[must_use]
    pub fn revision_at(&self, index: LogIndex) -> u64 {
        self.origin.saturating_add(index.0.saturating_mul(2))
    }

    /// The value under `key`, with its revision.
    #[must_use]
    pub fn item(&self, key: &str) -> Option<Item> {
        self.entries.get(key).map(|stored| self.item_of(stored))
    }

    /// One page of the clients' keys.
    #[must_use]
    pub fn list(&self, list: &List) -> Page {
        let keys = self.entries.iter_from::<str>(list.start()).filter(|(key, _)| !is_reserved(key));
        list.fill(keys.map(|(key, stored)| (key.as_str(), self.item_of(stored))), PAGE_BYTES)
    }

    /// Evaluates the condition and applies the change atomically.
    pub(super) fn update(&mut self, update: Update, log_time: WallTime) -> Answer {
        let current = self.entries.get(&update.key).map(|stored| self.revision_of(stored));
        if let Some(written) = update.action.refusal(&update.condition, current) {
            return Answer::Written { written, previous: None };
        }
        let (Update { key, action, .. }, by) = (update, self.index);
        let (due, mut revision) = (|ttl| Due { at: log_time + ttl, by }, self.revision_at(by));
        let previous = match action {
            Action::Delete => self.remove(&key, NoteKind::Deleted),
            Action::Set { ttl: Some(TimeDelta(0)), .. } | Action::Renew { ttl: TimeDelta(0) } => {
                self.remove(&key, NoteKind::Expired)
            }
            Action::Set { value, ttl } => self.put(key, Stored { value, expires: ttl.map(due), revision }),
            Action::Renew { ttl } => {
                if let Some(stored) = self.entries.get_mut(&key) {
                    self.expiry.cancel(stored.expires.replace(due(ttl)));
                    self.expiry.plan(stored.expires, &key);
                }
                revision = current.unwrap_or_default();
                None
            }
        };
        Answer::Written { written: Written::Done { revision, existed: current.is_some() }, previous }
    }

    /// Starts the history if this write raises the format to one with revisions. If the store is empty, a watcher has
    /// missed no surviving key, so the history starts at revision 0.
    pub(super) fn notice_format(&mut self, key: &str, level: &str) {
        if key == FORMAT_KEY && !self.has_revisions() && level.parse().is_ok_and(|level: u8| level >= REVISIONS_FORMAT)
        {
            let is_empty = self.entries.keys().all(|key| is_reserved(key));
            self.history = Some(History::after(if is_empty { 0 } else { self.revision_at(self.index) }));
        }
    }

    pub(super) fn note(&mut self, note: Note<'_>) {
        if let Some(history) = self.history.as_mut().filter(|_| !is_reserved(note.key)) {
            history.push(note, HISTORY_BYTES);
        }
    }

    /// Writes the keys, and then the trailer.
    pub(super) fn write(&self, out: Sink<'_>) {
        put(out, &self.entries);
        if !self.has_revisions() && self.entries.values().all(|stored| stored.revision == 0) {
            return;
        }
        let revisions = self.entries.values().map(|stored| stored.revision).collect();
        let history = self.history.as_ref().map(|history| history.save(SAVED_HISTORY_BYTES));
        put(out, &Trailer::First { origin: self.origin, revisions, history });
    }

    pub(super) fn read_trailer(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        if bytes.is_empty() {
            return Ok(());
        }
        let Trailer::First { origin, revisions, history } = read_state(bytes)?;
        // Reject non-canonical encodings.
        if revisions.len() != self.entries.len() || history.is_none() && revisions.iter().all(|it| *it == 0) {
            return Err(InvalidSnapshot);
        }
        self.entries.values_mut().zip(revisions).for_each(|(stored, revision)| stored.revision = revision);
        (self.origin, self.history) = (origin, history.map(History::from));
        Ok(())
    }

    fn revision_of(&self, stored: &Stored) -> u64 {
        stored.revision.max(self.has_revisions().into())
    }

    fn item_of(&self, stored: &Stored) -> Item {
        let expires = stored.expires.map(|due| due.at);
        Item { value: stored.value.clone(), revision: self.revision_of(stored), expires }
    }
}

fn is_reserved(key: &str) -> bool {
    key.starts_with('\0')
}
