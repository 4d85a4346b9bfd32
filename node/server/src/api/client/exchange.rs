//! Runs an unverified request under the policy in `retry`, and tracks whether it may have taken effect.
//!
//! A hung node may execute a request when it resumes, long after the client has succeeded elsewhere. So only reads and
//! deduplicated writes are hedged. Any other request hedges a probe instead, and goes to one responsive node at a time.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{AUTHORIZATION, HeaderName};
use hyper::{Method, Request, Response, StatusCode};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use super::pool::with_timeout;
use super::retry::{ATTEMPT_TIMEOUT, Attempts, GRACE_PERIOD, Schedule, late_after};
use super::{Client, ClientError, MAX_RESPONSE_BYTES, Problem, SessionRequest};

/// Timeout for downloading a backup.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(600);

/// A snapshot's length fits into 32 bits.
const MAX_BACKUP_BYTES: usize = u32::MAX as usize;

pub(super) struct Call<'a> {
    pub(super) method: Method,
    pub(super) target: &'a str,
    pub(super) body: Bytes,
    pub(super) session: Option<SessionRequest>,
    pub(super) condition: Option<(HeaderName, String)>,
    pub(super) kind: CallKind,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum CallKind {
    /// Changes neither keys nor membership.
    Read,
    /// A read that is too expensive to hedge.
    Backup,
    /// A session applies at most one of its copies.
    Write,
    /// May be repeated after an attempt has ended, but a late copy could undo a later request.
    Idempotent,
    /// Not retried after an attempt with an unknown outcome.
    Once,
}

/// A request in flight.
struct Exchange<'a> {
    client: &'a Client,
    call: &'a Call<'a>,
    timeout: Duration,
    deadline: Instant,
    /// The number of copies that were sent and not rejected.
    unresolved_copies: AtomicUsize,
    /// Held while a request that is not hedged is at a node.
    send_lock: Mutex<()>,
}

enum AttemptOutcome {
    /// The result of the whole request.
    Final(Result<Response<Bytes>, ClientError>),
    /// An error response that a retry may fix.
    Retry(Problem),
    /// The connection failed or timed out, for this reason.
    NoResponse(String),
}

impl<'a> Call<'a> {
    pub(super) fn new(kind: CallKind, method: Method, target: &'a str) -> Self {
        Self { method, target, body: Bytes::new(), session: None, condition: None, kind }
    }

    fn is_hedged(&self) -> bool {
        matches!(self.kind, CallKind::Read | CallKind::Write)
    }

    fn is_read(&self) -> bool {
        matches!(self.kind, CallKind::Read | CallKind::Backup)
    }
}

impl Client {
    /// Retries `call` for `timeout`. The next request starts at the node that has given the result.
    pub(super) async fn exchange(
        &mut self,
        call: &Call<'_>,
        timeout: Duration,
    ) -> Result<Response<Bytes>, ClientError> {
        let deadline = Instant::now() + timeout;
        let exchange = Exchange {
            client: self,
            call,
            timeout,
            deadline,
            unresolved_copies: AtomicUsize::new(0),
            send_lock: Mutex::new(()),
        };
        let (url, result) = exchange.run().await?;
        self.target = url;
        result
    }
}

