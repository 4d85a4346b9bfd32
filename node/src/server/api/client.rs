//! A client of the REST interface.
//!
//! It follows redirects, and tries the next endpoint when a node fails. It sends each write in a session and repeats it
//! under the same number, so the write happens once. It has one request under way at a time.

mod connection;
mod keys;
mod watch;

use std::time::Duration;

use bytes::Bytes;
use hyper::header::{AUTHORIZATION, HeaderName, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use crate::setup::config::ClientConfig;
use crate::setup::tls::{self, TlsConnector};
pub use connection::Connection;
pub use keys::{Condition, Entry, Page, Written};
pub use watch::{Change, Effect, Watch};

/// How long a node may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long one attempt may take. A node answers 504 after 5 s by default.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(6);

/// How long the download of a backup may take.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(600);

/// The pause after a failed attempt.
const PAUSE: Duration = Duration::from_millis(50);

/// The longest answer: the list of all agents of a federation. A value whose every byte needs a JSON escape is shorter.
const MAX_ANSWER_BYTES: usize = 32 << 20;

/// A snapshot's length fits into 32 bits.
const MAX_BACKUP_BYTES: usize = u32::MAX as usize;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The configuration cannot be used.
    #[error("{0}")]
    Config(String),
    /// The cluster refused the request, and would refuse it again.
    #[error("{detail}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The problem's stable name, such as `forbidden`.
        code: String,
        /// What is wrong.
        detail: String,
    },
    /// The write's condition was false, so the key is unchanged.
    #[error("{0}")]
    ConditionFailed(String),
    /// No node keeps the changes after a watch's cursor. List the keys, and watch from the list's cursor.
    #[error("{0}")]
    Compacted(String),
    /// No node took the request in time. It has not happened.
    #[error("the cluster did not take the request: {0}")]
    Unavailable(String),
    /// The request may have happened, or may still happen.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

/// A client of one cluster.
pub struct Client {
    endpoints: Vec<String>,
    authorization: Option<HeaderValue>,
    tls: Option<TlsConnector>,
    ca: Option<std::path::PathBuf>,
    patience: Duration,
    /// The endpoint or leader to ask next.
    target: String,
    /// How many endpoints have failed.
    turns: usize,
    connection: Option<Connection>,
    /// The session and its last request number.
    session: Option<(String, u64)>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Problem {
    code: String,
    detail: String,
    leader_api: Option<String>,
}

struct Call<'a> {
    method: Method,
    target: &'a str,
    body: Bytes,
    session: Option<(String, u64)>,
    condition: Option<(HeaderName, String)>,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// It changes no key and no member.
    Read,
    Backup,
    /// A session makes it safe to repeat.
    Write,
    /// It is not repeated after an unknown outcome.
    Admin,
}

/// An attempt without an answer.
struct Broken {
    was_sent: bool,
    reason: String,
}

impl Client {
    /// A client that gives each request up to `patience` for its attempts. It connects at the first request.
    ///
    /// # Errors
    /// There is no endpoint, or the token or the CA's certificate is unreadable.
    pub fn new(config: &ClientConfig, patience: Duration) -> Result<Self, ClientError> {
        let bad = |problem: &dyn ToString| ClientError::Config(problem.to_string());
        let endpoints =
            config.endpoints.iter().map(|url| crate::setup::config::base_url(url).map_err(|error| bad(&error)));
        let endpoints = endpoints.collect::<Result<Vec<_>, _>>()?;
        let target = endpoints.first().ok_or_else(|| bad(&"name at least one endpoint"))?.clone();
        let tls = config.ca.as_deref().map(tls::connector).transpose().map_err(|error| bad(&error))?;
        if tls.is_none() && endpoints.iter().any(|url| url.starts_with("https:")) {
            return Err(bad(&"an https endpoint needs the cluster's ca.crt; name it as `ca`"));
        }
        let bearer = config.token().map_err(|error| bad(&error))?.map(|token| format!("Bearer {token}").try_into());
        let authorization = bearer.transpose().map_err(|_| bad(&"the token file must hold one line"))?;
        let ca = config.ca.clone();
        Ok(Self { endpoints, authorization, tls, ca, patience, target, turns: 0, connection: None, session: None })
    }

    /// The configured `ca.crt`. `keys generate` puts the operator's other files beside it.
    #[must_use]
    pub fn ca(&self) -> Option<&std::path::Path> {
        self.ca.as_deref()
    }

