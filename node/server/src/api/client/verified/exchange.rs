//! Sends a signed batch to the replicas until one of them returns a valid receipt.
//!
//! The batch first goes to the replica that responded last, and `retry` decides when it goes to the others (PBFT §4.1).
//! An HTTP error is not signed, so it ends the exchange only if f+1 endpoints report it. Redirects are not followed,
//! and the token is not sent.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use hyper::Response;
use hyper::header::CONTENT_TYPE;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::types::NodeId;
use quorumscope_node::os::lock;
use quorumscope_node::setup::config::Trust;
use tokio::time::{Instant, timeout, timeout_at};

use super::{VerifiedResult, VerifyingClient};
use crate::api::body::BYTES;
use crate::api::client::retry::{ATTEMPT_TIMEOUT, Attempts, Schedule, late_after};
use crate::api::client::{ClientError, Problem, parse};
use crate::api::one_off::TimeResponse;
use crate::signed::{BatchResponse, Request, RequestResult, SignedBatch};

/// The maximum number of characters that are quoted from a replica's error message.
const MAX_QUOTED_CHARS: usize = 200;

/// The maximum size of a response to `GET /time`.
const MAX_TIME_BYTES: usize = 1 << 10;

/// How a replica's response failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureKind {
    /// The response claimed success without a valid receipt.
    Invalid,
    /// The replica returned an error, or a receipt whose signers the client does not know as voters.
    Error,
    /// The response was late, and another replica responded first.
    Late,
    /// The connection failed.
    Unreachable,
}

/// A response that a verifying client did not accept.
///
/// This is not evidence for a third party. Without TLS, the network may also have changed the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaFailure {
    /// The replica, if `client.toml` lists one with this endpoint.
    pub node: Option<NodeId>,
    /// The base URL that the request was sent to.
    pub endpoint: String,
    /// The kind of failure.
    pub kind: FailureKind,
    /// A description for people.
    pub detail: String,
}

pub(super) struct Endpoint {
    url: String,
    node: Option<NodeId>,
}

/// An exchange that ended without a verified result.
pub(super) struct ExchangeError {
    error: ClientError,
    /// Whether any replica may have received the batch.
    was_sent: bool,
}

/// A failed attempt at one endpoint.
struct AttemptError {
    kind: FailureKind,
    detail: String,
    /// The status and code of an HTTP error that a retry cannot fix.
    permanent_rejection: Option<(u16, String)>,
}

/// A batch in flight.
struct Exchange<'a> {
    client: &'a VerifyingClient,
    batch: SignedBatch,
    hashes: Vec<Hash256>,
    was_sent: AtomicBool,
}

impl Endpoint {
    pub(super) fn new(url: &str, trust: &Trust) -> Self {
        let node = trust.replicas.iter().rfind(|replica| replica.api == url).map(|replica| replica.id);
        Self { url: url.into(), node }
    }

    fn failure(&self, error: &AttemptError) -> ReplicaFailure {
        ReplicaFailure { node: self.node, endpoint: self.url.clone(), kind: error.kind, detail: error.detail.clone() }
    }
}

impl VerifyingClient {
    /// The base URL of the replica that gets the next batch first.
    pub(in crate::api::client) fn preferred_url(&self) -> &str {
        &self.endpoints[self.preferred_position.load(Relaxed)].url
    }

    /// Sends the next batch to `url` first, if it is one of the endpoints.
    pub(in crate::api::client) fn prefer(&self, url: &str) {
        if let Some(position) = self.position_of(url) {
            self.preferred_position.store(position, Relaxed);
        }
    }

    /// Signs the requests, and returns a verified result for each.
    pub(super) async fn exchange(
        &self,
        requests: Vec<Request>,
        deadline: Instant,
    ) -> Result<Vec<VerifiedResult>, ExchangeError> {
        let credential = self.credential().map_err(|error| ExchangeError { error, was_sent: false })?;
        let batch = SignedBatch::new(credential, requests, None);
        let exchange = Exchange { client: self, hashes: batch.hashes(), batch, was_sent: AtomicBool::new(false) };

        let mut errors = BTreeMap::new();
        let outcome = timeout_at(deadline, exchange.run(&mut errors)).await;
        let outcome = outcome.unwrap_or_else(|_| Err(self.timeout_error(&errors)));
        outcome.map_err(|error| ExchangeError { error, was_sent: exchange.was_sent.load(Relaxed) })
    }

