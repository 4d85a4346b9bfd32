//! What does a watcher hear?
//!
//! It hears effects, never requests: a refused write and a retry change nothing, so they leave no note. A watcher pulls
//! the changes after its [`Cursor`]. The store keeps nothing for it, and every replica understands the cursor.

use core::fmt;
use core::str::FromStr;

use bytes::Bytes;

use super::KeyValue;

/// A run of changes ends after about this many bytes. It bounds the work of one call too.
pub const RUN_BYTES: usize = 1 << 20;

/// A cursor has one number for each shard at most.
const MAX_CURSOR_PARTS: usize = 64;

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// It is higher than that of each earlier change of this key.
    pub revision: u64,
    /// The key.
    pub key: String,
    /// What happened to it.
    pub effect: Effect,
}

/// What happened to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It has this value.
    Set(Bytes),
    /// A client deleted it.
    Deleted,
    /// Its time to live ended.
    Expired,
}

/// A watcher's position, written as numbers with dots between them.
///
/// In the ordinary store, `12` lies after revision 12. Keys that expire together share a revision, and `13.2` lies after
/// the second of those. Shards have one number for each group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor(pub Vec<u64>);

/// A run of changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changes {
    /// Each change with the cursor that resumes after it.
    pub changes: Vec<(Change, Cursor)>,
    /// The cursor after the run. It also moves past the changes of other keys.
    pub next: Cursor,
}

/// Why a watch cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WatchError {
    /// The store has forgotten changes after the cursor.
    #[error("the kept history begins after {oldest}; list the keys, and watch from there")]
    Gone {
        /// The oldest cursor that works.
        oldest: Cursor,
    },
    /// The cursor is malformed, or belongs to other groups.
    #[error("this is no cursor of these keys; use one that a list or a watch has returned")]
    Foreign,
    /// The store keeps no history yet.
    #[error("the cluster's format keeps no history of changes; upgrade all nodes, and run `admin upgrade`")]
    OldFormat,
}

impl Cursor {
    /// The position after this revision of the ordinary store.
    #[must_use]
    pub fn after(revision: u64) -> Self {
        Self(vec![revision])
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().enumerate().try_for_each(|(place, part)| write!(f, "{}{part}", if place > 0 { "." } else { "" }))
    }
}

impl FromStr for Cursor {
    type Err = WatchError;

    fn from_str(text: &str) -> Result<Self, WatchError> {
        let number = |part: &str| part.parse().ok().filter(|_| !part.starts_with('+'));
        let parts: Option<Vec<u64>> = text.splitn(MAX_CURSOR_PARTS, '.').map(number).collect();
        parts.map(Self).ok_or(WatchError::Foreign)
    }
}

impl KeyValue {
    /// The next changes of the keys with this prefix. `now` is the revision of the last applied entry. A cursor beyond it
    /// stays where it is, because this replica may lag.
    ///
    /// # Errors
    /// The cursor precedes the history, or is none of this store.
    pub fn changes(&self, prefix: &str, after: &Cursor, now: u64) -> Result<Changes, WatchError> {
        let (whole, heard) = match after.0[..] {
            [revision] => (revision, 0),
            [revision @ 1..=u64::MAX, heard] => (revision - 1, heard),
            _ => return Err(WatchError::Foreign),
        };
        let mut run = Changes { changes: Vec::new(), next: after.clone() };
        let Some(history) = &self.history else { return Ok(run) };
        if whole < history.oldest() {
            return Err(WatchError::Gone { oldest: Cursor::after(history.oldest()) });
        }
        let (mut notes, mut place, mut bytes) = (history.since(whole).peekable(), 0, 0);
        while let Some(note) = notes.next() {
            let is_last = notes.peek().is_none_or(|next| next.revision != note.revision);
            let number = place + 1;
            place = if is_last { 0 } else { number };
            if note.revision - 1 == whole && number <= heard {
                continue;
            }
            let cursor = || Cursor(if is_last { vec![note.revision] } else { vec![note.revision, number] });
            run.changes.extend(note.change(prefix).map(|change| (change, cursor())));
            bytes += note.cost(prefix);
            if bytes >= RUN_BYTES {
                return Ok(Changes { next: cursor(), ..run });
            }
        }
        Ok(if now > whole { Changes { next: Cursor::after(now), ..run } } else { run })
    }
}
