//! Watches on key prefixes.
//!
//! A watcher sees changes, not requests: rejected writes and retries change nothing and produce no event. A watcher
//! polls for the changes after its [`Cursor`]. A cursor is valid on every replica. Between two polls, a
//! [`HistoryHold`] keeps the watcher's unread changes in the local history.

use core::fmt;
use core::str::FromStr;

use bytes::Bytes;

use super::{HistoryHold, KeyValue};

/// The approximate size limit of a batch of changes, in bytes. It also bounds the work of one call.
pub const BATCH_BYTES: usize = 1 << 20;

/// A cursor has at most one component per shard.
const MAX_CURSOR_PARTS: usize = 64;

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyChange {
    /// The change's revision, which exceeds those of all earlier changes to the key.
    pub revision: u64,
    /// The key.
    pub key: String,
    /// The kind of change.
    pub kind: ChangeKind,
}

/// The kind of change to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The key was set to this value.
    Set(Bytes),
    /// A client deleted the key.
    Deleted,
    /// The key's TTL expired.
    Expired,
}

/// A watcher's position, written as dot-separated numbers.
///
/// In the unsharded store, `12` is the position after revision 12. Keys that expire together share a revision, and
/// `13.2` is the position after the second change of revision 13. A sharded store uses one number per group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor(pub Vec<u64>);

/// A batch of changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeBatch {
    /// Each change with the cursor that resumes after it.
    pub changes: Vec<(KeyChange, Cursor)>,
    /// The cursor after the batch. It also skips changes to keys outside the watched prefix.
    pub next: Cursor,
}

/// The reason why a watch cannot continue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WatchError {
    /// Some changes after the cursor have been discarded from the history.
    #[error("history up to {oldest} has been compacted; list the keys and watch from the returned cursor")]
    Gone {
        /// The oldest valid cursor.
        oldest: Cursor,
    },
    /// The cursor is malformed, or belongs to other groups.
    #[error("invalid cursor for these keys; use one returned by a list or a watch")]
    Foreign,
}

impl Cursor {
    /// The position after `revision` in the unsharded store.
    #[must_use]
    pub fn after(revision: u64) -> Self {
        Self(vec![revision])
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, part) in self.0.iter().enumerate() {
            if index > 0 {
                f.write_str(".")?;
            }
            write!(f, "{part}")?;
        }
        Ok(())
    }
}

impl FromStr for Cursor {
    type Err = WatchError;

    fn from_str(text: &str) -> Result<Self, WatchError> {
        let mut parts: Vec<u64> = Vec::new();
        for part in text.splitn(MAX_CURSOR_PARTS, '.') {
            // `parse` would accept a plus sign.
            if part.starts_with('+') {
                return Err(WatchError::Foreign);
            }
            parts.push(part.parse().map_err(|_| WatchError::Foreign)?);
        }
        Ok(Self(parts))
    }
}

impl KeyValue {
    /// Keeps the changes after `cursor` in this replica's history, as [`History::hold`](super::History::hold) does.
    #[must_use]
    pub fn hold(&self, cursor: &Cursor) -> HistoryHold {
        let complete_revision = match cursor.0[..] {
            [revision] => revision,
            [revision, _] => revision.saturating_sub(1),
            _ => return HistoryHold::default(),
        };
        self.history.as_ref().map(|history| history.hold(complete_revision)).unwrap_or_default()
    }

    /// Returns the next batch of changes to keys with this prefix. `applied_revision` is the revision of the last
    /// applied entry. A cursor beyond `applied_revision` is returned unchanged, because this replica may be lagging.
    ///
    /// # Errors
    /// Fails if the cursor precedes the retained history or is not valid for this store.
    pub fn changes(&self, prefix: &str, start: &Cursor, applied_revision: u64) -> Result<ChangeBatch, WatchError> {
        // The watcher has all changes up to `complete_revision`, and `delivered_count` changes of the next revision.
        let (complete_revision, delivered_count) = match start.0[..] {
            [revision] => (revision, 0),
            [revision @ 1..=u64::MAX, count] => (revision - 1, count),
            _ => return Err(WatchError::Foreign),
        };
        let mut batch = ChangeBatch { changes: Vec::new(), next: start.clone() };
        let Some(history) = &self.history else { return Ok(batch) };
        if complete_revision < history.oldest_revision() {
            return Err(WatchError::Gone { oldest: Cursor::after(history.oldest_revision()) });
        }

        let mut events = history.events_after(complete_revision).peekable();
        let mut earlier_in_revision = 0;
        let mut batch_bytes = 0;
        while let Some(event) = events.next() {
            let ends_revision = events.peek().is_none_or(|next_event| next_event.revision != event.revision);
            let ordinal = earlier_in_revision + 1;
            earlier_in_revision = if ends_revision { 0 } else { ordinal };
            let is_delivered = event.revision - 1 == complete_revision && ordinal <= delivered_count;
            if is_delivered {
                continue;
            }

            let cursor_after_event =
                || if ends_revision { Cursor::after(event.revision) } else { Cursor(vec![event.revision, ordinal]) };
            if let Some(change) = event.change_for_prefix(prefix) {
                batch.changes.push((change, cursor_after_event()));
            }
            batch_bytes += event.batch_bytes(prefix);
            if batch_bytes >= BATCH_BYTES {
                batch.next = cursor_after_event();
                return Ok(batch);
            }
        }

        if applied_revision > complete_revision {
            batch.next = Cursor::after(applied_revision);
        }
        Ok(batch)
    }
}
