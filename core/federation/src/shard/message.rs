//! What can a group be asked, and what does it answer?
//!
//! A network may repeat or delay each question. A write is protected by its session, and a step of a move by its
//! [`MoveId`].

use core::fmt;

use bytes::Bytes;
use quorumscope_core::machine::kv::{Action, Item, Update, Written};
use quorumscope_core::types::{LogIndex, RequestNumber};
use serde::{Deserialize, Deserializer, Serialize};

use super::sessions::Receipt;
use super::store::Annex;
use super::{Map, Range, Refusal, Session, Slot};

/// A move, named by the index of its order in the global log. A later move has a higher one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MoveId(pub u64);

impl fmt::Display for MoveId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "move {}", self.0)
    }
}

/// How the target's log has decided a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Verdict {
    /// The target serves the range.
    Installed,
    /// The target will never serve the range by this move.
    Refused,
}

/// Sets or deletes a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The key.
    pub key: String,
    /// The new value. `None` deletes the key.
    pub value: Option<Bytes>,
    /// With a session the write happens at most once. A client numbers its requests across all groups, and has one
    /// open at a time.
    pub request: Option<(Session, RequestNumber)>,
}

/// What a key holds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Value {
    /// The value.
    pub bytes: Bytes,
    /// The revision of the write that set it.
    pub revision: u64,
}

/// Where a chunk begins. The keys travel first, then the sessions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Cursor {
    /// At this key of this slot, or the next.
    Key(Slot, String),
    /// At this session, or the next.
    Session(Session),
}

/// A part of a frozen range. It fits one entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    pub(super) from: Cursor,
    /// Each key with its slot and its value.
    pub keys: Vec<((Slot, String), Value)>,
    /// Each session with its latest write.
    pub sessions: Vec<(Session, Receipt)>,
    /// The source has forgotten the sessions up to this one.
    pub(super) forgotten: Session,
    /// The source's latest revision.
    pub(super) revision: u64,
    /// `None` in the last chunk.
    pub next: Option<Cursor>,
    /// `None` from a store that is not upgraded. The encoding then ends before it, as in older logs. So a chunk must
    /// come last in its message.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "unless_ended")]
    pub(super) annex: Option<Annex>,
}

fn unless_ended<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Annex>, D::Error> {
    Option::deserialize(from).or(Ok(None))
}

/// An entry of a group's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// To the group that serves the key.
    Write(Write),
    /// To the global group: opens a session.
    Open,
    /// To the global group: a new range begins at this slot.
    Split(Slot),
    /// To the global group: the range with this slot moves to the group of this number.
    Move(Slot, u16),
    /// To the target: this range will come.
    Expect(MoveId, Range),
    /// To the source: stop serving the range.
    Freeze(MoveId, Range),
    /// To the target: the next chunk. The last one decides the move.
    Install(MoveId, Box<Chunk>),
    /// To the target: refuse the range, unless it is installed.
    Refuse(MoveId),
    /// To the global group: the target has decided.
    Record(MoveId, Verdict),
    /// To the source: drop the range if it is installed, or else serve it again.
    Release(MoveId, Verdict),
    /// To the global group: both groups are free for another move.
    Finish(MoveId),
    /// To the group that serves the key: a write with a condition or a time to live. The request is that of a [`Write`].
    Update(Box<Update>, Option<(Session, RequestNumber)>),
    /// To any group: begin to keep a history.
    Upgrade,
}

impl Command {
    /// Whether it stores a client's value. A node with a full disk refuses such a command.
    #[must_use]
    pub fn adds_data(&self) -> bool {
        matches!(self, Self::Write(Write { value: Some(_), .. }))
            || matches!(self, Self::Update(update, _) if matches!(update.action, Action::Set { .. }))
    }

    /// Whether a second attempt does no harm. Only a write without a session could happen twice.
    #[must_use]
    pub fn may_repeat(&self) -> bool {
        !matches!(self, Self::Write(Write { request: None, .. }) | Self::Update(_, None))
    }
}

/// A linearizable read of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// To the group that serves the key.
    Get(String),
    /// To the global group.
    Map,
    /// To the source: the chunk that begins here.
    Export(MoveId, Cursor),
    /// To the group that serves the key: its value and its deadline.
    Read(String),
    /// To any group. The answering replica has applied all that the group had decided before.
    Barrier,
}

/// A command or a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// It goes through the log.
    Command(Command),
    /// It changes nothing.
    Query(Query),
}

/// What a group holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The number of keys.
    pub keys: u64,
    /// The bytes that count against [`Settings::group_bytes`](super::Settings::group_bytes).
    pub bytes: u64,
}

/// A group's answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The result of a write, the same for each retry.
    Written(Written),
    /// The result of a get.
    Value(Option<Value>),
    /// This group does not serve the key now. The request's number stays free: read the map and ask again.
    NotHere,
    /// The group has forgotten the session. An earlier attempt may have happened.
    NoSession,
    /// The session has sent a higher number since.
    Outdated,
    /// A session is open, with this [`Session::opened`].
    Opened(LogIndex),
    /// The map, also after a split.
    Map(Map),
    /// The move has begun.
    Ordered(MoveId),
    /// The map does not change.
    Refused(Refusal),
    /// The target wants the chunk that begins here.
    Wants(Cursor),
    /// The source does not serve the range.
    Frozen,
    /// The result of an export.
    Chunk(Box<Chunk>),
    /// The target has decided.
    Decided(Verdict),
    /// The map has the verdict.
    Recorded(Verdict),
    /// The source has dropped the range, or serves it again.
    Released,
    /// This group's part in the move is over.
    Over,
    /// The bytes are no question for this group.
    Malformed,
    /// The result of a read.
    Item(Option<Item>),
    /// The group is upgraded, or has passed a barrier.
    Done,
}
