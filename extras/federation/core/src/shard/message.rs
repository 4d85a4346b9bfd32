//! The commands, queries and responses of a group.
//!
//! The network may duplicate or delay any request. Writes are deduplicated by their session, and the steps of a move by
//! their [`MoveId`].

use core::fmt;

use bytes::Bytes;
use quorumscope_core::machine::kv::{Action, Item, Update, WriteResult};
use quorumscope_core::types::{LogIndex, RequestNumber, WallTime};
use serde::{Deserialize, Serialize};

use super::sessions::{OwnerShares, Receipt};
use super::{MapRejection, Range, Session, ShardMap, Slot};

/// Identifies a move by the index of the global log entry that started it. Later moves have higher IDs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MoveId(pub u64);

impl fmt::Display for MoveId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "move {}", self.0)
    }
}

/// The outcome of a move, as decided by the target's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MoveOutcome {
    /// The target serves the range.
    Installed,
    /// The target has permanently rejected this move.
    Rejected,
}

/// Sets or deletes a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The key.
    pub key: String,
    /// The new value. `None` deletes the key.
    pub value: Option<Bytes>,
    /// The session and request number, for at-most-once execution. A client uses one sequence of request numbers across
    /// all groups, and has at most one request in flight.
    pub request: Option<(Session, RequestNumber)>,
}

/// A stored value and its revision.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Value {
    /// The value.
    pub bytes: Bytes,
    /// The revision of the write that set it.
    pub revision: u64,
}

/// The start position of a chunk. Keys are transferred first, then sessions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Cursor {
    /// Start at the first key at or after this slot and key.
    Key(Slot, String),
    /// Start at the first session at or after this one.
    Session(Session),
}

/// A part of a frozen range, small enough for one log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    pub(super) from: Cursor,
    /// Each key with its slot and its value.
    pub keys: Vec<((Slot, String), Value)>,
    /// Each session with its latest write.
    pub sessions: Vec<(Session, Receipt)>,
    /// The source's eviction watermark: sessions up to this one have expired.
    pub(super) forgotten: Session,
    /// The source's latest revision.
    pub(super) revision: u64,
    /// The start of the next chunk, or `None` if this is the last.
    pub next: Option<Cursor>,
    /// The number of the source group.
    pub(super) source: u16,
    /// The deadline of each of `keys`.
    pub(super) deadlines: Vec<Option<WallTime>>,
    /// The fingerprints and watermarks of the owners of `sessions`.
    pub(super) owned: OwnerShares,
}

/// A command in a group's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Writes a key. Sent to the group that serves the key.
    Write(Write),
    /// Opens a session. Sent to the global group.
    Open,
    /// Splits a range at this slot. Sent to the global group.
    Split(Slot),
    /// Moves the range that contains this slot to the given shard group. Sent to the global group.
    Move(Slot, u16),
    /// Prepares a move's target to receive this range.
    Expect(MoveId, Range),
    /// Makes a move's source stop serving the range.
    Freeze(MoveId, Range),
    /// Installs the next chunk on a move's target. The last chunk commits the move.
    Install(MoveId, Box<Chunk>),
    /// Makes a move's target reject the range, unless it is already installed.
    Reject(MoveId),
    /// Records the target's verdict in the map. Sent to the global group.
    Record(MoveId, MoveOutcome),
    /// Makes a move's source drop the range if it was installed, or resume serving it otherwise.
    Release(MoveId, MoveOutcome),
    /// Removes the move from the map, which frees both groups for another move. Sent to the global group.
    Finish(MoveId),
    /// A write that may have a condition or a TTL. The session and request number are the same as in [`Write`].
    Update(Box<Update>, Option<(Session, RequestNumber)>),
    /// Raises the disk format of all nodes to this level. Sent to the global group.
    Upgrade(u8),
    /// Closes a session, so that its further requests are rejected. Sent to every group.
    Close(Session),
}

impl Command {
    /// Returns whether the command stores a client value. A node with a full disk rejects such commands.
    #[must_use]
    pub fn adds_data(&self) -> bool {
        matches!(self, Self::Write(Write { value: Some(_), .. }))
            || matches!(self, Self::Update(update, _) if matches!(update.action, Action::Set { .. }))
    }

    /// Returns whether the command is safe to retry. Only a write without a session could be applied twice.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        !matches!(self, Self::Write(Write { request: None, .. }) | Self::Update(_, None))
    }
}

/// A linearizable read of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// Reads a key's value from the group that serves it.
    Get(String),
    /// Reads the shard map from the global group.
    Map,
    /// Reads the chunk that starts at this cursor from a move's source.
    Export(MoveId, Cursor),
    /// Reads a key's value and expiry time from the group that serves it.
    Read(String),
    /// A no-op read. On return, the responding replica has applied everything that was committed before the read.
    Barrier,
}

/// A command or a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardRequest {
    /// A command, which is replicated through the log.
    Command(Command),
    /// A read-only query.
    Query(Query),
}

/// A group's storage usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The number of keys.
    pub keys: u64,
    /// The bytes that count against [`Settings::group_bytes`](super::Settings::group_bytes).
    pub bytes: u64,
}

/// A group's response to a command or query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardResponse {
    /// The result of a write. Retries get the same result.
    Written(WriteResult),
    /// The result of a get.
    Value(Option<Value>),
    /// This group does not currently serve the key. Refresh the map and retry with the same request number.
    NotHere,
    /// The session has expired or was closed. An earlier attempt may have been applied.
    NoSession,
    /// The session has since sent a higher request number.
    Outdated,
    /// A session was opened. Contains its [`Session::opened`].
    Opened(LogIndex),
    /// The shard map, in response to a map query or a split.
    Map(ShardMap),
    /// The move has begun.
    Ordered(MoveId),
    /// The split or move was rejected, and the map is unchanged.
    Rejected(MapRejection),
    /// The target needs the chunk that starts at this cursor.
    Wants(Cursor),
    /// The source has stopped serving the range.
    Frozen,
    /// The result of an export.
    Chunk(Box<Chunk>),
    /// The target has decided the move's outcome.
    Decided(MoveOutcome),
    /// The verdict is recorded in the map.
    Recorded(MoveOutcome),
    /// The source has dropped the range or resumed serving it.
    Released,
    /// This group's part in the move is over.
    Over,
    /// The request could not be decoded or is not valid for this group.
    Malformed,
    /// The result of a read.
    Item(Option<Item>),
    /// The upgrade, barrier or session close succeeded.
    Done,
    /// The session has used this number for another request.
    Reused,
}
