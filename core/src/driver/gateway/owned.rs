//! Sessions owned by an authenticated subject.
//!
//! The session ID given to the caller differs from the client ID in the log. The gateway derives the client ID from the
//! session ID and the subject, so another subject that presents the same session ID finds no open session.

use crate::entry::Proposal;
use crate::machine::session::{Fingerprint, OneOff, Owner, Payload, SessionResponse};
use crate::types::{ClientId, LogIndex, MonoTime, RequestNumber};
use bytes::Bytes;

use super::{Gateway, OWNED_BIT, PendingRequest, client_of, gateway_of, is_internal};
use crate::driver::request::{RequestId, Session};
use crate::driver::response::{ProposeError, ProposeResponse, Response};

/// The request number that closes a session. Greater than all other request numbers.
const CLOSE_NUMBER: RequestNumber = RequestNumber(1 << 53);

impl Session {
    /// Whether a gateway could have opened this session for a caller.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        gateway_of(self.client).is_some() && !is_internal(self.client) && !OneOff::is_one_off_session(self.opened)
    }

    /// Resolves this session ID for `owner`. A session without an owner is returned unchanged.
    #[must_use]
    pub fn for_owner(self, owner: Owner) -> Self {
        match gateway_of(self.client) {
            Some(node) if self.client.0 & OWNED_BIT != 0 => {
                let bound_id = client_of(node, owner.bind(self.client.0));
                Self { client: ClientId(bound_id.0 | OWNED_BIT), ..self }
            }
            Some(_) | None => self,
        }
    }
}

impl Gateway {
    pub fn open_session(&mut self, now: MonoTime, owner: Option<Owner>, caller: RequestId) {
        let random_id = self.new_client_id();
        let number = RequestNumber(1);
        let Some(owner) = owner else {
            let proposal = Proposal::open_session(random_id, number);
            return self.submit(now, proposal, PendingRequest::Open(random_id, caller));
        };

        let session_id = ClientId(random_id.0 | OWNED_BIT);
        let client = Session { client: session_id, opened: LogIndex::ZERO }.for_owner(owner).client;
        let proposal = Proposal::new(client, number, Payload::OpenFor { owner }.encode());
        self.submit(now, proposal, PendingRequest::Open(session_id, caller));
    }

    pub fn close_session(&mut self, now: MonoTime, session: Session, caller: RequestId) {
        if self.pending_requests.contains_key(&(session.client, CLOSE_NUMBER)) {
            return self.respond(caller, Err(ProposeError::AlreadyPending));
        }
        let proposal = Proposal::new(session.client, CLOSE_NUMBER, Payload::Close.encode());
        self.submit(now, proposal, PendingRequest::Close(caller));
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
pub(super) fn verify_result(
    response: ProposeResponse,
    proposal: Option<&Proposal>,
) -> Result<ProposeResponse, ProposeError> {
    let Some(SessionResponse::Bound { request, result }) =
        response.result.as_ref().and_then(SessionResponse::decode_shared)
    else {
        return Ok(response);
    };
    if command_of(proposal).is_none_or(|command| Fingerprint::of(&command) != request) {
        return Err(ProposeError::NumberReused);
    }
    Ok(ProposeResponse { result: Some(SessionResponse::Result(result).encode()), ..response })
}

pub(super) fn decode_closed(response: ProposeResponse) -> Result<Response, ProposeError> {
    match response.result.as_deref().and_then(SessionResponse::decode) {
        Some(SessionResponse::Closed) => Ok(Response::Closed),
        Some(_) | None => Err(ProposeError::NoSession),
    }
}
