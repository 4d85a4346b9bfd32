//! A key-value state machine.
//!
//! The store supports set, get and delete. A get either goes through the log like a set, or bypasses it as a read. A
//! value may have a TTL, which is measured in log time only: with local clocks, one replica could expire a key that
//! another still serves.
//!
//! `update` adds conditions, `revisions` numbers the changes, `page` lists keys, and `watch` reads the `history`.
//! `tree` maps the store to a Byzantine replica's state tree.
//!
//! A watcher has no queue. It reads the bounded history with a cursor, and a `hold` keeps its unread changes. The
//! shards' state machine uses the same types.

use bytes::Bytes;
use quorumscope_base::entry::Tags;
use quorumscope_base::snapshot::SnapshotReader;
use quorumscope_base::tree::StateTree;
use quorumscope_base::types::{Digest, LogIndex, TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

use crate::machine::expiry::{ExpiryQueue, ExpiryTime};
use crate::machine::stream::{Sink, collect_bytes, count_bytes, put};
use crate::machine::{CommandRejection, InvalidSnapshot, RawStateMachine, decode_state, encode, range_of};
use crate::paged::PagedMap;

mod history;
mod hold;
mod page;
mod revisions;
mod text;
mod tree;
mod update;
mod watch;

pub use history::{HISTORY_BYTES, History, HistoryEvent, HistoryEventKind, SAVED_HISTORY_BYTES, SavedHistory};
pub use hold::{HistoryHold, MAX_HELD_BYTES};
pub use page::{ListRequest, MAX_PAGE_KEYS, PAGE_BYTES, Page};
pub use revisions::{RESTORE_REVISION_GAP, snapshot_from_backup};
pub use update::{Action, Condition, Item, MAX_REVISIONS, Revisions, Update, WriteResult};
pub use watch::{BATCH_BYTES, ChangeBatch, ChangeKind, Cursor, KeyChange, WatchError};

/// An operation on the key-value store.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Operation {
    /// Stores `value` under `key` and returns the previous value.
    Set {
        /// The key to set.
        key: String,
        /// The new value.
        value: String,
    },
    /// Returns the value of `key`.
    Get {
        /// The key to read.
        key: String,
    },
    /// Removes `key` and returns the previous value.
    Delete {
        /// The key to remove.
        key: String,
    },
    /// Stores `value` under `key` with a TTL and returns the previous value.
    SetFor {
        /// The key to set.
        key: String,
        /// The new value.
        value: String,
        /// The time to live, measured from the entry's log time.
        ttl: TimeDelta,
    },
    /// Changes a key if a condition holds. Returns [`CommandResult::Written`].
    Update(Box<Update>),
    /// Returns the value of `key` with its revision.
    Read {
        /// The key to read.
        key: String,
    },
}

/// The positions of [`Operation::Get`] and [`Operation::Read`] in their enum, which start their encoding.
const GET_VARIANT: u32 = 1;
const READ_VARIANT: u32 = 5;

/// The result of a command. Shared by all state machines; the key-value store never returns `Rejected`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CommandResult {
    /// The current value for a get, or the previous value for a set or delete.
    Value(Option<String>),
    /// The command could not be decoded. Nothing changed.
    Malformed,
    /// The command is invalid in the current state and was rejected.
    Rejected(CommandRejection),
    /// The result of an update.
    Written {
        /// The outcome of the update.
        written: WriteResult,
        /// The value that was replaced or deleted. `None` for the retry of a one-off write.
        previous: Option<Bytes>,
    },
    /// The result of a read.
    Item(Option<Item>),
}

/// A value with its expiry time and revision.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct StoredValue {
    value: Bytes,
    expires: Option<ExpiryTime>,
    revision: u64,
}

/// The key-value store.
#[derive(Clone, Debug)]
pub struct KeyValue {
    entries: PagedMap<String, StoredValue>,
    expiry: ExpiryQueue,
    /// The revision of index 0.
    origin: u64,
    /// `None` if the store was created [without a history](Self::without_history).
    history: Option<History>,
    /// The index of the entry being applied. Not part of the replicated state.
    index: LogIndex,
    /// A second index of `entries`, which every change must update. `None` until the first checkpoint.
    tree: Option<StateTree>,
}