impl Exchange<'_> {
    /// Returns the first final result with its endpoint. Fails if there is none in time.
    async fn run(&self) -> Result<(String, Result<Response<Bytes>, ClientError>), ClientError> {
        let schedule = Schedule::new(&self.client.endpoints, &self.client.target, self.timeout);
        let mut attempts = Attempts::new(schedule, |url| self.attempt(url));
        let mut node_error = None;
        let mut transport_error = None;
        let mut redirect = None;
        loop {
            let finished_attempt = tokio::select! {
                biased;
                finished_attempt = attempts.next() => finished_attempt,
                () = self.wait_for_timeout() => None,
            };
            let Some((url, outcome)) = finished_attempt else { break };
            match outcome {
                AttemptOutcome::Final(result) => return Ok((url, result)),
                AttemptOutcome::Retry(Problem { leader_api: Some(leader), .. }) => {
                    // A redirect from TLS to plain HTTP would expose the token.
                    if leader.starts_with("https:") || !url.starts_with("https:") {
                        attempts.schedule.redirect(&leader);
                    }
                    redirect = Some(format!("{url} redirects to {leader}, which has not served the request"));
                }
                AttemptOutcome::Retry(Problem { detail, .. }) => node_error = Some(detail),
                AttemptOutcome::NoResponse(reason) => transport_error = Some(reason),
            }
        }

        // An error response from a live node says more than a connection error from a dead one.
        let reason = node_error.or(transport_error).or(redirect);
        let reason = reason.unwrap_or_else(|| format!("{}: timed out", self.client.target));
        Err(if self.is_outcome_unknown() { ClientError::Unknown(reason) } else { ClientError::Unavailable(reason) })
    }

    /// Completes after the deadline, but lets the only copy of a request that is not hedged finish.
    async fn wait_for_timeout(&self) {
        sleep_until(self.deadline + GRACE_PERIOD).await;
        drop(self.send_lock.lock().await);
    }

    fn is_outcome_unknown(&self) -> bool {
        !self.call.is_read() && self.unresolved_copies.load(Relaxed) > 0
    }

    async fn attempt(&self, url: String) -> AttemptOutcome {
        if self.call.is_hedged() {
            let response = with_timeout(ATTEMPT_TIMEOUT, self.send(&url, MAX_RESPONSE_BYTES)).await;
            return self.classify(&url, response);
        }

        if let Err(error) = self.client.pool.probe(&url, ATTEMPT_TIMEOUT).await {
            return AttemptOutcome::NoResponse(format!("{url}: {error}"));
        }
        // A node with a hung disk or a cut link responds to the probe, but would hold the request until it times out.
        // So the other nodes get their turn first.
        if self.client.endpoints.len() > 1 && self.client.pool.is_unready(&url, ATTEMPT_TIMEOUT).await {
            sleep(2 * late_after(self.timeout)).await;
        }

        // After a final outcome, `run` returns without polling the attempts that wait here.
        let _send_guard = self.send_lock.lock().await;
        if Instant::now() >= self.deadline {
            return AttemptOutcome::NoResponse("timed out".into());
        }
        let response = if self.call.kind == CallKind::Backup {
            tokio::select! {
                response = with_timeout(BACKUP_TIMEOUT, self.send(&url, MAX_BACKUP_BYTES)) => response,
                error = self.client.pool.wait_until_hung(&url, ATTEMPT_TIMEOUT) => Err(error),
            }
        } else {
            // This outlasts the deadline, so no second copy is sent while a hung node holds the first.
            with_timeout(self.timeout.max(ATTEMPT_TIMEOUT), self.send(&url, MAX_RESPONSE_BYTES)).await
        };
        match self.classify(&url, response) {
            AttemptOutcome::Retry(Problem { detail, .. }) | AttemptOutcome::NoResponse(detail)
                if self.call.kind == CallKind::Once && self.is_outcome_unknown() =>
            {
                AttemptOutcome::Final(Err(ClientError::Unknown(detail)))
            }
            outcome => outcome,
        }
    }

    async fn send(&self, url: &str, max_bytes: usize) -> io::Result<Response<Bytes>> {
        let Self { client, call, .. } = self;
        let mut connection = client.pool.take(url).await?;
        let mut request = Request::builder().method(&call.method).uri(call.target);
        if let Some(authorization) = &client.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some(SessionRequest { session, number }) = &call.session {
            request = request.header("session", session).header("request-number", *number);
            request = request.header("acknowledged", number - 1);
        }
        if let Some((name, value)) = &call.condition {
            request = request.header(name, value);
        }

        self.unresolved_copies.fetch_add(1, Relaxed);
        let response = connection.send(request, call.body.clone(), max_bytes).await?;
        let status = response.status();
        if status.is_redirection() || status.is_client_error() || status == StatusCode::SERVICE_UNAVAILABLE {
            self.unresolved_copies.fetch_sub(1, Relaxed);
        }
        client.pool.put(url, connection);
        Ok(response)
    }

    fn classify(&self, url: &str, response: io::Result<Response<Bytes>>) -> AttemptOutcome {
        let response = match response {
            Ok(response) if response.status().is_success() => return AttemptOutcome::Final(Ok(response)),
            Ok(response) => response,
            Err(error) => return AttemptOutcome::NoResponse(format!("{url}: {error}")),
        };
        let problem = Problem::from_response(url, response.status(), response.body());
        // A session gives these results to all copies of a request.
        let applies_to_all_copies = matches!(problem.code.as_str(), "no-key" | "declined" | "fault");
        let error = match response.status() {
            // The server's error message refers to a command, which would be misleading for a read.
            StatusCode::GATEWAY_TIMEOUT if self.call.is_read() => {
                let detail = format!("{url} timed out waiting for a quorum");
                return AttemptOutcome::Retry(Problem { detail, ..problem });
            }
            StatusCode::GATEWAY_TIMEOUT if problem.code == "expired" => ClientError::Unknown(problem.detail),
            _ if Problem::is_transient(response.status()) => return AttemptOutcome::Retry(problem),
            StatusCode::PRECONDITION_FAILED => ClientError::ConditionFailed(problem.detail),
            _ if self.is_outcome_unknown() && !applies_to_all_copies => ClientError::Unknown(problem.detail),
            status => ClientError::Rejected { status: status.as_u16(), code: problem.code, detail: problem.detail },
        };
        AttemptOutcome::Final(Err(error))
    }
}
