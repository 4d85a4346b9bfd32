//! A key-value state machine.
//!
//! The store supports set, get and delete. A get either goes through the log like a set, or bypasses it as a read. A
//! value may have a TTL, which is measured in log time only: with local clocks, one replica could expire a key that
//! another still serves.
//!
//! `update` adds conditions, `revisions` numbers the changes, `page` lists keys, and `watch` reads the `history`.

use std::hash::{Hash, Hasher};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::entry::Tags;
use crate::machine::expiry::{ExpiryQueue, ExpiryTime};
use crate::machine::stream::{Sink, collect, length_of, put};
use crate::machine::{CommandRejection, InvalidSnapshot, StateMachine, encode, range_of, read_state};
use crate::paged::PagedMap;
use crate::types::{Digest, LogIndex, TimeDelta, WallTime};

mod history;
mod page;
mod revisions;
mod text;
mod update;
mod watch;

pub use history::{HISTORY_BYTES, History, HistoryEvent, HistoryEventKind, SAVED_HISTORY_BYTES, SavedHistory};
pub use page::{ListRequest, MAX_PAGE_KEYS, PAGE_BYTES, Page};
pub use revisions::{RESTORE_REVISION_GAP, restored};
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

/// The result of a command. Shared by all state machines; the key-value store never returns `Refused`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CommandResult {
    /// The current value for a get, or the previous value for a set or delete.
    Value(Option<String>),
    /// The command could not be decoded. Nothing changed.
    Malformed,
    /// The command is invalid in the current state and was rejected.
    Refused(CommandRejection),
    /// The result of an update.
    Written {
        /// The outcome of the update.
        written: WriteResult,
        /// The value that was replaced or deleted.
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

    /// Whether the operation stores a value. A node with a full disk rejects such operations.
    #[must_use]
    pub fn adds_data(&self) -> bool {
        match self {
            Self::Set { .. } | Self::SetFor { .. } => true,
            Self::Update(update) => matches!(update.action, Action::Set { .. }),
            Self::Get { .. } | Self::Delete { .. } | Self::Read { .. } => false,
        }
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
        let bytes = match self {
            Self::Value(Some(value)) => 3 + value.len(),
            Self::Written { previous, .. } => 16 + previous.as_ref().map_or(0, Bytes::len),
            Self::Item(Some(item)) => 24 + item.value.len(),
            Self::Value(None) | Self::Item(None) | Self::Malformed | Self::Refused(_) => 2,
        };
        encode(self, bytes)
    }

    /// Builds the result of a plain operation, replacing invalid UTF-8.
    fn text(value: Option<Bytes>) -> Self {
        Self::Value(value.map(|value| String::from_utf8_lossy(&value).into_owned()))
    }

    /// Decodes a result. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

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
        Self::of(PagedMap::default())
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
        self.put(key, StoredValue { value: value.into(), expires, revision })
    }

    fn put(&mut self, key: String, new: StoredValue) -> Option<Bytes> {
        self.record_event(HistoryEvent {
            revision: new.revision,
            kind: HistoryEventKind::Set,
            key: &key,
            value: &new.value,
        });
        match self.entries.get_mut(&key) {
            Some(stored) => {
                let before = core::mem::replace(stored, new);
                self.expiry.cancel(before.expires);
                self.expiry.schedule(stored.expires, &key);
                Some(before.value)
            }
            None => {
                self.expiry.schedule(new.expires, &key);
                self.entries.insert(key, new);
                None
            }
        }
    }

    fn remove(&mut self, key: &str, kind: HistoryEventKind) -> Option<Bytes> {
        let stored = self.entries.remove(key)?;
        self.expiry.cancel(stored.expires);
        self.record_event(HistoryEvent { revision: self.revision_at(self.index), kind, key, value: &[] });
        Some(stored.value)
    }

    fn of(entries: PagedMap<String, StoredValue>) -> Self {
        let expiry = ExpiryQueue::of(entries.iter().map(|(key, stored)| (key, stored.expires)));
        Self { entries, expiry, origin: 0, history: None, index: LogIndex::ZERO }
    }

    fn read(&self, operation: &Operation) -> CommandResult {
        match operation {
            Operation::Get { key } => CommandResult::text(self.entries.get(key).map(|stored| stored.value.clone())),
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
        (&self.entries, &self.expiry, self.origin) == (&other.entries, &other.expiry, other.origin)
    }
}

impl Eq for KeyValue {}