impl Operation {
    /// Encodes the operation for a log entry.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_allocvec(self).expect("strings always encode").into()
    }

    /// Decodes an operation. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    /// The key that the operation accesses.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Set { key, .. } | Self::Get { key } | Self::Delete { key } | Self::SetFor { key, .. } => key,
            Self::Read { key } => key,
            Self::Update(update) => &update.key,
        }
    }

    /// The value that the operation stores, if any.
    #[must_use]
    pub fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Set { value, .. } | Self::SetFor { value, .. } => Some(value.as_bytes()),
            Self::Update(update) => match &update.action {
                Action::Set { value, .. } => Some(value),
                Action::Delete | Action::Renew { .. } => None,
            },
            Self::Get { .. } | Self::Delete { .. } | Self::Read { .. } => None,
        }
    }

    /// Whether the operation stores a value. A node with a full disk rejects such operations.
    #[must_use]
    pub fn adds_data(&self) -> bool {
        self.value().is_some()
    }

    /// A short label for a log view: `x=1`, `x?`, `x✕`.
    #[must_use]
    pub fn label(&self) -> String {
        match self {
            Self::Set { key, value } | Self::SetFor { key, value, .. } => format!("{key}={value}"),
            Self::Get { key } | Self::Read { key } => format!("{key}?"),
            Self::Delete { key } => format!("{key}✕"),
            Self::Update(update) => match &update.action {
                Action::Set { value, .. } => format!("{}={}", update.key, String::from_utf8_lossy(value)),
                Action::Delete => format!("{}✕", update.key),
                Action::Renew { .. } => format!("{}+", update.key),
            },
        }
    }
}

impl From<Update> for Operation {
    fn from(update: Update) -> Self {
        Self::Update(Box::new(update))
    }
}

impl core::fmt::Display for Operation {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Set { key, value } => write!(f, "set {key} = {value}"),
            Self::Get { key } => write!(f, "get {key}"),
            Self::Delete { key } => write!(f, "delete {key}"),
            Self::SetFor { key, value, ttl } => write!(f, "set {key} = {value} for {} ms", ttl.0 / 1_000),
            Self::Update(update) => update.fmt(f),
            Self::Read { key } => write!(f, "read {key}"),
        }
    }
}

impl CommandResult {
    /// Encodes the result.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        // Estimates of the bytes that the variant, the lengths and the numbers take.
        const VALUE_OVERHEAD: usize = 3;
        const WRITTEN_OVERHEAD: usize = 16;
        const ITEM_OVERHEAD: usize = 24;
        const EMPTY_RESULT_BYTES: usize = 2;

        let expected_bytes = match self {
            Self::Value(Some(value)) => VALUE_OVERHEAD + value.len(),
            Self::Written { previous, .. } => WRITTEN_OVERHEAD + previous.as_ref().map_or(0, Bytes::len),
            Self::Item(Some(item)) => ITEM_OVERHEAD + item.value.len(),
            Self::Value(None) | Self::Item(None) | Self::Malformed | Self::Rejected(_) => EMPTY_RESULT_BYTES,
        };
        encode(self, expected_bytes)
    }

    /// Removes the replaced value from an encoded [`Self::Written`]. Returns any other result unchanged.
    #[must_use]
    pub fn without_previous(result: &Bytes) -> Bytes {
        let Some(Self::Written { written, .. }) = Self::decode(result) else { return result.clone() };
        Self::Written { written, previous: None }.encode()
    }

    /// Builds the result of a plain operation, replacing invalid UTF-8.
    fn from_plain_value(value: Option<Bytes>) -> Self {
        Self::Value(value.map(|value| String::from_utf8_lossy(&value).into_owned()))
    }

    /// Like [`Self::decode`], but the value of a [`Self::Item`] shares the memory of `bytes`.
    #[must_use]
    pub fn decode_shared(bytes: &Bytes) -> Option<Self> {
        const ITEM_VARIANT: u8 = 4;
        if let Some((&ITEM_VARIANT, encoded_fields)) = bytes.split_first() {
            let fields: Option<(&[u8], _, _)> = postcard::from_bytes(encoded_fields).ok()?;
            let item =
                fields.map(|(value, revision, expires)| Item { value: bytes.slice_ref(value), revision, expires });
            return Some(Self::Item(item));
        }
        Self::decode(bytes)
    }

    /// Decodes a result. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

