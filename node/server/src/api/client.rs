//! Client for the REST API.
//!
//! The client follows leader redirects and fails over to the next endpoint if a node fails. After a second without a
//! result, it tries all endpoints concurrently. Writes are sent in a session and retried with the same request number,
//! so they are applied at most once. A client runs one request at a time; clone it for concurrent requests.
//!
//! If the configuration has a `[trust]` section, as that of a Byzantine cluster does, the client signs its writes, reads
//! and lists, and accepts a result only with the signatures of f+1 replicas. Stale reads, watches and admin requests
//! still trust the node that responds. See docs/how-to/verifying.md.
//!
//! ```no_run
//! use quorumscope_server::{api::client::Client, config::ClientConfig};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let config = ClientConfig::load("demo/client.toml")?;
//! let mut client = Client::new(&config, std::time::Duration::from_secs(10))?;
//! client.set("balance", "100", None).await?;
//! for failure in client.take_failures() {
//!     eprintln!("{failure}");
//! }
//! # Ok(())
//! # }
//! ```

mod connection;
mod exchange;
mod keys;
mod one_off;
mod pool;
mod retry;
mod verified;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::HeaderValue;
use hyper::{Method, Response, StatusCode};
use quorumscope_core::replica::receipt::TrustedVoters;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

pub use connection::Connection;
use exchange::{Call, CallKind};
pub use keys::{Condition, Entry, Page, WriteResponse};
use pool::ConnectionPool;
use quorumscope_node::setup::config::ClientConfig;
use quorumscope_node::setup::credential::Credential;
use quorumscope_node::setup::tls;
use verified::VerifyingClient;
pub use verified::{FailureKind, ReplicaFailure};
pub use watch::{Watch, WatchEvent, WatchEventKind};

/// Timeout for a request that a command can do without: one node's status, or the close of a session.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum response size. The largest response is a federation's agent list, which exceeds even a maximum-size value
/// with every byte JSON-escaped.
const MAX_RESPONSE_BYTES: usize = 32 << 20;

/// Error returned by a client request.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClientError {
    /// The client configuration is invalid.
    #[error("{0}")]
    Config(String),
    /// The cluster rejected the request. Retrying will not help.
    #[error("{detail}")]
    Rejected {
        /// The HTTP status.
        status: u16,
        /// Stable error code, such as `forbidden`.
        code: String,
        /// Human-readable description of the error.
        detail: String,
    },
    /// The write's condition was false, so the key is unchanged.
    #[error("{0}")]
    ConditionFailed(String),
    /// The changes after the watch's cursor have been compacted on all nodes. To recover, list the keys and watch from
    /// the list's cursor.
    #[error("{0}")]
    Compacted(String),
    /// No node accepted the request before the timeout. The request had no effect.
    #[error("the cluster did not accept the request: {0}")]
    Unavailable(String),
    /// The outcome is unknown: the request may have been applied, or may be applied later.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

/// REST client for a cluster.
///
/// Clones send requests concurrently. Those of a verifying client share batches, which is much faster than separate
/// clients, and must run on one Tokio runtime.
pub struct Client {
    endpoints: Vec<String>,
    authorization: Option<HeaderValue>,
    pool: ConnectionPool,
    ca: Option<std::path::PathBuf>,
    timeout: Duration,
    /// Base URL for the next attempt: a configured endpoint, or the leader named in a redirect.
    target: String,
    /// The open session, with the last request number used in it.
    session: Option<SessionRequest>,
    prefers_one_off: bool,
    /// `None` if the client does not verify responses.
    verifier: Option<Arc<VerifyingClient>>,
}

impl Clone for Client {
    fn clone(&self) -> Self {
        Self {
            endpoints: self.endpoints.clone(),
            authorization: self.authorization.clone(),
            pool: self.pool.clone(),
            ca: self.ca.clone(),
            target: self.target.clone(),
            session: None,
            verifier: self.verifier.clone(),
            ..*self
        }
    }
}

