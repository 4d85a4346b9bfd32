//! Numbers and signs batches, and keeps the session that deduplicates their writes.
//!
//! A write is never moved to another session after it was sent. A Byzantine replica could have executed it in secret,
//! so only a verified result shows what happened to it. The exception is a one-off write that f+1 replicas have
//! declined, because no copy of it can execute.

use std::time::Duration;

use quorumscope_core::machine::kv::ListRequest;
use quorumscope_core::machine::session::{OneOff, Owner, Payload, SESSION_IDLE_LIMIT};
use quorumscope_core::types::{LogIndex, RequestNumber};
use quorumscope_node::os::entropy::random_seed;
use tokio::time::Instant;

use super::results::to_client_error;
use super::{PendingRequest, VerifiedResult, VerifyingClient};
use crate::api::client::{ClientError, SHORT_TIMEOUT, one_off, unexpected_response};
use crate::signed::{Rejection, Request, RequestResult};

/// A session that has been idle for this long is opened again before a write, well before the cluster expires it.
const REOPEN_AFTER: Duration = Duration::from_micros(SESSION_IDLE_LIMIT.0 / 10);

/// Sends one batch at a time.
#[derive(Default)]
pub(super) struct Sender {
    /// Chosen with the first request.
    nonce: Option<u128>,
    last_number: u64,
    /// The session's ID, and the time at which its last successful write was sent.
    session: Option<(LogIndex, Instant)>,
}

impl Sender {
    /// Returns one result for each request.
    pub(super) async fn send(
        &mut self,
        client: &VerifyingClient,
        batch: &[PendingRequest],
    ) -> Vec<Result<VerifiedResult, ClientError>> {
        let Some(deadline) = batch.iter().map(|request| request.deadline).max() else { return Vec::new() };
        if let [request] = batch
            && let Some(result) = self.send_one_off(client, request).await.transpose()
        {
            return vec![result];
        }

        let requests = match self.prepare_requests(client, batch, deadline).await {
            Ok(requests) => requests,
            Err(error) => return vec![Err(error); batch.len()],
        };
        let sent_at = Instant::now();
        match client.exchange(requests, deadline).await {
            Ok(results) => {
                self.update_session(&results, sent_at);
                results.into_iter().map(Ok).collect()
            }
            Err(failure) => batch.iter().map(|request| Err(failure.to_error(request.body.is_write))).collect(),
        }
    }

    /// Closes the session. If that fails, the session expires by itself.
    pub(super) async fn close(mut self, client: &VerifyingClient) {
        if self.session.is_some()
            && let Ok(close_request) = self.next_request(client, Payload::Close, None)
        {
            drop(client.exchange(vec![close_request], Instant::now() + SHORT_TIMEOUT.min(client.timeout)).await);
        }
    }

    /// Sends a one-off write. Returns `None` if the request had no effect and must use the session.
    async fn send_one_off(
        &mut self,
        client: &VerifyingClient,
        PendingRequest { body, deadline, .. }: &PendingRequest,
    ) -> Result<Option<VerifiedResult>, ClientError> {
        if !body.prefers_one_off || self.session.is_some() {
            return Ok(None);
        }
        let Some(lifetime_ms) = one_off::lifetime_ms(client.timeout) else { return Ok(None) };
        if !client.replica_time_ms().await.is_some_and(one_off::agrees_with_local_clock) {
            return Ok(None);
        }

        let write = OneOff { nonce: random_u64()?, deadline: one_off::deadline_after(lifetime_ms) };
        let request = self.next_request(client, write.payload(body.command.clone()), None)?;
        let mut results = client.exchange(vec![request], *deadline).await.map_err(|failure| failure.to_error(true))?;
        match results.pop().ok_or_else(unexpected_response)? {
            (_, RequestResult::Rejected(Rejection::Declined)) => Ok(None),
            result => Ok(Some(result)),
        }
    }

    /// Opens the session if the batch needs it, and numbers the requests.
    async fn prepare_requests(
        &mut self,
        client: &VerifyingClient,
        batch: &[PendingRequest],
        deadline: Instant,
    ) -> Result<Vec<Request>, ClientError> {
        let has_write = batch.iter().any(|request| request.body.is_write);
        let session = match self.session {
            _ if !has_write => LogIndex::ZERO,
            Some((id, last_used)) if last_used.elapsed() < REOPEN_AFTER => id,
            Some(_) | None => self.open_session(client, deadline).await?,
        };

        let acknowledged = RequestNumber(self.last_number);
        let mut requests = Vec::new();
        for PendingRequest { body, .. } in batch {
            let session = if body.is_write { session } else { LogIndex::ZERO };
            let payload = Payload::Command { session, acknowledged, command: body.command.clone() };
            requests.push(self.next_request(client, payload, body.list.clone())?);
        }
        Ok(requests)
    }

    async fn open_session(&mut self, client: &VerifyingClient, deadline: Instant) -> Result<LogIndex, ClientError> {
        let owner = Owner::named(&client.credential()?.capability.subject);
        let open_request = self.next_request(client, Payload::OpenFor { owner }, None)?;
        let sent_at = Instant::now();
        let mut results =
            client.exchange(vec![open_request], deadline).await.map_err(|failure| failure.to_error(false))?;
        match results.pop().map(|(_, result)| result) {
            Some(RequestResult::Opened(id)) => {
                self.session = Some((id, sent_at));
                Ok(id)
            }
            Some(unexpected_result) => Err(to_client_error(&unexpected_result)),
            None => Err(Rejection::Malformed.into()),
        }
    }

    fn update_session(&mut self, results: &[VerifiedResult], sent_at: Instant) {
        for (_, result) in results {
            if *result == RequestResult::Rejected(Rejection::NoSession) {
                self.session = None;
            } else if matches!(result, RequestResult::Written { .. })
                && let Some((_, last_used)) = &mut self.session
            {
                *last_used = sent_at;
            }
        }
    }

    fn next_request(
        &mut self,
        client: &VerifyingClient,
        payload: Payload,
        list: Option<ListRequest>,
    ) -> Result<Request, ClientError> {
        let nonce = match self.nonce {
            Some(nonce) => nonce,
            None => (u128::from(random_u64()?) << 64) | u128::from(random_u64()?),
        };
        self.nonce = Some(nonce);
        self.last_number += 1;
        let client_id = Request::client_of(&client.credential()?.key.public(), nonce);
        Ok(Request { payload, client: client_id, list, nonce, number: RequestNumber(self.last_number) })
    }
}

fn random_u64() -> Result<u64, ClientError> {
    random_seed().map_err(|error| ClientError::Config(error.to_string()))
}