impl StateMachine for KeyValue {
    fn apply(&mut self, index: LogIndex, log_time: WallTime, command: &[u8]) -> Bytes {
        self.begin_entry(index);
        self.advance(log_time);
        let response = match Operation::decode(command) {
            Some(Operation::Set { key, value }) => CommandResult::text(self.set(key, value, None)),
            Some(Operation::Delete { key }) => CommandResult::text(self.remove(&key, HistoryEventKind::Deleted)),
            // A TTL of zero expires the key immediately.
            Some(Operation::SetFor { key, ttl: TimeDelta(0), .. }) => {
                CommandResult::text(self.remove(&key, HistoryEventKind::Expired))
            }
            Some(Operation::SetFor { key, value, ttl }) => {
                CommandResult::text(self.set(key, value, Some(ExpiryTime { at: log_time + ttl, by: index })))
            }
            Some(Operation::Update(update)) => self.update(*update, log_time),
            Some(read @ (Operation::Get { .. } | Operation::Read { .. })) => self.read(&read),
            None => CommandResult::Malformed,
        };
        response.encode()
    }

    fn digest(&self) -> Digest {
        let mut chain = crate::digest::DigestChain::new();
        (&self.entries, self.origin).hash(&mut chain);
        Digest(chain.finish())
    }

    fn snapshot(&self) -> Bytes {
        collect(&|out| self.write(out)).into()
    }

    fn write_snapshot(&self, out: Sink<'_>) {
        put(out, &length_of(&|out| self.write(out)));
        self.write(out);
    }

    fn freeze(&self) -> Option<Self> {
        let history = self.history.as_ref().map(|history| history.save(SAVED_HISTORY_BYTES).into());
        Some(Self { entries: self.entries.clone(), expiry: ExpiryQueue::default(), history, ..*self })
    }

    /// A Byzantine replica rebuilds an earlier state to sign a backup.
    fn allows_replay(&self) -> bool {
        true
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        let (entries, origin, history): (_, _, Option<SavedHistory>) = read_state(bytes)?;
        *self = Self { origin, history: history.map(History::from), ..Self::of(entries) };
        Ok(())
    }

    fn begin_entry(&mut self, index: LogIndex) {
        self.index = index;
    }

    fn advance(&mut self, log_time: WallTime) {
        while let Some(key) = self.expiry.pop_expired(log_time) {
            self.entries.remove(&key);
            let revision = self.revision_at(self.index).saturating_sub(1);
            self.record_event(HistoryEvent { revision, kind: HistoryEventKind::Expired, key: &key, value: &[] });
        }
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.expiry.next()
    }

    fn query(&self, command: &[u8]) -> Bytes {
        Operation::decode(command).map_or(CommandResult::Malformed, |operation| self.read(&operation)).encode()
    }

    fn lookup(&self, name: &str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }

    fn ranges(command: &[u8]) -> Tags {
        let operation = Operation::decode(command);
        operation.iter().map(Operation::key).map(range_of).collect()
    }

    /// The projection starts with an empty history.
    fn project(&self, ranges: &[u64]) -> Self {
        let wanted = self.entries.iter().filter(|(key, _)| ranges.contains(&range_of(key)));
        let mut entries = PagedMap::default();
        wanted.for_each(|(key, stored)| _ = entries.push(key.clone(), stored.clone()));
        let history = self.history.as_ref().map(|history| History::after(history.last()));
        Self { origin: self.origin, history, ..Self::of(entries) }
    }
}