    /// A client with the same token and authority, for other nodes of the cluster. `None` if no endpoint is left: the
    /// token never goes from TLS to plain HTTP.
    #[must_use]
    pub fn with_endpoints(&self, mut endpoints: Vec<String>) -> Option<Self> {
        endpoints.retain(|url| url.starts_with("https:") || !self.target.starts_with("https:"));
        let (target, authorization, tls) = (endpoints.first()?.clone(), self.authorization.clone(), self.tls.clone());
        let (ca, patience) = (self.ca.clone(), self.patience);
        Some(Self { endpoints, authorization, tls, ca, patience, target, turns: 0, connection: None, session: None })
    }

    /// How long it tries each request.
    #[must_use]
    pub fn patience(&self) -> Duration {
        self.patience
    }

    /// The configured base URLs.
    #[must_use]
    pub fn endpoints(&self) -> &[String] {
        &self.endpoints
    }

    /// Posts an operator's request, such as `/raft/members`, and returns the answer.
    ///
    /// # Errors
    /// As for [`Self::set`]. The client does not repeat a request whose outcome is unknown.
    pub async fn post(&mut self, path: &str, body: &Value) -> Result<Value, ClientError> {
        parse(&self.call(&Call { body: body.to_string().into(), ..Call::new(Kind::Admin, Method::POST, path) }).await?)
    }

    /// Sends a request that is safe to repeat, and returns its JSON answer.
    ///
    /// # Errors
    /// As for [`Self::set`].
    pub async fn request(&mut self, method: Method, path: &str, body: impl Into<Bytes>) -> Result<Value, ClientError> {
        let kind = if method == Method::GET { Kind::Read } else { Kind::Write };
        parse(&self.call(&Call { body: body.into(), ..Call::new(kind, method, path) }).await?)
    }

