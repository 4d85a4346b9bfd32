//! Log entries.
//!
//! The envelope is the same for all protocols; the payload is bytes to them.
//! Entries are shared in [runs](Run): a log, the messages that carry a batch and
//! the write that stores it hold the same bytes. Read `storage` next.

mod entries;
mod run;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

pub use self::entries::Entries;
pub use self::run::Run;
use crate::types::{ClientId, Digest, LogIndex, RequestNumber, Span, Term, Wall};

/// What an entry is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EntryKind {
    /// A client's command; the state machine looks into its payload.
    Command,
    /// A change of the cluster's members.
    Configuration,
    /// Appended by a new leader so that it can commit in its own term (Raft paper §8).
    NoOp,
    /// Carries only a log time. A leader appends it to expire values.
    Tick,
    /// A command without its payload, sent to an edge that does not hold its ranges. Voters never store one. Its
    /// payload is a [`LeftOut`].
    Elided,
}

/// Whether the fast path may answer before the quorum has the entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Class {
    /// Answered only once committed and applied.
    #[default]
    Critical,
    /// May be acknowledged after one node's durable write, shown as *not yet safe*.
    Relaxed,
}

/// Opaque range tags, by which edge nodes subscribe to parts of the state.
pub type Tags = SmallVec<[u64; 1]>;

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// Position in the log, from 1.
    pub index: LogIndex,
    /// Term of the leader that created it.
    pub term: Term,
    /// What it is for.
    pub kind: EntryKind,
    /// max(previous entry's log time, the leader's [agreed time](crate::clocks)) when it was created.
    pub log_time: Wall,
    /// Whose command it is; `ClientId(0)` for entries of the protocol itself.
    pub client: ClientId,
    /// The client's own number for it.
    pub number: RequestNumber,
    /// Whether it must be committed before it is answered.
    pub class: Class,
    /// Key ranges that it touches.
    pub tags: Tags,
    /// Bytes for the state machine; no protocol looks into them.
    #[serde(with = "crate::readable")]
    pub payload: Bytes,
}

/// An [`Entry`] that a log or a message lends out. It has the same hash and the same encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[expect(missing_docs, reason = "the fields are those of `Entry`")]
pub struct EntryRef<'a> {
    pub index: LogIndex,
    pub term: Term,
    pub kind: EntryKind,
    pub log_time: Wall,
    pub client: ClientId,
    pub number: RequestNumber,
    pub class: Class,
    pub tags: &'a [u64],
    #[serde(with = "crate::readable")]
    pub payload: &'a [u8],
}

impl Entry {
    /// Lends the entry out.
    #[inline]
    #[must_use]
    pub fn borrowed(&self) -> EntryRef<'_> {
        let Self { index, term, kind, log_time, client, number, class, ref tags, ref payload } = *self;
        EntryRef { index, term, kind, log_time, client, number, class, tags, payload }
    }
}

impl From<EntryRef<'_>> for Entry {
    fn from(EntryRef { index, term, kind, log_time, client, number, class, tags, payload }: EntryRef<'_>) -> Self {
        let (tags, payload) = (Tags::from_slice(tags), Bytes::copy_from_slice(payload));
        Self { index, term, kind, log_time, client, number, class, tags, payload }
    }
}

/// An idle leader appends a tick once log time is this far behind: ten minutes.
pub const TICK_INTERVAL: Span = Span::from_secs(600);

/// A command on its way into the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// Who proposes; answers go to this client.
    pub client: ClientId,
    /// The client's own number for it.
    pub number: RequestNumber,
    /// Whether it must be committed before it is answered.
    pub class: Class,
    /// Key ranges that it touches.
    pub tags: Tags,
    /// Bytes for the state machine.
    #[serde(with = "crate::readable")]
    pub payload: Bytes,
}

impl Proposal {
    /// A command with these bytes for the state machine, answered once it is committed and applied. Behind
    /// [`Sessions`](crate::machine::session::Sessions) see [`Proposal::open_session`] and [`Proposal::operation`].
    #[must_use]
    pub fn new(client: ClientId, number: RequestNumber, payload: impl Into<Bytes>) -> Self {
        Self { client, number, class: Class::Critical, tags: Tags::new(), payload: payload.into() }
    }
}

/// The replacement for an elided payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LeftOut {
    /// Digest of the whole entry.
    pub entry: Digest,
    /// The session that the client's command names.
    pub session: LogIndex,
    /// The low-water mark that the client's command carries.
    pub acknowledged: RequestNumber,
}

impl LeftOut {
    /// Decodes the payload of an [`EntryKind::Elided`] entry. Returns `None` if it is malformed.
    #[must_use]
    pub fn decode(payload: &[u8]) -> Option<Self> {
        postcard::from_bytes(payload).ok()
    }
}