/// Identifies a write, so that the cluster applies it at most once.
#[derive(Clone)]
struct SessionRequest {
    session: String,
    number: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Problem {
    code: String,
    detail: String,
    leader_api: Option<String>,
}

#[derive(Deserialize)]
struct SessionBody {
    session: String,
    /// The node's time, if the session has a deadline.
    time_ms: Option<u64>,
}

impl Client {
    /// Creates a client that retries each request for up to `timeout`. The connection is opened on the first request.
    ///
    /// # Errors
    /// Fails if no endpoint is configured, an endpoint or `trust` is invalid, or the token, the credential or the CA
    /// certificate cannot be read.
    pub fn new(config: &ClientConfig, timeout: Duration) -> Result<Self, ClientError> {
        let config_error = |problem: &dyn ToString| ClientError::Config(problem.to_string());
        let mut endpoints = Vec::new();
        for url in &config.endpoints {
            endpoints.push(quorumscope_node::setup::config::base_url(url).map_err(|error| config_error(&error))?);
        }
        let target = endpoints.first().ok_or_else(|| config_error(&"specify at least one endpoint"))?.clone();

        let tls = config.ca.as_deref().map(tls::connector).transpose().map_err(|error| config_error(&error))?;
        if tls.is_none() && endpoints.iter().any(|url| url.starts_with("https:")) {
            return Err(config_error(&"an https endpoint needs the cluster's ca.crt; set `ca` to its path"));
        }

        let token = config.token().map_err(|error| config_error(&error))?;
        if token.as_deref().is_some_and(Credential::is_credential) {
            return Err(config_error(
                &"the token file holds a credential; use it as `credential_file` or --credential-file",
            ));
        }
        let bearer = token.map(|token| format!("Bearer {token}").try_into());
        let authorization =
            bearer.transpose().map_err(|_| config_error(&"the token file must contain exactly one line"))?;

        let ca = config.ca.clone();
        let verifier = match (&config.trust, &config.credential_file) {
            (Some(trust), _) => Some(VerifyingClient::new(config, trust, &endpoints, tls.clone(), timeout)?),
            (None, Some(_)) => {
                return Err(config_error(&"a credential needs the [trust] section of the cluster's client.toml"));
            }
            (None, None) => None,
        };
        Ok(Self {
            endpoints,
            authorization,
            pool: ConnectionPool::new(tls),
            ca,
            timeout,
            target,
            session: None,
            prefers_one_off: false,
            verifier,
        })
    }

    /// Sends writes without opening a session first, which saves a short-lived client two of three rounds of consensus.
    /// Each write is still applied at most once, but the response to a retry has [`WriteResponse::previous_omitted`].
    ///
    /// The client still opens a session if its clock and the node's disagree, or if the cluster has too many one-off
    /// writes. So call [`Self::close`] as usual.
    #[must_use]
    pub fn with_one_off_writes(self) -> Self {
        Self { prefers_one_off: true, ..self }
    }

    /// The latest epoch that the client has verified, with its voters. `None` if the client does not verify responses.
    #[must_use]
    pub fn trusted_voters(&self) -> Option<TrustedVoters> {
        self.verifier.as_ref().map(|verifier| verifier.trusted_voters())
    }

    /// Returns the responses that a verifying client and its clones have not accepted since the last call: the latest
    /// of each kind for each endpoint. The requests may have succeeded at another replica.
    #[must_use]
    pub fn take_failures(&self) -> Vec<ReplicaFailure> {
        self.verifier.as_ref().map(|verifier| verifier.take_failures()).unwrap_or_default()
    }

    /// Path of the configured `ca.crt`. `config generate` writes the operator's other files to the same directory.
    #[must_use]
    pub fn ca(&self) -> Option<&std::path::Path> {
        self.ca.as_deref()
    }

    /// Returns a client with the same token and CA for other nodes of the cluster. If this client uses TLS, plain HTTP
    /// endpoints are dropped so that the token is not exposed. Returns `None` if no endpoint remains. Verified
    /// requests keep using the configured endpoints.
    #[must_use]
    pub fn with_endpoints(&self, mut endpoints: Vec<String>) -> Option<Self> {
        endpoints.retain(|url| url.starts_with("https:") || !self.target.starts_with("https:"));
        let target = endpoints.first()?.clone();
        Some(Self { endpoints, target, ..self.clone() })
    }