#[cfg(test)]
mod revision_tests;

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(store: &mut KeyValue, operation: &Operation) -> CommandResult {
        CommandResult::decode(&store.apply(LogIndex(1), WallTime(0), &operation.encode())).expect("an answer")
    }

    #[test]
    fn set_and_delete_return_previous_value() {
        let mut store = KeyValue::default();
        let set = |value: &str| Operation::Set { key: "x".into(), value: value.into() };
        assert_eq!(apply(&mut store, &set("1")), CommandResult::Value(None));
        assert_eq!(apply(&mut store, &set("2")), CommandResult::Value(Some("1".into())));
        assert_eq!(apply(&mut store, &Operation::Get { key: "x".into() }), CommandResult::Value(Some("2".into())));
        assert_eq!(apply(&mut store, &Operation::Delete { key: "x".into() }), CommandResult::Value(Some("2".into())));
        assert_eq!(store.get("x"), None);
    }

    fn set_for(value: &str, ttl: u64) -> Bytes {
        Operation::SetFor { key: "x".into(), value: value.into(), ttl: TimeDelta(ttl) }.encode()
    }

    #[test]
    fn key_expires_at_its_log_time() {
        let mut store = KeyValue::default();
        store.apply(LogIndex(1), WallTime(100), &set_for("1", 50));
        assert_eq!(store.next_expiry(), Some(WallTime(150)));
        store.advance(WallTime(149));
        assert_eq!(store.get("x"), Some("1"));
        let before = store.digest();
        store.advance(WallTime(150));
        assert_eq!((store.get("x"), store.next_expiry()), (None, None));
        assert_ne!(store.digest(), before, "expiry is part of the state");
    }

    #[test]
    fn expiry_precedes_command() {
        let mut store = KeyValue::default();
        store.apply(LogIndex(1), WallTime(100), &set_for("1", 50));
        let get = Operation::Get { key: "x".into() }.encode();
        assert_eq!(
            CommandResult::decode(&store.apply(LogIndex(2), WallTime(150), &get)),
            Some(CommandResult::Value(None))
        );
    }

    #[test]
    fn set_replaces_previous_ttl() {
        let mut store = KeyValue::default();
        store.apply(LogIndex(1), WallTime(100), &set_for("1", 50));
        store.apply(LogIndex(2), WallTime(120), &Operation::Set { key: "x".into(), value: "2".into() }.encode());
        store.advance(WallTime(9_999));
        assert_eq!(store.get("x"), Some("2"));
        store.apply(LogIndex(3), WallTime(10_000), &set_for("3", 0));
        assert_eq!(store.get("x"), None);
    }

    #[test]
    fn query_serves_get_and_rejects_ttl_write() {
        let mut store = KeyValue::default();
        store.apply(LogIndex(1), WallTime(100), &set_for("1", 50));
        let get = Operation::Get { key: "x".into() }.encode();
        assert_eq!(CommandResult::decode(&store.query(&get)), Some(CommandResult::Value(Some("1".into()))));
        assert_eq!(CommandResult::decode(&store.query(&set_for("2", 9))), Some(CommandResult::Malformed));
    }

    #[test]
    fn snapshot_round_trips_and_is_canonical() {
        let (mut forth, mut back) = (KeyValue::without_history(), KeyValue::without_history());
        let set = |key: u32| Operation::Set { key: format!("k{key}"), value: format!("v{key}") };
        (0..50).for_each(|key| drop(apply(&mut forth, &set(key))));
        (0..50).rev().for_each(|key| drop(apply(&mut back, &set(key))));
        assert_eq!(forth.snapshot(), back.snapshot());
        let mut restored = KeyValue::default();
        assert_eq!(restored.restore(&forth.snapshot()), Ok(()));
        assert_eq!((restored.digest(), &restored), (forth.digest(), &forth));
    }

    #[test]
    fn restore_rejects_invalid_snapshot() {
        let mut store = KeyValue::default();
        apply(&mut store, &Operation::Set { key: "x".into(), value: "1".into() });
        let before = store.clone();
        assert_eq!(store.restore(&[9, 9, 9]), Err(InvalidSnapshot));
        let stored = || StoredValue { value: "1".into(), expires: None, revision: 2 };
        for keys in [["y", "x"], ["x", "x"]] {
            let entries = keys.map(|key| (key, stored())).to_vec();
            let bytes = postcard::to_allocvec(&(entries, 0_u64, None::<SavedHistory>)).unwrap();
            assert_eq!(store.restore(&bytes), Err(InvalidSnapshot), "keys must be in ascending order");
        }
        assert_eq!(store, before);
    }

    #[test]
    fn query_reads_value_without_mutation() {
        let mut store = KeyValue::default();
        let set = Operation::Set { key: "x".into(), value: "1".into() };
        apply(&mut store, &set);
        let before = store.clone();
        let read = |query: &Operation| CommandResult::decode(&before.query(&query.encode())).expect("an answer");
        assert_eq!(read(&Operation::Get { key: "x".into() }), CommandResult::Value(Some("1".into())));
        assert_eq!(read(&set), CommandResult::Malformed);
        assert_eq!(before, store);
    }

    #[test]
    fn malformed_command_leaves_state_unchanged() {
        let mut store = KeyValue::default();
        let before = store.digest();
        assert_eq!(
            CommandResult::decode(&store.apply(LogIndex(1), WallTime(0), &[9, 9, 9])),
            Some(CommandResult::Malformed)
        );
        assert_eq!(store.digest(), before);
    }
}
