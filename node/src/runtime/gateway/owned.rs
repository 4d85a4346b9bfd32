//! Sessions owned by an authenticated subject.
//!
//! The session ID given to the caller differs from the client ID in the log. The gateway derives the client ID from the
//! session ID and the subject, so another subject that presents the same session ID finds no open session.

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::session::{Fingerprint, Owner, Payload, SessionResponse};
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, RequestNumber};

use super::{Gateway, OWNED, PendingRequest, client_of, gateway_of};
use crate::runtime::handle::{Caller, Session};
use crate::runtime::propose::{ProposeError, ProposeResponse};

/// The request number that closes a session. Greater than all other request numbers.
const LAST_NUMBER: RequestNumber = RequestNumber(1 << 53);

impl Session {
    /// Resolves this session ID for `owner`. A session without an owner is returned unchanged.
    #[must_use]
    pub fn of(self, owner: Owner) -> Self {
        match gateway_of(self.client) {
            Some(node) if self.client.0 & OWNED != 0 => {
                Self { client: ClientId(client_of(node, owner.bind(self.client.0)).0 | OWNED), ..self }
            }
            Some(_) | None => self,
        }
    }
}

impl Gateway {
    pub fn open_session(&mut self, now: MonoTime, owner: Option<Owner>, caller: Caller<Session>) {
        let (drawn, number) = (self.new_client(), RequestNumber(1));
        let Some(owner) = owner else {
            return self.submit(now, Proposal::open_session(drawn, number), PendingRequest::Open(drawn, caller));
        };
        let name = ClientId(drawn.0 | OWNED);
        let client = Session { client: name, opened: LogIndex::ZERO }.of(owner).client;
        self.submit(
            now,
            Proposal::new(client, number, Payload::OpenFor { owner }.encode()),
            PendingRequest::Open(name, caller),
        );
    }

    pub fn close_session(&mut self, now: MonoTime, session: Session, caller: Caller<()>) {
        if self.waiting.contains_key(&(session.client, LAST_NUMBER)) {
            return drop(caller.send(Err(ProposeError::AlreadyPending)));
        }
        self.submit(
            now,
            Proposal::new(session.client, LAST_NUMBER, Payload::Close.encode()),
            PendingRequest::Close(caller),
        );
    }
}

/// Extracts the command from a session proposal.
pub(super) fn command_of(proposal: Option<&Proposal>) -> Option<Bytes> {
    match Payload::decode(&proposal?.payload)? {
        Payload::Command { command, .. } => Some(command),
        Payload::Open | Payload::OpenFor { .. } | Payload::Close | Payload::RaiseFormat { .. } => None,
    }
}

/// Checks that the result belongs to this proposal's command. The gateway must do this, because a protocol may respond
/// to a known request number without consulting the state machine.
pub(super) fn own_result(
    placed: ProposeResponse,
    proposal: Option<&Proposal>,
) -> Result<ProposeResponse, ProposeError> {
    let Some(SessionResponse::Bound { request, result }) = placed.result.as_deref().and_then(SessionResponse::decode)
    else {
        return Ok(placed);
    };
    if command_of(proposal).is_none_or(|command| Fingerprint::of(&command) != request) {
        return Err(ProposeError::NumberReused);
    }
    Ok(ProposeResponse { result: Some(SessionResponse::Result(result).encode()), ..placed })
}

pub(super) fn closed(placed: ProposeResponse) -> Result<(), ProposeError> {
    match placed.result.as_deref().and_then(SessionResponse::decode) {
        Some(SessionResponse::Closed) => Ok(()),
        Some(_) | None => Err(ProposeError::NoSession),
    }
}
