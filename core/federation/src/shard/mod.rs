//! How is state partitioned?
//!
//! A key is *global*, *sharded* or *local*. One Raft group holds the global keys and the [`Map`]. The map divides the
//! sharded keys among many groups, by the hash of the key. Each node has a group with one voter for its local keys.
//! Every group runs the same state machine, [`Group`].
//!
//! The map is only a hint for routing. A group's own log decides which slots it serves. A [`Mover`] takes a range from
//! one group to another, and holds nothing that it cannot ask for again.
//!
//! Left out: commands over several keys, merging ranges, and adding groups. A split starts no group: it cuts a range in
//! the map, and either part can then move.
//!
//! Read `message` first, then `store`, `map` and `mover`. `across` lists and watches the keys of all groups.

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

pub use across::Across;
pub use backup::{Torn, join};
pub use group::Group;
pub use map::{MAX_RANGES, Map, Move, Refusal};
pub use message::{Answer, Chunk, Command, Cursor, MoveId, Query, Question, Usage, Value, Verdict, Write};
pub use mover::{Mover, Stage};
pub use quorumscope_core::machine::kv::Written;
pub use sessions::Session;
pub use store::Store;

use crate::rules::{RuleKind, rules};

/// The number of slots. Each key belongs to one.
pub const SLOTS: u32 = 1 << 16;

/// The most groups for sharded keys. Each costs every voter a log and a heartbeat.
pub const MAX_SHARDS: u16 = 64;

/// A part of the hash space, below [`SLOTS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(pub u32);

impl Slot {
    /// The first two bytes of the key's SHA-256, big-endian.
    #[must_use]
    pub fn of(key: &str) -> Self {
        let [high, low, ..] = Hash256::of(key.as_bytes()).0;
        Self(u16::from_be_bytes([high, low]).into())
    }
}

/// The slots from `start` up to `end`, without `end`.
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

/// A Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupId {
    /// It holds the global keys and the map, and opens sessions.
    Global,
    /// It holds ranges of the sharded keys. The first is 1, written `g1`.
    Shard(u16),
    /// It holds the local keys of this node, which is its only voter.
    Local(NodeId),
}

impl GroupId {
    /// The voter that should lead. The groups take the voters in turn, which spreads the leaders.
    #[must_use]
    pub fn preferred_leader(self, voters: &[NodeId]) -> Option<NodeId> {
        let turn = if let Self::Shard(number) = self { number.into() } else { 0_usize };
        voters.get(turn.checked_rem(voters.len())?).copied()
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

/// What all replicas of all groups must agree on. It never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The number of groups for sharded keys, from 1 to [`MAX_SHARDS`].
    pub shards: u16,
    /// A group refuses writes and ranges that take its keys and values beyond this many bytes.
    pub group_bytes: u64,
    /// A chunk of a move ends with the key or session that reaches this many bytes.
    pub chunk_bytes: u64,
    /// A group remembers this many sessions.
    pub sessions: u32,
    /// The rules that hold. Only a simulation switches any off.
    pub rules: Rules,
}

impl Settings {
    /// The limits of a server. A chunk that ends with a value of 512 KiB still fits an entry of 1 MiB.
    #[must_use]
    pub fn new(shards: u16) -> Self {
        Self { shards, group_bytes: 64 << 20, chunk_bytes: 256 << 10, sessions: 16_384, rules: Rules::default() }
    }
}

rules! {
    /// A group checks that it serves the key when it applies a write.
    CheckAtApply = "check-at-apply", Safety;
    /// The source of a move serves the range again only after the target's log has refused it.
    ThawAfterRefuse = "thaw-after-refuse", Safety;
    /// The sessions of the source travel with a range.
    SessionsTravel = "sessions-travel", Safety;
}