    /// Total time for which the client retries a request.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// The base URL that the next request tries first.
    pub(crate) fn target(&self) -> &str {
        self.verifier.as_ref().map_or(&self.target, |verifier| verifier.preferred_url())
    }

    /// Makes the next request try `endpoint` first.
    pub fn set_target(&mut self, endpoint: &str) {
        if let Some(verifier) = &self.verifier {
            verifier.prefer(endpoint);
        }
        self.target = endpoint.into();
    }

    /// The configured base URLs.
    #[must_use]
    pub fn endpoints(&self) -> &[String] {
        &self.endpoints
    }

    /// Sends an admin request with `POST` to `path`, such as `/raft/members`, and returns the JSON response.
    ///
    /// # Errors
    /// Same as [`Self::set`]. A request with an unknown outcome is not retried.
    pub async fn post(&mut self, path: &str, body: &Value) -> Result<Value, ClientError> {
        let call = Call { body: body.to_string().into(), ..Call::new(CallKind::Once, Method::POST, path) };
        parse(&self.fetch_body(&call).await?)
    }

    /// Sends a `POST` whose `body` names a session or only reads, and returns the JSON response. Copies may reach
    /// several nodes at once.
    ///
    /// # Errors
    /// Same as [`Self::set`].
    pub async fn post_in_session(&mut self, path: &str, body: &Value) -> Result<Value, ClientError> {
        let call = Call { body: body.to_string().into(), ..Call::new(CallKind::Write, Method::POST, path) };
        parse(&self.fetch_body(&call).await?)
    }

    /// Sends an idempotent request and returns the JSON response. Only a `GET` may reach several nodes at once.
    ///
    /// # Errors
    /// Same as [`Self::set`].
    pub async fn request(&mut self, method: Method, path: &str, body: impl Into<Bytes>) -> Result<Value, ClientError> {
        let kind = if method == Method::GET { CallKind::Read } else { CallKind::Idempotent };
        let call = Call { body: body.into(), ..Call::new(kind, method, path) };
        parse(&self.fetch_body(&call).await?)
    }

    /// Downloads a backup. Use [`quorumscope_node::setup::backup::decode`] to verify and decode it.
    ///
    /// # Errors
    /// Same as [`Self::get`].
    pub async fn backup(&mut self) -> Result<Bytes, ClientError> {
        self.fetch_body(&Call::new(CallKind::Backup, Method::GET, "/raft/backup")).await
    }

    /// Fetches `/raft/status` from the node at the base URL `endpoint`, without retrying.
    ///
    /// # Errors
    /// Returns a description of the failure if the node does not respond with its status.
    pub async fn status_of(&self, endpoint: &str) -> Result<Value, String> {
        let response = self.get_from(endpoint, "/raft/status").await?;
        if response.status() == StatusCode::NOT_FOUND {
            return Err("it has no /raft/status; upgrade it, or try `federation status` or `shards show`".into());
        }
        if response.status().is_success()
            && let Ok(status) = serde_json::from_slice(response.body())
        {
            return Ok(status);
        }
        Err(format!("it returned {}", response.status()))
    }

    /// Checks `/ready` on one node, without retries or failover.
    ///
    /// # Errors
    /// Returns the reason why the node is not ready, or why it did not respond.
    pub async fn readiness_of(&self, endpoint: &str) -> Result<(), String> {
        let response = self.get_from(endpoint, "/ready").await?;
        if response.status().is_success() {
            return Ok(());
        }
        match parse::<Problem>(response.body()) {
            Ok(problem) => Err(problem.detail),
            Err(_) => Err(format!("it returned {}", response.status())),
        }
    }

