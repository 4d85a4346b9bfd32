//! Sessions that belong to a subject.
//!
//! The name of such a session is not its client in the log. The gateway derives that client from the name and the
//! subject. So another subject that presents the name reaches no open session.

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::session::{Fingerprint, Owner, Payload, SessionAnswer};
use quorumscope_core::types::{ClientId, LogIndex, Mono, RequestNumber};

use super::{Gateway, OWNED, Wish, client_of, home};
use crate::node::handle::{Caller, Session};
use crate::node::propose::{Placed, ProposeError};

/// The number of the request that closes a session. It is above those of all other requests.
const LAST_NUMBER: RequestNumber = RequestNumber(1 << 53);

impl Session {
    /// The session that this name stands for if `owner` presents it. A session without an owner stands for itself.
    #[must_use]
    pub fn of(self, owner: Owner) -> Self {
        match home(self.client) {
            Some(node) if self.client.0 & OWNED != 0 => {
                Self { client: ClientId(client_of(node, owner.bind(self.client.0)).0 | OWNED), ..self }
            }
            Some(_) | None => self,
        }
    }
}

impl Gateway {
    pub(crate) fn open_session(&mut self, now: Mono, owner: Option<Owner>, caller: Caller<Session>) {
        let (drawn, number) = (self.new_client(), RequestNumber(1));
        let Some(owner) = owner else {
            return self.submit(now, Proposal::open_session(drawn, number), Wish::Open(drawn, caller));
        };
        let name = ClientId(drawn.0 | OWNED);
        let client = Session { client: name, opened: LogIndex::ZERO }.of(owner).client;
        self.submit(now, Proposal::new(client, number, Payload::OpenFor { owner }.encode()), Wish::Open(name, caller));
    }

    pub(crate) fn close_session(&mut self, now: Mono, session: Session, caller: Caller<()>) {
        if self.waiting.contains_key(&(session.client, LAST_NUMBER)) {
            return drop(caller.send(Err(ProposeError::Waits)));
        }
        self.submit(now, Proposal::new(session.client, LAST_NUMBER, Payload::Close.encode()), Wish::Close(caller));
    }
}

/// The command of a proposal in a session.
pub(super) fn command_of(proposal: Option<&Proposal>) -> Option<Bytes> {
    match Payload::decode(&proposal?.payload)? {
        Payload::Command { command, .. } => Some(command),
        Payload::Open | Payload::OpenFor { .. } | Payload::Close => None,
    }
}

/// Passes a result on only if it answers this proposal's command. The check lies here, because a protocol may answer a
/// known number without asking the state machine.
pub(super) fn own_result(placed: Placed, proposal: Option<&Proposal>) -> Result<Placed, ProposeError> {
    let Some(SessionAnswer::Bound { request, result }) = placed.result.as_deref().and_then(SessionAnswer::decode)
    else {
        return Ok(placed);
    };
    if command_of(proposal).is_none_or(|command| Fingerprint::of(&command) != request) {
        return Err(ProposeError::NumberReused);
    }
    Ok(Placed { result: Some(SessionAnswer::Result(result).encode()), ..placed })
}

pub(super) fn closed(placed: Placed) -> Result<(), ProposeError> {
    match placed.result.as_deref().and_then(SessionAnswer::decode) {
        Some(SessionAnswer::Closed) => Ok(()),
        Some(_) | None => Err(ProposeError::NoSession),
    }
}