    /// The unverified time of the first replica that reports one, or `None` if none does so promptly.
    pub(super) async fn replica_time_ms(&self) -> Option<u64> {
        let deadline = Instant::now() + 2 * late_after(self.timeout);
        let mut attempts = Attempts::new(self.new_schedule(), |url| self.fetch_time_ms(url));
        loop {
            let (url, time_ms) = timeout_at(deadline, attempts.next()).await.ok()??;
            if time_ms.is_none() {
                attempts.schedule.exclude(&url);
                continue;
            }
            // The write must not wait for the same replica again.
            if let Some(straggler) = attempts.schedule.straggler() {
                self.report_late(straggler);
                self.prefer(&url);
            }
            return time_ms;
        }
    }

    async fn fetch_time_ms(&self, url: String) -> Option<u64> {
        let response = self.pool.get(&url, "/time", MAX_TIME_BYTES).await.ok()?;
        let TimeResponse { time_ms } = parse(response.body()).ok()?;
        Some(time_ms)
    }

    fn new_schedule(&self) -> Schedule {
        Schedule::new(self.endpoints.iter().map(|endpoint| &endpoint.url), self.preferred_url(), self.timeout)
    }

    fn position_of(&self, url: &str) -> Option<usize> {
        self.endpoints.iter().position(|endpoint| endpoint.url == url)
    }

    fn report_late(&self, url: &str) {
        if let Some(position) = self.position_of(url) {
            self.report_failure(position, &AttemptError::late(late_after(self.timeout)));
        }
    }

    fn report_failure(&self, position: usize, error: &AttemptError) {
        lock(&self.failures).insert((position, error.kind), self.endpoints[position].failure(error));
    }

    fn timeout_error(&self, errors: &BTreeMap<usize, AttemptError>) -> ClientError {
        let mut text = String::from("no verified response arrived in time; check that a quorum is running");
        // No replica did better, so being late is not held against the one that was tried first.
        for (position, error) in errors.iter().filter(|(_, error)| error.kind != FailureKind::Late) {
            text += &format!("; {}", self.endpoints[*position].failure(error));
        }
        ClientError::Unavailable(text)
    }

    /// Returns a rejection that f+1 endpoints have sent, or all endpoints if there are fewer.
    fn agreed_rejection(&self, errors: &BTreeMap<usize, AttemptError>) -> Option<ClientError> {
        let required_count = self.endpoints.len().min(self.trusted_voters().quorum().one_honest() as usize);
        for error in errors.values() {
            let Some((status, code)) = &error.permanent_rejection else { continue };
            let matching_errors = errors.values().filter(|other_error| {
                other_error.permanent_rejection == error.permanent_rejection && other_error.detail == error.detail
            });
            if matching_errors.count() >= required_count {
                return Some(ClientError::Rejected {
                    status: *status,
                    code: code.clone(),
                    detail: error.detail.clone(),
                });
            }
        }
        None
    }
}