    /// Downloads a backup. [`crate::setup::backup::decode`] checks and reads it.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub async fn backup(&mut self) -> Result<Bytes, ClientError> {
        self.call(&Call::new(Kind::Backup, Method::GET, "/raft/backup")).await
    }

    /// Asks the node at one base URL for `/raft/status`, once.
    ///
    /// # Errors
    /// That node does not answer. The text says why.
    pub async fn status_of(&self, endpoint: &str) -> Result<Value, String> {
        let ask = async {
            let mut connection = Connection::open(endpoint, self.tls.as_ref()).await?;
            connection.send(Request::get("/raft/status"), Bytes::new(), MAX_ANSWER_BYTES).await
        };
        let answer = timeout(CONNECT_TIMEOUT.min(self.patience), ask)
            .await
            .map_err(|_| "no answer in time")?
            .map_err(|e| e.to_string())?;
        if answer.status() == StatusCode::NOT_FOUND {
            return Err("it has no /raft/status; upgrade it, or try `federation status` or `shards show`".into());
        }
        let status = serde_json::from_slice(answer.body()).ok().filter(|_| answer.status().is_success());
        status.ok_or_else(|| format!("it answered {}", answer.status()))
    }

    /// Closes the client's session, so that the cluster frees the value that the last write replaced. It tries once. A
    /// session that stays open ends after ten minutes. The next write opens another.
    pub async fn close(&mut self) {
        if let Some((session, _)) = self.session.take() {
            let target = format!("/sessions/{session}");
            drop(timeout(CONNECT_TIMEOUT, self.attempt(&Call::new(Kind::Read, Method::DELETE, &target))).await);
        }
    }

    async fn write(&mut self, mut call: Call<'_>) -> Result<Response<Bytes>, ClientError> {
        #[derive(Deserialize)]
        struct Opened {
            session: String,
        }
        loop {
            let is_new = self.session.is_none();
            let (session, last) = match self.session.take() {
                Some(session) => session,
                None => {
                    (parse::<Opened>(&self.call(&Call::new(Kind::Read, Method::POST, "/sessions")).await?)?.session, 1)
                }
            };
            self.session = Some((session, last + 1));
            call.session = self.session.clone();
            match self.exchange(&call).await {
                // The session has expired, and no attempt has happened.
                Err(ClientError::Refused { code, .. }) if code == "no-session" && !is_new => self.session = None,
                answer => return answer,
            }
        }
    }

    async fn call(&mut self, call: &Call<'_>) -> Result<Bytes, ClientError> {
        self.exchange(call).await.map(Response::into_body)
    }

    async fn exchange(&mut self, call: &Call<'_>) -> Result<Response<Bytes>, ClientError> {
        let deadline = Instant::now() + self.patience;
        let (mut in_doubt, mut redirected, mut told) = (false, false, None);
        loop {
            let (unknown, reason, leader) = match self.attempt(call).await {
                Ok(answer) if answer.status().is_success() => return Ok(answer),
                Ok(answer) => {
                    let (status, mut problem) = (answer.status(), parse::<Problem>(answer.body()).unwrap_or_default());
                    if problem.detail.is_empty() {
                        problem.detail = format!("{} answered {status}", self.target);
                    }
                    let Problem { code, detail, leader_api } = problem;
                    match status.as_u16() {
                        // The node's text speaks of a command, and this request changes nothing.
                        504 if matches!(call.kind, Kind::Read | Kind::Backup) => {
                            let detail = format!("{} got no answer from a quorum in time", self.target);
                            told = Some(detail.clone());
                            (false, detail, None)
                        }
                        307 | 408 | 429 | 500.. => {
                            told = leader_api.is_none().then(|| detail.clone());
                            (status.is_server_error() && status != StatusCode::SERVICE_UNAVAILABLE, detail, leader_api)
                        }
                        // The session stores these two results, so they also hold for the earlier attempts.
                        412 => return Err(ClientError::ConditionFailed(detail)),
                        status if code == "no-key" => return Err(ClientError::Refused { status, code, detail }),
                        _ if in_doubt => return Err(ClientError::Unknown(detail)),
                        status => return Err(ClientError::Refused { status, code, detail }),
                    }
                }
                Err(Broken { was_sent, reason }) => (was_sent, format!("{}: {reason}", self.target), None),
            };
            in_doubt |= unknown && matches!(call.kind, Kind::Write | Kind::Admin);
            // Two nodes may name each other for a moment, so only the first redirect in a row skips the pause.
            redirected = self.move_on(leader) && !redirected;
            if Instant::now() >= deadline && !redirected || in_doubt && call.kind == Kind::Admin {
                // A living node's refusal says more than the silence of a dead one.
                return Err(match in_doubt {
                    true => ClientError::Unknown(reason),
                    false => ClientError::Unavailable(told.unwrap_or(reason)),
                });
            }
            if !redirected {
                sleep(PAUSE).await;
            }
        }
    }

    /// Turns to the leader, or else to the next endpoint. Returns whether it is the leader. The token never follows a
    /// redirect from TLS to plain HTTP.
    fn move_on(&mut self, leader: Option<String>) -> bool {
        let leader = leader.filter(|leader| leader.starts_with("https:") || !self.target.starts_with("https:"));
        let follows = leader.is_some();
        self.turns += usize::from(!follows);
        let next = leader.unwrap_or_else(|| self.endpoints[self.turns % self.endpoints.len()].clone());
        if next != self.target {
            (self.target, self.connection) = (next, None);
        }
        follows
    }

    async fn attempt(&mut self, call: &Call<'_>) -> Result<Response<Bytes>, Broken> {
        let mut connection = match self.connection.take().filter(Connection::is_open) {
            Some(connection) => connection,
            None => within(CONNECT_TIMEOUT, false, Connection::open(&self.target, self.tls.as_ref())).await?,
        };
        let mut request = Request::builder().method(&call.method).uri(call.target);
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some((session, number)) = &call.session {
            request = request.header("session", session).header("request-number", *number);
            request = request.header("acknowledged", number - 1);
        }
        if let Some((name, value)) = &call.condition {
            request = request.header(name, value);
        }
        let (time, bytes) = match call.kind {
            Kind::Backup => (BACKUP_TIMEOUT, MAX_BACKUP_BYTES),
            Kind::Admin => (self.patience.max(ATTEMPT_TIMEOUT), MAX_ANSWER_BYTES),
            Kind::Read | Kind::Write => (ATTEMPT_TIMEOUT.min(self.patience), MAX_ANSWER_BYTES),
        };
        let answer = within(time, true, connection.send(request, call.body.clone(), bytes)).await?;
        self.connection = Some(connection);
        Ok(answer)
    }
}

impl<'a> Call<'a> {
    fn new(kind: Kind, method: Method, target: &'a str) -> Self {
        Self { method, target, body: Bytes::new(), session: None, condition: None, kind }
    }
}

async fn within<T>(
    time: Duration,
    was_sent: bool,
    step: impl Future<Output = std::io::Result<T>>,
) -> Result<T, Broken> {
    let done = timeout(time, step).await.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()));
    done.map_err(|error| Broken { was_sent, reason: error.to_string() })
}

fn parse<T: DeserializeOwned>(answer: &[u8]) -> Result<T, ClientError> {
    serde_json::from_slice(answer).map_err(|_| stranger())
}

fn stranger() -> ClientError {
    ClientError::Unknown("the endpoint does not answer like a node".into())
}