    async fn get_from(&self, endpoint: &str, path: &str) -> Result<Response<Bytes>, String> {
        // Nothing is retried, so avoid an idle connection that the node may just have closed.
        let pool = self.pool.clone();
        let request = pool.get(endpoint, path, MAX_RESPONSE_BYTES);
        let response = timeout(SHORT_TIMEOUT.min(self.timeout), request).await.map_err(|_| "the request timed out")?;
        response.map_err(|error| error.to_string())
    }

    /// Closes the client's session, which lets the cluster free the cached response to the last write (including the
    /// previous value). If that fails, the session expires after ten minutes. The next write opens a new session.
    pub async fn close(&mut self) {
        if let Some(verifier) = &self.verifier {
            verifier.close().await;
        }
        if let Some(SessionRequest { session, .. }) = self.session.take() {
            let target = format!("/sessions/{session}");
            let call = Call::new(CallKind::Read, Method::DELETE, &target);
            drop(self.exchange(&call, SHORT_TIMEOUT.min(self.timeout)).await);
        }
    }

    /// Gets the ID of a one-off session. Returns `None` if the write must use an ordinary session.
    async fn one_off_session(&mut self) -> Result<Option<String>, ClientError> {
        if !self.prefers_one_off || self.session.is_some() {
            return Ok(None);
        }
        let Some(lifetime_ms) = one_off::lifetime_ms(self.timeout) else { return Ok(None) };
        let target = format!("/sessions?one_off_ms={lifetime_ms}");
        let SessionBody { session, time_ms } = self.request_session(&target).await?;
        let clocks_agree = time_ms.is_none_or(one_off::agrees_with_local_clock);
        Ok(if clocks_agree { Some(session) } else { None })
    }

    async fn request_session(&mut self, target: &str) -> Result<SessionBody, ClientError> {
        let call = Call::new(CallKind::Read, Method::POST, target);
        parse(&self.fetch_body(&call).await?)
    }

    async fn write(&mut self, mut call: Call<'_>) -> Result<Response<Bytes>, ClientError> {
        if let Some(session) = self.one_off_session().await? {
            call.session = Some(SessionRequest { session, number: super::one_off::REQUEST_NUMBER.0 });
            match self.exchange(&call, self.timeout).await {
                // No attempt was applied or ever will be, so continue in an ordinary session.
                Err(ClientError::Rejected { code, .. }) if code == "declined" || code == "no-session" => {}
                response => return response,
            }
        }

        loop {
            let is_new_session = self.session.is_none();
            let last_request = match self.session.take() {
                Some(last_request) => last_request,
                None => {
                    let SessionBody { session, .. } = self.request_session("/sessions").await?;
                    // Opening the session was request 1.
                    SessionRequest { session, number: 1 }
                }
            };
            self.session = Some(SessionRequest { session: last_request.session, number: last_request.number + 1 });
            call.session = self.session.clone();
            match self.exchange(&call, self.timeout).await {
                // The session has expired and no attempt was applied, so retry in a new session.
                Err(ClientError::Rejected { code, .. }) if code == "no-session" && !is_new_session => {
                    self.session = None
                }
                response => return response,
            }
        }
    }

    async fn fetch_body(&mut self, call: &Call<'_>) -> Result<Bytes, ClientError> {
        self.exchange(call, self.timeout).await.map(Response::into_body)
    }
}

impl Problem {
    /// Parses an error response from `url`, which need not be a node.
    fn from_response(url: &str, status: StatusCode, body: &[u8]) -> Self {
        let mut problem: Self = parse(body).unwrap_or_default();
        if problem.detail.is_empty() {
            problem.detail = format!("{url} returned {status}");
        }
        problem
    }

    /// Whether a retry, or another node, may succeed after this status.
    fn is_transient(status: StatusCode) -> bool {
        let is_retryable = matches!(
            status,
            StatusCode::TEMPORARY_REDIRECT | StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS
        );
        is_retryable || status.as_u16() >= 500
    }
}

fn parse<T: DeserializeOwned>(response: &[u8]) -> Result<T, ClientError> {
    serde_json::from_slice(response).map_err(|_| unexpected_response())
}

fn unexpected_response() -> ClientError {
    ClientError::Unknown("the endpoint's response does not look like a node's".into())
}