impl Exchange<'_> {
    /// Runs until a result, an agreed rejection or the timeout. `errors` receives the last error of each endpoint.
    async fn run(&self, errors: &mut BTreeMap<usize, AttemptError>) -> Result<Vec<VerifiedResult>, ClientError> {
        let client = self.client;
        let mut attempts = Attempts::new(client.new_schedule(), |url| self.attempt(url));
        while let Some((url, outcome)) = attempts.next().await {
            let position = client.position_of(&url).expect("no redirect adds an endpoint");
            match outcome {
                Ok(results) => {
                    self.on_success(position, errors);
                    if let Some(straggler) = attempts.schedule.straggler() {
                        client.report_late(straggler);
                    }
                    return Ok(results);
                }
                Err(error) => self.on_error(position, error, errors)?,
            }
        }
        Err(client.timeout_error(errors))
    }

    /// A late response or an error is held against a replica only if another replica did better.
    fn on_success(&self, position: usize, errors: &BTreeMap<usize, AttemptError>) {
        self.client.preferred_position.store(position, Relaxed);
        for (other_position, error) in errors {
            if *other_position != position {
                self.client.report_failure(*other_position, error);
            }
        }
    }

    fn on_error(
        &self,
        position: usize,
        error: AttemptError,
        errors: &mut BTreeMap<usize, AttemptError>,
    ) -> Result<(), ClientError> {
        if error.kind == FailureKind::Invalid {
            self.client.report_failure(position, &error);
        }
        errors.insert(position, error);
        match self.client.agreed_rejection(errors) {
            Some(rejection) => Err(rejection),
            None => Ok(()),
        }
    }

    async fn attempt(&self, url: String) -> Result<Vec<VerifiedResult>, AttemptError> {
        let known_epoch = lock(&self.client.trust).known_epoch();
        match timeout(ATTEMPT_TIMEOUT, self.post(&url, known_epoch)).await {
            Ok(Ok(response)) if response.status().is_success() => self.verify(response.body(), known_epoch),
            Ok(Ok(response)) => Err(AttemptError::from_response(&response)),
            Ok(Err(error)) => Err(AttemptError::new(FailureKind::Unreachable, error.to_string())),
            Err(_) => Err(AttemptError::late(ATTEMPT_TIMEOUT)),
        }
    }

    async fn post(&self, url: &str, known_epoch: Option<u64>) -> io::Result<Response<Bytes>> {
        let mut connection = self.client.pool.take(url).await?;
        let request = hyper::Request::post("/bft/requests").header(CONTENT_TYPE, BYTES);
        let body = SignedBatch { known_epoch, ..self.batch.clone() }.encode();
        let limit = BatchResponse::max_bytes(self.hashes.len());
        self.was_sent.store(true, Relaxed);
        let response = connection.send(request, body, limit).await?;
        self.client.pool.put(url, connection);
        Ok(response)
    }

    fn verify(&self, body: &[u8], known_epoch: Option<u64>) -> Result<Vec<VerifiedResult>, AttemptError> {
        let malformed = || AttemptError::new(FailureKind::Invalid, "it has no receipt for this request");
        let response = BatchResponse::decode(body, self.hashes.len()).ok_or_else(malformed)?;
        let digest = response.digest(&self.hashes);

        let mut trust = lock(&self.client.trust);
        // An honest replica's receipt fails if another response has proven a later epoch in the meantime.
        let kind = if trust.known_epoch() == known_epoch { FailureKind::Invalid } else { FailureKind::Error };
        if let Err(error) = trust.verify(&digest, &response.receipt) {
            let Some(voter) = trust.voter_without_key() else { return Err(AttemptError::new(kind, error.to_string())) };
            let detail = format!("the key of {voter} is unknown; set `ca` or add it to [[trust.replica]]");
            return Err(AttemptError::new(FailureKind::Error, detail));
        }

        let mut results = Vec::new();
        for execution in &response.executions {
            let result = RequestResult::decode(&execution.result).ok_or_else(malformed)?;
            results.push((execution.index, result));
        }
        Ok(results)
    }
}

impl AttemptError {
    fn new(kind: FailureKind, detail: impl Into<String>) -> Self {
        Self { kind, detail: detail.into(), permanent_rejection: None }
    }

    fn late(limit: Duration) -> Self {
        Self::new(FailureKind::Late, format!("no response within {} ms", limit.as_millis()))
    }

    fn from_response(response: &Response<Bytes>) -> Self {
        let status = response.status();
        let Problem { code, detail, .. } = parse(response.body()).unwrap_or_default();
        let detail = if detail.is_empty() { status.to_string() } else { sanitize(&detail) };
        let permanent_rejection =
            if Problem::is_transient(status) { None } else { Some((status.as_u16(), sanitize(&code))) };
        Self { kind: FailureKind::Error, detail, permanent_rejection }
    }
}

/// Shortens untrusted text, and removes the characters with which it could control a terminal.
fn sanitize(text: &str) -> String {
    text.chars().filter(|character| matches!(character, ' '..='~')).take(MAX_QUOTED_CHARS).collect()
}

impl ExchangeError {
    /// Any replica that has received a write can still commit it, whatever the replicas have responded.
    pub(super) fn to_error(&self, is_write: bool) -> ClientError {
        match &self.error {
            ClientError::Unavailable(detail) | ClientError::Rejected { detail, .. } if is_write && self.was_sent => {
                ClientError::Unknown(detail.clone())
            }
            error => error.clone(),
        }
    }
}

impl fmt::Display for ReplicaFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, endpoint, kind, detail } = self;
        let event = match kind {
            FailureKind::Invalid => "sent an invalid response",
            FailureKind::Error => "failed",
            FailureKind::Late => "was late",
            FailureKind::Unreachable => "is unreachable",
        };
        match node {
            Some(node) => write!(f, "{node} ({endpoint}) {event}: {detail}"),
            None => write!(f, "{endpoint} {event}: {detail}"),
        }
    }
}
