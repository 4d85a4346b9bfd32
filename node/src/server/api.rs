//! The REST interface of a node.
//!
//! `openapi.json` describes it, and docs/rest.md explains it. Read `route` first, then `kv`. `connections` and `body`
//! bound what clients can make the node hold. A federation's node serves `federation` in place of these paths,
//! and a sharded node `shards`.

mod admin;
mod auth;
mod body;
pub mod client;
mod commits;
mod connections;
pub(crate) mod federation;
mod health;
mod kv;
mod metrics;
mod problem;
mod route;
pub(crate) mod shards;
mod status;
#[cfg(test)]
mod tests;
mod voters;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::net::peers::Peers;
use crate::node::handle::Handle;
use crate::node::observed::{Observed, Reading};
use crate::node::propose::ProposeError;
use crate::setup::config::NodeConfig;
use crate::storage::disk::Disk;
use problem::Problem;

pub use auth::{proposal_message, session_message};
pub use kv::{MAX_KEY_BYTES, MAX_VALUE_BYTES};

/// How long a request waits for its result, unless the configuration says otherwise.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The parts of a running node that the API and the exporter use.
#[derive(Clone, Debug)]
pub struct Context {
    /// Its configuration.
    pub config: Arc<NodeConfig>,
    /// Its event loop.
    pub node: Handle,
    /// Its connections to other nodes.
    pub peers: Peers,
    /// Its data folder.
    pub disk: Disk,
}

impl Context {
    pub(crate) fn reading(&self, now: Observed) -> Reading {
        Reading { group: None, now, disk: self.disk.clone() }
    }
}

/// Bounds on what clients can hold. Tests lower them.
#[derive(Clone, Copy, Debug)]
struct Limits {
    /// Open connections. Each holds up to 40 KiB of buffers, and TLS adds its own.
    connections: usize,
    /// Time for a TLS handshake with the first head, for a later head, for a body, and for a blocked write.
    stall: Duration,
    /// Time between two requests on one connection.
    idle: Duration,
    /// Bytes of large request and response bodies, over all clients with a token.
    body_bytes: usize,
    /// Bytes of large bodies whose signature is not checked yet.
    unverified_bytes: usize,
    /// Open event streams. Each holds one batch of commits.
    streams: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: connections::allowed(4_096),
            stall: Duration::from_secs(10),
            idle: Duration::from_secs(120),
            body_bytes: 64 << 20,
            unverified_bytes: 8 << 20,
            streams: 32,
        }
    }
}

/// What all requests share.
struct Api {
    context: Context,
    limits: Limits,
    tokens: auth::Tokens,
    bodies: body::Budget,
    unverified: body::Budget,
    streams: Arc<Semaphore>,
    backups: Arc<Semaphore>,
    metrics: metrics::Metrics,
}

/// Serves the API until the future is dropped, which closes all its connections.
///
/// # Errors
/// The configuration asks for TLS, and the certificate or key cannot be used.
pub async fn serve(listener: TcpListener, context: Context) -> io::Result<()> {
    serve_within(listener, context, Limits::default()).await
}

async fn serve_within(listener: TcpListener, context: Context, limits: Limits) -> io::Result<()> {
    let tls = crate::setup::tls::api_acceptor(&context.config).map_err(io::Error::other)?;
    let api = Api {
        context,
        limits,
        tokens: auth::Tokens::default(),
        bodies: body::Budget::new(limits.body_bytes),
        unverified: body::Budget::new(limits.unverified_bytes),
        streams: Arc::new(Semaphore::new(limits.streams)),
        backups: Arc::new(Semaphore::new(1)),
        metrics: metrics::Metrics::new(),
    };
    match connections::accept(listener, tls, connections::Service::Store(Arc::new(api)), limits).await {}
}

impl Api {
    /// Waits for the event loop, up to the configured request timeout.
    async fn in_time<T>(&self, answer: impl Future<Output = T>) -> Result<T, Problem> {
        let timeout = self.context.config.consensus.request_timeout.unwrap_or(REQUEST_TIMEOUT);
        tokio::time::timeout(timeout, answer).await.map_err(|_| ProposeError::TimedOut.into())
    }

    async fn observe(&self) -> Result<Observed, Problem> {
        self.in_time(self.context.node.observe()).await.ok().flatten().ok_or_else(Problem::stopped)
    }
}
