//! A node's REST API.
//!
//! docs/reference/rest.md explains the API. Start with `routes`, the operations of a key-value node.
//!
//! - `service` is the interface of each kind of node. Its operations are `endpoint`s, from which `router` builds an
//!   axum router and `openapi` generates the specification.
//! - `extract` has the extractors that handlers share, and `problem` the error responses.
//! - `keys` implements the key operations for any backend.
//! - `connections`, `body` and `streams` limit the resources that clients can consume.

#[doc(hidden)]
pub mod admin;
#[doc(hidden)]
pub mod auth;
#[doc(hidden)]
pub mod body;
pub mod client;
mod commits;
mod connections;
#[doc(hidden)]
pub mod endpoint;
#[doc(hidden)]
pub mod extract;
#[doc(hidden)]
pub mod fallback;
mod health;
#[doc(hidden)]
pub mod keys;
#[doc(hidden)]
pub mod kv;
mod metrics;
#[doc(hidden)]
pub mod one_off;
#[doc(hidden)]
pub mod openapi;
mod otlp;
#[doc(hidden)]
pub mod problem;
mod receipts;
mod router;
mod routes;
#[doc(hidden)]
pub mod service;
#[doc(hidden)]
pub mod spec;
#[doc(hidden)]
pub mod status;
mod streams;
#[cfg(any(test, feature = "testing"))]
#[doc(hidden)]
pub mod testing;
#[cfg(test)]
mod tests;
mod voters;

use std::io;
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::kv::Handle;
use crate::signed::Authenticator;
use problem::Problem;
use quorumscope_core::driver::ProposeError;
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::observed::{Observation, ReplicaReading, TraceSpan};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::storage::disk::Disk;
use service::ApiState;

pub use auth::{proposal_message, session_message};
pub(crate) use keys::MAX_TTL_MS;
pub use keys::{MAX_KEY_BYTES, MAX_PAGE_KEYS, MAX_VALUE_BYTES};

/// The parts of a running node that the API uses.
#[derive(Clone, Debug)]
pub struct Context {
    /// The node's configuration.
    pub config: Arc<NodeConfig>,
    /// Handle to the node's event loop.
    pub node: Handle,
    /// Connections to the other nodes.
    pub peers: Peers,
    /// The node's data directory.
    pub disk: Disk,
}

impl Context {
    pub(crate) fn reading(&self, observation: Observation) -> ReplicaReading {
        ReplicaReading { group: None, observation, disk: self.disk.clone() }
    }

    fn into_service(self, limits: Limits) -> KvService {
        let authenticator = Authenticator::for_cluster(&self.config.cluster).map(Mutex::new);
        let state = ApiState::new(self.config.clone(), self.peers.clone(), limits);
        KvService { state, context: self, authenticator }
    }
}

/// Limits on the resources that clients can consume. Tests use lower values.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct Limits {
    /// Maximum number of open connections. Each uses up to 40 KiB of buffers, plus TLS buffers.
    max_connections: usize,
    /// Timeout for each of: the TLS handshake plus the first request head, a later request head, a request body, and a
    /// blocked write.
    stall_timeout: Duration,
    /// Maximum idle time between two requests on a connection.
    idle_timeout: Duration,
    /// Memory budget for large request and response bodies, shared by all clients that have a token.
    body_bytes: usize,
    /// Memory budget for large request bodies whose signature has not been verified yet.
    unverified_bytes: usize,
    /// Maximum number of open event streams. Each buffers a batch of about 1 MiB of changes and one serialized event.
    max_streams: usize,
    /// Maximum number of open event streams per token subject.
    max_streams_per_subject: usize,
}

impl Limits {
    /// Returns the default limits for a node whose stores keep `files` more file descriptors open than a single store.
    pub fn reserving_files(files: u64) -> Self {
        Self { max_connections: connections::connection_limit(files), ..Self::default() }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_connections: connections::connection_limit(0),
            stall_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(120),
            body_bytes: 64 << 20,
            unverified_bytes: 8 << 20,
            max_streams: 128,
            max_streams_per_subject: 32,
        }
    }
}

/// Service state of a key-value node.
struct KvService {
    state: ApiState,
    context: Context,
    /// `None` if the cluster accepts no signed requests.
    authenticator: Option<Mutex<Authenticator>>,
}

impl Deref for KvService {
    type Target = ApiState;

    fn deref(&self) -> &ApiState {
        &self.state
    }
}

/// Serves the API and exports `spans` and metrics. Dropping the future closes all connections. The future completes
/// only if the TLS certificate is unusable.
pub async fn serve(listener: TcpListener, context: Context, spans: Option<mpsc::Receiver<TraceSpan>>) -> io::Error {
    service::serve(context.into_service(Limits::default()), listener, spans).await
}

impl KvService {
    /// Waits for the event loop, up to the configured request timeout.
    async fn with_timeout<T>(&self, response: impl Future<Output = T>) -> Result<T, Problem> {
        tokio::time::timeout(self.timeout(), response).await.map_err(|_| ProposeError::TimedOut(None).into())
    }

    async fn observe(&self) -> Result<Observation, Problem> {
        match self.with_timeout(self.context.node.observe()).await {
            Ok(Some(observation)) => Ok(observation),
            Ok(None) | Err(_) => Err(Problem::stopped()),
        }
    }
}
