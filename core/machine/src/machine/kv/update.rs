//! Conditional updates of a single key, and their results.
//!
//! The unsharded store and the shards share these types. A condition has the two parts of RFC 9110 §13.1: `If-Match`
//! and `If-None-Match`. The store evaluates it when it applies the entry, so the check and the write are atomic.

use core::fmt;

use bytes::Bytes;
use quorumscope_base::types::{TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

/// The most revisions that one part of a condition should list.
pub const MAX_REVISIONS: usize = 64;

/// Changes one key if a condition holds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Update {
    /// The key.
    pub key: String,
    /// The change.
    pub action: Action,
    /// The precondition. If it fails, nothing changes.
    pub condition: Condition,
}

/// The change that an [`Update`] makes. A TTL is measured from the entry's log time, and a TTL of zero removes the key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Action {
    /// Stores a value under a new revision.
    Set {
        /// The new value, which may be arbitrary bytes.
        #[serde(with = "quorumscope_base::readable")]
        value: Bytes,
        /// The time to live, or `None` if the value never expires.
        ttl: Option<TimeDelta>,
    },
    /// Removes the key.
    Delete,
    /// Replaces the TTL. The value and revision are unchanged, and watchers are not notified.
    Renew {
        /// The new time to live.
        ttl: TimeDelta,
    },
}

/// A precondition on a key's revision. The default always holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Condition {
    /// The key must exist with one of these revisions.
    pub one_of: Option<Revisions>,
    /// The key must not exist with one of these revisions.
    pub none_of: Option<Revisions>,
}

/// A set of revisions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Revisions {
    /// All revisions.
    Any,
    /// The listed revisions. The list may be empty.
    These(Vec<u64>),
}

/// The result of a write. It has a fixed size, because each session of a shard keeps one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum WriteResult {
    /// The write succeeded.
    Done {
        /// The write's revision, which exceeds those of all earlier writes to the key. A renewal returns the key's
        /// existing revision.
        revision: u64,
        /// Whether the key had a value before.
        existed: bool,
    },
    /// The shard has no space for the value.
    Full,
    /// The condition does not hold.
    Unmet {
        /// The key's revision, if the key exists.
        current: Option<u64>,
    },
    /// The key to renew does not exist.
    NoKey,
}

/// A key's value with its revision.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Item {
    /// The value.
    pub value: Bytes,
    /// The revision of the write that set the value, or 0 while the store has no revisions.
    pub revision: u64,
    /// The log time at which the value expires.
    pub expires: Option<WallTime>,
}

impl Update {
    /// Creates an unconditional set without a TTL.
    pub fn set(key: impl Into<String>, value: impl Into<Bytes>) -> Self {
        Self {
            key: key.into(),
            action: Action::Set { value: value.into(), ttl: None },
            condition: Condition::default(),
        }
    }

    /// Creates an unconditional delete.
    pub fn delete(key: impl Into<String>) -> Self {
        Self { key: key.into(), action: Action::Delete, condition: Condition::default() }
    }

    /// Makes the update conditional on `condition`.
    #[must_use]
    pub fn when(self, condition: Condition) -> Self {
        Self { condition, ..self }
    }
}

impl Action {
    /// Returns the rejection if this action must not be applied. `current` is the key's revision, or `None` if the key
    /// does not exist.
    #[must_use]
    pub fn rejection(&self, condition: &Condition, current: Option<u64>) -> Option<WriteResult> {
        if !condition.holds(current) {
            return Some(WriteResult::Unmet { current });
        }
        if current.is_none() && matches!(self, Self::Renew { .. }) {
            return Some(WriteResult::NoKey);
        }
        None
    }
}

impl Condition {
    /// Requires that the key has this revision (compare-and-swap).
    #[must_use]
    pub fn revision(revision: u64) -> Self {
        Self { one_of: Some(Revisions::These(vec![revision])), none_of: None }
    }

    /// Requires that the key exists.
    #[must_use]
    pub fn exists() -> Self {
        Self { one_of: Some(Revisions::Any), none_of: None }
    }

    /// Requires that the key does not exist.
    #[must_use]
    pub fn absent() -> Self {
        Self { one_of: None, none_of: Some(Revisions::Any) }
    }

    /// Whether the condition holds. `current` is the key's revision, or `None` if the key does not exist.
    #[must_use]
    pub fn holds(&self, current: Option<u64>) -> bool {
        let contains_current = |revisions: &Revisions| match revisions {
            Revisions::Any => current.is_some(),
            Revisions::These(listed) => listed.iter().any(|revision| current == Some(*revision)),
        };
        let is_included = self.one_of.as_ref().is_none_or(contains_current);
        let is_excluded = self.none_of.as_ref().is_some_and(contains_current);
        is_included && !is_excluded
    }
}

impl Item {
    /// The remaining TTL at `now`, or `None` if the value never expires.
    #[must_use]
    pub fn remaining_ttl(&self, now: WallTime) -> Option<TimeDelta> {
        self.expires.map(|expires| TimeDelta(expires.0.saturating_sub(now.0)))
    }
}

impl fmt::Display for WriteResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done { revision, .. } => write!(f, "revision {revision}"),
            Self::Full => f.write_str("rejected: the group is full"),
            Self::Unmet { current: Some(revision) } => write!(f, "rejected: the key has revision {revision}"),
            Self::Unmet { current: None } | Self::NoKey => f.write_str("rejected: the key does not exist"),
        }
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at revision {}", String::from_utf8_lossy(&self.value), self.revision)
    }
}
