//! A node's REST API.
//!
//! docs/reference/rest.md explains the API, and `openapi` generates its specification.
//!
//! Start with `pipeline`, the request pipeline
//! shared by all kinds of node. `route` lists the operations of a key-value node; `federation` and `shards` list those
//! of federated and sharded nodes. `keys` implements the key operations of both unsharded and sharded nodes.
//! `connections`, `body` and `streams` limit the resources that clients can consume.

mod admin;
mod auth;
mod body;
pub mod client;
mod commits;
mod connections;
mod endpoint;
mod fallback;
pub(crate) mod federation;
mod health;
mod keys;
mod kv;
mod metrics;
mod one_off;
mod openapi;
mod otlp;
mod pipeline;
mod problem;
mod receipts;
mod route;
pub(crate) mod shards;
mod spec;
mod status;
mod streams;
#[cfg(test)]
mod tests;
mod voters;

use std::io;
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
    pub(crate) fn reading(&self, now: Observation) -> ReplicaReading {
        ReplicaReading { group: None, now, disk: self.disk.clone() }
    }

    fn api(self, limits: Limits) -> Api {
        let authenticator = Authenticator::of(&self.config.cluster).map(Mutex::new);
        Api::new(self.config.clone(), self.peers.clone(), limits, KvService { context: self, authenticator })
    }
}

/// Limits on the resources that clients can consume. Tests use lower values.
#[derive(Clone, Copy, Debug)]
struct Limits {
    /// Maximum number of open connections. Each uses up to 40 KiB of buffers, plus TLS buffers.
    connections: usize,
    /// Timeout for each of: the TLS handshake plus the first request head, a later request head, a request body, and a
    /// blocked write.
    stall: Duration,
    /// Maximum idle time between two requests on a connection.
    idle: Duration,
    /// Memory budget for large request and response bodies, shared by all clients that have a token.
    body_bytes: usize,
    /// Memory budget for large request bodies whose signature has not been verified yet.
    unverified_bytes: usize,
    /// Maximum number of open event streams. Each buffers a batch of about 1 MiB of changes and one serialized event.
    streams: usize,
    /// Maximum number of open event streams per token subject.
    subject_streams: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: connections::connection_limit(0),
            stall: Duration::from_secs(10),
            idle: Duration::from_secs(120),
            body_bytes: 64 << 20,
            unverified_bytes: 8 << 20,
            streams: 128,
            subject_streams: 32,
        }
    }
}

/// Service state of a key-value node.
struct KvService {
    context: Context,
    /// `None` if the cluster accepts no signed requests.
    authenticator: Option<Mutex<Authenticator>>,
}

type Api = pipeline::Api<KvService>;

/// Serves the API and exports `spans` and metrics. Dropping the future closes all connections. The future completes
/// only if the TLS certificate is unusable.
pub async fn serve(listener: TcpListener, context: Context, spans: Option<mpsc::Receiver<TraceSpan>>) -> io::Error {
    context.api(Limits::default()).serve(listener, connections::Service::Store, spans).await
}

impl Api {
    /// Waits for the event loop, up to the configured request timeout.
    async fn with_timeout<T>(&self, response: impl Future<Output = T>) -> Result<T, Problem> {
        tokio::time::timeout(self.timeout(), response).await.map_err(|_| ProposeError::TimedOut.into())
    }

    async fn observe(&self) -> Result<Observation, Problem> {
        self.with_timeout(self.context.node.observe()).await.ok().flatten().ok_or_else(Problem::stopped)
    }
}