/// The largest state whose digest counts as cheap. A digest reads the whole state.
const MAX_DIGESTED_BYTES: usize = 4 << 20;

/// The size that each entry counts for in addition to its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 64;

impl Default for KeyValue {
    fn default() -> Self {
        Self { history: Some(History::default()), ..Self::without_history() }
    }
}

impl KeyValue {
    /// Creates an empty store that keeps no history, so watchers see no changes. The simulator has no watchers and
    /// copies its stores often.
    #[must_use]
    pub fn without_history() -> Self {
        Self::from_entries(PagedMap::default())
    }

    /// Returns the value of `key`, if it exists and is valid UTF-8.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        str::from_utf8(&self.entries.get(key)?.value).ok()
    }

    /// Iterates over the entries in key order, skipping values that are not valid UTF-8.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.entries.iter().filter_map(|(key, stored)| Some((key.as_str(), str::from_utf8(&stored.value).ok()?)))
    }

    fn set(&mut self, key: String, value: String, expires: Option<ExpiryTime>) -> Option<Bytes> {
        let revision = self.revision_at(self.index);
        self.store_value(key, StoredValue { value: value.into(), expires, revision })
    }

    /// Stores a value, and updates the history, the tree and the expiry queue. Returns the previous value.
    fn store_value(&mut self, key: String, new_value: StoredValue) -> Option<Bytes> {
        self.record_event(HistoryEvent {
            revision: new_value.revision,
            kind: HistoryEventKind::Set,
            key: &key,
            value: &new_value.value,
        });
        tree::update_item(&mut self.tree, &key, Some(&new_value));

        match self.entries.get_mut(&key) {
            Some(stored) => {
                let old_value = core::mem::replace(stored, new_value);
                self.expiry.cancel(old_value.expires);
                self.expiry.schedule(stored.expires, &key);
                Some(old_value.value)
            }
            None => {
                self.expiry.schedule(new_value.expires, &key);
                self.entries.insert(key, new_value);
                None
            }
        }
    }

    fn remove(&mut self, key: &str, kind: HistoryEventKind) -> Option<Bytes> {
        let stored = self.entries.remove(key)?;
        tree::update_item(&mut self.tree, key, None);
        self.expiry.cancel(stored.expires);
        self.record_event(HistoryEvent { revision: self.revision_at(self.index), kind, key, value: &[] });
        Some(stored.value)
    }

    fn from_entries(entries: PagedMap<String, StoredValue>) -> Self {
        let expiry = ExpiryQueue::from_names(entries.iter().map(|(key, stored)| (key, stored.expires)));
        Self { entries, expiry, origin: 0, history: None, index: LogIndex::ZERO, tree: None }
    }

    fn evaluate_read(&self, operation: &Operation) -> CommandResult {
        match operation {
            Operation::Get { key } => {
                CommandResult::from_plain_value(self.entries.get(key).map(|stored| stored.value.clone()))
            }
            Operation::Read { key } => CommandResult::Item(self.item(key)),
            Operation::Set { .. } | Operation::SetFor { .. } | Operation::Delete { .. } | Operation::Update(_) => {
                CommandResult::Malformed
            }
        }
    }
}

/// Ignores the history, as the digest does, because replicas retain different amounts of it.
impl PartialEq for KeyValue {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries && self.expiry == other.expiry && self.origin == other.origin
    }
}

impl Eq for KeyValue {}

