//! Log entries.
//!
//! All protocols use the same entry format and treat the payload as opaque bytes. Entries are reference-counted in
//! [runs](EntryRun), so the log, the messages that carry a batch and the write that stores it share the same memory.
//! See `storage` for writes.

mod entries;
mod run;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

pub use self::entries::Entries;
pub use self::run::EntryRun;
use crate::types::{ClientId, Digest, LogIndex, RequestNumber, Term, TimeDelta, WallTime};

/// The kind of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EntryKind {
    /// A client command, whose payload the state machine interprets.
    Command,
    /// A membership change.
    Configuration,
    /// Appended by a new leader so that it can commit in its own term (Raft paper §8).
    NoOp,
    /// Carries only a log time. A leader appends it to expire values.
    Tick,
    /// A command without its payload, sent to an edge that does not hold its ranges. Voters never store one. Its
    /// payload is an [`ElidedPayload`].
    Elided,
}

/// The durability class of a command, which decides whether it may be acknowledged before it commits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DurabilityClass {
    /// Acknowledged only after it is committed and applied.
    #[default]
    Critical,
    /// May be acknowledged after one node's durable write, shown as *not yet safe*.
    Relaxed,
}

/// Opaque range tags, by which edge nodes subscribe to parts of the state.
pub type Tags = SmallVec<u64, 1>;

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// Position in the log, from 1.
    pub index: LogIndex,
    /// Term of the leader that created it.
    pub term: Term,
    /// The kind of entry.
    pub kind: EntryKind,
    /// The entry's timestamp: the later of the previous entry's log time and the leader's [agreed time](crate::clocks)
    /// when it created the entry.
    pub log_time: WallTime,
    /// The client that proposed the command, or `ClientId(0)` for entries that the protocol generates.
    pub client: ClientId,
    /// The client's request number.
    pub number: RequestNumber,
    /// Whether the command must commit before it is acknowledged.
    pub class: DurabilityClass,
    /// The key ranges that the command touches.
    pub tags: Tags,
    /// The command for the state machine. Opaque to the protocols.
    #[serde(with = "crate::readable")]
    pub payload: Bytes,
}

/// A borrowed [`Entry`], with the same hash and encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[expect(missing_docs, reason = "the fields are those of `Entry`")]
pub struct EntryRef<'a> {
    pub index: LogIndex,
    pub term: Term,
    pub kind: EntryKind,
    pub log_time: WallTime,
    pub client: ClientId,
    pub number: RequestNumber,
    pub class: DurabilityClass,
    pub tags: &'a [u64],
    #[serde(with = "crate::readable")]
    pub payload: &'a [u8],
}

impl Entry {
    /// Borrows the entry as an `EntryRef`.
    #[inline]
    #[must_use]
    pub fn borrowed(&self) -> EntryRef<'_> {
        let Self { index, term, kind, log_time, client, number, class, ref tags, ref payload } = *self;
        EntryRef { index, term, kind, log_time, client, number, class, tags, payload }
    }
}

impl From<EntryRef<'_>> for Entry {
    fn from(EntryRef { index, term, kind, log_time, client, number, class, tags, payload }: EntryRef<'_>) -> Self {
        let tags = Tags::from(tags);
        let payload = Bytes::copy_from_slice(payload);
        Self { index, term, kind, log_time, client, number, class, tags, payload }
    }
}

/// An idle leader appends a tick once log time is this far behind: ten minutes.
pub const TICK_INTERVAL: TimeDelta = TimeDelta::from_secs(600);

/// A client command to be appended to the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// The proposing client, which receives the response.
    pub client: ClientId,
    /// The client's request number.
    pub number: RequestNumber,
    /// Whether the command must commit before it is acknowledged.
    pub class: DurabilityClass,
    /// The key ranges that the command touches.
    pub tags: Tags,
    /// The command for the state machine.
    #[serde(with = "crate::readable")]
    pub payload: Bytes,
}

impl Proposal {
    /// Creates a proposal that is acknowledged once it is committed and applied. For a state machine wrapped in
    /// `Sessions`, use [`Proposal::open_session`] and [`Proposal::operation`].
    #[must_use]
    pub fn new(client: ClientId, number: RequestNumber, payload: impl Into<Bytes>) -> Self {
        Self { client, number, class: DurabilityClass::Critical, tags: Tags::new(), payload: payload.into() }
    }
}

/// The replacement for an elided payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ElidedPayload {
    /// Digest of the whole entry.
    pub entry: Digest,
    /// The command's session, identified by the index of the entry that opened it.
    pub session: LogIndex,
    /// The low-water mark that the client's command carries.
    pub acknowledged: RequestNumber,
}

impl ElidedPayload {
    /// Decodes the payload of an [`EntryKind::Elided`] entry. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(payload: &[u8]) -> Option<Self> {
        postcard::from_bytes(payload).ok()
    }
}
