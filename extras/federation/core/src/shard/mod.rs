//! A key-value store sharded across multiple Raft groups.
//!
//! A key is *global*, *sharded* or *local*. One Raft group holds the global keys and the [`ShardMap`]. The map divides
//! the sharded keys among many groups, by the hash of the key. Each node has a group with one voter for its local keys.
//! Every group runs the same state machine, [`Group`].
//!
//! The map is only a routing hint; each group's own log determines which slots it serves. A [`Mover`] migrates a range
//! from one group to another, and keeps no state that it cannot recover from the groups.
//!
//! Multi-key commands, merging ranges and adding groups are not supported. A split does not create a group: it divides
//! a range in the map, after which either part can be moved.
//!
//! Suggested reading order: `message`, `store`, `map`, `mover`. `across` implements list and watch over all groups.

mod across;
#[cfg(test)]
mod across_tests;
mod backup;
mod group;
mod map;
pub mod members;
mod message;
mod mover;
mod sessions;
mod store;
#[cfg(test)]
mod tests;

use core::fmt;

use quorumscope_core::crypto::Hash256;
use quorumscope_core::types::NodeId;
use serde::{Deserialize, Serialize};

pub use across::CrossShardView;
pub use backup::{InconsistentBackup, resolve_moves};
pub use group::Group;
pub use map::{MAX_RANGES, MapRejection, RangeMove, ShardMap};
pub use message::{
    Chunk, Command, Cursor, MoveId, MoveOutcome, Query, ShardRequest, ShardResponse, Usage, Value, Write,
};
pub use mover::{Mover, Stage};
pub use quorumscope_core::machine::kv::WriteResult;
pub use sessions::Session;
pub use store::Store;

use crate::rules::{RuleKind, rules};

/// The number of hash slots. Each key maps to exactly one.
pub const SLOTS: u32 = 1 << 16;

/// The maximum number of shard groups. Each adds a log and heartbeats on every voter.
pub const MAX_SHARDS: u16 = 64;

/// A hash slot, numbered below [`SLOTS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(pub u32);

impl Slot {
    /// Returns the key's slot: the first two bytes of its SHA-256 hash, big-endian.
    #[must_use]
    pub fn of_key(key: &str) -> Self {
        let [high, low, ..] = Hash256::of(key.as_bytes()).0;
        Self(u16::from_be_bytes([high, low]).into())
    }
}

/// The half-open range of slots `start..end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Range {
    /// The first slot.
    pub start: Slot,
    /// The slot after the last.
    pub end: Slot,
}

impl Range {
    /// All slots.
    pub const ALL: Self = Self { start: Slot(0), end: Slot(SLOTS) };

    /// Whether the slot is in the range.
    #[must_use]
    pub fn contains(self, slot: Slot) -> bool {
        self.start <= slot && slot < self.end
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slots {} to {}", self.start.0, self.end.0.saturating_sub(1))
    }
}

/// Identifies a Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupId {
    /// The group that stores the global keys and the shard map, and opens sessions.
    Global,
    /// A group that stores ranges of the sharded keys. Numbered from 1 and displayed as `g1`, `g2`, ….
    Shard(u16),
    /// The group that stores this node's local keys. The node is its only voter.
    Local(NodeId),
}

impl GroupId {
    /// Returns the group's preferred leader. Groups are assigned to voters round-robin to balance leadership.
    #[must_use]
    pub fn preferred_leader(self, voters: &[NodeId]) -> Option<NodeId> {
        let group_number: usize = if let Self::Shard(number) = self { number.into() } else { 0 };
        let index = group_number.checked_rem(voters.len())?;
        voters.get(index).copied()
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Global => f.write_str("global"),
            Self::Shard(number) => write!(f, "g{number}"),
            Self::Local(node) => write!(f, "local-{node}"),
        }
    }
}

/// Immutable settings that must be the same on all replicas of all groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The number of groups for sharded keys, from 1 to [`MAX_SHARDS`].
    pub shards: u16,
    /// The quota for a group's keys and values. Writes and incoming ranges that would exceed it are rejected.
    pub group_bytes: u64,
    /// The soft size limit of a chunk in a move. A chunk ends with the key or session that reaches the limit.
    pub chunk_bytes: u64,
    /// The maximum number of sessions per group.
    pub sessions: u32,
    /// The enabled rules. Only simulations disable any.
    pub rules: Rules,
}

impl Settings {
    /// Returns the production limits. A chunk that ends with a 512 KiB value still fits in a 1 MiB entry.
    #[must_use]
    pub fn new(shards: u16) -> Self {
        Self { shards, group_bytes: 64 << 20, chunk_bytes: 256 << 10, sessions: 16_384, rules: Rules::default() }
    }
}

rules! {
    /// A group checks that it still serves the key when it applies a write.
    CheckAtApply = "check-at-apply", Safety;
    /// The source of a move resumes serving the range only after the target has committed its rejection of the move.
    ThawAfterRefuse = "thaw-after-refuse", Safety;
    /// A move transfers the source's client sessions with the range, so a retried write is not applied twice.
    SessionsTravel = "sessions-travel", Safety;
}