impl RawStateMachine for KeyValue {
    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        self.begin_entry(index);
        self.advance(log_time);
        let result = match Operation::decode(command) {
            Some(Operation::Set { key, value }) => CommandResult::from_plain_value(self.set(key, value, None)),
            Some(Operation::Delete { key }) => {
                CommandResult::from_plain_value(self.remove(&key, HistoryEventKind::Deleted))
            }
            // A TTL of zero expires the key immediately.
            Some(Operation::SetFor { key, ttl: TimeDelta(0), .. }) => {
                CommandResult::from_plain_value(self.remove(&key, HistoryEventKind::Expired))
            }
            Some(Operation::SetFor { key, value, ttl }) => {
                let expires = ExpiryTime { log_time: log_time + ttl, set_by: index };
                CommandResult::from_plain_value(self.set(key, value, Some(expires)))
            }
            Some(Operation::Update(update)) => self.apply_update(*update, log_time),
            Some(read @ (Operation::Get { .. } | Operation::Read { .. })) => self.evaluate_read(&read),
            None => CommandResult::Malformed,
        };
        result.encode()
    }

    fn digest(&self) -> Digest {
        Digest::of(&(&self.entries, self.origin))
    }

    fn snapshot(&self) -> Bytes {
        collect_bytes(&|out| self.write_state(out)).into()
    }

    fn write_snapshot(&self, out: Sink<'_>) {
        put(out, &count_bytes(&|out| self.write_state(out)));
        self.write_state(out);
    }

    fn freeze(&self) -> Option<Self> {
        let history = self.history.as_ref().map(|history| history.copy_newest(SAVED_HISTORY_BYTES));
        Some(Self { entries: self.entries.clone(), expiry: ExpiryQueue::default(), history, tree: None, ..*self })
    }

    fn tree(&mut self) -> Option<&mut StateTree> {
        self.current_tree()
    }

    fn restore_tree(&mut self, tree: &StateTree) -> Result<(), InvalidSnapshot> {
        *self = Self::from_tree(tree)?;
        Ok(())
    }

    /// A Byzantine replica rebuilds an earlier state to sign a backup.
    fn allows_replay(&self) -> bool {
        true
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        *self = Self::from_saved(decode_state(bytes)?)?;
        Ok(())
    }

    fn restore_from(&mut self, reader: &mut SnapshotReader) -> Result<(), InvalidSnapshot> {
        *self = Self::from_saved(reader.take_prefixed()?)?;
        Ok(())
    }

    fn has_cheap_digest(&self) -> bool {
        let mut bytes = 0;
        for (key, stored) in self.entries.iter() {
            bytes += key.len() + stored.value.len() + ENTRY_OVERHEAD_BYTES;
            if bytes > MAX_DIGESTED_BYTES {
                return false;
            }
        }
        true
    }

    fn release(&mut self) {
        *self = Self::without_history();
    }

    fn begin_entry(&mut self, index: LogIndex) {
        self.index = index;
        if let Some(history) = &mut self.history {
            history.trim();
        }
    }

    fn advance(&mut self, log_time: WallTime) {
        while let Some(key) = self.expiry.pop_expired(log_time) {
            self.entries.remove(&key);
            tree::update_item(&mut self.tree, &key, None);
            let revision = self.revision_at(self.index).saturating_sub(1);
            self.record_event(HistoryEvent { revision, kind: HistoryEventKind::Expired, key: &key, value: &[] });
        }
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.expiry.next_time()
    }

    fn query(&self, command: &[u8]) -> Bytes {
        let result = match Operation::decode(command) {
            Some(operation) => self.evaluate_read(&operation),
            None => CommandResult::Malformed,
        };
        result.encode()
    }

    /// Decodes only the variant, so that a write's value is not copied.
    fn is_read_only(command: &[u8]) -> bool {
        matches!(postcard::from_bytes(command), Ok(GET_VARIANT | READ_VARIANT))
    }

    fn retry_outcome(&self, result: &Bytes) -> Bytes {
        CommandResult::without_previous(result)
    }

    fn lookup(&self, name: &str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }

    fn ranges(command: &[u8]) -> Tags {
        let Some(operation) = Operation::decode(command) else { return Tags::new() };
        Tags::from_iter([range_of(operation.key())])
    }

    /// The projection starts with an empty history.
    fn project(&self, ranges: &[u64]) -> Self {
        let mut entries = PagedMap::default();
        for (key, stored) in self.entries.iter() {
            if ranges.contains(&range_of(key)) {
                entries.push(key.clone(), stored.clone());
            }
        }
        let history = self.history.as_ref().map(|history| History::starting_after(history.last_revision()));
        Self { origin: self.origin, history, ..Self::from_entries(entries) }
    }
}

#[cfg(test)]
mod revision_tests;

#[cfg(test)]
mod snapshot_tests;

#[cfg(test)]
mod tests;
