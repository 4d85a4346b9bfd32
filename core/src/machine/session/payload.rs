//! The encoding of session commands and answers.
//!
//! Leaders and edges also use this module to inspect a payload without applying it. `session` applies payloads.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Fingerprint, Owner};
use crate::entry::{Proposal, Tags};
use crate::machine::{StateMachine, encode};
use crate::types::{ClientId, LogIndex, RequestNumber};

/// The content of a command entry's payload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    /// Opens the client's session; harmless where it is open already.
    Open,
    /// Ends the client's session.
    Close,
    /// A command of an open session.
    Command {
        /// Which one, by the entry that opened it: [`SessionAnswer::Opened`] told it.
        session: LogIndex,
        /// All numbers up to this one are answered: their results may be forgotten.
        acknowledged: RequestNumber,
        /// For the state machine.
        command: Bytes,
    },
    /// Opens a session that counts against its owner's limit, and whose results are [`SessionAnswer::Bound`].
    OpenFor {
        /// The subject that the session belongs to.
        owner: Owner,
    },
}

/// What a client's request led to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionAnswer {
    /// The session is open, by this entry.
    Opened(LogIndex),
    /// The session is over.
    Closed,
    /// The state machine's answer, the same for every retry.
    Result(Bytes),
    /// The session is not open (it never was, expired, or was evicted; the client may have another one meanwhile):
    /// nothing was executed.
    NoSession,
    /// The client has acknowledged this number before: its result is forgotten and nothing was executed.
    Forgotten,
    /// Too many unacknowledged results: nothing was executed.
    TooManyOutstanding,
    /// The payload could not be read: nothing was executed.
    Malformed,
    /// This node holds a part of the state, and what was asked does not lie in it.
    NotHere,
    /// The state machine's answer in a session with an owner.
    Bound {
        /// The command that first used this number. Another command has not been executed.
        request: Fingerprint,
        /// The answer to that command.
        result: Bytes,
    },
}

/// A payload as it is looked at without copying the command.
#[derive(Serialize, Deserialize)]
pub(super) enum Head<'a> {
    Open,
    Close,
    Command { session: LogIndex, acknowledged: RequestNumber, command: &'a [u8] },
    OpenFor { owner: Owner },
}

impl<'a> Head<'a> {
    /// Reads a payload where it lies.
    pub(super) fn read(payload: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(payload).ok()
    }
}

/// The session that a command names, and the low-water mark that it carries; `None` where the payload is none.
#[must_use]
pub fn session_of(payload: &[u8]) -> Option<(LogIndex, RequestNumber)> {
    match Head::read(payload)? {
        Head::Command { session, acknowledged, .. } => Some((session, acknowledged)),
        Head::Open | Head::OpenFor { .. } | Head::Close => None,
    }
}

/// The ranges of a machine's state that a payload touches. Empty if every node needs the payload.
#[must_use]
pub fn ranges<S: StateMachine>(payload: &[u8]) -> Tags {
    match Head::read(payload) {
        Some(Head::Command { command, .. }) => S::ranges(command),
        Some(Head::Open | Head::OpenFor { .. } | Head::Close) | None => Tags::new(),
    }
}

impl Payload {
    /// The payload as bytes for a log entry.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        postcard::to_allocvec(self).expect("bytes always encode").into()
    }

    /// Reads a payload back.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

impl Proposal {
    /// Opens a session. Its answer is [`SessionAnswer::Opened`], with the name that each operation has to say.
    #[must_use]
    pub fn open_session(client: ClientId, number: RequestNumber) -> Self {
        Self::new(client, number, Payload::Open.encode())
    }

    /// An operation in an open session, for the state machine. `acknowledged` is the client's highest number up to which
    /// it has all answers: their results are forgotten. Its answer is a [`SessionAnswer`].
    #[must_use]
    pub fn operation(
        client: ClientId,
        number: RequestNumber,
        session: LogIndex,
        acknowledged: RequestNumber,
        operation: impl Into<Bytes>,
    ) -> Self {
        let command = operation.into();
        Self::new(client, number, Payload::Command { session, acknowledged, command }.encode())
    }
}

impl SessionAnswer {
    /// The answer as bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encode(self, if let Self::Result(result) = self { 2 + result.len() } else { 1 })
    }

    /// Reads an answer back.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}
